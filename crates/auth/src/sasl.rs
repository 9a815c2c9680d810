//! SASL (RFC 4422): the server's side of an exchange, from the first response to the decision.
//!
//! An [`Exchange`] knows no accounts. It asks for what it needs with an [`ExchangeStep`]. [`lines`] carries its messages over a
//! text protocol.

mod client;
mod cram;
pub mod lines;
mod scram;

use std::mem;

use message::Domain;

use crate::login::LoginName;
use crate::password::MAX_PASSWORD;
use crate::secret::Secret;
use crate::verifier::ScramVerifier;

pub use client::{ClientProof, ScramClient};
pub use cram::cram_md5;
pub use lines::Mechanisms;
pub use scram::{Bindings, NONCE_LENGTH};

/// The longest client message in bytes, except for messages with tokens.
const MAX_MESSAGE: usize = 4096;
/// The longest login name, in bytes. An address has at most 256.
const MAX_NAME: usize = 512;

/// A SASL mechanism.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mechanism {
    /// SCRAM-SHA-256 bound to the TLS connection. RFC 5802, RFC 7677
    ScramSha256Plus,
    /// SCRAM-SHA-256 without channel binding. RFC 5802, RFC 7677
    ScramSha256,
    /// The client certificate. RFC 4422 appendix A
    External,
    /// Name and password in one message. RFC 4616
    Plain,
    /// Asks for name and password one after the other. draft-murchison-sasl-login
    Login,
    /// An access token of OAuth 2.0. RFC 7628
    OAuthBearer,
    /// An access token of OAuth 2.0 in the older format of Google and Microsoft.
    XOAuth2,
}

impl Mechanism {
    /// All mechanisms, the best first.
    pub const ALL: [Self; 7] = [
        Self::ScramSha256Plus,
        Self::ScramSha256,
        Self::External,
        Self::Plain,
        Self::Login,
        Self::OAuthBearer,
        Self::XOAuth2,
    ];

    /// The mechanism of this name, in any case.
    pub fn of_name(name: &[u8]) -> Option<Self> {
        let mut all = Self::ALL.into_iter();
        all.find(|mechanism| mechanism.name().as_bytes().eq_ignore_ascii_case(name))
    }

    /// Whether the mechanism needs a [`ScramVerifier`].
    pub const fn is_scram(self) -> bool {
        matches!(self, Self::ScramSha256Plus | Self::ScramSha256)
    }

    /// Whether the mechanism carries an access token.
    pub const fn is_oauth(self) -> bool {
        matches!(self, Self::OAuthBearer | Self::XOAuth2)
    }

    /// The registered name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ScramSha256Plus => "SCRAM-SHA-256-PLUS",
            Self::ScramSha256 => "SCRAM-SHA-256",
            Self::External => "EXTERNAL",
            Self::Plain => "PLAIN",
            Self::Login => "LOGIN",
            Self::OAuthBearer => "OAUTHBEARER",
            Self::XOAuth2 => "XOAUTH2",
        }
    }
}

/// What an exchange must know about its connection.
#[derive(Debug, Clone, Default)]
pub struct ExchangeContext {
    /// The domain of login names without one.
    pub default_domain: Option<Domain>,
    /// The channel bindings of TLS.
    pub bindings: Bindings,
    /// Whether SCRAM-SHA-256-PLUS was offered. A client that claims otherwise has been deceived by an attacker.
    pub plus_offered: bool,
}

/// How an exchange continues.
#[derive(Debug)]
pub enum ExchangeStep {
    /// Send this to the client, and pass its response to [`Exchange::receive`].
    Challenge(Vec<u8>),
    /// Look up the verifier of this account and pass it to [`Exchange::verifier`].
    Verifier(LoginName),
    /// The end: verify this password of the account.
    Password(LoginName, Secret),
    /// The end: verify this access token, which must be for this account if one is named.
    Token(Option<LoginName>, Secret),
    /// The end: check that the client certificate belongs to this account, or find its only account.
    Certificate(Option<LoginName>),
    /// The end: the client has proved that it knows the password of the verifier.
    Proven(LoginName),
    /// The end: the client is refused.
    Refused(Option<LoginName>, Refusal),
}

/// Why an exchange is refused, for the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// A message does not follow the mechanism.
    #[error("malformed message: {0}")]
    Malformed(&'static str),
    /// The client wants to act as another account.
    #[error("the authorization identity is another account")]
    OtherAccount,
    /// The client thinks that channel binding was not offered: an attacker may have removed it. RFC 5802 §6
    #[error("the client did not see the offer of channel binding")]
    Downgrade,
    /// The client is bound to another TLS connection, or by an unknown binding.
    #[error("the channel binding does not match")]
    Binding,
    /// The proof does not match the verifier.
    #[error("wrong password")]
    Proof,
}

