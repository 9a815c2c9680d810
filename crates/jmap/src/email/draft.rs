//! An Email object as a message, without the content of its blobs. RFC 8621 §4.6

use std::collections::HashMap;

use message::{
    Timestamp,
    compose::{BASE64_LINE_OCTETS, BodyLayout, base64_lines, encoded_part, multipart, parameter, text_part},
    structure::{MAX_DEPTH, MAX_HEADER, MAX_PARTS, MediaType},
};
use serde::Deserialize;
use serde_json::Value;

use super::{
    fields::DraftHeader,
    header::{HeaderProperty, raw_fields},
    import::MessageRepair,
};
use crate::{JmapError, JsonObject, take_property};

/// The longest file name, in bytes.
const MAX_NAME: usize = 300;
/// The most properties of an Email or a part.
const MAX_PROPERTIES: usize = 200;
/// Marks the place of a blob while the message is put together. Fields cannot have it, and in texts it is encoded.
const BLOB_MARK: u8 = 0;

/// What the server adds to an Email that is created.
#[derive(Debug)]
pub struct EmailDraft<'d> {
    /// The Message-ID, without brackets, for an Email that has none. It must be unique, because boundaries are made from it.
    pub message_id: &'d str,
    /// The time for the field Date, if the Email has none.
    pub now: Timestamp,
    /// The size limit in bytes for all text parts together.
    pub max_size: usize,
}

/// A piece of a message.
#[derive(Debug)]
pub enum DraftPiece {
    /// Literal bytes of the message.
    Octets(Vec<u8>),
    /// The blob with this id.
    Blob(String, BlobEncoder),
}

/// Encodes a blob that comes in chunks.
#[derive(Debug)]
pub enum BlobEncoder {
    /// Encodes as base64. It holds the bytes that do not fill a line yet.
    Base64(Vec<u8>),
    /// Passes on an attached message that is copied or has binary parts. Its bytes stay as they are, but if the first line ends with
    /// a bare LF, all lines get CRLF.
    Message {
        /// Whether the first line ends with CRLF; `None` before the first line end.
        has_crlf: Option<bool>,
        /// The last byte of the previous chunk.
        last: u8,
    },
    /// Repairs the line ends and long lines of any other attached message.
    Repaired(Box<MessageRepair>),
}

impl BlobEncoder {
    /// The encoder for an attached message that is copied, in its initial state.
    pub const MESSAGE: Self = Self::Message {
        has_crlf: None,
        last: 0,
    };

