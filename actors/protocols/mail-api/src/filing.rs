//! Where an AI assistant may put mail. An assistant neither deletes nor sends, so it also must not file a message where it is
//! deleted sooner, or where more people can read it.
//!
//! Names, retentions and shares can change after a token is made, so each request is checked. The refusals name no mailbox,
//! because a sender can choose such a name through Sieve. The members of a team read all its mailboxes without an entry in an ACL,
//! so they never cause a refusal.

use std::time::Duration;

use message::{
    AccountId, MailboxId,
    mailbox::{Rights, SEPARATOR, SpecialUse},
};
use operation_schema::Problem;
use store::{
    read::{
        mailbox::{MailboxEntry, acl, mailboxes},
        retention::policy,
    },
    record::{
        mailbox::Mailbox,
        people::ANYONE,
        retention::{OTHER_FOLDERS, RetentionPolicy},
    },
    view::View,
};

use crate::account::MailAccount;

impl MailAccount {
    /// Whether the caller has a token for MCP.
    pub(crate) fn is_used_by_assistant(&self) -> bool {
        !self.access().mcp_scopes().is_empty()
    }

    /// Checks that a move by an assistant neither deletes the message in the end nor shows it to more people. Blocks.
    pub(crate) fn check_assistant_move(&self, from: MailboxId, to: MailboxId) -> Result<(), Problem> {
        let view = self.node.store.snapshot();
        let all = mailboxes(&view, self.tenant, self.id)?;
        let find = |id: MailboxId| {
            let entry = all.iter().find(|entry| entry.id == id);
            entry
                .map(|entry| &entry.mailbox)
                .ok_or_else(|| Problem::not_found("the mailbox has just been deleted"))
        };
        let source = find(from)?;
        let target = find(to)?;
        let policy = policy(&view, self.tenant)?;

        let reason = if is_discarded(target, &all) {
            "lies in the trash or in junk"
        } else if retention(&policy, target) < retention(&policy, source) {
            "deletes its mail sooner than the folder of the message"
        } else if self.has_further_readers(&view, to, from)? {
            "is shared with people who cannot read the folder of the message"
        } else {
            return Ok(());
        };
        Err(
            Problem::not_allowed(format!("an assistant cannot move mail to a folder that {reason}"))
                .in_field("mailbox"),
        )
    }

    /// Checks that whoever reads the drafts can also read all mail that the assistant could copy into one. The INBOX always
    /// counts, because the assistant may have another token. Blocks.
    pub(crate) fn check_assistant_draft(&self, drafts: MailboxId) -> Result<(), Problem> {
        let view = self.node.store.snapshot();
        for entry in mailboxes(&view, self.tenant, self.id)? {
            let is_source = entry.mailbox.name.is_inbox() || self.rights(entry.id).has(Rights::READ);
            if is_source && self.has_further_readers(&view, drafts, entry.id)? {
                return Err(Problem::not_allowed(
                    "an assistant cannot save a draft, because the folder for drafts is shared with people who cannot read the \
                     inbox and all folders of the assistant",
                ));
            }
        }
        Ok(())
    }

    /// Whether `target` is shared with an account or a group with which `source` is not shared.
    fn has_further_readers(
        &self,
        view: &View,
        target: MailboxId,
        source: MailboxId,
    ) -> Result<bool, Problem> {
        let of_target = self.readers(view, target)?;
        if of_target.is_empty() {
            return Ok(false);
        }
        let of_source = self.readers(view, source)?;
        Ok(!of_source.contains(&ANYONE) && of_target.iter().any(|reader| !of_source.contains(reader)))
    }

    /// The accounts and groups that the ACL of a mailbox lets read it, or give themselves that right.
    fn readers(&self, view: &View, mailbox: MailboxId) -> Result<Vec<AccountId>, Problem> {
        let mut grants = acl(view, self.key(mailbox))?;
        grants.retain(|(_, rights)| rights.has_any(Rights::READ.with(Rights::ADMINISTER)));
        Ok(grants.into_iter().map(|(grantee, _)| grantee).collect())
    }
}

/// Whether a mailbox is for trash or junk, or lies below such a mailbox. Mail clients delete a folder by moving it into the trash.
fn is_discarded(mailbox: &Mailbox, all: &[MailboxEntry]) -> bool {
    let mut bins = all.iter().map(|entry| &entry.mailbox).filter(|it| {
        matches!(it.special_use, Some(SpecialUse::Trash | SpecialUse::Junk)) && !it.name.is_inbox()
    });
    bins.any(|bin| {
        let rest = mailbox.name.as_str().strip_prefix(bin.name.as_str());
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(SEPARATOR))
    })
}

/// How long the sweeper leaves messages in a mailbox that is not for trash or junk. `Duration::MAX` is for ever.
fn retention(policy: &RetentionPolicy, mailbox: &Mailbox) -> Duration {
    let limit = policy
        .of_mailbox(mailbox)
        .or_else(|| policy.folders.get(OTHER_FOLDERS).copied());
    limit.filter(|limit| !limit.is_zero()).unwrap_or(Duration::MAX)
}
