//! Decides whether an element is hidden: by its attribute `hidden`, by its own style, or by a class or id in a style sheet.
//!
//! This is only as much of CSS as newsletters use to hide text. In doubt an element is visible: rules within `@media` and selectors
//! that depend on other elements are left out.

use std::collections::HashMap;

use super::{
    name,
    paint::{Colour, FontSize, is_faint, is_far_away},
};

/// The declarations that can hide an element. `None` where a property is not declared.
#[derive(Clone, Copy, Default)]
pub(super) struct Style {
    display: Option<Effect>,
    visibility: Option<Effect>,
    max_height: Option<Effect>,
    overflow: Option<Effect>,
    // Previews do not look at the following properties.
    height: Option<Effect>,
    width: Option<Effect>,
    opacity: Option<Effect>,
    /// Any property that can move the element out of the window.
    offset: Option<Effect>,
    pub(super) font_size: Option<FontSize>,
    pub(super) colour: Option<Colour>,
    pub(super) background: Option<Colour>,
}

/// What the value of a property does to an element.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    Hides,
    Shows,
}

impl Effect {
    const fn hides_if(is_hiding: bool) -> Self {
        if is_hiding { Self::Hides } else { Self::Shows }
    }
}

impl Style {
    fn read(declarations: &str) -> Self {
        let mut style = Self::default();
        for (property, value) in declarations.split(';').filter_map(|it| it.split_once(':')) {
            let value = value
                .split('!')
                .next()
                .unwrap_or_default()
                .trim()
                .to_ascii_lowercase();
            match property.trim().to_ascii_lowercase().as_str() {
                "display" => style.display = Some(Effect::hides_if(value == "none")),
                "visibility" => style.visibility = Some(Effect::hides_if(value == "hidden")),
                "max-height" => style.max_height = Some(Effect::hides_if(is_zero(&value))),
                "overflow" | "overflow-y" => style.overflow = Some(Effect::hides_if(value == "hidden")),
                "height" => style.height = Some(Effect::hides_if(is_zero(&value))),
                "width" | "max-width" => style.width = Some(Effect::hides_if(is_zero(&value))),
                "opacity" => style.opacity = Some(Effect::hides_if(is_faint(&value))),
                "left" | "top" | "margin-left" | "margin-top" | "text-indent" if is_far_away(&value) => {
                    style.offset = Some(Effect::Hides);
                }
                "font-size" if value != "inherit" => style.font_size = Some(FontSize::parse(&value)),
                "color" if value != "inherit" => style.colour = Some(Colour::parse(&value)),
                "background" | "background-color" | "background-image" => {
                    // A picture lies over the colour, whichever is declared first.
                    let colour = Colour::parse(&value);
                    if colour != Colour::Transparent && style.background != Some(Colour::Unknown) {
                        style.background = Some(colour);
                    }
                }
                _ => {}
            }
        }
        style
    }

    fn override_with(&mut self, later: Self) {
        self.display = later.display.or(self.display);
        self.visibility = later.visibility.or(self.visibility);
        self.max_height = later.max_height.or(self.max_height);
        self.overflow = later.overflow.or(self.overflow);
        self.height = later.height.or(self.height);
        self.width = later.width.or(self.width);
        self.opacity = later.opacity.or(self.opacity);
        self.offset = later.offset.or(self.offset);
        self.font_size = later.font_size.or(self.font_size);
        self.colour = later.colour.or(self.colour);
        self.background = later.background.or(self.background);
    }

    /// Whether the element cannot be seen for a reason that [`Self::hides`] does not know.
    pub(super) fn conceals(self) -> bool {
        let hides = Some(Effect::Hides);
        let is_clipped = self.overflow == hides && (self.height == hides || self.width == hides);
        is_clipped || self.opacity == hides || self.offset == hides
    }

    pub(super) fn hides(self) -> bool {
        let hides = Some(Effect::Hides);
        let is_collapsed = self.max_height == hides && self.overflow == hides;
        is_collapsed || self.display == hides || self.visibility == hides
    }
}

/// Whether a length is 0, with any unit.
fn is_zero(length: &str) -> bool {
    let number = length.trim_end_matches(|it: char| it.is_ascii_alphabetic() || it == '%');
    !number.is_empty() && number.chars().all(|it| matches!(it, '0' | '.'))
}

/// The rules of the `style` elements of a document.
#[derive(Default)]
pub(super) struct StyleSheet {
    /// By selector, in lower case. Only the forms `element`, `.class`, `#id`, `element.class` and `element#id` are ever looked up.
    rules: HashMap<String, Style>,
}

