//! Puts numbers and lists into English sentences.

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_is_singular() {
        let counts = [0, 1, 2, 11].map(|number| counted(number, "voter"));
        assert_eq!(counts, ["0 voters", "1 voter", "2 voters", "11 voters"]);
    }

    #[test]
    fn the_last_item_follows_and() {
        let lists = [0, 1, 2, 3].map(|last| listed(1..=last));
        assert_eq!(lists, ["none", "1", "1 and 2", "1, 2 and 3"]);
    }
}
