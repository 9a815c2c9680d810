//! Profiles: defaults for a purpose.

use crate::setting::choices;

choices! {
    /// The purpose of a server. A profile changes defaults, and says what is required.
    pub enum Profile {
        /// To try the server: listeners on loopback, host name `localhost`, a self-signed certificate.
        Development = "development",
        /// For automated tests: as development, but with free ports, cheap password hashes and small reserves. The data
        /// directory must be set.
        Testing = "testing",
        /// To prepare production: as production, but with a self-signed certificate if there is none.
        Staging = "staging",
        /// For real mail: host name, listeners and certificate must be set.
        Production = "production",
    }
}

impl Profile {
    /// The profile's default settings, as TOML texts. A later text overrides an earlier text.
    pub(crate) const fn texts(self) -> &'static [&'static str] {
        match self {
            Self::Development => &[TIERS, DEVELOPMENT],
            Self::Testing => &[TIERS, DEVELOPMENT, TESTING],
            Self::Staging | Self::Production => &[TIERS],
        }
    }

    /// Whether other mail servers connect, so that the host name must be that in DNS.
    pub const fn is_public(self) -> bool {
        matches!(self, Self::Staging | Self::Production)
    }

    /// Whether a self-signed certificate is made if none is configured.
    pub const fn makes_certificate(self) -> bool {
        !matches!(self, Self::Production)
    }
}

const DEVELOPMENT: &str = r#"
[server]
hostname = "localhost"

[listeners.mx]
protocol = "smtp"
bind = "127.0.0.1:2525"
tls = "starttls"

[listeners.imap]
protocol = "imap"
bind = "127.0.0.1:2143"
tls = "starttls"
plaintext_auth = "loopback"

[listeners.imaps]
protocol = "imap"
bind = "127.0.0.1:2993"
tls = "implicit"

[listeners.pop3]
protocol = "pop3"
bind = "127.0.0.1:2110"
tls = "starttls"
plaintext_auth = "loopback"

[listeners.sieve]
protocol = "managesieve"
bind = "127.0.0.1:4190"
tls = "starttls"
plaintext_auth = "loopback"

[listeners.submission]
protocol = "submission"
bind = "127.0.0.1:2587"
tls = "starttls"
plaintext_auth = "loopback"

[listeners.submissions]
protocol = "submission"
bind = "127.0.0.1:2465"
tls = "implicit"

[listeners.web]
protocol = "web"
bind = "127.0.0.1:2080"
tls = "none"

[store]
reserve = "64MiB"
reserve_file = "4MiB"

[outbound]
allow_private = true

[alerts]
postmaster = false
"#;

const TESTING: &str = r#"
[server]
max_connections = 4096

[listeners]
mx.bind = "127.0.0.1:0"
imap.bind = "127.0.0.1:0"
imaps.bind = "127.0.0.1:0"
pop3.bind = "127.0.0.1:0"
sieve.bind = "127.0.0.1:0"
submission.bind = "127.0.0.1:0"
submissions.bind = "127.0.0.1:0"
web.bind = "127.0.0.1:0"

[auth]
argon2_memory = "64KiB"
argon2_iterations = 1
failure_delay = "0s"

[store]
cache = "4MiB"
reserve = "1MiB"
reserve_file = "0B"
"#;

/// The tiers of all profiles.
const TIERS: &str = r#"
[tiers]
free = { accounts = 5, domains = 1, size = "1GiB", sent = 100, deliveries = 4, connected_accounts = 1, masks = 10, password_resets = 25, features = "spam-filter" }
starter = { accounts = 25, domains = 3, size = "10GiB", sent = 1000, deliveries = 8, connected_accounts = 3, masks = 100, password_resets = 100, features = "api, virus-filter, spam-filter" }
professional = { accounts = 100, domains = 10, size = "100GiB", sent = 10000, deliveries = 16, connected_accounts = 10, masks = 1000, password_resets = 200, features = "api, webhooks, own-domains, virus-filter, spam-filter, lists" }
enterprise = { features = "api, webhooks, own-domains, virus-filter, spam-filter, lists, archive" }
"#;
