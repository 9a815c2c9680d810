//! The server side of ManageSieve (RFC 5804), without I/O. It knows no Sieve: the caller compiles and stores scripts.
//!
//! Start with [`ManageSieveServer`]. `wire.rs` finds the end of a command and its strings, `command.rs` parses it.

mod command;
mod server;
mod wire;

pub use command::{ScriptAnswer, ScriptRefusal, ScriptRequest, is_script_name};
pub use server::{ManageSieveEvent, ManageSieveServer, ManageSieveSettings};
