//! AlterUserScramCredentials (51): sets and deletes SCRAM credentials (`ScramControlManager.alterCredentials`).

use std::collections::BTreeMap;

use kraftd_protocol::{
    ErrorCode,
    messages::alter_user_scram_credentials::*,
    records::{MetadataRecord, RemoveUserScramCredentialRecord, UserScramCredentialRecord},
};
use kraftd_security::scram::{MAX_ITERATIONS, MIN_ITERATIONS, Mechanism};

use crate::{ApiError, Cx, Outcome, State, broker_quirks};

/// An error code, and its message if there is a more precise one than Kafka's own.
type Failure = (ErrorCode, Option<&'static str>);

/// Each user succeeds or fails independently. If a request names a user twice, nothing changes for that user.
pub fn alter_user_scram_credentials(
    state: &State,
    _: &mut Cx,
    request: &AlterUserScramCredentialsRequest,
) -> Result<Outcome<AlterUserScramCredentialsResponse>, ApiError> {
    let deletions = request.deletions.iter();
    let deletions = deletions.map(|deletion| (&deletion.name, delete(state, deletion)));
    let upsertions = request.upsertions.iter();
    let upsertions = upsertions.map(|upsertion| (&upsertion.name, upsert(state, upsertion)));
    let mut results: BTreeMap<&String, Result<MetadataRecord, Failure>> = BTreeMap::new();
    for (user, result) in deletions.chain(upsertions) {
        match results.get(user) {
            None => drop(results.insert(user, result)),
            // The first error counts.
            Some(Err(_)) => {}
            Some(Ok(_)) => {
                let message = "A user credential cannot be altered twice in the same request";
                let twice = (ErrorCode::DUPLICATE_RESOURCE, Some(message));
                results.insert(user, Err(twice));
            }
        }
    }
    let (mut records, mut answers) = (Vec::new(), Vec::new());
    for (user, result) in results {
        let (error_code, message) = match result {
            Ok(record) => {
                records.push(record);
                (ErrorCode::NONE, None)
            }
            Err(failure) => failure,
        };
        answers.push(AlterUserScramCredentialsResult {
            user: user.clone(),
            error_code,
            error_message: message.map(str::to_owned),
            ..Default::default()
        });
    }
    let response = AlterUserScramCredentialsResponse {
        results: answers,
        ..Default::default()
    };
    let is_removal =
        |record: &MetadataRecord| matches!(record, MetadataRecord::RemoveUserScramCredential(_));
    let (removals, mut records): (Vec<_>, Vec<_>) = records.into_iter().partition(is_removal);
    records.extend(broker_quirks::apart(state, removals));
    Ok(Outcome::split(records, response))
}

fn delete(state: &State, deletion: &ScramCredentialDeletion) -> Result<MetadataRecord, Failure> {
    check(state, &deletion.name, deletion.mechanism)?;
    if !state.scram.has(deletion.mechanism, &deletion.name) {
        let message = "Attempt to delete a user credential that does not exist";
        return Err((ErrorCode::RESOURCE_NOT_FOUND, Some(message)));
    }
    let record = RemoveUserScramCredentialRecord {
        name: deletion.name.clone(),
        mechanism: deletion.mechanism,
        ..Default::default()
    };
    Ok(record.into())
}

fn upsert(state: &State, upsertion: &ScramCredentialUpsertion) -> Result<MetadataRecord, Failure> {
    let mechanism = check(state, &upsertion.name, upsertion.mechanism)?;
    let unacceptable = |message| Err((ErrorCode::UNACCEPTABLE_CREDENTIAL, Some(message)));
    match upsertion.iterations {
        ..MIN_ITERATIONS => return unacceptable("Too few iterations"),
        MIN_ITERATIONS..=MAX_ITERATIONS => {}
        _ => return unacceptable("Too many iterations"),
    }
    if upsertion.salted_password.is_empty() {
        // Java's HMAC refuses an empty key.
        return Err((ErrorCode::UNKNOWN_SERVER_ERROR, None));
    }
    let (stored_key, server_key) = mechanism.keys(&upsertion.salted_password);
    let record = UserScramCredentialRecord {
        name: upsertion.name.clone(),
        mechanism: upsertion.mechanism,
        salt: upsertion.salt.clone(),
        stored_key,
        server_key,
        iterations: upsertion.iterations,
        ..Default::default()
    };
    Ok(record.into())
}

fn check(state: &State, name: &str, mechanism: i8) -> Result<Mechanism, Failure> {
    let version = state.metadata_version();
    if !version.is_some_and(|version| version.is_scram_supported()) {
        let message = "The current metadata.version does not support SCRAM";
        return Err((ErrorCode::UNSUPPORTED_VERSION, Some(message)));
    }
    if name.is_empty() {
        let message = "Username must not be empty";
        return Err((ErrorCode::UNACCEPTABLE_CREDENTIAL, Some(message)));
    }
    let unknown = (
        ErrorCode::UNSUPPORTED_SASL_MECHANISM,
        Some("Unknown SCRAM mechanism"),
    );
    Mechanism::of_id(mechanism).ok_or(unknown)
}
