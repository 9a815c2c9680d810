//! Compares everything that can be read from a store with the model.

mod collections;
mod tables;

use std::collections::{BTreeMap, BTreeSet};

use message::{
    id::{AccountId, TenantId},
    time::Timestamp,
};
use store::{
    key::{self, Keyspace, Partition, mailbox::MailboxKey},
    read::{
        self, audit, directory, job,
        mailbox::{self, ALL_UIDS},
        spool, trail,
    },
    record::{
        blob::BlobRow,
        directory::{Address, AddressOwner},
        mailbox::{BlobTombstone, MailboxTombstone, ModSeq, Rights, SystemFlags, Uid},
        spool::{Destination, RecipientState},
    },
    store::Store,
    verify::verify,
    view::View,
};

use crate::{
    model::{Account, Mailbox, Model},
    run::{Row, dump_view},
};

/// More rows than there are.
const ALL: usize = 100_000;
const END: Timestamp = Timestamp::from_millis(u64::MAX >> 16);

pub(crate) fn compare(store: &Store, model: &Model) {
    let snapshot = store.snapshot();
    let mut findings = Vec::new();
    let summary = verify(&snapshot, |finding| findings.push(finding.to_string())).unwrap();
    assert_eq!(findings, Vec::<String>::new());
    assert!(summary.records > 0);

    compare_directory(&snapshot, model);
    for ((tenant, account), expected) in &model.accounts {
        compare_account(&snapshot, *tenant, *account, expected);
        compare_properties(&snapshot, *tenant, *account, model);
    }
    compare_spool(&snapshot, model);
    compare_rest(&snapshot, model);
    compare_bans(&snapshot, model);
    compare_audit(&snapshot, model);

    let rows = dump_view(&snapshot);
    compare_blobs(&rows, model);
    tables::compare_tables(&rows, model);
    collections::compare_collections(&snapshot, &rows, model);

    assert_eq!(store.statistics().damaged_records, 0);
}

fn compare_bans(snapshot: &View, model: &Model) {
    let mut bans = BTreeMap::new();
    directory::bans(snapshot, |network, ban| drop(bans.insert(network, ban))).unwrap();
    assert_eq!(bans, model.bans);
    let Some(time) = model.bans.values().filter_map(|ban| ban.until).max() else {
        return;
    };
    let lapsed: BTreeSet<_> = directory::lapsed_before(snapshot, time, ALL)
        .unwrap()
        .into_iter()
        .collect();
    let expected = model.bans.iter();
    let expected = expected.filter(|(_, ban)| ban.until.is_some_and(|until| until < time));
    assert_eq!(lapsed, expected.map(|(network, _)| *network).collect());
    assert!(directory::lapsed_before(snapshot, time, 1).unwrap().len() <= 1);
}

fn compare_audit(snapshot: &View, model: &Model) {
    let (mut listed, mut older_than) = (Vec::new(), None);
    loop {
        let page = audit::newest(snapshot, older_than, 2).unwrap();
        listed.extend(page.rows);
        older_than = page.next;
        if older_than.is_none() {
            break;
        }
    }
    let expected: Vec<_> = model.audit.values().rev().cloned().collect();
    assert_eq!(listed, expected);
    for entry in &expected {
        assert_eq!(audit::entry(snapshot, entry.id).unwrap().as_ref(), Some(entry));
        let older = expected.iter().filter(|other| other.at < entry.at);
        assert_eq!(
            audit::before(snapshot, entry.at, ALL).unwrap(),
            older.map(|other| other.id).collect::<Vec<_>>()
        );
    }
}

