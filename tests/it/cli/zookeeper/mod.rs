//! `kraftd import-zookeeper` without Java: the conversion, the new files, and the preparation of nodes.

mod conversion;
mod new_files;
mod preparation;

use kraftd::zookeeper::{Import, Options, Tree, Znode, convert};
use testing::zookeeper::{Znodes, small_cluster};

fn tree(znodes: Znodes, zxid: i64) -> Tree {
    let znode = |data: String| Znode {
        data: data.into_bytes().into(),
        version: 11,
        created_zxid: 5,
    };
    Tree {
        znodes: znodes
            .into_iter()
            .map(|(path, data)| (path, znode(data)))
            .collect(),
        zxid,
        changed_ms: 1_700_000_000_000,
    }
}

/// Converts the small cluster, with these znodes added or replaced.
fn import_with(changes: &[(&str, &str)], options: &Options) -> Import {
    let mut znodes = small_cluster();
    znodes.extend(
        changes
            .iter()
            .map(|(path, data)| (path.to_string(), data.to_string())),
    );
    convert(tree(znodes, 900), options)
}
