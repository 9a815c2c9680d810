//! Loads the directory entries that a session needs. While they cannot be loaded, refusals are temporary.

use message::{EmailAddress, ReversePath};
use smtp::SmtpReply;

use super::{SmtpSession, replies::directory_loading_reply};

impl SmtpSession {
    /// Loads the directory entries for an address, so that a later lookup cannot wrongly report it as unknown.
    pub(super) async fn load_directory_entries(&self, address: &EmailAddress) -> Result<(), SmtpReply> {
        let directory = &self.parts.logins.directory;
        directory
            .look_up_address(address)
            .await
            .map_err(|_| directory_loading_reply())
    }

    /// Loads the user's account and the sender address, which together decide whether the user may send from that address.
    pub(super) async fn load_sender_entries(&self, sender: &ReversePath) -> Result<(), SmtpReply> {
        let Some(login) = self.login() else {
            return Ok(());
        };
        let directory = &self.parts.logins.directory;
        directory
            .look_up_login(&login.name)
            .await
            .map_err(|_| directory_loading_reply())?;

        match sender {
            ReversePath::Address(address) => self.load_directory_entries(address).await,
            ReversePath::Null => Ok(()),
        }
    }

    /// If the client's IP address belongs to a configured relay, loads the account as which that relay sends. A failure is
    /// ignored here: MAIL then gets a temporary error.
    pub(super) async fn load_relay_account(&self) {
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

    /// Whether all aliases and send-as addresses of the message's tenant have been loaded into the in-memory directory.
    pub(super) fn is_tenant_loaded(&self) -> bool {
        self.directory().is_loaded(self.tenant())
    }
}