fn compare_directory(snapshot: &View, model: &Model) {
    let decoy_key = directory::decoy_key(snapshot).unwrap();
    assert_eq!(decoy_key.map(|known| known.key), model.decoy_key);
    let tenants: BTreeMap<_, _> = directory::tenants(snapshot).unwrap().into_iter().collect();
    let names = |(id, tenant): (&TenantId, &crate::model::Tenant)| (*id, tenant.name.clone());
    let expected: BTreeMap<_, _> = model.tenants.iter().map(names).collect();
    assert_eq!(
        tenants
            .into_iter()
            .map(|(id, tenant)| (id, tenant.name))
            .collect::<BTreeMap<_, _>>(),
        expected
    );
    for (id, tenant) in &model.tenants {
        let state = directory::tenant_state(snapshot, *id).unwrap().unwrap();
        assert_eq!(state.usage, model.usage(*id));
        assert_eq!(
            (state.limits, state.max_accounts),
            (tenant.limits, tenant.max_accounts)
        );
        assert_eq!(
            (state.accounts, state.domains),
            (model.account_count(*id), model.domain_count(*id))
        );
        assert_eq!(state.next_uid_validity.get(), tenant.floor);

        let mut domains = BTreeSet::new();
        directory::domains(snapshot, *id, |domain| {
            let name = domain.name.to_string();
            assert_eq!(domain.catch_all.as_ref(), model.catch_alls.get(&name));
            let keys = model.dkim_keys.get(&name).cloned();
            assert_eq!(domain.dkim_keys, keys.unwrap_or_default());
            let alone = directory::domain(snapshot, *id, &domain.name).unwrap();
            assert_eq!(alone, Some(domain));
            domains.insert(name);
        })
        .unwrap();
        let expected = model
            .domains
            .iter()
            .filter(|(_, of)| *of == id)
            .map(|(name, _)| name.clone());
        assert_eq!(domains, expected.collect());
        compare_addresses(snapshot, *id, model);
    }
}

fn compare_addresses(snapshot: &View, tenant: TenantId, model: &Model) {
    let mut addresses = BTreeMap::new();
    let each = |address: Address| {
        addresses.insert(address.address.lookup_key(), address.owner);
    };
    directory::addresses(snapshot, tenant, each).unwrap();
    let accounts = model.listed_accounts(tenant);
    let accounts = accounts.map(|(id, account)| (account.address.lookup_key(), AddressOwner::Account(id)));
    let aliases = model.aliases.iter().filter(|((of, _), _)| *of == tenant);
    let aliases = aliases.map(|((_, key), targets)| (key.clone(), AddressOwner::Alias(targets.clone())));
    let lists = model.lists.iter().filter(|((of, _), _)| *of == tenant);
    let lists = lists.map(|((_, key), list)| (key.clone(), AddressOwner::List(list.clone().into())));
    assert_eq!(addresses, accounts.chain(aliases).chain(lists).collect());

    let mut accounts = BTreeMap::new();
    directory::accounts(snapshot, tenant, |entry| drop(accounts.insert(entry.id, entry))).unwrap();
    let expected = model.listed_accounts(tenant);
    for (id, account) in expected {
        let entry = accounts.remove(&id).expect("the account is there");
        assert_eq!(
            (&entry.account.address, &entry.account.password),
            (&account.address, &account.password)
        );
        let suspended = entry.account.suspended;
        assert_eq!(
            suspended.map(|known| (known.since, known.refuses_mail)),
            account.suspended
        );
        let app_passwords = entry.account.app_passwords.into_iter();
        assert_eq!(
            app_passwords
                .map(|known| (known.name.clone(), known))
                .collect::<BTreeMap<_, _>>(),
            account.app_passwords
        );
        let identities = entry.account.identities.iter();
        assert_eq!(
            identities
                .map(|known| known.to_string().to_lowercase())
                .collect::<BTreeSet<_>>(),
            account.identities
        );
        let inbox = account
            .mailboxes
            .iter()
            .find(|(_, mailbox)| mailbox.name.is_inbox());
        assert_eq!(entry.inbox, inbox.map(|(id, _)| *id));
    }
    assert!(accounts.is_empty());
}

fn compare_account(snapshot: &View, tenant: TenantId, id: AccountId, account: &Account) {
    let state = directory::account_state(snapshot, tenant, id).unwrap().unwrap();
    assert_eq!(state.usage, account.usage());
    assert_eq!(state.limits, account.limits);
    assert_eq!(
        (state.modseq.get(), state.list_modseq.get()),
        (account.modseq, account.list_modseq)
    );
    assert_eq!(
        (state.next_uid_validity.get(), state.next_document.get()),
        (account.next_validity, account.next_document)
    );
    assert_eq!(state.mailboxes as usize, account.mailboxes.len());
    let entries = mailbox::mailboxes(snapshot, tenant, id).unwrap();
    assert_eq!(entries.len(), account.mailboxes.len());
    for entry in entries {
        let expected = &account.mailboxes[&entry.id];
        assert_eq!(
            (&entry.mailbox.name, entry.mailbox.special_use),
            (&expected.name, expected.special_use)
        );
        assert_eq!(
            mailbox::by_name(snapshot, tenant, id, &expected.name).unwrap(),
            Some(entry.id)
        );
        assert_eq!(entry.state.uid_validity.get(), expected.validity);
        assert_eq!(entry.state.uid_next.get(), expected.next_uid);
        assert_eq!(entry.state.highest_modseq.get(), expected.highest);
        assert_eq!(
            (entry.state.usage, entry.state.unseen, entry.state.deleted),
            (
                expected.usage(),
                expected.count(SystemFlags::unseen),
                expected.count(SystemFlags::deleted)
            )
        );
        assert_eq!(entry.state.vanished_floor.get(), expected.floor);
        compare_messages(
            snapshot,
            MailboxKey {
                tenant,
                account: id,
                mailbox: entry.id,
            },
            expected,
        );
    }
}

