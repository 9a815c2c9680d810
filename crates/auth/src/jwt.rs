//! Verifies access tokens that are signed JSON Web Tokens (RFC 7519, RFC 8725).
//!
//! The type of the provider's key decides the algorithm. Keys and addresses in the header of a token are ignored.
//!
//! A login therefore needs no request to the provider. Opaque tokens and revocation would need introspection (RFC
//! 7662), which is not implemented.

use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED, ED25519, RSA_PKCS1_2048_8192_SHA256, RsaPublicKeyComponents, UnparsedPublicKey,
};
use base64ct::{Base64UrlUnpadded, Encoding};
use message::time::Timestamp;
use serde::Deserialize;
use serde_json::Value;

/// Seconds by which the clock of the provider may differ from ours.
const CLOCK_SKEW: f64 = 60.0;
/// The most keys that are tried for a token without a key id.
const MAX_TRIED_KEYS: usize = 4;

/// Why a token is refused, for the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// No known key verifies the signature. The provider may have a new key.
    #[error("the token is not signed by a key of the provider with RS256, ES256 or EdDSA")]
    Signature,
    /// The token is invalid for a reason other than its signature.
    #[error("the token {0}")]
    Invalid(&'static str),
}

const MALFORMED: TokenError = TokenError::Invalid("is not a signed JWT");

/// The public keys of a provider. RFC 7517 §5
#[derive(Debug, Deserialize)]
pub struct KeySet {
    keys: Vec<Value>,
}

/// What a token must say.
#[derive(Debug, Clone, Copy)]
pub struct ExpectedClaims<'a> {
    /// The value of `iss`.
    pub issuer: &'a str,
    /// A value of `aud`.
    pub audience: &'a str,
    /// The name of the claim with the login name.
    pub account_claim: &'a str,
}

impl KeySet {
    /// The login name in a valid token.
    pub fn verify(
        &self,
        token: &[u8],
        expected: ExpectedClaims<'_>,
        now: Timestamp,
    ) -> Result<String, TokenError> {
        self.claims(token, expected, now).map(|(name, _)| name)
    }

    /// The login name in a valid token, and all its claims.
    pub fn claims(
        &self,
        token: &[u8],
        expected: ExpectedClaims<'_>,
        now: Timestamp,
    ) -> Result<(String, Value), TokenError> {
        let token = str::from_utf8(token).map_err(|_| MALFORMED)?;
        let (signed, signature) = token.rsplit_once('.').ok_or(MALFORMED)?;
        let (header, claims) = signed.split_once('.').ok_or(MALFORMED)?;
        let (header, signature) = (json(header)?, decode(signature).ok_or(MALFORMED)?);
        // `crit` lists extensions that a verifier must understand, and none is supported. RFC 7515 §4.1.11
        if header.get("crit").is_some() {
            return Err(TokenError::Invalid("requires an extension"));
        }
        let (algorithm, id) = (text(&header, "alg").ok_or(MALFORMED)?, text(&header, "kid"));
        let keys = self.keys.iter().filter(|key| {
            (id.is_none() || text(key, "kid") == id)
                && text(key, "use").is_none_or(|purpose| purpose == "sig")
                && text(key, "alg").is_none_or(|name| name == algorithm)
        });
        keys.take(MAX_TRIED_KEYS)
            .find_map(|key| verify_signature(key, algorithm, signed.as_bytes(), &signature))
            .ok_or(TokenError::Signature)?;
        let claims = json(claims)?;
        let name = expected.account(&claims, now).map_err(TokenError::Invalid)?;
        Ok((name, claims))
    }
}

/// Verifies a token's signature with one JSON Web Key. RFC 7518 §3, §6, RFC 8037
fn verify_signature(key: &Value, algorithm: &str, signed: &[u8], signature: &[u8]) -> Option<()> {
    let octets = |name| decode(text(key, name)?);
    let verified = match (algorithm, text(key, "kty")?, text(key, "crv")) {
        ("RS256", "RSA", _) => {
            let (n, e) = (octets("n")?, octets("e")?);
            // Some providers put a zero sign byte before the RSA modulus.
            let (n, e) = (n.strip_prefix(&[0]).unwrap_or(&n), e.as_slice());
            RsaPublicKeyComponents { n, e }.verify(&RSA_PKCS1_2048_8192_SHA256, signed, signature)
        }
        ("ES256", "EC", Some("P-256")) => {
            let uncompressed = [vec![4], octets("x")?, octets("y")?].concat();
            UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, uncompressed).verify(signed, signature)
        }
        ("EdDSA", "OKP", Some("Ed25519")) => {
            UnparsedPublicKey::new(&ED25519, octets("x")?).verify(signed, signature)
        }
        _ => return None,
    };
    verified.ok()
}

