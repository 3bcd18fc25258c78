//! Reads and writes files that people edit or name. A wrong name must not make the process read gigabytes, or read for
//! ever.

use std::{
    fs::{self, File, Permissions},
    io::{self, ErrorKind, Read, Write},
    os::unix::fs::{OpenOptionsExt, PermissionsExt},
    path::{Path, PathBuf},
};

use serde::de::DeserializeOwned;

/// The largest files of this kind, truststores with all public authorities, have about 250 KB.
const MAX_BYTES: u64 = 1 << 20;

/// Reads a file of up to 1 MiB.
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    read_at_most(path, MAX_BYTES, "a configuration file")
}

/// Reads a file of JSON, with or without a byte order mark.
pub fn read_json<T: DeserializeOwned>(path: &Path, max_bytes: u64) -> io::Result<T> {
    let invalid = |cause| Err(io::Error::new(ErrorKind::InvalidData, cause));
    match &read_at_most(path, max_bytes, "such a file")?[..] {
        [] => invalid("it is empty"),
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => invalid("it is saved as UTF-16, not as UTF-8"),
        [0xef, 0xbb, 0xbf, json @ ..] | json => Ok(serde_json::from_slice(json)?),
    }
}

/// Reads a file of up to 1 MiB in UTF-8.
pub(crate) fn read_text(path: &Path) -> io::Result<String> {
    String::from_utf8(read(path)?)
        .map_err(|_| io::Error::new(ErrorKind::InvalidData, "it is not saved as UTF-8"))
}

/// Writes a file that only its owner can read, because it may contain passwords.
pub fn write_private(path: &Path, bytes: &[u8]) -> io::Result<()> {
    const OWNER_ONLY: u32 = 0o600;
    let mut options = File::options();
    options.write(true).create(true).truncate(true);
    let mut file = options.mode(OWNER_ONLY).open(path)?;
    // The file may have existed with other permissions.
    file.set_permissions(Permissions::from_mode(OWNER_ONLY))?;
    file.write_all(bytes)
}

/// Returns the entries of a directory, or none if it cannot be read.
pub fn list(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.map(|it| it.path()).collect()
}

pub(crate) fn read_at_most(path: &Path, max_bytes: u64, kind: &str) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?
        .take(max_bytes + 1)
        .read_to_end(&mut bytes)?;
    if bytes.len() as u64 > max_bytes {
        let cause = format!(
            "it is larger than {} MiB, the limit for {kind}",
            max_bytes >> 20
        );
        return Err(io::Error::new(ErrorKind::FileTooLarge, cause));
    }
    Ok(bytes)
}
