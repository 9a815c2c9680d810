//! Checks that each route has the settings that its kind needs, and no others.

use super::Checks;
use crate::{
    draft::path,
    section::Section as _,
    sections::outbound::{RouteConfig, RouteKind, TlsRequired},
    values::{endpoint::Host, network::Network},
};

impl Checks<'_> {
    pub(super) fn routes(&mut self) {
        use RouteKind::{Discard, Lmtp, Maildir, Mx, Reject, SmartHost};
        const TO_SERVER: &[RouteKind] = &[SmartHost, Lmtp];
        let config = &self.draft.config;
        if config.outbound.fallback.is_some()
            && config
                .fallback_route()
                .is_none_or(|route| route.kind != SmartHost)
        {
            self.error(
                &["outbound.fallback"],
                "must name a route to a smart host, such as \"backup\" for [routes.backup]",
            );
        }

        for (name, route) in &self.draft.config.routes {
            let key = |key: &str| path(&["routes", name.as_ref(), key]);
            let [kind, host, place] = ["kind", "host", "path"].map(key);
            let mut is_misplaced = false;
            for (setting, kinds) in [
                ("host", TO_SERVER),
                ("port", TO_SERVER),
                ("path", &[Lmtp, Maildir]),
                ("tls", &[Mx, SmartHost, Lmtp]),
                ("implicit_tls", TO_SERVER),
                ("ca_file", &[Mx, SmartHost, Lmtp]),
                ("mechanism", TO_SERVER),
                ("user", TO_SERVER),
                ("password", TO_SERVER),
                ("token_url", TO_SERVER),
                ("client_id", TO_SERVER),
                ("client_secret", TO_SERVER),
                ("refresh_token", TO_SERVER),
                ("scope", TO_SERVER),
                ("both_signatures", &[SmartHost]),
                ("rewrite_from", &[SmartHost]),
                ("spf", &[SmartHost]),
                ("text", &[Reject]),
                ("sources", &[Mx, SmartHost, Lmtp]),
            ] {
                let is_set = route.get(setting) != RouteConfig::default().get(setting);
                let setting = key(setting);
                if is_set && !kinds.contains(&route.kind) {
                    let kinds: Vec<_> = kinds.iter().map(|kind| format!("{:?}", kind.word())).collect();
                    let message = format!("is only for kind = {}", kinds.join(" or "));
                    self.error(&[&setting, &kind], message);
                    is_misplaced = true;
                }
            }
            if route
                .spf
                .as_ref()
                .is_some_and(|terms| !terms.split(' ').all(is_spf_sender))
            {
                self.error(
                    &[&key("spf")],
                    "must name only senders, such as \"include:spf.example.net\" or \"ip4:192.0.2.1\"",
                );
            }
            match route.kind {
                _ if is_misplaced => {}
                SmartHost if route.host.is_none() => {
                    let message = "required: the name or IP address of the smart host";
                    self.error(&[&host, &kind], message);
                }
                Lmtp if route.host.is_some() == route.path.is_some() => {
                    let message =
                        "required: the name or IP address of the LMTP server, or else path, its Unix socket";
                    self.error(&[&host, &place, &kind], message);
                }
                Lmtp if route.host.is_some() && route.port == RouteConfig::default().port => {
                    self.error(&[&key("port"), &host], "required: the port of the LMTP server");
                }
                Maildir if !route.path.as_ref().is_some_and(|path| path.is_absolute()) => {
                    let message =
                        "required: the absolute path of the Maildir, such as \"/srv/mail/{domain}/{user}\"";
                    self.error(&[&place, &kind], message);
                }
                Discard if name.domain().is_none() => {
                    self.error(&[&kind], "only mail to a domain can be discarded");
                }
                SmartHost | Lmtp => self.login(route, key),
                Mx | Maildir | Reject | Discard => {}
            }
        }
    }

    /// Checks the settings for logging in to a smart host.
    fn login(&mut self, route: &RouteConfig, key: impl Fn(&str) -> String) {
        let [user, password, token_url] = ["user", "password", "token_url"].map(&key);
        let (has_password, has_token) = (route.password.is_some(), route.token_url.is_some());
        if route.mechanism.is_some() && !has_password {
            self.error(
                &[&key("mechanism"), &password],
                "is only for a login with a password",
            );
        }
        match &route.user {
            None if has_password || has_token => {
                self.error(&[&user, &password, &token_url], "required: the user name");
            }
            None => {}
            Some(_) if has_password && has_token => {
                self.error(
                    &[&password, &token_url],
                    "there is token_url, too: only one of them can be used",
                );
            }
            Some(_) if !has_password && !has_token => {
                self.error(&[&password, &user], "required: where the password is");
            }
            Some(_) if has_token && route.client_id.is_none() => {
                self.error(
                    &[&key("client_id"), &token_url],
                    "required: the id of the application",
                );
            }
            Some(_) if has_token && route.client_secret.is_none() && route.refresh_token.is_none() => {
                let message = "required: the refresh token, or else client_secret";
                self.error(&[&key("refresh_token"), &token_url], message);
            }
            Some(_) if route.tls == Some(TlsRequired::None) => {
                let is_local = route.host.as_ref().is_none_or(Host::is_loopback);
                if !is_local {
                    self.error(&[&key("tls"), &user], "the password would be sent without TLS");
                }
            }
            Some(_) => {}
        }
    }
}

/// Whether `term` is an SPF mechanism that names senders: `include`, `a`, `mx`, `ip4` or `ip6` with its argument (RFC 7208 §5).
fn is_spf_sender(term: &str) -> bool {
    match term.split_once(':') {
        Some(("include" | "a" | "mx", name)) => {
            name.contains('.')
                && name
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
        }
        Some((kind @ ("ip4" | "ip6"), network)) => network
            .parse::<Network>()
            .is_ok_and(|network| network.is_ipv4() == (kind == "ip4")),
        _ => false,
    }
}
