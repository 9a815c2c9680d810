//! The properties of resources: live ones from the table in `live`, and dead ones, which are stored as XML under their expanded
//! name.

pub(crate) mod home;
mod live;
mod values;

use calendar::{Component, Zones, jiff::tz::TimeZone};
use dav::{
    multistatus::{self, DavStatus},
    report::DataForm,
    request::{PropertyUpdate, WantedProperties},
    xml::{CALDAV, DAV, Xml},
};
use groupware::{AccessLevel, GroupwareError, MODIFIED, TIME_ZONE, TRANSPARENT};
use message::Timestamp;

use self::{
    live::{LIVE, LiveProperty, LiveSource},
    values::PropertySubject,
};
use crate::{
    error::{DavError, Result},
    resource::DavResource,
    session::DavReader,
};

/// What a request wants to know about each resource.
pub(crate) struct PropertyRequest {
    wanted: WantedProperties,
    data: DataForm,
    /// The zone of floating times, instead of the calendar's.
    pub(crate) zone: Option<TimeZone>,
    /// The public key of push messages, if a PROPFIND asks for it.
    pub(crate) vapid_key: Option<String>,
}

impl PropertyRequest {
    pub(crate) const fn new(wanted: WantedProperties, data: DataForm) -> Self {
        Self {
            wanted,
            data,
            zone: None,
            vapid_key: None,
        }
    }

    /// The `response` for a resource.
    pub(crate) fn answer(&self, reader: DavReader<'_>, resource: &DavResource) -> Result<Xml> {
        let url = resource.url.clone();
        if !resource.exists() {
            return Ok(multistatus::status(url, DavStatus::NotFound));
        }
        if resource
            .collection()
            .is_some_and(|it| it.access < AccessLevel::Read)
        {
            return Ok(multistatus::status(url, DavStatus::Forbidden));
        }
        match self.properties(&self.subject(reader, resource)?) {
            Ok((found, missing)) => Ok(multistatus::properties(url, found, missing)),
            Err(error) => error_response(url, error),
        }
    }

    /// One property, if the resource has it.
    pub(crate) fn property(
        &self,
        reader: DavReader<'_>,
        resource: &DavResource,
        name: &Xml,
    ) -> Result<Option<Xml>> {
        value(&self.subject(reader, resource)?, name)
    }

    fn subject<'a>(
        &'a self,
        reader: DavReader<'a>,
        resource: &'a DavResource,
    ) -> Result<PropertySubject<'a>> {
        Ok(PropertySubject {
            of_home: home::read(reader, resource)?,
            reader,
            resource,
            data: &self.data,
            zone: self.zone.as_ref(),
            vapid_key: self.vapid_key.as_deref(),
        })
    }

    /// The requested properties that a resource has, and the names of those that it lacks.
    fn properties(&self, subject: &PropertySubject<'_>) -> Result<(Vec<Xml>, Vec<Xml>)> {
        let (mut found, named) = match &self.wanted {
            WantedProperties::Only(names) => (Vec::new(), &names[..]),
            WantedProperties::All(included) => (all(subject, LiveProperty::is_in_allprop)?, &included[..]),
            WantedProperties::Names => {
                let all = all(subject, |live| !live.name.ends_with("-data"))?;
                (all.iter().map(Xml::emptied).collect(), &[][..])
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

/// The `response` for an event that has too many instances to be examined. Any other error fails the whole request.
pub(crate) fn error_response(url: String, error: DavError) -> Result<Xml> {
    let DavError::Groupware(GroupwareError::Invalid(why)) = error else {
        return Err(error);
    };
    let error = dav::xml::element("error").with(Xml::new(CALDAV, why.precondition(false)));
    Ok(multistatus::status(url, DavStatus::InsufficientStorage).with(error))
}

fn find(name: &Xml) -> Option<&'static LiveProperty> {
    LIVE.iter().find(|live| name.is(live.namespace, live.name))
}

fn value(subject: &PropertySubject<'_>, name: &Xml) -> Result<Option<Xml>> {
    match find(name) {
        Some(live) => live.value(subject),
        None => Ok(subject.stored(&name.expanded_name()).and_then(Xml::from_fragment)),
    }
}

/// The chosen live properties and all dead ones.
fn all(subject: &PropertySubject<'_>, is_chosen: fn(&LiveProperty) -> bool) -> Result<Vec<Xml>> {
    let mut found = Vec::new();
    for live in LIVE.iter().filter(|live| is_chosen(live)) {
        found.extend(live.value(subject)?);
    }
    let stored = subject.all_stored().into_iter().flatten();
    let dead =
        stored.filter_map(|(key, xml)| Xml::from_fragment(xml).filter(|it| it.expanded_name() == *key));
    found.extend(dead.filter(|it| find(it).is_none()));
    Ok(found)
}

/// The key and the value to store for an update, or why it is refused.
pub(crate) fn change(update: &PropertyUpdate) -> Result<(String, Option<String>), DavStatus> {
    let property = (!update.is_removal).then_some(&update.property);
    // rclone sets `lastmodified` to change the date of a file without uploading it.
    if update.property.is(DAV, "lastmodified") {
        let time = property
            .map(|it| unix_time(&it.text()).ok_or(DavStatus::Conflict))
            .transpose()?;
        return Ok((MODIFIED.to_owned(), time.map(|time| time.as_secs().to_string())));
    }

    let key = match find(&update.property).map(|live| &live.source) {
        None => return Ok((update.property.expanded_name(), property.map(Xml::fragment))),
        Some(LiveSource::Computed(_)) => return Err(DavStatus::Forbidden),
        Some(LiveSource::Stored(key, _)) => *key,
    };
    let text = match key {
        TRANSPARENT => property
            .and_then(|it| it.child(CALDAV, "transparent"))
            .map(|_| String::new()),
        _ => property.map(Xml::text).filter(|text| !text.is_empty()),
    };
    if key == TIME_ZONE && text.as_deref().is_some_and(|text| zone(text).is_none()) {
        return Err(DavStatus::Conflict);
    }
    Ok((key.to_owned(), text))
}

/// Seconds since 1970, up to the year 2106. A fraction is ignored.
pub(crate) fn unix_time(text: &str) -> Option<Timestamp> {
    let seconds: u32 = text.trim().split('.').next()?.parse().ok()?;
    Some(Timestamp::from_secs(seconds.into()))
}

/// The zone in the text of `calendar-timezone` or `timezone`.
pub(crate) fn zone(text: &str) -> Option<TimeZone> {
    Zones::first(&Component::parse(text.trim().as_bytes()).ok()?)
}
