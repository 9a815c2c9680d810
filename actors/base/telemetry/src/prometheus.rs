//! The metrics in the text format of Prometheus.

use std::fmt::{self, Write as _};

use crate::{
    legacy::all_metrics,
    metric::{Metric, Unit, Values},
};

/// Renders all metrics in the text format of Prometheus.
pub fn render() -> String {
    let mut text = String::new();
    for metric in all_metrics() {
        // Writing to a string cannot fail.
        let _ = write(&mut text, metric);
    }
    text
}

fn write(text: &mut String, metric: &Metric) -> fmt::Result {
    let (name, about) = (metric.prometheus_name(), metric.about.trim());
    writeln!(text, "# HELP {name} {about}\n# TYPE {name} {}", metric.kind())?;
    let in_unit = |value: u64| match metric.unit {
        Unit::Count | Unit::Bytes => value as f64,
        Unit::Seconds => value as f64 / 1e6,
    };
    match metric.values {
        Values::Counter(counter) => writeln!(text, "{name} {}", in_unit(counter.total())),
        Values::Gauge(gauge) => writeln!(text, "{name} {}", in_unit(gauge.value())),
        Values::CounterFamily(counters) => counters.all().try_for_each(|(value, counter)| {
            let (label, total) = (counters.label.name, in_unit(counter.total()));
            writeln!(text, "{name}{{{label}=\"{value}\"}} {total}")
        }),
        Values::GaugeFamily(gauges) => gauges.all().try_for_each(|(value, gauge)| {
            let (label, now) = (gauges.label.name, in_unit(gauge.value()));
            writeln!(text, "{name}{{{label}=\"{value}\"}} {now}")
        }),
        Values::Histogram(histogram) => {
            let mut count = 0;
            let bounds = histogram.bounds().iter().map(|bound| in_unit(*bound));
            for (bound, bucket) in bounds.chain([f64::INFINITY]).zip(histogram.buckets()) {
                count += bucket;
                let bound = match bound.is_finite() {
                    true => bound.to_string(),
                    false => "+Inf".to_owned(),
                };
                writeln!(text, "{name}_bucket{{le=\"{bound}\"}} {count}")?;
            }
            writeln!(text, "{name}_sum {}", in_unit(histogram.sum()))?;
            writeln!(text, "{name}_count {count}")
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, time::Duration};

    use super::*;
    use crate::{ACTORS_OLDEST, HTTP_READINESS_TIME, QUEUE_BOUNCED, STORE_COMPACTIONS_FREED};

    #[test]
    fn renders_each_type_and_each_name_once() {
        let _alone = crate::TIMINGS_IN_TESTS.lock();
        STORE_COMPACTIONS_FREED.count(1_099_511_627_776);
        ACTORS_OLDEST.set_time("limits", Duration::from_millis(1_500));
        QUEUE_BOUNCED.count("mailbox-full", 2);
        HTTP_READINESS_TIME.took(Duration::from_millis(3));
        HTTP_READINESS_TIME.took(Duration::from_secs(60));
        let text = render();
        for line in [
            "# TYPE angarium_store_compactions_freed_bytes_total counter",
            "angarium_store_compactions_freed_bytes_total 1099511627776",
            "angarium_actors_oldest_seconds{class=\"limits\"} 1.5",
            "angarium_queue_bounced_total{reason=\"mailbox-full\"} 2",
            "angarium_http_readiness_time_seconds_bucket{le=\"0.0025\"} 0",
            "angarium_http_readiness_time_seconds_bucket{le=\"0.005\"} 1",
            "angarium_http_readiness_time_seconds_bucket{le=\"30\"} 1",
            "angarium_http_readiness_time_seconds_bucket{le=\"+Inf\"} 2",
            "angarium_http_readiness_time_seconds_sum 60.003",
            "angarium_http_readiness_time_seconds_count 2",
        ] {
            assert!(
                text.lines().any(|known| known == line),
                "{line} is not in:\n{text}"
            );
        }
        let names: BTreeSet<String> = all_metrics().map(Metric::prometheus_name).collect();
        assert_eq!(names.len(), all_metrics().count());
    }
}
