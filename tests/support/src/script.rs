//! Golden scripts: scenarios as text, in folders below `tests/core/scripts`. A line that is not indented is a command,
//! and the indented lines below it are its outcome. Lines that begin with `#` are comments.
//!
//! ```text
//! # A broker is fenced when its session has ended.
//! register 1 rack=a
//!     broker epoch 4
//! advance 9000ms
//!     fenced 1
//! ```
//!
//! `UPDATE=1 cargo test --test core _scripts` writes the current outcomes into the scripts. Read the difference before
//! you commit it.

use std::{collections::BTreeSet, env, fmt::Display, fs, str::FromStr, sync::LazyLock};

use tracing::Dispatch;

use crate::repository;

const INDENT: &str = "    ";

/// If two threads log a line for the first time at the same moment, it may never reach the subscriber of either. That
/// does not happen if there already is a subscriber that wants all lines.
static LISTENER: LazyLock<Dispatch> = LazyLock::new(|| tracing_subscriber::registry().into());

/// A line of a script: a name, followed by words and `key=value` settings. A test takes out what it understands. If
/// anything is left over, the script has a mistake.
pub struct Command {
    pub name: String,
    rest: Vec<String>,
}

impl Command {
    pub fn parse(line: &str) -> Command {
        let mut words = line.split_whitespace().map(str::to_owned);
        Command {
            name: words.next().unwrap_or_default(),
            rest: words.collect(),
        }
    }

    /// Returns the command that follows the name of this one.
    pub fn inner(&mut self) -> Command {
        let mut rest = std::mem::take(&mut self.rest).into_iter();
        Command {
            name: rest.next().unwrap_or_default(),
            rest: rest.collect(),
        }
    }

    /// Whether nothing in the command is left over.
    pub fn is_used_up(&self) -> bool {
        self.rest.is_empty()
    }

    /// Takes the next word without a `=`.
    pub fn word<T: FromStr<Err: Display>>(&mut self) -> Result<T, String> {
        let at = self.rest.iter().position(|word| !word.contains('='));
        let at = at.ok_or_else(|| format!("{} needs another word", self.name))?;
        parse(&self.rest.remove(at))
    }

    /// Takes all remaining words without a `=`.
    pub fn words<T: FromStr<Err: Display>>(&mut self) -> Result<Vec<T>, String> {
        let mut words = Vec::new();
        while self.rest.iter().any(|word| !word.contains('=')) {
            words.push(self.word()?);
        }
        Ok(words)
    }

    /// Takes this word, and returns whether it was there.
    pub fn flag(&mut self, wanted: &str) -> bool {
        let before = self.rest.len();
        self.rest.retain(|word| word != wanted);
        self.rest.len() < before
    }

    /// Takes the value of `key=value`.
    pub fn value<T: FromStr<Err: Display>>(&mut self, key: &str) -> Result<Option<T>, String> {
        let is_it = |word: &String| word.split_once('=').is_some_and(|(name, _)| name == key);
        match self.rest.iter().position(is_it) {
            Some(at) => parse(&self.rest.remove(at)[key.len() + 1..]).map(Some),
            None => Ok(None),
        }
    }

    /// Takes the values of `key=value,value`. `key=` is an empty list.
    pub fn list<T: FromStr<Err: Display>>(&mut self, key: &str) -> Result<Option<Vec<T>>, String> {
        let text: Option<String> = self.value(key)?;
        text.map(|text| list(&text)).transpose()
    }

    /// Takes all remaining settings, in the order of the script.
    pub fn settings(&mut self) -> Vec<(String, String)> {
        let (settings, words) = self.rest.drain(..).partition(|word| word.contains('='));
        self.rest = words;
        let split = |word: String| {
            let (key, value) = word.split_once('=').unwrap_or_default();
            (key.to_owned(), value.to_owned())
        };
        Vec::into_iter(settings).map(split).collect()
    }
}

/// Parses the items between commas.
pub fn list<T: FromStr<Err: Display>>(text: &str) -> Result<Vec<T>, String> {
    let items = text.split(',').filter(|item| !item.is_empty());
    items.map(parse).collect()
}

fn parse<T: FromStr<Err: Display>>(text: &str) -> Result<T, String> {
    text.parse().map_err(|error| format!("{text}: {error}"))
}

