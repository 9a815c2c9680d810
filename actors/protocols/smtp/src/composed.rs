//! Passes mail that the server has composed for a user, such as an invitation, to the scanners that check submitted mail. The
//! scanners see it as coming from localhost, with the user's login.

use std::net::{Ipv4Addr, SocketAddr};

use auth::Login;
use config::Feature;
use message::ReversePath;
use operation_schema::Problem;
use scanners::{ScanContent, ScanEnvelope, ScannerChain};
use sender_checks::Findings;
use smtp::SmtpReply;
use store::{blob::SealedBlob, command::Spooled, record::spool::Route};

use super::{Parts, RefusedMail, replies::unreadable_reply, scan::record_findings};

/// The name that scanners get in place of a SASL mechanism, since no AUTH has taken place.
const PSEUDO_SASL_MECHANISM: &str = "local";

/// Scans a composed message, and records the verdicts in `spooled`. Returns the new text if a scanner has changed it.
///
/// # Errors
/// Fails if the sender has no account, or if a scanner refuses the message or cannot be reached. A scanner's refusal or failure
/// is logged like any refused mail.
pub async fn scan(
    parts: &Parts,
    spooled: &mut Spooled,
    text: &SealedBlob,
) -> Result<Option<Vec<u8>>, Problem> {
    let Some(chain) = &parts.scanners else {
        return Ok(None);
    };
    let login =
        sender_login(parts, spooled).ok_or_else(|| Problem::not_found("the sender has no account"))?;
    let envelope = scan_envelope(parts, spooled, &login);

    let reply = match run_scanners(parts, chain, envelope.clone(), spooled, text).await {
        Ok(changed) => return Ok(changed),
        Err(reply) => reply,
    };

    let reason = reply.wire().trim_end().to_owned();
    let mut refused = RefusedMail::before_session(login, envelope.peer, &spooled.arrival.protocol, reason);
    refused.message = Some(envelope.id);
    refused.from = Some(envelope.sender);
    refused.to = envelope.recipients;
    refused.log(parts);

    if reply.is_permanent() {
        Err(Problem::not_allowed(refused.reason))
    } else {
        Err(Problem::unavailable(refused.reason))
    }
}

async fn run_scanners(
    parts: &Parts,
    chain: &ScannerChain,
    envelope: ScanEnvelope,
    spooled: &mut Spooled,
    text: &SealedBlob,
) -> Result<Option<Vec<u8>>, SmtpReply> {
    let content = ScanContent::read(&parts.node, spooled.tenant, text).await;
    let mut content = content.map_err(unreadable_reply)?;
    let found = chain.scan(envelope, &mut content).await?;

    let mut findings = Findings::default();
    record_findings(&found, &mut findings);
    (spooled.screening, spooled.arrival.verdicts) = findings.finish();
    if found.is_discarded {
        for recipient in &mut spooled.recipients {
            recipient.route = Route::Discard;
        }
    }

    if !content.is_changed() {
        return Ok(None);
    }
    let mut changed = Vec::new();
    for number in 0..content.pieces() {
        changed.extend_from_slice(&content.piece(number).await.map_err(unreadable_reply)?);
    }
    Ok(Some(changed))
}

fn sender_login(parts: &Parts, spooled: &Spooled) -> Option<Login> {
    let account = spooled.arrival.login?;
    let directory = parts.logins.directory.snapshot();
    Some(Login {
        account,
        name: directory.address(account)?.lookup_key().into(),
        mechanism: PSEUDO_SASL_MECHANISM,
    })
}

fn scan_envelope(parts: &Parts, spooled: &Spooled, login: &Login) -> ScanEnvelope {
    let directory = parts.logins.directory.snapshot();
    let has_filter = |tenant| directory.has(tenant, Feature::VirusFilter);
    let mut routes = spooled.recipients.iter().map(|recipient| &recipient.route);

    ScanEnvelope {
        id: spooled.message,
        host: parts.home.to_string(),
        peer: SocketAddr::new(Ipv4Addr::LOCALHOST.into(), 0),
        peer_name: None,
        helo: parts.home.to_string(),
        tls: None,
        login: Some((login.name.to_string(), login.mechanism.to_owned())),
        sender: match &spooled.reverse_path {
            ReversePath::Address(address) => address.to_string(),
            ReversePath::Null => String::new(),
        },
        recipients: spooled
            .recipients
            .iter()
            .map(|recipient| recipient.address.to_string())
            .collect(),
        has_virus_filter: has_filter(spooled.tenant)
            || routes.any(|route| matches!(route, Route::Tenant(other) if has_filter(*other))),
    }
}
