//! Sends all metrics to a StatsD daemon over UDP. Nothing waits for the daemon: what the socket does not take at once is dropped
//! and counted.
//!
//! Supervised by `/telemetry` (permanent). If it dies, values that were not sent are lost.
//!
//! The exporter formats a line for each value, so it gets them at intervals and not while they are recorded. An unknown
//! host name is only a warning: otherwise a reload with a new certificate would fail while the name service is down.
//!
//! Graphite keeps a file for each name that it has ever seen, and most names stay zero for good. So a counter is sent from its
//! first count on, and the gauges of a class of actors from the start of its first actor. Other gauges are always sent: the daemon
//! repeats the last value of a gauge, so the daemon must be told that a gauge is zero again after a restart.

use std::{
    collections::HashMap,
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use cadence::MetricSink;
use config::{Config, Endpoint, StatsdConfig};
use message::id::NodeId;
use metrics::{Key, Level, Metadata, Recorder as _};
use metrics_exporter_statsd::{StatsdBuilder, StatsdRecorder};
use parking_lot::{Mutex, MutexGuard};
use supervision::{Actor, ActorError, Context, Drained, Inspection, Settings, Tasks, Timer};
use tokio::{net::lookup_host, time::Instant};

use crate::{
    ACTORS_CRASHED, ACTORS_STARTED, STATSD_LINES_DROPPED, STATSD_LINES_SENT,
    legacy::all_metrics,
    metric::{Counter, Gauge, STATSD_ENABLED, Values, take_values},
};

/// How often values of histograms are sent. Counters and gauges are sent every `statsd.interval`.
const TICK: Duration = Duration::from_millis(100);

/// How often the host name of the daemon is resolved, and how soon again after an error.
const RESOLVE_EVERY: Duration = Duration::from_secs(60);
const RESOLVE_RETRY: Duration = Duration::from_secs(10);

/// The most addresses of the daemon's host name that are tried.
const MAX_ADDRESSES: usize = 8;

/// The most bytes of one datagram: an Ethernet frame of 1,500 less the headers of IPv6 and UDP, as StatsD recommends.
const MAX_DATAGRAM: usize = 1_432;

/// Messages to the sender, from its own timer.
pub enum Msg {
    /// The interval has passed: send the recorded values to StatsD.
    Tick,
}

/// The actor that sends metrics to StatsD.
pub struct StatsdSender;

/// The state of the [`StatsdSender`].
pub struct State {
    statsd: StatsdConfig,
    node: NodeId,
    timer: Option<Timer>,
    /// The addresses of the daemon that are known. The first is used.
    addresses: Vec<SocketAddr>,
    daemon: Option<Daemon>,
    /// When counters and gauges are sent next.
    next_metrics: Instant,
    /// The task that resolves the daemon's host name, which can take half a minute.
    resolving: Tasks<io::Result<Vec<SocketAddr>>>,
    next_resolve: Instant,
    /// Why the host name cannot be resolved.
    unresolved: Option<String>,
}

impl Actor for StatsdSender {
    const CLASS: &'static str = "statsd_sender";
    type Msg = Msg;
    type Args = ();
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, (): ()) -> Result<State, ActorError> {
        Ok(State::new(ctx, ctx.settings().of::<Config>()))
    }

    async fn handle(ctx: &Context<Msg>, Msg::Tick: Msg, state: &mut State) -> Result<(), ActorError> {
        state.tick(ctx);
        Ok(())
    }

    async fn configure(ctx: &Context<Msg>, settings: &Settings, state: &mut State) -> Result<(), ActorError> {
        let config = settings.of::<Config>();
        if state.statsd != config.statsd {
            state.send_rest();
            enable_statsd(false);
            *state = State::new(ctx, config);
        }
        Ok(())
    }

    async fn drain(_: &Context<Msg>, _: Instant, state: &mut State) -> Result<Drained, ActorError> {
        state.send_rest();
        Ok(Drained::Now)
    }

    fn inspect(state: &State) -> Inspection {
        let address = state.statsd.address.as_ref().map(ToString::to_string);
        let daemon = state.daemon.as_ref().map(|daemon| daemon.address.to_string());
        Inspection::default()
            .with("address", address.unwrap_or_default())
            .with("daemon", daemon.unwrap_or_default())
            .with("sending", state.daemon.is_some())
            .with("unresolved", state.unresolved.clone().unwrap_or_default())
    }
}

