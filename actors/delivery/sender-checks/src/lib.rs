//! Checks of mail from other servers before it is accepted: reputation of the client, greylisting, SPF, DKIM, DMARC and ARC, and
//! the policy that follows from them. See `docs/operate/spam.md`.
//!
//! There is no actor: each SMTP session runs its own checks, so a crash or a slow DNS server concerns one message.
//!
//! A session calls [`Screener::check_client`] for each sender, [`Screener::check_recipient`] for each RCPT, and
//! [`Screener::check_message`] and [`Screener::add_signals`] at the end of the data. The rules of SPF, DKIM and DMARC are in the crate `sender-auth`.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod dns;
mod dns_lists;
mod findings;
mod greylist;
mod header;
pub mod own_listings;
pub mod policy;
mod reputation;
mod signals;

use std::{collections::BTreeMap, net::IpAddr};

use config::{Config, DnsList, InboundAction, InboundConfig, Listener, Network, ScannerProtocol};
use message::{DomainName, EmailAddress, ReversePath, id::TenantId};
use runtime::node::Node;
use sender_auth::{
    AuthResult, Authentication, Client, MessageVerifier, Policy, Spf, authenticate, check_spf,
};
use smtp::SmtpReply;
use telemetry::{
    INBOUND_DKIM_PASSED, INBOUND_DMARC_FAILED, INBOUND_DMARC_PASSED, INBOUND_MESSAGES_CHECKED,
    INBOUND_MESSAGES_DEFERRED, INBOUND_MESSAGES_REJECTED, INBOUND_RECIPIENTS_GREYLISTED,
    INBOUND_RECIPIENTS_REFUSED, INBOUND_SPF_PASSED,
};

use self::{dns::LazyResolver, policy::FailedCheck, reputation::Reputation};
pub use self::{
    dns::SenderDns,
    dns_lists::{ListFault, faulty_lists},
    findings::Findings,
    header::HeaderCleaner,
    signals::ExaminedMail,
};

/// Counts a message for DMARC reports: its results, its client, and the policy that was applied.
pub type CountDmarc = Box<dyn Fn(&Authentication, IpAddr, Policy) + Send + Sync>;

/// The checks of one listener, with their DNS cache.
pub struct Screener {
    node: Node,
    hostname: DomainName,
    settings: InboundConfig,
    lists: BTreeMap<String, DnsList>,
    policy: Option<InboundAction>,
    resolver: LazyResolver,
    count_dmarc: Option<CountDmarc>,
    /// Whether a scanner of the listener is told the name of the client.
    wants_name: bool,
}

/// What is known of a client and its sender before the message.
#[derive(Debug)]
pub struct ClientChecks {
    address: IpAddr,
    sender: ReversePath,
    spf: Option<Spf>,
    reputation: Reputation,
}

impl ClientChecks {
    /// The client's reverse DNS name, if it was looked up and is forward-confirmed.
    #[must_use]
    pub fn verified_name(&self) -> Option<DomainName> {
        self.reputation.name.as_ref()?.parse().ok()
    }
}

impl Screener {
    /// Makes the checks of a listener. The resolver is opened only at the first lookup.
    #[must_use]
    pub fn new(node: &Node, config: &Config, listener: &Listener, count_dmarc: Option<CountDmarc>) -> Self {
        let mut scanners = listener
            .scanners
            .iter()
            .filter_map(|name| config.scanners.get(name));
        Self {
            wants_name: scanners
                .any(|it| matches!(it.protocol, ScannerProtocol::Rspamd | ScannerProtocol::Milter)),
            count_dmarc,
            node: node.clone(),
            hostname: config.server.hostname.clone(),
            settings: config.inbound.clone(),
            lists: config.dns_lists.clone(),
            policy: listener.inbound_policy,
            resolver: LazyResolver::new(config),
        }
    }

    /// Whether the mail of a client is not checked.
    #[must_use]
    pub fn trusts(&self, client: IpAddr) -> bool {
        Network::any_contains(&self.settings.trusted, client)
    }

