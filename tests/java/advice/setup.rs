//! The kinds of cluster on which a story can run.

use std::{env, fs, os::unix::fs::symlink, path::PathBuf, sync::Arc};

use kraftd::{config::ClientSecurity, transport::tls::client_config, words::shell_word};
use testing::{
    cluster::{Cluster, Kind, Node, Settings},
    issuer::{Issuer, by},
    kafka::RELEASE,
    process::free_port,
    programs::write_program,
};

use crate::tutorial::{java_kafka, profile};

/// The users of a secured cluster. All but the application are super users.
const USERS: [&str; 4] = ["admin", "controller", "broker", "application"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setup {
    /// The settings of the story, unchanged.
    Plain,
    /// SASL_SSL on all listeners, SCRAM, an authorizer, and a certificate for each node.
    Secured,
    /// Each controller has a broker, whose id is 100 higher. There is no other broker.
    BothRoles,
}

impl Setup {
    pub fn of_environment() -> Setup {
        match env::var("KRAFTD_SETUP").as_deref() {
            Err(_) => Setup::Plain,
            Ok("secured") => Setup::Secured,
            Ok("both-roles") => Setup::BothRoles,
            Ok(other) => panic!("KRAFTD_SETUP must be secured or both-roles, not {other}"),
        }
    }

    /// Returns the name of the listener on which brokers reach each other.
    pub fn broker_listener(self) -> &'static str {
        match self {
            Setup::Plain | Setup::BothRoles => "PLAINTEXT",
            Setup::Secured => "BROKER",
        }
    }

    /// Returns what each `storage format` of a new cluster needs.
    pub fn format_arguments(self) -> Vec<String> {
        let add = |user| format!("--add-scram=SCRAM-SHA-512=[name={user},password={user}-secret]");
        match self {
            Setup::Plain | Setup::BothRoles => Vec::new(),
            Setup::Secured => USERS.map(add).to_vec(),
        }
    }

    /// Returns those arguments for a shell.
    pub fn format_options(self) -> String {
        Vec::from_iter(self.format_arguments().iter().map(shell_word)).join(" ")
    }

    /// Adapts the settings of a story. Its brokers must be able to stop, so both roles need three nodes.
    pub fn adapt(self, settings: &Settings) -> Settings {
        let mut settings = settings.clone();
        if self == Setup::BothRoles {
            (settings.voters, settings.brokers) = (vec![Kind::Kraftd; 3], Vec::new());
            let lines = &mut settings.controller_properties;
            lines.retain(|it| !it.starts_with("broker.session.timeout.ms"));
            lines.extend(settings.broker_properties.clone());
        }
        settings
    }
}

/// Writes the files of a secured cluster. The issuer's folder gets a client's file for each user.
pub fn secured(settings: &Settings, issuer: &Issuer) -> Cluster {
    let trust = format!(
        "ssl.truststore.type=PEM\nssl.truststore.location={}",
        issuer.path("ca.crt").display()
    );
    for user in USERS {
        let protocol = "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512";
        issuer.write(user, &format!("{protocol}\n{trust}\n{}\n", login(user)));
    }
    let admin = ClientSecurity::load(&issuer.path("admin")).expect("a file");
    let cluster = Cluster::unformatted(&Settings {
        login: admin.login.map(Arc::new),
        tls: admin.tls.map(|it| client_config(&it).expect("stores")),
        ..settings.clone()
    });

    for node in cluster.controllers.iter().chain(&cluster.brokers) {
        node.add_property(&format!(
            "listener.security.protocol.map=CONTROLLER:SASL_SSL,BROKER:SASL_SSL\n\
             sasl.enabled.mechanisms=SCRAM-SHA-512\n\
             sasl.mechanism.controller.protocol=SCRAM-SHA-512\n\
             listener.name.controller.scram-sha-512.{}\n\
             ssl.keystore.type=PKCS12\n\
             ssl.keystore.location={}\n\
             ssl.keystore.password=store-secret\n\
             {trust}\n\
             authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
             super.users=User:admin;User:controller;User:broker",
            login("controller"),
            keystore(node, issuer).display(),
        ));
    }
    for node in &cluster.brokers {
        node.add_property(&format!(
            "listeners=BROKER://{}\n\
             inter.broker.listener.name=BROKER\n\
             sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512\n\
             listener.name.broker.scram-sha-512.{}",
            node.endpoint(),
            login("broker"),
        ));
    }
    cluster
}

fn login(user: &str) -> String {
    format!(
        "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
         username=\"{user}\" password=\"{user}-secret\";"
    )
}

pub fn host_name(id: i32) -> String {
    format!("kafka-{id}")
}

fn keystore(node: &Node, issuer: &Issuer) -> PathBuf {
    let name = host_name(node.id);
    let names = format!("subjectAltName=DNS:{name},IP:{}", node.address().ip());
    issuer.issue(&name, by("ca", &names));
    issuer.shell(&format!(
        "openssl pkcs12 -export -in {name}.pem -passout pass:store-secret -out {name}.p12"
    ));
    issuer.path(&format!("{name}.p12"))
}

/// Gives each controller a broker, and returns the addresses of the brokers.
pub fn add_broker_role(cluster: &mut Cluster) -> Vec<String> {
    let home = cluster.folder().join("kafka");
    java_kafka(&home, RELEASE);
    let start = home.join("bin/kafka-server-start.sh");
    let script = fs::read_to_string(&start).expect("a script");
    write_program(
        &start,
        &script.replace("exec", &(profile(RELEASE) + "exec")),
    );

    let add = |node: &mut Node| {
        let address = format!("{}:{}", node.address().ip(), free_port());
        let of_broker = node
            .folder
            .with_file_name(format!("node-{}", node.id + 100));
        symlink(&node.folder, of_broker).expect("links");
        node.arguments = vec!["--with-java-broker".into(), home.clone().into()];
        node.add_property(&format!(
            "process.roles=broker,controller\n\
             listeners=PLAINTEXT://{address},CONTROLLER://{}\n\
             inter.broker.listener.name=PLAINTEXT",
            node.endpoint()
        ));
        address
    };
    cluster.controllers.iter_mut().map(add).collect()
}
