//! Authentication of senders: SPF (RFC 7208), DKIM (RFC 6376), ARC (RFC 8617), DMARC (RFC 9989) and its reports (RFC 9990).
//!
//! Pure code: the resolver and the time are arguments. The number of lookups is bounded, their duration is not. Give
//! [`check_spf`] and [`authenticate`] a deadline each, so that a slow zone of the sender cannot use up the time of DMARC.
//!
//! `spf`, `signatures` and `dmarc` each make one check through the trait [`Dns`]; `results` writes Authentication-Results.
//!
//! The crate mail-auth is not used: version 0.13 passes 148 of the 203 cases of the SPF test suite, fails valid
//! signatures of bodies that end in blank lines, and brings its own resolver.

mod dmarc;
mod dns;
pub mod report;
mod results;
mod signatures;
mod spf;

pub use dkim::MessageVerifier;
use dkim::{Signature, SignedHeader};
pub use dmarc::{Dmarc, Policy};
pub use dns::{Dns, DnsFailure, DnsRecord, DnsRecords, RecordType, Zone, reverse_name};
use message::Timestamp;
pub use results::{AuthResult, Authentication, claims_name};
pub use signatures::Dkim;
pub use spf::{Client, Spf, check_spf};

/// Checks DKIM, DMARC and ARC of a message that has been fed completely.
pub async fn authenticate(
    dns: &impl Dns,
    spf: Spf,
    message: MessageVerifier,
    now: Timestamp,
) -> Authentication {
    let message = message.finish();
    let header = message.header();
    let (mut dmarc, mut dkim, others) = decide_dmarc(dns, &spf, &header, now).await;
    // A message that is itself a report is not counted in DMARC reports, or two servers would report to each other for ever.
    if dmarc.outcome == AuthResult::Pass
        && header
            .values("subject")
            .into_iter()
            .any(report::ReceivedReport::is_possible)
    {
        dmarc.record = None;
    }
    for signature in &others {
        dkim.push(signatures::verify(dns, &header, signature, now).await);
    }
    let arc = signatures::verify_chain(dns, &header, now).await;
    Authentication {
        spf,
        dkim,
        arc,
        dmarc,
    }
}

/// Checks only DMARC, as the next server will for a message that is about to be sent.
pub async fn check_dmarc(dns: &impl Dns, spf: &Spf, message: MessageVerifier, now: Timestamp) -> Dmarc {
    let message = message.finish();
    let (dmarc, ..) = decide_dmarc(dns, spf, &message.header(), now).await;
    dmarc
}

/// Returns the DMARC result, the results of the DKIM signatures that matter to it, and the other signatures, which are not verified
/// yet.
async fn decide_dmarc<'h>(
    dns: &impl Dns,
    spf: &Spf,
    header: &'h SignedHeader<'_>,
    now: Timestamp,
) -> (Dmarc, Vec<Dkim>, Vec<Signature<'h>>) {
    let author = dmarc::Author::find(dns, &header.values("from")).await;
    // DMARC is decided before any other zone is asked: by delaying its answers, a forger could turn `fail` into `temperror`.
    let (related, others): (Vec<_>, Vec<_>) = header.signatures().into_iter().partition(|signature| {
        author
            .as_ref()
            .is_ok_and(|author| author.may_align(&dns::normal_name(signature.domain())))
    });
    let mut dkim = Vec::new();
    for signature in &related {
        dkim.push(signatures::verify(dns, header, signature, now).await);
    }
    let dmarc = match author {
        Ok(author) => author.evaluate(dns, spf, &dkim).await,
        Err(decided) => decided,
    };
    (dmarc, dkim, others)
}

#[cfg(test)]
mod tests;
