//! The IMAP [`Backend`] that reads the directory and the store. Every store key is built with the logged-in user's tenant, so a
//! session cannot reach another tenant's data.

use std::{sync::Arc, task::Waker};

use ::mailbox::{
    content::{TenantMessages, unavailable},
    restricted::without_assistant_keyword,
    views::{self, OwnView, Subscription, ViewCache},
    watchers::{SessionWatch, Watchers},
};
use auth::{LoginName, LoginRequest, LoginStep};
use bytes::Bytes;
use connection::{
    ConnectionState, SessionSettings,
    sasl::{Logins, Sasl},
};
use directory::credentials::access::Access;
use imap::{
    ImapError, ImapSettings, NumberSet, Result,
    backend::{
        Backend, CopiedUids, CopyRequest, ListChange, MailboxInfo, MailboxRef, MessageContent,
        MessageDetails, MessageSource, Pending,
    },
    view::{MailboxCounters, MailboxView},
};
use indexer::SearchIndex;
use managesieve_server::renamed_folder::rename_with_rules;
use message::{AccountId, EmailAddress, Id, TenantId, Timestamp};
use parking_lot::Mutex;
use runtime::node::Node;
use search::{BlockMatches, TextKey};
use spam::MailAction;
use store::{
    command::{
        Batch, ChangeFlags, Command, CopyMessages, CreateMailbox, DeleteMailbox, MarkRecent, NewMailbox,
        Proposal, RenameMailbox, RenamedMailbox, SetAcl, SetMetadata, Subscribe,
    },
    key::mailbox::MailboxKey,
    read::{
        directory::account_state,
        mailbox::{self, MailboxEntry},
    },
    record::mailbox::{FlagChange, Flags, MailboxName, ModSeq, Naming, Rights, Uid},
    record::people::ANYONE,
    view::View,
};
use supervision::boxed;

use crate::{
    assistant_keyword,
    commits::Commits,
    empty_inbox::{self, is_empty_inbox},
    metadata,
    own_seen::OwnSeenView,
};

/// The settings, caches and handles that all IMAP sessions of one listener share.
pub struct Parts {
    /// The listener's limits, timeouts and SASL mechanisms.
    pub settings: SessionSettings<ImapSettings>,
    /// This node's store, clock, id generator and thread pools.
    pub node: Node,
    /// The directory of accounts, the check of credentials, and the rate limits.
    pub logins: Logins,
    /// The cache of mailboxes' in-memory message lists (views), which all sessions share.
    pub views: Arc<ViewCache>,
    /// The full-text index, for SEARCH.
    pub index: SearchIndex,
    /// The registry through which sessions are woken when an account changes.
    pub watchers: Watchers,
}

pub(crate) struct StoreBackend {
    pub(crate) parts: Arc<Parts>,
    pub(crate) user: Option<(TenantId, AccountId)>,
    /// The access that the login's credential grants. Before the login it grants nothing.
    pub(crate) access: Access,
    pub(crate) connection: Arc<ConnectionState>,
    pub(crate) sasl: Sasl,
    pub(crate) waker: Waker,
    /// The session's registration for wake-ups when one of the accounts that NOTIFY reports on changes.
    pub(crate) watch: SessionWatch,
    /// The subscription to changes of the selected mailbox, held during IDLE or after NOTIFY.
    pub(crate) subscription: Option<Subscription>,
    pub(crate) own_view: Mutex<OwnView>,
    pub(crate) own_seen: Mutex<OwnSeenView>,
    pub(crate) commits: Commits,
}

impl StoreBackend {
    /// Returns the user if they have a personal `\Seen` flag in this shared mailbox, and `None` if they use the common flag.
    fn user_with_personal_seen_flags(&self, mailbox: MailboxRef) -> Option<AccountId> {
        let (tenant, user) = self.user.filter(|(_, user)| *user != mailbox.owner)?;
        let directory = self.parts.logins.directory.snapshot();
        if directory
            .group(mailbox.owner)
            .is_some_and(|group| group.has_own_seen)
        {
            return Some(user);
        }

        // If the store cannot be read, assume that the user has no personal `\Seen` flags. This hides no failure, because the
        // caller's next read of the store fails too.
        let marks = store::key::people::own_seen(tenant, mailbox.owner, user);
        let has_marks = self.snapshot().has(&marks).ok()?;
        if has_marks { Some(user) } else { None }
    }

