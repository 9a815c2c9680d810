//! The methods that set properties, all or none: PROPPATCH (RFC 4918 §9.2), MKCOL (RFC 5689) and MKCALENDAR (RFC 4791 §5.3.1).

use std::sync::Arc;

use dav::{
    Malformed,
    multistatus::{self, DavStatus},
    request::{PropertyUpdate, updates},
    xml::{CALDAV, CARDDAV, DAV, Xml, element, href},
};
use groupware::{
    AccessLevel, Collection, CollectionKind, GroupwareError, Properties, PropertyChanges, WriteOptions,
};
use http_listener::http::{self, Response};
use hyper::StatusCode;

use crate::{
    access,
    call::DavCall,
    error::{self, DavError, Result},
    properties::{self, home},
    resource::{HomeKind, ResourceKind, is_reserved},
};

const COMPONENTS: &str = "supported-calendar-component-set";
pub(crate) const DEFAULT_CALENDAR: &str = "schedule-default-calendar-URL";

/// Checks property updates. Returns what to store, or the outcome of each update if any of them is refused.
async fn changes(
    call: &DavCall,
    updates: &[PropertyUpdate],
) -> Result<Result<PropertyChanges, Vec<DavStatus>>> {
    let updates = updates.to_vec();
    let changes = call
        .session
        .read(move |_| Ok(Vec::from_iter(updates.iter().map(properties::change))));
    let changes = changes.await?;
    if changes.iter().all(Result::is_ok) {
        return Ok(Ok(changes.into_iter().flatten().collect()));
    }
    let outcome = |change: Result<_, _>| change.err().unwrap_or(DavStatus::FailedDependency);
    Ok(Err(changes.into_iter().map(outcome).collect()))
}

fn propstats(updates: &[PropertyUpdate], outcomes: Vec<DavStatus>) -> impl Iterator<Item = Xml> {
    let propstat = |(update, outcome): (&PropertyUpdate, _)| {
        multistatus::propstat(outcome, vec![update.property.emptied()])
    };
    updates.iter().zip(outcomes).map(propstat)
}

pub(crate) async fn proppatch(mut call: DavCall) -> Result<Response> {
    let body = call.required_body().await?;
    let updates = updates(&body)?;
    if !body.is(DAV, "propertyupdate") || updates.is_empty() {
        return Err(Malformed("the body must be a propertyupdate with a property").into());
    }
    let (options, all) = (call.write_options().await?, |outcome| {
        vec![outcome; updates.len()]
    });
    let mut failed_condition = None;
    let outcomes = match (
        &call.resource.kind,
        call.resource.collection(),
        updates.as_slice(),
    ) {
        _ if call.session.is_restricted() => all(DavStatus::Forbidden),
        (ResourceKind::Proxy(owner, level), _, [update]) if update.property.is(DAV, "group-member-set") => {
            if *owner != call.session.user.account {
                return Err(access::NOT_OWNER.into());
            }
            all(set_delegates(&call, *level, &update.property).await?)
        }
        (ResourceKind::Inbox(owner), _, [update]) if update.property.is(CALDAV, DEFAULT_CALENDAR) => {
            if *owner != call.session.user.account {
                return Err(access::NOT_OWNER.into());
            }
            match calendar_to_choose(&call, update).await? {
                Some(calendar) => {
                    call.session.user.choose_default(&calendar).await?;
                    all(DavStatus::Ok)
                }
                None => {
                    failed_condition = Some(if update.is_removal {
                        "default-calendar-needed"
                    } else {
                        "valid-schedule-default-calendar-URL"
                    });
                    all(DavStatus::Forbidden)
                }
            }
        }
        (_, None, _) if home::keeper(&call.session, &call.resource).is_none() => all(DavStatus::Forbidden),
        (_, collection, _) => match changes(&call, &updates).await? {
            Err(outcomes) => outcomes,
            Ok(changes) => match store(&call, collection.map(|it| &**it), changes, options).await {
                Ok(()) => all(DavStatus::Ok),
                Err(GroupwareError::TooLarge(_)) => all(DavStatus::InsufficientStorage),
                Err(error) => return Err(call.resource.refused(error)),
            },
        },
    };
    let response = element("response").with(href(&call.resource.url));
    let reason = failed_condition.map(|name| element("error").with(Xml::new(CALDAV, name)));
    let propstats = propstats(&updates, outcomes).map(|propstat| propstat.with_all(reason.clone()));
    let root = element("multistatus").with(response.with_all(propstats));
    Ok(error::xml(StatusCode::MULTI_STATUS, &root))
}

