//! Checks the records of S3 objects, and the objects in the bucket.

use super::{Finding, MessageStep, StopReason, StoreCheck};
use crate::{
    blob::{BlobError, Bucket, BucketError, OBJECTS_AT_ONCE},
    key::{
        KeyRange, PREFIX_OCTETS, blob,
        bucket::{self, BUCKET_USAGE, OBJECTS, UNUSED_OBJECTS},
        first_key_after_prefix,
    },
    read::undamaged,
    record::bucket::StoredObject,
    view::View,
};

const OBJECT_COUNTS_LABEL: &str = "the numbers of objects";
const OBJECT_SIZES_LABEL: &str = "the sizes of objects";

impl StoreCheck<'_> {
    pub(super) fn check_objects(&mut self) -> Result<(), StopReason> {
        self.check_table(&OBJECTS, |check, key, tenant, (id, _), object| {
            check.report_unless(
                key,
                bucket::used_object_key(&object.name) == *key,
                "the object belongs to another message",
            );
            for chunk in object.chunks() {
                check.count_in_checksum("chunks", &blob::chunk(tenant, id, chunk), -1);
            }
            check.count_in_checksum(OBJECT_COUNTS_LABEL, &bucket::usage_key(), 1);
            check.count_in_checksum(OBJECT_SIZES_LABEL, &bucket::usage_key(), object.octets.into());
            Ok(())
        })?;
        self.check_table(&BUCKET_USAGE, |check, key, _, (), usage| {
            check.subtract_stored(OBJECT_COUNTS_LABEL, key, usage.objects);
            check.subtract_stored(OBJECT_SIZES_LABEL, key, usage.octets);
            Ok(())
        })?;
        self.check_table(&UNUSED_OBJECTS, |check, key, _, _, name| {
            let used: Option<StoredObject> = undamaged(check.view, &bucket::used_object_key(&name))?;
            check.report_unless(
                key,
                used.is_none_or(|used| used.name != name),
                "the object to delete is in use",
            );
            Ok(())
        })
    }
}

/// Downloads the next few objects whose keys come after `after`, and compares them with their checksums.
///
/// # Errors
/// Returns [`BlobError::Bucket`] if the whole bucket is unavailable. That is an outage, not a finding.
pub fn verify_objects(
    view: &View,
    source: Option<&dyn Bucket>,
    after: Option<&[u8]>,
    mut found: impl FnMut(Finding),
) -> Result<MessageStep, BlobError> {
    let mut step = MessageStep::default();
    let objects = next_objects(view, after)?;
    if objects.is_empty() {
        return Ok(step);
    }

    let results = source.ok_or(BucketError::NotConfigured)?.download_all(&objects);
    for (object, result) in objects.iter().zip(results) {
        let key = bucket::used_object_key(&object.name);
        step.messages += 1;
        step.octets += object.octets;
        step.next = Some(key.bytes.clone());
        match result {
            Ok(_) => {}
            Err(error) if error.is_outage() => return Err(error.into()),
            Err(error) => found(Finding {
                key: Some(key),
                problem: error.to_string(),
                is_damaged: false,
            }),
        }
    }
    Ok(step)
}

fn next_objects(view: &View, after: Option<&[u8]>) -> Result<Vec<StoredObject>, BlobError> {
    let mut rest = KeyRange::all(OBJECTS.space).after(after);
    while let Some(key) = view.first_key(rest.clone())? {
        let prefix = key.bytes.get(..PREFIX_OCTETS).unwrap_or(&key.bytes);
        if OBJECTS.has(&key) {
            let rows = OBJECTS
                .records(view, rest.clone().within(prefix))
                .take(OBJECTS_AT_ONCE);
            let objects: Vec<_> = rows
                .map(|row| row.map(|(_, object)| object))
                .collect::<Result<_, _>>()?;
            if !objects.is_empty() {
                return Ok(objects);
            }
        }
        let Some(next) = first_key_after_prefix(prefix) else {
            break;
        };
        rest = rest.starting(next);
    }
    Ok(Vec::new())
}
