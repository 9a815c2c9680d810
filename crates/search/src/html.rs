//! The text that an HTML document displays. (The converter of mail-parser joins the words of adjacent `div` and `td` elements,
//! and shows style sheets whose tag has attributes.)

mod colour;
mod css;
mod hiding;
mod paint;
pub(crate) mod visible;

use mail_parser::add_html_token;

use self::hiding::StyleSheet;

/// Elements whose content is not displayed.
const HIDDEN: [&str; 4] = ["script", "style", "template", "title"];
/// Elements that may stand within a word.
const INLINE: [&str; 16] = [
    "a", "abbr", "b", "big", "code", "em", "font", "i", "s", "small", "span", "strong", "sub", "sup", "u",
    "wbr",
];
/// Elements that have lines of their own.
const BLOCKS: [&str; 23] = [
    "address",
    "article",
    "blockquote",
    "center",
    "dd",
    "div",
    "dt",
    "footer",
    "h1",
    "h2",
    "h3",
    "h4",
    "h5",
    "h6",
    "header",
    "hr",
    "li",
    "ol",
    "p",
    "pre",
    "table",
    "tr",
    "ul",
];
/// The longest HTML character reference, in bytes.
const MAX_REFERENCE: usize = 33;

/// Elements that have no end tag.
const VOID: [&str; 8] = ["area", "br", "col", "hr", "img", "input", "link", "meta"];

/// The markers that [`for_preview`] puts around the text of links and between table cells. They are control characters, which the text
/// of a document never yields.
pub(crate) const LINK_START: char = '\u{1}';
pub(crate) const LINK_END: char = '\u{2}';
pub(crate) const CELL: char = '\u{3}';

