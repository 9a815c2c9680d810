//! Reads the colours of CSS: names, hexadecimal digits, `rgb()` and `hsl()`.

use std::{collections::HashMap, sync::LazyLock};

use super::{
    css::{fraction, functions, split_length},
    paint::MIN_OPACITY,
};

/// Two colours look the same if no RGB channel differs by more than this.
const MAX_SAME_CHANNEL: f32 = 8.5 / 255.0;

/// The named colours of CSS, each with its digits. "grey" is looked up as "gray".
const NAMES: &str = "aliceblue#f0f8ff antiquewhite#faebd7 aqua#00ffff aquamarine#7fffd4 azure#f0ffff beige#f5f5dc bisque#ffe4c4 black#000000 \
    blanchedalmond#ffebcd blue#0000ff blueviolet#8a2be2 brown#a52a2a burlywood#deb887 cadetblue#5f9ea0 chartreuse#7fff00 \
    chocolate#d2691e coral#ff7f50 cornflowerblue#6495ed cornsilk#fff8dc crimson#dc143c cyan#00ffff darkblue#00008b \
    darkcyan#008b8b darkgoldenrod#b8860b darkgray#a9a9a9 darkgreen#006400 darkkhaki#bdb76b darkmagenta#8b008b \
    darkolivegreen#556b2f darkorange#ff8c00 darkorchid#9932cc darkred#8b0000 darksalmon#e9967a darkseagreen#8fbc8f \
    darkslateblue#483d8b darkslategray#2f4f4f darkturquoise#00ced1 darkviolet#9400d3 deeppink#ff1493 deepskyblue#00bfff \
    dimgray#696969 dodgerblue#1e90ff firebrick#b22222 floralwhite#fffaf0 forestgreen#228b22 fuchsia#ff00ff gainsboro#dcdcdc \
    ghostwhite#f8f8ff gold#ffd700 goldenrod#daa520 gray#808080 green#008000 greenyellow#adff2f honeydew#f0fff0 \
    hotpink#ff69b4 indianred#cd5c5c indigo#4b0082 ivory#fffff0 khaki#f0e68c lavender#e6e6fa lavenderblush#fff0f5 \
    lawngreen#7cfc00 lemonchiffon#fffacd lightblue#add8e6 lightcoral#f08080 lightcyan#e0ffff lightgoldenrodyellow#fafad2 \
    lightgray#d3d3d3 lightgreen#90ee90 lightpink#ffb6c1 lightsalmon#ffa07a lightseagreen#20b2aa lightskyblue#87cefa \
    lightslategray#778899 lightsteelblue#b0c4de lightyellow#ffffe0 lime#00ff00 limegreen#32cd32 linen#faf0e6 magenta#ff00ff \
    maroon#800000 mediumaquamarine#66cdaa mediumblue#0000cd mediumorchid#ba55d3 mediumpurple#9370db mediumseagreen#3cb371 \
    mediumslateblue#7b68ee mediumspringgreen#00fa9a mediumturquoise#48d1cc mediumvioletred#c71585 midnightblue#191970 \
    mintcream#f5fffa mistyrose#ffe4e1 moccasin#ffe4b5 navajowhite#ffdead navy#000080 oldlace#fdf5e6 olive#808000 \
    olivedrab#6b8e23 orange#ffa500 orangered#ff4500 orchid#da70d6 palegoldenrod#eee8aa palegreen#98fb98 paleturquoise#afeeee \
    palevioletred#db7093 papayawhip#ffefd5 peachpuff#ffdab9 peru#cd853f pink#ffc0cb plum#dda0dd powderblue#b0e0e6 \
    purple#800080 rebeccapurple#663399 red#ff0000 rosybrown#bc8f8f royalblue#4169e1 saddlebrown#8b4513 salmon#fa8072 \
    sandybrown#f4a460 seagreen#2e8b57 seashell#fff5ee sienna#a0522d silver#c0c0c0 skyblue#87ceeb slateblue#6a5acd \
    slategray#708090 snow#fffafa springgreen#00ff7f steelblue#4682b4 tan#d2b48c teal#008080 thistle#d8bfd8 tomato#ff6347 \
    turquoise#40e0d0 violet#ee82ee wheat#f5deb3 white#ffffff whitesmoke#f5f5f5 yellow#ffff00 yellowgreen#9acd32";

static DIGITS_BY_NAME: LazyLock<HashMap<&str, &str>> = LazyLock::new(|| {
    NAMES
        .split(' ')
        .filter_map(|entry| entry.split_once('#'))
        .collect()
});

#[derive(Clone, Copy)]
pub(super) enum Colour {
    /// Red, green and blue, each from 0 to 1.
    Rgb([f32; 3]),
    Transparent,
    /// `currentcolor`: the colour of the element's text.
    OfText,
    /// A picture, or a notation that is not read here.
    Unknown,
}

