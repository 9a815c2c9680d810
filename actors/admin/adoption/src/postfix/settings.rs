//! The parameters of `main.cf` that differ from their defaults.

use super::{Postfix, maps::MapEntry};
use crate::{
    known::{Handling::*, Known, find, plan_known},
    mta::plan_message_size,
    plan::{Plan, Verdict, some_of},
    step::Step,
};

/// Parameters that have items of their own in other modules.
const ELSEWHERE: [&str; 2] = ["mynetworks", "relayhost"];

const PARAMETERS: &[Known] = &[
    ("myhostname", Kept, "server.hostname"),
    ("mydomain myorigin", Kept, "auth.default_domain"),
    (
        "mydestination virtual_mailbox_domains virtual_alias_domains relay_domains",
        Elsewhere,
        "see the domains",
    ),
    (
        "virtual_alias_maps virtual_mailbox_maps alias_maps alias_database recipient_bcc_maps local_recipient_maps",
        Elsewhere,
        "see the lines of the map",
    ),
    (
        "transport_maps sender_dependent_relayhost_maps relay_recipient_maps smtpd_sender_login_maps",
        Elsewhere,
        "see the lines of the map",
    ),
    (
        "smtp_sasl_* smtp_sender_dependent_authentication smtp_tls_wrappermode",
        Elsewhere,
        "see the routes",
    ),
    (
        "inet_interfaces inet_protocols smtpd_tls_security_level smtpd_use_tls smtpd_enforce_tls smtpd_tls_auth_only mynetworks_style",
        Elsewhere,
        "see the ports",
    ),
    (
        "smtpd_tls_cert_file smtpd_tls_key_file smtpd_tls_chain_files",
        Elsewhere,
        "see the certificates",
    ),
    (
        "*_restrictions smtpd_restriction_classes postscreen_dnsbl_*",
        Elsewhere,
        "see the restrictions",
    ),
    (
        "smtpd_milters non_smtpd_milters milter_*",
        Elsewhere,
        "see the milters",
    ),
    (
        "smtpd_sasl_* broken_sasl_auth_clients",
        Kept,
        "users log in with the password of their account",
    ),
    (
        "smtp_tls_security_level smtp_use_tls smtp_dns_support_level",
        Kept,
        "TLS is used where it is offered, and required by DANE and MTA-STS",
    ),
    (
        "home_mailbox virtual_mailbox_base virtual_uid_maps virtual_gid_maps virtual_minimum_uid *_destination_recipient_limit lmtp_*",
        NotNeeded,
        "one server receives and delivers",
    ),
    (
        "mailbox_size_limit virtual_mailbox_limit",
        Changed,
        "accounts have the quotas of Dovecot",
    ),
    (
        "smtp_tls_policy_maps",
        Changed,
        "DANE and MTA-STS are built in; a rule of your own needs tls in [routes.DOMAIN]",
    ),
    (
        "tls_server_sni_maps",
        Changed,
        "only Dovecot's further certificates are taken; add others as [certificates.NAME]",
    ),
    (
        "smtpd_tls_* smtp_tls_* tls_*",
        Changed,
        "TLS is 1.2 or 1.3, with fixed ciphers; see tls.min_version and outbound.tls",
    ),
    (
        "maximal_queue_lifetime bounce_queue_lifetime delay_warning_time *_backoff_time queue_run_delay",
        Changed,
        "see outbound.expire, outbound.warn_after and queue.retry",
    ),
    (
        "smtpd_client_* *_error_limit smtpd_error_sleep_time anvil_* smtpd_recipient_limit *_timeout *_concurrency_limit *_rate_delay default_process_limit",
        Changed,
        "see the sections limits, smtp and outbound",
    ),
    (
        "*_upstream_proxy_protocol",
        NotPossible,
        "clients that come through the proxy cannot connect; set proxy_from of the listeners",
    ),
    (
        "postscreen_*",
        Changed,
        "see smtp.greeting_delay and the section inbound",
    ),
    (
        "smtp_bind_address smtp_bind_address6 smtp_helo_name",
        NotPossible,
        "all users' mail may leave from another address or name, which SPF and receivers may refuse; set outbound.sources, and waive this",
    ),
    (
        "smtpd_banner mail_name biff append_dot_mydomain disable_vrfy_command smtpd_helo_required strict_rfc821_envelopes smtpd_delay_reject smtputf8_enable \
         smtpd_peername_lookup smtpd_forbid_* *_reject_code smtpd_reject_unlisted_* smtpd_discard_ehlo_keywords enable_long_queue_ids notify_classes \
         always_add_missing_headers show_user_unknown_table_name smtp_address_preference local_header_rewrite_clients parent_domain_matches_subdomains \
         allow_min_user allow_percent_hack swap_bangpath enable_original_recipient smtpd_command_filter smtp_host_lookup resolve_dequoted_address",
        Changed,
        "the server behaves in its own way here",
    ),
    (
        "compatibility_level *_directory *_path maillog_* syslog_* mail_owner setgid_group debug* proxy_read_maps proxy_write_maps *_time_limit *canonical_classes default_database_type",
        NotNeeded,
        "it is about Postfix's own processes and files",
    ),
    (
        "smtpd_proxy_filter",
        NotPossible,
        "mail no longer passes through this filter; add it as [scanners.NAME]: rspamd, SpamAssassin, ClamAV or a milter",
    ),
    (
        "*header_checks body_checks",
        NotPossible,
        "mail that its rules have refused, held or redirected is delivered; a global Sieve script can refuse, discard and edit incoming mail",
    ),
    (
        "recipient_canonical_maps",
        NotPossible,
        "mail for the addresses that match is no longer redirected, unless it has a line of its own; use alias add, perhaps with a *",
    ),
    (
        "smtp_generic_maps *canonical_maps masquerade_*",
        NotPossible,
        "mail keeps the addresses that it was written with; let the program send from the address that it is to have",
    ),
    (
        "sender_bcc_maps",
        NotPossible,
        "the copies of the mail that these users send end; archive copy can send one address a copy of everybody's mail",
    ),
    (
        "sender_dependent_default_transport_maps",
        NotPossible,
        "the mail of these senders takes the usual way out; add [routes.\"from:ADDRESS\"] for each",
    ),
    (
        "mailbox_command mailbox_command_maps mailbox_transport_maps",
        NotPossible,
        "the mail of the machine's users goes straight into their INBOX, without this program's filters; use Sieve scripts",
    ),
    (
        "authorized_submit_users",
        NotPossible,
        "every user of the machine may send mail with sendmail; see smtp.check_local_senders",
    ),
];

