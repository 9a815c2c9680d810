//! The properties of an Email that come from its message. RFC 8621 §4.2

use message::structure::{MAX_HEADER, MimePart, PartKind};
use search::{
    PREVIEW_SOURCE_OCTETS,
    parts::{BodyLists, children, has_attachment, name},
};
use serde_json::{Value, json};

use super::{
    content::{self, EmailSource},
    header::{HeaderProperty, headers, message_ids, raw_fields},
    signed::{self, MAX_SIGNED_BYTES, SIGNED_CONTENT},
};
use crate::{JmapError, JsonObject, MethodArguments, json_size, part_blob_id};

/// The default properties of `Email/parse`.
pub const MESSAGE_PROPERTIES: [&str; 17] = [
    "messageId",
    "inReplyTo",
    "references",
    "sender",
    "from",
    "to",
    "cc",
    "bcc",
    "replyTo",
    "subject",
    "sentAt",
    "hasAttachment",
    "preview",
    "bodyValues",
    "textBody",
    "htmlBody",
    "attachments",
];
/// The default of `bodyProperties`.
const PART_PROPERTIES: [&str; 10] = [
    "partId",
    "blobId",
    "size",
    "name",
    "type",
    "charset",
    "disposition",
    "cid",
    "language",
    "location",
];

/// The Email properties that can be computed from the beginning of the body. The next constant lists those that need the whole body.
const OF_BEGINNING: [&str; 2] = ["hasAttachment", "preview"];
const OF_WHOLE_BODY: [&str; 5] = [
    "attachments",
    "bodyStructure",
    "bodyValues",
    "htmlBody",
    "textBody",
];

/// The most entries of `properties`, and also of `bodyProperties`.
const MAX_PROPERTIES: usize = 200;
/// The size limit in bytes for the body values of one Email. Text beyond it is truncated.
const MAX_BODY_VALUES: usize = 8 << 20;
/// The size limit in bytes for the header fields and descriptions of parts of one Email, which a request can ask for many times.
const MAX_DESCRIPTION: usize = 4 << 20;
/// The most MIME parts that are searched for a preview.
const MAX_PREVIEWED: usize = 4;

/// Returns cleaned HTML, the hosts of its remote images, and whether it was truncated.
pub type HtmlCleaner = fn(&str) -> (String, Vec<String>, bool);

/// What `Email/get` or `Email/parse` asks for.
#[derive(Clone, Debug)]
pub struct EmailRequest {
    properties: Vec<String>,
    body_properties: Vec<String>,
    has_text_values: bool,
    has_html_values: bool,
    has_all_values: bool,
    max_value: usize,
    /// Cleans the values of `text/html` parts.
    pub cleaner: Option<HtmlCleaner>,
}

impl EmailRequest {
    /// Whether a property comes from the message.
    pub fn is_property(name: &str) -> bool {
        MESSAGE_PROPERTIES.contains(&name)
            || matches!(name, "headers" | "bodyStructure")
            || HeaderProperty::parse(name).is_some()
    }

    /// Parses the body-related arguments of `Email/get` or `Email/parse`, such as `bodyProperties`. Properties that do not come from
    /// the message itself are left to the caller.
    pub fn parse(arguments: &mut MethodArguments, properties: &[String]) -> Result<Self, JmapError> {
        let body_properties: Option<Vec<String>> = arguments.take("bodyProperties")?;
        let body_properties = body_properties.unwrap_or_else(|| PART_PROPERTIES.map(str::to_owned).into());
        if properties.len().max(body_properties.len()) > MAX_PROPERTIES {
            return Err(JmapError::invalid_arguments(format!(
                "expected at most {MAX_PROPERTIES} properties"
            )));
        }
        let is_known = |name: &str| {
            PART_PROPERTIES.contains(&name)
                || matches!(name, "headers" | "subParts")
                || HeaderProperty::parse(name).is_some()
        };
        if let Some(unknown) = body_properties.iter().find(|name| !is_known(name)) {
            return Err(JmapError::invalid_arguments(format!(
                "a body part has no property {unknown:?}"
            )));
        }
        let max_value = arguments.take("maxBodyValueBytes")?.filter(|max| *max > 0);
        Ok(Self {
            properties: Vec::from_iter(properties.iter().filter(|name| Self::is_property(name)).cloned()),
            body_properties,
            has_text_values: arguments.flag("fetchTextBodyValues")?,
            has_html_values: arguments.flag("fetchHTMLBodyValues")?,
            has_all_values: arguments.flag("fetchAllBodyValues")?,
            max_value: max_value.unwrap_or(MAX_BODY_VALUES),
            cleaner: None,
        })
    }

