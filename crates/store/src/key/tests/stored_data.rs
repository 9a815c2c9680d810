//! `tests/stored` must have every kind of record of the current format, so that a later version is tested with it.
//! Its README says how to add one.

use std::{collections::BTreeSet, fs, ops::ControlFlow, path::Path, process::Command, sync::LazyLock};

use bytes::Bytes;
use serde::{
    Deserializer, Serialize,
    de::{self, DeserializeOwned, Visitor},
    forward_to_deserialize_any,
};

use crate::{
    backup::restore,
    format::{FORMAT, FORMAT_4},
    key::{
        Key, KeyPart, KeyRange, Keyspace, Table, TableId, access, all_tables, blob, collection, credential,
        directory, filter, once, outbound, outbox, spool, tenant, trail, webhook,
    },
    options::Options,
    record::{Record, trail::TrailEvent},
    store::Store,
};

struct StoredData {
    rows: Vec<(Key, Bytes)>,
    /// Marks of unfinished messages, which the stores have removed when they were opened.
    swept_uploads: u64,
}

static STORED: LazyLock<StoredData> = LazyLock::new(|| {
    let mut stored = StoredData {
        rows: Vec::new(),
        swept_uploads: 0,
    };

    // All formats from 4 on have the same records.
    for format in FORMAT_4..=FORMAT {
        let directory = format!(
            "{}/../../tests/stored/format-{format}",
            env!("CARGO_MANIFEST_DIR")
        );
        for entry in fs::read_dir(directory).expect("a format has no stored data") {
            let path = entry.unwrap().path();
            if path.extension().is_some_and(|extension| extension == "gz") {
                stored.add(&path);
            }
        }
    }
    stored
});

impl StoredData {
    fn add(&mut self, archive: &Path) {
        let copy = tempfile::tempdir().unwrap();
        let mut tar = Command::new("tar");
        tar.arg("-xzf").arg(archive).current_dir(copy.path());
        assert!(tar.status().unwrap().success());
        self.add_store(&copy.path().join("data"));

        let backup = copy.path().join("backup");
        let restored = copy.path().join("restored");
        if backup.exists() {
            restore(&backup, None, &restored, |_| ControlFlow::Continue(())).unwrap();
            self.add_store(&restored);
        }
    }

    fn add_store(&mut self, data: &Path) {
        let options = Options {
            reserve_file_octets: 0,
            ..Options::default()
        };
        let (store, report) = Store::open(data, options).unwrap();
        self.swept_uploads += report.swept_uploads;

        let view = store.snapshot();
        for space in Keyspace::with_tables() {
            for row in view.rows(KeyRange::all(space)) {
                let (key, value) = row.unwrap();
                self.rows
                    .push((Key::new(space, &*key), Bytes::copy_from_slice(&value)));
            }
        }
        drop(view);
        store.close().unwrap();
    }
}

fn records<I: KeyPart, R: Record>(table: &Table<I, R>) -> impl Iterator<Item = R> {
    let rows = STORED.rows.iter().filter(|(key, _)| table.has(key));
    rows.map(|(key, value)| table.decode(&key.bytes, value).unwrap().2)
}

#[test]
fn every_table_has_stored_data() {
    // The program writes these only after a request to a server with a certificate that browsers trust.
    let impossible = [*outbound::STS_POLICIES, *outbound::REFRESH_TOKENS];

    let stored: BTreeSet<_> = STORED
        .rows
        .iter()
        .filter_map(|(key, _)| TableId::of_key(key))
        .collect();
    let known = all_tables().map(|table| **table).chain([*blob::CHUNKS]);
    let missing: Vec<_> = known
        .filter(|table| !stored.contains(table) && !impossible.contains(table))
        .map(|table| (table.space, char::from(table.kind)))
        .collect();

    assert!(missing.is_empty(), "tables without stored data: {missing:?}");
    assert!(STORED.swept_uploads > 0, "no unfinished message is stored");
}

