//! Erases accounts. The request is stored first, and what is left follows from the store, so the tenant keeper can continue the erasure
//! after a crash or a legal hold. The stored request also serves as the receipt, which proves the erasure.
//!
//! Erasure is not an option of `account delete`, whose success means that the address is free. An erasure also succeeds under a legal
//! hold, keeps a receipt, and needs a higher role.

use config::Config;
use directory::{
    accounts::{self, FoundAccount},
    commit, deleted,
    suspended::end_sessions,
};
use message::{AccountId, EmailAddress, TenantId, Timestamp};
use operation_schema::{Octets, Problem, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Batch, Command, Save, SuspendAccount},
    engine::StoreError,
    key::retention::ACCOUNT_ERASURES,
    read::{
        ReadError,
        directory::{account, account_state, addresses},
        outbound::{saved, saved_after},
        people::{deleted_account, deleted_accounts},
        retention::{holds, policy},
    },
    record::{
        directory::{Account, AddressOwner},
        retention::AccountErasure,
    },
    view::View,
};
use tokio::sync::Mutex;

use crate::retention::TenantChoice;

/// The most aliases that are listed in an erasure's receipt (the record that proves the erasure).
const MAX_ALIASES: usize = 100;

/// Held during an erasure, so that the background actor (the tenant keeper) and an administrator do not propose the same commands.
static ERASING: Mutex<()> = Mutex::const_new(());

/// The erasures of a tenant's accounts.
pub(crate) fn erasures(
    view: &View,
    tenant: TenantId,
) -> Result<Vec<(AccountId, AccountErasure)>, StoreError> {
    let rows = saved_after(view, &ACCOUNT_ERASURES, tenant, None).collect::<Result<Vec<_>, _>>()?;
    let parse = |(id, erasure): (String, _)| Some((id.parse().ok()?, erasure));
    Ok(rows.into_iter().filter_map(parse).collect())
}

/// The record of an account, also of a deleted account that can still be undeleted.
fn record_of(view: &View, tenant: TenantId, id: AccountId) -> Result<Option<Account>, ReadError> {
    let deleted = deleted_account(view, tenant, id)?.map(|it| it.account);
    Ok(account(view, tenant, id)?.or(deleted))
}

/// The account with an address, or else the one that had it last. Also says whether that account is deleted.
async fn find_to_erase(
    context: &AdminContext,
    address: &EmailAddress,
) -> Result<(FoundAccount, bool), Problem> {
    match accounts::find(context, address).await {
        Ok(found) => Ok((found, false)),
        Err(why) => {
            let last = deleted::with_address(context, address).await?.into_iter().next();
            last.map(|it| (it.into_account(), true)).ok_or(why)
        }
    }
}

/// Continues an erasure as far as legal holds allow.
pub(crate) async fn resume(context: &AdminContext, tenant: TenantId, id: AccountId) -> Result<(), Problem> {
    let _erasing = ERASING.lock().await;
    let first = context.read(move |store| first_step(&store.snapshot(), tenant, id));
    if let Some((account, save)) = first.await? {
        accounts::delete_with_aliases(context, account, vec![Command::Save(save)]).await?;
    }
    let read = context.read(move |store| {
        let view = store.snapshot();
        let is_deleted = record_of(&view, tenant, id)?.is_none();
        let erasure = saved(&view, &ACCOUNT_ERASURES, tenant, &id.to_string())?;
        Ok::<_, ReadError>(erasure.filter(|it| is_deleted && it.finished.is_none()))
    });
    let Some(mut erasure) = read.await? else {
        return Ok(());
    };
    maintenance::sweeper::remove_leftovers(context, context.config(), tenant).await?;
    indexer::erase_account(context, tenant, id).await?;
    erasure.finished = Some(context.clock.latest());
    context
        .save(ACCOUNT_ERASURES, tenant, &id.to_string(), Some(&erasure))
        .await?;
    // Erase the account's entries in the record of refused mail. This comes after the erasure's end is stored, because entries are
    // erased up to that time.
    refusals::forget_erased(context).await
}

