//! Translates a regular expression of Java (`java.util.regex.Pattern`) for fancy-regex. The two look alike, but in Java
//! `\w`, `\d`, `\s` and `(?i)` know only ASCII. Otherwise a name with the Kelvin sign would pass for one with a K.
//!
//! What has no exact translation is refused.

use std::{iter::Peekable, ops::RangeInclusive, str::Chars};

/// The letters at which a line ends.
const LINE_ENDS: &str = r"\n\r\x{85}\x{2028}\x{2029}";

const ASCII_CLASSES: &[&str] = &[
    "ASCII", "Alnum", "Alpha", "Blank", "Cntrl", "Digit", "Graph", "Lower", "Print", "Punct",
    "Space", "Upper", "XDigit",
];

/// Returns the translation, or what cannot be translated.
pub(crate) fn translate(pattern: &str) -> Result<String, String> {
    let unquoted = unquote(pattern);
    let mut translator = Translator {
        rest: unquoted.chars().peekable(),
        flags: Flags::default(),
        outer: Vec::new(),
    };
    let mut translated = String::new();
    while let Some(letter) = translator.rest.next() {
        translated += &translator.item(letter)?;
    }
    Ok(translated)
}

/// Like [`translate`], for texts without line ends. There, `$` needs no slow lookahead.
pub(crate) fn translate_for_line(pattern: &str) -> Result<String, String> {
    Ok(translate(pattern)?.replace(&end_of_last_line(), r"\z"))
}

/// Replaces `\Q...\E` by escapes for its letters.
fn unquote(pattern: &str) -> String {
    let (mut unquoted, mut rest) = (String::new(), pattern);
    while let Some((before, escaped)) = rest.split_once('\\') {
        unquoted += before;
        let (first, after) = escaped.split_at(escaped.chars().next().map_or(0, char::len_utf8));
        rest = after;
        if first == "Q" {
            let (quoted, after) = rest.split_once(r"\E").unwrap_or((rest, ""));
            unquoted.extend(quoted.chars().map(code));
            rest = after;
        } else {
            unquoted.extend(["\\", first]);
        }
    }
    unquoted + rest
}

#[derive(Clone, Copy, Default)]
struct Flags {
    ignores_case: bool,
    /// Whether that goes for all letters, and not only for ASCII.
    has_unicode_case: bool,
    dot_matches_all: bool,
    is_multiline: bool,
}

struct Translator<'a> {
    rest: Peekable<Chars<'a>>,
    flags: Flags,
    /// The flags around each open group.
    outer: Vec<Flags>,
}

/// What an escape stands for.
enum Escape {
    Letter(char),
    /// Already translated.
    Other(String),
}

