//! Flags, moves and deletes a message. IMAP sessions learn of it through the change feed.

use mailbox::restricted::{has_assistant_keyword, record_deletions};
use message::{
    EmailAddress,
    mailbox::{FlagChange, Flags, Rights, Uid},
};
use operation_schema::{Problem, Server, Spec};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use spam::MailAction;
use store::{
    apply::Outcome,
    command::{ChangeFlags, Command, CopyMessages, Expunge},
};

use crate::{
    account::{MailAccount, MailId, StoredMail, no_message},
    overview::{flag_names, parse_flags},
};

/// The rights to take a message out of its mailbox.
const REMOVING: Rights = Rights::DELETE_MESSAGES.with(Rights::EXPUNGE);

/// The rights to change every flag. A restricted credential has either all of these rights to a mailbox, or may not change its
/// messages at all.
const FLAGGING: Rights = Rights::SEEN.with(Rights::WRITE).with(Rights::DELETE_MESSAGES);

/// A message after a change.
#[derive(Serialize, JsonSchema)]
pub struct ChangedMail {
    /// After a move, the new id.
    id: String,
    flags: Vec<String>,
    /// Whether the change was only checked.
    dry_run: bool,
}

impl ChangedMail {
    fn of(mail: &StoredMail, call: &Call) -> Self {
        Self {
            id: mail.id.to_string(),
            flags: flag_names(&mail.flags),
            dry_run: call.is_dry_run,
        }
    }
}

async fn train_filter(account: &MailAccount, action: MailAction, id: MailId) {
    spam::observe(
        &account.node,
        action,
        account.key(id.mailbox),
        [Uid::new(id.uid)].into_iter(),
    )
    .await;
}

/// Add flags to a message, then remove others: $seen, $answered, $flagged, $deleted, $draft, or keywords
#[derive(Deserialize, JsonSchema)]
pub struct MailFlag {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Id of the message, from mail list
    id: Arg<MailId>,
    /// Flags to add
    #[serde(default)]
    add: Vec<String>,
    /// Flags to remove
    #[serde(default)]
    remove: Vec<String>,
}

impl Operation for MailFlag {
    const SPEC: Spec = Spec::change("mail flag", "mail flag").on(Server::Running);
    type Answer = ChangedMail;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<ChangedMail, Problem> {
        let (add, remove) = (
            parse_flags(&self.add, "add")?,
            parse_flags(&self.remove, "remove")?,
        );
        let account = MailAccount::find(context, call, &self.address).await?;
        let mut mail = account.message(self.id.0).await?;
        account.require(mail.id.mailbox, FLAGGING)?;
        if has_assistant_keyword(&add) || has_assistant_keyword(&remove) {
            account
                .access()
                .require_unrestricted("changing the keyword $assistant")?;
        }

        if call.is_dry_run {
            mail.flags = mail.flags.with(&add).without(&remove);
            return Ok(ChangedMail::of(&mail, call));
        }
        // Add and remove in separate changes: replacing all flags would undo what another client changes meanwhile. Only adding can
        // exceed a limit.
        let given = |flags: Flags| (flags != Flags::default()).then_some(flags);
        for change in given(add)
            .map(FlagChange::Add)
            .into_iter()
            .chain(given(remove).map(FlagChange::Remove))
        {
            let action = MailAction::of_flags(&change);
            let change = ChangeFlags {
                mailbox: account.key(mail.id.mailbox),
                uids: vec![Uid::new(mail.id.uid)],
                change,
                unchanged_since: None,
            };
            context.propose(Command::ChangeFlags(change)).await?;
            if let Some(action) = action {
                train_filter(&account, action, mail.id).await;
            }
        }
        Ok(ChangedMail::of(&account.message(mail.id).await?, call))
    }
}

/// Move a message to another mailbox, where it has a new id
#[derive(Deserialize, JsonSchema)]
pub struct MailMove {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Id of the message, from mail list
    id: Arg<MailId>,
    /// Name of the other mailbox
    mailbox: String,
}

impl Operation for MailMove {
    const SPEC: Spec = Spec::change("mail move", "mail move").on(Server::Running);
    type Answer = ChangedMail;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<ChangedMail, Problem> {
        let account = MailAccount::find(context, call, &self.address).await?;
        let mut mail = account.message(self.id.0).await?;
        let mailbox = account.mailbox(&self.mailbox).await?;
        account.require(mail.id.mailbox, REMOVING)?;
        account.require(mailbox, Rights::INSERT)?;
        if account.is_used_by_assistant() {
            let source = mail.id.mailbox;
            account
                .read(move |account| account.check_assistant_move(source, mailbox))
                .await?;
        }

        if !call.is_dry_run && mailbox != mail.id.mailbox {
            let copy = CopyMessages {
                from: account.key(mail.id.mailbox),
                to: account.key(mailbox),
                uids: vec![Uid::new(mail.id.uid)],
                remove: true,
                rights: account.rights(mailbox),
            };
            let uid = match context.propose(Command::CopyMessages(copy)).await? {
                Outcome::Copied(copied) => copied.uids.first().map(|(_, new)| new.get()),
                _ => None,
            };
            let action = MailAction::CopiedFrom(account.key(mail.id.mailbox));
            mail.id = MailId {
                mailbox,
                uid: uid.ok_or_else(no_message)?,
            };
            train_filter(&account, action, mail.id).await;
        }
        Ok(ChangedMail::of(&mail, call))
    }
}

/// Delete a message permanently
#[derive(Deserialize, JsonSchema)]
pub struct MailDelete {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Id of the message, from mail list
    id: Arg<MailId>,
}

impl Operation for MailDelete {
    const SPEC: Spec =
        Spec::permanent("mail delete", "the message is not moved to Trash").on(Server::Running);
    type Answer = ChangedMail;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<ChangedMail, Problem> {
        let account = MailAccount::find(context, call, &self.address).await?;
        let mail = account.message(self.id.0).await?;
        account.require(mail.id.mailbox, REMOVING)?;

        if !call.is_dry_run {
            let expunge = Expunge {
                mailbox: account.key(mail.id.mailbox),
                uids: vec![Uid::new(mail.id.uid)],
                only_deleted: false,
            };
            if !account.access().is_unrestricted() {
                record_deletions(&account.node, &expunge).await?;
            }
            context.propose(Command::Expunge(expunge)).await?;
        }
        Ok(ChangedMail::of(&mail, call))
    }
}