/// What a user sees of all accounts of the tenant.
fn compare_properties(snapshot: &View, tenant: TenantId, user: AccountId, model: &Model) {
    let subscriptions = mailbox::subscriptions(snapshot, tenant, user).unwrap();
    assert_eq!(subscriptions, model.accounts[&(tenant, user)].subscriptions);
    let mut shared = Vec::new();
    for (&(_, owner), account) in model.accounts.iter().filter(|((of, _), _)| *of == tenant) {
        let compare_metadata = |mailbox, all: &crate::model::Metadata| {
            let visible = all.iter().filter(|((of, _), _)| of.is_none_or(|of| of == user));
            let visible = visible.map(|((_, name), value)| (name.clone(), value.clone()));
            let found = mailbox::metadata(snapshot, tenant, owner, mailbox, user);
            assert_eq!(found.unwrap(), visible.collect());
        };
        compare_metadata(None, &account.metadata);
        for (&id, mailbox) in &account.mailboxes {
            compare_metadata(Some(id), &mailbox.metadata);
            let rights = model.rights(&MailboxKey::new(tenant, owner, id), user);
            if owner != user && rights != Rights::NONE {
                shared.push((id, rights));
            }
        }
    }
    let found = mailbox::shared_with(snapshot, tenant, user).unwrap();
    let found = found.into_iter().map(|(entry, rights)| (entry.id, rights));
    assert_eq!(found.collect::<Vec<_>>(), shared);
}

fn compare_messages(snapshot: &View, key: MailboxKey, mailbox: &Mailbox) {
    // In several pages.
    let (mut listed, mut rest) = (Vec::new(), Some(ALL_UIDS));
    while let Some(uids) = rest {
        let page = mailbox::messages(snapshot, key, uids, 2).unwrap();
        listed.extend(page.rows);
        rest = page.next;
    }
    assert_eq!(
        listed.iter().map(|(uid, _)| *uid).collect::<Vec<_>>(),
        mailbox.messages.keys().copied().collect::<Vec<_>>()
    );
    let mut visited = Vec::new();
    mailbox::each_message(snapshot, key, ALL_UIDS, |uid, row| visited.push((uid, row))).unwrap();
    assert_eq!(visited, listed);
    assert_eq!(mailbox::recent_mark(snapshot, key).unwrap().get(), mailbox.recent);
    assert_eq!(
        mailbox::acl(snapshot, key).unwrap(),
        Vec::from_iter(mailbox.acl.clone())
    );
    let keywords = mailbox::keywords(snapshot, key).unwrap();
    let texts = keywords.all().iter().map(|keyword| keyword.as_str().to_owned());
    assert_eq!(texts.collect::<Vec<_>>(), mailbox.keywords);
    for (uid, row) in &listed {
        let expected = &mailbox.messages[uid];
        assert_eq!(
            (row.message, row.blob(), row.size),
            (expected.message, expected.blob, expected.size)
        );
        assert_eq!(
            (
                keywords.flags(&row.flags),
                row.modseq.get(),
                Some(row.document.get())
            ),
            (expected.flags.clone(), expected.modseq, expected.document)
        );
        assert_eq!(
            (row.internal_date, row.saved().as_secs(), row.thread),
            (expected.internal_date, expected.saved.as_secs(), expected.thread)
        );
        let content = mailbox::content(snapshot, key, *uid).unwrap().unwrap();
        assert_eq!(
            (content.blob.id, content.prefix),
            (expected.blob, expected.summary.prefix.clone())
        );
    }
    for step in [1, 2] {
        let wanted = mailbox.messages.iter().step_by(step);
        let (uids, expected): (Vec<_>, Vec<_>) = wanted
            .map(|(uid, message)| (uid.get(), message.summary.summary.clone()))
            .unzip();
        assert_eq!(mailbox::summaries(snapshot, key, &uids).unwrap(), expected);
    }
    for (uid, message) in &mailbox.messages {
        let stored = store::read::record(snapshot, &key.summary(*uid)).unwrap();
        assert_eq!(stored, Some(message.summary.clone()));
    }
    for since in (0..=mailbox.highest).rev().take(12) {
        let changed = mailbox::changed_since(snapshot, key, ModSeq::new(since)).unwrap();
        let expected = mailbox
            .messages
            .iter()
            .filter(|(_, message)| message.changed > since);
        assert_eq!(
            changed,
            expected.map(|(uid, _)| *uid).collect(),
            "changed since {since}"
        );
        let vanished = mailbox::vanished_since(snapshot, key, ModSeq::new(since)).unwrap();
        let expected = mailbox
            .vanished
            .range(since + 1..)
            .flat_map(|(_, (_, uids))| uids.iter().copied());
        let expected = (since >= mailbox.floor).then(|| expected.collect::<BTreeSet<_>>());
        assert_eq!(vanished.map(expand), expected, "vanished since {since}");
    }
}

