//! SCRAM, the server's side. RFC 5802 §3, §5, §7

use base64ct::{Base64, Encoding};
use subtle::ConstantTimeEq;

use super::{ExchangeContext, Mechanism, Refusal};
use crate::secret::Secret;
use crate::verifier::{KEY_LENGTH, ScramVerifier};

/// Octets of the server's part of the nonce.
pub const NONCE_LENGTH: usize = 18;
/// The most characters of the client's part of the nonce.
const MAX_CLIENT_NONCE: usize = 256;

/// The channel bindings of a TLS connection, which are the same on both of its ends.
#[derive(Debug, Clone, Default)]
pub struct Bindings {
    /// Keying material of TLS 1.3, or of TLS 1.2 with the extended master secret. RFC 9266
    pub exporter: Option<Secret>,
    /// The hash of the server's certificate. RFC 5929 §4
    pub end_point: Option<Secret>,
}

impl Bindings {
    /// The binding of this registered name. tls-unique does not exist in TLS 1.3 (RFC 9266 §1).
    fn of_name(&self, name: &str) -> Option<&Secret> {
        match name {
            "tls-exporter" => self.exporter.as_ref(),
            "tls-server-end-point" => self.end_point.as_ref(),
            _ => None,
        }
    }
}

/// What the client says about channel binding. RFC 5802 §6
#[derive(Debug, Clone, PartialEq, Eq)]
enum BindingFlag {
    /// `n`: the client does not support channel binding.
    Unsupported,
    /// `y`: the client supports channel binding, and thinks that the server does not.
    NotOffered,
    /// `p=name`: the client uses the channel binding with this name.
    Used(Box<str>),
}

/// The parsed client-first-message of RFC 5802.
#[derive(Debug)]
pub(super) struct ClientFirst {
    binding: BindingFlag,
    pub(super) identity: Option<String>,
    pub(super) name: String,
    /// The GS2 header, which the client repeats in its proof.
    header: Box<str>,
    /// The client-first-message without its GS2 header (client-first-message-bare).
    bare: Box<str>,
    nonce: Box<str>,
}

impl ClientFirst {
    pub(super) fn parse(message: &[u8]) -> Result<Self, Refusal> {
        let text = parse_utf8(message)?;
        let mut parts = text.splitn(3, ',');
        let (Some(flag), Some(identity), Some(bare)) = (parts.next(), parts.next(), parts.next()) else {
            return Err(Refusal::Malformed("no GS2 header"));
        };
        let binding = match (flag, flag.strip_prefix("p=")) {
            ("n", _) => BindingFlag::Unsupported,
            ("y", _) => BindingFlag::NotOffered,
            (_, Some(name)) if !name.is_empty() => BindingFlag::Used(name.into()),
            _ => return Err(Refusal::Malformed("channel binding flag")),
        };
        let identity = match identity.strip_prefix("a=") {
            Some(name) => Some(parse_name(name)?),
            None if identity.is_empty() => None,
            None => return Err(Refusal::Malformed("authorization identity")),
        };
        let mut attributes = bare.split(',');
        let name = parse_name(attribute(attributes.next(), "n=")?)?;
        let nonce = attribute(attributes.next(), "r=")?;
        attributes.try_for_each(check_extension)?;
        let is_printable = nonce.bytes().all(|octet| octet.is_ascii_graphic());
        if !is_printable || !(1..=MAX_CLIENT_NONCE).contains(&nonce.len()) {
            return Err(Refusal::Malformed("nonce"));
        }
        Ok(Self {
            binding,
            identity,
            name,
            header: text.strip_suffix(bare).unwrap_or_default().into(),
            bare: bare.into(),
            nonce: nonce.into(),
        })
    }

    /// Checks the client's channel binding flag against what the server has offered. RFC 5802 §6
    pub(super) fn check_binding(
        &self,
        mechanism: Mechanism,
        context: &ExchangeContext,
    ) -> Result<(), Refusal> {
        let is_plus = mechanism == Mechanism::ScramSha256Plus;
        match &self.binding {
            BindingFlag::Used(name) if is_plus && context.bindings.of_name(name).is_some() => Ok(()),
            BindingFlag::Used(_) if is_plus => Err(Refusal::Binding),
            BindingFlag::NotOffered if context.plus_offered => Err(Refusal::Downgrade),
            BindingFlag::Unsupported | BindingFlag::NotOffered if !is_plus => Ok(()),
            _ => Err(Refusal::Malformed("channel binding flag of another mechanism")),
        }
    }

    pub(super) fn answer(self, verifier: ScramVerifier, nonce: &str) -> ServerFirst {
        let nonce = format!("{}{nonce}", self.nonce);
        let salt = Base64::encode_string(verifier.salt());
        let message = format!("r={nonce},s={salt},i={}", verifier.iterations());
        ServerFirst {
            client: self,
            verifier,
            nonce,
            message,
        }
    }
}

/// server-first-message, and what is needed to verify the client's proof.
#[derive(Debug)]
pub(super) struct ServerFirst {
    client: ClientFirst,
    verifier: ScramVerifier,
    nonce: String,
    message: String,
}

impl ServerFirst {
    pub(super) fn message(&self) -> &[u8] {
        self.message.as_bytes()
    }

