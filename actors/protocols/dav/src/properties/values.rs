//! The values of live properties.

use std::{collections::BTreeSet, sync::Arc};

use calendar::{Budget, Component, Zones, jiff::tz::TimeZone};
use dav::{
    report::DataForm,
    xml::{CALDAV, CALENDARSERVER, CARDDAV, DAV, Xml, XmlNode, element, href},
};
use groupware::{
    AccessLevel, Collection, CollectionKind, DISPLAY_NAME, GroupwareError, LinkPause, Properties,
};
use message::{AccountId, Timestamp};
use store::{key::collection::RESOURCES, read::outbound::saved, record::collection::BookableKind};

use crate::{
    access,
    error::Result,
    resource::{DavResource, HomeKind, PROXIES, ResourceKind},
    session::{DavReader, DavSession},
};

/// The content of a property, if the resource has it.
pub(super) type PropertyValue = Option<Vec<XmlNode>>;

/// A resource whose properties are read.
pub(super) struct PropertySubject<'a> {
    pub(super) reader: DavReader<'a>,
    pub(super) resource: &'a DavResource,
    /// The stored properties, if the resource is a home collection.
    pub(super) of_home: Properties,
    pub(super) data: &'a DataForm,
    pub(super) zone: Option<&'a TimeZone>,
    pub(super) vapid_key: Option<&'a str>,
}

pub(super) fn text(value: Option<impl ToString>) -> Result<PropertyValue> {
    Ok(value.map(|value| vec![XmlNode::Text(value.to_string())]))
}

pub(super) fn elements(value: Option<impl IntoIterator<Item = Xml>>) -> Result<PropertyValue> {
    Ok(value.map(|value| value.into_iter().map(XmlNode::Child).collect()))
}

pub(super) fn hrefs(urls: Option<impl IntoIterator<Item = String>>) -> Result<PropertyValue> {
    elements(urls.map(|urls| urls.into_iter().map(href)))
}

fn proxy_name(level: AccessLevel) -> &'static str {
    let proxy = PROXIES.iter().find(|proxy| proxy.1 == level);
    proxy.map_or("", |proxy| proxy.0)
}

