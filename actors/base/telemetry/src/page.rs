//! Generates `docs/reference/metrics.md`.

use std::fmt::Write as _;

use crate::{label::LABELS, metric::Unit, names::TABLE};

const HEAD: &str = "\
# Metrics

Generated from `actors/base/telemetry/src/names.rs` with `cargo run -p telemetry --example metrics > docs/reference/metrics.md`.

**StatsD** (`statsd.address`): names begin with `<statsd.prefix>.<server.node>.`. Counters and gauges are sent every
`statsd.interval`, including those that have not changed. A counter begins with its first count, and the gauges of a class of actors
with its first actor, unless `statsd.send_unused` is set. Histograms are sent as timers: times in microseconds (`_us`), sizes in
bytes. There are no tags.

**Prometheus** (`http.bind`, path `/metrics`): all metrics exist from the start, times are in seconds, `<class>`, `<reason>` and `<rule>` are labels of these names.

If counting the queue takes more than 1 % of `statsd.interval`, `queue.spool.*` is updated less often, but at least every sixth interval.

`<class>` is a class of actors, `<reason>` the kind of a reason as in `queue list`, and `<rule>` a rule for alerts; they are listed at the end. No metric contains names of
users, addresses or messages.
";

/// The Markdown text of the reference page on metrics.
pub fn page() -> String {
    let mut page = HEAD.to_owned();
    let mut section = "";
    for metric in TABLE {
        let area = metric.name.split('.').next().unwrap_or_default();
        if area != section {
            section = area;
            let _ = write!(
                page,
                "\n## {area}\n\n| StatsD | Prometheus | type | unit | description |\n|---|---|---|---|---|\n"
            );
        }
        let unit = match metric.unit {
            Unit::Count => "",
            Unit::Bytes => "bytes",
            Unit::Seconds => "time",
        };
        let _ = writeln!(
            page,
            "| `{}{}` | `{}` | {} | {unit} | {} |",
            metric.name,
            metric.unit.statsd_suffix(),
            metric.prometheus_name(),
            metric.kind(),
            metric.about.trim(),
        );
    }
    for label in LABELS {
        let _ = writeln!(page, "\n## Values of `<{}>`\n", label.name);
        for value in label.values {
            let _ = writeln!(page, "* `{value}`");
        }
    }
    page
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, fs, path::Path};

    use super::*;
    use crate::CLASSES;

    #[test]
    fn the_documentation_is_current() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/metrics.md");
        assert!(
            fs::read_to_string(path).unwrap() == page(),
            "run: cargo run -p telemetry --example metrics > docs/reference/metrics.md"
        );
    }

    /// Without this, the metrics of a new actor would be missing.
    #[test]
    fn all_classes_of_actors_are_listed() {
        let mut directories = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")];
        let mut found = BTreeSet::new();
        while let Some(directory) = directories.pop() {
            for path in fs::read_dir(directory)
                .unwrap()
                .map(|entry| entry.unwrap().path())
            {
                if path.is_dir() && !path.ends_with("benches") {
                    directories.push(path);
                } else if path.extension().is_some_and(|extension| extension == "rs") {
                    let text = fs::read_to_string(&path).unwrap();
                    let classes = text.lines().filter_map(|line| {
                        // The class of a session is a field of its protocol.
                        let starts = ["    const CLASS: &'static str = \"", "        class: \""];
                        let class = starts.iter().find_map(|start| line.strip_prefix(start))?;
                        class.split('"').next().map(str::to_owned)
                    });
                    found.extend(classes);
                }
            }
        }
        assert_eq!(CLASSES, found.iter().map(String::as_str).collect::<Vec<_>>());
    }
}
