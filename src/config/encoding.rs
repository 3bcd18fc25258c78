//! The text encoding of `.properties` files. Java reads every byte as ISO-8859-1, whatever encoding the editor
//! used. A file that Java could not read either is refused, and the error names the cause. A value that Java
//! reads differently from what was typed gets a warning.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::{self, ErrorKind, Read},
    path::Path,
};

use super::Problem;
use crate::{keys::broker_keys::BrokerKey, properties};

/// Size limit of a configuration file. The file of a node has a few KB; certificates in it may add some hundred KB.
const MAX_BYTES: u64 = 1 << 20;

/// Some editors write this character at the beginning of a file.
pub const BYTE_ORDER_MARK: char = '\u{feff}';

/// Reads a properties file of up to [`MAX_BYTES`].
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let file = File::open(path)?;
    file.take(MAX_BYTES + 1).read_to_end(&mut bytes)?;
    match bytes.len() as u64 > MAX_BYTES {
        true => Err(io::Error::new(
            ErrorKind::FileTooLarge,
            "it is larger than 1 MiB, the limit for a configuration file",
        )),
        false => Ok(bytes),
    }
}

/// Refuses bytes that are not text in an encoding compatible with ASCII.
pub fn check_encoding(path: &Path, bytes: &[u8]) -> Result<(), Problem> {
    let zeros = bytes.iter().filter(|byte| **byte == 0).count();
    let has_mark = bytes.starts_with(b"\xff\xfe") || bytes.starts_with(b"\xfe\xff");
    // If ASCII text is saved as UTF-16, every second byte is zero.
    if has_mark || zeros > bytes.len() / 3 {
        return Err(Problem::unreadable(
            path,
            "it is saved as UTF-16, which Java does not read either",
        )
        .hint(
            "save it as UTF-8; Notepad calls UTF-16 `Unicode`, and PowerShell writes it with `>`",
        ));
    }
    match zeros {
        0 => Ok(()),
        _ => Err(
            Problem::unreadable(path, "it has bytes that are zero, as no text has")
                .hint("it is damaged, or no configuration file: bring it back from a copy"),
        ),
    }
}

/// Returns the keys whose values contain bytes outside ASCII, instead of escapes like `\u00e9`.
pub fn beyond_ascii(text: &str, set: &BTreeMap<String, String>) -> BTreeSet<String> {
    if text.is_ascii() {
        return BTreeSet::new();
    }
    let ascii = |letter: char| if letter.is_ascii() { letter } else { '?' };
    // Characters outside ASCII have no meaning in the syntax, so they can be replaced.
    let ascii = properties::parse(&text.chars().map(ascii).collect::<String>());
    let ascii = ascii.unwrap_or_default();
    let differs = set
        .iter()
        .filter(|(key, value)| key.is_ascii() && ascii.get(*key) != Some(*value));
    differs.map(|(key, _)| key.clone()).collect()
}

/// Returns a warning that says what Java makes of a value with bytes outside ASCII, and how
/// to write what was meant.
pub fn encoding_warning(key: &str, value: &str) -> String {
    let typed = as_typed(value);
    let is_shown = BrokerKey::named(key).is_some_and(|it| !it.key.config_type.is_sensitive());
    if let Some(letter) = typed.chars().find_map(invisible) {
        return match is_shown {
            true => format!(
                "{key} has a {letter} in it, which Java takes for a part of the value: {}. Delete it",
                visible(&typed)
            ),
            false => format!(
                "{key} has a {letter} in it, which Java takes for a part of the value. Delete it"
            ),
        };
    }
    let because =
        format!("{key} has letters outside ASCII, and Java reads this file as ISO-8859-1");
    match (is_shown, typed == value) {
        (true, false) => format!(
            "{because}, not as UTF-8: the value is {}. For {typed} write {}",
            visible(value),
            properties::escape(&typed)
        ),
        (true, true) => format!(
            "{because}: the value is {}. If another one is meant, write each such letter like \\u00e9",
            visible(value)
        ),
        (false, _) => format!("{because}: write each of them like \\u00e9"),
    }
}

/// Returns the text without invisible characters.
pub fn as_seen(text: &str) -> String {
    let typed = as_typed(text);
    typed
        .chars()
        .filter(|letter| invisible(*letter).is_none())
        .collect()
}

/// Returns the name of a character that is invisible, or looks like a blank.
pub fn invisible(letter: char) -> Option<&'static str> {
    match letter {
        '\u{a0}' | '\u{202f}' => Some("no-break space"),
        BYTE_ORDER_MARK => Some("byte order mark"),
        '\u{ad}' => Some("soft hyphen"),
        '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{2069}' => {
            Some("letter without a width")
        }
        letter if letter.is_whitespace() && !letter.is_ascii() && !letter.is_control() => {
            Some("blank outside ASCII")
        }
        _ => None,
    }
}

/// Returns text that was read as ISO-8859-1 as the editor showed it. If its bytes are valid
/// UTF-8, they are hardly anything else.
pub fn as_typed(text: &str) -> String {
    let bytes: Result<Vec<u8>, _> = text.chars().map(u8::try_from).collect();
    let decoded = bytes.ok().and_then(|bytes| String::from_utf8(bytes).ok());
    decoded.unwrap_or_else(|| text.to_owned())
}

/// Returns text for a terminal, with escapes for characters that would not be visible.
pub fn visible(text: &str) -> String {
    let is_shown =
        |letter: char| letter == '\n' || !(letter.is_control() || invisible(letter).is_some());
    let show = |letter: char| match !is_shown(letter) {
        true => format!("\\u{:04x}", u32::from(letter)),
        false => letter.to_string(),
    };
    text.chars().map(show).collect()
}
