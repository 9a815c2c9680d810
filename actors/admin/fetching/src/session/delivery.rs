//! Hands a fetched message to the queue, where it passes the spam filter and the user's rules like other mail.
//!
//! The provider may be the user's own hostile server, so nothing about a message counts as proven. SPF, DMARC and the spam scanners
//! are not run: they judge the client that has sent a message, which only the provider has seen.

use std::{
    net::{Ipv4Addr, SocketAddr},
    time::Duration,
};

use config::{Feature, Protocol, ScannerProtocol};
use directory::Directory;
use message::{
    BodyKind, EmailAddress, MessageId, RecipientOptions, ReversePath, Timestamp,
    envelope::Notify,
    fetched::FetchedMark,
    field::{split_field, split_header},
};
use operation_schema::Problem;
use scanners::{ScanContent, ScanEnvelope, ScanFindings, Scanners};
use store::{
    command::{Accept, Addressee},
    read::{
        directory::{account_state, tenant_state},
        spool,
    },
    record::{
        fetching::FetchProtocol,
        marks::Mark,
        spool::{MAX_VERDICTS, RecipientNumber, RecipientState, Route, Screening},
        state::{Limits, Usage},
    },
};
use tokio::time::sleep;

use super::download::Download;
use crate::{actor::FetchJob, connection::RemoteMessage, error::FetchError, sources::Owner};

/// The first and the longest pause between checks whether a message has been delivered. The pauses grow from one to the other. Together
/// they take about a minute.
const FIRST_PAUSE: Duration = Duration::from_millis(2);
const LAST_PAUSE: Duration = Duration::from_secs(20);

pub(super) const fn protocol_name(job: &FetchJob) -> &'static str {
    match job.source.protocol {
        FetchProtocol::Imap => "IMAP",
        FetchProtocol::Pop3 => "POP3",
    }
}

/// The command that accepts a message; `None` if a virus scanner refuses the message.
pub(super) async fn prepare(
    job: &FetchJob,
    message: &RemoteMessage,
    download: &Download,
) -> Result<Option<Accept>, Problem> {
    let Owner { tenant, account } = job.owner;
    let address = job
        .context
        .service::<Directory>()?
        .snapshot()
        .address(account)
        .cloned();
    let address = address.ok_or_else(|| Problem::not_found("the account was deleted"))?;
    let Some(findings) = scan(job, download).await? else {
        return Ok(None);
    };

    let now = job.context.clock.timestamp();
    let date = message.date.or_else(|| date_of_receipt(&download.header));
    let mark = FetchedMark {
        date: date.unwrap_or(now).min(now),
        flags: message.flags,
    };
    let mut fields = mark.field(&job.source.address.to_string());
    if let Some(reason) = &findings.junk {
        fields += &format!("X-Angarium-Junk: {reason}\r\n");
    }

    let sealed = download.blob.sealed.clone();
    let mut spooled = job.context.generated_message(tenant, download.id, &sealed.blob);
    spooled.reverse_path = return_path(&download.header).map_or(ReversePath::Null, ReversePath::Address);
    spooled.body = BodyKind::EightBitMime;
    protocol_name(job).clone_into(&mut spooled.arrival.protocol);
    spooled
        .arrival
        .add_mark(Mark::FetchedFrom(&job.source.address.to_string()));
    spooled
        .arrival
        .verdicts
        .extend(findings.notes.into_iter().take(MAX_VERDICTS - 1));
    spooled.screening = Screening {
        fields: fields.into(),
        // Mark the message as checked, because unchecked mail would be trusted as coming from inside.
        is_checked: true,
        is_sender_proven: false,
        is_author_proven: false,
        junk: findings.junk,
        quarantine: findings.quarantine,
    };
    spooled.recipients.push(Addressee {
        original: address.to_string(),
        address,
        route: Route::Local(account),
        options: RecipientOptions {
            notify: Some(Notify::Never),
            original: None,
        },
    });

    let reply = format!("fetched by {} from {}", protocol_name(job), job.source.server);
    Ok(Some(Accept::new(spooled, sealed, &job.path, reply)))
}

