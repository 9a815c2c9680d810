//! Keeps counts about other domains, and sends each domain that asks for it a report about the day before. There is one
//! reporter for [`tls`] and one for [`dmarc`]. In a cluster all nodes count, and the leader sends.
//!
//! Supervised by `/` (permanent). If it dies, the counts of the last minutes are lost. A report may be sent again then, with the same
//! id.
//!
//! Counts are not durable with each message: a report is a statistic, and refused mail should cost no write.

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
    generated::{postmaster, write_signed_message},
    remote::{pool::ConnectionPool, target::TLS_OPTIONAL_FIELD},
};

/// How often counts are saved, and reports are sent that are due.
const WORK_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// Seconds of a day.
const SECONDS_PER_DAY: u64 = 24 * 60 * 60;
/// Reports are sent at different times after midnight, so that no domain gets all at once. RFC 8460 §4.1
const SPREAD_SECONDS: u64 = 4 * 60 * 60;
/// Reports that are sent in one interval.
const MAX_REPORTS: usize = 100;

/// What differs between the reports about TLS and DMARC.
pub trait ReportKind: Clone + Send + Sync + 'static {
    /// The class of its actor.
    const CLASS: &'static str;
    /// Decides the form of the mail.
    const TOPIC: ReportTopic;
    /// Where the counts are kept.
    const TABLE: Table<String, Self::Counts>;
    /// Domains that get their first counts of the day in one interval.
    const MAX_NEW: usize = usize::MAX;
    /// The counts of one domain.
    type Counts: Record + Default + Send + Sync + 'static;

    /// Takes the new counts of domains that want reports.
    fn take(&self, pool: &ConnectionPool) -> impl Future<Output = Vec<(String, Self::Counts)>> + Send;
    /// Adds new counts of a domain.
    fn add(domain: &str, counts: &mut Self::Counts, new: Self::Counts);
    /// Where a report is to be sent now.
    fn addresses(
        config: &Config,
        connector: &Connector,
        domain: &str,
    ) -> impl Future<Output = Result<Vec<ReportAddress>, String>> + Send;
    /// The name and the content of the file.
    fn file(report: &ReportHeader<'_>, counts: &Self::Counts) -> (String, Vec<u8>);
}

/// Messages to the reporter.
pub enum Msg {
    /// Sent by its timer.
    Work,
}

/// Arguments of the reporter.
#[derive(Clone)]
pub struct Args<K> {
    /// What it reports about.
    pub kind: K,
    /// Store, clock, ids and threads.
    pub node: Node,
    /// The domains of this server, whose keys sign the reports.
    pub directory: Directory,
    /// Connections to other servers, and their resolver.
    pub pool: ConnectionPool,
}

/// The reporter.
pub struct DailyReporter<K>(PhantomData<K>);

/// Its state.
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
        let timer = ctx.after(WORK_INTERVAL, Msg::Work);
        Ok(State { args, timer })
    }

    async fn handle(ctx: &Context<Msg>, Msg::Work: Msg, state: &mut State<K>) -> Result<(), ActorError> {
        let config = ctx.settings().shared_of::<Config>();
        if let Err(error) = state.args.work(&config, &ctx.path()).await {
            tracing::warn!(target: "angarium::outbound", topic = ?K::TOPIC, why = %error, "cannot make reports");
        }
        state.timer = ctx.after(WORK_INTERVAL, Msg::Work);
        Ok(())
    }
}

/// The name of the counts of a day: they are sorted by it.
fn daily_record_name(day: u64, domain: &str) -> String {
    format!("{day:08} {domain}")
}

impl<K: ReportKind> Args<K> {
    async fn work(&self, config: &Config, actor: &str) -> Result<(), Problem> {
        self.save(self.node.clock.steady().as_secs() / SECONDS_PER_DAY)
            .await?;
        if !self.node.is_leading() {
            return Ok(());
        }

        // A report that is sent before its day has ended would be followed by another with the same id.
        let now = self.node.clock.earliest();
        let read = |store: &Store| all_saved(&store.snapshot(), &K::TABLE, SYSTEM_TENANT, None, MAX_REPORTS);
        for (name, counts) in self.node.try_read(read).await?.rows {
            let (day, domain) = name.split_once(' ').unwrap_or_default();
            let begin = day.parse().unwrap_or(0) * SECONDS_PER_DAY;
            let delay = u64::from(crc32fast::hash(domain.as_bytes())) % SPREAD_SECONDS;
            if now < Timestamp::from_secs(begin + SECONDS_PER_DAY + delay) {
                continue;
            }

            let connector = self.pool.connector(config)?;
            let reported = self.report(config, &connector, actor, begin, domain, &counts);
            if let Err(error) = reported.await {
                tracing::info!(target: "angarium::outbound", topic = ?K::TOPIC, domain, why = %error, "report not sent");
            }
            self.node.save(K::TABLE, SYSTEM_TENANT, &name, None).await?;
        }
        Ok(())
    }

    /// Adds new counts of domains that want reports to those of the day.
    async fn save(&self, day: u64) -> Result<(), Problem> {
        // All nodes add to the same records.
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

    /// Sends a report to all addresses that the domain has published, even if one fails. Returns the first error.
    async fn report(
        &self,
        config: &Config,
        connector: &Connector,
        actor: &str,
        begin: u64,
        domain: &str,
        counts: &K::Counts,
    ) -> Result<(), Problem> {
        let host = &config.server.hostname;
        let (from, keys) = postmaster(&self.node, &self.directory, host).await?;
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
                    self.send(actor, &mail, &keys).await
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

    /// Signs a message and puts it into the queue.
    async fn send(&self, actor: &str, mail: &ReportMail<'_>, keys: &DomainKeys) -> Result<(), Problem> {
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

        // A report about TLS must arrive even if TLS fails.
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

/// Where a domain wants its reports.
#[derive(Debug, PartialEq, Eq)]
pub enum ReportAddress {
    /// By mail.
    Mail(EmailAddress),
    /// By HTTPS; only for TLS.
    Web(HttpsUrl),
}

#[cfg(test)]
mod tests;
