//! Photos and attachments that are part of an item. They are stored as `data:` URLs, and shown to clients as blobs. RFC 9610 §3

use calendar::{CalendarError, MAX_OBJECT_SIZE};
use data_encoding::BASE64;
use jmap::JsonObject;
use jmap_server::{BlobSource, JmapCall};
use serde_json::Value;
use store::store::Store;

use crate::{
    error::{Result, invalid},
    view::{CollectionsView, ItemType, digest, with_view},
};

/// The minimum size charged for a blob. It limits an item to a few hundred blobs, each of which may need a read of another item.
const MIN_BLOB_OCTETS: usize = MAX_OBJECT_SIZE / 256;

/// The JSON names for embedded files: the property that lists them (`media` or `links`), and each entry's members for the URL and the
/// media type.
fn names(kind: ItemType) -> [&'static str; 3] {
    kind.select(["media", "uri", "mediaType"], ["links", "href", "contentType"])
}

/// The media type and the data of a URL.
fn data_of(url: &Value) -> Option<(&str, &str)> {
    url.as_str()?.strip_prefix("data:")?.split_once(";base64,")
}

/// The blob id for a `data:` URL in an item. The id contains a hash of the content, so a blob is immutable.
fn blob_id(item: &str, url: &Value) -> Option<String> {
    data_of(url).map(|(_, data)| format!("P{}{item}", digest(data.as_bytes(), 8)))
}

fn entries<'a>(
    object: &'a mut JsonObject,
    property: &str,
) -> impl Iterator<Item = (&'a String, &'a mut JsonObject)> {
    let entries = object
        .get_mut(property)
        .and_then(Value::as_object_mut)
        .into_iter()
        .flatten();
    entries.filter_map(|(key, entry)| Some((key, entry.as_object_mut()?)))
}

/// Replaces the data in an item by blob ids.
pub(crate) fn refer(kind: ItemType, item: &str, object: &mut JsonObject) {
    let [property, url, media_type] = names(kind);
    for (_, entry) in entries(object, property) {
        if let Some(id) = entry.get(url).and_then(|url| blob_id(item, url)) {
            let given = entry
                .remove(url)
                .and_then(|url| Some(data_of(&url)?.0.to_owned()));
            entry.entry(media_type).or_insert(given.into());
            entry.insert("blobId".into(), id.into());
        }
    }
}

/// Replaces the blob ids in `new` by their data. `old` is the item as it is stored.
pub(crate) fn embed(
    view: &CollectionsView<'_>,
    item: &str,
    old: &JsonObject,
    new: &mut JsonObject,
) -> Result<()> {
    let ([property, url, media_type], mut room) = (names(view.kind), MAX_OBJECT_SIZE);
    for (key, entry) in entries(new, property) {
        let Some(id) = entry.remove("blobId") else {
            continue;
        };
        let id = id
            .as_str()
            .ok_or_else(|| invalid(property, "blobId is not an id"))?;
        let stored = old.get(property).and_then(|entries| entries.get(key));
        let kept = stored
            .and_then(|it| it.get(url))
            .filter(|it| blob_id(item, it).as_deref() == Some(id));
        let data = match kept {
            Some(data) => data.clone(),
            None => {
                let blob = view.call.open_blob(view.reader.store, id)?;
                let data = blob
                    .ok_or_else(|| invalid(property, "there is no such blob"))?
                    .whole(room as u64)?;
                room = room
                    .checked_sub(data.len().max(MIN_BLOB_OCTETS))
                    .ok_or(CalendarError::TooLarge)?;
                if view.kind == ItemType::Event {
                    entry.entry("rel").or_insert_with(|| "enclosure".into());
                }
                let kind = match entry.get("kind").is_some_and(|it| it == "photo") {
                    true => image_type(&data)
                        .ok_or_else(|| invalid(property, "a photo must be JPEG, PNG, GIF or WebP"))?,
                    false => entry
                        .get(media_type)
                        .and_then(Value::as_str)
                        .unwrap_or("application/octet-stream"),
                };
                format!("data:{kind};base64,{}", BASE64.encode(&data)).into()
            }
        };
        // The URL says the type, so the vCard or iCalendar line needs no parameter for it.
        let is_implied = entry.get(media_type).and_then(Value::as_str) == data_of(&data).map(|it| it.0);
        if is_implied
            && stored.is_none_or(|it| it.get(media_type).is_none())
            && (kept.is_some() || view.kind == ItemType::Card)
        {
            entry.remove(media_type);
        }
        entry.insert(url.into(), data);
    }
    Ok(())
}

fn image_type(data: &[u8]) -> Option<&'static str> {
    match data {
        [0xff, 0xd8, 0xff, ..] => Some("image/jpeg"),
        [0x89, b'P', b'N', b'G', ..] => Some("image/png"),
        [b'G', b'I', b'F', b'8', ..] => Some("image/gif"),
        [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => Some("image/webp"),
        _ => None,
    }
}

/// The blob with an id, if the user may read its item.
pub(crate) fn open(call: &JmapCall, store: &Store, id: &str) -> Result<Option<BlobSource>> {
    let item = id.get(17..).unwrap_or_default();
    let kind = if item.starts_with('C') {
        ItemType::Card
    } else {
        ItemType::Event
    };
    with_view(kind, call, store, |view| {
        let ([property, url, _], mut object) = (
            names(kind),
            view.open(item)?.map(|it| it.json).unwrap_or_default(),
        );
        let mut urls = entries(&mut object, property).filter_map(|(_, entry)| entry.remove(url));
        let url = urls.find(|url| blob_id(item, url).as_deref() == Some(id));
        let data = url.and_then(|url| {
            let data = data_of(&url)?.1.trim_end_matches('=');
            data_encoding::BASE64_NOPAD.decode(data.as_bytes()).ok()
        });
        Ok(data.map(|data| BlobSource::Bytes(data.into())))
    })
}
