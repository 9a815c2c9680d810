//! The types of metrics. Times are stored in microseconds.

use std::{
    sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use parking_lot::Mutex;

use crate::label::{Label, MAX_LABEL_VALUES};

/// A row of the table of metrics.
#[derive(Debug)]
pub struct Metric {
    /// Three parts, such as `smtp.messages.accepted`. `<class>` and `<reason>` stand for each value of a label.
    pub name: &'static str,
    /// The unit in which the metric is measured.
    pub unit: Unit,
    /// The metric's description, for the documentation and Prometheus.
    pub about: &'static str,
    /// The metric's type and current values.
    pub values: Values,
}

/// What a metric is measured in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// A number of things.
    Count,
    /// Bytes.
    Bytes,
    /// Seconds in Prometheus, whole microseconds in StatsD.
    Seconds,
}

/// The values of a metric.
#[derive(Clone, Copy, Debug)]
pub enum Values {
    /// A counter.
    Counter(&'static Counter),
    /// A gauge.
    Gauge(&'static Gauge),
    /// A histogram.
    Histogram(&'static Histogram),
    /// A counter for each value of a label.
    CounterFamily(&'static CounterFamily),
    /// A gauge for each value of a label.
    GaugeFamily(&'static GaugeFamily),
}

impl Unit {
    /// The suffix that this unit adds to a metric's name in StatsD.
    pub const fn statsd_suffix(self) -> &'static str {
        match self {
            Self::Count | Self::Bytes => "",
            Self::Seconds => "_us",
        }
    }
}

impl Metric {
    /// The name in Prometheus, without the label.
    pub fn prometheus_name(&self) -> String {
        let parts = self.name.split('.').filter(|part| !part.starts_with('<'));
        let name = parts.collect::<Vec<_>>().join("_");
        let unit = match self.unit {
            Unit::Count => "",
            Unit::Bytes => "_bytes",
            Unit::Seconds => "_seconds",
        };
        let total = match self.values {
            Values::Counter(_) | Values::CounterFamily(_) => "_total",
            _ => "",
        };
        format!("angarium_{name}{unit}{total}")
    }

    /// The type, as Prometheus names it.
    pub const fn kind(&self) -> &'static str {
        match self.values {
            Values::Counter(_) | Values::CounterFamily(_) => "counter",
            Values::Gauge(_) | Values::GaugeFamily(_) => "gauge",
            Values::Histogram(_) => "histogram",
        }
    }
}

/// A number that only grows.
#[derive(Debug)]
pub struct Counter {
    total: AtomicU64,
    /// The total that has already been sent to StatsD.
    sent: AtomicU64,
}

impl Counter {
    pub(crate) const fn new() -> Self {
        Self {
            total: AtomicU64::new(0),
            sent: AtomicU64::new(0),
        }
    }

    /// Adds `more` to the counter.
    pub fn count(&self, more: u64) {
        self.total.fetch_add(more, Relaxed);
    }

    /// Sets the counter's total. A total below the current one is ignored.
    pub fn reached(&self, total: u64) {
        self.total.fetch_max(total, Relaxed);
    }

    pub(crate) fn total(&self) -> u64 {
        self.total.load(Relaxed)
    }

    /// How much the counter has grown since the last call.
    pub(crate) fn take_growth(&self) -> u64 {
        let total = self.total();
        total.saturating_sub(self.sent.swap(total, Relaxed))
    }

    pub(crate) fn forget_growth(&self) {
        self.sent.store(self.total(), Relaxed);
    }
}

/// A number that rises and falls.
#[derive(Debug)]
pub struct Gauge(AtomicU64);

impl Gauge {
    pub(crate) const fn new() -> Self {
        Self(AtomicU64::new(0))
    }

    /// Sets the gauge to `value`.
    pub fn set(&self, value: u64) {
        self.0.store(value, Relaxed);
    }

    /// Sets the gauge to a duration, which is stored in microseconds.
    pub fn set_time(&self, value: Duration) {
        self.set(micros(value));
    }

    /// Adds `value` to the gauge, and returns a guard that subtracts its value again when it is dropped.
    #[must_use]
    pub fn share(&'static self, value: u64) -> GaugeShare {
        let mut share = GaugeShare {
            gauge: self,
            value: 0,
        };
        share.set(value);
        share
    }

    /// The gauge's current value.
    pub fn value(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

/// A guard for the amount that one component contributes to a gauge that is a sum.
#[derive(Debug)]
pub struct GaugeShare {
    gauge: &'static Gauge,
    value: u64,
}

impl GaugeShare {
    /// Changes the amount that this guard contributes to the gauge.
    pub fn set(&mut self, value: u64) {
        let change = value.wrapping_sub(std::mem::replace(&mut self.value, value));
        self.gauge.0.fetch_add(change, Relaxed);
    }
}

impl Drop for GaugeShare {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// A metric for each value of a label.
#[derive(Debug)]
pub struct Labelled<T: 'static> {
    pub(crate) label: Label,
    metrics: [T; MAX_LABEL_VALUES],
}

impl<T> Labelled<T> {
    pub(crate) fn all(&self) -> impl Iterator<Item = (&'static str, &T)> {
        self.label.values.iter().copied().zip(&self.metrics)
    }

    pub(crate) fn get(&self, value: &str) -> Option<&T> {
        self.all()
            .find(|(known, _)| *known == value)
            .map(|(_, metric)| metric)
    }
}

/// A counter for each value of a label.
pub type CounterFamily = Labelled<Counter>;

/// A gauge for each value of a label.
pub type GaugeFamily = Labelled<Gauge>;

impl CounterFamily {
    pub(crate) const fn new(label: Label) -> Self {
        Self {
            label,
            metrics: [const { Counter::new() }; MAX_LABEL_VALUES],
        }
    }

    /// Adds `more` to the counter for this label value.
    pub fn count(&self, value: &str, more: u64) {
        if let Some(counter) = self.get(value) {
            counter.count(more);
        }
    }

    /// Sets the total of the counter for this label value. A total below the current one is ignored.
    pub fn reached(&self, value: &str, total: u64) {
        if let Some(counter) = self.get(value) {
            counter.reached(total);
        }
    }
}

impl GaugeFamily {
    pub(crate) const fn new(label: Label) -> Self {
        Self {
            label,
            metrics: [const { Gauge::new() }; MAX_LABEL_VALUES],
        }
    }

    /// Sets the gauge for this label value.
    pub fn set(&self, value: &str, to: u64) {
        if let Some(gauge) = self.get(value) {
            gauge.set(to);
        }
    }

    /// Sets the gauge for this label value to a duration.
    pub fn set_time(&self, value: &str, to: Duration) {
        self.set(value, micros(to));
    }
}

/// Upper bounds of buckets for times, in microseconds: work in memory, a sync of a fast disk, a slow one, a remote host.
const TIMES: &[u64] = &[
    10, 50, 100, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
    5_000_000, 30_000_000,
];

/// Upper bounds of buckets for sizes, in bytes.
const SIZES: &[u64] = &[
    1 << 10,
    4 << 10,
    16 << 10,
    64 << 10,
    256 << 10,
    1 << 20,
    8 << 20,
    32 << 20,
];

/// The distribution of many values.
#[derive(Debug)]
pub struct Histogram {
    pub(crate) name: &'static str,
    pub(crate) unit: Unit,
    /// How many values are in each bucket. The last bucket in use has no upper bound.
    buckets: [AtomicU64; TIMES.len() + 1],
    sum: AtomicU64,
    /// Counts the values that do not fit into the queue for StatsD.
    dropped: &'static Counter,
}

impl Histogram {
    pub(crate) const fn new(name: &'static str, unit: Unit, dropped: &'static Counter) -> Self {
        Self {
            name,
            unit,
            buckets: [const { AtomicU64::new(0) }; TIMES.len() + 1],
            sum: AtomicU64::new(0),
            dropped,
        }
    }

    /// Records a size in bytes.
    pub fn record(&'static self, value: u64) {
        let bucket = self.bounds().partition_point(|bound| *bound < value);
        if let Some(count) = self.buckets.get(bucket) {
            count.fetch_add(1, Relaxed);
        }
        self.sum.fetch_add(value, Relaxed);
        if STATSD_ENABLED.load(Relaxed) {
            let mut values = STATSD_VALUES.lock();
            if values.len() < MAX_VALUES {
                values.push((self, value));
            } else {
                self.dropped.count(1);
            }
        }
    }

    /// Records a time.
    pub fn took(&'static self, time: Duration) {
        self.record(micros(time));
    }

    pub(crate) const fn bounds(&self) -> &'static [u64] {
        match self.unit {
            Unit::Seconds => TIMES,
            Unit::Count | Unit::Bytes => SIZES,
        }
    }

    pub(crate) fn buckets(&self) -> impl Iterator<Item = u64> {
        self.buckets.iter().map(|count| count.load(Relaxed))
    }

    pub(crate) fn sum(&self) -> u64 {
        self.sum.load(Relaxed)
    }
}

/// The most histogram values that may wait for the StatsD sender. The sender takes them ten times a second, so about 80,000 a
/// second can be sent.
pub(crate) const MAX_VALUES: usize = 8_192;

pub(crate) static STATSD_ENABLED: AtomicBool = AtomicBool::new(false);
static STATSD_VALUES: Mutex<Vec<(&'static Histogram, u64)>> = Mutex::new(Vec::new());

/// The values of histograms since the last call.
pub(crate) fn take_values() -> Vec<(&'static Histogram, u64)> {
    std::mem::take(&mut *STATSD_VALUES.lock())
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}
