//! CreateDelegationToken (38), RenewDelegationToken (39) and ExpireDelegationToken (40), and the removal of expired
//! tokens (`DelegationTokenControlManager`, and the checks of `ControllerApis` before it).
//!
//! A client shows the HMAC of a token instead of its id. It is computed from the id and the secret that all nodes of
//! the cluster share, and is not stored.

use bytes::Bytes;
use kraftd_protocol::{
    ErrorCode,
    messages::{create_delegation_token::*, expire_delegation_token::*, renew_delegation_token::*},
    records::{DelegationTokenRecord, MetadataRecord, RemoveDelegationTokenRecord},
};
use kraftd_security::{Operation, Principal, ResourceType, SecurityProtocol, Sender, TokenOptions};

use crate::{ApiError, Cx, Outcome, State};

/// Maximum number of tokens that one run of [`remove_expired`] removes (`MAX_RECORDS_PER_EXPIRATION`).
const MAX_REMOVED: usize = 1_000;

pub fn create_delegation_token(
    state: &State,
    cx: &mut Cx,
    request: &CreateDelegationTokenRequest,
) -> Result<Outcome<CreateDelegationTokenResponse>, ApiError> {
    let (sender, requester) = requester(cx)?;
    let owner = match request.owner_principal_name.as_deref() {
        None | Some("") => requester.clone(),
        Some(name) => Principal {
            // Java fails if only the type is null.
            principal_type: request
                .owner_principal_type
                .clone()
                .ok_or_else(server_error)?,
            name: name.to_owned(),
        },
    };
    let response = CreateDelegationTokenResponse {
        principal_type: owner.principal_type.clone(),
        principal_name: owner.name.clone(),
        ..with_requester(cx.api_version, requester)
    };
    let failed = |error_code, timestamp_ms| {
        Ok(Outcome::unchanged(CreateDelegationTokenResponse {
            error_code,
            issue_timestamp_ms: timestamp_ms,
            expiry_timestamp_ms: timestamp_ms,
            max_timestamp_ms: timestamp_ms,
            ..response.clone()
        }))
    };
    if !may_use_tokens(sender) {
        return failed(ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, -1);
    }
    let is_allowed = |owner: &Principal| {
        let name = owner.to_string();
        cx.access
            .allows(Operation::CREATE_TOKENS, ResourceType::USER, &name)
    };
    if owner != *requester && !is_allowed(&owner) {
        return failed(ErrorCode::DELEGATION_TOKEN_AUTHORIZATION_FAILED, -1);
    }
    let options = match enabled(state, cx) {
        Ok(options) => options,
        Err(error_code) => return failed(error_code, 0),
    };
    let mut renewers = request.renewers.iter();
    if !renewers.all(|renewer| renewer.principal_type == "User") {
        return failed(ErrorCode::INVALID_PRINCIPAL_TYPE, 0);
    }
    let now = cx.now.wall_clock_ms;
    let lifetime = at_most(options.max_lifetime_ms, request.max_lifetime_ms);
    let max_timestamp = now.saturating_add(lifetime);
    let expiration_timestamp = max_timestamp.min(now.saturating_add(options.expiry_time_ms));
    let token_id = cx.random_uuid().to_string();
    let hmac = options.hmac(&token_id);
    let renewers = request.renewers.iter();
    let renewers =
        renewers.map(|renewer| Principal::user(renewer.principal_name.clone()).to_string());
    let record = DelegationTokenRecord {
        owner: owner.to_string(),
        requester: requester.to_string(),
        renewers: renewers.collect(),
        issue_timestamp: now,
        max_timestamp,
        expiration_timestamp,
        token_id: token_id.clone(),
        ..Default::default()
    };
    let response = CreateDelegationTokenResponse {
        issue_timestamp_ms: now,
        expiry_timestamp_ms: expiration_timestamp,
        max_timestamp_ms: max_timestamp,
        token_id,
        hmac: hmac.into(),
        ..response
    };
    Ok(Outcome::atomic(vec![record.into()], response))
}

