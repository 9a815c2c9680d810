//! An address is not a person: its next holder inherits nothing.
//!
//! The aliases of a deleted account stay for as long as it can come back to them. They end when it is deleted for good, or when
//! somebody else gets its address. That is written first, so a kill between the two gives nobody more than they had.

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

/// The commands that end references to an address, and what they do in words.
#[derive(Default)]
struct Endings {
    commands: Vec<Command>,
    notes: Vec<String>,
    /// The lookup keys of aliases that stay.
    kept: BTreeSet<String>,
    /// Takes the place of the address.
    new_address: Option<EmailAddress>,
}

/// The lookup keys of the addresses for which [`hand_over`] may have something to do. Blocks.
///
/// # Errors
/// When the store cannot be read.
pub fn encumbered(
    view: &View,
    snapshot: &DirectorySnapshot,
    tenant: TenantId,
) -> Result<HashSet<String>, Problem> {
    let deleted = people::deleted_accounts(view, tenant)?.into_iter();
    let mut keys = HashSet::from_iter(deleted.map(|(_, it)| it.account.address.lookup_key()));
    keys.extend(snapshot.identities().map(|(_, key)| key.to_owned()));
    Ok(keys)
}

/// Call this before an account gets an unused address; `holder` is `None` for a new account. Returns what has ended, and what stays.
///
/// # Errors
/// When the store cannot be read or written.
pub async fn hand_over(
    context: &AdminContext,
    address: &EmailAddress,
    holder: Option<AccountId>,
) -> Result<Vec<String>, Problem> {
    hand_over_with(context, address, holder, BTreeSet::new()).await
}

/// The same for a holder who is to have these aliases.
///
/// # Errors
/// As [`hand_over`].
pub async fn hand_over_with(
    context: &AdminContext,
    address: &EmailAddress,
    holder: Option<AccountId>,
    aliases: BTreeSet<String>,
) -> Result<Vec<String>, Problem> {
    let Some(endings) = plan(context, address, holder, aliases).await? else {
        return Ok(Vec::new());
    };
    let mut notes = endings.make(context).await?;

    // These may have been set up for the newcomer.
    let snapshot = current_snapshot(context).await?;
    let address = address.clone();
    let staying = context
        .node
        .read(move |_| BTreeSet::from_iter(snapshot.leading_to(&address).into_iter().map(str::to_owned)))
        .await?;
    if !staying.is_empty() {
        notes.push(format!(
            "it gets the mail of {:.500}",
            Vec::from_iter(staying).join(" ")
        ));
    }
    Ok(notes)
}

/// How many aliases, catch-alls and identities a new account with this address would end.
pub(crate) async fn count(context: &AdminContext, address: &EmailAddress) -> Result<usize, Problem> {
    Ok(plan(context, address, None, BTreeSet::new())
        .await?
        .map_or(0, |endings| endings.commands.len()))
}

/// `None` if the address gets no new holder.
async fn plan(
    context: &AdminContext,
    address: &EmailAddress,
    holder: Option<AccountId>,
    kept: BTreeSet<String>,
) -> Result<Option<Endings>, Problem> {
    let snapshot = current_snapshot(context).await?;
    let Some(tenant) = address
        .domain()
        .name()
        .and_then(|name| snapshot.tenant_of_domain(name))
    else {
        return Ok(None);
    };

    let address = address.clone();
    let read = context.read(move |store| {
        let view = store.snapshot();
        let mut endings = Endings {
            kept,
            ..Endings::default()
        };
        let predecessor = last_holder(&view, tenant, &address)?;
        let is_returning = predecessor.is_some() && predecessor == holder;
        if is_returning || directory::find_address(&view, &address)?.is_some() {
            return Ok(None);
        }

        endings.add_identities(&view, &snapshot, tenant, &address)?;
        if predecessor.is_some() {
            endings.add_routes(&view, &snapshot, tenant, &address)?;
            endings.note_forwardings(&view, &snapshot, tenant, &address)?;
        }
        Ok::<_, Problem>(Some(endings))
    });
    read.await
}

/// Call this before an account is deleted for good, or comes back with a `new_address`, which its aliases then follow.
pub(crate) async fn vacate(
    context: &AdminContext,
    tenant: TenantId,
    account: AccountId,
    address: &EmailAddress,
    new_address: Option<EmailAddress>,
) -> Result<Vec<String>, Problem> {
    let snapshot = current_snapshot(context).await?;
    let address = address.clone();
    let read = context.read(move |store| {
        let view = store.snapshot();
        let mut endings = Endings {
            new_address,
            ..Endings::default()
        };
        if is_last_holder(&view, tenant, account, &address)? && !snapshot.lives_elsewhere(&address) {
            endings.add_routes(&view, &snapshot, tenant, &address)?;
            endings.note_forwardings(&view, &snapshot, tenant, &address)?;
        }
        Ok::<_, Problem>(endings)
    });
    read.await?.make(context).await
}

impl FoundDeleted {
    /// The commands that end its aliases, which come before [`Self::purge`]. Blocks.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub fn vacate(&self, view: &View, snapshot: &DirectorySnapshot) -> Result<Vec<Command>, Problem> {
        let address = &self.deleted.account.address;
        let mut endings = Endings::default();
        if is_last_holder(view, self.tenant, self.id, address)? && !snapshot.lives_elsewhere(address) {
            endings.add_routes(view, snapshot, self.tenant, address)?;
        }
        for note in &endings.notes {
            tracing::info!(target: "angarium::directory", note, "a deleted account has expired");
        }
        Ok(endings.commands)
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

impl Endings {
    /// Takes an address out of aliases and catch-alls.
    fn add_routes(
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
            let mut after = Vec::from_iter(
                before
                    .iter()
                    .filter(|it| !snapshot.stands_for(it, address))
                    .cloned(),
            );
            if after.len() == before.len() || self.kept.contains(&known.address.lookup_key()) {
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
    fn add_identities(
        &mut self,
        view: &View,
        snapshot: &DirectorySnapshot,
        tenant: TenantId,
        address: &EmailAddress,
    ) -> Result<(), Problem> {
        let matching = snapshot.identities().filter(|(_, key)| {
            EmailAddress::parse_utf8(key).is_ok_and(|it| snapshot.stands_for(&it, address))
        });
        for account in BTreeSet::from_iter(matching.map(|(account, _)| account)) {
            let Some(record) = directory::account(view, tenant, account)? else {
                continue;
            };
            for identity in record.identities {
                if matches!(&identity, Identity::Address(it) if snapshot.stands_for(it, address)) {
                    self.notes.push(format!(
                        "{} may no longer send as {address}; account identity add allows it again",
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

    /// A forwarding is its owner's, who may have no other way to get their mail. So it is only named.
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

    async fn make(self, context: &AdminContext) -> Result<Vec<String>, Problem> {
        for part in self.commands.chunks(MAX_BATCH) {
            commit(context, Command::Batch(Batch(part.to_vec()))).await?;
        }
        Ok(self.notes)
    }
}