fn expand(runs: Vec<(Uid, Uid)>) -> BTreeSet<Uid> {
    runs.into_iter()
        .flat_map(|(first, last)| (first.get()..=last.get()).map(Uid::new))
        .collect()
}

fn compare_spool(snapshot: &View, model: &Model) {
    let tenants: BTreeSet<_> = model.spool.values().map(|spooled| spooled.tenant).collect();
    let mut counted = 0;
    for tenant in tenants {
        for partition in spool::partitions_with_messages(snapshot, tenant).unwrap() {
            let page = spool::messages(snapshot, tenant, partition, None, ALL).unwrap();
            counted += page.rows.len();
        }
        compare_due(snapshot, tenant, model);
    }
    assert_eq!(counted, model.spool.len());
    for (id, expected) in &model.spool {
        let message = spool::message(snapshot, expected.tenant, *id)
            .unwrap()
            .expect("the message is there");
        assert_eq!(
            (
                message.blob(*id),
                message.octets,
                message.priority,
                &message.options
            ),
            (
                expected.blob.id,
                expected.blob.octets,
                expected.priority,
                &expected.options
            )
        );
        assert_eq!(usize::from(message.pending), expected.recipients.len());
        let recipients = spool::recipients(snapshot, expected.tenant, *id).unwrap();
        assert_eq!(recipients.len(), expected.recipients.len());
        for (number, recipient) in recipients {
            let expected = &expected.recipients[&number];
            assert_eq!(
                (&recipient.route, &recipient.options, &recipient.state),
                (&expected.route, &expected.options, &expected.state)
            );
            assert_eq!(recipient.attempts, expected.attempts);
        }
    }
    for ((tenant, domain), expected) in &model.pauses {
        assert_eq!(&spool::pause(snapshot, *tenant, domain).unwrap(), expected);
    }
}

fn compare_due(snapshot: &View, tenant: TenantId, model: &Model) {
    let mut queues: BTreeMap<Destination, Vec<_>> = BTreeMap::from([(Destination::Local, Vec::new())]);
    for (id, spooled) in model.spool.iter().filter(|(_, spooled)| spooled.tenant == tenant) {
        for (number, recipient) in &spooled.recipients {
            if let RecipientState::Due(due) = recipient.state {
                let queue = queues.entry(recipient.route.destination()).or_default();
                queue.push((spooled.priority, due, *id, *number));
            }
        }
    }
    let (mut domains, mut place) = (BTreeSet::new(), None);
    while let Some(next) = spool::domain_after(snapshot, tenant, place.as_ref()).unwrap() {
        domains.insert(Destination::Remote(next.1.clone()));
        place = Some(next);
    }
    assert!(queues.keys().skip(1).eq(&domains));
    for (destination, mut expected) in queues {
        expected.sort_unstable();
        let page = spool::due_rows(snapshot, tenant, &destination, END, ALL).unwrap();
        let rows: Vec<_> = page
            .rows
            .iter()
            .map(|row| (row.priority, row.due, row.message, row.recipient))
            .collect();
        assert_eq!(rows, expected);
        assert!(!page.more && page.next.is_none());
        let mut cursor = spool::DueCursor::default();
        for (.., message, _) in &expected {
            let partition = Partition::of_message(*message);
            cursor.merge(spool::DueCursor::new(
                tenant,
                partition,
                &destination,
                Timestamp::EPOCH,
            ));
        }
        let (mut rows, mut has_more) = (Vec::new(), true);
        while has_more {
            let (page, more) = cursor.read(snapshot, END, 2).unwrap();
            rows.extend(
                page.iter()
                    .map(|row| (row.priority, row.due, row.message, row.recipient)),
            );
            has_more = more;
        }
        rows.sort_unstable();
        assert_eq!(rows, expected);
        // Only some of them are due.
        let Some(now) = expected.get(expected.len() / 2).map(|(_, due, ..)| *due) else {
            continue;
        };
        let page = spool::due_rows(snapshot, tenant, &destination, now, 2).unwrap();
        let due: Vec<_> = expected
            .iter()
            .copied()
            .filter(|(_, due, ..)| *due <= now)
            .collect();
        let rows: Vec<_> = page
            .rows
            .iter()
            .map(|row| (row.priority, row.due, row.message, row.recipient))
            .collect();
        assert_eq!(rows, due.iter().copied().take(2).collect::<Vec<_>>());
        assert_eq!(page.more, due.len() > 2);
        assert_eq!(
            page.next,
            expected
                .iter()
                .map(|(_, due, ..)| *due)
                .filter(|due| *due > now)
                .min()
        );
    }
}