    /// Whether a client that is checked may not use a sender address in a domain of this server.
    #[must_use]
    pub const fn refuses_local_senders(&self) -> bool {
        self.settings.refuse_local_senders
    }

    /// Makes all lookups about a client and its sender at the same time.
    pub async fn check_client(&self, address: IpAddr, helo: &str, sender: &ReversePath) -> ClientChecks {
        let dns = self.resolver.within(self.settings.dns_timeout);
        let client = Client {
            address: address.to_canonical(),
            helo,
            sender: &address_of(sender).map(ToString::to_string).unwrap_or_default(),
            receiver: self.hostname.as_str(),
            now: self.node.clock.timestamp(),
        };
        let spf = async {
            match self.settings.authentication || self.settings.greylisting {
                true => Some(check_spf(&dns, &client).await),
                false => None,
            }
        };
        let has_signals = self.settings.signals && self.settings.authentication;
        let wants_name = self.wants_name || has_signals && spam_signals::is_public(client.address);
        let (spf, reputation) = tokio::join!(
            spf,
            Reputation::check(&dns, &self.settings, &self.lists, &client, wants_name)
        );
        ClientChecks {
            address: client.address,
            sender: sender.clone(),
            spf,
            reputation,
        }
    }

    /// Applies reputation and greylisting to a recipient.
    ///
    /// # Errors
    /// Fails with the SMTP reply that refuses or defers the recipient.
    pub async fn check_recipient(
        &self,
        client: &ClientChecks,
        tenant: TenantId,
        recipient: &EmailAddress,
    ) -> Result<(), SmtpReply> {
        // Mail to the postmaster is always accepted, so that refused senders can complain. RFC 5321 §4.5.1
        if recipient.lookup_key().starts_with("postmaster@") {
            return Ok(());
        }
        for failed in &client.reputation.failed {
            if self.action(tenant, failed.action).await? == InboundAction::Reject {
                INBOUND_RECIPIENTS_REFUSED.count(1);
                return Err(failed.refusal());
            }
        }
        let is_exempt = client.reputation.is_allowed
            || client
                .spf
                .as_ref()
                .is_some_and(|spf| spf.outcome == AuthResult::Pass);
        if !self.settings.greylisting || is_exempt {
            return Ok(());
        }
        let attempt = greylist::Triplet {
            origin: &greylist::origin(client.address, client.reputation.name.as_deref()),
            sender: address_of(&client.sender),
            recipient,
        };
        if attempt
            .may_pass(
                &self.node,
                self.settings.greylisting_delay,
                self.node.clock.timestamp(),
            )
            .await
        {
            return Ok(());
        }
        INBOUND_RECIPIENTS_GREYLISTED.count(1);
        Err(SmtpReply::new("451 4.7.1", "Greylisted, please try again later"))
    }

    /// A verifier that reads the message as it arrives; `None` if sender authentication is turned off.
    #[must_use]
    pub fn verifier(&self) -> Option<MessageVerifier> {
        self.settings.authentication.then(MessageVerifier::new)
    }

    /// Decides about a complete message.
    ///
    /// # Errors
    /// Fails with the SMTP reply that refuses the message.
    pub async fn check_message(
        &self,
        client: &ClientChecks,
        tenant: TenantId,
        message: Option<MessageVerifier>,
    ) -> Result<Findings, SmtpReply> {
        let mut findings = Findings::default();
        if let Some((spf, message)) = client.spf.clone().zip(message) {
            let dns = self.resolver.within(self.settings.dns_timeout);
            let results = authenticate(&dns, spf, message, self.node.clock.timestamp()).await;
            count(&results);
            findings = self.judge(client, tenant, &results).await?;
        }
        findings.notes.extend_from_slice(&client.reputation.notes);
        for failed in client.reputation.failed.iter().filter(|failed| failed.is_certain) {
            match self.action(tenant, failed.action).await? {
                // A rejected client only gets this far with the postmaster as recipient, so its message is marked as junk instead.
                InboundAction::Reject => findings.add(InboundAction::Junk, &failed.why),
                action => findings.add(action, &failed.why),
            }
        }
        Ok(findings)
    }

