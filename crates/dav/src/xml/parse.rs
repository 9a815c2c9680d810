//! Reads a document in UTF-8. Without DOCTYPE there are no entities to expand and nothing to fetch.

use std::borrow::Cow;

use quick_xml::{
    NsReader, XmlVersion,
    escape::{resolve_xml_entity, unescape},
    events::{BytesRef, BytesStart, Event},
    name::{NamespaceResolver, ResolveResult},
};

use super::{PREFIXES, Xml, XmlNode};
use crate::Malformed;

/// The largest body of a request, in octets.
pub const MAX_SIZE: usize = 1 << 20;
const MAX_DEPTH: usize = 32;
/// The longest name or namespace, in bytes. It is limited because each element has a copy of both.
const MAX_NAME: usize = 256;
const MAX_ATTRIBUTES: usize = 32;
/// A document may have one element or attribute for each this many bytes of its size limit. This bounds the memory of the tree.
const OCTETS_PER_NODE: usize = 32;

const XML: &str = "http://www.w3.org/XML/1998/namespace";
const SYNTAX: Malformed = Malformed("the XML is not well-formed");
const BAD_NAMESPACE: Malformed = Malformed("a namespace is invalid, reserved or too long");

impl Xml {
    /// Parses a document of at most [`MAX_SIZE`] bytes, and returns its root.
    ///
    /// # Errors
    /// Fails if the document is not well-formed, has a DOCTYPE or exceeds a limit.
    pub fn parse(xml: &[u8]) -> Result<Self, Malformed> {
        Self::parse_up_to(xml, MAX_SIZE)
    }

    /// Like [`Self::parse`], but with another size limit.
    ///
    /// # Errors
    /// Fails in the same cases as [`Self::parse`].
    pub fn parse_up_to(xml: &[u8], max_size: usize) -> Result<Self, Malformed> {
        if xml.len() > max_size {
            return Err(Malformed("the XML is too large"));
        }
        let xml = str::from_utf8(xml).map_err(|_| Malformed("the XML is not in UTF-8"))?;
        let mut reader = NsReader::from_str(xml);
        reader.config_mut().expand_empty_elements = true;
        // Raise the parser's limit for namespaces: the XML that this crate writes may declare one for each element and attribute.
        reader
            .resolver_mut()
            .set_max_namespace_bindings(MAX_DEPTH * (MAX_ATTRIBUTES + 2));
        let (mut open, mut root, mut nodes) = (Vec::<Self>::new(), None, 0);
        loop {
            match reader.read_event().map_err(|_| SYNTAX)? {
                Event::Start(_) if root.is_some() => return Err(SYNTAX),
                Event::Start(_) if open.len() == MAX_DEPTH => {
                    return Err(Malformed("the XML is nested too deeply"));
                }
                Event::Start(tag) => {
                    let element = start(&tag, reader.resolver())?;
                    nodes += 1 + element.attributes.len();
                    if nodes > max_size / OCTETS_PER_NODE {
                        return Err(Malformed("the XML has too many elements"));
                    }
                    open.push(element);
                }
                Event::End(_) => match (open.pop().ok_or(SYNTAX)?, open.last_mut()) {
                    (element, Some(parent)) => parent.content.push(XmlNode::Child(element)),
                    (element, None) => root = Some(element),
                },
                Event::Text(text) => append(open.last_mut(), &text.xml10_content())?,
                Event::CData(text) => append(open.last_mut(), &text.xml10_content())?,
                Event::GeneralRef(reference) => append(open.last_mut(), &resolve(&reference)?)?,
                Event::DocType(_) => return Err(Malformed("the XML must not have a DOCTYPE")),
                Event::Eof => return root.ok_or(SYNTAX),
                Event::Empty(_) | Event::Comment(_) | Event::Decl(_) | Event::PI(_) => {}
            }
        }
    }

