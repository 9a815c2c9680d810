//! The ports on which the daemon listens, and their certificates.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{Ipv4Addr, SocketAddr},
};

use super::{Exim, expansion::Variables, options::items};
use crate::{
    dovecot::plan_certificate,
    host::Host,
    mta::{Mta as _, OUTSIDER, STRANGER},
    plan::{Plan, Verdict},
    settings::{Listener, SettingValue},
};

/// The prefixes that hosting panels put before a domain to name its mail server.
const HOST_PREFIXES: [&str; 4] = ["", "mail.", "smtp.", "webmail."];
/// An authenticator checks the passwords of clients if it has one of these options.
const PASSWORD_CHECKS: [&str; 4] = [
    "server_condition",
    "server_socket",
    "server_secret",
    "server_password",
];

impl Exim {
    pub(super) fn ports(&self) -> BTreeMap<u16, Vec<SocketAddr>> {
        let mut ports = BTreeMap::<_, Vec<_>>::new();
        for socket in &self.sockets {
            ports.entry(socket.port()).or_default().push(*socket);
        }
        ports
    }

    /// The name of an authenticator with which clients log in.
    pub(super) fn server_authenticator(&self) -> Option<&str> {
        let mut all = self.authenticators.iter();
        let found = all.find(|(_, options)| PASSWORD_CHECKS.iter().any(|check| options.has(check)));
        found.map(|(name, _)| name.as_str())
    }

    pub(super) fn plan_listeners(&self, plan: &mut Plan, domains: &[String]) -> anyhow::Result<()> {
        let ports = self.ports();
        if ports.is_empty() {
            plan.impossible(
                "exim:ports",
                "Exim listens on no port, so none is opened for SMTP; start Exim",
            );
        }

        let implicit = items(self.options.get("tls_on_connect_ports"));
        let has_logins = self.server_authenticator().is_some();
        let is_for_users = |port: u16| has_logins && matches!(port, 465 | 587);
        let has_submission = ports.keys().any(|port| is_for_users(*port));
        let has_certificate = self.options.has("tls_certificate");
        let can_use_tls = has_certificate || plan.content_of(&["tls", "certificate"]).is_some();

        for (port, addresses) in ports {
            let extensions = self.extensions(port, STRANGER)?;
            let is_implicit = implicit
                .iter()
                .any(|it| *it == port.to_string() || port == 465 && it.starts_with('s'));
            let tls = match (is_implicit, can_use_tls && extensions.contains("STARTTLS")) {
                (true, _) => "implicit",
                (false, true) => "starttls",
                (false, false) => "none",
            };
            // A webmail on the same machine often logs in without TLS.
            let plaintext_auth = if extensions.contains("AUTH") {
                "always"
            } else if self.extensions(port, Ipv4Addr::LOCALHOST)?.contains("AUTH") {
                "loopback"
            } else {
                "never"
            };
            let listener = Listener {
                protocol: if is_for_users(port) { "submission" } else { "smtp" },
                addresses,
                tls,
                plaintext_auth,
                scanners: Vec::new(),
            };

            let item = listener.plan(plan, format!("port:{port}"));
            if has_logins && !is_for_users(port) {
                let verdict = if has_submission {
                    Verdict::Changed
                } else {
                    Verdict::NotPossible
                };
                plan.amend(item, verdict, "it takes no logins any more: mail programs need a listener for submission, on port 587 or 465");
            }
        }

        if has_certificate {
            self.plan_certificates(plan, domains)?;
        } else if can_use_tls {
            plan.changed(
                "certificate:exim",
                "Exim has no certificate file, so its ports with TLS get Dovecot's",
            );
        }
        Ok(())
    }

    /// Exim may choose a certificate by the name that the client asks for.
    fn plan_certificates(&self, plan: &mut Plan, domains: &[String]) -> anyhow::Result<()> {
        let mut hosts = vec![String::new(), self.hostname().to_owned()];
        hosts.extend(
            domains
                .iter()
                .flat_map(|domain| HOST_PREFIXES.map(|prefix| format!("{prefix}{domain}"))),
        );
        let options = Vec::from_iter(hosts.iter().flat_map(|host| {
            let variables = Variables::default()
                .with("tls_in_sni", host)
                .with("tls_sni", host);
            ["tls_certificate", "tls_privatekey"].map(|name| variables.write_into(self.options.get(name)))
        }));
        let files = self.expand(&options, OUTSIDER)?;

        let mut seen = BTreeSet::new();
        for (host, files) in hosts.iter().zip(files.as_chunks::<2>().0) {
            let name = if host.is_empty() { "exim" } else { host };
            match files {
                [Ok(certificates), Ok(keys)] => {
                    let [certificate, key] =
                        [certificates, keys].map(|list| items(list).into_iter().next().unwrap_or_default());
                    if !certificate.is_empty() && seen.insert(certificate.clone()) {
                        plan_host_certificate(plan, name, &certificate, &key);
                    }
                }
                [Err(reason), _] | [_, Err(reason)] => {
                    let detail = format!(
                        "a certificate of Exim is missing, because its file is not known ({reason}); see [certificates.NAME]"
                    );
                    plan.impossible(format!("certificate:{name}"), detail);
                }
            }
        }
        Ok(())
    }
}

/// Plans Exim's certificate for a host name. Dovecot's certificates are in the plan already. Dovecot's main certificate is for clients
/// that name no host, because users see its errors.
fn plan_host_certificate(plan: &mut Plan, name: &str, certificate: &str, key: &str) {
    let host = Host::default();
    let item_name = format!("certificate:{name}");
    let content = host.read(certificate).ok();
    let is_planned = plan.settings.iter().any(|(_, setting)| {
        let is_certificate = setting.path.last().is_some_and(|last| last == "certificate");
        is_certificate
            && matches!(&setting.value, SettingValue::File(host, file) if host.read(file).ok() == content)
    });

    if is_planned {
        plan.kept(item_name, "the same as Dovecot's");
    } else if plan.content_of(&["tls", "certificate"]).is_none() {
        plan_certificate(plan, &host, item_name, &["tls"], certificate, key);
    } else {
        let table = name.replace('.', "-");
        plan_certificate(
            plan,
            &host,
            item_name.clone(),
            &["certificates", &table],
            certificate,
            key,
        );
        if name == "exim" {
            plan.changed(
                item_name,
                "it is used for clients that ask for one of its names, on all ports; others get Dovecot's",
            );
        }
    }
}
