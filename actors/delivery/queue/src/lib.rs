//! The mail queue. Accepted messages wait in the spool, which is a part of the store. The actors of this crate decide when each
//! recipient is tried, deliver the message, and *settle* the attempt: one store command records the recipient as delivered,
//! deferred, held or bounced. Each such step is added to the message's *trail*, its delivery history.
//!
//! | module | purpose |
//! |---|---|
//! | [`local`] | the queue for mailboxes of this server; start at [`local::delivery`] |
//! | [`scheduler`] | starts a remote queue for each domain with due mail |
//! | [`remote`] | the queue of one domain or webhook, its deliveries, and the connection pool |
//! | `schedule`, `attempt`, `bounce` | for both queues: retry times, failures and crashes, DSNs |
//! | `replies` | classifies the SMTP error replies of other servers |
//! | [`time`] | which clock decides about scheduled mail and expiry, also while the system clock is wrong |
//! | `provenance` | the address to which a sender wrote, and how a message arrived |
//! | `forwarded` | which mail counts as forwarded, and what happens to forwarded junk |
//! | `generated` | signs and stores the mail that this server writes itself |
//! | [`scheduled`] | whether mail that was scheduled for later may still be sent |
//! | `late_bounce` | failures that another server reports after it has accepted a message |
//! | `secret_links` | keeps secret links that other servers quote out of trails, logs and events |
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
