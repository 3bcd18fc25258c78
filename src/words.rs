//! Puts numbers, lists and the arguments of commands into messages.

use std::fmt::Display;

/// Returns the number with its noun: `1 partition`, `2 partitions`. The plural of the noun must end in `s`.
pub fn counted(number: impl Display, noun: &str) -> String {
    let number = number.to_string();
    let ending = if number == "1" { "" } else { "s" };
    format!("{number} {noun}{ending}")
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

/// Returns a path or another argument as it has to be typed in a shell. It gets quotes only if it needs them.
pub fn shell_word(word: impl Display) -> String {
    let word = word.to_string();
    let is_plain = |letter: char| letter.is_alphanumeric() || "/._-+=:,@%".contains(letter);
    match !word.is_empty() && word.chars().all(is_plain) {
        true => word,
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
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
    fn the_last_item_follows_and() {
        let lists = [0, 1, 2, 3].map(|last| listed(1..=last));
        assert_eq!(lists, ["none", "1", "1 and 2", "1, 2 and 3"]);
    }
}