    /// The properties of the message with this blob id. If S/MIME has wrapped its body, they describe what is inside.
    pub fn show<S: EmailSource>(&self, source: &mut S, blob_id: &str) -> Result<JsonObject, S::Error> {
        let needs_parts = self
            .properties
            .iter()
            .any(|name| HeaderProperty::of_email(name).is_none());
        let parts = if needs_parts { source.parts()? } else { Vec::new() };
        let mut object = self.show_parts(source, &parts, blob_id)?;

        let needs_all = self
            .properties
            .iter()
            .any(|name| OF_WHOLE_BODY.contains(&name.as_str()));
        let limit = if needs_all {
            MAX_SIGNED_BYTES
        } else {
            PREVIEW_SOURCE_OCTETS
        };
        if let Some(top) = parts.first()
            && let Some(content) = signed::unwrap(source, top, limit)?
        {
            let signature = part_blob_id(blob_id, top.body_start..top.body_end, &top.encoding);
            object.extend(self.show_body(&content, &(signature + SIGNED_CONTENT))?);
        }
        Ok(object)
    }

    fn show_body(&self, mut entity: &[u8], blob_id: &str) -> Result<JsonObject, JmapError> {
        let mut request = self.clone();
        request
            .properties
            .retain(|name| OF_BEGINNING.iter().chain(&OF_WHOLE_BODY).any(|it| it == name));
        let parts = entity.parts()?;
        request.show_parts(&mut entity, &parts, blob_id)
    }

    fn show_parts<S: EmailSource>(
        &self,
        source: &mut S,
        parts: &[MimePart],
        blob_id: &str,
    ) -> Result<JsonObject, S::Error> {
        let of_header = Vec::from_iter(self.properties.iter().map(|name| HeaderProperty::of_email(name)));
        let names = Vec::from_iter(of_header.iter().flatten().map(|property| property.field));
        let header = if names.is_empty() {
            Vec::new()
        } else {
            source.fields(&names)?
        };
        let fields = raw_fields(&header);
        let lists = BodyLists::of(parts);
        let mut email = ShownEmail {
            request: self,
            source,
            blob_id,
            parts,
            sizes: vec![None; parts.len()],
            room: MAX_DESCRIPTION,
        };
        let mut object = JsonObject::with_capacity(self.properties.len() + 8);
        for (name, of_header) in self.properties.iter().zip(of_header) {
            let value = match (name.as_str(), of_header) {
                (_, Some(property)) => email.counted(property.value(&fields), 0)?,
                ("hasAttachment", _) => has_attachment(parts).into(),
                ("preview", _) => email.preview(&lists)?.into(),
                ("bodyValues", _) => email.values(&lists)?.into(),
                ("textBody", _) => email.list(&lists.text)?,
                ("htmlBody", _) => email.list(&lists.html)?,
                ("attachments", _) => email.list(&lists.attachments)?,
                ("bodyStructure", _) => email.part(0)?,
                _ => parts
                    .first()
                    .map_or(Ok(Value::Null), |top| email.header_property(top, name))?,
            };
            object.insert(name.clone(), value);
        }
        Ok(object)
    }
}

struct ShownEmail<'e, S> {
    request: &'e EmailRequest,
    source: &'e mut S,
    blob_id: &'e str,
    parts: &'e [MimePart],
    /// The decoded size of each part, if it has been computed already.
    sizes: Vec<Option<u64>>,
    /// What is left of [`MAX_DESCRIPTION`].
    room: usize,
}