fn compare_rest(snapshot: &View, model: &Model) {
    let tenants: BTreeSet<_> = model.trail.values().map(|step| step.tenant).collect();
    let mut steps = BTreeMap::new();
    for tenant in tenants {
        for key in trail::before(snapshot, tenant, END, ALL, |_| false).unwrap() {
            steps.insert((key.message, key.recipient, key.step), tenant);
        }
    }
    let expected: BTreeMap<_, _> = model
        .trail
        .iter()
        .map(|(place, step)| (*place, step.tenant))
        .collect();
    assert_eq!(steps, expected);
    for ((message, ..), tenant) in expected {
        let steps = trail::of_message(snapshot, tenant, message).unwrap();
        assert_eq!(
            steps.len(),
            model.trail.keys().filter(|(of, ..)| *of == message).count()
        );
        assert!(steps.is_sorted_by_key(|(_, step)| step.at));
    }
    let results: BTreeSet<_> = job::results_before(snapshot, END, ALL)
        .unwrap()
        .into_iter()
        .collect();
    assert_eq!(results, model.results.keys().copied().collect());

    for (mailbox, deleted) in &model.deleted_mailboxes {
        let key = key::mailbox::tombstone(deleted.tenant, *mailbox);
        let rest: MailboxTombstone = read::record(snapshot, &key).unwrap().expect("a tombstone");
        assert_eq!(
            (rest.owner, rest.messages as usize),
            (deleted.owner, deleted.messages.len())
        );
        assert_eq!(rest.vanished as usize, deleted.vanished.len());
    }
    for (blob, (tenant, chunks)) in &model.deleted_blobs {
        let key = key::mailbox::blob_tombstone(*tenant, *blob);
        let rest: BlobTombstone = read::record(snapshot, &key).unwrap().expect("a tombstone");
        assert_eq!((rest.next, rest.chunks), (0, *chunks));
    }
    let mut archive = BTreeMap::new();
    for tenant in (0..4).map(TenantId::new) {
        let rows = read::outbound::saved_after(snapshot, &key::retention::ARCHIVED, tenant, None);
        let rows = rows.map(Result::unwrap);
        archive.extend(rows.map(|(id, it)| ((tenant, id), (it.blob, it.accounts))));
    }
    assert_eq!(archive, model.archive);

    for (node, job) in &model.maintenance_jobs {
        let key = key::directory::maintenance_job(*node);
        assert_eq!(read::record(snapshot, &key).unwrap(), *job);
    }
}

fn compare_blobs(rows: &[Row], model: &Model) {
    let references = model.references();
    assert!(references.keys().eq(model.blobs.keys()));
    let blobs = model
        .blobs
        .iter()
        .map(|(id, (tenant, blob))| ((*tenant, *id), BlobRow::new(blob, references[id])));
    tables::compare_table(rows, &key::blob::BLOBS, blobs);

    let bucket = &model.bucket;
    let kept: u32 = model.blobs.values().map(|(_, blob)| blob.chunks).sum();
    let left: u32 = model.deleted_blobs.values().map(|(_, chunks)| chunks).sum();
    let offloaded: u32 = bucket.used.values().map(|object| object.blob.chunks).sum();
    let chunks = (kept + left - offloaded) as usize;
    let objects = bucket.pending.len() + bucket.used.len() + bucket.unused.len();
    let counters = tables::records(rows, &key::bucket::BUCKET_USAGE).len();

    let found = rows.iter().filter(|(space, ..)| *space == Keyspace::Blob).count();
    assert_eq!(
        found,
        model.blobs.len() + chunks + objects + counters,
        "blob rows and chunks"
    );
}
