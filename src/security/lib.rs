//! The terms of access control, without any state: the sender of a request, access control entries, and the keys of
//! SCRAM credentials and delegation tokens. Also what certificates and their stores contain. The entries of a cluster
//! and the rules that apply them are in `metadata/access`.

#![warn(unreachable_pub)]

pub mod acl;
pub mod authorizer;
pub mod certificate;
#[doc(hidden)]
pub mod java_matcher;
mod java_pattern;
pub mod keystore;
pub mod principal;
mod principal_mapping;
pub mod sasl;
pub mod scram;
pub mod secret;
pub mod sender;
pub mod subnet;
pub mod tokens;

pub use acl::{Acl, AclFilter, Operation, PatternType, Permission, ResourceType};
pub use authorizer::Authorizer;
pub use principal::Principal;
pub use principal_mapping::PrincipalMapping;
pub use secret::Secret;
pub use sender::{SecurityProtocol, Sender};
pub use subnet::Subnet;
pub use tokens::TokenOptions;
