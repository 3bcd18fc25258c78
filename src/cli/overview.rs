//! The text of `kraftd --help`, which groups the commands by task.

use clap::Command;
use kraftd::{installation, words::shell_word};

#[rustfmt::skip]
const TASKS: [(&str, &[&str]); 7] = [
    ("Try and test", &["quickstart", "chaos"]),
    ("Run controllers", &["storage", "server", "stop", "cluster", "voter", "check", "config"]),
    ("Inspect a cluster", &["status", "partition", "history", "dump"]),
    ("Maintain brokers", &["broker", "rebalance"]),
    ("Back up and recover", &["backup", "recover"]),
    ("Move from ZooKeeper, or without the launcher", &["import-zookeeper", "install-scripts", "adopt", "split"]),
    ("Get help", &["manual"]),
];
const NAME_WIDTH: usize = 18;
const WIDTH: usize = 80;

/// Replaces clap's flat list of commands.
pub fn grouped(all: Command) -> Command {
    let (mut list, style) = (String::new(), all.get_styles().get_header());
    for (task, names) in TASKS {
        list += &format!("{style}{task}:{style:#}\n");
        for command in names.iter().filter_map(|it| all.find_subcommand(it)) {
            let [first, rest] = [command.get_name(), ""].map(|it| format!("  {it:NAME_WIDTH$}"));
            let layout = textwrap::Options::new(WIDTH)
                .initial_indent(&first)
                .subsequent_indent(&rest);
            list += &(textwrap::fill(&command.get_about().unwrap_or_default().to_string(), layout)
                + "\n");
        }
        list += "\n";
    }

    let (launcher, manual) = match installation::folders() {
        Some(it) => (
            shell_word(it.launcher.display()),
            it.manual.display().to_string(),
        ),
        None => (
            "THE FOLDER launcher OF A PACKAGE".to_owned(),
            "the folder docs of a package. This copy has none".to_owned(),
        ),
    };
    let template = format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{list}\
         {style}Switch from Java:{style:#}\n  \
         The launcher runs a controller in the place of Java. Read MIGRATION.md in the\n  \
         manual, and then restart one controller at a time with this variable:\n  \
         JAVA_HOME={launcher}\n\n\
         {style}Options:{style:#}\n{{options}}\n\n\
         `kraftd help COMMAND` explains a command.\nThe manual is in {manual}\n"
    );
    all.help_template(template)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_help_lists_each_visible_command_once() {
        let all = crate::cli::Arguments::command();
        let help = grouped(all.clone()).render_help().to_string();
        for command in all.get_subcommands() {
            let count = help
                .matches(&format!("\n  {} ", command.get_name()))
                .count();
            assert_eq!(count, usize::from(!command.is_hide_set()), "{command}");
        }
    }
}
