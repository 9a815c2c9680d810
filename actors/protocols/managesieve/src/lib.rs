//! The Sieve scripts and the rules of accounts: ManageSieve sessions, and the operations of shell and REST API. The queue runs them.
//!
//! [`session`] and [`operations`] edit scripts. [`rules`] edits rules and the vacation reply, and [`forwarding`] one more rule;
//! of these `generate.rs` makes a script. [`global`] edits the scripts of the server.

pub mod forwarding;
mod generate;
pub mod global;
pub mod operations;
pub mod rules;
pub mod session;
pub mod vacation_html;

const _: () = assert!(sieve::MAX_SCRIPT_OCTETS == store::record::script::MAX_SCRIPT_OCTETS);

/// Checks a script before it is stored. It may be large, so this belongs on a thread that may block.
///
/// # Errors
/// The first one in the script.
pub fn check(source: &str) -> Result<(), sieve::Error> {
    if source.is_empty() {
        // RFC 5804 §2.6
        let text = "the script is empty".to_owned();
        return Err(sieve::Error { line: 1, text });
    }
    sieve::Script::compile(source).map(drop)
}
