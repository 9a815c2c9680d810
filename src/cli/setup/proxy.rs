//! The part of `angarium setup` that detects ports in use, and configures the server to run behind a reverse proxy.

use std::{
    io::{self, ErrorKind, IsTerminal as _},
    net::{Ipv4Addr, TcpListener},
};

use anyhow::{Context as _, bail, ensure};

use super::parsed_answer;

/// The programs for which `proxy config` has a file.
pub(super) const PROXIES: [&str; 4] = ["nginx", "caddy", "apache", "traefik"];

/// The `[acme]` settings for a server behind a proxy, which gets its own certificate with the HTTP challenge.
pub(super) const BY_HTTP: &str = "# The proxy forwards the challenges, and has the certificates of the other names.\nchallenge = \"http-01\"\nsubdomains = [\"mail\"]\n";
/// The `[acme]` settings for a server behind a proxy that has a DNS provider. With the DNS challenge, mail works even before the proxy
/// is configured.
pub(super) const BY_DNS: &str =
    "# The proxy has the certificates of the other names.\nchallenge = \"dns-01\"\nsubdomains = []\n";

const MAIL_PORTS: [u16; 4] = [25, 465, 587, 993];
const HTTPS_PORT: u16 = 443;
/// Behind a proxy, the web listener takes the first free port of this range.
const BACKEND_PORTS: std::ops::Range<u16> = 2080..2100;

/// Fails if another program listens on one of the mail ports, because the server could not start. The error names the ports.
pub(super) fn check_mail_ports() -> anyhow::Result<()> {
    let taken = Vec::from_iter(
        MAIL_PORTS
            .into_iter()
            .filter(|port| is_taken(*port))
            .map(|port| port.to_string()),
    );
    ensure!(
        taken.is_empty(),
        "another program has port {}; ss -ltnp names it. Stop it, or take it over with angarium adopt",
        taken.join(", ")
    );
    Ok(())
}

/// Returns the reverse proxy from `--proxy`. Without that option, asks for the proxy if port 443 is in use.
pub(super) fn choose(given: Option<&str>) -> anyhow::Result<Option<String>> {
    if given.is_some() || !is_taken(HTTPS_PORT) {
        return Ok(given.map(str::to_owned));
    }

    let choices = PROXIES.join(", ");
    if !io::stdin().is_terminal() {
        bail!("another program has port {HTTPS_PORT}: stop it, or name it with --proxy ({choices})");
    }
    let question = format!("Port {HTTPS_PORT} is taken. By which web server ({choices})");
    parsed_answer(None, "proxy", &question, None, |text| {
        let name = text.to_lowercase();
        ensure!(PROXIES.contains(&name.as_str()), "{name:?} is none of {choices}");
        Ok(Some(name))
    })
}

/// Rewrites a configuration for use behind a proxy, with the web listener on loopback. `usual` is the template, or a file that was
/// made from the template.
pub(super) fn template(usual: &str, hostname: &str) -> anyhow::Result<String> {
    let port = BACKEND_PORTS
        .into_iter()
        .find(|port| !is_taken(*port))
        .context("there is no free port for the web listener")?;
    let listener = format!("bind = \"127.0.0.1:{port}\"\ntls = \"none\"");
    let web = format!("[web]\nurl = \"https://{hostname}\"\nproxies = [\"127.0.0.1\"]\n");
    let acme = format!("[acme]\n{BY_HTTP}");

    let binds = [
        r#"bind = ["0.0.0.0:443", "[::]:443"]"#,
        r#"bind = ["0.0.0.0:443"]"#,
    ];
    let bind = binds
        .into_iter()
        .find(|bind| usual.contains(bind) && usual.contains("#[web]\n"))
        .context("its web listener was edited: move that behind the proxy by hand, and set web.proxies")?;
    Ok(usual
        .replace(bind, &listener)
        .replace("#[web]\n", &web)
        .replace("[acme]\n", &acme))
}

fn is_taken(port: u16) -> bool {
    TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}
