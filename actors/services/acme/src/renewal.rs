//! When certificates are ordered. Orders are made one after the other, and each name fails by itself. In a cluster the leader orders,
//! and the others only read the certificates from the store.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use aws_lc_rs::digest::{SHA256, digest};
use config::AcmeChallenge;
use connection::tls::Certificate;
use directory::{Directory, dns::Lookups};
use futures_util::future::join_all;
use message::time::Timestamp;
use operation_schema::Problem;
use parking_lot::{Mutex, MutexGuard};
use rcgen::{KeyPair, PublicKeyData as _};
use runtime::{
    admin::AdminContext,
    clock::is_due,
    events::{EventType, emit},
};
use serde_json::json;
use store::{
    key::{
        SYSTEM_TENANT,
        acme::{ACME_CERTIFICATES, ACME_CHALLENGES},
        zone::PUBLICATIONS,
    },
    record::acme::AcmeCertificate,
};
use telemetry::{ACME_ORDERS_DONE, ACME_ORDERS_FAILED, TLS_CERTIFICATES_EXPIRING};
use tokio::{
    sync::{Mutex as AsyncMutex, Notify},
    time::{Instant, sleep, sleep_until},
};

use crate::{
    authority::Authority,
    certificates, host_names,
    inventory::{self, KeyKind, ManagedName, Origin},
    presence::{self, Absence},
    rsa,
    waiting::{
        FIRST_RETRY, INTERVAL, SHORTEST_PAUSE, WaitingNames, may_retry_early, pause_for_expected_name,
        wait_after_failures,
    },
};

const HOUR: Duration = Duration::from_secs(60 * 60);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// A certificate is expiring in the last fifth of its lifetime, when it should have been renewed, but at most this long before its end.
pub(crate) const MAX_WARNING: Duration = Duration::from_secs(21 * 24 * 60 * 60);
/// The longest wait that an authority can ask for.
const LONGEST_WAIT: Duration = Duration::from_secs(7 * 24 * 60 * 60);
/// How soon a new domain is noticed.
const DOMAIN_INTERVAL: Duration = Duration::from_secs(2);
/// How often the authority is asked when to renew. RFC 9773 §4.3
const SUGGESTION_INTERVAL: Duration = Duration::from_secs(6 * 60 * 60);
/// How many names are looked up concurrently, so that a domain whose DNS does not answer delays the others little.
const LOOKUPS: usize = 32;
/// Characters of an error that are kept.
const MAX_ERROR: usize = 1_000;
/// The port of TLSA records for SMTP. RFC 7672 §2.2.3
pub(crate) const SMTP_PORT: u16 = 25;

/// The name of the cluster service by which the leader tells the other nodes of a new certificate. A node that misses the call reads
/// the certificates after [`INTERVAL`].
const SERVICE: &str = "read certificates";
const ANSWER_LIMIT: Duration = Duration::from_secs(2);

/// The state that the renewal task shares with the certificate operations. Clones share the same state.
#[derive(Clone, Default)]
pub struct Renewals {
    wake: Arc<Notify>,
    /// Locked while a record is read, changed and saved.
    editing: Arc<AsyncMutex<()>>,
    waiting: Arc<Mutex<WaitingNames>>,
    file_refusal: Arc<Mutex<Option<String>>>,
}

impl Renewals {
    /// Why the certificate files on this node are refused. `None` if the files are in use, or have only just changed.
    #[must_use]
    pub fn file_refusal(&self) -> Option<String> {
        self.file_refusal.lock().clone()
    }

    /// Sets or clears [`Self::file_refusal`].
    pub fn set_file_refusal(&self, reason: Option<String>) {
        *self.file_refusal.lock() = reason;
    }

    /// Wakes the renewal task, so that it checks all names now.
    pub(crate) fn wake(&self) {
        self.wake.notify_one();
    }

    /// Makes the renewal task look up all names again, because DNS records were published.
    pub fn dns_has_changed(&self) {
        self.waiting().forget_all();
        self.wake();
    }

