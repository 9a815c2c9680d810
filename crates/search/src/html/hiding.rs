//! Decides whether an element is hidden: by its attribute `hidden`, by its own style, or by a class or id in a style sheet.
//!
//! This is only as much of CSS as newsletters use to hide text. In doubt an element is visible: rules within `@media` and selectors
//! that depend on other elements are left out.

use std::collections::HashMap;

use super::{
    colour::Colour,
    css::{decoded_attribute, unescaped, without_comments},
    name,
    paint::{FontSize, has_hiding_function, is_beyond_window, is_faint, is_far_away, is_shrunk, is_tiny},
};

/// Elements whose content browsers do not display. Most have it only for browsers that lack the element.
const UNDISPLAYED: [&str; 10] = [
    "audio", "canvas", "datalist", "desc", "metadata", "iframe", "noembed", "noframes", "rp", "video",
];

/// The words of the values of `display` that show an element. Browsers ignore a value that they do not know.
const DISPLAY_WORDS: &str = "block box caption cell column contents flex flow footer grid group header inherit initial inline item \
    list moz revert root row table unset webkit";

/// The declarations that can hide an element. `None` where a property is not declared.
#[derive(Clone, Copy, Default)]
pub(super) struct Style {
    display: Option<Effect>,
    visibility: Option<Effect>,
    max_height: Option<Effect>,
    overflow: Option<Effect>,
    // This and the following properties only count for the visible text of a message. Previews ignore them.
    height: Option<Effect>,
    width: Option<Effect>,
    opacity: Option<Effect>,
    /// Any property that can move the element out of the window, shrink it or cut it off.
    geometry: Option<Effect>,
    /// Whether the element is a closed `details`.
    pub(super) is_folded: bool,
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

/// The declarations that apply to an element. Declarations with `!important` win over all others, wherever those stand.
#[derive(Clone, Copy, Default)]
struct Cascade {
    normal: Style,
    important: Style,
}

impl Cascade {
    fn read(declarations: &str) -> Self {
        let mut cascade = Self::default();
        for (property, value) in declarations.split(';').filter_map(|it| it.split_once(':')) {
            let (style, value) = match value.split_once('!') {
                None => (&mut cascade.normal, value),
                Some((value, mark)) if unescaped(mark) == "important" => (&mut cascade.important, value),
                Some(_) => continue,
            };
            style.declare(&unescaped(property), &unescaped(value));
        }
        cascade
    }

    fn override_with(&mut self, later: Self) {
        self.normal.override_with(later.normal);
        self.important.override_with(later.important);
    }

    fn resolve(mut self) -> Style {
        self.normal.override_with(self.important);
        self.normal
    }
}

impl Style {
    /// Applies one CSS declaration. Both arguments must be in lower case.
    fn declare(&mut self, property: &str, value: &str) {
        let hides = Some(Effect::Hides);
        let shows = Some(Effect::Shows);
        match (property, value) {
            ("display", "none") => self.display = hides,
            ("display", _) if is_known_display(value) => self.display = shows,
            ("visibility", "hidden" | "collapse") => self.visibility = hides,
            ("visibility", "visible" | "inherit" | "initial" | "unset") => self.visibility = shows,
            ("max-height", _) => self.max_height = Some(Effect::hides_if(is_tiny(value))),
            ("overflow" | "overflow-y", _) => self.overflow = Some(Effect::hides_if(is_clipping(value))),
            ("overflow-x", _) if is_clipping(value) => self.overflow = hides,
            ("height", _) => self.height = Some(Effect::hides_if(is_tiny(value))),
            ("width" | "max-width", _) => self.width = Some(Effect::hides_if(is_tiny(value))),
            ("opacity", _) => self.opacity = Some(Effect::hides_if(is_faint(value))),
            ("font-size" | "color", "inherit") => {}
            ("font-size", _) => self.font_size = FontSize::parse(value).or(self.font_size),
            ("font", _) => self.font_size = FontSize::of_font(value).or(self.font_size),
            ("color", _) => self.colour = Some(Colour::parse(value)),
            ("-webkit-text-fill-color", "transparent") => self.colour = Some(Colour::Transparent),
            ("background" | "background-color" | "background-image", _) => {
                // A background image covers the background colour, whichever is declared first.
                let colour = Colour::of_background(value);
                if !matches!(colour, Colour::Transparent) && !matches!(self.background, Some(Colour::Unknown))
                {
                    self.background = Some(colour);
                }
            }
            _ if hides_by_geometry(property, value) => self.geometry = hides,
            _ => {}
        }
    }

    fn override_with(&mut self, later: Self) {
        self.display = later.display.or(self.display);
        self.visibility = later.visibility.or(self.visibility);
        self.max_height = later.max_height.or(self.max_height);
        self.overflow = later.overflow.or(self.overflow);
        self.height = later.height.or(self.height);
        self.width = later.width.or(self.width);
        self.opacity = later.opacity.or(self.opacity);
        self.geometry = later.geometry.or(self.geometry);
        self.font_size = later.font_size.or(self.font_size);
        self.colour = later.colour.or(self.colour);
        self.background = later.background.or(self.background);
    }

