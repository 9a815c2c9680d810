//! The table of live properties.

use calendar::{MAX_ATTENDEES, MAX_OBJECT_SIZE};
use dav::{
    headers,
    push::{PUSH, transport, trigger},
    xml::{APPLE, CALDAV, CALENDARSERVER, CARDDAV, DAV, Xml, XmlNode, element},
};
use groupware::{AccessLevel, COLOR, DESCRIPTION, DISPLAY_NAME, TIME_ZONE, TRANSPARENT};

use super::values::{PropertySubject, PropertyValue, elements, hrefs, text};
use crate::{
    access,
    collections::DEFAULT_CALENDAR,
    error::Result,
    locks, push,
    resource::{HomeKind, ResourceKind, sync_token},
};

pub(super) struct LiveProperty {
    pub(super) namespace: &'static str,
    pub(super) name: &'static str,
    pub(super) source: LiveSource,
}

/// A function that reads a live property. It returns `None` for a resource that does not have the property.
type Getter = fn(&PropertySubject<'_>) -> Result<PropertyValue>;

pub(super) enum LiveSource {
    /// The property is protected.
    Computed(Getter),
    /// Clients may set the property. It is stored under this key as plain text, which other protocols read too.
    Stored(&'static str, Getter),
}

impl LiveProperty {
    pub(super) fn value(&self, subject: &PropertySubject<'_>) -> Result<Option<Xml>> {
        let (LiveSource::Computed(get) | LiveSource::Stored(_, get)) = self.source;
        let with = |content: Vec<XmlNode>| Xml {
            content,
            ..Xml::new(self.namespace, self.name)
        };
        Ok(get(subject)?.map(with))
    }

    /// Whether `allprop` includes the property, which is the case if RFC 4918 defines it.
    pub(super) fn is_in_allprop(&self) -> bool {
        const OTHERS: [&str; 5] = [
            "resourcetype",
            "displayname",
            "creationdate",
            "lockdiscovery",
            "supportedlock",
        ];
        self.namespace == DAV && (self.name.starts_with("get") || OTHERS.contains(&self.name))
    }
}

const fn computed(namespace: &'static str, name: &'static str, get: Getter) -> LiveProperty {
    let source = LiveSource::Computed(get);
    LiveProperty {
        namespace,
        name,
        source,
    }
}

const fn stored(namespace: &'static str, name: &'static str, key: &'static str, get: Getter) -> LiveProperty {
    let source = LiveSource::Stored(key, get);
    LiveProperty {
        namespace,
        name,
        source,
    }
}

/// All live properties. The table is searched from the top, so the properties of items come first.
#[rustfmt::skip]
pub(super) static LIVE: &[LiveProperty] = &[
    computed(DAV, "getetag", |it| text(it.resource.entity_tag())),
    computed(CALDAV, "calendar-data", |it| it.object_data(HomeKind::Calendars)),
    computed(CARDDAV, "address-data", |it| it.object_data(HomeKind::Contacts)),
    computed(CALDAV, "schedule-tag", |it| text(it.resource.item().and_then(|item| item.schedule_tag).map(|tag| format!("\"{tag}\"")))),
    // The properties of WebDAV itself. RFC 4918
    computed(DAV, "resourcetype", |it| elements(Some(it.resource_types()))),
    computed(DAV, "getcontenttype", |it| text(it.resource.document().map(|item| &item.media_type))),
    computed(DAV, "getcontentlength", |it| it.content_length()),
    computed(DAV, "getlastmodified", |it| text(it.times().map(|(_, modified)| headers::date(modified.as_secs().cast_signed())))),
    computed(DAV, "creationdate", |it| text(it.times().map(|(created, _)| created.rfc3339()))),
    stored(DAV, "displayname", DISPLAY_NAME, |it| text(it.display_name()?)),
    computed(DAV, "supportedlock", |it| elements(it.resource.files().map(|_| locks::supported()))),
    computed(DAV, "lockdiscovery", |it| elements(locks::discover(it.reader, it.resource)?)),
    // Reports, quotas and synchronisation. RFC 3253, RFC 4331, RFC 6578
    computed(DAV, "supported-report-set", |it| elements(Some(it.reports()))),
    computed(DAV, "quota-used-bytes", |it| text(it.quota()?.map(|(used, _)| used))),
    computed(DAV, "quota-available-bytes", |it| text(it.quota()?.and_then(|(_, available)| available))),
    computed(DAV, "sync-token", |it| text(it.resource.synchronized().map(|it| sync_token(it, it.sync_point())))),
    computed(CALENDARSERVER, "getctag", |it| match it.resource.kind {
        ResourceKind::Inbox(_) => text(Some("empty")),
        _ => text(it.resource.synchronized().map(|it| sync_token(it, it.sync_point()))),
    }),
    // Access control and principals. RFC 3744, RFC 5397
    computed(DAV, "current-user-principal", |it| hrefs(Some([it.session().principal_url(it.session().user.account)]))),
    computed(DAV, "principal-collection-set", |_| hrefs(Some(["/dav/principals/".to_owned()]))),
    computed(DAV, "owner", |it| hrefs(it.resource.owner().map(|owner| [it.session().principal_url(owner)]))),
    computed(DAV, "current-user-privilege-set", |it| elements(Some(access::privileges(it.reader, it.resource)?))),
    computed(DAV, "supported-privilege-set", |_| elements(Some([access::supported()]))),
    computed(DAV, "acl", |it| elements(access::acl(it.session(), it.resource))),
    computed(DAV, "acl-restrictions", |_| elements(Some([element("grant-only"), element("no-invert")]))),
    computed(DAV, "inherited-acl-set", |_| hrefs(Some([]))),
    computed(DAV, "principal-URL", |it| hrefs(it.principal_url().map(|url| [url]))),
    computed(DAV, "alternate-URI-set", |it| hrefs(it.mailto_urls())),
    computed(DAV, "group-membership", |it| hrefs(it.groups()?)),
    computed(DAV, "group-member-set", |it| hrefs(it.delegates()?)),
    // Principals in RFC 4791, RFC 6352, RFC 6638 and Apple's extensions
    computed(CALDAV, "calendar-home-set", |it| it.below_home(HomeKind::Calendars, "")),
    computed(CARDDAV, "addressbook-home-set", |it| it.below_home(HomeKind::Contacts, "")),
    computed(CALDAV, "schedule-inbox-URL", |it| it.below_home(HomeKind::Calendars, "inbox/")),
    computed(CALDAV, "schedule-outbox-URL", |it| it.below_home(HomeKind::Calendars, "outbox/")),
    computed(CALDAV, "calendar-user-address-set", |it| hrefs(it.mailto_urls())),
    computed(CALDAV, "calendar-user-type", |it| text(it.user_type()?)),
    computed(CALENDARSERVER, "email-address-set", |it| elements(it.email_addresses())),
    computed(CALENDARSERVER, "calendar-proxy-read-for", |it| hrefs(it.delegators(AccessLevel::Read)?)),
    computed(CALENDARSERVER, "calendar-proxy-write-for", |it| hrefs(it.delegators(AccessLevel::Write)?)),
    computed(CALDAV, DEFAULT_CALENDAR, |it| hrefs(it.default_calendar_url()?.map(|url| [url]))),
    // Calendars
    computed(CALDAV, "supported-calendar-component-set", |it| elements(it.calendar().map(|calendar| {
        calendar.components.iter().map(|name| Xml::new(CALDAV, "comp").with_attribute("name", name))
    }))),
    computed(CALDAV, "supported-calendar-data", |it| elements(it.calendar().map(|_| [data_type(CALDAV, "calendar-data", "text/calendar", "2.0")]))),
    computed(CALDAV, "supported-collation-set", |it| elements(it.calendar().map(|_| collations(CALDAV)))),
    computed(CALDAV, "max-resource-size", |it| text(it.calendar().map(|_| MAX_OBJECT_SIZE))),
    computed(CALDAV, "max-attendees-per-instance", |it| text(it.calendar().map(|_| MAX_ATTENDEES))),
    stored(CALDAV, "calendar-description", DESCRIPTION, |it| text(it.calendar().and(it.stored(DESCRIPTION)))),
    stored(CALDAV, "calendar-timezone", TIME_ZONE, |it| text(it.stored(TIME_ZONE))),
    stored(APPLE, "calendar-color", COLOR, |it| text(it.stored(COLOR))),
    stored(CALDAV, "schedule-calendar-transp", TRANSPARENT, |it| elements(it.calendar().map(|calendar| {
        // Free-busy is made of a user's own calendars only.
        let counts = calendar.is_own() && it.stored(TRANSPARENT).is_none();
        [Xml::new(CALDAV, if counts { "opaque" } else { "transparent" })]
    }))),
    // With this property macOS asks for a subscription. If it were stored, the result would be an empty calendar.
    computed(CALENDARSERVER, "source", |_| Ok(None)),
    // Address books. Version 4.0 is accepted, but if it were listed DAVx5 would write cards that iOS cannot read.
    computed(CARDDAV, "supported-address-data", |it| elements(it.address_book().map(|_| [data_type(CARDDAV, "address-data-type", "text/vcard", "3.0")]))),
    computed(CARDDAV, "supported-collation-set", |it| elements(it.address_book().map(|_| collations(CARDDAV)))),
    computed(CARDDAV, "max-resource-size", |it| text(it.address_book().map(|_| MAX_OBJECT_SIZE))),
    stored(CARDDAV, "addressbook-description", DESCRIPTION, |it| text(it.address_book().and(it.stored(DESCRIPTION)))),
    computed("urn:angarium", "link-paused", |it| text(it.link_pause()?)),
    // WebDAV Push
    computed(PUSH, "transports", |it| elements(it.resource.synchronized().and(it.vapid_key).map(|key| [transport(key)]))),
    computed(PUSH, "topic", |it| text(it.resource.synchronized().map(|it| push::topic(it.id())))),
    computed(PUSH, "supported-triggers", |it| elements(it.resource.synchronized().map(|_| [trigger()]))),
];

fn data_type(namespace: &'static str, name: &'static str, media_type: &str, version: &str) -> Xml {
    let element = Xml::new(namespace, name).with_attribute("content-type", media_type);
    element.with_attribute("version", version)
}

fn collations(namespace: &'static str) -> [Xml; 3] {
    let names = ["i;ascii-casemap", "i;octet", "i;unicode-casemap"];
    names.map(|name| Xml::new(namespace, "supported-collation").with_text(name))
}
