//! The operations that list, show and delete domains and set their catch-all, and those that add, delete, list and show aliases.

use message::{
    address::{DomainName, EmailAddress},
    id::TenantId,
};
use operation_schema::{Problem, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    apply::{Rejected, rejected::Noun},
    command::{Command, CreateAlias, DeleteAlias, DeleteDomain, SetAlias, SetCatchAll},
    propose::ProposeError,
    read::{ReadError, directory, tenant::plan},
    record::{
        directory::{Address, AddressOwner, Domain},
        spool::Route,
    },
    view::View,
};

use super::{
    Resolution,
    accounts::{address_taken, check_unused},
    aliases::Destination,
    argument, commit, current_snapshot, find_domain,
    listing::{AddressSource, Listing},
    make,
    snapshot::index::AddressKind,
    tenants,
};

/// The most addresses that `domain show` lists.
const MAX_SHOWN_ADDRESSES: usize = 1000;

pub(super) fn not_in_local_domain(address: &EmailAddress) -> Problem {
    Problem::not_found(format!(
        "{address} is in no local domain; add the domain first (`domain add`)"
    ))
}

/// Set who receives mail for unknown addresses of a domain
#[derive(Deserialize, JsonSchema)]
pub struct DomainCatchAll {
    /// Name of the domain
    domain: Arg<DomainName>,
    /// An account, an alias, or an address on another server
    #[schemars(extend("format" = "account"))]
    address: Option<Arg<EmailAddress>>,
    /// Refuse such mail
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
    /// The first 1000 addresses.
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

        let (tenant, addresses) = context
            .read(move |store| {
                let snapshot = store.snapshot();
                let mut rows = Vec::new();
                for known in source.read(&snapshot, tenant, std::slice::from_ref(&name), "", None) {
                    let known = known?;
                    if rows.len() == MAX_SHOWN_ADDRESSES {
                        break;
                    }
                    if known.address.domain().name() == Some(&name) {
                        rows.push(AddressRow {
                            address: known.address.shown().to_string(),
                            kind: match known.owner {
                                AddressOwner::Account(id) if directory_snapshot.group(id).is_some() => {
                                    "group"
                                }
                                AddressOwner::Account(_) => "account",
                                AddressOwner::Alias(_) => "alias",
                                AddressOwner::List(_) => "list",
                            },
                        });
                    }
                }
                let tenant = directory::tenant(&snapshot, tenant)?.map(|tenant| tenant.name);
                Ok::<_, ReadError>((tenant, rows))
            })
            .await?;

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

/// Reads an alias from the store. Returns its tenant, its address as stored, and its targets.
pub(crate) async fn find_alias(
    context: &AdminContext,
    address: &EmailAddress,
) -> Result<(TenantId, EmailAddress, Vec<EmailAddress>), Problem> {
    let wanted = address.clone();
    let found = context
        .read(move |store| directory::find_address(&store.snapshot(), &wanted))
        .await?;
    match found.map(|(tenant, found)| (tenant, found.address, found.owner)) {
        Some((tenant, address, AddressOwner::Alias(targets))) => Ok((tenant, address, targets)),
        Some((_, address, AddressOwner::Account(_))) => Err(Problem::not_found(format!(
            "{address} is an account, not an alias"
        ))),
        _ => Err(Problem::not_found(format!("there is no alias {address}"))),
    }
}

/// Checks that the target of an alias or catch-all has a domain name, not an address literal, and returns the name.
pub(super) fn check_target(address: &EmailAddress) -> Result<&DomainName, Problem> {
    let name = address.domain().name();
    name.ok_or_else(|| Problem::failed(format!("{address} has no domain name, so no mail is sent to it")))
}

/// Checks that an alias can be added at this address, and returns the tenant of its domain. The store checks this too, but a dry
/// run needs the answer without a write. Does blocking I/O.
pub(super) fn check_new_alias(view: &View, address: &EmailAddress) -> Result<TenantId, Problem> {
    let domain = address
        .domain()
        .name()
        .ok_or_else(|| not_in_local_domain(address))?;
    let tenant = directory::tenant_of_domain(view, domain)?.ok_or_else(|| not_in_local_domain(address))?;
    check_unused(view, address)?;
    plan(view, tenant)?
        .check_active()
        .map_err(ProposeError::Rejected)?;
    Ok(tenant)
}

/// Commits a command that creates an address, and explains a rejection in terms of that address.
pub(super) async fn commit_address(
    context: &AdminContext,
    command: Command,
    address: &EmailAddress,
) -> Result<(), Problem> {
    match commit(context, command).await {
        Ok(_) => Ok(()),
        Err(ProposeError::Rejected(Rejected::Exists(Noun::Address))) => Err(address_taken(address)),
        Err(ProposeError::Rejected(Rejected::NoSuchDomain)) => Err(not_in_local_domain(address)),
        Err(error) => Err(error.into()),
    }
}

/// Formats addresses as arguments of a command line: quoted, and separated by spaces.
pub(crate) fn as_arguments(addresses: &[EmailAddress]) -> String {
    let words: Vec<String> = addresses.iter().map(argument).collect();
    words.join(" ")
}

/// Forward mail for an address to others
#[derive(Deserialize, JsonSchema)]
pub struct AliasAdd {
    /// The alias, an address in a local domain; * stands for any text, as in invoice-*@example.org
    address: Arg<EmailAddress>,
    #[serde(flatten)]
    destination: Destination,
}

impl Operation for AliasAdd {
    const SPEC: Spec = Spec::change("alias add", "alias delete").argument("targets");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let address = self.address.0;
        let (targets, what) = self.destination.validate(context, &address).await?;
        let alias = address.clone();
        let tenant = context
            .read(move |store| check_new_alias(&store.snapshot(), &alias))
            .await?;

