//! Writes the HTML of a mail again with only the elements, attributes and styles that are known to be passive.
//!
//! Nothing of the input is copied as markup. The output has no comments, no foreign content and no raw text but that of
//! `style`, and `<` occurs in it only where a tag begins. So a browser sees the same tags in every context, whatever tree
//! it builds from them. All that the output can load is images: `src`, `background`, and `url("…")` in a `style` attribute.

mod css;
mod elements;
#[cfg(test)]
mod tests;
mod urls;

use html5gum::{StartTag, State, Token, Tokenizer};

use crate::urls::ImageHosts;

/// The size limit of the output in bytes, apart from the end tags of open elements.
pub const MAX_SIZE: usize = 4 << 20;

/// The deepest nesting. Elements that are nested deeper lose their tags. Newsletters reach about 60 levels.
pub const MAX_DEPTH: usize = 200;

/// The result of [`clean`].
#[derive(Debug, Default, PartialEq, Eq)]
pub struct CleanHtml {
    /// The cleaned HTML, as a fragment. Its tags are balanced, except that `html` and `body` have only start tags.
    pub html: String,
    /// The servers of all remote images, in the order of their first use.
    pub image_hosts: Vec<String>,
    /// Whether the end is missing because of [`MAX_SIZE`].
    pub is_truncated: bool,
}

/// Cleans a document or a fragment, in linear time. Cleaning the result again does not change it.
#[must_use]
pub fn clean(html: &str) -> CleanHtml {
    let mut writer = HtmlWriter::default();
    let mut tokens = Tokenizer::new(html);
    while let Some(Ok(token)) = tokens.next().filter(|_| !writer.is_truncated) {
        match token {
            Token::StartTag(tag) if elements::has_hidden_content(&tag) => {
                tokens.set_state(State::RawText);
                let content = raw_text(&mut tokens);
                if tag.name == b"style" {
                    writer.style_sheet(&tag, &content);
                }
            }
            Token::StartTag(tag) => writer.start_tag(&tag),
            // Browsers read `</br>` as `<br>`.
            Token::EndTag(tag) if tag.name == b"br" => _ = writer.push("<br>"),
            Token::EndTag(tag) => writer.end_tag(&tag.name),
            Token::String(text) => writer.text(&String::from_utf8_lossy(&text)),
            _ => {}
        }
    }
    writer.close_from(0);
    CleanHtml {
        html: writer.html,
        image_hosts: writer.hosts.0,
        is_truncated: writer.is_truncated,
    }
}

/// The texts that [`clean`] reads as CSS, before it cleans them: the `style` elements and attributes.
#[must_use]
pub fn styles(html: &str) -> Vec<String> {
    let mut styles = Vec::new();
    let mut tokens = Tokenizer::new(html);
    while let Some(Ok(token)) = tokens.next() {
        let Token::StartTag(tag) = token else {
            continue;
        };

        for (name, value) in &tag.attributes {
            if name.as_slice() == b"style" {
                styles.push(String::from_utf8_lossy(value).into_owned());
            }
        }
        if elements::has_hidden_content(&tag) {
            tokens.set_state(State::RawText);
            let content = raw_text(&mut tokens);
            if tag.name == b"style" {
                styles.push(content);
            }
        }
    }
    styles
}

/// Reads up to and including the next end tag.
fn raw_text(tokens: impl Iterator<Item = Result<Token, std::convert::Infallible>>) -> String {
    let content = tokens
        .flatten()
        .take_while(|token| !matches!(token, Token::EndTag(_)));
    let texts = content.filter_map(|token| match token {
        Token::String(text) => Some(String::from_utf8_lossy(&text).into_owned()),
        _ => None,
    });
    texts.collect()
}

#[derive(Default)]
struct HtmlWriter {
    html: String,
    /// The open elements, outermost first.
    open: Vec<&'static str>,
    hosts: ImageHosts,
    is_truncated: bool,
}

impl HtmlWriter {
    /// Appends `markup` whole, and returns true. If it does not fit, the output ends and nothing more is written.
    fn push(&mut self, markup: &str) -> bool {
        self.is_truncated |= self.html.len() + markup.len() > MAX_SIZE;
        if !self.is_truncated {
            self.html += markup;
        }
        !self.is_truncated
    }

    fn text(&mut self, text: &str) {
        _ = text.chars().all(|c| self.push(escape(c, &mut [0; 4])));
    }

    fn style_sheet(&mut self, tag: &StartTag<()>, content: &str) {
        let rules = css::style_sheet(content);
        if !rules.is_empty() {
            let attributes = self.attributes("style", tag);
            self.push(&format!("<style{attributes}>{rules}</style>"));
        }
    }

    fn start_tag(&mut self, tag: &StartTag<()>) {
        let Some(name) = elements::allowed(&tag.name) else {
            return;
        };
        let (ended, limits) = elements::ended_by(name);
        let first = self.open.iter().rposition(|open| limits.contains(open));
        let mut in_scope = self
            .open
            .iter()
            .enumerate()
            .skip(first.map_or(0, |limit| limit + 1));
        if let Some((depth, _)) = in_scope.find(|(_, open)| ended.contains(open)) {
            self.close_from(depth);
        }
        let is_void = elements::is_void(name);
        if is_void || self.open.len() < MAX_DEPTH {
            let attributes = self.attributes(name, tag);
            if self.push(&format!("<{name}{attributes}>")) && !is_void {
                self.open.push(name);
            }
        }
    }

    /// As in browsers, an end tag within a table does not end an element around that table.
    fn end_tag(&mut self, name: &[u8]) {
        let is_named = |open: &&str| open.as_bytes() == name;
        let found = self
            .open
            .iter()
            .rposition(|open| is_named(open) || *open == "table");
        if let Some(depth) = found.filter(|depth| self.open.get(*depth).is_some_and(is_named)) {
            self.close_from(depth);
        }
    }

    fn close_from(&mut self, depth: usize) {
        for name in self.open.drain(depth..).rev() {
            self.html.extend(["</", name, ">"]);
        }
    }

    fn attributes(&mut self, element: &str, tag: &StartTag<()>) -> String {
        let mut written = String::new();
        for (name, value) in &tag.attributes {
            let (name, value) = (String::from_utf8_lossy(name), String::from_utf8_lossy(value));
            let value = match (element, &*name) {
                ("a", "href") => urls::link(&value),
                ("a", "name") => Some(value.into_owned()),
                ("img", "src") | ("body" | "table" | "td" | "th", "background") => self.hosts.image(&value),
                (_, "style") => {
                    Some(css::inline_style(&value, &mut self.hosts)).filter(|css| !css.is_empty())
                }
                (_, name) => elements::is_plain_attribute(name).then(|| value.into_owned()),
            };
            if let Some(value) = value {
                written.extend([" ", &name, "=\""]);
                value.chars().for_each(|c| written += escape(c, &mut [0; 4]));
                written.push('"');
            }
        }
        if element == "a" {
            written += r#" target="_blank" rel="noopener noreferrer""#;
        }
        written
    }
}

/// Escapes a character for use in HTML text or in an attribute value.
fn escape(c: char, buffer: &mut [u8; 4]) -> &str {
    match c {
        '&' => "&amp;",
        '<' => "&lt;",
        '>' => "&gt;",
        '"' => "&quot;",
        '\r' => "\n",
        '\0' => "",
        _ => c.encode_utf8(buffer),
    }
}
