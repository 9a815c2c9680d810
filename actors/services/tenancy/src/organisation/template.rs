//! Fills a signature template.
//!
//! A template is cut into lines, and each line into parts at separators such as ` | `. A part whose placeholders are all empty
//! is left out with its separator, and so is a line of which no part is left.

use operation_schema::Problem;
use schemars::JsonSchema;
use serde::Serialize;
use store::record::organisation::{ProfileDetails, ProfileField, SignatureTemplate};

/// The largest signature template, in bytes: enough for a small logo in a `data:` URL.
const MAX_TEMPLATE_BYTES: usize = 64 << 10;
/// The most placeholders in a template. This limits how much larger than its template a signature can be.
const MAX_PLACEHOLDERS: usize = 100;

const SEPARATORS: [&str; 4] = [", ", " | ", " · ", " – "];

/// The elements of HTML whose tags end a line, besides `br`.
const BLOCKS: [&str; 18] = [
    "address",
    "blockquote",
    "div",
    "h1",
    "h2",
    "h3",
    "h4",
    "h5",
    "h6",
    "hr",
    "li",
    "ol",
    "p",
    "table",
    "td",
    "th",
    "tr",
    "ul",
];

/// A filled template, in both forms that a message can need.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(extend("x-document" = "text"))]
#[non_exhaustive]
pub struct Signature {
    /// The signature as plain text.
    pub text: String,
    /// A fragment without scripts or other active content.
    pub html: String,
}

/// The values of the placeholders.
pub(super) struct Person<'p> {
    pub(super) name: &'p str,
    pub(super) email: &'p str,
    pub(super) details: &'p ProfileDetails,
}

impl Person<'_> {
    fn value(&self, placeholder: &str) -> &str {
        match placeholder {
            "name" => self.name,
            "email" => self.email,
            _ => {
                let field = ProfileField::ALL.iter().find(|field| field.word() == placeholder);
                field.map_or("", |field| self.details.get(*field))
            }
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// Text or an image.
    Content,
    /// An inline HTML tag. It stays when its part of the line is left out, because the element's other tag may be in another part.
    InlineTag,
    Separator,
    LineBreak,
    BlockTag,
}

#[derive(Clone, Copy)]
struct Piece<'t> {
    kind: Kind,
    source: &'t str,
}

impl Piece<'_> {
    const fn ends_line(&self) -> bool {
        matches!(self.kind, Kind::LineBreak | Kind::BlockTag)
    }

    /// Whether this is the end tag for a start tag.
    fn closes(&self, start: &Self) -> bool {
        let name = self.source.strip_prefix("</").map(element_name);
        name.is_some() && name == start.source.strip_prefix('<').map(element_name)
    }
}

/// Refuses a template with a mistake that would otherwise appear in everybody's signature.
pub(super) fn check(source: &str, is_html: bool) -> Result<(), Problem> {
    let mut known = vec!["name", "email"];
    known.extend(ProfileField::ALL.iter().map(|field| field.word()));

    let mistake = if source.trim().is_empty() {
        "the template is empty".to_owned()
    } else if source.len() > MAX_TEMPLATE_BYTES || placeholders(source).count() > MAX_PLACEHOLDERS {
        format!("a template has at most 64 KiB and {MAX_PLACEHOLDERS} placeholders")
    } else if source.contains("{{") {
        "a placeholder has single braces, such as {name}".to_owned()
    } else if let Some(unknown) = placeholders(source).find(|name| !known.contains(name)) {
        format!(
            "{{{unknown:.40}}} is no placeholder; there are {{{}}}",
            known.join("}, {")
        )
    } else if is_html
        && let Some(name) = placeholders_in_styles(source)
            .first()
            .and_then(|number| placeholders(source).nth(*number))
    {
        format!(
            "{{{name}}} is in a style, where its value could change the whole signature; move it into the text"
        )
    } else {
        return Ok(());
    };
    Err(Problem::usage(mistake).in_field("template"))
}

pub(super) fn fill(template: &SignatureTemplate, person: &Person<'_>) -> Signature {
    let source = template
        .source
        .trim_start_matches('\u{feff}')
        .replace("\r\n", "\n");
    let kept = kept_pieces(&pieces(&source, template.is_html), person);
    let source = String::from_iter(kept.iter().map(|piece| piece.source));

    if template.is_html {
        let html = safe_html::clean(fill_html(&source, person).trim()).html;
        let text = search::html_to_text(&html);
        return Signature { text, html };
    }

    let filled = replace_placeholders(&source, |_, name| person.value(name).to_owned());
    let text = filled.trim_start_matches('\n').trim_end().to_owned();
    let escaped = text
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;");
    let html = escaped.replace('\n', "<br>");
    Signature { text, html }
}

/// The name of the placeholder that follows an opening brace, and the text after it. Other braces, as in CSS, are text.
fn placeholder_at(after_brace: &str) -> Option<(&str, &str)> {
    after_brace.split_once('}').filter(|(name, _)| {
        !name.trim().is_empty()
            && name
                .chars()
                .all(|letter| letter.is_alphanumeric() || "_- ".contains(letter))
    })
}

fn placeholders(source: &str) -> impl Iterator<Item = &str> {
    source
        .split('{')
        .skip(1)
        .filter_map(placeholder_at)
        .map(|(name, _)| name)
}

