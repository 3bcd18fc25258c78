//! Names each monitor of a Java controller that gets no metrics from kraftd: agents, reporters and ports.

use std::path::Path;

use kraftd_base::keys::own_keys::JMX_ENABLE;

use super::{
    ExporterAgent, HTTP_LISTENER, HttpListener, Warning,
    exporter::{self, has_broker},
    jmx::{JmxPort, NoJmx},
    monitoring::parse_listener,
    values::Values,
};

const REPORTER_KEYS: [&str; 2] = ["metric.reporters", "kafka.metrics.reporters"];
const JMX_REPORTER: &str = "org.apache.kafka.common.metrics.JmxReporter";
const STRIMZI_REPORTERS: &str = "io.strimzi.kafka.metrics.";

/// Returns a warning for each kind of monitoring that ends or changes with the switch to kraftd.
pub fn monitor_warnings(values: &Values) -> Vec<Warning> {
    let exporter = ExporterAgent::first(values);
    let joint = ExporterAgent::of(values).filter(|_| has_broker(values));
    let served = own_listener(values).or(joint.map(|it| it.address));
    let advice = match served.or_else(|| exporter::listener(values)) {
        Some(it) => format!(
            "For the controller's metrics, scrape /metrics on port {}",
            it.port
        ),
        None => {
            format!("To get metrics for Prometheus, without TLS or a password, set {HTTP_LISTENER}")
        }
    };

    let plugins = agents(values, exporter.as_ref())
        .into_iter()
        .chain(reporters(values));
    let mut texts = Vec::from_iter(
        plugins
            .map(|it| format!("{it} has no effect on the controller, which has no JVM. {advice}")),
    );
    if let Some(exporter) = &exporter {
        texts.extend(exporter.file_warnings());
        texts.extend(exporter_port(values, exporter, &advice));
    }
    texts.extend(JmxPort::of(values).err().map(|cause| match cause {
        NoJmx::OfBroker(_) => format!("{cause}. {advice}"),
        NoJmx::NoJava(_) => format!("{cause}. Install Java 11 or later, or set {JMX_ENABLE}=false"),
        NoJmx::UnreadOptions(..) => cause.to_string(),
    }));
    texts
        .into_iter()
        .map(|it| Warning::new(HTTP_LISTENER, it))
        .collect()
}

fn own_listener(values: &Values) -> Option<HttpListener> {
    parse_listener(values.text(HTTP_LISTENER)?).ok()
}

/// Names the agents that do not run. Their options may have a password, and are not shown.
fn agents(values: &Values, exporter: Option<&ExporterAgent>) -> Vec<String> {
    let others = values
        .java
        .agents
        .iter()
        .filter(|it| Some(*it) != exporter.map(|it| &it.option));
    let jars = others.filter_map(|it| Path::new(it.split('=').next()?).file_name()?.to_str());
    // Strimzi's own agent only reports the state of a broker.
    let jars = jars.filter(|it| !it.starts_with("kafka-agent"));
    jars.map(|it| format!("-javaagent:{it}"))
        .chain(values.java.native_agents.clone())
        .collect()
}

/// Names the reporters that kraftd does not stand in for.
fn reporters(values: &Values) -> Vec<String> {
    let mut names = Vec::new();
    for key in REPORTER_KEYS {
        for class in values.list(key).unwrap_or_default() {
            let name = format!("{} in {key}", values.printed(key, &class));
            let has_port = class.starts_with(STRIMZI_REPORTERS)
                && !has_broker(values)
                && exporter::of_reporter(values).is_some();
            match has_port {
                _ if class.is_empty() || class == JMX_REPORTER => {}
                true if exporter::is_reporter(values) => {}
                true if !values.java.is_launched => {
                    names.push(format!("without the launcher, {name}"))
                }
                true | false => names.push(name),
            }
        }
    }
    names
}

/// Returns a warning unless the exporter's port works as it did with Java.
fn exporter_port(values: &Values, exporter: &ExporterAgent, advice: &str) -> Option<String> {
    let (address, file) = (&exporter.address, exporter.file().display());
    if exporter.may_be_protected() {
        return Some(
            match own_listener(values).is_some_and(|it| it.port == address.port) {
                true => format!(
                    "{HTTP_LISTENER} opens the exporter's port without a password or TLS, although \
                     {file} may ask for them. Choose another address, or protect it with a firewall"
                ),
                false => format!(
                    "kraftd serves no metrics on the exporter's address {address}, because {file} may \
                     ask for a password or TLS. If you change the file, restart the node. {advice}"
                ),
            },
        );
    }
    match (has_broker(values), values.is_set(HTTP_LISTENER)) {
        (true, true) => Some(format!(
            "the exporter's port and {HTTP_LISTENER} both have the controller's metrics. Scrape \
             only the exporter's, or sums count them twice"
        )),
        (false, false) if !values.java.is_launched => Some(format!(
            "kraftd opens the exporter's port only under the launcher. If you start this node in \
             another way, set {HTTP_LISTENER}={address}"
        )),
        (true, false) | (false, _) => None,
    }
}
