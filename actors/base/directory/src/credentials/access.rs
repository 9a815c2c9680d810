//! The one value that says what a credential may do within its account.
//!
//! Every protocol takes an [`Access`] at the login, and asks it besides the account's own rights. A restriction never changes, so the
//! value holds as long as [the credential does](crate::DirectorySnapshot::check_credential).

use std::sync::Arc;

use message::{EmailAddress, MailboxId, mailbox::Rights};
use operation_schema::{Problem, Scope, Scopes};
use runtime::admin::{AdminContext, Caller};
use store::record::collection::{AccessLevel, CollectionKind};
pub use store::record::restriction::{McpScope, Restriction};

use crate::Directory;

/// `lr`: reading a folder, without setting `\Seen`.
pub(crate) const READING: Rights = Rights::LOOKUP.with(Rights::READ);

/// `lisw`: adding drafts with their flags.
const DRAFTING: Rights = Rights::LOOKUP
    .with(Rights::INSERT)
    .with(Rights::SEEN)
    .with(Rights::WRITE);

/// `lrswite`: all that can be done with the messages of a folder, and nothing with the folder itself.
pub(crate) const CHANGING: Rights = READING
    .with(DRAFTING)
    .with(Rights::DELETE_MESSAGES)
    .with(Rights::EXPUNGE);

/// What a credential may do within its account. It only takes rights away, and never adds one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Access(Option<Arc<Restriction>>);

impl From<Restriction> for Access {
    fn from(restriction: Restriction) -> Self {
        Self(Some(Arc::new(restriction)))
    }
}

impl Access {
    /// All that the account may do.
    pub const FULL: Self = Self(None);

    /// The access of a credential that has ended, or whose restriction cannot be read.
    #[must_use]
    pub fn nothing() -> Self {
        Restriction::default().into()
    }

    /// Whether the credential may do all that its account may.
    #[must_use]
    pub const fn is_unrestricted(&self) -> bool {
        self.0.is_none()
    }

    /// Refuses a restricted credential. `what` is the subject of the refusal, such as the name of a method.
    ///
    /// # Errors
    /// That it is not allowed.
    pub fn require_unrestricted(&self, what: &str) -> Result<(), Problem> {
        if self.is_unrestricted() {
            return Ok(());
        }
        Err(Problem::not_allowed(format!(
            "{what} is not possible with a restricted password or token"
        )))
    }

    pub(crate) fn restriction(&self) -> Option<&Restriction> {
        self.0.as_deref()
    }

    /// Those of the account's rights to a mailbox that the credential has too.
    #[must_use]
    pub fn rights(&self, mailbox: MailboxId, granted: Rights) -> Rights {
        let Some(restriction) = self.restriction() else {
            return granted;
        };

        let named = restriction.folders.iter().find(|(id, _)| *id == mailbox);
        let mut allowed = named.map_or(Rights::NONE, |(_, rights)| *rights);
        if restriction.reads_all_folders {
            allowed = allowed.with(READING);
        }
        if restriction.drafts == Some(mailbox) {
            allowed = allowed.with(DRAFTING);
        }

        granted.without(Rights::ALL.without(allowed))
    }

    /// Whether no folder that the account can read is hidden from the credential.
    #[must_use]
    pub fn reads_all_folders(&self) -> bool {
        self.restriction().is_none_or(|it| it.reads_all_folders)
    }

    /// The folder to which a restricted credential may add drafts.
    #[must_use]
    pub fn drafts_folder(&self) -> Option<MailboxId> {
        self.restriction()?.drafts
    }

    /// Whether the credential may send from an address, provided that the account may. A tag makes another address.
    #[must_use]
    pub fn may_send(&self, from: &EmailAddress) -> bool {
        let Some(restriction) = self.restriction() else {
            return true;
        };

        let wanted = from.lookup_key();
        restriction.senders.iter().any(|it| it.lookup_key() == wanted)
    }

    /// The addresses that a restriction names for sending. Empty for an unrestricted credential.
    #[must_use]
    pub fn listed_senders(&self) -> &[EmailAddress] {
        self.restriction().map_or(&[], |it| &it.senders)
    }

    /// Whether there is any address from which the credential may send.
    #[must_use]
    pub fn may_send_at_all(&self) -> bool {
        self.restriction().is_none_or(|it| !it.senders.is_empty())
    }

