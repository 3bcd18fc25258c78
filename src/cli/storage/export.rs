//! `kraftd storage export`: makes the directory of a stopped node usable for a Java controller.

use std::path::Path;

use kraftd::{
    config::Identity,
    console::say,
    failure::{Outcome, fail},
    log::{
        ensemble::Ensemble,
        kafka::{self, Exported},
    },
    machine::advice_for_owner,
    supervisor::{
        layout::BROKER_DIR,
        stored_node::{NodeKind, StoredNode},
    },
    words::shell_word,
};

use crate::cli::progress::Bar;

/// What an export has done, in words.
pub struct Report {
    pub summary: String,
    pub manual_step: Option<String>,
}

pub fn run(file: &Path) -> Outcome {
    let identity = Identity::load_available(file, &[])?;
    refuse_roles(file, &identity)?;
    if let Some(advice) = advice_for_owner(&identity.metadata_log_dir) {
        return fail!("Nothing was changed. {advice}");
    }
    let report = Bar::during("Exporting the log", || convert(&identity))?;
    say!(
        "{}\nStart the Java controller with {}.",
        report.summary,
        file.display()
    );
    report.manual_step.inspect(|it| say!("{it}"));
    Ok(())
}

pub fn convert(identity: &Identity) -> Outcome<Report> {
    let dir = &identity.metadata_log_dir;
    let ensemble = Ensemble::load(dir, &identity.log_dirs);
    let properties = ensemble.verify(identity.node_id, identity.has_voters_in_log());
    let properties = properties?;
    let directory_id = properties.directory_id.ok_or_else(|| {
        format!(
            "{} has no directory.id, so kraftd has never run there. There is nothing to export.",
            dir.display()
        )
    })?;
    let is_only_voter = identity.voters.len() == 1;
    let exported = kafka::export(dir, identity.node_id, directory_id, is_only_voter);
    let (dir, mut manual_step) = (dir.display(), None);
    let summary = match exported? {
        Exported::Done {
            start,
            end,
            kept,
            new_directory_id,
        } => {
            manual_step = new_directory_id.map(|new| format!(
                    "This controller had lost records, so it is no longer a voter. After you start it, remove the \
                     voter with its old directory id, {directory_id}, and add this one, {new} \
                     (`kraftd voter remove` and `kraftd voter add`)."
            ));
            let next = match identity.is_broker {
                true => {
                    "A broker fails on such a folder, so first move each `*.from-*` out of this directory."
                }
                false => "Delete them when you are sure that this node stays with Java.",
            };
            format!(
                "{dir}: exported offsets {} to {end} for a Java controller.\nThe files of kraftd are kept in {}. {next}",
                start.offset,
                kept.display()
            )
        }
        Exported::Already => format!("{dir} already has the log of a Java controller."),
        Exported::Nothing => format!("{dir} has no log yet, so there is nothing to export."),
    };
    Ok(Report {
        summary,
        manual_step,
    })
}

/// Only the log of a controller is exported. Java would run a file with both roles as one node, and kraftd runs it as
/// two, each with its own id and directory.
fn refuse_roles(file: &Path, identity: &Identity) -> Outcome {
    let (shown, typed) = (file.display(), shell_word(file.display()));
    match (identity.is_controller, StoredNode::of(identity)?.kind) {
        (true, NodeKind::Blank | NodeKind::Java | NodeKind::Controller) => Ok(()),
        (_, NodeKind::Adopted(_)) => fail!(
            "{shown} configures an adopted node. Nothing was changed. To give it back to Java, run `kraftd adopt --undo {typed}`"
        ),
        (true, NodeKind::OwnBroker(_)) => fail!(
            "{shown} has both roles. The broker that runs beside kraftd has its own node.id, and its partitions in the \
             folder {BROKER_DIR} of each log directory, so Java cannot run both from this file. Nothing was changed.\n\
             hint: run `kraftd split {typed}`, export with its controller.properties, and start two Java nodes: one with \
             controller.properties and one with broker.properties"
        ),
        (false, _) => {
            fail!("{shown} configures a broker. Only the log of a controller can be exported")
        }
    }
}
