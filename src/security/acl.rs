//! Access control entries (`StandardAcl`), and filters that select some of them (`AclBindingFilter`).

use std::fmt;

/// Declares codes of the protocol. They are not enums, because the log may contain codes of newer releases.
macro_rules! codes {
    ($($(#[$meta:meta])* $Name:ident { $($CODE:ident = $code:literal,)* })*) => { $(
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub struct $Name(pub i8);

        impl $Name {
            $( pub const $CODE: $Name = $Name($code); )*

            /// Returns Kafka's name. Codes of newer releases are UNKNOWN, like 0.
            pub fn name(self) -> &'static str {
                match self {
                    $( $Name::$CODE => stringify!($CODE), )*
                    $Name(_) => "UNKNOWN",
                }
            }

            pub fn is_known(self) -> bool {
                matches!(self, $( $Name::$CODE )|*)
            }
        }

        impl fmt::Display for $Name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.name())
            }
        }
    )* };
}

codes! {
    /// The type of a protected resource.
    ResourceType {
        ANY = 1,
        TOPIC = 2,
        GROUP = 3,
        CLUSTER = 4,
        TRANSACTIONAL_ID = 5,
        DELEGATION_TOKEN = 6,
        USER = 7,
    }

    /// How the name in an entry or in a filter selects resources.
    PatternType {
        ANY = 1,
        MATCH = 2,
        LITERAL = 3,
        PREFIXED = 4,
    }

    /// What a client does with a resource (`AclOperation`).
    Operation {
        ANY = 1,
        ALL = 2,
        READ = 3,
        WRITE = 4,
        CREATE = 5,
        DELETE = 6,
        ALTER = 7,
        DESCRIBE = 8,
        CLUSTER_ACTION = 9,
        DESCRIBE_CONFIGS = 10,
        ALTER_CONFIGS = 11,
        IDEMPOTENT_WRITE = 12,
        CREATE_TOKENS = 13,
        DESCRIBE_TOKENS = 14,
        TWO_PHASE_COMMIT = 15,
    }

    /// Whether an entry allows or denies something (`AclPermissionType`).
    Permission {
        ANY = 1,
        DENY = 2,
        ALLOW = 3,
    }
}

/// The name of the only resource of type CLUSTER.
pub const CLUSTER_NAME: &str = "kafka-cluster";

/// Stands for all resources of a type, all hosts, or all users (`User:*`).
pub const WILDCARD: &str = "*";

/// An access control entry. The fields are in the order of the index in `metadata/access/acls.rs`: first the pattern,
/// then the principal.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acl {
    pub resource_type: ResourceType,
    pub pattern_type: PatternType,
    pub resource_name: String,
    /// `type:name` of a principal.
    pub principal: String,
    pub host: String,
    pub operation: Operation,
    pub permission: Permission,
}

/// Prints an entry like Java, for the log of decisions.
impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "StandardAcl[resourceType={}, resourceName={}, patternType={}, principal={}, host={}, operation={}, \
             permissionType={}]",
            self.resource_type,
            self.resource_name,
            self.pattern_type,
            self.principal,
            self.host,
            self.operation,
            self.permission
        )
    }
}

/// Selects entries. `None` and `ANY` match everything.
#[derive(Clone, Debug)]
pub struct AclFilter {
    pub resource_type: ResourceType,
    pub pattern_type: PatternType,
    pub resource_name: Option<String>,
    pub principal: Option<String>,
    pub host: Option<String>,
    pub operation: Operation,
    pub permission: Permission,
}

impl AclFilter {
    pub fn matches(&self, acl: &Acl) -> bool {
        let is = |wanted: &Option<String>, text: &str| wanted.as_ref().is_none_or(|it| it == text);
        self.matches_pattern(acl)
            && is(&self.principal, &acl.principal)
            && is(&self.host, &acl.host)
            && [Operation::ANY, acl.operation].contains(&self.operation)
            && [Permission::ANY, acl.permission].contains(&self.permission)
    }

    /// Follows `ResourcePatternFilter.matches`: MATCH selects every pattern that applies to the named resource.
    fn matches_pattern(&self, acl: &Acl) -> bool {
        let name_fits = |name: &String| match (self.pattern_type, acl.pattern_type) {
            (PatternType::MATCH, PatternType::PREFIXED) => name.starts_with(&acl.resource_name),
            (PatternType::MATCH, _) if acl.resource_name == WILDCARD => true,
            (_, _) => *name == acl.resource_name,
        };
        [ResourceType::ANY, acl.resource_type].contains(&self.resource_type)
            && [PatternType::ANY, PatternType::MATCH, acl.pattern_type].contains(&self.pattern_type)
            && self.resource_name.as_ref().is_none_or(name_fits)
    }
}
