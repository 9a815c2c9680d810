//! Other programs that check a message before it is accepted: rspamd, SpamAssassin, ClamAV and milters.
//!
//! An SMTP session gives the complete message to the [`ScannerChain`] of its listener. Each scanner has an actor, which limits
//! its connections and stops asking it while it fails. The protocols are in `milter` and `requests`; both read a [`ScanContent`].
//!
//! An open SMTP connection keeps the list of scanners with which it began; a scanner that a reload has removed counts as failing
//! there.
//!
//! Milters too are asked only at the end of a message. So a slow client occupies no scanner, and the checkpoint of a session
//! contains no state of a scanner.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod actor;
mod breaker;
mod content;
mod milter;
mod requests;
#[cfg(test)]
mod tests;
mod verdict;

use std::{collections::HashMap, net::SocketAddr, sync::Arc, time::Duration};

use config::{Config, OnScanFailure, Scanner, ScannerProtocol};
use message::{DomainName, MessageId};
use parking_lot::Mutex;
use smtp::SmtpReply;
use store::record::marks::ScanResult;
use supervision::{Address, Restart, Settings, Strategy, Supervisor, child};
use telemetry::{
    SCANNERS_SCANS_DONE, SCANNERS_SCANS_FAILED, SCANNERS_SCANS_FLAGGED, SCANNERS_SCANS_OVERSIZED,
};

use self::{
    actor::{Msg, ScannerClient},
    verdict::{ScanDecision, ScanVerdict},
};
pub use self::{content::ScanContent, verdict::ScanError};

/// How much longer than its time limits the actor of a scanner may take to answer.
const ANSWER_MARGIN: Duration = Duration::from_secs(2);

/// What scanners are told about the session.
#[derive(Clone, Debug)]
pub struct ScanEnvelope {
    /// The id of the message that is scanned.
    pub id: MessageId,
    /// The name of this server.
    pub host: String,
    /// The address of the client.
    pub peer: SocketAddr,
    /// The client's reverse DNS name, if it is forward-confirmed.
    pub peer_name: Option<DomainName>,
    /// The name that the client has given in EHLO.
    pub helo: String,
    /// Version and cipher of TLS.
    pub tls: Option<(String, String)>,
    /// The name and the SASL mechanism of the client's login.
    pub login: Option<(String, String)>,
    /// The sender without angle brackets; empty for a bounce.
    pub sender: String,
    /// The recipients as the client has named them, without angle brackets.
    pub recipients: Vec<String>,
    /// Whether ClamAV is used.
    pub has_virus_filter: bool,
}

/// What the scanners have decided about a message that is not refused. Each text is a line of printable ASCII.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ScanFindings {
    /// The reason why the message belongs in Junk, if it does.
    pub junk: Option<String>,
    /// The reason why the message is to be quarantined, if it is.
    pub quarantine: Option<String>,
    /// Whether the message is to be accepted, but delivered to nobody.
    pub is_discarded: bool,
    /// The result of each scanner, for the history of the message.
    pub notes: Vec<String>,
}

/// The actors of all scanners by name.
#[derive(Clone, Default)]
pub struct Scanners(Arc<Mutex<HashMap<String, Address<Msg>>>>);

impl Scanners {
    /// `/scanners`, with a child for each configured scanner.
    #[must_use]
    pub fn supervisor(&self) -> Supervisor {
        let names = |settings: &Settings| {
            let names = settings.of::<Config>().scanners.keys();
            names.map(|name| (name.clone(), String::new())).collect()
        };
        let scanners = self.clone();
        let make = move |_: &Settings, name: &str| {
            let own = name.to_owned();
            let (child, address) = child::<ScannerClient>(name, Restart::Permanent, move |_| own.clone());
            scanners.0.lock().insert(name.to_owned(), address);
            child
        };
        // Crashes of a scanner must not end the server.
        Supervisor::varying("scanners", Strategy::OneForOne, names, make)
            .intensity(1_000, Duration::from_secs(60))
    }

