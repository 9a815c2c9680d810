//! The state of outbound delivery that survives a restart. Each of these records is written by only one part of the server, with
//! the generic command [`Save`](crate::command::Save).

use std::{net::IpAddr, time::Duration};

use message::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::reason::{Reason, ReasonKind};

/// An entry of the suppression list: an address to which a tenant sends no mail.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suppression {
    /// When the address was suppressed.
    pub since: Timestamp,
    /// When the suppression expires; `None` if it lasts until it is removed.
    pub until: Option<Timestamp>,
    /// The cause of the suppression: the bounce, the complaint, or an administrator's words.
    pub why: Reason,
}

impl Suppression {
    /// How long the record of a suppressed address is kept after the suppression has expired, so that another bounce or complaint
    /// is recognised as a repetition.
    const RETENTION_AFTER_EXPIRY: Duration = Duration::from_secs(30 * 24 * 60 * 60);

    /// How far the clock of the node that has created a suppression may be ahead of this node's clock.
    const MAX_CLOCK_OFFSET: Duration = Duration::from_secs(60);

    /// Whether the suppression is in force. An automatic suppression that is dated in the future, because a clock was ahead,
    /// does not count.
    #[must_use]
    pub fn holds(&self, now: Timestamp) -> bool {
        let is_misdated = self.why.kind != ReasonKind::Operator && self.since > now + Self::MAX_CLOCK_OFFSET;
        !is_misdated && self.until.is_none_or(|until| now < until)
    }

    /// Whether the suppression ended so long ago that its record can be deleted.
    #[must_use]
    pub fn is_forgotten(&self, now: Timestamp) -> bool {
        self.until
            .is_some_and(|until| until + Self::RETENTION_AFTER_EXPIRY < now)
    }
}

/// The warm-up state of a local IP address from which mail is sent to other servers. A new address may send only a limited number
/// of messages a day.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceAddress {
    /// When the address was first used for sending.
    pub since: Timestamp,
    /// The last day on which mail was sent from the IP address, counted from 0 for the day of its first use.
    pub day: u32,
    /// The number of messages sent from the address on `day`.
    pub sent: u32,
}

/// The throttling state for a destination site, such as all mail servers of one provider: how many connections the site accepts,
/// and how long to back off.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SiteLimit {
    /// How many connections to this destination mail provider may be open at the same time.
    pub connections: u32,
    /// How often in a row the destination mail provider has throttled this server, or has not answered.
    pub failures: u32,
    /// When the destination mail provider last throttled this server or failed to answer.
    pub since: Timestamp,
    /// No connection to the destination mail provider is made before this time.
    pub until: Timestamp,
    /// The SMTP reply with which the destination mail provider throttled this server, or a description of the failure.
    pub why: Reason,
}

/// The MTA-STS policy of a domain. RFC 8461
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StsPolicyText {
    /// The policy id that was in DNS when the policy was fetched.
    pub id: String,
    /// When the policy was fetched.
    pub fetched: Timestamp,
    /// The policy text, as the domain's web server has sent it.
    pub text: String,
}

/// The newest OAuth 2.0 refresh token, which must be stored because the provider may issue a new token at each use, and revoke
/// the previous one. RFC 6749 §6
#[derive(Clone, Serialize, Deserialize)]
pub struct RefreshToken(pub String);

/// One day's counts of successful and failed TLS connections to the mail servers of a domain, by policy, for TLS reports. RFC
/// 8460
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TlsCounts(pub Vec<PolicyCounts>);

/// The counts of successful and failed TLS connections under one MTA-STS or DANE policy, for a TLS report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyCounts {
    /// The policy type: `sts`, `tlsa` or `no-policy-found`.
    pub policy: String,
    /// The lines of the MTA-STS policy, or the TLSA records.
    pub lines: Vec<String>,
    /// The number of connections that met the policy.
    pub successes: u64,
    /// The connections that did not meet the policy, grouped by reason.
    pub failures: Vec<FailureCount>,
}

/// Connections that failed for the same reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureCount {
    /// The result type, such as `certificate-expired`. RFC 8460 §4.3
    pub result: String,
    /// The host name of the receiving mail server.
    pub host: String,
    /// The IP address of the mail server, if there was a connection.
    pub address: Option<IpAddr>,
    /// The number of connections that failed in this way.
    pub sessions: u64,
}
