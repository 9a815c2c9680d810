//! The text of an HTML document that a person can see. Unlike a preview, it never falls back on hidden text.

use super::{BLOCKS, HIDDEN, Lines, Piece, VOID, hiding::StyleSheet, is_one_of, name, paint::Paint, read};

/// The most open elements that are remembered, as in browsers. The limit keeps the search for the start of an element short.
const MAX_DEPTH: usize = 512;

/// What a person can read of an HTML document.
pub(crate) struct VisibleText {
    /// The text in lines. Those of a `blockquote` begin with `> `, as in plain text.
    pub(crate) text: String,
    /// Whether letters or digits were left out as hidden. Some of them may be visible in a browser.
    pub(crate) lacks_hidden_words: bool,
}

/// Reads a document without the text that its styles hide.
pub(crate) fn visible_text(html: &str) -> VisibleText {
    // A style sheet also applies to the elements before it.
    let mut sheet = StyleSheet::default();
    read(html, |piece| {
        if let Piece::Style(rules) = piece {
            sheet.add(rules);
        }
    });

    let mut elements = OpenElements::default();
    let mut lines = Lines::default();
    let mut quotes = 0_usize;
    let mut lacks_hidden_words = false;
    read(html, |piece| match piece {
        Piece::Tag(tag) => elements.follow(tag, &sheet),
        Piece::Text(text) if !elements.paint().is_legible() => {
            lacks_hidden_words |= text.contains(char::is_alphanumeric);
        }
        Piece::Text(text) if quotes > 0 && !text.trim().is_empty() => {
            for line in text.split_inclusive('\n') {
                if lines.text.is_empty() || lines.text.ends_with('\n') {
                    lines.text.push_str("> ");
                }
                line.chars().for_each(|character| lines.push(character));
            }
        }
        Piece::Start(element) if element.eq_ignore_ascii_case("blockquote") => {
            quotes += 1;
            lines.add(&piece);
        }
        Piece::End(element) if element.eq_ignore_ascii_case("blockquote") => {
            quotes = quotes.saturating_sub(1);
            lines.add(&piece);
        }
        _ if elements.paint().is_removed() => {}
        _ => lines.add(&piece),
    });
    VisibleText {
        text: lines.text,
        lacks_hidden_words,
    }
}

/// The stack of open HTML elements, the outermost first: each element's name in lower case, and its computed font size, colours and
/// visibility.
#[derive(Default)]
struct OpenElements(Vec<(String, Paint)>);

impl OpenElements {
    fn paint(&self) -> Paint {
        self.0.last().map_or(Paint::PAGE, |(_, paint)| *paint)
    }

    fn follow(&mut self, tag: &str, sheet: &StyleSheet) {
        let element = name(tag.trim_start_matches('/')).to_ascii_lowercase();
        if element.is_empty() {
            return;
        }
        if tag.starts_with('/') {
            self.close(&[&element], boundaries_of_end_tag(&element));
            return;
        }

        // These elements need no end tag: the next one ends them.
        match element.as_str() {
            "li" => self.close(&["li"], &["ol", "ul", "table"]),
            "td" | "th" => self.close(&["td", "th"], &["table"]),
            "tr" => self.close(&["tr"], &["table"]),
            block if is_one_of(&BLOCKS, block) => self.close(&["p"], &["table"]),
            _ => {}
        }
        if is_one_of(&VOID, &element) || is_one_of(&HIDDEN, &element) {
            return;
        }

        let mut parent = self.paint();
        if element == "summary"
            && let [outer @ .., (innermost, _)] = self.0.as_slice()
            && innermost == "details"
        {
            // A closed `details` still shows its summary.
            parent.is_folded = outer.last().is_some_and(|(_, paint)| paint.is_folded);
        }
        let paint = parent.of_child(sheet.whole_style(tag));
        self.0.truncate(MAX_DEPTH - 1);
        self.0.push((element, paint));
    }

    /// Closes the innermost of these elements with all inside of it, unless one of the `boundaries` was opened later.
    fn close(&mut self, names: &[&str], boundaries: &[&str]) {
        for (position, (open, _)) in self.0.iter().enumerate().rev() {
            if names.contains(&open.as_str()) {
                self.0.truncate(position);
                return;
            }
            if boundaries.contains(&open.as_str()) {
                return;
            }
        }
    }
}

/// Browsers ignore an end tag whose element begins outside of the table that it stands in.
fn boundaries_of_end_tag(element: &str) -> &'static [&'static str] {
    if element == "table" { &[] } else { &["table"] }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_that_a_person_cannot_see_is_left_out() {
        for html in [
            "<div hidden>Secret</div>Oak",
            "<div style='display:none'><p style='display:block'>Secret</p></div>Oak",
            "<span style='font-size:0'>Secret</span>Oak",
            "<div style='font-size:1px'><span style='font-size:2em'>Secret</span></div>Oak",
            "<span style='opacity:0'>Secret</span>Oak",
            "<span style='COLOR: #FEFEFE'>Secret</span>Oak",
            "<font color=white>Secret</font>Oak",
            "<font color=ffffff>Secret</font>Oak",
            "<p style='margin:0 0 0 -9999px'>Secret<p>Oak",
            "<p style='font-size:0;font-size:x'>Secret<p>Oak",
            "<table bgcolor=#123456><tr><td style='color:rgb(18, 52, 86)'>Secret<td>Oak</table>",
            "<span style='color:rgba(0,0,0,0)'>Secret</span>Oak",
            "<div style='position:absolute;left:-9999px'>Secret</div>Oak",
            "<div style='height:0;overflow:hidden'>Secret</div>Oak",
            "<p class=x>Secret<p>Oak<style>.x { font-size: 0px }</style>",
            "<details><summary>Oak</summary>Secret</details>",
            "<style>.x { display: none !important }</style><p class=x style='display:block'>Secret<p>Oak",
            "<p style='color:hsl(120 100% 25%);background:green no-repeat'>Secret<p>Oak",
            "<!-- Secret --><title>Secret</title><img alt=Secret>Oak",
        ] {
            assert_eq!(visible_text(html).text.trim(), "Oak", "{html}");
        }
    }

    #[test]
    fn the_layouts_of_newsletters_keep_their_text() {
        for html in [
            "<td style='font-size:0px'><div style='font-size:13px'>Oak</div></td>",
            "<div style='font-size:0'><font size=3>Oak</font></div>",
            "<td bgcolor=#000><a style='color:#fff'>Oak</a></td>",
            "<div style='background:url(x.png);color:white'>Oak</div>",
            "<style>body { background-color: #111 }</style><body><p style='color:#fff'>Oak",
            "<details open><p style='font:700 14px/0 serif;transform:translate(-50%,-50%) scale(.9)'>Oak",
            "<div style='color:#fff'><a href=x>Oak</a></div>",
        ] {
            assert_eq!(visible_text(html).text.trim(), "Oak", "{html}");
        }
    }

    #[test]
    fn quotes_are_marked_as_in_plain_text() {
        let html = "Yes.<blockquote>Will <b>you</b>\ncome?<br>Ann</blockquote>Bob";
        assert_eq!(visible_text(html).text, "Yes.\n> Will you come?\n> Ann\nBob");
    }
}
