//! DKIM signatures and ARC chains, with their keys from DNS.

use dkim::{Signature, SignatureFault, SignedHeader};
use message::Timestamp;

use crate::dns::{normal_name, records, texts};
use crate::{AuthResult, Dns, RecordType};

/// The most key records of a selector that are tried. There should be only one. RFC 6376 §3.6.2.2
const MAX_KEYS: usize = 3;

/// The result for one signature.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dkim {
    /// Pass, fail or an error.
    pub outcome: AuthResult,
    /// The signing domain; empty if it is malformed.
    pub domain: String,
    /// The name of the key; empty if it is malformed.
    pub selector: String,
    /// Why the signature did not pass.
    pub reason: Option<&'static str>,
}

pub(crate) async fn verify(
    dns: &impl Dns,
    header: &SignedHeader<'_>,
    signature: &Signature<'_>,
    now: Timestamp,
) -> Dkim {
    let (domain, selector) = (normal_name(signature.domain()), normal_name(signature.selector()));
    let verified = async {
        let with_key = header.check(signature, now)?;
        let Ok(keys) = records(dns, &format!("{selector}._domainkey.{domain}"), RecordType::Txt).await else {
            return Ok((AuthResult::TempError, Some("key lookup failed")));
        };
        let no_key = Err(SignatureFault::Unusable("no key"));
        texts(&keys)
            .take(MAX_KEYS)
            .map(with_key)
            .reduce(Result::or)
            .unwrap_or(no_key)?;
        Ok((AuthResult::Pass, None))
    };
    let (outcome, reason) = verified.await.unwrap_or_else(|fault| match fault {
        SignatureFault::Mismatch(why) => (AuthResult::Fail, Some(why)),
        SignatureFault::Unusable(why) => (AuthResult::PermError, Some(why)),
    });
    Dkim {
        outcome,
        domain,
        selector,
        reason,
    }
}

/// Verifies the ARC chain. Every error makes it fail, even a DNS error. RFC 8617 §5.2.1
pub(crate) async fn verify_chain(dns: &impl Dns, header: &SignedHeader<'_>, now: Timestamp) -> AuthResult {
    let Some(signatures) = header.arc_signatures() else {
        return AuthResult::Fail;
    };
    for signature in &signatures {
        if verify(dns, header, signature, now).await.outcome != AuthResult::Pass {
            return AuthResult::Fail;
        }
    }
    if signatures.is_empty() {
        AuthResult::None
    } else {
        AuthResult::Pass
    }
}
