//! The operations that list, show and delete domains, and set their catch-all. Also re-exports the basic operations on aliases.

use message::{
    address::{DomainName, EmailAddress},
    id::TenantId,
};
use operation_schema::{Problem, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Command, DeleteDomain, SetCatchAll},
    read::{ReadError, directory},
    record::directory::{AddressOwner, Domain},
    view::View,
};

pub use crate::aliases::lifecycle::{AliasAdd, AliasDelete, AliasDetails, AliasList, AliasRow, AliasShow};
use crate::{
    DirectorySnapshot,
    addresses::check_target,
    argument, current_snapshot, find_domain,
    listing::{AddressSource, Listing},
    make,
    snapshot::index::AddressKind,
    tenants,
};

/// The most addresses that `domain show` lists.
const MAX_SHOWN_ADDRESSES: usize = 1000;

/// Set who receives mail for unknown addresses of a domain
#[derive(Deserialize, JsonSchema)]
pub struct DomainCatchAll {
    /// Name of the domain
    domain: Arg<DomainName>,
    /// An account, an alias, or an address on another server
    #[schemars(extend("format" = "account"))]
    address: Option<Arg<EmailAddress>>,
    /// Refuse mail for unknown addresses
    #[serde(default)]
    none: bool,
}

impl Operation for DomainCatchAll {
    const SPEC: Spec = Spec::change("domain catch-all", "domain catch-all").argument("address");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let name = self.domain.0;
        let catch_all = self.address.map(|address| address.0);
        if catch_all.is_some() == self.none {
            return Err(Problem::usage("give either an address or --none"));
        }
        let (tenant, domain) = find_domain(context, &name).await?;

        let what = match &catch_all {
            Some(address) => {
                let domain = check_target(address)?.clone();
                let wanted = address.clone();
                let is_unknown = context
                    .read(move |store| {
                        let view = store.snapshot();
                        let is_local = directory::tenant_of_domain(&view, &domain)?.is_some();
                        Ok::<_, ReadError>(is_local && directory::find_address(&view, &wanted)?.is_none())
                    })
                    .await?;
                if is_unknown {
                    return Err(Problem::failed(format!("there is no address {address}")));
                }
                format!("deliver mail for unknown addresses of {name} to {address}")
            }
            None => format!("refuse mail for unknown addresses of {name}"),
        };

        let before = domain
            .catch_all
            .map_or_else(|| "--none".to_owned(), |address| address.to_string());
        let change = call
            .change(what)
            .undone_by(format!("domain catch-all {name} {}", argument(&before)));
        let set = SetCatchAll {
            tenant,
            name,
            catch_all,
        };
        make(change, context, Command::SetCatchAll(set)).await
    }
}

/// Stop accepting mail for a domain; it must have no accounts and aliases
#[derive(Deserialize, JsonSchema)]
pub struct DomainDelete {
    /// Name of the domain
    domain: Arg<DomainName>,
}

impl Operation for DomainDelete {
    const SPEC: Spec = Spec::change("domain delete", "domain add");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let name = self.domain.0;
        let (tenant, domain) = find_domain(context, &name).await?;
        if domain.addresses > 0 {
            return Err(Problem::failed(format!(
                "{name} has {} addresses: delete its accounts, aliases and lists first",
                domain.addresses
            )));
        }
        // Name the catch-all in the description of the change, because adding the domain again does not restore it.
        let catch_all = domain.catch_all.map(|address| format!(" (catch-all: {address})"));
        let change = call
            .change(format!(
                "stop accepting mail for {name}{}",
                catch_all.unwrap_or_default()
            ))
            .undone_by(format!(
                "domain add {name}{}",
                tenants::option(context, tenant).await?
            ));
        let delete = DeleteDomain { tenant, name };
        make(change, context, Command::DeleteDomain(delete)).await
    }
}

/// List the domains that this server accepts mail for
#[derive(Deserialize, JsonSchema)]
pub struct DomainList {
    #[serde(flatten)]
    listing: Listing,
}