impl Postfix {
    pub(super) fn plan_settings(&self, plan: &mut Plan) -> anyhow::Result<()> {
        let item = plan.kept(
            "setting:names",
            format!(
                "the host is {}; logins without a domain are in {}",
                self.get("myhostname"),
                self.default_domain
            ),
        );
        plan.set(item, &["server", "hostname"], self.get("myhostname"));
        plan.set(item, &["auth", "default_domain"], self.default_domain.as_str());

        plan_message_size(
            plan,
            "postfix:message_size_limit",
            self.get("message_size_limit").parse().ok(),
        );

        let separators = self.get("recipient_delimiter");
        let item = plan.kept("postfix:recipient_delimiter", "smtp.tag_separators");
        plan.set(
            item,
            &["smtp", "tag_separators"],
            format!("+{}", separators.replace('+', "")),
        );
        if !separators.contains('+') {
            plan.amend(item, Verdict::Changed, "+ begins a tag, too");
        }

        let defaults = self.parameters(&["-d"])?;
        // An empty value mostly turns off a default that this server does not have.
        for (name, value) in self
            .parameters(&["-n", "-x"])?
            .into_iter()
            .filter(|(_, value)| !value.is_empty())
        {
            let item = format!("postfix:{name}");
            match name.as_str() {
                "message_size_limit" | "recipient_delimiter" | "config_directory" => {}
                name if ELSEWHERE.contains(&name) => {}
                "mailbox_command" if value.contains("dovecot") => {
                    plan.not_needed(item, "one server receives and delivers");
                }
                "mailbox_command" if super::homes::has_rule_files(&value) => {}
                "content_filter" => self.plan_content_filter(plan, item, &value),
                "virtual_transport" | "mailbox_transport" | "local_transport" => {
                    self.plan_delivery_transport(plan, item, &value)
                }
                name if is_variable(name, &defaults) => {
                    plan.not_needed(item, "it is a variable for other parameters");
                }
                "always_bcc" => {
                    let item = plan.changed(
                        item,
                        format!(
                            "archive copy sends {value} each message as an attachment, with its envelope"
                        ),
                    );
                    plan.step(
                        item,
                        Step::ArchiveCopy {
                            address: self.address(&value),
                        },
                    );
                }
                name if find(name, PARAMETERS).is_none()
                    && defaults.contains(&(name.to_owned(), value.clone())) =>
                {
                    plan.not_needed(item, "it has its default value");
                }
                name if is_lost_map(name) && self.are_empty(&value) => {
                    plan.not_needed(item, "its maps are empty");
                }
                name if name.ends_with("_checks") && self.all_values(&value, refuses_nothing) => {
                    plan.changed(item, "its fields are no longer removed or rewritten; the address of a user's client is hidden anyway");
                }
                "sender_dependent_default_transport_maps"
                    if self.all_values(&value, |transport| transport == "smtp:") =>
                {
                    plan.not_needed(item, "all senders have the usual transport");
                }
                name if name.ends_with("canonical_maps") && self.are_of_postsrsd(&value) => {
                    plan.changed(item, "the work of postsrsd is built in; only bounces of the mail that it has rewritten in the last days are refused");
                }
                "recipient_canonical_maps"
                    if self
                        .all_entries(&value)
                        .is_some_and(|entries| entries.iter().all(is_one_address)) =>
                {
                    plan.changed(item, "Postfix is asked where the mail for each of its addresses goes, and aliases take its place; the fields To and Cc are no longer rewritten");
                }
                name => self.plan_parameter(plan, item, name, &value),
            }
        }
        Ok(())
    }

