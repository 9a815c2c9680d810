//! An address is not a person: its next holder inherits nothing.
//!
//! The aliases of a deleted account stay for as long as it can come back to them. They end when it is deleted for good, or when
//! somebody else gets its address. Both changes are one batch, so a refusal or a kill loses no alias.

use std::collections::{BTreeSet, HashSet};

use message::{AccountId, EmailAddress, TenantId};
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{
    command::{Batch, Command, DeleteAlias, MAX_BATCH, RemoveIdentity, SetAlias, SetCatchAll},
    read::{directory, people, script},
    record::{
        directory::{AddressOwner, Identity},
        script::RuleAction,
    },
    view::View,
};

use crate::{DirectorySnapshot, argument, commit, current_snapshot, deleted::FoundDeleted};

/// The changes of aliases, catch-alls and identities that were meant for the former holder of an address.
#[derive(Default)]
pub struct Handover {
    /// They belong into the batch that gives the address away, before its other commands.
    pub commands: Vec<Command>,
    /// What the administrator is told.
    pub notes: Vec<String>,
    /// The lookup keys of aliases that the new holder is meant to have.
    kept_aliases: BTreeSet<String>,
    /// Where the aliases lead instead, if their account comes back under another address.
    new_address: Option<EmailAddress>,
}

/// The lookup keys of the addresses of deleted accounts and of identities. No other address needs a [`Handover`]. Blocks.
///
/// # Errors
/// When the store cannot be read.
pub fn used_addresses(
    view: &View,
    snapshot: &DirectorySnapshot,
    tenant: TenantId,
) -> Result<HashSet<String>, Problem> {
    let mut keys = deleted_addresses(view, tenant)?;
    keys.extend(snapshot.identities().map(|(_, key)| key.to_owned()));
    Ok(keys)
}

/// Like [`used_addresses`], without the identities, which [`DirectorySnapshot::is_identity`] finds faster. Blocks.
///
/// # Errors
/// When the store cannot be read.
pub fn deleted_addresses(view: &View, tenant: TenantId) -> Result<HashSet<String>, Problem> {
    let deleted = people::deleted_accounts(view, tenant)?.into_iter();
    Ok(deleted.map(|(_, it)| it.account.address.lookup_key()).collect())
}