    pub(crate) fn set_user(&mut self, account: AccountId) {
        self.user = self
            .parts
            .logins
            .directory
            .snapshot()
            .tenant(account)
            .zip(Some(account));
        self.access = self.connection.access();
    }

    pub(crate) fn end_turn(&mut self) {
        self.commits.end_turn();
        *self.own_view.get_mut() = OwnView::default();
    }

    fn user(&self) -> Result<(TenantId, AccountId)> {
        self.user.ok_or(ImapError::NoSuchMailbox)
    }

    fn mailbox_key(&self, mailbox: MailboxRef) -> Result<MailboxKey> {
        Ok(MailboxKey::new(self.user()?.0, mailbox.owner, mailbox.id))
    }

    fn messages(&self) -> Result<TenantMessages<'_>> {
        Ok(TenantMessages {
            store: &self.parts.node.store,
            index: &self.parts.index,
            tenant: self.user()?.0,
        })
    }

    fn snapshot(&self) -> View {
        self.parts.node.store.snapshot()
    }

    fn build_store_command(&self, change: ListChange) -> Result<Command> {
        let (tenant, user) = self.user()?;
        Ok(match change {
            ListChange::Create {
                owner,
                name,
                special_use,
                parent,
            } => {
                let mailbox = NewMailbox {
                    id: self.parts.node.ids.id(),
                    name,
                    special_use,
                    subscribed: false,
                };
                Command::CreateMailbox(CreateMailbox {
                    tenant,
                    account: owner,
                    mailbox,
                    parent,
                })
            }
            ListChange::Delete(info) => Command::DeleteMailbox(DeleteMailbox {
                mailbox: self.mailbox_key(info.mailbox)?,
                name: info.name,
            }),
            ListChange::Rename { owner, from, to } => {
                let rename = self.rename_command(owner, from, to)?;
                let commands = rename_with_rules(&self.snapshot(), rename).map_err(unavailable)?;
                Command::Batch(Batch(commands))
            }
            ListChange::Subscribe(name, subscribed) => Command::Subscribe(Subscribe {
                tenant,
                account: user,
                name,
                subscribed,
            }),
            ListChange::Acl {
                mailbox,
                grantee,
                remove,
                add,
            } => Command::SetAcl(SetAcl {
                mailbox: self.mailbox_key(mailbox)?,
                grantee,
                remove,
                add,
            }),
            ListChange::Metadata {
                mailbox,
                entries,
                special_use,
            } => Command::SetMetadata(SetMetadata {
                tenant,
                account: mailbox.map_or(user, |mailbox| mailbox.owner),
                mailbox: mailbox.map(|mailbox| mailbox.id),
                user,
                entries,
                special_use,
            }),
        })
    }

    fn rename_command(
        &self,
        account: AccountId,
        from: MailboxName,
        to: MailboxName,
    ) -> Result<RenameMailbox> {
        let snapshot = self.snapshot();
        let (tenant, _) = self.user()?;
        let list_modseq = or_no_such_mailbox(account_state(&snapshot, tenant, account))?.list_modseq;

        let mut names = mailbox::names(&snapshot, tenant, account).map_err(unavailable)?;
        names.retain(|(name, _)| *name == from || name.is_below(&from));
        let mailboxes = names
            .into_iter()
            .map(|(name, id)| RenamedMailbox { id, name })
            .collect();

        Ok(RenameMailbox {
            tenant,
            account,
            from,
            to,
            mailboxes,
            list_modseq,
        })
    }
}

/// Unwraps a record that was read from the store. A missing record means that the mailbox does not exist.
fn or_no_such_mailbox<T>(read: std::result::Result<Option<T>, impl std::fmt::Display>) -> Result<T> {
    read.map_err(unavailable)?.ok_or(ImapError::NoSuchMailbox)
}

