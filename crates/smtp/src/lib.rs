//! SMTP and LMTP without sockets and clocks: [`SmtpServer`] is the server's side of one connection,
//! [`SmtpClient`](client::SmtpClient) the client's.
//!
//! Start with the server's table of commands in `server/commands.rs`, or the client's table of replies in `client/dialogue.rs`.
//! `command.rs` parses command lines, `text.rs` finds the end of a message, and [`reply::table`] has the server's fixed replies.

pub mod client;
mod command;
pub mod reply;
mod server;
mod settings;
mod text;

pub use command::{Mail, RecipientPath, Xclient};
pub use reply::SmtpReply;
pub use server::{AcceptedRecipient, Hello, MailTransaction, SessionCounters, SmtpEvent, SmtpServer};
pub use settings::{FutureRelease, Mode, SmtpSettings, Timeouts};
