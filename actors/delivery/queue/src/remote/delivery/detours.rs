//! What is tried at once after a refusal: a new connection, another server of the domain, or the fallback route.

use std::time::Duration;

use directory::{DirectorySnapshot, suspects::is_suspect};
use message::{EmailAddress, ReversePath, TenantId, Timestamp};
use smtp::client::{DeliveryFailure, RecipientResult};
use store::{
    record::spool::{Route, SpoolMessage},
    view::View,
};
use tokio::time::timeout;

use super::{Delivery, DueMail, Outcome, Progress, outcomes::outcomes, pause::origin};
use crate::{
    remote::{
        connection::Connection,
        pool::Lease,
        target::{NextHop, Target},
    },
    replies::{block_texts::is_block, may_concern_connection},
};

/// How long other mail waits for the connection to a second server. Some domains name one that never answers.
const OTHER_SERVER_TIMEOUT: Duration = Duration::from_secs(40);

/// Whether a message may go around a block: only what a user in good standing has submitted. Junk, forwarded mail or the mail of a
/// stolen account may have caused the block, and would get the smart host blocked too. Blocks.
pub(super) fn may_use_fallback(
    view: &View,
    directory: &DirectorySnapshot,
    tenant: TenantId,
    message: &SpoolMessage,
    route: &Route,
    now: Timestamp,
) -> bool {
    let Some(account) = message.login else {
        return false;
    };

    // An alias may have led the message to another tenant.
    let tenant = directory.tenant(account).unwrap_or(tenant);
    let is_clean = message.screening.junk.is_none() && message.screening.quarantine.is_none();
    // A smart host takes DANE and MTA-STS out of our hands. RFC 8689 §4.2.1
    let must_go_directly = message.options.require_tls || matches!(route, Route::Archive(_));
    is_clean
        && !must_go_directly
        && directory.is_loaded(tenant)
        && !directory.is_suspended(account)
        && matches!(is_suspect(view, tenant, account, now), Ok(false))
}

/// Whether nobody has the message, and a connection without earlier messages may do better.
pub(super) fn needs_new_connection(results: &[RecipientResult]) -> bool {
    let may_have_arrived = results
        .iter()
        .any(|result| matches!(result, Ok(_) | Err(DeliveryFailure::Unconfirmed)));
    !may_have_arrived
        && results.iter().any(|result| match result {
            Err(DeliveryFailure::Unsent) => true,
            Err(DeliveryFailure::Refused(phase, reply)) => may_concern_connection(*phase, reply),
            _ => false,
        })
}

fn is_deferred(result: &RecipientResult) -> bool {
    match result {
        Err(DeliveryFailure::Unsent | DeliveryFailure::Interrupted | DeliveryFailure::Unconfirmed) => true,
        Err(DeliveryFailure::Refused(_, reply)) => reply.code < 500,
        _ => false,
    }
}

/// Whether nobody has the message, and it must be sent again to some of its recipients.
pub(super) fn needs_other_server(results: &[RecipientResult]) -> bool {
    results.iter().all(Result::is_err) && results.iter().any(is_deferred)
}

/// The reply, if the message was refused for all recipients because of the address of this server.
pub(super) fn find_block_reply(
    mail: &DueMail,
    connection: &Connection,
    results: &[RecipientResult],
) -> Option<String> {
    let mut block = None;
    for result in results {
        let reply = match result {
            Err(DeliveryFailure::Refused(_, reply)) => reply.to_string(),
            Err(DeliveryFailure::Unsent) => connection.failure().to_owned(),
            _ => return None,
        };
        if !is_block(&reply) {
            return None;
        }
        block = Some(reply);
    }

    // Servers repeat addresses, so a sender could write the words of a block into one.
    let mut addresses = Vec::from_iter(mail.recipients.iter().map(|(_, to)| &to.address));
    if let ReversePath::Address(sender) = &mail.return_path {
        addresses.push(sender);
    }
    let may_be_planted = |address: &&EmailAddress| {
        address.local().as_str().contains(char::is_whitespace) || is_block(&format!("ip {}", address.local()))
    };
    block.filter(|_| !addresses.iter().any(may_be_planted))
}

impl Delivery {
    /// Records that a server blocks this one. Returns whether the message now has another way.
    pub(super) async fn note_block(
        &self,
        mail: &DueMail,
        target: &Target,
        host: &str,
        reply: &str,
        progress: &mut Progress,
    ) -> bool {
        let blocks = self.pool.blocks();
        if mail.is_caused_by_stranger {
            blocks
                .note_refusal_of_strangers_mail(&self.node, target, host, reply)
                .await;
            return false;
        }

        blocks
            .note_refusal(&self.node, &self.config, target, host, reply)
            .await;
        if !matches!(target.server, mx::ServerChoice::Domain(_)) {
            return false;
        }

        progress.was_blocked = true;
        matches!(self.next_hop(mail, progress), Ok(NextHop::Server(next)) if next.is_fallback)
    }

    /// Offers the deferred recipients to one more server, and replaces the outcomes of those that it takes. Its refusals do
    /// not count: a backup MX that is set up wrongly must not return what the first server will take later. RFC 5321 §5.1
    pub(super) async fn try_other_server(
        &self,
        mail: &DueMail,
        first: Lease,
        first_results: &[RecipientResult],
        all: &mut [Outcome],
        progress: &mut Progress,
    ) {
        let target = first.target.clone();
        let avoided = first.connection.address;
        first.end().await;
        progress.has_other_server_failed = true;

        let origin = origin(mail, progress);
        let connecting = timeout(
            OTHER_SERVER_TIMEOUT,
            self.pool
                .connect(&target, &self.config, origin, false, Some(avoided)),
        );
        let connected = tokio::select! {
            connected = connecting => connected,
            () = self.wait_past_shutdown(Duration::ZERO) => return,
        };
        let Ok(Ok(Some(mut lease))) = connected else {
            return;
        };

        let positions = Vec::from_iter(
            (0..)
                .zip(first_results)
                .filter(|(_, result)| is_deferred(result))
                .map(|(position, _)| position),
        );
        let deferred = mail.only_for(&positions);
        let results = self.send(&deferred, None, &mut lease, &mut progress.permit).await;
        // A server that refuses this message for good may well take the next one.
        progress.has_other_server_failed = results.iter().all(is_deferred);
        if !results.iter().any(Result::is_ok) {
            return lease.end().await;
        }

        self.pool
            .learn_from_replies(&lease, &results, origin, self.config.outbound.warm_up)
            .await;
        for (position, second) in positions
            .into_iter()
            .zip(outcomes(&deferred, &lease.connection, &results))
        {
            if !matches!(second, Some(Err(_)))
                && let Some(outcome) = all.get_mut(position)
            {
                *outcome = second;
            }
        }

        progress.lease = Some(lease);
    }
}