/// Enums that only name something, such as the reason for a delay or the type of an event, are not in this list.
#[test]
fn every_variant_has_stored_data() {
    let events = || records(&trail::STEPS).map(|it| it.event);
    let settlements = events().filter_map(|event| match event {
        TrailEvent::Settled(settlement) => Some(settlement),
        _ => None,
    });
    let labels = records(&filter::TRAINING_EVENTS).map(|it| it.label);
    let submissions = records(&outbox::OUTBOXES).flat_map(|it| it.submissions);

    let missing = [
        missing_variants(records(&access::CREDENTIALS).map(|it| it.kind)),
        missing_variants(records(&access::CREDENTIALS).map(|it| it.maker)),
        missing_variants(records(&access::ROLES).chain(records(&access::CREDENTIALS).map(|it| it.grant))),
        missing_variants(records(&collection::COLLECTIONS).map(|it| it.kind)),
        missing_variants(records(&collection::ITEMS).map(|it| it.content)),
        missing_variants(records(&credential::PROVENANCES).map(|it| it.credential.source)),
        missing_variants(records(&directory::ACCOUNTS).flat_map(|it| it.identities)),
        missing_variants(records(&directory::ADDRESSES).map(|it| it.owner)),
        missing_variants(records(&directory::BANS).map(|it| it.origin)),
        missing_variants(records(&directory::MAINTENANCE_JOBS).map(|it| it.task)),
        missing_variants(records(&once::RESULTS)),
        missing_variants(records(&spool::RECIPIENTS).map(|it| it.route)),
        missing_variants(records(&spool::RECIPIENTS).map(|it| it.state)),
        missing_variants(records(&tenant::PLANS).map(|it| it.standing)),
        missing_variants(records(&webhook::WEBHOOK_ATTEMPTS).map(|it| it.event.data)),
        missing_variants(events()),
        missing_variants(labels.map(|it| it.source)),
        missing_variants(settlements),
        missing_variants(submissions.map(|it| it.status)),
    ];

    let not_stored = [
        // Only a login at an OpenID provider writes this variant, and the generating script has no provider. The variant has no
        // fields.
        "CredentialKind::ProviderUser",
        // The script that generates the stored data has neither an authority for client certificates nor an OpenID provider.
        "CredentialSource::Certificate",
        "CredentialSource::External",
        // A server that continued this job would write to the stored path, outside of the test's directory.
        "MaintenanceTask::Backup",
        // In a small store, this job ends before the data can be saved.
        "MaintenanceTask::Reclaim",
        // The commands with these outcomes do not store them.
        "Outcome::FlagsChanged",
        "Outcome::Reaped",
        // A plan stores the time of the deletion instead of this status.
        "Status::Deleted",
    ];
    assert_eq!(missing.concat(), not_stored);
}

/// The variants of an enum that are not among these values, as `Enum::Variant`.
fn missing_variants<E: Serialize + DeserializeOwned>(values: impl Iterator<Item = E>) -> Vec<String> {
    let mut names = Vec::new();
    assert!(E::deserialize(VariantNames(&mut names)).is_err() && !names.is_empty());

    // In postcard, an enum begins with the number of its variant.
    let stored: BTreeSet<_> = values
        .map(|value| usize::from(postcard::to_vec(&value).unwrap()[0]))
        .collect();
    let missing = names
        .into_iter()
        .enumerate()
        .filter(|(number, _)| !stored.contains(number));
    missing.map(|(_, name)| name).collect()
}

/// Deserializes nothing, but learns the names of an enum's variants.
struct VariantNames<'n>(&'n mut Vec<String>);

impl<'de> Deserializer<'de> for VariantNames<'_> {
    type Error = de::value::Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Self::Error> {
        Err(de::Error::custom("there is no value"))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Self::Error> {
        *self.0 = variants
            .iter()
            .map(|variant| format!("{name}::{variant}"))
            .collect();
        self.deserialize_any(visitor)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}
