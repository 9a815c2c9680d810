//! Plans the changes that make one account agree with its entry in an LDAP directory, a SCIM request or a CSV file.

use std::collections::BTreeSet;

use auth::Secret;
use directory::{
    Credentials, accounts::new_account, new_password::GivenPassword, profiles, rename::MAX_FORMER_LOGINS,
};
use message::{AccountId, EmailAddress, TenantId};
use operation_schema::{Problem, text::size};
use store::{
    command::{
        Command, CreateAlias, DeleteAlias, LimitAccount, ResumeAccount, Save, SetPassword, SetProfile,
        SuspendAccount,
    },
    key::organisation::PROFILE_DETAILS,
    read::{directory as read, outbound::saved, people},
    record::{
        directory::AddressOwner,
        organisation::MAX_DETAIL_BYTES,
        people::{Group, GroupMail, Profile},
        state::Limits,
    },
    view::View,
};

use super::{Planner, matching::Match};
use crate::{
    entry::{Quota, Source, fitting_name},
    report::Effect,
};

/// The most aliases of one entry, because its changes must fit into one batch.
const MAX_ALIASES: usize = 400;

/// Changes of one account that are made together.
pub(crate) struct Step {
    pub(crate) tenant: TenantId,
    pub(crate) account: AccountId,
    /// The account's address after the step.
    pub(crate) address: EmailAddress,
    pub(crate) effect: Effect,
    pub(crate) what: String,
    /// The account's present address if it is renamed, and whether that address stays as an alias. The rename is applied before the
    /// commands.
    pub(crate) renamed_from: Option<(EmailAddress, bool)>,
    /// Whether an earlier holder of the account's new address may have left something, such as aliases.
    pub(crate) has_predecessor: bool,
    /// The lookup keys of the aliases of the address's earlier holder which the source names for this account too.
    pub(crate) inherited_aliases: BTreeSet<String>,
    pub(crate) commands: Vec<Command>,
    /// The password to set. It is applied after the commands.
    pub(crate) password: GivenPassword,
}

impl Step {
    pub(super) fn new(tenant: TenantId, account: AccountId, address: &EmailAddress, effect: Effect) -> Self {
        Self {
            tenant,
            account,
            address: address.clone(),
            effect,
            what: String::new(),
            renamed_from: None,
            has_predecessor: false,
            inherited_aliases: BTreeSet::new(),
            commands: Vec::new(),
            password: GivenPassword::None,
        }
    }

    /// A step that only suspends an account, in the name of its source. `None` if the account is suspended already.
    pub(crate) fn suspension(
        view: &View,
        tenant: TenantId,
        account: AccountId,
    ) -> Result<Option<Self>, Problem> {
        let Some(record) = read::account(view, tenant, account)?.filter(|it| it.suspended.is_none()) else {
            return Ok(None);
        };
        let before = people::profile(view, tenant, account)?;
        let mut after = before.clone();
        if let Some(origin) = &mut after.origin {
            origin.has_suspended = true;
        }

        let mut step = Self::new(tenant, account, &record.address, Effect::Suspended);
        step.what = format!("change {}: suspended", record.address.shown());
        step.commands.push(Command::SuspendAccount(SuspendAccount {
            tenant,
            account,
            refuses_mail: false,
        }));
        step.commands.push(profiles::command(SetProfile {
            tenant,
            account,
            before,
            after,
        }));
        Ok(Some(step))
    }
}

/// The changes of one account while they are being planned.
struct Draft<'a> {
    found: &'a Match<'a>,
    step: Step,
    profile: Profile,
    /// What changes, in words.
    parts: Vec<String>,
}

