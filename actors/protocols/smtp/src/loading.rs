//! Keeps refusals temporary while the directory loads.

use message::{EmailAddress, ReversePath};
use smtp::SmtpReply;

use super::SmtpSession;

pub(super) fn still_loading() -> SmtpReply {
    SmtpReply::new(
        "451 4.3.0",
        "The accounts are still being loaded, try again later",
    )
}

impl SmtpSession {
    /// Makes the directory certain about an address.
    pub(super) async fn look_up(&self, address: &EmailAddress) -> Result<(), SmtpReply> {
        let directory = &self.parts.logins.directory;
        directory
            .look_up_address(address)
            .await
            .map_err(|_| still_loading())
    }

    /// Loads what decides whether the user may send from this address.
    pub(super) async fn look_up_sender(&self, sender: &ReversePath) -> Result<(), SmtpReply> {
        let Some(login) = self.login() else {
            return Ok(());
        };
        let directory = &self.parts.logins.directory;
        directory
            .look_up_login(&login.name)
            .await
            .map_err(|_| still_loading())?;

        match sender {
            ReversePath::Address(address) => self.look_up(address).await,
            ReversePath::Null => Ok(()),
        }
    }

    /// Loads the account of a relay before the client gets its login. After a failure, MAIL gets a temporary error.
    pub(super) async fn look_up_relay(&self) {
        if let Some((_, address)) = self.parts.relay(self.state.peer.ip()) {
            drop(
                self.parts
                    .logins
                    .directory
                    .look_up_login(&address.lookup_key())
                    .await,
            );
        }
    }

    /// Whether all aliases and identities of the message's tenant are known.
    pub(super) fn is_tenant_loaded(&self) -> bool {
        self.directory().is_loaded(self.tenant())
    }
}
