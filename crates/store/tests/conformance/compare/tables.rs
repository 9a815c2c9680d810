//! Compares whole tables with the model, so that a record too many is noticed, too.

use std::{collections::BTreeMap, fmt::Debug};

use message::{id::TenantId, mailbox::SystemFlags};
use store::{
    key::{self, Key, KeyPart, PREFIX_OCTETS, SYSTEM_TENANT, Table},
    record::{
        Record, bucket::BucketUsage, decode, jmap::UploadedBlobs, mailbox::DocumentId, people::Profile,
        script::ScriptSource, webhook::Webhooks,
    },
};

use crate::{model::Model, run::Row};

pub(super) fn compare_tables(rows: &[Row], model: &Model) {
    compare_tenants(rows, model);
    compare_accounts(rows, model);
    compare_scripts(rows, model);
    compare_own_seen(rows, model);
    compare_trainings(rows, model);
    compare_bucket(rows, model);
    compare_saved(rows, model);
    compare_table(rows, &key::expunged::EXPUNGED, model.expunged.clone());
    compare_table(rows, &key::bulk::BULK_STEPS, of_server(model.bulk_steps.clone()));
}

pub(super) fn records<I: KeyPart + Ord, R: Record>(
    rows: &[Row],
    table: &Table<I, R>,
) -> BTreeMap<(TenantId, I), R> {
    let mut records = BTreeMap::new();
    for (space, key, value) in rows {
        if key[PREFIX_OCTETS - 1] == table.kind && *space == table.space {
            records.insert(table.parse(key).unwrap(), decode(value).unwrap());
        }
    }
    records
}

#[track_caller]
pub(super) fn compare_table<I: KeyPart + Ord + Debug, R: Record + PartialEq + Debug>(
    rows: &[Row],
    table: &Table<I, R>,
    expected: impl IntoIterator<Item = ((TenantId, I), R)>,
) {
    assert_eq!(records(rows, table), BTreeMap::from_iter(expected));
}

fn of_server<I, R>(records: impl IntoIterator<Item = (I, R)>) -> impl Iterator<Item = ((TenantId, I), R)> {
    records
        .into_iter()
        .map(|(id, record)| ((SYSTEM_TENANT, id), record))
}

fn compare_tenants(rows: &[Row], model: &Model) {
    let plans = model
        .plans
        .iter()
        .map(|(tenant, plan)| ((*tenant, String::new()), plan.clone()));
    compare_table(rows, &key::tenant::PLANS, plans);
    compare_table(rows, &key::tenant::DAYS, model.days.clone());

    let erasures = model
        .erasures
        .iter()
        .map(|(tenant, report)| (tenant.to_string(), report.clone()));
    compare_table(rows, &key::tenant::ERASURES, of_server(erasures));

    let webhooks = model
        .webhooks
        .iter()
        .map(|(owner, all)| ((*owner, ()), Webhooks(all.clone())));
    compare_table(rows, &key::webhook::WEBHOOKS, webhooks);
}

fn compare_accounts(rows: &[Row], model: &Model) {
    let mut profiles = records(rows, &key::people::PROFILES);
    let mut retired = records(rows, &key::people::DELETED_ACCOUNTS);
    let mut outboxes = records(rows, &key::outbox::OUTBOXES);
    let mut envelopes = Vec::new();
    for (&(tenant, id), account) in &model.accounts {
        if account.profile != Profile::default() {
            assert_eq!(profiles.remove(&(tenant, id)).unwrap(), account.profile);
        }
        if let Some(expected) = &account.retired {
            let found = retired.remove(&(tenant, id)).unwrap();
            assert_eq!((found.at, found.lists), *expected);
            assert_eq!(found.account.address, account.address);
            assert_eq!(found.account.password, account.password);
        }
        assert_eq!(outboxes.remove(&(tenant, id.to_string())), account.outbox);
        for (message, envelope) in &account.envelopes {
            envelopes.push(((tenant, format!("{id}/{message}")), envelope.clone()));
        }
    }
    assert!(profiles.is_empty() && retired.is_empty() && outboxes.is_empty());
    compare_table(rows, &key::outbox::SUBMITTED_ENVELOPES, envelopes);

    let uploads = model
        .uploads
        .iter()
        .map(|((tenant, id), all)| ((*tenant, id.to_string()), UploadedBlobs(all.clone())));
    compare_table(rows, &key::jmap::UPLOADED_BLOBS, uploads);
}

