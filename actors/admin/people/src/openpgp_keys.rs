//! The public OpenPGP keys of an account, which others find by Web Key Directory.

use std::collections::BTreeMap;

use directory::{
    accounts::{self, FoundAccount},
    current_snapshot,
};
use message::EmailAddress;
use openpgp::{PublicKey, directory_hash};
use operation_schema::{Problem, Spec, command::TEXT};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Batch, Command, Save},
    key::openpgp::OPENPGP_KEYS,
    read::outbound::{saved, saved_after},
    record::openpgp::OpenPgpKey,
    view::View,
};

/// The size limit of the armored key in a request.
const MAX_TEXT_BYTES: usize = 1 << 20;
/// The size limit of the key that is stored for one address.
const MAX_KEY_BYTES: usize = 64 << 10;
/// How many of a tenant's keys a listing scans to find the keys for addresses that the account no longer has.
const MAX_SCANNED: usize = 200;

/// Publish a public OpenPGP key for the account's addresses that the key names, replacing their earlier keys
#[derive(Deserialize, JsonSchema)]
pub struct OpenPgpPublish {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The public key, as gpg --export --armor writes it
    #[schemars(extend("format" = TEXT))]
    key: String,
}

impl Operation for OpenPgpPublish {
    const SPEC: Spec = Spec::permanent("account openpgp publish", "an earlier key is not kept").input("key");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let account = accounts::find(context, &self.address.0).await?;
        if self.key.len() > MAX_TEXT_BYTES {
            return Err(too_large());
        }
        let key =
            PublicKey::parse(&self.key).map_err(|error| Problem::usage(error.to_string()).in_field("key"))?;

        let directory = current_snapshot(context).await?;
        let mut addresses = Vec::from_iter(
            key.addresses()
                .filter(|it| directory.is_own_address(account.id, it)),
        );
        addresses.sort_by_cached_key(EmailAddress::lookup_key);
        addresses.dedup_by_key(|it| it.lookup_key());
        if addresses.is_empty() {
            let text = format!(
                "this key is not for {} or one of its aliases",
                account.record.address
            );
            return Err(Problem::usage(text).in_field("key"));
        }

        let names = Vec::from_iter(addresses.iter().map(ToString::to_string)).join(", ");
        let mut commands = Vec::new();
        for address in addresses {
            let name = record_name(&address);
            let record = OpenPgpKey {
                account: account.id,
                fingerprint: key.fingerprint.clone(),
                published: context.clock.timestamp(),
                packets: key.only_for(&address).into(),
                address,
            };
            if record.packets.len() > MAX_KEY_BYTES {
                return Err(too_large());
            }
            commands.push(Command::Save(Save::new(
                &OPENPGP_KEYS,
                account.tenant,
                &name,
                &record,
            )?));
        }

        let change = call
            .change(format!("save the OpenPGP key {} for {names}", key.fingerprint))
            .with("fingerprint", key.fingerprint.as_str());
        directory::make(change, context, Command::Batch(Batch(commands))).await
    }
}

fn record_name(address: &EmailAddress) -> String {
    format!(
        "{}/{}",
        address.domain(),
        directory_hash(address.local().as_str())
    )
}

fn too_large() -> Problem {
    let text = "the key has more than 64 KiB: export it without the signatures of others (gpg --export-options export-minimal)";
    Problem::usage(text).in_field("key")
}

/// The key of one address.
#[derive(Serialize, JsonSchema)]
pub struct OpenPgpRow {
    address: String,
    fingerprint: String,
    /// Where mail programs will ask for the key; not checked. Null if the account no longer has the address.
    url: Option<String>,
}

/// List the published OpenPGP keys of an account
#[derive(Deserialize, JsonSchema)]
pub struct OpenPgpList {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for OpenPgpList {
    const SPEC: Spec = Spec::read("account openpgp list");
    type Answer = Vec<OpenPgpRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Vec<OpenPgpRow>, Problem> {
        let account = accounts::find(context, &self.address.0).await?;
        let directory = current_snapshot(context).await?;

        let addresses = directory.own_addresses(account.id);

        let mut rows = Vec::new();
        for key in context
            .read(move |store| listed(&store.snapshot(), &account, &addresses))
            .await?
        {
            let domain = key.address.domain();
            let hash = directory_hash(key.address.local().as_str());
            let url = format!("https://openpgpkey.{domain}/.well-known/openpgpkey/{domain}/hu/{hash}");
            rows.push(OpenPgpRow {
                address: key.address.to_string(),
                url: directory.is_own_address(key.account, &key.address).then_some(url),
                fingerprint: key.fingerprint,
            });
        }
        Ok(rows)
    }
}

/// Stop publishing an OpenPGP key; those who have fetched it keep it
#[derive(Deserialize, JsonSchema)]
pub struct OpenPgpRemove {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Fingerprint of the key
    fingerprint: String,
}

impl Operation for OpenPgpRemove {
    const SPEC: Spec = Spec::permanent("account openpgp remove", "the key is not kept");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let account = accounts::find(context, &self.address.0).await?;
        let fingerprint = self.fingerprint.replace(' ', "").to_ascii_uppercase();

        let owner = account.clone();
        let mut commands = Vec::new();
        for (name, key) in context
            .read(move |store| of_account(&store.snapshot(), &owner))
            .await?
        {
            if key.fingerprint == fingerprint {
                commands.push(Command::Save(Save::delete(&OPENPGP_KEYS, account.tenant, &name)));
            }
        }
        if commands.is_empty() {
            return Err(Problem::not_found("the account has no key with this fingerprint"));
        }

        let change = call
            .change(format!(
                "remove the OpenPGP key {fingerprint} of {}",
                account.record.address
            ))
            .with("fingerprint", fingerprint.as_str());
        directory::make(change, context, Command::Batch(Batch(commands))).await
    }
}

/// The keys of an account for its addresses. Keys are stored by address, so only a scan finds those of former addresses, which are
/// not published any more. Blocks.
fn listed(
    view: &View,
    account: &FoundAccount,
    addresses: &[EmailAddress],
) -> Result<Vec<OpenPgpKey>, Problem> {
    let scanned = saved_after(view, &OPENPGP_KEYS, account.tenant, None).take(MAX_SCANNED);
    let mut keys = scanned.collect::<Result<BTreeMap<_, _>, _>>()?;
    for name in addresses.iter().map(record_name) {
        if let Some(key) = saved(view, &OPENPGP_KEYS, account.tenant, &name)? {
            keys.insert(name, key);
        }
    }
    Ok(keys
        .into_values()
        .filter(|key| key.account == account.id)
        .collect())
}

/// The keys of an account, with the names of their records. Blocks.
pub(crate) fn of_account(view: &View, account: &FoundAccount) -> Result<Vec<(String, OpenPgpKey)>, Problem> {
    let mut keys = Vec::new();
    for row in saved_after(view, &OPENPGP_KEYS, account.tenant, None) {
        let (name, key) = row?;
        if key.account == account.id {
            keys.push((name, key));
        }
    }
    Ok(keys)
}