/// Returns a response with the requester of a token, which versions before 3 do not have.
fn with_requester(api_version: i16, requester: &Principal) -> CreateDelegationTokenResponse {
    if api_version < 3 {
        return CreateDelegationTokenResponse::default();
    }
    CreateDelegationTokenResponse {
        token_requester_principal_type: requester.principal_type.clone(),
        token_requester_principal_name: requester.name.clone(),
        ..Default::default()
    }
}

/// Returns the response to a request that failed as a whole (`CreateDelegationTokenRequest.getErrorResponse`).
pub fn creation_failed(api_version: i16, error_code: ErrorCode) -> CreateDelegationTokenResponse {
    let anonymous = Principal::anonymous();
    CreateDelegationTokenResponse {
        error_code,
        issue_timestamp_ms: -1,
        expiry_timestamp_ms: -1,
        max_timestamp_ms: -1,
        principal_type: anonymous.principal_type.clone(),
        principal_name: anonymous.name.clone(),
        ..with_requester(api_version, &anonymous)
    }
}

pub fn renew_delegation_token(
    state: &State,
    cx: &mut Cx,
    request: &RenewDelegationTokenRequest,
) -> Result<Outcome<RenewDelegationTokenResponse>, ApiError> {
    let now = cx.now.wall_clock_ms;
    let renew = |options: &TokenOptions, token: &DelegationTokenRecord, requester: &Principal| {
        if is_expired(token, now) {
            return Err(ErrorCode::DELEGATION_TOKEN_EXPIRED);
        }
        check_owner(token, requester)?;
        let period = at_most(options.expiry_time_ms, request.renew_period_ms);
        Ok(expiring_at(token, now.saturating_add(period)))
    };
    let (records, error_code, expiry_timestamp_ms) = change(state, cx, &request.hmac, renew)?;
    let response = RenewDelegationTokenResponse {
        error_code,
        expiry_timestamp_ms,
        ..Default::default()
    };
    Ok(Outcome::atomic(records, response))
}

/// A negative period removes the token at once.
pub fn expire_delegation_token(
    state: &State,
    cx: &mut Cx,
    request: &ExpireDelegationTokenRequest,
) -> Result<Outcome<ExpireDelegationTokenResponse>, ApiError> {
    let (now, period) = (cx.now.wall_clock_ms, request.expiry_time_period_ms);
    let expire = |_: &TokenOptions, token: &DelegationTokenRecord, requester: &Principal| {
        check_owner(token, requester)?;
        if period < 0 {
            return Ok((now, remove(token).into()));
        }
        if is_expired(token, now) {
            return Err(ErrorCode::DELEGATION_TOKEN_EXPIRED);
        }
        Ok(expiring_at(token, now.saturating_add(period)))
    };
    let (records, error_code, expiry_timestamp_ms) = change(state, cx, &request.hmac, expire)?;
    let response = ExpireDelegationTokenResponse {
        error_code,
        expiry_timestamp_ms,
        ..Default::default()
    };
    Ok(Outcome::atomic(records, response))
}

/// Changes the token with this HMAC, and returns the records, the error code and the expiry for the response. `decide`
/// returns the new expiry with the record that sets it, or an error code.
fn change(
    state: &State,
    cx: &Cx,
    hmac: &Bytes,
    decide: impl FnOnce(
        &TokenOptions,
        &DelegationTokenRecord,
        &Principal,
    ) -> Result<(i64, MetadataRecord), ErrorCode>,
) -> Result<(Vec<MetadataRecord>, ErrorCode, i64), ApiError> {
    let (sender, requester) = requester(cx)?;
    if !may_use_tokens(sender) {
        let refused = ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED;
        return Ok((Vec::new(), refused, -1));
    }
    let changed = enabled(state, cx)
        .and_then(|options| decide(options, find(state, options, hmac)?, requester));
    Ok(match changed {
        Ok((expiry, record)) => (vec![record], ErrorCode::NONE, expiry),
        Err(code) => (Vec::new(), code, 0),
    })
}