/// Plays every script of a folder in a `World` of its own, and compares the outcomes with those in the script. `play`
/// executes a command and returns its outcome as lines. An error means that the script has a mistake.
pub fn check<World>(
    folder: &str,
    begin: impl Fn() -> World,
    play: impl Fn(&mut World, &mut Command) -> Result<String, String>,
) {
    LazyLock::force(&LISTENER);
    let root = repository("tests/core/scripts");
    let entries = fs::read_dir(root.join(folder)).expect("the folder of the scripts");
    let paths: BTreeSet<_> = entries.map(|entry| entry.expect("a file").path()).collect();
    assert!(!paths.is_empty(), "there are scripts");
    let update = env::var_os("UPDATE").is_some();
    let mut differences = String::new();
    for path in paths {
        let name = path.display();
        let script = fs::read_to_string(&path).expect("a readable script");
        let mut world = begin();
        let played = replay(&script, |command| play(&mut world, command));
        let played = played.unwrap_or_else(|error| panic!("{name}:{error}"));
        if played != script && update {
            fs::write(&path, played).expect("a script that can be written");
        } else if played != script {
            differences += &format!("{name}:{}", difference(&script, &played));
        }
    }
    assert!(
        differences.is_empty(),
        "{differences}(UPDATE=1 writes what comes now into the scripts)"
    );
}

/// Plays one script, such as `raft/amnesia`. Returns its first line with another outcome.
pub fn first_difference(
    name: &str,
    play: impl FnMut(&mut Command) -> Result<String, String>,
) -> Option<String> {
    LazyLock::force(&LISTENER);
    let path = repository(&format!("tests/core/scripts/{name}.txt"));
    let script = fs::read_to_string(path).expect("a readable script");
    let played = replay(&script, play).unwrap_or_else(|error| panic!("{name}:{error}"));
    (played != script).then(|| difference(&script, &played))
}

/// Returns the script with the current outcomes of its commands.
fn replay(
    script: &str,
    mut play: impl FnMut(&mut Command) -> Result<String, String>,
) -> Result<String, String> {
    let mut played = String::new();
    for (number, line) in (1..).zip(script.lines()) {
        if line.starts_with(char::is_whitespace) {
            continue;
        }
        played += &format!("{line}\n");
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let mut command = Command::parse(line);
        let outcome = play(&mut command).map_err(|error| format!("{number}: {error}"))?;
        if !command.rest.is_empty() {
            return Err(format!("{number}: what is {}?", command.rest.join(" ")));
        }
        for line in outcome.lines() {
            played += &format!("{INDENT}{line}\n");
        }
    }
    Ok(played)
}

/// Returns the first lines that differ, with their number.
fn difference(script: &str, played: &str) -> String {
    let (mut expected, mut actual) = (script.lines(), played.lines());
    for number in 1.. {
        match (expected.next(), actual.next()) {
            (None, None) => break,
            (expected, actual) if expected == actual => {}
            (expected, actual) => {
                let [expected, actual] = [expected, actual].map(|line| line.unwrap_or("(the end)"));
                return format!("{number}:\n  expected: {expected}\n       now: {actual}\n");
            }
        }
    }
    "the ends of lines differ\n".to_owned()
}

#[test]
fn an_update_replaces_outcomes_and_keeps_comments() {
    let script = "# Sums.\n\nadd 1 2 to=3\n    7\n    old\n# More.\nadd to=-1\n";
    let sum = |command: &mut Command| {
        let words: Vec<i32> = command.words()?;
        let to: i32 = command.value("to")?.unwrap_or(0);
        Ok((words.iter().sum::<i32>() + to).to_string())
    };
    let played = replay(script, sum);
    let expected = "# Sums.\n\nadd 1 2 to=3\n    6\n# More.\nadd to=-1\n    -1\n";
    assert_eq!(played.as_deref(), Ok(expected));
    assert_eq!(
        difference(script, expected),
        "4:\n  expected:     7\n       now:     6\n"
    );
    let unknown = replay("# Sums.\nadd from=1\n", sum);
    assert_eq!(unknown, Err("2: what is from=1?".to_owned()));
}
