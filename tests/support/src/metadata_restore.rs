//! The command `restore` of golden scripts. The log so far is the backup.

use kraftd::{
    log::Log,
    metadata::restore::{self, Evidence, Folder, Listing},
    protocol::{Epoch, NodeId, Offset, Uuid, record_batch::RecordBatch},
};

use crate::{
    metadata_text::Directory,
    metadata_world::{CONTROLLER, World},
    script::{self, Command},
};

const SKIPPED_EPOCHS: i32 = 1000;

impl World {
    /// `restore 1=t-0/1a/5/100,... 2=`: the listing of broker 1 has partition t-0 in directory 1a. Its last epoch is 5,
    /// and its end offset 100. With `5@20`, that epoch began at offset 20. `t+` is another topic with the name t.
    /// A folder that ends with `/tiered` has remote messages.
    /// `restore by-log` believes the ISRs.
    pub(crate) fn restore(&mut self, command: &mut Command) -> Result<String, String> {
        let mut listings = Vec::new();
        for (id, folders) in command.settings() {
            let folders = script::list::<String>(&folders)?;
            let partitions = folders
                .iter()
                .map(|it| self.folder(it))
                .collect::<Option<_>>()
                .ok_or("a folder is t-0/1a/5/100")?;
            listings.push(Listing {
                broker: NodeId(id.parse().map_err(|_| "no id")?),
                partitions,
                ..Default::default()
            });
        }
        let evidence = if command.flag("by-log") {
            Evidence::Log
        } else {
            Evidence::Listings(&listings)
        };
        let plan = match restore::plan(
            self.state(),
            evidence,
            SKIPPED_EPOCHS,
            command.flag("unclean-in-file"),
        ) {
            Ok(plan) => plan,
            Err(error) => return Ok(format!("{error}\n")),
        };
        let id = NodeId(CONTROLLER);
        self.quorum.kill(id);
        let log = &mut self.quorum.node_mut(id).disk.log;
        let last = log.batches().last().expect("records");
        let records = plan
            .records
            .iter()
            .map(|(record, version)| (record, *version));
        let batch =
            RecordBatch::of_records(last.end_offset(), last.epoch(), 0, records).expect("encodes");
        log.append(&batch)
            .and_then(|()| log.sync())
            .expect("writes");
        self.quorum.start(id);
        self.quorum.active();
        let unlisted = Vec::from_iter(plan.unlisted.iter().map(|id| id.0));
        Ok(format!(
            "found={} later={:?} missing={:?} unlisted={unlisted:?}\n",
            plan.found, plan.later_topics, plan.missing
        ))
    }

    fn folder(&self, text: &str) -> Option<Folder> {
        let parts = Vec::from_iter(text.split('/'));
        let ([name, directory, epoch, end], kind) = parts.split_first_chunk()?;
        let is_tiered = match kind {
            [] => false,
            ["tiered"] => true,
            _ => return None,
        };
        let (topic, partition) = name.split_once('-')?;
        let made_up = Uuid([topic.bytes().fold(0, u8::wrapping_add); 16]);
        let (epoch, start) = epoch.split_once('@').unwrap_or((epoch, "0"));
        Some(Folder {
            is_tiered,
            topic: topic.trim_end_matches('+').to_owned(),
            topic_id: self.state().topics.id(topic).unwrap_or(made_up),
            partition: partition.parse().ok()?,
            directory_id: directory.parse().ok().map(|Directory(id)| id),
            last_epoch: Epoch(epoch.parse().ok()?),
            end_offset: Offset(end.parse().ok()?),
            recoveries: Folder::recoveries_in(&[(
                Epoch(epoch.parse().ok()?),
                Offset(start.parse().ok()?),
            )]),
        })
    }
}
