//! A real ZooKeeper server, Kafka's own code to read it, and znodes as Kafka writes them.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use tokio::runtime;
use zookeeper_client::{Acls, Client, CreateMode, Error, SaslOptions};

use crate::{
    cluster::{SMALL_JVM, START_TIMEOUT},
    kafka,
    process::{Process, free_port, tail, wait_for},
    repository,
};

/// The last release with ZooKeeper.
pub const LAST_RELEASE: &str = "3.9.2";
pub const CLUSTER_ID: &str = "MkU3OEVBNTcwNTJENDM2Qg";
pub const ORDERS_ID: &str = "b3JkZXJzb3JkZXJzb3JkZQ";

/// Data by path.
pub type Znodes = BTreeMap<String, String>;

/// Has the user `kafka`, and a port with TLS that asks for a certificate.
pub struct Server {
    pub port: u16,
    pub tls_port: u16,
    jaas: PathBuf,
    _process: Process,
}

impl Server {
    /// Runs the ZooKeeper of a Kafka release in `folder`.
    pub fn start(release: &str, folder: &Path, jvm: &[&str]) -> Server {
        let (port, tls_port) = (free_port(), free_port());
        let [file, jaas, log] =
            ["zookeeper.properties", "jaas.conf", "zookeeper.log"].map(|it| folder.join(it));
        let (data, stores) = (folder.join("zookeeper"), repository("tests/certificates"));
        let (data, stores) = (data.display(), stores.display());
        let properties = format!(
            "dataDir={data}\nclientPort={port}\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\n\
             forceSync=no\nmaxClientCnxns=0\n\
             authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n\
             secureClientPort={tls_port}\nsecureClientPortAddress=127.0.0.1\n\
             serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory\n\
             ssl.keyStore.location={stores}/node.jks\nssl.keyStore.password=secret\n\
             ssl.trustStore.location={stores}/trust.jks\nssl.trustStore.password=secret\n\
             ssl.hostnameVerification=false\n"
        );
        fs::write(&file, properties).expect("writes");
        let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
        let sections = format!(
            "Server {{ {module} user_kafka=\"sesame\"; }};\n\
             Client {{ {module} username=\"kafka\" password=\"sesame\"; }};\n"
        );
        fs::write(&jaas, sections).expect("writes");
        let login = login_option(&jaas);
        let options = [
            jvm,
            &[
                &login,
                "-Djute.maxbuffer=20000000",
                "-Dzookeeper.fips-mode=false",
            ],
        ]
        .concat();
        let mut command = kafka::jvm(
            release,
            &options,
            "org.apache.zookeeper.server.quorum.QuorumPeerMain",
        );
        command.arg(&file);
        let _process = Process::start("ZooKeeper", command, &log);
        let server = Server {
            port,
            tls_port,
            jaas,
            _process,
        };
        wait_for("ZooKeeper", START_TIMEOUT, || {
            let connected = server.session(async |_| Ok(()));
            connected.map_err(|error| format!("{error}\n{}", tail(&log)))
        });
        server
    }

    /// Returns the option with which a JVM or kraftd logs in.
    pub fn login_option(&self) -> String {
        login_option(&self.jaas)
    }

    /// Creates znodes below `chroot`, and their parents. Every client may use them, unless they `need_login`.
    pub fn create(&self, chroot: &str, znodes: &Znodes, need_login: bool) {
        let mut all = BTreeMap::new();
        for (path, data) in znodes {
            let path = format!("{chroot}{path}");
            for (end, _) in path.match_indices('/').skip(1) {
                all.entry(path[..end].to_owned()).or_insert("");
            }
            all.insert(path, data.as_str());
        }
        let created = self.session(async |client| {
            let acls = if need_login {
                Acls::creator_all()
            } else {
                Acls::anyone_all()
            };
            let options = CreateMode::Persistent.with_acls(acls);
            for part in Vec::from_iter(&all).chunks(500) {
                let requests = part
                    .iter()
                    .map(|(path, data)| client.create(path, data.as_bytes(), &options));
                for request in Vec::from_iter(requests) {
                    request.await?;
                }
            }
            Ok(())
        });
        created.expect("the znodes are created");
    }

