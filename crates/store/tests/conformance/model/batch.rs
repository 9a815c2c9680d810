//! Commands that contain others, and their conditions, in the model.

use bytes::Bytes;
use store::{
    apply::Outcome,
    command::*,
    key::{Key, mailbox::account_state, people::profile},
    record::{
        encode,
        mailbox::{DocumentId, ModSeq, UidValidity},
        people::Profile,
        state::AccountState,
    },
};

use super::{Model, Refusal, at_most};

impl Model {
    pub(super) fn batch(&mut self, Batch(commands): &Batch, proposal: &Proposal) -> Result<Outcome, Refusal> {
        at_most(commands.len(), 1000)?;

        let mut outcomes = Vec::new();
        for command in commands {
            if matches!(command, Command::Batch(_) | Command::IfUnchanged(_)) {
                return Err("NotPermitted");
            }
            outcomes.push(self.change(command, proposal)?);
            self.delete_blobs(proposal.at);
        }

        let first = outcomes.into_iter().find(|outcome| *outcome != Outcome::Done);
        Ok(first.unwrap_or(Outcome::Done))
    }

    pub(super) fn if_unchanged(
        &mut self,
        condition: &IfUnchanged,
        proposal: &Proposal,
    ) -> Result<Outcome, Refusal> {
        if matches!(condition.command, Command::IfUnchanged(_)) {
            return Err("NotPermitted");
        }
        if self.digest(&condition.keys) != condition.digest {
            return Err("StateChanged");
        }
        self.change(&condition.command, proposal)
    }

    /// The digest of saved records, profiles and counters of accounts. Nodes of all versions must agree on it.
    pub(crate) fn digest(&self, keys: &[Key]) -> [u8; 32] {
        let mut bytes = Vec::new();
        for key in keys {
            let value = self.value(key).unwrap_or_default();
            bytes.extend((value.len() as u64).to_be_bytes());
            bytes.extend(value);
        }
        blake3::hash(&bytes).into()
    }

    fn value(&self, key: &Key) -> Option<Bytes> {
        for (&(tenant, id), account) in &self.accounts {
            if *key == profile(tenant, id) && account.profile != Profile::default() {
                return Some(encode(&account.profile).unwrap());
            }
            if *key == account_state(tenant, id) {
                let state = AccountState {
                    usage: account.usage(),
                    limits: account.limits,
                    modseq: ModSeq::new(account.modseq),
                    next_uid_validity: UidValidity::new(account.next_validity),
                    list_modseq: ModSeq::new(account.list_modseq),
                    mailboxes: account.mailboxes.len() as u32,
                    next_document: DocumentId::new(account.next_document),
                };
                return Some(encode(&state).unwrap());
            }
        }
        self.saved.get(key).cloned()
    }

    pub(super) fn require_message(&self, command: &RequireMessage) -> Result<Outcome, Refusal> {
        if !self.has_undeleted(&command.mailbox, command.uid) {
            return Err("Stale");
        }
        Ok(Outcome::Done)
    }

    pub(super) fn require_empty(&mut self, RequireEmpty(key): &RequireEmpty) -> Result<Outcome, Refusal> {
        if self.existing(key)?.count(|flags| !flags.deleted()) > 0 {
            return Err("Stale");
        }
        Ok(Outcome::Done)
    }
}
