//! Connected accounts: a user's mailboxes at other providers, from which this server fetches mail.

use std::{fmt, time::Duration};

use bytes::Bytes;
use message::{
    EmailAddress,
    id::{Id, MessageId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{Record, records};

records! {
    ConnectedAccounts: "connected accounts",
    FetchProgress: "progress of a connected account",
    FetchedMessage: "fetched message",
    PasswordKey: "key for the passwords of connected accounts",
    RefusedLogins: "refused logins of a connected account",
}

/// All mailboxes at other providers ("connected accounts") from which one local account fetches mail. They are in one record that
/// is replaced by compare-and-swap, so that concurrent additions cannot exceed the limit on their number.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConnectedAccounts(pub Vec<ConnectedAccount>);

/// A connected account: a user's mailbox at another provider, from which this server fetches mail. The code also calls it a
/// source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConnectedAccount {
    /// The id of the connected account, which is never reused and contains the time when it was added.
    pub id: Id,
    /// The user's address at the provider, unique within the account. Nothing proves that the user owns this address.
    pub address: EmailAddress,
    /// The protocol with which mail is fetched from `server`.
    pub protocol: FetchProtocol,
    /// The provider's server from which mail is fetched.
    pub server: ProviderServer,
    /// The provider's SMTP server, through which mail from `address` is sent, if the user has entered one.
    pub send_through: Option<ProviderServer>,
    /// The login name at the provider, for both fetching and sending.
    pub user: String,
    /// The encrypted password at the provider, for both fetching and sending.
    pub password: SealedPassword,
    /// How long a fetched message stays at the provider; forever if `None`.
    pub delete_after: Option<Duration>,
    /// Whether fetching from this provider is active, paused by the user, or stopped because of a wrong password.
    pub state: SourceState,
}

/// The protocol with which mail is fetched from another provider.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FetchProtocol {
    /// IMAP: mail is fetched from the INBOX, with IDLE if the server supports it.
    Imap,
    /// POP3: the server is polled at an interval.
    Pop3,
}

/// A provider's server that a user has entered. Because the host is user input, its IP addresses must be checked before each
/// connection.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ProviderServer {
    /// The host name in lower case, which the server's certificate must match.
    pub host: String,
    /// The TCP port, never 0.
    pub port: u16,
    /// Whether TLS begins with STARTTLS rather than at once. TLS is required in both cases.
    pub is_starttls: bool,
}

impl fmt::Display for ProviderServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// Whether mail is currently fetched from a connected account, which is a user's mailbox at another provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SourceState {
    /// Mail is being fetched from the provider.
    Active,
    /// The user has paused fetching. Sending through the provider still works.
    Paused,
    /// The provider has refused the password several times, the last time with this reply. More attempts could lock the user out
    /// of the provider.
    WrongPassword(String),
}

/// A password that is encrypted with AES-256-GCM.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedPassword {
    /// Whether the password was encrypted with the key in the setting `fetch.key`, rather than with the tenant's stored
    /// [`PasswordKey`].
    pub has_configured_key: bool,
    /// The nonce, the ciphertext and the tag.
    pub bytes: Bytes,
}

/// The key that encrypts the passwords that a tenant's users have stored for other mail providers. It is used while the setting
/// `fetch.key` is not set.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PasswordKey(pub [u8; 32]);

impl fmt::Debug for PasswordKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordKey(..)")
    }
}

/// The progress of fetching from a user's mailbox at another provider. Each commit of the fetching task replaces this record by
/// compare-and-swap, so that two concurrent tasks cannot both accept the same message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FetchProgress {
    /// A counter that grows with every commit of the task that fetches the mail, so that a compare-and-swap notices each commit.
    pub revision: u64,
    /// How many messages were fetched and accepted so far.
    pub fetched: u64,
    /// The id of the message that was fetched last.
    pub last_message: Option<MessageId>,
    /// Whether all mail that the provider had when the account was connected has been fetched.
    pub has_caught_up: bool,
    /// How many messages stay at the provider because they are too large or unreadable, or a spam or virus scanner has refused
    /// them.
    pub left_behind: u64,
    /// The failure that currently prevents fetching, if any.
    pub trouble: Option<FetchTrouble>,
}

/// A temporary failure to fetch mail from a user's mailbox at another provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FetchTrouble {
    /// When the first of the consecutive failures happened.
    pub since: Timestamp,
    /// Whether the cause is that the local account is over its quota.
    pub is_over_quota: bool,
    /// The error, for the user.
    pub text: String,
    /// Whether the user has been sent a message about this failure.
    pub is_reported: bool,
}

/// The consecutive logins that another mail provider has refused, although the stored password has worked before.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusedLogins {
    /// A hash of the encrypted password that the provider refused, which shows whether the user has entered a password since. The
    /// encryption is randomised, so the hash differs even if the user enters the same password again.
    pub password_digest: [u8; 32],
    /// How many logins in a row the provider has refused: at least 1.
    pub count: u32,
    /// When the latest login was refused.
    pub last: Timestamp,
}

/// A message at the provider that must not be fetched again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FetchedMessage {
    /// A hash of the provider's id for the message: UIDVALIDITY and UID, or the unique-id of POP3.
    pub remote_id: [u8; 16],
    /// What became of the message.
    pub outcome: FetchOutcome,
    /// Since when the provider has not listed the message. The record stays for a while, because the message may reappear when
    /// the provider rebuilds its mailbox.
    pub missing_since: Option<Timestamp>,
}

/// What became of a fetched message. Only a delivered message is ever deleted at the provider.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FetchOutcome {
    /// The fetched message has entered the mail queue with this id, and its delivery is not confirmed yet.
    Accepted(MessageId),
    /// The message was delivered here, as its delivery history has confirmed.
    Delivered(MessageId),
    /// The local account already had the message. Also used if the delivery could not be confirmed, because the message's
    /// delivery history had expired.
    AlreadyHere,
    /// The message was not delivered here: a spam or virus scanner has refused it, it was larger than the provider had said, or
    /// it left the queue undelivered.
    Refused,
}