impl Planner<'_> {
    /// Plans the changes of one account. `None` if the account agrees with its entry.
    pub(super) fn step(&mut self, found: &Match<'_>) -> Result<Option<Step>, Problem> {
        let &Match {
            entry,
            tenant,
            id: account,
            ..
        } = found;
        let mut before = found
            .existing
            .as_ref()
            .map(|(_, profile)| profile.clone())
            .unwrap_or_default();
        let mut draft = Draft {
            found,
            step: Step::new(tenant, account, &entry.address, Effect::Changed),
            profile: before.clone(),
            parts: Vec::new(),
        };

        self.plan_address(&mut draft);
        if found.existing.is_none() || draft.step.renamed_from.is_some() {
            draft.step.has_predecessor = self.was_used(tenant, &entry.address)?;
        }
        self.plan_origin(&mut draft);
        self.plan_aliases(&mut draft)?;
        self.plan_guests(&mut draft);
        self.plan_groups(&mut draft)?;
        self.plan_quota(&mut draft)?;
        self.plan_details(&mut draft)?;
        self.plan_password(&mut draft);
        self.plan_state(&mut draft);

        let Draft {
            mut step,
            mut profile,
            parts,
            ..
        } = draft;
        let has_password = !matches!(step.password, GivenPassword::None);
        if profile == before && step.commands.is_empty() && step.renamed_from.is_none() && !has_password {
            return Ok(None);
        }
        // The command `ResumeAccount`, which runs first, clears these fields of the profile, so the expected profile must lack them
        // too.
        if step
            .commands
            .iter()
            .any(|command| matches!(command, Command::ResumeAccount(_)))
        {
            for profile in [&mut before, &mut profile] {
                profile.absence = None;
                profile
                    .origin
                    .iter_mut()
                    .for_each(|origin| origin.has_suspended = false);
            }
        }
        if profile != before {
            step.commands.push(profiles::command(SetProfile {
                tenant,
                account,
                before,
                after: profile,
            }));
        }

        let verb = if step.effect == Effect::Added {
            "add"
        } else {
            "change"
        };
        let kind = if entry.group.is_some() { "the group " } else { "" };
        let separator = if parts.is_empty() { "" } else { ": " };
        step.what = format!(
            "{verb} {kind}{}{separator}{}",
            entry.address.shown(),
            parts.join(", ")
        );
        Ok(Some(step))
    }

    fn plan_address(
        &self,
        Draft {
            found,
            step,
            profile,
            parts,
        }: &mut Draft<'_>,
    ) {
        let entry = found.entry;
        match &found.existing {
            None => {
                let mut create = new_account(self.context, found.tenant, entry.address.clone(), None);
                create.account = found.id;
                step.effect = Effect::Added;
                step.commands.push(Command::CreateAccount(create));
                profile.group = entry.group.map(|mail| Group {
                    mail,
                    ..Group::default()
                });
            }
            Some((account, _)) if account.address.lookup_key() != entry.address.lookup_key() => {
                let old = &account.address;
                let is_kept = entry
                    .aliases
                    .iter()
                    .any(|alias| alias.lookup_key() == old.lookup_key());
                if is_kept {
                    profile.former_logins.insert(0, old.clone());
                    profile.former_logins.truncate(MAX_FORMER_LOGINS);
                }
                step.renamed_from = Some((old.clone(), is_kept));
                parts.push(format!("renamed from {}", old.shown()));

                // A group that gets its first real address begins to take mail.
                if let Some(group) = profile
                    .group
                    .as_mut()
                    .filter(|group| group.mail == GroupMail::Refused)
                {
                    group.mail = entry.group.unwrap_or(group.mail);
                }
            }
            Some(_) => {}
        }

        if let Some(name) = entry.name.as_ref().filter(|name| **name != profile.name) {
            profile.name.clone_from(name);
            parts.push(format!("name {name:?}"));
        }
    }

    fn plan_origin(
        &self,
        Draft {
            found,
            profile,
            parts,
            ..
        }: &mut Draft<'_>,
    ) {
        let Some((source, _)) = self.source.owner() else {
            return;
        };
        if found.existing.is_some() && profile.origin.is_none() {
            parts.push(format!("from now on kept by {source}"));
        }

        let origin = profile.origin.get_or_insert_default();
        source.clone_into(&mut origin.source);
        origin.key.clone_from(&found.entry.key);
        origin
            .distinguished_name
            .clone_from(&found.entry.distinguished_name);
        origin.user_name.clone_from(&found.entry.user_name);
    }

    fn plan_aliases(
        &mut self,
        Draft {
            found,
            step,
            profile,
            parts,
        }: &mut Draft<'_>,
    ) -> Result<(), Problem> {
        let (entry, tenant) = (found.entry, found.tenant);
        if entry.aliases.len() > MAX_ALIASES {
            self.report.fail(
                &entry.place,
                &format!("it has more than {MAX_ALIASES} aliases; they stay as they are"),
            );
            return Ok(());
        }
        let view = self.view;
        let holder = |alias: &EmailAddress| {
            read::address(view, tenant, &alias.lookup_key()).map(|it| it.map(|it| it.owner))
        };
        let is_main = |alias: &EmailAddress| alias.lookup_key() == entry.address.lookup_key();

        let mut kept = BTreeSet::new();
        for alias in entry.aliases.iter().filter(|alias| !is_main(alias)) {
            if self.tenant_of(alias).ok() != Some(tenant) {
                self.report.fail(
                    &entry.place,
                    &format!("the alias {alias} has a +tag, or is in no domain of the tenant"),
                );
                continue;
            }
            match holder(alias)? {
                Some(AddressOwner::Alias(targets)) if self.leads_only_to(&targets, found.id) => {}
                Some(AddressOwner::Alias(targets)) if matches!(targets.as_slice(), [only] if is_main(only)) =>
                {
                    step.inherited_aliases.insert(alias.lookup_key());
                }
                // The alias is the account's present address, which the rename turns into an alias anyway.
                Some(AddressOwner::Account(id)) if id == found.id => {}
                None if self.claimed.insert(alias.lookup_key()) => {
                    let targets = vec![entry.address.clone()];
                    step.commands.push(Command::CreateAlias(CreateAlias {
                        tenant,
                        address: alias.clone(),
                        targets,
                    }));
                    parts.push(format!("alias {}", alias.shown()));
                }
                _ => {
                    self.report
                        .fail(&entry.place, &format!("the alias {alias} is taken"));
                    continue;
                }
            }
            kept.insert(alias.clone());
        }

        let Some(origin) = profile.origin.as_mut().filter(|_| self.source.owner().is_some()) else {
            return Ok(());
        };
        let is_kept = |alias: &EmailAddress| {
            is_main(alias) || kept.iter().any(|it| it.lookup_key() == alias.lookup_key())
        };
        for alias in origin.aliases.iter().filter(|alias| !is_kept(alias)) {
            // Remove a former alias only if it still leads only to this account: an administrator may have given it another use.
            if matches!(holder(alias)?, Some(AddressOwner::Alias(targets)) if self.leads_only_to(&targets, found.id))
            {
                step.commands.push(Command::DeleteAlias(DeleteAlias {
                    tenant,
                    address: alias.clone(),
                }));
                parts.push(format!("without the alias {}", alias.shown()));
            }
        }
        origin.aliases = kept;
        Ok(())
    }

    fn plan_groups(
        &mut self,
        Draft {
            found,
            profile,
            parts,
            ..
        }: &mut Draft<'_>,
    ) -> Result<(), Problem> {
        let Some(keys) = &found.entry.groups else {
            return Ok(());
        };
        let mut wanted = BTreeSet::new();
        for key in keys {
            match self.groups.get(key.as_str()) {
                Some((tenant, group)) if *tenant == found.tenant => wanted.extend([*group]),
                Some(_) => self.report.fail(
                    &found.entry.place,
                    &format!("the group {key} belongs to another tenant"),
                ),
                // The group's own entry has a problem, which is reported there. Keep the membership in the existing group.
                None => wanted.extend(self.owned.get(key.as_str())),
            }
        }

        let before = profile.groups.clone();
        for group in before.difference(&wanted).filter(|_| self.may_remove) {
            if self.manages(found.tenant, *group)? {
                profile.groups.remove(group);
            }
        }
        profile.groups.extend(wanted);

        let (joined, left) = (
            profile.groups.difference(&before).count(),
            before.difference(&profile.groups).count(),
        );
        let groups = |count| {
            if count == 1 {
                "1 group".to_owned()
            } else {
                format!("{count} groups")
            }
        };
        parts.extend((joined > 0).then(|| format!("joins {}", groups(joined))));
        parts.extend((left > 0).then(|| format!("leaves {}", groups(left))));
        Ok(())
    }

    /// Plans a group's guests (members without an account). The origin records, beside the aliases, which guests the source has named,
    /// so that guests added by an administrator stay.
    fn plan_guests(
        &self,
        Draft {
            found,
            profile,
            parts,
            ..
        }: &mut Draft<'_>,
    ) {
        let (Source::Directory { .. }, Some(group), Some(origin)) =
            (self.source, &mut profile.group, &mut profile.origin)
        else {
            return;
        };
        let before = group.guests.clone();

        let earlier = found
            .existing
            .as_ref()
            .and_then(|(_, profile)| profile.origin.as_ref());
        for guest in earlier
            .into_iter()
            .flat_map(|it| it.aliases.intersection(&before))
        {
            if self.may_remove {
                group.guests.remove(guest);
            } else {
                origin.aliases.insert(guest.clone());
            }
        }
        group.guests.extend(found.entry.guests.iter().cloned());
        origin.aliases.extend(found.entry.guests.iter().cloned());

        if group.guests != before {
            parts.push(format!("{} members without an account", group.guests.len()));
        }
    }

    fn plan_quota(
        &self,
        Draft {
            found, step, parts, ..
        }: &mut Draft<'_>,
    ) -> Result<(), Problem> {
        let Some(Quota(octets)) = found.entry.quota else {
            return Ok(());
        };
        let (tenant, account) = (found.tenant, found.id);
        let before = read::account_state(self.view, tenant, account)?
            .unwrap_or_default()
            .limits;
        if before.octets != octets {
            let limits = Limits { octets, ..before };
            step.commands.push(Command::LimitAccount(LimitAccount {
                tenant,
                account,
                limits,
            }));
            parts.push(format!(
                "quota {}",
                octets.map_or_else(|| "none".to_owned(), size)
            ));
        }
        Ok(())
    }

    /// Plans the profile fields. A field without a value in the source stays, because the person or an administrator may have entered
    /// it here.
    fn plan_details(&self, draft: &mut Draft<'_>) -> Result<(), Problem> {
        let found = draft.found;
        if found.entry.details.is_empty() {
            return Ok(());
        }
        let name = found.id.to_string();
        let before = saved(self.view, &PROFILE_DETAILS, found.tenant, &name)?;

        let mut after = before.clone().unwrap_or_default();
        for (field, value) in &found.entry.details {
            let mut value = fitting_name(value);
            value.truncate(value.floor_char_boundary(MAX_DETAIL_BYTES));
            if !value.is_empty() {
                after.0.insert(*field, value);
            }
        }

        if before.as_ref() != Some(&after) {
            let save =
                Save::new(&PROFILE_DETAILS, found.tenant, &name, &after)?.replacing(before.as_ref())?;
            draft.step.commands.push(Command::Save(save));
            draft.parts.push("profile".to_owned());
        }
        Ok(())
    }

    /// Plans the change of the password. A file that is imported again must not undo a password that the owner has chosen since.
    fn plan_password(
        &self,
        Draft {
            found, step, parts, ..
        }: &mut Draft<'_>,
    ) {
        // Remove a password that is only the placeholder from Google's export. An import of an earlier version has set it, and no owner
        // has chosen it.
        if matches!(self.source, Source::File)
            && self
                .snapshot
                .credentials(found.id)
                .is_some_and(|it| has_mask_of_google(it))
        {
            step.commands.push(Command::SetPassword(SetPassword {
                tenant: found.tenant,
                account: found.id,
                password: None,
            }));
            step.password = found.entry.password.clone();
            parts.push("the password **** ends".to_owned());
            return;
        }

        let is_protected = found.existing.as_ref().is_some_and(|(account, profile)| {
            let has_role = self.snapshot.access.roles.contains_key(&found.id);
            account.password.is_some() || profile.origin.is_some() || profile.invitation.is_some() || has_role
        });
        if matches!(found.entry.password, GivenPassword::None)
            || (is_protected && matches!(self.source, Source::File))
        {
            return;
        }
        step.password = found.entry.password.clone();
        parts.push("password".to_owned());
    }

    fn plan_state(
        &self,
        Draft {
            found,
            step,
            profile,
            parts,
        }: &mut Draft<'_>,
    ) {
        let (tenant, account, is_new) = (found.tenant, found.id, found.existing.is_none());
        let is_suspended = found
            .existing
            .as_ref()
            .is_some_and(|(it, _)| it.suspended.is_some());
        let Some(is_active) = found.entry.is_active else {
            return;
        };
        // Only LDAP and SCIM record that they have suspended an account. So no source resumes an account that a CSV file has suspended.
        let origin = profile.origin.as_mut().filter(|_| self.source.owner().is_some());

        if is_active && is_suspended && origin.as_ref().is_some_and(|origin| origin.has_suspended) {
            step.commands
                .push(Command::ResumeAccount(ResumeAccount { tenant, account }));
            parts.push("resumed".to_owned());
        } else if !is_active && !is_suspended {
            if let Some(origin) = origin {
                origin.has_suspended = true;
            }
            step.commands.push(Command::SuspendAccount(SuspendAccount {
                tenant,
                account,
                refuses_mail: false,
            }));
            parts.push("suspended".to_owned());
            if !is_new {
                step.effect = Effect::Suspended;
            }
        }
    }
}

fn has_mask_of_google(credentials: &Credentials) -> bool {
    let mask = Secret::new("****");
    match (&credentials.scram, &credentials.password) {
        (Some(verifier), _) => verifier.is_of(&mask),
        (None, Some(hash)) => !hash.is_imported() && hash.verify(&mask),
        (None, None) => false,
    }
}