        let change = call
            .change(what)
            .undone_by(format!("alias delete {}", argument(&address)));
        let work_context = context.clone();
        let work = async move {
            let notes = note_unknown_targets(&work_context, &address, targets.clone()).await?;
            // Use `SetAlias` only for an alias that discards its mail, because nodes of version 1.0 know only `CreateAlias`.
            let command = if targets.is_empty() {
                Command::SetAlias(SetAlias {
                    tenant,
                    address: address.clone(),
                    before: None,
                    after: targets,
                })
            } else {
                Command::CreateAlias(CreateAlias {
                    tenant,
                    address: address.clone(),
                    targets,
                })
            };
            commit_address(&work_context, command, &address).await?;
            Ok(notes)
        };
        change.make(context, work).await
    }
}

/// Returns a note for each target that does not exist, which is probably a typing error. Only targets in the alias's own domain are
/// checked, because the caller may have no right to see other domains.
pub(crate) async fn note_unknown_targets(
    context: &AdminContext,
    alias: &EmailAddress,
    mut targets: Vec<EmailAddress>,
) -> Result<Notes, Problem> {
    targets.retain(|target| target.domain() == alias.domain() && target != alias);
    context
        .read(move |store| {
            let view = store.snapshot();
            let mut notes = Vec::new();
            for target in targets {
                if directory::find_address(&view, &target)?.is_none() {
                    notes.push(format!("{target} is not an account or alias; check its spelling"));
                }
            }
            Ok::<_, Problem>(notes.into())
        })
        .await
}

/// Delete an alias
#[derive(Deserialize, JsonSchema)]
pub struct AliasDelete {
    /// The alias
    #[schemars(extend("format" = "alias"))]
    address: Arg<EmailAddress>,
}

impl Operation for AliasDelete {
    const SPEC: Spec = Spec::change("alias delete", "alias add");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (tenant, address, targets) = find_alias(context, &self.address).await?;
        let what = match targets.as_slice() {
            [] => format!("no longer discard mail for {address}"),
            _ => format!(
                "no longer forward mail for {address} to {}",
                as_arguments(&targets)
            ),
        };
        let words = Destination::arguments(&targets);
        let change = call
            .change(what)
            .with_list("targets", &targets)
            .undone_by(format!("alias add {} {words}", argument(&address)));
        let delete = DeleteAlias { tenant, address };
        make(change, context, Command::DeleteAlias(delete)).await
    }
}

