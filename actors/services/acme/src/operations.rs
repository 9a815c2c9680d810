//! The operations `certificate list`, `certificate renew` and `certificate roll-key`.

use connection::tls::{Certificate, IssuedCertificates};
use message::{address::DomainName, time::Timestamp};
use operation_schema::{Problem, Server, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    key::{SYSTEM_TENANT, acme::ACME_CERTIFICATES},
    record::acme::AcmeCertificate,
};

use crate::{
    Renewals,
    inventory::{self, KeyKind, ManagedName, Origin},
    renewal::{is_expiring, tlsa_of_certificate, tlsa_of_key},
    rsa,
};

/// List the certificates, when they expire, and why the last order failed
#[derive(Deserialize, JsonSchema)]
pub struct CertificateList {}

/// A certificate, or a name that is to get one.
#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
pub struct CertificateRow {
    /// The host name; the first one of a file.
    pub name: String,
    /// `acme`, `acme-rsa` (the second certificate of a name, for clients that need RSA), `file`, `self-signed` or
    /// `self-signed-rsa`.
    pub source: &'static str,
    /// `valid`, `self-signed`, `expiring`, `expired` or `not yet valid`; without a certificate `pending`, `failed` or `not in DNS`.
    pub state: &'static str,
    /// When the certificate expires.
    pub expires: Option<Time>,
    /// When the next order is due.
    pub next_attempt: Option<Time>,
    /// Why the last order failed, or what the next one waits for.
    pub error: Option<String>,
    /// The TLSA record of its key, for DANE.
    pub tlsa: Option<String>,
    /// The TLSA record of the key that is to replace the current one.
    pub next_tlsa: Option<String>,
}

impl CertificateRow {
    fn of(certificate: &Certificate, source: &'static str, now: Timestamp) -> Self {
        let (from, until) = certificate.period();
        Self {
            name: certificate
                .names()
                .first()
                .map(ToString::to_string)
                .unwrap_or_default(),
            source,
            state: if until <= now {
                "expired"
            } else if now < from {
                "not yet valid"
            } else if is_expiring(certificate, now) {
                "expiring"
            } else if certificate.is_self_signed() {
                "self-signed"
            } else {
                "valid"
            },
            expires: Some(until.into()),
            tlsa: tlsa_of_certificate(certificate),
            ..Self::default()
        }
    }
}

impl Operation for CertificateList {
    const SPEC: Spec = Spec::read("certificate list").on(Server::Running);
    type Answer = Vec<CertificateRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        certificates(context).await
    }
}

/// All certificates in use, and the names that have none yet.
///
/// # Errors
/// Fails when the server is not running, or the store cannot be read.
pub async fn certificates(context: &AdminContext) -> Result<Vec<CertificateRow>, Problem> {
    let (now, mut rows) = (context.clock.timestamp(), Vec::new());
    for (certificate, is_own) in inventory::files(context)? {
        if !is_own {
            rows.push(CertificateRow::of(&certificate, "file", now));
        } else if inventory::installed(context, IssuedCertificates::DEFAULT).is_none() {
            rows.push(self_signed_row(context, &certificate, "self-signed"));
            if let Some(rsa) = inventory::self_signed_rsa(context).await? {
                rows.push(self_signed_row(context, &rsa, "self-signed-rsa"));
            }
        }
    }

    let names = inventory::managed(context).await?;
    let rsa_names = rsa::managed(context, &names).await?;
    for ManagedName {
        name,
        kind,
        origin,
        record,
    } in names.into_iter().chain(rsa_names)
    {
        let source = match kind {
            KeyKind::Ecdsa => "acme",
            KeyKind::Rsa => "acme-rsa",
        };
        let absence = context
            .service::<Renewals>()?
            .waiting()
            .absence(&kind.record_key(&name));
        let is_spreading = absence
            .as_ref()
            .is_some_and(|(absence, is_overdue)| absence.is_spreading && !is_overdue);
        let mut error = record.as_ref().and_then(|record| record.error.clone());
        let without = |state| CertificateRow {
            source,
            state,
            ..CertificateRow::default()
        };
        let row = match kind.installed(context, &name) {
            Some(certificate) => CertificateRow::of(&certificate, source, now),
            None if is_spreading => without("pending"),
            None if absence.is_some() => without("not in DNS"),
            None if error.is_some() => without("failed"),
            None => without("pending"),
        };

        // Report a name that is missing in DNS only if it is configured, is partly published, or has had a certificate. A domain need not
        // publish its optional names.
        if let Some((absence, _)) = absence
            && (origin == Origin::Configuration || absence.is_spreading || row.expires.is_some())
        {
            error = Some(absence.reason);
        }
        if kind == KeyKind::Rsa
            && row.expires.is_some()
            && !inventory::issued(context)?.rsa_passes_dane(&name)
        {
            error.get_or_insert_with(|| format!("other mail servers get this certificate once its key is seen among the TLSA records of {name}"));
        }
        let next_attempt = record.as_ref().map(|record| match record.attempts {
            0 => record.renew_at.unwrap_or(now).into(),
            _ => record.next_attempt.max(now).into(),
        });
        let next_tlsa = record.and_then(|record| tlsa_of_key(&record.next_key?));
        rows.push(CertificateRow {
            name,
            next_attempt,
            error,
            next_tlsa,
            ..row
        });
    }
    Ok(rows)
}

