//! Who else sees the folders of an account, and what hides mail from its owner.

use std::collections::{BTreeMap, BTreeSet};

use directory::{accounts::FoundAccount, argument};
use groupware::{
    CollectionKind, DISPLAY_NAME, GroupwareError, PublicLink, files_with_links, subscription::RefreshFeeds,
    timer::CollectionJob,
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
            for (state, files) in file_links(search, key)? {
                search.by_hand(
                    "public links",
                    format!("to {files} of its files; {state}"),
                    &command,
                );
            }
        } else if let Some(link) = search
            .groupware
            .collection_link(search.snapshot, key)
            .map_err(GroupwareError::problem)?
        {
            let what = format!("to a calendar or an address book; {}", link_state(search, &link));
            search.by_hand("public link", what, command);
        }
    }
    Ok(())
}

/// How many files of a collection have a public link, for each [state](link_state).
fn file_links(search: &Search<'_>, key: MailboxKey) -> Result<BTreeMap<String, usize>, Problem> {
    let mut counts = BTreeMap::new();
    for id in files_with_links(search.view, key)? {
        let Some(file) = collection::item(search.view, key, id)? else {
            continue;
        };
        let link = search.groupware.file_link(search.snapshot, key, &file);
        if let Some(link) = link.map_err(GroupwareError::problem)? {
            *counts.entry(link_state(search, &link)).or_default() += 1;
        }
    }
    Ok(counts)
}

/// Says whether a link is paused, or what `account secure` does to it. Even a paused link waits for its owner's decision.
fn link_state(search: &Search<'_>, link: &PublicLink) -> String {
    let maker = link.maker.as_ref().and_then(|maker| maker.account);
    match link.pause {
        Some(pause) => format!("paused, because {pause}"),
        None if maker == Some(search.account.id) => "paused once the account is secured".to_owned(),
        None => "not paused by securing the account".to_owned(),
    }
}

/// Finds the subscribed calendars. Whoever serves a feed can put events with links into the calendar.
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

/// Finds the folders and collections of others in which this account may have made links or granted rights. Nothing records who has
/// granted a right.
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
        {
            for state in file_links(search, key)?.into_keys() {
                search.by_hand(
                    "public links of others",
                    format!("to files that {owner} shares with it; {state}"),
                    format!("collection unpublish {} {collection}", argument(owner)),
                );
            }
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
