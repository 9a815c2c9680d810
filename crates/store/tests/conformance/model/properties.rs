//! Subscriptions, access control lists, metadata and the mark for `\Recent`, in the model.

use message::mailbox::{Rights, Uid};
use store::{
    apply::Outcome,
    command::{MarkRecent, SetAcl, SetMetadata, Subscribe},
    key::mailbox::MailboxKey,
    record::people::ANYONE,
};

use super::{Mailbox, Model, Refusal};

impl Model {
    pub(super) fn subscribe(&mut self, command: &Subscribe) -> Result<Outcome, Refusal> {
        let names = &mut self.account(command.tenant, command.account)?.subscriptions;
        names.remove(&command.name);
        names.extend(command.subscribed.then(|| command.name.clone()));
        Ok(Outcome::Done)
    }

    pub(super) fn set_acl(&mut self, command: &SetAcl) -> Result<Outcome, Refusal> {
        let acl = &mut self.existing(&command.mailbox)?.acl;
        let rights = acl.entry(command.grantee).or_default();
        *rights = rights.without(command.remove).with(command.add);
        acl.retain(|_, rights| *rights != Rights::NONE);
        if command.grantee != ANYONE {
            self.account(command.mailbox.tenant, command.grantee)?;
        }
        if command.grantee == command.mailbox.account {
            return Err("NotPermitted");
        }
        Ok(Outcome::Done)
    }

    pub(super) fn set_metadata(&mut self, command: &SetMetadata) -> Result<Outcome, Refusal> {
        let groups = self
            .accounts
            .iter()
            .filter(|(_, account)| account.profile.group.is_some());
        let groups: Vec<_> = groups
            .map(|((_, id), _)| Some(*id))
            .chain([Some(ANYONE)])
            .collect();

        let account = self.account(command.tenant, command.account)?;
        let mut users = vec![None, Some(command.account)];
        let metadata = match command.mailbox {
            Some(id) => {
                let mailbox = account.mailboxes.get_mut(&id).ok_or("NoSuchMailbox")?;
                mailbox.special_use = command.special_use.unwrap_or(mailbox.special_use);
                users.extend(mailbox.acl.keys().copied().map(Some));
                &mut mailbox.metadata
            }
            None if command.special_use.is_some() => return Err("NotPermitted"),
            None => &mut account.metadata,
        };
        // The store does not ask who is a member of a group.
        let has_group = command.mailbox.is_some() && users.iter().any(|user| groups.contains(user));
        if !has_group && !users.contains(&Some(command.user)) {
            return Err("NotPermitted");
        }
        for (name, value) in command.entries.clone() {
            let place = ((!name.starts_with("/shared/")).then_some(command.user), name);
            metadata.remove(&place);
            metadata.extend(value.map(|value| (place, value)));
        }
        metadata.retain(|(user, _), _| has_group || users.contains(user));
        Ok(Outcome::Done)
    }

    pub(super) fn mark_recent(&mut self, command: &MarkRecent) -> Result<Outcome, Refusal> {
        let mailbox = self.existing(&command.mailbox)?;
        let previous = Uid::new(mailbox.recent);
        mailbox.recent = command.up_to.get().clamp(mailbox.recent, mailbox.next_uid - 1);
        Ok(Outcome::MarkedRecent { previous })
    }

    pub(super) fn existing(&mut self, key: &MailboxKey) -> Result<&mut Mailbox, Refusal> {
        Ok(self.mailbox(key).map_err(|_| "NoSuchMailbox")?.1)
    }
}
