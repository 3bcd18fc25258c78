//! Turns off the restored settings under which the controller would move or drop messages by itself.

use kraftd_protocol::records::{ConfigRecord, MetadataRecord};

use crate::{
    State,
    configs::{ConfigResource, UNCLEAN_LEADER_ELECTION_ENABLE},
    moves::operator_requests,
};

/// Returns the records that end each maintenance, drain and rebalance. The operator may have cancelled them since. A
/// drained broker stays empty.
pub(super) fn end_operator_requests(state: &State) -> Vec<ConfigRecord> {
    let open = stored(state).filter(|it| {
        operator_requests::is_key(&it.name) && it.value.as_deref() != Some(operator_requests::DONE)
    });
    open.map(|it| ConfigRecord { value: None, ..it }).collect()
}

/// Returns the records that turn unclean elections off. With them, the first broker to start would lead.
pub(super) fn forbid_unclean_elections(state: &State, is_on_in_file: bool) -> Vec<ConfigRecord> {
    let (key, all) = (
        UNCLEAN_LEADER_ELECTION_ENABLE,
        ConfigResource::all_brokers(),
    );
    let is_on = |it: &ConfigRecord| {
        it.name == key
            && it
                .value
                .as_ref()
                .is_some_and(|text| text.trim().eq_ignore_ascii_case("true"))
    };
    let of_file =
        (is_on_in_file && state.configs.get(&all, key).is_none()).then(|| all.record(key, None));
    let on = stored(state).filter(is_on).chain(of_file);
    on.map(|it| ConfigRecord {
        value: Some("false".to_owned()),
        ..it
    })
    .collect()
}

fn stored(state: &State) -> impl Iterator<Item = ConfigRecord> {
    state.configs.records().filter_map(|record| {
        let MetadataRecord::Config(record) = record else {
            return None;
        };
        Some(record)
    })
}
