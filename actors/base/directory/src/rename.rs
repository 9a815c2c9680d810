//! `account rename`: changes the address of an account, and all aliases, catch-all addresses and mailing lists that refer to it.

use std::collections::HashMap;

use message::{
    address::{DomainName, EmailAddress, LocalPart},
    id::{AccountId, TenantId},
};
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use store::{
    command::{Command, FollowingAlias, MAX_FOLLOWING, RenameAccount, Save},
    engine::StoreError,
    key::meetings::{FORMER_ADDRESSES, former_address_prefix},
    read::{directory, outbound::saved_after},
    record::{
        directory::{AddressOwner, Identity},
        meetings::{FormerAddress, MEETINGS_FORMAT_LEVEL},
    },
    store::Store,
    view::View,
};

use crate::{
    accounts::{FoundAccount, find, find_in},
    addresses::{address_taken_error, commit_new_address, domain_of_account, not_in_local_domain_error},
    argument, has_format_level, profiles,
};

/// How many former addresses of a renamed account still work as login names.
pub const MAX_FORMER_LOGINS: usize = 10;

/// Rename an account; its mail stays, and aliases, catch-alls, mailing lists and forwardings follow
#[derive(Deserialize, JsonSchema)]
pub struct AccountRename {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The new address
    new_address: Arg<EmailAddress>,
    /// Keep the old address as an alias, which still logs in and sends
    #[serde(default)]
    keep_alias: bool,
}

impl Operation for AccountRename {
    const SPEC: Spec = Spec::change("account rename", "account rename");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        self.run_with(context, call, Vec::new(), Vec::new()).await
    }
}

impl AccountRename {
    /// The old address and the new address, in this order.
    #[must_use]
    pub const fn addresses(&self) -> [&EmailAddress; 2] {
        [&self.address.0, &self.new_address.0]
    }

    /// Renames the account. The commands in `more` are committed in the same batch, and `more_notes` are added to the answer.
    ///
    /// # Errors
    /// Fails if the account cannot have the new address.
    pub async fn run_with(
        self,
        context: &AdminContext,
        call: &Call,
        mut more: Vec<Command>,
        more_notes: Vec<String>,
    ) -> Result<Changed, Problem> {
        domain_of_account(&self.new_address)?;
        if self.keep_alias && has_format_level(context).await? {
            let account = find(context, &self.address).await?;
            let mut set = profiles::edit(context, &account).await?;
            let former = &mut set.after.former_logins;
            former.retain(|login| login.lookup_key() != self.new_address.lookup_key());
            former.insert(0, account.record.address);
            former.truncate(MAX_FORMER_LOGINS);
            more.push(profiles::command(set));
        }

        let renaming = context
            .read(move |store| plan_renaming(store, &self.address, self.new_address.0, self.keep_alias))
            .await?;
        let RenameAccount { from, to, .. } = renaming.command.clone();
        more.extend(
            note_former_address(context, renaming.command.tenant, renaming.command.account, &from).await?,
        );

        let aliases = renaming.command.aliases.len();
        let domains = renaming.command.domains.len();
        let option = if renaming.takes_alias { " --keep-alias" } else { "" };
        let change = call
            .change(format!(
                "rename {from} to {to} with {aliases} aliases and {domains} catch-alls"
            ))
            .with("aliases", aliases)
            .undone_by(format!(
                "account rename {} {}{option}",
                argument(&to),
                argument(&from)
            ))
            .touching(1 + aliases + domains);

        let notes = renaming.other_senders.iter().map(|account| {
            let account = account.shown();
            format!(
                "{account} may still send as {from}, until you remove that sender address (`account identity remove {} {}`)",
                argument(&account),
                argument(&from)
            )
        });
        let mut notes = Notes::from(notes.chain(more_notes).collect::<Vec<_>>());
        if !renaming.command.keeps_alias && from.lookup_key() != to.lookup_key() {
            notes.notes.push(format!(
                "{from} neither logs in nor gets mail any more, because it was not kept as an alias (`--keep-alias`)"
            ));
        }

        let work_context = context.clone();
        let work = async move {
            let handover =
                crate::succession::Handover::plan(&work_context, &to, Some(renaming.command.account)).await?;

            let mut commands = renaming.lists;
            commands.insert(0, Command::RenameAccount(renaming.command));
            commands.extend(more);
            commit_new_address(
                &work_context,
                handover.batch_with(&work_context, commands).await?,
                &to,
            )
            .await?;
            notes.notes.extend(handover.notes);
            Ok(notes)
        };
        change.make(context, work).await
    }
}

