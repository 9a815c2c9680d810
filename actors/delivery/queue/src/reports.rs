//! Collects daily statistics about other domains, and sends each domain that asks for it a report about the previous day. There is
//! one reporter actor for [`tls`] and one for [`dmarc`]. In a cluster all nodes count, and the leader sends.
//!
//! Supervised by `/` (permanent). If a reporter dies, the counts of the last minutes are lost, and a report may be sent a second
//! time with the same id.
//!
//! Counts are not written durably with each message: a report is a statistic, and refused mail should cost no write.

pub mod dmarc;
pub mod received;
pub mod received_tls;
pub mod tls;

use std::{marker::PhantomData, time::Duration};

use config::{Config, HttpsUrl};
use directory::{Directory, Resolution, dkim_keys::DomainKeys};
use message::{
    address::{Domain, EmailAddress},
    report::{ReportMail, ReportTopic},
    time::Timestamp,
};
use mx::{Connector, ReportHeader};
use operation_schema::Problem;
use runtime::{admin::DEFAULT_TENANT, node::Node};
use store::{
    command::{Accept, Command},
    key::{SYSTEM_TENANT, Table},
    read::outbound::all_saved,
    record::{
        Record,
        spool::{Priority, Route},
    },
    store::Store,
};
use supervision::{Actor, ActorError, Context, Timer};

use crate::{
    generated::{find_signing_postmaster, write_signed_message},
    remote::{pool::ConnectionPool, target::TLS_OPTIONAL_FIELD},
};

/// How often the reporter saves its counts and sends the reports that are due.
const SAVE_AND_SEND_INTERVAL: Duration = Duration::from_secs(5 * 60);
const SECONDS_PER_DAY: u64 = 24 * 60 * 60;
/// Reports are spread over this period after midnight UTC, so that no domain gets the reports of all senders at once. RFC 8460 §4.1
const SENDING_WINDOW_SECONDS: u64 = 4 * 60 * 60;
/// The maximum number of reports that are sent in one `SAVE_AND_SEND_INTERVAL`.
const MAX_REPORTS_PER_INTERVAL: usize = 100;

/// The parts of daily reporting that differ between TLS reports and DMARC reports.
pub trait ReportKind: Clone + Send + Sync + 'static {
    /// The actor class under which the reporter appears in the supervision tree and in metrics.
    const CLASS: &'static str;
    /// Selects the format of the mail that carries the report.
    const TOPIC: ReportTopic;
    /// The store table that holds the counts for each day and domain.
    const TABLE: Table<String, Self::Counts>;
    /// The maximum number of new daily records, one for each domain, that a single save of the statistics may create. The counts of
    /// further domains are dropped.
    const MAX_NEW: usize = usize::MAX;
    /// The statistics about one domain on one day.
    type Counts: Record + Default + Send + Sync + 'static;

    /// Removes and returns the counts collected in memory since the last call, for the domains that want reports.
    fn take(&self, pool: &ConnectionPool) -> impl Future<Output = Vec<(String, Self::Counts)>> + Send;
    /// Merges `new` counts into the saved `counts` of a domain.
    fn add(domain: &str, counts: &mut Self::Counts, new: Self::Counts);
    /// Looks up in DNS where a domain currently wants its reports.
    fn addresses(
        config: &Config,
        connector: &Connector,
        domain: &str,
    ) -> impl Future<Output = Result<Vec<ReportAddress>, String>> + Send;
    /// Builds the report file. Returns the file's name and its content.
    fn file(report: &ReportHeader<'_>, counts: &Self::Counts) -> (String, Vec<u8>);
}

/// The actor messages that a daily reporter handles.
pub enum Msg {
    /// The reporter's timer has fired: save the new counts and send the reports that are due.
    Work,
}

/// The start arguments of a daily reporter actor.
#[derive(Clone)]
pub struct Args<K> {
    /// The kind of reports that the reporter sends: TLS or DMARC.
    pub kind: K,
    /// Gives access to the store, the clock, the id generator and the thread pool.
    pub node: Node,
    /// The directory of this server's domains, whose DKIM keys sign the reports.
    pub directory: Directory,
    /// The connection pool, which provides the DNS resolver and the HTTPS client.
    pub pool: ConnectionPool,
}

