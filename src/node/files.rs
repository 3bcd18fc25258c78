//! Reads and writes files that people edit or name. This is where their bytes become text. A wrong name must not make
//! the process read gigabytes, or read for ever.

use std::{
    borrow::Cow,
    fs::{self, File, Permissions},
    io::{self, BufRead, BufReader, ErrorKind, Read, Write},
    os::unix::fs::{FileTypeExt, OpenOptionsExt, PermissionsExt},
    path::{Path, PathBuf},
};

use encoding_rs::{Encoding, UTF_8};
use kraftd_base::properties;
use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    fs::{Mode, OFlags, fcntl_setfl},
};
use serde::de::DeserializeOwned;

/// The largest files of this kind, truststores with all public authorities, have about 250 KB.
const MAX_BYTES: u64 = 1 << 20;

/// The byte order mark, which some editors write at the beginning of a file.
const MARK: &str = "\u{feff}";

/// Reads a file of up to 1 MiB.
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    read_at_most(path, MAX_BYTES, "a configuration file")
}

/// Reads a file of up to 1 MiB as text.
pub(crate) fn read_text(path: &Path) -> io::Result<String> {
    Ok(text(&read(path)?)?.into_owned())
}

pub fn read_json<T: DeserializeOwned>(path: &Path, max_bytes: u64) -> io::Result<T> {
    match &*text(&read_at_most(path, max_bytes, "such a file")?)? {
        "" => Err(invalid("it is empty")),
        json => Ok(serde_json::from_str(json)?),
    }
}

/// Decodes UTF-8, or the encoding that a byte order mark names.
fn text(bytes: &[u8]) -> io::Result<Cow<'_, str>> {
    without_nul(UTF_8.decode(bytes).0)
}

/// Reads a `.properties` file. Java decodes it as ISO-8859-1, however it was saved, and passwords depend on that.
pub fn read_properties(path: &Path) -> io::Result<String> {
    properties_text(&read(path)?)
}

/// Like [`read_properties`], for the content of such a file.
pub(crate) fn properties_text(bytes: &[u8]) -> io::Result<String> {
    let text = without_nul(properties::latin_1(without_utf_16(bytes)?))?;
    without_marks(&text, &properties::latin_1(MARK.as_bytes()))
}

/// Reads the `.properties` file of a config provider, which Java decodes as UTF-8.
pub(crate) fn read_secret_properties(path: &Path) -> io::Result<String> {
    without_marks(&exact_text(path)?, MARK)
}

/// Reads a file whose whole content is one secret.
pub(crate) fn read_secret(path: &Path) -> io::Result<String> {
    let secret = exact_text(path)?;
    match secret.contains(MARK) {
        true => Err(misread_mark("the secret")),
        false => Ok(secret),
    }
}

fn exact_text(path: &Path) -> io::Result<String> {
    let text = str::from_utf8(without_utf_16(&read(path)?)?).map(str::to_owned);
    without_nul(text.map_err(|_| invalid("it is not saved as UTF-8"))?)
}

fn without_utf_16(bytes: &[u8]) -> io::Result<&[u8]> {
    match Encoding::for_bom(bytes) {
        Some((encoding, _)) if encoding != UTF_8 => Err(invalid(format!(
            "it is saved as {}, which Java does not read either. Save it as UTF-8 without a byte order mark",
            encoding.name()
        ))),
        Some(_) | None => Ok(bytes),
    }
}

fn without_nul<T: AsRef<str>>(text: T) -> io::Result<T> {
    match text.as_ref().contains('\0') {
        true => Err(invalid(
            "it contains NUL bytes. If it is the right file, save it as UTF-8, or restore it from a backup",
        )),
        false => Ok(text),
    }
}

/// Removes the byte order marks from a `.properties` file. Fails if one of them changes a key or a value for Java.
fn without_marks(text: &str, mark: &str) -> io::Result<String> {
    let clean = text.replace(mark, "");
    if clean.len() < text.len() {
        let [meant, of_java] = [&clean, text].map(|it| properties::parse(it).unwrap_or_default());
        if let Some(key) = meant
            .keys()
            .find(|key| of_java.get(*key) != meant.get(*key))
        {
            // After a full-width `=`, the key includes a secret.
            let key = key
                .split(|it: char| !it.is_ascii())
                .next()
                .unwrap_or_default();
            return Err(misread_mark(&format!("the line with {key}")));
        }
    }
    Ok(clean)
}

fn misread_mark(place: &str) -> io::Error {
    invalid(format!(
        "it has a byte order mark, which Java reads as part of {place}. Save it as UTF-8 without that mark"
    ))
}

fn invalid(cause: impl Into<String>) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, cause.into())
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
    let (file, mut bytes) = (open(path)?, Vec::new());
    // Pipes and devices have no size, so their bytes must be counted.
    let size = file.get_ref().metadata()?.len();
    if size > max_bytes || file.take(max_bytes + 1).read_to_end(&mut bytes)? as u64 > max_bytes {
        let cause = format!(
            "it is larger than {} MiB, the limit for {kind}",
            max_bytes >> 20
        );
        return Err(io::Error::new(ErrorKind::FileTooLarge, cause));
    }
    Ok(bytes)
}

