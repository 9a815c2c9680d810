//! The mailboxes of an account that a user has rights to, and the state of their emails.

use std::{fmt, sync::Arc};

use directory::credentials::access::Access;
use message::{
    AccountId, Id, MailboxId, TenantId,
    mailbox::{Flags, ModSeq, Rights, SpecialUse, SystemFlags},
};
use operation_schema::Problem;
use store::{
    engine::StoreError,
    key::mailbox::MailboxKey,
    read::{
        mailbox::{self, MailboxEntry},
        people,
        threads::MergedThreads,
    },
    record::{
        mailbox::{Mailbox, MailboxState},
        seen::OwnSeen,
    },
    view::View,
};

use super::ids::digest;

/// Why an email cannot be changed or added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeRefusal {
    /// The user knows no such mailbox.
    NoSuchMailbox,
    /// The user lacks a right.
    Forbidden,
}

/// A mailbox with the rights of a user.
#[derive(Clone, Debug)]
pub struct UserMailbox {
    /// The key of the mailbox in the store.
    pub key: MailboxKey,
    /// The mailbox's name and special use.
    pub mailbox: Mailbox,
    /// The mailbox's counters, such as its next UID and highest MODSEQ.
    pub state: MailboxState,
    /// The user's rights.
    pub rights: Rights,
}

impl UserMailbox {
    pub(super) const fn is_readable(&self) -> bool {
        self.rights.has(Rights::READ)
    }
}

/// The mailboxes of an account that a user has rights to.
#[derive(Clone, Debug)]
pub struct UserMailboxes {
    /// The mailboxes, sorted by id, so the oldest is the first.
    pub all: Vec<UserMailbox>,
    /// The cache key of the email index for these mailboxes. An index has only what its users may read, so users with the same
    /// mailboxes share one.
    pub index_name: Id,
    /// The user and the user's own `\Seen` marks, if each reader has separate marks.
    pub(super) own_seen: Option<(AccountId, Arc<OwnSeen>)>,
}

impl UserMailboxes {
    /// Reads the mailboxes of `owner` that `user` has rights to. Blocks.
    pub fn read(
        snapshot: &View,
        tenant: TenantId,
        owner: AccountId,
        user: AccountId,
    ) -> Result<Self, Problem> {
        Self::read_with_access(snapshot, tenant, owner, user, &Access::FULL)
    }

    /// Like [`Self::read`], for a credential of `user` that may be restricted. The index, the states and the changes of
    /// emails all follow from these mailboxes, so they need no check of their own.
    pub fn read_with_access(
        snapshot: &View,
        tenant: TenantId,
        owner: AccountId,
        user: AccountId,
        access: &Access,
    ) -> Result<Self, Problem> {
        let entries = if user == owner {
            let own = mailbox::mailboxes(snapshot, tenant, owner)?;
            own.into_iter().map(|entry| (entry, Rights::ALL)).collect()
        } else {
            mailbox::shared_with(snapshot, tenant, user)?
        };
        let mut all = Vec::new();
        for (MailboxEntry { id, mailbox, state }, granted) in entries {
            let rights = access.rights(id, granted);
            if state.owner == owner && rights.has_any(Rights::LOOKUP.with(Rights::READ)) {
                all.push(UserMailbox {
                    key: MailboxKey::new(tenant, owner, id),
                    mailbox,
                    state,
                    rights,
                });
            }
        }
        all.sort_unstable_by_key(|it| it.key.mailbox);

        let own_seen = people::own_seen(snapshot, tenant, owner, user)?.map(|marks| (user, Arc::new(marks)));
        let readable = all
            .iter()
            .filter(|it| it.is_readable())
            .map(|it| it.key.mailbox.to_bytes());
        let index_name = if reads_whole_account(owner, user, access) {
            owner.id()
        } else {
            digest(readable.chain(own_seen.as_ref().map(|_| user.to_bytes())))
        };
        Ok(Self {
            all,
            index_name,
            own_seen,
        })
    }

    /// The mailbox with this id.
    #[must_use]
    pub fn get(&self, id: MailboxId) -> Option<&UserMailbox> {
        let position = self.all.binary_search_by_key(&id, |it| it.key.mailbox);
        self.all.get(position.ok()?)
    }

