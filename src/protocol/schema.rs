//! Declares messages. [`message!`] turns a table of fields into a struct, its default values, an encoder and a
//! decoder for every version, and a description that tests compare with Kafka's own schemas.
//!
//! ```ignore
//! message! {
//!     /// Asks for votes.
//!     VoteRequest: 0..=2, flexible 0 {
//!         cluster_id: Option<String> => nullable(0),
//!         voter_id: NodeId = NodeId::NONE => since(1) ignorable(),
//!         topics: Vec<TopicData>,
//!     }
//!     TopicData { topic_name: String, partitions: Vec<PartitionData> }
//! }
//! ```
//!
//! A field is declared as `name: Type`. If its default is not that of the type, `= default` follows. Options that
//! depend on the version follow after `=>`; they are the `const fn`s of [`Field`].

use bytes::Bytes;

use super::{
    types::{Type, Wire},
    wire::{Cx, Length, Malformed, Reader, Result, Writer},
};

/// How one field depends on the version of its message.
#[derive(Clone, Copy, Debug)]
pub struct Field {
    pub name: &'static str,
    /// First and last version that have the field.
    pub since: i16,
    pub until: i16,
    /// First version in which the field may be null.
    pub nullable_since: i16,
    /// The number of a tagged field, which is sent only if it differs from its default.
    pub tag: Option<u32>,
    /// Whether a value may be dropped if the version does not have the field.
    pub ignorable: bool,
    /// Whether the field keeps its classic encoding in flexible versions.
    pub classic: bool,
    /// The default as it was declared, or empty if it is that of the type.
    pub default: &'static str,
}

impl Field {
    pub const fn new(name: &'static str, default: &'static str) -> Field {
        Field {
            name,
            since: 0,
            until: i16::MAX,
            nullable_since: i16::MAX,
            tag: None,
            ignorable: false,
            classic: false,
            default,
        }
    }

    pub const fn since(self, version: i16) -> Field {
        Field {
            since: version,
            ..self
        }
    }

    pub const fn until(self, version: i16) -> Field {
        Field {
            until: version,
            ..self
        }
    }

    pub const fn nullable(self, since: i16) -> Field {
        Field {
            nullable_since: since,
            ..self
        }
    }

    pub const fn tag(self, tag: u32) -> Field {
        assert!(tag < u64::BITS, "`Tags` has no bit for this tag");
        Field {
            tag: Some(tag),
            ..self
        }
    }

    pub const fn ignorable(self) -> Field {
        Field {
            ignorable: true,
            ..self
        }
    }

    pub const fn classic(self) -> Field {
        Field {
            classic: true,
            ..self
        }
    }

    pub const fn in_version(&self, version: i16) -> bool {
        self.since <= version && version <= self.until
    }

    /// Returns the encoding context of this field. `cx` is that of the struct around it.
    pub(super) fn cx(&self, cx: Cx) -> Cx {
        Cx {
            flexible: cx.flexible && !self.classic,
            nullable: cx.version >= self.nullable_since,
            ..cx
        }
    }

    /// Reads the field if it is an untagged field of this version.
    #[inline]
    pub fn read<T: Wire>(&self, value: &mut T, reader: &mut Reader, cx: Cx) -> Result<()> {
        if self.tag.is_none() && self.in_version(cx.version) {
            *value = self.read_value(reader, cx)?;
        }
        Ok(())
    }

    /// Reads the field if it has this tag, and returns whether it does.
    #[inline]
    pub(crate) fn read_tagged<T: Wire>(
        &self,
        tag: u32,
        value: &mut T,
        reader: &mut Reader,
        cx: Cx,
    ) -> Result<bool> {
        let named = self.tag == Some(tag) && self.in_version(cx.version);
        if named {
            *value = self.read_value(reader, cx)?;
        }
        Ok(named)
    }

    fn read_value<T: Wire>(&self, reader: &mut Reader, cx: Cx) -> Result<T> {
        T::read(reader, self.cx(cx)).map_err(|error| error.within(self.name))
    }

