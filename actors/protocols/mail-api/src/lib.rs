//! The mail of an account, as operations (docs/reference/rest.md). It is read and searched with the code of IMAP, changed with the
//! same commands of the store, and sent through an SMTP session without a connection.
//!
//! Every operation begins in `account`, which checks that ids belong to the account. `list` and `read` show messages, `changes`
//! flags, moves and deletes them, and `compose` builds the message that `send` submits. `emails` is the same mail as JMAP sees it;
//! `find` and `thread` read that across mailboxes. `assistant` shows what AI assistants have read,
//! and `filing` limits where they put mail.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod account;
mod assistant;
mod changes;
mod compose;
mod emails;
mod filing;
mod find;
mod found;
mod list;
mod overview;
mod read;
mod send;
mod thread;
mod wait;

use std::sync::Arc;

use config::Config;
use indexer::SearchIndex;
pub use mailbox::emails::{
    ChangeRefusal, EmailCopy, EmailCounts, EmailHistory, EmailIndex, EmailList, EmailState, Emails, IndexRow,
    IndexedEmail, ObjectChanges, ObjectId, UserMailbox, UserMailboxes, digest, keyword_names, mailbox_ref,
    parse_keywords,
};
use mailbox::{views::ViewCache, watchers::Watchers};

pub use self::{
    account::{MailAccount, StoredMail, unreadable},
    assistant::{AssistantReadList, AssistantStatus},
    changes::{MailDelete, MailFlag, MailMove},
    compose::{MailSend, draft::MailDraft},
    emails::EmailAccount,
    find::MailSearch,
    list::{MailList, MailMailboxes},
    read::{MailPart, MailRaw, MailShow, file_name, is_attachment, parts},
    send::{
        MailSendRaw, SendOnce,
        partial::{AddressedMail, CheckedRecipients, RefusedRecipient},
        with_header_end,
    },
    thread::MailThread,
    wait::WaitingRequests,
};

/// What the operations need of a running server.
#[derive(Clone)]
pub struct MailService {
    /// The views of mailboxes, shared with IMAP.
    pub views: Arc<ViewCache>,
    /// The search index.
    pub index: SearchIndex,
    /// Wakes those who wait for an account.
    pub watchers: Watchers,
    /// Limits the number of requests that wait for an account's mail.
    pub waiting: Arc<WaitingRequests>,
    /// Makes what a submission session needs.
    pub submission: Arc<dyn Fn(&Config) -> smtp_server::Parts + Send + Sync>,
}
