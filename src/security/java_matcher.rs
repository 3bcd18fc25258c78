//! Matches Java's regular expressions, and fills their groups into a replacement (`java.util.regex.Matcher`).

use std::{iter::Peekable, str::Chars};

use fancy_regex::{Captures, Expr, Regex, RegexBuilder};
use regex_syntax::hir::{Hir, HirKind};

use super::java_pattern::translate_for_line;

/// The limit for a compiled pattern, and for the memory that its searches keep.
const MAX_PATTERN_BYTES: usize = 256 << 10;
const MAX_BACKTRACKS: usize = 100_000;

/// What the patterns of a file may still take, measured by [`size`]. A pattern for Kafka's beans takes about 300.
pub struct PatternBudget(usize);

/// A pattern that must match a whole line.
#[derive(Debug)]
pub struct JavaMatcher {
    regex: Regex,
    /// Every matching line contains these texts. A search for them rejects most lines much faster than the pattern.
    literals: Vec<String>,
}

/// A pattern has needed too many steps for a text.
#[derive(Debug, PartialEq, Eq)]
pub struct TooSlow;

/// The groups of a match.
pub struct Groups<'a>(Captures<'a, str>);

impl Default for PatternBudget {
    fn default() -> PatternBudget {
        PatternBudget(500_000)
    }
}

impl JavaMatcher {
    /// Returns the matcher, or what is wrong with the pattern.
    pub fn new(pattern: &str, budget: &mut PatternBudget) -> Result<JavaMatcher, String> {
        let whole = format!(r"\A(?:{})\z", translate_for_line(pattern)?);
        // A position in the translation would mean nothing to the user.
        let explain = |error| match error {
            fancy_regex::Error::ParseError(_, cause) => cause.to_string(),
            _ => "it is invalid, or too large".to_owned(),
        };
        let size = size(&Expr::parse_tree(&whole).map_err(explain)?.expr);
        let left = budget.0.checked_sub(size);
        budget.0 = left.ok_or("the patterns of the file are too large together")?;
        let regex = RegexBuilder::new(&whole)
            .delegate_size_limit(MAX_PATTERN_BYTES)
            .delegate_dfa_size_limit(MAX_PATTERN_BYTES)
            .backtrack_limit(MAX_BACKTRACKS)
            .build()
            .map_err(explain)?;
        // This parser knows no lookaround, so such a pattern has no literals.
        let fixed = regex_syntax::parse(&whole).map_or(String::new(), |it| fixed_text(&it));
        let literals = fixed
            .lines()
            .filter(|it| !it.is_empty())
            .map(str::to_owned)
            .collect();
        Ok(JavaMatcher { regex, literals })
    }

    pub fn groups<'a>(&self, text: &'a str) -> Result<Option<Groups<'a>>, TooSlow> {
        // Kafka's names differ most at their ends.
        let has_literals = self
            .literals
            .iter()
            .rev()
            .all(|it| text.contains(it.as_str()));
        // Most texts do not match, and that is much cheaper to find out without the groups.
        if !has_literals || !self.regex.is_match(text).map_err(|_| TooSlow)? {
            return Ok(None);
        }
        Ok(self.regex.captures(text).map_err(|_| TooSlow)?.map(Groups))
    }

    /// Whether the pattern has every group that a replacement names.
    pub fn can_fill(&self, replacement: &str) -> bool {
        let unescaped = replacement.replace(r"\\", "").replace(r"\$", "");
        let mut missing = self.regex.captures_len()..10;
        !has_illegal_reference(replacement, &self.regex)
            && !missing.any(|group| unescaped.contains(&format!("${group}")))
    }
}

