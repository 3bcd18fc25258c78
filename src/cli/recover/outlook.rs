//! Says what a recovery does to partitions and their messages, and to the login of the controllers.

use kraftd::{
    config::login_of,
    driver::{RestoredAccounts, shared::Credentials},
    installation,
    metadata::{
        configs::{ResourceType, UNCLEAN_LEADER_ELECTION_ENABLE},
        restore::{Listing, Plan},
    },
    protocol::features::MetadataVersion,
    recover::Situation,
    words::{brokers, counted, escaped, listed},
};

use crate::cli::output::MAX_ROWS;

const WITHOUT_EVIDENCE: &str = "\
If a replica was moved after the end of this log, its old
broker may lead with an empty folder. The partition then loses ALL messages, including older ones. If a replica fell out of
sync, the partition may lose the newer ones. Brokers set aside the folders of later topics. To prevent that, do one of these:
- If brokers still have __cluster_metadata-*, copy it and meta.properties from each, and add the copies after FILE.
- If some have lost it, stop all brokers, run `kraftd storage list-partitions -c FILE > LISTING` on each, and add --partitions LISTING...
";

const OF_IMPORT: &str = "
This is an exact copy from ZooKeeper, so all partitions and settings stay as they are.
WARNING: that is safe only if no broker has run since the import. Otherwise stop all brokers, run
`kraftd storage list-partitions -c FILE > LISTING` on each, and add --partitions LISTING...
";

const OLD_BROKERS: &str = "
Warning: brokers up to Kafka 3.7.0 DELETE each partition that the recovered metadata does not assign to them.
If topics were created or replicas moved after the end of this log, first copy the brokers' log directories.
";

/// Says which messages the plan keeps, and which are at risk.
pub fn describe(situation: &Situation, listings: &[Listing], plan: &Plan) -> String {
    let best = situation.best;
    let mut text = match listings {
        // The operator has accepted the risk on the voter from which this log comes.
        [] if best.is_recovered => return String::new(),
        [] if best.is_import => return OF_IMPORT.to_owned(),
        [] if best.is_backup => format!(
            "\nWARNING: nothing here shows what the brokers have on their disks.\n{WITHOUT_EVIDENCE}"
        ),
        [] => match &situation.without_log(&plan.unlisted)[..] {
            [] => String::new(),
            ids => format!(
                "\nWARNING: no log here is from {}, according to meta.properties. The cluster may have had newer metadata.\n{WITHOUT_EVIDENCE}",
                brokers(ids)
            ),
        },
        [..] => by_listings(plan),
    };
    text += &changed_settings(plan);
    // The log does not name the brokers' release, but they must support its metadata.version.
    let may_be_old = best
        .metadata_version
        .is_some_and(|it| it < MetadataVersion::V3_8_IV0);
    if may_be_old && (listings.is_empty() || !plan.unlisted.is_empty()) {
        text += OLD_BROKERS;
    }
    text
}

/// Returns a warning if the recovered metadata lacks the SCRAM password of the controllers.
pub fn missing_user(situation: &Situation) -> Option<String> {
    let login = login_of(situation.identity).ok()??;
    let mut users = RestoredAccounts::default();
    situation
        .best
        .replay(|batch| users.replay_batch(&batch))
        .ok()?;
    Credentials::committed(users).lack(&login).then(|| {
        format!(
            "\nWARNING: this node logs in as {}, but the recovered metadata lacks that user, or has another password.\n\
             The controllers would refuse each other. Before you start them, follow {}.\n",
            escaped(&login.name),
            installation::section("SCRAM", "SECURITY.md")
        )
    })
}

fn by_listings(plan: &Plan) -> String {
    let mut text = format!(
        "\nThe listings have {}. Each listed broker keeps its folders, and the newest log of each partition leads.\n\
         If a broker has run since its listing, or was added later and has none, list it now.\n",
        counted(plan.found, "partition")
    );
    if !plan.later_topics.is_empty() {
        text += &format!(
            "These topics were created after the end of this log: {}. They keep all messages, but their settings are lost.\n\
             Set their cleanup.policy and min.insync.replicas again, and only then limit their retention.\n",
            first_of(&plan.later_topics)
        );
    }
    if !plan.tiered_topics.is_empty() {
        text += &format!(
            "These topics have messages in remote storage that this log does not know of: {}.\n\
             They get remote.storage.enable=true and unlimited retention. Set local.retention.* again, or their disks fill up.\n",
            first_of(&plan.tiered_topics)
        );
    }
    if !plan.missing.is_empty() {
        text += &format!(
            "WARNING: no listing has {}. Such a partition waits for one of its old brokers, and may be empty.\n\
             If you had deleted its topic, delete it again.\n",
            first_of(&plan.missing)
        );
    }
    if !plan.unlisted.is_empty() {
        text += &format!(
            "WARNING: there is no listing of {}. When such a broker starts, it drops the messages that the others lack.\n",
            brokers(&plan.unlisted)
        );
    }
    text
}

fn changed_settings(plan: &Plan) -> String {
    let mut text = String::new();
    if plan.ends_operator_requests {
        text += "The recovery ends each maintenance, drain and rebalance that is under way in this log.\n";
    }
    let owners = plan.unclean_settings.iter().map(|it| {
        match (ResourceType(it.resource_type), escaped(&it.resource_name)) {
            (ResourceType::TOPIC, name) => format!("topic {name}"),
            (_, name) if name.is_empty() => "all brokers".to_owned(),
            (_, name) => format!("broker {name}"),
        }
    });
    if !plan.unclean_settings.is_empty() {
        text += &format!(
            "The recovery sets {UNCLEAN_LEADER_ELECTION_ENABLE}=false for {}, or the first broker to start would lead.\n\
             Turn it on again with kafka-configs.sh when all replicas are in sync.\n",
            listed(owners)
        );
    }
    text
}

fn first_of(names: &[String]) -> String {
    let more = (names.len() > MAX_ROWS).then(|| format!("{} more", names.len() - MAX_ROWS));
    listed(names.iter().take(MAX_ROWS).chain(&more))
}
