//! Parses Java's `.properties` format exactly like `java.util.Properties.load`.
//! `server.properties` and `meta.properties` have this format.
//!
//! The crate java-properties 2 is not used, because it reads ISO-8859-1 as Windows-1252, refuses `\u` in a comment,
//! and loses a last line that ends in a backslash. tests/java/config.rs compares this parser with Java.

use std::collections::BTreeMap;

/// A `\u` that is not followed by four hexadecimal digits. The format has no other syntax error. The message is Java's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: Malformed \\uxxxx encoding.")]
pub struct ParseError {
    pub line: usize,
}

/// Decodes the bytes of a file as ISO-8859-1, which Java does with every file.
pub fn latin_1(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}

/// Parses keys and values. If a key occurs twice, the last value counts. Blanks at the end of a value are kept.
pub fn parse(text: &str) -> Result<BTreeMap<String, String>, ParseError> {
    let mut found = BTreeMap::new();
    for (number, line) in logical_lines(text) {
        let (key, value) = split(&line);
        let plain = |text| unescape(text).ok_or(ParseError { line: number });
        found.insert(plain(key)?, plain(value)?);
    }
    Ok(found)
}

/// Escapes a value so that [`parse`] and Java read it back unchanged: in ASCII, on one line,
/// and including a blank at its beginning.
pub fn escape(value: &str) -> String {
    let escape = |(at, char): (usize, char)| match char {
        '\\' => r"\\".to_owned(),
        ' ' if at == 0 => r"\ ".to_owned(),
        ' '..='~' => char.to_string(),
        other => {
            let mut units = [0; 2];
            let units = other.encode_utf16(&mut units).iter();
            units.map(|unit| format!("\\u{unit:04x}")).collect()
        }
    };
    value.char_indices().map(escape).collect()
}

/// Returns the line and the column of the first character outside ASCII, for each line that has one and is no comment.
pub fn outside_ascii(text: &str) -> impl Iterator<Item = (usize, usize)> {
    let lines = (1..)
        .zip(text.lines())
        .filter(|(_, line)| !is_comment(line));
    lines.filter_map(|(number, line)| Some((number, 1 + line.find(|it: char| !it.is_ascii())?)))
}

fn is_comment(line: &str) -> bool {
    line.trim_start_matches(is_blank).starts_with(['#', '!'])
}

fn is_blank(letter: char) -> bool {
    matches!(letter, ' ' | '\t' | '\u{c}')
}

/// Returns the lines without comments, each with the number of its first line in the file. A line
/// that ends in a backslash is joined with the next one.
fn logical_lines(text: &str) -> Vec<(usize, String)> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let (mut lines, mut joined) = (Vec::new(), None::<(usize, String)>);
    for (index, natural) in text.split('\n').enumerate() {
        let line = natural.trim_start_matches(is_blank);
        let begun = joined.take().filter(|(_, begun)| !begun.is_empty());
        if begun.is_none() && (line.is_empty() || is_comment(line)) {
            continue;
        }
        let (number, mut whole) = begun.unwrap_or((index + 1, String::new()));
        let backslashes = line.len() - line.trim_end_matches('\\').len();
        let is_continued = backslashes % 2 == 1;
        whole.push_str(&line[..line.len() - usize::from(is_continued)]);
        if is_continued {
            joined = Some((number, whole))
        } else {
            lines.push((number, whole))
        }
    }
    lines.extend(joined);
    lines
}

/// Splits a line into key and value. The key ends at the first `=`, `:` or blank that has no backslash before it.
fn split(line: &str) -> (&str, &str) {
    let mut escaped = false;
    let end = line.find(|letter| {
        let ends = !escaped && (is_blank(letter) || matches!(letter, '=' | ':'));
        escaped = letter == '\\' && !escaped;
        ends
    });
    let (key, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(is_blank);
    let value = rest.strip_prefix(['=', ':']).unwrap_or(rest);
    (key, value.trim_start_matches(is_blank))
}

/// Replaces the escapes. Returns `None` if one is malformed.
fn unescape(text: &str) -> Option<String> {
    // Java's characters have 16 bits, so a character beyond them is written as two escapes.
    let mut units = Vec::new();
    let mut letters = text.chars();
    while let Some(letter) = letters.next() {
        let plain = match letter {
            '\\' => match letters.next() {
                Some('u') => {
                    let digits: String = letters.by_ref().take(4).collect();
                    units.push(hexadecimal(&digits)?);
                    continue;
                }
                Some('t') => '\t',
                Some('r') => '\r',
                Some('n') => '\n',
                Some('f') => '\u{c}',
                Some(other) => other,
                None => continue,
            },
            letter => letter,
        };
        units.extend_from_slice(plain.encode_utf16(&mut [0; 2]));
    }
    Some(String::from_utf16_lossy(&units))
}

fn hexadecimal(digits: &str) -> Option<u16> {
    let all = digits.len() == 4 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
    all.then(|| u16::from_str_radix(digits, 16).ok()).flatten()
}
