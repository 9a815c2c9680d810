//! Shares as the privileges of RFC 3744, and as Apple's calendar proxies. Only the owner of a collection changes them.

use std::collections::{BTreeMap, BTreeSet};

use dav::{
    Malformed,
    request::access_entries,
    xml::{CALDAV, DAV, Xml, element, href},
};
use groupware::{AccessLevel, Collection, CollectionKind, GroupwareError};
use http_listener::http::{self, Response};
use hyper::StatusCode;
use message::{AccountId, MailboxId};

use crate::{
    call::DavCall,
    error::{DavError, Result},
    resource::{DavResource, HomeKind, ResourceKind},
    session::{DavReader, DavSession},
};

/// Each WebDAV privilege: its namespace, its name, the aggregate privilege that contains it, and the access level that grants it.
const PRIVILEGES: [(&str, &str, &str, AccessLevel); 14] = [
    (DAV, "all", "", AccessLevel::Owner),
    (DAV, "read", "all", AccessLevel::Read),
    (DAV, "read-current-user-privilege-set", "read", AccessLevel::Read),
    (CALDAV, "read-free-busy", "read", AccessLevel::FreeBusy),
    (DAV, "write", "all", AccessLevel::Write),
    (DAV, "write-properties", "write", AccessLevel::Write),
    (DAV, "write-content", "write", AccessLevel::Write),
    (DAV, "bind", "write", AccessLevel::Write),
    (DAV, "unbind", "write", AccessLevel::Write),
    (DAV, "unlock", "all", AccessLevel::Owner),
    (DAV, "read-acl", "all", AccessLevel::Owner),
    (DAV, "write-acl", "all", AccessLevel::Owner),
    (CALDAV, "schedule-deliver", "all", AccessLevel::Owner),
    (CALDAV, "schedule-send", "all", AccessLevel::Owner),
];

pub(crate) const NOT_OWNER: GroupwareError = GroupwareError::Forbidden("only the owner may do this");

/// The user's access. Every user of the tenant may read principals and homes, which list only what is shared with that user.
pub(crate) fn level(session: &DavSession, resource: &DavResource) -> AccessLevel {
    match resource.collection() {
        Some(collection) if collection.is_subscribed() => collection.access.min(AccessLevel::Read),
        Some(collection) => collection.access,
        None if session.is_restricted() => AccessLevel::Read,
        None if resource.owner() == Some(session.user.account) => AccessLevel::Owner,
        None => AccessLevel::Read,
    }
}

fn privilege(namespace: &'static str, name: &'static str) -> Xml {
    element("privilege").with(Xml::new(namespace, name))
}

/// The value of `current-user-privilege-set`. A user with whom a calendar is shared may give it a name and colour of their own.
pub(crate) fn privileges(reader: DavReader<'_>, resource: &DavResource) -> Result<Vec<Xml>> {
    let level = level(reader.session, resource);
    let beyond_level = match resource.kind {
        ResourceKind::Outbox(owner) if may_schedule_for(reader, owner)? => Some("schedule-send"),
        _ if reader.session.is_restricted() => None,
        _ => resource.synchronized().map(|_| "write-properties"),
    };

    let held = PRIVILEGES.into_iter();
    let held = held.filter(|it| it.3 <= level || Some(it.1) == beyond_level);
    Ok(held
        .map(|(namespace, name, ..)| privilege(namespace, name))
        .collect())
}

/// Whether the user may use an account's outbox. Whoever can write to one of the account's calendars can also invite on its behalf.
/// RFC 6638 §6.2
pub(crate) fn may_schedule_for(reader: DavReader<'_>, owner: AccountId) -> Result<bool> {
    let mut calendars = reader.readable(HomeKind::Calendars)?;
    Ok(calendars.any(|it| it.owner() == owner && it.kind == CollectionKind::Calendar && it.is_writable()))
}

/// The root of `supported-privilege-set`.
pub(crate) fn supported() -> Xml {
    fn tree(namespace: &'static str, name: &'static str) -> Xml {
        let description = element("description").with_attribute("xml:lang", "en");
        let contained = PRIVILEGES.iter().filter(|it| it.2 == name);
        element("supported-privilege")
            .with_all([
                privilege(namespace, name),
                description.with_text(name.replace('-', " ")),
            ])
            .with_all(contained.map(|it| tree(it.0, it.1)))
    }
    tree(DAV, "all")
}

/// The entries of `acl`, which only the owner sees. An item inherits the entries of its collection.
pub(crate) fn acl(session: &DavSession, resource: &DavResource) -> Option<Vec<Xml>> {
    if session.is_restricted() {
        return None;
    }

    let owner = resource.owner().filter(|owner| *owner == session.user.account)?;
    let entry = |(account, level)| {
        let granted = match level {
            AccessLevel::FreeBusy => vec![privilege(CALDAV, "read-free-busy")],
            AccessLevel::Read => vec![privilege(DAV, "read")],
            AccessLevel::Write => vec![privilege(DAV, "read"), privilege(DAV, "write")],
            AccessLevel::Owner => vec![privilege(DAV, "all")],
        };
        let inherited = resource.item().map(|_| href(resource.collection_url()));
        element("ace")
            .with(element("principal").with(href(session.principal_url(account))))
            .with(element("grant").with_all(granted))
            .with_all((account == owner).then(|| element("protected")))
            .with_all(inherited.map(|url| element("inherited").with(url)))
    };
    let shares = resource
        .collection()
        .into_iter()
        .flat_map(|it| it.shares.iter().copied());
    Some(
        [(owner, AccessLevel::Owner)]
            .into_iter()
            .chain(shares)
            .map(entry)
            .collect(),
    )
}