impl<S: EmailSource> ShownEmail<'_, S> {
    fn counted(&mut self, value: Value, read: usize) -> Result<Value, S::Error> {
        let too_large =
            || JmapError::new("requestTooLarge").because("ask for fewer header fields of this email");
        self.room = self
            .room
            .checked_sub(json_size(&value) + read)
            .ok_or_else(too_large)?;
        Ok(value)
    }

    fn list(&mut self, indexes: &[usize]) -> Result<Value, S::Error> {
        indexes.iter().map(|index| self.part(*index)).collect()
    }

    /// An `EmailBodyPart`. A multipart always has its `subParts`: without them it would say nothing.
    fn part(&mut self, index: usize) -> Result<Value, S::Error> {
        let Some(part) = self.parts.get(index) else {
            return Ok(Value::Null);
        };
        let (is_leaf, mut object) = (part.kind != PartKind::Multipart, JsonObject::new());
        for property in &self.request.body_properties {
            let value = match property.as_str() {
                "partId" => is_leaf.then(|| part_id(index)).into(),
                "blobId" => {
                    let id = || part_blob_id(self.blob_id, part.body_start..part.body_end, &part.encoding);
                    is_leaf.then(id).into()
                }
                "size" if is_leaf => self.size(index, part)?.into(),
                "size" => 0.into(),
                "name" => name(part).into(),
                "type" => part.media.as_str().into(),
                "charset" => {
                    let implicit = || (part.media.main() == "text").then(|| "us-ascii".to_owned());
                    part.parameter("charset")
                        .map(ToString::to_string)
                        .or_else(implicit)
                        .into()
                }
                "disposition" => part.disposition.as_ref().map(|it| it.kind.to_string()).into(),
                "cid" => part
                    .id
                    .as_ref()
                    .map(|id| message_ids(&id.to_string()).pop().unwrap_or(id.to_string()))
                    .into(),
                "language" if !part.language.is_empty() => {
                    part.language.iter().map(ToString::to_string).collect()
                }
                "location" => part.location.as_ref().map(ToString::to_string).into(),
                "language" | "subParts" => Value::Null,
                _ => self.header_property(part, property)?,
            };
            object.insert(property.clone(), self.counted(value, property.len())?);
        }
        if !is_leaf {
            object.insert("subParts".to_owned(), self.list(&children(self.parts, index))?);
        }
        Ok(object.into())
    }

    fn size(&mut self, index: usize, part: &MimePart) -> Result<Option<u64>, S::Error> {
        if let Some(size @ None) = self.sizes.get_mut(index) {
            *size = Some(content::size(self.source, part)?);
        }
        Ok(self.sizes.get(index).copied().flatten())
    }

    /// The value of a part's property `headers`, or of a property for one header field.
    fn header_property(&mut self, part: &MimePart, name: &str) -> Result<Value, S::Error> {
        let end = part.body_start.min(part.header_start + MAX_HEADER as u64);
        let header = self.source.read(part.header_start..end)?;
        let fields = raw_fields(&header);
        let value = HeaderProperty::parse(name).map_or_else(|| headers(&fields), |it| it.value(&fields));
        self.counted(value, header.len())
    }

    /// The preview text of the message. Mail clients show the HTML body, so that is tried first.
    fn preview(&mut self, lists: &BodyLists) -> Result<String, S::Error> {
        // Parts that both `textBody` and `htmlBody` have after the HTML, such as the footer of a mailing list, must not come before
        // the plain text.
        let last_html = lists.html.iter().rposition(|index| !lists.text.contains(index));
        let parts = lists
            .html
            .iter()
            .take(last_html.map_or(0, |position| position + 1))
            .chain(&lists.text)
            .filter_map(|index| self.parts.get(*index));
        for part in parts
            .filter(|part| part.media.main() == "text")
            .take(MAX_PREVIEWED)
        {
            let preview = content::preview(self.source, part)?;
            if !preview.is_empty() {
                return Ok(preview);
            }
        }
        Ok(String::new())
    }

    fn values(&mut self, lists: &BodyLists) -> Result<JsonObject, S::Error> {
        let (request, mut values, mut room) = (self.request, JsonObject::new(), MAX_BODY_VALUES);
        let wanted = [
            (&lists.html, request.has_html_values),
            (&lists.text, request.has_text_values),
            (&lists.attachments, false),
        ];
        let wanted = wanted
            .into_iter()
            .filter(|(_, is_wanted)| *is_wanted || request.has_all_values);
        for &index in wanted.flat_map(|(list, _)| list) {
            let part = self.parts.get(index).filter(|part| part.media.main() == "text");
            let Some(part) = part.filter(|_| !values.contains_key(&part_id(index))) else {
                continue;
            };
            let (mut text, mut hosts) = (
                content::text(self.source, part, request.max_value.min(room))?,
                None,
            );
            let decoded = text.value.len();
            if let Some(clean) = request.cleaner.filter(|_| part.media.sub() == "html") {
                let (html, image_hosts, is_truncated) = clean(&text.value);
                (text.value, hosts) = (html, Some(image_hosts));
                text.is_truncated |= is_truncated;
            }
            room = room.saturating_sub(decoded.max(text.value.len()));
            let members = [
                ("value", text.value.into()),
                ("isEncodingProblem", text.is_encoding_problem.into()),
                ("isTruncated", text.is_truncated.into()),
            ];
            let hosts = hosts.map(|hosts| ("imageHosts", json!(hosts)));
            values.insert(part_id(index), members.into_iter().chain(hosts).collect());
        }
        Ok(values)
    }
}

fn part_id(index: usize) -> String {
    (index + 1).to_string()
}
