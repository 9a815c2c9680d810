//! The client's side of SMTP AUTH: chooses a SASL mechanism and answers its challenges. RFC 4954

use std::collections::VecDeque;

use auth::sasl::{Bindings, ClientProof, NONCE_LENGTH, ScramClient, cram_md5};
use auth::{Secret, saslprep};
use base64ct::{Base64, Encoding};

use super::extensions::ServerExtensions;
use super::reply::ServerReply;

const SCRAM: &str = "SCRAM-SHA-256";

/// The mechanisms in the order in which they are tried.
pub(super) const MECHANISMS: [&str; 5] = ["XOAUTH2", SCRAM, "PLAIN", "LOGIN", "CRAM-MD5"];

/// Whether the next SASL mechanism is tried after the server has refused the mechanism `refused`. A refusal of SCRAM always
/// allows that, because servers offer SCRAM even if some of their stored passwords do not work with it. With other mechanisms,
/// 535 means a wrong password, and further attempts would lock the account sooner.
///
/// The fallback gives an attacker nothing: whoever can make SCRAM fail can also remove it from the server's offer.
pub(super) fn allows_next_mechanism(refused: &str, reply: &ServerReply) -> bool {
    refused == SCRAM || (reply.code >= 500 && reply.code != 535)
}

/// The credentials with which the client logs in to a server.
#[derive(Debug, Clone)]
pub struct ClientLogin {
    /// The name of the account.
    pub name: String,
    /// The password or access token of the account.
    pub proof: LoginProof,
    /// Random bytes for SCRAM. Each connection needs a fresh nonce.
    pub nonce: [u8; NONCE_LENGTH],
}

/// The secret that proves that the client may use an account.
#[derive(Debug, Clone)]
pub enum LoginProof {
    /// A password, for SCRAM-SHA-256, PLAIN, LOGIN and CRAM-MD5.
    Password(Secret),
    /// An access token of OAuth 2.0, for XOAUTH2.
    Token(Secret),
}

/// The state of a SASL exchange that is in progress.
pub(super) enum LoginExchange {
    /// The remaining responses of a mechanism whose responses do not depend on the server's challenges.
    Fixed(VecDeque<Secret>),
    ScramFirst(ScramClient, Secret),
    ScramFinal(ClientProof),
    /// CRAM-MD5 before the server's challenge, with the account name and the password.
    CramMd5(String, Secret),
    /// The server has proved that it knows the password.
    Proven,
}

impl LoginExchange {
    /// Starts an exchange, and returns it with the arguments of the AUTH command. Returns `None` if the mechanism cannot be used.
    ///
    /// `tls` holds the channel bindings of an encrypted connection. `may_send_secret` says whether the password or token itself
    /// may be sent.
    pub(super) fn begin(
        mechanism: &str,
        login: &ClientLogin,
        offered: &ServerExtensions,
        tls: Option<&Bindings>,
        may_send_secret: bool,
    ) -> Option<(Self, String)> {
        let name = login.name.as_bytes();
        match (mechanism, &login.proof) {
            (SCRAM, LoginProof::Password(password)) => Self::begin_scram(login, password, offered, tls),
            _ if !may_send_secret || !offered.has_mechanism(mechanism) => None,
            ("XOAUTH2", LoginProof::Token(token)) => {
                let initial = [b"user=", name, b"\x01auth=Bearer ", token.expose(), b"\x01\x01"].concat();
                // In XOAUTH2, a challenge only describes an error, and the client must answer it with an empty response.
                Some((
                    Self::Fixed([Secret::new("")].into()),
                    format_arguments(mechanism, &initial),
                ))
            }
            ("PLAIN", LoginProof::Password(password)) => {
                let initial = Secret::new([b"\0", name, b"\0", password.expose()].concat());
                let arguments = format_arguments(mechanism, initial.expose());
                // Keep a copy of the initial SASL response, because some servers ignore it in the AUTH command and ask for it
                // again.
                Some((Self::Fixed([initial].into()), arguments))
            }
            ("LOGIN", LoginProof::Password(password)) => Some((
                Self::Fixed([Secret::new(name), password.clone()].into()),
                mechanism.to_owned(),
            )),
            ("CRAM-MD5", LoginProof::Password(password)) => Some((
                Self::CramMd5(login.name.clone(), password.clone()),
                mechanism.to_owned(),
            )),
            _ => None,
        }
    }

    /// Starts SCRAM, with channel binding if the connection is encrypted and the server offers SCRAM-SHA-256-PLUS. RFC 5802 §6
    fn begin_scram(
        login: &ClientLogin,
        password: &Secret,
        offered: &ServerExtensions,
        tls: Option<&Bindings>,
    ) -> Option<(Self, String)> {
        let exporter = tls.and_then(|tls| tls.exporter.as_ref());
        let end_point = tls.and_then(|tls| tls.end_point.as_ref());
        let binding = exporter
            .map(|bytes| ("tls-exporter", bytes.expose()))
            .or(end_point.map(|bytes| ("tls-server-end-point", bytes.expose())))
            .filter(|_| offered.has_mechanism("SCRAM-SHA-256-PLUS"));

        let has_scram = binding.is_some() || offered.has_mechanism("SCRAM-SHA-256");
        if !has_scram || saslprep::for_scram(password).is_none() {
            return None;
        }

        let client = ScramClient::new(&login.name, &Base64::encode_string(&login.nonce), binding);
        let mechanism = match binding {
            Some(_) => "SCRAM-SHA-256-PLUS",
            None => "SCRAM-SHA-256",
        };
        let arguments = format_arguments(mechanism, client.first().as_bytes());
        Some((Self::ScramFirst(client, password.clone()), arguments))
    }

    /// The response to a challenge. `None` if the server does not follow the mechanism, or does not know the password.
    pub(super) fn respond(&mut self, challenge: &ServerReply) -> Option<String> {
        // An undecodable challenge is treated as empty, because PLAIN and LOGIN ignore the text of their challenges.
        let challenge = challenge.lines().next().unwrap_or_default();
        let challenge = Base64::decode_vec(challenge).unwrap_or_default();
        let challenge = String::from_utf8(challenge).unwrap_or_default();

        let response = match self {
            Self::Fixed(responses) => responses.pop_front()?,
            Self::CramMd5(name, password) => {
                let response = cram_md5(name, password, &challenge)?;
                *self = Self::Fixed(VecDeque::new());
                response
            }
            Self::ScramFirst(client, password) => {
                let proof = client.prove(&challenge, password)?;
                let response = Secret::new(proof.message.as_bytes());
                *self = Self::ScramFinal(proof);
                response
            }
            Self::ScramFinal(proof) if proof.is_answered_by(&challenge) => {
                *self = Self::Proven;
                Secret::new("")
            }
            Self::ScramFinal(_) | Self::Proven => return None,
        };
        Some(Base64::encode_string(response.expose()))
    }

    /// Whether the exchange has gone far enough for a positive reply to be believed. With SCRAM, the server must first prove that
    /// it knows the password.
    pub(super) const fn is_complete(&self) -> bool {
        matches!(self, Self::Fixed(_) | Self::Proven)
    }
}

fn format_arguments(mechanism: &str, initial: &[u8]) -> String {
    format!("{mechanism} {}", Base64::encode_string(initial))
}
