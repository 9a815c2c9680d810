//! The type [`Access`], which says what a credential may do in its account, and the folder rights that a restricted credential can
//! have. The directory's snapshot holds `Access` values, so this module must not import the directory.

use std::sync::Arc;

use message::{EmailAddress, MailboxId, mailbox::Rights};
use operation_schema::{Problem, Scope, Scopes};
use store::record::{
    collection::{AccessLevel, CollectionKind},
    restriction::{McpScope, Restriction},
};

/// The IMAP ACL rights `lr`: reading a folder, without setting `\Seen`.
pub(crate) const READ_RIGHTS: Rights = Rights::LOOKUP.with(Rights::READ);

/// The IMAP ACL rights `lisw`: adding drafts with their flags.
const DRAFT_RIGHTS: Rights = Rights::LOOKUP
    .with(Rights::INSERT)
    .with(Rights::SEEN)
    .with(Rights::WRITE);

/// The IMAP ACL rights `lrswite`: every action on the messages of a folder, but none on the folder itself.
pub(crate) const WRITE_RIGHTS: Rights = READ_RIGHTS
    .with(DRAFT_RIGHTS)
    .with(Rights::DELETE_MESSAGES)
    .with(Rights::EXPUNGE);

/// What a credential may do within its account. An `Access` can only reduce the account's rights, never extend them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Access(Option<Arc<Restriction>>);

impl From<Restriction> for Access {
    fn from(restriction: Restriction) -> Self {
        Self(Some(Arc::new(restriction)))
    }
}

impl Access {
    /// Unrestricted access: the credential may do everything that the account may do.
    pub const FULL: Self = Self(None);

    /// No access at all. Used for a credential that has ended, or whose restriction cannot be read.
    #[must_use]
    pub fn nothing() -> Self {
        Restriction::default().into()
    }

    /// Whether the credential may do everything that its account may do.
    #[must_use]
    pub const fn is_unrestricted(&self) -> bool {
        self.0.is_none()
    }

    /// Checks that the credential is unrestricted. `what` names the refused action in the error message, such as a JMAP method.
    ///
    /// # Errors
    /// Fails with "not allowed" if the credential is restricted.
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

    /// The credential's rights to a mailbox: the account's rights `granted`, reduced by the restriction.
    #[must_use]
    pub fn rights(&self, mailbox: MailboxId, granted: Rights) -> Rights {
        let Some(restriction) = self.restriction() else {
            return granted;
        };

        let named = restriction.folders.iter().find(|(id, _)| *id == mailbox);
        let mut allowed = named.map_or(Rights::NONE, |(_, rights)| *rights);
        if restriction.reads_all_folders {
            allowed = allowed.with(READ_RIGHTS);
        }
        if restriction.drafts == Some(mailbox) {
            allowed = allowed.with(DRAFT_RIGHTS);
        }

        granted.without(Rights::ALL.without(allowed))
    }

    /// Whether the credential may read every folder that the account can read.
    #[must_use]
    pub fn reads_all_folders(&self) -> bool {
        self.restriction()
            .is_none_or(|restriction| restriction.reads_all_folders)
    }

    /// The folder to which a restricted credential may add drafts.
    #[must_use]
    pub fn drafts_folder(&self) -> Option<MailboxId> {
        self.restriction()?.drafts
    }

    /// Whether the credential may send from an address, provided that the account may. An address with a tag counts as a different
    /// address.
    #[must_use]
    pub fn may_send(&self, from: &EmailAddress) -> bool {
        let Some(restriction) = self.restriction() else {
            return true;
        };

        let wanted = from.lookup_key();
        restriction
            .senders
            .iter()
            .any(|sender| sender.lookup_key() == wanted)
    }

    /// The addresses from which a restricted credential is allowed to send. Empty for an unrestricted credential.
    #[must_use]
    pub fn listed_senders(&self) -> &[EmailAddress] {
        self.restriction().map_or(&[], |restriction| &restriction.senders)
    }

    /// Whether there is any address from which the credential may send.
    #[must_use]
    pub fn may_send_at_all(&self) -> bool {
        self.restriction()
            .is_none_or(|restriction| !restriction.senders.is_empty())
    }

    /// The highest access level that the credential has to calendars, address books or other collections of this kind. `None` if
    /// those collections are hidden.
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

    /// The API scopes for mail, calendars and contacts that this credential's restriction leaves usable.
    #[must_use]
    pub fn scopes(&self) -> Scopes {
        let Some(restriction) = self.restriction() else {
            return Scopes::MAIL;
        };

        let highest_level = restriction.calendars.max(restriction.contacts);
        let changes_folder = restriction
            .folders
            .iter()
            .any(|(_, rights)| *rights != READ_RIGHTS);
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

    /// The groups of MCP tools that the credential may use. Empty unless the credential is a token for MCP.
    #[must_use]
    pub fn mcp_scopes(&self) -> &[McpScope] {
        self.restriction().map_or(&[], |restriction| &restriction.mcp)
    }

    /// Whether the credential is a token for MCP with this scope.
    #[must_use]
    pub fn has_mcp_scope(&self, scope: McpScope) -> bool {
        self.mcp_scopes().contains(&scope)
    }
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
            folders: vec![(NAMED, WRITE_RIGHTS)],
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
        assert_eq!(letters(&Access::FULL, READ_RIGHTS), ["lr", "lr", "lr"]);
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
