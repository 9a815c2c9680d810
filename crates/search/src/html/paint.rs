//! Decides whether text can be read although its element is displayed: by its size, its colour and its place.
//!
//! This covers the usual ways to hide words from a person. A sender who tries can find others.

use super::{
    colour::Colour,
    css::{fraction, functions, split_length},
    hiding::Style,
};

/// Text below this size in pixels cannot be read.
const MIN_FONT_SIZE: f32 = 3.0;
/// The size in pixels of text without a style.
const USUAL_FONT_SIZE: f32 = 16.0;
/// Text cannot be read below this opacity.
pub(super) const MIN_OPACITY: f32 = 0.05;
/// An element that is moved further than this many pixels to the left or up is outside of the window.
const MAX_SHIFT: f32 = 500.0;
/// The largest width or height, in pixels, that a reader's window is assumed to have.
const MAX_WINDOW_SIZE: f32 = 4000.0;
/// Every keyword of `font-size` that sets a size contains one of these words.
const FONT_SIZE_WORDS: [&str; 4] = ["small", "medium", "large", "initial"];
/// Text cannot be read if it is scaled by less than this factor.
const MIN_SCALE: f32 = MIN_FONT_SIZE / USUAL_FONT_SIZE;

#[derive(Clone, Copy)]
pub(super) enum FontSize {
    Pixels(f32),
    /// A factor for the size of the parent element.
    Relative(f32),
}

impl FontSize {
    pub(super) const USUAL: Self = Self::Pixels(USUAL_FONT_SIZE);

    /// A keyword, such as `large`, or a formula counts as the usual size. `None` for a value that browsers ignore.
    pub(super) fn parse(value: &str) -> Option<Self> {
        let calculated = value.strip_prefix("calc(").and_then(|it| it.strip_suffix(')'));
        let length = calculated.map_or(value, str::trim);
        let is_keyword = FONT_SIZE_WORDS.iter().any(|word| value.contains(word));

        match split_length(length) {
            Some((number, "em")) => Some(Self::Relative(number)),
            Some((number, "%")) => Some(Self::Relative(number / 100.0)),
            Some(_) => pixels(length).map(Self::Pixels),
            None if is_keyword || value.contains('(') => Some(Self::USUAL),
            None => None,
        }
    }

    /// The size in a value of `font`, such as `bold 12px/1.5 serif`. A number without a unit is a weight, unless it is 0.
    pub(super) fn of_font(value: &str) -> Option<Self> {
        let (before_line_height, _) = value.split_once('/').unwrap_or((value, ""));
        let is_size =
            |word: &&str| split_length(word).is_some_and(|(number, unit)| !unit.is_empty() || number <= 0.0);
        before_line_height
            .split_ascii_whitespace()
            .find(is_size)
            .and_then(Self::parse)
    }
}

fn pixels(value: &str) -> Option<f32> {
    let (number, unit) = split_length(value)?;
    Some(if matches!(unit, "" | "px" | "pt") {
        number
    } else {
        number * USUAL_FONT_SIZE
    })
}

/// Whether an opacity is too low for reading.
pub(super) fn is_faint(opacity: &str) -> bool {
    fraction(opacity).is_some_and(|opacity| opacity < MIN_OPACITY)
}

/// Whether a box of this width or height is too small for any text.
pub(super) fn is_tiny(length: &str) -> bool {
    pixels(length).is_some_and(|pixels| pixels < MIN_FONT_SIZE)
}

/// Whether a factor for the size of an element makes its text too small.
pub(super) fn is_shrunk(factor: &str) -> bool {
    fraction(factor).is_some_and(|factor| factor.abs() < MIN_SCALE)
}

/// Whether a value of `transform`, `clip`, `clip-path` or `filter` leaves nothing to read.
pub(super) fn has_hiding_function(value: &str) -> bool {
    functions(value).any(|(name, arguments)| match (name, arguments.as_slice()) {
        ("scale" | "scalex" | "scaley", factors) => factors.iter().copied().any(is_shrunk),
        ("translate" | "translatex" | "translatey", shifts) => {
            // A percentage refers to the element's own size: -50% centres it.
            shifts
                .iter()
                .any(|shift| !shift.ends_with('%') && is_far_away(shift))
        }
        ("rect", [top, right, bottom, left]) => is_narrow(top, bottom) || is_narrow(left, right),
        ("inset", [edge]) => edge.ends_with('%') && fraction(edge).is_some_and(|part| part >= 0.5),
        ("circle", [radius, ..]) => is_tiny(radius),
        ("opacity", [opacity]) => is_faint(opacity),
        _ => false,
    })
}

/// Whether two edges leave no room for text between them.
fn is_narrow(start: &str, end: &str) -> bool {
    pixels(start)
        .zip(pixels(end))
        .is_some_and(|(start, end)| end - start < MIN_FONT_SIZE)
}

/// Whether a value of `left`, `top` or `text-indent` moves text out of the window.
pub(super) fn is_far_away(offset: &str) -> bool {
    pixels(offset).is_some_and(|pixels| pixels < -MAX_SHIFT)
}

/// Whether a value of `right` or `bottom` moves text past the opposite edge of the window.
pub(super) fn is_beyond_window(offset: &str) -> bool {
    pixels(offset).is_some_and(|pixels| pixels > MAX_WINDOW_SIZE)
}

/// How the text of an element is painted, with what the element inherits.
#[derive(Clone, Copy)]
pub(super) struct Paint {
    /// Whether the element is hidden in a way that no element inside it can undo.
    is_removed: bool,
    /// Whether the element is in a closed `details`, and not in its `summary`.
    pub(super) is_folded: bool,
    font_size: f32,
    colour: Colour,
    background: Colour,
}

impl Paint {
    pub(super) const PAGE: Self = Self {
        is_removed: false,
        is_folded: false,
        font_size: USUAL_FONT_SIZE,
        colour: Colour::Unknown,
        background: Colour::WHITE,
    };

    /// Computes the font size, colours and visibility of a child element, from the child's own `style` and what it inherits from this
    /// element.
    pub(super) fn of_child(self, style: Style) -> Self {
        let font_size = match style.font_size {
            Some(FontSize::Pixels(pixels)) => pixels,
            Some(FontSize::Relative(factor)) => self.font_size * factor,
            None => self.font_size,
        };
        let background = style
            .background
            .filter(|colour| !matches!(colour, Colour::Transparent));
        let colour = style.colour.filter(|colour| !matches!(colour, Colour::OfText));

        Self {
            is_removed: self.is_removed || style.hides() || style.conceals(),
            is_folded: self.is_folded || style.is_folded,
            font_size,
            colour: colour.unwrap_or(self.colour),
            background: background.unwrap_or(self.background),
        }
    }

    pub(super) const fn is_removed(self) -> bool {
        self.is_removed
    }

    pub(super) fn is_legible(self) -> bool {
        let has_contrast = self.colour.stands_out_from(self.background);
        !self.is_removed && !self.is_folded && self.font_size >= MIN_FONT_SIZE && has_contrast
    }
}