/// Prepares the first step of an erasure: returns the account, if it is to be deleted now, and the command that records its contents in
/// the erasure's receipt. The command is rejected if the account is resumed meanwhile. Blocks.
fn first_step(view: &View, tenant: TenantId, id: AccountId) -> Result<Option<(FoundAccount, Save)>, Problem> {
    let name = id.to_string();
    let found = record_of(view, tenant, id)?.zip(account_state(view, tenant, id)?);
    let Some(((record, state), before)) = found.zip(saved(view, &ACCOUNT_ERASURES, tenant, &name)?) else {
        return Ok(None);
    };
    if holds(view, tenant)?.on(&[id]).is_some() {
        return Ok(None);
    }
    let (key, mut aliases) = (record.address.lookup_key(), Vec::new());
    addresses(view, tenant, |it| {
        if matches!(&it.owner, AddressOwner::Alias(to) if to.iter().any(|to| to.lookup_key() == key))
            && aliases.len() < MAX_ALIASES
        {
            aliases.push(it.address);
        }
    })?;
    let erasure = AccountErasure {
        address: record.address.clone(),
        usage: state.usage,
        mailboxes: state.mailboxes,
        aliases,
        ..before
    };
    let save = Save::new(&ACCOUNT_ERASURES, tenant, &name, &erasure)?.replacing(Some(&before))?;
    let account = FoundAccount {
        tenant,
        id,
        record,
        state,
    };
    Ok(Some((account, save)))
}

/// The receipt for the erasure of an account.
#[derive(Serialize, JsonSchema)]
pub struct ErasureReceipt {
    address: String,
    /// held, erasing or erased.
    state: &'static str,
    requested: Time,
    finished: Option<Time>,
    /// The number of messages that the account had.
    messages: u64,
    size: Octets,
    gone: Vec<String>,
    stays: Vec<RemainingData>,
}

/// Data that an erasure has not removed.
#[derive(Serialize, JsonSchema)]
pub struct RemainingData {
    what: String,
    /// Until when the data stays, by the present settings; null if there is no fixed time.
    until: Option<Time>,
    why: String,
}

fn stays(what: &str, until: Option<Timestamp>, why: &str) -> RemainingData {
    let (what, until, why) = (what.to_owned(), until.map(Time), why.to_owned());
    RemainingData { what, until, why }
}

/// Builds the receipt for the erasure of an account: the report on its state, and on the data that remains. Blocks.
fn receipt(
    view: &View,
    config: &Config,
    tenant: TenantId,
    (id, erasure): (AccountId, AccountErasure),
) -> Result<ErasureReceipt, ReadError> {
    let holds = holds(view, tenant)?;
    let hold = holds
        .on(&[id])
        .map(|hold| format!("the legal hold {}, until it is released", hold.name));
    let mut receipt = ErasureReceipt {
        address: erasure.address.shown().to_string(),
        state: "erasing",
        requested: erasure.requested.into(),
        finished: erasure.finished.map(Time),
        messages: erasure.usage.messages,
        size: Octets(erasure.usage.octets),
        gone: Vec::new(),
        stays: Vec::new(),
    };
    let Some(finished) = erasure.finished else {
        if let Some(why) = hold.filter(|_| matches!(record_of(view, tenant, id), Ok(Some(_)))) {
            receipt.state = "held";
            receipt.stays = vec![stays("all its data; it is suspended", None, &why)];
        }
        return Ok(receipt);
    };
    receipt.state = "erased";
    receipt.gone = Vec::from(GONE.map(str::to_owned));
    if let Some(retention) = policy(view, tenant)?.archive {
        let until = hold.is_none().then_some(finished + retention);
        let why = hold.as_deref().unwrap_or("the tenant keeps an archive");
        receipt.stays.push(stays("its mail in the archive", until, why));
    }
    for (_, other) in deleted_accounts(view, tenant)? {
        if other.account.address.lookup_key() == erasure.address.lookup_key() {
            let until = Some(other.at + config.store.undelete_accounts);
            receipt.stays.push(stays(
                "another deleted account with this address",
                until,
                "account erase again erases it",
            ));
        }
    }
    receipt.stays.extend(always_remaining(config, finished));
    if config.bucket.url.is_some() {
        receipt.stays.push(stays(
            "objects in the bucket that no record names, if the store was ever restored",
            None,
            "their account is unknown; check store counts them, and bucket clean deletes them",
        ));
    }
    let alias = |it| stays(&format!("the alias {it}"), None, "it leads to the address");
    receipt.stays.extend(erasure.aliases.iter().map(alias));
    Ok(receipt)
}

const GONE: [&str; 5] = [
    "mailboxes, messages and their search index (on other nodes of a cluster within an hour)",
    "calendars, contacts, tasks, notes, files and uploads",
    "passwords, passkeys, second factor, role, tokens, sessions, devices, the history of log-ins and of what assistants have read",
    "scripts, rules, identities, connected accounts, masked addresses, preferences, memberships in the tenant's mailing lists, and its spam filter training",
    "refusals that name its address (on a node that was down, within an hour after its start)",
];

