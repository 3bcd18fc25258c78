//! The error type of all commands. No program looks into such an error: `main` prints it, and exits.

use std::{error::Error, fmt, process::ExitCode};

pub type Outcome<T = ()> = Result<T, Failure>;

/// Why a command ends early.
#[derive(Debug, PartialEq)]
pub struct Failure {
    /// The cause and the remedy. `None` if the output of the command has said all.
    pub message: Option<String>,
    pub code: ExitCode,
}

impl Failure {
    /// The command has printed a result that counts as a failure, such as a quorum without a leader.
    pub const REPORTED: Failure = Failure::exit(ExitCode::FAILURE);

    pub const fn exit(code: ExitCode) -> Failure {
        Failure {
            message: None,
            code,
        }
    }

    pub fn with_code(self, code: u8) -> Failure {
        Failure {
            code: code.into(),
            ..self
        }
    }
}

/// Ends a command with the exit code of another process, or of a verdict.
pub fn exit_with(code: impl Into<ExitCode>) -> Outcome {
    match code.into() {
        code if code == ExitCode::SUCCESS => Ok(()),
        code => Err(Failure::exit(code)),
    }
}

/// Kafka's tools exit with 1 after any error.
impl<E: Into<Box<dyn Error>>> From<E> for Failure {
    fn from(error: E) -> Failure {
        Failure {
            message: Some(error.into().to_string()),
            code: ExitCode::FAILURE,
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.message.as_deref().unwrap_or_default())
    }
}

/// Returns an `Err` with a [`Failure`]. It takes the arguments of `format!`.
#[macro_export]
macro_rules! fail {
    ($($text:tt)*) => {
        Err($crate::failure::Failure::from(format!($($text)*)))
    };
}

pub use fail;