/// List the aliases and their targets
#[derive(Deserialize, JsonSchema)]
pub struct AliasList {
    /// Only the aliases that have this address among their targets
    member: Option<Arg<EmailAddress>>,
    #[serde(flatten)]
    listing: Listing,
}

/// An alias in a list.
#[derive(Serialize, JsonSchema)]
pub struct AliasRow {
    address: String,
    targets: Vec<String>,
    /// The name of the tenant; null if the server has only one tenant.
    tenant: Option<String>,
}

impl Operation for AliasList {
    const SPEC: Spec = Spec::read("alias list");
    type Answer = Vec<AliasRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let reach = call.caller.reach.clone();
        let member = self.member.as_ref().map(|member| member.lookup_key());
        let mut source = AddressSource::new(context, &[AddressKind::Alias]).await;
        source.target.clone_from(&member);

        let row = move |_, tenant, known: Address| {
            let AddressOwner::Alias(targets) = known.owner else {
                return Ok(None);
            };
            if let Some(member) = &member
                && !targets.iter().any(|target| target.lookup_key() == *member)
            {
                return Ok(None);
            }

            Ok(Some(AliasRow {
                address: known.address.shown().to_string(),
                targets: targets.iter().map(|target| target.shown().to_string()).collect(),
                tenant,
            }))
        };
        context
            .read(move |store| self.listing.addresses(&source, &store.snapshot(), &reach, row))
            .await
    }
}

/// Show the targets of an alias and the accounts that receive its mail
#[derive(Deserialize, JsonSchema)]
pub struct AliasShow {
    /// The alias
    #[schemars(extend("format" = "alias"))]
    address: Arg<EmailAddress>,
}

/// Everything about an alias.
#[derive(Serialize, JsonSchema)]
pub struct AliasDetails {
    address: String,
    /// What happens to mail for the alias.
    mail: &'static str,
    targets: Vec<String>,
    /// Accounts, and addresses on other servers, that receive the alias's mail.
    receivers: Vec<String>,
    /// Targets in the caller's domains that do not exist, and so get nothing.
    unknown_targets: Vec<String>,
}

impl Operation for AliasShow {
    const SPEC: Spec = Spec::read("alias show");
    type Answer = AliasDetails;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<AliasDetails, Problem> {
        let (tenant, address, targets) = find_alias(context, &self.address).await?;
        let directory = current_snapshot(context).await?;
        let resolution = directory.resolve_whole(&address);
        let routes: &[_] = match &resolution {
            Resolution::Local(_, routes) if !targets.is_empty() => routes,
            _ => &[],
        };
        let receivers = routes.iter().map(|(address, route)| {
            let own = match route {
                Route::Local(account) => directory.address(*account),
                _ => None,
            };
            own.unwrap_or(address).shown().to_string()
        });

        let mut unknown_targets = Vec::new();
        for target in &targets {
            // The caller must not learn which addresses exist in domains that it does not administer.
            let is_visible =
                call.caller.reach.has_address(target) && directory.own_domain(tenant, target).is_some();
            if is_visible && matches!(directory.resolve_whole(target), Resolution::Unknown) {
                unknown_targets.push(target.shown().to_string());
            }
        }

        Ok(AliasDetails {
            unknown_targets,
            address: address.shown().to_string(),
            mail: match resolution {
                Resolution::Local(..) if targets.is_empty() => "is discarded",
                Resolution::Local(..) => "is delivered",
                Resolution::Discard => "is discarded by a route of the configuration",
                Resolution::Unknown => "is refused: no target exists",
                Resolution::Refused => "is refused: the accounts are suspended",
                Resolution::Relay => {
                    "is accepted and sent to another server, by a route of the configuration"
                }
                Resolution::Foreign => "is refused: the domain is not local",
                Resolution::AliasLoop => "is refused: the aliases form a loop, or lead to too many addresses",
                Resolution::Unreadable => {
                    "is deferred: a part of the directory cannot be read; run check store"
                }
            },
            targets: targets.iter().map(|target| target.shown().to_string()).collect(),
            receivers: receivers.collect(),
        })
    }
}