    /// Verifies client-final-message and returns server-final-message.
    pub(super) fn verify(&self, message: &[u8], bindings: &Bindings) -> Result<Vec<u8>, Refusal> {
        let text = parse_utf8(message)?;
        let (unproven, proof) = text.rsplit_once(",p=").ok_or(Refusal::Malformed("no proof"))?;
        let mut attributes = unproven.split(',');
        let binding = decode(attribute(attributes.next(), "c=")?)?;
        let nonce = attribute(attributes.next(), "r=")?;
        attributes.try_for_each(check_extension)?;
        let proof: [u8; KEY_LENGTH] = decode(proof)?
            .try_into()
            .map_err(|_| Refusal::Malformed("length of the proof"))?;
        if nonce != self.nonce {
            return Err(Refusal::Malformed("another nonce"));
        }
        self.verify_binding(&binding, bindings)?;
        let auth_message = format!("{},{},{unproven}", self.client.bare, self.message);
        if !self.verifier.accepts(auth_message.as_bytes(), &proof) {
            return Err(Refusal::Proof);
        }
        let signature = self.verifier.server_signature(auth_message.as_bytes());
        Ok(format!("v={}", Base64::encode_string(&signature)).into_bytes())
    }

    /// The client repeats the GS2 header, and adds the binding. RFC 5802 §7
    fn verify_binding(&self, binding: &[u8], bindings: &Bindings) -> Result<(), Refusal> {
        let header = self.client.header.as_bytes();
        let given = binding.strip_prefix(header).ok_or(Refusal::Binding)?;
        let matches = match &self.client.binding {
            BindingFlag::Unsupported | BindingFlag::NotOffered => given.is_empty(),
            BindingFlag::Used(name) => {
                let expected = bindings.of_name(name);
                expected.is_some_and(|expected| bool::from(expected.expose().ct_eq(given)))
            }
        };
        if matches { Ok(()) } else { Err(Refusal::Binding) }
    }
}

pub(super) fn encode_nonce(nonce: [u8; NONCE_LENGTH]) -> String {
    Base64::encode_string(&nonce)
}

fn parse_utf8(message: &[u8]) -> Result<&str, Refusal> {
    std::str::from_utf8(message).map_err(|_| Refusal::Malformed("not UTF-8"))
}

/// Decodes a saslname: `=2C` is a comma, `=3D` an equals sign. RFC 5802 §5.1
pub(super) fn parse_name(text: &str) -> Result<String, Refusal> {
    let mut parts = text.split('=');
    let mut name = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        name += &match (part.strip_prefix("2C"), part.strip_prefix("3D")) {
            (Some(rest), _) => format!(",{rest}"),
            (_, Some(rest)) => format!("={rest}"),
            _ => return Err(Refusal::Malformed("login name")),
        };
    }
    Ok(name)
}

fn attribute<'a>(attribute: Option<&'a str>, prefix: &'static str) -> Result<&'a str, Refusal> {
    let value = attribute.and_then(|attribute| attribute.strip_prefix(prefix));
    value.ok_or(Refusal::Malformed("an attribute is missing"))
}

/// Unknown extensions are ignored, except for `m=`, a mandatory one. RFC 5802 §5.1
fn check_extension(attribute: &str) -> Result<(), Refusal> {
    match attribute.as_bytes() {
        [b'm', b'=', ..] => Err(Refusal::Malformed("unknown mandatory extension")),
        [name, b'=', _, ..] if name.is_ascii_alphabetic() => Ok(()),
        _ => Err(Refusal::Malformed("extension")),
    }
}

fn decode(text: &str) -> Result<Vec<u8>, Refusal> {
    Base64::decode_vec(text).map_err(|_| Refusal::Malformed("base64"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 7677 §3.
    #[test]
    fn the_example_of_the_rfc_is_accepted() {
        let salt = Base64::decode_vec("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
        let verifier = ScramVerifier::create(&Secret::new("pencil"), salt.try_into().unwrap(), 4096).unwrap();
        let first = ClientFirst::parse(b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO").unwrap();
        let first = first.answer(verifier, "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0");
        let challenge =
            "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        assert_eq!(first.message, challenge);
        let last = b"c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                     p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
        let answer = first.verify(last, &Bindings::default()).unwrap();
        assert_eq!(answer, b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
    }

    #[test]
    fn first_messages_are_parsed() {
        let check = |message: &str, expected: Option<(BindingFlag, Option<&str>, &str)>| {
            let first = ClientFirst::parse(message.as_bytes()).ok();
            let parsed = first
                .as_ref()
                .map(|first| (first.binding.clone(), first.identity.as_deref(), &*first.name));
            assert_eq!(parsed, expected, "{message:?}");
        };
        check("n,,n=user,r=x", Some((BindingFlag::Unsupported, None, "user")));
        check(
            "y,a=b=2Cc,n=a=3Db,r=x,x=1",
            Some((BindingFlag::NotOffered, Some("b,c"), "a=b")),
        );
        let used = BindingFlag::Used("tls-exporter".into());
        check("p=tls-exporter,,n=ü,r=x", Some((used, None, "ü")));
        for message in [
            "",
            "n,,",
            "n,n=user,r=x",
            "n,,r=x,n=user",
            "n,,n=user,r=",
            "n,,n=us=er,r=x",
            "n,,n=user=2c,r=x",
            "n,b=c,n=user,r=x",
            "n,,m=x,n=user,r=x",
            "n,,n=user,r=x,m=x",
            "n,,n=user,r=x,",
            "n,,n=user,r=x,xx",
            "n,,n=user,r=x y",
            "q,,n=user,r=x",
            "p=,,n=user,r=x",
        ] {
            check(message, None);
        }
        check(&format!("n,,n=user,r={}", "x".repeat(257)), None);
        assert!(ClientFirst::parse(b"n,,n=\xff,r=x").is_err());
    }
}
