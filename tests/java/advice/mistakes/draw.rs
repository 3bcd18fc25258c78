//! Draws a mistake from the lines of the nodes' files. It knows nothing of what kraftd reports.

use std::{collections::BTreeMap, fmt};

use kraftd::words::listed;
use rand::{RngExt, seq::IndexedRandom};
use regex::Regex;

/// The settings of each node.
pub type Files = BTreeMap<i32, BTreeMap<String, String>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Slip {
    Dropped,
    Misspelt,
    Copied,
    WrongHost,
    WrongPort,
    WrongPassword,
    WrongUser,
}

const SLIPS: [Slip; 7] = [
    Slip::Dropped,
    Slip::Misspelt,
    Slip::Copied,
    Slip::WrongHost,
    Slip::WrongPort,
    Slip::WrongPassword,
    Slip::WrongUser,
];

pub struct Mistake {
    slip: Slip,
    pub key: String,
    /// The line that replaces the key in each changed file.
    pub lines: BTreeMap<i32, String>,
}

impl Mistake {
    /// One mistake in three is in a template, so all nodes of a role have it.
    pub fn draw(files: &Files, rng: &mut (impl RngExt + Clone)) -> Mistake {
        let is_in_template = rng.random_ratio(1, 3);
        loop {
            let slip = *SLIPS.choose(rng).expect("a slip");
            let mut possible = Vec::new();
            for (id, file) in files {
                let role = |id: &i32| &files[id]["process.roles"];
                let alike = Vec::from_iter(files.keys().filter(|other| role(other) == role(id)));
                let neighbour = alike.iter().find(|other| **other > id).unwrap_or(&alike[0]);
                for key in file.keys() {
                    rng.next_u32();
                    let wrong = |id: &i32| {
                        let values = [id, *neighbour].map(|it| files[it][key].as_str());
                        Some((*id, slip.line(key, values, &mut rng.clone())?))
                    };
                    let changed = alike.iter().filter(|it| is_in_template || **it == id);
                    let lines = BTreeMap::from_iter(changed.copied().filter_map(wrong));
                    let key = key.clone();
                    possible.extend((!lines.is_empty()).then_some(Mistake { slip, key, lines }));
                }
            }
            if !possible.is_empty() {
                return possible.swap_remove(rng.random_range(0..possible.len()));
            }
        }
    }
}

impl Slip {
    /// Returns the wrong line, or `None` if this slip cannot happen to the setting.
    fn line(
        self,
        key: &str,
        [value, of_neighbour]: [&str; 2],
        rng: &mut impl RngExt,
    ) -> Option<String> {
        let right = format!("{key}={value}");
        let (pattern, replacements): (&str, &[&str]) = match self {
            Slip::Dropped => return Some(String::new()),
            Slip::Misspelt => {
                let at = rng.random_range(0..key.len());
                return Some(format!("{}{}", &right[..at], &right[at + 1..]));
            }
            Slip::Copied => {
                return (value != of_neighbour).then(|| format!("{key}={of_neighbour}"));
            }
            // The last of these is in the network, but no host has it.
            Slip::WrongHost => (r"(kafka-\d+|\B):909", &["localhost", "kafak", "10.0.0.99"]),
            Slip::WrongPort => (r":(909\d)", &["9095"]),
            Slip::WrongPassword => (r#"password="?([\w-]+)"#, &["changeit"]),
            Slip::WrongUser => (r#"(?:username="|User:)(\w+)"#, &["kafka"]),
        };
        let pattern = Regex::new(pattern).expect("a pattern");
        let places = Vec::from_iter(pattern.captures_iter(&right).flat_map(|it| it.get(1)));
        let mut wrong = right.clone();
        wrong.replace_range(places.choose(rng)?.range(), replacements.choose(rng)?);
        Some(wrong)
    }
}

impl fmt::Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = self.lines.values().find(|it| !it.is_empty());
        let (slip, nodes) = (self.slip, listed(self.lines.keys()));
        write!(f, "{slip:?} on {nodes}: {}", line.unwrap_or(&self.key))
    }
}
