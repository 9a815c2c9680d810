//! The mailboxes of an account during a Mailbox/set, as its last change has left them.
//!
//! A call can change hundreds of mailboxes. So after a change that affects no other mailbox, only that one is read again.

use std::collections::BTreeSet;

use jmap::JmapError;
use jmap_server::{JmapCall, Result};
use mail_api::{UserMailbox, UserMailboxes};
use message::{
    MailboxId,
    mailbox::{MailboxName, ModSeq, Rights},
};
use store::{
    command::Command,
    key::mailbox::MailboxKey,
    read::{directory::account_state, mailbox},
    store::Store,
};

use super::list::{MailboxList, MailboxObject};
use crate::account;

pub(super) struct MailboxTree {
    pub(super) call: JmapCall,
    pub(super) mailboxes: UserMailboxes,
    pub(super) list: MailboxList,
    /// All mailboxes of the owner, including those that the user cannot see.
    pub(super) names: Vec<(MailboxName, MailboxId)>,
    pub(super) list_modseq: ModSeq,
    pub(super) subscriptions: BTreeSet<MailboxName>,
    /// The account's MODSEQ. The next change of its mailbox list gets the following number.
    modseq: ModSeq,
    /// Whether single mailboxes were replaced since the hash of `list` was computed.
    has_old_hash: bool,
}

impl MailboxTree {
    pub(super) async fn read(call: &JmapCall) -> Result<Self> {
        let read = |call: &JmapCall, store: &Store| {
            let snapshot = store.snapshot();
            let mailboxes = account(call)?.mailboxes()?;
            let state = account_state(&snapshot, call.tenant, call.account)?;
            let state = state.ok_or(JmapError::new("accountNotFound"))?;
            Ok(Self {
                call: call.clone(),
                list: MailboxList::read(call, &snapshot, &mailboxes)?,
                mailboxes,
                names: mailbox::names(&snapshot, call.tenant, call.account)?,
                list_modseq: state.list_modseq,
                subscriptions: mailbox::subscriptions(&snapshot, call.tenant, call.user)?,
                modseq: state.modseq,
                has_old_hash: false,
            })
        };
        call.read(read).await
    }

    /// The current Mailbox state string. The list of mailboxes is cached under it, so that the client can later ask for the changes.
    pub(super) async fn state(&mut self) -> Result<String> {
        if self.has_old_hash {
            *self = Self::read(&self.call).await?;
        }
        self.list.remember(&account(&self.call)?);
        Ok(self.list.state())
    }

    /// Commits the changes of one mailbox as a batch.
    pub(super) async fn commit(&mut self, id: MailboxId, commands: Vec<Command>) -> Result<()> {
        if commands.is_empty() {
            return Ok(());
        }
        let Some(expected) = self.list_modseq_after(&commands) else {
            return self.commit_all(vec![commands]).await;
        };

        let outcome = self.call.commit(commands).await;
        if outcome.is_err() || !self.read_one(id, expected).await? {
            *self = Self::read(&self.call).await?;
        }
        outcome.map(drop)
    }

    /// Commits batches until one fails, and reads all mailboxes again.
    pub(super) async fn commit_all(&mut self, batches: Vec<Vec<Command>>) -> Result<()> {
        if batches.is_empty() {
            return Ok(());
        }

        let mut outcome = Ok(());
        for commands in batches {
            outcome = self.call.commit(commands).await.map(drop);
            if outcome.is_err() {
                break;
            }
        }
        *self = Self::read(&self.call).await?;
        outcome
    }

    /// What `list_modseq` is after these commands if nobody else changes the account. `None` if they can affect other
    /// mailboxes, or if the user has rights that can be withdrawn meanwhile.
    fn list_modseq_after(&self, commands: &[Command]) -> Option<u64> {
        if !self.call.is_own() {
            return None;
        }
        let is_leaf = |path: &MailboxName| !self.names.iter().any(|(name, _)| name.is_below(path));
        let has_role = |id| self.list.get(id).is_some_and(|it| it.role.is_some());

        let mut expected = self.list_modseq.get();
        let next = self.modseq.get().checked_add(1)?;
        for command in commands {
            match command {
                Command::CreateMailbox(it) if is_leaf(&it.mailbox.name) => expected = next,
                Command::DeleteMailbox(it) if is_leaf(&it.name) && !has_role(it.mailbox.mailbox) => {
                    expected = next
                }
                Command::RenameMailbox(it) if is_leaf(&it.from) && is_leaf(&it.to) => expected = next,
                Command::SetMetadata(it) if it.special_use.is_none() => {}
                Command::RequireEmpty(_) | Command::SetAcl(_) | Command::Subscribe(_) => {}
                _ => return None,
            }
        }
        Some(expected)
    }

    /// Reads one of the user's own mailboxes again. Returns false if that is not enough, because others have changed the account.
    async fn read_one(&mut self, id: MailboxId, expected_list_modseq: u64) -> Result<bool> {
        // The role is kept, because the changes that are handled here never assign or remove a role.
        let role = self.list.get(id).and_then(|it| it.role.clone());
        let read = move |call: &JmapCall, store: &Store| {
            let snapshot = store.snapshot();
            let state = account_state(&snapshot, call.tenant, call.account)?;
            let subscriptions = mailbox::subscriptions(&snapshot, call.tenant, call.user)?;
            let key = MailboxKey::new(call.tenant, call.account, id);
            let Some(entry) = mailbox::entry(&snapshot, key)? else {
                return Ok((state, subscriptions, None));
            };

            let found = UserMailbox {
                key,
                mailbox: entry.mailbox,
                state: entry.state,
                rights: Rights::ALL,
            };
            let by_name = |name: &str| match MailboxName::new(name) {
                Ok(name) => Ok(mailbox::by_name(&snapshot, call.tenant, call.account, &name)?),
                Err(_) => Ok(None),
            };
            let object = MailboxObject::read(call, &snapshot, &found, role, &subscriptions, by_name)?;
            Ok((state, subscriptions, Some((found, object))))
        };
        let (state, subscriptions, current) = self.call.read(read).await?;
        let Some(state) = state.filter(|it| it.list_modseq.get() == expected_list_modseq) else {
            return Ok(false);
        };

        self.modseq = state.modseq;
        self.list_modseq = state.list_modseq;
        self.subscriptions = subscriptions;
        self.replace(id, current);
        Ok(true)
    }

    fn replace(&mut self, id: MailboxId, current: Option<(UserMailbox, MailboxObject)>) {
        self.has_old_hash = true;
        self.names.retain(|(_, other)| *other != id);
        self.mailboxes.all.retain(|it| it.key.mailbox != id);
        self.list.objects.retain(|it| it.id != id);

        if let Some((found, object)) = current {
            let at = self.names.partition_point(|(name, _)| *name < found.mailbox.name);
            self.names.insert(at, (found.mailbox.name.clone(), id));
            let at = self.list.objects.partition_point(|it| it.id < id);
            self.mailboxes.all.insert(at, found);
            self.list.objects.insert(at, object);
        }
    }
}
