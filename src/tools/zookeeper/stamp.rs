//! The first lines of a new file say from what it was made. So a later check can tell whether the operator has edited
//! the file, and whether it is out of date.

use std::collections::{BTreeMap, BTreeSet};

use kraftd_base::{properties, words::joined};
use kraftd_protocol::NodeId;

const CHECKSUM: &str = "# Written by kraftd import-zookeeper. The checksum of its settings was ";
const BROKER: &str = "# It was made from the file of broker ";
const OVERRIDES: &str = "# The command had --override for ";

/// What has become of the file of an earlier check.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Earlier {
    Unedited,
    /// The operator has edited it, or it was made from the file of another broker.
    Edited,
    /// It would now get other settings, but a new file would lose an edit or an override.
    Outdated,
}

pub(crate) fn stamped(text: &[u8], broker_id: NodeId, overrides: &[String]) -> Vec<u8> {
    let mut stamp = format!("{CHECKSUM}{}\n{BROKER}{broker_id}\n", checksum(text));
    if !overrides.is_empty() {
        let keys = overrides.iter().flat_map(|it| it.split('=').next());
        stamp += &format!("{OVERRIDES}{}\n", joined(keys.map(properties::escape)));
    }
    [stamp.as_bytes(), text].concat()
}

pub(super) fn compare(earlier: &[u8], new: &[u8]) -> Earlier {
    let Some(first_checksum) = noted(earlier, CHECKSUM) else {
        return Earlier::Edited;
    };
    let is_of_other = noted(earlier, BROKER).is_some_and(|id| Some(id) != noted(new, BROKER));
    let is_current = [&first_checksum, &checksum(earlier)].contains(&&checksum(new));
    let keeps_overrides = overridden_keys(earlier).is_subset(&overridden_keys(new));
    match () {
        () if earlier == new => Earlier::Unedited,
        () if is_of_other || is_current => Earlier::Edited,
        () if first_checksum == checksum(earlier) && keeps_overrides => Earlier::Unedited,
        () => Earlier::Outdated,
    }
}

/// Returns the keys that have other values in two files, or stand in only one.
pub(crate) fn differing_keys(one: &[u8], other: &[u8]) -> BTreeSet<String> {
    let [one, other] = [one, other].map(|text| BTreeSet::from_iter(settings(text)));
    let differing = one.symmetric_difference(&other);
    differing.map(|(key, _)| properties::escape(key)).collect()
}

/// Returns the word after a prefix of the stamp.
fn noted(text: &[u8], prefix: &str) -> Option<String> {
    let text = properties::latin_1(text);
    let (_, rest) = text.split_once(prefix)?;
    rest.split_whitespace().next().map(str::to_owned)
}

fn overridden_keys(text: &[u8]) -> BTreeSet<String> {
    let keys = noted(text, OVERRIDES).unwrap_or_default();
    keys.split_terminator(',').map(str::to_owned).collect()
}

fn settings(text: &[u8]) -> BTreeMap<String, String> {
    properties::parse(&properties::latin_1(text)).unwrap_or_default()
}

fn checksum(text: &[u8]) -> String {
    let json = serde_json::json!(settings(text)).to_string();
    format!("{:08x}", crc32c::crc32c(json.as_bytes()))
}
