//! Profiles, groups, and deleted accounts that can come back, in the model.

use std::collections::BTreeSet;

use message::{
    id::{AccountId, TenantId},
    mailbox::Rights,
    time::Timestamp,
};
use store::{apply::Outcome, command::*, key::mailbox::MailboxKey, record::people::ANYONE};

use super::{Model, Refusal, at_most};

impl Model {
    pub(super) fn set_profile(&mut self, command: &SetProfile) -> Result<Outcome, Refusal> {
        at_most(command.after.name.len(), 256)?;
        let account = self.listed_account(command.tenant, command.account)?;
        if account.profile != command.before {
            return Err("Stale");
        }

        account.profile.clone_from(&command.after);
        Ok(Outcome::Done)
    }

    pub(super) fn rehash(&mut self, command: &Rehash) -> Result<Outcome, Refusal> {
        let account = self.listed_account(command.tenant, command.account)?;
        let before = account.password.replace(command.after.clone());
        if before.as_ref() != Some(&command.before) {
            return Err("Stale");
        }
        Ok(Outcome::Done)
    }

    pub(super) fn resume(&mut self, command: &ResumeAccount) -> Result<Outcome, Refusal> {
        let account = self.listed_account(command.tenant, command.account)?;
        account.suspended.take().ok_or("NotSuspended")?;

        account.profile.absence = None;
        if let Some(origin) = &mut account.profile.origin {
            origin.has_suspended = false;
        }
        Ok(Outcome::Done)
    }

    pub(super) fn retire(&mut self, command: &RetireAccount, at: Timestamp) -> Result<Outcome, Refusal> {
        if self.is_held(command.tenant, &[command.account]) {
            return Err("NotPermitted");
        }
        self.listed_account(command.tenant, command.account)?.retired = Some((at, command.lists.clone()));
        Ok(Outcome::Done)
    }

    pub(super) fn undelete(&mut self, command: &UndeleteAccount) -> Result<Outcome, Refusal> {
        let tenant = command.tenant;
        if self.account(tenant, command.account)?.retired.is_none() {
            return Err("NoSuchAccount");
        }
        if self.addresses(tenant).contains(&command.address.lookup_key()) {
            return Err("Exists");
        }
        self.check_room_for_account(tenant)?;
        self.owns(tenant, &command.address)?;

        let account = self.account(tenant, command.account)?;
        account.retired = None;
        account.address.clone_from(&command.address);
        account.modseq += 1;
        account.list_modseq = account.modseq;
        Ok(Outcome::Done)
    }

    /// The rights of a user to the mailbox of another account.
    pub(crate) fn rights(&self, key: &MailboxKey, user: AccountId) -> Rights {
        let owner = &self.accounts[&(key.tenant, key.account)];
        if owner.retired.is_some() {
            return Rights::NONE;
        }
        let mut grantees = BTreeSet::from([user, ANYONE]);
        self.add_groups(key.tenant, user, &mut grantees);

        let mut rights = Rights::NONE;
        if grantees.contains(&key.account) && owner.profile.group.as_ref().is_some_and(|it| it.has_mailbox) {
            rights = Rights::ALL.without(Rights::ADMINISTER);
        }
        for (grantee, granted) in &owner.mailboxes[&key.mailbox].acl {
            if grantees.contains(grantee) {
                rights = rights.with(*granted);
            }
        }
        rights
    }

    /// Adds the groups of a member, and the groups of these.
    fn add_groups(&self, tenant: TenantId, member: AccountId, found: &mut BTreeSet<AccountId>) {
        let memberships = &self.accounts[&(tenant, member)].profile.groups;
        for (id, account) in self.listed_accounts(tenant) {
            if account.profile.group.is_some() && memberships.contains(&id) && found.insert(id) {
                self.add_groups(tenant, id, found);
            }
        }
    }
}
