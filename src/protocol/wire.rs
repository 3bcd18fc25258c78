//! Reads and writes the primitives of Kafka's wire format: integers, varints and lengths, in both the classic and
//! the compact encoding ("flexible", KIP-482). [`types`](super::types) combines them.
//!
//! No length in a message is trusted. A count cannot exceed the number of remaining bytes. A vector
//! grows only with the elements that are really there. The total memory that is allocated for a
//! frame is limited by the budget of [`Reader::new`].

use std::{fmt, mem};

use bytes::Bytes;

pub type Result<T> = std::result::Result<T, Malformed>;

/// Describes bytes that are invalid, or a value that a version cannot express, and the field in which it was found. The
/// details are boxed to keep every [`Result`] small.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Malformed(Box<Details>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Details {
    what: String,
    /// The names of the fields, innermost first.
    path: Vec<&'static str>,
    unsupported_version: bool,
}

impl Malformed {
    /// `what` is printed after the path of the field.
    #[cold]
    pub fn new(what: impl Into<String>) -> Malformed {
        Malformed(Box::new(Details {
            what: what.into(),
            path: Vec::new(),
            unsupported_version: false,
        }))
    }

    /// Returns the error for a version that a message does not have.
    #[cold]
    pub fn unsupported_version(version: i16, min: i16, max: i16) -> Malformed {
        Malformed::of_version(format!("version {version} is not one of {min} to {max}"))
    }

    /// Returns the error for a field that has a value and must not be dropped, but does not exist in this version.
    #[cold]
    pub(crate) fn not_in_version(version: i16) -> Malformed {
        let what = format!("has a value, but version {version} has no such field");
        Malformed::of_version(what)
    }

    fn of_version(what: String) -> Malformed {
        let mut error = Malformed::new(what);
        error.0.unsupported_version = true;
        error
    }

    /// Returns whether another version of the message would have worked.
    pub fn is_unsupported_version(&self) -> bool {
        self.0.unsupported_version
    }

    /// Adds the name of the struct around the field.
    #[cold]
    #[must_use]
    pub fn within(mut self, name: &'static str) -> Malformed {
        self.0.path.push(name);
        self
    }
}

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Details { what, path, .. } = &*self.0;
        for (depth, name) in path.iter().rev().enumerate() {
            write!(f, "{}{name}", if depth == 0 { "" } else { "." })?;
        }
        write!(f, "{}{what}", if path.is_empty() { "" } else { ": " })
    }
}

impl std::error::Error for Malformed {}

/// The context on which the encoding of a field depends.
#[derive(Clone, Copy, Debug)]
pub struct Cx {
    pub version: i16,
    /// Whether lengths are compact, and structs have tagged fields.
    pub flexible: bool,
    /// Whether this field can be null in this version.
    pub nullable: bool,
}

/// How many bytes may be allocated for each byte of a frame, in addition to [`BUDGET_ALLOWANCE`]. The smallest
/// struct takes a few bytes in a frame, and some hundred bytes in memory.
const BUDGET_PER_BYTE: usize = 64;
const BUDGET_ALLOWANCE: usize = 1 << 20;

/// How much a vector may take before any of its elements has been read.
const FIRST_GROWTH_BYTES: usize = 1 << 12;

/// Reads values from the beginning of some bytes.
#[derive(Clone)]
pub struct Reader<'a> {
    /// The whole frame. Fields that are read as bytes share its memory.
    frame: &'a Bytes,
    /// The part of `frame` that has not been read yet.
    left: &'a [u8],
    budget: usize,
}

impl<'a> Reader<'a> {
    /// Reads `frame`, with a memory budget that is proportional to its length.
    pub fn new(frame: &'a Bytes) -> Reader<'a> {
        Reader::of_part(frame, frame)
    }

    fn of_part(frame: &'a Bytes, left: &'a [u8]) -> Reader<'a> {
        let budget = left.len().saturating_mul(BUDGET_PER_BYTE) + BUDGET_ALLOWANCE;
        Reader {
            frame,
            left,
            budget,
        }
    }

    /// Lowers the memory budget for all lists that are read from now on.
    pub fn limit_budget(&mut self, bytes: usize) {
        self.budget = self.budget.min(bytes);
    }

    /// Returns the number of bytes that have not been read.
    pub fn remaining(&self) -> usize {
        self.left.len()
    }

    /// Returns all remaining bytes, which share the memory of the frame.
    pub fn rest(&mut self) -> Bytes {
        self.frame.slice_ref(std::mem::take(&mut self.left))
    }

