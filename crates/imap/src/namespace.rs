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
pub(crate) fn require_rights(rights: Rights, needed: Rights) -> Result<()> {
    if !rights.has(needed) {
        return Err(no("[NOPERM] permission denied"));
    }
    Ok(())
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
    /// The mailbox's name as this user sees it, with the namespace prefix if another account owns it.
    pub(crate) name: String,
    pub(crate) info: MailboxInfo,
    pub(crate) rights: Rights,
    /// The special-use attribute, such as `\Sent`. It is hidden for other users' mailboxes, because clients would file mail
    /// there.
    pub(crate) special_use: Option<&'static str>,
}

impl Namespace<'_> {
    /// Decodes a name or pattern from the client to UTF-8, with `/` as the separator. Its namespace prefix stays as the client
    /// wrote it.
    pub(crate) fn decode(self, given: &str) -> Result<String> {
        let given = &*self.backend.naming().swapped(given);
        if self.is_utf8 {
            Ok(given.to_owned())
        } else {
            utf7::decode_tolerantly(given).ok_or(no("[CANNOT] the name is not valid modified UTF-7"))
        }
    }

    /// The hierarchy separator as a quoted string, for a reply.
    pub(crate) fn separator(self) -> String {
        format!("\"{}\"", self.backend.naming().separator)
    }

    /// The user's domain, if the server is set to abbreviate the owners' addresses in the names of shared mailboxes. Otherwise
    /// the empty string.
    fn abbreviated_owner_domain(self) -> String {
        if !self.backend.naming().has_short_owners {
            return String::new();
        }
        let address = self.backend.address(self.user).unwrap_or_default();
        address.rsplit('@').next().unwrap_or_default().to_owned()
    }

    /// Converts a stored name to the form that is shown to clients, with the configured namespace prefixes.
    pub(crate) fn to_shown_name(self, name: &str) -> String {
        self.backend
            .naming()
            .shown(name, &self.abbreviated_owner_domain())
    }

    /// Converts a stored name to the form that is shown to clients, and encodes it for a reply.
    pub(crate) fn encode(self, name: &str) -> String {
        self.encode_shown(&self.to_shown_name(name))
    }

    /// Encodes a mailbox name that already has the configured namespace prefix for a reply: with the client's separator and
    /// character set, and quoted if needed.
    pub(crate) fn encode_shown(self, name: &str) -> String {
        let name = &*self.backend.naming().swapped(name);
        if !self.is_utf8 {
            astring(&utf7::encode(name))
        } else if name.is_ascii() {
            astring(name)
        } else {
            format!("\"{}\"", name.replace('\\', "\\\\").replace('"', "\\\""))
        }
    }

    /// Checks a name from the client, and returns its stored form.
    pub(crate) fn parse_name(self, given: &str) -> Result<MailboxName> {
        let checked = |name: &str| MailboxName::new(name).map_err(|error| no(format!("[CANNOT] {error}")));
        let decoded = self.decode(given)?;
        let shown = checked(decoded.strip_suffix('/').unwrap_or(&decoded))?;
        checked(
            &self
                .backend
                .naming()
                .stored(shown.as_str(), &self.abbreviated_owner_domain()),
        )
    }

    /// Splits a name from the client into the account that owns the mailbox, and the mailbox's name in that account.
    pub(crate) fn split_owner_and_name(self, given: &str) -> Result<(AccountId, MailboxName)> {
        let name = self.parse_name(given)?;
        let (first, rest) = name.as_str().split_once('/').unwrap_or((name.as_str(), ""));

        // The user's own mailbox wins over a public folder of the same name, so that it stays reachable once public folders
        // exist.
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

        // The owner's address ends with the first level that contains `@`, because its local part may contain `/`.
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

    /// Finds a mailbox, and checks that the user has the `needed` rights in it. A mailbox that the user may not see is reported
    /// as nonexistent. RFC 4314 §6
    pub(crate) fn find(self, given: &str, needed: Rights) -> Result<VisibleMailbox> {
        let (owner, name) = self.split_owner_and_name(given)?;
        let found = self.describe_for_user(self.backend.find(owner, &name)?)?;
        if !found
            .rights
            .has_any(Rights::LOOKUP.with(Rights::READ).with(needed))
        {
            return Err(ImapError::NoSuchMailbox);
        }
        require_rights(found.rights, needed)?;
        Ok(found)
    }

    /// All mailboxes that the user can see.
    pub(crate) fn list(self) -> Result<Vec<VisibleMailbox>> {
        let all = self
            .backend
            .mailboxes()?
            .into_iter()
            .map(|info| self.describe_for_user(info));
        all.filter(|found| match found {
            Ok(found) => found.rights.has(Rights::LOOKUP),
            Err(error) => *error != ImapError::NoSuchMailbox,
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

    /// The subscribed names. A login with a restricted credential gets only the names of mailboxes that it can see.
    pub(crate) fn subscriptions(self) -> Result<Vec<MailboxName>> {
        let mut subscriptions = self.backend.subscriptions()?;
        if self.backend.is_restricted() {
            let visible: BTreeSet<String> = self.list()?.into_iter().map(|mailbox| mailbox.name).collect();
            subscriptions.retain(|name| visible.contains(name.as_str()));
        }
        Ok(subscriptions)
    }

    /// The METADATA entries of a mailbox, or of the server for `None`. The caller has checked that the mailbox is readable. A login
    /// with a restricted credential gets no entries of the server.
    pub(crate) fn metadata(self, mailbox: Option<MailboxRef>) -> Result<Vec<(String, Bytes)>> {
        if mailbox.is_none() && self.backend.is_restricted() {
            return Ok(Vec::new());
        }
        self.backend.metadata(mailbox)
    }

    /// The quota as two pairs of usage and limit: first in bytes, then in messages. A login with a restricted credential sees no quota.
    pub(crate) fn quota(self) -> Result<[(u64, Option<u64>); 2]> {
        if self.backend.is_restricted() {
            return Ok([(0, None); 2]);
        }
        self.backend.quota()
    }

    fn describe_for_user(self, info: MailboxInfo) -> Result<VisibleMailbox> {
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