/// The server's state of one SASL exchange.
#[derive(Debug)]
pub struct Exchange {
    mechanism: Mechanism,
    context: ExchangeContext,
    progress: ExchangeState,
}

#[derive(Debug)]
enum ExchangeState {
    /// Nothing was received.
    Begun,
    /// LOGIN: the name was asked for.
    LoginName,
    /// LOGIN: the password was asked for.
    LoginPassword(LoginName),
    /// SCRAM: waits for the verifier.
    ScramVerifier(LoginName, scram::ClientFirst),
    /// SCRAM: salt and iterations were sent.
    ScramProof(LoginName, scram::ServerFirst),
    /// SCRAM: our signature was sent.
    ScramEnd(LoginName),
    Ended,
}

impl Exchange {
    /// Begins an exchange.
    pub const fn new(mechanism: Mechanism, context: ExchangeContext) -> Self {
        Self {
            mechanism,
            context,
            progress: ExchangeState::Begun,
        }
    }

    /// The mechanism of this exchange.
    pub const fn mechanism(&self) -> Mechanism {
        self.mechanism
    }

    /// Takes the initial response, if the client sent one.
    pub fn begin(&mut self, initial: Option<&[u8]>) -> ExchangeStep {
        match initial {
            Some(initial) => self.receive(initial),
            None if self.mechanism == Mechanism::Login => {
                self.progress = ExchangeState::LoginName;
                ExchangeStep::Challenge(b"Username:".to_vec())
            }
            // RFC 4422 §3.3: an empty challenge asks for the initial response.
            None => ExchangeStep::Challenge(Vec::new()),
        }
    }

    /// Takes a response of the client.
    pub fn receive(&mut self, response: &[u8]) -> ExchangeStep {
        self.process(response)
            .unwrap_or_else(|(name, why)| ExchangeStep::Refused(name, why))
    }

    /// Continues a SCRAM exchange with the verifier that [`ExchangeStep::Verifier`] has asked for. For an unknown account, the caller
    /// passes a fake verifier (a decoy). `nonce` must be random.
    pub fn verifier(&mut self, verifier: ScramVerifier, nonce: [u8; NONCE_LENGTH]) -> ExchangeStep {
        match mem::replace(&mut self.progress, ExchangeState::Ended) {
            ExchangeState::ScramVerifier(name, first) => {
                let first = first.answer(verifier, &scram::encode_nonce(nonce));
                let challenge = first.message().to_vec();
                self.progress = ExchangeState::ScramProof(name, first);
                ExchangeStep::Challenge(challenge)
            }
            _ => ExchangeStep::Refused(None, UNEXPECTED),
        }
    }

    fn process(&mut self, response: &[u8]) -> Result<ExchangeStep, (Option<LoginName>, Refusal)> {
        let anonymous = |why| (None, why);
        let limit = if self.mechanism.is_oauth() {
            lines::MAX_LINE
        } else {
            MAX_MESSAGE
        };
        if response.len() > limit {
            self.progress = ExchangeState::Ended;
            return Err(anonymous(Refusal::Malformed("too long")));
        }
        match (
            mem::replace(&mut self.progress, ExchangeState::Ended),
            self.mechanism,
        ) {
            (ExchangeState::Begun, Mechanism::Plain) => self.plain(response),
            (ExchangeState::Begun, Mechanism::OAuthBearer | Mechanism::XOAuth2) => {
                self.bearer(response).map_err(anonymous)
            }
            (ExchangeState::Begun | ExchangeState::LoginName, Mechanism::Login) => {
                self.progress = ExchangeState::LoginPassword(self.name(response).map_err(anonymous)?);
                Ok(ExchangeStep::Challenge(b"Password:".to_vec()))
            }
            (ExchangeState::LoginPassword(name), _) => match parse_password(response) {
                Ok(password) => Ok(ExchangeStep::Password(name, password)),
                Err(why) => Err((Some(name), why)),
            },
            (ExchangeState::Begun, Mechanism::External) if response.is_empty() => {
                Ok(ExchangeStep::Certificate(None))
            }
            (ExchangeState::Begun, Mechanism::External) => {
                let name = self.name(response).map_err(anonymous)?;
                Ok(ExchangeStep::Certificate(Some(name)))
            }
            (ExchangeState::Begun, Mechanism::ScramSha256 | Mechanism::ScramSha256Plus) => {
                self.scram(response)
            }
            (ExchangeState::ScramProof(name, first), _) => {
                match first.verify(response, &self.context.bindings) {
                    Ok(signature) => {
                        self.progress = ExchangeState::ScramEnd(name);
                        Ok(ExchangeStep::Challenge(signature))
                    }
                    Err(why) => Err((Some(name), why)),
                }
            }
            (ExchangeState::ScramEnd(name), _) if response.is_empty() => Ok(ExchangeStep::Proven(name)),
            (ExchangeState::ScramEnd(name), _) => Err((Some(name), UNEXPECTED)),
            (ExchangeState::LoginName | ExchangeState::ScramVerifier(..) | ExchangeState::Ended, _) => {
                Err((None, UNEXPECTED))
            }
        }
    }

