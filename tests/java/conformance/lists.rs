//! Walks the lists of a Kafka release, and names each item that kraftd lacks or declares differently.
//! `scripts/compare-release.sh` prints the report. oracles/Lists.java describes Kafka's items in the same words.

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs,
};

use kraftd::{
    controller::apis,
    keys::{
        broker_keys::{BROKER_KEYS, UpdateMode},
        config_defs::{CLIENT_METRICS_KEYS, ConfigKey, ConfigType, GROUP_KEYS, TOPIC_KEYS, Valid},
    },
    protocol::{
        ErrorCode,
        api::{APIS, Response},
        control_records::ControlRecord,
        features::{FEATURES, MetadataVersion},
        records::MetadataRecord,
    },
};

use super::{Kafka, our_layout, subjects};
use crate::{
    cluster::{Cluster, Kind, Settings},
    kafka::RELEASE,
    oracle::Oracle,
    process::{new_command, run_to_end},
    requests,
};

/// The description of each item, by its name.
type List = BTreeMap<String, String>;

#[test]
fn kraftd_has_all_that_the_release_lists() {
    let release = env::var("KRAFTD_COMPARED_RELEASE").unwrap_or_else(|_| RELEASE.to_owned());
    let mut oracle = Oracle::of_lists(&release);
    let mut report = Report::default();
    for (kind, place, ours) in [
        ("APIs", "src/controller/apis.rs", served_apis()),
        ("record types", "src/protocol/records.rs", record_types()),
        (
            "control record types",
            "src/protocol/control_records.rs",
            control_record_types(),
        ),
        (
            "metadata versions",
            "src/protocol/features.rs",
            metadata_versions(),
        ),
        ("features", "src/protocol/features.rs", features()),
        ("error codes", "src/protocol/error_code.rs", error_codes()),
        (
            "settings of nodes",
            "src/base/keys/broker_key_table.rs",
            node_settings(),
        ),
        (
            "settings of topics",
            "src/base/keys/config_defs.rs",
            settings(TOPIC_KEYS),
        ),
        (
            "settings of groups",
            "src/base/keys/config_defs.rs",
            settings(GROUP_KEYS),
        ),
        (
            "settings of client metrics",
            "src/base/keys/config_defs.rs",
            settings(CLIENT_METRICS_KEYS),
        ),
    ] {
        if let Some(kafkas) = report.read(&mut oracle, kind) {
            report.compare(kind, place, &kafkas, &ours);
        }
    }
    if let Some(kafkas) = report.read(&mut oracle, "quotas") {
        let place = "src/metadata/access/alter_quotas.rs";
        report.compare("quotas", place, &kafkas, &accepted_quotas(&kafkas));
    }
    if let Some(kafkas) = report.read(&mut oracle, "throttles") {
        let place = "src/node/config/unknown.rs and src/metadata/configs/describe_configs.rs";
        report.compare("throttles", place, &kafkas, &known_keys(&kafkas));
    }
    let [kafkas, ours] = schemas(&release);
    report.compare("messages", "src/protocol", &kafkas.messages, &ours.messages);
    report.compare("fields", "src/protocol", &kafkas.fields(), &ours.fields());

    let Report { text, differences } = report;
    let text = format!("{text}Differences from Kafka {release}: {differences}\n");
    if let Some(path) = env::var_os("KRAFTD_REPORT") {
        fs::write(path, &text).expect("writes the report");
    }
    assert!(differences == 0, "{text}");
}

#[derive(Default)]
struct Report {
    text: String,
    differences: usize,
}

impl Report {
    /// Returns one of Kafka's lists. A list that cannot be read counts as a difference.
    fn read(&mut self, oracle: &mut Oracle, kind: &str) -> Option<List> {
        let answer = oracle.ask(&[kind.to_owned()]).remove(0);
        if let Some(cause) = answer.strip_prefix("error ") {
            self.text +=
                &format!("{kind}: not compared. Adapt tests/java/oracles/Lists.java: {cause}\n");
            self.differences += 1;
            return None;
        }
        Some(serde_json::from_str(&answer).expect(&answer))
    }

