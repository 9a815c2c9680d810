//! The ports of `master.cf`, and the milters that check their mail.

use std::{collections::BTreeMap, net::SocketAddr};

use super::{Postfix, maps::words, settings::is_loss};
use crate::{
    containers::UNPUBLISHED,
    dovecot::{addresses, plan_certificate},
    known::{Handling, Known, find},
    opendkim::OpenDkim,
    plan::{Plan, Verdict::*},
    program,
    settings::Listener,
};

/// The parameters, besides restrictions, that a service in `master.cf` is known to override with `-o`.
const OVERRIDES: &[Known] = &[(
    "*_restrictions smtpd_tls_* smtpd_sasl_* syslog_name smtpd_reject_unlisted_recipient milter_macro_daemon_name smtpd_milters \
     smtpd_sender_login_maps tls_* smtpd_client_* smtpd_helo_required smtpd_discard_ehlo_keywords smtpd_delay_reject smtpd_enforce_tls",
    Handling::Kept,
    "",
)];

/// A line of `master.cf` that takes SMTP on a port.
pub(super) struct Service {
    /// The service's name, such as `submission` or `127.0.0.1:25`.
    name: String,
    /// The parameters that the service overrides with `-o`.
    pub(super) overrides: BTreeMap<String, String>,
    /// Whether the service's `smtpd` runs chrooted in the queue directory.
    pub(super) is_chrooted: bool,
}

impl Service {
    pub(super) fn get<'s>(&'s self, postfix: &'s Postfix, parameter: &str) -> &'s str {
        self.overrides
            .get(parameter)
            .map_or(postfix.get(parameter), String::as_str)
    }

    /// The words of all the service's lists of restrictions.
    pub(super) fn restrictions(&self, postfix: &Postfix) -> Vec<Vec<String>> {
        let stages = [
            "client",
            "helo",
            "sender",
            "relay",
            "recipient",
            "data",
            "end_of_data",
        ];
        stages
            .map(|stage| words(self.get(postfix, &format!("smtpd_{stage}_restrictions"))))
            .into()
    }

    pub(super) fn has_logins(&self, postfix: &Postfix) -> bool {
        self.get(postfix, "smtpd_sasl_auth_enable") == "yes"
    }

    /// Whether a service is for submission by users. A listener of this server takes mail either from other servers or from users.
    /// Postfix can do both on one port.
    fn is_for_users(&self, postfix: &Postfix) -> bool {
        let refuses_strangers = self.restrictions(postfix).iter().any(|list| {
            list.last().is_some_and(|last| last == "reject")
                && !list
                    .iter()
                    .any(|word| word == "permit_auth_destination" || word == "check_recipient_access")
        });
        self.has_logins(postfix) && (refuses_strangers || matches!(self.host_and_port().1, Some(465 | 587)))
    }

    /// Whether a content filter hands mail back on this port.
    fn is_return_port(&self, postfix: &Postfix) -> bool {
        let (host, port) = self.host_and_port();
        matches!(host, Some("127.0.0.1" | "localhost" | "[::1]"))
            && port > Some(1024)
            && self.get(postfix, "content_filter").is_empty()
            && !postfix.get("content_filter").is_empty()
    }

    fn host_and_port(&self) -> (Option<&str>, Option<u16>) {
        let (host, port) = self
            .name
            .rsplit_once(':')
            .map_or((None, self.name.as_str()), |(host, port)| (Some(host), port));
        let port = match port {
            "smtp" => Some(25),
            "submission" => Some(587),
            "smtps" | "submissions" | "ssmtp" => Some(465),
            number => number.parse().ok(),
        };
        (host, port)
    }
}

impl Postfix {
    fn services(&self) -> anyhow::Result<Vec<Service>> {
        let overrides = self.parameters(&["-P", "-x"])?;
        let table = program::text(self.command("postconf", &["-M"]))?;
        let rows = Vec::from_iter(table.lines().map(|line| Vec::from_iter(line.split_whitespace())));

        let mut services = Vec::new();
        for row in &rows {
            let [
                name,
                "inet",
                _,
                _,
                _,
                _,
                _,
                program @ ("smtpd" | "postscreen"),
                ..,
            ] = row[..]
            else {
                continue;
            };
            // postscreen hands its clients to a separate `smtpd pass` service, so look for that service too.
            let behind = rows
                .iter()
                .find(|row| program == "postscreen" && row.starts_with(&["smtpd", "pass"]));

            let mut service = Service {
                name: name.to_owned(),
                overrides: BTreeMap::new(),
                is_chrooted: false,
            };
            for row in std::iter::once(row).chain(behind) {
                let [name, kind, _, _, chroot, ..] = row[..] else {
                    continue;
                };
                let start = format!("{name}/{kind}/");
                service
                    .overrides
                    .extend(overrides.iter().filter_map(|(path, value)| {
                        Some((path.strip_prefix(&start)?.to_owned(), value.clone()))
                    }));
                service.is_chrooted =
                    chroot == "y" || chroot == "-" && self.get("compatibility_level") == "0";
            }
            services.push(service);
        }
        Ok(services)
    }

