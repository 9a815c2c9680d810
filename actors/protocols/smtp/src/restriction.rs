//! Limits a restricted app password or token to the sender addresses that its restriction lists.

use directory::credentials::access::Access;
use message::ReversePath;
use smtp::{Mode, SmtpReply};

use super::SmtpSession;

impl SmtpSession {
    /// The access rights of the client's credential. Relays, local Unix users and unauthenticated clients have no credential, and
    /// so are unrestricted.
    pub(super) fn credential_access(&self) -> Access {
        if let Some(credential) = &self.direct_credential {
            return self.directory().access_of(credential);
        }
        if self.login().is_some() && self.connection.credential().is_some() {
            return self.connection.access();
        }
        Access::FULL
    }

    /// Whether the restriction of the client's password or token allows this sender address. Whether the account may use the
    /// address is checked separately.
    pub(super) fn credential_allows(&self, sender: &ReversePath) -> bool {
        let access = self.credential_access();
        match sender {
            ReversePath::Address(address) => access.may_send(address),
            ReversePath::Null => access.is_unrestricted(),
        }
    }

    /// Refuses MAIL, with the reason, if the client's credential may not send from this address or on this port.
    pub(super) fn check_restriction(&self, sender: &ReversePath) -> Result<(), SmtpReply> {
        let access = self.credential_access();
        if access.is_unrestricted() {
            return Ok(());
        }

        let reason = if !access.may_send_at_all() {
            "This password or token may not send mail"
        } else if !self.credential_allows(sender) {
            "This password or token may not send from this address"
        } else if self.state.server.settings().mode != Mode::Submission {
            // A credential that is limited to certain sender addresses could evade that limit on other ports, because only
            // submission checks From and Sender.
            "A restricted password sends only on a port for submission"
        } else {
            return Ok(());
        };
        Err(SmtpReply::new("550 5.7.1", reason))
    }
}
