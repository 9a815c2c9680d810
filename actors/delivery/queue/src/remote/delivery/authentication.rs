//! Records the refusals for SPF, DKIM, DMARC or reverse DNS that [only the operator can fix](crate::remote::authentication), and
//! ends them when the receiving site accepts such mail again.

use std::net::IpAddr;

use dkim::signing_domain;
use message::{DomainName, ReversePath};
use smtp::client::{DeliveryFailure, RecipientResult};

use super::{Delivery, DueMail};
use crate::{
    remote::{
        connection::Connection,
        pool::{Lease, version_of},
        target::{Target, Unreachable},
    },
    replies::{RefusalCause, classify_refusal},
};

/// The domains by which receivers authenticate our message: the return path's domain for SPF, and the author's domain for DKIM and
/// DMARC.
struct SenderDomains {
    of_return_path: DomainName,
    of_author: DomainName,
}

impl SenderDomains {
    /// Finds the domains by which receivers authenticate a message. Returns `None` for mail with a foreign author, whose DNS
    /// records the operator cannot fix. Also returns `None` for bounces and automatic replies, because any stranger can have such
    /// mail sent to a server that refuses it.
    fn of_own_mail(mail: &DueMail) -> Option<Self> {
        let ReversePath::Address(return_path) = &mail.return_path else {
            return None;
        };
        if mail.forwarder.is_some() || mail.message.screening.is_checked {
            return None;
        }

        let of_return_path = return_path.domain().name()?.clone();
        let of_author = signing_domain(&mail.message.signatures).unwrap_or_else(|| of_return_path.clone());
        Some(Self {
            of_return_path,
            of_author,
        })
    }

    fn domain_blamed_for(&self, cause: RefusalCause) -> &str {
        match cause {
            RefusalCause::Spf => self.of_return_path.as_str(),
            _ => self.of_author.as_str(),
        }
    }

    fn contains_domain(&self, domain: &str) -> bool {
        self.of_return_path.as_str() == domain || self.of_author.as_str() == domain
    }
}

impl Delivery {
    /// Updates the recorded authentication refusals from the replies for a message. Returns `true` if the message should be resent
    /// at once over the other IP version, because no recipient has got it and this connection's IP version is avoided from now on.
    pub(super) async fn update_authentication_refusals(
        &self,
        mail: &DueMail,
        lease: &mut Lease,
        results: &[RecipientResult],
    ) -> bool {
        if results.iter().any(Result::is_ok) {
            if !self.pool.authentication_refusals().is_empty() {
                Box::pin(self.end_refusals(mail, lease)).await;
            }
            return false;
        }
        Box::pin(self.record_refusal(mail, lease, results)).await
    }

    /// Records a refusal of our reverse DNS, if no server could be reached and one of the servers refused the SMTP session for that
    /// reason.
    pub(super) async fn record_refused_session(&self, target: &Target, unreachable: &Unreachable) {
        if let Some(refusal) = &unreachable.reverse_name {
            self.record_reverse_dns_refusal(target, &refusal.host, refusal.address, &refusal.reply)
                .await;
        }
    }

    async fn record_refusal(&self, mail: &DueMail, lease: &mut Lease, results: &[RecipientResult]) -> bool {
        let found = results
            .iter()
            .find_map(|result| cause_and_reply(&lease.connection, result));
        let Some((cause, reply)) = found else {
            return false;
        };
        let host = &lease.connection.host;

        if cause == RefusalCause::ReverseName {
            let is_new = self
                .record_reverse_dns_refusal(&lease.target, host, lease.connection.address, &reply)
                .await;
            // Retire the connection. The pool finds idle connections by server name, so further mail would otherwise reuse the
            // refused IP address.
            lease.prevent_reuse();

            let may_have_arrived = results
                .iter()
                .any(|result| matches!(result, Err(DeliveryFailure::Unconfirmed)));
            return is_new && lease.has_other_servers && !may_have_arrived;
        }

        if let Some(domains) = SenderDomains::of_own_mail(mail) {
            let now = self.node.clock.timestamp();
            self.pool
                .authentication_refusals()
                .record_refusal(
                    &self.node,
                    host,
                    cause,
                    domains.domain_blamed_for(cause),
                    &reply,
                    now,
                )
                .await;
        }
        false
    }

    /// Records a refusal of our reverse DNS, and returns whether the refusal is new. `peer` is the IP address of the server `host`.
    async fn record_reverse_dns_refusal(
        &self,
        target: &Target,
        host: &str,
        peer: IpAddr,
        reply: &str,
    ) -> bool {
        let own = self.pool.own_address_text(&target.source, version_of(peer), peer);
        let now = self.node.clock.timestamp();
        self.pool
            .authentication_refusals()
            .record_refusal(&self.node, host, RefusalCause::ReverseName, &own, reply, now)
            .await
    }

    /// After a receiving site has accepted a message, ends that site's recorded refusals of the message's domains and source
    /// address.
    async fn end_refusals(&self, mail: &DueMail, lease: &Lease) {
        let refusals = self.pool.authentication_refusals();
        let domains = SenderDomains::of_own_mail(mail);
        let peer = lease.connection.address;

        for refusal in refusals.refusals_by_provider_of(&lease.connection.host) {
            let is_disproved = if refusal.is_about_address() {
                let source = &lease.target.source;
                refusal.subject == self.pool.own_address_text(source, version_of(peer), peer)
            } else {
                domains
                    .as_ref()
                    .is_some_and(|domains| domains.contains_domain(&refusal.subject))
            };
            if is_disproved {
                refusals.delete_refusal(&self.node, &refusal).await;
            }
        }
    }
}

fn cause_and_reply(connection: &Connection, result: &RecipientResult) -> Option<(RefusalCause, String)> {
    match result {
        Err(DeliveryFailure::Refused(phase, reply)) => {
            Some((classify_refusal(*phase, reply, false).cause?, reply.to_string()))
        }
        // The server ended the session with its refusal, so the reply is in the connection's failure.
        Err(DeliveryFailure::Unsent) => {
            Some((connection.last_refusal?.cause?, connection.failure().to_owned()))
        }
        _ => None,
    }
}