    /// The services of `master.cf` that become listeners. Each other service gets an item in the plan that says why it does not.
    pub(super) fn open_services(&self, plan: &mut Plan) -> anyhow::Result<Vec<Service>> {
        let mut open = Vec::new();
        for service in self.services()? {
            let name = format!("port:{}", service.name);
            if service.host_and_port().1.is_none() {
                plan.impossible(
                    name,
                    "its number is not known, so its clients cannot connect; add its listener by hand",
                );
            } else if service.is_return_port(self) {
                plan.changed(name, "it stays closed, because no content filter hands mail back");
            } else if self.host.is_container() && self.addresses_of(&service).is_empty() {
                plan.changed(name, UNPUBLISHED);
            } else {
                open.push(service);
            }
        }
        Ok(open)
    }

    /// The addresses at which clients reach a service.
    pub(super) fn addresses_of(&self, service: &Service) -> Vec<SocketAddr> {
        let (host, Some(port)) = service.host_and_port() else {
            return Vec::new();
        };
        if let Some(containers) = &self.containers {
            return containers.published(port);
        }

        let mut addresses = addresses(&host.map_or_else(|| self.interfaces(), str::to_owned), port);
        addresses.retain(|address| self.has_family(address.is_ipv4()));
        addresses
    }

    pub(super) fn plan_listeners(&self, plan: &mut Plan, services: &[Service], dkim: Option<&OpenDkim>) {
        let mut milters = BTreeMap::new();
        for service in services {
            let level = match service.get(self, "smtpd_tls_security_level") {
                "" if service.get(self, "smtpd_enforce_tls") == "yes" => "encrypt",
                level => level,
            };
            let has_tls = matches!(level, "may" | "encrypt")
                || level.is_empty() && service.get(self, "smtpd_use_tls") == "yes";
            let tls = match service.get(self, "smtpd_tls_wrappermode") {
                "yes" => "implicit",
                _ if has_tls => "starttls",
                _ => "none",
            };
            let is_open = service.has_logins(self)
                && level != "encrypt"
                && service.get(self, "smtpd_tls_auth_only") != "yes";
            let needs_login = service.is_for_users(self);

            let of_service = words(service.get(self, "smtpd_milters")).into_iter();
            let scanners = of_service
                .filter_map(|milter| {
                    milters
                        .entry(milter.clone())
                        .or_insert_with(|| self.plan_milter(plan, &milter, dkim))
                        .clone()
                })
                .collect();
            let listener = Listener {
                protocol: if needs_login { "submission" } else { "smtp" },
                addresses: self.addresses_of(service),
                tls,
                plaintext_auth: if is_open { "always" } else { "never" },
                scanners,
            };
            let item = listener.plan(plan, format!("port:{}", service.name));
            if service.get(self, "smtpd_tls_req_ccert") == "yes" {
                plan.amend(
                    item,
                    NotPossible,
                    "clients no longer need a certificate; see client_ca and allow_from of its listener",
                );
            } else if level == "encrypt" && !needs_login {
                plan.amend(item, Changed, "it also takes mail without TLS");
            }
            if service.has_logins(self) && !needs_login {
                let verdict = if services.iter().any(|other| other.is_for_users(self)) {
                    Changed
                } else {
                    NotPossible
                };
                plan.amend(item, verdict, "it takes no logins any more: mail programs need a listener for submission, on port 587 or 465");
            }

            for name in service
                .overrides
                .keys()
                .filter(|name| find(name, OVERRIDES).is_none())
            {
                if name == "cleanup_service_name"
                    || service.get(self, name).is_empty()
                    || name == "receive_override_options"
                {
                    plan.changed(
                        format!("port:{}/{name}", service.name),
                        "all listeners treat a message alike",
                    );
                } else if name == "content_filter" {
                    // One `--waive` accepts the loss of a filter on all ports.
                    let item = if self.get(name).is_empty() {
                        format!("port:{}/{name}", service.name)
                    } else {
                        format!("postfix:{name}")
                    };
                    self.plan_content_filter(plan, item, service.get(self, name));
                } else if is_loss(name) {
                    let item = format!("port:{}/{name}", service.name);
                    self.plan_parameter(plan, item, name, service.get(self, name));
                } else if name == "mynetworks" {
                    plan.impossible(
                        format!("port:{}/{name}", service.name),
                        format!("{} no longer decides who may relay on this port, but mynetworks of main.cf; see [relays.NAME]", service.get(self, name)),
                    );
                } else {
                    plan.changed(
                        format!("port:{}/{name}", service.name),
                        "a listener has no such setting, so this port behaves like the others",
                    );
                }
            }
        }
        self.plan_certificates(plan);
    }