    /// Like [`Self::dns_has_changed`], and repeats the failed orders now, as far as the limits of the authority allow.
    ///
    /// # Errors
    /// Fails when the store cannot be read or written.
    pub async fn retry_failed_orders(&self, context: &AdminContext) -> Result<(), Problem> {
        let now = context.clock.timestamp();
        let retry = |record: &mut AcmeCertificate| {
            if may_retry_early(record, now) {
                record.next_attempt = Timestamp::EPOCH;
                record.error = None;
            }
        };
        let names = inventory::managed(context).await?;
        let rsa_names = rsa::managed(context, &names).await?;
        for managed in names.iter().chain(&rsa_names) {
            if managed
                .record
                .as_ref()
                .is_some_and(|record| record.error.is_some())
            {
                self.edit(context, &managed.record_key(), &retry).await?;
            }
        }

        self.dns_has_changed();
        Ok(())
    }

    pub(crate) fn waiting(&self) -> MutexGuard<'_, WaitingNames> {
        self.waiting.lock()
    }

    /// Changes the record of a certificate, if it has one. See [`KeyKind::record_key`].
    pub(crate) async fn edit(
        &self,
        context: &AdminContext,
        record_key: &str,
        change: &(dyn Fn(&mut AcmeCertificate) + Sync),
    ) -> Result<(), Problem> {
        let _editing = self.editing.lock().await;
        let old = context
            .read_saved(ACME_CERTIFICATES, SYSTEM_TENANT, record_key)
            .await?;
        let mut new = old.clone();
        new.iter_mut().for_each(change);
        if new != old {
            context
                .save(ACME_CERTIFICATES, SYSTEM_TENANT, record_key, new.as_ref())
                .await?;
        }
        Ok(())
    }
}

/// The TLSA record of a public key in DER: its SHA-256 (RFC 7672 §3.1.1).
pub(crate) fn tlsa(public_key: &[u8]) -> String {
    format!(
        "3 1 1 {}",
        data_encoding::HEXLOWER.encode(digest(&SHA256, public_key).as_ref())
    )
}

/// The TLSA record for a private key in PEM.
pub(crate) fn tlsa_of_key(key: &str) -> Option<String> {
    Some(tlsa(&KeyPair::from_pem(key).ok()?.subject_public_key_info()))
}

/// The TLSA record of a certificate's key.
pub(crate) fn tlsa_of_certificate(certificate: &Certificate) -> Option<String> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate.der()).ok()?;
    Some(tlsa(parsed.public_key().raw))
}

