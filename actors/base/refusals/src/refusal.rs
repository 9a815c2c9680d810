//! What is remembered of a refusal.

use std::{fmt, net::IpAddr};

use message::{DomainName, TenantId};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::record::ban::Network;

/// The length in bytes at which an escaped text is cut.
const MAX_TEXT: usize = 400;

/// A refused SMTP command or message. Equal refusals count as repeats. Texts from the client are [`escaped`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Refusal {
    /// What was refused.
    pub stage: Stage,
    /// The envelope sender, if the client got that far; empty for `<>`.
    pub from: Option<String>,
    /// The recipient. A refused message has one refusal for each recipient.
    pub to: Option<String>,
    /// The reply, with its codes.
    pub reason: String,
    /// The refused EHLO, MAIL or RCPT.
    pub command: Option<String>,
    /// The address of the client, or the one that its proxy has given.
    pub client: IpAddr,
    /// The name of the client after EHLO; empty before that.
    pub helo: String,
    /// The address of the account that has tried to send.
    pub login: Option<String>,
    /// The tenant and mailbox that the refusal concerns. Only operators see a refusal without an owner.
    pub owner: Option<Owner>,
}

/// What was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Stage {
    /// The client itself was refused: for its EHLO, or for sending data before the greeting.
    Client,
    /// The MAIL command was refused.
    Sender,
    /// The RCPT command was refused.
    Recipient,
    /// The DATA or BDAT command, or the text of the message, was refused.
    Message,
}

/// Whom a refusal concerns: the account that has logged in, or else a recipient in a domain of this server.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Owner {
    /// The owner's tenant at the time of the refusal.
    pub tenant: TenantId,
    /// The domain of the owner's address.
    pub domain: DomainName,
    /// The lookup key of the owner's address; `None` if the address is malformed.
    pub mailbox: Option<String>,
}

/// The account or network against which a refusal is counted, so that a flood of refusals is limited at its source.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Source<'a> {
    Account(&'a str),
    Network(Network),
}

impl Refusal {
    /// The client against which this refusal is counted: an account, an IPv4 address, or the /64 that one IPv6 host can use.
    pub(crate) fn source(&self) -> Source<'_> {
        self.source_within(32, 64)
    }

    /// The client's wider network, which is what one customer of an internet provider may have: an IPv4 /24 or an IPv6 /48. After a
    /// login, the account counts instead.
    pub(crate) fn source_network(&self) -> Source<'_> {
        self.source_within(24, 48)
    }

    fn source_within(&self, ipv4_prefix: u8, ipv6_prefix: u8) -> Source<'_> {
        match (&self.login, self.client.to_canonical()) {
            (Some(login), _) => Source::Account(login),
            (None, client @ IpAddr::V4(_)) => Source::Network(Network::of(client, ipv4_prefix)),
            (None, client @ IpAddr::V6(_)) => Source::Network(Network::of(client, ipv6_prefix)),
        }
    }

    pub(crate) fn tenant(&self) -> Option<TenantId> {
        self.owner.as_ref().map(|owner| owner.tenant)
    }

    /// All fields that can contain an address.
    pub(crate) fn texts(&self) -> impl Iterator<Item = &str> {
        let optional = [&self.from, &self.to, &self.command, &self.login];
        let texts = optional.into_iter().flatten().chain([&self.reason, &self.helo]);
        texts.map(String::as_str)
    }
}

impl fmt::Display for Source<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Account(login) => f.write_str(login),
            Self::Network(network) => network.fmt(f),
        }
    }
}

/// What a client has written, as one bounded line. Bytes that are not UTF-8 become `\xff`, and characters that control a
/// terminal or the direction of text `\u{1b}`.
#[must_use]
pub fn escaped(written: &[u8]) -> String {
    let mut text = String::new();
    for chunk in written.get(..=MAX_TEXT).unwrap_or(written).utf8_chunks() {
        for character in chunk.valid().chars() {
            if character.is_control() || is_invisible(character) {
                text.extend(character.escape_default());
            } else {
                text.push(character);
            }
        }
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }

    if text.len() > MAX_TEXT {
        text.truncate(text.floor_char_boundary(MAX_TEXT));
        text.push('\u{2026}');
    }
    text
}

/// Whether a character is a zero-width character, a line separator, or a control of the text direction.
const fn is_invisible(character: char) -> bool {
    matches!(
        character,
        '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{2069}' | '\u{feff}'
    )
}
