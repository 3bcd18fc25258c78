//! Reads the listings of brokers, and plans what a recovery does to the partitions.

use std::{collections::BTreeMap, path::PathBuf};

use kraftd_base::words::escaped;
use kraftd_controller::metadata_records;
use kraftd_metadata::{
    State, StateLoader,
    configs::UNCLEAN_LEADER_ELECTION_ENABLE,
    restore::{self, Evidence, Listing, Plan, RestoreError},
};
use kraftd_node::{
    files,
    log::lost_majority::{Survivor, skipped_epochs},
};

use super::Situation;
use crate::failure::{Failure, Outcome, fail};

/// Enough for half a million partitions on one broker.
const MAX_LISTING_BYTES: u64 = 256 << 20;

/// Reads one listing for each broker.
pub fn read_listings(paths: &[PathBuf], logs: &[&Survivor]) -> Outcome<Vec<Listing>> {
    let cluster_ids: Vec<&String> = logs
        .iter()
        .filter_map(|it| it.cluster_id.as_ref())
        .collect();
    let (mut listings, mut seen) = (Vec::new(), BTreeMap::new());
    for path in paths {
        let shown = path.display();
        let listing: Listing = files::read_json(path, MAX_LISTING_BYTES).map_err(|why| {
            format!(
                "Cannot read the listing {shown}: {why}. Specify the standard output of `kraftd \
                 storage list-partitions`"
            )
        })?;
        if !cluster_ids.is_empty() && !cluster_ids.contains(&&listing.cluster_id) {
            return fail!(
                "{shown} lists a broker of cluster {}, not of {}",
                escaped(&listing.cluster_id),
                cluster_ids[0]
            );
        }
        if let Some(other) = seen.insert(listing.broker, path.display()) {
            return fail!(
                "{other} and {shown} both list broker {}. Specify only the newer one",
                listing.broker
            );
        }
        listings.push(listing);
    }
    Ok(listings)
}

/// Returns the changes that follow the log.
pub fn plan(situation: &Situation, listings: &[Listing], now_ms: i64) -> Outcome<Plan> {
    if situation.best.is_import && listings.is_empty() {
        return Ok(Plan::default());
    }
    let (log, in_file) = (
        situation.best,
        situation
            .identity
            .values
            .text(UNCLEAN_LEADER_ELECTION_ENABLE),
    );
    let is_unclean = in_file.is_some_and(|it| it.eq_ignore_ascii_case("true"));
    let evidence = match log.is_backup || !listings.is_empty() {
        true => Evidence::Listings(listings),
        false => Evidence::Log,
    };
    let planned = stable_state(log).and_then(|state| {
        let skipped =
            skipped_epochs(log.last_record_ms, now_ms).ok_or(RestoreError::EpochsExhausted);
        skipped
            .and_then(|skipped| restore::plan(&state, evidence, skipped, is_unclean))
            .map_err(Failure::from)
    });
    let dir = log.dir.display();
    Ok(planned.map_err(|why| format!("Nothing was changed. Cannot recover from {dir}: {why}"))?)
}

/// Returns the metadata without an open transaction, which the recovery aborts.
pub(crate) fn stable_state(log: &Survivor) -> Outcome<State> {
    let (mut loader, mut outcome) = (StateLoader::default(), Ok(()));
    loader.postpone_indexes();
    log.replay(|batch| {
        if outcome.is_ok() {
            outcome = metadata_records(&batch).try_for_each(|record| {
                let (offset, record) = record?;
                loader.add(offset, record).map_err(|it| it.to_string())
            });
        }
    })?;
    outcome?;
    Ok(loader.finish().stable().clone())
}