    /// Encodes the next chunk of the blob, and returns the bytes that are ready. Pass `None` after the last chunk.
    pub fn encode(&mut self, chunk: Option<&[u8]>) -> Vec<u8> {
        let octets = chunk.unwrap_or_default();
        match self {
            Self::Base64(held) => {
                held.extend_from_slice(octets);
                let ready = held.len() - chunk.map_or(0, |_| held.len() % BASE64_LINE_OCTETS);
                base64_lines(held.drain(..ready).as_slice()).into_bytes()
            }
            Self::Repaired(repair) => repair.repair(chunk),
            Self::Message {
                has_crlf: Some(true), ..
            } => octets.to_vec(),
            Self::Message { has_crlf, last } => {
                let mut out = Vec::with_capacity(octets.len());
                for &octet in octets {
                    if octet == b'\n' && !*has_crlf.get_or_insert(*last == b'\r') && *last != b'\r' {
                        out.push(b'\r');
                    }
                    out.push(octet);
                    *last = octet;
                }
                out
            }
        }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct DraftValue {
    value: String,
    is_encoding_problem: Option<bool>,
    is_truncated: Option<bool>,
}

/// Writes parts in the order in which they stand in the message.
struct PartWriter<'w> {
    values: HashMap<String, DraftValue>,
    salt: &'w str,
    blobs: Vec<DraftPiece>,
    parts: usize,
    /// How many more bytes the text parts may have.
    room: usize,
}

impl EmailDraft<'_> {
    /// Builds the message for an Email, from which the caller has taken `mailboxIds`, `keywords` and `receivedAt`.
    pub fn write(&self, mut email: JsonObject) -> Result<Vec<DraftPiece>, JmapError> {
        let mut writer = PartWriter {
            values: take_property(&mut email, "bodyValues")?.unwrap_or_default(),
            salt: self.message_id,
            blobs: Vec::new(),
            parts: 0,
            room: self.max_size,
        };
        if writer
            .values
            .values()
            .any(|it| [it.is_encoding_problem, it.is_truncated].contains(&Some(true)))
        {
            return Err(JmapError::invalid_property(
                "bodyValues",
                "a value is truncated or has an encoding problem",
            ));
        }
        let body = writer.body(&mut email)?;
        let mut header = header_of(&email, |name| HeaderProperty::of_email(name))?;
        let of_body = Vec::from_iter(
            raw_fields(&body)
                .into_iter()
                .map(|(name, _)| name.to_ascii_lowercase()),
        );
        let is_in_body = |name: &str| of_body.contains(&name.to_ascii_lowercase().into_bytes());
        let is_of_part = |name: &&str| name.to_ascii_lowercase().starts_with("content-") || is_in_body(name);
        if let Some(name) = header.names().find(is_of_part) {
            return Err(JmapError::invalid_property(
                &format!("header:{name}"),
                "this field belongs to a body part",
            ));
        }
        let id = format!("<{}>", self.message_id);
        for (name, value) in [
            ("Date", &*self.now.rfc5322()),
            ("Message-ID", &id),
            ("MIME-Version", "1.0"),
        ] {
            if !header.has(name) && !is_in_body(name) {
                header.add_raw(name, name, value)?;
            }
        }
        let header = header.text();
        if header.len() > MAX_HEADER / 2 {
            return Err(too_large("the header is too large"));
        }
        let (mut blobs, mut pieces) = (
            writer.blobs.into_iter(),
            vec![DraftPiece::Octets(header.into_bytes())],
        );
        for octets in body.split(|octet| *octet == BLOB_MARK) {
            pieces.push(DraftPiece::Octets(octets.to_vec()));
            pieces.extend(blobs.next());
        }
        Ok(pieces)
    }
}

