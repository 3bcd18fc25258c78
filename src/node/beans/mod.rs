//! Java's MBeans as data, and what the JMX exporter for Prometheus makes of them.
//!
//! [`file`](mod@file) reads the exporter's file, and [`rules`] turns beans into samples. [`series`] groups and names
//! these as the user's release of the exporter does.
//!
//! kraftd applies the rules itself, because probes of readiness read these series, and must not depend on a JVM. The
//! price: this module must follow the exporter's releases.

pub(crate) mod file;
mod object_name;
pub(crate) mod rules;
pub(crate) mod series;
#[cfg(test)]
mod tests;

use std::fmt;

#[derive(Clone, Debug)]
pub struct Bean {
    pub name: BeanName,
    pub attributes: Vec<(String, Datum)>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BeanName {
    pub(crate) domain: &'static str,
    /// In Kafka's order, on which the patterns of rules depend.
    pub(crate) properties: Vec<(&'static str, String)>,
}

/// The value of an attribute, with its type in Java.
#[derive(Clone, Debug, PartialEq)]
pub enum Datum {
    Int(i32),
    Long(i64),
    Double(f64),
    Text(String),
}

impl BeanName {
    pub(crate) fn property(&self, key: &str) -> Option<&str> {
        let found = self.properties.iter().find(|(other, _)| *other == key);
        found.map(|(_, value)| value.as_str())
    }

    fn joined_properties(&self, separator: &str) -> String {
        let pairs = self.properties.iter();
        Vec::from_iter(pairs.map(|(key, value)| format!("{key}={value}"))).join(separator)
    }
}

impl fmt::Display for BeanName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.domain, self.joined_properties(","))
    }
}

impl Datum {
    pub(crate) fn number(&self) -> Option<f64> {
        match self {
            Datum::Int(value) => Some(f64::from(*value)),
            Datum::Long(value) => Some(*value as f64),
            Datum::Double(value) => Some(*value),
            Datum::Text(_) => None,
        }
    }
}

/// Prints the value as Java does, because rules and probes match that text.
impl fmt::Display for Datum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Datum::Int(value) => value.fmt(f),
            Datum::Long(value) => value.fmt(f),
            Datum::Text(text) => text.fmt(f),
            Datum::Double(f64::INFINITY) => f.write_str("Infinity"),
            Datum::Double(f64::NEG_INFINITY) => f.write_str("-Infinity"),
            Datum::Double(value) if !value.is_normal() || (1e-3..1e7).contains(&value.abs()) => {
                write!(f, "{value:?}")
            }
            Datum::Double(value) => match format!("{value:E}") {
                text if text.contains('.') => f.write_str(&text),
                text => f.write_str(&text.replace('E', ".0E")),
            },
        }
    }
}
