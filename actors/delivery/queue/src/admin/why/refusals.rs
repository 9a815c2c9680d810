//! Advises an administrator on another server's refusal, according to what the refusal objects to (the message, a recipient, our
//! domain or our IP address) and why.

use crate::{
    remote::recorded_reply::classify_recorded_refusal,
    replies::{RefusalCause, Scope, block_texts::is_ip_block},
};

/// The advice for mail that waits because we have paused sending to the receiving site (a provider's mail servers). The recorded
/// reason says whether the pause is for all mail, for forwarded mail, or for one domain's mail.
pub(super) const PAUSE_ADVICE: &str = "the provider has asked for less such mail, or has not answered; if that recurs, look for a stolen account or forwarded spam";

/// The setting related to a recorded refusal, if any, and the advice for the administrator. Returns `None` if the reason quotes no
/// SMTP reply.
pub(super) fn advice_for_refusal(
    reason: &str,
    is_forwarded: bool,
) -> Option<(Option<&'static str>, &'static str)> {
    let judgement = classify_recorded_refusal(reason)?;
    if judgement.cause != Some(RefusalCause::ReverseName) && is_ip_block(reason) {
        return Some((
            Some("outbound.fallback"),
            "the address of this server is blocked: today says where to ask for delisting",
        ));
    }
    if let Some(cause) = judgement.cause {
        return Some(advice_for_failed_check(cause, is_forwarded));
    }

    let remedy = match judgement.scope {
        Scope::ServerAddress if judgement.is_throttled && is_forwarded => {
            "the provider wants less mail from this server, so forwarded mail there is slowed or paused; if that recurs, look at what is forwarded"
        }
        Scope::ServerAddress if judgement.is_throttled => {
            "the provider wants less mail from this server, so all mail there is slowed or paused; if that recurs, look for a stolen account"
        }
        Scope::ServerAddress => {
            "the other server refuses this server, whatever the message; its reply says why, and its postmaster can tell more"
        }
        Scope::SenderDomain if is_forwarded => {
            "the provider limits a domain that this forwarded mail comes from or through; mail of users is not held up by it"
        }
        Scope::SenderDomain => {
            "the provider objects to mail of the sender's domain, and other domains are not held up; if that recurs, look at what this domain sends"
        }
        Scope::Message | Scope::Recipient => {
            "only this message waits; the reply says why, and the postmaster of the other server can tell more"
        }
    };
    Some((None, remedy))
}

/// The advice for a session that the server ended with a reply about a failed sender check, such as SPF or reverse DNS.
pub(super) fn advice_for_ended_session(
    reason: &str,
    is_forwarded: bool,
) -> Option<(Option<&'static str>, &'static str)> {
    Some(advice_for_failed_check(
        classify_recorded_refusal(reason)?.cause?,
        is_forwarded,
    ))
}

const fn advice_for_failed_check(
    cause: RefusalCause,
    is_forwarded: bool,
) -> (Option<&'static str>, &'static str) {
    let remedy = match cause {
        RefusalCause::ReverseName => {
            return (
                Some("outbound.sources"),
                "the address of this server needs a reverse name (PTR) that leads back to it: today names the address, and its provider sets the name",
            );
        }
        RefusalCause::UnverifiedAuthor if is_forwarded => {
            "the smart host takes only verified authors: set rewrite_from in its route"
        }
        RefusalCause::UnverifiedAuthor => "verify the sender's domain in your account at the smart host",
        _ if is_forwarded => {
            "the mail is forwarded, and the other server cannot authenticate its author, whose records you cannot change"
        }
        RefusalCause::Spf => {
            "the SPF record of the sender's domain must allow the address from which mail leaves: domain check shows it"
        }
        RefusalCause::Dkim => {
            "the DKIM records of the sender's domain must be published, and no relay may change the mail: domain check shows them"
        }
        RefusalCause::SpfAndDkim => "check the SPF and DKIM records of the sender's domain with domain check",
        RefusalCause::Dmarc => {
            "the domain in From needs a DMARC record, and SPF or DKIM of its own: domain check shows them"
        }
    };
    (None, remedy)
}