fn compare_scripts(rows: &[Row], model: &Model) {
    let mut lists = records(rows, &key::script::SCRIPT_LISTS);
    let mut rules = records(rows, &key::script::MAIL_RULES);
    let mut sources = Vec::new();
    for (&(tenant, id), account) in &model.accounts {
        let list = lists.remove(&(tenant, id)).unwrap_or_default();
        assert_eq!(list.names, account.scripts.keys().cloned().collect());
        assert_eq!(list.active, account.active_script);
        assert_eq!(rules.remove(&(tenant, id)), account.rules);
        for (name, source) in account.scripts.clone() {
            sources.push(((tenant, (id, name)), ScriptSource(source)));
        }
    }
    assert!(lists.is_empty() && rules.is_empty());
    compare_table(rows, &key::script::SCRIPTS, sources);
}

fn compare_own_seen(rows: &[Row], model: &Model) {
    let found = records(rows, &key::people::OWN_SEEN);
    assert_eq!(found.len(), model.own_seen.len());

    for (((tenant, owner), reader), marks) in &model.own_seen {
        let found = &found[&(*tenant, format!("{owner}/{reader}"))];
        for document in 0..=marks.keys().max().unwrap() + 1 {
            for shared in [SystemFlags::NONE, SystemFlags::SEEN] {
                let expected = marks.get(&document).copied().unwrap_or(shared);
                assert_eq!(found.flags(DocumentId::new(document), shared), expected);
            }
        }
    }
}

fn compare_trainings(rows: &[Row], model: &Model) {
    let found = records(rows, &key::filter::TRAININGS);
    assert_eq!(found.len(), model.trainings.len());

    let mut events = Vec::new();
    for (&(tenant, account), training) in &model.trainings {
        let found = &found[&(tenant, account.to_string())];
        let spam = training
            .events
            .values()
            .filter(|event| event.label.is_spam)
            .count();
        assert_eq!(found.spam as usize, spam);
        assert_eq!(found.ham as usize, training.events.len() - spam);
        assert_eq!(found.revision, training.revision);
        assert_eq!(found.is_shared, training.is_shared);
        for (message, event) in training.events.clone() {
            events.push(((tenant, (account, key::filter::inverted(message))), event));
        }
    }
    compare_table(rows, &key::filter::TRAINING_EVENTS, events);
}

fn compare_bucket(rows: &[Row], model: &Model) {
    let bucket = model.bucket.clone();
    let used = bucket
        .used
        .iter()
        .map(|(blob, object)| ((object.name.tenant, (*blob, 0)), *object));
    compare_table(rows, &key::bucket::OBJECTS, used);
    compare_table(rows, &key::bucket::PENDING_OBJECTS, of_server(bucket.pending));
    compare_table(rows, &key::bucket::UNUSED_OBJECTS, of_server(bucket.unused));

    let usage = records(rows, &key::bucket::BUCKET_USAGE).remove(&(SYSTEM_TENANT, ()));
    let expected = BucketUsage {
        objects: bucket.used.len() as u64,
        octets: bucket.used.values().map(|object| object.octets).sum(),
    };
    assert_eq!(usage.unwrap_or_default(), expected);
}

fn compare_saved(rows: &[Row], model: &Model) {
    let tables = [
        *key::retention::RETENTION_POLICIES,
        *key::retention::LEGAL_HOLDS,
        *key::expunged::KEEPS_EXPUNGED,
        *key::outbox::PREFERENCES,
    ];
    let mut saved = BTreeMap::new();
    for (space, key, value) in rows {
        if tables
            .iter()
            .any(|table| table.kind == key[PREFIX_OCTETS - 1] && table.space == *space)
        {
            saved.insert(Key::new(*space, key.clone()), value.clone());
        }
    }
    assert_eq!(saved, model.saved);
}
