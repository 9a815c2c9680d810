//! The properties of resources: live ones from the table in `live`, and dead ones, which are stored as XML under their expanded
//! name.

mod live;
mod values;

use calendar::{Component, Zones, jiff::tz::TimeZone};
use dav::{
    multistatus::{self, Outcome},
    report::DataForm,
    request::{PropertyUpdate, WantedProperties},
    xml::{CALDAV, Element},
};
use groupware::{AccessLevel, GroupwareError, TIME_ZONE, TRANSPARENT};

use self::{
    live::{LIVE, LiveProperty, Source},
    values::PropertySubject,
};
use crate::{
    error::{DavError, Result},
    resource::DavResource,
    session::DavReader,
};

/// What a request wants to know about each resource.
pub(crate) struct Question {
    wanted: WantedProperties,
    data: DataForm,
    /// The zone of floating times, instead of the calendar's.
    pub(crate) zone: Option<TimeZone>,
    /// The public key of push messages, if a PROPFIND asks for it.
    pub(crate) vapid_key: Option<String>,
}

impl Question {
    pub(crate) const fn new(wanted: WantedProperties, data: DataForm) -> Self {
        Self {
            wanted,
            data,
            zone: None,
            vapid_key: None,
        }
    }

    /// The `response` for a resource.
    pub(crate) fn answer(&self, reader: DavReader<'_>, resource: &DavResource) -> Result<Element> {
        let url = resource.url.clone();
        if !resource.exists() {
            return Ok(multistatus::status(url, Outcome::NotFound));
        }
        if resource
            .collection()
            .is_some_and(|it| it.access < AccessLevel::Read)
        {
            return Ok(multistatus::status(url, Outcome::Forbidden));
        }
        match self.properties(&self.subject(reader, resource)) {
            Ok((found, missing)) => Ok(multistatus::properties(url, found, missing)),
            Err(error) => unanswerable(url, error),
        }
    }

    /// One property, if the resource has it.
    pub(crate) fn property(
        &self,
        reader: DavReader<'_>,
        resource: &DavResource,
        name: &Element,
    ) -> Result<Option<Element>> {
        value(&self.subject(reader, resource), name)
    }

    fn subject<'a>(&'a self, reader: DavReader<'a>, resource: &'a DavResource) -> PropertySubject<'a> {
        PropertySubject {
            reader,
            resource,
            data: &self.data,
            zone: self.zone.as_ref(),
            vapid_key: self.vapid_key.as_deref(),
        }
    }

    /// Those that it has, and the names of those that it lacks.
    fn properties(&self, subject: &PropertySubject<'_>) -> Result<(Vec<Element>, Vec<Element>)> {
        let (mut found, named) = match &self.wanted {
            WantedProperties::Only(names) => (Vec::new(), &names[..]),
            WantedProperties::All(included) => (all(subject, LiveProperty::is_in_allprop)?, &included[..]),
            WantedProperties::Names => {
                let all = all(subject, |live| !live.name.ends_with("-data"))?;
                (all.iter().map(Element::emptied).collect(), &[][..])
            }
        };
        found.retain(|it| !named.iter().any(|name| name.is(&it.namespace, &it.name)));
        let mut missing = Vec::new();
        for name in named {
            match value(subject, name)? {
                Some(property) => found.push(property),
                None => missing.push(name.clone()),
            }
        }
        Ok((found, missing))
    }
}

/// The `response` for an event that has too many instances to be examined. Other errors are those of the request.
pub(crate) fn unanswerable(url: String, error: DavError) -> Result<Element> {
    let DavError::Groupware(GroupwareError::Invalid(why)) = error else {
        return Err(error);
    };
    let error = dav::xml::element("error").with(Element::new(CALDAV, why.precondition(false)));
    Ok(multistatus::status(url, Outcome::InsufficientStorage).with(error))
}

fn find(name: &Element) -> Option<&'static LiveProperty> {
    LIVE.iter().find(|live| name.is(live.namespace, live.name))
}

fn value(subject: &PropertySubject<'_>, name: &Element) -> Result<Option<Element>> {
    match find(name) {
        Some(live) => live.value(subject),
        None => Ok(subject
            .stored(&name.expanded_name())
            .and_then(Element::from_fragment)),
    }
}

/// The chosen live properties and all dead ones.
fn all(subject: &PropertySubject<'_>, is_chosen: fn(&LiveProperty) -> bool) -> Result<Vec<Element>> {
    let mut found = Vec::new();
    for live in LIVE.iter().filter(|live| is_chosen(live)) {
        found.extend(live.value(subject)?);
    }
    let stored = subject.all_stored().into_iter().flatten();
    let dead =
        stored.filter_map(|(key, xml)| Element::from_fragment(xml).filter(|it| it.expanded_name() == *key));
    found.extend(dead.filter(|it| find(it).is_none()));
    Ok(found)
}

/// The key and the value to store for an update, or why it is refused.
pub(crate) fn change(update: &PropertyUpdate) -> Result<(String, Option<String>), Outcome> {
    let property = Some(&update.property).filter(|_| !update.is_removal);
    let key = match find(&update.property).map(|live| &live.source) {
        None => return Ok((update.property.expanded_name(), property.map(Element::fragment))),
        Some(Source::Computed(_)) => return Err(Outcome::Forbidden),
        Some(Source::Stored(key, _)) => *key,
    };
    let text = match key {
        TRANSPARENT => property
            .and_then(|it| it.child(CALDAV, "transparent"))
            .map(|_| String::new()),
        _ => property.map(Element::text).filter(|text| !text.is_empty()),
    };
    if key == TIME_ZONE && text.as_deref().is_some_and(|text| zone(text).is_none()) {
        return Err(Outcome::Conflict);
    }
    Ok((key.to_owned(), text))
}

/// The zone in the text of `calendar-timezone` or `timezone`.
pub(crate) fn zone(text: &str) -> Option<TimeZone> {
    Zones::first(&Component::parse(text.trim().as_bytes()).ok()?)
}
