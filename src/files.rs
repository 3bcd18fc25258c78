//! Reads files that people write or name. A wrong name must not make the process read gigabytes, or read for ever.

use std::{
    fs::File,
    io::{self, ErrorKind, Read},
    path::Path,
};

/// The largest files of this kind, truststores with all public authorities, have about 250 KB.
const MAX_BYTES: u64 = 1 << 20;

/// Reads a file of up to 1 MiB.
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?
        .take(MAX_BYTES + 1)
        .read_to_end(&mut bytes)?;
    match bytes.len() as u64 > MAX_BYTES {
        true => Err(io::Error::new(
            ErrorKind::FileTooLarge,
            "it is larger than 1 MiB, the limit for a configuration file",
        )),
        false => Ok(bytes),
    }
}

/// Reads a file of up to 1 MiB in UTF-8.
pub fn read_text(path: &Path) -> io::Result<String> {
    String::from_utf8(read(path)?)
        .map_err(|_| io::Error::new(ErrorKind::InvalidData, "it is not saved as UTF-8"))
}
