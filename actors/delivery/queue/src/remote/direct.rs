//! Sends a message of this server immediately, bypassing the queue, from any node. Alerts need this, because they must leave even
//! when the store accepts no writes.

use config::Config;
use directory::Directory;
use dkim::{MessageSigner, with_one_signature};
use message::{
    BodyKind, EmailAddress, MessageId, ReversePath,
    address::{Domain, LocalPart},
};
use operation_schema::Problem;
use runtime::node::Node;
use smtp::Mail;

use super::{
    pool::ConnectionPool,
    target::{NextHop, RouteFacts, Unreachable},
};
use crate::generated::find_signing_postmaster;

/// Makes one attempt to send a message, using the routes of the configuration. `text` must be ASCII, and must begin with the
/// remaining header fields, such as Subject.
///
/// # Errors
/// Fails if no server has accepted the message. The error says why.
pub async fn send_directly(
    (node, directory, pool): (&Node, &Directory, &ConnectionPool),
    config: &Config,
    to: &EmailAddress,
    text: &[u8],
) -> Result<(), Problem> {
    let failed = |error: Unreachable| Problem::failed(error.why.text);
    let id: MessageId = node.ids.id();
    let now = node.clock.timestamp();
    let host = &config.server.hostname;
    let (from, keys) = match find_signing_postmaster(node, directory, host).await {
        Ok((from, keys)) => (from, Some(keys)),
        Err(_) => (
            EmailAddress::new(LocalPart::postmaster(), Domain::Name(host.clone()))?,
            None,
        ),
    };
    let header = format!(
        "From: <{from}>\r\nTo: <{to}>\r\nDate: {}\r\nMessage-ID: <{id}@{host}>\r\nAuto-Submitted: auto-generated\r\n",
        now.rfc5322()
    );

    let mail = Mail {
        reverse_path: ReversePath::Address(from),
        declared_size: None,
        body: BodyKind::SevenBit,
        options: Default::default(),
        verp: None,
    };

    let facts = RouteFacts {
        domain: to
            .domain()
            .name()
            .ok_or_else(|| Problem::failed("the address has no domain name"))?,
        sender: &mail.reverse_path,
        tenant: "",
        signatures: b"",
        message: id,
    };
    let servers = pool.look_up_primary_mx_hosts(config, facts.domain).await;
    let route = super::routing::choose_configured_route(config, facts, &servers).map_err(failed)?;
    let hop = NextHop::find(config, route, facts, &|_| false).map_err(failed)?;
    // Use the fallback route if our IP address is blocked, because the alert about a block must not be stopped by that block.
    let NextHop::Server(target) = pool
        .use_fallback_if_blocked(hop, config, route, facts, &servers, false)
        .map_err(failed)?
    else {
        return Err(Problem::failed(format!("the route of {to} leads to no server")));
    };

    let mut text = [header.as_bytes(), text].concat();
    if let Some(keys) = keys {
        let mut signer = MessageSigner::new();
        signer.feed(&text);
        let mut signatures = keys.sign(signer, now)?.into_bytes();
        if target.takes_one_signature {
            signatures = with_one_signature(&signatures);
        }
        text.splice(..0, signatures);
    }

    let connector = pool.mail_connector(config).map_err(failed)?;
    let settings = target.attempt_settings(config, false);
    let attempt = connector.attempt(&target.server, &settings, now).await;
    let mut attempt = attempt.map_err(|error| failed(error.into()))?;
    pool.avoid_missing_reverse_name(&connector, &target, &mut attempt, now)
        .await;
    let connection = pool.open(&connector, attempt, &target).await;

    let envelope = (mail, vec![(to.clone(), Default::default())]);
    connection
        .map_err(failed)?
        .send_message_and_quit(&envelope, &text)
        .await
        .map_err(Problem::failed)
}
