//! The sections `server`, `statsd`, `http` and `shell`.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use message::{DomainName, NodeId};

use crate::{
    profile::Profile,
    section::section,
    setting::text_setting,
    values::{
        byte_size::ByteSize,
        duration::{HOUR, MINUTE, SECOND},
        endpoint::Endpoint,
    },
};

section! {
    /// The server as a whole.
    pub struct ServerConfig: Node {
        /// The profile: "development", "testing", "staging" or "production". It changes defaults; the settings of this
        /// file override it. If it is not set: production with a configuration file, development without one.
        profile: Profile = Profile::Production => Shared;

        /// The name of this host in DNS, for greetings and Received fields. Required in staging and production.
        hostname: DomainName = localhost();

        /// The number of this node in ids and in the names for StatsD. In a cluster, ids have the number that the cluster has
        /// assigned.
        node: NodeId = NodeId::new(0) => Restart;

        /// The data directory. It is created at the first start.
        data: PathBuf = PathBuf::from("./angarium-data") => Restart;

        /// The Unix socket on which programs of this machine send mail without a password: "angarium sendmail". The usual path
        /// is /run/angarium/sendmail.sock. All users can send, each as the account or alias of its name in auth.default_domain,
        /// or else as USER@hostname. While the server is down, their mail waits in /var/spool/angarium, or beside a socket that
        /// is not in /run. If it is not set, there is none.
        sendmail: Option<PathBuf> = None => Restart;

        /// Who gets the mail for root, such as that of cron, unless root is an account or an alias in auth.default_domain or at the
        /// host name. The addresses may be on other servers. Without any, the operators get that mail, or else it waits in the queue.
        root_mail: Vec<message::EmailAddress> = Vec::new();

        /// How long a stopping server waits for open sessions and deliveries before it ends them.
        drain_deadline: Duration = 10 * SECOND, Duration::ZERO..=HOUR;

        /// Open connections of all listeners; further clients get 421. An idle connection needs 14 to 48 KiB of memory.
        max_connections: u32 = 32_768, 1..=1_000_000;

        /// The memory that the server keeps to, from "256MiB", not counting the page cache. It sets the defaults of store.cache
        /// and imap.view_cache to an eighth, and those of queue.filter_cache and store.max_waiting_size to a sixteenth. When
        /// nine tenths are in use, new connections are refused for the time being. "0B" for no limit.
        memory: ByteSize = ByteSize::bytes(0), ByteSize::bytes(0)..=ByteSize::gib(1024);
    }
}

#[expect(clippy::expect_used, reason = "a constant that every test parses")]
fn localhost() -> DomainName {
    DomainName::parse(b"localhost").expect("localhost is a domain name")
}

/// The longest prefix of metrics, in bytes.
const MAX_PREFIX: usize = 64;

/// The start of all names of metrics: parts of `a-z`, `0-9`, `_` and `-` with dots between them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetricPrefix(String);

text_setting!(MetricPrefix: "at most 64 of a-z, 0-9, _ and -, in parts with dots between them,", "\"mail.angarium\"", Self::new, |it| it.0.clone());

impl MetricPrefix {
    /// Checks a prefix.
    pub fn new(text: &str) -> Option<Self> {
        let is_valid = |b: u8| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-');
        let is_part = |part: &str| !part.is_empty() && part.bytes().all(is_valid);
        (text.len() <= MAX_PREFIX && text.split('.').all(is_part)).then(|| Self(text.to_owned()))
    }

    /// The prefix as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

section! {
    /// Sends metrics to a StatsD daemon over UDP. docs/reference/metrics.md lists them.
    pub struct StatsdConfig: Node {
        /// Host and port of the daemon. A host name is looked up again every minute.
        address: Option<Endpoint> = None;

        /// The start of all names: `<prefix>.<server.node>.<area>.<thing>.<what>`.
        prefix: MetricPrefix = MetricPrefix("angarium".to_owned());

        /// How often counters and gauges are sent, and gauges are updated, also for /metrics. Use the flushInterval of the
        /// daemon.
        interval: Duration = 10 * SECOND, SECOND..=HOUR;

        /// Whether to send counters that have never counted, and the gauges of classes of actors that have never run. These
        /// metrics are all zero, and make about three times as many series.
        send_unused: bool = false;
    }
}

section! {
    /// Health and metrics over HTTP: /healthz, /readyz, /startupz and /metrics. There is no password and no TLS, so use an
    /// address on loopback or in a private network.
    pub struct HttpConfig: Node {
        /// IP addresses and ports, such as "127.0.0.1:9090"; port 0 chooses a free port.
        bind: Vec<SocketAddr> = Vec::new();

        /// Open connections; further ones are closed.
        max_connections: u32 = 64, 1..=1_024;

        /// The time limit for a connection, which has one request.
        timeout: Duration = 10 * SECOND, SECOND..=MINUTE;

        /// How long /readyz waits for the store to commit before it answers 503.
        ready_timeout: Duration = 2 * SECOND, Duration::from_millis(100)..=30 * SECOND;
    }
}

section! {
    /// Who may administer a running server, besides root and the user that it runs as. They use the socket shell.sock in
    /// the data directory.
    pub struct ShellConfig: Node {
        /// Users with all permissions, by name or number. They must also be members of the group of readers.
        administrators: Vec<String> = Vec::new();

        /// A group whose members may read everything and change nothing, by name or number. Let it into the data directory
        /// with chgrp and chmod 710.
        readers: Option<String> = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_has_parts() {
        for valid in ["angarium", "mail.angarium-2_x", &"a".repeat(MAX_PREFIX)] {
            assert!(MetricPrefix::new(valid).is_some(), "{valid}");
        }
        for invalid in [
            "",
            ".a",
            "a.",
            "a..b",
            "A",
            "a b",
            "a:1|c",
            "ä",
            &"a".repeat(MAX_PREFIX + 1),
        ] {
            assert!(MetricPrefix::new(invalid).is_none(), "{invalid}");
        }
    }
}