    /// Fails if bytes are left over. The sender and this node then disagree about the layout of the message.
    #[inline]
    pub fn finish(&self) -> Result<()> {
        match self.left.len() {
            0 => Ok(()),
            left => Err(Malformed::new(format!("{left} bytes are left over"))),
        }
    }

    /// Returns the next `count` bytes.
    #[inline]
    pub fn take(&mut self, count: usize) -> Result<&'a [u8]> {
        self.need(count)?;
        let (taken, left) = self.left.split_at(count);
        self.left = left;
        Ok(taken)
    }

    #[inline]
    pub(super) fn take_array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let Some((taken, left)) = self.left.split_first_chunk() else {
            self.need(N)?;
            unreachable!("{N} bytes are left, and are not there")
        };
        self.left = left;
        Ok(*taken)
    }

    #[inline]
    fn need(&self, count: usize) -> Result<()> {
        match self.left.len() {
            left if left < count => Err(Malformed::new(format!(
                "needs {count} bytes, {left} are left"
            ))),
            _ => Ok(()),
        }
    }

    /// Returns a reader for the next `count` bytes, with a memory budget that is proportional to their number.
    #[inline]
    pub fn part(&mut self, count: usize) -> Result<Reader<'a>> {
        let frame = self.frame;
        self.take(count).map(|part| Reader::of_part(frame, part))
    }

    /// Calls `read` with a reader for the next `count` bytes. The memory is taken from the budget of this reader.
    pub fn bounded<T>(
        &mut self,
        count: usize,
        read: impl FnOnce(&mut Reader<'a>) -> Result<T>,
    ) -> Result<T> {
        let mut part = Reader {
            budget: self.budget,
            ..self.part(count)?
        };
        let value = read(&mut part)?;
        self.budget = part.budget;
        Ok(value)
    }

    /// Makes room for one more of `count` announced elements, and for at most as many as have been read already. So
    /// a wrong count costs little memory. The room is taken from the budget of the frame.
    pub fn grow<T>(&mut self, elements: &mut Vec<T>, count: usize) -> Result<()> {
        if elements.len() < elements.capacity() {
            return Ok(());
        }
        let first = FIRST_GROWTH_BYTES / size_of::<T>().max(1);
        let announced = count.saturating_sub(elements.len());
        let more = elements.len().max(first).min(announced).max(1);
        let left = self.budget.checked_sub(more * size_of::<T>());
        self.budget =
            left.ok_or_else(|| Malformed::new("takes too much memory. Send fewer items at once"))?;
        elements.reserve_exact(more);
        Ok(())
    }

    /// Reads one byte.
    #[inline]
    pub fn i8(&mut self) -> Result<i8> {
        self.take_array().map(i8::from_be_bytes)
    }

    /// Reads two bytes. All integers are big-endian.
    pub fn i16(&mut self) -> Result<i16> {
        self.take_array().map(i16::from_be_bytes)
    }

    /// Reads four bytes.
    #[inline]
    pub fn i32(&mut self) -> Result<i32> {
        self.take_array().map(i32::from_be_bytes)
    }

    /// Reads eight bytes.
    pub fn i64(&mut self) -> Result<i64> {
        self.take_array().map(i64::from_be_bytes)
    }

    /// Reads an unsigned varint of at most 32 bits, in at most five bytes. If it has more bits, it is refused. Java
    /// drops the excess bits, but no implementation writes such varints.
    #[inline]
    pub fn uvarint(&mut self) -> Result<u32> {
        let value = self.uvarlong_of(5)?;
        u32::try_from(value).map_err(|_| Malformed::new("varint beyond 32 bits"))
    }

    /// Reads a signed (zigzag) varint of at most 32 bits.
    #[inline]
    pub(crate) fn varint(&mut self) -> Result<i32> {
        let raw = self.uvarint()?;
        Ok((raw >> 1) as i32 ^ -((raw & 1) as i32))
    }

    /// Reads a signed (zigzag) varint of at most 64 bits.
    pub(crate) fn varlong(&mut self) -> Result<i64> {
        let raw = self.uvarlong_of(10)?;
        Ok((raw >> 1) as i64 ^ -((raw & 1) as i64))
    }

    #[inline]
    fn uvarlong_of(&mut self, max_bytes: u32) -> Result<u64> {
        let mut value = 0u64;
        for place in 0..max_bytes {
            let byte = self.i8()? as u8;
            let bits = u64::from(byte & 0x7f);
            if place == 9 && bits > 1 {
                break;
            }
            value |= bits << (7 * place);
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(Malformed::new(format!(
            "varint longer than {max_bytes} bytes or its type"
        )))
    }

    /// Returns the number of elements in an array, or `None` for null.
    pub(super) fn array_length(&mut self, cx: Cx) -> Result<Option<usize>> {
        self.length(cx, Reader::i32)
    }

    /// Returns the length of a string, of bytes or of an array, or `None` for null, if null is allowed.
    pub(super) fn length(
        &mut self,
        cx: Cx,
        classic: fn(&mut Reader<'a>) -> Result<i32>,
    ) -> Result<Option<usize>> {
        let length = match cx.flexible {
            true => i64::from(self.uvarint()?) - 1,
            false => i64::from(classic(self)?),
        };
        match length {
            -1 if cx.nullable => Ok(None),
            -1 => Err(Malformed::new("must not be null")),
            negative if negative < 0 => Err(Malformed::new(format!("length {negative}"))),
            length => {
                let length = length as usize;
                self.need(length)?;
                Ok(Some(length))
            }
        }
    }
}

/// Bytes shorter than this are copied, because that costs less than sharing them.
const SHARE_BYTES: usize = 1 << 14;

/// The kind of varint that [`Writer::length_prefixed`] writes.
#[derive(Clone, Copy)]
pub(super) enum Length {
    Signed,
    Unsigned,
}

/// Encodes a message.
#[derive(Debug, Default)]
pub struct Writer {
    bytes: Vec<u8>,
    /// Shared bytes that are not copied, each with its position in `bytes`.
    shared: Vec<(usize, Bytes)>,
    shares: bool,
}

impl Writer {
    /// Creates an empty writer.
    pub fn new() -> Writer {
        Writer::default()
    }

    /// Creates an empty writer that does not copy long, shared bytes. The result must be
    /// taken with [`Writer::into_parts`].
    pub(crate) fn sharing() -> Writer {
        Writer {
            shares: true,
            ..Writer::default()
        }
    }

    /// Returns the number of bytes written. Shared bytes are not counted.
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Whether nothing has been written.
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Returns the bytes written.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the bytes written as shared bytes.
    pub fn into_bytes(self) -> Bytes {
        debug_assert!(!self.shares, "it is in parts");
        self.bytes.into()
    }

    /// Returns the bytes written, in consecutive parts.
    pub fn into_parts(self) -> Vec<Bytes> {
        let mut own = Bytes::from(self.bytes);
        let (mut parts, mut taken) = (Vec::new(), 0);
        for (at, shared) in self.shared {
            parts.push(own.split_to(at - taken));
            parts.push(shared);
            taken = at;
        }
        parts.push(own);
        parts
    }

    /// Removes what was written after the first `length` bytes.
    pub(super) fn truncate(&mut self, length: usize) {
        self.bytes.truncate(length);
    }

    /// Writes bytes as they are, without a length.
    #[inline]
    pub fn put(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// Like [`Writer::put`], but long bytes are not copied if this writer shares them.
    pub(crate) fn put_shared(&mut self, bytes: &Bytes) {
        match self.shares && bytes.len() >= SHARE_BYTES {
            true => self.shared.push((self.bytes.len(), bytes.clone())),
            false => self.put(bytes),
        }
    }

    /// Writes an unsigned varint.
    #[inline]
    pub fn uvarint(&mut self, value: u32) {
        self.uvarlong(u64::from(value));
    }

    /// Writes a signed (zigzag) varint of 32 bits.
    #[inline]
    pub(crate) fn varint(&mut self, value: i32) {
        self.uvarint(((value << 1) ^ (value >> 31)) as u32);
    }

    /// Writes a signed (zigzag) varint of 64 bits.
    #[inline]
    pub(crate) fn varlong(&mut self, value: i64) {
        self.uvarlong(((value << 1) ^ (value >> 63)) as u64);
    }

    #[inline]
    fn uvarlong(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.bytes.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.bytes.push(value as u8);
    }

    /// Calls `write`, and puts the length of its output in front of that output.
    #[inline]
    pub(super) fn length_prefixed(
        &mut self,
        kind: Length,
        write: impl FnOnce(&mut Writer) -> Result<()>,
    ) -> Result<()> {
        // Most lengths take one byte.
        let at = self.bytes.len();
        self.bytes.push(0);
        let shares = mem::take(&mut self.shares);
        let written = write(self);
        self.shares = shares;
        let length = (self.bytes.len() - at - 1) as u64;
        let varint = match kind {
            Length::Signed => length << 1,
            Length::Unsigned => length,
        };
        match varint < 0x80 {
            true => self.bytes[at] = varint as u8,
            false => self.replace_byte(at, varint),
        }
        written
    }

    /// Replaces the byte at `at` by a varint.
    fn replace_byte(&mut self, at: usize, varint: u64) {
        let end = self.bytes.len();
        self.uvarlong(varint);
        let varint_bytes = self.bytes.len() - end;
        let mut encoded = [0; 10];
        encoded[..varint_bytes].copy_from_slice(&self.bytes[end..]);
        self.bytes.copy_within(at + 1..end, at + varint_bytes);
        self.bytes[at..at + varint_bytes].copy_from_slice(&encoded[..varint_bytes]);
        self.bytes.pop();
    }

    #[inline]
    pub(super) fn length(
        &mut self,
        length: Option<usize>,
        cx: Cx,
        classic: fn(&mut Writer, i32),
    ) -> Result<()> {
        let length = match length {
            None if cx.nullable => -1,
            None => return Err(Malformed::new("must not be null")),
            Some(length) => i32::try_from(length)
                .map_err(|_| Malformed::new(format!("{length} is beyond any length")))?,
        };
        match cx.flexible {
            true => self.uvarint((length + 1) as u32),
            false => classic(self, length),
        }
        Ok(())
    }
}

impl From<Writer> for Vec<u8> {
    fn from(writer: Writer) -> Vec<u8> {
        writer.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Wire;

    const FLEXIBLE: Cx = Cx {
        version: 0,
        flexible: true,
        nullable: false,
    };

    /// The tests take no shared bytes from a frame, so it can be empty.
    static NO_FRAME: Bytes = Bytes::new();

    fn on_a_budget(left: &[u8], budget: usize) -> Reader<'_> {
        let frame = &NO_FRAME;
        Reader {
            frame,
            left,
            budget,
        }
    }

    #[test]
    fn arrays_over_the_memory_budget_are_rejected() {
        let three_strings = &[4, 1, 1, 1];
        let need = 3 * size_of::<String>();
        let read = |budget| Vec::<String>::read(&mut on_a_budget(three_strings, budget), FLEXIBLE);
        assert_eq!(read(need), Ok(vec![String::new(); 3]));
        let error = read(need - 1).expect_err("one byte short");
        assert!(error.to_string().contains("too much memory"), "{error}");
    }

    #[test]
    fn nested_readers_share_the_memory_budget_of_the_frame() {
        let need = size_of::<String>();
        let part =
            |reader: &mut Reader| reader.bounded(2, |part| Vec::<String>::read(part, FLEXIBLE));
        let mut reader = on_a_budget(&[2, 1, 2, 1], 2 * need - 1);
        part(&mut reader).expect("the first fits");
        part(&mut reader).expect_err("the second does not, for what the first took");
    }

    #[test]
    fn shared_bytes_keep_their_position_in_the_output() {
        let long = Bytes::from(vec![7; SHARE_BYTES]);
        let mut writers = [Writer::new(), Writer::sharing()];
        for writer in &mut writers {
            writer.put_shared(&long);
            writer.put(b"between");
            writer.put_shared(&long);
            writer.put_shared(&long);
            writer.put_shared(&Bytes::from_static(b"short"));
        }
        let [copied, shared] = writers;
        let parts = shared.into_parts();
        assert!(parts.iter().any(|part| part.as_ptr() == long.as_ptr()));
        assert_eq!(parts.concat(), copied.into_bytes());
    }

    #[test]
    fn varints_that_overflow_their_type_are_rejected() {
        let uvarint = |bytes| on_a_budget(bytes, 0).uvarint();
        assert_eq!(uvarint(&[0xff, 0xff, 0xff, 0xff, 0x0f]), Ok(u32::MAX));
        uvarint(&[0xff, 0xff, 0xff, 0xff, 0x1f]).expect_err("33 bits");
        uvarint(&[0x80, 0x80, 0x80, 0x80, 0x80, 0]).expect_err("six bytes");
        uvarint(&[0x80]).expect_err("cut off");
        let varlong = |value| {
            let mut writer = Writer::new();
            writer.varlong(value);
            Reader::new(&writer.into_bytes()).varlong()
        };
        for value in [0, -1, 1, i64::MAX, i64::MIN] {
            assert_eq!(varlong(value), Ok(value));
        }
    }
}
