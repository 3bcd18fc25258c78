//! Recognises the calls of Java that start or format a node.

use std::{ffi::OsString, path::PathBuf};

use clap::Parser;
use kraftd::config::{JavaCommand, SERVER_CLASS};

use super::node::LaunchedNode;
use crate::cli::storage::format;

const STORAGE_TOOL: &str = "kafka.tools.StorageTool";

pub struct Call {
    pub node: LaunchedNode,
    pub action: Action,
}

pub enum Action {
    Start,
    /// An installed script asks whether a start would fail, before it goes to the background.
    Check,
    Format(Box<format::Arguments>),
}

#[derive(Parser)]
#[command(no_binary_name = true)]
struct Start {
    file: PathBuf,
    #[arg(long = "override")]
    overrides: Vec<String>,
    #[arg(long)]
    check: bool,
}

#[derive(Parser)]
#[command(
    no_binary_name = true,
    infer_long_args = true,
    args_override_self = true
)]
struct Format {
    #[command(flatten)]
    arguments: format::Arguments,
}

impl Call {
    /// Returns `None` for all other calls. Java also gets those with a mistake, and reports it.
    pub fn parse(words: &[OsString]) -> Option<Call> {
        let words: Vec<&str> = words.iter().map(|it| it.to_str()).collect::<Option<_>>()?;
        let (java, file, overrides, action) = match JavaCommand::parse(&words)? {
            (java, SERVER_CLASS, arguments) => {
                let Start {
                    file,
                    overrides,
                    check,
                } = Start::try_parse_from(arguments).ok()?;
                (
                    java,
                    file,
                    overrides,
                    if check { Action::Check } else { Action::Start },
                )
            }
            (java, STORAGE_TOOL, ["format", arguments @ ..]) => {
                let Format { arguments } = Format::try_parse_from(arguments).ok()?;
                let file = arguments.config.config.clone();
                (java, file, Vec::new(), Action::Format(Box::new(arguments)))
            }
            _ => return None,
        };
        let node = LaunchedNode::read(java, file, overrides)?;
        Some(Call { node, action })
    }
}

/// Whether Java would start a node, whatever its file says.
pub fn is_start(words: &[OsString]) -> bool {
    let words = Vec::from_iter(words.iter().map(|it| it.to_str().unwrap_or_default()));
    matches!(JavaCommand::parse(&words), Some((_, SERVER_CLASS, [file, ..])) if !file.starts_with('-'))
}