    /// Writes an untagged field. If a tagged field must be sent, its number is added to `tagged`.
    #[inline(always)]
    pub fn write<T: Wire + PartialEq>(
        &self,
        value: &T,
        default: T,
        writer: &mut Writer,
        tagged: &mut Tags,
        cx: Cx,
    ) -> Result<()> {
        match (self.in_version(cx.version), self.tag) {
            (true, None) => self.write_value(value, writer, cx),
            (true, Some(_)) | (false, _) if *value == default => Ok(()),
            (true, Some(tag)) => {
                tagged.0 |= 1 << tag;
                Ok(())
            }
            (false, _) if self.ignorable => Ok(()),
            (false, _) => Err(Malformed::not_in_version(cx.version).within(self.name)),
        }
    }

    /// Writes the value of the field if it has this tag.
    #[inline]
    pub(crate) fn write_tagged<T: Wire>(
        &self,
        tag: u32,
        value: &T,
        writer: &mut Writer,
        cx: Cx,
    ) -> Result<()> {
        match self.tag == Some(tag) {
            true => self.write_value(value, writer, cx),
            false => Ok(()),
        }
    }

    #[inline]
    fn write_value<T: Wire>(&self, value: &T, writer: &mut Writer, cx: Cx) -> Result<()> {
        let written = value.write(writer, self.cx(cx));
        written.map_err(|error| error.within(self.name))
    }
}

/// A set of the numbers of declared tagged fields, one bit for each.
#[derive(Clone, Copy, Default)]
pub struct Tags(u64);

impl Tags {
    /// Removes and returns the lowest number, if it is below `limit`.
    fn pop_below(&mut self, limit: u32) -> Option<u32> {
        let tag = self.0.trailing_zeros();
        (self.0 != 0 && tag < limit).then(|| {
            self.0 &= self.0 - 1;
            tag
        })
    }
}

/// The description of a declared struct.
#[derive(Debug)]
pub struct Struct {
    pub name: &'static str,
    pub fields: &'static [(Field, Type)],
}

/// Unknown tagged fields from a newer peer. They are kept, so that they are not lost if the message is forwarded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnknownTaggedFields(Vec<(u32, Bytes)>);

impl UnknownTaggedFields {
    /// Returns one field, which readers that do not know its tag skip.
    pub fn of(tag: u32, bytes: Bytes) -> UnknownTaggedFields {
        UnknownTaggedFields(vec![(tag, bytes)])
    }

    /// Adds a field. Its tag must be above all others.
    pub fn push(&mut self, tag: u32, bytes: Bytes) {
        assert!(self.0.last().is_none_or(|(last, _)| *last < tag));
        self.0.push((tag, bytes));
    }

    pub fn get(&self, tag: u32) -> Option<&Bytes> {
        let mut fields = self.0.iter();
        fields.find(|(it, _)| *it == tag).map(|(_, bytes)| bytes)
    }

    /// Reads the tagged fields at the end of a flexible struct. `known` reads a field if it
    /// knows the tag, and returns whether it does.
    pub fn read(
        reader: &mut Reader,
        mut known: impl FnMut(u32, &mut Reader) -> Result<bool>,
    ) -> Result<UnknownTaggedFields> {
        let mut unknown = Vec::new();
        let mut next_tag = 0;
        let count = reader.uvarint()? as usize;
        for _ in 0..count {
            let tag = reader.uvarint()?;
            if tag < next_tag {
                return Err(Malformed::new(format!(
                    "tag {tag} comes twice or out of order"
                )));
            }
            next_tag = tag.saturating_add(1);
            let size = reader.uvarint()? as usize;
            let left = reader.bounded(size, |field| match known(tag, field)? {
                true => field.finish().map(|()| None),
                false => Ok(Some(field.rest())),
            })?;
            if let Some(bytes) = left {
                reader.grow(&mut unknown, count)?;
                unknown.push((tag, bytes));
            }
        }
        Ok(UnknownTaggedFields(unknown))
    }

