//! Patterns of LIST: `*` matches anything, `%` anything but `/`. RFC 9051 §6.3.9
//!
//! The matcher is the bit-parallel shift-and algorithm. It reads each octet of a name once and never backtracks.

/// A compiled pattern. Bit `n` of a state means that `n` literal octets have matched.
#[derive(Debug)]
pub(crate) struct Pattern {
    words: Vec<Masks>,
    literals: usize,
}

/// The transitions of 64 states.
#[derive(Clone, Debug)]
struct Masks {
    /// For each octet, the states to which it leads.
    octets: [u64; 256],
    /// The states that are followed by `*`.
    stars: u64,
    /// The states that are followed by either wildcard.
    wildcards: u64,
}

impl Pattern {
    pub(crate) fn new(pattern: &str) -> Self {
        let empty = Masks {
            octets: [0; 256],
            stars: 0,
            wildcards: 0,
        };
        let (mut words, mut literals) = (vec![empty; pattern.len() / 64 + 1], 0);
        for octet in pattern.bytes() {
            let is_wildcard = matches!(octet, b'*' | b'%');
            literals += usize::from(!is_wildcard);
            let (Some(masks), bit) = (words.get_mut(literals / 64), 1 << (literals % 64)) else {
                continue;
            };
            match masks.octets.get_mut(usize::from(octet)) {
                Some(states) if !is_wildcard => *states |= bit,
                _ => masks.wildcards |= bit,
            }
            if octet == b'*' {
                masks.stars |= bit;
            }
        }
        Self { words, literals }
    }

    /// `INBOX` at the beginning of the name matches in any case.
    pub(crate) fn matches(&self, name: &str) -> bool {
        let folded = if name.split('/').next() == Some("INBOX") {
            "INBOX".len()
        } else {
            0
        };
        let mut states: Vec<u64> = (0..self.words.len()).map(|word| u64::from(word == 0)).collect();
        for (index, octet) in name.bytes().enumerate() {
            let other_case = if index < folded {
                octet.to_ascii_lowercase()
            } else {
                octet
            };
            let mut carry = 0;
            for (state, masks) in states.iter_mut().zip(&self.words) {
                let reached = |octet: u8| masks.octets.get(usize::from(octet)).unwrap_or(&0);
                let advanced = (*state << 1 | carry) & (reached(octet) | reached(other_case));
                carry = *state >> 63;
                *state = advanced
                    | (*state
                        & if octet == b'/' {
                            masks.stars
                        } else {
                            masks.wildcards
                        });
            }
        }
        states
            .get(self.literals / 64)
            .is_some_and(|state| state >> (self.literals % 64) & 1 == 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_match_without_backtracking() {
        let (hostile, long) = ("*a".repeat(400), "a".repeat(500));
        for (pattern, name, expected) in [
            ("*", "a/b", true),
            ("%", "a/b", false),
            ("%/%", "a/b", true),
            ("%*%b", "a/b", true),
            ("a%c", "ac", true),
            ("a", "ab", false),
            ("inB%/x", "INBOX/x", true),
            ("inbox/x", "INBOX/X", false),
            ("inboxes", "INBOXes", false),
            (&hostile, &long, true),
            (&format!("{hostile}b"), &long, false),
        ] {
            assert_eq!(Pattern::new(pattern).matches(name), expected, "{pattern} {name}");
        }
    }
}