/// The calendar that an update of [`DEFAULT_CALENDAR`] names, if it can be the user's default. RFC 6638 §9.2
async fn calendar_to_choose(call: &DavCall, update: &PropertyUpdate) -> Result<Option<Arc<Collection>>> {
    let Some(url) = update.property.child(DAV, "href").filter(|_| !update.is_removal) else {
        return Ok(None);
    };
    let url = url.text().trim().to_owned();
    let named = call.session.read(move |reader| reader.locate(&url)).await?;

    let calendar = named.collection_in(HomeKind::Calendars).cloned();
    Ok(calendar.filter(|it| it.kind == CollectionKind::Calendar && it.check_choosable().is_ok()))
}

async fn store(
    call: &DavCall,
    collection: Option<&Collection>,
    changes: PropertyChanges,
    options: WriteOptions,
) -> groupware::Result<()> {
    let (user, path) = (&call.session.user, &call.resource.path);
    let Some(collection) = collection else {
        let kind = home::keeper(&call.session, &call.resource).ok_or(GroupwareError::NotFound)?;
        return home::write(user, kind, changes).await;
    };
    if !path.is_empty() {
        return user.change_item(collection, path, changes, options).await;
    }
    if let Some(files) = call.resource.files().cloned() {
        let mut locks = user.read(move |reader| reader.locks(&files)).await?;
        locks.retain(|lock| lock.covers(path));
        if !locks.is_empty() && !locks.iter().any(|lock| options.lock_tokens.contains(&lock.token)) {
            return Err(GroupwareError::Locked(String::new()));
        }
    }
    user.change_collection(collection, changes).await
}

async fn set_delegates(call: &DavCall, level: AccessLevel, members: &Xml) -> Result<DavStatus> {
    let member = |url: &Xml| {
        let account = access::principal(&call.session, url.text().trim());
        account.filter(|account| *account != call.session.user.account)
    };
    let Some(delegates) = members.all(DAV, "href").map(member).collect() else {
        return Ok(DavStatus::Conflict);
    };
    access::set_delegates(&call.session, level, &delegates).await?;
    Ok(DavStatus::Ok)
}