impl Handover {
    /// For an unused address that an account is about to get. `holder` is `None` for a new account.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub async fn plan(
        context: &AdminContext,
        address: &EmailAddress,
        holder: Option<AccountId>,
    ) -> Result<Self, Problem> {
        Self::plan_keeping(context, address, holder, BTreeSet::new()).await
    }

    /// The same for a holder who is meant to have these aliases.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub async fn plan_keeping(
        context: &AdminContext,
        address: &EmailAddress,
        holder: Option<AccountId>,
        kept_aliases: BTreeSet<String>,
    ) -> Result<Self, Problem> {
        let mut handover = Self {
            kept_aliases,
            ..Self::default()
        };
        let snapshot = current_snapshot(context).await?;
        for name in snapshot.login_names_hidden_by(address, holder) {
            handover.notes.push(format!(
                "{name} was a login name of another account, and now logs in to {address} (`account login-name list`)"
            ));
        }

        let Some(tenant) = address
            .domain()
            .name()
            .and_then(|name| snapshot.tenant_of_domain(name))
        else {
            return Ok(handover);
        };

        let address = address.clone();
        let read = context.read(move |store| {
            let view = store.snapshot();
            let predecessor = last_holder(&view, tenant, &address)?;
            let is_returning = predecessor.is_some() && predecessor == holder;
            if is_returning || directory::find_address(&view, &address)?.is_some() {
                return Ok(handover);
            }

            handover.remove_identities(&view, &snapshot, tenant, &address)?;
            if predecessor.is_some() {
                handover.remove_from_aliases(&view, &snapshot, tenant, &address)?;
                handover.note_forwardings(&view, &snapshot, tenant, &address)?;
            }
            handover.note_remaining_aliases(&snapshot, &address);
            Ok::<_, Problem>(handover)
        });
        read.await
    }

    /// Adds the changes for an account that is deleted for good, or that comes back with a `new_address`.
    pub(crate) async fn vacate(
        mut self,
        context: &AdminContext,
        tenant: TenantId,
        account: AccountId,
        address: &EmailAddress,
        new_address: Option<EmailAddress>,
    ) -> Result<Self, Problem> {
        self.new_address = new_address;
        let snapshot = current_snapshot(context).await?;
        let address = address.clone();
        let read = context.read(move |store| {
            let view = store.snapshot();
            if is_last_holder(&view, tenant, account, &address)? && !snapshot.lives_elsewhere(&address) {
                self.remove_from_aliases(&view, &snapshot, tenant, &address)?;
                self.note_forwardings(&view, &snapshot, tenant, &address)?;
            }
            Ok::<_, Problem>(self)
        });
        read.await
    }

    /// One batch with these changes and then `commands`. Only what does not fit into it is written now.
    ///
    /// # Errors
    /// When the store cannot be written.
    pub async fn batch_with(
        &self,
        context: &AdminContext,
        mut commands: Vec<Command>,
    ) -> Result<Command, Problem> {
        // A rename was planned with the aliases as they are before these changes.
        for command in &mut commands {
            if let Command::RenameAccount(rename) = command {
                for alias in &mut rename.aliases {
                    if let Some(targets) = self.new_targets(&alias.address.lookup_key()) {
                        alias
                            .after
                            .retain(|target| *target == rename.to || targets.contains(target));
                        alias.before = targets.to_vec();
                    }
                }
            }
        }

        let room = MAX_BATCH.saturating_sub(commands.len());
        let (excess, rest) = self.commands.split_at(self.commands.len().saturating_sub(room));
        for part in excess.chunks(MAX_BATCH) {
            commit(context, Command::Batch(Batch(part.to_vec()))).await?;
        }

        commands.splice(..0, rest.iter().cloned());
        Ok(match <[Command; 1]>::try_from(commands) {
            Ok([only]) => only,
            Err(commands) => Command::Batch(Batch(commands)),
        })
    }
}

impl FoundDeleted {
    /// The commands that end its aliases, which come before [`Self::purge`]. Blocks.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub fn vacate(&self, view: &View, snapshot: &DirectorySnapshot) -> Result<Vec<Command>, Problem> {
        let address = &self.deleted.account.address;
        let mut handover = Handover::default();
        if is_last_holder(view, self.tenant, self.id, address)? && !snapshot.lives_elsewhere(address) {
            handover.remove_from_aliases(view, snapshot, self.tenant, address)?;
        }
        for note in &handover.notes {
            tracing::info!(target: "angarium::directory", note, "a deleted account has expired");
        }
        Ok(handover.commands)
    }
}

/// Whether what leads to an address was meant for this account, which may be deleted.
fn is_last_holder(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    address: &EmailAddress,
) -> Result<bool, Problem> {
    Ok(match directory::find_address(view, address)? {
        Some((_, found)) => matches!(found.owner, AddressOwner::Account(holder) if holder == account),
        None => last_holder(view, tenant, address)? == Some(account),
    })
}

/// Of the deleted accounts that had an address, the one that was deleted last.
fn last_holder(view: &View, tenant: TenantId, address: &EmailAddress) -> Result<Option<AccountId>, Problem> {
    let key = address.lookup_key();
    let deleted = people::deleted_accounts(view, tenant)?.into_iter();
    let holders = deleted.filter(|(_, it)| it.account.address.lookup_key() == key);
    Ok(holders.max_by_key(|(_, it)| it.at).map(|(id, _)| id))
}

impl Handover {
    /// The targets that an alias will have, if it is changed.
    fn new_targets(&self, key: &str) -> Option<&[EmailAddress]> {
        self.commands.iter().rev().find_map(|command| match command {
            Command::SetAlias(set) if set.address.lookup_key() == key => Some(set.after.as_slice()),
            Command::DeleteAlias(delete) if delete.address.lookup_key() == key => Some(&[]),
            _ => None,
        })
    }