    /// The scanners with these names; `None` if there are none.
    #[must_use]
    pub fn chain(&self, config: &Config, names: &[String]) -> Option<ScannerChain> {
        let named = |name: &String| Some((name.clone(), config.scanners.get(name)?.clone()));
        (!names.is_empty()).then(|| ScannerChain {
            actors: self.clone(),
            scanners: names.iter().filter_map(named).collect(),
        })
    }
}

/// The reply to a message that has to wait because a scanner has failed.
#[must_use]
pub fn not_scanned_reply() -> SmtpReply {
    SmtpReply::new("451 4.7.1", "Message cannot be scanned now, try again later")
}

/// The scanners of a listener.
#[derive(Clone)]
pub struct ScannerChain {
    actors: Scanners,
    scanners: Arc<[(String, Scanner)]>,
}

impl ScannerChain {
    /// Asks one scanner after the other. Each sees the header as those before have changed it.
    ///
    /// # Errors
    /// Fails with the SMTP reply that refuses the message.
    pub async fn scan(
        &self,
        envelope: ScanEnvelope,
        content: &mut ScanContent,
    ) -> Result<ScanFindings, SmtpReply> {
        let (envelope, mut findings) = (Arc::new(envelope), ScanFindings::default());
        for (name, scanner) in &*self.scanners {
            if scanner.protocol == ScannerProtocol::Clamd && !envelope.has_virus_filter {
                continue;
            }
            let verdict = self.verdict(name, scanner, &envelope, content).await?;
            let note = verdict.note(name);
            verdict.edits.into_iter().for_each(|edit| content.edit(edit));
            if verdict.is_marked {
                content.mark(&note);
            }
            findings.notes.push(note.clone());
            match verdict.decision {
                ScanDecision::Pass => {}
                ScanDecision::Junk => findings.junk = Some(note),
                ScanDecision::Quarantine => findings.quarantine = Some(note),
                ScanDecision::Discard => {
                    (findings.is_discarded, findings.quarantine) = (true, None);
                    break;
                }
                ScanDecision::Refuse(reply) => {
                    tracing::info!(target: "angarium::smtp", message = %envelope.id, result = note, "a scanner refused a message");
                    return Err(reply);
                }
            }
        }
        Ok(findings)
    }

    /// The verdict of a scanner, or what is configured for a message that gets none.
    async fn verdict(
        &self,
        name: &str,
        scanner: &Scanner,
        envelope: &Arc<ScanEnvelope>,
        content: &ScanContent,
    ) -> Result<ScanVerdict, SmtpReply> {
        if content.octets() > scanner.max_size.as_bytes() {
            SCANNERS_SCANS_OVERSIZED.count(1);
            return match scanner.reject_larger {
                true => Err(SmtpReply::new("552 5.3.4", "Message is too large to be scanned")),
                false => Ok(ScanVerdict::new(
                    ScanDecision::Pass,
                    ScanResult::Unscanned,
                    "too large",
                )),
            };
        }
        let actor = self
            .actors
            .0
            .lock()
            .get(name)
            .cloned()
            .unwrap_or_else(Address::closed);
        let scan = |reply| Msg::Scan(Arc::clone(envelope), Box::new(content.clone()), reply);
        let answer = actor.call(2 * scanner.timeout + ANSWER_MARGIN, scan).await;
        let why = match answer
            .map_err(|why| ScanError::Local(format!("its actor: {why}")))
            .flatten()
        {
            Ok(verdict) => {
                SCANNERS_SCANS_DONE.count(1);
                SCANNERS_SCANS_FLAGGED.count(u64::from(verdict.decision != ScanDecision::Pass));
                return Ok(verdict);
            }
            Err(why) => why,
        };
        SCANNERS_SCANS_FAILED.count(1);
        tracing::warn!(target: "angarium::smtp", message = %envelope.id, scanner = name, %why, "a message was not scanned");
        match scanner.on_failure {
            OnScanFailure::Defer => Err(not_scanned_reply()),
            OnScanFailure::Accept => Ok(ScanVerdict::new(
                ScanDecision::Pass,
                ScanResult::Unscanned,
                "scanner unavailable",
            )),
        }
    }
}
