//! Ids and positions, each as a type of its own, so that an epoch cannot be mistaken for an
//! offset, or a node id for the number of a partition.

use std::{cmp::Ordering, fmt, str::FromStr};

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

macro_rules! newtype {
    ($($(#[$meta:meta])* $Name:ident($int:ty) = $none:literal;)*) => { $(
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(Serialize, Deserialize)]
        pub struct $Name(pub $int);

        impl $Name {
            /// Kafka's value for "none" in fields that cannot be null.
            pub const NONE: $Name = $Name($none);

            /// Returns `None` for Kafka's negative "none" values.
            pub fn known(self) -> Option<Self> {
                (self.0 >= 0).then_some(self)
            }
        }

        impl fmt::Display for $Name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    )* };
}

newtype! {
    /// `node.id` of a broker or a controller.
    NodeId(i32) = -1;
    /// The epoch of a quorum leader or a partition leader. It rises with each election.
    Epoch(i32) = -1;
    /// A position in the metadata log. `end_*` offsets are exclusive, `last_*` inclusive.
    Offset(i64) = -1;
    /// The offset at which the registration of a broker was written. It identifies one run of the broker.
    BrokerEpoch(i64) = -1;
}

impl Offset {
    /// Returns the offset that is `count` records later.
    pub fn plus(self, count: i64) -> Offset {
        Offset(self.0 + count)
    }
}

/// An end offset and the epoch of the record before it. This identifies a snapshot, or the end of a log
/// (`org.apache.kafka.server.common.OffsetAndEpoch`). The epoch is compared first, as in a Vote.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OffsetAndEpoch {
    pub epoch: Epoch,
    pub offset: Offset,
}

impl fmt::Display for OffsetAndEpoch {
    /// Prints the first part of Kafka's names of checkpoint files: `%020d-%010d`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:020}-{:010}", self.offset.0, self.epoch.0)
    }
}

/// Identity of a replica of the metadata log (`org.apache.kafka.raft.ReplicaKey`): the node, and the
/// directory that holds its log. An unset directory (`Uuid::ZERO`) matches every directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplicaKey {
    pub id: NodeId,
    pub directory_id: Uuid,
}

impl ReplicaKey {
    /// Returns whether this key stands for the replica `other`. If this key has no directory id, as in old
    /// messages and files, it matches every directory.
    pub fn matches(self, other: ReplicaKey) -> bool {
        let directory_fits =
            self.directory_id == Uuid::ZERO || self.directory_id == other.directory_id;
        self.id == other.id && directory_fits
    }
}

/// The topic of the metadata log.
pub const METADATA_TOPIC: &str = "__cluster_metadata";

/// Kafka's 128-bit id, printed as URL-safe base64 without padding (22 characters).
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Uuid(pub [u8; 16]);

/// Gives the same order as comparing byte by byte. Comparing single numbers is faster, and
/// every look-up of a topic compares ids.
impl Ord for Uuid {
    fn cmp(&self, other: &Uuid) -> Ordering {
        u128::from_be_bytes(self.0).cmp(&u128::from_be_bytes(other.0))
    }
}

impl PartialOrd for Uuid {
    fn partial_cmp(&self, other: &Uuid) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Uuid {
    /// All bytes are zero. This stands for "no id", or `DirectoryId.MIGRATING` for a directory.
    pub const ZERO: Uuid = Uuid([0; 16]);
    /// The topic id of `__cluster_metadata`, or `DirectoryId.UNASSIGNED` for a directory.
    pub const ONE: Uuid = Uuid([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);

    /// Creates an id from random bytes. It is never reserved, and never begins with a dash when it is printed,
    /// because that would look like an option (`org.apache.kafka.common.Uuid.randomUuid`).
    pub fn random(mut fill: impl FnMut(&mut [u8; 16])) -> Uuid {
        loop {
            let mut bytes = [0; 16];
            fill(&mut bytes);
            // Version 4, variant 1 of RFC 9562, as java.util.UUID.randomUUID sets them.
            bytes[6] = (bytes[6] & 0x0f) | 0x40;
            bytes[8] = (bytes[8] & 0x3f) | 0x80;
            let id = Uuid(bytes);
            if !id.is_reserved() && !id.to_string().starts_with('-') {
                return id;
            }
        }
    }

    /// Returns whether the id is below 100. Kafka reserves these ids for special purposes.
    pub fn is_reserved(self) -> bool {
        self.0[..15].iter().all(|byte| *byte == 0) && self.0[15] < 100
    }
}

impl fmt::Display for Uuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&BASE64_URL_SAFE_NO_PAD.encode(self.0))
    }
}

impl fmt::Debug for Uuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for Uuid {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Uuid {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Uuid, D::Error> {
        String::deserialize(deserializer)?
            .parse()
            .map_err(de::Error::custom)
    }
}

impl FromStr for Uuid {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(text).ok();
        bytes
            .and_then(|bytes| bytes.try_into().ok())
            .map(Uuid)
            .ok_or_else(|| {
                format!("`{text}` is no id: expected 22 characters of URL-safe base64, 16 bytes")
            })
    }
}
