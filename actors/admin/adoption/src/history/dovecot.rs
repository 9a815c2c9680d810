//! Reads Dovecot's lines about successful logins.
//!
//! Dovecot logs the name into which it has turned the client's, unless `login_log_format_elements` adds `orig_user`. It logs the
//! port only if that setting adds `lport`.

use super::{LoginUse, Service, collector::Collector};

const PROCESSES: [(&str, Service); 4] = [
    ("imap-login: ", Service::Imap),
    ("pop3-login: ", Service::Pop3),
    ("managesieve-login: ", Service::ManageSieve),
    ("submission-login: ", Service::Smtp),
];

/// How Dovecot 2.3 and 2.4 begin the log message about a successful login.
const SUCCESSES: [&str; 2] = ["Login: ", "Logged in: "];

pub(super) fn is_of_login_process(message: &str) -> bool {
    PROCESSES.iter().any(|(process, _)| message.starts_with(process))
}

/// Reads `imap-login: Info: Login: user=<NAME>, method=PLAIN, rip=ADDRESS, …`. Syslog has no `Info: `.
pub(super) fn read(message: &str, collector: &mut Collector) -> Option<()> {
    let (rest, service) = PROCESSES
        .iter()
        .find_map(|(process, service)| Some((message.strip_prefix(process)?, *service)))?;
    let rest = rest.strip_prefix("Info: ").unwrap_or(rest);
    let fields = SUCCESSES.iter().find_map(|success| rest.strip_prefix(success))?;

    let field = |name: &str| {
        let value = fields.split(", ").find_map(|field| field.strip_prefix(name))?;
        Some(value.trim_matches(['<', '>']))
    };
    let client = field("rip=").and_then(|address| address.parse().ok());
    let ports = Vec::from_iter(field("lport=").and_then(|port| port.parse().ok()));

    let name = field("orig_user=").or_else(|| field("user="))?.to_owned();
    collector.login(LoginUse { name, service, ports }, client);
    Some(())
}
