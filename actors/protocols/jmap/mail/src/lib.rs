//! Mailboxes, threads and emails over JMAP (RFC 8621). [`mail_api::EmailAccount`] makes them of what IMAP sees.
//!
//! `mailbox` has the methods of mailboxes, `email` reads and changes emails, `query` and `snippet` search, `changes` says
//! which emails and threads have changed, and `unread` counts for the web app.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod changes;
mod email;
mod mailbox;
mod query;
mod snippet;
mod unread;

use jmap_server::{AccountPart, BlobSource, Capability, JmapCall, JmapMethod, Result};
use mail_api::{EmailAccount, ObjectId};
use message::{
    MessageId,
    mailbox::{MAX_MAILBOX_DEPTH, Uid},
};
use serde_json::{Value, json};
use store::{read::directory::account_state, store::Store};

pub use self::{email::AnsweredCopy, unread::count_unread};

/// The most mailboxes of one email. The commands that change an email in all its mailboxes must fit into one batch.
const MAX_MAILBOXES_PER_EMAIL: usize = 100;

/// The capability `urn:ietf:params:jmap:mail`. RFC 8621 §1.3.1
pub static MAIL: Capability = Capability {
    uri: "urn:ietf:params:jmap:mail",
    session: |_| json!({}),
    account: limits,
    is_shared: true,
    methods: &[
        JmapMethod::read("Mailbox/get", |call, args| Box::pin(mailbox::get(call, args))).for_restricted(),
        JmapMethod::read("Mailbox/changes", |call, args| {
            Box::pin(mailbox::changes(call, args))
        })
        .for_restricted(),
        JmapMethod::read("Mailbox/query", |call, args| Box::pin(mailbox::query(call, args))).for_restricted(),
        JmapMethod::read("Mailbox/queryChanges", |call, args| {
            Box::pin(mailbox::query_changes(call, args))
        })
        .for_restricted(),
        JmapMethod::write("Mailbox/set", |call, args| Box::pin(mailbox::set(call, args)))
            .with_state_of(AccountPart::Mailboxes),
        JmapMethod::read("Thread/get", |call, args| {
            Box::pin(changes::get_threads(call, args))
        })
        .for_restricted(),
        JmapMethod::read("Thread/changes", |call, args| {
            Box::pin(changes::of_threads(call, args))
        })
        .for_restricted(),
        JmapMethod::read("Email/get", |call, args| Box::pin(email::get(call, args))).for_restricted(),
        JmapMethod::read("Email/parse", |call, args| Box::pin(email::parse(call, args))).for_restricted(),
        JmapMethod::write("Email/set", |call, args| Box::pin(email::set(call, args)))
            .with_state_of(AccountPart::Messages)
            .for_restricted(),
        JmapMethod::write("Email/import", |call, args| Box::pin(email::import(call, args)))
            .with_state_of(AccountPart::Messages)
            .for_restricted(),
        JmapMethod::write("Email/copy", |call, args| Box::pin(email::copy(call, args)))
            .with_state_of(AccountPart::Messages)
            .for_restricted(),
        JmapMethod::read("Email/changes", |call, args| {
            Box::pin(changes::of_emails(call, args))
        })
        .for_restricted(),
        JmapMethod::read("Email/query", |call, args| Box::pin(query::query(call, args))).for_restricted(),
        JmapMethod::read("Email/queryChanges", |call, args| {
            Box::pin(query::changes(call, args))
        })
        .for_restricted(),
        JmapMethod::read("SearchSnippet/get", |call, args| {
            Box::pin(snippet::get(call, args))
        })
        .for_restricted(),
    ],
    states,
    blobs: Some((MessageId::PREFIX, blob)),
};

/// The property `shareWith` of mailboxes, and the right `mayShare`. draft-ietf-jmap-mail-sharing
pub static MAIL_SHARING: Capability = Capability {
    uri: "urn:ietf:params:jmap:mail:share",
    session: |_| json!({}),
    account: |call, store| Ok(limits(call, store)?.map(|_| json!({}))),
    is_shared: true,
    ..Capability::EMPTY
};

/// The mail of the account of a call, as its user sees it.
pub fn account(call: &JmapCall) -> Result<EmailAccount> {
    Ok(call.mail()?.seen_by(call.user))
}

/// Whether the client may read all mail of the account of a call.
fn reads_whole_account(call: &JmapCall) -> bool {
    call.is_own() && call.access().reads_all_folders()
}

fn limits(call: &JmapCall, _: &Store) -> Result<Option<Value>> {
    if !call.has_owner_rights() && account(call)?.mailboxes()?.all.is_empty() {
        return Ok(None);
    }
    // Attachments may have 72 % of the message size: Base64 turns three bytes into four, and adds line ends.
    let attachments = call.config().imap.max_message_size.as_bytes() / 100 * 72;
    Ok(Some(json!({
        "maxMailboxesPerEmail": MAX_MAILBOXES_PER_EMAIL,
        "maxMailboxDepth": MAX_MAILBOX_DEPTH,
        "maxSizeMailboxName": mailbox::MAX_NAME_OCTETS,
        "maxSizeAttachmentsPerEmail": attachments,
        "emailQuerySortOptions": query::SORT_OPTIONS,
        "mayCreateTopLevelMailbox": call.has_owner_rights(),
    })))
}

fn states(call: &JmapCall, store: &Store) -> Result<Vec<(&'static str, String)>> {
    let (mailboxes, snapshot) = (account(call)?.mailboxes()?, store.snapshot());
    if mailboxes.all.is_empty() {
        return Ok(Vec::new());
    }
    // `next_document` counts the new messages of the whole account, which only a reader of all its mail may know.
    let arrived: u64 = match account_state(&snapshot, call.tenant, call.account)? {
        Some(account) if reads_whole_account(call) => account.next_document.get().into(),
        _ => mailboxes
            .readable()
            .map(|it| u64::from(it.state.uid_next.get()))
            .sum(),
    };
    let emails = mailboxes.state().to_string();
    Ok(vec![
        (
            "Mailbox",
            mailbox::MailboxList::read(call, &snapshot, &mailboxes)?.state(),
        ),
        ("Thread", emails.clone()),
        ("Email", emails),
        ("EmailDelivery", arrived.to_string()),
    ])
}

/// Finds the blob of an email, whose blob id is the email's id.
fn blob(call: &JmapCall, _: &Store, id: &str) -> Result<Option<BlobSource>> {
    let Some(id) = MessageId::from_object_id(id) else {
        return Ok(None);
    };
    let copy = account(call)?.emails()?.email(id).map(|email| email.first);
    Ok(copy.map(|copy| BlobSource::Message(copy.mailbox, Uid::new(copy.row.uid))))
}