    /// `place` is where kraftd declares such items.
    fn compare(&mut self, kind: &str, place: &str, kafkas: &List, ours: &List) {
        let mut lines = Vec::new();
        for (name, theirs) in kafkas {
            match ours.get(name) {
                None => lines.push(format!("  missing: {name}: {theirs}\n")),
                Some(ours) if ours != theirs => lines.push(format!(
                    "  differs: {name}\n    Kafka:  {theirs}\n    kraftd: {ours}\n"
                )),
                Some(_) => {}
            }
        }
        for name in ours.keys().filter(|name| !kafkas.contains_key(*name)) {
            lines.push(format!("  only in kraftd: {name}\n"));
        }

        self.differences += lines.len();
        self.text += &match lines.is_empty() {
            true => format!("{kind}: all {} are the same\n", kafkas.len()),
            false => format!("{kind}, in {place}:\n{}", lines.concat()),
        };
    }
}

fn served_apis() -> List {
    let served = APIS.iter().filter_map(|api| apis::find(api.key));
    List::from_iter(served.map(|api| {
        let (key, forwarded) = (api.key.0, api.forwardable);
        let (first, last) = (api.versions.start(), api.versions.end());
        let text = format!("key {key}, versions {first}-{last}, forwarded {forwarded}");
        (api.key.name().to_owned(), text)
    }))
}

fn record_types() -> List {
    let types = MetadataRecord::ALL.iter();
    List::from_iter(types.map(|kind| (kind.schema.name.to_owned(), format!("key {}", kind.key))))
}

fn control_record_types() -> List {
    let types = ControlRecord::ALL.iter();
    List::from_iter(types.map(|(key, name, _)| (name.to_lowercase(), format!("key {key}"))))
}

fn metadata_versions() -> List {
    List::from_iter(MetadataVersion::all().map(|version| {
        let text = format!(
            "level {}, production {}, changes records {}, RegisterBroker {}, Partition {}, \
             PartitionChange {}",
            version.0,
            version <= MetadataVersion::LATEST_PRODUCTION,
            MetadataVersion::did_metadata_change_between(MetadataVersion(version.0 - 1), version),
            version.register_broker_record_version(),
            version.partition_record_version(),
            version.partition_change_record_version(),
        );
        (version.to_string(), text)
    }))
}

fn features() -> List {
    let mut list = List::new();
    for feature in FEATURES {
        for level in feature.levels {
            let needs = BTreeSet::from_iter(level.dependencies).into_iter();
            let needs = Vec::from_iter(needs.map(|(name, level)| format!("{name}={level}")));
            let text = format!(
                "production {}, default from {}, needs {{{}}}",
                level.level <= feature.latest_production,
                level.bootstrap,
                needs.join(", ")
            );
            list.insert(format!("{}={}", feature.name, level.level), text);
        }
    }
    list
}

fn error_codes() -> List {
    let unknown = ErrorCode(i16::MAX).name();
    let codes = (-1..i16::MAX)
        .map(ErrorCode)
        .filter(|code| code.name() != unknown);
    List::from_iter(codes.map(|code| (code.to_string(), format!("{}, {}", code.0, code.message()))))
}

fn node_settings() -> List {
    List::from_iter(BROKER_KEYS.iter().map(|known| {
        let mode = match known.update_mode {
            UpdateMode::ReadOnly => "read-only",
            UpdateMode::PerBroker => "per-broker",
            UpdateMode::ClusterWide => "cluster-wide",
        };
        let (name, text) = setting(&known.key, known.is_required(), known.is_internal());
        (name, format!("{text}, {mode}"))
    }))
}

fn settings(keys: &[ConfigKey]) -> List {
    List::from_iter(
        keys.iter()
            .map(|key| setting(key, false, key.is_internal())),
    )
}

fn setting(key: &ConfigKey, is_required: bool, is_internal: bool) -> (String, String) {
    let valid = key.valid.to_string();
    let refuses = |text: &str| key.config_type == ConfigType::List && key.parse(text).is_err();
    // Addresses are parsed later, and an empty one is invalid.
    let refuses_empty_item = refuses(",") || matches!(key.valid, Valid::Addresses);
    let parts: [(bool, &str); 7] = [
        (true, key.config_type.name()),
        (is_required, ", required"),
        (
            !is_required,
            &format!(" = {}", key.default.unwrap_or("null")),
        ),
        (!valid.is_empty(), &format!(", valid {valid}")),
        (is_internal, ", internal"),
        (refuses(""), ", not empty"),
        (refuses_empty_item, ", no empty item"),
    ];
    let parts = parts.iter().filter(|(holds, _)| *holds);
    (key.name.to_owned(), parts.map(|(_, text)| *text).collect())
}

