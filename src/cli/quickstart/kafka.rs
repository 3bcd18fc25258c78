//! `kraftd quickstart --with-kafka`: runs a real Kafka broker with our controllers, and sends a message through
//! it.

use std::{path::Path, process::Command, time::Duration};

use kraftd::{
    config::Identity,
    console::{complain, say},
    failure::{Outcome, fail},
    log::directory,
    protocol::program::KAFKA_RELEASE,
    supervisor::nodes::{Nodes, Role},
};
use tokio::net::TcpStream;

use super::{Site, check_is_free};
use crate::cli::{maven, tool};

const MESSAGE: &str = "hello from a Kafka broker on kraftd controllers";
const TOPIC: &str = "quickstart";
/// How long a broker may take to start. It usually takes about ten seconds.
const BROKER_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) async fn run(site: &Site, nodes: &mut Nodes) -> Outcome {
    let jars = maven::fetch(&site.dir).await?;
    let properties = site.dir.join("broker.properties");
    site.format(&properties)?;
    // The download may have taken minutes.
    check_is_free(site.broker_port, "--broker-port")?;
    let identity = Identity::load(&properties, &[])?;
    directory::restrict_broker(&identity.metadata_log_dir, &identity.log_dirs);
    let mut broker = java(&jars);
    broker.arg("kafka.Kafka").arg(&properties);
    nodes.start_logging(Role::Broker, "broker-4", broker, &site.dir)?;
    wait_for_broker(site, nodes).await?;
    let bootstrap = format!("localhost:{}", site.broker_port);
    say!("\nA Kafka {KAFKA_RELEASE} broker is running at {bootstrap}.");
    produce(&jars, &bootstrap).await?;
    say!("Sent to topic {TOPIC}:   {MESSAGE}");
    let received = consume(&jars, &bootstrap).await?;
    say!("Read from topic {TOPIC}: {received}");
    if received == MESSAGE {
        Ok(())
    } else {
        fail!("the consumer read a different message: `{received}`")
    }
}

fn java(jars: &Path) -> Command {
    let mut command = Command::new("java");
    command.args([
        "-Xmx512m",
        "-XX:+UseSerialGC",
        "-XX:TieredStopAtLevel=1",
        "-cp",
    ]);
    command.arg(jars.join("*"));
    command
}

async fn wait_for_broker(site: &Site, nodes: &mut Nodes) -> Outcome {
    complain!("waiting for the broker");
    let started = std::time::Instant::now();
    // The broker opens its listener once a controller has unfenced it.
    while TcpStream::connect(("localhost", site.broker_port))
        .await
        .is_err()
    {
        nodes.check()?;
        if started.elapsed() > BROKER_TIMEOUT {
            let log = site.dir.join("broker-4.log");
            return fail!("the broker did not start; see {}", log.display());
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

async fn produce(jars: &Path, bootstrap: &str) -> Outcome {
    let mut command = java(jars);
    command.arg("org.apache.kafka.tools.ConsoleProducer");
    command.args(["--bootstrap-server", bootstrap, "--topic", TOPIC]);
    let output = tool::output(&command, &format!("{MESSAGE}\n")).await;
    let status = output?.status;
    if status.success() {
        Ok(())
    } else {
        fail!("the console producer failed ({status})")
    }
}

/// Reads the first message of the topic. Every run sends the same one.
async fn consume(jars: &Path, bootstrap: &str) -> Outcome<String> {
    let mut command = java(jars);
    command.arg("org.apache.kafka.tools.consumer.ConsoleConsumer");
    command.args([
        "--bootstrap-server",
        bootstrap,
        "--topic",
        TOPIC,
        "--from-beginning",
    ]);
    command.args(["--max-messages", "1", "--timeout-ms", "60000"]);
    let output = tool::output(&command, "").await;
    let output = output?;
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().next_back().map(str::to_owned).ok_or_else(|| {
        format!(
            "the consumer read no message from topic {TOPIC}: {}",
            String::from_utf8_lossy(&output.stderr)
        )
        .into()
    })
}