/// Builds the commands that rename an account and update its aliases, catch-alls and mailing lists. Does blocking I/O.
///
/// # Errors
/// Fails if the account cannot have the new address.
pub fn commands(
    store: &Store,
    from: &EmailAddress,
    to: EmailAddress,
    keeps_alias: bool,
) -> Result<Vec<Command>, Problem> {
    let RenamePlan {
        command, mut lists, ..
    } = plan_renaming(store, from, to, keeps_alias)?;
    lists.insert(0, Command::RenameAccount(command));
    Ok(lists)
}

/// Builds the command that records the address which an account gives up, so that the account's meetings can be updated. `None`
/// while a node of the cluster is too old for such records.
///
/// # Errors
/// Fails if the store cannot be read.
pub async fn note_former_address(
    context: &AdminContext,
    tenant: TenantId,
    account: AccountId,
    address: &EmailAddress,
) -> Result<Option<Command>, Problem> {
    let node = context.of_tenant(None).node;
    if !context
        .read(move |_| node.has_format_level(MEETINGS_FORMAT_LEVEL))
        .await?
    {
        return Ok(None);
    }

    let former = FormerAddress {
        address: address.clone(),
        account,
        until: context.clock.timestamp(),
        is_replaced: false,
    };
    let name = format!("{}{account}", former_address_prefix(&address.base()));
    Ok(Some(Command::Save(Save::new(
        &FORMER_ADDRESSES,
        tenant,
        &name,
        &former,
    )?)))
}

/// The planned changes for renaming an account.
struct RenamePlan {
    command: RenameAccount,
    /// The commands that update the members and moderators of mailing lists.
    lists: Vec<Command>,
    /// Whether the new address is currently an alias of the account. The rename then replaces that alias.
    takes_alias: bool,
    /// Other accounts that may send as the old address. The rename does not change their send-as rights.
    other_senders: Vec<EmailAddress>,
}

/// Checks that an account can get the address `to`, and plans the changes to everything that refers to its old address. Does
/// blocking I/O.
fn plan_renaming(
    store: &Store,
    from: &EmailAddress,
    to: EmailAddress,
    keeps_alias: bool,
) -> Result<RenamePlan, Problem> {
    let FoundAccount {
        tenant, id, record, ..
    } = find_in(store, from)?;
    let from = record.address;
    let key = from.lookup_key();
    let new_key = to.lookup_key();
    if from == to || (key == new_key && keeps_alias) {
        return Err(address_taken_error(&to));
    }

    let snapshot = store.snapshot();
    check_same_tenant(&snapshot, tenant, &to)?;

    let mut owners = HashMap::new();
    directory::addresses(&snapshot, tenant, |known| {
        owners.insert(known.address.lookup_key(), (known.address, known.owner));
    })?;
    let takes_alias = match owners.get(&new_key).map(|(_, owner)| owner) {
        None => false,
        Some(AddressOwner::Account(owner)) if *owner == id => false,
        Some(AddressOwner::Account(_)) => return Err(address_taken_error(&to)),
        Some(AddressOwner::Alias(targets)) if targets.iter().all(|target| target.lookup_key() == key) => true,
        Some(AddressOwner::Alias(_) | AddressOwner::List(_)) => return Err(address_taken_error(&to)),
    };

    let aliases = plan_alias_updates(&owners, &key, &to);
    let mut domains = Vec::new();
    directory::domains(&snapshot, tenant, |domain| {
        if domain.catch_all.is_some_and(|all| all.lookup_key() == key) {
            domains.push(domain.name);
        }
    })?;
    check_reference_count(&aliases, &domains)?;

    let other_senders = other_accounts_sending_as(store, tenant, id, &key)?;
    let lists = crate::lists::plan_member_replacement(&snapshot, tenant, &from, Some(&to))?;
    let command = RenameAccount {
        tenant,
        account: id,
        from,
        to,
        keeps_alias,
        aliases,
        domains,
    };
    Ok(RenamePlan {
        command,
        lists,
        takes_alias,
        other_senders,
    })
}

