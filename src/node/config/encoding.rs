//! The text encoding of `.properties` files. Java decodes them as ISO-8859-1, whatever encoding the editor used, and so
//! does kraftd. This module finds the values that are therefore read differently than they were typed, and makes
//! invisible characters visible in messages.

use std::collections::{BTreeMap, BTreeSet};

use kraftd_base::{keys::broker_keys::BrokerKey, properties, words::without_credentials};

/// Some editors write this character at the beginning of a file.
pub(crate) const BYTE_ORDER_MARK: char = '\u{feff}';

/// Returns the keys whose values contain raw non-ASCII bytes, as opposed to escapes such as `\u00e9`.
pub(crate) fn non_ascii_keys(text: &str, set: &BTreeMap<String, String>) -> BTreeSet<String> {
    if text.is_ascii() {
        return BTreeSet::new();
    }
    let ascii = |character: char| if character.is_ascii() { character } else { '?' };
    // Parse again with those bytes replaced. They have no meaning in the syntax, so only the values that contain them
    // change.
    let ascii = properties::parse(&text.chars().map(ascii).collect::<String>());
    let ascii = ascii.unwrap_or_default();
    let differs = set
        .iter()
        .filter(|(key, value)| key.is_ascii() && ascii.get(*key) != Some(*value));
    differs.map(|(key, _)| key.clone()).collect()
}

/// Returns the warning for a value with non-ASCII bytes: how Java reads it, and how to write the intended value.
pub(crate) fn encoding_warning(key: &str, value: &str) -> String {
    let typed = as_typed(value);
    let is_shown = BrokerKey::named(key).is_some_and(|it| !it.key.config_type.is_sensitive())
        && without_credentials(key, value) == value;
    if let Some(name) = typed.chars().find_map(invisible) {
        let cause = format!("{key} contains a {name}, which Java reads as part of the value");
        return if is_shown {
            format!("{cause}: {}. Delete it", visible(&typed))
        } else {
            format!("{cause}. Delete it")
        };
    }
    if let Some(advice) = replace_full_width(&typed).filter(|_| is_shown) {
        return format!("{key} contains full-width characters: {advice}");
    }
    let cause =
        format!("{key} contains non-ASCII characters, and Java reads this file as ISO-8859-1");
    if !is_shown {
        format!("{cause}: write each of them as an escape such as \\u00e9")
    } else if typed == value {
        format!(
            "{cause}: the value is {}. If that is wrong, write each of them as an escape such as \\u00e9",
            visible(value)
        )
    } else {
        format!(
            "{cause}, not as UTF-8: the value is {}. For {typed} write {}",
            visible(value),
            properties::escape(&typed)
        )
    }
}

/// Returns the text as an editor displays it: decoded by [`as_typed`], and without invisible characters.
pub(crate) fn as_seen(text: &str) -> String {
    let typed = as_typed(text);
    typed
        .chars()
        .filter(|character| invisible(*character).is_none())
        .collect()
}

/// Returns the name of a character that is invisible or looks like a space, and `None` for any other.
pub(crate) fn invisible(character: char) -> Option<&'static str> {
    match character {
        '\u{a0}' | '\u{202f}' => Some("no-break space"),
        BYTE_ORDER_MARK => Some("byte order mark"),
        '\u{ad}' => Some("soft hyphen"),
        '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{2069}' => {
            Some("zero-width character")
        }
        character
            if character.is_whitespace() && !character.is_ascii() && !character.is_control() =>
        {
            Some("non-ASCII space")
        }
        _ => None,
    }
}

/// Returns the ASCII character for which a Chinese or Japanese keyboard types this one.
pub(crate) fn half_width(character: char) -> Option<char> {
    /// The distance from ASCII to Unicode's full-width forms.
    const DISTANCE: u32 = 0xfee0;
    match character {
        '\u{ff01}'..='\u{ff5e}' => char::from_u32(u32::from(character) - DISTANCE),
        '、' => Some(','),
        '。' => Some('.'),
        _ => None,
    }
}

/// Returns advice such as `replace ， with ,`, or `None` if the text has no full-width character.
pub(crate) fn replace_full_width(typed: &str) -> Option<String> {
    let pairs = typed
        .chars()
        .filter_map(|wide| Some((wide, half_width(wide)?)));
    let pairs: BTreeMap<char, char> = pairs.collect();
    let each = pairs
        .iter()
        .map(|(wide, ascii)| format!("{wide} with {ascii}"));
    let each: Vec<String> = each.collect();
    (!each.is_empty()).then(|| format!("replace {} (in ASCII)", each.join(" and ")))
}

/// Decodes text again as UTF-8 after it was read as ISO-8859-1. Returns it unchanged if it is not valid UTF-8.
/// Text in another encoding is very unlikely to be valid UTF-8 by chance.
pub(super) fn as_typed(text: &str) -> String {
    let bytes: Result<Vec<u8>, _> = text.chars().map(u8::try_from).collect();
    let decoded = bytes.ok().and_then(|bytes| String::from_utf8(bytes).ok());
    decoded.unwrap_or_else(|| text.to_owned())
}

/// Replaces invisible characters and control characters, except line breaks, with `\uXXXX` escapes.
pub fn visible(text: &str) -> String {
    let is_shown = |character: char| {
        character == '\n' || !(character.is_control() || invisible(character).is_some())
    };
    let show = |character: char| {
        if is_shown(character) {
            character.to_string()
        } else {
            format!("\\u{:04x}", u32::from(character))
        }
    };
    text.chars().map(show).collect()
}
