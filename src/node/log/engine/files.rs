//! The file system that raft-engine uses. It differs from the engine's own file system in three ways.
//!
//! Errors keep the operating system's message. The engine's own file system keeps only the kind of an
//! error, and reports a failed write to a broken disk as "pwrite". As a side effect, the engine does
//! not recognize a full disk, and does not try to continue in another file. That would not help,
//! since there is only one disk, and the node stops.
//!
//! A log can also be opened read-only ([`Files::ReadOnly`]). When the engine opens a log, it repairs it by
//! truncating the last file at the first damage. In read-only mode such changes are discarded, so a log can be
//! examined before it is repaired, or while its node is running.
//!
//! Zeros are written ahead of small writes. The engine reserves space in advance, but the first write to each reserved
//! block changes the file's metadata, so its sync has to wait for the journal of the file system. With the zeros, only
//! one in many syncs does.

use std::{
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom, Write},
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use raft_engine::env::{FileSystem, Handle, Permission, WriteExt};
use rustix::{fs::FallocateFlags, io::Errno};

use crate::log::durable::OWNER_ONLY;

/// Opened in place of the first file if an empty log is opened read-only.
const NO_FILE: &str = "/dev/null";

/// Whether the engine may change its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Files {
    ReadWrite,
    /// Writes, truncations and syncs succeed and change nothing.
    ReadOnly,
}

/// An open file of the engine.
pub(crate) struct EngineFile {
    file: File,
    access: Files,
    ahead: Mutex<ReadAhead>,
}

/// The part of a file that was read last. An idle cluster writes millions of small batches, and a start reads one after
/// the other. Without this, each would cost a system call.
#[derive(Default)]
struct ReadAhead {
    at: u64,
    bytes: Vec<u8>,
}

/// The size of this part. Reads that are not smaller pass it by.
const READ_AHEAD_BYTES: usize = 16 << 10;

/// A position in an [`EngineFile`], at which the next byte is read or written.
pub(crate) struct Cursor {
    file: Arc<EngineFile>,
    at: u64,
    /// The end of the space that this cursor has reserved.
    reserved_end: u64,
    /// The end of the zeros that it wrote last.
    zeroed_end: u64,
}

/// The zeros that are written ahead of writes below 64 KiB.
static ZEROS: [u8; 64 << 10] = [0; _];

impl Cursor {
    fn new(file: Arc<EngineFile>) -> Cursor {
        Cursor {
            file,
            at: 0,
            reserved_end: 0,
            zeroed_end: 0,
        }
    }

    /// Fills the next part of the reserved space with zeros, if the last write has reached it. The engine only appends,
    /// so there is no data after the position.
    fn write_zeros_ahead(&mut self) -> io::Result<()> {
        if self.at > self.zeroed_end {
            let left = self.reserved_end.saturating_sub(self.at);
            let zeros = &ZEROS[..ZEROS.len().min(left as usize)];
            self.file.file.write_all_at(zeros, self.at)?;
            self.zeroed_end = self.at + zeros.len() as u64;
        }
        Ok(())
    }
}

impl FileSystem for Files {
    type Handle = EngineFile;
    type Reader = Cursor;
    type Writer = Cursor;

    fn create<P: AsRef<Path>>(&self, path: P) -> io::Result<EngineFile> {
        let file = match self {
            Files::ReadWrite => File::options()
                .read(true)
                .write(true)
                .create(true)
                .truncate(false)
                .mode(OWNER_ONLY)
                .open(path),
            Files::ReadOnly => File::open(NO_FILE),
        };
        Ok(self.opened(file?))
    }

    fn open<P: AsRef<Path>>(&self, path: P, permission: Permission) -> io::Result<EngineFile> {
        let writes = *self == Files::ReadWrite && permission == Permission::ReadWrite;
        let file = File::options().read(true).write(writes).open(path);
        Ok(self.opened(file?))
    }

    fn delete<P: AsRef<Path>>(&self, path: P) -> io::Result<()> {
        match self {
            Files::ReadWrite => fs::remove_file(path),
            Files::ReadOnly => Ok(()),
        }
    }

