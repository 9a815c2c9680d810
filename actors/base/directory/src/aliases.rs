//! The operations that change the targets of an alias, make one domain an alias of another, and list the recipients that exist on
//! the other server of a split domain (a domain whose accounts are spread over two servers).

pub(crate) mod lifecycle;

use std::collections::{BTreeMap, HashSet};

use message::{DomainName, EmailAddress, TenantId};
use operation_schema::{Problem, Spec, command::TEXT};
use runtime::admin::{AdminContext, Arg, Call, Change, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use store::{
    command::{Batch, Command, CreateAlias, DeleteAlias, MAX_BATCH, Save, SetAlias},
    key::people::ALIAS_DOMAINS,
    read::directory,
    record::{
        directory::{AddressOwner, MAX_ALIAS_TARGETS},
        policy::AliasDomain,
    },
};

use crate::{
    addresses::{check_target, format_address_arguments, warn_of_unknown_targets},
    argument, commit, current_snapshot, find_domain, make, require_format_level,
};

/// Where the mail of an alias goes.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct Destination {
    /// Addresses that receive the alias's mail
    #[serde(default)]
    targets: Vec<Arg<EmailAddress>>,
    /// Accept the alias's mail and delete it
    #[serde(default)]
    discard: bool,
}

impl Destination {
    /// Validates the options that say where an alias's mail goes. Returns the target addresses, and a description of the change.
    pub(crate) async fn validate(
        self,
        context: &AdminContext,
        alias: &EmailAddress,
    ) -> Result<(Vec<EmailAddress>, String), Problem> {
        let targets = Vec::from_iter(self.targets.into_iter().map(|target| target.0));
        if targets.is_empty() != self.discard {
            return Err(Problem::usage("give either the targets or --discard").in_field("targets"));
        }
        if self.discard {
            require_format_level(context).await?;
            return Ok((targets, format!("discard mail for {alias}")));
        }

        check_targets(&targets)?;
        let what = format!(
            "forward mail for {alias} to {}",
            format_address_arguments(&targets)
        );
        Ok((targets, what))
    }

    /// Formats the targets as arguments of `alias add` or `alias set`. An empty list of targets is formatted as `--discard`.
    pub(crate) fn format_arguments(targets: &[EmailAddress]) -> String {
        if targets.is_empty() {
            "--discard".to_owned()
        } else {
            format_address_arguments(targets)
        }
    }
}

fn check_targets(targets: &[EmailAddress]) -> Result<(), Problem> {
    if targets.len() > MAX_ALIAS_TARGETS {
        return Err(Problem::usage(format!(
            "an alias has at most {MAX_ALIAS_TARGETS} targets"
        )));
    }
    targets
        .iter()
        .try_for_each(|target| check_target(target).map(drop))
}

/// Reads an alias from the store. Returns its tenant, its address as stored, and its targets.
async fn find_alias(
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

/// Reads an alias, and returns a `SetAlias` command whose old and new targets are still equal. The caller then puts the new targets
/// into the command's field `after`.
async fn begin_alias_edit(context: &AdminContext, address: &EmailAddress) -> Result<SetAlias, Problem> {
    require_format_level(context).await?;
    let (tenant, address, targets) = find_alias(context, address).await?;
    Ok(SetAlias {
        tenant,
        address,
        before: Some(targets.clone()),
        after: targets,
    })
}

async fn save_alias(
    context: &AdminContext,
    change: Change<'_>,
    set: SetAlias,
    new: Vec<EmailAddress>,
) -> Result<Changed, Problem> {
    check_targets(&set.after)?;
    let work_context = context.clone();
    let work = async move {
        let notes = warn_of_unknown_targets(&work_context, &set.address, new).await?;
        commit(&work_context, Command::SetAlias(set)).await?;
        Ok(notes)
    };
    change.make(context, work).await
}

/// Replace the targets of an alias
#[derive(Deserialize, JsonSchema)]
pub struct AliasSet {
    /// The alias
    #[schemars(extend("format" = "alias"))]
    address: Arg<EmailAddress>,
    #[serde(flatten)]
    destination: Destination,
}

impl Operation for AliasSet {
    const SPEC: Spec = Spec::change("alias set", "alias set").argument("targets");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let mut set = begin_alias_edit(context, &self.address).await?;
        let undo = format!(
            "alias set {} {}",
            argument(&set.address),
            Destination::format_arguments(&set.after)
        );
        let (targets, what) = self.destination.validate(context, &set.address).await?;
        set.after.clone_from(&targets);
        save_alias(context, call.change(what).undone_by(undo), set, targets).await
    }
}