/// Replaces each placeholder with what `value` returns for its number and its name.
fn replace_placeholders(source: &str, value: impl Fn(usize, &str) -> String) -> String {
    let mut sections = source.split('{');
    let mut filled = sections.next().unwrap_or_default().to_owned();

    let mut number = 0;
    for section in sections {
        if let Some((name, rest)) = placeholder_at(section) {
            filled.push_str(&value(number, name));
            filled.push_str(rest);
            number += 1;
        } else {
            filled.push('{');
            filled.push_str(section);
        }
    }
    filled
}

fn fill_html(source: &str, person: &Person<'_>) -> String {
    // Placeholders inside CSS are left blank. New templates cannot have them, but version 1.1 has stored such templates.
    let in_styles = placeholders_in_styles(source);

    replace_placeholders(source, |number, name| {
        // A blank placeholder becomes a space, because an attribute without quotes and without a value would take the next attribute as
        // its value.
        let value = if in_styles.contains(&number) {
            " "
        } else {
            person.value(name)
        };
        // Character references are text wherever they stand, also in an attribute without quotes or right after a `<`.
        String::from_iter(value.chars().map(|letter| format!("&#{};", u32::from(letter))))
    })
}

/// The numbers of the placeholders in `style` attributes and elements. No escaping keeps a value there from being read as CSS.
fn placeholders_in_styles(source: &str) -> Vec<usize> {
    // Mark each placeholder with its number between two private-use characters, which have no meaning in HTML.
    let mark = |number: usize| format!("\u{e000}{number}\u{e001}");

    let marked = replace_placeholders(source, |number, _| mark(number));
    let css = safe_html::styles(&marked).concat();
    let numbers = 0..placeholders(source).count();
    numbers.filter(|number| css.contains(&mark(*number))).collect()
}

/// Cuts a template into pieces, which together are the whole source.
fn pieces(source: &str, is_html: bool) -> Vec<Piece<'_>> {
    let mut pieces = Vec::new();
    let mut rest = source;
    while !rest.is_empty() {
        let piece = markup_at(rest, is_html).unwrap_or_else(|| text_at(rest, is_html));
        rest = rest.split_at(piece.source.len()).1;
        pieces.push(piece);
    }
    pieces
}

/// The text up to the next separator, line break or tag.
fn text_at(rest: &str, is_html: bool) -> Piece<'_> {
    let mut cuts = rest.char_indices().map(|(position, _)| rest.split_at(position));
    let cut = cuts.find(|(_, after)| markup_at(after, is_html).is_some());
    Piece {
        kind: Kind::Content,
        source: cut.map_or(rest, |(text, _)| text),
    }
}

fn element_name(after_bracket: &str) -> &str {
    after_bracket
        .split(|letter: char| !letter.is_ascii_alphanumeric())
        .next()
        .unwrap_or_default()
}

/// The separator, line break or tag with which a text begins.
fn markup_at(rest: &str, is_html: bool) -> Option<Piece<'_>> {
    if let Some(source) = SEPARATORS
        .into_iter()
        .find(|separator| rest.starts_with(separator))
    {
        return Some(Piece {
            kind: Kind::Separator,
            source,
        });
    }
    if !is_html {
        return rest.starts_with('\n').then_some(Piece {
            kind: Kind::LineBreak,
            source: "\n",
        });
    }

    let tag = rest.strip_prefix('<')?.trim_start_matches('/');
    let kind = match element_name(tag).to_ascii_lowercase().as_str() {
        "" => return None,
        "br" => Kind::LineBreak,
        "img" => Kind::Content,
        name if BLOCKS.contains(&name) => Kind::BlockTag,
        _ => Kind::InlineTag,
    };
    let source = rest.split_inclusive('>').next()?;
    Some(Piece { kind, source })
}

/// The pieces of a signature template that remain for a person, after the parts with only empty placeholders are left out.
fn kept_pieces<'t>(pieces: &[Piece<'t>], person: &Person<'_>) -> Vec<Piece<'t>> {
    let mut kept: Vec<Piece<'t>> = Vec::new();
    for line in pieces.split_inclusive(Piece::ends_line) {
        let rest = rest_of_line(line, person);
        let is_shortened = rest.len() < line.len();

        for piece in rest {
            // An editor would show an element that has lost its content as an empty line. Tables need their empty cells.
            let ends_empty_element = kept.last().is_some_and(|last| piece.closes(last));
            if is_shortened && ends_empty_element && !["</td>", "</th>"].contains(&piece.source) {
                kept.pop();
            } else {
                kept.push(piece);
            }
        }
    }
    kept
}

fn rest_of_line<'t>(line: &[Piece<'t>], person: &Person<'_>) -> Vec<Piece<'t>> {
    let mut kept = Vec::new();
    let mut has_kept_part = false;

    // Each part but the first begins with its separator.
    for part in line.chunk_by(|_, next| next.kind != Kind::Separator) {
        let is_kept = !has_only_empty_values(part, person);
        for piece in part {
            let stays = match piece.kind {
                Kind::Content => is_kept,
                Kind::Separator => is_kept && has_kept_part,
                Kind::LineBreak => is_kept || has_kept_part,
                Kind::InlineTag | Kind::BlockTag => true,
            };
            if stays {
                kept.push(*piece);
            }
        }
        has_kept_part |= is_kept;
    }
    kept
}

fn has_only_empty_values(part: &[Piece<'_>], person: &Person<'_>) -> bool {
    let names = Vec::from_iter(part.iter().flat_map(|piece| placeholders(piece.source)));
    !names.is_empty() && names.iter().all(|name| person.value(name).is_empty())
}

#[cfg(test)]
mod tests;
