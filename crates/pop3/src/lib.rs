//! POP3 without sockets and clocks: [`Pop3Server`] is the server side of one connection. RFC 1939 with CAPA and RESP-CODES
//! (RFC 2449), STLS (RFC 2595), AUTH (RFC 5034) and AUTH-RESP-CODE (RFC 3206). There is no APOP.
//!
//! Start with `server.rs`; `server/commands.rs` executes what `command.rs` has parsed.

mod command;
mod maildrop;
mod server;
mod text;

pub use maildrop::{ListedMessage, Maildrop};
pub use server::{MessagePart, Pop3Counters, Pop3Event, Pop3Login, Pop3Server, Pop3Settings};