/// The URLs of the principals in `acl`, which only the owner sees. RFC 3744 §9.2
pub(crate) fn principals_in_acl(session: &DavSession, resource: &DavResource) -> Result<Vec<String>> {
    let owner = resource.owner().filter(|owner| *owner == session.user.account);
    let mut accounts = vec![owner.ok_or(NOT_OWNER)?];
    if let Some(collection) = resource.collection() {
        accounts.extend(collection.shares.iter().map(|(grantee, _)| *grantee));
    }
    Ok(accounts.into_iter().map(|it| session.principal_url(it)).collect())
}

/// The method ACL, which replaces the shares of a collection. RFC 3744 §8.1
pub(crate) async fn set_acl(mut call: DavCall) -> Result<Response> {
    let body = call.required_body().await?;
    let ResourceKind::Collection(collection) = &call.resource.kind else {
        return Err(DavError::WrongMethod);
    };
    if collection.access != AccessLevel::Owner {
        return Err(NOT_OWNER.into());
    }
    if !body.is(DAV, "acl") {
        return Err(Malformed("the body must be an acl").into());
    }
    call.write_options().await?;
    let wanted = call
        .session
        .read(move |reader| shares(reader.session, &body))
        .await?;
    let ended = collection
        .shares
        .iter()
        .filter(|share| !wanted.contains_key(&share.0));
    let mut changes: Vec<_> = ended.map(|share| (share.0, None)).collect();
    let changed = wanted
        .into_iter()
        .filter(|share| !collection.shares.contains(share));
    changes.extend(changed.map(|(account, level)| (account, Some(level))));
    for (account, level) in changes {
        call.session.user.share(collection, account, level).await?;
    }
    Ok(http::empty(StatusCode::OK))
}

fn shares(session: &DavSession, acl: &Xml) -> Result<BTreeMap<AccountId, AccessLevel>> {
    let refused = |condition| DavError::forbidden(element(condition));
    let mut shares = BTreeMap::new();
    for entry in access_entries(acl).map_err(refused)? {
        let account = principal(session, &entry.principal).ok_or_else(|| refused("recognized-principal"))?;
        if account == session.user.account {
            continue;
        }
        let has_write = entry.privileges.iter().any(|it| it.is(DAV, "write"));
        for name in &entry.privileges {
            // A part of `write` cannot be granted alone.
            let known = PRIVILEGES.iter().find(|it| name.is(it.0, it.1)).map(|it| it.3);
            let level = known
                .filter(|level| *level < AccessLevel::Write || (*level == AccessLevel::Write && has_write));
            let level = level.ok_or_else(|| refused("not-supported-privilege"))?;
            let share = shares.entry(account).or_insert(level);
            *share = level.max(*share);
        }
    }
    Ok(shares)
}

/// The account of a principal's URL.
pub(crate) fn principal(session: &DavSession, url: &str) -> Option<AccountId> {
    match dav::path::segments(url).ok()?.as_slice() {
        [.., area, address] if area == "principals" => session.account(address),
        _ => None,
    }
}

/// The calendar that an account began with, or else its oldest. The account's delegates are those with whom it shares this
/// calendar, so choosing another default calendar does not change who they are.
pub(crate) fn first_calendar(collections: &[Collection], owner: AccountId) -> Option<MailboxId> {
    let calendars = collections
        .iter()
        .filter(|it| it.owner() == owner && it.kind == CollectionKind::Calendar);
    let first = calendars.min_by_key(|it| (it.name != it.kind.default_name(), it.id()));
    first.map(Collection::id)
}

/// Makes these accounts the user's delegates at an access level: shares all the user's calendars with them, and no longer with
/// former delegates.
pub(crate) async fn set_delegates(
    session: &DavSession,
    level: AccessLevel,
    delegates: &BTreeSet<AccountId>,
) -> Result<()> {
    let mut calendars = session.user.collections().await?;
    calendars.retain(|it| it.access == AccessLevel::Owner && HomeKind::of(it) == HomeKind::Calendars);
    calendars.retain(|it| it.kind != CollectionKind::Notes);
    // The first calendar says who is a delegate. It is changed last, so that a request that has failed can be repeated.
    let first = first_calendar(&calendars, session.user.account);
    calendars.sort_by_key(|it| Some(it.id()) == first);
    let shares = calendars.last().into_iter().flat_map(|it| &it.shares);
    let before: Vec<_> = shares
        .filter(|share| share.1 == level)
        .map(|share| share.0)
        .collect();
    for calendar in &calendars {
        for former in before.iter().filter(|it| !delegates.contains(it)) {
            session.user.share(calendar, *former, None).await?;
        }
        for new in delegates
            .iter()
            .filter(|it| !calendar.shares.contains(&(**it, level)))
        {
            session.user.share(calendar, *new, Some(level)).await?;
        }
    }
    Ok(())
}
