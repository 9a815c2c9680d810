//! AUTH, the client's side. RFC 4954

use std::collections::VecDeque;

use auth::sasl::{Bindings, ClientProof, NONCE_LENGTH, ScramClient, cram_md5};
use auth::{Secret, saslprep};
use base64ct::{Base64, Encoding};

use super::extensions::ServerExtensions;
use super::reply::ServerReply;

const SCRAM: &str = "SCRAM-SHA-256";

/// The mechanisms in the order in which they are tried.
pub(super) const MECHANISMS: [&str; 5] = ["XOAUTH2", SCRAM, "PLAIN", "LOGIN", "CRAM-MD5"];

/// Whether the next mechanism is tried after a refusal. Servers offer SCRAM although some of their passwords do not work with it.
/// Otherwise 535 means a wrong password, and repeating that would lock the account sooner.
///
/// This gives an attacker nothing: whoever can make SCRAM fail can also remove it from the offer.
pub(super) fn allows_next_mechanism(refused: &str, reply: &ServerReply) -> bool {
    refused == SCRAM || (reply.code >= 500 && reply.code != 535)
}

/// How to log in.
#[derive(Debug, Clone)]
pub struct ClientLogin {
    /// The name of the account.
    pub name: String,
    /// What proves it.
    pub proof: LoginProof,
    /// Random octets for SCRAM, others for each connection.
    pub nonce: [u8; NONCE_LENGTH],
}

/// What proves that the client may use an account.
#[derive(Debug, Clone)]
pub enum LoginProof {
    /// A password, for SCRAM-SHA-256, PLAIN, LOGIN and CRAM-MD5.
    Password(Secret),
    /// An access token of OAuth 2.0, for XOAUTH2.
    Token(Secret),
}

/// An exchange that has begun.
pub(super) enum LoginExchange {
    /// The next responses, whatever the challenges are.
    Fixed(VecDeque<Secret>),
    ScramFirst(ScramClient, Secret),
    ScramFinal(ClientProof),
    /// With the name and the password.
    CramMd5(String, Secret),
    /// The server has proved that it knows the password.
    Proven,
}

impl LoginExchange {
    /// Returns the exchange with the arguments of AUTH, or `None` if the mechanism cannot be used.
    ///
    /// `tls` are the channel bindings, `is_private` is whether the password or token itself may be sent.
    pub(super) fn begin(
        mechanism: &str,
        login: &ClientLogin,
        offered: &ServerExtensions,
        tls: Option<&Bindings>,
        is_private: bool,
    ) -> Option<(Self, String)> {
        let name = login.name.as_bytes();
        match (mechanism, &login.proof) {
            (SCRAM, LoginProof::Password(password)) => Self::scram(login, password, offered, tls),
            _ if !is_private || !offered.has_mechanism(mechanism) => None,
            ("XOAUTH2", LoginProof::Token(token)) => {
                let initial = [b"user=", name, b"\x01auth=Bearer ", token.expose(), b"\x01\x01"].concat();
                // The challenge that follows is the description of an error, which wants an empty response.
                Some((
                    Self::Fixed([Secret::new("")].into()),
                    arguments(mechanism, &initial),
                ))
            }
            ("PLAIN", LoginProof::Password(password)) => {
                let initial = Secret::new([b"\0", name, b"\0", password.expose()].concat());
                let arguments = arguments(mechanism, initial.expose());
                // Some servers ignore an initial response, and ask for it.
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

    fn scram(
        login: &ClientLogin,
        password: &Secret,
        offered: &ServerExtensions,
        tls: Option<&Bindings>,
    ) -> Option<(Self, String)> {
        let exporter = tls.and_then(|tls| tls.exporter.as_ref());
        let end_point = tls.and_then(|tls| tls.end_point.as_ref());
        let binding = exporter
            .map(|octets| ("tls-exporter", octets.expose()))
            .or(end_point.map(|octets| ("tls-server-end-point", octets.expose())))
            .filter(|_| offered.has_mechanism("SCRAM-SHA-256-PLUS"));
        let has_scram = binding.is_some() || offered.has_mechanism("SCRAM-SHA-256");
        if has_scram && saslprep::for_scram(password).is_some() {
            let client = ScramClient::new(&login.name, &Base64::encode_string(&login.nonce), binding);
            let mechanism = match binding {
                Some(_) => "SCRAM-SHA-256-PLUS",
                None => "SCRAM-SHA-256",
            };
            let arguments = arguments(mechanism, client.first().as_bytes());
            return Some((Self::ScramFirst(client, password.clone()), arguments));
        }

        None
    }

    /// The response to a challenge. `None` if the server does not follow the mechanism, or does not know the password.
    pub(super) fn respond(&mut self, challenge: &ServerReply) -> Option<String> {
        // A challenge that is not base64 does not matter to PLAIN and LOGIN.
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

    /// Whether the server may accept the log-in now.
    pub(super) const fn is_complete(&self) -> bool {
        matches!(self, Self::Fixed(_) | Self::Proven)
    }
}

fn arguments(mechanism: &str, initial: &[u8]) -> String {
    format!("{mechanism} {}", Base64::encode_string(initial))
}
