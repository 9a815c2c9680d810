//! What a search over several mailboxes and a thread show of a message. Both name a message by the id that JMAP has for it.

use std::fmt;

use imap::FieldSelection;
use message::{MessageId, Structure};
use runtime::admin::Word;
use schemars::JsonSchema;
use search::{parts::has_attachment, readable};
use serde::Serialize;

use crate::{
    EmailAccount, EmailCopy, Emails, IndexedEmail, ObjectId as _,
    account::{MailId, StoredMail},
    overview::{FIELDS, MailOverview},
    read::plain,
};

const PREVIEW_CHARACTERS: usize = 200;

/// Names all copies of a message in an account. Unlike a [`MailId`], it stays the same when the message is moved.
#[derive(Clone, Copy)]
pub(crate) struct EmailId(pub(crate) MessageId);

impl Word for EmailId {
    const FORMAT: &'static str = "email-id";

    fn parse(word: &str) -> Result<Self, String> {
        MessageId::from_object_id(word)
            .map(Self)
            .ok_or_else(|| format!("{word:?} is not the id of a message; such an id begins with M"))
    }
}

impl fmt::Display for EmailId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.object_id())
    }
}

/// A message, with its copies in the mailboxes that the caller may read.
#[derive(Serialize, JsonSchema)]
pub struct FoundMail {
    #[serde(flatten)]
    overview: MailOverview,
    /// The id in JMAP, which stays the same when the message is moved.
    email: String,
    /// The number of messages in its thread, including itself.
    thread_messages: usize,
    /// Whether it has a file to download. Signatures and pictures in its HTML do not count.
    has_attachment: bool,
    /// The first words that its author has written.
    preview: String,
    copies: Vec<FoundCopy>,
}

/// A copy of a message.
#[derive(Serialize, JsonSchema)]
struct FoundCopy {
    /// The id for mail show, mail flag and mail move.
    id: String,
    /// The name of its mailbox.
    mailbox: String,
}

impl FoundMail {
    /// Reads the text of the message. Blocks.
    pub(crate) fn of(account: &EmailAccount, emails: &Emails, email: &IndexedEmail) -> imap::Result<Self> {
        let source = account.source();
        let mut mail = StoredMail {
            id: id_of(&email.first),
            row: email.first.row.clone(),
            flags: email.flags.clone(),
            content: email.open(),
        };
        let fields = mail.content.fields(&source, &[], &FieldSelection::only(FIELDS))?;
        // The beginning of a message does not tell what a person sees: its HTML or a style sheet may come much later.
        let parts = mail.content.parts(&source)?;
        let (mut text, _) = plain::text_of(&mut mail.content, &source, &parts)?;
        readable::remove_hidden_marks(&mut text);

        let copies = email.copies.iter().filter_map(|copy| {
            Some(FoundCopy {
                id: id_of(copy).to_string(),
                mailbox: emails
                    .mailboxes
                    .get(copy.mailbox.mailbox)?
                    .mailbox
                    .name
                    .to_string(),
            })
        });
        Ok(Self {
            overview: MailOverview::of(&mail, &Structure::of(&fields).envelope),
            email: EmailId(email.id).to_string(),
            thread_messages: emails.index.thread(email.thread).count(),
            has_attachment: has_attachment(&parts),
            preview: preview(&text),
            copies: copies.collect(),
        })
    }
}

const fn id_of(copy: &EmailCopy) -> MailId {
    MailId {
        mailbox: copy.mailbox.mailbox,
        uid: copy.row.uid,
    }
}

/// Makes a preview from a message's visible text. The preview of IMAP and JMAP is not used, because it would show hidden text for a
/// message that has no other.
fn preview(whole: &str) -> String {
    let text = readable::without_quotes(whole);
    let words = text.split_whitespace().flat_map(|word| word.chars().chain([' ']));
    String::from_iter(words.take(PREVIEW_CHARACTERS))
        .trim_end()
        .to_owned()
}
