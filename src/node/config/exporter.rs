//! What has monitored the JVM of a controller: agents, Strimzi's reporter and JMX. None of these runs in kraftd. Under
//! the launcher, kraftd serves its own metrics on the port of a Prometheus exporter. With both roles, it adds them to
//! those of the broker.

use std::{io::ErrorKind, net::SocketAddr, path::Path};

use super::{
    COLOCATED_BROKER, HTTP_LISTENER, HttpListener, Warning, monitoring::parse_listener,
    values::Values,
};
use crate::files;

const REPORTER_LISTENER: &str = "prometheus.metrics.reporter.listener";
const JMX_PORT: &str = "com.sun.management.jmxremote.port";

/// The JMX exporter among the options of Java, if it asks for neither a password nor TLS.
#[derive(Clone, Debug)]
pub struct ExporterAgent {
    /// What follows `-javaagent:`.
    pub option: String,
    pub address: HttpListener,
}

impl ExporterAgent {
    pub fn of(values: &Values) -> Option<ExporterAgent> {
        values.java.agents.iter().find_map(|option| {
            let (option, address) = (option.clone(), of_agent(option)?);
            Some(ExporterAgent { option, address })
        })
    }

    /// Returns the option with another address.
    pub fn option_for(&self, address: SocketAddr) -> String {
        let (jar, rest) = self.option.split_once('=').unwrap_or_default();
        let file = rest.rsplit(':').next().unwrap_or_default();
        format!("{jar}={address}:{file}")
    }
}

/// Returns the address of the exporter that a controller without a broker stands in for.
pub fn listener(values: &Values) -> Option<HttpListener> {
    let roles = values.list("process.roles").ok()?;
    if !values.java.is_launched || roles != ["controller"] || values.is_set(COLOCATED_BROKER) {
        return None;
    }
    let of_agent = ExporterAgent::of(values).map(|it| it.address);
    of_agent.or_else(|| of_reporter(values))
}

/// Whether kraftd stands in for Strimzi's reporter.
pub fn is_reporter(values: &Values) -> bool {
    listener(values).is_some_and(|it| Some(it) == of_reporter(values))
}

/// Returns a warning for each kind of monitoring that ends. The options of an agent may have a password, and are not
/// shown.
pub fn warnings(values: &Values) -> Vec<Warning> {
    let roles = values.list("process.roles").unwrap_or_default();
    let has_broker = roles.len() > 1 || values.is_set(COLOCATED_BROKER);
    let shared = ExporterAgent::of(values).filter(|_| has_broker);
    let is_shared = shared.is_some();
    let served = listener(values).or(shared.map(|it| it.address));
    let agents = values
        .java
        .agents
        .iter()
        .filter(|it| served.is_none() || of_agent(it) != served);
    let jars = agents.filter_map(|it| Path::new(it.split('=').next()?).file_name()?.to_str());
    // Strimzi's own agent only reports the state of a broker.
    let agents = jars
        .filter(|it| !it.starts_with("kafka-agent"))
        .map(|it| format!("-javaagent:{it}"));
    let jmx = values
        .java
        .get(JMX_PORT)
        .map(|port| format!("the JMX port {port}"));
    let advice = match served.is_some() || values.is_set(HTTP_LISTENER) {
        true => "Scrape its /metrics instead".to_owned(),
        false => {
            format!("To get metrics for Prometheus, without TLS or a password, set {HTTP_LISTENER}")
        }
    };
    let warning =
        |what| format!("{what} has no effect on the controller, which has no JVM. {advice}");
    let twice = (is_shared && values.is_set(HTTP_LISTENER)).then(|| {
        format!("the exporter's port and {HTTP_LISTENER} both have the controller's metrics. Scrape only the exporter's, or sums count them twice")
    });
    let texts = agents.chain(jmx).map(warning).chain(twice);
    texts.map(|it| Warning::new(HTTP_LISTENER, it)).collect()
}

/// Parses the JMX exporter's `JAR=[HOST:]PORT:FILE`.
fn of_agent(agent: &str) -> Option<HttpListener> {
    let (address, file) = agent.split_once('=')?.1.rsplit_once(':')?;
    let listener = parse_listener(address).or_else(|_| parse_listener(&format!(":{address}")));
    listener.ok().filter(|_| !may_be_protected(file.as_ref()))
}

/// Whether the exporter's file may ask for a password or for TLS. kraftd must not open such a port to everyone.
fn may_be_protected(file: &Path) -> bool {
    match files::read(file) {
        Ok(bytes) => {
            let text = String::from_utf8_lossy(&bytes);
            let keys = text
                .split(':')
                .filter_map(|it| it.trim_end().rsplit([' ', '\n', '{', ',']).next());
            let mut keys = keys.map(|it| it.trim().trim_matches(['"', '\'']));
            text.contains("httpServer") && keys.any(|it| ["authentication", "ssl"].contains(&it))
        }
        Err(error) => error.kind() != ErrorKind::NotFound,
    }
}

fn of_reporter(values: &Values) -> Option<HttpListener> {
    let is_on = values
        .own_boolean(&format!("{REPORTER_LISTENER}.enable"), true)
        .ok()?;
    let address = values.text(REPORTER_LISTENER)?.strip_prefix("http://")?;
    parse_listener(address).ok().filter(|_| is_on)
}