fn mailbox_info(MailboxEntry { id, mailbox, .. }: MailboxEntry) -> MailboxInfo {
    MailboxInfo {
        mailbox: MailboxRef {
            owner: mailbox.owner,
            id,
        },
        name: mailbox.name,
        special_use: mailbox.special_use,
    }
}

impl MessageSource for StoreBackend {
    fn details(&self, mailbox: MailboxRef, uid: u32) -> Result<MessageDetails> {
        self.messages()?.details(mailbox, uid)
    }

    fn summaries(&self, mailbox: MailboxRef, uids: &[u32]) -> Result<Vec<Option<Bytes>>> {
        self.messages()?.summaries(mailbox, uids)
    }

    fn content(&self, mailbox: MailboxRef, uid: u32) -> Result<Arc<dyn MessageContent>> {
        self.messages()?.content(mailbox, uid)
    }

    fn open_ahead(&self, mailbox: MailboxRef, uids: &[u32]) -> Vec<Arc<dyn MessageContent>> {
        self.messages()
            .map_or_else(|_| Vec::new(), |messages| messages.open_ahead(mailbox, uids))
    }

    fn prefetch(&self, mailbox: MailboxRef, uids: &[u32]) {
        if let Ok(messages) = self.messages() {
            messages.prefetch(mailbox, uids);
        }
    }

    fn search_index(&self, mailbox: MailboxRef, block: u32, keys: &[TextKey]) -> Result<BlockMatches> {
        self.messages()?.search_index(mailbox, block, keys)
    }

    fn request_indexing(&self, mailbox: MailboxRef) -> Result<()> {
        self.messages()?.request_indexing(mailbox)
    }
}

