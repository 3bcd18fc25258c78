//! Puts numbers, lists and the arguments of commands into messages.

use std::fmt::{Display, Write};

/// Returns a size such as `1.50 GB`.
pub fn bytes(count: u64) -> String {
    match count.checked_ilog(1000).unwrap_or(0) {
        0 => format!("{count} B"),
        power => {
            let prefix = ["k", "M", "G", "T", "P", "E"][power as usize - 1];
            format!("{:.2} {prefix}B", count as f64 / 1000u64.pow(power) as f64)
        }
    }
}

/// Returns the number with its noun: `1 partition`, `2 partitions`. The plural of the noun must end in `s`.
pub fn counted(number: impl Display, noun: &str) -> String {
    let number = number.to_string();
    let ending = if number == "1" { "" } else { "s" };
    format!("{number} {noun}{ending}")
}

/// Returns the verb for a subject of this many things: `is` or `are`.
pub fn is_or_are(count: impl Display) -> &'static str {
    if count.to_string() == "1" {
        "is"
    } else {
        "are"
    }
}

/// Returns the items as a list in a sentence: `1`, `1 and 2`, `1, 2 and 3`, or `none`.
pub fn listed(items: impl IntoIterator<Item = impl Display>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    match items.as_slice() {
        [] => "none".to_owned(),
        [only] => only.clone(),
        [others @ .., last] => format!("{} and {last}", others.join(", ")),
    }
}

/// Like [`listed`], but ends with `and 3 more` after twenty items.
pub fn first_of(
    items: impl IntoIterator<Item = impl Display, IntoIter: ExactSizeIterator>,
) -> String {
    const MAX_ITEMS: usize = 20;
    let items = items.into_iter();
    let more = (items.len() > MAX_ITEMS).then(|| format!("{} more", items.len() - MAX_ITEMS));
    listed(
        items
            .take(MAX_ITEMS)
            .map(|item| item.to_string())
            .chain(more),
    )
}

/// Returns `broker 1`, or `brokers 1 and 2`.
pub fn brokers(ids: impl IntoIterator<Item = impl Display, IntoIter: ExactSizeIterator>) -> String {
    let ids = ids.into_iter();
    let ending = if ids.len() == 1 { "" } else { "s" };
    format!("broker{ending} {}", listed(ids))
}

/// Returns the items as Kafka's tools list brokers: `1,2,3`.
pub fn joined(items: impl IntoIterator<Item = impl Display>) -> String {
    let mut text = String::new();
    for item in items {
        let comma = if text.is_empty() { "" } else { "," };
        let _infallible = write!(text, "{comma}{item}");
    }
    text
}

/// Returns the text of a user for a line of a log or a table. Unless it is one plain word, it gets quotes and escapes,
/// so that it cannot pass for another line or control a terminal. A long text is cut.
pub fn escaped(text: &str) -> String {
    const MAX_CHARS: usize = 256;
    let is_plain = |letter: char| letter.is_alphanumeric() || "/._-+=:,@%*[]".contains(letter);
    match text.char_indices().nth(MAX_CHARS) {
        Some((end, _)) => format!("{:?}... ({} bytes)", &text[..end], text.len()),
        None if !text.is_empty() && text.chars().all(is_plain) => text.to_owned(),
        None => format!("{text:?}"),
    }
}

/// Returns the value of a setting. If it is a URL, its user and its password are hidden, and so is a query that may be
/// secret.
pub fn without_credentials(key: &str, value: &str) -> String {
    if !key.ends_with(".url") {
        return value.to_owned();
    }
    let (scheme, rest) = value.split_at(value.find("://").map_or(0, |at| at + 3));
    // A password may contain any character that was not escaped.
    let (user, rest) = match rest.rsplit_once('@') {
        Some((before, _)) if before.contains('?') => ("[hidden]", ""),
        Some((_, rest)) => ("[hidden]@", rest),
        None => ("", rest),
    };
    let is_secret = |query: &str| {
        ["pass", "pwd", "secret", "token", "key", "sig", "code"]
            .iter()
            .any(|word| query.to_lowercase().contains(word))
    };
    let with_secret = rest.split_once('?').filter(|(_, query)| is_secret(query));
    let (place, query) = with_secret.map_or((rest, ""), |(place, _)| (place, "?[hidden]"));
    format!("{scheme}{user}{place}{query}")
}

/// Returns a path or another argument as it has to be typed in a shell. It gets quotes only if it needs them.
pub fn shell_word(word: impl Display) -> String {
    let word = word.to_string();
    let is_plain = |letter: char| letter.is_alphanumeric() || "/._-+=:,@%".contains(letter);
    match !word.is_empty() && word.chars().all(is_plain) {
        true => word,
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}

/// Returns these arguments as [`shell_word`] does, each after a space.
pub fn shell_arguments(words: impl IntoIterator<Item = impl Display>) -> String {
    let words = words.into_iter();
    words.map(|it| format!(" {}", shell_word(it))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_is_singular() {
        let counts = [0, 1, 2, 11].map(|number| counted(number, "voter"));
        assert_eq!(counts, ["0 voters", "1 voter", "2 voters", "11 voters"]);
    }

    #[test]
    fn only_words_that_a_shell_would_change_are_quoted() {
        let words = ["/etc/kafka/a-1.properties", "my data", "$HOME", "it's", ""].map(shell_word);
        assert_eq!(
            words,
            [
                "/etc/kafka/a-1.properties",
                "'my data'",
                "'$HOME'",
                r"'it'\''s'",
                "''"
            ]
        );
    }

    #[test]
    fn the_text_of_a_user_stays_on_its_line() {
        let texts = ["User:CN=bü", "", "a b", "a\n[INFO] b", "\u{1b}[2J\u{202e}"].map(escaped);
        let expected = [
            "User:CN=bü",
            r#""""#,
            r#""a b""#,
            r#""a\n[INFO] b""#,
            r#""\u{1b}[2J\u{202e}""#,
        ];
        assert_eq!(texts, expected);
        assert!(escaped(&"ü".repeat(999)).ends_with("ü\"... (1998 bytes)"));
    }

    #[test]
    fn the_last_item_follows_and() {
        let lists = [0, 1, 2, 3].map(|last| listed(1..=last));
        assert_eq!(lists, ["none", "1", "1 and 2", "1, 2 and 3"]);
    }
}
