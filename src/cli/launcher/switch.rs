//! The variables that steer the launcher. `KRAFTD` says which program the operator wants.

use std::{env, path::PathBuf};

use kraftd::failure::{Outcome, fail};

use crate::cli::variable;

pub const SWITCH: &str = "KRAFTD";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Switch {
    /// kraftd if it can take the node, and otherwise Java.
    On,
    /// kraftd, or nothing.
    Require,
    /// The program that has the directory. The log says whether kraftd could take it.
    Check,
    Off,
}

impl Switch {
    /// YAML turns `off` into `false`.
    pub fn from_env() -> Outcome<Switch> {
        let value = variable(SWITCH).unwrap_or_default();
        match value.to_lowercase().as_str() {
            "" | "on" | "true" | "yes" | "1" => Ok(Switch::On),
            "require" => Ok(Switch::Require),
            "check" => Ok(Switch::Check),
            "off" | "false" | "no" | "0" => Ok(Switch::Off),
            _ => fail!("{SWITCH}={value}: expected on, off, check or require"),
        }
    }
}

/// Returns Kafka's original start script, if an installed script has started this process.
pub fn installed_script() -> Option<PathBuf> {
    env::var_os("KRAFTD_START_SCRIPT").map(PathBuf::from)
}
