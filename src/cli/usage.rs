//! Explains errors in the command line. After clap's message comes that of Kafka's storage tool (argparse4j),
//! which scripts look for.

use clap::{
    Command,
    error::{ContextKind, ContextValue, Error, ErrorKind},
};

/// Whether `-t` of `kafka-storage format` lacks a cluster id and is followed by the next option. This happens
/// if the id comes from a variable that is not set.
pub fn lacks_cluster_id(words: &[String]) -> bool {
    let is_format = words
        .get(1..3)
        .is_some_and(|words| words == ["storage", "format"]);
    let mut after = words
        .iter()
        .skip_while(|word| !["-t", "--cluster-id"].contains(&word.as_str()));
    let is_there = after.next().is_some();
    let next = after.next();
    is_format
        && is_there
        && next.is_none_or(|next| super::storage::format::cluster_id(next).is_err())
}

pub const NO_CLUSTER_ID: &str = "hint: no cluster id follows -t: is the variable set? `kraftd storage random-uuid` \
                                 generates an id. Run it once for the whole cluster\n\
                                 kafka-storage: error: argument --cluster-id/-t: expected one argument";

/// Returns a hint if a command of `kafka-storage` was typed without `storage`.
pub fn storage_hint(error: &Error, all: &Command) -> Option<String> {
    let wrong = match error.kind() {
        ErrorKind::InvalidSubcommand => text(error, ContextKind::InvalidSubcommand)?,
        _ => return None,
    };
    let is_there = all.find_subcommand("storage")?.find_subcommand(&wrong);
    is_there.map(|_| format!("hint: type `kraftd storage {wrong}`"))
}

/// Returns Kafka's message for an error in the arguments of `kafka-storage`.
pub fn storage_sentence(error: &Error, storage: &Command) -> Option<String> {
    let said = match error.kind() {
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand | ErrorKind::MissingSubcommand => {
            "too few arguments".to_owned()
        }
        ErrorKind::InvalidSubcommand => {
            let known = storage.get_subcommands().map(Command::get_name);
            let known: Vec<String> = known.map(|name| format!("'{name}'")).collect();
            let wrong = text(error, ContextKind::InvalidSubcommand)?;
            format!(
                "invalid choice: '{wrong}' (choose from {})",
                known.join(", ")
            )
        }
        ErrorKind::MissingRequiredArgument => {
            let missing = text(error, ContextKind::InvalidArg)?;
            format!("argument {} is required", both_names(storage, &missing)?)
        }
        ErrorKind::InvalidValue | ErrorKind::ValueValidation => {
            let argument = text(error, ContextKind::InvalidArg)?;
            format!(
                "argument {}: expected one argument",
                both_names(storage, &argument)?
            )
        }
        ErrorKind::UnknownArgument => {
            format!(
                "unrecognized arguments: '{}'",
                text(error, ContextKind::InvalidArg)?
            )
        }
        ErrorKind::ArgumentConflict => {
            let argument = both_names(storage, &text(error, ContextKind::PriorArg)?)?;
            let other = both_names(storage, &text(error, ContextKind::InvalidArg)?)?;
            format!("argument {argument}: not allowed with argument {other}")
        }
        _ => return None,
    };
    Some(format!("kafka-storage: error: {said}"))
}

/// Hides the passwords in a message of clap. A SCRAM credential without quotes is split into several arguments,
/// any of which clap may repeat.
pub fn without_passwords(text: &str) -> String {
    const KEY: &str = "password=";
    let mut parts = text.split(KEY);
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| {
        let end = part.find(['\'', '\n']).unwrap_or(part.len());
        format!("{text}{KEY}[hidden]{}", &part[end..])
    })
}

/// Returns the last value of this kind that the error names.
fn text(error: &Error, kind: ContextKind) -> Option<String> {
    let text = match error.get(kind)? {
        ContextValue::String(text) => Some(text),
        ContextValue::Strings(texts) => texts.last(),
        _ => None,
    };
    text.map(|text| without_passwords(text))
}

/// Returns both names of an option, for example `--cluster-id/-t` for `--cluster-id <CLUSTER_ID>`.
fn both_names(storage: &Command, shown: &str) -> Option<String> {
    let name = shown.split_whitespace().next()?;
    let mut arguments = storage.get_subcommands().flat_map(Command::get_arguments);
    let named = arguments.find(|argument| {
        let long = argument.get_long().map(|long| format!("--{long}"));
        let short = argument.get_short().map(|short| format!("-{short}"));
        long.as_deref() == Some(name) || short.as_deref() == Some(name)
    })?;
    Some(format!("--{}/-{}", named.get_long()?, named.get_short()?))
}