impl State {
    fn new(ctx: &Context<Msg>, config: &Config) -> Self {
        let (statsd, now) = (config.statsd.clone(), Instant::now());
        if statsd.address.is_some() {
            enable_statsd(true);
        }
        Self {
            timer: statsd
                .address
                .is_some()
                .then(|| ctx.after(Duration::ZERO, Msg::Tick)),
            addresses: match &statsd.address {
                Some(Endpoint::Address(address)) => vec![*address],
                Some(Endpoint::Name { .. }) | None => Vec::new(),
            },
            statsd,
            node: config.server.node,
            daemon: None,
            next_metrics: now,
            resolving: ctx.tasks(),
            next_resolve: now,
            unresolved: None,
        }
    }

    fn tick(&mut self, ctx: &Context<Msg>) {
        let Some(address) = self.statsd.address.clone() else {
            return;
        };
        self.timer = Some(ctx.after(TICK, Msg::Tick));
        let now = Instant::now();
        if let Endpoint::Name { host, port } = &address {
            self.resolve(host, *port, now);
        }
        if now >= self.next_metrics {
            self.next_metrics = now + self.statsd.interval;
            self.open();
            if let Some(daemon) = &mut self.daemon {
                daemon.send_metrics(&self.statsd);
            }
        }
        if let Some(daemon) = &mut self.daemon {
            daemon.send_values();
        }
    }

    /// Sends what was recorded since the last interval, which would otherwise be lost at a stop or a change of settings.
    fn send_rest(&mut self) {
        if let Some(daemon) = &mut self.daemon {
            daemon.send_metrics(&self.statsd);
            daemon.send_values();
        }
    }

    /// Takes the result of the last resolution, and starts the next one when it is due. After an error the known
    /// addresses are kept.
    fn resolve(&mut self, host: &str, port: u16, now: Instant) {
        let Some(resolved) = self.resolving.try_join_next() else {
            if self.resolving.is_empty() && now >= self.next_resolve {
                let host = host.to_owned();
                self.resolving.spawn_for_result("lookup", async move {
                    let addresses = lookup_host((host, port)).await?;
                    Ok(addresses.take(MAX_ADDRESSES).collect())
                });
            }
            return;
        };
        match resolved {
            Ok(addresses) if !addresses.is_empty() => {
                self.next_resolve = now + RESOLVE_EVERY;
                if self.unresolved.take().is_some() {
                    tracing::info!(target: "angarium::telemetry", host, "the StatsD host name can be resolved again");
                }
                let is_known = |daemon: &Daemon| addresses.contains(&daemon.address);
                if !self.daemon.as_ref().is_some_and(is_known) {
                    self.daemon = None;
                    self.next_metrics = now;
                }
                self.addresses = addresses;
            }
            other => {
                self.next_resolve = now + RESOLVE_RETRY;
                let why = other
                    .err()
                    .map_or_else(|| "it has no address".to_owned(), |why| why.to_string());
                if self.unresolved.is_none() {
                    tracing::warn!(target: "angarium::telemetry", host, %why, "cannot resolve the StatsD host name");
                }
                self.unresolved = Some(why);
            }
        }
    }

    /// Opens a socket if there is none. When the last address refused datagrams, the next one is used: `localhost` is
    /// often `::1` first, and StatsD usually listens on IPv4.
    fn open(&mut self) {
        if let Some(refused) = self.daemon.take_if(|daemon| daemon.datagrams().is_refused) {
            let used = self
                .addresses
                .iter()
                .position(|address| *address == refused.address);
            let next = used.map_or(0, |used| used + 1) % self.addresses.len().max(1);
            self.addresses.rotate_left(next);
        }
        if self.daemon.is_some() {
            return;
        }
        let prefix = format!("{}.{}", self.statsd.prefix.as_str(), self.node.get());
        self.daemon = self.addresses.iter().find_map(|address| {
            let opened = Daemon::open(*address, &prefix);
            opened
                .inspect_err(|why| tracing::warn!(target: "angarium::telemetry", %address, %why, "cannot send to StatsD"))
                .ok()
        });
    }
}

/// Starts or stops collecting values for StatsD. What was recorded before is not sent.
fn enable_statsd(is_enabled: bool) {
    STATSD_ENABLED.store(is_enabled, Relaxed);
    drop(take_values());
    for metric in all_metrics() {
        match metric.values {
            Values::Counter(counter) => counter.forget_growth(),
            Values::CounterFamily(counters) => {
                counters.all().for_each(|(_, counter)| counter.forget_growth())
            }
            Values::Gauge(_) | Values::GaugeFamily(_) | Values::Histogram(_) => {}
        }
    }
}

/// Whether this process has started an actor of the class, or has tried to.
fn has_had_actors(class: &str) -> bool {
    [&ACTORS_STARTED, &ACTORS_CRASHED]
        .iter()
        .filter_map(|counters| counters.get(class))
        .any(|counter| counter.total() > 0)
}

