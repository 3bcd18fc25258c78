//! The format of the file `voter-state`.
//!
//! The file has two slots, which are written in turn, so a torn write destroys at most the older one of two states.
//! A slot has two equal copies of 4 KiB, which are written together, so the vote survives if one copy becomes
//! corrupt. The file is created with both slots filled. So if no copy is valid, the file is corrupt.
//!
//! A copy has `KVS1`, the CRC-32C and the length of a [`Slot`] in protobuf (4 bytes each, big-endian), that message,
//! and zeros. No field number is ever reused.
//!
//! With pages of 16 or 64 KiB, both slots share a page, so the kernel may also write the other slot again, with the
//! same bytes. A write that is torn between sectors leaves that slot intact. A disk that garbles a whole write in a
//! power cut could destroy both slots. The start notices that, and the voter counts as one that has lost records.

use std::{
    fs::File,
    io::{self, Read},
};

use kraftd_protocol::{NodeId, ReplicaKey, Uuid};
use prost::Message;

pub(super) const COPY_BYTES: usize = 4096;
const COPIES: usize = 2;
pub(super) const SLOT_BYTES: u64 = (COPY_BYTES * COPIES) as u64;
pub(super) const SLOTS: u64 = 2;
const MAGIC: [u8; 4] = *b"KVS1";
/// Magic, checksum, length.
const COPY_HEADER_BYTES: usize = 12;

/// The content of a slot.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Slot {
    /// The valid copy with the highest number counts.
    #[prost(uint64, tag = "1")]
    pub sequence: u64,
    #[prost(int32, tag = "2")]
    pub node_id: i32,
    /// The file of another node or directory is refused.
    #[prost(bytes = "vec", tag = "3")]
    pub directory_id: Vec<u8>,
    #[prost(int32, tag = "4")]
    pub epoch: i32,
    /// The vote in that epoch.
    #[prost(message, optional, tag = "5")]
    pub voted: Option<Replica>,
    #[prost(int32, optional, tag = "6")]
    pub leader: Option<i32>,
    /// End of the log that this voter has acknowledged to a leader, or counted as
    /// acknowledged while it was the leader.
    #[prost(int64, tag = "7")]
    pub acknowledged_end: i64,
    /// Whether the log has ever held everything that was committed (`Standing::Sound` was reached).
    #[prost(bool, tag = "8")]
    pub was_sound: bool,
    /// Why the log cannot be trusted (`Standing::Amnesiac`), or empty if it can.
    #[prost(string, tag = "9")]
    pub loss: String,
    /// Epoch of the record before `acknowledged_end`, if known.
    #[prost(int32, optional, tag = "10")]
    pub acknowledged_epoch: Option<i32>,
    /// The directory id that replaces the present one, because this replica has lost records. Empty if there is none.
    #[prost(bytes = "vec", tag = "11")]
    pub next_directory_id: Vec<u8>,
    /// The newest voters, if they are in the log.
    #[prost(message, repeated, tag = "12")]
    pub voters: Vec<Replica>,
    /// Everything before this offset is committed. A leader that lacks some of it cannot make this node delete it.
    #[prost(int64, tag = "13")]
    pub committed_end: i64,
    /// Empty if it is unknown.
    #[prost(bytes = "vec", tag = "14")]
    pub history_id: Vec<u8>,
    /// See `Origin::Alone`.
    #[prost(bool, tag = "15")]
    pub has_run_alone: bool,
    /// See `Standing::FoundedAgain`. `loss` is then set, too.
    #[prost(bool, tag = "16")]
    pub is_founded_again: bool,
    /// Up to 32 replicas that the quorum refuses for their newer logs.
    #[prost(message, repeated, tag = "17")]
    pub newer_logs: Vec<NewerLog>,
    /// The history that this voter had before it ran alone, and where its log then ended.
    #[prost(message, optional, tag = "18")]
    pub parent: Option<ParentHistory>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ParentHistory {
    #[prost(bytes = "vec", tag = "1")]
    pub id: Vec<u8>,
    #[prost(int32, tag = "2")]
    pub epoch: i32,
    #[prost(int64, tag = "3")]
    pub end: i64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct NewerLog {
    #[prost(sfixed32, tag = "1")]
    pub node_id: i32,
    #[prost(sfixed32, tag = "2")]
    pub epoch: i32,
    #[prost(sfixed64, tag = "3")]
    pub end: i64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Replica {
    #[prost(int32, tag = "1")]
    pub id: i32,
    #[prost(bytes = "vec", tag = "2")]
    pub directory_id: Vec<u8>,
}

impl Replica {
    pub(super) fn of(key: &ReplicaKey) -> Replica {
        Replica {
            id: key.id.0,
            directory_id: key.directory_id.0.to_vec(),
        }
    }

    pub(super) fn key(&self) -> ReplicaKey {
        let directory_id = self.directory_id.as_slice().try_into();
        ReplicaKey {
            id: NodeId(self.id),
            directory_id: directory_id.map_or(Uuid::ZERO, Uuid),
        }
    }
}

/// Encodes a whole slot, so that the file never changes its size.
pub(super) fn encode(slot: &Slot) -> Vec<u8> {
    let body = slot.encode_to_vec();
    let mut copy = Vec::with_capacity(COPY_BYTES);
    copy.extend_from_slice(&MAGIC);
    copy.extend_from_slice(&crc32c::crc32c(&body).to_be_bytes());
    copy.extend_from_slice(&(body.len() as u32).to_be_bytes());
    copy.extend_from_slice(&body);
    assert!(copy.len() <= COPY_BYTES, "a slot holds any state");
    copy.resize(COPY_BYTES, 0);
    copy.repeat(COPIES)
}

/// Returns the newest state that is valid, if there is one.
pub(super) fn read_newest(file: &File) -> io::Result<Option<Slot>> {
    let mut bytes = Vec::new();
    file.take(SLOTS * SLOT_BYTES).read_to_end(&mut bytes)?;
    let slots = bytes.chunks(COPY_BYTES).filter_map(parse);
    Ok(slots.max_by_key(|slot| slot.sequence))
}

fn parse(bytes: &[u8]) -> Option<Slot> {
    let (header, rest) = bytes.split_at_checked(COPY_HEADER_BYTES)?;
    let checksum = u32::from_be_bytes(header[4..8].try_into().ok()?);
    let length = u32::from_be_bytes(header[8..12].try_into().ok()?);
    let body = rest.get(..length as usize)?;
    let holds = header.starts_with(&MAGIC) && crc32c::crc32c(body) == checksum;
    holds.then(|| Slot::decode(body).ok()).flatten()
}
