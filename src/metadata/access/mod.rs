//! Users and their rights: access control entries, quotas, SCRAM credentials and delegation tokens. Each has a file for
//! its state. The other files handle requests, except `rights`, which decides what the sender of a request may do.

pub mod acls;
pub mod alter_quotas;
pub mod alter_scram;
pub mod create_acls;
pub mod delegation_tokens;
pub mod delete_acls;
pub mod describe_acls;
pub(crate) mod mutation_quota;
pub mod quotas;
pub mod rights;
pub mod scram;
pub mod token_bucket;
pub mod tokens;

pub use rights::{Access, Rules};
