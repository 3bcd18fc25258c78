//! Finds out for a supervisor whether the quorum has a leader. Brokers need one to start and to stop.

use std::{path::PathBuf, time::Duration};

use kraftd_node::{
    client::{connection::Connector, quorum, target::Target},
    config::{Identity, Voter},
    status::{self, NodeStatus},
};
use tokio::{task::JoinHandle, time::timeout};

/// How long a controller may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// Where to look for the leader.
#[derive(Clone, Default)]
pub struct Quorum {
    /// The newest voters that are known.
    pub voters: Vec<Voter>,
    /// `controller.quorum.bootstrap.servers`: controllers that know the voters if these are in the log.
    pub bootstrap_servers: Vec<(String, u16)>,
    /// The metadata log of the controller on this host, if there is one. That controller is asked first, because it can
    /// answer while the names of the others do not resolve.
    pub metadata_log_dir: Option<PathBuf>,
    /// The node whose file says how to connect to the controllers. `None` if they use neither TLS nor SASL.
    pub identity: Option<Identity>,
}

/// What a search for the leader has found.
pub struct Search {
    has_leader: bool,
    /// The newest voters, for the next search. The controller that has named them may be gone then.
    voters: Vec<Voter>,
}

impl Quorum {
    /// Returns whether the controller on this host has a leader, or `None` if it does not answer.
    pub(crate) async fn has_leader_here(&self) -> Option<bool> {
        let dir = self.metadata_log_dir.clone();
        let ask = move || status::ask(&dir?, ANSWER_TIMEOUT).ok();
        let node = tokio::task::spawn_blocking(ask).await.ok()?;
        node.as_ref().map(has_leader)
    }

    /// Returns whether the voters are known to have a leader. A disk or a name server may hang. Then `search`
    /// continues, and the next call waits for the same one.
    pub async fn has_leader(&mut self, search: &mut Option<JoinHandle<Search>>) -> bool {
        let running = search.get_or_insert_with(|| {
            let quorum = self.clone();
            tokio::task::spawn_blocking(move || quorum.search())
        });
        let Ok(found) = timeout(ANSWER_TIMEOUT, running).await else {
            return false;
        };
        *search = None;
        found.is_ok_and(|found| {
            self.voters = found.voters;
            found.has_leader
        })
    }

    fn search(self) -> Search {
        let here = self.metadata_log_dir;
        let here = here.and_then(|dir| status::ask(&dir, ANSWER_TIMEOUT).ok());
        let in_log = here.as_ref().map(NodeStatus::voters_in_log);
        let mut voters = in_log
            .filter(|voters| !voters.is_empty())
            .unwrap_or(self.voters);
        let hangs = |node: &NodeStatus| {
            node.has_stalled_disk() && node.quorum.leader_id == Some(node.node_id)
        };
        if here.as_ref().is_some_and(hangs) {
            let has_leader = false;
            return Search { has_leader, voters };
        }
        if here.as_ref().is_some_and(has_leader) {
            let has_leader = true;
            return Search { has_leader, voters };
        }
        // The certificates of the node may have been replaced since the last search.
        let connector = Connector::like(self.identity.as_ref(), ANSWER_TIMEOUT);
        let mut has_leader = quorum::has_leader(&voters, &connector);
        if !has_leader {
            let target = Target {
                servers: self.bootstrap_servers.clone(),
                connector,
                cluster_id: None,
            };
            let newest = target.voters_in_log().unwrap_or_default();
            has_leader = quorum::has_leader(&newest, &target.connector);
            if has_leader {
                voters = newest;
            }
        }
        Search { has_leader, voters }
    }
}

/// Whether a controller is in contact with a leader that can commit.
fn has_leader(node: &NodeStatus) -> bool {
    node.quorum.hears_leader && node.quorum.high_watermark.is_some()
}

#[cfg(test)]
mod tests {
    use std::{
        fs,
        io::{Read, Write},
        net::TcpListener,
        path::PathBuf,
        sync::Arc,
        thread,
    };

    use kraftd_protocol::{
        NodeId, Offset,
        api::Response,
        messages::describe_quorum::{
            DescribeQuorumResponse, ResponsePartitionData, ResponseTopicData,
        },
    };
    use kraftd_security::keystore::{self, StoreType};
    use rustls::{ServerConfig, ServerConnection, StreamOwned, crypto::aws_lc_rs};

    use super::*;

    fn certificate(name: &str) -> PathBuf {
        let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../tests/certificates");
        folder.join(name)
    }

    /// Starts a controller that uses TLS and says that it is the leader. Returns its port.
    fn a_leader() -> u16 {
        let store = fs::read(certificate("node.pem")).expect("a keystore");
        let own = keystore::key_entry(&store, StoreType::Pem, "", None).expect("a key");
        let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_no_client_auth()
            .with_single_cert(own.chain, own.key);
        let config = Arc::new(config.expect("a certificate"));
        let partition = ResponsePartitionData {
            leader_id: NodeId(1),
            high_watermark: Offset(7),
            ..Default::default()
        };
        let topic = ResponseTopicData {
            partitions: vec![partition],
            ..Default::default()
        };
        let response = Response::from(DescribeQuorumResponse {
            topics: vec![topic],
            ..Default::default()
        });
        let answer = response.encode_frame(quorum::VERSION, 0).expect("encodes");
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = listener.local_addr().expect("an address").port();
        thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let session = ServerConnection::new(config.clone()).expect("a session");
                let mut client = StreamOwned::new(session, socket);
                if client.read(&mut [0; 1024]).is_ok() {
                    let _refused = client.write_all(&answer.concat());
                }
            }
        });
        port
    }

    /// A supervisor may run for years, and certificates are replaced every few months. If it could no longer ask for
    /// the leader, it would kill a broker that takes long to stop.
    #[test]
    fn each_search_uses_the_present_certificates() {
        let dir = tempfile::tempdir().expect("a folder");
        let (file, truststore) = (dir.path().join("file"), dir.path().join("trust.pem"));
        let port = a_leader();
        let properties = format!(
            "process.roles=controller\nnode.id=1\ncontroller.quorum.voters=1@localhost:{port}\n\
             controller.listener.names=SSL\nlisteners=SSL://localhost:{port}\nlog.dirs=/data\n\
             ssl.truststore.type=PEM\nssl.truststore.location={}\n",
            truststore.display()
        );
        fs::write(&file, properties).expect("writes");
        fs::copy(certificate("stranger.pem"), &truststore).expect("copies");
        let identity = Identity::load(&file, &[]).expect("a node");
        let quorum = Quorum {
            voters: identity.voters.clone(),
            identity: Some(identity),
            ..Default::default()
        };
        assert!(!quorum.clone().search().has_leader);
        fs::copy(certificate("authority.pem"), &truststore).expect("copies");
        assert!(quorum.search().has_leader);
    }
}
