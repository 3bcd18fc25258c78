//! The settings of access control: the authorizer and delegation tokens.

use kraftd_security::{Authorizer, Principal, TokenOptions};

use super::{Problem, Warning, sasl::inter_broker_login, values::Values};

pub(super) const AUTHORIZER: &str = "authorizer.class.name";
pub(crate) const QUOTA_CLASS: &str = "client.quota.callback.class";
pub(crate) const STRIMZI_QUOTAS: &str = "io.strimzi.kafka.quotas.StaticQuotaCallback";
const SUPER_USERS: &str = "super.users";
const EARLY_START: &str = "early.start.listeners";

/// Returns the settings of the authorizer, or `None` if everyone may do everything.
pub(super) fn authorizer(values: &Values) -> Result<Option<Authorizer>, Problem> {
    if values.text(AUTHORIZER).is_none() {
        return Ok(None);
    }
    let super_users = values.text(SUPER_USERS).unwrap_or_default();
    let super_users = Authorizer::parse_super_users(super_users).map_err(|message| {
        let problem = Problem::new(format!("{SUPER_USERS}: {message}"));
        values.shown(
            SUPER_USERS,
            problem.hint("write User:NAME, and separate several users with semicolons"),
        )
    })?;
    let everyone = values.text("allow.everyone.if.no.acl.found");
    Ok(Some(Authorizer {
        super_users,
        allows_without_acl: everyone.is_some_and(|text| text.eq_ignore_ascii_case("true")),
    }))
}

/// Returns the time over which quotas are measured. `quotas` is the beginning of the keys for them.
pub(crate) fn quota_seconds(values: &Values, quotas: &str) -> Result<f64, Problem> {
    let windows = values.number::<i32>(&format!("{quotas}.window.num"), 1)?;
    let size = values.number::<i32>(&format!("{quotas}.window.size.seconds"), 1)?;
    Ok(f64::from(windows) * f64::from(size))
}

/// Strimzi's class ignores the quotas in the metadata. Of its own limits, only the one for requests concerns a
/// controller.
pub(super) fn has_client_quotas(values: &Values) -> Result<bool, Problem> {
    const REQUESTS: &str = "client.quota.callback.static.request";
    let is_replaced = values.text(QUOTA_CLASS) == Some(STRIMZI_QUOTAS);
    if is_replaced && values.is_set(REQUESTS) {
        return Err(Problem::new(format!("kraftd does not support {REQUESTS}"))
            .hint("remove the key from the files of the controllers"));
    }
    Ok(!is_replaced)
}

/// Returns the settings of delegation tokens, or `None` if the cluster has none.
pub(super) fn tokens(values: &Values) -> Result<Option<TokenOptions>, Problem> {
    let Some(secret_key) = values.text("delegation.token.secret.key") else {
        return Ok(None);
    };
    Ok(Some(TokenOptions {
        secret_key: secret_key.to_owned(),
        max_lifetime_ms: values.number("delegation.token.max.lifetime.ms", 1)?,
        expiry_time_ms: values.number("delegation.token.expiry.time.ms", 1)?,
    }))
}

/// Returns warnings about settings of the authorizer that would keep the quorum from working. `node` is the principal
/// of other controllers and brokers on the first of these listeners.
pub(super) fn warnings(
    values: &Values,
    listeners: &[&str],
    node: Option<&Principal>,
) -> Result<Vec<Warning>, Problem> {
    let Some(authorizer) = authorizer(values)? else {
        return Ok(Vec::new());
    };
    let mut warnings = Vec::new();
    if let Some(node) = node
        && !authorizer.super_users.contains(node)
    {
        let whose = if *node == Principal::anonymous() {
            "every unauthenticated client"
        } else {
            "this node"
        };
        let text = format!(
            "{SUPER_USERS} does not include {node}, the principal of {whose}. The controllers will refuse brokers and each \
             other, and cannot elect a leader. Add it to {SUPER_USERS}"
        );
        warnings.push(Warning::new(SUPER_USERS, text));
    }
    let early = values.list(EARLY_START)?;
    let is_late = |listener: &&&str| !early.iter().any(|name| name.eq_ignore_ascii_case(listener));
    let late = listeners.iter().find(is_late);
    if let Some(listener) = late.filter(|_| values.is_set(EARLY_START)) {
        let text = format!(
            "{EARLY_START} does not include {listener}. This listener starts early anyway: the controllers need it to elect \
             a leader, and cannot read the ACLs before that"
        );
        warnings.push(Warning::new(EARLY_START, text));
    }
    Ok(warnings)
}

/// Returns a warning if the brokers may refuse each other's requests.
pub fn inter_broker_warning(values: &Values) -> Option<Warning> {
    let authorizer = authorizer(values)
        .ok()?
        .filter(|it| !it.allows_without_acl)?;
    let user = Principal::user(inter_broker_login(values)?.name);
    let text = format!(
        "{SUPER_USERS} does not include {user}, the inter-broker user. Unless \
         an ACL gives it CLUSTER_ACTION, no partition is replicated. Add it to {SUPER_USERS}"
    );
    (!authorizer.super_users.contains(&user)).then(|| Warning::new(SUPER_USERS, text))
}
