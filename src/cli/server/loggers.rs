//! The names of loggers. Users know a module as `kraftd.raft`, whichever crate has it. `tracing` calls it
//! `kraftd_raft`.

/// The crates that users know as one module.
const WHOLE_CRATES: [&str; 5] = ["controller", "metadata", "protocol", "raft", "security"];

/// The other crates, each with its modules. The names of submodules are not checked.
#[rustfmt::skip]
const CRATES: [(&str, &[&str]); 5] = [
    ("kraftd_base", &["keys", "meters", "properties", "stopping", "time", "words"]),
    ("kraftd_raft", &["stored"]),
    ("kraftd_node", &["beans", "client", "config", "console", "driver", "files", "history", "installation", "log", "procfs", "server", "status", "transport"]),
    ("kraftd_tools", &["adopt", "chaos", "check", "failure", "first_voters", "inspect", "machine", "mounts", "plans", "recover", "supervisor", "voters", "zookeeper"]),
    ("kraftd", &["cli"]),
];

pub fn modules() -> Vec<&'static str> {
    let mut all = CRATES.map(|(_, modules)| modules).concat();
    all.extend(WHOLE_CRATES);
    all.sort_unstable();
    all
}

/// Returns the target of `tracing` for a name such as `kraftd::raft`. A filter compares prefixes, so `kraftd` means all
/// crates.
pub fn target(name: &str) -> String {
    let Some(path) = name.strip_prefix("kraftd::") else {
        return name.to_owned();
    };
    let module = path.split("::").next().unwrap_or_default();
    if WHOLE_CRATES.contains(&module) {
        return format!("kraftd_{path}");
    }
    let owner = CRATES.iter().find(|(_, modules)| modules.contains(&module));
    format!("{}::{path}", owner.map_or("kraftd", |(owner, _)| owner))
}

/// The reverse of [`target`].
pub fn name(target: &str) -> String {
    let (first, path) = target.split_once("::").unwrap_or((target, ""));
    let module = path.split("::").next().unwrap_or_default();
    let has_module =
        |(owner, modules): &(&str, &[&str])| *owner == first && modules.contains(&module);
    if CRATES.iter().any(has_module) {
        format!("kraftd::{path}")
    } else if first
        .strip_prefix("kraftd_")
        .is_some_and(|it| WHOLE_CRATES.contains(&it))
    {
        target.replacen('_', "::", 1)
    } else {
        target.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_module_has_a_logger() {
        let roots = [
            ("kraftd_base", include_str!("../../base/lib.rs")),
            ("kraftd_node", include_str!("../../node/lib.rs")),
            ("kraftd_tools", include_str!("../../tools/lib.rs")),
        ];
        let mut all = Vec::from_iter(WHOLE_CRATES.map(|it| (it, format!("kraftd_{it}"))));
        all.push(("cli", "kraftd::cli".to_owned()));
        all.push(("stored", "kraftd_raft::stored".to_owned()));
        for (owner, root) in roots {
            let declared = root
                .lines()
                .filter_map(|it| it.strip_prefix("pub mod ")?.strip_suffix(';'));
            all.extend(declared.map(|it| (it, format!("{owner}::{it}"))));
        }
        all.sort_unstable();
        assert_eq!(Vec::from_iter(all.iter().map(|it| it.0)), modules());
        for (module, path) in all {
            for below in ["", "::part"] {
                let (known, real) = (format!("kraftd::{module}{below}"), format!("{path}{below}"));
                assert_eq!((target(&known), name(&real)), (real, known));
            }
        }
    }
}