/// MKCOL and MKCALENDAR.
pub(crate) async fn create(mut call: DavCall) -> Result<Response> {
    let is_mkcol = call.request.head.method == "MKCOL";
    let mut updates = initial_properties(&mut call, is_mkcol).await?;
    let mut take = |namespace, name| {
        let taken = updates.extract_if(.., |it| it.property.is(namespace, name));
        taken.last().map(|it| it.property)
    };
    let (types, components) = (take(DAV, "resourcetype"), take(CALDAV, COMPONENTS));
    let wanted = match home_of(types.as_ref()) {
        home if is_mkcol => home,
        // MKCALENDAR need not name the type. With a type that is unknown here, macOS asks for a subscription.
        Some(HomeKind::Files | HomeKind::Calendars) => Some(HomeKind::Calendars),
        Some(HomeKind::Contacts) | None => None,
    };
    if call.resource.exists() {
        return Err(DavError::WrongMethod);
    }
    let properties: Properties = match changes(&call, &updates).await? {
        Ok(changes) => changes
            .into_iter()
            .filter_map(|(key, value)| Some((key, value?)))
            .collect(),
        Err(outcomes) => {
            let root = if is_mkcol {
                element("mkcol-response")
            } else {
                Xml::new(CALDAV, "mkcalendar-response")
            };
            return Ok(error::xml(
                StatusCode::FORBIDDEN,
                &root.with_all(propstats(&updates, outcomes)),
            ));
        }
    };
    let (options, user) = (call.write_options().await?, &call.session.user);
    let created = match (&call.resource.kind, call.resource.files(), wanted) {
        (_, Some(files), Some(HomeKind::Files)) => {
            user.make_folder(files, &call.resource.path, properties, options)
                .await
        }
        (ResourceKind::NoCollection(_, name), ..) if is_reserved(name) => Err(GroupwareError::BadName),
        (ResourceKind::NoCollection(home, name), _, Some(wanted)) if *home == wanted => {
            let (kind, components) = kind(wanted, components.as_ref());
            user.create_collection(kind, name, components, properties)
                .await
                .map(drop)
        }
        (ResourceKind::Nothing, ..) => Err(GroupwareError::NoParent),
        _ => {
            return Err(DavError::forbidden(match wanted {
                Some(HomeKind::Calendars) => Xml::new(CALDAV, "calendar-collection-location-ok"),
                Some(HomeKind::Contacts) => Xml::new(CARDDAV, "addressbook-collection-location-ok"),
                _ => element("valid-resourcetype"),
            }));
        }
    };
    match created {
        Ok(()) => Ok(http::empty(StatusCode::CREATED)),
        Err(GroupwareError::Exists) => Err(DavError::WrongMethod),
        Err(error) => Err(call.resource.refused(error)),
    }
}

async fn initial_properties(call: &mut DavCall, is_mkcol: bool) -> Result<Vec<PropertyUpdate>> {
    let unsupported = DavError::Status(
        StatusCode::UNSUPPORTED_MEDIA_TYPE,
        "the body must be a mkcol or mkcalendar",
    );
    let is_xml = call
        .request
        .header("content-type")
        .is_some_and(|it| it.contains("xml"));
    match call.body().await {
        Ok(None) => Ok(Vec::new()),
        Ok(Some(root)) if is_mkcol && root.is(DAV, "mkcol") => Ok(updates(&root)?),
        Ok(Some(root)) if !is_mkcol && root.is(CALDAV, "mkcalendar") => Ok(updates(&root)?),
        Err(error) if is_xml => Err(error),
        _ => Err(unsupported),
    }
}

/// Where a collection with this `resourcetype` belongs.
fn home_of(types: Option<&Xml>) -> Option<HomeKind> {
    let special = types.into_iter().flat_map(Xml::children);
    match special.filter(|it| !it.is(DAV, "collection")).collect::<Vec<_>>()[..] {
        [] => Some(HomeKind::Files),
        [only] if only.is(CALDAV, "calendar") => Some(HomeKind::Calendars),
        [only] if only.is(CARDDAV, "addressbook") => Some(HomeKind::Contacts),
        _ => None,
    }
}

/// The kind of a new collection, and the components that it accepts: all, unless the client names them (RFC 4791 §5.2.3).
fn kind(home: HomeKind, set: Option<&Xml>) -> (CollectionKind, Option<Vec<String>>) {
    if home == HomeKind::Contacts {
        return (CollectionKind::Contacts, None);
    }
    let named = set.into_iter().flat_map(|set| set.all(CALDAV, "comp"));
    let mut names: Vec<_> = named
        .filter_map(|it| it.attribute("name"))
        .map(str::to_ascii_uppercase)
        .collect();
    names.retain(|name| name != "VTIMEZONE");
    if names.is_empty() {
        names = ["VEVENT", "VTODO", "VJOURNAL"].map(String::from).into();
    }
    let has = |name| names.iter().any(|it| it == name);
    let kind = match (has("VEVENT"), has("VTODO"), has("VJOURNAL")) {
        (false, true, _) => CollectionKind::Tasks,
        (false, false, true) => CollectionKind::Notes,
        _ => CollectionKind::Calendar,
    };
    (kind, Some(names))
}
