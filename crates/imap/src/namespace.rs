//! Mailboxes as one user sees them: their own without a prefix, shared ones under `Other Users/<address>/`, and public ones
//! under `Public Folders/`. These are the stored forms of names; [`Naming`] says how clients write them. RFC 2342
//!
//! A restricted login sees less: fewer rights, fewer mailboxes, and no facts about the account as a whole.

use std::collections::BTreeSet;

use bytes::Bytes;
#[cfg(doc)]
use message::mailbox::Naming;
pub use message::mailbox::{OTHER_USERS, PUBLIC_FOLDERS};
use message::{
    AccountId,
    mailbox::{MailboxName, Rights, SpecialUse},
};

use crate::{
    backend::{Backend, MailboxInfo, MailboxRef},
    failure::{ImapError, Result, no},
    string::astring,
    utf7,
};

pub(crate) fn parse_special_use(attribute: &str) -> Result<SpecialUse> {
    SpecialUse::parse(attribute).ok_or(no("[USEATTR] this special use is not supported"))
}

/// The names of the parents of a mailbox, from the top.
pub(crate) fn parents(name: &str) -> impl DoubleEndedIterator<Item = &str> {
    name.match_indices('/').map(|(end, _)| name.split_at(end).0)
}

/// Refuses a command that needs rights which the user does not have.
pub(crate) fn require(rights: Rights, needed: Rights) -> Result<()> {
    rights
        .has(needed)
        .then_some(())
        .ok_or(no("[NOPERM] permission denied"))
}

/// The mailboxes of a user who has logged in.
#[derive(Clone, Copy)]
pub(crate) struct Namespace<'b> {
    pub(crate) backend: &'b dyn Backend,
    pub(crate) user: AccountId,
    /// Whether the client uses UTF-8 for names, and not modified UTF-7.
    pub(crate) is_utf8: bool,
}

/// A mailbox that the user has access to.
#[derive(Clone, Debug)]
pub(crate) struct VisibleMailbox {
    /// Its name for this user.
    pub(crate) name: String,
    pub(crate) info: MailboxInfo,
    pub(crate) rights: Rights,
    /// The attribute of its special use. Those of other users are hidden, or clients would file mail there.
    pub(crate) special_use: Option<&'static str>,
}