impl Translator<'_> {
    /// Translates what begins with this letter, outside of brackets.
    fn item(&mut self, letter: char) -> Result<String, String> {
        Ok(match letter {
            '\\' => match self.escape()? {
                Escape::Letter(letter) => {
                    self.folded(format!("[{}]", self.letters(letter..=letter)))
                }
                Escape::Other(translated) => translated,
            },
            '[' => {
                let class = self.class()?;
                self.folded(class)
            }
            '(' => self.group()?,
            ')' => {
                self.flags = self.outer.pop().ok_or("a ) has no (")?;
                ")".to_owned()
            }
            '{' => format!("{{{}}}", self.until('}')),
            '.' if self.flags.dot_matches_all => "(?s:.)".to_owned(),
            '.' => format!("[^{LINE_ENDS}]"),
            '^' if self.flags.is_multiline => format!("(?<![^{LINE_ENDS}])"),
            '$' if self.flags.is_multiline => format!("(?![^{LINE_ENDS}])"),
            '$' => end_of_last_line(),
            '^' | '|' | '*' | '+' | '?' => letter.to_string(),
            letter => self.folded(format!("[{}]", self.letters(letter..=letter))),
        })
    }

    /// Makes a class ignore the case of all letters, if the flags say so.
    fn folded(&self, class: String) -> String {
        match self.flags.ignores_case && self.flags.has_unicode_case {
            true => format!("(?i:{class})"),
            false => class,
        }
    }

    /// Translates the beginning of a group, or flags.
    fn group(&mut self) -> Result<String, String> {
        self.outer.push(self.flags);
        if self.rest.next_if_eq(&'?').is_none() {
            return Ok("(".to_owned());
        }
        let mut is_on = true;
        loop {
            match self.rest.next().ok_or("a ( has no )")? {
                '<' => {
                    return Ok(match self.rest.next_if(|next| matches!(next, '=' | '!')) {
                        Some(kind) => format!("(?<{kind}"),
                        None => format!("(?<{}>", self.until('>')),
                    });
                }
                kind @ (':' | '=' | '!' | '>') => return Ok(format!("(?{kind}")),
                ')' => {
                    self.outer.pop();
                    return Ok(String::new());
                }
                '-' => is_on = false,
                'i' => self.flags.ignores_case = is_on,
                'u' => self.flags.has_unicode_case = is_on,
                'm' => self.flags.is_multiline = is_on,
                's' => self.flags.dot_matches_all = is_on,
                flag => return Err(unsupported(&format!("the flag (?{flag})"))),
            }
        }
    }

    /// Translates a class, after its opening bracket.
    fn class(&mut self) -> Result<String, String> {
        let mut class = String::from("[");
        class.extend(self.rest.next_if_eq(&'^'));
        let empty = class.len();
        loop {
            let first = match self.rest.next().ok_or("a [ has no ]")? {
                ']' if class.len() > empty => return Ok(class + "]"),
                '[' => Escape::Other(self.class()?),
                '&' if self.rest.next_if_eq(&'&').is_some() => Escape::Other("&&".to_owned()),
                '\\' => self.escape()?,
                letter => Escape::Letter(letter),
            };
            class += &match first {
                Escape::Letter(first) => {
                    let last = self.end_of_range()?.unwrap_or(first);
                    self.letters(first..=last)
                }
                Escape::Other(part) if part.starts_with(['[', '&']) => part,
                Escape::Other(_) => {
                    return Err("a class has an escape that stands for no character".to_owned());
                }
            };
        }
    }

    /// Reads a hyphen and the last letter of a range, if they come next.
    fn end_of_range(&mut self) -> Result<Option<char>, String> {
        let mut ahead = self.rest.clone();
        let (Some('-'), Some(last)) = (
            ahead.next(),
            ahead.next().filter(|it| !matches!(it, '[' | ']')),
        ) else {
            return Ok(None);
        };
        self.rest = ahead;
        match last {
            '\\' => match self.escape()? {
                Escape::Letter(last) => Ok(Some(last)),
                Escape::Other(_) => Err("Illegal character range".to_owned()),
            },
            last => Ok(Some(last)),
        }
    }

    /// Translates an escape, after its backslash. Classes get brackets.
    fn escape(&mut self) -> Result<Escape, String> {
        let letter = self.rest.next().ok_or("it ends with a backslash")?;
        let not = if letter.is_ascii_uppercase() { "^" } else { "" };
        Ok(Escape::Other(match letter {
            'd' | 'D' => format!("[{not}0-9]"),
            'w' | 'W' => format!("[{not}0-9A-Za-z_]"),
            's' | 'S' => format!(r"[{not}\x20\t-\r]"),
            'h' | 'H' => format!(r"[{not}\t\x{{180e}}\p{{Zs}}]"),
            'p' | 'P' => format!("[{not}{}]", self.property()?),
            'A' | 'z' | 'b' | 'B' => format!(r"\{letter}"),
            'Z' => end_of_last_line(),
            '1'..='9' if !self.flags.ignores_case => format!(r"(?:\{letter})"),
            'k' if !self.flags.ignores_case => format!(r"\k{}>", self.until('>')),
            'x' if self.rest.next_if_eq(&'{').is_some() => return hexadecimal(&self.until('}')),
            'x' => return hexadecimal(&self.rest.by_ref().take(2).collect::<String>()),
            'u' => return hexadecimal(&self.rest.by_ref().take(4).collect::<String>()),
            't' => return Ok(Escape::Letter('\t')),
            'n' => return Ok(Escape::Letter('\n')),
            'r' => return Ok(Escape::Letter('\r')),
            'f' => return Ok(Escape::Letter('\x0c')),
            letter if letter.is_ascii_alphanumeric() => {
                return Err(unsupported(&format!(r"\{letter} here")));
            }
            letter => return Ok(Escape::Letter(letter)),
        }))
    }

    /// Translates the name after `\p`: a class of ASCII, or a property of Unicode such as `L` or `IsLatin`.
    fn property(&mut self) -> Result<String, String> {
        let name = match self.rest.next() {
            Some('{') => self.until('}'),
            letter => letter.into_iter().collect(),
        };
        let is_category = name.len() <= 2 && name.starts_with(|it: char| it.is_ascii_uppercase());
        Ok(match name.as_str() {
            "Lower" | "Upper" if self.flags.ignores_case => "[:alpha:]".to_owned(),
            "Ll" | "Lu" | "Lt" if self.flags.ignores_case => r"\p{LC}".to_owned(),
            name if ASCII_CLASSES.contains(&name) => format!("[:{}:]", name.to_lowercase()),
            name if is_category || name.starts_with("Is") => format!(r"\p{{{name}}}"),
            name => return Err(unsupported(&format!(r"\p{{{name}}}"))),
        })
    }

    /// Returns the content of a class with these letters, in both cases if the flags say so.
    fn letters(&self, range: RangeInclusive<char>) -> String {
        let alphabet = ('a'..='z')
            .chain('A'..='Z')
            .filter(|_| self.flags.ignores_case);
        let other_case = alphabet.filter(|it| range.contains(&char::from(*it as u8 ^ 0x20)));
        let other_case: String = other_case.collect();
        format!(
            "{}-{}{other_case}",
            code(*range.start()),
            code(*range.end())
        )
    }

    /// Reads up to a letter, and drops that.
    fn until(&mut self, end: char) -> String {
        self.rest
            .by_ref()
            .take_while(|letter| *letter != end)
            .collect()
    }
}

fn end_of_last_line() -> String {
    format!(r"(?=(?:\r\n|[{LINE_ENDS}])?\z)")
}

/// Returns an escape that means this letter in both syntaxes.
fn code(letter: char) -> String {
    format!(r"\x{{{:x}}}", u32::from(letter))
}

fn hexadecimal(digits: &str) -> Result<Escape, String> {
    let letter = u32::from_str_radix(digits, 16)
        .ok()
        .and_then(char::from_u32);
    letter
        .map(Escape::Letter)
        .ok_or_else(|| format!("{digits} is not the number of a character"))
}

fn unsupported(what: &str) -> String {
    format!("kraftd does not support {what}")
}
