//! The commands that `kraftd recover` tells the administrator to run next.

use std::path::Path;

use kraftd::{
    installation,
    log::{directory, lost_majority::Restarted},
    recover::Situation,
    words::{listed, shell_arguments, shell_word},
};

use super::{Arguments, report};

/// Says what a recovery from each history would lose, and how to confirm it. `outlook` is that of the last history.
pub fn choice(arguments: &Arguments, histories: &[Situation], outlook: &str) -> String {
    let (found, question) = match histories {
        [one] => match one.intact_voters().filter(|_| one.new_cluster_id.is_none()) {
            Some(intact) => (
                format!(
                    "No recovery is needed: enough voters have intact logs to elect a leader ({}). Start them, each with its \
                     own directory.\nWhen they have a leader, `kraftd status` says what to do about the others.\n\
                     The rest applies only if these directories come from a backup.\n",
                    listed(&intact)
                ),
                "Only if these directories were restored from a backup, first recover",
            ),
            None => (
                report::loss(one),
                "If you cannot find more logs or listings, and accept all of the above, recover",
            ),
        },
        several => (report::histories(several), "Choose a history, and recover"),
    };
    let mut found = found + outlook;
    if histories.iter().any(Situation::needs_adoption) {
        found += "\nThe recovery also adopts this node. If most voters still have their logs, start them instead: you need no recovery.\n";
    }
    if let Some(obstacle) = histories.iter().find_map(Situation::obstacle) {
        return format!("{found}\n{obstacle}.");
    }
    let mut command = format!(
        "{} recover {}",
        installation::program(),
        shell_word(arguments.file.display())
    );
    command += &shell_arguments(arguments.copies.iter().map(|it| it.display()));
    for listing in &arguments.partitions {
        command += &format!(" --partitions {}", shell_word(listing.display()));
    }
    command += &option(arguments.id_offset);
    if let Some(cluster_id) = &arguments.cluster_id {
        command += &format!(" --cluster-id {}", shell_word(cluster_id));
    }
    let confirm =
        |it: &Situation| format!("\n  {command} --accept-loss-from {}", it.best.end.offset);
    format!(
        "{found}\nNothing was changed. {question} node {}:{}",
        histories[0].node_id(),
        histories.iter().map(confirm).collect::<String>()
    )
}

/// Says how the other nodes get an exact copy of an import, too.
pub fn after_import(situation: &Situation) -> String {
    let kraftd = installation::program();
    format!(
        "Node {} now has the import. Before you start a node, run this on each other controller and on each broker:\n  \
         {kraftd} import-zookeeper FILE --prepare {}",
        situation.node_id(),
        shell_word(situation.best.dir.display())
    )
}

/// Says what was done, and what to do with the other controllers and with the brokers. An adopted node has an
/// `id_offset`.
pub fn after(
    file: &Path,
    situation: &Situation,
    restarted: &Restarted,
    id_offset: Option<i32>,
) -> String {
    let controllers = if situation.has_voters_in_log() {
        add_others(file, situation, id_offset)
    } else {
        share_log(file, situation, restarted, id_offset)
    };
    let brokers = match situation.new_cluster_id {
        Some(id) => format!(
            "Brokers:\n- In the copied directories of each broker, set cluster.id={id} in meta.properties."
        ),
        None => BROKERS.to_owned(),
    };
    format!(
        "Node {} now has the log up to offset {} and starts epoch {}. Its previous directory is kept in:\n  {}\n\n\
         Controllers:\n{controllers}\n{brokers}",
        situation.node_id(),
        situation.best.end.offset,
        restarted.end.epoch,
        restarted.kept.display()
    )
}

