//! Patterns of LIST: `*` matches anything, `%` anything but `/`. RFC 9051 §6.3.9
//!
//! The matcher is the bit-parallel shift-and algorithm. It reads each byte of a name once and never backtracks.

/// A compiled LIST pattern. In the bit set of active states, bit `n` means that the first `n` literal bytes of the pattern have
/// matched.
#[derive(Debug)]
pub(crate) struct Pattern {
    words: Vec<TransitionMasks>,
    literals: usize,
}

/// The transition masks for one 64-bit word of the pattern's states.
#[derive(Clone, Debug)]
struct TransitionMasks {
    /// For each byte value, the states that can be entered by reading that byte.
    by_byte: [u64; 256],
    /// The states at which the pattern has `*`. They stay active on any byte.
    stars: u64,
    /// The states at which the pattern has `*` or `%`. They stay active on any byte except `/`.
    wildcards: u64,
}

impl Pattern {
    pub(crate) fn new(pattern: &str) -> Self {
        let empty = TransitionMasks {
            by_byte: [0; 256],
            stars: 0,
            wildcards: 0,
        };
        let mut words = vec![empty; pattern.len() / 64 + 1];
        let mut literals = 0;

        for byte in pattern.bytes() {
            let is_wildcard = matches!(byte, b'*' | b'%');
            literals += usize::from(!is_wildcard);
            let bit = 1 << (literals % 64);
            let Some(masks) = words.get_mut(literals / 64) else {
                continue;
            };
            match masks.by_byte.get_mut(usize::from(byte)) {
                Some(states) if !is_wildcard => *states |= bit,
                _ => masks.wildcards |= bit,
            }
            if byte == b'*' {
                masks.stars |= bit;
            }
        }
        Self { words, literals }
    }

    /// Whether a mailbox name matches the pattern. A first level `INBOX` matches without regard to case.
    pub(crate) fn matches(&self, name: &str) -> bool {
        let folded = if name.split('/').next() == Some("INBOX") {
            "INBOX".len()
        } else {
            0
        };
        let mut states: Vec<u64> = (0..self.words.len()).map(|word| u64::from(word == 0)).collect();

        for (index, byte) in name.bytes().enumerate() {
            let other_case = if index < folded {
                byte.to_ascii_lowercase()
            } else {
                byte
            };

            let mut carry = 0;
            for (state, masks) in states.iter_mut().zip(&self.words) {
                let reached = |byte: u8| masks.by_byte.get(usize::from(byte)).unwrap_or(&0);
                let advanced = (*state << 1 | carry) & (reached(byte) | reached(other_case));
                carry = *state >> 63;
                let looping = if byte == b'/' {
                    masks.stars
                } else {
                    masks.wildcards
                };
                *state = advanced | (*state & looping);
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
        let hostile = "*a".repeat(400);
        let long = "a".repeat(500);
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
