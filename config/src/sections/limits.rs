//! The section `limits`.

use std::time::Duration;

use crate::{
    section::section,
    values::{
        byte_size::ByteSize,
        duration::{DAY, HOUR, MINUTE, SECOND},
        network::{Network, loopback},
    },
};

/// The longest ban.
const MAX_BAN: Duration = Duration::from_hours(3_650 * 24);
/// The highest rate limit.
const MAX_COUNT: u32 = 1_000_000_000;

section! {
    /// Rate limits and automatic bans. The defaults do not affect usual mail servers. 0 means no limit.
    pub struct LimitsConfig: Shared {
        /// Networks without limits and automatic bans: this machine, and relays and monitoring that you trust. Proxies
        /// (proxy_from and xclient_from of listeners) need not be listed.
        allow: Vec<Network> = loopback();

        /// Memory for counters: about 13,000 addresses, networks, accounts and domains for each MiB. If it is full, idle
        /// ones are forgotten first. A change resets the counters.
        memory: ByteSize = ByteSize::mib(16), ByteSize::mib(1)..=ByteSize::gib(4) => Node;

        /// The prefix length of an IPv4 network.
        ipv4_network: u32 = 24, 8..=32;

        /// The prefix length of an IPv6 network. A ban applies to the network, because one client has many addresses.
        ipv6_network: u32 = 64, 16..=128;

        /// Open connections of an IP address. Further ones get 421 4.7.0.
        max_connections_per_address: u32 = 256, 0..=1_000_000;

        /// Open connections of a network.
        max_connections_per_network: u32 = 1_024, 0..=1_000_000;

        /// IMAP, POP3, ManageSieve and SMTP connections to one node on which an account is logged in. Further logins get a
        /// temporary error.
        max_connections_per_account: u32 = 500, 0..=1_000_000;

        /// Connections to one node on which any account of a tenant is logged in, counted as for max_connections_per_account.
        max_connections_per_tenant: u32 = 0, 0..=1_000_000;

        /// The period for counting new connections.
        connection_window: Duration = MINUTE, SECOND..=HOUR;

        /// New connections of an IP address in connection_window. Further ones get 421 4.7.0.
        connections_per_address: u32 = 1_200, 0..=MAX_COUNT;

        /// New connections of a network in connection_window.
        connections_per_network: u32 = 4_800, 0..=MAX_COUNT;

        /// New connections to a listener in connection_window.
        connections_per_listener: u32 = 0, 0..=MAX_COUNT;

        /// The period for counting messages and recipients.
        message_window: Duration = HOUR, SECOND..=7 * DAY;

        /// Requests for a link that resets a password, from one IPv4 address or IPv6 network in message_window.
        reset_requests_per_address: u32 = 10, 1..=1_000_000;

        /// Messages from an IP address in message_window. Further ones get 450 4.7.1.
        messages_per_address: u32 = 20_000, 0..=MAX_COUNT;

        /// Messages from a network in message_window.
        messages_per_network: u32 = 0, 0..=MAX_COUNT;

        /// Messages from an account in message_window.
        messages_per_account: u32 = 2_000, 0..=MAX_COUNT;

        /// Messages from a sender domain in message_window. Sender domains can be forged.
        messages_per_sender_domain: u32 = 0, 0..=MAX_COUNT;

        /// Recipients from an IP address in message_window, including unknown ones. Further ones get 452 4.7.1.
        recipients_per_address: u32 = 100_000, 0..=MAX_COUNT;

        /// Recipients from a network in message_window.
        recipients_per_network: u32 = 0, 0..=MAX_COUNT;

        /// Recipients from an account in message_window.
        recipients_per_account: u32 = 10_000, 0..=MAX_COUNT;

        /// Recipients from a sender domain in message_window.
        recipients_per_sender_domain: u32 = 0, 0..=MAX_COUNT;

        /// Recipients of all accounts of a tenant in message_window.
        recipients_per_tenant: u32 = 50_000, 0..=MAX_COUNT;

        /// Recipients on other servers to whom an account can send in a day. Further ones get 452 4.7.1. A stolen password
        /// cannot do more harm than this.
        sent_per_account: u32 = 5_000, 0..=MAX_COUNT;

        /// Recipients on other servers to whom all accounts of a tenant together can send in a day.
        sent_per_tenant: u32 = 50_000, 0..=MAX_COUNT;

        /// Recipients on other servers to whom an account can write for the first time in a day. Mail for further ones is held in
        /// the queue, with an alert. "angarium setup" sets it to 200.
        new_recipients_per_account: u32 = 0, 0..=MAX_COUNT;

        /// The accounts to which new_recipients_per_account does not apply, because they send newsletters or notices.
        bulk_senders: Vec<message::EmailAddress> = Vec::new();

        /// Audit entries and stored API responses that a user can cause in a day, half of it with one token or session. A
        /// change takes about 500 bytes. Further ones get 429.
        audit_per_account: ByteSize = ByteSize::mib(16), ByteSize::bytes(0)..=ByteSize::gib(2);

        /// Audit entries and stored API responses that the administrators of a tenant together can cause in a day. Operators have no
        /// limit.
        audit_per_tenant: ByteSize = ByteSize::mib(256), ByteSize::bytes(0)..=ByteSize::gib(2);

        /// Whether clients are banned automatically. Bans can always be added with "angarium ban add".
        ban: bool = true;

        /// The period for counting offences. The following settings say how many offences of a kind lead to a ban; half of
        /// one kind and half of another do, too. 0 ignores a kind.
        offence_window: Duration = 10 * MINUTE, SECOND..=DAY;

        /// Failed log-ins within offence_window that lead to a ban.
        auth_failures: u32 = 50, 0..=10_000;

        /// Unknown commands within offence_window that lead to a ban.
        unknown_commands: u32 = 100, 0..=10_000;

        /// Other commands with errors within offence_window that lead to a ban.
        errors: u32 = 500, 0..=10_000;

        /// Unknown recipients within offence_window that lead to a ban.
        unknown_recipients: u32 = 1_000, 0..=10_000;

        /// Connections with data before the greeting that lead to a ban within offence_window. They are only detected with
        /// smtp.greeting_delay.
        early_talkers: u32 = 50, 0..=10_000;

        /// The duration of the first ban. Each further ban is twice as long.
        ban_first: Duration = HOUR, MINUTE..=MAX_BAN;

        /// The longest automatic ban.
        ban_longest: Duration = 7 * DAY, MINUTE..=MAX_BAN;

        /// How long a ban is remembered after its end, so that the next one is longer.
        ban_memory: Duration = 30 * DAY, Duration::ZERO..=MAX_BAN;

        /// How long an IP address is not banned automatically after a successful log-in: other devices of the user may
        /// have an old password.
        login_grace: Duration = DAY, MINUTE..=365 * DAY;
    }
}