/// A StatsD daemon. The exporter makes the lines; [`Datagrams`] sends them.
struct Daemon {
    address: SocketAddr,
    exporter: StatsdRecorder,
    datagrams: Arc<Mutex<Datagrams>>,
    histograms: HashMap<&'static str, metrics::Histogram>,
}

static METADATA: Metadata<'static> = Metadata::new("angarium", Level::INFO, None);

impl Daemon {
    /// Opens a UDP socket to the daemon. `prefix` is the first part of all metric names.
    fn open(address: SocketAddr, prefix: &str) -> io::Result<Self> {
        let any = match address {
            SocketAddr::V4(_) => SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)),
            SocketAddr::V6(_) => SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0)),
        };
        let socket = UdpSocket::bind(any)?;
        socket.set_nonblocking(true)?;
        socket.connect(address)?;
        let datagrams = Arc::new(Mutex::new(Datagrams {
            socket,
            text: String::new(),
            lines: 0,
            is_refused: false,
        }));
        let exporter = StatsdBuilder::default()
            .histogram_is_timer()
            .with_sink(Sink(Arc::clone(&datagrams)))
            .build(Some(prefix))
            .map_err(io::Error::other)?;
        Ok(Self {
            address,
            exporter,
            datagrams,
            histograms: HashMap::new(),
        })
    }

    fn datagrams(&self) -> MutexGuard<'_, Datagrams> {
        self.datagrams.lock()
    }

    /// Sends the counters and gauges that are in use, including those that have not changed.
    fn send_metrics(&self, settings: &StatsdConfig) {
        for metric in all_metrics() {
            let name = format!("{}{}", metric.name, metric.unit.statsd_suffix());
            match metric.values {
                Values::Counter(counter) => self.send_counter(name, counter, settings),
                Values::Gauge(gauge) => self.send_gauge(name, gauge),
                Values::CounterFamily(counters) => {
                    for (value, counter) in counters.all() {
                        self.send_counter(counters.label.replace(&name, value), counter, settings);
                    }
                }
                Values::GaugeFamily(gauges) => {
                    for (value, gauge) in gauges.all() {
                        let is_unused = gauges.label.is_class() && !has_had_actors(value);
                        if !is_unused || settings.send_unused {
                            self.send_gauge(gauges.label.replace(&name, value), gauge);
                        }
                    }
                }
                Values::Histogram(_) => {}
            }
        }

        self.datagrams().flush();
    }

    fn send_counter(&self, name: String, counter: &Counter, settings: &StatsdConfig) {
        if counter.total() > 0 || settings.send_unused {
            let sent = self.exporter.register_counter(&Key::from_name(name), &METADATA);
            sent.increment(counter.take_growth());
        }
    }

    fn send_gauge(&self, name: String, gauge: &Gauge) {
        let sent = self.exporter.register_gauge(&Key::from_name(name), &METADATA);
        sent.set(gauge.value() as f64);
    }

    /// Sends the values of histograms as timers.
    fn send_values(&mut self) {
        for (histogram, value) in take_values() {
            let sent = self.histograms.entry(histogram.name).or_insert_with(|| {
                let name = format!("{}{}", histogram.name, histogram.unit.statsd_suffix());
                self.exporter.register_histogram(&Key::from_name(name), &METADATA)
            });
            // The exporter takes seconds and sends whole milliseconds, so dividing by 1,000 makes it send the value unchanged.
            sent.record(value as f64 / 1_000.0);
        }
        self.datagrams().flush();
    }
}

/// Lines on their way to a daemon.
struct Datagrams {
    socket: UdpSocket,
    text: String,
    lines: u64,
    /// The host has reported that nothing listens on the port. Not all hosts do.
    is_refused: bool,
}

impl Datagrams {
    fn push(&mut self, line: &str) {
        if self.text.len() + 1 + line.len() > MAX_DATAGRAM {
            self.flush();
        }
        if !self.text.is_empty() {
            self.text.push('\n');
        }
        self.text.push_str(line);
        self.lines += 1;
    }

    fn flush(&mut self) {
        if self.lines == 0 {
            return;
        }
        match self.socket.send(self.text.as_bytes()) {
            Ok(_) => STATSD_LINES_SENT.count(self.lines),
            Err(why) => {
                STATSD_LINES_DROPPED.count(self.lines);
                self.is_refused |= why.kind() == io::ErrorKind::ConnectionRefused;
            }
        }
        self.text.clear();
        self.lines = 0;
    }
}

/// Takes the lines that the exporter writes.
struct Sink(Arc<Mutex<Datagrams>>);

/// The exporter requires an unwind-safe sink. At worst a panic leaves a line half written.
impl std::panic::RefUnwindSafe for Sink {}

