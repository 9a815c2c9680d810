//! SCRAM-SHA-256, the client's side. RFC 5802, RFC 7677

use std::fmt;

use base64ct::{Base64, Encoding};
use subtle::ConstantTimeEq;

use crate::secret::Secret;
use crate::verifier::ScramVerifier;

/// The client's state of one SCRAM login.
pub struct ScramClient {
    header: String,
    bare: String,
    nonce: String,
    /// The GS2 header and the channel binding.
    binding: Vec<u8>,
}

/// The proof of the client, and the expected answer of the server.
pub struct ClientProof {
    /// The client-final-message of RFC 5802, which is sent to the server.
    pub message: String,
    signature: [u8; 32],
}

impl ScramClient {
    /// Begins a login. `binding` is the registered name of a channel binding and its value. `nonce` must be random and printable,
    /// without a comma.
    pub fn new(name: &str, nonce: &str, binding: Option<(&str, &[u8])>) -> Self {
        let (header, bound) = match binding {
            Some((kind, octets)) => (format!("p={kind},,"), octets),
            None => ("n,,".to_owned(), &[][..]),
        };
        let name = name.replace('=', "=3D").replace(',', "=2C");
        Self {
            bare: format!("n={name},r={nonce}"),
            nonce: nonce.to_owned(),
            binding: [header.as_bytes(), bound].concat(),
            header,
        }
    }

    /// The client-first-message of RFC 5802, which opens the exchange.
    pub fn first(&self) -> String {
        format!("{}{}", self.header, self.bare)
    }

    /// Answers server-first-message. `None` if it is malformed, not meant for this client, or has too many or too few
    /// iterations, or if SASLprep forbids the password.
    pub fn prove(&self, challenge: &str, password: &Secret) -> Option<ClientProof> {
        let mut attributes = challenge.split(',');
        let nonce = attributes.next()?.strip_prefix("r=")?;
        let salt = Base64::decode_vec(attributes.next()?.strip_prefix("s=")?).ok()?;
        let iterations = attributes.next()?.strip_prefix("i=")?.parse().ok()?;
        if nonce.len() <= self.nonce.len() || !nonce.starts_with(&self.nonce) {
            return None;
        }
        let (client_key, verifier) = ScramVerifier::derive(password, &salt, iterations).ok()?;
        let unproven = format!("c={},r={nonce}", Base64::encode_string(&self.binding));
        let auth_message = format!("{},{challenge},{unproven}", self.bare);
        let mut proof = verifier.client_signature(auth_message.as_bytes());
        for (proof, key) in proof.iter_mut().zip(client_key.iter()) {
            *proof ^= key;
        }
        Some(ClientProof {
            message: format!("{unproven},p={}", Base64::encode_string(&proof)),
            signature: verifier.server_signature(auth_message.as_bytes()),
        })
    }
}

impl ClientProof {
    /// Whether server-final-message proves that the server has the verifier.
    pub fn is_answered_by(&self, message: &str) -> bool {
        let signature = message.strip_prefix("v=").map(Base64::decode_vec);
        matches!(signature, Some(Ok(octets)) if bool::from(octets.ct_eq(&self.signature)))
    }
}

impl fmt::Debug for ClientProof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClientProof(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 7677 §3.
    #[test]
    fn the_example_of_the_rfc_is_followed() {
        let client = ScramClient::new("user", "rOprNGfwEbeRWgbNEkqO", None);
        assert_eq!(client.first(), "n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
        let challenge =
            "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        let proof = client.prove(challenge, &Secret::new("pencil")).unwrap();
        assert_eq!(
            proof.message,
            "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
             p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
        );
        assert!(proof.is_answered_by("v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="));
        assert!(!proof.is_answered_by("v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G5="));
        assert!(!proof.is_answered_by("e=other-error"));
    }

    /// Attack 29, for a client.
    #[test]
    fn challenges_are_checked() {
        let client = ScramClient::new("user", "nonce", None);
        let check = |challenge: &str, is_proven: bool| {
            let proof = client.prove(challenge, &Secret::new("pencil"));
            assert_eq!(proof.is_some(), is_proven, "{challenge}");
        };
        check("r=nonceX,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096", true);
        check("r=nonceX,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4095", false);
        check("r=nonceX,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=1", false);
        check("r=nonceX,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=2147483648", false);
        check("r=nonceX,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=-1", false);
        check("r=nonce,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096", false);
        check("r=other,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096", false);
        check("r=nonceX,s=W22Za,i=4096", false);
        check("", false);
    }
}
