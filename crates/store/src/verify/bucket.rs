//! Checks the records of objects, and the objects in the bucket.

use super::{Finding, MessageStep, Stop, StoreCheck};
use crate::{
    blob::{BlobError, Bucket, BucketError, OBJECTS_AT_ONCE},
    key::{
        KeyRange, PREFIX_OCTETS, after_prefix, blob,
        bucket::{self, BUCKET_USAGE, OBJECTS, UNUSED_OBJECTS},
    },
    read::undamaged,
    record::bucket::StoredObject,
    view::View,
};

const NUMBERS: &str = "the numbers of objects";
const SIZES: &str = "the sizes of objects";

impl StoreCheck<'_> {
    pub(super) fn objects(&mut self) -> Result<(), Stop> {
        self.each(&OBJECTS, |check, key, tenant, (id, _), object| {
            check.expect(
                key,
                bucket::used(&object.name) == *key,
                "the object belongs to another message",
            );
            for chunk in object.chunks() {
                check.count("chunks", &blob::chunk(tenant, id, chunk), -1);
            }
            check.count(NUMBERS, &bucket::usage(), 1);
            check.count(SIZES, &bucket::usage(), object.octets.into());
            Ok(())
        })?;
        self.each(&BUCKET_USAGE, |check, key, _, (), usage| {
            check.counter(NUMBERS, key, usage.objects);
            check.counter(SIZES, key, usage.octets);
            Ok(())
        })?;
        self.each(&UNUSED_OBJECTS, |check, key, _, _, name| {
            let used: Option<StoredObject> = undamaged(check.view, &bucket::used(&name))?;
            check.expect(
                key,
                used.is_none_or(|used| used.name != name),
                "the object to delete is in use",
            );
            Ok(())
        })
    }
}

/// Downloads the next few objects after a key, and compares them with their checksums.
///
/// # Errors
/// [`BlobError::Bucket`] if the bucket as a whole is unavailable, which is no finding.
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
        let key = bucket::used(&object.name);
        step.messages += 1;
        step.octets += object.octets;
        step.next = Some(key.bytes.clone());
        match result {
            Ok(_) => {}
            Err(why) if why.is_outage() => return Err(why.into()),
            Err(why) => found(Finding {
                key: Some(key),
                problem: why.to_string(),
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
        let Some(next) = after_prefix(prefix) else { break };
        rest = rest.starting(next);
    }
    Ok(Vec::new())
}
