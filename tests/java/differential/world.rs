//! What a run of the table has learnt from one controller: the ids and epochs that later requests need,
//! and that are taken out of the answers before they are compared.

use std::collections::BTreeMap;

use bytes::Bytes;
use kraftd::protocol::{
    api::{Request, Response},
    header::{RequestHeader, ResponseHeader},
    ids::{BrokerEpoch, NodeId, Uuid},
    schema::Message,
    wire::Reader,
};

use crate::{
    client::Client,
    cluster::{Cluster, describe_quorum},
};

/// Fields whose values depend on the clock, on ports, or on how far the log has come.
const MASKED: &[&str] = &[
    "throttle_time_ms",
    "finalized_features_epoch",
    "high_watermark",
    "log_end_offset",
    "last_fetch_timestamp",
    "last_caught_up_timestamp",
    "port",
    "broker_epoch",
    "end_offset",
    "last_stable_offset",
    "timestamp",
    "issue_timestamp",
    "expiration_timestamp",
    "max_timestamp",
    "issue_timestamp_ms",
    "expiry_timestamp_ms",
    "max_timestamp_ms",
    "token_id",
    "hmac",
];

/// What no message here carries, and would fill the screen.
const UNKNOWN_FIELDS: &str = ", unknown_tagged_fields: UnknownTaggedFields([])";

pub struct World {
    pub cluster_id: String,
    port: u16,
    client: Option<Client>,
    broker_epochs: BTreeMap<i32, Vec<BrokerEpoch>>,
    /// A topic that is created again gets another id.
    topic_ids: BTreeMap<String, Vec<Uuid>>,
    /// Whether error messages and the configurations of created topics are compared. They change from release to
    /// release.
    pub compares_texts: bool,
    /// The HMAC of the newest delegation token.
    token: Bytes,
}

impl World {
    pub fn new(cluster: &Cluster) -> World {
        World {
            cluster_id: cluster.cluster_id.clone(),
            port: cluster.controllers[0].port,
            client: None,
            broker_epochs: BTreeMap::new(),
            topic_ids: BTreeMap::new(),
            compares_texts: true,
            token: Bytes::new(),
        }
    }

    pub fn last_token(&self) -> Bytes {
        self.token.clone()
    }

    /// The epoch that the controller gave to a broker last.
    pub fn epoch(&self, broker: i32) -> BrokerEpoch {
        let epochs = self.broker_epochs.get(&broker);
        epochs
            .and_then(|epochs| epochs.last())
            .copied()
            .unwrap_or(BrokerEpoch::NONE)
    }

    /// The id that a topic got last.
    pub fn topic(&self, name: &str) -> Uuid {
        let ids = self.topic_ids.get(name);
        ids.and_then(|ids| ids.last())
            .copied()
            .unwrap_or(Uuid([7; 16]))
    }

    /// Returns the offset after the last committed record.
    pub fn end_offset(&mut self) -> i64 {
        let quorum = describe_quorum(self.client(), NodeId(1)).expect("the only voter leads");
        quorum.high_watermark.0
    }

    fn client(&mut self) -> &mut Client {
        let port = self.port;
        let connect = || Client::connect(port).expect("a connection");
        self.client.get_or_insert_with(connect)
    }

    /// Sends a request and prints the answer so that it can be compared.
    pub fn ask(&mut self, version: i16, request: &Request) -> String {
        match self.client().exchange(version, request) {
            Ok(response) => self.print_response(request, response),
            Err(error) => {
                self.client = None;
                format!("no answer: {:?}", error.kind())
            }
        }
    }

    /// Prints an answer. Of an envelope, prints the answer inside.
    fn print_response(&mut self, request: &Request, mut response: Response) -> String {
        if let Some((request, response)) = opened(request, &response) {
            return format!("inside: {}", self.print_response(&request, response));
        }
        self.learn(request, &response);
        put_in_order(&mut response);
        if let (Response::CreateTopics(answer), false) = (&mut response, self.compares_texts) {
            answer
                .topics
                .iter_mut()
                .for_each(|topic| topic.configs = None);
        }
        self.lines(&response)
    }