/// Asks the virus scanners of the SMTP listeners. `None` if they refuse the message.
async fn scan(job: &FetchJob, download: &Download) -> Result<Option<ScanFindings>, Problem> {
    let config = job.context.config();
    let mut names = Vec::new();
    for (name, scanner) in &config.scanners {
        let is_used = config
            .listeners
            .values()
            .any(|listener| listener.protocol == Protocol::Smtp && listener.scanners.contains(name));
        if is_used && scanner.protocol == ScannerProtocol::Clamd {
            names.push(name.clone());
        }
    }
    let Some(chain) = job.context.service::<Scanners>()?.chain(&config, &names) else {
        return Ok(Some(ScanFindings::default()));
    };

    // ClamAV is told nothing of the envelope.
    let envelope = ScanEnvelope {
        id: download.id,
        host: config.server.hostname.to_string(),
        peer: SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), 0),
        peer_name: None,
        helo: String::new(),
        tls: None,
        login: None,
        sender: String::new(),
        recipients: Vec::new(),
        has_virus_filter: job
            .context
            .service::<Directory>()?
            .snapshot()
            .has(job.owner.tenant, Feature::VirusFilter),
    };
    let mut content = ScanContent::read(&job.context, job.owner.tenant, &download.blob.sealed).await?;

    match chain.scan(envelope, &mut content).await {
        Ok(findings) if findings.is_discarded => Ok(None),
        Ok(findings) => Ok(Some(findings)),
        Err(reply) if reply.is_permanent() => Ok(None),
        Err(_) => Err(Problem::unavailable(
            "the virus scanner of this server is not available",
        )),
    }
}

fn first_value<'h>(header: &'h [u8], wanted: &[u8]) -> Option<&'h str> {
    let field = split_header(header)
        .filter_map(split_field)
        .find(|(name, _)| name == wanted)?;
    str::from_utf8(field.1).ok()
}

fn return_path(header: &[u8]) -> Option<EmailAddress> {
    let path = first_value(header, b"return-path")?;
    EmailAddress::parse_utf8(path.trim().trim_matches(['<', '>'])).ok()
}

/// When the provider received a message, from its topmost Received field. POP3 reports no dates.
fn date_of_receipt(header: &[u8]) -> Option<Timestamp> {
    let date = first_value(header, b"received")?.rsplit(';').next()?;
    Timestamp::parse_rfc5322(&Vec::from_iter(date.split_whitespace()).join(" "))
}

/// Waits until a message has left the queue, or is held there for an administrator.
pub(super) async fn wait_for(job: &FetchJob, message: MessageId) -> Result<(), FetchError> {
    let tenant = job.owner.tenant;
    let mut pause = FIRST_PAUSE;
    while pause < LAST_PAUSE {
        let read = job
            .context
            .read(move |store| spool::recipient(&store.snapshot(), tenant, message, RecipientNumber::new(0)));
        let Some(waiting) = read.await? else {
            return Ok(());
        };
        if matches!(waiting.recipient.state, RecipientState::Held { .. }) {
            return Ok(());
        }
        if let Some(attempt) = waiting.recipient.last {
            return Err(FetchError::Failed(format!(
                "the last message waits in the queue of this server: {}",
                attempt.why
            )));
        }

        sleep(pause).await;
        pause += pause / 2;
    }
    Err(FetchError::failed(
        "the last message waits in the queue of this server",
    ))
}

/// The size of the largest message that the quotas of the account and its tenant allow.
pub(crate) async fn room(job: &FetchJob) -> Result<u64, Problem> {
    let Owner { tenant, account } = job.owner;
    let read = job.context.read(move |store| {
        let view = store.snapshot();
        match account_state(&view, tenant, account)?.zip(tenant_state(&view, tenant)?) {
            Some((own, shared)) => {
                Ok(room_in(own.limits, own.usage).min(room_in(shared.limits, shared.usage)))
            }
            None => Err(Problem::not_found("the account was deleted")),
        }
    });
    read.await
}

fn room_in(limits: Limits, usage: Usage) -> u64 {
    if !limits.allow(usage.plus(Usage::of_message(0))) {
        return 0;
    }
    limits
        .octets
        .map_or(u64::MAX, |most| most.saturating_sub(usage.octets))
}
