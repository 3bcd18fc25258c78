//! Keeps the text of users and peers from controlling a terminal.

use std::{borrow::Cow, fmt::Write};

/// Replaces each control character, except line feeds and tabs, with an escape such as `\u001b`. JSON and `.properties`
/// have the same escapes, so they keep their meaning.
pub(super) fn visible(bytes: &[u8]) -> Cow<'_, [u8]> {
    let is_plain = |byte: &u8| matches!(byte, b' '..=b'~' | b'\n' | b'\t');
    // A loop without an early end is vectorized.
    if bytes.iter().fold(true, |all, byte| all & is_plain(byte)) {
        return bytes.into();
    }
    let mut shown = String::with_capacity(bytes.len());
    for letter in String::from_utf8_lossy(bytes).chars() {
        match is_escaped(letter) {
            true => _ = write!(shown, "\\u{:04x}", u32::from(letter)),
            false => shown.push(letter),
        }
    }
    shown.into_bytes().into()
}

fn is_escaped(letter: char) -> bool {
    match letter {
        '\n' | '\t' => false,
        // These change the direction of the text.
        '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => true,
        other => other.is_control(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_control_characters_are_escaped_and_json_keeps_its_meaning() {
        let text = "b\u{fc}\t\u{1b}[2J\r\u{9b}\u{202e}\n";
        let shown = "b\u{fc}\t\\u001b[2J\\u000d\\u009b\\u202e\n";
        assert_eq!(visible(text.as_bytes()), shown.as_bytes());
        let json = serde_json::to_vec(text).expect("JSON");
        assert_eq!(
            serde_json::from_slice(&visible(&json)).ok(),
            Some(text.to_owned())
        );
    }
}