    /// Writes the tagged fields at the end of a struct, sorted by number: the unknown ones, and the `known` ones, whose
    /// values `write_value` writes.
    #[inline]
    pub fn write(
        &self,
        mut known: Tags,
        writer: &mut Writer,
        cx: Cx,
        write_value: impl Fn(u32, &mut Writer) -> Result<()>,
    ) -> Result<()> {
        let count = known.0.count_ones() + self.0.len() as u32;
        if !cx.flexible {
            return match count {
                0 => Ok(()),
                _ => Err(Malformed::not_in_version(cx.version)),
            };
        }
        writer.uvarint(count);
        let mut unknown = self.0.iter();
        loop {
            let next = unknown.next();
            while let Some(tag) = known.pop_below(next.map_or(u32::MAX, |(tag, _)| *tag)) {
                writer.uvarint(tag);
                writer.length_prefixed(Length::Unsigned, |writer| write_value(tag, writer))?;
            }
            let Some((tag, bytes)) = next else {
                return Ok(());
            };
            writer.uvarint(*tag);
            writer.uvarint(bytes.len() as u32);
            writer.put(bytes);
        }
    }
}

/// A struct that has versions of its own: a request, a response or a record.
pub trait Message: Wire + Default + PartialEq {
    const NAME: &'static str;
    const MIN_VERSION: i16;
    const MAX_VERSION: i16;
    /// First flexible version (KIP-482).
    const FIRST_FLEXIBLE: i16;
    const SCHEMA: &'static Struct;

    /// Decodes the message. Bytes may be left over.
    fn decode(reader: &mut Reader, version: i16) -> Result<Self> {
        Self::read(reader, cx::<Self>(version)?).map_err(|error| error.within(Self::NAME))
    }

    fn encode(&self, writer: &mut Writer, version: i16) -> Result<()> {
        self.write(writer, cx::<Self>(version)?)
            .map_err(|error| error.within(Self::NAME))
    }
}

fn cx<M: Message>(version: i16) -> Result<Cx> {
    if version < M::MIN_VERSION || version > M::MAX_VERSION {
        let error = Malformed::unsupported_version(version, M::MIN_VERSION, M::MAX_VERSION);
        return Err(error.within(M::NAME));
    }
    Ok(Cx {
        version,
        flexible: version >= M::FIRST_FLEXIBLE,
        nullable: false,
    })
}

