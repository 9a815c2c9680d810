//! Clients in the networks of `[relays.NAME]` submit mail as the relay's account, unless they log in as another one.

use std::net::IpAddr;

use config::{Config, Network, RelayConfig};
use message::{AccountId, EmailAddress};
use smtp::SmtpReply;
use supervision::Settings;

use super::{Parts, SmtpSession};

/// The placeholder for a relay's account that is missing or suspended. The client can still use AUTH, and otherwise learns at
/// MAIL why it cannot send.
const NO_ACCOUNT: AccountId = AccountId::from_bytes([0xff; 16]);

impl Parts {
    /// The name and the account of the relay to which a client belongs.
    #[must_use]
    pub fn relay(&self, peer: IpAddr) -> Option<(&str, &EmailAddress)> {
        RelayConfig::find(&self.relays, peer).filter(|_| !Network::any_contains(&self.proxies, peer))
    }
}

impl SmtpSession {
    /// Logs a client in as the account of its relay, without AUTH. This runs before each command, because STARTTLS and XCLIENT
    /// reset the login, and because the account may have changed.
    pub(super) fn assume_relay_login(&mut self) {
        let Some((_, address)) = self.parts.relay(self.state.peer.ip()) else {
            return;
        };
        if !self.state.server.can_assume_login() {
            return;
        }

        let name = address.lookup_key();
        let account = self
            .directory()
            .login(&name)
            .map_or(NO_ACCOUNT, |(account, _)| account);
        self.state.server.assume_login(account, name.into());
    }

    /// Checks at MAIL that a relay may still send. A mistake in the configuration gives a temporary error, so that no mail
    /// bounces.
    pub(super) fn check_relay(&self, settings: impl FnOnce() -> Settings) -> Result<(), SmtpReply> {
        if !self.state.server.has_assumed_login() {
            return Ok(());
        }

        let peer = self.state.peer;
        let settings = settings();
        let current = RelayConfig::find(&settings.of::<Config>().relays, peer.ip());
        let Some((relay, account)) = current.filter(|_| current == self.parts.relay(peer.ip())) else {
            return Err(SmtpReply::new(
                "421 4.3.2",
                "The relays have changed, connect again",
            ));
        };

        let connection = self.connection.id;
        if self.login().is_some_and(|login| login.account == NO_ACCOUNT) {
            tracing::warn!(
                target: "angarium::smtp",
                %connection, %peer, relay, %account, "the account of a relay does not exist or is suspended"
            );
            let text = format!("The account of the relay {relay} does not exist or is suspended");
            return Err(SmtpReply::new("451 4.3.5", &text));
        }

        tracing::info!(
            target: "angarium::message",
            %connection, %peer, relay, %account, "a relay sends without a login"
        );
        Ok(())
    }
}