impl Colour {
    pub(super) const WHITE: Self = Self::Rgb([1.0; 3]);

    /// Parses a CSS colour. `value` must be in lower case.
    pub(super) fn parse(value: &str) -> Self {
        let parsed = match value {
            "transparent" | "none" => Some(Self::Transparent),
            "currentcolor" => Some(Self::OfText),
            _ => match value.strip_prefix('#') {
                Some(digits) => Self::of_digits(digits),
                None => Self::of_name(value).or_else(|| Self::of_function(value)),
            },
        };
        parsed.unwrap_or(Self::Unknown)
    }

    /// The value of `color` or `bgcolor` in old HTML, where six digits need no `#`.
    pub(super) fn of_attribute(value: &str) -> Self {
        let of_digits = Self::of_digits(value).filter(|_| value.len() == 6);
        of_digits.unwrap_or_else(|| Self::parse(value))
    }

    /// The colour in a value of `background`, which may have further words, such as `no-repeat`.
    pub(super) fn of_background(value: &str) -> Self {
        if value.contains("url(") || value.contains("gradient(") {
            return Self::Unknown;
        }
        let words = value.split_ascii_whitespace().filter(|word| *word != "none");
        let mut colours = std::iter::once(value).chain(words).map(Self::parse);
        colours
            .find(|colour| !matches!(colour, Self::Unknown))
            .unwrap_or(Self::Unknown)
    }

    /// Whether text of this colour can be read on a background. In doubt it can.
    pub(super) fn stands_out_from(self, background: Self) -> bool {
        match (self, background) {
            (Self::Transparent, _) | (_, Self::OfText) => false,
            (Self::Rgb(text), Self::Rgb(ground)) => {
                let mut channels = text.into_iter().zip(ground);
                channels.any(|(one, other)| (one - other).abs() > MAX_SAME_CHANNEL)
            }
            _ => true,
        }
    }

    fn of_name(name: &str) -> Option<Self> {
        Self::of_digits(DIGITS_BY_NAME.get(name.replace("grey", "gray").as_str())?)
    }

    /// Parses a hexadecimal colour: one or two digits for each of red, green, blue and optionally the opacity.
    fn of_digits(digits: &str) -> Option<Self> {
        let (width, highest) = match digits.len() {
            3 | 4 => (1, 15.0),
            6 | 8 => (2, 255.0),
            _ => return None,
        };
        let channel = |number: usize| {
            let own_digits = digits.get(number * width..(number + 1) * width)?;
            Some(f32::from(u8::from_str_radix(own_digits, 16).ok()?) / highest)
        };
        Some(Self::with_opacity(
            [channel(0)?, channel(1)?, channel(2)?],
            channel(3),
        ))
    }

    /// Parses a colour function such as `rgb(255, 255, 255)`, `rgba(0, 0, 0, 0)` or `hsl(0 0% 100%)`.
    fn of_function(value: &str) -> Option<Self> {
        let (name, arguments) = functions(value).next()?;
        let [first, second, third, rest @ ..] = arguments.as_slice() else {
            return None;
        };

        let channels = match name {
            "rgb" | "rgba" => [share(first, 255.0)?, share(second, 255.0)?, share(third, 255.0)?],
            "hsl" | "hsla" => rgb_of_hsl(
                split_length(first)?.0,
                share(second, 100.0)?,
                share(third, 100.0)?,
            ),
            _ => return None,
        };
        Some(Self::with_opacity(
            channels,
            rest.first().copied().and_then(fraction),
        ))
    }

    fn with_opacity(channels: [f32; 3], opacity: Option<f32>) -> Self {
        if opacity.is_some_and(|opacity| opacity < MIN_OPACITY) {
            return Self::Transparent;
        }
        Self::Rgb(channels)
    }
}

/// A percentage, or a number of at most `highest`, as a value from 0 to 1.
fn share(value: &str, highest: f32) -> Option<f32> {
    let (number, unit) = split_length(value)?;
    let whole = if unit == "%" { 100.0 } else { highest };
    Some((number / whole).clamp(0.0, 1.0))
}

/// Converts HSL to RGB. The hue is in degrees. CSS Color 4 §7.1
fn rgb_of_hsl(hue: f32, saturation: f32, lightness: f32) -> [f32; 3] {
    let reach = saturation * lightness.min(1.0 - lightness);
    [0.0_f32, 8.0, 4.0].map(|shift| {
        let sector = (shift + hue / 30.0).rem_euclid(12.0);
        lightness - reach * (sector - 3.0).min(9.0 - sector).clamp(-1.0, 1.0)
    })
}
