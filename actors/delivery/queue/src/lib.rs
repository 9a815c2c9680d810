//! The mail queue. Accepted messages wait in the spool, which is a part of the store. The actors here decide when each recipient
//! is tried, deliver to it, and *settle* the attempt: one command records it as delivered, deferred, held or bounced.
//!
//! | module | purpose |
//! |---|---|
//! | [`local`] | the queue for mailboxes of this server; start at [`local::delivery`] |
//! | [`scheduler`] | starts a remote queue for each domain with due mail |
//! | [`remote`] | the queue of one domain or webhook, its deliveries, and the connection pool |
//! | `schedule`, `attempt`, `bounce` | for both queues: retry times, failures and crashes, DSNs |
//! | [`time`] | which time decides about holds and expiry, also while the clock is wrong |
//! | `forwarded` | which mail is forwarded, and what happens to its junk and after its refusal |
//! | [`scheduled`] | whether mail that was to be sent later may still leave |
//! | `late_bounce` | failures that another server reports after it has taken a message |
//! | `secret_links` | keeps links that other servers quote out of trails, logs and events |
//! | [`moderation`] | posts that wait for a moderator of a mailing list |
//! | [`reports`] | daily TLS and DMARC reports |
//! | [`admin`] | `queue list`, `queue why`, `trace` and other operations |

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod admin;
mod attempt;
mod bounce;
mod compat;
mod forwarded;
mod generated;
mod late_bounce;
pub mod local;
pub mod moderation;
mod provenance;
pub mod remote;
mod replies;
pub mod reports;
pub mod root_mail;
mod schedule;
pub mod scheduled;
pub mod scheduler;
mod secret_links;
mod text_resolver;
pub mod time;

#[doc(hidden)]
pub use self::compat::{events, webhooks};
