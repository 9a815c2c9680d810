//! The Sieve mail filtering language (RFC 5228) and its [`EXTENSIONS`], without I/O.
//!
//! [`Script::compile`] checks a script once. [`run`] applies scripts to a [`Delivery`] and returns a [`Plan`]: it changes nothing
//! itself, so a script that fails has no effect, and the message is kept. Work, memory, nesting and actions are bounded.
//!
//! Compiling: `lexer`, then `parser`, which checks each command against the table in `language` and its strings with `values`.
//! Running: `run` interprets, with `matching`, `regex`, `casemap`, `header` and `date` for tests and `compose` for replies. `delivery` has the interface.

mod casemap;
mod compose;
mod date;
mod delivery;
mod header;
mod language;
mod lexer;
mod matching;
mod parser;
mod references;
mod regex;
mod run;
mod values;

pub use delivery::{
    AccountAccess, Circumstances, Delivery, Outgoing, OutgoingContent, Plan, Remembered, StoredCopy,
    VirusScan,
};
pub use references::References;
pub use run::{run, run_stages};

/// The largest script, in bytes.
pub const MAX_SCRIPT_OCTETS: usize = 256 * 1024;
/// The most addresses to which one delivery is redirected.
pub const MAX_REDIRECTS: usize = 4;

/// The name under which the rules of an account run. The flags that they add are on each copy, whatever later scripts set.
pub const RULES_NAME: &str = "(rules)";

/// What scripts can `require`.
pub const EXTENSIONS: &[&str] = &[
    "body",
    "comparator-i;ascii-casemap",
    "comparator-i;ascii-numeric",
    "comparator-i;octet",
    "comparator-i;unicode-casemap",
    "copy",
    "date",
    "duplicate",
    "editheader",
    "encoded-character",
    "enotify",
    "envelope",
    "environment",
    "ereject",
    "extracttext",
    "fileinto",
    "foreverypart",
    "ihave",
    "imap4flags",
    "include",
    "index",
    "mailbox",
    "mime",
    "regex",
    "reject",
    "relational",
    "spamtest",
    "spamtestplus",
    "special-use",
    "subaddress",
    "vacation",
    "vacation-seconds",
    "variables",
    "virustest",
];

/// A Sieve script that has been parsed and checked.
#[derive(Debug)]
pub struct Script {
    commands: Vec<parser::Node>,
    has_variables: bool,
}

impl Script {
    /// Parses a script, and checks all that does not depend on a message. Included scripts are looked up when it runs.
    ///
    /// # Errors
    /// Fails with the first mistake in the script.
    pub fn compile(source: &str) -> Result<Self, Error> {
        parser::parse(source)
    }
}

/// A mistake in a script.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {text}")]
pub struct Error {
    /// The line of the mistake, counted from 1.
    pub line: u32,
    /// What is wrong, on one line.
    pub text: String,
}

impl Error {
    fn new(line: u32, text: impl AsRef<str>) -> Self {
        /// The longest error text, in bytes. It is limited because errors quote scripts and messages.
        const MAX_ERROR_OCTETS: usize = 400;
        Self {
            line,
            text: values::one_line(text.as_ref(), MAX_ERROR_OCTETS),
        }
    }
}

/// A result whose error is a message that does not have the script's line number yet.
type Checked<T = ()> = Result<T, String>;

/// A text as a quoted string, for a script that requires neither `variables` nor `encoded-character`.
#[must_use]
pub fn quote(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}