    /// The recipients that a canonical map lists. Only Postfix can tell where their mail goes after that.
    pub(super) fn rewritten_recipients(&self) -> Vec<String> {
        let mut addresses = Vec::new();
        for parameter in ["recipient_canonical_maps", "canonical_maps"] {
            let entries = self.all_entries(self.get(parameter)).unwrap_or_default();
            addresses.extend(
                entries
                    .iter()
                    .filter(|entry| is_one_address(entry))
                    .map(|entry| self.address(&entry.key)),
            );
        }
        addresses
    }

    /// Plans one parameter of `main.cf`. The item of a map that is lost names the addresses or patterns that it has.
    pub(super) fn plan_parameter(&self, plan: &mut Plan, item: String, name: &str, value: &str) {
        if let Some((_, NotPossible, effect)) = find(name, PARAMETERS)
            && is_lost_map(name)
            && let Some(mut entries) = self.all_entries(value)
        {
            entries.retain(|entry| !name.ends_with("_checks") || !refuses_nothing(&entry.value));
            let lines = some_of(
                entries
                    .iter()
                    .map(|entry| format!("{} ({})", entry.key, entry.value)),
            );
            plan.impossible(item, format!("{lines}: {effect}"));
        } else {
            plan_known(plan, item, name, PARAMETERS);
        }
    }
}

/// Whether the key of a line is a whole address, and neither a pattern, a domain nor a name in several domains.
fn is_one_address(entry: &MapEntry) -> bool {
    !entry.is_pattern && entry.key.find('@') > Some(0)
}

/// Whether a line of `header_checks` only edits or logs a field. The lines `if` and `endif` have no action.
fn refuses_nothing(action: &str) -> bool {
    let word = action
        .split_whitespace()
        .next()
        .unwrap_or_default()
        .to_uppercase();
    [
        "", "DUNNO", "OK", "IGNORE", "STRIP", "REPLACE", "PREPEND", "INFO", "WARN",
    ]
    .contains(&word.as_str())
}

/// Whether mail or protection is lost with a parameter.
pub(super) fn is_loss(name: &str) -> bool {
    matches!(find(name, PARAMETERS), Some((_, NotPossible, _)))
}

fn is_lost_map(name: &str) -> bool {
    (name.ends_with("_maps") || name.ends_with("_checks"))
        && find(name, PARAMETERS).is_none_or(|(_, handling, _)| *handling == NotPossible)
}

/// Whether a parameter is a variable that the administrator has defined, and so has no default. Parameters of a transport, such as
/// `slow_destination_rate_delay`, have no default either.
fn is_variable(name: &str, defaults: &[(String, String)]) -> bool {
    !name.contains("_destination_") && defaults.iter().all(|(known, _)| known != name)
}
