//! Chooses the route of a message: by the recipient's domain, the sender, the tenant, the MX records, or else `*`.

use config::{Config, RouteConfig};
use directory::DirectorySnapshot;
use dkim::signing_domain;
use message::{Domain, EmailAddress, LocalPart, MessageId, ReversePath, TenantId};
use store::{
    read::{ReadError, trail},
    record::{
        spool::{Route, SpoolMessage, SpoolRecipient},
        trail::TrailEvent,
    },
    view::View,
};

use super::target::{RouteFacts, Unreachable};
use crate::provenance::original_address;

/// The host names of a domain's primary MX servers, or the error of their lookup. The list is empty if no setting needs those
/// names.
pub(crate) type MailServers = Result<Vec<String>, Unreachable>;

/// Chooses the configured route for a message. `None` means direct delivery to the domain's MX hosts.
///
/// # Errors
/// Fails if the route depends on MX records that could not be looked up.
pub(crate) fn choose_configured_route<'c>(
    config: &'c Config,
    facts: RouteFacts<'_>,
    servers: &MailServers,
) -> Result<Option<&'c RouteConfig>, Unreachable> {
    if let Some(route) = config.specific_route(facts.domain, facts.sender, facts.tenant) {
        return Ok(Some(route));
    }

    if config.routes_by_mx() {
        let servers = servers.as_ref().map_err(Clone::clone)?;
        if let Some(route) = servers.iter().find_map(|host| config.route_of_mx(host)) {
            return Ok(Some(route));
        }
    }
    Ok(config.routes.get("*"))
}

/// The envelope sender (MAIL FROM) with which a message is sent on this route.
pub(crate) fn return_path(message: &SpoolMessage, route: &Route) -> ReversePath {
    match route {
        Route::Forward { return_path, .. } => ReversePath::Address(return_path.clone()),
        Route::Archive(_) => ReversePath::Null,
        _ => message.reverse_path.clone(),
    }
}

/// Finds the sender address by which the route of a queued message is chosen. Does blocking reads of the store.
pub(crate) fn read_routing_sender(
    view: &View,
    config: &Config,
    directory: &DirectorySnapshot,
    tenant: TenantId,
    id: MessageId,
    message: &SpoolMessage,
    recipient: &SpoolRecipient,
) -> ReversePath {
    let return_path = return_path(message, &recipient.route);
    if !config.routes_by_sender() || matches!(recipient.route, Route::Archive(_)) {
        return return_path;
    }

    let account = match message.login {
        // Route by the return path that the user has chosen, because the smart host for the account's own address may refuse or
        // replace that return path.
        Some(_) if return_path != ReversePath::Null => return return_path,
        Some(login) if !directory.is_loaded(tenant) => {
            let stored = store::read::directory::account(view, tenant, login);
            stored.ok().flatten().map(|account| account.address)
        }
        Some(login) => directory.address(login).cloned(),
        None => read_causing_account_address(view, tenant, id).unwrap_or_else(|error| {
            tracing::error!(target: "angarium::queue", message = %id, %error, "cannot read the sender");
            None
        }),
    };
    let alias = Some(original_address(recipient)).filter(|named| *named != recipient.address);
    sender(config, return_path, account, &message.signatures, alias)
}

fn read_causing_account_address(
    view: &View,
    tenant: TenantId,
    id: MessageId,
) -> Result<Option<EmailAddress>, ReadError> {
    let Some(TrailEvent::Accepted { arrival, .. }) =
        trail::accepted(view, tenant, id)?.map(|step| step.event)
    else {
        return Ok(None);
    };
    Ok(arrival.sent_for())
}

/// Picks the sender address by which the route of a message is chosen. `account` is the address of the account that caused the
/// message, or submitted it without a return path. `alias` is the alias that led the message to its recipient.
pub fn sender(
    config: &Config,
    return_path: ReversePath,
    account: Option<EmailAddress>,
    signatures: &[u8],
    alias: Option<EmailAddress>,
) -> ReversePath {
    if let ReversePath::Address(path) = &return_path {
        // Use the account's route only if the return path is in the account's domain. Another domain's SPF record need not allow
        // the account's smart host.
        let account = account.filter(|account| {
            account.domain() == path.domain()
                && config.has_address_route(account)
                && !config.has_address_route(path)
        });
        return account.map_or(return_path, ReversePath::Address);
    }

    let with_own_route = account
        .clone()
        .filter(|account| config.has_address_route(account));
    let signer = signing_domain(signatures)
        .and_then(|domain| EmailAddress::new(LocalPart::postmaster(), Domain::Name(domain)).ok());
    let mut candidates = [with_own_route, signer, account, alias].into_iter().flatten();
    candidates
        .find(|address| config.has_sender_route(address))
        .map_or(ReversePath::Null, ReversePath::Address)
}