struct Renewer {
    context: AdminContext,
    shared: Renewals,
    /// When the authority was last asked for a suggested renewal time, by the key of the certificate's record.
    suggested: HashMap<String, Instant>,
    /// When the expiry of a certificate was last reported, by name and source.
    warned: HashMap<(String, &'static str), Instant>,
    /// How often DNS has lacked each earlier host name while this node has been leading.
    misses: host_names::Misses,
}

pub(crate) async fn run(context: AdminContext, shared: Renewals) {
    let domains = || {
        context
            .service::<Directory>()
            .map_or(0, |it| it.snapshot().domains())
    };
    let wake = Arc::clone(&shared.wake);
    context.serve(SERVICE, move |()| {
        wake.notify_one();
        async {}
    });
    let mut renewer = Renewer {
        context: context.clone(),
        shared,
        suggested: HashMap::new(),
        warned: HashMap::new(),
        misses: HashMap::new(),
    };
    loop {
        // The store of a node that has just started lacks the newest certificates.
        while context.catch_up().await.is_err() {
            sleep(DOMAIN_INTERVAL).await;
        }
        let known = domains();
        let began = Instant::now();
        let mut pause = pause_after(Box::pin(renewer.check_all()).await);
        if let Err(why) = Box::pin(renewer.warn()).await {
            tracing::error!(target: "angarium::tls", %why, "cannot check the certificates");
        }

        // Until the next full check of all certificates, further rounds handle only the names that are waiting for DNS or for a retry.
        let next_check = Instant::now() + INTERVAL;
        loop {
            let domains_changed = async {
                while domains() == known {
                    sleep(DOMAIN_INTERVAL).await;
                }
            };
            tokio::select! {
                biased;
                () = renewer.shared.wake.notified() => break,
                () = sleep_until(next_check) => break,
                () = domains_changed, if context.config().acme.enabled => break,
                () = sleep(pause) => {}
            }
            pause = pause_after(Box::pin(renewer.order_due(began.elapsed())).await);
        }
    }
}

/// The pause before the next round. A round that has failed is repeated with the next full check of all certificates.
fn pause_after(round: Result<Duration, Problem>) -> Duration {
    match round {
        Ok(pause) => pause.max(SHORTEST_PAUSE),
        Err(why) => {
            tracing::error!(target: "angarium::tls", %why, "cannot check the certificates");
            INTERVAL
        }
    }
}

impl Renewer {
    /// Reads all certificates, tidies up, and orders what is due. Returns the pause before the next round.
    async fn check_all(&mut self) -> Result<Duration, Problem> {
        let context = &self.context.clone();
        inventory::publish(context).await?;
        Box::pin(rsa::check_dane(context)).await?;
        if !context.is_leading() {
            self.misses.clear();
            return Ok(INTERVAL);
        }

        // This comes before the orders, which may take minutes: the names of the first start must be stored before they can change.
        Box::pin(host_names::advance(context, &mut self.misses)).await?;
        inventory::remove_obsolete(context).await?;
        // Delete the challenges that an interrupted order has left behind.
        for token in inventory::read_all(context, &ACME_CHALLENGES).await?.keys() {
            context.save(ACME_CHALLENGES, SYSTEM_TENANT, token, None).await?;
        }
        self.suggested.retain(|_, at| at.elapsed() < SUGGESTION_INTERVAL);
        Box::pin(self.order_due(Duration::ZERO)).await
    }

    /// Orders the certificates that are due, and returns the pause before the next round. `waited` is the time since the last full check
    /// of all certificates.
    async fn order_due(&mut self, waited: Duration) -> Result<Duration, Problem> {
        let context = &self.context.clone();
        if !context.is_leading() {
            return Ok(INTERVAL);
        }
        let names = inventory::managed(context).await?;
        let mut pauses = Box::pin(self.order_each(&names)).await;
        if Box::pin(host_names::advance(context, &mut self.misses)).await? {
            pauses.push(pause_for_expected_name(waited));
        }

        // RSA certificates come last, so that they delay no other.
        let rsa_names = rsa::managed(context, &names).await?;
        pauses.extend(Box::pin(self.order_each(&rsa_names)).await);

        let needed =
            HashSet::<String>::from_iter(names.iter().chain(&rsa_names).map(ManagedName::record_key));
        self.shared
            .waiting()
            .retain(|record_key| needed.contains(record_key));
        pauses.extend(self.shared.waiting().pause());
        Ok(pauses.into_iter().min().unwrap_or(INTERVAL))
    }

    /// Orders those of these certificates that are due. Returns the pauses after which failed orders are repeated.
    async fn order_each(&mut self, names: &[ManagedName]) -> Vec<Duration> {
        let now = self.context.clock.timestamp();
        let records = names.iter().filter_map(|managed| managed.record.as_ref());
        let retries = records.filter(|record| now < record.next_attempt);
        let mut pauses = Vec::from_iter(retries.map(|record| record.next_attempt.since(now)));

        let groups = names.chunk_by(|one, next| one.origin == next.origin);
        for group in groups.flat_map(|names| names.chunks(LOOKUPS)).collect::<Vec<_>>() {
            let keys = join_all(group.iter().map(|name| self.key_to_certify(name))).await;
            for (managed, key) in group.iter().zip(keys) {
                let done = match key {
                    Ok(Some(key)) => {
                        let ordered = self.order(managed, &key).await;
                        if ordered.is_err() {
                            pauses.push(FIRST_RETRY);
                        }
                        ordered
                    }
                    Ok(None) => self.follow_suggestion(managed).await,
                    Err(why) => Err(why),
                };
                if let Err(why) = done {
                    tracing::warn!(target: "angarium::tls", name = managed.record_key(), %why, "ACME failed");
                }
            }
        }
        pauses
    }