impl Namespace<'_> {
    /// A name or pattern from the client, in UTF-8 and in the shown form.
    pub(crate) fn decode(self, given: &str) -> Result<String> {
        let given = &*self.backend.naming().swapped(given);
        match self.is_utf8 {
            true => Ok(given.to_owned()),
            false => {
                utf7::decode_tolerantly(given).ok_or(no("[CANNOT] the name is not valid modified UTF-7"))
            }
        }
    }

    /// The separator of levels, for a reply.
    pub(crate) fn separator(self) -> String {
        format!("\"{}\"", self.backend.naming().separator)
    }

    /// The domain of the user, if names depend on it.
    fn domain(self) -> String {
        if !self.backend.naming().has_short_owners {
            return String::new();
        }
        let address = self.backend.address(self.user).unwrap_or_default();
        address.rsplit('@').next().unwrap_or_default().to_owned()
    }

    /// The shown form of a stored name.
    pub(crate) fn shown(self, name: &str) -> String {
        self.backend.naming().shown(name, &self.domain())
    }

    /// A stored name for a reply.
    pub(crate) fn encode(self, name: &str) -> String {
        self.encode_shown(&self.shown(name))
    }

    pub(crate) fn encode_shown(self, name: &str) -> String {
        let name = &*self.backend.naming().swapped(name);
        match self.is_utf8 {
            true if name.is_ascii() => astring(name),
            true => format!("\"{}\"", name.replace('\\', "\\\\").replace('"', "\\\"")),
            false => astring(&utf7::encode(name)),
        }
    }

    /// Checks a name from the client, and returns its stored form.
    pub(crate) fn name(self, given: &str) -> Result<MailboxName> {
        let checked = |name: &str| MailboxName::new(name).map_err(|why| no(format!("[CANNOT] {why}")));
        let decoded = self.decode(given)?;
        let shown = checked(decoded.strip_suffix('/').unwrap_or(&decoded))?;
        checked(&self.backend.naming().stored(shown.as_str(), &self.domain()))
    }

    /// The account to which a name from the client belongs, and the name there.
    pub(crate) fn locate(self, given: &str) -> Result<(AccountId, MailboxName)> {
        let name = self.name(given)?;
        let (first, rest) = name.as_str().split_once('/').unwrap_or((name.as_str(), ""));
        // A mailbox that the user had before there were public folders stays reachable.
        if first == PUBLIC_FOLDERS
            && let Some(owner) = self.backend.public_owner()
            && self.backend.find(self.user, &name).is_err()
        {
            return Ok((
                owner,
                MailboxName::new(rest).map_err(|_| ImapError::NoSuchMailbox)?,
            ));
        }
        if first != OTHER_USERS {
            return Ok((self.user, name));
        }
        // A local part may contain `/`.
        let shared = parents(rest)
            .find(|address| address.contains('@'))
            .and_then(|address| {
                let owner = self
                    .backend
                    .account(address)
                    .filter(|owner| *owner != self.user)?;
                Some((owner, MailboxName::new(rest.get(address.len() + 1..)?).ok()?))
            });
        shared.ok_or(ImapError::NoSuchMailbox)
    }

    /// Finds a mailbox in which the user needs some rights. One that the user cannot see does not exist. RFC 4314 §6
    pub(crate) fn find(self, given: &str, needed: Rights) -> Result<VisibleMailbox> {
        let (owner, name) = self.locate(given)?;
        let found = self.visible(self.backend.find(owner, &name)?)?;
        if !found
            .rights
            .has_any(Rights::LOOKUP.with(Rights::READ).with(needed))
        {
            return Err(ImapError::NoSuchMailbox);
        }
        require(found.rights, needed)?;
        Ok(found)
    }

    /// All mailboxes that the user can see.
    pub(crate) fn list(self) -> Result<Vec<VisibleMailbox>> {
        let all = self
            .backend
            .mailboxes()?
            .into_iter()
            .map(|info| self.visible(info));
        all.filter(|found| match found {
            Ok(found) => found.rights.has(Rights::LOOKUP),
            Err(why) => *why != ImapError::NoSuchMailbox,
        })
        .collect()
    }

    /// The rights of this login in a mailbox.
    pub(crate) fn rights(self, mailbox: MailboxRef) -> Result<Rights> {
        let granted = if mailbox.owner == self.user {
            Rights::ALL
        } else {
            self.backend.rights(mailbox, self.user)?
        };
        Ok(self.backend.limit_rights(mailbox, granted))
    }

    /// The subscribed names. A restricted login gets only those of the mailboxes that it can see.
    pub(crate) fn subscriptions(self) -> Result<Vec<MailboxName>> {
        let mut subscriptions = self.backend.subscriptions()?;
        if self.backend.is_restricted() {
            let visible: BTreeSet<String> = self.list()?.into_iter().map(|mailbox| mailbox.name).collect();
            subscriptions.retain(|name| visible.contains(name.as_str()));
        }
        Ok(subscriptions)
    }

    /// The entries of a mailbox that the caller has found readable, or of the server. A restricted login gets none of the server.
    pub(crate) fn metadata(self, mailbox: Option<MailboxRef>) -> Result<Vec<(String, Bytes)>> {
        if mailbox.is_none() && self.backend.is_restricted() {
            return Ok(Vec::new());
        }
        self.backend.metadata(mailbox)
    }

    /// The usage and the limit of bytes, and of messages. To a restricted login, the account looks like one without a quota.
    pub(crate) fn quota(self) -> Result<[(u64, Option<u64>); 2]> {
        if self.backend.is_restricted() {
            return Ok([(0, None); 2]);
        }
        self.backend.quota()
    }

    fn visible(self, info: MailboxInfo) -> Result<VisibleMailbox> {
        let (name, special_use) = if info.mailbox.owner == self.user {
            (info.name.to_string(), info.special_use.map(SpecialUse::attribute))
        } else if self.backend.public_owner() == Some(info.mailbox.owner) {
            (format!("{PUBLIC_FOLDERS}/{}", info.name), None)
        } else {
            let owner = self
                .backend
                .address(info.mailbox.owner)
                .ok_or(ImapError::NoSuchMailbox)?;
            (format!("{OTHER_USERS}/{owner}/{}", info.name), None)
        };
        Ok(VisibleMailbox {
            name,
            rights: self.rights(info.mailbox)?,
            info,
            special_use,
        })
    }
}
