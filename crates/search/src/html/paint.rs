//! Decides whether text can be read although its element is displayed: by its size, its colour and its place.
//!
//! This covers the usual ways to hide words from a person. A sender who tries can find others.

use super::hiding::Style;

/// Text below this size in pixels cannot be read.
const MIN_FONT_SIZE: f32 = 3.0;
/// The size in pixels of text without a style.
const USUAL_FONT_SIZE: f32 = 16.0;
/// Text cannot be read below this opacity.
const MIN_OPACITY: f32 = 0.05;
/// An element that is moved further than this many pixels to the left or up is outside of the window.
const MAX_SHIFT: f32 = 500.0;
/// Two colours look the same if no channel differs by more.
const MAX_SAME_COLOUR: u8 = 8;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Colour {
    Rgb([u8; 3]),
    Transparent,
    /// A picture, or a notation that is not read here.
    Unknown,
}

impl Colour {
    const WHITE: Self = Self::Rgb([255; 3]);

    /// `value` is in lower case.
    pub(super) fn parse(value: &str) -> Self {
        let parsed = match value {
            "white" => Some(Self::WHITE),
            "black" => Some(Self::Rgb([0; 3])),
            "transparent" | "none" => Some(Self::Transparent),
            _ => Self::of_digits(value).or_else(|| Self::of_function(value)),
        };
        parsed.unwrap_or(Self::Unknown)
    }

    /// `#fff` or `#ffffff`.
    fn of_digits(value: &str) -> Option<Self> {
        let digits = value.strip_prefix('#')?;
        let [_, red, green, blue] = match digits.len() {
            3 => u32::from_str_radix(&String::from_iter(digits.chars().flat_map(|it| [it, it])), 16),
            6 => u32::from_str_radix(digits, 16),
            _ => return None,
        }
        .ok()?
        .to_be_bytes();
        Some(Self::Rgb([red, green, blue]))
    }

    /// `rgb(255, 255, 255)` or `rgba(0, 0, 0, 0)`.
    fn of_function(value: &str) -> Option<Self> {
        let (_, arguments) = value.strip_prefix("rgb")?.strip_suffix(')')?.split_once('(')?;
        let mut numbers = arguments.split([',', ' ', '/']).filter(|it| !it.is_empty());
        let mut channel = || numbers.next()?.parse::<u8>().ok();
        let channels = [channel()?, channel()?, channel()?];

        if numbers.next().is_some_and(is_faint) {
            return Some(Self::Transparent);
        }
        Some(Self::Rgb(channels))
    }
}

#[derive(Clone, Copy)]
pub(super) enum FontSize {
    Pixels(f32),
    /// A factor for the size of the parent element.
    Relative(f32),
}

impl FontSize {
    /// A size that is not understood, such as `large`, counts as the usual one.
    pub(super) fn parse(value: &str) -> Self {
        match split_length(value) {
            Some((number, "em")) => Self::Relative(number),
            Some((number, "%")) => Self::Relative(number / 100.0),
            _ => Self::Pixels(pixels(value).unwrap_or(USUAL_FONT_SIZE)),
        }
    }
}

fn split_length(value: &str) -> Option<(f32, &str)> {
    let number = value.trim_end_matches(|it: char| it.is_ascii_alphabetic() || it == '%');
    Some((number.parse().ok()?, value.split_at(number.len()).1))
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
    match split_length(opacity) {
        Some((percent, "%")) => percent / 100.0 < MIN_OPACITY,
        Some((number, _)) => number < MIN_OPACITY,
        None => false,
    }
}

/// Whether a value of `left`, `top` or `text-indent` moves text out of the window.
pub(super) fn is_far_away(offset: &str) -> bool {
    pixels(offset).is_some_and(|pixels| pixels < -MAX_SHIFT)
}

/// How the text of an element is painted, with what the element inherits.
#[derive(Clone, Copy)]
pub(super) struct Paint {
    /// No element inside can undo this.
    is_removed: bool,
    font_size: f32,
    colour: Colour,
    background: Colour,
}

impl Paint {
    pub(super) const PAGE: Self = Self {
        is_removed: false,
        font_size: USUAL_FONT_SIZE,
        colour: Colour::Unknown,
        background: Colour::WHITE,
    };

    /// The paint of a child element with this style.
    pub(super) fn of_child(self, style: Style) -> Self {
        let font_size = match style.font_size {
            Some(FontSize::Pixels(pixels)) => pixels,
            Some(FontSize::Relative(factor)) => self.font_size * factor,
            None => self.font_size,
        };
        let background = style.background.filter(|colour| *colour != Colour::Transparent);

        Self {
            is_removed: self.is_removed || style.hides() || style.conceals(),
            font_size,
            colour: style.colour.unwrap_or(self.colour),
            background: background.unwrap_or(self.background),
        }
    }

    pub(super) const fn is_removed(self) -> bool {
        self.is_removed
    }

    pub(super) fn is_legible(self) -> bool {
        let has_contrast = match (self.colour, self.background) {
            (Colour::Transparent, _) => false,
            (Colour::Rgb(text), Colour::Rgb(ground)) => {
                let mut channels = text.into_iter().zip(ground);
                channels.any(|(one, other)| one.abs_diff(other) > MAX_SAME_COLOUR)
            }
            _ => true,
        };
        !self.is_removed && self.font_size >= MIN_FONT_SIZE && has_contrast
    }
}
