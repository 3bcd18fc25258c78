//! Where this program, its launcher and its manual are, so that messages name them in a way that works on this host.

use std::{
    env,
    path::{Path, PathBuf},
    sync::OnceLock,
};

use kraftd_base::words::shell_word;

/// The folders of the manual and of the launcher, below the root of an installation. The first pair is that of a
/// checkout, the tarball and the image, and the second is that of the Debian package.
const LAYOUTS: [(&str, &str); 2] = [
    ("docs", "launcher"),
    ("share/doc/kraftd", "share/kraftd/launcher"),
];
/// A page that the manual of another program does not have.
const OWN_PAGE: &str = "BOTH-ROLES.md";

static FOUND: OnceLock<Installation> = OnceLock::new();

#[derive(Debug, PartialEq)]
struct Installation {
    program: String,
    manual: PathBuf,
    launcher: PathBuf,
}

/// Looks for the files. The program calls this at its start, because an upgrade may move them later. Without this call,
/// the names are those in the root of a checkout.
pub fn locate() {
    let Ok(executable) = env::current_exe() else {
        return;
    };
    let path = env::var_os("PATH").unwrap_or_default();
    let is_in_path = env::split_paths(&path).any(|folder| folder.join("kraftd").is_file());
    // `cargo install` copies only the program, but keeps its sources.
    let sources = Path::new(env!("CARGO_MANIFEST_DIR"));
    FOUND.get_or_init(|| Installation::around(&executable, sources, is_in_path));
}

/// Returns the word that runs this program in the user's shell.
pub fn program() -> &'static str {
    &installation().program
}

/// Returns the path of a page of the manual.
pub fn page(name: &str) -> String {
    installation().manual.join(name).display().to_string()
}

/// Names a section of the manual for a sentence: `"SCRAM" in /opt/kraftd/docs/SECURITY.md`.
pub fn section(heading: &str, name: &str) -> String {
    format!("\"{heading}\" in {}", page(name))
}

/// Returns the folder that `JAVA_HOME` must name to switch a node.
pub fn launcher() -> &'static Path {
    &installation().launcher
}

fn installation() -> &'static Installation {
    FOUND.get_or_init(|| Installation::around(Path::new(""), Path::new(""), true))
}

impl Installation {
    fn around(executable: &Path, sources: &Path, is_in_path: bool) -> Installation {
        let below = |root: &Path, (manual, launcher)| (root.join(manual), root.join(launcher));
        let roots = executable.ancestors().skip(1).chain(sources.ancestors());
        let (manual, launcher) = roots
            .flat_map(|root| LAYOUTS.map(|layout| below(root, layout)))
            .find(|(manual, _)| manual.join(OWN_PAGE).is_file())
            .unwrap_or_else(|| below(Path::new(""), LAYOUTS[0]));

        let program = match is_in_path {
            true => "kraftd".to_owned(),
            false => shell_word(executable.display()),
        };
        Installation {
            program,
            manual,
            launcher,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn the_manual_of_each_package_is_found() {
        #[rustfmt::skip]
        let cases = [
            ("opt/kraftd/libexec/kraftd", "opt/kraftd/docs", "opt/kraftd/launcher"),
            ("usr/bin/kraftd", "usr/share/doc/kraftd", "usr/share/kraftd/launcher"),
            ("clone/target/debug/kraftd", "clone/docs", "clone/launcher"),
            ("home/.cargo/bin/kraftd", "sources/docs", "sources/launcher"),
        ];
        let root = tempfile::tempdir().expect("a folder");
        let at = |path: &str| root.path().join(path);
        fs::create_dir_all(at("home/docs")).expect("the manual of something else");
        for (_, manual, _) in cases {
            fs::create_dir_all(at(manual)).expect("a folder");
            fs::write(at(manual).join(OWN_PAGE), "").expect("a page");
        }

        for (executable, manual, launcher) in cases {
            let found = Installation::around(&at(executable), &at("sources/src/node"), false);
            let expected = Installation {
                program: at(executable).display().to_string(),
                manual: at(manual),
                launcher: at(launcher),
            };
            assert_eq!(found, expected);
        }
    }
}