impl MetricSink for Sink {
    fn emit(&self, line: &str) -> io::Result<usize> {
        self.0.lock().push(line);
        Ok(line.len())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use config::Profile;
    use supervision::{Restart, Strategy, Supervisor, child};

    use super::*;
    use crate::{
        ACTORS_RUNNING, PROCESS_CLOCK_UPTIME, SMTP_MESSAGES_ACCEPTED, SMTP_MESSAGES_SIZE, SMTP_MESSAGES_TIME,
        STATSD_VALUES_DROPPED, STORE_DISK_FREE, metric::MAX_VALUES,
    };

    /// Receives datagrams until one has a line that begins with `last`.
    fn receive(socket: &UdpSocket, last: &str) -> Vec<String> {
        let (mut lines, mut buffer) = (Vec::new(), [0; 65_536]);
        loop {
            let length = socket.recv(&mut buffer).unwrap();
            assert!(length <= MAX_DATAGRAM, "{length}");
            let text = std::str::from_utf8(&buffer[..length]).unwrap();
            lines.extend(text.lines().map(str::to_owned));
            if text.lines().any(|line| line.starts_with(last)) {
                return lines;
            }
        }
    }

    #[test]
    fn sends_whole_lines_in_small_datagrams() {
        let _alone = crate::TIMINGS_IN_TESTS.lock();
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        socket.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
        SMTP_MESSAGES_ACCEPTED.count(100);
        enable_statsd(true);
        SMTP_MESSAGES_ACCEPTED.count(7);
        STORE_DISK_FREE.set(1_099_511_627_776);
        PROCESS_CLOCK_UPTIME.set_time(Duration::from_millis(1_500));
        ACTORS_STARTED.count("limits", 3);
        ACTORS_RUNNING.set("limits", 3);
        let usual = Config::of(Profile::Development).statsd;
        let with_unused = StatsdConfig {
            send_unused: true,
            ..usual.clone()
        };
        let mut daemon = Daemon::open(socket.local_addr().unwrap(), "mail.angarium.3").unwrap();
        daemon.send_metrics(&with_unused);
        let lines = receive(&socket, "mail.angarium.3.statsd.values.dropped:");
        for line in [
            "smtp.messages.accepted:7|c",
            "store.disk.free:1099511627776|g",
            "process.clock.uptime_us:1500000|g",
            "actors.limits.running:3|g",
            "store.upkeep.done:0|c",
        ] {
            assert!(
                lines.contains(&format!("mail.angarium.3.{line}")),
                "{line}: {lines:?}"
            );
        }

        daemon.send_metrics(&usual);
        let lines = receive(&socket, "mail.angarium.3.statsd.lines.sent:").join("\n");
        for in_use in [
            ".smtp.messages.accepted:0|c",
            ".actors.limits.parked:0|g",
            ".queue.spool.held:0|g",
            ".alerts.level.disk:0|g",
        ] {
            assert!(lines.contains(in_use), "{in_use}: {lines}");
        }
        for unused in [".store.upkeep.done:", ".actors.limits.crashed:", ".actors.shard."] {
            assert!(!lines.contains(unused), "{unused}: {lines}");
        }

        SMTP_MESSAGES_TIME.took(Duration::from_micros(3));
        SMTP_MESSAGES_SIZE.record(52_428_800);
        daemon.send_values();
        assert_eq!(
            receive(&socket, "mail.angarium.3.smtp.messages.size:"),
            [
                "mail.angarium.3.smtp.messages.time_us:3|ms",
                "mail.angarium.3.smtp.messages.size:52428800|ms"
            ]
        );

        (0..MAX_VALUES + 7).for_each(|_| SMTP_MESSAGES_SIZE.record(1));
        assert_eq!(STATSD_VALUES_DROPPED.total(), 7);
        assert_eq!(take_values().len(), MAX_VALUES);
        enable_statsd(false);
        SMTP_MESSAGES_SIZE.record(1);
        assert_eq!(take_values().len(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn has_no_timer_without_a_daemon() {
        let (sender, address) = child::<StatsdSender>("statsd", Restart::Permanent, |_| ());
        let root = Supervisor::root(Strategy::OneForOne).child(sender);
        let settings = Settings::shared(Arc::new(Config::of(Profile::Development)));
        let running = supervision::start(root, settings).await.unwrap();
        // The timer may have sent this before the settings changed.
        address.cast(Msg::Tick).unwrap();
        for _ in 0..100 {
            tokio::time::advance(TICK).await;
            address.inspect().await.unwrap();
        }
        let rows = running.tree_to("/statsd", 0);
        assert_eq!(rows.iter().map(|row| row.handled).collect::<Vec<_>>(), [1]);
    }
}
