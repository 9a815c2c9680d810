//! One interface to the mail at a provider, for IMAP and POP3.

use std::time::Duration;

use auth::Secret;
use message::{Timestamp, mailbox::SystemFlags};
use migration::provider::{CheckedProvider, ProviderError, RemoteInbox};
use runtime::admin::AdminContext;
use store::record::fetching::{ConnectedAccount, FetchProtocol};
use tokio::time::timeout;

use crate::{FetchService, error::FetchError, pop3::Pop3Client};

/// The timeout for a login at the provider, from the DNS query to the open mailbox.
const LOGIN_TIME: Duration = Duration::from_secs(45);

/// Names a message at a provider until the mailbox there is rebuilt.
pub(crate) type RemoteId = [u8; 16];

/// Derives a message's id from its name at the provider and its size. The size is included because a broken server gives old names to
/// new messages.
pub(crate) fn remote_id(name: &str, bytes: u32) -> RemoteId {
    let mut id = RemoteId::default();
    let mut hasher = blake3::Hasher::new();
    hasher.update(&bytes.to_be_bytes()).update(name.as_bytes());
    hasher.finalize_xof().fill(&mut id);
    id
}

/// A message as the provider lists it.
pub(crate) struct RemoteMessage {
    pub(crate) id: RemoteId,
    /// The UID, or the number in this POP3 session.
    pub(crate) number: u32,
    /// The size in bytes as the provider reports it, which may be wrong.
    pub(crate) bytes: u32,
    pub(crate) date: Option<Timestamp>,
    pub(crate) flags: SystemFlags,
}

/// Which messages are listed. POP3 always lists all.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Listing {
    All,
    New,
}

impl RemoteMessage {
    /// Makes the id differ from all ids of other mailboxes. After a change of the server or the login name, an equal UID must not
    /// pass for a fetched message, which would be deleted unread.
    pub(crate) fn bind_to(&mut self, source: &ConnectedAccount) {
        let name = format!(
            "{} {} {:x}",
            source.server,
            source.user,
            u128::from_be_bytes(self.id)
        );
        self.id = remote_id(&name, self.bytes);
    }
}

pub(crate) enum Connection {
    Imap(RemoteInbox),
    Pop3(Pop3Client),
}

impl Connection {
    /// Checks the addresses of the server, connects with verified TLS, and logs in.
    pub(crate) async fn open(
        context: &AdminContext,
        source: &ConnectedAccount,
        password: &Secret,
    ) -> Result<Self, FetchError> {
        match timeout(LOGIN_TIME, Box::pin(Self::log_in(context, source, password))).await {
            Ok(opened) => opened,
            Err(_) => Err(FetchError::Failed(format!(
                "{} has not answered within {LOGIN_TIME:?}",
                source.server
            ))),
        }
    }

    async fn log_in(
        context: &AdminContext,
        source: &ConnectedAccount,
        password: &Secret,
    ) -> Result<Self, FetchError> {
        let config = context.config();
        let web = context
            .service::<FetchService>()?
            .web
            .client(&config)
            .map_err(FetchError::failed)?;
        let provider = CheckedProvider::resolve(web, &config, &source.server, &source.user, password).await?;

        Ok(match source.protocol {
            FetchProtocol::Imap => {
                Self::Imap(RemoteInbox::open(&provider, source.delete_after.is_some()).await?)
            }
            FetchProtocol::Pop3 => Self::Pop3(
                Pop3Client::open(&provider, source.server.is_starttls, &source.user, password).await?,
            ),
        })
    }

    pub(crate) async fn list(&mut self, listing: Listing) -> Result<Vec<RemoteMessage>, ProviderError> {
        let inbox = match self {
            Self::Imap(inbox) => inbox,
            Self::Pop3(client) => return client.list().await,
        };

        let mut messages = Vec::new();
        for entry in inbox.list(listing == Listing::New).await? {
            messages.push(RemoteMessage {
                id: remote_id(&format!("{} {}", inbox.uid_validity(), entry.uid), entry.bytes),
                number: entry.uid,
                bytes: entry.bytes,
                date: entry.date,
                flags: entry.flags,
            });
        }
        Ok(messages)
    }

    /// How many messages the provider has, but has left out of its last full listing.
    pub(crate) const fn unlisted(&self) -> usize {
        match self {
            Self::Imap(inbox) => inbox.unlisted(),
            Self::Pop3(_) => 0,
        }
    }

    /// Whether the provider may have older messages than those in the last full listing, without counting them.
    pub(crate) const fn may_hide_older(&self) -> bool {
        match self {
            Self::Imap(inbox) => inbox.may_hide_older(),
            Self::Pop3(_) => false,
        }
    }

    /// Whether the last full listing of the mailbox is known to be complete.
    pub(crate) const fn has_listed_all(&self) -> bool {
        self.unlisted() == 0 && !self.may_hide_older()
    }

    pub(crate) async fn begin_message(&mut self, number: u32) -> Result<(), ProviderError> {
        match self {
            Self::Imap(inbox) => inbox.begin_message(number).await,
            Self::Pop3(client) => client.command(format!("RETR {number}").as_bytes()).await,
        }
    }

    /// The next piece of the message that is being downloaded. `None` when the message is complete.
    pub(crate) async fn next_piece(&mut self) -> Result<Option<Vec<u8>>, ProviderError> {
        match self {
            Self::Imap(inbox) => inbox.next_piece().await,
            Self::Pop3(client) => client.next_piece().await,
        }
    }

    /// Deletes messages at the provider. POP3 deletes them only when the connection is [closed](Self::close).
    pub(crate) async fn delete(&mut self, numbers: &[u32]) -> Result<(), ProviderError> {
        match self {
            Self::Imap(inbox) => inbox.delete(numbers).await,
            Self::Pop3(client) => {
                for number in numbers {
                    client.command(format!("DELE {number}").as_bytes()).await?;
                }
                Ok(())
            }
        }
    }

    pub(crate) async fn close(&mut self) -> Result<(), ProviderError> {
        match self {
            Self::Imap(inbox) => inbox.log_out().await,
            Self::Pop3(client) => client.command(b"QUIT").await,
        }
    }
}