    /// Whether the element is invisible because it is clipped, transparent, shrunk or moved out of the window. [`Self::hides`] does not
    /// check these cases.
    pub(super) fn conceals(self) -> bool {
        let hides = Some(Effect::Hides);
        let is_clipped = self.overflow == hides && (self.height == hides || self.width == hides);
        is_clipped || self.opacity == hides || self.geometry == hides
    }

    pub(super) fn hides(self) -> bool {
        let hides = Some(Effect::Hides);
        let is_collapsed = self.max_height == hides && self.overflow == hides;
        is_collapsed || self.display == hides || self.visibility == hides
    }
}

/// Whether a value of `overflow` keeps the content inside of its box.
fn is_clipping(overflow: &str) -> bool {
    matches!(overflow, "hidden" | "clip" | "auto" | "scroll")
}

fn is_known_display(value: &str) -> bool {
    let mut words = value.trim_start_matches('-').split([' ', '-']);
    words.all(|word| DISPLAY_WORDS.split(' ').any(|known| known == word))
}

fn hides_by_geometry(property: &str, value: &str) -> bool {
    match property {
        "left" | "top" | "margin-left" | "margin-top" | "text-indent" => is_far_away(value),
        "margin" => value.split_ascii_whitespace().any(is_far_away),
        "right" | "bottom" => is_beyond_window(value),
        "transform" | "clip" | "clip-path" | "filter" => has_hiding_function(value),
        "scale" => value.split_ascii_whitespace().any(is_shrunk),
        "content-visibility" => value == "hidden",
        _ => false,
    }
}

/// The rules of the `style` elements of a document.
#[derive(Default)]
pub(super) struct StyleSheet {
    /// The declarations by selector, in lower case. Only the forms `element`, `.class`, `#id`, `element.class` and `element#id` are
    /// ever looked up.
    rules: HashMap<String, Cascade>,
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
                    self.add_rule(selectors, Cascade::read(declarations));
                }
                depth = depth.saturating_sub(1);
            }
        }
    }

    fn add_rule(&mut self, selectors: &str, style: Cascade) {
        for selector in selectors.split(',') {
            let rule = self.rules.entry(selector.trim().to_owned()).or_default();
            rule.override_with(style);
        }
    }

    /// Whether the element with this start tag is hidden. `tag` begins after its `<`.
    pub(super) fn hides(&self, tag: &str) -> bool {
        self.style_of(tag).resolve().hides()
    }

    /// Computes the full style of the element with this start tag, including style sheet rules for the element's name and legacy HTML
    /// attributes such as `bgcolor`.
    pub(super) fn whole_style(&self, tag: &str) -> Style {
        let tag = tag.to_ascii_lowercase();
        let element = name(&tag);

        let mut style = Style::default();
        if element == "a" {
            // Browsers give links a colour of their own.
            style.colour = Some(Colour::Unknown);
        }
        let mut is_open = false;
        for (attribute, value) in attributes(tag.split_at(element.len()).1) {
            match attribute {
                "open" => is_open = true,
                "popover" => style.display = Some(Effect::Hides),
                "color" if element == "font" => style.colour = Some(Colour::of_attribute(value)),
                "size" if element == "font" => style.font_size = Some(FontSize::USUAL),
                "bgcolor" => style.background = style.background.or(Some(Colour::of_attribute(value))),
                "background" => style.background = Some(Colour::Unknown),
                _ => {}
            }
        }
        if element == "dialog" && !is_open {
            style.display = Some(Effect::Hides);
        }
        style.is_folded = element == "details" && !is_open;

        let mut declared = self.rules.get(element).copied().unwrap_or_default();
        declared.override_with(self.style_of(&tag));
        style.override_with(declared.resolve());
        if UNDISPLAYED.contains(&element) {
            style.display = Some(Effect::Hides);
        }
        style
    }

    /// The style that an element has by its class, its id, and its attributes `hidden` and `style`.
    fn style_of(&self, tag: &str) -> Cascade {
        let tag = tag.to_ascii_lowercase();
        let element = name(&tag);
        let attributes = attributes(tag.split_at(element.len()).1);
        let value_of = |wanted: &str| {
            attributes
                .iter()
                .find(|(name, _)| *name == wanted)
                .map(|(_, value)| decoded_attribute(value))
        };

        let mut style = Cascade::default();
        if value_of("hidden").is_some() {
            style.normal.display = Some(Effect::Hides);
        }
        for (attribute, sign) in [("class", '.'), ("id", '#')] {
            for value in value_of(attribute).unwrap_or_default().split_ascii_whitespace() {
                for selector in [format!("{sign}{value}"), format!("{element}{sign}{value}")] {
                    style.override_with(self.rules.get(&selector).copied().unwrap_or_default());
                }
            }
        }
        let inline = without_comments(&value_of("style").unwrap_or_default());
        style.override_with(Cascade::read(&inline));
        style
    }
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
