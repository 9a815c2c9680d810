//! What a reply takes from the message that it answers: its author's address, the recipients, the subject and the references.

use std::collections::HashSet;

use directory::Directory;
use imap::OpenMessage;
use message::{
    EmailAddress, Structure,
    delivery::DeliveredTo,
    structure::{ImapAddress, MAX_HEADER},
};
use operation_schema::Problem;
use runtime::admin::Arg;
use search::decode;

use super::MailSend;
use crate::{
    EmailAccount, IndexedEmail,
    account::{MailAccount, no_message, unreadable},
    found::EmailId,
    mailbox_ref,
    overview::addresses,
};

/// The most ids in References. With [`MAX_ID`] they fit into one field.
const MAX_REFERENCES: usize = 12;
/// The longest Message-ID that a reply repeats, in bytes.
const MAX_ID: usize = 250;
/// The most characters of a subject that a reply repeats.
const MAX_SUBJECT: usize = 500;

pub(super) struct Reply {
    /// The address to which the answered message has come, which may be a masked address.
    from: EmailAddress,
    to: Vec<EmailAddress>,
    /// The other recipients of the answered message, without the account's own addresses.
    others: Vec<EmailAddress>,
    subject: String,
    parent: Option<String>,
    references: Vec<String>,
}

impl Reply {
    /// The reply to a message that the caller may read.
    pub(super) async fn to(
        answered: EmailId,
        account: &MailAccount,
        directory: Directory,
    ) -> Result<Self, Problem> {
        let owner = account.id;
        let account = account.clone().seen_by(owner);

        let read = account.read(move |account, emails| {
            let email = emails
                .email(answered.0)
                .ok_or_else(|| no_message().in_field("answers"))?;
            let header = header_of(account, &email)?;

            let directory = directory.snapshot();
            let from = directory.answer_sender_of(&emails.snapshot, owner, owner, &header)?;
            let mut own = directory.own_addresses(owner);
            own.push(from.clone());
            Ok(Self::of_header(&header, from, &own))
        });
        read.await
    }

    fn of_header(header: &[u8], from: EmailAddress, own: &[EmailAddress]) -> Self {
        let envelope = Structure::of(header).envelope;
        let is_own = |address: &EmailAddress| own.iter().any(|own| own.lookup_key() == address.lookup_key());

        // An answer to one's own message goes to the same people.
        let authors = valid(&envelope.from);
        let to = if authors.iter().any(is_own) {
            valid(&envelope.to)
        } else if envelope.reply_to.is_empty() {
            authors
        } else {
            valid(&envelope.reply_to)
        };
        let mut others = [valid(&envelope.to), valid(&envelope.cc)].concat();
        others.retain(|address| !is_own(address));

        let value = |wanted: &[u8]| {
            let field = decode::fields(header).find(|(name, _)| name == wanted);
            field.map(|(_, value)| value).unwrap_or_default()
        };
        let parent = ids_in(&value(b"message-id")).into_iter().next();
        let mut references = ids_in(&value(b"references"));
        if references.is_empty() {
            references = ids_in(&value(b"in-reply-to"));
        }
        references.extend(parent.clone());
        // Keep the first id and the last ones, which matter most for threading. RFC 5537 §3.4.4
        if references.len() > MAX_REFERENCES {
            references.drain(1..=references.len() - MAX_REFERENCES);
        }

        Self {
            from,
            to,
            others,
            subject: reply_subject(&value(b"subject")),
            parent,
            references,
        }
    }

    /// Fills in what the author of the reply has left open.
    pub(super) fn complete(self, mail: &mut MailSend, is_for_all: bool) {
        // A masked address gets no display name, which would reveal its owner.
        if message::mask::has_form(&self.from) {
            mail.from_name = None;
        }
        mail.from = Some(Arg(self.from));
        mail.subject.get_or_insert(self.subject);

        if mail.to.is_empty() {
            mail.to.extend(self.to.into_iter().map(Arg));
        }
        if is_for_all {
            mail.cc.extend(self.others.into_iter().map(Arg));
        }
        let mut named = HashSet::new();
        mail.to.retain(|address| named.insert(address.lookup_key()));
        mail.cc.retain(|address| named.insert(address.lookup_key()));

        if let Some(parent) = self.parent {
            mail.headers.push(format!("In-Reply-To: {parent}"));
        }
        if !self.references.is_empty() {
            mail.headers
                .push(format!("References: {}", self.references.join(" ")));
        }
    }
}

/// The header of the delivery that a reply refers to. One email stands for all deliveries of a message; a delivery to a masked
/// address is preferred. Blocks.
fn header_of(account: &EmailAccount, email: &IndexedEmail) -> Result<Vec<u8>, Problem> {
    let mut first = None;
    for copy in &email.copies {
        let mut content = OpenMessage::new(mailbox_ref(copy.mailbox), &copy.row, None);
        let beginning = content.beginning(&account.source(), 0..copy.row.size.into(), MAX_HEADER as u64);
        let mut header = beginning.map_err(unreadable)?;
        if let Some(top) = Structure::of(&header).parts.first() {
            header.truncate(top.body_start as usize);
        }

        if matches!(DeliveredTo::of_header(&header), Some(DeliveredTo::Mask(_))) {
            return Ok(header);
        }
        first.get_or_insert(header);
    }
    first.ok_or_else(no_message)
}

/// The addresses of a field to which mail can be sent.
fn valid(list: &[ImapAddress]) -> Vec<EmailAddress> {
    addresses(list)
        .filter_map(|text| EmailAddress::parse_utf8(&text).ok())
        .collect()
}

/// The Message-IDs in the value of a field that can be written again as they are.
fn ids_in(value: &str) -> Vec<String> {
    let ids = value.split('<').skip(1).filter_map(|rest| rest.split_once('>'));
    ids.map(|(id, _)| id)
        .filter(|id| (1..=MAX_ID).contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_graphic()))
        .map(|id| format!("<{id}>"))
        .collect()
}

fn reply_subject(subject: &str) -> String {
    let words = subject.split(|it: char| it.is_whitespace() || it.is_control());
    let line = Vec::from_iter(words.filter(|word| !word.is_empty())).join(" ");
    let line = String::from_iter(line.chars().take(MAX_SUBJECT));

    if line
        .get(.."re:".len())
        .is_some_and(|start| start.eq_ignore_ascii_case("re:"))
    {
        return line;
    }
    format!("Re: {line}")
}