impl PartWriter<'_> {
    fn body(&mut self, email: &mut JsonObject) -> Result<Vec<u8>, JmapError> {
        let mut list = |name| take_property::<Vec<JsonObject>>(email, name).map(Option::unwrap_or_default);
        let (text, html, attachments) = (list("textBody")?, list("htmlBody")?, list("attachments")?);
        if let Some(structure) = take_property(email, "bodyStructure")? {
            if text.len() + html.len() + attachments.len() > 0 {
                return Err(JmapError::invalid_property(
                    "bodyStructure",
                    "it excludes textBody, htmlBody and attachments",
                ));
            }
            return self
                .part(structure, None, 0)
                .map_err(|why| within("bodyStructure", why));
        }
        let mut only = |name, media, mut parts: Vec<JsonObject>| match (parts.pop(), parts.is_empty()) {
            (part, true) => part
                .map(|part| self.part(part, Some(media), 0))
                .transpose()
                .map_err(|why| within(name, why)),
            _ => Err(JmapError::invalid_property(name, "expected one part")),
        };
        let (plain, html) = (
            only("textBody", "text/plain", text)?,
            only("htmlBody", "text/html", html)?,
        );
        let has = |part: &JsonObject, name| part.get(name).is_some_and(|value| !value.is_null());
        let (inline, files): (Vec<_>, Vec<_>) = attachments.into_iter().partition(|part| {
            html.is_some()
                && has(part, "cid")
                && part.get("disposition").and_then(Value::as_str) != Some("attachment")
        });
        let mut write = |parts: Vec<JsonObject>, disposition: &str| {
            let parts = parts.into_iter().map(|mut part| {
                if !has(&part, "disposition")
                    && !part.keys().any(|name| {
                        name.to_ascii_lowercase()
                            .starts_with("header:content-disposition")
                    })
                {
                    part.insert("disposition".to_owned(), disposition.into());
                }
                self.part(part, None, 3).map_err(|why| within("attachments", why))
            });
            parts.collect::<Result<Vec<_>, _>>()
        };
        let (inline, files) = (write(inline, "inline")?, write(files, "attachment")?);
        Ok(BodyLayout {
            plain,
            html,
            inline,
            files,
        }
        .write(self.salt))
    }

    /// Writes an `EmailBodyPart` with its header. `required` is the only type that it may have.
    fn part(
        &mut self,
        mut part: JsonObject,
        required: Option<&str>,
        depth: usize,
    ) -> Result<Vec<u8>, JmapError> {
        self.parts += 1;
        if self.parts > MAX_PARTS / 2 || depth > MAX_DEPTH / 2 {
            return Err(too_large("there are too many parts"));
        }
        let part_id: Option<String> = take_property(&mut part, "partId")?;
        let blob_id: Option<String> = take_property(&mut part, "blobId")?;
        let children: Vec<JsonObject> = take_property(&mut part, "subParts")?.unwrap_or_default();
        let charset: Option<String> = take_property(&mut part, "charset")?;
        let size: Option<u64> = take_property(&mut part, "size")?;
        // Browsers give a multipart type to saved web pages. A multipart must not be encoded. RFC 2045 §6.4
        let given = part.get("type").and_then(Value::as_str);
        if blob_id.is_some() && given.is_some_and(|media| media.starts_with("multipart/")) {
            part.shift_remove("type");
        }
        let default = match (&part_id, &blob_id) {
            (Some(_), _) => "text/plain",
            (_, Some(_)) => "application/octet-stream",
            _ => "multipart/mixed",
        };
        let (media, mut content_type, mut header) = describe(part, required.unwrap_or(default))?;
        if required.is_some_and(|required| required != media.as_str()) {
            return Err(JmapError::invalid_property(
                "type",
                "the type does not fit this list",
            ));
        }
        let lower = content_type.to_ascii_lowercase().replace(['"', ' '], "");
        match (part_id, blob_id, media.main() == "multipart", children.is_empty()) {
            (Some(id), None, false, true) => {
                let text = self
                    .values
                    .get(&id)
                    .ok_or_else(|| JmapError::invalid_property("partId", "it is not in bodyValues"))?;
                if charset.is_some()
                    || size.is_some()
                    || lower.contains(";charset=") != lower.contains(";charset=utf-8")
                {
                    return Err(JmapError::invalid_property(
                        "partId",
                        "the server chooses the charset and the size of a text",
                    ));
                }
                self.room = self
                    .room
                    .checked_sub(text.value.len())
                    .ok_or_else(|| too_large("the text is too large"))?;
                content_type.extend((!lower.contains(";charset=")).then_some("; charset=utf-8"));
                header.add_raw("type", "Content-Type", &content_type)?;
                Ok(text_part(&header.text(), &text.value))
            }
            (None, Some(id), false, true) => {
                content_type.extend(
                    charset
                        .filter(|_| !lower.contains(";charset="))
                        .map(|it| parameter("charset", &it)),
                );
                header.add_raw("type", "Content-Type", &content_type)?;
                let (encoding, encoder) = match media.main() {
                    "message" => (
                        "8bit",
                        BlobEncoder::Repaired(Box::new(MessageRepair::for_attachment())),
                    ),
                    _ => ("base64", BlobEncoder::Base64(Vec::new())),
                };
                self.blobs.push(DraftPiece::Blob(id, encoder));
                Ok(encoded_part(&header.text(), encoding, &[BLOB_MARK]))
            }
            (None, None, true, false) if !lower.contains(";boundary") => {
                let children = children
                    .into_iter()
                    .map(|child| self.part(child, None, depth + 1));
                let children = children.collect::<Result<_, _>>()?;
                Ok([
                    header.text().into_bytes(),
                    multipart(&content_type, self.salt, children),
                ]
                .concat())
            }
            _ => Err(JmapError::invalid_property(
                "partId",
                "expected either a partId, a blobId, or the subParts of a multipart without a boundary",
            )),
        }
    }
}