    /// One structure a line.
    fn lines(&self, response: &Response) -> String {
        let text = self.normalise(&format!("{response:?}"));
        text.replace(": [", ": [\n").replace("}, ", "},\n")
    }

    /// A topic id that no answer told: the request was too old for it, or came in an Envelope.
    pub fn learn_topic(&mut self, name: &str, id: Uuid) {
        let ids = self.topic_ids.entry(name.to_owned()).or_default();
        if id != Uuid::ZERO && !ids.contains(&id) {
            ids.push(id);
        }
    }

    fn learn(&mut self, request: &Request, response: &Response) {
        match (request, response) {
            (Request::BrokerRegistration(asked), Response::BrokerRegistration(answer))
                if answer.error_code.is_ok() =>
            {
                let NodeId(broker) = asked.broker_id;
                self.broker_epochs
                    .entry(broker)
                    .or_default()
                    .push(answer.broker_epoch);
            }
            (_, Response::CreateDelegationToken(answer)) if answer.error_code.is_ok() => {
                self.token = answer.hmac.clone();
            }
            // The responses to older requests to create a topic do not have its id.
            (_, Response::DeleteTopics(answer)) => {
                for topic in &answer.responses {
                    if let (Some(name), true) = (&topic.name, topic.error_code.is_ok()) {
                        self.learn_topic(name, topic.topic_id);
                    }
                }
            }
            (Request::CreateTopics(_), Response::CreateTopics(answer)) => {
                for topic in &answer.topics {
                    self.learn_topic(&topic.name, topic.topic_id);
                }
            }
            _ => {}
        }
    }

    /// Puts names in the place of what differs between two clusters that did the same.
    pub fn normalise(&self, text: &str) -> String {
        let mut text = text.replace(&self.cluster_id, "CLUSTER");
        for (name, ids) in &self.topic_ids {
            for (nth, id) in ids.iter().enumerate() {
                text = text.replace(&id.to_string(), &format!("TOPIC-{name}-{nth}"));
            }
        }
        for (broker, epochs) in &self.broker_epochs {
            for (nth, epoch) in epochs.iter().enumerate() {
                text = text.replace(&format!("{epoch:?}"), &format!("EPOCH-{broker}-{nth}"));
                text = text.replace(&format!("epoch {epoch}"), &format!("EPOCH-{broker}-{nth}"));
            }
        }
        text = text.replace(UNKNOWN_FIELDS, "");
        text = without_description(&text);
        let texts = (!self.compares_texts).then_some("error_message");
        for field in MASKED.iter().copied().chain(texts) {
            text = mask(&text, field);
        }
        text
    }
}

/// Decodes the request and the answer in an envelope.
fn opened(request: &Request, response: &Response) -> Option<(Request, Response)> {
    let (Request::Envelope(request), Response::Envelope(response)) = (request, response) else {
        return None;
    };
    let mut reader = Reader::new(&request.request_data);
    let header = RequestHeader::read(&mut reader).ok()?;
    let (key, version) = (header.api_key(), header.request_api_version);
    let request = Request::decode(key, version, &mut reader).ok()?;
    let data = response.response_data.as_ref()?;
    let mut reader = Reader::new(data);
    ResponseHeader::decode(&mut reader, key.response_header_version(version)).ok()?;
    let response = Response::decode(key, version, &mut reader).ok()?;
    Some((request, response))
}

/// Shortens `Request DESCRIPTION needs ALTER permission.`: Java describes the whole connection.
pub fn without_description(text: &str) -> String {
    let Some((before, after)) = text.split_once(" needs ") else {
        return text.to_owned();
    };
    let kept = before.find("Request ").map_or(before, |at| &before[..at]);
    format!("{kept}Request needs {}", without_description(after))
}

