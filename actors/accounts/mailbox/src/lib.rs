//! Open mailboxes, for all protocols. Each has a [`MailboxActor`], which publishes its view and wakes its watchers.
//!
//! - [`views`] is where sessions and requests get a view, or begin to watch a mailbox.
//! - [`open`] has what an actor shares with them, and is where the change feed reports changes.
//! - `budget` bounds the memory of views, and [`Lease`] is the lock of POP3.
//! - [`watchers`] are those who wait, for a mailbox or for a whole account.
//!
//! These need no actor: [`content`] reads messages, [`emails`] is the index of an account that JMAP uses, [`upload`] receives a
//! message that is added without a delivery, as by IMAP APPEND, and [`thread`] finds its thread. [`restricted`] has the rules
//! for such a message from a restricted credential. [`trash`] knows the names of folders for deleted mail.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod actor;
mod budget;
pub mod content;
pub mod emails;
mod lease;
pub mod open;
pub mod restricted;
#[cfg(test)]
mod tests;
pub mod thread;
pub mod trash;
pub mod upload;
pub mod views;
pub mod watchers;

pub use self::{
    actor::{Args, FindMailbox, MailboxActor, Msg, NotOpened, State, name},
    lease::Lease,
};
