//! The sections `alerts` and `notify`.

use std::{path::PathBuf, time::Duration};

use message::EmailAddress;

use crate::{
    section::section,
    setting::choices,
    values::{
        duration::{DAY, HOUR, MINUTE, SECOND},
        secret::SecretReference,
    },
};

/// The names of the rules for alerts.
#[rustfmt::skip]
pub const ALERT_RULES: &[&str] = &[
    "quorum", "cluster", "disk", "store", "bucket", "encryption", "parked", "scanner", "secret", "certificate", "held", "paused",
    "waiting", "crash", "backup", "tenant", "mailbox", "dns", "webhook", "pending_domain", "notify", "directory", "script",
    "dns_list", "new_recipients", "memory", "password", "blocked", "tls_report", "dns_provider", "edge", "authentication",
    "clock", "adoption", "root_mail",
];

section! {
    /// Alerts about the problems that `today` shows; see docs/operate/monitoring.md.
    pub struct AlertsConfig: Shared {
        /// The pause between checks. A problem is reported when two checks in a row have found it.
        interval: Duration = 30 * SECOND, Duration::from_millis(100)..=HOUR;

        /// An alert is resolved when its problem has been gone for this long.
        resolve_after: Duration = 5 * MINUTE, Duration::ZERO..=DAY;

        /// Whether alerts go to the mailbox of the postmaster if no receiver in `notify` takes them. The default is true in the
        /// profiles "production" and "staging".
        postmaster: bool = true;

        /// Where the URL of a dead man's switch is: a service that raises an alarm when requests stop coming. The URL gets a GET
        /// request every two intervals while the server can take mail.
        heartbeat: Option<SecretReference> = None;

        /// A PEM file with authorities of the certificates of receivers and the heartbeat, besides those that browsers trust.
        ca_file: Option<PathBuf> = None;
    }
}

section! {
    /// A receiver of alerts.
    pub struct AlertReceiver: Shared {
        /// "webhook", "slack", "pagerduty", "jira" (Jira Service Management, the successor of Opsgenie) or "email". Required.
        kind: ReceiverKind = ReceiverKind::Webhook;

        /// The URL of the receiver, which may use http and a private address. Required for webhook and slack.
        url: Option<SecretReference> = None;

        /// The integration key of pagerduty or jira, which require it, or a bearer token for a webhook.
        key: Option<SecretReference> = None;

        /// The recipient of email. Use an outside address, on another server.
        to: Option<EmailAddress> = None;

        /// The rules whose alerts this receiver gets, as in `alert rules`; all if there are none.
        events: Vec<String> = Vec::new();

        /// Whether this receiver gets warnings, too, or only errors.
        warnings: bool = true;
    }
}

choices! {
    /// How a receiver gets alerts.
    pub enum ReceiverKind {
        /// As JSON in a POST request.
        Webhook = "webhook",
        /// By an incoming webhook of Slack.
        Slack = "slack",
        /// By the Events API v2 of PagerDuty.
        PagerDuty = "pagerduty",
        /// By the integration API of Jira Service Management.
        Jira = "jira",
        /// As a message.
        Email = "email",
    }
}
