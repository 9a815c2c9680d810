//! Checks settings against each other.

mod alerts;
mod directories;
mod dns_providers;
mod naming;
mod relays;
mod routes;

use std::{net::SocketAddr, time::Duration};

use crate::{
    draft::{ConfigError, Draft},
    profile::Profile,
    sections::{
        listener::{Listener, PlaintextAuth, Protocol, TlsMode},
        scanners::ScannerProtocol,
        web::AcmeChallenge,
    },
    source::SettingOrigin,
    values::{
        byte_size::ByteSize,
        duration::{DAY, SECOND, parse_duration},
    },
};

/// The port of SMTP between servers (RFC 5321 §4.5.4.2).
const SMTP_PORT: u16 = 25;
/// Argon2 needs 8 KiB for each lane (RFC 9106 §3.1).
const ARGON2_LANE: u64 = 8 * 1024;
/// Upper limit for the memory of one Argon2 hash times its iterations: about a second of one core.
const ARGON2_WORK: u64 = 1 << 30;
/// Upper limit for the sum of the timeouts of a listener's scanners. A message can take twice as long, and its client waits for ten
/// minutes (RFC 5321 §4.5.3.2.6).
const SCAN_TIME: Duration = Duration::from_secs(240);
/// The most scanners that one listener may have, because the result of each is stored with the message.
const MAX_SCANNERS: usize = 6;

/// Adds an error for each conflict between settings, unless one of the settings has an error already.
pub(crate) fn check(draft: &mut Draft) {
    let mut checks = Checks {
        draft,
        errors: Vec::new(),
    };
    if !draft.is_incomplete {
        checks.required();
    }
    checks.listeners();
    checks.addresses();
    checks.certificates();
    checks.web();
    checks.acme();
    checks.dns_providers();
    checks.scanners();
    checks.routes();
    checks.relays();
    checks.directories();
    checks.tag_separators();
    checks.naming();
    checks.limits();
    checks.bucket();
    checks.receivers();
    let errors = checks.errors;
    for error in errors {
        draft.error(error.origin, &error.key, error.message);
    }
}

struct Checks<'d> {
    draft: &'d Draft,
    errors: Vec<ConfigError>,
}

