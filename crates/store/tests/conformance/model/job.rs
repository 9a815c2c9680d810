//! Removal of what is deleted or old, in the model.

use message::{
    id::{AccountId, MailboxId, TenantId},
    mailbox::Uid,
    time::Timestamp,
};
use store::{
    apply::Outcome,
    command::{Reap, ReapStep, Sweep, SweepRows},
    key::{mailbox::MailboxKey, trail::TrailKey},
    record::mailbox::ModSeq,
};

use super::{DeletedMailbox, Mailbox, Model, Refusal};

impl Model {
    pub(super) fn reap(&mut self, command: &Reap, at: Timestamp) -> Result<Outcome, Refusal> {
        let finished = match &command.step {
            ReapStep::Messages { mailbox, uids, .. } => {
                self.reap_messages(*mailbox, uids, at);
                self.is_reaped(*mailbox)
            }
            ReapStep::Vanished { mailbox, modseqs, .. } => {
                if let Some(deleted) = self.deleted_mailboxes.get_mut(mailbox) {
                    deleted
                        .vanished
                        .retain(|modseq| !modseqs.contains(&ModSeq::new(*modseq)));
                }
                self.is_reaped(*mailbox)
            }
            // No blob here has more chunks than one step removes.
            ReapStep::Chunks(blob) => {
                if self.deleted_blobs.remove(blob).is_some() {
                    self.bucket.release(*blob, at);
                }
                true
            }
            ReapStep::Collection(id, records) => self.reap_collection(*id, records)?,
        };
        Ok(Outcome::Reaped { finished })
    }

    fn reap_messages(&mut self, mailbox: MailboxId, uids: &[Uid], at: Timestamp) {
        let Some(deleted) = self.deleted_mailboxes.get_mut(&mailbox) else {
            return;
        };
        let reaped: Vec<_> = deleted
            .messages
            .extract_if(.., |uid, _| uids.contains(uid))
            .collect();

        let key = MailboxKey::new(deleted.tenant, deleted.owner, mailbox);
        if let Some(kept) = deleted.kept.clone()
            && self.accounts.contains_key(&(key.tenant, key.account))
        {
            for (uid, _) in reaped {
                self.keep(&key, &kept, uid, at);
            }
        }
    }

    pub(super) fn sweep(&mut self, command: &Sweep) -> Result<Outcome, Refusal> {
        match &command.rows {
            SweepRows::Results(ids) => {
                self.results
                    .retain(|id, _| id.id().timestamp() >= command.before || !ids.contains(id));
            }
            SweepRows::Trail(steps) => {
                let spool = &self.spool;
                self.trail.retain(|(message, recipient, step), row| {
                    let (message, recipient, step) = (*message, *recipient, *step);
                    let listed = steps.contains(&TrailKey {
                        message,
                        recipient,
                        step,
                    });
                    !listed
                        || row.tenant != command.tenant
                        || message.id().timestamp() >= command.before
                        || spool.contains_key(&message)
                });
            }
            // The model has no attempts of webhooks.
            SweepRows::WebhookAttempts(_) => {}
            SweepRows::RemovedItems { collection, modseqs } => {
                self.sweep_removed_items(collection, modseqs, command.before)?;
            }
            SweepRows::Bans(networks) => self.bans.retain(|network, ban| {
                let lapsed = ban.until.is_some_and(|until| until < command.before);
                !lapsed || !networks.contains(network)
            }),
            SweepRows::Audit(receipts) => self
                .audit
                .retain(|id, _| id.id().timestamp() >= command.before || !receipts.contains(id)),
            SweepRows::Vanished { mailbox, modseqs } => {
                let (_, mailbox) = self.mailbox(mailbox).map_err(|_| "NoSuchMailbox")?;
                for modseq in modseqs.iter().map(|modseq| modseq.get()) {
                    let old = mailbox
                        .vanished
                        .get(&modseq)
                        .is_some_and(|(at, _)| *at < command.before);
                    if old {
                        mailbox.vanished.remove(&modseq);
                        mailbox.floor = mailbox.floor.max(modseq);
                    }
                }
            }
        }
        Ok(Outcome::Done)
    }

    pub(super) fn leave_tombstone(
        &mut self,
        tenant: TenantId,
        owner: AccountId,
        id: MailboxId,
        mailbox: Mailbox,
    ) {
        let messages = mailbox
            .messages
            .iter()
            .map(|(uid, message)| (*uid, message.blob))
            .collect();
        let vanished = mailbox.vanished.keys().copied().collect();
        self.deleted_mailboxes.insert(
            id,
            DeletedMailbox {
                tenant,
                owner,
                messages,
                vanished,
                kept: self.keeps_expunged().then_some(mailbox),
            },
        );
        self.is_reaped(id);
    }

    /// Whether nothing is left of a deleted mailbox.
    pub(super) fn is_reaped(&mut self, mailbox: MailboxId) -> bool {
        let open = self.deleted_mailboxes.get(&mailbox);
        let empty = open.is_none_or(|deleted| deleted.messages.is_empty() && deleted.vanished.is_empty());
        if empty {
            self.deleted_mailboxes.remove(&mailbox);
        }
        empty
    }
}
