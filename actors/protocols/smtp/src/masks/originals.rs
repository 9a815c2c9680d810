//! Finds the stored messages that a submitted message may be a reply to, each with the address to which it was delivered.

use directory::masks::conversations::Conversation;
use imap::{FieldSelection, Summary};
use message::{AccountId, MessageId, TenantId, ThreadId, delivery::DeliveredTo, mailbox::Uid};
use operation_schema::Problem;
use store::{
    key::{mailbox::MailboxKey, threads::KNOWN_THREADS},
    read::{self, mailbox, threads::MergedThreads},
    record::{
        mailbox::{MailboxMessage, ModSeq},
        threads::KnownThread,
    },
    store::Store,
    view::View,
};

/// How many of the newest messages in each mailbox are searched for a Message-ID. There is no index from Message-ID to message.
const MAX_MESSAGES_SEARCHED_BY_ID: u32 = 50_000;
/// How many of the newest messages in each mailbox are searched for a subject. The limit is low, because the cached header fields
/// of each message must be read.
const MAX_MESSAGES_SEARCHED_BY_SUBJECT: u32 = 1000;
/// The header fields of an original message that are compared with a reply.
const COMPARED_FIELDS: [&str; 4] = ["message-id", "subject", "to", "cc"];

/// A stored message that may be the original of a reply.
#[derive(Clone)]
pub(super) struct Original {
    pub(super) mailbox: MailboxKey,
    uid: Uid,
    /// The message's id in the queue, which all deliveries of one message to several addresses share.
    pub(super) message: MessageId,
    /// The address to which the message was delivered. `None` for a sent copy, a draft and most imported mail.
    pub(super) delivered_to: Option<DeliveredTo>,
}

impl Original {
    /// Reads a stored message, or returns `None` if it has been deleted. Blocks on store reads.
    pub(super) fn read(store: &Store, mailbox: MailboxKey, uid: Uid) -> Result<Option<Self>, Problem> {
        let view = store.snapshot();
        let found = mailbox::message(&view, mailbox, uid)?.zip(mailbox::content(&view, mailbox, uid)?);
        let Some((row, content)) = found else {
            return Ok(None);
        };

        // The header fields that delivery adds are normally stored apart from the text, in `prefix`. In a message that a client
        // has uploaded again, they are part of the text.
        let mut header = content.prefix;
        if header.is_empty() && content.blob.chunks > 0 {
            header = store.blob_reader(mailbox.tenant, &content.blob).chunk(0)?;
        }
        Ok(Some(Self {
            mailbox,
            uid,
            message: row.message,
            delivered_to: DeliveredTo::of_header(&header),
        }))
    }

    /// The [compared fields](COMPARED_FIELDS) of the header, in lower case. Blocks on store reads.
    pub(super) fn compared_fields(&self, view: &View) -> Result<Vec<u8>, Problem> {
        let summaries = mailbox::summaries(view, self.mailbox, &[self.uid.get()])?;
        let summary = summaries
            .first()
            .and_then(|summary| Summary::read(summary.as_ref()?));
        Ok(summary
            .map(compared_fields)
            .unwrap_or_default()
            .to_ascii_lowercase())
    }
}

/// Finds the messages of an account whose Message-IDs have these hashes. Blocks on store reads.
pub(super) fn find_by_message_id(
    store: &Store,
    tenant: TenantId,
    account: AccountId,
    hashes: &[ThreadId],
) -> Result<Vec<Original>, Problem> {
    let view = store.snapshot();
    let merged = MergedThreads::read(&view, tenant, account, ModSeq::new(u64::MAX))?;
    let mut threads = Vec::new();
    for &hash in hashes {
        let known: Option<KnownThread> = read::record(&view, &KNOWN_THREADS.entry(tenant, account, hash))?;
        threads.push(merged.root(known.map_or(hash, |thread| thread.id)));
    }

    let search = Search {
        newest: MAX_MESSAGES_SEARCHED_BY_ID,
        is_candidate: &|row| threads.contains(&merged.root(row.thread)),
        is_match: &|summary| {
            summary
                .message_id_hash()
                .is_some_and(|hash| hashes.contains(&hash))
        },
    };
    search.run(store, tenant, account)
}

/// Finds the recent messages of an account that have the same subject as the reply `answer`. Blocks on store reads.
pub(super) fn find_by_subject(
    store: &Store,
    tenant: TenantId,
    account: AccountId,
    answer: &Conversation,
) -> Result<Vec<Original>, Problem> {
    let search = Search {
        newest: MAX_MESSAGES_SEARCHED_BY_SUBJECT,
        is_candidate: &|_| true,
        is_match: &|summary| answer.has_topic_of(&Conversation::of(&compared_fields(summary))),
    };
    search.run(store, tenant, account)
}

/// A search through the newest messages in each mailbox of an account.
struct Search<'a> {
    newest: u32,
    /// A cheap first filter on a message's entry in its mailbox. The cached header fields are read only for messages that pass this
    /// filter.
    is_candidate: &'a dyn Fn(&MailboxMessage) -> bool,
    is_match: &'a dyn Fn(Summary<'_>) -> bool,
}

impl Search<'_> {
    fn run(&self, store: &Store, tenant: TenantId, account: AccountId) -> Result<Vec<Original>, Problem> {
        let view = store.snapshot();
        let mut found = Vec::new();

        for entry in mailbox::mailboxes(&view, tenant, account)? {
            let key = MailboxKey::new(tenant, account, entry.id);
            let first = Uid::new(entry.state.uid_next.get().saturating_sub(self.newest));
            let mut uids = Vec::new();
            mailbox::each_message(&view, key, first..=Uid::new(u32::MAX), |uid, row| {
                if (self.is_candidate)(&row) {
                    uids.push(uid.get());
                }
            })?;

            for (uid, summary) in uids.iter().zip(mailbox::summaries(&view, key, &uids)?) {
                if summary
                    .as_deref()
                    .and_then(Summary::read)
                    .is_some_and(self.is_match)
                {
                    found.extend(Original::read(store, key, Uid::new(*uid))?);
                }
            }
        }
        Ok(found)
    }
}

fn compared_fields(summary: Summary<'_>) -> Vec<u8> {
    let mut fields = Vec::new();
    summary.header_fields(&FieldSelection::only(COMPARED_FIELDS), &mut fields);
    fields
}