    /// The private key for which a certificate is to be ordered now, if any.
    async fn key_to_certify(&self, managed: &ManagedName) -> Result<Option<String>, Problem> {
        let (now, config) = (self.context.clock.timestamp(), self.context.config());
        let no_order_is_due = || {
            self.shared.waiting().forget(&managed.record_key());
            Ok(None)
        };
        if managed.kind == KeyKind::Rsa && rsa::must_give_way(&self.context, &managed.name).await? {
            return no_order_is_due();
        }

        let key = match &managed.record {
            None => None,
            Some(record) if is_waiting(record.next_attempt, now) => return no_order_is_due(),
            Some(record) if self.is_next_key_ready(managed, record).await? => record.next_key.clone(),
            Some(record)
                if self.is_renewal_ahead(managed, record, now)
                    && record.directory == config.acme.directory.to_string() =>
            {
                return no_order_is_due();
            }
            Some(record) => Some(record.key.clone()),
        };
        if !self.is_in_dns(managed).await? {
            return Ok(None);
        }
        Ok(Some(match key {
            Some(key) => key,
            None => managed.kind.generate().await?,
        }))
    }

    /// Whether the planned renewal of a certificate is still to come, and is worth waiting for.
    fn is_renewal_ahead(&self, managed: &ManagedName, record: &AcmeCertificate, now: Timestamp) -> bool {
        let certificate = managed.kind.installed(&self.context, &managed.name);
        let is_expiring = certificate.is_some_and(|certificate| is_expiring(&certificate, now));
        record
            .renew_at
            .is_some_and(|planned| !is_renewal_due(planned, is_expiring, now))
    }

    /// Looks a name up if its next lookup is due, and notes when DNS lacks the name.
    async fn is_in_dns(&self, managed: &ManagedName) -> Result<bool, Problem> {
        let record_key = managed.record_key();
        let Some(ticket) = self.shared.waiting().begin_lookup(&record_key) else {
            return Ok(false);
        };

        let Some(absence) = self.find_absence(managed).await? else {
            self.shared.waiting().forget(&record_key);
            return Ok(true);
        };
        let is_required = managed.origin == Origin::Configuration;
        self.shared
            .waiting()
            .record(ticket, &record_key, absence, is_required);
        Ok(false)
    }

    /// Why an order for a name would fail now, or must not be made.
    async fn find_absence(&self, managed: &ManagedName) -> Result<Option<Absence>, Problem> {
        let name = managed.name.as_str();
        let config = self.context.config();
        let acme = &config.acme;

        if managed.origin == Origin::Configuration {
            // This machine may see another DNS than the authority does, and that must not let a certificate expire.
            let now = self.context.clock.timestamp();
            let is_urgent = managed
                .kind
                .installed(&self.context, name)
                .is_some_and(|old| is_expiring(&old, now));
            if is_urgent || acme.challenge == AcmeChallenge::Dns {
                return Ok(None);
            }
            return Ok(presence::require_address(&config, name).await.err());
        }

        // The operator's credentials serve only the domains that the operator has published.
        let uses_provider =
            acme.challenge == AcmeChallenge::Dns && acme.dns_command.is_none() && acme.dns_url.is_none();
        if uses_provider && managed.origin == Origin::Domain {
            let domain = name.split_once('.').map_or(name, |(_, domain)| domain);
            let publication = self
                .context
                .read_saved(PUBLICATIONS, SYSTEM_TENANT, domain)
                .await?;
            if publication.is_none() {
                let reason = format!("the server does not publish the records of {domain}");
                return Ok(Some(Absence::everywhere(reason)));
            }
        }
        Ok(presence::require_leading_here(&config, name).await.err())
    }

