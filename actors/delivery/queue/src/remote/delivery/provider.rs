//! Sends mail from the address of a connected (external) account through the SMTP server of that account's provider.
//!
//! The queue of a connected account is never paused, and has one connection at a time.

use std::time::Duration;

use directory::provider_senders::{SENDING_TURNED_OFF, provider_queue};
use message::{ReversePath, dsn::EnhancedCode};
use runtime::{node::SendPermit, provider_password::unseal};
use store::{
    engine::StoreError,
    record::{
        fetching::{ConnectedAccount, SourceState},
        reason::ReasonKind,
    },
    store::Store,
};

use super::{AttemptEnd, Delivery, DueMail, outcomes::outcomes_from_replies};
use crate::{
    attempt::Failure,
    remote::{
        connection::Connection,
        provider::{ProviderLogin, WRONG_PASSWORD},
    },
};

impl Delivery {
    pub(super) async fn send_through_provider(&self, mail: &DueMail, permit: &mut SendPermit) -> AttemptEnd {
        let connected = tokio::select! {
            connected = self.connect_to_provider(mail) => connected,
            () = self.wait_past_shutdown(Duration::ZERO) => return AttemptEnd::Stopped,
        };
        let mut connection = match connected {
            Ok(connection) => connection,
            Err(failure) => {
                return AttemptEnd::Proposed(
                    self.submit_outcomes(mail, mail.same_outcome_for_all(Err(failure)), false, None)
                        .await,
                );
            }
        };

        let count = mail.recipients.len();
        let results = match self.prepare_envelope(mail, &connection).await {
            Ok(envelope) => {
                connection.begin_transaction(&envelope);
                connection
                    .complete_transaction(count, &self.message_text(mail), None, permit)
                    .await
            }
            Err(error) => vec![Err(error); count],
        };
        if permit.has_expired() {
            return AttemptEnd::Stopped;
        }

        let lacks_dsn = !connection.extensions().dsn;
        let proposed = self
            .submit_outcomes(
                mail,
                outcomes_from_replies(mail, &connection, &results),
                lacks_dsn,
                None,
            )
            .await;
        if connection.is_open() {
            connection.quit().await;
        }
        AttemptEnd::Proposed(proposed)
    }

    async fn connect_to_provider(&self, mail: &DueMail) -> Result<Connection, Failure> {
        let source = self.connected_account(mail).await?;
        let server = source.send_through.as_ref().ok_or_else(not_connected)?;
        if let SourceState::WrongPassword(reply) = &source.state {
            let text = format!(
                "the provider has refused the password of {}: {reply}",
                source.address
            );
            return Err(Failure::explained(ReasonKind::Login, WRONG_PASSWORD, text));
        }

        let password = unseal(&self.node, &self.config, self.tenant, &source)
            .await
            .map_err(Failure::local_error)?;
        let network = self.pool.connector(&self.config).map_err(Failure::local_error)?;
        let login = ProviderLogin {
            server,
            user: &source.user,
            password: &password,
        };
        let connected = login.connect(&*network, &self.config, self.node.clock).await;
        connected.map_err(|error| Failure::explained(error.why.kind, error.status, error.why.text))
    }

    /// Finds the connected (external) account by the user who submitted the message. The queue's name is not safe for this, because
    /// anybody can write to an address that has the queue's name as its domain.
    async fn connected_account(&self, mail: &DueMail) -> Result<ConnectedAccount, Failure> {
        let account = mail.message.login.ok_or_else(not_connected)?;
        let ReversePath::Address(sender) = mail.message.reverse_path.clone() else {
            return Err(not_connected());
        };

        let directory = self.directory.snapshot();
        let read = move |store: &Store| {
            let view = store.snapshot();
            let source = directory.provider_sender(&view, account, &sender)?;
            let is_turned_off = directory.is_provider_turned_off(&view, account, &sender)?;
            Ok::<_, StoreError>((source, is_turned_off))
        };
        let (source, is_turned_off) = self.node.try_read(read).await.map_err(Failure::local_error)?;
        if is_turned_off {
            // Defer instead of bouncing: the organisation's rule may be a mistake, and a bounce would return only the header of a
            // large message.
            let status = EnhancedCode::new(4, 7, 1);
            return Err(Failure::explained(
                ReasonKind::Rejected,
                status,
                SENDING_TURNED_OFF,
            ));
        }
        let source = source.ok_or_else(not_connected)?;

        if provider_queue(&source).map_err(Failure::local_error)? != self.domain {
            return Err(not_connected());
        }
        Ok(source)
    }
}

fn not_connected() -> Failure {
    let text = "the sender has no connected account that can send this message";
    Failure::explained(ReasonKind::Rejected, EnhancedCode::new(5, 7, 1), text)
}
