//! calendar-query and addressbook-query. An item is opened only if its outline does not decide the filter.

use std::sync::Arc;

use calendar::{Budget, CompFilter, Component, EntryKind, Zones, jiff::tz::TimeZone};
use groupware::{Collection, Item, TOP};
use message::MailboxId;

use crate::{
    error::Result,
    pages::{AnswerPage, PageEnd, PageWriter},
    properties::{PropertyRequest, error_response},
    resource::DavResource,
    session::DavReader,
};

/// Writes the items that match a query. Clients forget the Depth field, so the report on a collection is always about its members.
pub(super) fn matching(
    requested: PropertyRequest,
    resource: DavResource,
    collection: MailboxId,
    filter: CompFilter,
    mut limit: usize,
) -> impl PageWriter {
    let mut after = TOP;
    move |reader: DavReader<'_>, page: &mut AnswerPage| {
        let collection = Arc::new(reader.store.collection(collection)?);
        let test = |item: &Item| matches(reader, &collection, item, &filter, requested.zone.as_ref());
        if let Some(item) = resource.item() {
            if test(item)? {
                page.add(&requested.answer(reader, &resource)?);
            }
            return Ok(page.end(None));
        }
        if page.is_overdue() {
            return Ok(page.truncate(&resource.url, None));
        }
        for item in reader.store.items(&collection, after)? {
            let item = item?;
            after = item.id;
            match test(&item) {
                Ok(false) => {}
                Ok(true) if limit == 0 => return Ok(page.truncate(&resource.url, None)),
                Ok(true) => {
                    limit -= 1;
                    page.add(&requested.answer(reader, &resource.member(&collection, item))?);
                }
                Err(error) => page.add(&error_response(resource.member(&collection, item).url, error)?),
            }
            if page.is_full() {
                return Ok(PageEnd::More);
            }
        }
        Ok(page.end(None))
    }
}

fn matches(
    reader: DavReader<'_>,
    collection: &Collection,
    item: &Item,
    filter: &CompFilter,
    zone: Option<&TimeZone>,
) -> Result<bool> {
    if let Some(decided) = by_outline(item, filter) {
        return Ok(decided);
    }
    let object = Component::parse(&reader.store.data(collection, item)?)?;
    let zones = Zones::of(&object).with_floating(zone.cloned().unwrap_or(TimeZone::UTC));
    Ok(filter.matches(&object, &zones, &mut Budget::default())?)
}

fn by_outline(item: &Item, root: &CompFilter) -> Option<bool> {
    if root.not_defined || root.range.is_some() || !root.props.is_empty() {
        return None;
    }
    let entry = match root.comps.as_slice() {
        [] => return Some(true),
        [entry] if !entry.not_defined && !entry.any_of && EntryKind::of(&entry.name).is_some() => entry,
        _ => return None,
    };
    let outline = item.outline.as_ref()?;
    if outline.component != entry.name || entry.range.is_some_and(|it| !item.may_overlap(it.start, it.end)) {
        return Some(false);
    }
    let is_decided =
        entry.props.is_empty() && entry.comps.is_empty() && (entry.range.is_none() || outline.exact);
    is_decided.then_some(true)
}
