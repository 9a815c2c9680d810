//! An account's opinion of a sender (the sender's standing), as its actions have shown it, and whether a message answers one of the
//! account's own.
//!
//! Standings are tracking records with a digest of the address, so the sweeper removes them when they expire or the account is gone.

use std::time::Duration;

use imap::Summary;
use message::{
    EmailAddress, Timestamp,
    field::{split_field, split_header},
    mailbox::SpecialUse,
    submission::authors,
};
use operation_schema::Problem;
use runtime::node::Node;
use store::{
    command::{Batch, Command, MAX_BATCH, Save},
    key::{filter::ModelKey, mailbox::MailboxKey, trail::TRACKED},
    read::{mailbox, outbound::saved},
    record::trail::Tracked,
    view::View,
};

/// How long a standing is kept after the action that has shown it.
const KEPT: Duration = Duration::from_hours(2 * 365 * 24);
/// Replies are recognised for this many of the newest messages in Sent.
const ANSWERABLE: u32 = 1000;

/// What an account thinks of a sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// The account has done nothing that shows an opinion of the sender.
    Unknown,
    /// The account has taken the sender's mail out of Junk, or has written to the sender from its previous server.
    Welcome,
    /// The account has moved the sender's mail to Junk, and has taken none out of Junk since.
    Junked,
}

/// An address in From.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Author {
    key: String,
    /// Whether the address is authenticated. Moving a forged message to Junk says nothing about the real sender.
    is_proven: bool,
}

impl Author {
    pub(crate) fn new(address: &EmailAddress, is_proven: bool) -> Self {
        Self {
            key: address.lookup_key(),
            is_proven,
        }
    }

    fn record_name(&self, owner: ModelKey, standing: Standing) -> String {
        let kind = match standing {
            Standing::Junked if self.is_proven => "junked",
            Standing::Junked => "junked-unproven",
            Standing::Welcome | Standing::Unknown => "welcome",
        };
        format!(
            "{}/{kind}:{:.24}",
            owner.account,
            blake3::hash(self.key.as_bytes()).to_hex()
        )
    }

    /// The store changes that record the account's opinion (standing) of this author. `Junked` takes precedence, so only `Welcome` has to
    /// remove the other record.
    pub(crate) fn saves(
        &self,
        owner: ModelKey,
        standing: Standing,
        now: Timestamp,
    ) -> Result<Vec<Save>, Problem> {
        let record = Tracked { expires: now + KEPT };
        let mut saves = vec![Save::new(
            &TRACKED,
            owner.tenant,
            &self.record_name(owner, standing),
            &record,
        )?];
        if standing == Standing::Welcome {
            saves.push(Save::delete(
                &TRACKED,
                owner.tenant,
                &self.record_name(owner, Standing::Junked),
            ));
        }
        Ok(saves)
    }
}

impl Standing {
    /// Reads an account's standing of the sender of a message. Blocks.
    ///
    /// # Errors
    /// Fails when the store cannot be read.
    pub fn read(
        view: &View,
        owner: ModelKey,
        address: &EmailAddress,
        is_proven: bool,
    ) -> Result<Self, Problem> {
        let author = Author::new(address, is_proven);
        for standing in [Self::Junked, Self::Welcome] {
            if saved(view, &TRACKED, owner.tenant, &author.record_name(owner, standing))?.is_some() {
                return Ok(standing);
            }
        }
        Ok(Self::Unknown)
    }
}

pub(crate) async fn save_all(node: &Node, saves: &[Save]) -> Result<(), Problem> {
    for part in saves.chunks(MAX_BATCH) {
        let commands = part.iter().cloned().map(Command::Save).collect();
        node.propose(Command::Batch(Batch(commands))).await?;
    }
    Ok(())
}

/// The header section at the beginning of a message.
#[must_use]
pub fn header_of(beginning: &[u8]) -> &[u8] {
    if let Some(end) = memchr::memmem::find(beginning, b"\r\n\r\n") {
        return beginning.split_at(end + 2).0;
    }
    if beginning.len() < crate::HEADER_OCTETS {
        return beginning;
    }

    // The last field may be cut off, so it is dropped: `ceo@bank.example` can be the beginning of another domain.
    let last = split_header(beginning).last().unwrap_or_default();
    beginning.split_at(beginning.len() - last.len()).0
}

/// The addresses in the header fields with one of these names.
#[must_use]
pub fn addresses_in(header: &[u8], names: &[&str]) -> Vec<EmailAddress> {
    let fields = split_header(header).filter_map(split_field);
    let named = fields.filter(|(name, _)| {
        names
            .iter()
            .any(|wanted| name.eq_ignore_ascii_case(wanted.as_bytes()))
    });
    named
        .filter_map(|(_, value)| authors::read(value))
        .flatten()
        .collect()
}

/// The address in From, unless there are several: only one can be proven.
#[must_use]
pub fn only_author(header: &[u8]) -> Option<EmailAddress> {
    message::list::PostHeader(header).author()
}

/// Whether a header names, in In-Reply-To, a recent message in the Sent mailbox of an account. Blocks.
///
/// # Errors
/// Fails when the store cannot be read.
pub fn answers_sent_mail(view: &View, owner: ModelKey, header: &[u8]) -> Result<bool, Problem> {
    let Some(answered) = Summary::answered_by(header) else {
        return Ok(false);
    };
    let mailboxes = mailbox::mailboxes(view, owner.tenant, owner.account)?;
    let Some(sent) = mailboxes
        .iter()
        .find(|it| it.mailbox.special_use == Some(SpecialUse::Sent))
    else {
        return Ok(false);
    };

    let end = sent.state.uid_next.get();
    let uids = Vec::from_iter(end.saturating_sub(ANSWERABLE).max(1)..end);
    let summaries = mailbox::summaries(view, MailboxKey::new(owner.tenant, owner.account, sent.id), &uids)?;
    let mut ids = summaries
        .iter()
        .flatten()
        .filter_map(|it| Summary::read(it)?.message_id_hash());
    Ok(ids.any(|id| id == answered))
}