    /// Parses the message of PLAIN, `[authzid] NUL authcid NUL passwd`. RFC 4616 §2
    fn plain(&self, response: &[u8]) -> Result<ExchangeStep, (Option<LoginName>, Refusal)> {
        let mut parts = response.split(|octet| *octet == 0);
        let (Some(identity), Some(name), Some(password), None) =
            (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return Err((None, Refusal::Malformed("not three parts")));
        };
        let password = parse_password(password).map_err(|why| (None, why))?;
        let identity = Some(identity).filter(|identity| !identity.is_empty());
        let name = self.authorize(name, identity)?;
        Ok(ExchangeStep::Password(name, password))
    }

    /// Parses the message of OAUTHBEARER, `n,a=name, ^A auth=Bearer token ^A ^A` (RFC 7628 §3.1); XOAUTH2 begins with `user=name`
    /// instead.
    fn bearer(&self, response: &[u8]) -> Result<ExchangeStep, Refusal> {
        let malformed = Refusal::Malformed("no bearer token");
        let text = str::from_utf8(response)
            .ok()
            .and_then(|text| text.strip_suffix("\x01\x01"));
        let (header, pairs) = text.and_then(|text| text.split_once('\x01')).ok_or(malformed)?;
        let name = match (self.mechanism, header.split(',').collect::<Vec<_>>().as_slice()) {
            (Mechanism::XOAuth2, _) => header.strip_prefix("user=").ok_or(malformed)?.to_owned(),
            (_, ["n" | "y", "", ""]) => String::new(),
            (_, ["n" | "y", name, ""]) => scram::parse_name(name.strip_prefix("a=").ok_or(malformed)?)?,
            _ => return Err(malformed),
        };
        let name = (!name.is_empty())
            .then(|| self.name(name.as_bytes()))
            .transpose()?;
        let authorization = pairs.split('\x01').find_map(|pair| pair.strip_prefix("auth="));
        let token = match authorization.ok_or(malformed)?.split_once(' ') {
            Some((scheme, token)) if scheme.eq_ignore_ascii_case("Bearer") => token.trim_start(),
            // RFC 7628 §4.3: a client without a token learns from the refusal where it gets one.
            _ => "",
        };
        Ok(ExchangeStep::Token(name, Secret::new(token)))
    }

    fn scram(&mut self, response: &[u8]) -> Result<ExchangeStep, (Option<LoginName>, Refusal)> {
        let first = scram::ClientFirst::parse(response).map_err(|why| (None, why))?;
        let identity = first.identity.as_ref().map(String::as_bytes);
        let name = self.authorize(first.name.as_bytes(), identity)?;
        if let Err(why) = first.check_binding(self.mechanism, &self.context) {
            return Err((Some(name), why));
        }
        self.progress = ExchangeState::ScramVerifier(name.clone(), first);
        Ok(ExchangeStep::Verifier(name))
    }

    /// Returns the login name, unless the client asks to act as another account (a different authorization identity).
    fn authorize(
        &self,
        name: &[u8],
        identity: Option<&[u8]>,
    ) -> Result<LoginName, (Option<LoginName>, Refusal)> {
        let name = self.name(name).map_err(|why| (None, why))?;
        let identity = identity.map(|identity| self.name(identity)).transpose();
        match identity.map_err(|why| (None, why))? {
            Some(identity) if identity.key() != name.key() => Err((Some(name), Refusal::OtherAccount)),
            _ => Ok(name),
        }
    }

    fn name(&self, octets: &[u8]) -> Result<LoginName, Refusal> {
        let text = parse_text(octets, MAX_NAME).ok_or(Refusal::Malformed("login name"))?;
        Ok(LoginName::new(text, self.context.default_domain.as_ref()))
    }
}

const UNEXPECTED: Refusal = Refusal::Malformed("not expected now");

fn parse_password(octets: &[u8]) -> Result<Secret, Refusal> {
    let text = parse_text(octets, MAX_PASSWORD);
    text.map(Secret::new).ok_or(Refusal::Malformed("password"))
}

/// UTF-8 that is neither empty nor too long and has no NUL.
fn parse_text(octets: &[u8], limit: usize) -> Option<&str> {
    let is_valid = (1..=limit).contains(&octets.len()) && !octets.contains(&0);
    std::str::from_utf8(octets).ok().filter(|_| is_valid)
}

#[cfg(test)]
mod tests;