impl StyleSheet {
    /// Adds the content of a `style` element.
    pub(super) fn add(&mut self, sheet: &str) {
        let sheet = without_comments(sheet).to_ascii_lowercase();
        let mut depth = 0_usize;
        let mut selectors = "";

        for piece in sheet.split_inclusive(['{', '}']) {
            if let Some(before) = piece.strip_suffix('{') {
                if depth == 0 {
                    // A statement such as `@import …;` may come before the selectors.
                    selectors = before.rsplit(';').next().unwrap_or_default().trim();
                }
                depth += 1;
            } else if let Some(declarations) = piece.strip_suffix('}') {
                if depth == 1 && !selectors.starts_with('@') {
                    self.add_rule(selectors, Style::read(declarations));
                }
                depth = depth.saturating_sub(1);
            }
        }
    }

    fn add_rule(&mut self, selectors: &str, style: Style) {
        for selector in selectors.split(',') {
            let rule = self.rules.entry(selector.trim().to_owned()).or_default();
            rule.override_with(style);
        }
    }

    /// Whether the element with this start tag is hidden. `tag` begins after its `<`.
    pub(super) fn hides(&self, tag: &str) -> bool {
        self.style_of(tag).hides()
    }

    /// The style of the element with this start tag, also from the rules for its name and from the attributes of old HTML.
    pub(super) fn whole_style(&self, tag: &str) -> Style {
        let tag = tag.to_ascii_lowercase();
        let element = name(&tag);

        let mut style = Style::default();
        if element == "a" {
            // Browsers give links a colour of their own.
            style.colour = Some(Colour::Unknown);
        }
        for (attribute, value) in attributes(tag.split_at(element.len()).1) {
            match attribute {
                "color" if element == "font" => style.colour = Some(Colour::parse(value)),
                "bgcolor" => style.background = style.background.or(Some(Colour::parse(value))),
                "background" => style.background = Some(Colour::Unknown),
                _ => {}
            }
        }

        style.override_with(self.rules.get(element).copied().unwrap_or_default());
        style.override_with(self.style_of(&tag));
        style
    }

    /// The style that an element has by its class, its id, and its attributes `hidden` and `style`.
    fn style_of(&self, tag: &str) -> Style {
        let tag = tag.to_ascii_lowercase();
        let element = name(&tag);
        let attributes = attributes(tag.split_at(element.len()).1);
        let value_of = |wanted: &str| {
            attributes
                .iter()
                .find(|(name, _)| *name == wanted)
                .map(|(_, value)| *value)
        };

        let mut style = Style::default();
        if value_of("hidden").is_some() {
            style.display = Some(Effect::Hides);
        }
        for (attribute, sign) in [("class", '.'), ("id", '#')] {
            for value in value_of(attribute).unwrap_or_default().split_ascii_whitespace() {
                for selector in [format!("{sign}{value}"), format!("{element}{sign}{value}")] {
                    style.override_with(self.rules.get(&selector).copied().unwrap_or_default());
                }
            }
        }
        style.override_with(Style::read(value_of("style").unwrap_or_default()));
        style
    }
}

/// Also without the marks of an HTML comment, in which Word wraps its style sheets.
fn without_comments(mut sheet: &str) -> String {
    let mut rules = String::new();
    while let Some((before, comment)) = sheet.split_once("/*") {
        rules += before;
        sheet = comment.split_once("*/").map_or("", |(_, after)| after);
    }
    (rules + sheet).replace("<!--", "").replace("-->", "")
}

/// The names and values in what follows the name of an element. An attribute without a value has an empty one.
fn attributes(mut rest: &str) -> Vec<(&str, &str)> {
    let ends_value = |it: char| it.is_ascii_whitespace() || it == '>';
    let mut found = Vec::new();

    loop {
        rest = rest.trim_start_matches(|it| ends_value(it) || it == '/');
        if rest.is_empty() {
            return found;
        }

        let end_of_name = rest.find(|it| ends_value(it) || matches!(it, '=' | '/'));
        let (name, after_name) = rest.split_at(end_of_name.unwrap_or(rest.len()));
        let Some(assigned) = after_name.trim_start().strip_prefix('=').map(str::trim_start) else {
            found.push((name, ""));
            rest = after_name;
            continue;
        };

        let (value, after_value) = match assigned.split_at_checked(1) {
            Some((quote @ ("\"" | "'"), quoted)) => quoted.split_once(quote).unwrap_or((quoted, "")),
            _ => assigned.split_once(ends_value).unwrap_or((assigned, "")),
        };
        found.push((name, value));
        rest = after_value;
    }
}