/// The actor that saves counts and sends the daily TLS or DMARC reports.
pub struct DailyReporter<K>(PhantomData<K>);

/// The state of a daily reporter actor: its arguments, and the timer that makes it save its counts and send reports again.
pub struct State<K> {
    args: Args<K>,
    timer: Timer,
}

impl<K: ReportKind> Actor for DailyReporter<K> {
    const CLASS: &'static str = K::CLASS;
    type Msg = Msg;
    type Args = Args<K>;
    type State = State<K>;

    async fn pre_start(ctx: &Context<Msg>, args: Args<K>) -> Result<State<K>, ActorError> {
        let timer = ctx.after(SAVE_AND_SEND_INTERVAL, Msg::Work);
        Ok(State { args, timer })
    }

    async fn handle(ctx: &Context<Msg>, Msg::Work: Msg, state: &mut State<K>) -> Result<(), ActorError> {
        let config = ctx.settings().shared_of::<Config>();
        if let Err(error) = state
            .args
            .save_counts_and_send_reports(&config, &ctx.path())
            .await
        {
            tracing::warn!(target: "angarium::outbound", topic = ?K::TOPIC, why = %error, "cannot make reports");
        }
        state.timer = ctx.after(SAVE_AND_SEND_INTERVAL, Msg::Work);
        Ok(())
    }
}

/// The store key for a domain's record of one day. The day comes first, so that records are sorted by day.
fn daily_record_name(day: u64, domain: &str) -> String {
    format!("{day:08} {domain}")
}

impl<K: ReportKind> Args<K> {
    async fn save_counts_and_send_reports(&self, config: &Config, actor: &str) -> Result<(), Problem> {
        self.save_counts(self.node.clock.steady().as_secs() / SECONDS_PER_DAY)
            .await?;
        if !self.node.is_leading() {
            return Ok(());
        }

        // Use the earlier of the system time and the steady time (which ignores clock jumps): a report that is sent before its day
        // has ended would be followed by a second report with the same id.
        let now = self.node.clock.earliest();
        let read = |store: &Store| {
            all_saved(
                &store.snapshot(),
                &K::TABLE,
                SYSTEM_TENANT,
                None,
                MAX_REPORTS_PER_INTERVAL,
            )
        };
        for (name, counts) in self.node.try_read(read).await?.rows {
            let (day, domain) = name.split_once(' ').unwrap_or_default();
            let begin = day.parse().unwrap_or(0) * SECONDS_PER_DAY;
            let delay = u64::from(crc32fast::hash(domain.as_bytes())) % SENDING_WINDOW_SECONDS;
            if now < Timestamp::from_secs(begin + SECONDS_PER_DAY + delay) {
                continue;
            }

            let connector = self.pool.connector(config)?;
            let reported = self.send_domain_report(config, &connector, actor, begin, domain, &counts);
            if let Err(error) = reported.await {
                tracing::info!(target: "angarium::outbound", topic = ?K::TOPIC, domain, why = %error, "report not sent");
            }
            self.node.save(K::TABLE, SYSTEM_TENANT, &name, None).await?;
        }
        Ok(())
    }

    /// Adds the counts collected in memory to the saved records of `day`, for the domains that want reports.
    async fn save_counts(&self, day: u64) -> Result<(), Problem> {
        // All nodes of a cluster update the same records, so take the cluster-wide lock.
        let _lock = self.node.lock(K::CLASS).await?;

        let mut begun = 0;
        for (domain, new) in self.kind.take(&self.pool).await {
            let name = daily_record_name(day, domain.as_str());
            let counts = self.node.read_saved(K::TABLE, SYSTEM_TENANT, &name).await?;
            begun += usize::from(counts.is_none());
            if counts.is_none() && begun > K::MAX_NEW {
                tracing::info!(target: "angarium::outbound", topic = ?K::TOPIC, domain, "too many reports: counts dropped");
                continue;
            }

            let mut counts = counts.unwrap_or_default();
            K::add(&domain, &mut counts, new);
            self.node
                .save(K::TABLE, SYSTEM_TENANT, &name, Some(&counts))
                .await?;
        }
        Ok(())
    }