/// Removes expired tokens. Returns whether there may be more of them.
pub fn remove_expired(state: &State, cx: &mut Cx) -> Outcome<bool> {
    let now = cx.now.wall_clock_ms;
    let expired = state.tokens.iter().filter(|token| is_expired(token, now));
    let mut records = Vec::new();
    for token in expired.take(MAX_REMOVED) {
        tracing::info!(
            "Delegation token expired for token: {} for owner: {}",
            token.token_id,
            token.owner
        );
        records.push(remove(token).into());
    }
    let is_full = records.len() == MAX_REMOVED;
    Outcome::split(records, is_full)
}

fn server_error() -> ApiError {
    let code = ErrorCode::UNKNOWN_SERVER_ERROR;
    ApiError::new(code, code.message())
}

/// Returns the sender of a request and its principal, which an Envelope must have for these APIs.
fn requester<'a>(cx: &Cx<'a>) -> Result<(&'a Sender, &'a Principal), ApiError> {
    let sender = cx.access.sender().ok_or_else(server_error)?;
    let principal = sender.principal.as_ref().ok_or_else(server_error)?;
    Ok((sender, principal))
}

/// Tokens are only for clients that have authenticated themselves, and not with another token. A broker has checked
/// this for the requests that it forwards (`ControllerApis.allowTokenRequests`).
fn may_use_tokens(sender: &Sender) -> bool {
    let is_authenticated = match sender.security_protocol {
        _ if sender.is_forwarded => true,
        SecurityProtocol::Plaintext => false,
        SecurityProtocol::Ssl => sender.principal != Some(Principal::anonymous()),
        SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl => true,
    };
    is_authenticated && !sender.token_authenticated
}

fn enabled<'a>(state: &State, cx: &Cx<'a>) -> Result<&'a TokenOptions, ErrorCode> {
    let Some(options) = &cx.options.tokens else {
        tracing::info!(
            "Refused to change a delegation token: the file of this controller lacks delegation.token.secret.key."
        );
        return Err(ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED);
    };
    let version = state.metadata_version();
    match version.is_some_and(|version| version.is_delegation_token_supported()) {
        true => Ok(options),
        false => Err(ErrorCode::UNSUPPORTED_VERSION),
    }
}

/// Returns the token with this HMAC. Computing all of them takes a millisecond for a thousand tokens.
fn find<'a>(
    state: &'a State,
    options: &TokenOptions,
    hmac: &Bytes,
) -> Result<&'a DelegationTokenRecord, ErrorCode> {
    let mut tokens = state.tokens.iter();
    let found = tokens.find(|token| options.is_hmac(hmac, &token.token_id));
    found.ok_or(ErrorCode::DELEGATION_TOKEN_NOT_FOUND)
}

fn is_expired(token: &DelegationTokenRecord, now: i64) -> bool {
    token.max_timestamp < now || token.expiration_timestamp < now
}

fn check_owner(token: &DelegationTokenRecord, requester: &Principal) -> Result<(), ErrorCode> {
    let requester = requester.to_string();
    match token.owner == requester || token.renewers.contains(&requester) {
        true => Ok(()),
        false => Err(ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH),
    }
}

/// Returns the wanted period, or `max` if the period is longer or not positive.
fn at_most(max: i64, wanted: i64) -> i64 {
    match wanted > 0 {
        true => max.min(wanted),
        false => max,
    }
}

/// Returns the new expiry of a token, and the record that sets it.
fn expiring_at(token: &DelegationTokenRecord, at: i64) -> (i64, MetadataRecord) {
    let expiration_timestamp = at.min(token.max_timestamp);
    let token = DelegationTokenRecord {
        expiration_timestamp,
        ..token.clone()
    };
    (expiration_timestamp, token.into())
}

fn remove(token: &DelegationTokenRecord) -> RemoveDelegationTokenRecord {
    RemoveDelegationTokenRecord {
        token_id: token.token_id.clone(),
        ..Default::default()
    }
}
