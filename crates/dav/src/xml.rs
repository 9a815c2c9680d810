//! A tree of XML elements with resolved namespaces. Comments, processing instructions and prefixes are not kept.

mod parse;

use std::borrow::Cow;

pub use self::parse::MAX_SIZE;

/// The namespace of WebDAV (RFC 4918) and its extensions.
pub const DAV: &str = "DAV:";
/// The namespace of RFC 4791 and RFC 6638.
pub const CALDAV: &str = "urn:ietf:params:xml:ns:caldav";
/// The namespace of RFC 6352.
pub const CARDDAV: &str = "urn:ietf:params:xml:ns:carddav";
/// The namespace of `getctag` and of calendar proxies.
pub const CALENDARSERVER: &str = "http://calendarserver.org/ns/";
/// The namespace of the colour and order of calendars.
pub const APPLE: &str = "http://apple.com/ns/ical/";

/// The prefixes that the root of each written document declares. Stored fragments use them, so they cannot change.
const PREFIXES: [(&str, &str); 5] = [
    (DAV, "D"),
    (CALDAV, "C"),
    (CARDDAV, "CR"),
    (CALENDARSERVER, "CS"),
    (APPLE, "A"),
];

/// An element.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Xml {
    /// The URI of the element's namespace; empty if it has none.
    pub namespace: Cow<'static, str>,
    /// The local name.
    pub name: Cow<'static, str>,
    /// Names and values. An attribute in a namespace has a prefix, and follows the declaration of that prefix.
    pub attributes: Vec<(String, String)>,
    /// The child elements and text between the element's tags.
    pub content: Vec<XmlNode>,
}

/// A part of an element.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum XmlNode {
    /// An element.
    Child(Xml),
    /// Characters, with references resolved.
    Text(String),
}

/// An empty element in the namespace [`DAV`].
#[must_use]
pub const fn element(name: &'static str) -> Xml {
    Xml::new(DAV, name)
}

/// A `DAV:href`.
#[must_use]
pub fn href(url: impl Into<String>) -> Xml {
    element("href").with_text(url)
}

impl Xml {
    /// An empty element.
    #[must_use]
    pub const fn new(namespace: &'static str, name: &'static str) -> Self {
        Self {
            namespace: Cow::Borrowed(namespace),
            name: Cow::Borrowed(name),
            attributes: Vec::new(),
            content: Vec::new(),
        }
    }

    /// The element's namespace and name as `{namespace}name`.
    #[must_use]
    pub fn expanded_name(&self) -> String {
        format!("{{{}}}{}", self.namespace, self.name)
    }

    /// An empty element with the name of this one.
    #[must_use]
    pub fn emptied(&self) -> Self {
        Self {
            namespace: self.namespace.clone(),
            name: self.name.clone(),
            ..Self::new("", "")
        }
    }

    /// Appends a child.
    #[must_use]
    pub fn with(self, child: Self) -> Self {
        self.with_all([child])
    }

    /// Appends children.
    #[must_use]
    pub fn with_all(mut self, children: impl IntoIterator<Item = Self>) -> Self {
        self.content.extend(children.into_iter().map(XmlNode::Child));
        self
    }

    /// Appends text.
    #[must_use]
    pub fn with_text(mut self, text: impl Into<String>) -> Self {
        self.content.push(XmlNode::Text(text.into()));
        self
    }

    /// Adds an attribute.
    #[must_use]
    pub fn with_attribute(mut self, name: &str, value: &str) -> Self {
        self.attributes.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Whether the element has this namespace and name.
    #[must_use]
    pub fn is(&self, namespace: &str, name: &str) -> bool {
        self.name == name && self.namespace == namespace
    }

    /// The direct child elements.
    pub fn children(&self) -> impl Iterator<Item = &Self> {
        self.content.iter().filter_map(|content| match content {
            XmlNode::Child(child) => Some(child),
            XmlNode::Text(_) => None,
        })
    }

    /// The children with this name.
    pub fn all<'a>(&'a self, namespace: &'a str, name: &'a str) -> impl Iterator<Item = &'a Self> {
        self.children().filter(move |child| child.is(namespace, name))
    }

    /// The first child with this name.
    #[must_use]
    pub fn child(&self, namespace: &str, name: &str) -> Option<&Self> {
        self.children().find(|child| child.is(namespace, name))
    }

    /// The text directly inside the element, without that of its children.
    #[must_use]
    pub fn text(&self) -> String {
        let texts = self.content.iter().map(|content| match content {
            XmlNode::Child(_) => "",
            XmlNode::Text(text) => text,
        });
        texts.collect()
    }

    /// The value of an attribute.
    #[must_use]
    pub fn attribute(&self, name: &str) -> Option<&str> {
        let found = self.attributes.iter().find(|(key, _)| key == name);
        found.map(|(_, value)| value.as_str())
    }

    /// A document with this root.
    #[must_use]
    pub fn document(&self) -> String {
        let mut out = self.begin_document();
        self.finish(&mut out);
        out
    }

    /// Serialises the element for storage, without the XML declaration and the namespace declarations of a whole document.
    #[must_use]
    pub fn fragment(&self) -> String {
        let mut out = String::new();
        self.write(&mut out);
        out
    }

    /// The element that [`Self::fragment`] has written.
    #[must_use]
    pub fn from_fragment(fragment: &str) -> Option<Self> {
        let document = element("prop").begin_document() + fragment + "</D:prop>";
        match Self::parse(document.as_bytes()).ok()?.content.pop()? {
            XmlNode::Child(element) => Some(element),
            XmlNode::Text(_) => None,
        }
    }

    /// A document up to the end of the root's start tag.
    pub(crate) fn begin_document(&self) -> String {
        let mut out = String::from("<?xml version=\"1.0\" encoding=\"utf-8\"?>\n");
        self.begin(&mut out);
        for (namespace, prefix) in PREFIXES {
            out.extend([" xmlns:", prefix, "=\"", namespace, "\""]);
        }
        out.push('>');
        out
    }

    /// Appends the element to a document that has been begun.
    pub fn write(&self, out: &mut String) {
        self.begin(out);
        if self.content.is_empty() {
            return out.push_str("/>");
        }
        out.push('>');
        self.finish(out);
    }

    /// Writes the start tag without its `>`.
    fn begin(&self, out: &mut String) {
        out.push('<');
        let has_prefix = self.write_name(out);
        let declaration = (!has_prefix).then_some(("xmlns", &*self.namespace));
        let attributes = self.attributes.iter().map(|(name, value)| (&**name, &**value));
        for (name, value) in declaration.into_iter().chain(attributes) {
            out.extend([" ", name, "=\""]);
            escape(value, true, out);
            out.push('"');
        }
    }

    /// Writes the content and the end tag.
    pub(crate) fn finish(&self, out: &mut String) {
        for content in &self.content {
            match content {
                XmlNode::Child(child) => child.write(out),
                XmlNode::Text(text) => escape(text, false, out),
            }
        }
        out.push_str("</");
        self.write_name(out);
        out.push('>');
    }

    /// Writes the element's name, and returns whether it has a namespace prefix.
    fn write_name(&self, out: &mut String) -> bool {
        let known = PREFIXES.iter().find(|(known, _)| *known == self.namespace);
        if let Some((_, prefix)) = known {
            out.extend([prefix, ":"]);
        }
        out.push_str(&self.name);
        known.is_some()
    }
}

