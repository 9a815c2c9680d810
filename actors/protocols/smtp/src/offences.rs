//! Applies the rate limits for messages and recipients, and counts protocol errors against the client's IP address.

use std::time::Duration;

use auth::Login;
use connection::listener::refusal::RefusalReplies;
use limits::{Exceeded, MailSender, Offence};
use message::{address::ReversePath, id::TenantId};
use smtp::{Mail, SessionCounters, SmtpReply, reply::table};
use telemetry::{INBOUND_CLIENTS_EARLY, SECURITY_STRANGERS_XCLIENT};

use super::SmtpSession;

/// The replies to refused connections. A banned address gets 421 instead of 554, so that an honest server in a banned network
/// tries again later.
pub(super) const CONNECTION_REFUSAL_REPLIES: RefusalReplies = RefusalReplies {
    too_busy: b"421 4.7.0 Too many connections\r\n",
    banned: b"421 4.7.0 Your address is refused at present\r\n",
    unavailable: b"421 4.3.2 Service not available, try again later\r\n",
};

impl SmtpSession {
    /// Counts a message against the rate limits, and returns a refusal if a limit is exceeded.
    pub(super) fn count_message(&self, mail: &Mail) -> Result<(), SmtpReply> {
        let counted = self.parts.logins.limits.message(self.rate_limit_sender(mail));
        counted.map_err(limit_refusal)
    }

    /// Counts a recipient against the rate limits, even if the recipient does not exist.
    pub(super) fn count_recipient(&self) -> Result<(), SmtpReply> {
        let Some(mail) = self.mail() else { return Ok(()) };
        let counted = self.parts.logins.limits.recipient(self.rate_limit_sender(mail));
        counted.map_err(limit_refusal)
    }

    /// Counts recipients on other servers against the daily sending limits of the account and its tenant.
    pub(super) fn count_remote_recipients(
        &self,
        login: &Login,
        tenant: TenantId,
        recipients: u32,
    ) -> Result<(), SmtpReply> {
        let limits = &self.parts.logins.limits;
        limits.sent(login.account, tenant, recipients).map_err(|error| {
            tracing::warn!(
                target: "angarium::security",
                peer = %self.state.peer, account = &*login.name,
                "the account or its tenant has sent to too many recipients today"
            );
            limit_refusal(error)
        })
    }

    /// Counts the client's protocol errors since the counters were `before` as offences of its IP address.
    pub(super) fn count_offences(&self, before: SessionCounters) {
        let after = self.state.server.counters();
        if after == before {
            return;
        }

        if after.has_forged_xclient && !before.has_forged_xclient {
            SECURITY_STRANGERS_XCLIENT.count(1);
            tracing::warn!(
                target: "angarium::security",
                peer = %self.state.peer, connection = %self.connection.id, "XCLIENT was refused"
            );
        }

        let is_early = after.has_talked_early && !before.has_talked_early;
        if is_early {
            INBOUND_CLIENTS_EARLY.count(1);
        }

        let unknown = counter_increase(before.unknown_commands, after.unknown_commands);
        let errors = counter_increase(before.errors, after.errors).saturating_sub(unknown);
        let refused = counter_increase(before.refused_recipients, after.refused_recipients);
        let limits = &self.parts.logins.limits;
        let peer = self.state.peer.ip();
        limits.offences(peer, Offence::UnknownCommand, unknown);
        limits.offences(peer, Offence::ErrorReply, errors);
        limits.offences(peer, Offence::UnknownRecipient, refused);
        limits.offences(peer, Offence::EarlyTalker, is_early.into());
    }

    fn rate_limit_sender<'m>(&self, mail: &'m Mail) -> MailSender<'m> {
        let server = &self.state.server;
        MailSender {
            peer: server.peer(),
            account: server.login().map(|login| login.account),
            tenant: self.state.tenant.filter(|_| server.login().is_some()),
            domain: match &mail.reverse_path {
                ReversePath::Address(address) => address.domain().name(),
                ReversePath::Null => None,
            },
        }
    }
}

/// How much a session counter has grown. An accepted message resets the counters, so a smaller `after` counts from zero.
const fn counter_increase(before: u32, after: u32) -> u32 {
    match after.checked_sub(before) {
        Some(more) => more,
        None => after,
    }
}

fn limit_refusal(error: Exceeded) -> SmtpReply {
    let too_many = |codes, what, wait: Duration| {
        let minutes = wait.as_secs() / 60 + 1;
        let wait = match minutes {
            ..120 => format!("{minutes} min"),
            _ => format!("{} h", minutes.div_ceil(60)),
        };
        SmtpReply::new(codes, &format!("Too many {what} lately, try again in {wait}"))
    };

    match error {
        Exceeded::Banned => table::BANNED,
        Exceeded::Open | Exceeded::Connections => table::TOO_MANY_CONNECTIONS,
        Exceeded::Messages(wait) => too_many("450 4.7.1", "messages", wait),
        Exceeded::Recipients(wait) => too_many("452 4.7.1", "recipients", wait),
    }
}
