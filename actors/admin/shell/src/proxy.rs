//! `proxy config`: prints the configuration of a reverse proxy, such as nginx, that runs in front of the web listener.

use std::net::{Ipv4Addr, SocketAddr};

use config::{Config, Protocol, TlsMode};
use message::DomainName;
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Call, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{engine::StoreError, read::directory, store::Store};

/// The subdomains of each mail domain at which mail clients and other servers expect the web listener.
const LABELS: [&str; 3] = ["mta-sts", "autoconfig", "autodiscover"];

/// Print the configuration of a reverse proxy for this server and all its domains
#[derive(Deserialize, JsonSchema)]
pub(crate) struct ProxyConfig {
    /// The program
    proxy: ProxyKind,
}

#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum ProxyKind {
    Nginx,
    Caddy,
    Apache,
    Traefik,
}

/// A file for a reverse proxy. Its first lines say where it belongs.
#[derive(Serialize, JsonSchema)]
#[schemars(extend("x-document" = "text"))]
pub(crate) struct ProxyFile {
    text: String,
}

impl Operation for ProxyConfig {
    const SPEC: Spec = Spec::read("proxy config");
    type Answer = ProxyFile;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<ProxyFile, Problem> {
        let config = context.config();
        let (Some(url), Some(backend)) = (&config.web.url, backend(&config)) else {
            return Err(Problem::failed(
                "a proxy needs web.url, web.proxies and a web listener with tls = \"none\"",
            ));
        };

        if !config.web.client_header.eq_ignore_ascii_case("X-Forwarded-For") {
            return Err(Problem::failed(
                "the file sets only X-Forwarded-For, so clients could choose their address: remove web.client_header",
            ));
        }

        // The proxy holds the certificates for `web_names`. This server orders the certificates for `mail_names`, so the proxy must
        // forward port 80 for those names.
        let mut web_names = vec![url.host.clone()];
        let mut mail_names = Vec::from_iter(
            config
                .hostnames()
                .into_iter()
                .chain(&config.acme.names)
                .map(ToString::to_string),
        );
        for domain in context.read(all_domains).await? {
            web_names.extend(LABELS.map(|label| format!("{label}.{domain}")));
            mail_names.extend(
                config
                    .acme
                    .subdomains
                    .iter()
                    .map(|label| format!("{label}.{domain}")),
            );
        }
        let mut all_names = [web_names.as_slice(), &mail_names].concat();
        all_names.sort();
        all_names.dedup();

        let (template, separator, plain_separator) = match self.proxy {
            ProxyKind::Nginx => (include_str!("proxy/nginx.conf"), " ", " "),
            ProxyKind::Apache => (include_str!("proxy/apache.conf"), " ", " "),
            ProxyKind::Caddy => (include_str!("proxy/Caddyfile"), ", ", ", http://"),
            ProxyKind::Traefik => (include_str!("proxy/traefik.yaml"), "`) || Host(`", "`) || Host(`"),
        };
        let text = template
            .replace("@HOST@", &url.host)
            .replace("@BACKEND@", &backend.to_string())
            .replace("@CERTIFIED@", &web_names.join(","))
            .replace("@WEB_NAMES@", &web_names.join(separator))
            .replace("@ALL_NAMES@", &all_names.join(plain_separator));
        Ok(ProxyFile { text })
    }
}

fn backend(config: &Config) -> Option<SocketAddr> {
    let listener = config
        .listeners
        .values()
        .find(|listener| listener.protocol == Protocol::Web && listener.tls == TlsMode::None)?;
    let mut address = *listener.bind.first().filter(|_| !config.web.proxies.is_empty())?;
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    Some(address)
}

fn all_domains(store: &Store) -> Result<Vec<DomainName>, StoreError> {
    let view = store.snapshot();
    let mut names = Vec::new();
    for (tenant, _) in directory::tenants(&view)? {
        directory::domains(&view, tenant, |domain| names.push(domain.name))?;
    }
    Ok(names)
}
