//! Detects display name spoofing: whether the name in an outside sender's From field looks like the full name of a person in the
//! tenant.

use message::TenantId;
use store::record::people::Profile;
use unicode_security::skeleton;

use super::DirectorySnapshot;

/// A hash of a normalised full name. Two names have the same hash if they differ only in case, accents, letters that look alike
/// (UTS 39), punctuation or the order of words.
pub(super) type NameHash = [u8; 16];

/// Hashes a full name so that names which look alike get the same hash. `None` for a single word, because many people are called
/// Anna or Support.
fn hash_full_name(name: &str) -> Option<NameHash> {
    let is_shown = |letter: &char| !matches!(letter, '\u{300}'..='\u{36f}' | '\u{200b}'..='\u{200d}');
    let letters = String::from_iter(skeleton(&name.to_lowercase()).filter(is_shown)).to_lowercase();

    let mut words = Vec::from_iter(
        letters
            .split(|character: char| !character.is_alphanumeric())
            .filter(|word| !word.is_empty()),
    );
    words.sort_unstable();
    let hash = blake3::hash(words.join(" ").as_bytes());
    hash.as_bytes().first_chunk().copied().filter(|_| words.len() > 1)
}

impl DirectorySnapshot {
    /// Whether a person in the tenant has a full name that looks like `name`. Groups do not count.
    pub fn has_person_named(&self, tenant: TenantId, name: &str) -> bool {
        !self.names.is_empty()
            && hash_full_name(name).is_some_and(|shape| self.names.contains_key(&(tenant, shape)))
    }

    /// Whether the answer of [`Self::has_person_named`] is final, or could still change while the tenant loads.
    pub fn is_certain_of_name(&self, tenant: TenantId, name: &str) -> bool {
        self.is_loaded(tenant) || hash_full_name(name).is_none() || self.has_person_named(tenant, name)
    }

    pub(super) fn adjust_name_count(&mut self, tenant: TenantId, profile: &Profile, change: i32) {
        if profile.name.is_empty() || profile.group.is_some() {
            return;
        }
        let Some(shape) = hash_full_name(&profile.name) else {
            return;
        };

        let key = (tenant, shape);
        let before = self.names.get(&key).copied().unwrap_or_default();
        match before.saturating_add_signed(change) {
            0 => drop(self.names.remove_mut(&key)),
            count => self.names.insert_mut(key, count),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_recognised_in_disguise() {
        let real = hash_full_name("Renée Miller");
        for disguise in [
            "renee miller",
            "MILLER, Renée",
            "Renée  Mi11er",
            "R\u{435}née Mil\u{200b}ler",
        ] {
            assert_eq!(hash_full_name(disguise), real, "{disguise}");
        }
        assert_ne!(hash_full_name("Renée Miller (Tickets)"), real);
        assert_eq!(hash_full_name("Support"), None);
    }
}
