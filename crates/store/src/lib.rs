//! Durable storage of accounts, mail, the queue and the audit log. Start at [`Store`](store::Store).
//!
//! Every change is a [`Command`](command::Command). The committer thread applies one command after another, writes the commands
//! that waited together as one batch, and answers when the batch is durable. Reads use a snapshot and never wait for the
//! committer.
//!
//! | subject | modules |
//! |---|---|
//! | the schema | [`record`] has the stored types, [`key`] their tables |
//! | changes | [`command`] has the effects, [`apply`] the transaction, [`propose`] the answers, [`feed`] the notifications |
//! | reads | [`read`] has the queries on a [`View`](view::View) |
//! | message data | [`blob`] writes and reads it in compressed chunks |
//! | encryption | [`blob`] has the keys and encrypts chunks, [`sealing`] the records |
//! | the disk | [`engine`] is the key-value interface, with fjall behind it; [`open`] and [`upgrade`] run at the start |
//! | a cluster | [`replica`] has the steps of the committer for a replicated log, [`shard`] those for shards in databases |
//! | maintenance | [`verify`], [`backup`], [`newer`], [`salvage`] |

pub mod apply;
pub mod backup;
pub mod blob;
pub mod command;
pub mod disk;
pub mod engine;
pub mod feed;
pub mod key;
pub mod newer;
pub mod open;
pub mod options;
pub mod prefetch;
pub mod propose;
pub mod read;
pub mod record;
pub mod replica;
pub mod salvage;
pub mod sealing;
pub mod shard;
pub mod simulation;
pub mod space;
pub mod statistics;
pub mod store;
pub mod upgrade;
pub mod verify;
pub mod view;

mod chunk;
mod cipher;
mod committer;
mod encryption_pass;
mod file_hints;
mod format;
mod layout;
mod literal;
mod mark;
mod outage;
mod pending_blob;
mod queue;
mod rebuild;
mod shared;
