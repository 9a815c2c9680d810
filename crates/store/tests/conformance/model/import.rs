//! Messages that enter mailboxes, in the model.

use message::{id::ThreadId, mailbox::*, time::Timestamp};
use store::{
    apply::{Appended, Copied, Outcome},
    command::{CopyMessages, Expunge, ImportMessages, NewMessage},
    key::mailbox::MailboxKey,
    record::{mailbox::MessageSummary, state::Usage},
};

use super::{Message, Model, Refusal, at_most};

impl Model {
    pub(super) fn import(&mut self, command: &ImportMessages, at: Timestamp) -> Result<Outcome, Refusal> {
        let mut first = None;
        for new in &command.messages {
            first.get_or_insert(self.import_message(&command.mailbox, new, at)?);
        }
        let first = first.ok_or("NotPermitted")?;
        if let Some((mailbox, uid)) = command.replace {
            let replaced = self
                .existing(&mailbox)?
                .messages
                .get(&uid)
                .ok_or("NoSuchMessage")?
                .clone();
            self.take(mailbox, vec![uid], at)?;
            if let [only] = &*command.messages
                && only.blob.sealed.blob.octets <= replaced.size
                && !self.references().contains_key(&replaced.blob)
                && mailbox.account == command.mailbox.account
            {
                return Ok(Outcome::Appended(first));
            }
        }
        self.check_quotas(&command.mailbox, true, true)?;
        Ok(Outcome::Appended(first))
    }

    pub(super) fn import_message(
        &mut self,
        key: &MailboxKey,
        new: &NewMessage,
        at: Timestamp,
    ) -> Result<Appended, Refusal> {
        let blob = &new.blob.sealed.blob;
        self.add_blob(key.tenant, blob)?;

        let message = Message {
            message: blob.id.id().into(),
            blob: blob.id,
            size: blob.octets,
            flags: new.flags.clone(),
            modseq: 0,
            changed: 0,
            internal_date: new.internal_date,
            saved: at,
            thread: new.thread.unwrap_or(ThreadId::new(blob.id.id().tail())),
            document: None,
            summary: MessageSummary {
                prefix: bytes::Bytes::new(),
                parsed: new.parsed,
                summary: new.summary.clone(),
            },
        };
        self.add_message(key, message)
    }

    pub(super) fn copy(&mut self, command: &CopyMessages, at: Timestamp) -> Result<Copied, Refusal> {
        at_most(command.uids.len(), 512)?;
        let (from, to) = (command.from, command.to);
        if from.tenant != to.tenant {
            return Err("NotPermitted");
        }
        let source = self.existing(&from)?.clone();
        let uid_validity = UidValidity::new(self.existing(&to)?.validity);
        let usages = |model: &Self| {
            (
                model.accounts[&(to.tenant, to.account)].usage(),
                model.usage(to.tenant),
            )
        };
        let before = usages(self);
        let mut uids = Vec::new();
        for uid in source.named(&command.uids) {
            let message = source.messages[&uid].clone();
            let mut flags = source.spelled(&message.flags);
            let [seen, deleted] = [SystemFlags::SEEN, SystemFlags::DELETED].map(|flag| Flags::new(flag, []));
            let others = flags.without(&seen).without(&deleted);
            for (right, these) in [('s', seen), ('t', deleted), ('w', others)] {
                if !command.rights.to_string().contains(right) {
                    flags = flags.without(&these);
                }
            }
            let document = message.document.filter(|_| from.account == to.account);
            let copy = Message {
                flags,
                changed: 0,
                saved: at,
                document,
                ..message
            };
            uids.push((uid, self.add_message(&to, copy)?.uid));
        }
        if command.remove {
            self.take(from, uids.iter().map(|(uid, _)| *uid).collect(), at)?;
        }
        let after = usages(self);
        let half = |usage: Usage| Usage {
            octets: usage.octets.div_ceil(2),
            messages: usage.messages.div_ceil(2),
        };
        let fits_twice = self.accounts[&(to.tenant, to.account)]
            .limits
            .allow(half(after.0))
            && self
                .tenants
                .get(&to.tenant)
                .is_some_and(|it| it.limits.allow(half(after.1)));
        let references = self.references();
        let are_first_copies = uids
            .iter()
            .all(|(uid, _)| references[&source.messages[uid].blob] <= 2);
        if from.account != to.account || !(fits_twice || are_first_copies) {
            self.check_quotas(&to, after.0 != before.0, after.1 != before.1)?;
        }
        Ok(Copied { uid_validity, uids })
    }

    pub(super) fn take(
        &mut self,
        mailbox: MailboxKey,
        uids: Vec<Uid>,
        at: Timestamp,
    ) -> Result<Outcome, Refusal> {
        self.expunge_for_good(
            &Expunge {
                mailbox,
                uids,
                only_deleted: false,
            },
            at,
        )
    }

    pub(super) fn add_message(
        &mut self,
        key: &MailboxKey,
        mut message: Message,
    ) -> Result<Appended, Refusal> {
        self.tenants.get(&key.tenant).ok_or("NoSuchTenant")?;
        let account = self.account(key.tenant, key.account)?;
        let mailbox = account.mailboxes.get_mut(&key.mailbox).ok_or("NoSuchMailbox")?;
        account.modseq += 1;
        (mailbox.highest, message.modseq) = (account.modseq, account.modseq);
        let uid = Uid::new(mailbox.next_uid);
        mailbox.next_uid += 1;
        if message.document.is_none() {
            message.document = Some(account.next_document);
            account.next_document += 1;
        }
        mailbox.learn(&message.flags);
        mailbox.messages.insert(uid, message);
        Ok(Appended {
            mailbox: key.mailbox,
            uid_validity: UidValidity::new(mailbox.validity),
            uid,
            modseq: ModSeq::new(account.modseq),
        })
    }

    pub(super) fn check_quotas(
        &self,
        key: &MailboxKey,
        of_account: bool,
        of_tenant: bool,
    ) -> Result<(), Refusal> {
        let account = &self.accounts[&(key.tenant, key.account)];
        let is_over = of_account && !account.limits.allow(account.usage())
            || of_tenant && !self.tenants[&key.tenant].limits.allow(self.usage(key.tenant));
        if is_over { Err("OverQuota") } else { Ok(()) }
    }
}
