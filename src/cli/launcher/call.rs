//! Recognises the calls of Java that start or format a node with the controller role.

use std::{ffi::OsString, path::PathBuf};

use clap::Parser;
use kraftd::config::{JavaCommand, SERVER_CLASS};

use super::node::Node;
use crate::cli::storage::format;

const STORAGE_TOOL: &str = "kafka.tools.StorageTool";

pub struct Call {
    pub node: Node,
    /// `None` for a start.
    pub format: Option<format::Arguments>,
}

#[derive(Parser)]
#[command(no_binary_name = true)]
struct Start {
    file: PathBuf,
    #[arg(long = "override")]
    overrides: Vec<String>,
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
        let (node, format) = match JavaCommand::parse(&words)? {
            (java, SERVER_CLASS, arguments) => {
                let Start { file, overrides } = Start::try_parse_from(arguments).ok()?;
                (Node::read(java, file, overrides)?, None)
            }
            (java, STORAGE_TOOL, ["format", arguments @ ..]) => {
                let Format { arguments } = Format::try_parse_from(arguments).ok()?;
                (
                    Node::read(java, arguments.config.config.clone(), Vec::new())?,
                    Some(arguments),
                )
            }
            _ => return None,
        };
        Some(Call { node, format })
    }
}