/// Add targets to an alias
#[derive(Deserialize, JsonSchema)]
pub struct AliasMemberAdd {
    /// The alias
    #[schemars(extend("format" = "alias"))]
    address: Arg<EmailAddress>,
    /// Addresses that are to receive the alias's mail, too
    targets: Vec<Arg<EmailAddress>>,
}

impl Operation for AliasMemberAdd {
    const SPEC: Spec = Spec::change("alias member add", "alias member remove");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let mut set = begin_alias_edit(context, &self.address).await?;
        let mut known = HashSet::<_>::from_iter(set.after.iter().map(EmailAddress::lookup_key));
        let given = self.targets.into_iter().map(|target| target.0);
        let new = Vec::from_iter(given.filter(|target| known.insert(target.lookup_key())));
        if new.is_empty() {
            return Err(Problem::failed(format!(
                "{} has these targets already",
                set.address
            )));
        }

        set.after.extend(new.iter().cloned());
        let change = call
            .change(format!(
                "also forward mail for {} to {}",
                set.address,
                format_address_arguments(&new)
            ))
            .with_list("targets", &new)
            .undone_by(format!(
                "alias member remove {} {}",
                argument(&set.address),
                format_address_arguments(&new)
            ));
        save_alias(context, change, set, new).await
    }
}

/// Remove targets from an alias
#[derive(Deserialize, JsonSchema)]
pub struct AliasMemberRemove {
    /// The alias
    #[schemars(extend("format" = "alias"))]
    address: Arg<EmailAddress>,
    /// Addresses that are not to receive the alias's mail any more
    targets: Vec<Arg<EmailAddress>>,
}

impl Operation for AliasMemberRemove {
    const SPEC: Spec = Spec::change("alias member remove", "alias member add");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let mut set = begin_alias_edit(context, &self.address).await?;
        let given = HashSet::<_>::from_iter(self.targets.iter().map(|target| target.lookup_key()));
        let removed = Vec::from_iter(
            set.after
                .extract_if(.., |target| given.contains(&target.lookup_key())),
        );
        if removed.is_empty() {
            return Err(Problem::not_found(format!(
                "{} has none of these targets",
                set.address
            )));
        }
        // Refuse to remove the last target, because an alias without targets discards its mail.
        if set.after.is_empty() {
            return Err(Problem::failed(format!(
                "{} would have no target left; delete the alias instead (`alias delete`)",
                set.address
            )));
        }

        let change = call
            .change(format!(
                "stop forwarding mail for {} to {}",
                set.address,
                format_address_arguments(&removed)
            ))
            .with_list("targets", &removed)
            .undone_by(format!(
                "alias member add {} {}",
                argument(&set.address),
                format_address_arguments(&removed)
            ));
        save_alias(context, change, set, Vec::new()).await
    }
}

/// Make each address of a domain stand for the same one in another domain
#[derive(Deserialize, JsonSchema)]
pub struct DomainAlias {
    /// Name of the alias domain
    domain: Arg<DomainName>,
    /// The domain that has the accounts; without it, the domain stands for no other
    of: Option<Arg<DomainName>>,
}

impl Operation for DomainAlias {
    const SPEC: Spec = Spec::change("domain alias", "domain alias").argument("of");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        require_format_level(context).await?;
        let name = self.domain.0;
        let (tenant, _) = find_domain(context, &name).await?;
        let snapshot = current_snapshot(context).await?;
        let before = snapshot.main_domain(&name).map(|main| format!(" {main}"));
        let undo = format!("domain alias {name}{}", before.unwrap_or_default());

        let Some(Arg(of)) = self.of else {
            let change = call
                .change(format!("let {name} stand for no other domain"))
                .undone_by(undo);
            let delete = Save::delete(&ALIAS_DOMAINS, tenant, name.as_str());
            return make(change, context, Command::Save(delete)).await;
        };

        if find_domain(context, &of).await?.0 != tenant {
            return Err(Problem::failed(format!("{of} belongs to another tenant")));
        }
        let is_main = snapshot
            .domain_names()
            .any(|other| snapshot.main_domain(other) == Some(&name));
        if of == name || is_main || snapshot.main_domain(&of).is_some() {
            return Err(Problem::failed(
                "an alias domain cannot stand for itself or for another alias domain",
            ));
        }

