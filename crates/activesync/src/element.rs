//! The tree of a request or a response. ActiveSync has no attributes and no mixed content.

use std::{fmt, str::FromStr};

use bytes::Bytes;

use crate::tags::Tag;

/// An element with its content.
#[derive(Clone, PartialEq, Eq)]
pub struct Element {
    /// The name of the element.
    pub tag: Tag,
    pub(crate) content: ElementContent,
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) enum ElementContent {
    Children(Vec<Element>),
    /// Inline text. It is never empty and has no NUL, which ends a string in WBXML.
    Text(Bytes),
    Opaque(Bytes),
}

impl Tag {
    /// An element with children. `None` among them is left out.
    pub fn with(self, children: impl IntoIterator<Item = impl Into<Option<Element>>>) -> Element {
        self.of(ElementContent::Children(
            children.into_iter().filter_map(Into::into).collect(),
        ))
    }

    /// An element without content.
    pub const fn empty(self) -> Element {
        self.of(ElementContent::Children(Vec::new()))
    }

    /// An element with text.
    pub fn text(self, text: impl fmt::Display) -> Element {
        self.inline(text.to_string().into_bytes())
    }

    /// An element with 1 or 0.
    pub fn flag(self, is_set: bool) -> Element {
        self.text(u8::from(is_set))
    }

    /// An element with text in any character set, such as a MIME message. NUL is left out.
    pub fn inline(self, mut text: Vec<u8>) -> Element {
        text.retain(|octet| *octet != 0);
        match text.is_empty() {
            true => self.empty(),
            false => self.of(ElementContent::Text(text.into())),
        }
    }

    /// An element with binary data.
    pub fn opaque(self, data: impl Into<Bytes>) -> Element {
        self.of(ElementContent::Opaque(data.into()))
    }

    pub(crate) const fn of(self, content: ElementContent) -> Element {
        Element { tag: self, content }
    }
}

impl Element {
    /// The child elements.
    pub fn children(&self) -> &[Self] {
        match &self.content {
            ElementContent::Children(children) => children,
            _ => &[],
        }
    }

    /// All child elements that have this tag.
    pub fn all(&self, tag: Tag) -> impl Iterator<Item = &Self> {
        self.children().iter().filter(move |child| child.tag == tag)
    }

    /// The first child with this tag.
    pub fn child(&self, tag: Tag) -> Option<&Self> {
        self.all(tag).next()
    }

    /// The children of the first child with this tag.
    pub fn inside(&self, tag: Tag) -> &[Self] {
        self.child(tag).map_or(&[], Self::children)
    }

    /// Whether the element has a child with this tag.
    pub fn has(&self, tag: Tag) -> bool {
        self.child(tag).is_some()
    }

    /// The element's text or binary data.
    pub fn octets(&self) -> Bytes {
        match &self.content {
            ElementContent::Text(octets) | ElementContent::Opaque(octets) => octets.clone(),
            ElementContent::Children(_) => Bytes::new(),
        }
    }

    /// The element's text; empty if it has children, or data that is not UTF-8.
    pub fn text(&self) -> &str {
        match &self.content {
            ElementContent::Text(text) | ElementContent::Opaque(text) => {
                str::from_utf8(text).unwrap_or_default()
            }
            ElementContent::Children(_) => "",
        }
    }

    /// The text of a child.
    pub fn text_of(&self, tag: Tag) -> Option<&str> {
        self.child(tag).map(Self::text)
    }

    /// Parses the text of the first child element with this tag as a number.
    pub fn number<T: FromStr>(&self, tag: Tag) -> Option<T> {
        self.text_of(tag)?.trim().parse().ok()
    }

    /// Reads the first child element with this tag as a Boolean: `0` is false, and any other text, even an empty one, is true.
    pub fn flag(&self, tag: Tag) -> Option<bool> {
        self.text_of(tag).map(|text| text != "0")
    }

    /// Adds a child, unless the element has text or data.
    pub fn push(&mut self, child: Self) {
        self.extend([child]);
    }

    /// The approximate size of the encoded element, in bytes.
    pub fn size(&self) -> usize {
        3 + self.octets().len() + self.children().iter().map(Self::size).sum::<usize>()
    }
}

impl Extend<Self> for Element {
    fn extend<I: IntoIterator<Item = Self>>(&mut self, more: I) {
        if let ElementContent::Children(children) = &mut self.content {
            children.extend(more);
        }
    }
}

impl fmt::Debug for Element {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "<{:?}>{}", self.tag, String::from_utf8_lossy(&self.octets()))?;
        self.children().iter().try_for_each(|child| child.fmt(f))?;
        write!(f, "</{:?}>", self.tag)
    }
}