    /// Applies the policy to the results of authentication.
    async fn judge(
        &self,
        client: &ClientChecks,
        tenant: TenantId,
        results: &Authentication,
    ) -> Result<Findings, SmtpReply> {
        let settings = &self.settings;
        let strictest = settings.dmarc_reject.max(settings.dmarc_quarantine);
        if results.dmarc.outcome == AuthResult::TempError
            && settings.defer_on_dns_failure
            && self.action(tenant, strictest).await? != InboundAction::Note
        {
            INBOUND_MESSAGES_DEFERRED.count(1);
            return Err(SmtpReply::new(
                "451 4.4.3",
                "DMARC cannot be verified because DNS fails, try again later",
            ));
        }
        let is_sender_proven = proves_sender(results, &client.sender);
        let mut findings = Findings::of(results, self.hostname.as_str(), is_sender_proven);
        let report = |applied: Policy| {
            if let Some(count) = &self.count_dmarc {
                count(results, client.address, applied.min(results.dmarc.policy));
            }
        };
        let mut applied = Policy::None;
        if let Some(failed) = failed_authentication(settings, results, is_sender_proven) {
            let action = self.action(tenant, failed.action).await?;
            if action == InboundAction::Reject {
                INBOUND_MESSAGES_REJECTED.count(1);
                report(Policy::Reject);
                return Err(failed.refusal());
            }
            if action != InboundAction::Note {
                applied = Policy::Quarantine;
            }
            findings.add(action, &failed.why);
        }
        report(applied);
        Ok(findings)
    }
}

const fn address_of(sender: &ReversePath) -> Option<&EmailAddress> {
    match sender {
        ReversePath::Address(address) => Some(address),
        ReversePath::Null => None,
    }
}

/// Whether the envelope sender's domain has authorised the client (SPF), or that domain or a parent domain has signed the message
/// (DKIM). Any other signature proves nothing: a forger has a domain, too.
fn proves_sender(results: &Authentication, sender: &ReversePath) -> bool {
    let Some(domain) = address_of(sender).and_then(|sender| sender.domain().name()) else {
        return false;
    };
    let mut valid = results
        .dkim
        .iter()
        .filter(|dkim| dkim.outcome == AuthResult::Pass);
    (results.spf.outcome == AuthResult::Pass && !results.spf.is_helo)
        || valid.any(|dkim| {
            let below = domain.as_str().strip_suffix(&dkim.domain);
            below.is_some_and(|labels| labels.is_empty() || labels.ends_with('.'))
        })
}

/// The failure with the strictest action. The status codes are those of RFC 7372 §3.
fn failed_authentication(
    settings: &InboundConfig,
    results: &Authentication,
    is_sender_proven: bool,
) -> Option<FailedCheck> {
    let Authentication { spf, dmarc, .. } = results;
    let of_spf = (spf.outcome == AuthResult::Fail && dmarc.outcome != AuthResult::Pass && !is_sender_proven)
        .then(|| {
            let why = format!("the SPF record of {} does not allow the client", spf.domain);
            FailedCheck::new(settings.spf_fail, "7.23", why)
        });
    let action = match dmarc.policy {
        Policy::None => return of_spf,
        Policy::Quarantine => settings.dmarc_quarantine,
        Policy::Reject => settings.dmarc_reject,
    };
    let why = match dmarc.outcome {
        AuthResult::Fail => format!("the message fails the DMARC policy of {}", dmarc.domain),
        _ => "DMARC needs one From field with one domain".to_owned(),
    };
    of_spf
        .filter(|failed| failed.action > action)
        .or(Some(FailedCheck::new(action, "7.26", why)))
}

fn count(results: &Authentication) {
    INBOUND_MESSAGES_CHECKED.count(1);
    INBOUND_SPF_PASSED.count((results.spf.outcome == AuthResult::Pass).into());
    INBOUND_DKIM_PASSED.count(results.has_dkim_pass().into());
    INBOUND_DMARC_PASSED.count((results.dmarc.outcome == AuthResult::Pass).into());
    INBOUND_DMARC_FAILED.count((results.dmarc.outcome == AuthResult::Fail).into());
}