    /// An empty element with a name that a client has chosen.
    pub(crate) fn named(namespace: &str, name: &str) -> Result<Self, Malformed> {
        if !is_namespace(namespace) || namespace == XML {
            return Err(BAD_NAMESPACE);
        }
        let known = PREFIXES.iter().find(|(known, _)| *known == namespace);
        Ok(Self {
            namespace: known.map_or_else(|| namespace.to_owned().into(), |known| known.0.into()),
            name: checked(name)?.to_owned().into(),
            ..Self::new("", "")
        })
    }
}

fn start(tag: &BytesStart<'_>, resolver: &NamespaceResolver) -> Result<Xml, Malformed> {
    let (bound, name) = resolver.resolve_element(tag.name());
    let mut element = Xml::named(&namespace(bound)?, name.into_inner())?;
    let mut seen = Vec::new();
    for attribute in tag.attributes() {
        let attribute = attribute.map_err(|_| SYNTAX)?;
        if attribute.key.as_namespace_binding().is_some() {
            // Only the default namespace can be undeclared. Namespaces in XML 1.0 §5
            if attribute.value.is_empty() && attribute.key.prefix().is_some() {
                return Err(SYNTAX);
            }
            continue;
        }
        let (bound, name) = resolver.resolve_attribute(attribute.key);
        let (uri, name) = (namespace(bound)?, checked(name.into_inner())?);
        if !is_namespace(&uri) {
            return Err(BAD_NAMESPACE);
        }
        if seen.len() == MAX_ATTRIBUTES || seen.contains(&(uri.clone(), name)) {
            return Err(Malformed("an element has too many or repeated attributes"));
        }
        let key = match &*uri {
            "" => name.to_owned(),
            XML => format!("xml:{name}"),
            _ => {
                element = element.with_attribute(&format!("xmlns:n{}", seen.len()), &uri);
                format!("n{}:{name}", seen.len())
            }
        };
        let value = attribute.normalized_value(XmlVersion::Implicit1_0);
        element = element.with_attribute(&key, &value.map_err(|_| SYNTAX)?);
        seen.push((uri, name));
    }
    Ok(element)
}

fn namespace(bound: ResolveResult<'_>) -> Result<Cow<'_, str>, Malformed> {
    match bound {
        ResolveResult::Unbound => Ok("".into()),
        ResolveResult::Bound(uri) => unescape(uri.into_inner()).map_err(|_| SYNTAX),
        ResolveResult::Unknown(_) => Err(Malformed("a prefix in the XML is not declared")),
    }
}

/// Whether a URI can be declared again when its element is written.
fn is_namespace(uri: &str) -> bool {
    let is_unfit = |c: char| c.is_control() || matches!(c, '\u{fffe}' | '\u{ffff}');
    uri.len() <= MAX_NAME && !uri.contains(is_unfit) && uri != "http://www.w3.org/2000/xmlns/"
}

/// Checks that a name is valid in XML. Names are written back to the client, and quick-xml does not check them. XML 1.0 §2.3
fn checked(name: &str) -> Result<&str, Malformed> {
    let is_first = |c: char| c.is_ascii_alphabetic() || c == '_' || (c >= '\u{c0}' && c.is_alphabetic());
    let is_later = |c: char| is_first(c) || c.is_ascii_digit() || c == '-' || c == '.';
    let is_valid = name.len() <= MAX_NAME && name.starts_with(is_first) && name.chars().all(is_later);
    is_valid
        .then_some(name)
        .ok_or(Malformed("a name in the XML is invalid or too long"))
}

fn resolve(reference: &BytesRef<'_>) -> Result<String, Malformed> {
    match reference.resolve_char_ref().map_err(|_| SYNTAX)? {
        Some(character) => Ok(character.into()),
        None => resolve_xml_entity(reference).map(String::from).ok_or(SYNTAX),
    }
}

fn append(parent: Option<&mut Xml>, text: &str) -> Result<(), Malformed> {
    let Some(parent) = parent else {
        return text.trim_ascii().is_empty().then_some(()).ok_or(SYNTAX);
    };
    match parent.content.last_mut() {
        Some(XmlNode::Text(before)) => before.push_str(text),
        _ if text.is_empty() => {}
        _ => parent.content.push(XmlNode::Text(text.to_owned())),
    }
    Ok(())
}