/// A domain in a list.
#[derive(Serialize, JsonSchema)]
pub struct DomainRow {
    domain: String,
    addresses: u32,
    catch_all: Option<String>,
    created: Time,
    /// The name of the tenant; null if the server has only one tenant.
    tenant: Option<String>,
}

impl Operation for DomainList {
    const SPEC: Spec = Spec::read("domain list");
    type Answer = Vec<DomainRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let reach = call.caller.reach.clone();
        let row = |tenant, domain: Domain| DomainRow {
            domain: domain.name.shown().to_string(),
            addresses: domain.addresses,
            catch_all: domain.catch_all.map(|address| address.shown().to_string()),
            created: domain.created.into(),
            tenant,
        };
        context
            .read(move |store| self.listing.domains(&store.snapshot(), &reach, row))
            .await
    }
}

/// Show a domain with its addresses
#[derive(Deserialize, JsonSchema)]
pub struct DomainShow {
    /// Name of the domain
    domain: Arg<DomainName>,
}

/// Everything about a domain.
#[derive(Serialize, JsonSchema)]
pub struct DomainDetails {
    domain: String,
    /// The name as it is written in DNS, in Punycode if it is international.
    ascii_name: String,
    tenant: Option<String>,
    created: Time,
    address_count: u32,
    catch_all: Option<String>,
    /// The main domain, if this domain is an alias domain.
    alias_of: Option<String>,
    /// The first 1000 addresses of the domain.
    addresses: Vec<AddressRow>,
}

/// An address of a domain.
#[derive(Serialize, JsonSchema)]
pub struct AddressRow {
    address: String,
    kind: &'static str,
}

impl Operation for DomainShow {
    const SPEC: Spec = Spec::read("domain show");
    type Answer = DomainDetails;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<DomainDetails, Problem> {
        let name = self.domain.0;
        let (tenant, domain) = find_domain(context, &name).await?;
        let directory_snapshot = current_snapshot(context).await?;
        let source = AddressSource::new(
            context,
            &[AddressKind::Account, AddressKind::Alias, AddressKind::List],
        )
        .await;

        let read = context.read(move |store| {
            let view = store.snapshot();
            let rows = read_address_rows(&view, &directory_snapshot, &source, tenant, &name)?;
            let tenant_name = directory::tenant(&view, tenant)?.map(|tenant| tenant.name);
            Ok::<_, ReadError>((tenant_name, rows))
        });
        let (tenant, addresses) = read.await?;

        Ok(DomainDetails {
            domain: domain.name.shown().to_string(),
            ascii_name: domain.name.to_string(),
            tenant,
            created: domain.created.into(),
            address_count: domain.addresses,
            alias_of: current_snapshot(context)
                .await?
                .main_domain(&domain.name)
                .map(|main| main.shown().to_string()),
            catch_all: domain.catch_all.map(|address| address.shown().to_string()),
            addresses,
        })
    }
}

/// Reads the rows that `domain show` lists for the first [`MAX_SHOWN_ADDRESSES`] addresses of a domain. Does blocking I/O.
fn read_address_rows(
    view: &View,
    snapshot: &DirectorySnapshot,
    source: &AddressSource,
    tenant: TenantId,
    domain: &DomainName,
) -> Result<Vec<AddressRow>, ReadError> {
    let mut rows = Vec::new();
    for known in source.read(view, tenant, std::slice::from_ref(domain), "", None) {
        let known = known?;
        if rows.len() == MAX_SHOWN_ADDRESSES {
            break;
        }
        if known.address.domain().name() != Some(domain) {
            continue;
        }

        let kind = match known.owner {
            AddressOwner::Account(id) if snapshot.group(id).is_some() => "group",
            AddressOwner::Account(_) => "account",
            AddressOwner::Alias(_) => "alias",
            AddressOwner::List(_) => "list",
        };
        rows.push(AddressRow {
            address: known.address.shown().to_string(),
            kind,
        });
    }
    Ok(rows)
}
