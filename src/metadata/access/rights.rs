//! What the sender of a request may do. The rules are those of Kafka's `StandardAuthorizer`: super users may do
//! everything. For all others, an entry that denies counts more than any that allows, and what no entry allows is
//! denied. Without an authorizer, everything is allowed.

use std::{fmt, sync::Arc};

use kraftd_protocol::api::ApiKey;
use kraftd_security::{
    Acl, Authorizer, Operation, Permission, Principal, ResourceType, Sender, Subnet,
    acl::{CLUSTER_NAME, WILDCARD},
};

use super::acls::Acls;

/// The authorizer, and the entries that it applies. A clone takes constant time, so other threads can have one.
#[derive(Clone, Debug, Default)]
pub struct Rules {
    authorizer: Option<Arc<Authorizer>>,
    acls: Acls,
    /// Whether this node has read the entries. Until then, only super users may do anything.
    is_loaded: bool,
}

impl Rules {
    /// Returns the rules at a start.
    pub fn new(authorizer: Option<Arc<Authorizer>>) -> Rules {
        Rules {
            authorizer,
            ..Rules::default()
        }
    }

    /// Sets the committed entries.
    pub fn load(&mut self, acls: &Acls) {
        self.acls = acls.clone();
        self.is_loaded = true;
    }

    pub fn is_loaded(&self) -> bool {
        self.is_loaded
    }

    pub fn has_authorizer(&self) -> bool {
        self.authorizer.is_some()
    }

    /// Returns what the sender of a request of this API may do.
    pub fn access<'a>(&'a self, api_key: ApiKey, sender: &'a Sender) -> Access<'a> {
        Access::Client {
            rules: self,
            api_key,
            sender,
        }
    }
}

/// What the sender of a request may do.
#[derive(Clone, Copy, Debug)]
pub enum Access<'a> {
    /// This controller acts by itself, and may do everything.
    Internal,
    Client {
        rules: &'a Rules,
        api_key: ApiKey,
        sender: &'a Sender,
    },
}

impl<'a> Access<'a> {
    /// Returns the sender of the request, if there is a request.
    pub fn sender(self) -> Option<&'a Sender> {
        match self {
            Access::Internal => None,
            Access::Client { sender, .. } => Some(sender),
        }
    }

    /// Returns whether a broker has forwarded the request, and has therefore checked its form.
    pub fn is_forwarded(self) -> bool {
        self.sender().is_some_and(|sender| sender.is_forwarded)
    }

    /// Returns whether the operation is allowed, and logs the decision (`kafka.authorizer.logger`).
    pub fn allows(self, operation: Operation, resource_type: ResourceType, name: &str) -> bool {
        self.decide(operation, resource_type, name, true)
    }

    /// Like [`Access::allows`], but does not log a refusal, because another right is sufficient, too.
    pub fn allows_quietly(
        self,
        operation: Operation,
        resource_type: ResourceType,
        name: &str,
    ) -> bool {
        self.decide(operation, resource_type, name, false)
    }

    pub fn allows_on_cluster(self, operation: Operation) -> bool {
        self.allows(operation, ResourceType::CLUSTER, CLUSTER_NAME)
    }

    /// Like [`Access::allows_quietly`], for the cluster.
    pub(crate) fn allows_on_cluster_quietly(self, operation: Operation) -> bool {
        self.allows_quietly(operation, ResourceType::CLUSTER, CLUSTER_NAME)
    }

    /// Returns whether this node can decide what the sender may do.
    pub fn is_decidable(self) -> bool {
        let Access::Client { rules, sender, .. } = self else {
            return true;
        };
        let is_super_user = |authorizer: &Arc<Authorizer>| {
            let principal = sender.principal.as_ref();
            principal.is_some_and(|principal| authorizer.super_users.contains(principal))
        };
        rules.is_loaded || rules.authorizer.as_ref().is_none_or(is_super_user)
    }

    fn decide(
        self,
        operation: Operation,
        resource_type: ResourceType,
        name: &str,
        logs_refusal: bool,
    ) -> bool {
        let Access::Client {
            rules,
            api_key,
            sender,
        } = self
        else {
            return true;
        };
        let Some(authorizer) = &rules.authorizer else {
            return true;
        };
        let Some(principal) = &sender.principal else {
            return false;
        };
        let action = (operation, resource_type, name);
        let reason = reason(&rules.acls, authorizer, principal, sender, action);
        let is_allowed = reason.allows();
        let text = || {
            format!(
                "Principal = {principal} is {} operation = {operation} from host = {} on resource = \
                 {}:LITERAL:{name} for request = {} with resourceRefCount = 1 based on rule {reason}",
                if is_allowed { "Allowed" } else { "Denied" },
                sender.host_address(),
                pascal_case(resource_type.name()),
                api_key.name(),
            )
        };
        match is_allowed {
            true => tracing::debug!("{}", text()),
            false if logs_refusal => tracing::info!("{}", text()),
            false => tracing::trace!("{}", text()),
        }
        is_allowed
    }
}