/// Checks that the new address of an account is in a domain of the account's own tenant. Does blocking I/O.
fn check_same_tenant(view: &View, tenant: TenantId, to: &EmailAddress) -> Result<(), Problem> {
    let domain = domain_of_account(to)?;
    match directory::tenant_of_domain(view, domain)? {
        Some(other) if other == tenant => Ok(()),
        Some(_) => Err(Problem::failed(format!(
            "{domain} belongs to another tenant, and an account cannot move to one"
        ))),
        None => Err(not_in_local_domain_error(to)),
    }
}

/// The aliases that have the normalised address `key` as a target, each with the targets that it will have after that address is
/// renamed to `to`.
fn plan_alias_updates(
    owners: &HashMap<String, (EmailAddress, AddressOwner)>,
    key: &str,
    to: &EmailAddress,
) -> Vec<FollowingAlias> {
    let new_key = to.lookup_key();
    // A target with a `+tag` refers to the renamed account, unless the tagged address is an alias or account of its own.
    let refers_to_account = |target: &EmailAddress| {
        let exact = target.lookup_key();
        exact == key || (!owners.contains_key(&exact) && target.base().lookup_key() == key)
    };
    let mut aliases = Vec::new();
    for (named, (address, owner)) in owners {
        if let AddressOwner::Alias(targets) = owner
            && *named != new_key
            && targets.iter().any(refers_to_account)
        {
            let retarget = |target: &EmailAddress| {
                if refers_to_account(target) {
                    with_tag(to, target.detail())
                } else {
                    target.clone()
                }
            };
            aliases.push(FollowingAlias {
                address: address.clone(),
                before: targets.clone(),
                after: targets.iter().map(retarget).collect(),
            });
        }
    }
    aliases.sort_by_cached_key(|alias| alias.address.lookup_key());
    aliases
}

fn check_reference_count(aliases: &[FollowingAlias], domains: &[DomainName]) -> Result<(), Problem> {
    if aliases.len().max(domains.len()) > MAX_FOLLOWING {
        return Err(Problem::failed(format!(
            "{} aliases and {} catch-all addresses refer to the account; at most {MAX_FOLLOWING} of each can be changed",
            aliases.len(),
            domains.len()
        )));
    }
    Ok(())
}

/// Adds a `+tag` to an address. Returns the address unchanged if `tag` is `None`, or the result would be too long.
fn with_tag(address: &EmailAddress, tag: Option<&str>) -> EmailAddress {
    let tagged = tag.and_then(|tag| {
        let local = LocalPart::from_content(&format!("{}+{tag}", address.local().as_str())).ok()?;
        EmailAddress::new(local, address.domain().clone()).ok()
    });
    tagged.unwrap_or_else(|| address.clone())
}

/// The addresses of the other accounts that have the right to send as the normalised address `key`.
fn other_accounts_sending_as(
    store: &Store,
    tenant: TenantId,
    account: AccountId,
    key: &str,
) -> Result<Vec<EmailAddress>, StoreError> {
    let mut senders = Vec::new();
    directory::accounts(&store.snapshot(), tenant, |entry| {
        let may_send = entry.account.identities.iter().any(|identity| match identity {
            Identity::Address(address) => address.lookup_key() == key,
            Identity::Domain(_) => false,
        });
        if entry.id != account && may_send {
            senders.push(entry.account.address);
        }
    })?;
    Ok(senders)
}

/// The accounts that had this address before they were renamed. A tag in the address is ignored. Does blocking I/O.
///
/// # Errors
/// Fails if the store cannot be read.
pub fn former_holders(
    view: &View,
    tenant: TenantId,
    address: &EmailAddress,
) -> Result<Vec<FormerAddress>, StoreError> {
    let prefix = former_address_prefix(&address.base());
    let mut holders = Vec::new();
    for row in saved_after(view, &FORMER_ADDRESSES, tenant, Some(&prefix)) {
        let (name, former) = row?;
        if !name.starts_with(&prefix) {
            break;
        }
        holders.push(former);
    }
    Ok(holders)
}
