//! Searching without regard to accents. The index keeps them, because IMAP's search must tell `schön` from `schon`.

use std::borrow::Cow;

/// A [folded](crate::fold) text as people type it on a plain keyboard: without accents, strokes, curly apostrophes, and the vowel
/// signs of Hebrew and Arabic. The number of words stays the same.
#[must_use]
pub fn without_accents(folded: &str) -> Cow<'_, str> {
    if folded.is_ascii() {
        return folded.into();
    }

    let mut plain = String::with_capacity(folded.len());
    for character in folded.chars() {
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
    plain.into()
}
