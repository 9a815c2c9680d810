//! The text that an HTML document displays. (The converter of mail-parser joins the words of adjacent `div` and `td` elements,
//! and shows style sheets whose tag has attributes.)

use mail_parser::decoders::html::add_html_token;

/// Elements whose content is not displayed.
const HIDDEN: [&str; 4] = ["script", "style", "template", "title"];
/// Elements that may stand within a word.
const INLINE: [&str; 16] = [
    "a", "abbr", "b", "big", "code", "em", "font", "i", "s", "small", "span", "strong", "sub", "sup", "u",
    "wbr",
];
/// Octets of the longest character reference.
const MAX_REFERENCE: usize = 33;

pub(crate) fn displayed(mut html: &str) -> String {
    let mut text = String::new();
    while let Some(at) = memchr::memchr2(b'<', b'&', html.as_bytes()) {
        let (plain, markup) = html.split_at(at);
        text.push_str(plain);
        html = match markup.strip_prefix('<') {
            Some(tag) => skip_tag(tag, &mut text),
            None => {
                let name = markup.bytes().skip(1).take(MAX_REFERENCE);
                let name = name.take_while(|octet| octet.is_ascii_alphanumeric() || *octet == b'#');
                let end = 1 + name.count();
                let (reference, rest) =
                    markup.split_at(end + usize::from(markup.as_bytes().get(end) == Some(&b';')));
                add_html_token(&mut text, reference.as_bytes(), false);
                rest
            }
        };
    }
    text + html
}

/// Takes what follows a `<`; returns what follows the tag.
fn skip_tag<'a>(tag: &'a str, text: &mut String) -> &'a str {
    if tag.starts_with("!--") {
        return tag.split_once("-->").map_or("", |(_, rest)| rest);
    }
    if !tag.starts_with(|first: char| first.is_ascii_alphabetic() || "/!?".contains(first)) {
        text.push('<');
        return tag;
    }
    let is_one_of = |names: &[&str], tag| names.iter().any(|known| name(tag).eq_ignore_ascii_case(known));
    if !is_one_of(&INLINE, tag.trim_start_matches('/')) {
        text.push(' ');
    }
    if is_one_of(&HIDDEN, tag) {
        let mut ends = tag.match_indices("</").filter_map(|(at, _)| tag.get(at + 2..));
        return ends
            .find(|end| is_one_of(&[name(tag)], end))
            .map_or("", after_attributes);
    }
    after_attributes(tag)
}

fn name(tag: &str) -> &str {
    tag.split_at(tag.bytes().take_while(u8::is_ascii_alphanumeric).count())
        .0
}

/// What follows the next `>` outside of a quoted value.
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
