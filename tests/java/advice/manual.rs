//! Reads the procedures of the manual. A step is a numbered item that begins with a bold title.

use std::fs;

use testing::repository;

pub const TROUBLESHOOTING: &str = "TROUBLESHOOTING.md";
pub const BACKUPS: &str = "BACKUPS.md";
pub const RUNNING: &str = "RUNNING.md";

pub struct Instruction {
    /// The bold words, without a final comma or full stop.
    pub title: String,
    pub commands: Vec<String>,
}

pub fn page(name: &str) -> String {
    fs::read_to_string(repository(&format!("docs/{name}"))).expect("a page of the manual")
}

/// Returns the text between a heading and the next one.
pub fn section(name: &str, heading: &str) -> String {
    let page = page(name);
    let (_, below) = page
        .split_once(&format!("# {heading}\n"))
        .unwrap_or_else(|| panic!("{name} lacks {heading}"));
    below.split("\n#").next().unwrap_or_default().to_owned()
}

pub fn procedure(name: &str, heading: &str) -> Vec<Instruction> {
    let instruction = |item: String| {
        let title = item.strip_prefix("**").and_then(|it| it.split("**").next());
        let title = title.unwrap_or_else(|| panic!("a step of {heading} has no title: {item}"));
        Instruction {
            title: title.trim_end_matches([',', '.']).to_owned(),
            commands: commands(&item),
        }
    };
    let steps = Vec::from_iter(
        numbered(&section(name, heading))
            .into_iter()
            .map(instruction),
    );
    assert!(!steps.is_empty(), "{heading} has no steps");
    steps
}

/// Returns the items of the numbered lists in a text, without their numbers.
pub fn numbered(text: &str) -> Vec<String> {
    let (mut items, mut is_open) = (Vec::<String>::new(), false);
    for line in text.lines() {
        match (line.split_once(". "), items.last_mut()) {
            (Some((number, rest)), _) if number.parse::<u8>().is_ok() => {
                items.push(rest.to_owned());
                is_open = true;
            }
            (_, Some(item)) if is_open && (line.is_empty() || line.starts_with(' ')) => {
                *item += &format!("\n{line}")
            }
            _ => is_open = false,
        }
    }
    items
}

/// Returns the commands in the code blocks of a text. In a block with output, they follow `$ `.
pub fn commands(text: &str) -> Vec<String> {
    let mut commands = Vec::new();
    for block in text.split("```").skip(1).step_by(2).map(str::trim) {
        let prompt = if block.starts_with("$ ") { "$ " } else { "" };
        let lines = block
            .lines()
            .filter_map(|it| it.trim().strip_prefix(prompt));
        commands.extend(lines.filter(|it| !it.is_empty()).map(str::to_owned));
    }
    commands
}