/// Escapes text for XML. A carriage return becomes a reference, or the reader would drop it (XML 1.0 §2.11). A character that XML
/// cannot contain is replaced, because one such event would make a client refuse the whole calendar.
fn escape(text: &str, is_attribute: bool, out: &mut String) {
    const REPLACEMENT: &str = "\u{fffd}";
    let (octets, mut written) = (text.as_bytes(), 0);
    for (at, octet) in octets.iter().enumerate() {
        let (escaped, length) = match octet {
            b'?'..0xef => continue,
            b'<' => ("&lt;", 1),
            b'>' => ("&gt;", 1),
            b'&' => ("&amp;", 1),
            b'\r' => ("&#13;", 1),
            b'"' if is_attribute => ("&quot;", 1),
            b'\n' if is_attribute => ("&#10;", 1),
            b'\t' if is_attribute => ("&#9;", 1),
            0..=8 | 0x0b..0x20 => (REPLACEMENT, 1),
            0xef if matches!(octets.get(at + 1..at + 3), Some([0xbf, 0xbe | 0xbf])) => (REPLACEMENT, 3),
            _ => continue,
        };
        out.push_str(text.get(written..at).unwrap_or_default());
        out.push_str(escaped);
        written = at + length;
    }
    out.push_str(text.get(written..).unwrap_or_default());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_written_document_is_read_as_the_same_tree() {
        let xml = "\u{feff}<?xml version='1.0'?><!-- c --><p:a xmlns:p='urn:a&amp;b' xmlns:q='urn:q' q:k='\"&#10;' xml:lang='de'>\
            x&#13;\r\n&lt;<![CDATA[&]]>&#x10000;<b xmlns='DAV:'><c xmlns=''/></b></p:a>\n";
        let tree = Xml::parse(xml.as_bytes()).unwrap();
        assert!(tree.is("urn:a&b", "a"));
        assert_eq!(tree.text(), "x\r\n<&\u{10000}");
        assert_eq!(tree.attribute("xml:lang"), Some("de"));
        assert!(tree.child(DAV, "b").unwrap().child("", "c").is_some());
        assert_eq!(Xml::parse(tree.document().as_bytes()), Ok(tree));
    }

    #[test]
    fn characters_that_xml_cannot_contain_are_replaced() {
        let out = element("a").with_text("\0\t\u{ffff}\u{ffef}").fragment();
        assert_eq!(out, "<D:a>\u{fffd}\t\u{fffd}\u{ffef}</D:a>");
    }

    #[test]
    fn hostile_and_malformed_documents_are_refused() {
        let nested = |levels| "<a>".repeat(levels) + &"</a>".repeat(levels);
        assert!(Xml::parse(nested(32).as_bytes()).is_ok());
        let documents = [
            &nested(33),
            &format!("<a>{}</a>", "<b/>".repeat(40_000)),
            &format!("<a>{}</a>", "b".repeat(MAX_SIZE)),
            &format!("<a xmlns='{}'/>", "b".repeat(300)),
            "<!DOCTYPE a [<!ENTITY b 'c'>]><a/>",
            "<a>&b;</a>",
            "<p:a/>",
            "<a xmlns='&#1;'/>",
            "<p:a xmlns:p=''/>",
            "<a xmlns:p='u' xmlns:q='u' p:k='' q:k=''/>",
            "<a\"b/>",
            "<a><b></a>",
            "<a>",
            "<a/><a/>",
            "<a/>b",
            "",
        ];
        for document in documents {
            assert!(Xml::parse(document.as_bytes()).is_err(), "{document:.60}");
        }
    }
}
