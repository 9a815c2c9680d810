//! Adds a set to the ARC chain of a message that is forwarded. RFC 8617 §5.1

use message::field::split_header;
use message::time::Timestamp;

use crate::arc::{MAX_SETS, SET, instance};
use crate::canonical::{Canonical, Field};
use crate::signature::{Signature, SignatureKind};
use crate::signer::SignedContent;
use crate::{KeyError, MessageSigner, SignatureIdentity, SignedHeader};

impl MessageSigner {
    /// Ends the message. Returns the three fields of an ARC set, to be written before the message.
    ///
    /// The set vouches for the topmost Authentication-Results, which must be the caller's own and end with the result for `arc`. The
    /// result is empty without such a field, and if the chain takes no further set.
    pub fn seal(self, identity: &SignatureIdentity<'_>, at: Timestamp) -> Result<String, KeyError> {
        let header = SignedHeader::without_body(&self.header);
        let Some(results) = header.named("authentication-results").first() else {
            return Ok(String::new());
        };
        let results = String::from_utf8_lossy(results.value);
        let Some(next) = NextSet::after(&header, &results) else {
            return Ok(String::new());
        };

        let number = format!("i={};", next.instance);
        let results = format!("ARC-Authentication-Results: {number}{results}");
        let content = SignedContent::of(&self.header, self.body, &["DKIM-Signature"]);
        let signature = content.signature("ARC-Message-Signature", &number, identity, at)?;

        let own = format!("{results}{signature}");
        let own: Vec<_> = split_header(own.as_bytes()).filter_map(Field::parse).collect();
        let mut covered = Vec::new();
        for field in next.sealed.into_iter().chain(&own) {
            field.append(Canonical::Relaxed, field.value, &mut covered);
        }
        let tags = identity.tags(&number, &format!("cv={};", next.status), at);
        let seal = identity.signed_field("ARC-Seal", &tags, &covered)?;

        Ok(seal + &signature + &results)
    }
}

/// What is needed to add the next ARC set to a message: its instance number, and the state of the existing chain.
struct NextSet<'h> {
    instance: usize,
    /// The result of verifying the chain when the message arrived, for the tag `cv`.
    status: &'h str,
    /// The fields of earlier sets that the new seal covers.
    sealed: Vec<&'h Field<'h>>,
}

impl<'h> NextSet<'h> {
    /// The next set for the chain in `header`. `None` if the chain is full, was ended by an earlier seal, or is no longer the one
    /// that was verified.
    fn after(header: &'h SignedHeader<'_>, results: &'h str) -> Option<Self> {
        let (_, last_result) = results.rsplit_once(';')?;
        let status = last_result.trim().strip_prefix("arc=")?;
        let fields = SET.iter().flat_map(|name| header.named(name));
        let newest = fields.filter_map(instance).max().unwrap_or(0);

        let has_failed = |seal| {
            let status = Signature::new(SignatureKind::ArcSeal, seal).tags.get("cv");
            status.is_some_and(|status| status.eq_ignore_ascii_case("fail"))
        };
        if newest >= MAX_SETS || header.named("arc-seal").iter().any(has_failed) {
            return None;
        }

        let sealed = match (status, newest) {
            ("none", 0) | ("pass", 1..) => header.arc_sets()?.concat(),
            // The seal of a chain that has failed covers only its own set. RFC 8617 §5.1.2
            ("fail", _) => Vec::new(),
            _ => return None,
        };
        Some(Self {
            instance: newest + 1,
            status,
            sealed,
        })
    }
}