    /// The highest access to collections of a kind. With `None` they are hidden.
    #[must_use]
    pub fn collections(&self, kind: CollectionKind) -> Option<AccessLevel> {
        let Some(restriction) = self.restriction() else {
            return Some(AccessLevel::Owner);
        };

        match kind {
            CollectionKind::Calendar | CollectionKind::Tasks | CollectionKind::Notes => restriction.calendars,
            CollectionKind::Contacts => restriction.contacts,
            CollectionKind::Files => None,
        }
    }

    /// The scopes for mail, calendars and contacts of which the credential can make any use.
    #[must_use]
    pub fn scopes(&self) -> Scopes {
        let Some(restriction) = self.restriction() else {
            return Scopes::MAIL;
        };

        let highest_level = restriction.calendars.max(restriction.contacts);
        let changes_folder = restriction.folders.iter().any(|(_, rights)| *rights != READING);
        let writes =
            changes_folder || restriction.drafts.is_some() || highest_level > Some(AccessLevel::Read);
        let reads_mail = restriction.reads_all_folders || !restriction.folders.is_empty();

        let mut scopes = Vec::new();
        if reads_mail || writes || highest_level.is_some() {
            scopes.push(Scope::MailRead);
        }
        if writes {
            scopes.push(Scope::MailWrite);
        }
        if self.may_send_at_all() {
            scopes.push(Scope::MailSend);
        }
        Scopes::of(&scopes)
    }

    /// Empty, unless the credential is a token for MCP.
    #[must_use]
    pub fn mcp_scopes(&self) -> &[McpScope] {
        self.restriction().map_or(&[], |it| &it.mcp)
    }

    /// Whether the credential is a token for MCP with this scope.
    #[must_use]
    pub fn has_mcp_scope(&self, scope: McpScope) -> bool {
        self.mcp_scopes().contains(&scope)
    }
}

/// The access of the caller of an operation.
///
/// A [`Caller`] can name only a token or a session. Without one it is unrestricted, so a protocol that takes restricted app
/// passwords must not run operations for them.
///
/// # Errors
/// When the caller has a token or a session, and the server is not running.
pub fn of_caller(context: &AdminContext, caller: &Caller) -> Result<Access, Problem> {
    let Some(id) = &caller.credential else {
        return Ok(Access::FULL);
    };
    Ok(context.service::<Directory>()?.snapshot().access_of_stored(id))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMED: MailboxId = MailboxId::from_bytes([1; 16]);
    const DRAFTS: MailboxId = MailboxId::from_bytes([2; 16]);
    const OTHER: MailboxId = MailboxId::from_bytes([3; 16]);

    fn letters(access: &Access, granted: Rights) -> [String; 3] {
        [NAMED, DRAFTS, OTHER].map(|mailbox| access.rights(mailbox, granted).to_string())
    }

    #[test]
    fn a_restriction_only_takes_rights_away() {
        let mut restriction = Restriction {
            folders: vec![(NAMED, CHANGING)],
            drafts: Some(DRAFTS),
            ..Restriction::default()
        };
        let access = Access::from(restriction.clone());
        assert_eq!(letters(&access, Rights::ALL), ["lrswite", "lswi", ""]);
        assert_eq!(letters(&access, Rights::LOOKUP), ["l", "l", ""]);

        restriction.reads_all_folders = true;
        assert_eq!(
            letters(&restriction.into(), Rights::ALL),
            ["lrswite", "lrswi", "lr"]
        );
        assert_eq!(letters(&Access::nothing(), Rights::ALL), ["", "", ""]);
        assert_eq!(letters(&Access::FULL, READING), ["lr", "lr", "lr"]);
    }

    #[test]
    fn a_sender_matches_in_any_case_but_not_with_a_tag() {
        let address = |text: &str| EmailAddress::parse_utf8(text).unwrap();
        let access = Access::from(Restriction {
            senders: vec![address("shop@example.org")],
            ..Restriction::default()
        });

        assert!(access.may_send(&address("Shop@Example.org")));
        assert!(!access.may_send(&address("shop+a@example.org")));
        assert_eq!(access.scopes().names(), ["mail:send"]);
        assert_eq!(Access::nothing().scopes(), Scopes::default());
    }
}
