//! The alternatives that a delivery tries immediately after a refusal: a new connection, another server of the domain, or the
//! fallback route.

use std::time::Duration;

use directory::{DirectorySnapshot, suspects::is_suspect};
use message::{EmailAddress, ReversePath, TenantId, Timestamp};
use smtp::client::{DeliveryFailure, RecipientResult};
use store::{
    record::spool::{Route, SpoolMessage},
    view::View,
};
use tokio::time::timeout;

use super::{
    Delivery, DeliveryProgress, DueMail, Outcome, outcomes::outcomes_from_replies, pause::origin_of_mail,
};
use crate::{
    remote::{
        connection::Connection,
        pool::Lease,
        target::{NextHop, Target},
    },
    replies::{block_texts::is_ip_block, may_be_due_to_connection_reuse},
};

/// The timeout for connecting to a domain's second server, during which other mail waits. Some domains publish a backup MX that
/// never answers.
const OTHER_SERVER_TIMEOUT: Duration = Duration::from_secs(40);

/// Whether a message may take the fallback route while our IP address is blocked. Only mail that a user in good standing has
/// submitted may. Junk, forwarded mail or mail from a hijacked account may have caused the block, and would get the smart host
/// blocked too. Does blocking reads of the store.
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

    // Check the account in its own tenant, because an alias may have passed the message to another tenant.
    let tenant = directory.tenant(account).unwrap_or(tenant);
    let is_clean = message.screening.junk.is_none() && message.screening.quarantine.is_none();
    // REQUIRETLS mail must go directly, because this server cannot enforce DANE and MTA-STS beyond a smart host. RFC 8689 §4.2.1
    let must_go_directly = message.options.require_tls || matches!(route, Route::Archive(_));
    is_clean
        && !must_go_directly
        && directory.is_loaded(tenant)
        && !directory.is_suspended(account)
        && matches!(is_suspect(view, tenant, account, now), Ok(false))
}

/// Whether the message should be tried again on a new connection: no recipient has got it, and the failure may be due to earlier
/// messages on a reused connection.
pub(super) fn needs_new_connection(results: &[RecipientResult]) -> bool {
    let may_have_arrived = results
        .iter()
        .any(|result| matches!(result, Ok(_) | Err(DeliveryFailure::Unconfirmed)));
    !may_have_arrived
        && results.iter().any(|result| match result {
            Err(DeliveryFailure::Unsent) => true,
            Err(DeliveryFailure::Refused(phase, reply)) => may_be_due_to_connection_reuse(*phase, reply),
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

/// Whether another server of the domain should be tried: no recipient has got the message, and at least one recipient has failed
/// only temporarily.
pub(super) fn needs_other_server(results: &[RecipientResult]) -> bool {
    results.iter().all(Result::is_err) && results.iter().any(is_deferred)
}

/// Returns the server's reply if it refused the message for all recipients by blocking our IP address.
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
        if !is_ip_block(&reply) {
            return None;
        }
        block = Some(reply);
    }

    // Servers repeat the envelope addresses in their replies, so a sender could write the typical wording of an IP block into an
    // address. In that case, do not take the reply for a block of our IP address.
    let mut addresses = Vec::from_iter(mail.recipients.iter().map(|(_, to)| &to.address));
    if let ReversePath::Address(sender) = &mail.return_path {
        addresses.push(sender);
    }
    let may_be_planted = |address: &&EmailAddress| {
        address.local().as_str().contains(char::is_whitespace)
            || is_ip_block(&format!("ip {}", address.local()))
    };
    block.filter(|_| !addresses.iter().any(may_be_planted))
}

impl Delivery {
    /// Records that a server blocks our IP address. Returns whether the message can now take the fallback route.
    pub(super) async fn record_ip_block(
        &self,
        mail: &DueMail,
        target: &Target,
        host: &str,
        reply: &str,
        progress: &mut DeliveryProgress,
    ) -> bool {
        let blocks = self.pool.ip_blocks();
        if mail.is_caused_by_stranger {
            blocks
                .record_refusal_of_strangers_mail(&self.node, target, host, reply)
                .await;
            return false;
        }

        blocks
            .record_refusal(&self.node, &self.config, target, host, reply)
            .await;
        if !matches!(target.server, mx::ServerChoice::Domain(_)) {
            return false;
        }

        progress.was_blocked = true;
        matches!(self.next_hop(mail, progress), Ok(NextHop::Server(next)) if next.is_fallback)
    }

    /// Offers the deferred recipients to one more server of the domain, and updates the outcomes of the recipients that this server
    /// accepts. Its refusals are ignored, because a misconfigured backup MX must not bounce mail that the first server will accept
    /// later. RFC 5321 §5.1
    pub(super) async fn try_other_server(
        &self,
        mail: &DueMail,
        first: Lease,
        first_results: &[RecipientResult],
        all: &mut [Outcome],
        progress: &mut DeliveryProgress,
    ) {
        let target = first.target.clone();
        let avoided = first.connection.address;
        first.end().await;
        progress.has_other_server_failed = true;

        let origin = origin_of_mail(mail, progress);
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
        let deferred = mail.copy_with_recipients(&positions);
        let results = self
            .run_smtp_transaction(&deferred, None, &mut lease, &mut progress.permit)
            .await;
        // The second server counts as failed only if it defers. A server that refuses this message permanently may well accept the
        // next message.
        progress.has_other_server_failed = results.iter().all(is_deferred);
        if !results.iter().any(Result::is_ok) {
            return lease.end().await;
        }

        self.pool
            .learn_from_replies(&lease, &results, origin, self.config.outbound.warm_up)
            .await;
        for (position, second) in
            positions
                .into_iter()
                .zip(outcomes_from_replies(&deferred, &lease.connection, &results))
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
