//! The structure of an ARC chain. RFC 8617 §5.2

use crate::canonical::Field;
use crate::signature::{Signature, SignatureKind};
use crate::verifier::SignedHeader;

/// The most ARC sets in a chain. RFC 8617 §4.2.1
pub(crate) const MAX_SETS: usize = 50;

/// The fields of a set, in the order in which they are sealed.
pub(crate) const SET: [&str; 3] = ["arc-authentication-results", "arc-message-signature", "arc-seal"];

impl SignedHeader<'_> {
    /// The signatures that must all be valid for the chain to pass: the newest ARC-Message-Signature, and every seal. Empty without a
    /// chain; `None` if the chain is incomplete or says itself that it has failed.
    pub fn arc_signatures(&self) -> Option<Vec<Signature<'_>>> {
        let sets = self.arc_sets()?;
        let newest = sets
            .last()
            .map(|[_, field, _]| Signature::new(SignatureKind::ArcMessage, field));
        let mut signatures = Vec::from_iter(newest);
        for (index, [_, _, seal]) in sets.into_iter().enumerate().rev() {
            let seal = Signature::new(SignatureKind::ArcSeal, seal);
            let expected = if index == 0 { "none" } else { "pass" };
            if !seal.tags.get("cv")?.eq_ignore_ascii_case(expected) {
                return None;
            }
            signatures.push(seal);
        }
        Some(signatures)
    }

    /// The header fields of all ARC sets up to the set of `seal`.
    pub(crate) fn sealed_fields(&self, seal: &Signature<'_>) -> Option<Vec<&Field<'_>>> {
        Some(self.arc_sets()?.get(..instance(seal.field)?)?.concat())
    }

    /// The ARC sets, the oldest first; `None` unless each instance number from 1 on has exactly one field of each name.
    pub(crate) fn arc_sets(&self) -> Option<Vec<[&Field<'_>; 3]>> {
        let count = self.named("arc-seal").len().min(MAX_SETS);
        let [results, signatures, seals] = SET.map(|name| {
            let mut fields: Vec<_> = self.named(name).iter().collect();
            fields.sort_by_cached_key(|field| instance(field));
            let numbers = fields.iter().map(|field| instance(field));
            numbers.eq((1..=count).map(Some)).then_some(fields)
        });
        let sets = results?.into_iter().zip(signatures?).zip(seals?);
        Some(
            sets.map(|((results, signature), seal)| [results, signature, seal])
                .collect(),
        )
    }
}

/// The ARC instance number (tag `i`) of a header field, which says to which ARC set the field belongs.
pub(crate) fn instance(field: &Field<'_>) -> Option<usize> {
    let mut tags = field.value.split(|octet| *octet == b';');
    let number = tags.find_map(|tag| {
        tag.trim_ascii()
            .strip_prefix(b"i")?
            .trim_ascii()
            .strip_prefix(b"=")
    })?;
    str::from_utf8(number.trim_ascii()).ok()?.parse().ok()
}