/// Returns the steps for a static quorum. Its voters stay the same, and a majority of them must have the log.
fn share_log(
    file: &Path,
    situation: &Situation,
    restarted: &Restarted,
    id_offset: Option<i32>,
) -> String {
    let kraftd = installation::program();
    let (have, lack) = situation.others();
    let missing = situation.needed_logs().saturating_sub(1 + have.len());
    let new_id = situation
        .new_cluster_id
        .map(|id| format!(" --cluster-id {}", shell_word(id)));
    let options = new_id.unwrap_or_default() + &option(id_offset);
    let share = format!(
        "Before you start any controller, copy this log to {missing} more of these voters: {}. A majority must have \
         it.\n   On this host:\n     scp -r {} HOST:/tmp/recovered\n   \
         On the other host (the first command leaves formatted directories alone):\n     \
         {kraftd} storage format -t {} -c FILE --ignore-formatted\n     \
         {kraftd} recover FILE /tmp/recovered{options} --accept-loss-from {}",
        listed(&lack),
        shell_word(situation.metadata_log_dir().join(directory::NAME).display()),
        situation.cluster_id().unwrap_or("CLUSTER_ID"),
        restarted.end.offset,
    );
    let start = format!(
        "Start the controllers that have the log. `{kraftd} status {}` shows when they have elected a leader.",
        shell_word(file.display())
    );
    let start_others = match id_offset {
        Some(offset) => adopt_others(situation, offset, ""),
        None => format!(
            "On each controller that still lacks this log, {MOVE_AWAY} Then run:\n     \
             {kraftd} storage format -t {} -c FILE --ignore-formatted\n   \
             Then start it.",
            situation.cluster_id().unwrap_or("CLUSTER_ID"),
        ),
    };
    let steps = [
        (missing > 0).then_some(share),
        Some(start),
        (lack.len() > missing).then_some(start_others),
    ];
    let steps = steps.into_iter().flatten().zip(1..);
    steps
        .map(|(step, number)| format!("{number}. {step}\n"))
        .collect()
}

/// Returns the steps for a quorum whose voters are in the log. This node is the only voter, and the others are added.
fn add_others(file: &Path, situation: &Situation, id_offset: Option<i32>) -> String {
    let kraftd = installation::program();
    let others = match id_offset {
        Some(offset) => adopt_others(situation, offset, " --no-initial-controllers"),
        None => format!(
            "On each, {MOVE_AWAY} Then run:\n     \
             {kraftd} storage format -t {} -c FILE --ignore-formatted --no-initial-controllers\n   \
             Start it, and run:\n     \
             {kraftd} voter add -c FILE",
            situation.cluster_id().unwrap_or("CLUSTER_ID"),
        ),
    };
    format!(
        "1. Start node {}. It is now the only voter. `{kraftd} status {}` shows when it is the leader. All nodes, brokers \
         included, must have its address in controller.quorum.bootstrap.servers. Restart those that were started without it.\n\
         2. Add the other controllers one at a time. {others}\n",
        situation.node_id(),
        shell_word(file.display()),
    )
}

/// Returns the steps for the other adopted nodes.
fn adopt_others(situation: &Situation, id_offset: i32, format_options: &str) -> String {
    let kraftd = installation::program();
    format!(
        "On each other node, move the folder __cluster_metadata-N away, if there is one, and keep it. Then run:\n     \
         {kraftd} storage format -t {} -c FILE --ignore-formatted{format_options}\n     \
         {kraftd} adopt FILE --id-offset {id_offset}\n   \
         Then start it.",
        situation.cluster_id().unwrap_or("CLUSTER_ID"),
    )
}

fn option(id_offset: Option<i32>) -> String {
    id_offset.map_or(String::new(), |offset| format!(" --id-offset {offset}"))
}

/// The directory of a node with both roles also holds the messages.
const MOVE_AWAY: &str = "move its old log directory away and keep it. If it has a folder `broker`, leave that in place.";

const BROKERS: &str = "\
Brokers:
- Running brokers continue, unless they have read records that are now lost. `kraftd status` then says that the leader
  refuses them, or they exit with \"The leader requested truncation to offset ...\". Move __cluster_metadata-0 out of the
  log directory of such a broker, and restart it.
- Do the same with a broker that has followed another history, and before you start a broker that is down now. Do not
  touch its other directories: they hold its messages.
- Then start all brokers. Each partition waits for one of them, so hold no unclean election before all have started.

If a lost disk comes back, do not start a controller on it. Move __cluster_metadata-0 out of its log directory.";
