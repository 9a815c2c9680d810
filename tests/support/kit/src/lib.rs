//! Servers for tests, in this process ([`Node`]) or in one of their own ([`Process`]), each in a temporary directory
//! ([`Home`]), clusters of them ([`TestCluster`]), and clients.
//!
//! Every function returns an error that says what was expected, so that tests and `chaos` can use the same ones.

mod addresses;
mod client;
mod cluster;
mod databases;
mod home;
mod http;
mod imap;
mod mail_server;
mod member;
mod network;
mod node;
mod process;
mod shell;
mod wait;

pub use addresses::{Addresses, plain};
pub use client::{Client, message_id, without_trace};
pub use cluster::TestCluster;
pub use home::{DOMAIN, Home, MASTER_KEY, PASSWORD};
pub use http::{Http, HttpResponse, HttpStream};
pub use imap::{FlagsByUid, Imap, ImapReply, imap_numbers};
pub use mail_server::{Answer as MailAnswer, MailServer, ReceivedMail};
pub use member::TestMember;
pub use network::in_own_network;
pub use node::{Node, RECOVERY};
pub use process::{Process, Program, arguments, run};
pub use shell::{Answer, Shell, request};
pub use wait::{DEADLINE, eventually, pause, retry, until};
