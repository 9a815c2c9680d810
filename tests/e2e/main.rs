//! End-to-end tests: the real server over real sockets, in this process or in one of its own.
//!
//! Nothing here waits by the clock: a test waits for an event, or checks again until a deadline.

mod access;
mod accounts;
mod adoption;
mod api;
mod api_isolation;
mod assistant_reads;
mod basic_login;
mod bench;
mod bounces;
mod bucket;
mod cluster;
mod command_line;
mod compatibility;
mod config;
mod deferred;
mod encryption;
mod events;
mod exactly_once;
mod fairness;
mod fetching;
mod format_2;
mod forwarding;
mod host_names;
mod hostile;
mod http;
mod imap;
mod imap_model;
mod import;
mod inbound;
mod irregular_items;
mod irregular_mail;
mod jmap;
mod limits;
mod loading;
mod log;
mod login;
mod mail_api;
mod masks;
mod memory;
mod old_spellings;
mod organizer;
mod outbound;
mod owner_import;
mod proxy;
mod queue;
mod receipts;
mod reload;
mod renamed_folders;
mod replaced_drafts;
mod salvaged_holds;
mod scanned_invitations;
mod scripts;
mod search;
mod self_service_rules;
mod sendmail;
mod served_certificates;
mod service;
mod sessions;
mod settings;
mod shell;
mod sieve_delivery;
mod smtp;
mod spam_filter;
mod spam_protection;
mod statsd;
mod storage;
mod stored_data;
mod tenancy;
mod tenant_mail;
mod tenants;
mod text_files;
mod tls;
mod transcripts;
mod transfer;
mod undelete;
mod walks;
mod web_listener;
mod webhooks;
mod whatif;

use testkit::Program;

/// The program, in a directory with these settings.
fn program(settings: &[&str]) -> anyhow::Result<Program> {
    Program::new(env!("CARGO_BIN_EXE_angarium"), settings)
}

/// Asserts that a text contains all these parts.
#[track_caller]
fn has(text: impl ToString, parts: &[&str]) {
    let text = text.to_string();
    for part in parts {
        assert!(text.contains(part), "no {part:?} in {text}");
    }
}
