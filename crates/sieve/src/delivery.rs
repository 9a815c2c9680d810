//! The input of a run of Sieve scripts (the delivery and the account), and its result (the plan).

use std::{net::IpAddr, ops::Range, sync::Arc};

use message::{
    EmailAddress, Timestamp,
    mailbox::{Flags, MailboxName, SpecialUse},
    structure::{MimePart, Structure},
};

use crate::Script;

/// A message on its way to one account.
#[derive(Clone, Copy, Debug)]
pub struct Delivery<'d> {
    /// The return path, unless it is `<>`.
    pub sender: Option<&'d EmailAddress>,
    /// The address to which the sender wrote.
    pub recipient: &'d EmailAddress,
    /// The address of the account.
    pub owner: &'d EmailAddress,
    /// Header fields before the others that are only for this account, and are neither edited nor sent on.
    pub private_fields: &'d [u8],
    /// The other header fields, without the empty line.
    pub header: &'d [u8],
    /// The size of the message, in bytes.
    pub octets: u64,
    /// The current time.
    pub now: Timestamp,
    /// Whether a filter has found the message to be junk: `keep` means the Junk mailbox, and the sender gets no reply.
    pub is_junk: bool,
    /// Whether a reply to the return path reaches the one who sent the message.
    pub is_sender_genuine: bool,
}

/// The account data that a run of scripts looks up on demand. An implementation that cannot answer must not use the plan.
pub trait AccountAccess {
    /// A script to include, or why it is invalid.
    fn script(&mut self, name: &str) -> Option<Result<Arc<Script>, String>>;
    /// Whether there is such a mailbox.
    fn has_mailbox(&mut self, name: &MailboxName) -> bool;
    /// The mailboxes with a special use.
    fn special_mailboxes(&mut self) -> Vec<(SpecialUse, MailboxName)>;
    /// Whether an earlier delivery has recorded this [`Remembered::digest`] (of a vacation reply or a `duplicate` id), and the record
    /// has not expired.
    fn remembers(&mut self, digest: &str) -> bool;
    /// The message with its header, or as much of its beginning as is searched.
    fn message(&mut self) -> Vec<u8>;
    /// Whether the account may be the author of mail from this address.
    fn owns(&self, address: &EmailAddress) -> bool;
    /// If the message came to a masked address (an alias that hides the real address): the rewriter that removes the account's real
    /// addresses from the texts of replies.
    fn masking(&self) -> Option<&search::masking::Masking> {
        None
    }
    /// The sender of a reply for which the script names none. The server has one rule for all answers; this default is for callers
    /// without a directory.
    fn answer_sender(&self, delivery: &Delivery<'_>) -> EmailAddress {
        if self.owns(delivery.recipient) {
            delivery.recipient.clone()
        } else {
            delivery.owner.clone()
        }
    }
    /// Asks for permission to send one message.
    ///
    /// # Errors
    /// Fails with the reason if the message may not be sent.
    fn permit_sending(&mut self, to: &EmailAddress) -> Result<(), String>;

    /// A script of the server to include, or why it is invalid.
    fn global_script(&mut self, _name: &str) -> Option<Result<Arc<Script>, String>> {
        None
    }
    /// The characters that begin the detail of an address. RFC 5233 §4
    fn tag_separators(&self) -> &str {
        "+"
    }
    /// The mailbox that a name in a script stands for.
    fn resolve_mailbox(&mut self, written: MailboxName) -> MailboxName {
        written
    }

    /// The MIME parts of the message, also those beyond what [`Self::message`] returns.
    fn parts(&mut self) -> Vec<MimePart> {
        Structure::of(&self.message()).parts
    }

    /// The bytes between two positions that [`Self::parts`] has named.
    fn read(&mut self, range: Range<u64>) -> Vec<u8> {
        let range = range.start as usize..range.end as usize;
        self.message().get(range).unwrap_or_default().to_vec()
    }