fn self_signed_row(
    context: &AdminContext,
    certificate: &Certificate,
    source: &'static str,
) -> CertificateRow {
    let mut row = CertificateRow::of(certificate, source, context.clock.timestamp());
    // The first ACME certificate has another key. A TLSA record for the self-signed key would then make DANE fail.
    if context.config().acme.enabled {
        row.tlsa = None;
    }
    row
}

async fn managed_name(context: &AdminContext, name: &DomainName) -> Result<String, Problem> {
    match inventory::wanted(context).await?.contains_key(name.as_str()) {
        true => Ok(name.to_string()),
        false => Err(Problem::not_found(format!(
            "{name} does not get its certificate by ACME"
        ))),
    }
}

/// Order the certificate of a name with the same key, as soon as DNS has the name; also retry the other names that wait
#[derive(Deserialize, JsonSchema)]
pub struct CertificateRenew {
    /// Host name
    name: Arg<DomainName>,
}

impl Operation for CertificateRenew {
    const SPEC: Spec = Spec::permanent(
        "certificate renew",
        "the order counts for the rate limits of the authority",
    )
    .on(Server::Running);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (name, at) = (managed_name(context, &self.name).await?, context.clone());
        let change = call.change(format!("begin to renew the certificate of {name}"));
        let work = async move {
            let renewals = at.service::<Renewals>()?;
            renewals
                .edit(&at, &name, &|record| {
                    record.renew_at = None;
                    record.next_attempt = Timestamp::EPOCH;
                    record.error = None;
                })
                .await?;
            // An RSA certificate that has no problem is not ordered again, because both kinds count against one limit of the authority.
            let retry_rsa = |record: &mut AcmeCertificate| {
                record.next_attempt = Timestamp::EPOCH;
                record.error = None;
            };
            renewals
                .edit(&at, &KeyKind::Rsa.record_key(&name), &retry_rsa)
                .await?;
            // Retry the other failed orders too: the DNS records of their names were probably published at the same time.
            renewals.retry_failed_orders(&at).await?;
            Ok(
                vec!["the list of certificates shows the result in a moment (`certificate list`)".to_owned()]
                    .into(),
            )
        };
        change.make(context, work).await
    }
}

/// Replace the key of a certificate, as soon as its TLSA records allow it
#[derive(Deserialize, JsonSchema)]
pub struct CertificateRollKey {
    /// Host name
    name: Arg<DomainName>,
}

