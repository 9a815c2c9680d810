//! Searching without regard to accents. The index keeps them, because IMAP's search must tell `schön` from `schon`.

use std::borrow::Cow;

use crate::text::ascii_length;

/// A [folded](crate::fold) text as people type it on a plain keyboard: without accents, strokes, curly apostrophes, and the vowel
/// signs of Hebrew and Arabic. The number of words stays the same.
#[must_use]
pub fn without_accents(folded: &str) -> Cow<'_, str> {
    if folded.is_ascii() {
        return folded.into();
    }

    let mut plain = String::with_capacity(folded.len());
    let mut characters = folded.chars();
    loop {
        // A search passes the whole word list of each block through here, and most of a list is ASCII.
        let rest = characters.as_str();
        let (ascii, rest) = rest.split_at(ascii_length(rest.as_bytes()));
        plain.push_str(ascii);

        characters = rest.chars();
        let Some(character) = characters.next() else {
            return plain.into();
        };
        match character {
            '\u{300}'..='\u{36f}' | '\u{5b0}'..='\u{5bd}' | '\u{64b}'..='\u{655}' => {}
            '‘' | '’' => plain.push('\''),
            'Æ' => plain.push_str("AE"),
            'Œ' => plain.push_str("OE"),
            'Đ' | 'Ð' => plain.push('D'),
            'Ħ' => plain.push('H'),
            'Ł' => plain.push('L'),
            'Ø' => plain.push('O'),
            _ => plain.push(character),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fold;

    #[test]
    fn ascii_of_any_length_stays_between_other_letters() {
        for length in 0..40 {
            let ascii = "X".repeat(length);
            let text = fold(&format!("{ascii}é{ascii}øæя{ascii}"));
            assert_eq!(without_accents(&text), format!("{ascii}E{ascii}OAEЯ{ascii}"));
        }
    }
}