    /// Whether the certificate has a next key, and DANE senders would accept that key by now.
    async fn is_next_key_ready(
        &self,
        managed: &ManagedName,
        record: &AcmeCertificate,
    ) -> Result<bool, Problem> {
        let Some(wanted) = record.next_key.as_deref().and_then(tlsa_of_key) else {
            return Ok(false);
        };
        let (clock, config) = (self.context.clock, self.context.config());

        let name = managed.name.as_str();
        let present = tlsa_of_key(&record.key).unwrap_or_default();

        // A resolver may remember that there was no record.
        let lookups = Lookups::new(&name.parse()?, &config).await?;
        let mut is_published = true;
        let mut is_pinned = false;
        for resolver in lookups.resolvers() {
            // If DNS does not answer, the certificate is still renewed with the old key.
            let Ok(answer) = resolver.tlsa(name, SMTP_PORT).await else {
                return Ok(false);
            };
            is_published &= answer
                .records
                .iter()
                .any(|it| it.to_string().eq_ignore_ascii_case(&wanted));
            is_pinned |= match managed.kind {
                KeyKind::Ecdsa => !answer.records.is_empty(),
                // No sender relies on an RSA key whose TLSA record is not published, so such a key can be replaced without waiting.
                KeyKind::Rsa => answer
                    .records
                    .iter()
                    .any(|it| it.to_string().eq_ignore_ascii_case(&present)),
            };
        }

        // A publication in the future was dated by a clock that was ahead, so the delay begins anew.
        let latest = clock.latest();
        let since = is_published.then(|| record.next_key_published.map_or(latest, |seen| seen.min(latest)));
        self.shared
            .edit(&self.context, &managed.record_key(), &|record| {
                record.next_key_published = since
            })
            .await?;
        Ok(!is_pinned || since.is_some_and(|since| clock.earliest() >= since + config.acme.tlsa_delay))
    }

    async fn order(&self, managed: &ManagedName, key: &str) -> Result<(), Problem> {
        let (context, name) = (&self.context, managed.name.as_str());
        let record_key = managed.record_key();
        self.count_attempt(managed, key).await?;
        let authority = Authority::new(context);
        let (chain, certificate) = match authority.order(managed, key).await {
            Ok(issued) => issued,
            Err(why) => {
                ACME_ORDERS_FAILED.count(1);
                let failed = |record: &mut AcmeCertificate| {
                    record.error = Some(format!("{:.MAX_ERROR$}", why.message));
                    if let Some(wait) = authority.retry_after() {
                        record.next_attempt = record
                            .next_attempt
                            .max(context.clock.timestamp() + wait.min(LONGEST_WAIT));
                    }
                };
                return self
                    .shared
                    .edit(context, &record_key, &failed)
                    .await
                    .and(Err(why));
            }
        };
        let done = |record: &mut AcmeCertificate| {
            if record.next_key.as_deref() == Some(key) {
                (record.next_key, record.next_key_published) = (None, None);
            }
            (record.key, record.chain) = (key.to_owned(), Some(chain.clone()));
            (record.next_attempt, record.attempts, record.error) = (Timestamp::EPOCH, 0, None);
            record.directory = authority.directory();
            record.renew_at = Some(renewal_time(&certificate, context.clock.timestamp()));
        };
        self.shared.edit(context, &record_key, &done).await?;
        ACME_ORDERS_DONE.count(1);
        tracing::info!(target: "angarium::tls", name = record_key, expires = %certificate.period().1, "obtained a certificate");
        inventory::install(context, name, managed.kind, certificate)?;
        context.ask_others::<()>(SERVICE, &(), ANSWER_LIMIT).await;
        if managed.kind == KeyKind::Rsa {
            Box::pin(rsa::check_dane(context)).await?;
        }
        Ok(())
    }

    /// Stores the key and the time of the next attempt, so that a server that restarts again and again makes no more orders.
    async fn count_attempt(&self, managed: &ManagedName, key: &str) -> Result<(), Problem> {
        let context = &self.context;
        let record_key = managed.record_key();
        let _editing = self.shared.editing.lock().await;
        let stored = context
            .read_saved(ACME_CERTIFICATES, SYSTEM_TENANT, &record_key)
            .await?;
        let mut record = stored.unwrap_or_else(|| AcmeCertificate {
            is_of_domain: true,
            key: key.to_owned(),
            chain: None,
            directory: String::new(),
            renew_at: None,
            next_attempt: Timestamp::EPOCH,
            attempts: 0,
            error: None,
            next_key: None,
            next_key_published: None,
        });
        record.attempts = record.attempts.saturating_add(1);
        record.next_attempt = context.clock.timestamp() + wait_after_failures(record.attempts);
        record.is_of_domain &= managed.origin == Origin::Domain;
        context
            .save(ACME_CERTIFICATES, SYSTEM_TENANT, &record_key, Some(&record))
            .await
    }

