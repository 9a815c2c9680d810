//! `Blob/unpack`: the files in the `winmail.dat` of Outlook.

use jmap::{JmapError, MethodArguments, part_blob_id};
use jmap_server::{JmapCall, Result};
use message::structure::Encoding;
use serde_json::{Value, json};
use tnef::PackedFile;

pub(crate) async fn unpack(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let id = args.require::<String>("blobId")?;

    call.read(move |call, store| {
        let blob = call.open_blob(store, &id)?;
        let mut blob = blob.ok_or_else(|| JmapError::new("notFound"))?;
        let container = blob.whole(call.config().imap.max_message_size.as_bytes())?;

        let contents = tnef::unpack(&container);
        let contents =
            contents.ok_or_else(|| JmapError::invalid_arguments("the file is not in the format TNEF"))?;

        let parent = call.id(&id);
        let files: Vec<Value> = contents
            .files
            .iter()
            .map(|file| describe(&parent, file))
            .collect();
        Ok(json!({"files": files, "isIncomplete": contents.is_incomplete}))
    })
    .await
}

/// Describes a file from `winmail.dat` as an `EmailBodyPart`. RFC 8621 §4.1.4
fn describe(parent: &str, file: &PackedFile) -> Value {
    let content = file.content.start as u64..file.content.end as u64;
    let media_type = file.media_type.as_deref().filter(|text| is_media_type(text));

    json!({
        "blobId": part_blob_id(parent, content, &Encoding::Binary),
        "name": file.name,
        "type": media_type.unwrap_or("application/octet-stream").to_ascii_lowercase(),
        "size": file.content.len(),
    })
}

fn is_media_type(text: &str) -> bool {
    let is_name = |name: &str| {
        !name.is_empty()
            && name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "+-._".contains(c))
    };
    text.split_once('/')
        .is_some_and(|(main, sub)| is_name(main) && is_name(sub))
}