/// The type of a part, the value of its Content-Type, and its other fields.
fn describe(mut part: JsonObject, default_type: &str) -> Result<(MediaType, String, DraftHeader), JmapError> {
    let language: Vec<String> = take_property(&mut part, "language")?.unwrap_or_default();
    let mut text = |property| match take_property::<String>(&mut part, property)? {
        Some(text) if text.contains(char::is_control) => {
            Err(JmapError::invalid_property(property, "expected one line"))
        }
        text => Ok(text.filter(|text| !text.is_empty())),
    };
    let (media, name, disposition) = (text("type")?, text("name")?, text("disposition")?);
    let (cid, location) = (text("cid")?, text("location")?);
    let is_token = |text: &String| text.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'-');
    for (property, is_valid) in [
        ("name", name.iter().all(|name| name.len() <= MAX_NAME)),
        ("disposition", disposition.iter().all(is_token)),
        ("language", language.iter().all(is_token)),
        ("cid", cid.iter().all(|cid| !cid.contains(['<', '>', ' ']))),
    ] {
        is_valid
            .then_some(())
            .ok_or_else(|| JmapError::invalid_property(property, "the value is too long or not valid"))?;
    }
    let mut header = header_of(&part, |name| HeaderProperty::parse(name))?;
    if header.has("Content-Transfer-Encoding") {
        return Err(JmapError::invalid_property(
            "header:Content-Transfer-Encoding",
            "the server chooses it",
        ));
    }
    let named = |parameter_name| {
        name.as_ref()
            .map(|name| parameter(parameter_name, name))
            .unwrap_or_default()
    };
    for (property, field, value) in [
        ("type", "Content-Type", media),
        (
            "disposition",
            "Content-Disposition",
            disposition.map(|kind| kind + &named("filename")),
        ),
        ("cid", "Content-ID", cid.map(|cid| format!("<{cid}>"))),
        (
            "language",
            "Content-Language",
            Some(language.join(", ")).filter(|tags| !tags.is_empty()),
        ),
        (
            "location",
            "Content-Location",
            location.as_deref().map(message::ascii::ascii_identifier),
        ),
    ] {
        value.map_or(Ok(()), |value| header.add_raw(property, field, &value))?;
    }
    let content_type = header
        .take("Content-Type")
        .unwrap_or_else(|| default_type.to_owned());
    let (main, sub) = content_type
        .split(';')
        .next()
        .and_then(|it| it.trim().split_once('/'))
        .unwrap_or_default();
    let media =
        MediaType::from_tokens(main.as_bytes(), sub.as_bytes()).filter(|_| content_type.len() <= MAX_NAME);
    let media = media
        .ok_or_else(|| JmapError::invalid_property("type", "expected a type such as application/pdf"))?;
    Ok((media, content_type + &named("name"), header))
}

fn header_of(
    object: &JsonObject,
    parse: impl Fn(&str) -> Option<HeaderProperty<'_>>,
) -> Result<DraftHeader, JmapError> {
    match object.len() > MAX_PROPERTIES {
        true => Err(too_large("there are too many header fields")),
        false => DraftHeader::of(object, parse),
    }
}

/// Prefixes the property path in an error about a body part with `list`, the Email property that contains the part.
fn within(list: &str, why: JmapError) -> JmapError {
    match why.to_json().pointer("/properties/0").and_then(Value::as_str) {
        Some(property) => {
            JmapError::invalid_property(&format!("{list}/{property}"), why.description.unwrap_or_default())
        }
        None => why,
    }
}

fn too_large(why: &str) -> JmapError {
    JmapError::new("tooLarge").because(why)
}
