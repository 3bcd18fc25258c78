//! The examples at the end of `kraftd help COMMAND` and of its man page.

use clap::Command;

/// Each command with its examples. An example is a purpose, and the words that follow the name of the command.
#[rustfmt::skip]
const EXAMPLES: &[(&str, &[(&str, &str)])] = &[
    ("quickstart", &[
        ("Run three controllers and a broker, and send a message", "--with-kafka"),
    ]),
    ("storage format", &[
        ("Format a node of a new cluster whose oldest broker runs Kafka 3.9", "-t CLUSTER_ID -r 3.9 -c FILE"),
        ("Format a new disk for a running cluster", "-t CLUSTER_ID -c FILE --no-initial-controllers"),
    ]),
    ("check", &[
        ("Find mistakes in the files, and contradictions between them", "controller.properties broker.properties"),
        ("Ask whether kraftd can replace the controllers of a cluster", "--cluster kafka-1:9093"),
    ]),
    ("stop", &[
        ("Stop one node, and wait until it has ended", "--node-id 2 --wait"),
    ]),
    ("voter add", &[
        ("Add the controller of this host, once it has copied the log", "-c FILE"),
    ]),
    ("status", &[
        ("Ask from another host", "--bootstrap-controller kafka-1:9093,kafka-2:9093"),
        ("After the restart of a controller, wait until the next one may stop", "--wait --timeout 5m"),
        ("Print one line for a monitor", "--monitor"),
    ]),
    ("partition list", &[
        ("See which partitions lack a replica, and since when", "--under-replicated"),
        ("List the partitions of a topic on one broker", "--topic orders --broker 101"),
    ]),
    ("history", &[
        ("See who has changed a topic in the last two days", "--topic orders --since 2d"),
    ]),
    ("broker can-stop", &[
        ("Wait until a restart is safe", "101 --min-insync-replicas 2 --wait --timeout 30m"),
    ]),
    ("broker maintain", &[
        ("Move the leaderships away before you patch the host", "101"),
    ]),
    ("broker drain", &[
        ("Print the plan, with the sizes of the replicas", "104 --bootstrap-server kafka-101:9092"),
        ("Move all replicas to a new broker", "104 --to 105 --bootstrap-server kafka-101:9092 --execute"),
    ]),
    ("rebalance", &[
        ("Give a new broker its share", "--bootstrap-server kafka-101:9092 --execute"),
        ("Print a plan that gives a topic three replicas", "--topic clicks --replication-factor 3"),
    ]),
    ("backup", &[
        ("Take a backup on the host of a controller", "/backups/metadata"),
    ]),
    ("recover", &[
        ("Compare the remaining logs, and change nothing yet", "FILE /tmp/logs/101 /tmp/logs/102"),
        ("See what a restore would lose", "FILE /backups/metadata --partitions 101.json 102.json"),
    ]),
];

/// Adds the examples to the commands that have some.
pub fn added(all: Command) -> Command {
    EXAMPLES.iter().fold(all, |all, (name, examples)| {
        let style = *all.get_styles().get_header();
        let mut text = format!("{style}Examples:{style:#}");
        for (purpose, words) in *examples {
            text += &format!("\n  # {purpose}\n  kraftd {name} {words}");
        }
        with_text(all, name, text)
    })
}

fn with_text(parent: Command, name: &str, text: String) -> Command {
    match name.split_once(' ') {
        Some((first, rest)) => parent.mut_subcommand(first, |it| with_text(it, rest, text)),
        None => parent.mut_subcommand(name, |it| it.after_help(text)),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::{Arguments, commands};

    #[test]
    fn each_example_is_valid_and_is_shown_on_one_line() {
        for (name, examples) in EXAMPLES {
            let asked = format!("kraftd {name} --help");
            let help = commands().try_get_matches_from(asked.split(' '));
            let help = help.expect_err("the help").to_string();

            for (_, words) in *examples {
                let example = format!("kraftd {name} {words}");
                let parsed = Arguments::try_parse_from(example.split(' '));
                assert_eq!(parsed.err().map(|it| it.to_string()), None, "{example}");
                assert!(help.contains(&format!("\n  {example}\n")), "{help}");
            }
        }
    }
}
