//! The checks and error messages that the operations on accounts, aliases and mailing lists share for an address.

use message::{
    address::{Domain, DomainName, EmailAddress},
    id::TenantId,
};
use operation_schema::Problem;
use runtime::admin::{AdminContext, Notes};
use store::{
    apply::{Rejected, rejected::Noun},
    command::Command,
    propose::ProposeError,
    read::{directory, people, tenant::plan},
    record::directory::AddressOwner,
    view::View,
};

use crate::{argument, commit};

/// Checks that an address is valid for an account, and returns its domain.
///
/// # Errors
/// Fails if the address has a `+tag`, or an address literal instead of a domain name.
pub fn domain_of_account(address: &EmailAddress) -> Result<&DomainName, Problem> {
    match address.domain() {
        Domain::Name(_) if address.detail().is_some() => Err(Problem::failed(
            "an account has no +tag: it receives mail for all of them",
        )),
        Domain::Name(domain) => Ok(domain),
        Domain::Literal(_) => Err(Problem::failed(
            "an account needs a domain name, not an address literal",
        )),
    }
}

/// Checks that an address is free for a new account, alias or list. Does blocking I/O.
///
/// # Errors
/// Fails if the address is taken or reserved for masked (disposable) addresses, or the store cannot be read. The error says
/// whether an account, a group, an alias or a list has the address.
pub fn check_unused(view: &View, address: &EmailAddress) -> Result<(), Problem> {
    if message::mask::has_form(address) {
        return Err(Problem::failed(format!(
            "{address} is reserved as a masked address"
        )));
    }

    let Some((tenant, found)) = directory::find_address(view, address)? else {
        return Ok(());
    };
    let by = match found.owner {
        AddressOwner::Account(id) if people::profile(view, tenant, id)?.group.is_some() => {
            "a group, to which you can add members (`group member add`)"
        }
        AddressOwner::Account(_) => "an account, whose mail you can forward (`forwarding set`)",
        AddressOwner::Alias(_) => "an alias, which you can change (`alias set`)",
        AddressOwner::List(_) => "a mailing list",
    };
    Err(Problem::failed(format!("{address} is taken by {by}")))
}

pub(crate) fn address_taken_error(address: &EmailAddress) -> Problem {
    Problem::failed(format!("{address} is taken"))
}

pub(crate) fn not_in_local_domain_error(address: &EmailAddress) -> Problem {
    Problem::not_found(format!(
        "{address} is in no local domain; add the domain first (`domain add`)"
    ))
}

/// Checks that the target of an alias or catch-all has a domain name, not an address literal, and returns the name.
pub(crate) fn check_target(address: &EmailAddress) -> Result<&DomainName, Problem> {
    let name = address.domain().name();
    name.ok_or_else(|| Problem::failed(format!("{address} has no domain name, so no mail is sent to it")))
}

/// Checks that an alias can be added at this address, and returns the tenant of its domain. The store checks this too, but a dry
/// run needs the answer without a write. Does blocking I/O.
pub(crate) fn check_new_alias(view: &View, address: &EmailAddress) -> Result<TenantId, Problem> {
    let domain = address
        .domain()
        .name()
        .ok_or_else(|| not_in_local_domain_error(address))?;
    let tenant =
        directory::tenant_of_domain(view, domain)?.ok_or_else(|| not_in_local_domain_error(address))?;
    check_unused(view, address)?;
    plan(view, tenant)?
        .check_active()
        .map_err(ProposeError::Rejected)?;
    Ok(tenant)
}

/// Commits a command that creates an address, and explains a rejection in terms of that address.
pub(crate) async fn commit_new_address(
    context: &AdminContext,
    command: Command,
    address: &EmailAddress,
) -> Result<(), Problem> {
    match commit(context, command).await {
        Ok(_) => Ok(()),
        Err(ProposeError::Rejected(Rejected::Exists(Noun::Address))) => Err(address_taken_error(address)),
        Err(ProposeError::Rejected(Rejected::NoSuchDomain)) => Err(not_in_local_domain_error(address)),
        Err(error) => Err(error.into()),
    }
}

/// Formats addresses as arguments of a command line: quoted, and separated by spaces.
pub(crate) fn format_address_arguments(addresses: &[EmailAddress]) -> String {
    let words: Vec<String> = addresses.iter().map(argument).collect();
    words.join(" ")
}

/// Returns a warning for each alias target that does not exist, which is probably a typing error. Only targets in the alias's own
/// domain are checked, because the caller may have no right to see other domains.
pub(crate) async fn warn_of_unknown_targets(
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
