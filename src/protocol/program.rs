//! The program that runs a controller. kraftd names its version in a tagged field of its response to DescribeQuorum, if
//! the request comes from `kraftd status`. Java names none, but its release follows from the features that it supports.

use std::fmt;

use serde::Serialize;

use super::{
    features::{METADATA_VERSION, MetadataVersion},
    messages::{api_versions::ApiVersionsResponse, describe_quorum::DescribeQuorumResponse},
    own_tags,
};

/// The release of Kafka that kraftd corresponds to. Tests and scripts take it from here. If a comment names one of
/// Kafka's classes without a release, it means this one.
pub const KAFKA_RELEASE: &str = "4.4.0";

const MAX_VERSION_BYTES: usize = 32;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "name", content = "version", rename_all = "lowercase")]
pub enum Program {
    /// The version is unknown if the node has refused the request.
    Kraftd(Option<String>),
    /// The version is a release such as `4.3`, or `4.5+` for all that kraftd does not know.
    Java(Option<String>),
}

impl Program {
    /// Adds the version of this program to a response.
    pub fn write(response: &mut DescribeQuorumResponse) {
        let version = env!("CARGO_PKG_VERSION");
        response
            .unknown_tagged_fields
            .push(own_tags::PROGRAM, version.into());
    }

    /// Returns kraftd, if the response names its version.
    pub fn read(response: &DescribeQuorumResponse) -> Option<Program> {
        let bytes = response.unknown_tagged_fields.get(own_tags::PROGRAM)?;
        let is_sane = bytes.len() <= MAX_VERSION_BYTES && bytes.iter().all(u8::is_ascii_graphic);
        let version = is_sane.then(|| String::from_utf8_lossy(bytes).into_owned());
        Some(Program::Kraftd(version))
    }

    /// Returns the Java controller that gives this response.
    pub fn java(versions: &ApiVersionsResponse) -> Program {
        let mut features = versions.supported_features.iter();
        let newest = features.find(|it| it.name == METADATA_VERSION);
        Program::Java(newest.and_then(|it| release(MetadataVersion(it.max_version))))
    }
}

/// Returns the release of Kafka whose newest metadata.version this is.
fn release(newest: MetadataVersion) -> Option<String> {
    let known = newest.min(MetadataVersion::LATEST_PRODUCTION);
    let (release, _) = known.name()?.split_once('-')?;
    if known == newest {
        return Some(release.to_owned());
    }
    let (major, minor) = release.split_once('.')?;
    Some(format!("{major}.{}+", minor.parse::<u32>().ok()? + 1))
}

impl fmt::Display for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, version) = match self {
            Program::Kraftd(version) => ("kraftd", version),
            Program::Java(version) => ("java", version),
        };
        f.write_str(name)?;
        version.iter().try_for_each(|it| write!(f, " {it}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_metadata_version_names_the_release() {
        let releases = [21, 33, 34, 99].map(|level| release(MetadataVersion(level)));
        let expected = ["3.9", "4.4", "4.5+", "4.5+"].map(|it| Some(it.to_owned()));
        assert_eq!(releases, expected);
    }
}