    /// Returns the path and the versions of each znode.
    pub fn versions(&self) -> Vec<String> {
        let listed = self.session(async |client| {
            let (mut found, mut paths) = (Vec::new(), vec!["/".to_owned()]);
            while let Some(path) = paths.pop() {
                let (names, stat) = client.get_children(&path).await?;
                found.push(format!(
                    "{path} {} {} {}",
                    stat.version, stat.cversion, stat.aversion
                ));
                paths.extend(
                    names
                        .iter()
                        .map(|name| format!("{}/{name}", path.trim_end_matches('/'))),
                );
            }
            found.sort();
            Ok(found)
        });
        listed.expect("the znodes are listed")
    }

    fn session<T>(&self, work: impl AsyncFnOnce(&Client) -> Result<T, Error>) -> Result<T, Error> {
        let runtime = runtime::Builder::new_current_thread().enable_all().build();
        runtime.expect("a runtime").block_on(async {
            // This client fails a login now and then, and tries again.
            let connector = Client::connector().with_session_timeout(START_TIMEOUT);
            let connector = connector.with_sasl(SaslOptions::digest_md5("kafka", "sesame"));
            work(
                &connector
                    .connect(&format!("127.0.0.1:{}", self.port))
                    .await?,
            )
            .await
        })
    }
}

fn login_option(jaas: &Path) -> String {
    format!("-Djava.security.auth.login.config={}", jaas.display())
}

/// Returns a command that reads ZooKeeper with the migration code of Kafka 3.9, given the file of a broker.
pub fn migration(jvm: Option<&[&str]>, login_option: &str, file: &Path) -> Command {
    let source = repository("tests/java/oracles/Migration.java");
    let options = [jvm.unwrap_or(SMALL_JVM), &[login_option]].concat();
    let mut command = kafka::jvm(LAST_RELEASE, &options, &source.display().to_string());
    command.arg(file);
    command
}

/// Returns a stopped cluster with the brokers 1 to 3. Its topic `orders` has an id, and `old` has none.
pub fn small_cluster() -> Znodes {
    let orders = format!(
        r#"{{"version":3,"topic_id":"{ORDERS_ID}","partitions":{{"0":[1,2],"1":[2,3]}},"adding_replicas":{{}},"removing_replicas":{{}}}}"#
    );
    let id = format!(r#"{{"version":"1","id":"{CLUSTER_ID}"}}"#);
    let znodes = [
        ("/brokers/ids", ""),
        (
            "/brokers/topics/old",
            r#"{"version":1,"partitions":{"0":[1,3]}}"#,
        ),
        ("/brokers/topics/old/partitions/0/state", &state(7, "1,3")),
        ("/brokers/topics/orders", &orders),
        ("/brokers/topics/orders/partitions/0/state", &state(4, "1")),
        ("/brokers/topics/orders/partitions/1/state", &state(5, "3")),
        ("/cluster/id", &id),
        ("/config/topics/old", &settings("")),
        (
            "/config/topics/orders",
            &settings(r#""cleanup.policy":"compact""#),
        ),
        (
            "/latest_producer_id_block",
            r#"{"version":1,"broker":2,"block_start":"4000","block_end":"4999"}"#,
        ),
    ];
    znodes
        .iter()
        .map(|(path, data)| (path.to_string(), data.to_string()))
        .collect()
}

/// Returns that cluster with further topics.
pub fn large_cluster(topics: usize, partitions_per_topic: usize) -> Znodes {
    let mut znodes = small_cluster();
    for number in 0..topics {
        let path = format!("/brokers/topics/topic-{number}");
        let mut replicas = Vec::new();
        for partition in 0..partitions_per_topic {
            let ids = [0, 1, 2].map(|it| (number + partition + it) % 100 + 1);
            let ids = format!("{},{},{}", ids[0], ids[1], ids[2]);
            znodes.insert(
                format!("{path}/partitions/{partition}/state"),
                state(3, &ids),
            );
            replicas.push(format!(r#""{partition}":[{ids}]"#));
        }
        let (id, replicas) = (format!("T{number:020}A"), replicas.join(","));
        znodes.insert(
            path,
            format!(r#"{{"version":3,"topic_id":"{id}","partitions":{{{replicas}}}}}"#),
        );
        znodes.insert(
            format!("/config/topics/topic-{number}"),
            settings(r#""retention.ms":"86400000""#),
        );
    }
    znodes
}

pub fn state(leader_epoch: i32, isr: &str) -> String {
    format!(
        r#"{{"controller_epoch":1,"leader":-1,"version":1,"leader_epoch":{leader_epoch},"isr":[{isr}]}}"#
    )
}

pub fn settings(pairs: &str) -> String {
    format!(r#"{{"version":1,"config":{{{pairs}}}}}"#)
}
