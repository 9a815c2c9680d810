//! Rebuilds the list of a message's MIME parts from its stored BODYSTRUCTURE and section positions, without reading the message.

use message::structure::{Disposition, Encoding, MediaType, MimePart, Parameter, PartKind, RawText};

use super::{body::EXTENSION_DATA_MARKER, sections};

/// A parsed value of BODYSTRUCTURE. `NIL` and numbers, which are not needed here, are both represented as an empty list.
enum StructureItem {
    Text(RawText),
    List(Vec<Self>),
}

pub(super) fn read(mut body: &[u8], table: &[u8]) -> Option<Vec<MimePart>> {
    let top = parse_item(&mut body)?;
    let mut waiting = vec![(&top, 0)];
    let mut parts = Vec::new();
    let mut places = sections::read(table)?.into_iter();
    while let Some((next, depth)) = waiting.pop() {
        // Skip entries in the table of sections that are nested deeper than this part: they belong to a preceding attached
        // message, whose parts are not returned.
        let place = places.find(|place| place.depth == depth)?;
        let mut part = MimePart::beginning(depth, place.header.start);
        part.body_start = place.header.end;
        part.body_end = place.body_end;
        let children = fill_part(next.list(), &mut part)?;
        waiting.extend(children.iter().rev().map(|child| (child, depth + 1)));
        parts.push(part);
    }
    Some(parts)
}

/// Fills `part` from its BODYSTRUCTURE fields in `items`, and returns the items of its children.
fn fill_part<'i>(items: &'i [StructureItem], part: &mut MimePart) -> Option<&'i [StructureItem]> {
    let (items, [disposition, language, location]) = items.split_last_chunk()?;
    part.disposition = disposition
        .list()
        .split_first_chunk()
        .and_then(|([kind, list], _)| {
            Some(Disposition {
                kind: kind.text()?,
                parameters: list.parameters(),
            })
        });
    part.language = language.list().iter().filter_map(StructureItem::text).collect();
    part.location = location.text();

    if let [StructureItem::Text(main), sub, list, id, _, encoding, ..] = items {
        part.media = MediaType::from_tokens(main.as_bytes(), sub.text()?.as_bytes())?;
        if part.media.as_str() == "message/rfc822" {
            part.kind = PartKind::Message(Box::default());
        }
        let encoding = encoding.text()?;
        part.encoding = Encoding::known(encoding.as_bytes()).unwrap_or(Encoding::Other(encoding));
        part.parameters = list.parameters();
        part.id = id.text();
        return Some(&[]);
    }

    let (children, [sub, list]) = items.split_last_chunk()?;
    part.media = MediaType::from_tokens(b"multipart", sub.text()?.as_bytes())?;
    part.kind = PartKind::Multipart;
    part.parameters = list.parameters();
    Some(children)
}

/// Parses the next value of a stored BODYSTRUCTURE. The recursion is bounded, because this server wrote the text, and its lists
/// nest only as deeply as MIME parts may.
fn parse_item(rest: &mut &[u8]) -> Option<StructureItem> {
    let mut text = Vec::new();
    match *rest.split_off_first()? {
        b'(' => {
            let mut list = Vec::new();
            loop {
                match *rest.first()? {
                    b' ' | EXTENSION_DATA_MARKER => drop(rest.split_off_first()),
                    b')' => return rest.split_off_first().map(|_| StructureItem::List(list)),
                    _ => list.push(parse_item(rest)?),
                }
            }
        }
        b'"' => loop {
            match *rest.split_off_first()? {
                b'"' => break,
                b'\\' => text.push(*rest.split_off_first()?),
                byte => text.push(byte),
            }
        },
        b'{' => {
            let digits = rest.split_off(..memchr::memchr(b'}', rest)?)?;
            rest.split_off(.."}\r\n".len())?;
            text.extend(rest.split_off(..str::from_utf8(digits).ok()?.parse::<usize>().ok()?)?);
        }
        _ => {
            rest.split_off(..rest.iter().position(|byte| !byte.is_ascii_alphanumeric())?)?;
            return Some(StructureItem::List(Vec::new()));
        }
    }
    Some(StructureItem::Text(RawText::new(&text)))
}

impl StructureItem {
    fn text(&self) -> Option<RawText> {
        match self {
            Self::Text(text) => Some(text.clone()),
            Self::List(_) => None,
        }
    }

    fn list(&self) -> &[Self] {
        match self {
            Self::Text(_) => &[],
            Self::List(list) => list,
        }
    }

    fn parameters(&self) -> Vec<Parameter> {
        let parameter = |[name, value]: &[Self; 2]| {
            Some(Parameter {
                name: name.text()?,
                value: value.text()?,
            })
        };
        self.list().as_chunks().0.iter().filter_map(parameter).collect()
    }
}
