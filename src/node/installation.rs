//! Where this program, its launcher and its manual are, so that messages name them in a way that works on this host.

use std::{
    env,
    path::{Path, PathBuf},
    sync::OnceLock,
};

use kraftd_base::words::shell_word;
use rustix::fs::{Access, access};

/// The folders of the manual and of the launcher, below the root of an installation. The first pair is that of a
/// checkout, the tarball, the image and installed scripts. The second is that of the Debian package.
const LAYOUTS: [(&str, &str); 2] = [
    ("docs", "launcher"),
    ("share/doc/kraftd", "share/kraftd/launcher"),
];
/// A page that the manual of another program does not have.
const OWN_PAGE: &str = "BOTH-ROLES.md";

static FOUND: OnceLock<Installation> = OnceLock::new();

struct Installation {
    program: String,
    folders: Option<Folders>,
}

#[derive(Debug, PartialEq)]
pub struct Folders {
    pub manual: PathBuf,
    /// What `JAVA_HOME` must name to switch a node.
    pub launcher: PathBuf,
}

/// Looks for the files. The program calls this at its start, because an upgrade may move them later.
pub fn locate() {
    let Ok(executable) = env::current_exe() else {
        return;
    };
    let path = env::var_os("PATH").unwrap_or_default();
    let can_run = |folder: PathBuf| access(folder.join("kraftd"), Access::EXEC_OK).is_ok();
    let program = match env::split_paths(&path).any(can_run) {
        true => "kraftd".to_owned(),
        false => shell_word(executable.display()),
    };

    // `cargo install` copies only the program, but keeps its sources.
    let folders = Folders::around(&executable, Path::new(env!("CARGO_MANIFEST_DIR")));
    FOUND.get_or_init(|| Installation { program, folders });
}

/// Returns the word that runs this program in the user's shell.
pub fn program() -> &'static str {
    FOUND.get().map_or("kraftd", |it| &it.program)
}

/// Returns `None` if the program was copied without its package.
pub fn folders() -> Option<&'static Folders> {
    FOUND.get()?.folders.as_ref()
}

/// Returns the path of a page of the manual. If this host has none, the path is that within the sources.
pub fn page(name: &str) -> String {
    let manual = folders().map_or(Path::new("docs"), |it| &it.manual);
    manual.join(name).display().to_string()
}

/// Names a section of the manual for a sentence: `"SCRAM" in /opt/kraftd/docs/SECURITY.md`.
pub fn section(heading: &str, name: &str) -> String {
    format!("\"{heading}\" in {}", page(name))
}

impl Folders {
    fn around(executable: &Path, sources: &Path) -> Option<Folders> {
        let below = |root: &Path, (manual, launcher)| Folders {
            manual: root.join(manual),
            launcher: root.join(launcher),
        };
        let roots = executable.ancestors().skip(1).chain(sources.ancestors());
        roots
            .flat_map(|root| LAYOUTS.map(|layout| below(root, layout)))
            .find(|it| it.manual.join(OWN_PAGE).is_file())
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
            let found = Folders::around(&at(executable), &at("sources/src/node"));
            let (manual, launcher) = (at(manual), at(launcher));
            assert_eq!(found, Some(Folders { manual, launcher }));
        }
        assert_eq!(Folders::around(&at("home/kraftd"), &at("deleted")), None);
    }
}