impl PropertySubject<'_> {
    /// Why the public link of a file does not work.
    pub(super) fn link_pause(&self) -> Result<Option<LinkPause>> {
        let (Some(files), Some(file)) = (self.resource.files(), self.resource.document()) else {
            return Ok(None);
        };
        let DavReader { session, store } = self.reader;
        let link = store.file_link(&session.directory, files.key, file)?;
        Ok(link.and_then(|link| link.pause))
    }

    pub(super) const fn session(&self) -> &DavSession {
        self.reader.session
    }

    pub(super) fn calendar(&self) -> Option<&Arc<Collection>> {
        self.resource.collection_in(HomeKind::Calendars)
    }

    pub(super) fn address_book(&self) -> Option<&Arc<Collection>> {
        self.resource.collection_in(HomeKind::Contacts)
    }

    pub(super) fn all_stored(&self) -> Option<&Properties> {
        if matches!(self.resource.kind, ResourceKind::Home(..)) {
            return Some(&self.of_home);
        }
        let of_item = self.resource.item().map(|item| &item.properties);
        of_item.or_else(|| self.resource.collection().map(|it| &it.properties))
    }

    pub(super) fn stored(&self, key: &str) -> Option<&str> {
        self.all_stored()?.get(key).map(String::as_str)
    }

    /// When the resource was created and last modified.
    pub(super) fn times(&self) -> Option<(Timestamp, Timestamp)> {
        let of_item = self
            .resource
            .item()
            .map(|item| (item.created, groupware::last_modified(item)));
        // File managers show an error for a folder without times.
        of_item.or_else(|| self.resource.files().map(|it| (it.created, it.created)))
    }

    pub(super) fn display_name(&self) -> Result<Option<String>> {
        let collection = match &self.resource.kind {
            ResourceKind::Principal(account) => {
                let name = self.session().directory.name(*account).map(str::to_owned);
                return Ok(name.or_else(|| Some(self.session().address(*account))));
            }
            ResourceKind::Collection(collection) => collection,
            _ => return Ok(self.stored(DISPLAY_NAME).map(String::from)),
        };
        let (name, owner) = (collection.display_name(), collection.owner());
        // Most calendars have the same name. So a grantee also sees the owner in the name, until the grantee renames the calendar.
        if !collection.is_own()
            && self
                .reader
                .store
                .as_owner(owner)
                .collection(collection.id())?
                .display_name()
                == name
        {
            return Ok(Some(format!("{name} ({})", self.session().address(owner))));
        }
        Ok(Some(name.to_owned()))
    }

    pub(super) fn resource_types(&self) -> Vec<Xml> {
        let special = match self.resource.kind {
            _ if self.resource.document().is_some() => return Vec::new(),
            ResourceKind::Principal(_) => Some(element("principal")),
            ResourceKind::Proxy(_, level) => {
                return vec![element("principal"), Xml::new(CALENDARSERVER, proxy_name(level))];
            }
            ResourceKind::Inbox(_) => Some(Xml::new(CALDAV, "schedule-inbox")),
            ResourceKind::Outbox(_) => Some(Xml::new(CALDAV, "schedule-outbox")),
            _ if self.calendar().is_some() => Some(Xml::new(CALDAV, "calendar")),
            _ => self.address_book().map(|_| Xml::new(CARDDAV, "addressbook")),
        };
        [element("collection")].into_iter().chain(special).collect()
    }

    pub(super) fn reports(&self) -> impl Iterator<Item = Xml> {
        let home = self.resource.collection().map(|it| HomeKind::of(it));
        let has_events =
            home == Some(HomeKind::Calendars) || matches!(self.resource.kind, ResourceKind::Inbox(_));
        let has_cards = home == Some(HomeKind::Contacts);
        let finds_people = !self.session().is_restricted();
        let reports = [
            (DAV, "expand-property", true),
            (
                DAV,
                "acl-principal-prop-set",
                finds_people && self.resource.owner().is_some(),
            ),
            (DAV, "principal-property-search", finds_people && home.is_none()),
            (
                DAV,
                "principal-search-property-set",
                finds_people && home.is_none(),
            ),
            (DAV, "sync-collection", self.resource.synchronized().is_some()),
            (CALDAV, "calendar-query", has_events),
            (CALDAV, "calendar-multiget", has_events),
            (CALDAV, "free-busy-query", self.calendar().is_some()),
            (CARDDAV, "addressbook-query", has_cards),
            (CARDDAV, "addressbook-multiget", has_cards),
        ];
        reports
            .into_iter()
            .filter(|report| report.2)
            .map(|(namespace, name, _)| {
                element("supported-report").with(element("report").with(Xml::new(namespace, name)))
            })
    }

    /// The bytes that the owner has used, and may still use. Only those who can add something see them.
    pub(super) fn quota(&self) -> Result<Option<(u64, Option<u64>)>> {
        if self.session().is_restricted() {
            return Ok(None);
        }

        let is_collection = match self.resource.kind {
            ResourceKind::Home(..) => true,
            _ => self.resource.collection().is_some() && self.resource.document().is_none(),
        };
        let may_write = access::level(self.session(), self.resource) >= AccessLevel::Write;
        let owner = self.resource.owner().filter(|_| is_collection && may_write);
        Ok(owner.map(|owner| self.reader.store.quota(owner)).transpose()?)
    }

    pub(super) fn content_length(&self) -> Result<PropertyValue> {
        let (Some(collection), Some(item)) = (self.resource.collection(), self.resource.document()) else {
            return Ok(None);
        };
        // Measure the text as it is sent: other users get only the times of a private event, and a card may be converted.
        if collection.hides(item) || collection.kind == CollectionKind::Contacts {
            return text(Some(self.reader.object(collection, item, false)?.len()));
        }
        text(Some(item.size))
    }

    /// An event or card, in the form that the report asks for.
    pub(super) fn object_data(&self, home: HomeKind) -> Result<PropertyValue> {
        let collection = self.resource.collection().filter(|it| HomeKind::of(it) == home);
        let (Some(collection), Some(item)) = (collection, self.resource.item()) else {
            return Ok(None);
        };
        let octets = self.reader.object(collection, item, self.data.takes_version_4)?;
        if self.data.is_whole()
            && let Ok(whole) = str::from_utf8(&octets)
        {
            return text(Some(whole));
        }
        let mut object = Component::parse(&octets)?;
        let zones = Zones::of(&object).with_floating(self.zone.cloned().unwrap_or(TimeZone::UTC));
        if let Some(range) = self.data.expand {
            object = calendar::expand(&object, &zones, range, &mut Budget::default())?;
        } else if let Some(range) = self.data.limit_recurrences {
            calendar::limit_recurrence_set(&mut object, &zones, range);
        }
        if let Some(range) = self.data.limit_free_busy {
            calendar::limit_free_busy_set(&mut object, range);
        }
        if let Some(selection) = &self.data.selection {
            selection.apply(&mut object);
        }
        Ok(Some(vec![XmlNode::Text(object.to_text())]))
    }

    const fn principal(&self) -> Option<AccountId> {
        match self.resource.kind {
            ResourceKind::Principal(account) => Some(account),
            _ => None,
        }
    }

    pub(super) fn principal_url(&self) -> Option<String> {
        match self.resource.kind {
            ResourceKind::Proxy(account, level) => Some(self.proxy_url(account, level)),
            _ => self
                .principal()
                .map(|account| self.session().principal_url(account)),
        }
    }

    fn proxy_url(&self, account: AccountId, level: AccessLevel) -> String {
        format!("{}{}/", self.session().principal_url(account), proxy_name(level))
    }

    /// The URL of `path` in a principal's home collection, such as its calendar home. The DAV root answers for the user, because some
    /// clients query the URL that they were given, without looking for the principal.
    pub(super) fn below_home(&self, home: HomeKind, path: &str) -> Result<PropertyValue> {
        let account = match self.resource.kind {
            ResourceKind::Root | ResourceKind::Principals => Some(self.session().user.account),
            _ => self.principal(),
        };
        hrefs(account.map(|account| [self.session().url(home.segment(), account) + path]))
    }

    fn addresses(&self) -> Option<impl Iterator<Item = String>> {
        // Only a calendar client needs the aliases, to find the user among the attendees.
        self.session()
            .user
            .access()
            .collections(CollectionKind::Calendar)?;

        let addresses = self.session().directory.own_addresses(self.principal()?);
        Some(addresses.into_iter().map(|address| address.to_string()))
    }

    pub(super) fn mailto_urls(&self) -> Option<impl Iterator<Item = String>> {
        Some(self.addresses()?.map(|address| format!("mailto:{address}")))
    }

    pub(super) fn email_addresses(&self) -> Option<impl Iterator<Item = Xml>> {
        let element = |address| Xml::new(CALENDARSERVER, "email-address").with_text(address);
        Some(self.addresses()?.map(element))
    }

    pub(super) fn user_type(&self) -> Result<Option<&'static str>> {
        let Some(account) = self.principal() else {
            return Ok(None);
        };
        let (view, tenant) = (self.reader.store.view, self.session().user.tenant);
        let bookable = saved(view, &RESOURCES, tenant, &account.to_string()).map_err(GroupwareError::from)?;
        Ok(Some(match bookable.map(|it| it.kind) {
            Some(BookableKind::Room) => "ROOM",
            Some(BookableKind::Resource) => "RESOURCE",
            None => "INDIVIDUAL",
        }))
    }

    /// For a scheduling inbox, the URL of the calendar that gets the invitations. RFC 6638 §9.2
    pub(super) fn default_calendar_url(&self) -> Result<Option<String>> {
        let ResourceKind::Inbox(owner) = self.resource.kind else {
            return Ok(None);
        };
        let home = self.session().url(HomeKind::Calendars.segment(), owner);
        let default = self.reader.default_collection(owner, CollectionKind::Calendar)?;
        Ok(default.map(|it| format!("{home}{}/", dav::path::encode(&it.name))))
    }

    /// Each account's [first calendar](access::first_calendar), whose sharing defines the account's delegates, if the user can read that
    /// calendar.
    fn first_calendars(&self) -> Result<impl Iterator<Item = Collection>> {
        let mut calendars = Vec::from_iter(self.reader.readable(HomeKind::Calendars)?);
        let mut firsts = BTreeSet::new();
        for owner in BTreeSet::from_iter(calendars.iter().map(Collection::owner)) {
            let all = self.reader.store.as_owner(owner).collections()?;
            firsts.extend(access::first_calendar(&all, owner));
        }
        calendars.retain(|it| firsts.contains(&it.id()));
        Ok(calendars.into_iter())
    }

    /// Like [`Self::first_calendars`], but only for the user's own principal: nobody sees whose delegate another user is.
    fn delegated(&self) -> Result<Option<impl Iterator<Item = Collection>>> {
        let is_own = self.principal() == Some(self.session().user.account);
        let calendars = is_own.then(|| self.first_calendars()).transpose()?;
        Ok(calendars.map(|all| all.filter(|it| !it.is_own())))
    }

    pub(super) fn groups(&self) -> Result<Option<impl Iterator<Item = String>>> {
        let url = |it: Collection| self.proxy_url(it.owner(), it.access);
        Ok(self.delegated()?.map(|calendars| calendars.map(url)))
    }

    pub(super) fn delegators(&self, level: AccessLevel) -> Result<Option<impl Iterator<Item = String>>> {
        let url =
            move |it: Collection| (it.access == level).then(|| self.session().principal_url(it.owner()));
        Ok(self.delegated()?.map(|calendars| calendars.filter_map(url)))
    }

    pub(super) fn delegates(&self) -> Result<Option<Vec<String>>> {
        let ResourceKind::Proxy(owner, level) = self.resource.kind else {
            return Ok(None);
        };
        let calendar = self.first_calendars()?.find(|it| it.owner() == owner);
        let shares = calendar
            .iter()
            .flat_map(|it| &it.shares)
            .filter(|share| share.0 != owner && share.1 == level);
        Ok(Some(
            shares
                .map(|share| self.session().principal_url(share.0))
                .collect(),
        ))
    }
}