impl Checks<'_> {
    /// Adds an error about the first of `keys`. Its position in the source is that of the key that was set last.
    fn error(&mut self, keys: &[&str], message: impl Into<String>) {
        let Draft { origins, wrong, .. } = self.draft;
        if keys.iter().any(|key| wrong.contains(*key)) {
            return;
        }
        let key = keys.first().copied().unwrap_or_default();
        let table = key.rsplit_once('.').map_or("", |(table, _)| table);
        let origin = keys.iter().filter_map(|key| origins.get(*key)).max();
        self.errors.push(ConfigError {
            origin: origin
                .or(origins.get(table))
                .cloned()
                .unwrap_or(SettingOrigin::Default),
            key: key.to_owned(),
            message: message.into(),
        });
    }

    /// Checks that the settings without which a server cannot run are set.
    fn required(&mut self) {
        let (config, origins) = (&self.draft.config, &self.draft.origins);
        let profile = config.server.profile;
        let is_opened = |listener: &Listener| listener.is_opened(config.tls.enabled, config.auth.enabled);
        if !config.listeners.values().any(is_opened) {
            let message = "required: at least one listener, such as [listeners.mx] with protocol and bind";
            self.error(&["listeners"], message);
        }
        if profile == Profile::Testing && !origins.contains_key("server.data") {
            self.error(
                &["server.data"],
                "required in the testing profile: a temporary directory, such as --data DIR",
            );
        }
        if profile.is_public() && config.server.hostname.as_str() == "localhost" {
            let message = "required: the name of this host in DNS, such as \"mx.example.org\"";
            self.error(&["server.hostname"], message);
        }
        for (name, _) in config.dns_lists.iter().filter(|(_, list)| list.zone.is_none()) {
            self.error(
                &[&format!("dns_lists.{name}.zone")],
                "required: the domain of the list",
            );
        }
        for (name, list) in &config.dns_lists {
            let points = format!("dns_lists.{name}.points");
            if list.links && list.points == 0 {
                self.error(&[&points], "required for a list of links, such as 4");
            }
            if list.points > 0 && !config.inbound.signals {
                self.error(&[&points, "inbound.signals"], "points need the built-in signals");
            }
        }
        if config.oidc.issuer.is_some() && config.oidc.client_id.is_none() {
            let message = "required: the id of this server at the provider";
            self.error(&["oidc.client_id", "oidc.issuer"], message);
        }
        if config.oauth.issuer.is_some() && config.oauth.audience.is_none() {
            let message = "required: the name of this server in the claim \"aud\" of tokens";
            self.error(&["oauth.audience", "oauth.issuer"], message);
        }
        let offers_tls = |listener: &Listener| is_opened(listener) && listener.tls != TlsMode::None;
        let has_certificate = config.tls.certificate.is_some() || config.tls.key.is_some();
        if let Some((name, _)) = config.listeners.iter().find(|(_, listener)| offers_tls(listener))
            && !has_certificate
            && !config.acme.enabled
            && config.tls.enabled
            && !profile.makes_certificate()
        {
            let message = format!(
                "required because listeners.{name} offers TLS; set tls.key, too, or else acme.enabled"
            );
            self.error(&["tls.certificate", "tls.key", "tls.enabled"], message);
        }
    }

    fn bucket(&mut self) {
        let bucket = &self.draft.config.bucket;
        for (key, is_set) in [
            ("bucket.access_key", bucket.access_key.is_some()),
            ("bucket.secret_key", bucket.secret_key.is_some()),
        ] {
            if bucket.aws_role && is_set {
                self.error(
                    &[key, "bucket.aws_role"],
                    "cannot be combined with bucket.aws_role",
                );
            } else if bucket.url.is_some() && !bucket.aws_role && !is_set {
                self.error(&[key, "bucket.url"], "required with bucket.url");
            }
        }
    }

    fn listeners(&mut self) {
        let config = &self.draft.config;
        let enabled = config.listeners.iter().filter(|(_, listener)| listener.enabled);
        for (name, listener) in enabled {
            let key = |key: &str| format!("listeners.{name}.{key}");
            let [protocol, bind, tls, plaintext] = ["protocol", "bind", "tls", "plaintext_auth"].map(key);
            if !self.draft.origins.contains_key(&protocol) {
                self.error(
                    &[&protocol],
                    "required: \"smtp\", \"submission\", \"lmtp\", \"pop3\", \"imap\", \"managesieve\", \"web\" or \"acme\"",
                );
            }
            if listener.bind.is_empty() {
                self.error(
                    &[&bind],
                    "required: an IP address and port such as \"127.0.0.1:2525\"",
                );
            }
            let has_tls = config.tls.enabled && listener.tls != TlsMode::None;
            if listener.is_opened(config.tls.enabled, config.auth.enabled)
                && listener.protocol.wants_login()
                && !has_tls
                && listener.plaintext_auth == PlaintextAuth::Never
            {
                self.error(
                    &[&tls, &plaintext, &protocol, "tls.enabled"],
                    "nobody can log in: there is no TLS, and passwords are not accepted without it; \
                     set tls = \"starttls\" or plaintext_auth = \"loopback\"",
                );
            }
            // LMTP must not be used on port 25 (RFC 2033 §5).
            if listener.protocol == Protocol::Lmtp
                && listener.bind.iter().any(|bind| bind.port() == SMTP_PORT)
            {
                self.error(&[&bind, &protocol], "LMTP must not use port 25");
            }
            if matches!(
                listener.protocol,
                Protocol::Pop3 | Protocol::Imap | Protocol::ManageSieve
            ) && !listener.xclient_from.is_empty()
            {
                self.error(
                    &[&key("xclient_from"), &protocol],
                    "POP3, IMAP and ManageSieve have no XCLIENT command",
                );
            }
            for (setting, is_set) in [
                ("min_tls", listener.min_tls.is_some()),
                ("client_ca", listener.client_ca.is_some()),
            ] {
                if is_set && listener.tls == TlsMode::None {
                    self.error(&[&key(setting), &tls], "the listener has no TLS: tls = \"none\"");
                }
            }
        }
    }

    fn scanners(&mut self) {
        let config = &self.draft.config;
        for (name, scanner) in &config.scanners {
            let [protocol, address, action] =
                ["protocol", "address", "action"].map(|key| format!("scanners.{name}.{key}"));
            if !self.draft.origins.contains_key(&protocol) {
                self.error(
                    &[&protocol],
                    "required: \"rspamd\", \"spamd\", \"clamd\" or \"milter\"",
                );
            }
            if scanner.address.is_none() {
                self.error(&[&address], "required: a host and port, or the path of a socket");
            }
            if scanner.protocol == ScannerProtocol::Milter && scanner.action.is_some() {
                self.error(&[&action, &protocol], "a milter decides itself");
            }
        }
        for (name, listener) in config.listeners.iter().filter(|(_, it)| !it.scanners.is_empty()) {
            let key = format!("listeners.{name}.scanners");
            let mut time = Duration::ZERO;
            for name in &listener.scanners {
                match config.scanners.get(name) {
                    Some(scanner) => time += scanner.timeout,
                    None => self.error(&[&key], format!("there is no [scanners.{name}]")),
                }
            }
            if !matches!(
                listener.protocol,
                Protocol::Smtp | Protocol::Submission | Protocol::Lmtp
            ) {
                self.error(&[&key], "only SMTP, submission and LMTP listeners have scanners");
            } else if listener.scanners.len() > MAX_SCANNERS {
                self.error(&[&key], format!("at most {MAX_SCANNERS} scanners"));
            } else if time > SCAN_TIME {
                self.error(&[&key], "the timeouts of these scanners add up to more than 4m");
            }
        }
    }

    fn web(&mut self) {
        let config = &self.draft.config;
        let listeners = config.listeners.iter();
        for (name, listener) in listeners.filter(|(_, it)| it.enabled && it.protocol.is_http()) {
            let [protocol, tls, xclient] =
                ["protocol", "tls", "xclient_from"].map(|key| format!("listeners.{name}.{key}"));
            if listener.tls == TlsMode::Starttls {
                self.error(
                    &[&tls, &protocol],
                    "HTTP has no STARTTLS: use \"implicit\" or \"none\"",
                );
            }
            if !listener.xclient_from.is_empty() {
                self.error(&[&xclient, &protocol], "HTTP has no XCLIENT: use web.proxies");
            }
        }
        if config.web.url.as_ref().is_some_and(|url| url.path != "/") {
            self.error(&["web.url"], "the address must not have a path");
        }
    }

    /// Checks the ACME settings, including that something can answer the challenges.
    fn acme(&mut self) {
        let config = &self.draft.config;
        let acme = &config.acme;
        let mut http = config
            .listeners
            .values()
            .filter(|it| it.enabled && it.protocol.is_http());
        let has_login =
            acme.dns_user.is_some() && acme.dns_password.is_some() && acme.dns_subdomain.is_some();
        let needed = match acme.challenge {
            _ if !acme.enabled || self.draft.is_incomplete => return,
            _ if !config.tls.enabled => "tls.enabled",
            AcmeChallenge::TlsAlpn if !http.any(|listener| listener.tls == TlsMode::Implicit) => {
                "a listener with protocol = \"web\" and TLS, to which port 443 leads"
            }
            AcmeChallenge::Http if http.next().is_none() => {
                "a listener with protocol = \"acme\", to which port 80 leads"
            }
            AcmeChallenge::Dns
                if acme.dns_command.is_none()
                    && acme.dns_url.is_none()
                    && !config.dns_providers.is_empty() =>
            {
                return;
            }
            AcmeChallenge::Dns if acme.dns_command.is_some() == acme.dns_url.is_some() => {
                "either acme.dns_command or acme.dns_url, or else a section dns_providers"
            }
            AcmeChallenge::Dns if acme.dns_url.is_some() && !has_login => {
                "acme.dns_user, acme.dns_password and acme.dns_subdomain"
            }
            _ => return,
        };
        self.error(
            &["acme.challenge", "acme.enabled"],
            format!("{} needs {needed}", acme.challenge),
        );
    }

    /// Checks that no two sockets have the same address and port.
    fn addresses(&mut self) {
        let config = &self.draft.config;
        let listeners = config.listeners.iter().filter(|(_, listener)| listener.enabled);
        let listeners = listeners.map(|(name, listener)| (format!("listeners.{name}.bind"), &listener.bind));
        let all = listeners.chain([("http.bind".to_owned(), &config.http.bind)]);
        let mut taken: Vec<(String, SocketAddr)> = Vec::new();
        for (key, bind) in all {
            for address in bind {
                if let Some((other, overlapping)) = taken.iter().find(|(_, taken)| overlap(*taken, *address))
                {
                    let message = format!("{address} overlaps with {overlapping} of {other}");
                    self.error(&[&key, other], message);
                }
                taken.push((key.clone(), *address));
            }
        }
    }

    /// Checks that each certificate has both a certificate file and a key file.
    fn certificates(&mut self) {
        let config = &self.draft.config;
        let tls = ("tls".to_owned(), &config.tls.certificate, &config.tls.key);
        let others = config.certificates.iter();
        let others = others.map(|(name, it)| (format!("certificates.{name}"), &it.certificate, &it.key));
        for (table, certificate, key) in others.chain([tls]) {
            let [its_certificate, its_key] = [format!("{table}.certificate"), format!("{table}.key")];
            match (certificate, key) {
                (Some(_), None) => {
                    self.error(&[&its_key, &its_certificate], "required: the file with the key")
                }
                (None, Some(_)) => {
                    self.error(
                        &[&its_certificate, &its_key],
                        "required: the file with the certificate",
                    );
                }
                (None, None) if table != "tls" => {
                    self.error(&[&its_certificate], "required: the file with the certificate");
                }
                _ => {}
            }
        }
    }

    /// Checks pairs of settings of which one must not be greater than the other.
    fn limits(&mut self) {
        for (small, large) in [
            ("smtp.data_block_timeout", "smtp.data_timeout"),
            ("smtp.command_timeout", "smtp.session_timeout"),
            ("smtp.data_timeout", "smtp.session_timeout"),
            ("pop3.idle_timeout", "pop3.session_timeout"),
            ("pop3.login_timeout", "pop3.session_timeout"),
            ("outbound.warn_after", "outbound.expire"),
            ("limits.ban_first", "limits.ban_longest"),
            ("store.reserve_file", "store.reserve"),
            ("store.max_group", "store.max_waiting"),
            ("store.max_group_size", "store.max_waiting_size"),
        ] {
            let [value, limit] = [small, large].map(|key| self.draft.config.get(key).unwrap_or_default());
            if number(&value) > number(&limit) {
                self.error(&[small, large], format!("{value} is more than {large} = {limit}"));
            }
        }
        let cluster = &self.draft.config.cluster;
        if cluster.election_timeout < 2 * cluster.heartbeat {
            let message = "at least twice cluster.heartbeat";
            self.error(&["cluster.election_timeout", "cluster.heartbeat"], message);
        }
        let retry = &self.draft.config.queue.retry;
        let is_valid = |wait: &Duration| (SECOND..=DAY).contains(wait);
        if retry.is_empty() || !retry.iter().all(is_valid) {
            self.error(&["queue.retry"], "at least one wait, and each from 1s to 1d");
        }
        if !self.draft.config.webhooks.retry.iter().all(is_valid) {
            self.error(&["webhooks.retry"], "each wait is from 1s to 1d");
        }
        let auth = &self.draft.config.auth;
        let (memory, lanes) = (auth.argon2_memory.as_bytes(), auth.argon2_parallelism);
        if memory < ARGON2_LANE * u64::from(lanes) {
            let message = format!(
                "{lanes} lanes (auth.argon2_parallelism) need at least {}KiB",
                8 * lanes
            );
            self.error(&["auth.argon2_memory", "auth.argon2_parallelism"], message);
        }
        if memory.saturating_mul(auth.argon2_iterations.into()) > ARGON2_WORK {
            let message = "times auth.argon2_iterations is more than 1GiB";
            self.error(&["auth.argon2_memory", "auth.argon2_iterations"], message);
        }
    }
}

/// Parses a setting's value for comparison: a number, a size in bytes or a duration in milliseconds.
fn number(value: &str) -> u128 {
    let value = value.trim_matches('"');
    let size = || value.parse().map(ByteSize::as_bytes).ok();
    match parse_duration(value) {
        Some(duration) => duration.as_millis(),
        None => size().or_else(|| value.parse().ok()).unwrap_or_default().into(),
    }
}

/// Whether two sockets conflict, so that only one of them can be bound. An IPv6 socket accepts no IPv4 connections.
fn overlap(a: SocketAddr, b: SocketAddr) -> bool {
    let is_same_family = a.is_ipv4() == b.is_ipv4();
    let has_any = a.ip().is_unspecified() || b.ip().is_unspecified();
    a.port() != 0 && a.port() == b.port() && (a.ip() == b.ip() || (is_same_family && has_any))
}