/// Opens a file. [`File::open`] would wait for ever if it is a named pipe without a writer.
pub(crate) fn open(path: &Path) -> io::Result<BufReader<File>> {
    const WAIT: Timespec = Timespec {
        tv_sec: 1,
        tv_nsec: 0,
    };
    if !fs::metadata(path)?.file_type().is_fifo() {
        return File::open(path).map(BufReader::new);
    }
    let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK;
    let mut pipe = BufReader::new(File::from(rustix::fs::open(path, flags, Mode::empty())?));
    // A writer shows itself by its bytes, or by closing the pipe.
    let wait_for_writer =
        |pipe: &File, wait: &Timespec| poll(&mut [PollFd::new(pipe, PollFlags::IN)], Some(wait));
    wait_for_writer(pipe.get_ref(), &WAIT)?;
    fcntl_setfl(pipe.get_ref(), OFlags::empty())?;
    if pipe.fill_buf()?.is_empty() && wait_for_writer(pipe.get_ref(), &Timespec::default())? == 0 {
        return Err(invalid(
            "it is a pipe, and no program has opened it within a second. Start that program first",
        ));
    }
    Ok(pipe)
}

#[cfg(test)]
mod tests {
    use super::*;

    type Reader = fn(&Path) -> io::Result<String>;

    /// Returns the text that a reader gets, or the first words of its error.
    fn outcome(read: Reader, bytes: impl AsRef<[u8]>) -> String {
        let file = tempfile::NamedTempFile::new().expect("a file");
        fs::write(&file, bytes).expect("writes");
        let cause = |error: io::Error| {
            error
                .to_string()
                .split(['.', ','])
                .next()
                .map(str::to_owned)
        };
        read(file.path()).unwrap_or_else(|error| cause(error).expect("a cause"))
    }

    fn utf_16(text: &str, encode: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(encode).collect()
    }

    #[test]
    fn a_file_has_the_text_of_the_clean_one_or_an_error_names_the_cause() {
        let (clean, marked) = ("a=b", "\u{feff}a=b");
        let (mark, nul) = ("it has a byte order mark", "it contains NUL bytes");
        for (bytes, as_text, as_secret) in [
            (clean.into(), clean, clean),
            (marked.into(), clean, mark),
            (
                utf_16(marked, u16::to_le_bytes),
                clean,
                "it is saved as UTF-16LE",
            ),
            (
                utf_16(marked, u16::to_be_bytes),
                clean,
                "it is saved as UTF-16BE",
            ),
            (utf_16(clean, u16::to_le_bytes), nul, nul),
        ] {
            assert_eq!(outcome(read_text, &bytes), as_text);
            for read in [read_properties, read_secret_properties, read_secret] {
                assert_eq!(outcome(read, &bytes), as_secret);
            }
        }
    }

    #[test]
    fn a_mark_is_harmless_if_java_reads_the_same_keys_and_values() {
        for (file, is_harmless) in [
            ("~# why\r\na=b", true),
            ("~\na=b\n~! why\nc=d", true),
            ("~ a=b", false),
            ("a=b\n~c=d", false),
            ("a=~b", false),
            // Java continues this line, because it is no comment.
            ("~# why\\\na=b", false),
        ] {
            let expected = if is_harmless {
                &file.replace('~', "")
            } else {
                "it has a byte order mark"
            };
            for read in [read_properties, read_secret_properties] {
                assert_eq!(outcome(read, file.replace('~', MARK)), expected, "{file}");
            }
        }
    }

    #[test]
    fn a_named_pipe_is_read_only_if_a_program_writes_to_it() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("pipe");
        rustix::fs::mkfifoat(rustix::fs::CWD, &path, Mode::RWXU).expect("a pipe");
        let error = read_text(&path).expect_err("no writer");
        assert!(error.to_string().starts_with("it is a pipe"), "{error}");
        let mut writer = File::options()
            .read(true)
            .write(true)
            .open(&path)
            .expect("opens");
        // This writer is slower than the wait for one.
        let writer = std::thread::spawn(move || {
            std::thread::sleep(std::time::Duration::from_millis(1_500));
            writer.write_all(b"a=b")
        });
        assert_eq!(read_text(&path).expect("its text"), "a=b");
        assert!(matches!(writer.join(), Ok(Ok(()))));
    }

    /// The shell passes such a pipe for `<(true)`.
    #[test]
    fn a_pipe_whose_writer_has_written_nothing_is_an_empty_file() {
        let (reader, _) = io::pipe().expect("a pipe");
        let path = format!("/dev/fd/{}", std::os::fd::AsRawFd::as_raw_fd(&reader));
        assert_eq!(read_text(Path::new(&path)).expect("no error"), "");
    }

    /// This file has no blocks. To read it would take a terabyte of memory.
    #[test]
    fn a_file_above_its_limit_is_not_read() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        file.as_file().set_len((1 << 40) + 1).expect("grows");
        let error = read_at_most(file.path(), 1 << 40, "a plan").expect_err("too large");
        assert!(error.to_string().ends_with("the limit for a plan"));
    }

    #[test]
    fn bytes_outside_ascii_mean_what_they_mean_to_java() {
        let readers = [read_properties, read_text, read_secret];
        let expected = ["\u{80}", "\u{fffd}", "it is not saved as UTF-8"];
        assert_eq!(readers.map(|read| outcome(read, b"\x80")), expected);
    }
}