/// Declares messages and the structs in them. See the module documentation.
macro_rules! message {
    ($(
        $(#[$doc:meta])*
        $Name:ident $(: $min:literal ..= $max:literal $(, flexible $flexible:literal)?)? {
            $(
                $(#[$field_doc:meta])*
                $field:ident : $Type:ty
                    $(= $default:expr)?
                    $(=> $($option:ident ( $($argument:expr)? ))+)?
            ),* $(,)?
        }
    )*) => { $(
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq)]
        pub struct $Name {
            $( $(#[$field_doc])* pub $field: $Type, )*
            /// Fields from a newer peer that are not declared above.
            pub unknown_tagged_fields: $crate::schema::UnknownTaggedFields,
        }

        impl Default for $Name {
            fn default() -> Self {
                Self {
                    $( $field: $crate::schema::message!(@default $($default)?), )*
                    unknown_tagged_fields: Default::default(),
                }
            }
        }

        impl $Name {
            /// The description of this struct, field by field.
            pub const SCHEMA: $crate::schema::Struct = $crate::schema::Struct {
                name: stringify!($Name),
                fields: &[ $( (
                    $crate::schema::Field::new(
                        stringify!($field),
                        stringify!($($default)?),
                    )
                        $( $( .$option($($argument)?) )+ )?,
                    <$Type as $crate::types::Wire>::TYPE,
                ) ),* ],
            };
        }

        impl $crate::types::Wire for $Name {
            const TYPE: $crate::types::Type =
                $crate::types::Type::Struct(&$Name::SCHEMA);

            #[allow(unused_mut, unused_variables, unused_assignments)]
            fn read(
                reader: &mut $crate::wire::Reader,
                cx: $crate::wire::Cx,
            ) -> $crate::wire::Result<Self> {
                let mut message = Self::default();
                let mut fields = Self::SCHEMA.fields.iter();
                $( if let Some((field, _)) = fields.next() {
                    field.read(&mut message.$field, reader, cx)?;
                } )*
                if cx.flexible {
                    let unknown = $crate::schema::UnknownTaggedFields::read(
                        reader,
                        |tag, reader| {
                            let mut fields = Self::SCHEMA.fields.iter();
                            let mut known = false;
                            $( if let Some((field, _)) = fields.next() {
                                known |= field.read_tagged(tag, &mut message.$field, reader, cx)?;
                            } )*
                            Ok(known)
                        },
                    )?;
                    message.unknown_tagged_fields = unknown;
                }
                Ok(message)
            }

            #[allow(unused_mut, unused_variables)]
            fn write(
                &self,
                writer: &mut $crate::wire::Writer,
                cx: $crate::wire::Cx,
            ) -> $crate::wire::Result<()> {
                let mut tagged = $crate::schema::Tags::default();
                let mut fields = Self::SCHEMA.fields.iter();
                $( if let Some((field, _)) = fields.next() {
                    let default = $crate::schema::message!(@default $($default)?);
                    field.write(&self.$field, default, writer, &mut tagged, cx)?;
                } )*
                self.unknown_tagged_fields.write(tagged, writer, cx, |tag, writer| {
                    let mut fields = Self::SCHEMA.fields.iter();
                    $( if let Some((field, _)) = fields.next() {
                        field.write_tagged(tag, &self.$field, writer, cx)?;
                    } )*
                    Ok(())
                })
            }
        }

        $crate::schema::message!(@message $Name $($min $max $($flexible)?)?);
    )* };

    (@default) => { Default::default() };
    (@default $default:expr) => { $default };

    (@message $Name:ident) => {};
    (@message $Name:ident $min:literal $max:literal) => {
        $crate::schema::message!(@message $Name $min $max 0x7fff);
    };
    (@message $Name:ident $min:literal $max:literal $flexible:literal) => {
        impl $crate::schema::Message for $Name {
            const NAME: &'static str = stringify!($Name);
            const MIN_VERSION: i16 = $min;
            const MAX_VERSION: i16 = $max;
            const FIRST_FLEXIBLE: i16 = $flexible;
            const SCHEMA: &'static $crate::schema::Struct = &$Name::SCHEMA;
        }
    };
}
pub(crate) use message;

#[cfg(test)]
#[expect(unreachable_pub, reason = "the macro declares public messages")]
mod tests {
    use super::*;
    use crate::ids::NodeId;

    message! {
        /// Has one field of each kind.
        Sample: 0..=2, flexible 1 {
            name: String,
            id: NodeId = NodeId::NONE => since(1) ignorable(),
            parts: Option<Vec<Part>> => nullable(0),
            extra: i64 = 7 => since(2) tag(0),
        }
        Part { index: i32 }
    }

    #[test]
    fn a_message_survives_encoding_and_decoding_at_every_version() {
        let sample = Sample {
            name: "a".into(),
            parts: Some(vec![Part {
                index: 3,
                ..Default::default()
            }]),
            ..Default::default()
        };
        for version in 0..=2 {
            let mut writer = Writer::new();
            sample.encode(&mut writer, version).expect("encodes");
            let bytes = writer.into_bytes();
            let mut reader = Reader::new(&bytes);
            assert_eq!(
                Sample::decode(&mut reader, version).expect("decodes"),
                sample
            );
            reader.finish().expect("nothing left over");
        }
    }

    /// Decoding fails if the tags are out of order. The lengths of the long fields take several bytes.
    #[test]
    fn known_and_unknown_tagged_fields_are_written_in_order() {
        message! { Tagged: 0..=0, flexible 0 { middle: String => tag(5), first: i8 => tag(0) } }
        let unknown = [3, 70].map(|tag| (tag, Bytes::from(vec![1; 200])));
        let tagged = Tagged {
            middle: "x".repeat(20_000),
            first: 1,
            unknown_tagged_fields: UnknownTaggedFields(unknown.to_vec()),
        };
        let mut writer = Writer::new();
        tagged.encode(&mut writer, 0).expect("encodes");
        let bytes = writer.into_bytes();
        assert_eq!(Tagged::decode(&mut Reader::new(&bytes), 0), Ok(tagged));
    }

    #[test]
    fn a_field_missing_in_a_version_is_rejected_unless_ignorable() {
        let mut writer = Writer::new();
        let sample = Sample {
            id: NodeId(1),
            extra: 8,
            ..Default::default()
        };
        let error = sample
            .encode(&mut writer, 1)
            .expect_err("extra is new in version 2");
        assert!(error.is_unsupported_version());
        assert!(
            error.to_string().starts_with("Sample.extra: has a value"),
            "{error}"
        );
        Sample { extra: 7, ..sample }
            .encode(&mut Writer::new(), 0)
            .expect("id is ignorable");
    }
}
