//! The Sieve scripts and the rules of accounts: ManageSieve sessions, and the operations of shell and REST API. The queue runs them.
//!
//! [`session`] and [`operations`] edit scripts. [`rules`] edits rules and the vacation reply, and [`forwarding`] one more rule;
//! of these and of [`search_rules`], `generate.rs` makes a script. [`global`] edits the scripts of the server.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod annotation;
pub mod forwarding;
mod generate;
pub mod global;
pub mod operations;
pub mod renamed_folder;
pub mod rules;
mod search_filter;
pub mod search_rules;
pub mod session;
pub mod vacation_audience;
pub mod vacation_html;

const _: () = assert!(sieve::MAX_SCRIPT_OCTETS == store::record::script::MAX_SCRIPT_OCTETS);
const _: () = assert!(sieve::RULES_NAME.eq_ignore_ascii_case(store::read::script::RULES_NAME));

/// Checks a script before it is stored. The script may be large, so this belongs on a thread that may block.
///
/// # Errors
/// Fails with the first error in the script.
pub fn check(source: &str) -> Result<(), sieve::Error> {
    if source.is_empty() {
        // An empty script is invalid. RFC 5804 §2.6
        let text = "the script is empty".to_owned();
        return Err(sieve::Error { line: 1, text });
    }
    sieve::Script::compile(source).map(drop)
}
