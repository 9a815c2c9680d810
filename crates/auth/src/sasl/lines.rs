//! SASL over text protocols: AUTH of SMTP (RFC 4954) and POP3 (RFC 5034), AUTHENTICATE of IMAP and ManageSieve.

use base64ct::{Base64, Encoding};

use super::Mechanism;
use crate::secret::Secret;

/// The longest line of an exchange in bytes, CRLF included. RFC 4954 §4
pub const MAX_LINE: usize = 12_288;

/// The mechanisms that a listener offers, in the order in which it lists them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Mechanisms {
    /// The mechanisms for connections without TLS.
    pub clear: Vec<Mechanism>,
    /// The mechanisms for connections with TLS. EXTERNAL is offered only to clients with a verified certificate.
    pub tls: Vec<Mechanism>,
}

/// What TLS says about a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientSecurity {
    /// There is no TLS.
    Clear,
    /// TLS without a client certificate.
    Encrypted,
    /// TLS with a verified client certificate.
    Certified,
}

/// A step of a log-in, in any protocol.
#[derive(Debug, Clone)]
pub enum LoginRequest {
    /// A log-in without SASL.
    Password {
        /// The command of the protocol, which logs show in place of a mechanism.
        command: &'static str,
        /// The login name.
        name: String,
        /// The password.
        password: Secret,
    },
    /// The beginning of a SASL exchange.
    Begin {
        /// One of the mechanisms that were offered.
        mechanism: Mechanism,
        /// The initial response.
        initial: Option<Secret>,
        /// Whether SCRAM-SHA-256-PLUS was offered.
        plus_offered: bool,
    },
    /// The response to a challenge.
    Response(Secret),
}

/// Why a line of an exchange is refused. The exchange is over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LineError {
    /// The mechanism is not offered.
    UnknownMechanism,
    /// The mechanism is offered with TLS only.
    TlsRequired,
    /// The client has cancelled the exchange.
    Cancelled,
    /// The line is not base64 with padding.
    NotBase64,
}

impl Mechanisms {
    /// Whether nobody can log in.
    pub const fn is_empty(&self) -> bool {
        self.clear.is_empty() && self.tls.is_empty()
    }

    /// The mechanisms that a client can use now.
    pub fn offered(&self, client: ClientSecurity) -> impl Iterator<Item = Mechanism> {
        let mechanisms = match client {
            ClientSecurity::Clear => &self.clear,
            ClientSecurity::Encrypted | ClientSecurity::Certified => &self.tls,
        };
        let is_certified = client == ClientSecurity::Certified;
        let mechanisms = mechanisms.iter().copied();
        mechanisms.filter(move |mechanism| *mechanism != Mechanism::External || is_certified)
    }

    /// Whether a client can use this mechanism now.
    pub fn offers(&self, client: ClientSecurity, mechanism: Mechanism) -> bool {
        self.offered(client).any(|offered| offered == mechanism)
    }

    /// The names of the mechanisms that a client can use now, separated by spaces.
    pub fn names(&self, client: ClientSecurity) -> String {
        Vec::from_iter(self.offered(client).map(Mechanism::name)).join(" ")
    }

    /// Parses the arguments of AUTH: a mechanism and perhaps an initial response.
    pub fn begin(
        &self,
        client: ClientSecurity,
        name: &[u8],
        initial: Option<&[u8]>,
    ) -> Result<LoginRequest, LineError> {
        let mechanism = Mechanism::of_name(name).ok_or(LineError::UnknownMechanism)?;
        if !self.offers(client, mechanism) {
            let needs_tls = client == ClientSecurity::Clear && self.tls.contains(&mechanism);
            return Err(if needs_tls {
                LineError::TlsRequired
            } else {
                LineError::UnknownMechanism
            });
        }
        // RFC 4954 §4: `=` is an empty initial response.
        let initial = initial.map(|text| decode(if text == b"=" { b"" } else { text }));
        Ok(LoginRequest::Begin {
            mechanism,
            initial: initial.transpose()?,
            plus_offered: self.offers(client, Mechanism::ScramSha256Plus),
        })
    }
}

/// Parses the response to a challenge.
pub fn parse_response(line: &[u8]) -> Result<Secret, LineError> {
    if line == b"*" {
        return Err(LineError::Cancelled);
    }
    decode(line)
}

/// The text of a challenge, to which the protocol adds `334 ` or `+ `.
pub fn encode_challenge(challenge: &[u8]) -> String {
    Base64::encode_string(challenge)
}

fn decode(text: &[u8]) -> Result<Secret, LineError> {
    let mut octets = vec![0; text.len() / 4 * 3];
    let length = Base64::decode(text, &mut octets)
        .map_err(|_| LineError::NotBase64)?
        .len();
    octets.truncate(length);
    Ok(Secret::new(octets))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mechanisms_depend_on_tls() {
        let mechanisms = Mechanisms {
            clear: vec![Mechanism::Login],
            tls: vec![Mechanism::External, Mechanism::Plain],
        };
        let begin = |client, name: &str| match mechanisms.begin(client, name.as_bytes(), None)? {
            LoginRequest::Begin { mechanism, .. } => Ok(mechanism),
            other => panic!("{other:?}"),
        };
        let check = |name, expected: [Result<Mechanism, LineError>; 3]| {
            use ClientSecurity::{Certified, Clear, Encrypted};
            assert_eq!(
                [Clear, Encrypted, Certified].map(|client| begin(client, name)),
                expected,
                "{name}"
            );
        };
        let unknown = Err(LineError::UnknownMechanism);
        let (plain, external) = (Ok(Mechanism::Plain), Ok(Mechanism::External));
        check("login", [Ok(Mechanism::Login), unknown, unknown]);
        check("PLAIN", [Err(LineError::TlsRequired), plain, plain]);
        check("EXTERNAL", [Err(LineError::TlsRequired), unknown, external]);
        check("CRAM-MD5", [unknown; 3]);
    }

    #[test]
    fn responses_are_base64_with_padding() {
        for (text, expected) in [
            ("", Ok(&b""[..])),
            ("AGEAYg==", Ok(b"\0a\0b")),
            ("*", Err(LineError::Cancelled)),
            ("=", Err(LineError::NotBase64)),
            ("YWI", Err(LineError::NotBase64)),
            ("YWI==", Err(LineError::NotBase64)),
            ("YWJj ", Err(LineError::NotBase64)),
            ("YW-_", Err(LineError::NotBase64)),
            // RFC 4648 §3.5: the unused bits must be 0.
            ("AB==", Err(LineError::NotBase64)),
        ] {
            let response = parse_response(text.as_bytes());
            assert_eq!(
                response.as_ref().map(Secret::expose).map_err(|why| *why),
                expected,
                "{text}"
            );
        }
        let mechanisms = Mechanisms {
            clear: vec![Mechanism::Plain],
            tls: Vec::new(),
        };
        let request = mechanisms.begin(ClientSecurity::Clear, b"PLAIN", Some(b"="));
        assert!(matches!(request, Ok(LoginRequest::Begin { initial: Some(it), .. }) if it.is_empty()));
    }

    #[test]
    fn a_request_says_whether_channel_binding_was_offered() {
        let mechanisms = Mechanisms {
            clear: vec![Mechanism::ScramSha256],
            tls: Mechanism::ALL.into(),
        };
        for (client, expected) in [(ClientSecurity::Clear, false), (ClientSecurity::Encrypted, true)] {
            let request = mechanisms.begin(client, b"SCRAM-SHA-256", None).unwrap();
            assert!(matches!(request, LoginRequest::Begin { plus_offered, .. } if plus_offered == expected));
        }
    }
}