/// Our table of quotas is private, so this offers each of Kafka's to a controller.
fn accepted_quotas(kafkas: &List) -> List {
    let cluster = Cluster::start(&Settings::new(Kind::Kraftd, 1, 0));
    let code = |response: &Response| match response {
        Response::AlterClientQuotas(response) => response.entries[0].error_code,
        other => panic!("{other:?}"),
    };
    let mut accepted = kafkas.clone();
    accepted.retain(|key, entity| {
        let request = requests::quota(&[(entity, None)], &[(key, Some(1.0))], true);
        let is_final = |response: &Response| code(response) != ErrorCode::NOT_CONTROLLER;
        code(&cluster.ask_leader(1, &request, is_final)).is_ok()
    });
    accepted
}

/// Returns the keys that `kraftd check` does not call unknown. Only brokers check the values of these keys.
fn known_keys(kafkas: &List) -> List {
    let mut cluster = Cluster::format(&Settings::new(Kind::Kraftd, 1, 0));
    let node = &mut cluster.controllers[0];
    for key in kafkas.keys().map(String::as_str).chain(["no.such.key"]) {
        node.add_property(&format!("{key}=1"));
    }
    let mut check = new_command(testing::kraftd());
    check.arg("check").arg(node.properties());
    let printed = run_to_end("kraftd check", check);
    let is_unknown = |key: &str| printed.contains(&format!("{key} is unknown"));
    assert!(is_unknown("no.such.key"), "{printed}");

    let mut known = kafkas.clone();
    known.retain(|key, _| !is_unknown(key));
    known
}

/// One side's messages and records.
#[derive(Default)]
struct Schemas {
    messages: List,
    /// The forms of each field, with their first and last versions.
    forms: BTreeMap<String, Vec<(String, i16, i16)>>,
}

impl Schemas {
    fn add(&mut self, message: &str, version: i16, layout: Vec<String>) {
        for line in layout {
            let (field, form) = line.split_once(": ").expect("a name and a form");
            let forms = self.forms.entry(format!("{message}.{field}")).or_default();
            match forms.last_mut() {
                Some((previous, _, last)) if previous == form => *last = version,
                _ => forms.push((form.to_owned(), version, version)),
            }
        }
    }

    fn fields(&self) -> List {
        List::from_iter(self.forms.iter().map(|(field, forms)| {
            let forms = forms
                .iter()
                .map(|(form, first, last)| format!("versions {first}-{last}: {form}"));
            (field.clone(), Vec::from_iter(forms).join("; "))
        }))
    }
}

/// Returns Kafka's schemas and ours, for the messages that we declare. Other lists name the new APIs and records.
fn schemas(release: &str) -> [Schemas; 2] {
    let (mut kafkas, mut ours) = (Schemas::default(), Schemas::default());
    let mut oracle = Oracle::start(release);
    for subject in subjects() {
        let name = subject.schema.name;
        let versions = format!("versions {}-{}", subject.min_version, subject.max_version);
        ours.messages.insert(name.to_owned(), versions);

        let schema = oracle.ask(&[format!("schema {}", subject.path)]).remove(0);
        if schema == "none" {
            continue;
        }
        let kafka = Kafka::parse(&schema);
        let Some((first, last)) = kafka.valid_versions() else {
            continue;
        };
        kafkas
            .messages
            .insert(name.to_owned(), format!("versions {first}-{last}"));

        // For a version that we lack, this takes our newest fields. So the report names only the changed ones.
        for version in first.max(subject.min_version)..=last {
            let flexible = version >= subject.first_flexible;
            kafkas.add(name, version, kafka.layout(version));
            ours.add(name, version, our_layout(subject.schema, version, flexible));
        }
    }
    [kafkas, ours]
}

#[test]
fn the_report_names_each_kind_of_difference() {
    let list = |items: [(&str, &str); 3]| List::from(items.map(|(a, b)| (a.into(), b.into())));
    let kafkas = list([("new", "1"), ("raised", "3"), ("same", "4")]);
    let ours = list([("old", "0"), ("raised", "2"), ("same", "4")]);
    let mut report = Report::default();
    report.compare("items", "a file", &kafkas, &ours);
    assert_eq!(report.read(&mut Oracle::of_lists(RELEASE), "moons"), None);

    let expected = "items, in a file:
  missing: new: 1
  differs: raised
    Kafka:  3
    kraftd: 2
  only in kraftd: old
moons: not compared.";
    assert!(report.text.starts_with(expected), "{}", report.text);
    assert_eq!(report.differences, 4);
}