    fn rename<P: AsRef<Path>>(&self, from: P, to: P) -> io::Result<()> {
        match self {
            Files::ReadWrite => fs::rename(from, to),
            Files::ReadOnly => Ok(()),
        }
    }

    fn new_reader(&self, file: Arc<EngineFile>) -> io::Result<Cursor> {
        Ok(Cursor::new(file))
    }

    fn new_writer(&self, file: Arc<EngineFile>) -> io::Result<Cursor> {
        Ok(Cursor::new(file))
    }
}

impl Files {
    fn opened(self, file: File) -> EngineFile {
        EngineFile {
            file,
            access: self,
            ahead: Mutex::default(),
        }
    }
}

impl EngineFile {
    fn read_at(&self, bytes: &mut [u8], at: u64) -> io::Result<usize> {
        if bytes.len() >= READ_AHEAD_BYTES {
            return self.file.read_at(bytes, at);
        }
        let mut ahead = self.ahead();
        if !ahead.holds(at, bytes.len()) {
            ahead.bytes.resize(READ_AHEAD_BYTES, 0);
            let count = self.file.read_at(&mut ahead.bytes, at);
            ahead.bytes.truncate(*count.as_ref().unwrap_or(&0));
            ahead.at = at;
            count?;
        }
        let from = (at - ahead.at) as usize;
        let count = bytes.len().min(ahead.bytes.len() - from);
        bytes[..count].copy_from_slice(&ahead.bytes[from..from + count]);
        Ok(count)
    }

    /// Must be called before the file changes.
    fn forget_read_ahead(&self) {
        *self.ahead() = ReadAhead::default();
    }

    fn ahead(&self) -> MutexGuard<'_, ReadAhead> {
        self.ahead.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ReadAhead {
    fn holds(&self, at: u64, length: usize) -> bool {
        self.at <= at && at + length as u64 <= self.at + self.bytes.len() as u64
    }
}

impl Handle for EngineFile {
    fn truncate(&self, length: usize) -> io::Result<()> {
        self.forget_read_ahead();
        match self.access {
            Files::ReadWrite => self.file.set_len(length as u64),
            Files::ReadOnly => Ok(()),
        }
    }

    fn file_size(&self) -> io::Result<usize> {
        Ok(self.file.metadata()?.len() as usize)
    }

    /// The engine panics if this returns an error.
    fn sync(&self) -> io::Result<()> {
        match self.access {
            Files::ReadWrite => self.file.sync_data(),
            Files::ReadOnly => Ok(()),
        }
    }
}

impl Read for Cursor {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read_at(bytes, self.at)?;
        self.at += count as u64;
        Ok(count)
    }
}

impl Write for Cursor {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.forget_read_ahead();
        let count = match self.file.access {
            Files::ReadWrite => self.file.file.write_at(bytes, self.at)?,
            Files::ReadOnly => bytes.len(),
        };
        self.at += count as u64;
        if bytes.len() < ZEROS.len() {
            self.write_zeros_ahead()?;
        }
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Seek for Cursor {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let at = match to {
            SeekFrom::Start(at) => Some(at),
            SeekFrom::Current(by) => self.at.checked_add_signed(by),
            SeekFrom::End(by) => (self.file.file_size()? as u64).checked_add_signed(by),
        };
        self.at = at.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.at)
    }
}

impl WriteExt for Cursor {
    fn truncate(&mut self, length: usize) -> io::Result<()> {
        self.file.truncate(length)?;
        self.at = length as u64;
        (self.reserved_end, self.zeroed_end) = (self.at, self.at);
        Ok(())
    }

    fn allocate(&mut self, from: usize, length: usize) -> io::Result<()> {
        if self.file.access == Files::ReadOnly {
            return Ok(());
        }
        let (from, length) = (from as u64, length as u64);
        match rustix::fs::fallocate(&self.file.file, FallocateFlags::empty(), from, length) {
            // The file system cannot reserve space. It will allocate it when data is written.
            Err(Errno::OPNOTSUPP) => Ok(()),
            allocated => {
                allocated?;
                self.reserved_end = from + length;
                Ok(())
            }
        }
    }
}
