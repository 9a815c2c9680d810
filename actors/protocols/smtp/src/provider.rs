//! Mail from the address of a connected account, which is a user's account at another mail provider. Such mail is sent through
//! that provider. [`directory::provider_senders`] has the rules.

use std::sync::Arc;

use directory::provider_senders::{SENDING_TURNED_OFF, provider_queue};
use message::{DomainName, EmailAddress, ReversePath};
use smtp::{Mail, SmtpReply, reply::table};
use store::{engine::StoreError, record::fetching::SourceState, store::Store};

use super::SmtpSession;

/// The user's account at another mail provider, whose address is the sender of the current transaction.
#[derive(Debug)]
pub(super) struct ProviderSender {
    address: EmailAddress,
    /// The name of the queue that sends through the provider, and that takes all recipients of the message.
    pub(super) queue: DomainName,
}

impl SmtpSession {
    /// Decides at MAIL whether the message is sent through the provider of a connected account. Local senders need no store read.
    pub(super) async fn choose_provider(&mut self, mail: &Mail) -> Result<(), SmtpReply> {
        self.state.provider = None;
        let Some(account) = self.login().map(|login| login.account) else {
            return Ok(());
        };
        let directory = self.directory();
        let address = match &mail.reverse_path {
            ReversePath::Address(address) if directory.is_hosted_elsewhere(address) => address.clone(),
            _ => return Ok(()),
        };

        let read = move |store: &Store| {
            let view = store.snapshot();
            let source = directory.provider_sender(&view, account, &address)?;
            let is_turned_off = directory.is_provider_turned_off(&view, account, &address)?;
            Ok::<_, StoreError>((source, is_turned_off))
        };
        let source = match Box::pin(self.parts.node.try_read(read)).await {
            Ok((Some(source), _)) => source,
            // Refuse the sender even if this listener does not otherwise check sender addresses, because an address at another
            // mail provider may be used only through that provider.
            Ok((None, true)) => {
                let text = format!("Cannot send from this address: {SENDING_TURNED_OFF}");
                return Err(SmtpReply::new("550 5.7.1", &text));
            }
            Ok((None, false)) => return Ok(()),
            Err(error) => {
                tracing::error!(target: "angarium::smtp", %account, %error, "cannot read the connected accounts");
                return Err(table::LOCAL_ERROR);
            }
        };
        if matches!(source.state, SourceState::WrongPassword(_)) {
            return Err(SmtpReply::new(
                "550 5.7.8",
                "The provider of this address has refused the password; enter it again under Connected accounts",
            ));
        }

        self.state.provider = Some(Arc::new(ProviderSender {
            queue: provider_queue(&source).or(Err(table::LOCAL_ERROR))?,
            address: source.address,
        }));
        Ok(())
    }

    /// Whether `address` is the user's address at another mail provider, through which the current message is sent.
    pub(super) fn is_provider_address(&self, address: &EmailAddress) -> bool {
        let provider = self.state.provider.as_ref();
        provider.is_some_and(|provider| provider.address.lookup_key() == address.lookup_key())
    }
}
