//! Accent colours with enough contrast (WCAG 2.2, 1.4.3).

/// Red, green and blue in sRGB.
pub(crate) type Colour = [u8; 3];

/// The contrast that text needs.
const MIN_CONTRAST: f64 = 4.5;

/// The background against which contrast is computed in the console's light scheme. No real background there is darker, even with 12 %
/// of the accent mixed in.
const LIGHT: Colour = [0xe0, 0xe0, 0xe0];
/// The background against which contrast is computed in the console's dark scheme. No real background there is lighter.
const DARK: Colour = [0x30, 0x36, 0x36];

/// Reads `#rrggbb`.
pub(crate) fn parse(text: &str) -> Option<Colour> {
    let digits = text.strip_prefix('#')?.as_bytes();
    data_encoding::HEXLOWER_PERMISSIVE
        .decode(digits)
        .ok()?
        .try_into()
        .ok()
}

/// Writes `#rrggbb`.
pub(crate) fn print([red, green, blue]: Colour) -> String {
    format!("#{red:02x}{green:02x}{blue:02x}")
}

/// The nearest shade for the light scheme.
pub(crate) fn on_light(accent: Colour) -> Colour {
    nearest(accent, LIGHT, 0)
}

/// The nearest shade for the dark scheme.
pub(crate) fn on_dark(accent: Colour) -> Colour {
    nearest(accent, DARK, u8::MAX)
}

/// Mixes as little black or white into the accent as is needed for enough contrast with the background.
fn nearest(accent: Colour, background: Colour, towards: u8) -> Colour {
    let mix = |percent: u16| {
        accent.map(|own| ((u16::from(own) * (100 - percent) + u16::from(towards) * percent) / 100) as u8)
    };
    let readable = (0..100)
        .map(mix)
        .find(|shade| contrast(*shade, background) >= MIN_CONTRAST);
    readable.unwrap_or([towards; 3])
}

fn contrast(one: Colour, other: Colour) -> f64 {
    let [one, other] = [one, other].map(|colour| luminance(colour) + 0.05);
    one.max(other) / one.min(other)
}

fn luminance(colour: Colour) -> f64 {
    let [red, green, blue] = colour.map(|value| match f64::from(value) / 255.0 {
        value @ ..=0.04045 => value / 12.92,
        value => ((value + 0.055) / 1.055).powf(2.4),
    });
    0.2126 * red + 0.7152 * green + 0.0722 * blue
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_accent_becomes_readable() {
        let colour = |text| parse(text).unwrap();
        // The lightest grey that is readable on white.
        assert!((contrast(colour("#767676"), colour("#FFFFFF")) - 4.54).abs() < 0.01);
        assert_eq!(print(on_light(colour("#0a6a64"))), "#0a6a64");
        assert_eq!(print(on_dark(colour("#67c9bf"))), "#67c9bf");
        for number in 0..216_u8 {
            let accent = [number / 36, number / 6 % 6, number % 6].map(|step| step * 51);
            for (light, dark) in [
                ("#ffffff", "#0c1211"),
                ("#e9eeed", "#1c2523"),
                ("#dcefec", "#17332f"),
            ] {
                assert!(contrast(on_light(accent), colour(light)) >= 4.5);
                assert!(contrast(on_dark(accent), colour(dark)) >= 4.5);
            }
        }
    }
}