impl Operation for CertificateRollKey {
    const SPEC: Spec = Spec::permanent("certificate roll-key", "the old key is deleted").on(Server::Running);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (name, at) = (managed_name(context, &self.name).await?, context.clone());
        let record = context
            .read_saved(ACME_CERTIFICATES, SYSTEM_TENANT, &name)
            .await?;
        let record = record.ok_or_else(|| Problem::failed(format!("{name} has no key yet")))?;
        let key = next_key(record, KeyKind::Ecdsa).await?;

        let rsa_record_key = KeyKind::Rsa.record_key(&name);
        let rsa_key = match context
            .read_saved(ACME_CERTIFICATES, SYSTEM_TENANT, &rsa_record_key)
            .await?
        {
            Some(record) => Some(next_key(record, KeyKind::Rsa).await?),
            None => None,
        };

        let change = call.change(format!("replace the key of {name}"));
        let work = async move {
            let renewals = at.service::<Renewals>()?;
            renewals
                .edit(&at, &name, &|record| record.next_key = Some(key.clone()))
                .await?;
            renewals
                .edit(&at, &rsa_record_key, &|record| {
                    record.next_key.clone_from(&rsa_key)
                })
                .await?;
            renewals.wake();
            let (tlsa, delay) = (
                tlsa_of_key(&key).unwrap_or_default(),
                config::print_duration(at.config().acme.tlsa_delay),
            );
            let mut notes = vec![
                format!("if {name} has TLSA records, add: _25._tcp.{name}. IN TLSA {tlsa}"),
                format!("the key is used {delay} after that (acme.tlsa_delay), or now if there are none"),
            ];
            if let Some(tlsa) = rsa_key.as_deref().and_then(tlsa_of_key) {
                notes.push(format!(
                    "for the new RSA key, also add: _25._tcp.{name}. IN TLSA {tlsa}"
                ));
            }
            if at.config().dns_provider(&name).is_some() {
                notes.push(
                    "if the server publishes the domain (`domain publish`), it changes these records itself"
                        .to_owned(),
                );
            }
            Ok(notes.into())
        };
        change.make(context, work).await
    }
}

/// Repeating `certificate roll-key` keeps the new key, whose TLSA record may be published already.
async fn next_key(record: AcmeCertificate, kind: KeyKind) -> Result<String, Problem> {
    match record.next_key {
        Some(key) => Ok(key),
        None => kind.generate().await,
    }
}

/// The TLSA records of a host: for its keys, and for those that are to replace them. None for the self-signed certificate that it has
/// until its first order succeeds.
///
/// # Errors
/// Fails when the server is not running, or the store cannot be read.
pub async fn tlsa_records(context: &AdminContext, host: &str) -> Result<Vec<String>, Problem> {
    let mut files = inventory::files(context)?;
    files.retain(|(certificate, is_own)| !is_own && certificate.covers(host));
    if let Some((first, _)) = files.first() {
        // Also include a certificate with the other kind of key (RSA or ECDSA), which senders get if they cannot use the first.
        let other = files
            .iter()
            .map(|(it, _)| it)
            .find(|it| it.is_rsa() != first.is_rsa());
        return Ok([first]
            .into_iter()
            .chain(other)
            .filter_map(tlsa_of_certificate)
            .collect());
    }

    own_tlsa_records(context, host).await
}

/// Like [`tlsa_records`], but returns none for a certificate from a file: another program may replace its key without notice.
///
/// # Errors
/// Fails when the store cannot be read.
pub async fn own_tlsa_records(context: &AdminContext, host: &str) -> Result<Vec<String>, Problem> {
    let server = context.of_tenant(None);
    let mut keys = Vec::new();
    for kind in [KeyKind::Ecdsa, KeyKind::Rsa] {
        let record = server
            .read_saved(ACME_CERTIFICATES, SYSTEM_TENANT, &kind.record_key(host))
            .await?;
        if let Some(record) = record.filter(|_| kind.installed(context, host).is_some()) {
            keys.push(record.key);
            keys.extend(record.next_key);
        }
    }
    Ok(keys.iter().filter_map(|key| tlsa_of_key(key)).collect())
}
