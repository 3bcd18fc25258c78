//! Our own Java programs (`tests/support/helpers/*.java`), compiled against the jars of a release.

use std::{
    fs,
    path::{Path, PathBuf},
    time::SystemTime,
};

use crate::{
    kafka::{classpath, lock, run, target_dir},
    repository,
};

/// Returns the class path of a release, with our helper programs (`tests/support/helpers/*.java`) in front.
pub fn classpath_with_helpers(release: &str) -> String {
    let jars = classpath(release);
    let classes = target_dir().join("java-helpers").join(release);
    let _lock = lock("java-helpers");
    let sources = sources();
    if newest(&sources) > newest(&[classes.join("compiled")]) {
        compile(&sources, &jars, &classes);
    }
    format!("{}:{jars}", classes.display())
}

fn compile(sources: &[PathBuf], jars: &str, classes: &Path) {
    let _ = fs::remove_dir_all(classes);
    let mut arguments = vec![
        "-J-XX:TieredStopAtLevel=1",
        "-nowarn",
        "-proc:none",
        "-cp",
        jars,
        "-d",
    ];
    let directory = classes.display().to_string();
    arguments.push(&directory);
    let names: Vec<String> = sources
        .iter()
        .map(|path| path.display().to_string())
        .collect();
    arguments.extend(names.iter().map(String::as_str));
    let output = run("javac", &arguments);
    assert!(
        output.status.success(),
        "javac refused a helper program:\n{}",
        String::from_utf8_lossy(&output.stderr)
    );
    fs::write(classes.join("compiled"), "").expect("a mark beside the classes");
}

fn sources() -> Vec<PathBuf> {
    let folder = repository("tests/support/helpers");
    let mut sources: Vec<PathBuf> = fs::read_dir(&folder)
        .expect("the folder of the programs")
        .map(|entry| entry.expect("a folder entry").path())
        .filter(|path| path.extension().is_some_and(|ending| ending == "java"))
        .collect();
    sources.sort();
    sources
}

/// Returns when the newest of these files was written. Missing files count as older than all others.
fn newest(files: &[PathBuf]) -> SystemTime {
    let written = |path: &PathBuf| fs::metadata(path).and_then(|data| data.modified()).ok();
    files
        .iter()
        .filter_map(written)
        .max()
        .unwrap_or(SystemTime::UNIX_EPOCH)
}
