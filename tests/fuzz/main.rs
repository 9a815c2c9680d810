//! Random changes of typical and hostile input, against every parser that reads what clients and servers send.
//!
//! Each test is a target, with files in `tests/corpora`. `cargo test` takes every file as it is and 256 random changes, always
//! the same. `run.py` runs the same tests with libFuzzer: see docs/development/testing.md.
//!
//! cargo-fuzz is not used: it needs nightly Rust, and targets that no ordinary build compiles would rot.

#[cfg(test)]
mod activesync_items;
#[cfg(test)]
mod addresses;
#[cfg(test)]
mod authentication;
#[cfg(test)]
mod authors;
#[cfg(test)]
mod bdat;
#[cfg(test)]
mod calendars;
#[cfg(test)]
mod cluster_port;
#[cfg(test)]
mod commands;
#[cfg(test)]
mod contact_sheets;
#[cfg(test)]
mod content;
#[cfg(test)]
mod corpus;
#[cfg(test)]
mod data;
#[cfg(test)]
mod dav;
#[cfg(test)]
mod dns;
#[cfg(test)]
mod headers;
#[cfg(test)]
mod html;
#[cfg(test)]
mod http;
#[cfg(test)]
mod imap;
#[cfg(test)]
mod imap_session;
#[cfg(test)]
mod imported_files;
#[cfg(test)]
mod invitations;
#[cfg(test)]
mod jmap_email;
#[cfg(test)]
mod jmap_requests;
#[cfg(test)]
mod jscalendar;
#[cfg(test)]
#[cfg(feature = "libfuzzer")]
mod libfuzzer;
#[cfg(test)]
mod lists;
#[cfg(test)]
mod managesieve;
#[cfg(test)]
#[path = "../../crates/managesieve/tests/transcripts/peer.rs"]
mod managesieve_peer;
#[cfg(test)]
mod policies;
#[cfg(test)]
mod pop3;
#[cfg(test)]
#[path = "../../crates/pop3/tests/transcripts/peer.rs"]
mod pop3_peer;
#[cfg(test)]
mod proxy;
#[cfg(test)]
mod repetition;
#[cfg(test)]
mod replies;
#[cfg(test)]
mod reports;
#[cfg(test)]
mod sasl;
#[cfg(test)]
mod scripts;
#[cfg(test)]
mod sessions;
#[cfg(test)]
#[path = "../../crates/sieve/tests/scripts/account.rs"]
mod sieve_account;
#[cfg(test)]
mod signed_mail;
#[cfg(test)]
#[expect(dead_code, reason = "only transcripts wait and use TLS")]
#[path = "../../crates/smtp/tests/transcripts/peer.rs"]
mod smtp_peer;
#[cfg(test)]
mod snippets;
#[cfg(test)]
mod texts;
#[cfg(test)]
mod unsubscribe;
#[cfg(test)]
mod wbxml;
