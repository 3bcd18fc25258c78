//! Whether the node's options ask for a JMX port, and with what kraftd serves it.

use std::collections::BTreeMap;

use kraftd_base::keys::own_keys::JMX_ENABLE;
use thiserror::Error;

use super::{
    Problem, RealJava,
    exporter::has_broker,
    java_options::{JMX_FILE, JMX_PORT},
    values::Values,
};

/// What the Java process needs that serves the JMX port of a controller.
pub struct JmxPort {
    /// For messages, such as `the JMX port 9999`.
    pub name: String,
    pub java: RealJava,
    /// All system properties of the node. Java takes the address, the passwords and TLS from them.
    pub properties: BTreeMap<String, String>,
}

/// Why kraftd does not serve the port that has this name.
#[derive(Debug, Error)]
pub enum NoJmx {
    #[error("{0} belongs to the broker, and does not have the controller's beans")]
    OfBroker(String),
    #[error("{0} stays closed, because neither JAVA_HOME nor PATH has a Java")]
    NoJava(String),
    #[error("{0} stays closed, because {cause}", cause = .1.on_one_line())]
    UnreadOptions(String, Problem),
}

impl JmxPort {
    /// Returns `None` if no option asks for a port, or if the operator has turned it off.
    pub fn of(values: &Values) -> Result<Option<JmxPort>, NoJmx> {
        let name = match (values.java.get(JMX_PORT), values.java.get(JMX_FILE)) {
            _ if values.own_boolean(JMX_ENABLE, true) != Ok(true) => return Ok(None),
            (Some(port), _) => format!("the JMX port {port}"),
            (None, Some(file)) => format!("the JMX port of {file}"),
            (None, None) => return Ok(None),
        };
        if has_broker(values) {
            return Err(NoJmx::OfBroker(name));
        }
        if let Err(problem) = values.java.check_complete() {
            return Err(NoJmx::UnreadOptions(name, problem));
        }
        let Some(java) = RealJava::of_scripts() else {
            return Err(NoJmx::NoJava(name));
        };
        let properties = values.java.properties.clone();
        Ok(Some(JmxPort {
            name,
            java,
            properties,
        }))
    }
}