/// Cuts off the entity of a quota, whose parts Java names in the order of a hash table.
fn without_entity(message: &str) -> &str {
    message
        .split_once("ClientQuotaEntity(")
        .map_or(message, |(before, _)| before)
}

/// Sorts what Java takes out of hash tables, and leaves out the explanations of configs, which are meant to differ.
fn put_in_order(response: &mut Response) {
    match response {
        Response::ApiVersions(answer) => {
            answer
                .supported_features
                .sort_by(|a, b| a.name.cmp(&b.name));
            answer
                .finalized_features
                .sort_by(|a, b| a.name.cmp(&b.name));
        }
        Response::DescribeConfigs(answer) => {
            for result in &mut answer.results {
                result.configs.sort_by(|a, b| a.name.cmp(&b.name));
                for config in &mut result.configs {
                    config.documentation =
                        config.documentation.take().map(|_| "its own".to_owned());
                }
            }
        }
        Response::CreateTopics(answer) => answer.topics.sort_by(|a, b| a.name.cmp(&b.name)),
        Response::DescribeAcls(answer) => {
            for resource in &mut answer.resources {
                resource.acls.sort_by_key(|acl| format!("{acl:?}"));
            }
            answer
                .resources
                .sort_by_key(|resource| format!("{resource:?}"));
        }
        Response::DeleteAcls(answer) => {
            for result in &mut answer.filter_results {
                result.matching_acls.sort_by_key(|acl| format!("{acl:?}"));
            }
        }
        Response::AlterClientQuotas(answer) => {
            for entry in &mut answer.entries {
                entry
                    .entity
                    .sort_by(|a, b| a.entity_type.cmp(&b.entity_type));
                let message = entry.error_message.take();
                entry.error_message = message.map(|it| without_entity(&it).to_owned());
            }
        }
        Response::ListPartitionReassignments(answer) => {
            answer.topics.sort_by(|a, b| a.name.cmp(&b.name));
            for topic in &mut answer.topics {
                topic
                    .partitions
                    .sort_by_key(|partition| partition.partition_index);
            }
        }
        Response::AlterUserScramCredentials(answer) => {
            answer.results.sort_by(|a, b| a.user.cmp(&b.user));
        }
        // Both shuffle it.
        Response::DeleteTopics(answer) => answer.responses.sort_by(|a, b| a.name.cmp(&b.name)),
        Response::ElectLeaders(answer) => {
            answer
                .replica_election_results
                .sort_by(|a, b| a.topic.cmp(&b.topic));
            for result in &mut answer.replica_election_results {
                result
                    .partition_result
                    .sort_by_key(|partition| partition.partition_id);
            }
        }
        _ => {}
    }
}

/// Replaces every `field: value` by `field: _`, whatever the value's nesting. Brackets in strings do not count.
fn mask(text: &str, field: &str) -> String {
    let label = format!(" {field}: ");
    let mut parts = text.split(&label);
    let mut masked = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (mut depth, mut in_string, mut is_escaped) = (0, false, false);
        let end = part.find(|c| {
            if in_string {
                in_string = c != '"' || is_escaped;
                is_escaped = c == '\\' && !is_escaped;
                return false;
            }
            match c {
                '"' => in_string = true,
                '(' | '{' | '[' => depth += 1,
                ')' | '}' | ']' => depth -= 1,
                _ => {}
            }
            depth < 0 || (depth == 0 && c == ',')
        });
        masked.push_str(&format!("{label}_{}", &part[end.unwrap_or(part.len())..]));
    }
    masked
}

#[test]
fn nested_values_are_masked_completely() {
    let text = "{ a: 1, port: Some(\n 1,\n), b: P { port: 5, c: 2 } }";
    assert_eq!(
        mask(text, "port"),
        "{ a: 1, port: _, b: P { port: _, c: 2 } }"
    );
    let text = r#"{ port: b"\\\"}u,", c: 2 }"#;
    assert_eq!(mask(text, "port"), "{ port: _, c: 2 }");
}
