//! Keeps the next holder of an address from inheriting the aliases, catch-alls and send-as rights (identities) that were meant for
//! the former holder.
//!
//! The aliases of a deleted account stay as long as the account can be restored. They are removed when the account is deleted
//! permanently, or when somebody else gets its address. Each of these changes is one batch with the removal, so a rejected command
//! or a killed process loses no alias.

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

use crate::{DirectorySnapshot, argument, commit, current_snapshot};

/// The planned changes that keep the new holder of an address from inheriting the aliases, catch-alls and send-as rights of the
/// former holder.
#[derive(Default)]
pub struct Handover {
    /// The store commands that change the aliases, catch-alls and send-as rights. They belong at the start of the batch that gives
    /// the address to its new holder.
    pub commands: Vec<Command>,
    /// Notes that tell the administrator what was changed, and what still leads to the address.
    pub notes: Vec<String>,
    /// The normalised addresses of the aliases that stay unchanged, because the new holder is meant to have them.
    kept_aliases: BTreeSet<String>,
    /// The address to which aliases are redirected, if their account is restored under another address.
    new_address: Option<EmailAddress>,
}

/// The normalised addresses of deleted accounts, and those that any account was granted the right to send as. Only these addresses
/// need a [`Handover`] before a new account gets them. Does blocking I/O.
///
/// # Errors
/// Fails if the store cannot be read.
pub fn used_addresses(
    view: &View,
    snapshot: &DirectorySnapshot,
    tenant: TenantId,
) -> Result<HashSet<String>, Problem> {
    let mut keys = deleted_addresses(view, tenant)?;
    keys.extend(snapshot.identities().map(|(_, key)| key.to_owned()));
    Ok(keys)
}

/// The normalised addresses of a tenant's deleted accounts. Unlike [`used_addresses`], this leaves out send-as addresses, which
/// [`DirectorySnapshot::is_identity`] finds faster. Does blocking I/O.
///
/// # Errors
/// Fails if the store cannot be read.
pub fn deleted_addresses(view: &View, tenant: TenantId) -> Result<HashSet<String>, Problem> {
    let deleted = people::deleted_accounts(view, tenant)?.into_iter();
    Ok(deleted
        .map(|(_, deleted)| deleted.account.address.lookup_key())
        .collect())
}

