//! Public links to calendars, address books and files that were removed or replaced since the backup.

use directory::argument;
use groupware::{CollectionKind, DISPLAY_NAME, FILE_LINK, files_with_links, unlinking};
use operation_schema::Problem;
use store::{
    command::{ChangeCollection, CollectionChange, Command},
    engine::StoreError,
    key::mailbox::MailboxKey,
    read::{collection, directory::tenants},
    record::{collection::CollectionRow, mailbox::Uid},
    view::View,
};

use super::{Comparison, RestoredAccount, accounts_of, deleted, undamaged};

/// The files of a store that have a public link. [`keep_ended`](super::keep_ended) reads only these files in the newer store. Blocks.
///
/// # Errors
/// Fails when the store cannot be read.
pub fn linked_files(view: &View) -> Result<Vec<(MailboxKey, Uid)>, StoreError> {
    let mut found = Vec::new();
    for (tenant, _) in tenants(view)? {
        let deleted = deleted::all(view, tenant)?
            .into_iter()
            .map(|(account, _)| account);
        for account in accounts_of(view, tenant)?.into_iter().chain(deleted) {
            for (key, row) in collections(view, &account)? {
                found.extend(linked_in(view, key, &row)?.into_iter().map(|file| (key, file)));
            }
        }
    }
    Ok(found)
}

/// The number of public links of an account.
pub(super) fn count(view: &View, account: &RestoredAccount) -> Result<usize, StoreError> {
    let mut count = 0;
    for (key, row) in collections(view, account)? {
        count += usize::from(row.link.is_some()) + linked_in(view, key, &row)?.len();
    }
    Ok(count)
}

pub(super) fn compare(comparison: &mut Comparison<'_>, account: &RestoredAccount) -> Result<(), Problem> {
    let address = &account.record.address;
    for (key, row) in collections(comparison.restored, account)? {
        if row.link.is_some() {
            let newer = collection::collection(comparison.newer, key)?;
            if newer.and_then(|(newer, _)| newer.link) != row.link {
                let removal = ChangeCollection {
                    collection: key,
                    change: CollectionChange::Link(None),
                };
                comparison.plan.commands.push(Command::ChangeCollection(removal));

                let name = row.properties.get(DISPLAY_NAME).unwrap_or(&row.name);
                let what = format!("the public link to {name:?}");
                comparison.plan.report(address, "public link", what);
                let command = format!("collection publish {} {}", argument(address), key.mailbox);
                comparison.plan.advise(address, command);
            }
        }

        for file in linked_in(comparison.restored, key, &row)? {
            compare_file(comparison, account, key, file)?;
        }
    }
    Ok(())
}

fn compare_file(
    comparison: &mut Comparison<'_>,
    account: &RestoredAccount,
    key: MailboxKey,
    id: Uid,
) -> Result<(), Problem> {
    let Some(file) = collection::item(comparison.restored, key, id)? else {
        return Ok(());
    };
    let newer = undamaged(collection::item(comparison.newer, key, id))?.flatten();
    if newer.is_some_and(|newer| newer.properties.get(FILE_LINK) == file.properties.get(FILE_LINK)) {
        return Ok(());
    }

    let what = format!("the public link to the file {:?}", file.name);
    comparison
        .plan
        .report(&account.record.address, "public link", what);
    comparison.plan.commands.push(unlinking(key, file));
    Ok(())
}

fn linked_in(view: &View, key: MailboxKey, row: &CollectionRow) -> Result<Vec<Uid>, StoreError> {
    if row.kind != CollectionKind::Files {
        return Ok(Vec::new());
    }
    files_with_links(view, key)
}

fn collections(
    view: &View,
    account: &RestoredAccount,
) -> Result<Vec<(MailboxKey, CollectionRow)>, StoreError> {
    let list = undamaged(collection::list(view, account.tenant, account.id))?.unwrap_or_default();

    let mut found = Vec::new();
    for id in list.own {
        let key = MailboxKey::new(account.tenant, account.id, id);
        if let Some((row, _)) = undamaged(collection::collection(view, key))?.flatten() {
            found.push((key, row));
        }
    }
    Ok(found)
}
