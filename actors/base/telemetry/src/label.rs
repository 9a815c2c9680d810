//! Labels, by which a metric has a value for each class of actors, kind of reason or rule for alerts.

use store::record::reason::ReasonKind;

/// The most values that a label may have.
pub(crate) const MAX_LABEL_VALUES: usize = 80;

const _: () = assert!(CLASSES.len() <= MAX_LABEL_VALUES && ReasonKind::NAMES.len() <= MAX_LABEL_VALUES);

/// A label, which splits a metric into several series. The metric's name contains the label's name in angle brackets.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Label {
    /// The label's name, such as `class`.
    pub(crate) name: &'static str,
    /// All values that the label can have.
    pub(crate) values: &'static [&'static str],
}

/// The labels of metrics.
pub(crate) const LABELS: [Label; 3] = [CLASS, REASON, RULE];

const CLASS: Label = Label {
    name: "class",
    values: CLASSES,
};

const REASON: Label = Label {
    name: "reason",
    values: ReasonKind::NAMES,
};

const RULE: Label = Label {
    name: "rule",
    values: config::ALERT_RULES,
};

impl Label {
    /// The label of a metric, found from the end of the metric's name: `<rule>` and `<reason>` come last, `<class>` does not.
    pub(crate) const fn of(metric: &str) -> Self {
        match metric.as_bytes() {
            [.., b'e', b'>'] => RULE,
            [.., b'>'] => REASON,
            _ => CLASS,
        }
    }

    /// Whether the values of this label are classes of actors.
    pub(crate) fn is_class(&self) -> bool {
        self.name == CLASS.name
    }

    /// The StatsD name of a metric, with `value` in place of the label.
    pub(crate) fn replace(&self, metric: &str, value: &str) -> String {
        metric.replace(&format!("<{}>", self.name), value)
    }
}

/// The classes of actors that `<class>` stands for.
pub const CLASSES: &[&str] = &[
    "acceptor",
    "acme",
    "authenticator",
    "calendar_feeds",
    "clock_keeper",
    "cluster_acceptor",
    "cluster_gateway",
    "cluster_keeper",
    "cluster_monitor",
    "cluster_peer",
    "cluster_settings",
    "connection_pool",
    "dav_push",
    "directory",
    "dmarc_reporter",
    "dns_publisher",
    "edge",
    "edge_acceptor",
    "edge_keeper",
    "edge_link",
    "event_hub",
    "event_stream",
    "fetch_source",
    "fetcher",
    "imap_session",
    "indexer",
    "jmap_push",
    "jmap_websocket",
    "limits",
    "local_delivery",
    "local_queue",
    "mailbox",
    "managesieve_session",
    "memory_guard",
    "otlp_exporter",
    "outbox_timer",
    "pop3_session",
    "readiness",
    "refusals",
    "reloader",
    "reminders",
    "remote_queue",
    "renamed_meetings",
    "replica_check",
    "route_watcher",
    "routine_checks",
    "sampler",
    "scanner",
    "scheduler",
    "secrets",
    "sendmail",
    "shard",
    "shard_keeper",
    "shard_monitor",
    "shell",
    "smtp_session",
    "statsd_sender",
    "store_feed",
    "store_finisher",
    "store_maintenance",
    "store_offloader",
    "store_sweeper",
    "synchroniser",
    "tenant_keeper",
    "tls_reporter",
    "web_connection",
];
