//! The rules for alerts: one for each kind of problem that `today` finds. `docs/prometheus/alerts.yml` is generated from them.
//!
//! So a threshold exists once: the rules for Prometheus read the result of each rule, and cannot change it.

use operation_schema::Scope;

use crate::AttentionKind;

pub(super) struct AlertRule {
    pub(super) kind: AttentionKind,
    pub(super) name: &'static str,
    grouping: Grouping,
    /// The scope that a caller needs to see this rule's alerts, the same as for `today`.
    pub(super) scope: Scope,
    /// A read-only command that shows the problem. In an alert, the command has the object in place of the word in capitals.
    pub(super) evidence: &'static str,
    pub(super) about: &'static str,
}

/// How a rule's problems are grouped into alerts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Grouping {
    /// One alert for each object, such as a domain, of each tenant. The leader checks.
    Object,
    /// One alert for each tenant, whatever the object is.
    Tenant,
    /// One alert for each object that any node has.
    ObjectOfAnyNode,
    /// One alert for each object of each node.
    ObjectOfNode,
    /// One alert for each node, whatever the object is.
    Node,
}

macro_rules! rules {
    ($($kind:ident, $name:literal, $grouping:ident, $scope:ident, $evidence:literal, $about:literal;)+) => {
        pub(super) const RULES: &[AlertRule] = &[$(AttentionKind::$kind.rule()),+];

        impl AttentionKind {
            pub(super) const fn rule(self) -> AlertRule {
                match self {
                    $(Self::$kind => AlertRule {
                        kind: self,
                        name: $name,
                        grouping: Grouping::$grouping,
                        scope: Scope::$scope,
                        evidence: $evidence,
                        about: $about,
                    },)+
                }
            }
        }
    };
}

rules! {
    Quorum, "quorum", Node, ServerRead, "cluster status", "A node has no leader, and refuses mail";
    Cluster, "cluster", Object, ServerRead, "cluster status", "A node of the cluster is down, behind or damaged, or there are too few";
    Disk, "disk", Node, ServerRead, "space", "The disk is nearly full";
    Store, "store", ObjectOfNode, ServerRead, "check store", "The store is damaged or cannot be read";
    Bucket, "bucket", Node, ServerRead, "bucket status", "Object storage does not work";
    Encryption, "encryption", Node, ServerRead, "encryption status", "The master key is missing or wrong";
    Parked, "parked", ObjectOfNode, ServerRead, "crash list", "An actor has crashed too often, and is not restarted";
    Scanner, "scanner", ObjectOfNode, ServerRead, "actor /scanners/NAME", "A scanner has failed";
    Secret, "secret", ObjectOfNode, ServerRead, "secret list", "A secret cannot be read";
    Certificate, "certificate", ObjectOfAnyNode, ServerRead, "certificate list", "A certificate expires soon, cannot be ordered, or is refused by clients";
    Held, "held", Tenant, QueueRead, "queue list --held", "Mail is on hold";
    Paused, "paused", Object, QueueRead, "queue domains --paused", "No server of a domain can be reached";
    Waiting, "waiting", Object, QueueRead, "queue why MESSAGE", "Mail has waited for more than an hour";
    Crash, "crash", Node, ServerRead, "crash show NUMBER", "An actor has crashed in the last 24 hours";
    Backup, "backup", Object, ServerRead, "audit show RECEIPT", "The last backup has failed or is older than 8 days, or there is none";
    Tenant, "tenant", Tenant, TenantsRead, "tenant show TENANT", "A tenant has used 80 % of a limit";
    Mailbox, "mailbox", Object, AccountsRead, "account show ACCOUNT", "An account has used 90 % of its quota";
    Dns, "dns", Object, DomainsRead, "domain check DOMAIN", "A DNS record of a domain is missing, or does not have its effect";
    Webhook, "webhook", Object, WebhooksRead, "webhook show ID", "A webhook is disabled, or its events are on hold";
    PendingDomain, "pending_domain", Object, DomainsRead, "domain pending", "A domain is not verified yet";
    Notify, "notify", Object, ServerRead, "alert list", "Alerts or the heartbeat cannot be sent";
    Directory, "directory", Object, ServerRead, "directory status", "An LDAP directory cannot be synchronised, or only in part";
    Script, "script", ObjectOfAnyNode, ServerRead, "trail MESSAGE", "A Sieve script has failed in the last 24 hours";
    DnsList, "dns_list", ObjectOfAnyNode, ServerRead, "check routine", "A DNS list fails its test entries";
    NewRecipients, "new_recipients", Object, QueueRead, "queue list --why rate-limit", "An account has written to too many new recipients, and may be stolen";
    Memory, "memory", Node, ServerRead, "today", "The memory is nearly used up, and connections are refused";
    Password, "password", Tenant, PasswordsWrite, "today", "An account has a placeholder as its password";
    Blocked, "blocked", ObjectOfAnyNode, ServerRead, "today", "A provider or a block list blocks an address of this server";
    TlsReport, "tls_report", Object, DomainsRead, "tls reports DOMAIN", "Other servers report failures of TLS";
    DnsProvider, "dns_provider", Object, ServerRead, "today", "DNS records cannot be changed at their provider";
    Edge, "edge", Object, ServerRead, "edge list", "An edge is not connected, or works only in part";
    Authentication, "authentication", ObjectOfAnyNode, ServerRead, "today", "Other servers refuse mail for its SPF, DKIM or DMARC, or for the reverse name";
    Clock, "clock", Node, ServerRead, "clock status", "The system clock has jumped";
    Adoption, "adoption", ObjectOfAnyNode, ServerRead, "today", "A login or a recipient that worked before the adoption is refused";
    RootMail, "root_mail", Tenant, QueueRead, "today", "Mail for root waits, because nobody is named to get it";
}