/// A token of an HTML document. Comments and the content of [`HIDDEN`] elements are left out.
enum Piece<'a> {
    Text(&'a str),
    /// Any tag, from after its `<`. Unless the element is inline, `Start` or `End` follows.
    Tag(&'a str),
    /// A start tag, by its name.
    Start(&'a str),
    /// An end tag, by its name.
    End(&'a str),
    /// The content of a `style` element.
    Style(&'a str),
}

/// The text for searching, with a space for each tag between words. The search index holds this form.
pub(crate) fn displayed(html: &str) -> String {
    let mut text = String::new();
    read(html, |piece| match piece {
        Piece::Text(piece) => text.push_str(piece),
        Piece::Start(_) | Piece::End(_) => text.push(' '),
        Piece::Tag(_) | Piece::Style(_) => {}
    });
    text
}

/// The text for reading, in the lines that a browser would show. They are separated by LF.
pub fn html_to_text(html: &str) -> String {
    let mut lines = Lines::default();
    read(html, |piece| lines.add(&piece));
    lines.text.trim().to_owned()
}

/// What becomes of the elements that a style or the attribute `hidden` hides.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum HiddenText {
    Removed,
    Kept,
}

/// What becomes of the text that a message quotes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Quotes {
    Removed,
    Kept,
}

/// Whether a text that was sent as plain text is a whole HTML document.
pub(crate) fn is_document(text: &str) -> bool {
    let text = text.trim_start_matches(|it: char| it.is_whitespace() || it == '\u{feff}');
    ["<!doctype html", "<html>", "<html "].iter().any(|start| {
        text.get(..start.len())
            .is_some_and(|it| it.eq_ignore_ascii_case(start))
    })
}

/// Like [`html_to_text`], with a line `>` in place of each removed quote, and with marks around the text of links and between the
/// cells of a row.
pub(crate) fn for_preview(html: &str, hidden_text: HiddenText, quoted_text: Quotes) -> String {
    let is_removed_quote =
        |name: &str| quoted_text == Quotes::Removed && name.eq_ignore_ascii_case("blockquote");
    let mut sheet = StyleSheet::default();
    let mut lines = Lines::default();
    let mut hidden = HiddenElement::default();
    let mut quotes = 0_usize;
    let mut is_in_link = false;

    read(html, |piece| match piece {
        Piece::Tag(tag) => {
            if hidden_text == HiddenText::Removed {
                hidden.follow(tag, &sheet);
            }
            if name(tag.trim_start_matches('/')).eq_ignore_ascii_case("a") {
                is_in_link = tag.to_ascii_lowercase().contains("href");
            }
        }
        Piece::Style(rules) => sheet.add(rules),
        Piece::Start(name) if is_removed_quote(name) => {
            quotes += 1;
            lines.text.push_str("\n>\n");
        }
        Piece::End(name) if is_removed_quote(name) => quotes = quotes.saturating_sub(1),
        _ if quotes > 0 || hidden.depth > 0 => {}
        // A link that begins with `@` is a person's name, as in the mentions of Outlook.
        Piece::Text(text) if is_in_link && !text.trim().is_empty() && !text.starts_with('@') => {
            lines.add_link(text)
        }
        Piece::Start(name) if name.eq_ignore_ascii_case("td") => lines.separate_cells(),
        _ => lines.add(&piece),
    });
    lines.text
}

/// The outermost hidden element that is open.
#[derive(Default)]
struct HiddenElement {
    name: String,
    /// Open elements that must end before the text is visible again, itself included; 0 outside of it.
    depth: usize,
}

impl HiddenElement {
    fn follow(&mut self, tag: &str, sheet: &StyleSheet) {
        let element = name(tag.trim_start_matches('/'));
        let is_end = tag.starts_with('/');

        if self.depth > 0 {
            self.depth = self.depth_after(element, is_end);
        }

        // An element whose end tag never comes must not begin hidden text. `read` skips the end tag of a style sheet, which Outlook
        // hides with a style.
        let has_end = !is_one_of(&VOID, element) && !is_one_of(&HIDDEN, element);
        if self.depth == 0 && !is_end && has_end && sheet.hides(tag) {
            element.clone_into(&mut self.name);
            self.depth = 1;
        }
    }

    /// The nesting depth after a tag. Paragraphs, cells, rows and items need no end tag: the next one ends them, and so does the end
    /// of their table or list.
    fn depth_after(&self, element: &str, is_end: bool) -> usize {
        if self.name.eq_ignore_ascii_case("p") {
            return usize::from(!is_one_of(&BLOCKS, element));
        }

        let is_namesake = element.eq_ignore_ascii_case(&self.name);
        let is_item = is_one_of(&["li", "td", "th", "tr"], &self.name);
        if is_item && is_namesake && self.depth == 1 {
            return 0;
        }

        let is_counted = if is_item {
            is_one_of(&["ol", "table", "ul"], element)
        } else {
            is_namesake
        };
        match (is_counted, is_end) {
            (true, true) => self.depth - 1,
            (true, false) => self.depth + 1,
            (false, _) => self.depth,
        }
    }
}

#[derive(Default)]
struct Lines {
    text: String,
    is_preformatted: bool,
}

impl Lines {
    fn add(&mut self, piece: &Piece<'_>) {
        match piece {
            Piece::Text(text) => text.chars().for_each(|character| self.push(character)),
            Piece::Start(name) if name.eq_ignore_ascii_case("br") => self.break_line(),
            Piece::Start(name) | Piece::End(name) if is_one_of(&BLOCKS, name) => {
                self.end_block();
                if name.eq_ignore_ascii_case("pre") {
                    self.is_preformatted = matches!(piece, Piece::Start(_));
                }
            }
            Piece::Start(_) | Piece::End(_) => self.separate_words(),
            Piece::Tag(_) | Piece::Style(_) => {}
        }
    }

    /// Appends text that belongs to a link. A link comes in several pieces if it has a character reference or an inline element.
    fn add_link(&mut self, text: &str) {
        if self.text.ends_with(LINK_END) {
            self.text.pop();
        } else {
            self.text.push(LINK_START);
        }
        text.chars().for_each(|character| self.push(character));
        self.text.push(LINK_END);
    }

    fn separate_cells(&mut self) {
        if !self.text.is_empty() && !self.text.ends_with('\n') {
            self.text.push(CELL);
        }
    }

    fn push(&mut self, character: char) {
        match character {
            '\n' if self.is_preformatted => self.break_line(),
            ' ' | '\t' if self.is_preformatted => self.text.push(character),
            // Editors write no-break spaces for indentation and for empty paragraphs.
            '\u{a0}' => self.text.push(' '),
            _ if character == ' ' || character.is_control() => self.separate_words(),
            _ => self.text.push(character),
        }
    }

    fn separate_words(&mut self) {
        if !self.text.is_empty() && !self.text.ends_with([' ', '\n']) {
            self.text.push(' ');
        }
    }

    fn break_line(&mut self) {
        self.text.truncate(self.text.trim_end_matches(' ').len());
        self.text.push('\n');
    }

    fn end_block(&mut self) {
        if !self.text.ends_with('\n') {
            self.break_line();
        }
    }
}

fn read(mut html: &str, mut visit: impl FnMut(Piece<'_>)) {
    let mut decoded = String::new();
    while let Some(at) = memchr::memchr2(b'<', b'&', html.as_bytes()) {
        let (plain, markup) = html.split_at(at);
        visit(Piece::Text(plain));

        if let Some(tag) = markup.strip_prefix('<') {
            html = read_tag(tag, &mut visit);
        } else {
            let (reference, rest) = split_reference(markup);
            decoded.clear();
            add_html_token(&mut decoded, reference.as_bytes(), false);
            visit(Piece::Text(&decoded));
            html = rest;
        }
    }
    visit(Piece::Text(html));
}

/// Takes a text that begins with `&`; returns the character reference and the rest.
fn split_reference(markup: &str) -> (&str, &str) {
    let name = markup.bytes().skip(1).take(MAX_REFERENCE);
    let name = name.take_while(|octet| octet.is_ascii_alphanumeric() || *octet == b'#');
    let end = 1 + name.count();
    markup.split_at(end + usize::from(markup.as_bytes().get(end) == Some(&b';')))
}

/// Parses an HTML tag or comment, and passes its tokens to `visit`. `tag` is the input after the `<`. Returns the input after the tag.
fn read_tag<'a>(tag: &'a str, visit: &mut impl FnMut(Piece<'_>)) -> &'a str {
    if tag.starts_with("!--") {
        return tag.split_once("-->").map_or("", |(_, rest)| rest);
    }
    if !tag.starts_with(|first: char| first.is_ascii_alphabetic() || "/!?".contains(first)) {
        visit(Piece::Text("<"));
        return tag;
    }

    let element = name(tag.trim_start_matches('/'));
    let rest = after_attributes(tag);
    visit(Piece::Tag(tag.split_at(tag.len() - rest.len()).0));
    if is_one_of(&INLINE, element) {
        return rest;
    }
    if tag.starts_with('/') {
        visit(Piece::End(element));
        return rest;
    }

    visit(Piece::Start(element));
    if is_one_of(&HIDDEN, element) {
        let mut ends = tag.match_indices("</").filter_map(|(at, _)| tag.get(at + 2..));
        let Some(end) = ends.find(|end| name(end).eq_ignore_ascii_case(element)) else {
            return "";
        };
        if element.eq_ignore_ascii_case("style")
            && let Some(rules) = rest.get(..rest.len().saturating_sub(end.len() + "</".len()))
        {
            visit(Piece::Style(rules));
        }
        return after_attributes(end);
    }
    rest
}

fn is_one_of(names: &[&str], name: &str) -> bool {
    names.iter().any(|known| name.eq_ignore_ascii_case(known))
}

fn name(tag: &str) -> &str {
    tag.split_at(tag.bytes().take_while(u8::is_ascii_alphanumeric).count())
        .0
}

/// Skips the rest of an HTML tag: returns the input after the next `>` that is not inside a quoted attribute value.
fn after_attributes(tag: &str) -> &str {
    let (mut quote, mut previous) = (None, 0);
    for (at, octet) in tag.bytes().enumerate() {
        match (quote, octet) {
            (None, b'>') => return tag.split_at(at + 1).1,
            (None, b'"' | b'\'') if previous == b'=' => quote = Some(octet),
            _ => quote = quote.filter(|quote| *quote != octet),
        }
        previous = octet;
    }
    ""
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn html_is_shown_in_the_lines_of_a_browser() {
        for (html, expected) in [
            (
                "<b>a</b><div><br></div><div>b &amp; c<br></div><div>d</div>",
                "a\n\nb & c\nd",
            ),
            (
                "<P class=x>a\r\n  b </P>\n<p>&nbsp;</p>\n<p>c<BR clear=all>d</p>",
                "a b\n\nc\nd",
            ),
            (
                "<table><tr><td>a</td><td>b</td></tr><tr><td>c</td></tr></table>",
                "a b\nc",
            ),
            ("a<ul><li>b<li>&nbsp;&nbsp;c</ul>d", "a\nb\n  c\nd"),
            ("a<pre>b\r\n  c</pre>d\ne", "a\nb\n  c\nd e"),
            (
                "<style type=x>p {}</style>w<i>or</i>d&#0;1 < 2<!-- <p> --><a hr",
                "word\u{fffd}1 < 2",
            ),
        ] {
            assert_eq!(html_to_text(html), expected, "{html}");
        }
    }
}