    /// Takes an address out of aliases and catch-alls.
    fn remove_from_aliases(
        &mut self,
        view: &View,
        snapshot: &DirectorySnapshot,
        tenant: TenantId,
        address: &EmailAddress,
    ) -> Result<(), Problem> {
        let instead = self
            .new_address
            .as_ref()
            .map(|new| format!(", but to {new}"))
            .unwrap_or_default();
        directory::addresses(view, tenant, |known| {
            let AddressOwner::Alias(before) = known.owner else {
                return;
            };
            if !before.iter().any(|it| snapshot.stands_for(it, address)) {
                return;
            }

            let before = self
                .new_targets(&known.address.lookup_key())
                .map_or(before, <[_]>::to_vec);
            let mut after = Vec::from_iter(
                before
                    .iter()
                    .filter(|it| !snapshot.stands_for(it, address))
                    .cloned(),
            );
            if after.len() == before.len() || self.kept_aliases.contains(&known.address.lookup_key()) {
                return;
            }
            after.extend(self.new_address.clone());

            // An alias without targets would discard mail.
            if after.is_empty() {
                self.notes.push(format!(
                    "the alias {} of the former {address} is deleted",
                    known.address
                ));
                self.commands.push(Command::DeleteAlias(DeleteAlias {
                    tenant,
                    address: known.address,
                }));
            } else {
                self.notes.push(format!(
                    "the alias {} no longer leads to {address}{instead}",
                    known.address
                ));
                self.commands.push(Command::SetAlias(SetAlias {
                    tenant,
                    address: known.address,
                    before: Some(before),
                    after,
                }));
            }
        })?;

        directory::domains(view, tenant, |domain| {
            if domain
                .catch_all
                .is_some_and(|it| snapshot.stands_for(&it, address))
            {
                self.notes.push(format!(
                    "the catch-all of {} no longer leads to {address}{instead}",
                    domain.name
                ));
                self.commands.push(Command::SetCatchAll(SetCatchAll {
                    tenant,
                    name: domain.name,
                    catch_all: self.new_address.clone(),
                }));
            }
        })?;
        Ok(())
    }

    /// Ends the right of colleagues to send from an address.
    fn remove_identities(
        &mut self,
        view: &View,
        snapshot: &DirectorySnapshot,
        tenant: TenantId,
        address: &EmailAddress,
    ) -> Result<(), Problem> {
        for account in snapshot.possibly_sending_as(address) {
            let Some(record) = directory::account(view, tenant, account)? else {
                continue;
            };
            for identity in record.identities {
                if matches!(&identity, Identity::Address(it) if snapshot.stands_for(it, address)) {
                    self.notes.push(format!(
                        "{} may no longer send as {address}, unless you allow that again (`account identity add`)",
                        record.address
                    ));
                    self.commands.push(Command::RemoveIdentity(RemoveIdentity {
                        tenant,
                        account,
                        identity,
                    }));
                }
            }
        }
        Ok(())
    }

    /// Names the colleagues who forward to an address. Their forwarding stays: they may have no other way to get their mail.
    fn note_forwardings(
        &mut self,
        view: &View,
        snapshot: &DirectorySnapshot,
        tenant: TenantId,
        address: &EmailAddress,
    ) -> Result<(), Problem> {
        for account in snapshot
            .accounts_of(tenant)
            .filter(|it| snapshot.has_scripts(*it))
        {
            for rule in script::mail_rules(view, tenant, account)?.rules {
                if let RuleAction::Forward { to, .. } = rule.action
                    && EmailAddress::parse_utf8(&to).is_ok_and(|to| snapshot.stands_for(&to, address))
                    && let Some(owner) = snapshot.address(account)
                {
                    self.notes.push(format!(
                        "{owner} still forwards to {address}; to end that: forwarding off {}",
                        argument(owner)
                    ));
                }
            }
        }
        Ok(())
    }

    /// Names the aliases and groups that will still lead to an address. They may have been set up for the new holder.
    fn note_remaining_aliases(&mut self, snapshot: &DirectorySnapshot, address: &EmailAddress) {
        let mut remaining = snapshot.leading_to(address);
        remaining.retain(|key| self.new_targets(key).is_none());
        remaining.sort_unstable();
        if !remaining.is_empty() {
            self.notes
                .push(format!("it gets the mail of {:.500}", remaining.join(" ")));
        }
    }
}
