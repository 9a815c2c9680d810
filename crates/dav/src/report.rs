//! The bodies of REPORT.

mod filter;

use calendar::{CompFilter, PartialRetrieval, TimeRange};

use crate::{
    Malformed,
    request::WantedProperties,
    xml::{CALDAV, CARDDAV, DAV, Xml},
};

/// The most elements in a filter, a search or an expansion of properties: each is work for every resource.
const MAX_CRITERIA: usize = 100;

/// Why a report cannot be made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BadReport {
    /// The body is invalid.
    Malformed(Malformed),
    /// The precondition with this namespace and name has failed.
    Precondition(&'static str, &'static str),
}

impl From<Malformed> for BadReport {
    fn from(why: Malformed) -> Self {
        Self::Malformed(why)
    }
}

/// A request for a report.
#[derive(Debug, Clone)]
pub struct ReportRequest {
    /// The kind of report, which selects the resources.
    pub kind: DavReport,
    /// The properties that the client wants of each resource.
    pub wanted: WantedProperties,
    /// The form of `calendar-data` or `address-data`.
    pub data: DataForm,
    /// The most results that the client wants.
    pub limit: Option<usize>,
}

/// The reports.
#[derive(Debug, Clone)]
pub enum DavReport {
    /// `calendar-query` (RFC 4791 §7.8) with the time zone of floating times, or `addressbook-query` (RFC 6352 §8.6).
    Query(CompFilter, Option<String>),
    /// `calendar-multiget` or `addressbook-multiget`, with URLs.
    Multiget(Vec<String>),
    /// `free-busy-query`. RFC 4791 §7.10
    FreeBusy(TimeRange),
    /// `sync-collection`, with the token unless it is empty. RFC 6578 §3.2
    Sync(Option<String>),
    /// `expand-property`. RFC 3253 §3.8
    Expand(Vec<PropertyExpansion>),
    /// `principal-property-search`: properties, and the text in lower case that one of them must contain. RFC 3744 §9.4
    PrincipalSearch {
        /// The conditions.
        terms: Vec<(Vec<Xml>, String)>,
        /// Whether one matching term is enough; otherwise all must match.
        any_of: bool,
    },
    /// `principal-search-property-set`. RFC 3744 §9.5
    SearchableProperties,
    /// `principal-match` for the user's own principal. RFC 3744 §9.3
    OwnPrincipal,
}

/// A property, and the properties of the resources that it refers to.
#[derive(Debug, Clone)]
pub struct PropertyExpansion {
    /// The name of the property, as an empty element.
    pub property: Xml,
    /// The properties to return for each resource that this property refers to. If there are none, its URLs are not expanded.
    pub nested: Vec<Self>,
}

/// What is changed in an event or card before it is sent. RFC 4791 §9.6, RFC 6352 §10.4
#[derive(Debug, Clone, Default)]
pub struct DataForm {
    /// Send only these components and properties.
    pub selection: Option<PartialRetrieval>,
    /// Send each instance in this range as a component of its own.
    pub expand: Option<TimeRange>,
    /// Send only the changed instances in this range.
    pub limit_recurrences: Option<TimeRange>,
    /// Send only the busy periods in this range.
    pub limit_free_busy: Option<TimeRange>,
    /// Whether the client asks for vCard 4.0. The default is 3.0.
    pub takes_version_4: bool,
}

impl DataForm {
    /// Whether nothing is left out or expanded.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        let range = self.expand.or(self.limit_recurrences).or(self.limit_free_busy);
        self.selection.is_none() && range.is_none()
    }
}

impl ReportRequest {
    /// Interprets the root of the body.
    ///
    /// # Errors
    /// Fails if the report is unknown or invalid.
    pub fn parse(root: &Xml) -> Result<Self, BadReport> {
        let limit = root.children().find(|it| it.name == "limit");
        let limit = limit.and_then(|limit| limit.children().find(|it| it.name == "nresults"));
        let limit = limit.map(|it| it.text().trim().parse().ok().filter(|limit| *limit > 0));
        let limit = limit.map(|it| it.ok_or(Malformed("nresults must be a positive number")));
        let mut properties = root.all(DAV, "prop").flat_map(Xml::children);
        let data = properties.find(|it| it.is(CALDAV, "calendar-data") || it.is(CARDDAV, "address-data"));
        Ok(Self {
            kind: kind(root)?,
            wanted: WantedProperties::within(root)?.unwrap_or(WantedProperties::Only(Vec::new())),
            data: data.map(filter::data_form).transpose()?.unwrap_or_default(),
            limit: limit.transpose()?,
        })
    }
}

fn kind(root: &Xml) -> Result<DavReport, BadReport> {
    let trimmed = |element: &Xml| element.text().trim().to_owned();
    Ok(match (&*root.namespace, &*root.name) {
        (CALDAV, "calendar-query") => {
            let zone = root.child(CALDAV, "timezone").map(trimmed);
            DavReport::Query(filter::of_calendar(bounded(root.child(CALDAV, "filter"))?)?, zone)
        }
        (CARDDAV, "addressbook-query") => {
            DavReport::Query(filter::of_cards(bounded(root.child(CARDDAV, "filter"))?)?, None)
        }
        (CALDAV, "calendar-multiget") | (CARDDAV, "addressbook-multiget") => {
            DavReport::Multiget(root.all(DAV, "href").map(trimmed).collect())
        }
        (CALDAV, "free-busy-query") => {
            let range = root.child(CALDAV, "time-range").and_then(filter::closed_range);
            DavReport::FreeBusy(range.ok_or(Malformed("a time-range with start and end is required"))?)
        }
        (DAV, "sync-collection") => {
            let token = root.child(DAV, "sync-token").map(trimmed);
            DavReport::Sync(token.filter(|token| !token.is_empty()))
        }
        (DAV, "expand-property") => {
            bounded(Some(root))?;
            DavReport::Expand(expansions(root)?)
        }
        (DAV, "principal-property-search") => {
            bounded(Some(root))?;
            let term = |search: &Xml| {
                let names = search.all(DAV, "prop").flat_map(Xml::children);
                let text = search.child(DAV, "match").map(trimmed).unwrap_or_default();
                (names.map(Xml::emptied).collect(), text.to_lowercase())
            };
            DavReport::PrincipalSearch {
                terms: root.all(DAV, "property-search").map(term).collect(),
                any_of: root.attribute("test") == Some("anyof"),
            }
        }
        (DAV, "principal-search-property-set") => DavReport::SearchableProperties,
        (DAV, "principal-match") if root.child(DAV, "self").is_some() => DavReport::OwnPrincipal,
        _ => return Err(BadReport::Precondition(DAV, "supported-report")),
    })
}

fn bounded(criteria: Option<&Xml>) -> Result<Option<&Xml>, Malformed> {
    fn count(element: &Xml) -> usize {
        1 + element.children().map(count).sum::<usize>()
    }
    if criteria.map_or(0, count) > MAX_CRITERIA {
        return Err(Malformed("the report has too many criteria"));
    }
    Ok(criteria)
}

fn expansions(parent: &Xml) -> Result<Vec<PropertyExpansion>, Malformed> {
    let expansion = |it: &Xml| {
        let namespace = it.attribute("namespace").unwrap_or(DAV);
        Ok(PropertyExpansion {
            property: Xml::named(namespace, it.attribute("name").unwrap_or_default())?,
            nested: expansions(it)?,
        })
    };
    parent.all(DAV, "property").map(expansion).collect()
}
