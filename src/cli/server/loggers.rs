//! The names of loggers. Users know a module as `kraftd.raft`, whichever crate has it. `tracing` calls it
//! `kraftd_core::raft`.

/// Each crate with its modules. The names of submodules are not checked.
#[rustfmt::skip]
const CRATES: [(&str, &[&str]); 3] = [
    ("kraftd_core", &["controller", "keys", "metadata", "meters", "properties", "protocol", "raft", "security", "stopping", "stored", "time", "words"]),
    ("kraftd_node", &["client", "config", "console", "driver", "files", "history", "log", "procfs", "server", "status", "transport"]),
    ("kraftd", &["adopt", "chaos", "check", "cli", "failure", "first_voters", "inspect", "machine", "plans", "recover", "supervisor", "zookeeper"]),
];

/// Loggers that have moved, with their former names. A level for a former name still applies to them.
const FORMER_NAMES: &[(&str, &str)] = &[
    ("adopt", "cli::adopt"),
    ("adopt::at_start", "cli::adopt::at_start"),
    ("raft::voters::join", "raft::join"),
    ("raft::voters::upgrade", "raft::upgrade"),
    ("server::connection::accept", "server::accept"),
    (
        "server::connection::authentication",
        "server::connection::log_in",
    ),
    ("server::connection::open_files", "server::open_files"),
];

pub fn modules() -> Vec<&'static str> {
    let mut all = CRATES.map(|(_, modules)| modules).concat();
    all.sort_unstable();
    all
}

/// Returns the target of `tracing` for a name such as `kraftd::raft`. A filter compares prefixes, so `kraftd` means all
/// crates.
pub fn target(name: &str) -> String {
    let Some(path) = name.strip_prefix("kraftd::") else {
        return name.to_owned();
    };
    let moved = FORMER_NAMES.iter().find(|(_, former)| *former == path);
    let path = moved.map_or(path, |(present, _)| present);
    let module = path.split("::").next().unwrap_or_default();
    let owner = CRATES.iter().find(|(_, modules)| modules.contains(&module));
    format!("{}::{path}", owner.map_or("kraftd", |(owner, _)| owner))
}

/// The reverse of [`target`].
pub fn name(target: &str) -> String {
    match target.split_once("::") {
        Some((first, path)) if CRATES.iter().any(|(owner, _)| *owner == first) => {
            format!("kraftd::{path}")
        }
        _ => target.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_module_has_a_logger() {
        let roots = [
            include_str!("../../core/lib.rs"),
            include_str!("../../node/lib.rs"),
            include_str!("../../tools/lib.rs"),
        ];
        let mut all = vec!["cli"];
        for (root, (owner, _)) in roots.into_iter().zip(CRATES) {
            for module in root
                .lines()
                .filter_map(|it| it.strip_prefix("pub mod ")?.strip_suffix(';'))
            {
                let [known, real] = ["kraftd", owner].map(|it| format!("{it}::{module}::part"));
                assert_eq!((target(&known), name(&real)), (real, known));
                all.push(module);
            }
        }
        all.sort_unstable();
        assert_eq!(all, modules());
    }
}