impl ExpectedClaims<'_> {
    fn account(self, claims: &Value, now: Timestamp) -> Result<String, &'static str> {
        let require = |is_true: bool, why| is_true.then_some(()).ok_or(why);
        require(text(claims, "iss") == Some(self.issuer), "has another issuer")?;
        let is_for_us = match claims.get("aud") {
            Some(Value::Array(names)) => names.iter().any(|name| name == self.audience),
            name => name.is_some_and(|name| name == self.audience),
        };
        require(is_for_us, "has another audience")?;
        let now = now.as_secs() as f64;
        let end = claims.get("exp").and_then(Value::as_f64).ok_or("has no expiry")?;
        require(now < end + CLOCK_SKEW, "has expired")?;
        let start = claims.get("nbf").map_or(Some(now), Value::as_f64);
        require(
            start.is_some_and(|start| start <= now + CLOCK_SKEW),
            "is not valid yet",
        )?;
        let is_verified = claims
            .get("email_verified")
            .is_none_or(|it| it == true || it == "true");
        require(
            is_verified || self.account_claim != "email",
            "has an address that is not verified: the provider must set email_verified to true (Authentik: with a scope mapping)",
        )?;
        let name = text(claims, self.account_claim).ok_or("lacks the claim oauth.account_claim")?;
        require(
            self.account_claim != "email" || !is_private_google_account(claims),
            "is of a private Google account, which keeps an address after its owner has left",
        )?;
        Ok(name.to_owned())
    }
}

/// Whether Google has issued these claims for an address that it does not manage. Accounts of Google Workspace have the claim `hd`.
pub fn is_private_google_account(claims: &Value) -> bool {
    let issuer = text(claims, "iss").unwrap_or_default();
    issuer.trim_start_matches("https://") == "accounts.google.com" && text(claims, "hd").is_none()
}

fn text<'v>(object: &'v Value, name: &str) -> Option<&'v str> {
    object.get(name)?.as_str()
}

fn decode(text: &str) -> Option<Vec<u8>> {
    Base64UrlUnpadded::decode_vec(text).ok()
}

fn json(part: &str) -> Result<Value, TokenError> {
    serde_json::from_slice(&decode(part).ok_or(MALFORMED)?).map_err(|_| MALFORMED)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Made with PyJWT: the keys, then lines with a description, the result and a token.
    const TOKENS: &str = include_str!("jwt/tokens.txt");

    #[test]
    fn google_must_manage_the_address() {
        let expected = ExpectedClaims {
            issuer: "https://accounts.google.com",
            audience: "mail",
            account_claim: "email",
        };
        let mut claims =
            serde_json::json!({"iss": expected.issuer, "aud": "mail", "exp": 10, "email": "a@example.org"});
        assert!(
            expected
                .account(&claims, Timestamp::EPOCH)
                .unwrap_err()
                .contains("private")
        );

        claims["hd"] = "example.org".into();
        assert_eq!(
            expected.account(&claims, Timestamp::EPOCH).unwrap(),
            "a@example.org"
        );
    }

    #[test]
    fn accepts_only_valid_tokens() {
        let (keys, lines) = TOKENS.split_once('\n').unwrap();
        let keys: KeySet = serde_json::from_str(keys).unwrap();
        let expected = ExpectedClaims {
            issuer: "https://id.example",
            audience: "mail",
            account_claim: "email",
        };
        let verify = |token: &[u8]| keys.verify(token, expected, Timestamp::from_secs(1_000_000));
        for line in lines.lines() {
            let [what, result, token] = line.split('\t').collect::<Vec<_>>().try_into().unwrap();
            let found = verify(token.as_bytes()).unwrap_or_else(|why| why.to_string());
            assert!(found.contains(result), "{what}: {found}");
            for index in (0..token.len()).filter(|_| result.contains('@')).step_by(3) {
                let mut changed = token.as_bytes().to_vec();
                changed[index] ^= 1;
                assert!(
                    verify(&changed).is_err() && verify(&changed[..index]).is_err(),
                    "{what}: {index}"
                );
            }
        }
    }
}