    /// Whether the return path is proven, and belongs to an account of the same tenant.
    fn is_from_colleague(&mut self) -> bool {
        false
    }

    /// Whether the return path is proven, and is in an address book of the account.
    fn is_from_contact(&mut self) -> bool {
        false
    }

    /// What the server knows about the message. Nothing in it may come from header fields that a sender can write.
    fn circumstances(&mut self) -> Circumstances {
        Circumstances::default()
    }
}

/// The answers to `environment`, `spamtest` and `virustest`. By default nothing is known, and nothing was tested.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Circumstances {
    /// The name of this server.
    pub host: String,
    /// The address of the client that has sent the message.
    pub remote_ip: Option<IpAddr>,
    /// From 0 for good mail to 100 for certain spam; `None` if no filter has judged it.
    pub spam_percent: Option<u8>,
    /// What the virus scanners have found.
    pub virus_scan: VirusScan,
}

/// The result of virus scanners. Of several, the greatest counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum VirusScan {
    /// No virus scanner has seen the message.
    #[default]
    Untested,
    /// The message has no known virus.
    Clean,
    /// The message has a virus.
    Infected,
}

/// All effects of a delivery.
#[derive(Debug, Default)]
pub struct Plan {
    /// The copies to store, each in a different mailbox. Copies with the same header follow each other, the unedited ones first.
    pub stored: Vec<StoredCopy>,
    /// Mail to send.
    pub sent: Vec<Outgoing>,
    /// The vacation replies and duplicate ids that must be recorded for later runs.
    pub remembered: Vec<Remembered>,
    /// Whether the message is refused. The report is in `sent`.
    pub is_rejected: bool,
    /// Whether a script has failed.
    pub has_failed: bool,
    /// Log lines for people: which actions were carried out, and which were skipped and why.
    pub notes: Vec<String>,
}

impl Plan {
    /// Removes from `notes` the log line which says that the message was redirected to `to`. For a caller that does not send this
    /// redirect after all.
    pub fn remove_redirect_note(&mut self, to: &EmailAddress) {
        let sent = sent_note(&redirect_name(to));
        self.notes.retain(|note| *note != sent);
    }
}

/// The words for a redirect to `to` in the log lines of a Sieve run.
pub(crate) fn redirect_name(to: &EmailAddress) -> String {
    format!("redirect to <{to}>")
}

pub(crate) fn sent_note(mail_name: &str) -> String {
    format!("{mail_name} sent")
}

/// The message in a mailbox.
#[derive(Debug)]
pub struct StoredCopy {
    /// The mailbox, which is created if it is missing.
    pub mailbox: MailboxName,
    /// The special use that the mailbox gets if it is created.
    pub special_use: Option<SpecialUse>,
    /// Flags and keywords.
    pub flags: Flags,
    /// What replaces [`Delivery::header`], if that was edited.
    pub header: Option<Vec<u8>>,
}

/// Mail that a script sends.
#[derive(Debug)]
pub struct Outgoing {
    /// The recipient of the mail.
    pub to: EmailAddress,
    /// The content of the mail.
    pub content: OutgoingContent,
}

/// The content of mail that a script sends.
#[derive(Debug)]
pub enum OutgoingContent {
    /// A redirect: the body of the original message is sent on, with its original sender.
    Redirect {
        /// All header fields.
        header: Vec<u8>,
        /// Whether the script has changed the header fields.
        is_edited: bool,
    },
    /// A new message, with `<>` as return path.
    Composed {
        /// The author of the message, whose domain signs it.
        from: EmailAddress,
        /// The whole message, except for its Message-ID.
        text: String,
    },
}

/// A sender that was answered, or a message that was seen.
#[derive(Debug)]
pub struct Remembered {
    /// The digest that identifies the sender or message within the account.
    pub digest: String,
    /// When this record expires.
    pub expires: Timestamp,
    /// Whether the actions of this run are valid only if the record does not exist yet, as for the first vacation reply to a sender.
    pub is_new: bool,
}