/// Estimates the memory of a compiled pattern. A letter counts as one, and a repetition multiplies what it repeats.
fn size(pattern: &Expr) -> usize {
    let inner = pattern
        .children_iter()
        .map(size)
        .fold(0, usize::saturating_add);
    match pattern {
        Expr::Literal { .. } => 1,
        Expr::Repeat { lo, hi, .. } => {
            let times = if *hi == usize::MAX { lo } else { hi };
            inner.saturating_mul(*times.max(&1))
        }
        // A class of Unicode has hundreds of ranges.
        Expr::Delegate { inner, .. } if inner.contains(r"\p") || inner.contains(r"\P") => 300,
        // Each of these is compiled by itself.
        Expr::LookAround(..) | Expr::AtomicGroup(_) => inner.saturating_add(100),
        _ => inner.saturating_add(3),
    }
}

/// Returns the text of a pattern, with a line break for each part that can vary.
fn fixed_text(pattern: &Hir) -> String {
    match pattern.kind() {
        HirKind::Literal(text) => String::from_utf8_lossy(&text.0).into_owned(),
        HirKind::Concat(parts) => parts.iter().map(fixed_text).collect(),
        HirKind::Capture(group) => fixed_text(&group.sub),
        _ => "\n".to_owned(),
    }
}

impl Groups<'_> {
    pub fn fill(&self, replacement: &str) -> String {
        let mut filled = String::new();
        expand(replacement, &self.0, &mut filled);
        filled
    }
}

/// Writes a replacement: `$1` stands for the first group, `${NAME}` for the one with that name, and a backslash takes
/// the next letter as it is. Kafka leaves numbers without a group as they are.
pub(crate) fn expand(replacement: &str, found: &Captures<str>, out: &mut String) {
    let mut letters = replacement.chars().peekable();
    while let Some(letter) = letters.next() {
        let group = letters.peek().and_then(|next| next.to_digit(10));
        match (letter, group) {
            ('\\', _) => out.extend(letters.next()),
            ('$', Some(digit)) if (digit as usize) < found.len() => {
                letters.next();
                let mut group = digit as usize;
                while let Some(digit) = letters.peek().and_then(|next| next.to_digit(10))
                    && group * 10 + (digit as usize) < found.len()
                {
                    group = group * 10 + digit as usize;
                    letters.next();
                }
                out.push_str(found.get(group).map_or("", |group| group.as_str()));
            }
            ('$', None) => {
                let group = group_name(&mut letters).and_then(|name| found.name(&name));
                out.push_str(group.map_or("", |group| group.as_str()));
            }
            _ => out.push(letter),
        }
    }
}

/// Returns whether a replacement has a dollar sign without a number or the name of a group. Java fails when it applies
/// such a rule.
pub(crate) fn has_illegal_reference(replacement: &str, pattern: &Regex) -> bool {
    let mut letters = replacement.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '\\' => drop(letters.next()),
            '$' if letters.peek().is_some_and(char::is_ascii_digit) => {}
            '$' => {
                let name = group_name(&mut letters);
                if name.is_none() || !pattern.capture_names().any(|it| it == name.as_deref()) {
                    return true;
                }
            }
            _ => {}
        }
    }
    false
}

/// Reads `{NAME}`, if it comes next.
fn group_name(letters: &mut Peekable<Chars>) -> Option<String> {
    letters.next_if_eq(&'{')?;
    Some(letters.take_while(|letter| *letter != '}').collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_fixed_parts_of_a_pattern_are_required() {
        for (pattern, line, literals) in [
            (r"a\.(b)<(.+)>c", "a.b<x>c", &["a.b<", ">c"][..]),
            ("ab?(c|d)f", "adf", &["a", "f"]),
            ("a(?!b)", "a", &[]),
            ("a|b", "b", &[]),
            ("(?i)ab", "AB", &[]),
        ] {
            let matcher =
                JavaMatcher::new(pattern, &mut PatternBudget::default()).expect("a pattern");
            assert_eq!(matcher.literals, literals, "{pattern}");
            assert!(matches!(matcher.groups(line), Ok(Some(_))), "{pattern}");
        }
    }
}
