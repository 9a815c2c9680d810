//! Makes words of glyphs. A page need not have spaces: it places glyphs, and a gap between two ends a word.

use super::encoding::combining_accent;
use crate::output::Output;

/// Thresholds as fractions of the font size: the smallest gap between words, how far a glyph of the same word may overlap the
/// previous one, and how far it may be off the baseline.
const WORD_GAP: f32 = 0.12;
const OVERLAP: f32 = 1.0;
const LINE_GAP: f32 = 0.5;
/// The most bytes of right-to-left text that are reversed together.
const MAX_REVERSED: usize = 1024;

/// A transformation matrix `[a b c d e f]`. §8.3.4
#[derive(Clone, Copy)]
pub(super) struct Matrix(pub(super) [f32; 6]);

impl Matrix {
    pub(super) const IDENTITY: Self = Self::translation(0.0, 0.0);

    pub(super) const fn translation(x: f32, y: f32) -> Self {
        Self([1.0, 0.0, 0.0, 1.0, x, y])
    }

    /// The transformation that applies this matrix first, and then `other`.
    pub(super) fn then(self, other: Self) -> Self {
        let [a, b, c, d, e, f] = self.0;
        let [a, b] = other.direction([a, b]);
        let [c, d] = other.direction([c, d]);
        let [e, f] = other.point([e, f]);
        Self([a, b, c, d, e, f])
    }

    pub(super) fn direction(self, [x, y]: [f32; 2]) -> [f32; 2] {
        let [a, b, c, d, ..] = self.0;
        [x * a + y * c, x * b + y * d]
    }

    pub(super) fn point(self, point: [f32; 2]) -> [f32; 2] {
        let [.., e, f] = self.0;
        let [x, y] = self.direction(point);
        [x + e, y + f]
    }
}

/// Where a glyph is on the page.
#[derive(Clone, Copy)]
pub(super) struct Place {
    pub(super) start: [f32; 2],
    pub(super) end: [f32; 2],
    /// A vector that points along the line of text. Its length is the font size.
    pub(super) forward: [f32; 2],
}

impl Place {
    /// How far `to` is ahead of `from` along the line, and how far off the line, in units of the font size.
    fn distance(&self, from: [f32; 2], to: [f32; 2]) -> (f32, f32) {
        let [x, y] = self.forward;
        let dx = to[0] - from[0];
        let dy = to[1] - from[1];
        let square = x * x + y * y;
        ((dx * x + dy * y) / square, (dy * x - dx * y).abs() / square)
    }
}

pub(super) struct Layout<'o> {
    output: &'o mut Output,
    previous: Option<Place>,
    /// Pending Arabic or Hebrew text. Its glyphs are drawn from left to right, so each new one is put before the earlier ones.
    reversed: String,
}

impl<'o> Layout<'o> {
    pub(super) const fn new(output: &'o mut Output) -> Self {
        Self {
            output,
            previous: None,
            reversed: String::new(),
        }
    }

    pub(super) const fn is_full(&self) -> bool {
        self.output.is_full()
    }

    pub(super) fn add(&mut self, text: &str, place: Place) {
        let Some(previous) = self.previous.replace(place) else {
            return self.push(text);
        };
        let (gap, aside) = place.distance(previous.end, place.start);

        if aside > LINE_GAP {
            self.end_line(text);
        } else if gap < -WORD_GAP && self.put_under_accent(text) {
            return;
        } else if gap < 0.0
            && place.distance(place.end, previous.start).0.abs() < WORD_GAP
            && is_right_to_left(text)
        {
            // Some programs do place right-to-left glyphs in the order of reading.
            self.flush();
        } else if !(-OVERLAP..=WORD_GAP).contains(&gap) {
            self.push(" ");
        }
        self.push(text);
    }

    /// Ends a page, or something on it that has its own coordinates.
    pub(super) fn end_area(&mut self) {
        self.flush();
        self.output.separate();
        self.previous = None;
    }

    /// Ends a line of text. A word that is hyphenated between lower-case letters continues in the next line.
    fn end_line(&mut self, next: &str) {
        self.flush();
        let before = self.output.as_str().strip_suffix(['-', '\u{ad}', '\u{2010}']);
        if before.is_some_and(|word| word.ends_with(char::is_lowercase))
            && next.starts_with(char::is_lowercase)
        {
            self.output.pop();
        } else {
            self.output.separate();
        }
    }

    /// If the output ends with a separate accent, combines that accent with `letter` and returns true. TeX draws `ü` as an accent, a
    /// step back and a letter.
    fn put_under_accent(&mut self, letter: &str) -> bool {
        let Some(accent) = self
            .output
            .as_str()
            .chars()
            .next_back()
            .and_then(combining_accent)
        else {
            return false;
        };
        self.output.pop();
        self.output.push(&format!("{}{accent}", letter.replace('ı', "i")));
        true
    }

    fn push(&mut self, text: &str) {
        let is_within = text.trim().is_empty() && !self.reversed.is_empty();
        if (is_within || is_right_to_left(text)) && self.reversed.len() < MAX_REVERSED {
            self.reversed.insert_str(0, text);
        } else {
            self.flush();
            self.output.push(text);
        }
    }

    fn flush(&mut self) {
        // A space that was drawn last is at the front of the reversed text. It separates this text from what follows.
        self.output.push(&self.reversed);
        if self.reversed.starts_with(' ') {
            self.output.separate();
        }
        self.reversed.clear();
    }
}

/// Hebrew and Arabic with their presentation forms, but not Arabic digits.
fn is_right_to_left(text: &str) -> bool {
    text.starts_with(|first: char| {
        matches!(first, '\u{590}'..='\u{8ff}' | '\u{fb1d}'..='\u{fdff}' | '\u{fe70}'..='\u{fefc}')
            && !first.is_numeric()
    })
}
