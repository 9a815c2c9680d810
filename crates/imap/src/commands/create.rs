//! The command CREATE, which can also give the new mailbox a special use. RFC 9051 §6.3.4, RFC 6154 §3

use icu_normalizer::ComposingNormalizerBorrowed;
use message::{
    AccountId, MailboxId,
    mailbox::{MailboxName, Rights, SpecialUse},
};

use crate::{
    backend::{ListChange, MailboxRef},
    context::{CommandContext, Completion},
    failure::{ImapError, Result, bad, no},
    namespace::{Namespace, parents, parse_special_use, require_rights},
    parser::Parser,
};

pub(super) async fn create(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    let user = cx.session.require_authenticated()?;
    let name = args.space()?.text()?;
    let mut uses = Vec::new();
    args.options(|option, args| match option {
        "USE" => args
            .space()?
            .list(|args| args.require("\\")?.atom())
            .map(|names| uses = names),
        _ => Err(bad("unknown option")),
    })?;
    args.end()?;

    let new = NewName::check(cx.namespace()?, &name)?;
    let special_use = match uses[..] {
        [] => None,
        [name] if new.owner == user => Some(parse_special_use(&format!("\\{name}"))?),
        _ => {
            return Err(no(
                "[USEATTR] a mailbox has one special use, which its owner sets",
            ));
        }
    };

    let created = new.create(cx, special_use).await?;
    Ok(format!("[MAILBOXID (F{})] completed", created.id).into())
}

/// A name that the user may give to a mailbox.
pub(super) struct NewName {
    pub(super) owner: AccountId,
    pub(super) name: MailboxName,
    /// The nearest ancestor of the new name that exists as a mailbox.
    parent: Option<MailboxId>,
    /// The ancestors between `parent` and the new name, which do not exist yet.
    missing: Vec<MailboxName>,
}

impl NewName {
    /// Checks that the name is valid and that the user may create it, and finds its missing parents.
    pub(super) fn check(namespace: Namespace<'_>, given: &str) -> Result<Self> {
        let (owner, name) = match namespace.split_owner_and_name(given) {
            Err(ImapError::NoSuchMailbox) => return Err(no("[NOPERM] permission denied")),
            located => located?,
        };

        let text = name.as_str();

        // The levels `.` and `..` mean nothing to the store, but some clients use mailbox names as file paths.
        if text.split('/').any(|level| matches!(level, "." | "..")) {
            return Err(no("[CANNOT] a mailbox name has no level . or .."));
        }
        if namespace.is_utf8 && !ComposingNormalizerBorrowed::new_nfc().is_normalized(text) {
            return Err(no("[CANNOT] the name is not in Unicode normalization form C"));
        }

        let mut parent = None;
        let mut missing = Vec::new();
        for name in parents(text).flat_map(MailboxName::new) {
            match namespace.backend.find(owner, &name) {
                Err(ImapError::NoSuchMailbox) => missing.push(name),
                found => {
                    parent = Some(found?.mailbox);
                    missing = Vec::new();
                }
            }
        }

        if owner != namespace.user {
            require_rights(
                parent.map_or(Ok(Rights::NONE), |parent| namespace.rights(parent))?,
                Rights::CREATE,
            )?;
        }

        Ok(Self {
            owner,
            name,
            parent: parent.map(|parent| parent.id),
            missing,
        })
    }

    pub(super) async fn create(
        &self,
        cx: &mut CommandContext<'_>,
        special_use: Option<SpecialUse>,
    ) -> Result<MailboxRef> {
        cx.backend
            .change(self.build_create_change(&self.name, special_use))
            .await?;
        self.create_parents(cx).await;
        Ok(cx.backend.find(self.owner, &self.name)?.mailbox)
    }

    /// Creates the missing parents. A failure does not fail the command: that parent is then listed as `\Noselect`.
    pub(super) async fn create_parents(&self, cx: &mut CommandContext<'_>) {
        for name in &self.missing {
            drop(cx.backend.change(self.build_create_change(name, None)).await);
        }
    }

    fn build_create_change(&self, name: &MailboxName, special_use: Option<SpecialUse>) -> ListChange {
        ListChange::Create {
            owner: self.owner,
            name: name.clone(),
            special_use,
            parent: self.parent,
        }
    }
}