    fn interfaces(&self) -> String {
        match self.get("inet_interfaces") {
            "all" => "*, ::".to_owned(),
            "loopback-only" => "127.0.0.1, ::1".to_owned(),
            hosts => hosts.to_owned(),
        }
    }

    fn has_family(&self, is_ipv4: bool) -> bool {
        let protocols = self.get("inet_protocols");
        protocols.contains("all") || protocols.contains(if is_ipv4 { "ipv4" } else { "ipv6" })
    }

    /// Plans what becomes of a milter. Returns the name of the scanner that it becomes, if any.
    fn plan_milter(&self, plan: &mut Plan, milter: &str, dkim: Option<&OpenDkim>) -> Option<String> {
        let name = format!("milter:{milter}");
        // If the milter's program is not running, only the address is known.
        let running = self.program_at(milter);
        let program = running.as_deref().unwrap_or(milter);
        if dkim.is_some_and(|dkim| program == "opendkim" || running.is_none() && dkim.listens_on(milter)) {
            plan.kept(name, "OpenDKIM: mail is signed and verified without it");
            return None;
        }
        if program.contains("opendmarc") {
            plan.changed(name, "DMARC is checked without it; see the section inbound");
            return None;
        }
        if program.contains("opendkim") {
            plan.impossible(
                name,
                "its keys were not found, so all mail leaves unsigned; give --opendkim FILE",
            );
            return None;
        }

        if self.host.is_container() {
            plan.impossible(name, format!("{program} stops with its container. There is a spam filter; to keep {program}, run it by itself, as [scanners.NAME]"));
            return None;
        }

        let address = match milter.split_once(':') {
            Some(("inet", address)) => address.to_owned(),
            Some(("unix" | "local", path))
                if std::path::Path::new(path).is_absolute() && std::path::Path::new(path).exists() =>
            {
                path.to_owned()
            }
            // A relative socket path starts from the queue directory, because the services of Postfix are often chrooted there.
            Some(("unix" | "local", path)) => {
                format!("{}/{}", self.get("queue_directory"), path.trim_start_matches('/'))
            }
            _ => {
                plan.impossible(name, "mail no longer passes through this milter; add it as [scanners.NAME] with protocol = \"milter\"");
                return None;
            }
        };
        let scanner = format!("milter-{:.8}", blake3::hash(milter.as_bytes()).to_hex().as_str());
        let item = plan.kept(
            name,
            format!(
                "{program} becomes the scanner {scanner}; the user of the server must be able to reach it"
            ),
        );
        plan.set(item, &["scanners", &scanner, "protocol"], "milter");
        plan.set(item, &["scanners", &scanner, "address"], address);
        plan.set(
            item,
            &["scanners", &scanner, "on_failure"],
            if self.get("milter_default_action") == "accept" {
                "accept"
            } else {
                "defer"
            },
        );
        Some(scanner)
    }

    /// Plans Postfix's certificates. Dovecot's certificate is in the plan already, and is the one for clients that name no host: it is
    /// users who would see a certificate error.
    fn plan_certificates(&self, plan: &mut Plan) {
        let chain = words(self.get("smtpd_tls_chain_files"));
        let (certificate, key) = match chain.as_slice() {
            [key, certificate, ..] => (certificate.as_str(), key.as_str()),
            [both] => (both.as_str(), both.as_str()),
            [] => (self.get("smtpd_tls_cert_file"), self.get("smtpd_tls_key_file")),
        };
        if certificate.is_empty() {
            return;
        }

        let name = "certificate:postfix".to_owned();
        match plan.content_of(&["tls", "certificate"]) {
            None => plan_certificate(plan, &self.host, name, &["tls"], certificate, key),
            Some(other) if self.host.read(certificate).is_ok_and(|own| own == other) => {
                plan.kept(name, "the same as Dovecot's");
            }
            Some(_) => {
                plan_certificate(
                    plan,
                    &self.host,
                    name.clone(),
                    &["certificates", "postfix"],
                    certificate,
                    key,
                );
                plan.changed(name, "it is used for clients that ask for one of its names, on all ports; others get Dovecot's");
            }
        }
    }
}
