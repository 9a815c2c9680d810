//! Reads the URL of a database. Its parameters mean what they do for libpq; those of TLS are read in `tls`.

mod parameters;
mod secret_files;

use std::{fmt, net::IpAddr, path::PathBuf, time::Duration};

use rand::seq::SliceRandom as _;
use socket2::TcpKeepalive;
use tokio_postgres::{Config, config::ChannelBinding};

pub(crate) use self::{parameters::Parameters, secret_files::read_private};
use crate::{DatabaseError, tls::TlsOptions};

const DEFAULT_SOCKET_DIRECTORY: &str = "/run/postgresql";
const DEFAULT_PORT: u16 = 5432;
const DEFAULT_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The longest idle time before TCP keepalive probes. Firewalls drop connections that are silent for some minutes.
const MAX_KEEPALIVE_IDLE: Duration = Duration::from_secs(60);

/// The values of `require_auth`.
const AUTH_METHODS: [&str; 7] = ["none", "password", "md5", "scram-sha-256", "gss", "sspi", "oauth"];

pub(crate) struct DatabaseUrl {
    pub(crate) hosts: Vec<Host>,
    pub(crate) tls: TlsOptions,
    /// The methods of authentication that the server may choose.
    pub(crate) auth_methods: Vec<&'static str>,
    /// The limit for the whole handshake with one address.
    pub(crate) connect_timeout: Duration,
    pub(crate) keepalive: Option<TcpKeepalive>,
    #[cfg_attr(
        not(target_os = "linux"),
        expect(dead_code, reason = "only Linux has this option of sockets")
    )]
    pub(crate) tcp_user_timeout: Option<Duration>,
    login: Config,
    password_file: Option<PathBuf>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Host {
    /// A name or an IP address, as the certificate must have it, or the directory of a Unix socket.
    pub(crate) name: String,
    /// Replaces the lookup of the name (`hostaddr`).
    pub(crate) address: Option<IpAddr>,
    pub(crate) port: u16,
}

impl DatabaseUrl {
    pub(crate) fn parse(text: &str) -> Result<Self, DatabaseError> {
        let mut parameters = Parameters::parse(text.trim())?;
        let hosts = take_hosts(&mut parameters)?;
        let connect_timeout = match parameters.take::<i64>("connect_timeout")? {
            None => DEFAULT_CONNECT_TIMEOUT,
            Some(..=0) => Duration::MAX,
            Some(seconds) => Duration::from_secs(seconds.cast_unsigned()),
        };

        let url = Self {
            tls: TlsOptions::take(&mut parameters, hosts.iter().all(Host::is_local))?,
            hosts,
            auth_methods: take_auth_methods(&mut parameters)?,
            connect_timeout,
            keepalive: take_keepalive(&mut parameters)?,
            tcp_user_timeout: take_positive(&mut parameters, "tcp_user_timeout")?.map(Duration::from_millis),
            login: take_login(&mut parameters)?,
            password_file: parameters.take("passfile")?,
        };
        take_without_effect(&mut parameters)?;
        parameters.finish()?;
        Ok(url)
    }

    /// The user, password, database and options for a host. Blocks.
    pub(crate) fn login(&self, host: &Host) -> Result<Config, DatabaseError> {
        let mut login = self.login.clone();
        if login.get_password().is_none()
            && let Some(path) = &self.password_file
        {
            let file = read_private("passfile", path)?;
            let name = if host.name == DEFAULT_SOCKET_DIRECTORY {
                "localhost"
            } else {
                host.name.as_str()
            };
            let port = host.port.to_string();
            let user = self.login.get_user().unwrap_or_default();
            let database = self.login.get_dbname().unwrap_or(user);

            if let Some(password) =
                secret_files::find_password(&String::from_utf8_lossy(&file), [name, &port, database, user])
            {
                login.password(password);
            }
        }
        Ok(login)
    }
}

impl Host {
    pub(crate) fn is_unix_socket(&self) -> bool {
        self.address.is_none() && self.name.starts_with('/')
    }

    fn is_local(&self) -> bool {
        let has_local_name = self.is_unix_socket()
            || self.name == "localhost"
            || self
                .name
                .parse()
                .is_ok_and(|address: IpAddr| address.is_loopback());
        has_local_name && self.address.is_none_or(|address| address.is_loopback())
    }
}

impl fmt::Display for Host {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.name)?;
        if let Some(address) = self.address
            && self.name.parse::<IpAddr>() != Ok(address)
        {
            write!(formatter, " ({address})")?;
        }
        write!(formatter, " port {}", self.port)
    }
}