#[rustfmt::skip]
fn always_remaining(config: &Config, finished: Timestamp) -> [RemainingData; 9] {
    let after = |retention| Some(finished + retention);
    [
        stays("addresses and subjects in trails and webhook attempts", after(config.store.trail_retention), "they prove delivery (store.trail_retention)"),
        stays("audit log entries, stored API responses, and this receipt", after(config.store.audit_retention), "they prove what administrators did (store.audit_retention)"),
        stays("mail from or for it in the queue or in quarantine, with its trail", None, "until it is delivered, expires or is deleted"),
        stays("what it has sent to other accounts or stored in their shared folders", None, "it belongs to their owners"),
        stays("its address in settings of others, such as forwarding, moderators and suppressions", None, "until their owners change them"),
        stays("word counts in the server's spam filter", None, "until filter server forget is run"),
        stays("deleted records on the disk, in the cluster's log and in the bucket", None, "until the space is reclaimed (store.maintenance)"),
        stays("all its data in earlier backups", None, "until they are deleted; after a restore, erase it again"),
        stays("logs, webhook events, traces, exports and external archives", None, "they are outside of the store; delete them there"),
    ]
}

/// Delete an account for good, also a deleted one, with a receipt that says what stays, why and until when; waits for legal holds
#[derive(Deserialize, JsonSchema)]
pub struct AccountErase {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for AccountErase {
    const SPEC: Spec = Spec::permanent("account erase", "all its data is deleted");
    type Answer = Changed<ErasureReceipt>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let (
            FoundAccount {
                tenant,
                id,
                record,
                state,
            },
            is_deleted,
        ) = find_to_erase(context, &self.address).await?;
        let (address, messages) = (record.address, state.usage.messages);
        let holds = context
            .read(move |store| holds(&store.snapshot(), tenant))
            .await?;
        let hold = holds.on(&[id]);
        let what = match hold {
            Some(hold) => {
                format!(
                    "suspend the account {address}, and erase it when the legal hold {} is released",
                    hold.name
                )
            }
            None => format!("erase the account {address}"),
        };
        let change = call.change(what).with("is_held", hold.is_some());
        // Use the server-wide context, because the records of tokens are not in the view of a tenant.
        let at = context.of_tenant(None);
        let work = async move {
            let suspend = SuspendAccount {
                tenant,
                account: id,
                refuses_mail: true,
            };
            let erasure = AccountErasure {
                address,
                requested: at.clock.timestamp(),
                finished: None,
                usage: state.usage,
                mailboxes: state.mailboxes,
                aliases: Vec::new(),
            };
            let (name, mut both) = (id.to_string(), Vec::new());
            // A repeated request keeps the time of the first one.
            if at.read_saved(ACCOUNT_ERASURES, tenant, &name).await?.is_none() {
                let save = Save::new(&ACCOUNT_ERASURES, tenant, &name, &erasure)?;
                both.push(Command::Save(save.replacing::<AccountErasure>(None)?));
            }
            if !is_deleted && !record.suspended.is_some_and(|it| it.refuses_mail) {
                both.push(Command::SuspendAccount(suspend));
            }
            commit(&at, Command::Batch(Batch(both))).await?;
            end_sessions(&at, &|account| account == id).await;
            let unfinished = |why| Problem::failed(format!("the erasure will be continued: {why}"));
            resume(&at, tenant, id).await.map_err(unfinished)?;
            let config = at.config();
            at.read(move |store| {
                let view = store.snapshot();
                let erasure = saved(&view, &ACCOUNT_ERASURES, tenant, &name)?;
                let erasure = erasure.ok_or_else(|| Problem::failed("the account was resumed meanwhile"))?;
                Ok::<_, Problem>(receipt(&view, &config, tenant, (id, erasure))?)
            })
            .await
        };
        let touches = usize::try_from(messages.saturating_add(1)).unwrap_or(usize::MAX);
        change
            .touching(touches)
            .make(&context.of_tenant(Some(tenant)), work)
            .await
    }
}

/// List the receipts for erased accounts, the newest first
#[derive(Deserialize, JsonSchema)]
pub struct AccountErasures {
    #[serde(flatten)]
    tenant: TenantChoice,
}

impl Operation for AccountErasures {
    const SPEC: Spec = Spec::read("account erasures").administrators();
    type Answer = Vec<ErasureReceipt>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let (tenant, config) = (self.tenant.find(context).await?, context.config());
        let read = context.read(move |store| {
            let view = store.snapshot();
            let mut all = erasures(&view, tenant)?;
            all.sort_by_key(|(_, erasure)| erasure.requested);
            let receipts = all
                .into_iter()
                .rev()
                .map(|it| receipt(&view, &config, tenant, it));
            receipts.collect::<Result<Vec<_>, ReadError>>()
        });
        read.await
    }
}
