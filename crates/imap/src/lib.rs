//! IMAP4rev1 and IMAP4rev2 (RFC 3501, RFC 9051) without sockets, clock or store.
//!
//! An [`ImapServer`] is a value. Each call of [`turn`](ImapServer::turn) gives it input and the time, runs at most one command against
//! a [`Backend`](backend::Backend), and returns a bounded part of the reply. A copy made between two turns can continue the connection,
//! even in the middle of a message.
//!
//! To follow a command, read `turn.rs`, the table in `commands.rs`, and the command's file.

pub mod backend;
mod commands;
mod context;
pub mod date;
mod failure;
mod fetch;
mod flags;
mod list;
mod namespace;
mod notify;
mod numbers;
mod parser;
mod pattern;
mod query;
mod read_ahead;
mod reader;
mod repair;
mod replies;
mod selected;
mod session;
mod status;
mod string;
pub mod summary;
mod turn;
pub mod utf7;
pub mod view;

pub use failure::{ImapError, Result};
pub use fetch::content::OpenMessage;
pub use namespace::{OTHER_USERS, PUBLIC_FOLDERS};
pub use numbers::NumberSet;
pub use parser::Parser;
pub use query::{
    matcher::Matcher,
    order::{FIELDS as SORTED_FIELDS, SortKey, sort_value},
};
pub use repair::LineRepair;
pub use session::{AfterTurn, ImapServer, ImapSettings};
pub use summary::{FieldSelection, SectionText, Summary, SummaryScanner};
pub use turn::{ImapInput, ImapOutput};