fn take_hosts(parameters: &mut Parameters) -> Result<Vec<Host>, DatabaseError> {
    let names = parameters.take_list::<String>("host")?;
    let addresses = parameters.take_list::<IpAddr>("hostaddr")?;
    let ports = parameters.take_list::<u16>("port")?;

    let count = names.len().max(addresses.len()).max(1);
    if !names.is_empty() && !addresses.is_empty() && names.len() != addresses.len() {
        return Err(DatabaseError::unusable("hostaddr: expected one for each host"));
    }
    if ports.len() > 1 && ports.len() != count {
        return Err(DatabaseError::unusable(
            "port: expected one, or one for each host",
        ));
    }

    let mut hosts = Vec::new();
    for index in 0..count {
        let address = addresses.get(index).copied().flatten();
        let port = ports
            .get(index)
            .or(ports.first())
            .copied()
            .flatten()
            .unwrap_or(DEFAULT_PORT);
        let name = match (names.get(index), address) {
            (Some(Some(name)), _) => name.clone(),
            (_, Some(address)) => address.to_string(),
            _ => DEFAULT_SOCKET_DIRECTORY.to_owned(),
        };

        // Refuse a host with `@` without quoting it: errors name their host, which here would begin with the end of the password.
        if name.contains('@') && !name.starts_with('/') {
            return Err(DatabaseError::unusable(
                "a host cannot have an @: write it as %40 in a user or a password",
            ));
        }
        hosts.push(Host { name, address, port });
    }

    if parameters.take_one_of("load_balance_hosts", &["disable", "random"])? == Some("random") {
        hosts.shuffle(&mut rand::rng());
    }
    Ok(hosts)
}

fn take_login(parameters: &mut Parameters) -> Result<Config, DatabaseError> {
    let mut login = Config::new();
    if let Some(user) = parameters.take::<String>("user")? {
        login.user(user);
    }
    if let Some(password) = parameters.take_bytes("password") {
        login.password(password);
    }
    if let Some(database) = parameters.take::<String>("dbname")? {
        // Refuse such a database name here, because PostgreSQL's error would repeat the name, and with it the password.
        if database.contains("password=") {
            return Err(DatabaseError::unusable(
                "expected a ? between the database and the parameters",
            ));
        }
        login.dbname(database);
    }
    if let Some(options) = parameters.take::<String>("options")? {
        login.options(options);
    }

    let name = parameters.take::<String>("application_name")?;
    let fallback_name = parameters.take::<String>("fallback_application_name")?;
    login.application_name(name.or(fallback_name).as_deref().unwrap_or("angarium"));

    let binding = match parameters.take_one_of("channel_binding", &["disable", "prefer", "require"])? {
        Some("disable") => ChannelBinding::Disable,
        Some("require") => ChannelBinding::Require,
        _ => ChannelBinding::Prefer,
    };
    login.channel_binding(binding);
    Ok(login)
}

/// `require_auth` lists the methods that are allowed or, each after a `!`, those that are not.
fn take_auth_methods(parameters: &mut Parameters) -> Result<Vec<&'static str>, DatabaseError> {
    let mut allowed = AUTH_METHODS.to_vec();
    let Some(list) = parameters.take::<String>("require_auth")? else {
        return Ok(allowed);
    };

    let is_negated = list.starts_with('!');
    let mut listed = Vec::new();
    for item in list.split(',') {
        let method = item.strip_prefix('!').unwrap_or(item);
        if item.starts_with('!') != is_negated || !AUTH_METHODS.contains(&method) {
            return Err(DatabaseError::unusable(
                "require_auth: expected a list such as scram-sha-256,md5 or !password,!none",
            ));
        }
        listed.push(method);
    }

    allowed.retain(|method| listed.contains(method) != is_negated);
    Ok(allowed)
}

fn take_keepalive(parameters: &mut Parameters) -> Result<Option<TcpKeepalive>, DatabaseError> {
    let idle = take_positive(parameters, "keepalives_idle")?.map_or(MAX_KEEPALIVE_IDLE, Duration::from_secs);
    let mut keepalive = TcpKeepalive::new().with_time(idle.min(MAX_KEEPALIVE_IDLE));
    if let Some(seconds) = take_positive(parameters, "keepalives_interval")? {
        keepalive = keepalive.with_interval(Duration::from_secs(seconds));
    }
    if let Some(count @ 1..) = parameters.take::<u32>("keepalives_count")? {
        keepalive = keepalive.with_retries(count);
    }

    let is_on = parameters.take::<i64>("keepalives")? != Some(0);
    Ok(is_on.then_some(keepalive))
}

/// Takes a numeric parameter. Zero or less stands for the system's default, and gives `None`.
fn take_positive(parameters: &mut Parameters, name: &str) -> Result<Option<u64>, DatabaseError> {
    let number = parameters.take::<i64>(name)?;
    Ok(number.filter(|number| *number > 0).map(i64::cast_unsigned))
}

/// Accepts the parameter values that have no effect on this client. The client always uses the primary, UTF-8 and protocol 3.0, and
/// never Kerberos.
fn take_without_effect(parameters: &mut Parameters) -> Result<(), DatabaseError> {
    parameters.take_one_of(
        "target_session_attrs",
        &["any", "read-write", "read-only", "primary", "prefer-standby"],
    )?;
    parameters.take_one_of("gssencmode", &["disable", "prefer"])?;
    parameters.take_one_of("replication", &["false", "off", "no", "0"])?;
    parameters.take_one_of("min_protocol_version", &["3.0"])?;
    parameters.take_one_of("max_protocol_version", &["3.0", "3.2", "latest"])?;

    for name in [
        "client_encoding",
        "sslcompression",
        "krbsrvname",
        "gsslib",
        "gssdelegation",
    ] {
        parameters.take_bytes(name);
    }
    Ok(())
}

#[cfg(test)]
mod tests;
