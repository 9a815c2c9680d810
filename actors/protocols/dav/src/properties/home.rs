//! Dead properties of the homes, where macOS keeps its default alarms and "my card".
//!
//! A home has no record of its own. Its properties are stored with its default collection, under keys that begin with
//! [`HOME_PREFIX`].

use groupware::{CollectionKind, HOME_PREFIX, Properties, PropertyChanges, User};

use crate::{
    error::Result,
    resource::{DavResource, HomeKind, ResourceKind},
    session::{DavReader, DavSession},
};

/// If the resource is the user's calendar home or address book home, the kind of the default collection that stores the home's
/// properties.
pub(crate) fn keeper(session: &DavSession, resource: &DavResource) -> Option<CollectionKind> {
    match resource.kind {
        ResourceKind::Home(_, owner) if owner != session.user.account => None,
        ResourceKind::Home(HomeKind::Calendars, _) => Some(CollectionKind::Calendar),
        ResourceKind::Home(HomeKind::Contacts, _) => Some(CollectionKind::Contacts),
        _ => None,
    }
}

/// The dead (client-defined) properties of the user's calendar home or address book home; none for any other resource.
pub(super) fn read(reader: DavReader<'_>, resource: &DavResource) -> Result<Properties> {
    let Some(kind) = keeper(reader.session, resource) else {
        return Ok(Properties::new());
    };
    let default = reader.default_collection(reader.session.user.account, kind)?;
    let stored = default.map(|it| it.properties).unwrap_or_default();

    let own = |(key, value): (String, String)| Some((key.strip_prefix(HOME_PREFIX)?.to_owned(), value));
    Ok(stored.into_iter().filter_map(own).collect())
}

pub(crate) async fn write(
    user: &User,
    kind: CollectionKind,
    changes: PropertyChanges,
) -> groupware::Result<()> {
    let collection = user.default_collection(kind).await?;
    let changes = changes
        .into_iter()
        .map(|(key, value)| (format!("{HOME_PREFIX}{key}"), value));
    user.change_collection(&collection, changes.collect()).await
}
