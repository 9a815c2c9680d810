//! The sections `auth` and `oauth`.

use std::time::Duration;

use message::DomainName;

use crate::{
    section::section,
    values::{
        byte_size::ByteSize,
        duration::{DAY, HOUR, MINUTE, SECOND},
        url::HttpsUrl,
    },
};

section! {
    /// Passwords and log-ins.
    pub struct AuthConfig: Shared {
        /// Whether AUTH is available in SMTP. With false, listeners for submission are not opened. IMAP and POP3 are not
        /// affected.
        enabled: bool = true;

        /// Memory for one Argon2id hash. The defaults are those that OWASP recommends. Changes apply to new passwords.
        argon2_memory: ByteSize = ByteSize::mib(19), ByteSize::kib(64)..=ByteSize::mib(256);

        /// Iterations of Argon2id. Iterations times memory must not exceed 1 GiB, which takes about a second.
        argon2_iterations: u32 = 2, 1..=16;

        /// Lanes of Argon2id.
        argon2_parallelism: u32 = 1, 1..=16;

        /// Whether new passwords can also be used with SCRAM, which does not send them to the server. Its verifiers are
        /// easier to crack than Argon2id hashes if the store is stolen.
        scram: bool = true;

        /// Iterations of SCRAM (RFC 7677: at least 4096). The client computes them at each log-in. Changes apply to new
        /// passwords.
        scram_iterations: u32 = 10_000, 4096..=1_000_000;

        /// Whether SCRAM-SHA-256-PLUS is offered, which ties a log-in to its TLS connection. Some mail programs choose it and then
        /// fail, for example mutt with TLS 1.3.
        channel_binding: bool = false;

        /// The fewest characters of a password that a user chooses. Administrators can set any.
        min_password_length: u32 = 8, 1..=128;

        /// How hard a password that a user chooses must be to guess, from 0 (any) to 4. A common password is 0 or 1, and 2 takes a
        /// million guesses.
        min_password_strength: u32 = 2, 0..=4;

        /// Whether users may reset a forgotten password with a link that is mailed to their confirmed recovery address.
        password_reset: bool = false;

        /// How long a link for resetting a password works.
        reset_link_lifetime: Duration = 30 * MINUTE, SECOND..=2 * HOUR;

        /// The domain of users that log in without one. If it is not set, they cannot.
        default_domain: Option<DomainName> = None;

        /// Threads that compute password hashes.
        workers: u32 = 2, 1..=256 => Node;

        /// Log-ins that wait for a thread. Further ones are refused temporarily.
        max_waiting: u32 = 256, 1..=65_536 => Node;

        /// Waiting log-ins of one IP address; a network (/24 in IPv4, /48 in IPv6) has four times as many. Addresses with earlier
        /// successful log-ins are counted separately.
        max_waiting_per_address: u32 = 40, 1..=65_536;

        /// How long a verified password is cached, as a keyed hash in memory. "0s" disables the cache.
        remember: Duration = 5 * MINUTE, Duration::ZERO..=DAY;

        /// The delay of the answer to a wrong password.
        failure_delay: Duration = SECOND, Duration::ZERO..=15 * SECOND;

        /// Failed log-ins of an IP address, or to an account, that have no consequences; a network has eight times as many.
        /// Each further one doubles the pause for the address, and the delay for log-ins to the account.
        free_failures: u32 = 5, 0..=1000;

        /// The time after which one failed log-in is forgotten.
        failure_memory: Duration = 5 * MINUTE, SECOND..=DAY;

        /// The longest pause between log-ins of an IP address with many failures. Log-ins that would wait for more than ten
        /// seconds are refused temporarily.
        address_pause: Duration = MINUTE, Duration::ZERO..=HOUR;

        /// The longest delay for log-ins to an account with many failures. It does not apply to IP addresses with earlier
        /// successful log-ins to that account.
        account_delay: Duration = 5 * SECOND, Duration::ZERO..=15 * SECOND;
    }
}

section! {
    /// Log-ins with access tokens of an OpenID provider (OAUTHBEARER and XOAUTH2). The tokens must be signed JWTs.
    pub struct OAuthConfig: Shared {
        /// The provider, as in the claim "iss" of its tokens. If it is not set, OAUTHBEARER and XOAUTH2 are not offered.
        issuer: Option<HttpsUrl> = None;

        /// The name of this server in the claim "aud". Tokens for other services are refused. Required with issuer.
        audience: Option<String> = None;

        /// A PEM file with the authorities of the provider's certificate, instead of those that browsers trust.
        ca_file: Option<std::path::PathBuf> = None;

        /// The claim with the address of the account. Users must not be able to choose its value at the provider.
        account_claim: String = "email".to_owned();
    }
}
