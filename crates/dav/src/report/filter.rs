//! Filters and the form of data, which CalDAV (RFC 4791 §9.6, §9.7) and CardDAV (RFC 6352 §10.4, §10.5) write alike, each in its
//! own namespace.

use calendar::{
    Collation, CompFilter, MatchType, ParamFilter, PartialRetrieval, PropFilter, TextMatch, TimeRange, When,
};
use jiff::tz::Offset;

use super::{BadReport, DataForm, bounded};
use crate::{
    Malformed,
    xml::{CALDAV, CARDDAV, Xml},
};

/// The longest search text, in bytes.
const MAX_TEXT: usize = 1024;
const INVALID: BadReport = BadReport::Precondition(CALDAV, "valid-filter");

pub(super) fn of_calendar(filter: Option<&Xml>) -> Result<CompFilter, BadReport> {
    let root = filter.and_then(|filter| filter.child(CALDAV, "comp-filter"));
    let root = component(root.ok_or(INVALID)?)?;
    (root.name == "VCALENDAR").then_some(root).ok_or(INVALID)
}

pub(super) fn of_cards(filter: Option<&Xml>) -> Result<CompFilter, BadReport> {
    let properties = filter.into_iter().flat_map(|it| it.all(CARDDAV, "prop-filter"));
    let props: Vec<_> = properties.map(property).collect::<Result<_, _>>()?;
    Ok(CompFilter {
        name: "VCARD".to_owned(),
        any_of: !props.is_empty() && filter.is_some_and(is_any_of),
        props,
        ..CompFilter::default()
    })
}

fn component(filter: &Xml) -> Result<CompFilter, BadReport> {
    Ok(CompFilter {
        name: name(filter)?,
        not_defined: is_not_defined(filter),
        any_of: is_any_of(filter),
        range: time_range(filter)?,
        props: each(filter, "prop-filter", property)?,
        comps: each(filter, "comp-filter", component)?,
    })
}

fn property(filter: &Xml) -> Result<PropFilter, BadReport> {
    Ok(PropFilter {
        name: name(filter)?,
        not_defined: is_not_defined(filter),
        any_of: is_any_of(filter),
        range: time_range(filter)?,
        texts: each(filter, "text-match", text_match)?,
        params: each(filter, "param-filter", parameter)?,
    })
}

fn parameter(filter: &Xml) -> Result<ParamFilter, BadReport> {
    Ok(ParamFilter {
        name: name(filter)?,
        not_defined: is_not_defined(filter),
        text: each(filter, "text-match", text_match)?.pop(),
    })
}

fn text_match(element: &Xml) -> Result<TextMatch, BadReport> {
    let (namespace, default) = match &*element.namespace {
        CARDDAV => (CARDDAV, Collation::UnicodeCasemap),
        _ => (CALDAV, Collation::AsciiCasemap),
    };
    let collation = element.attribute("collation").filter(|it| *it != "default");
    let collation = collation.map_or(Some(default), Collation::parse);
    let text = element.text();
    if text.len() > MAX_TEXT {
        return Err(Malformed("the text to search for is too long").into());
    }
    Ok(TextMatch {
        text,
        collation: collation.ok_or(BadReport::Precondition(namespace, "supported-collation"))?,
        match_type: match element.attribute("match-type") {
            None | Some("contains") => MatchType::Contains,
            Some("equals") => MatchType::Equals,
            Some("starts-with") => MatchType::StartsWith,
            Some("ends-with") => MatchType::EndsWith,
            Some(_) => return Err(BadReport::Precondition(namespace, "supported-filter")),
        },
        negate: element.attribute("negate-condition") == Some("yes"),
    })
}

fn each<T>(parent: &Xml, name: &str, convert: fn(&Xml) -> Result<T, BadReport>) -> Result<Vec<T>, BadReport> {
    parent.all(&parent.namespace, name).map(convert).collect()
}

fn name(element: &Xml) -> Result<String, BadReport> {
    let name = element.attribute("name").map(str::to_ascii_uppercase);
    Ok(name.ok_or(Malformed("a filter, comp or prop has no name"))?)
}

fn is_not_defined(filter: &Xml) -> bool {
    filter.child(&filter.namespace, "is-not-defined").is_some()
}

fn is_any_of(filter: &Xml) -> bool {
    let test = filter.attribute("test");
    test.map_or(filter.namespace == CARDDAV, |test| test == "anyof")
}

fn time_range(filter: &Xml) -> Result<Option<TimeRange>, BadReport> {
    let given = filter.child(CALDAV, "time-range");
    given.map(|it| range(it).ok_or(INVALID)).transpose()
}

/// Parses a time range. Times must be in UTC. Some clients leave out the `Z`.
fn range(element: &Xml) -> Option<TimeRange> {
    let instant = |name, open| match element.attribute(name) {
        None => Some(open),
        Some(text) => {
            // jiff's instants end a day before the year 9999 does.
            let instant = Offset::UTC.to_timestamp(When::parse(text, None)?.civil());
            Some(instant.unwrap_or(jiff::Timestamp::MAX).as_second())
        }
    };
    let (start, end) = (instant("start", i64::MIN)?, instant("end", i64::MAX)?);
    (start < end).then_some(TimeRange { start, end })
}

pub(super) fn closed_range(element: &Xml) -> Option<TimeRange> {
    range(element).filter(|range| range.start != i64::MIN && range.end != i64::MAX)
}

pub(super) fn data_form(data: &Xml) -> Result<DataForm, BadReport> {
    bounded(Some(data))?;
    let media_type = data.attribute("content-type");
    if data.namespace == CARDDAV {
        if media_type.is_some_and(|it| it != "text/vcard" && it != "text/x-vcard") {
            return Err(BadReport::Precondition(CARDDAV, "supported-address-data"));
        }
        let selection = selected_properties(data)?.map(|props| PartialRetrieval {
            name: "VCARD".to_owned(),
            props: Some(props),
            comps: None,
        });
        return Ok(DataForm {
            selection,
            takes_version_4: data.attribute("version") == Some("4.0"),
            ..DataForm::default()
        });
    }
    if media_type.is_some_and(|it| it != "text/calendar") {
        return Err(BadReport::Precondition(CALDAV, "supported-calendar-data"));
    }
    let range = |name| {
        let range = data.child(CALDAV, name).map(closed_range);
        let invalid = Malformed("a range in calendar-data needs a start and a later end");
        range.map(|range| range.ok_or(invalid)).transpose()
    };
    Ok(DataForm {
        selection: each(data, "comp", selection)?.pop(),
        expand: range("expand")?,
        limit_recurrences: range("limit-recurrence-set")?,
        limit_free_busy: range("limit-freebusy-set")?,
        takes_version_4: false,
    })
}

/// An empty `comp` stands for the whole component, as VTIMEZONE does in the example of RFC 4791 §7.8.1.
fn selection(comp: &Xml) -> Result<PartialRetrieval, BadReport> {
    let is_empty = comp.children().next().is_none();
    let has_all = |name| is_empty || comp.child(CALDAV, name).is_some();
    let (props, comps) = (selected_properties(comp)?, each(comp, "comp", selection)?);
    Ok(PartialRetrieval {
        name: name(comp)?,
        props: (!has_all("allprop")).then(|| props.unwrap_or_default()),
        comps: (!has_all("allcomp")).then_some(comps),
    })
}

fn selected_properties(parent: &Xml) -> Result<Option<Vec<(String, bool)>>, BadReport> {
    let props = each(parent, "prop", |it| {
        Ok((name(it)?, it.attribute("novalue") == Some("yes")))
    })?;
    Ok((!props.is_empty()).then_some(props))
}