impl Backend for StoreBackend {
    fn log_in(&mut self, request: LoginRequest) -> Pending<'_, LoginStep> {
        Box::pin(async move {
            let step = self.sasl.step(request).await;
            if let LoginStep::Accepted(login) = &step {
                self.set_user(login.account);
            }
            step
        })
    }

    fn catch_up(&self) -> Pending<'_, Result<()>> {
        Box::pin(async {
            if self.user.is_some() && self.parts.node.catch_up().await.is_err() {
                return Err(ImapError::No(
                    "[UNAVAILABLE] no contact with the cluster, try again later".into(),
                ));
            }
            Ok(())
        })
    }

    fn account(&self, address: &str) -> Option<AccountId> {
        let logins = &self.parts.logins;
        let (tenant, _) = self.user?;
        let directory = logins.directory.snapshot();
        let name = LoginName::new(address, logins.default_domain.as_ref());

        directory
            .account(name.address()?)
            .filter(|account| directory.tenant(*account) == Some(tenant))
    }

    fn address(&self, account: AccountId) -> Option<String> {
        self.parts
            .logins
            .directory
            .snapshot()
            .address(account)
            .map(EmailAddress::lookup_key)
    }

    fn quota(&self) -> Result<[(u64, Option<u64>); 2]> {
        let (tenant, user) = self.user()?;
        let state = or_no_such_mailbox(account_state(&self.snapshot(), tenant, user))?;
        Ok([
            (state.usage.octets, state.limits.octets),
            (state.usage.messages, state.limits.messages),
        ])
    }

    fn mailboxes(&self) -> Result<Vec<MailboxInfo>> {
        let snapshot = self.snapshot();
        let (tenant, user) = self.user()?;

        let own = mailbox::mailboxes(&snapshot, tenant, user).map_err(unavailable)?;
        let shared = mailbox::shared_with(&snapshot, tenant, user).map_err(unavailable)?;
        Ok(own
            .into_iter()
            .chain(shared.into_iter().map(|(entry, _)| entry))
            .map(mailbox_info)
            .collect())
    }

    fn find(&self, owner: AccountId, name: &MailboxName) -> Result<MailboxInfo> {
        let snapshot = self.snapshot();
        let (tenant, user) = self.user()?;
        let id = or_no_such_mailbox(mailbox::by_name(&snapshot, tenant, owner, name))?;

        // A restricted login (one whose credential opens only a part of the account) gets an empty INBOX if the real one is
        // hidden from it.
        let is_own_inbox = owner == user && name.as_str() == "INBOX";
        if is_own_inbox && !self.access.rights(id, Rights::ALL).has(Rights::LOOKUP) {
            return Ok(MailboxInfo {
                mailbox: MailboxRef {
                    owner,
                    id: empty_inbox::ID,
                },
                name: name.clone(),
                special_use: None,
            });
        }
        or_no_such_mailbox(mailbox::entry(&snapshot, MailboxKey::new(tenant, owner, id))).map(mailbox_info)
    }

    fn subscriptions(&self) -> Result<Vec<MailboxName>> {
        let (tenant, user) = self.user()?;
        mailbox::subscriptions(&self.snapshot(), tenant, user)
            .map(Vec::from_iter)
            .map_err(unavailable)
    }

    fn acl(&self, mailbox: MailboxRef) -> Result<Vec<(AccountId, Rights)>> {
        mailbox::acl(&self.snapshot(), self.mailbox_key(mailbox)?).map_err(unavailable)
    }

    fn rights(&self, mailbox: MailboxRef, user: AccountId) -> Result<Rights> {
        mailbox::rights(&self.snapshot(), self.mailbox_key(mailbox)?, user).map_err(unavailable)
    }

    fn is_restricted(&self) -> bool {
        !self.access.is_unrestricted()
    }

    fn limit_rights(&self, mailbox: MailboxRef, granted: Rights) -> Rights {
        if is_empty_inbox(mailbox) {
            return empty_inbox::RIGHTS;
        }
        self.access.rights(mailbox.id, granted)
    }

    fn grantee(&self, identifier: &str) -> Option<AccountId> {
        // `authenticated` is Dovecot's alias for `anyone`. Both need an upgraded cluster, because nodes of version 1.0 know
        // neither.
        let is_anyone = ["anyone", "authenticated"]
            .iter()
            .any(|name| identifier.eq_ignore_ascii_case(name));
        if is_anyone && self.parts.node.has_format_level(directory::FORMAT_LEVEL).ok()? {
            return Some(ANYONE);
        }
        self.account(identifier.strip_prefix("group=").unwrap_or(identifier))
    }

    fn identifier(&self, grantee: AccountId) -> Option<String> {
        if grantee == ANYONE {
            return Some("anyone".to_owned());
        }
        self.address(grantee)
    }

    fn naming(&self) -> Arc<Naming> {
        self.parts.logins.directory.snapshot().naming()
    }

    fn require_all_accounts(&self) -> Result<()> {
        let directory = self.parts.logins.directory.snapshot();
        if self.user.is_some_and(|(tenant, _)| !directory.is_loaded(tenant)) {
            return Err(ImapError::No(
                "[UNAVAILABLE] the accounts are still being loaded, try again later".into(),
            ));
        }
        Ok(())
    }

    fn public_owner(&self) -> Option<AccountId> {
        let (tenant, _) = self.user?;
        self.parts.logins.directory.snapshot().public_owner(tenant)
    }

    fn metadata(&self, mailbox: Option<MailboxRef>) -> Result<Vec<(String, Bytes)>> {
        if mailbox.is_some_and(is_empty_inbox) {
            return Ok(Vec::new());
        }
        let (tenant, user) = self.user()?;
        let (owner, id) = mailbox.map_or((user, None), |mailbox| (mailbox.owner, Some(mailbox.id)));
        mailbox::metadata(&self.snapshot(), tenant, owner, id, user)
            .map(Vec::from_iter)
            .map_err(unavailable)
    }

    fn change(&mut self, change: ListChange) -> Pending<'_, Result<()>> {
        Box::pin(async move {
            let command = self.build_store_command(change)?;
            let _reserved = match &command {
                Command::SetMetadata(set) => Some(metadata::reserve_quota(&self.parts.node, set).await?),
                _ => None,
            };
            self.commits.commit(command, 0).await.map(drop)
        })
    }

    fn counters(&self, mailbox: MailboxRef) -> Result<MailboxCounters> {
        if is_empty_inbox(mailbox) {
            return Ok(empty_inbox::counters());
        }
        if self.user_with_personal_seen_flags(mailbox).is_some() {
            return Ok(self.view(mailbox)?.counters);
        }
        Ok(views::counters(&or_no_such_mailbox(mailbox::state(
            &self.snapshot(),
            self.mailbox_key(mailbox)?,
        ))?))
    }

    fn view(&self, mailbox: MailboxRef) -> Result<Arc<MailboxView>> {
        if is_empty_inbox(mailbox) {
            return Ok(Arc::new(empty_inbox::view()));
        }

        let Parts { views, node, .. } = &*self.parts;
        let key = self.mailbox_key(mailbox)?;
        let view = or_no_such_mailbox(views.view_with(&node.store, key, &mut self.own_view.lock()))?;
        match self.user_with_personal_seen_flags(mailbox) {
            Some(reader) => self.own_seen.lock().view(&node.store, key, reader, view),
            None => Ok(view),
        }
    }

    fn vanished_since(&self, mailbox: MailboxRef, modseq: u64) -> Result<Option<NumberSet>> {
        if is_empty_inbox(mailbox) {
            return Ok(Some(NumberSet::default()));
        }
        views::vanished_since(&self.snapshot(), self.mailbox_key(mailbox)?, ModSeq::new(modseq))
            .map_err(unavailable)
    }

    fn note_selection(&self, mailbox: MailboxRef) {
        if let Some((tenant, _)) = self.user {
            self.parts.index.note_use(tenant, mailbox.owner);
        }
    }

    fn recent(&self, mailbox: MailboxRef, claimed: u32) -> Result<u32> {
        if is_empty_inbox(mailbox) {
            return Ok(0);
        }

        let node = &self.parts.node;
        let mailbox = self.mailbox_key(mailbox)?;
        let stored = mailbox::recent_mark(&self.snapshot(), mailbox).map_err(unavailable)?;
        let mark = self.parts.views.claim_recent(mailbox, claimed).max(stored.get());
        if claimed > mark {
            // Store the highest UID that was reported as `\Recent`, without waiting for the write. If that write is lost, the
            // messages are `\Recent` again, which RFC 3501 §2.3.2 allows.
            let command = Command::MarkRecent(MarkRecent {
                mailbox,
                up_to: Uid::new(claimed),
            });
            #[expect(
                clippy::disallowed_methods,
                reason = "the proposal must not be withdrawn when the session ends"
            )]
            tokio::spawn(boxed(node.store.propose(Proposal::new(
                node.ids.id(),
                node.clock.timestamp(),
                command,
            ))));
        }
        Ok(mark)
    }

    fn watch(&mut self, ids: Vec<Id>) {
        self.watch.set(ids);
    }

    fn watch_selected(&mut self, accounts: Vec<Id>, selected: Option<MailboxRef>) {
        self.watch.set(accounts);

        let stored = selected.filter(|mailbox| !is_empty_inbox(*mailbox));
        let key = stored.and_then(|mailbox| self.mailbox_key(mailbox).ok());
        if key != self.subscription.as_ref().map(Subscription::key) {
            let Parts { views, watchers, .. } = &*self.parts;
            self.subscription = key.map(|key| views.subscribe(key, self.waker.clone(), watchers));
        }
    }

    fn now(&self) -> Timestamp {
        self.parts.node.clock.timestamp()
    }

    fn begin_upload(&mut self, size: u64, flags: Flags, date: Option<Timestamp>) -> Result<()> {
        let date = date.unwrap_or_else(|| self.parts.node.clock.timestamp());

        // A login with a restricted credential may not set the keyword `$assistant`, which marks an assistant's drafts. Drop the
        // keyword instead of failing, because a mail client that saves such a draft again may repeat it.
        let flags = if self.access.is_unrestricted() {
            flags
        } else {
            without_assistant_keyword(&flags)
        };
        self.commits
            .begin_upload(self.user()?.0, size, flags, date, &self.access)
    }

    fn upload<'b>(&'b mut self, bytes: &'b [u8]) -> Pending<'b, Result<()>> {
        Box::pin(self.commits.upload(bytes))
    }

    fn discard_uploads(&mut self) {
        self.commits.discard_uploads();
    }

    fn append(
        &mut self,
        to: MailboxRef,
        count: u32,
        replaced: Option<(MailboxRef, u32)>,
    ) -> Pending<'_, Result<(u32, u32)>> {
        let replaced = replaced.map(|(mailbox, uid)| Ok((self.mailbox_key(mailbox)?, Uid::new(uid))));
        Box::pin(async move {
            let key = self.mailbox_key(to)?;

            // Look for the message's thread only if this login may read the whole account, because that search covers all its
            // mailboxes.
            if key.account == self.user()?.1 && self.access.reads_all_folders() {
                self.commits.assign_upload_to_thread(key).await;
            }

            let replaced = replaced.transpose()?;
            if !self.access.is_unrestricted() {
                Box::pin(self.commits.record_restricted_uploads(key)).await?;
                if let Some((from, uid)) = replaced {
                    Box::pin(self.commits.record_restricted_deletions(from, vec![uid])).await?;
                }
            }
            self.commits.append(key, count, replaced, &self.access).await
        })
    }

    fn copy<'b>(&'b mut self, request: CopyRequest, uids: &'b NumberSet) -> Pending<'b, Result<CopiedUids>> {
        Box::pin(async move {
            if is_empty_inbox(request.from) {
                return Ok(CopiedUids::default());
            }
            let copy = CopyMessages {
                from: self.mailbox_key(request.from)?,
                to: self.mailbox_key(request.to)?,
                uids: Vec::new(),
                remove: request.is_move,
                rights: request.rights,
            };
            let from = copy.from;
            let to = copy.to;
            let copied = self.commits.copy(copy, uids).await?;
            if to.account == self.user()?.1 {
                spam::observe(
                    &self.parts.node,
                    MailAction::CopiedFrom(from),
                    to,
                    copied.copies.iter().map(Uid::new),
                )
                .await;
            }
            Ok(copied)
        })
    }

    fn change_flags<'b>(
        &'b mut self,
        mailbox: MailboxRef,
        uids: &'b NumberSet,
        change: FlagChange,
        unchanged_since: Option<u64>,
    ) -> Pending<'b, Result<NumberSet>> {
        Box::pin(async move {
            if is_empty_inbox(mailbox) {
                return Ok(NumberSet::default());
            }

            let key = self.mailbox_key(mailbox)?;
            let action = MailAction::of_flags(&change);
            let steps = if self.access.is_unrestricted() {
                vec![(uids.clone(), change)]
            } else {
                assistant_keyword::split_change_preserving_keyword(&*self.view(mailbox)?, uids, change)?
            };

            let reader = self.user_with_personal_seen_flags(mailbox);
            let mut all_modified = Vec::new();
            for (part, change) in steps {
                let change = ChangeFlags {
                    mailbox: key,
                    uids: Vec::new(),
                    change,
                    unchanged_since: unchanged_since.map(ModSeq::new),
                };
                let skipped = self.commits.change_flags(change, reader, &part).await?;
                all_modified.extend(skipped.iter());
            }
            all_modified.sort_unstable();
            let modified = NumberSet::from_iter(all_modified);

            // Only the owner's changes train the owner's spam filter, not changes by other users of a shared mailbox.
            if let Some(action) = action
                && key.account == self.user()?.1
            {
                let changed = uids.iter().filter(|uid| !modified.contains(*uid));
                spam::observe(&self.parts.node, action, key, changed.map(Uid::new)).await;
            }
            Ok(modified)
        })
    }

    fn expunge<'b>(&'b mut self, mailbox: MailboxRef, uids: &'b NumberSet) -> Pending<'b, Result<()>> {
        Box::pin(async move {
            if is_empty_inbox(mailbox) {
                return Ok(());
            }

            let key = self.mailbox_key(mailbox)?;
            if !self.access.is_unrestricted() {
                let deleted = Vec::from_iter(uids.iter().map(Uid::new));
                Box::pin(self.commits.record_restricted_deletions(key, deleted)).await?;
            }
            self.commits.expunge(key, uids, true).await
        })
    }
}
