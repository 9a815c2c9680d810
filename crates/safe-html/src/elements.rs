//! The elements and attributes that are kept. Other elements lose their tags and keep their content.

use html5gum::StartTag;

/// Block elements, whose start tag ends an open paragraph.
#[rustfmt::skip]
const BLOCKS: &[&str] = &[
    "address", "article", "aside", "blockquote", "center", "dd", "details", "div", "dl", "dt", "figcaption", "figure",
    "footer", "h1", "h2", "h3", "h4", "h5", "h6", "header", "hr", "li", "main", "nav", "ol", "p", "pre", "section",
    "summary", "table", "ul",
];

#[rustfmt::skip]
const OTHERS: &[&str] = &[
    "a", "abbr", "b", "bdi", "bdo", "big", "body", "br", "caption", "cite", "code", "col", "colgroup", "del", "dfn",
    "em", "font", "html", "i", "img", "ins", "kbd", "mark", "q", "rp", "rt", "ruby", "s", "samp", "small", "span",
    "strike", "strong", "sub", "sup", "tbody", "td", "tfoot", "th", "thead", "time", "tr", "tt", "u", "var", "wbr",
];

/// Elements whose content is not text for the reader. It is skipped up to the end tag, without being parsed.
#[rustfmt::skip]
const WITH_HIDDEN_CONTENT: &[&str] = &[
    "iframe", "noembed", "noframes", "script", "select", "style", "template", "textarea", "title",
];

/// Attributes that are kept as they are, because their value is never a URL, a script or a style.
#[rustfmt::skip]
const PLAIN_ATTRIBUTES: &[&str] = &[
    "align", "alt", "aria-hidden", "aria-label", "bgcolor", "border", "cellpadding", "cellspacing", "class", "clear",
    "color", "colspan", "dir", "face", "height", "hidden", "hspace", "id", "lang", "media", "nowrap", "open",
    "reversed", "role", "rowspan", "rules", "scope", "size", "span", "start", "text", "title", "type", "valign",
    "value", "vspace", "width",
];

pub(crate) fn allowed(name: &[u8]) -> Option<&'static str> {
    BLOCKS
        .iter()
        .chain(OTHERS)
        .copied()
        .find(|known| known.as_bytes() == name)
}

pub(crate) fn has_hidden_content(tag: &StartTag<()>) -> bool {
    match tag.name.as_slice() {
        b"svg" | b"math" => !tag.self_closing,
        name => WITH_HIDDEN_CONTENT.iter().any(|known| known.as_bytes() == name),
    }
}

/// Whether an element is written without an end tag. That includes `html` and `body`: browsers give their attributes to the existing
/// elements, wherever the tags are.
pub(crate) fn is_void(name: &str) -> bool {
    matches!(name, "body" | "br" | "col" | "hr" | "html" | "img" | "wbr")
}

pub(crate) fn is_plain_attribute(name: &str) -> bool {
    PLAIN_ATTRIBUTES.contains(&name)
}

/// For the start tag `name`, returns two lists: the open elements that the tag closes implicitly, and the enclosing elements at which
/// the search for them stops. HTML §13.1.2.4
pub(crate) fn ended_by(name: &str) -> (&'static [&'static str], &'static [&'static str]) {
    match name {
        "a" => (&["a"], &["table"]),
        "li" => (&["li", "p"], &["table", "ol", "ul"]),
        "dd" | "dt" => (&["dd", "dt", "p"], &["table", "dl"]),
        "td" | "th" => (&["td", "th"], &["table"]),
        "tr" => (&["td", "th", "tr"], &["table"]),
        "tbody" | "tfoot" | "thead" => (&["td", "th", "tr", "tbody", "tfoot", "thead"], &["table"]),
        _ if BLOCKS.contains(&name) => (&["p"], &["table"]),
        _ => (&[], &[]),
    }
}
