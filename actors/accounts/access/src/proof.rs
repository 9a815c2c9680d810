//! Proof that the user of a web session is at the keyboard: the password with the second factor, a passkey, or a new login at the
//! OpenID provider. Sensitive operations need a recent one, and an administrative role lapses without one.
//!
//! A proof is not stored. The browser gets a second cookie, which names the session and the time, and is signed with a key that all
//! nodes share. So whoever has copied the session's cookie gains nothing when its owner gives a proof.

use std::time::Duration;

use config::Config;
use directory::{DirectorySnapshot, access::IndexedCredential};
use message::Timestamp;
use operation_schema::{Problem, ProblemKind};
use serde::Serialize;
use store::record::access::Maker;

use crate::CredentialSecret;

/// How long after a login or a re-authentication a session may run sensitive operations.
pub const LIFETIME: Duration = Duration::from_mins(10);

/// The field name that marks a [`Problem`] as a request to re-authenticate.
const FIELD: &str = "proof";

/// A way in which the user of a web session can re-authenticate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum ProofKind {
    /// The account's password, with a code if it has a second factor.
    Password,
    /// One of the account's passkeys.
    Passkey,
    /// A new login at the OpenID provider.
    Provider,
    /// A new link from `angarium web`.
    Link,
}

/// The ways in which the user of a session can re-authenticate.
pub(crate) fn kinds(
    snapshot: &DirectorySnapshot,
    config: &Config,
    session: &IndexedCredential,
) -> Vec<ProofKind> {
    let Some(account) = session.record.grant.account() else {
        return match session.record.maker {
            Maker::Credential(_) => vec![ProofKind::Provider],
            Maker::Local | Maker::Account(..) => vec![ProofKind::Link],
        };
    };

    let mut kinds = Vec::new();
    if snapshot.password_fingerprint(account).is_some() {
        kinds.push(ProofKind::Password);
    }
    if !snapshot.passkeys_of(account).is_empty() {
        kinds.push(ProofKind::Passkey);
    }
    if config.oidc.issuer.is_some() && config.oidc.account_claim.is_some() {
        kinds.push(ProofKind::Provider);
    }
    kinds
}

/// The error that asks the user to re-authenticate. The handler of the request adds the [kinds](crate::Credential::proofs) that are
/// accepted.
#[must_use]
pub fn refusal(reason: &str) -> Problem {
    Problem::not_allowed(format!("{reason}; confirm that it is you, and try again")).in_field(FIELD)
}

/// Whether an error is a [`refusal`].
#[must_use]
pub fn is_refusal(problem: &Problem) -> bool {
    matches!(problem.kind, ProblemKind::NotAllowed) && problem.field.as_deref() == Some(FIELD)
}

/// Builds the signed cookie value that says when the user of a session has re-authenticated.
///
/// # Errors
/// Fails when the store has no key to sign it with.
pub fn seal(snapshot: &DirectorySnapshot, session: &str, at: Timestamp) -> Result<CredentialSecret, Problem> {
    let signature = signature(snapshot, session, at);
    let signature = signature.ok_or_else(|| Problem::unavailable("the key for proofs cannot be read"))?;
    Ok(CredentialSecret(format!("{}.{signature}", at.as_millis())))
}

/// Reads the time of the re-authentication from a cookie that [`seal`] has made. `None` unless the cookie was made for this session.
pub(crate) fn open(
    snapshot: &DirectorySnapshot,
    session: &str,
    cookie: &CredentialSecret,
) -> Option<Timestamp> {
    let (millis, given) = cookie.0.split_once('.')?;
    let at = Timestamp::from_millis(millis.parse().ok()?);

    // Comparing `blake3::Hash` values takes constant time, so timing reveals nothing about the signature.
    (blake3::Hash::from_hex(given).ok()? == signature(snapshot, session, at)?).then_some(at)
}

fn signature(snapshot: &DirectorySnapshot, session: &str, at: Timestamp) -> Option<blake3::Hash> {
    let key = snapshot.derived_key("angarium proof of a session")?;
    Some(blake3::keyed_hash(
        &key,
        format!("{session} {}", at.as_millis()).as_bytes(),
    ))
}
