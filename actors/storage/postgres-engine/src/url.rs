//! Reads the URL of a database. `sslmode` and `sslrootcert` mean what they do for libpq, but the default is stricter.

use std::{net::IpAddr, path::PathBuf, time::Duration};

use percent_encoding::percent_decode_str;
use tokio_postgres::{
    Config,
    config::{Host, SslMode, TargetSessionAttrs},
};

use crate::{DatabaseError, error::with_causes, tls::Verification};

/// For each host, so that one that is down leaves time for the next.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Firewalls drop connections that are silent for some minutes.
const KEEPALIVE: Duration = Duration::from_secs(60);

pub(crate) struct DatabaseUrl {
    pub(crate) config: Config,
    pub(crate) verification: Verification,
    /// Instead of the authorities that browsers trust.
    pub(crate) authorities: Option<PathBuf>,
}

impl DatabaseUrl {
    pub(crate) fn parse(url: &str) -> Result<Self, DatabaseError> {
        let url = url.trim();
        if !url.starts_with("postgres://") && !url.starts_with("postgresql://") {
            return Err(DatabaseError::unusable(
                "expected a URL such as postgresql://USER:PASSWORD@HOST/DATABASE",
            ));
        }

        // A password may have a question mark.
        let host_start = url.find('@').unwrap_or(0);
        let query_start = url
            .match_indices('?')
            .map(|(at, _)| at)
            .find(|at| *at > host_start);
        let (base, query) = url.split_at(query_start.unwrap_or(url.len()));

        let mut mode = None;
        let mut authorities = None;
        let mut others = Vec::new();
        for parameter in query.trim_start_matches('?').split_terminator('&') {
            match parameter.split_once('=') {
                Some(("sslmode", value)) => mode = Some(value),
                Some(("sslrootcert", "system")) => mode = mode.or(Some("verify-full")),
                Some(("sslrootcert", path)) => {
                    authorities = Some(PathBuf::from(&*percent_decode_str(path).decode_utf8_lossy()));
                }
                _ => others.push(parameter),
            }
        }
        let config = format!("{base}?{}", others.join("&")).parse::<Config>();
        let mut config = config.map_err(|why| DatabaseError::Unusable(with_causes(&why)))?;

        let (ssl_mode, verification) = match mode {
            None if authorities.is_none() && is_local(&config) => (SslMode::Prefer, Verification::None),
            None | Some("verify-full") => (SslMode::Require, Verification::Name),
            Some("verify-ca" | "require") if authorities.is_some() => {
                (SslMode::Require, Verification::Authority)
            }
            Some("verify-ca") => {
                return Err(DatabaseError::unusable(
                    "sslmode=verify-ca needs sslrootcert=FILE",
                ));
            }
            Some("require") => (SslMode::Require, Verification::None),
            Some("prefer" | "allow") => (SslMode::Prefer, Verification::None),
            Some("disable") => (SslMode::Disable, Verification::None),
            Some(_) => {
                return Err(DatabaseError::unusable(
                    "sslmode: expected verify-full, verify-ca, require, prefer or disable",
                ));
            }
        };
        config.ssl_mode(ssl_mode);
        complete(&mut config);
        Ok(Self {
            config,
            verification,
            authorities,
        })
    }
}

fn is_local(config: &Config) -> bool {
    let is_local_host = |host: &Host| match host {
        Host::Unix(_) => true,
        Host::Tcp(name) => name == "localhost" || name.parse().is_ok_and(|it: IpAddr| it.is_loopback()),
    };
    config.get_hosts().iter().all(is_local_host) && config.get_hostaddrs().iter().all(IpAddr::is_loopback)
}

fn complete(config: &mut Config) {
    // A standby may lack what was just acknowledged.
    config.target_session_attrs(TargetSessionAttrs::ReadWrite);
    config.keepalives_idle(config.get_keepalives_idle().min(KEEPALIVE));

    if config.get_hosts().is_empty() && config.get_hostaddrs().is_empty() {
        config.host_path("/run/postgresql");
    }
    if config.get_connect_timeout().is_none() {
        config.connect_timeout(CONNECT_TIMEOUT);
    }
    if config.get_application_name().is_none() {
        config.application_name("angarium");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_machine_is_verified_unless_the_url_says_otherwise() {
        for (rest, mode, verification) in [
            ("db.example/mail", SslMode::Require, Verification::Name),
            ("localhost,db.example/mail", SslMode::Require, Verification::Name),
            (
                "localhost/mail?hostaddr=192.0.2.1",
                SslMode::Require,
                Verification::Name,
            ),
            ("[::1]:5433/mail", SslMode::Prefer, Verification::None),
            ("/mail", SslMode::Prefer, Verification::None),
            (
                "db.example/mail?sslmode=require&channel_binding=require",
                SslMode::Require,
                Verification::None,
            ),
            (
                "db.example/mail?sslmode=require&sslrootcert=%2Fca.pem",
                SslMode::Require,
                Verification::Authority,
            ),
            (
                "mail:a?b@db.example/mail?sslmode=disable\r\n",
                SslMode::Disable,
                Verification::None,
            ),
        ] {
            let url = DatabaseUrl::parse(&format!("postgresql://{rest}")).unwrap();
            assert_eq!(
                (url.config.get_ssl_mode(), url.verification),
                (mode, verification),
                "{rest}"
            );
            assert_eq!(url.config.get_dbname(), Some("mail"));
        }
    }

    #[test]
    fn an_error_names_the_cause_and_not_the_password() {
        for (url, cause) in [
            ("mysql://a:hidden@db/mail", "expected a URL"),
            ("postgres://a:hidden@db/mail?sslmode=yes", "sslmode"),
            ("postgres://a:hidden@db/mail?sslcert=a.pem", "sslcert"),
            ("postgres://a:hidden@db:x/mail", "port"),
        ] {
            let why = DatabaseUrl::parse(url).err().unwrap().to_string();
            assert!(why.contains(cause) && !why.contains("hidden"), "{why}");
        }
    }
}
