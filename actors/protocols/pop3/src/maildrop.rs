//! Locks the INBOX at the log-in, and removes the deleted messages at QUIT. RFC 1939 §4, §6

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use auth::LoginDenial;
use connection::ConnectionState;
use mailbox::{Lease, NotOpened, restricted::record_deletions};
use message::{AccountId, mailbox::Rights};
use pop3::{Maildrop, Pop3Login};
use store::{
    apply::Rejected,
    command::{Command, Expunge},
    key::mailbox::MailboxKey,
    propose::ProposeError,
    read::mirror,
    record::mailbox::Uid,
};
use supervision::ActorError;
use tokio::time::Instant;

use super::Pop3Session;

/// The timeout for opening a mailbox.
const OPEN_LIMIT: Duration = Duration::from_secs(30);

/// The most attempts to ask the mailbox's actor within `OPEN_LIMIT`.
const OPEN_ATTEMPTS: usize = 3;

/// The most messages that one store command removes.
const EXPUNGE_AT_ONCE: usize = 500;

/// Makes the lease (the handle that keeps the mailbox locked) for a connection. Its reference is weak, because the state of the
/// connection contains the lease.
pub(super) fn lease(state: &Arc<ConnectionState>) -> Lease {
    let state = Arc::downgrade(state);
    Lease::waking(move || {
        if let Some(state) = state.upgrade() {
            state.drain();
        }
    })
}

impl Pop3Session {
    /// Whether the credential of the login may read the INBOX. An account that was just deleted is left to [`Self::open`].
    pub(super) fn may_read_inbox(&self, account: AccountId) -> bool {
        let inbox = self.parts.logins.directory.snapshot().inbox(account);
        inbox.is_none_or(|inbox| {
            self.connection
                .access()
                .rights(inbox, Rights::ALL)
                .has(Rights::READ)
        })
    }

    /// Whether the credential of the login may remove messages from the open mailbox.
    pub(super) fn may_delete(&self) -> bool {
        self.state.opened.is_some_and(|opened| {
            let rights = self.connection.access().rights(opened.mailbox, Rights::ALL);
            rights.has(Rights::DELETE_MESSAGES.with(Rights::EXPUNGE))
        })
    }

    /// Opens the mailbox of a client that has logged in.
    pub(super) async fn open(&mut self, account: AccountId) -> Pop3Login {
        let directory = self.parts.logins.directory.snapshot();
        let (Some(tenant), Some(mailbox)) = (directory.tenant(account), directory.inbox(account)) else {
            return Pop3Login::Denied(LoginDenial::Temporary);
        };
        let inbox = MailboxKey::new(tenant, account, mailbox);
        let started = Instant::now();
        match self.lock_on_all_nodes(inbox).await {
            Ok(maildrop) => {
                telemetry::POP3_MAILDROPS_OPENED.count(1);
                telemetry::POP3_MAILDROPS_TIME.took(started.elapsed());
                self.state.opened = Some(inbox);
                Pop3Login::Opened(maildrop)
            }
            Err(NotOpened::InUse) => {
                telemetry::POP3_MAILDROPS_IN_USE.count(1);
                Pop3Login::InUse
            }
            Err(NotOpened::Unavailable) => Pop3Login::Denied(LoginDenial::Temporary),
        }
    }

    /// The unique-ids that messages of the open mailbox have brought from another server. Without them a client would download
    /// all mail again, so a failed read must fail the login.
    pub(super) async fn kept_unique_ids(&self) -> Result<BTreeMap<u32, String>, ActorError> {
        let Some(MailboxKey { tenant, account, .. }) = self.state.opened else {
            return Ok(BTreeMap::new());
        };
        let read = self.parts.node.read_for(account, move |store| {
            mirror::unique_ids(&store.snapshot(), tenant, account)
        });
        let records = read.await?.map_err(ActorError::because)?;
        Ok(records.into_iter().flat_map(|(_, ids)| ids.0).collect())
    }

    async fn lock_on_all_nodes(&mut self, mailbox: MailboxKey) -> Result<Arc<Maildrop>, NotOpened> {
        let (node, mut lock) = (&self.parts.node, None);
        if node.cluster.is_some() {
            let taken = Box::pin(node.try_lock(&format!("pop3 {}", mailbox.mailbox))).await;
            lock = Some(taken.or(Err(NotOpened::Unavailable))?.ok_or(NotOpened::InUse)?);
        }
        let maildrop = self.lock(mailbox).await?;
        self.state.cluster_lock = lock.map(Arc::new);
        Ok(maildrop)
    }

    async fn lock(&self, mailbox: MailboxKey) -> Result<Arc<Maildrop>, NotOpened> {
        let actor = (self.parts.mailboxes)(mailbox);
        let deadline = Instant::now() + OPEN_LIMIT;

        // An actor that dies does not answer. The request can be retried, which starts a new actor.
        for _ in 0..OPEN_ATTEMPTS {
            let lease = Arc::downgrade(&self.state.lease);
            let left = deadline.saturating_duration_since(Instant::now());
            if let Ok(opened) = actor
                .call(left, |reply| mailbox::Msg::Open { lease, reply })
                .await
            {
                return opened;
            }
            if Instant::now() >= deadline {
                break;
            }
        }

        self.state.lease.release();
        Err(NotOpened::Unavailable)
    }

    /// Releases the lock before the last reply is sent: the client may connect again at once. RFC 1939 §6
    pub(super) fn release(&mut self) {
        self.state.cluster_lock = None;
        self.state.opened = None;
        self.state.lease.release();
    }

    /// Removes messages, in several commands if there are many. After a crash the client repeats QUIT and all are removed
    /// again, which has no effect on those that are gone.
    pub(super) async fn remove(&mut self, removed: &[u32]) -> Result<bool, ActorError> {
        let Some(opened) = self.state.opened else {
            return Err(ActorError::because("cannot remove messages: no mailbox is open"));
        };
        if self.state.lease.is_revoked() {
            return Ok(false);
        }
        for uids in removed.chunks(EXPUNGE_AT_ONCE) {
            if !self.expunge(opened, uids).await? {
                return Ok(false);
            }
            telemetry::POP3_MESSAGES_REMOVED.count(uids.len() as u64);
        }
        Ok(true)
    }

    async fn expunge(&self, mailbox: MailboxKey, uids: &[u32]) -> Result<bool, ActorError> {
        let node = &self.parts.node;
        let uids = uids.iter().copied().map(Uid::new).collect();
        let expunge = Expunge {
            mailbox,
            uids,
            only_deleted: false,
        };
        if !self.connection.access().is_unrestricted()
            && let Err(error) = Box::pin(record_deletions(node, &expunge)).await
        {
            tracing::warn!(target: "angarium::pop3", connection = %self.connection.id, %error, "cannot remove messages");
            return Ok(false);
        }

        let proposal = node.proposal(node.ids.id(), Command::Expunge(expunge));
        let read = node.read_for(mailbox.account, move |store| {
            store.read_ahead(&proposal);
            proposal
        });
        match node.store.propose(read.await?).await {
            Ok(_) => Ok(true),
            Err(ProposeError::Rejected(Rejected::Broken(why))) => Err(ActorError::because(why)),
            Err(why) => {
                tracing::warn!(target: "angarium::pop3", connection = %self.connection.id, %why, "cannot remove messages");
                Ok(false)
            }
        }
    }
}