        let change = call
            .change(format!(
                "deliver mail for addresses of {name} to the same ones of {of}"
            ))
            .undone_by(undo);
        let save = Save::new(&ALIAS_DOMAINS, tenant, name.as_str(), &AliasDomain { of })?;
        make(change, context, Command::Save(save)).await
    }
}

/// Set which addresses of a domain are on the server that its route leads to, as for a backup MX; others are refused
#[derive(Deserialize, JsonSchema)]
pub struct DomainRecipients {
    /// Name of the domain
    domain: Arg<DomainName>,
    /// One address on each line, as in relay_recipient_maps of Postfix
    #[schemars(extend("format" = TEXT))]
    recipients: String,
}

impl Operation for DomainRecipients {
    const SPEC: Spec = Spec::change("domain recipients", "domain recipients").input("recipients");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let name = self.domain.0;
        let (tenant, _) = find_domain(context, &name).await?;
        if !context.config().routes.contains_key(name.as_str()) {
            return Err(Problem::failed(format!(
                "{name} has no route; add [routes.\"{name}\"] with the other server"
            )));
        }
        let wanted = parse_recipients(&name, &self.recipients)?;

        let count = wanted.len();
        let commands = plan_recipient_changes(context, tenant, name.clone(), wanted).await?;
        let what = format!(
            "pass on mail for {count} addresses of {name}, with {} changes",
            commands.len()
        );
        let change = call
            .change(what)
            .with("addresses", count)
            .touching(commands.len());
        let work_context = context.clone();
        let work = async move {
            for part in commands.chunks(MAX_BATCH) {
                commit(&work_context, Command::Batch(Batch(part.to_vec()))).await?;
            }
            Ok(Notes::default())
        };
        change.make(context, work).await
    }
}

/// Parses a list of recipients, and returns those in `domain`, keyed by normalised address. Other addresses are skipped, so that
/// one list can serve several domains.
fn parse_recipients(domain: &DomainName, text: &str) -> Result<BTreeMap<String, EmailAddress>, Problem> {
    let mut found = BTreeMap::new();
    for (index, line) in config::text::replace_bare_cr(text).lines().enumerate() {
        let Some(word) = line
            .split_whitespace()
            .next()
            .filter(|word| !word.starts_with('#'))
        else {
            continue;
        };
        let whole = if word.contains('@') {
            word.to_owned()
        } else {
            format!("{word}@{domain}")
        };
        let address = EmailAddress::parse_utf8(&whole).map_err(|_| {
            Problem::usage(format!("line {}: {word:.100?} is not an address", index + 1))
                .in_field("recipients")
        })?;
        if address.domain().name() == Some(domain) {
            found.insert(address.lookup_key(), address);
        }
    }

    // Refuse an empty list. Most likely the program that generates the list has failed.
    if found.is_empty() {
        return Err(Problem::usage(format!("the list has no address of {domain}")).in_field("recipients"));
    }
    Ok(found)
}

/// Builds the commands that store `wanted` as the list of a split domain's recipients that exist on the domain's other server. Each
/// such recipient is stored as an alias that points to itself. An address that already exists here as anything else stays
/// unchanged. Additions come before removals.
async fn plan_recipient_changes(
    context: &AdminContext,
    tenant: TenantId,
    domain: DomainName,
    mut wanted: BTreeMap<String, EmailAddress>,
) -> Result<Vec<Command>, Problem> {
    let read = context.read(move |store| {
        let mut removals = Vec::new();
        directory::addresses(&store.snapshot(), tenant, |known| {
            let is_passed_on = known.owner == AddressOwner::Alias(vec![known.address.clone()]);
            let is_wanted = wanted.remove(&known.address.lookup_key()).is_some();
            if is_passed_on && !is_wanted && known.address.domain().name() == Some(&domain) {
                removals.push(Command::DeleteAlias(DeleteAlias {
                    tenant,
                    address: known.address,
                }));
            }
        })?;

        let add = |address: EmailAddress| {
            Command::CreateAlias(CreateAlias {
                tenant,
                targets: vec![address.clone()],
                address,
            })
        };
        Ok::<_, Problem>(wanted.into_values().map(add).chain(removals).collect())
    });
    read.await
}
