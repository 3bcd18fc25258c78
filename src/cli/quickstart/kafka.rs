//! `kraftd quickstart --with-kafka`: runs a real Kafka broker with our controllers, and sends a message through
//! it.

use std::{
    error::Error,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use kraftd::{
    console::{complain, say},
    supervisor::{
        child_process::CANNOT_RUN,
        nodes::{Nodes, Role},
    },
};
use rustix::fs::syncfs;
use tokio::net::TcpStream;

use super::{Site, check_is_free, tool};
use crate::cli::KAFKA_RELEASE;

const MESSAGE: &str = "hello from a Kafka broker on kraftd controllers";
const TOPIC: &str = "quickstart";
/// How long a broker may take to start. It usually takes about ten seconds.
const BROKER_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) async fn run(site: &Site, nodes: &mut Nodes) -> Result<(), Box<dyn Error>> {
    let jars = fetch(&site.dir).await?;
    let properties = site.dir.join("broker.properties");
    site.format(&properties)?;
    // The download may have taken minutes.
    check_is_free(site.broker_port, "--broker-port")?;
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
        Err(format!("the consumer read a different message: `{received}`").into())
    }
}

/// Downloads Kafka's jars, unless an earlier run has done so.
async fn fetch(dir: &Path) -> Result<PathBuf, String> {
    let jars = dir.join("kafka").join(KAFKA_RELEASE);
    if jars.join("complete").exists() {
        return Ok(jars);
    }
    complain!("downloading Kafka with Maven");
    // An interrupted run may have left a part of a file, which Maven would keep.
    let _nothing_there = fs::remove_dir_all(&jars);
    fs::create_dir_all(&jars).map_err(|error| error.to_string())?;
    let pom = jars.join("pom.xml");
    fs::write(&pom, POM.replace("VERSION", KAFKA_RELEASE)).map_err(|error| error.to_string())?;
    let mut maven = Command::new("mvn");
    maven.args([
        "-q",
        "-B",
        "dependency:copy-dependencies",
        "-DincludeScope=runtime",
    ]);
    maven.arg(format!("-DoutputDirectory={}", jars.display()));
    maven.arg("-f").arg(&pom);
    let output = tool::output(&maven, "").await;
    let output = output.map_err(|error| format!("cannot run mvn: {error}"))?;
    if output.status.code() == Some(i32::from(CANNOT_RUN)) {
        return Err(format!(
            "{}. Install Maven and JDK 17 or later.",
            String::from_utf8_lossy(&output.stderr).trim_end()
        ));
    }
    if !output.status.success() {
        return Err(format!(
            "mvn failed:\n{}",
            String::from_utf8_lossy(&output.stdout)
        ));
    }
    let folder = jars.clone();
    // Signals are handled meanwhile.
    let marked = tokio::task::spawn_blocking(move || mark_complete(&folder)).await;
    let marked = marked.map_err(io::Error::from).flatten();
    marked.map_err(|error| format!("cannot store Kafka in {}: {error}", jars.display()))?;
    Ok(jars)
}

/// Syncs the jars before it writes the marker, so that a power failure never leaves the marker alone.
fn mark_complete(jars: &Path) -> io::Result<()> {
    syncfs(File::open(jars)?)?;
    fs::write(jars.join("complete"), "")
}

const POM: &str = "<project xmlns=\"http://maven.apache.org/POM/4.0.0\">
<modelVersion>4.0.0</modelVersion>
<groupId>kraftd</groupId><artifactId>quickstart</artifactId><version>1</version>
<dependencies>
<dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>VERSION</version></dependency>
<dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-tools</artifactId><version>VERSION</version></dependency>
<dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
</dependencies>
</project>
";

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

async fn wait_for_broker(site: &Site, nodes: &mut Nodes) -> Result<(), Box<dyn Error>> {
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
            return Err(format!("the broker did not start; see {}", log.display()).into());
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

async fn produce(jars: &Path, bootstrap: &str) -> Result<(), String> {
    let mut command = java(jars);
    command.arg("org.apache.kafka.tools.ConsoleProducer");
    command.args(["--bootstrap-server", bootstrap, "--topic", TOPIC]);
    let output = tool::output(&command, &format!("{MESSAGE}\n")).await;
    let status = output.map_err(|error| error.to_string())?.status;
    if status.success() {
        Ok(())
    } else {
        Err(format!("the console producer failed ({status})"))
    }
}

/// Reads the first message of the topic. Every run sends the same one.
async fn consume(jars: &Path, bootstrap: &str) -> Result<String, String> {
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
    let output = output.map_err(|error| error.to_string())?;
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().next_back().map(str::to_owned).ok_or_else(|| {
        format!(
            "the consumer read no message from topic {TOPIC}: {}",
            String::from_utf8_lossy(&output.stderr)
        )
    })
}