    /// Sends a report to every address that the domain has published, even if sending to one address fails. Returns the first
    /// error.
    async fn send_domain_report(
        &self,
        config: &Config,
        connector: &Connector,
        actor: &str,
        begin: u64,
        domain: &str,
        counts: &K::Counts,
    ) -> Result<(), Problem> {
        let host = &config.server.hostname;
        let (from, keys) = find_signing_postmaster(&self.node, &self.directory, host).await?;
        let report = ReportHeader {
            domain,
            submitter: host,
            contact: &from.to_string(),
            begin: Timestamp::from_secs(begin),
            end: Timestamp::from_secs(begin + SECONDS_PER_DAY - 1),
        };
        let (file_name, file) = K::file(&report, counts);

        let addresses = K::addresses(config, connector, domain).await;
        let mut result = Ok(());
        for address in addresses.map_err(Problem::failed)? {
            let sent = match address {
                ReportAddress::Mail(to) => {
                    let mail = ReportMail {
                        topic: K::TOPIC,
                        id: self.node.ids.id(),
                        at: self.node.clock.timestamp(),
                        host,
                        from: &from,
                        to: &to,
                        domain,
                        report: &report.id(),
                        file_name: &file_name,
                        file: &file,
                    };
                    self.sign_and_queue_report(actor, &mail, &keys).await
                }
                ReportAddress::Web(url) => connector
                    .upload_report(&url, file.clone())
                    .await
                    .map_err(Problem::failed),
            };
            result = result.and(sent);
        }
        result
    }

    /// Signs a report mail with DKIM and puts it into the queue.
    async fn sign_and_queue_report(
        &self,
        actor: &str,
        mail: &ReportMail<'_>,
        keys: &DomainKeys,
    ) -> Result<(), Problem> {
        let ReportMail { id, from, to, .. } = *mail;
        let (tenant, routes) = match (self.directory.look_up_and_resolve(to).await, to.domain()) {
            (Resolution::Local(tenant, routes), _) => (tenant, routes),
            (Resolution::Foreign | Resolution::Relay, Domain::Name(domain)) => {
                let tenant = match self.directory.resolve(from) {
                    Resolution::Local(tenant, _) => tenant,
                    _ => DEFAULT_TENANT,
                };
                (tenant, vec![(to.clone(), Route::Remote(domain.clone()))])
            }
            _ => return Err(Problem::failed(format!("{to} receives no mail"))),
        };

        let (mut spooled, sealed) =
            write_signed_message(&self.node, tenant, id, &mail.compose(), Some(keys), to, routes).await?;
        if spooled.signatures.is_empty() {
            self.node.store.discard_blob(tenant, &sealed.blob);
            return Err(Problem::failed(format!("there is no DKIM key for {from}")));
        }

        // A TLS report must arrive even if TLS to the domain is broken, so add `TLS-Required: No`.
        if K::TOPIC == ReportTopic::Tls {
            spooled.signatures = [TLS_OPTIONAL_FIELD.as_bytes(), &spooled.signatures]
                .concat()
                .into();
        }

        spooled.priority = Priority::Low;
        let accept = Accept::generated(spooled, sealed, actor);
        self.node.propose(Command::Accept(accept)).await?;
        Ok(())
    }
}

/// A destination that a domain has published for its reports (`rua`).
#[derive(Debug, PartialEq, Eq)]
pub enum ReportAddress {
    /// The report is mailed to this address.
    Mail(EmailAddress),
    /// The report is uploaded to this HTTPS URL. Only TLS reports allow that.
    Web(HttpsUrl),
}

#[cfg(test)]
mod tests;
