//! The operations that add, delete, list and show aliases. Other crates import these operations from [`crate::domains`].

use message::address::EmailAddress;
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Command, CreateAlias, DeleteAlias, SetAlias},
    record::{
        directory::{Address, AddressOwner},
        spool::Route,
    },
};

use super::{Destination, find_alias};
use crate::{
    Resolution,
    addresses::{check_new_alias, commit_new_address, format_address_arguments, warn_of_unknown_targets},
    argument, current_snapshot,
    listing::{AddressSource, Listing},
    make,
    snapshot::index::AddressKind,
};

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
            let notes = warn_of_unknown_targets(&work_context, &address, targets.clone()).await?;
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
            commit_new_address(&work_context, command, &address).await?;
            Ok(notes)
        };
        change.make(context, work).await
    }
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
                format_address_arguments(&targets)
            ),
        };
        let words = Destination::format_arguments(&targets);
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
                call.caller.reach.has_address(target) && directory.domain_in_tenant(tenant, target).is_some();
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