impl AlertRule {
    /// Finds the rule for an alert's name, or for a prefix of that name. The rule's name is the part before the first colon.
    pub(super) fn of(alert: &str) -> Option<&'static Self> {
        RULES
            .iter()
            .find(|rule| alert.split(':').next() == Some(rule.name))
    }

    pub(super) const fn is_per_node(&self) -> bool {
        matches!(self.grouping, Grouping::Node | Grouping::ObjectOfNode)
    }

    pub(super) const fn is_per_object(&self) -> bool {
        !matches!(self.grouping, Grouping::Node | Grouping::Tenant)
    }

    pub(super) const fn is_checked_by_all(&self) -> bool {
        !matches!(self.grouping, Grouping::Object | Grouping::Tenant)
    }
}

/// The rules in the format of Prometheus, with the times that are the defaults of `[alerts]`.
pub(super) fn prometheus() -> String {
    const HEAD: &str = "\
# Alerting rules for Prometheus 2.42 or later; see docs/operate/monitoring.md. The job that scrapes the nodes is called angarium.
# This file is generated: angarium alert rules --json | jq -j .prometheus > docs/prometheus/alerts.yml
groups:
  - name: angarium
    rules:
      - alert: AngariumDown
        expr: up{job=\"angarium\"} == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: \"The server does not answer\", evidence: \"angarium status\"}
";
    let rule = |rule: &AlertRule| {
        let (kind, name, evidence, about) = (rule.kind, rule.name, rule.evidence, rule.about);
        format!(
            "      - alert: Angarium{kind:?}
        expr: angarium_alerts_level{{rule=\"{name}\"}} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {{severity: \"{{{{ if gt $value 1.0 }}}}critical{{{{ else }}}}warning{{{{ end }}}}\"}}
        annotations: {{summary: {about:?}, evidence: \"angarium {evidence}\"}}
"
        )
    };
    HEAD.to_owned() + &String::from_iter(RULES.iter().map(rule))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_metrics_and_prometheus_have_the_same_rules() {
        assert_eq!(
            Vec::from_iter(RULES.iter().map(|rule| rule.name)),
            config::ALERT_RULES
        );
        let committed = include_str!("../../../../../docs/prometheus/alerts.yml");
        assert!(
            committed == prometheus(),
            "run the command at the top of docs/prometheus/alerts.yml"
        );
    }
}