    /// Moves the renewal to the time that the authority suggests, such as before a revocation.
    async fn follow_suggestion(&mut self, managed: &ManagedName) -> Result<(), Problem> {
        let record_key = managed.record_key();
        let certificate = managed.kind.installed(&self.context, &managed.name);
        let Some(certificate) = certificate.filter(|_| !self.suggested.contains_key(&record_key)) else {
            return Ok(());
        };
        self.suggested.insert(record_key.clone(), Instant::now());
        if let Some(at) = Authority::new(&self.context).suggested_time(&certificate).await? {
            self.shared
                .edit(&self.context, &record_key, &|record| {
                    record.renew_at = record.renew_at.and(Some(at))
                })
                .await?;
            if at <= self.context.clock.timestamp() {
                self.shared.wake();
            }
        }
        Ok(())
    }

    /// Reports each certificate that expires, once a day.
    async fn warn(&mut self) -> Result<(), Problem> {
        let mut rows = certificates(&self.context).await?;
        rows.retain(|row| matches!(row.state, "expiring" | "expired"));
        TLS_CERTIFICATES_EXPIRING.set(rows.len() as u64);
        self.warned.retain(|_, at| at.elapsed() < DAY);
        for row in rows {
            if self.warned.contains_key(&(row.name.clone(), row.source)) {
                continue;
            }
            tracing::warn!(target: "angarium::tls", name = row.name, state = row.state, "a certificate needs renewal");
            let data =
                json!({"name": row.name, "source": row.source, "expires": row.expires, "error": row.error});
            if self.context.is_leading() {
                emit(&self.context, None, EventType::CertificateExpiring, data).await;
            }
            self.warned.insert((row.name, row.source), Instant::now());
        }
        Ok(())
    }
}

/// Whether the next order has to wait. A time beyond the longest wait was stored while the clock was ahead.
fn is_waiting(next_attempt: Timestamp, now: Timestamp) -> bool {
    !is_due(next_attempt, LONGEST_WAIT + HOUR, now)
}

/// An expiring certificate waits for an hour at most (see [`renewal_time`]). A later time was planned while the clock was ahead, and
/// may lie after the certificate's end.
fn is_renewal_due(planned: Timestamp, is_expiring: bool, now: Timestamp) -> bool {
    if is_expiring {
        return is_due(planned, HOUR, now);
    }
    planned <= now
}

/// Whether a certificate should have been renewed by now.
pub(crate) fn is_expiring(certificate: &Certificate, now: Timestamp) -> bool {
    let (from, until) = certificate.period();
    until.since(now) < MAX_WARNING.min(until.since(from) / 5)
}

/// When to renew a certificate: after two thirds of its lifetime, but not within the next hour, because our clock may be wrong.
fn renewal_time(certificate: &Certificate, now: Timestamp) -> Timestamp {
    let (from, until) = certificate.period();
    (until - until.since(from) / 3).max(now + HOUR)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expiring_certificate_does_not_wait_for_a_renewal_that_a_wrong_clock_has_planned() {
        let now = Timestamp::from_secs(1_800_000_000);
        let plans = [now, now + HOUR, now + DAY * 365];
        assert_eq!(
            plans.map(|planned| is_renewal_due(planned, true, now)),
            [true, false, true]
        );
        assert_eq!(
            plans.map(|planned| is_renewal_due(planned, false, now)),
            [true, false, false]
        );
    }

    #[test]
    fn an_order_that_failed_while_the_clock_was_ahead_is_repeated() {
        let now = Timestamp::from_secs(1_800_000_000);
        let waiting = [0, 1, 7, 365].map(|days| is_waiting(now + DAY * days, now));
        assert_eq!(waiting, [false, true, true, false]);
    }
}