    /// The mailboxes whose messages the user may read.
    pub fn readable(&self) -> impl Iterator<Item = &UserMailbox> {
        self.all.iter().filter(|it| it.is_readable())
    }

    /// The mailbox with a role. IMAP allows several with one special use, JMAP only one: it is the oldest.
    #[must_use]
    pub fn with_role(&self, role: SpecialUse) -> Option<&UserMailbox> {
        let mut all = self.all.iter();
        all.find(|it| it.mailbox.special_use == Some(role) && !it.mailbox.name.is_inbox())
    }

    /// The JMAP state of the emails and threads in these mailboxes.
    #[must_use]
    pub fn state(&self) -> EmailState {
        let modseq = self.readable().map(|it| it.state.highest_modseq.get()).max();
        let filled = self.readable().filter(|it| it.state.usage.messages > 0);
        EmailState::new((modseq.unwrap_or(0), u32::MAX), filled)
    }

    /// The thread merges up to a state. A merge that has happened in a mailbox which the user may not read counts from the user's next
    /// state on.
    pub(super) fn merged_threads(
        &self,
        snapshot: &View,
        state: EmailState,
    ) -> Result<MergedThreads, StoreError> {
        let Some(UserMailbox { key, .. }) = self.all.first() else {
            return Ok(MergedThreads::default());
        };
        MergedThreads::read(snapshot, key.tenant, key.account, ModSeq::new(state.at.0))
    }

    /// The mailbox, if the user may add a message with these flags to it.
    pub fn may_add(&self, id: MailboxId, flags: &Flags) -> Result<MailboxKey, ChangeRefusal> {
        self.require(id, Rights::INSERT.with(rights_for(flags)))
    }

    pub(super) fn require(&self, id: MailboxId, rights: Rights) -> Result<MailboxKey, ChangeRefusal> {
        let mailbox = self.get(id).ok_or(ChangeRefusal::NoSuchMailbox)?;
        let key = mailbox.rights.has(rights).then_some(mailbox.key);
        key.ok_or(ChangeRefusal::Forbidden)
    }
}

/// Whether a reader sees all mail of an account. Only such a reader may use the owner's index and its file.
pub(super) fn reads_whole_account(owner: AccountId, user: AccountId, access: &Access) -> bool {
    user == owner && access.reads_all_folders()
}

/// The rights that it takes to set or clear flags. RFC 4314 §4
pub(super) fn rights_for(flags: &Flags) -> Rights {
    let others = flags.system.without(SystemFlags::SEEN) != SystemFlags::NONE || !flags.keywords().is_empty();
    let needed = |is_needed, right| if is_needed { right } else { Rights::NONE };
    needed(!flags.system.unseen(), Rights::SEEN).with(needed(others, Rights::WRITE))
}

/// A position in the change history of an account: a MODSEQ, and a UID that orders the messages which have changed with that MODSEQ.
pub(super) type Moment = (u64, u32);

/// The state of emails and threads: the MODSEQ of the account at their last change, and a hash of the mailboxes that had messages
/// then. If one of these is deleted, or rights add or remove one, the hash shows that the changes are not known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EmailState {
    pub(super) at: Moment,
    filled: u64,
}

impl EmailState {
    pub(super) fn new<'m>(at: Moment, filled: impl Iterator<Item = &'m UserMailbox>) -> Self {
        let filled = digest(filled.map(|it| it.key.mailbox.to_bytes())).tail();
        Self { at, filled }
    }

    /// Reads what [`Display`](fmt::Display) writes.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (at, filled) = text.split_once('-')?;
        let at = match at.split_once('_') {
            Some((modseq, uid)) => (modseq.parse().ok()?, uid.parse().ok()?),
            None => (at.parse().ok()?, u32::MAX),
        };
        let filled = u64::from_str_radix(filled, 16).ok()?;
        Some(Self { at, filled })
    }
}

impl fmt::Display for EmailState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.at {
            (modseq, u32::MAX) => write!(f, "{modseq}-{:x}", self.filled),
            (modseq, uid) => write!(f, "{modseq}_{uid}-{:x}", self.filled),
        }
    }
}
