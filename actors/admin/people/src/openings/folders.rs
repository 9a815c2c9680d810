//! Who else sees the folders of an account, and what hides mail from its owner.

use std::collections::BTreeSet;

use directory::{accounts::FoundAccount, argument};
use groupware::{
    CollectionKind, DISPLAY_NAME, files_with_links, subscription::RefreshFeeds, timer::CollectionJob,
};
use managesieve_server::{forwarding, search_rules};
use operation_schema::Problem;
use store::{
    key::{mailbox::MailboxKey, people::SENDER_RULES},
    read::{collection, mailbox, outbound::saved, script},
    record::{collection::CollectionRow, mailbox::Rights},
};

use super::Search;

pub(super) fn rules(search: &mut Search<'_>) -> Result<(), Problem> {
    let &FoundAccount { tenant, id, .. } = search.account;
    let rules = script::mail_rules(search.view, tenant, id)?;

    let filing = rules.rules.len() - usize::from(forwarding::target(&rules).is_some());
    if filing > 0 {
        search.by_hand(
            "rules",
            format!("{filing}, which may hide mail"),
            format!("rule list {}", search.address),
        );
    }
    let searches = search_rules::all(&rules)?.len();
    if searches > 0 {
        search.by_hand(
            "search rules",
            format!("{searches}, which may hide mail"),
            "/settings/rules in the app",
        );
    }

    if let Some(senders) =
        saved(search.view, &SENDER_RULES, tenant, &id.to_string())?.filter(|it| !it.0.is_empty())
    {
        let what = format!(
            "allowed or denied: {:.500}",
            Vec::from_iter(senders.0.into_keys()).join(", ")
        );
        search.by_hand(
            "sender rules",
            what,
            format!("account sender list {}", search.address),
        );
    }
    Ok(())
}

pub(super) fn shares(search: &mut Search<'_>) -> Result<(), Problem> {
    let address = search.address;
    let rows = crate::sharing::shares(search.view, search.snapshot, search.account)?;
    for reader in BTreeSet::from_iter(rows.into_iter().map(|row| row.with)) {
        let command = format!("mailbox share {address} {} --rights none", argument(&reader));
        search.by_hand("shared mail", format!("with {reader}"), command);
    }

    let snapshot = search.snapshot;
    for (key, row) in own_collections(search)? {
        for reader in row.shares.keys().filter_map(|reader| snapshot.address(*reader)) {
            let command = format!(
                "collection share {address} {} {} none",
                key.mailbox,
                argument(reader)
            );
            search.by_hand(
                "shared calendar, contacts or files",
                format!(
                    "{:?} with {reader}",
                    row.properties.get(DISPLAY_NAME).unwrap_or(&row.name)
                ),
                command,
            );
        }
    }
    Ok(())
}

pub(super) fn own_links(search: &mut Search<'_>) -> Result<(), Problem> {
    for (key, row) in own_collections(search)? {
        let command = format!("collection unpublish {} {}", search.address, key.mailbox);
        if row.kind == CollectionKind::Files {
            let files = files_with_links(search.view, key)?.len();
            if files > 0 {
                search.by_hand("public links", format!("to {files} of its files"), command);
            }
        } else if row.link.is_some() {
            search.by_hand("public link", "to a calendar or an address book", command);
        }
    }
    Ok(())
}

/// Whoever serves a feed can put events with links into the calendar.
pub(super) fn feeds(search: &mut Search<'_>) -> Result<(), Problem> {
    for (key, row) in own_collections(search)? {
        if RefreshFeeds::concerns(&row) {
            let name = row.properties.get(DISPLAY_NAME).unwrap_or(&row.name);
            let command = format!("collection delete {} {}", search.address, key.mailbox);
            search.by_hand("subscribed calendar", format!("{name:?}"), command);
        }
    }
    Ok(())
}

/// Where it can have set links or granted rights. Nothing records who has done that.
pub(super) fn of_others(search: &mut Search<'_>) -> Result<(), Problem> {
    let &FoundAccount { tenant, id, .. } = search.account;
    let snapshot = search.snapshot;

    let shared = mailbox::shared_with(search.view, tenant, id)?.into_iter();
    let administered = shared.filter(|(_, rights)| rights.has(Rights::ADMINISTER));
    for owner in
        BTreeSet::from_iter(administered.filter_map(|(entry, _)| snapshot.address(entry.state.owner)))
    {
        search.by_hand(
            "rights that it has granted",
            format!("it may share mail of {owner}"),
            format!("mailbox rights {}", argument(owner)),
        );
    }

    let mut collections = BTreeSet::new();
    for reader in snapshot.groups_of(id).into_iter().chain([id]) {
        collections.extend(collection::list(search.view, tenant, reader)?.shared);
    }
    for (owner, collection) in collections {
        let key = MailboxKey::new(tenant, owner, collection);
        if let Some((row, _)) = collection::collection(search.view, key)?
            && row.kind == CollectionKind::Files
            && let Some(owner) = snapshot.address(owner)
            && !files_with_links(search.view, key)?.is_empty()
        {
            search.by_hand(
                "public links of others",
                format!("to files that {owner} shares with it"),
                format!("collection unpublish {} {collection}", argument(owner)),
            );
        }
    }
    Ok(())
}

fn own_collections(search: &Search<'_>) -> Result<Vec<(MailboxKey, CollectionRow)>, Problem> {
    let &FoundAccount { tenant, id, .. } = search.account;
    let mut found = Vec::new();
    for own in collection::list(search.view, tenant, id)?.own {
        let key = MailboxKey::new(tenant, id, own);
        found.extend(collection::collection(search.view, key)?.map(|(row, _)| (key, row)));
    }
    Ok(found)
}
