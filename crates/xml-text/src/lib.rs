//! The text of elements in XML that other software has written: DMARC reports, answers of AWS and S3, and requests for Autodiscover.
//!
//! Unlike the strict tree of the crate `dav`, it ignores namespaces and attributes, and takes a stray `&` or an unknown entity as
//! text. A document type is refused, so no entity is ever expanded or fetched.

use quick_xml::{
    Reader,
    escape::resolve_xml_entity,
    events::{BytesRef, Event},
};

/// The longest path of nested element names, in bytes.
const MAX_PATH: usize = 256;

/// At each end tag, calls `visit` with the path of the element (`/a/b`, without prefixes of namespaces) and the trimmed text
/// before the tag. `None` if the document is malformed or incomplete, or if `visit` says so. What follows the root is not read.
pub fn read(xml: &str, mut visit: impl FnMut(&str, &str) -> Option<()>) -> Option<()> {
    let mut reader = Reader::from_str(xml);
    reader.config_mut().allow_dangling_amp = true;
    // End tags are compared below, without their prefixes.
    reader.config_mut().check_end_names = false;

    let mut path = String::new();
    let mut text = String::new();
    loop {
        match reader.read_event().ok()? {
            Event::Start(tag) => {
                let name = tag.local_name().into_inner();
                if path.len() + name.len() > MAX_PATH {
                    return None;
                }
                path.extend(["/", name]);
                text.clear();
            }
            Event::End(tag) => {
                let name = tag.local_name().into_inner();
                let parent_length = path.strip_suffix(name)?.strip_suffix('/')?.len();
                visit(&path, text.trim())?;
                if parent_length == 0 {
                    return Some(());
                }
                path.truncate(parent_length);
                text.clear();
            }
            Event::Empty(_) => text.clear(),
            Event::Text(piece) => text.push_str(&piece),
            Event::CData(piece) => text.push_str(&piece),
            Event::GeneralRef(reference) => push_reference(&mut text, &reference),
            Event::Comment(_) | Event::Decl(_) | Event::PI(_) => {}
            Event::DocType(_) | Event::Eof => return None,
        }
    }
}

/// The text of the first element of this name, at any depth. What follows it may be malformed or cut off.
pub fn first(xml: &str, name: &str) -> Option<String> {
    let mut found = None;
    read(xml, |path, text| {
        if path.rsplit('/').next() == Some(name) {
            found = Some(text.to_owned());
            return None;
        }
        Some(())
    });
    found
}

fn push_reference(text: &mut String, reference: &BytesRef<'_>) {
    let name: &str = reference;
    if let Ok(Some(character)) = reference.resolve_char_ref() {
        text.push(character);
    } else if let Some(replacement) = resolve_xml_entity(name) {
        text.push_str(replacement);
    } else {
        text.extend(["&", name, ";"]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn irregular_xml_is_read() {
        for (xml, expected) in [
            ("\u{feff}\n<?xml version='1.0'?><r><a>\n x </a></r>junk<", "x"),
            ("<r xmlns='urn:r'><n:a k='>' bare>x</a ></r>", "x"),
            ("<r><a/><a>x<!-- <a> --><![CDATA[<&amp;]]></a></r>", "x<&amp;"),
            ("<a>&lt;&#x41;&#66;&apos;&amp;amp;</a>", "<AB'&amp;"),
            ("<a>AT&T &nbsp; &#0; &</a>", "AT&T &nbsp; &#0; &"),
        ] {
            assert_eq!(first(xml, "a").as_deref(), Some(expected), "{xml}");
            assert_eq!(read(xml, |_, _| Some(())), Some(()), "{xml}");
        }
    }

    #[test]
    fn malformed_xml_is_refused() {
        let deep = "<a>".repeat(200) + &"</a>".repeat(200);
        for xml in [
            "",
            "x",
            "<a>x",
            "<a>x</b>",
            "<ba>x</a>",
            "</a>",
            "<!DOCTYPE a><a>x</a>",
            &deep,
        ] {
            assert_eq!(read(xml, |_, _| Some(())), None, "{xml}");
            assert_eq!(first(xml, "a"), None, "{xml}");
        }
    }

    #[test]
    fn the_first_element_is_found_in_xml_that_is_cut_off() {
        let xml = "<Error><HostCode>1</HostCode><Code>SlowDown</Code><Code>2</Code><Mess";
        assert_eq!(first(xml, "Code").as_deref(), Some("SlowDown"));
    }
}