impl Handover {
    /// Plans the removal of the aliases, catch-alls and send-as rights that were meant for the former holder of an address, before
    /// the account `holder` gets that address. `holder` is `None` for a new account.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub async fn plan(
        context: &AdminContext,
        address: &EmailAddress,
        holder: Option<AccountId>,
    ) -> Result<Self, Problem> {
        Self::plan_keeping(context, address, holder, BTreeSet::new()).await
    }

    /// Plans a handover like [`Self::plan`], but leaves the aliases in `kept_aliases` unchanged, because the new holder is meant to
    /// have them.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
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
                handover.warn_of_forwardings(&view, &snapshot, tenant, &address)?;
            }
            handover.warn_of_remaining_aliases(&snapshot, &address);
            Ok::<_, Problem>(handover)
        });
        read.await
    }

    /// Plans the changes to aliases and catch-alls when an account gives up its address, because the account is deleted permanently
    /// or is restored under `new_address`.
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
            if is_last_holder(&view, tenant, account, &address)?
                && !snapshot.is_delivered_without_account(&address)
            {
                self.remove_from_aliases(&view, &snapshot, tenant, &address)?;
                self.warn_of_forwardings(&view, &snapshot, tenant, &address)?;
            }
            Ok::<_, Problem>(self)
        });
        read.await
    }

    /// Builds one atomic batch: the commands that remove the former owner's aliases, catch-alls and send-as rights, followed by
    /// `commands`. Removals that do not fit into that batch are committed now.
    ///
    /// # Errors
    /// Fails if the store cannot be written.
    pub async fn batch_with(
        &self,
        context: &AdminContext,
        mut commands: Vec<Command>,
    ) -> Result<Command, Problem> {
        // If `commands` renames an account, the rename was planned with the aliases as they are now. But the alias changes in `self`
        // run first, so adjust the rename to the targets that the aliases will have by then.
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

/// Builds the commands that remove a deleted account from aliases and catch-alls when it can no longer be restored, and logs the
/// changes. Does blocking I/O.
pub(crate) fn plan_alias_removal_at_purge(
    view: &View,
    snapshot: &DirectorySnapshot,
    tenant: TenantId,
    account: AccountId,
    address: &EmailAddress,
) -> Result<Vec<Command>, Problem> {
    let mut handover = Handover::default();
    if is_last_holder(view, tenant, account, address)? && !snapshot.is_delivered_without_account(address) {
        handover.remove_from_aliases(view, snapshot, tenant, address)?;
    }
    for note in &handover.notes {
        tracing::info!(target: "angarium::directory", note, "a deleted account has expired");
    }
    Ok(handover.commands)
}

/// Whether `account` is the present or the most recent holder of an address, so that the aliases and catch-alls which point to the
/// address were meant for that account. The account may be deleted.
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

/// The most recently deleted account that had this address.
fn last_holder(view: &View, tenant: TenantId, address: &EmailAddress) -> Result<Option<AccountId>, Problem> {
    let key = address.lookup_key();
    let deleted = people::deleted_accounts(view, tenant)?.into_iter();
    let holders = deleted.filter(|(_, deleted)| deleted.account.address.lookup_key() == key);
    Ok(holders.max_by_key(|(_, deleted)| deleted.at).map(|(id, _)| id))
}

impl Handover {
    /// The targets that the alias with the normalised address `key` will have after the planned changes. `None` if the alias does
    /// not change.
    fn new_targets(&self, key: &str) -> Option<&[EmailAddress]> {
        self.commands.iter().rev().find_map(|command| match command {
            Command::SetAlias(set) if set.address.lookup_key() == key => Some(set.after.as_slice()),
            Command::DeleteAlias(delete) if delete.address.lookup_key() == key => Some(&[]),
            _ => None,
        })
    }

    /// Plans the removal of an address from all aliases and catch-alls of a tenant, or its replacement by `new_address` if that is
    /// set.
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
            if let AddressOwner::Alias(targets) = known.owner {
                self.remove_from_alias(snapshot, tenant, known.address, targets, address, &instead);
            }
        })?;

        directory::domains(view, tenant, |domain| {
            if domain
                .catch_all
                .is_some_and(|catch_all| snapshot.is_variant_of(&catch_all, address))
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

    /// Plans the removal of `address` from the `targets` of one alias. `instead` is appended to the message for the administrator,
    /// and names the replacement address, if any.
    fn remove_from_alias(
        &mut self,
        snapshot: &DirectorySnapshot,
        tenant: TenantId,
        alias: EmailAddress,
        targets: Vec<EmailAddress>,
        address: &EmailAddress,
        instead: &str,
    ) {
        if !targets
            .iter()
            .any(|target| snapshot.is_variant_of(target, address))
        {
            return;
        }

        // A command that was planned earlier for this batch may have changed the alias already.
        let before = self
            .new_targets(&alias.lookup_key())
            .map_or(targets, <[_]>::to_vec);
        let others = before
            .iter()
            .filter(|target| !snapshot.is_variant_of(target, address));
        let mut after: Vec<EmailAddress> = others.cloned().collect();
        if after.len() == before.len() || self.kept_aliases.contains(&alias.lookup_key()) {
            return;
        }
        after.extend(self.new_address.clone());

        // Delete an alias that has no target left, because such an alias would discard its mail.
        if after.is_empty() {
            self.notes
                .push(format!("the alias {alias} of the former {address} is deleted"));
            self.commands.push(Command::DeleteAlias(DeleteAlias {
                tenant,
                address: alias,
            }));
        } else {
            self.notes
                .push(format!("the alias {alias} no longer leads to {address}{instead}"));
            self.commands.push(Command::SetAlias(SetAlias {
                tenant,
                address: alias,
                before: Some(before),
                after,
            }));
        }
    }

    /// Plans the removal of other accounts' rights to send as this address.
    fn remove_identities(
        &mut self,
        view: &View,
        snapshot: &DirectorySnapshot,
        tenant: TenantId,
        address: &EmailAddress,
    ) -> Result<(), Problem> {
        for account in snapshot.candidate_senders(address) {
            let Some(record) = directory::account(view, tenant, account)? else {
                continue;
            };
            for identity in record.identities {
                if matches!(&identity, Identity::Address(sender) if snapshot.is_variant_of(sender, address)) {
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

    /// Adds a warning for the administrator about each account that forwards to this address. The forwarding stays, because its
    /// owner may have no other way to get their mail.
    fn warn_of_forwardings(
        &mut self,
        view: &View,
        snapshot: &DirectorySnapshot,
        tenant: TenantId,
        address: &EmailAddress,
    ) -> Result<(), Problem> {
        for account in snapshot
            .accounts_of(tenant)
            .filter(|account| snapshot.has_scripts(*account))
        {
            for rule in script::mail_rules(view, tenant, account)?.rules {
                if let RuleAction::Forward { to, .. } = rule.action
                    && EmailAddress::parse_utf8(&to).is_ok_and(|to| snapshot.is_variant_of(&to, address))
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

    /// Adds a warning for the administrator that names the aliases and groups which will still lead to an address. They are not
    /// removed, because they may have been set up for the address's new owner.
    fn warn_of_remaining_aliases(&mut self, snapshot: &DirectorySnapshot, address: &EmailAddress) {
        let mut remaining = snapshot.aliases_and_groups_leading_to(address);
        remaining.retain(|key| self.new_targets(key).is_none());
        remaining.sort_unstable();
        if !remaining.is_empty() {
            self.notes
                .push(format!("it gets the mail of {:.500}", remaining.join(" ")));
        }
    }
}