/// The rule that decides about an action. Printed like Java's.
enum Reason {
    SuperUser,
    Entry(Arc<Acl>),
    /// No entry allows or denies it.
    Default {
        allows: bool,
    },
}

impl Reason {
    fn allows(&self) -> bool {
        match self {
            Reason::SuperUser => true,
            Reason::Entry(acl) => acl.permission == Permission::ALLOW,
            Reason::Default { allows } => *allows,
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reason::SuperUser => f.write_str("SuperUser"),
            Reason::Entry(acl) => write!(f, "MatchingAcl(acl={acl})"),
            Reason::Default { allows: true } => f.write_str("DefaultAllow"),
            Reason::Default { allows: false } => f.write_str("DefaultDeny"),
        }
    }
}

fn reason(
    acls: &Acls,
    authorizer: &Authorizer,
    principal: &Principal,
    sender: &Sender,
    (operation, resource_type, name): (Operation, ResourceType, &str),
) -> Reason {
    if authorizer.super_users.contains(principal) {
        return Reason::SuperUser;
    }
    let patterns = acls.patterns_for(resource_type, name);
    if patterns.is_empty() {
        let allows = authorizer.allows_without_acl;
        return Reason::Default { allows };
    }
    let names = [principal.to_string(), Principal::user(WILDCARD).to_string()];
    let host = sender.host_address();
    let is_from_host = |acl: &Acl| {
        [WILDCARD, &host].contains(&acl.host.as_str())
            || acl.host.contains('/')
                && Subnet::parse(&acl.host).is_ok_and(|subnet| subnet.contains(sender.host))
    };
    let applies = |acl: &&Arc<Acl>| is_from_host(acl) && covers(acl, operation);
    let mut allowed = None;
    for pattern in &patterns {
        for name in &names {
            for acl in acls.of_principal(pattern, name).filter(applies) {
                match acl.permission {
                    Permission::ALLOW => allowed = Some(acl),
                    _ => return Reason::Entry(acl.clone()),
                }
            }
        }
    }
    match allowed {
        Some(acl) => Reason::Entry(acl.clone()),
        None => Reason::Default { allows: false },
    }
}

/// Returns whether an entry is about an operation. The right to read or change a resource implies the right to describe
/// it. An entry that denies the former does not deny the latter.
fn covers(acl: &Acl, operation: Operation) -> bool {
    const IMPLY_DESCRIBE: [Operation; 4] = [
        Operation::READ,
        Operation::WRITE,
        Operation::DELETE,
        Operation::ALTER,
    ];
    let is_implied = match operation {
        Operation::DESCRIBE => IMPLY_DESCRIBE.contains(&acl.operation),
        Operation::DESCRIBE_CONFIGS => acl.operation == Operation::ALTER_CONFIGS,
        _ => false,
    };
    acl.operation == Operation::ALL
        || acl.operation == operation
        || is_implied && acl.permission == Permission::ALLOW
}

/// Returns `TransactionalId` for `TRANSACTIONAL_ID` (`SecurityUtils.toPascalCase`).
fn pascal_case(name: &str) -> String {
    let words = name.split('_');
    words
        .map(|word| word[..1].to_owned() + &word[1..].to_lowercase())
        .collect()
}
