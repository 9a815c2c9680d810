//! The filters of calendar-query (RFC 4791 §9.7, §9.9) and addressbook-query (RFC 6352 §10.5).

use icu_normalizer::DecomposingNormalizerBorrowed;

use crate::busy::listed_periods;
use crate::series::{Series, SeriesEntry};
use crate::time::DAY;
use crate::{Budget, Component, Length, Property, Result, TimeRange, Zones};

/// How texts are compared (RFC 4790, RFC 5051).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Collation {
    /// `i;octet`.
    Octet,
    /// `i;ascii-casemap`, the default of CalDAV.
    AsciiCasemap,
    /// `i;unicode-casemap`, the default of CardDAV.
    UnicodeCasemap,
}

impl Collation {
    /// The collation of a name.
    pub fn parse(name: &str) -> Option<Self> {
        match name {
            "i;octet" => Some(Self::Octet),
            "i;ascii-casemap" => Some(Self::AsciiCasemap),
            "i;unicode-casemap" => Some(Self::UnicodeCasemap),
            _ => None,
        }
    }

    fn prepare(self, text: &str) -> String {
        match self {
            Self::Octet => text.to_owned(),
            Self::AsciiCasemap => text.to_ascii_uppercase(),
            Self::UnicodeCasemap => DecomposingNormalizerBorrowed::new_nfkd()
                .normalize(&text.to_uppercase())
                .into_owned(),
        }
    }
}

/// Where the search text must occur in a value: the `match-type` of a text match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the values of match-type")]
pub enum MatchType {
    Equals,
    Contains,
    StartsWith,
    EndsWith,
}

/// A test of a text value: the element `text-match`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextMatch {
    /// What is searched for.
    pub text: String,
    /// How the text is compared with a value.
    pub collation: Collation,
    /// Where the text must occur in a value.
    pub match_type: MatchType,
    /// Whether the result is inverted (`negate-condition`).
    pub negate: bool,
}

/// A test of a property's parameter: the element `param-filter`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ParamFilter {
    /// The name of the parameter, in upper case.
    pub name: String,
    /// Whether the parameter must be absent (`is-not-defined`).
    pub not_defined: bool,
    /// The test of the parameter's values.
    pub text: Option<TextMatch>,
}

/// A test of a property: the element `prop-filter`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PropFilter {
    /// The name of the property, in upper case. For a card it may include a group.
    pub name: String,
    /// Whether the property must be absent (`is-not-defined`).
    pub not_defined: bool,
    /// Whether one of the tests is enough.
    pub any_of: bool,
    /// The range in which the property's time must lie.
    pub range: Option<TimeRange>,
    /// The tests of the property's text.
    pub texts: Vec<TextMatch>,
    /// The tests of the property's parameters.
    pub params: Vec<ParamFilter>,
}

/// A test of a component: the element `comp-filter`; with the name VCARD, the `filter` of CardDAV.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CompFilter {
    /// The name of the component, in upper case.
    pub name: String,
    /// Whether the component must be absent (`is-not-defined`).
    pub not_defined: bool,
    /// Whether one of the tests is enough.
    pub any_of: bool,
    /// The time range that an instance of the component must overlap.
    pub range: Option<TimeRange>,
    /// The tests of the component's properties.
    pub props: Vec<PropFilter>,
    /// The tests of the nested components.
    pub comps: Vec<CompFilter>,
}

impl CompFilter {
    /// Whether a VCALENDAR or VCARD matches.
    pub fn matches(&self, root: &Component, zones: &Zones, budget: &mut Budget) -> Result<bool> {
        let series = Series::new(root, zones, budget)?;
        FilterMatcher {
            series,
            zones,
            budget,
        }
        .components(self, std::slice::from_ref(root), root)
    }
}

struct FilterMatcher<'a> {
    series: Series<'a, 'a>,
    zones: &'a Zones,
    budget: &'a mut Budget,
}

/// Whether any (with `any_of`) or all of the tests have passed. An empty list of tests passes in either case.
fn passes(results: &[bool], any_of: bool) -> bool {
    results.iter().all(|result| *result) || (any_of && results.contains(&true))
}

impl FilterMatcher<'_> {
    fn components(
        &mut self,
        filter: &CompFilter,
        components: &[Component],
        parent: &Component,
    ) -> Result<bool> {
        self.budget.spend(1 + components.len() / 8)?;
        for component in components
            .iter()
            .filter(|component| component.name() == filter.name)
        {
            if filter.not_defined {
                return Ok(false);
            }
            let mut results = Vec::new();
            for filter in &filter.props {
                results.push(self.properties(filter, component)?);
            }
            for filter in &filter.comps {
                results.push(self.components(filter, &component.components, component)?);
            }
            if let Some(range) = filter.range {
                results.push(self.overlaps(component, parent, range)?);
            }
            if passes(&results, filter.any_of) {
                return Ok(true);
            }
        }
        Ok(filter.not_defined)
    }

    fn properties(&mut self, filter: &PropFilter, component: &Component) -> Result<bool> {
        self.budget
            .spend(1 + (component.properties.len() + filter.name.len()) / 8)?;
        let (group, name) = filter.name.rsplit_once('.').unwrap_or(("", &filter.name));
        let in_group = |property: &&Property| {
            group.is_empty()
                || property
                    .group()
                    .is_some_and(|own| own.eq_ignore_ascii_case(group))
        };
        for property in component.all(name).filter(in_group) {
            if filter.not_defined {
                return Ok(false);
            }
            self.budget
                .spend(property.cost() * (1 + filter.texts.len() + filter.params.len()))?;
            let mut results = Vec::new();
            for test in &filter.texts {
                results.push(self.text(test, &[&property.text()])?);
            }
            for filter in &filter.params {
                let values = property.params().filter(|param| param.0 == filter.name);
                let values: Vec<_> = values.map(|param| param.1).collect();
                results.push(match &filter.text {
                    _ if filter.not_defined || values.is_empty() => filter.not_defined == values.is_empty(),
                    Some(test) => self.text(test, &values)?,
                    None => true,
                });
            }
            if let Some(range) = filter.range {
                results.push(
                    property
                        .whens()
                        .iter()
                        .any(|when| range.contains(self.zones.instant(when))),
                );
            }
            if passes(&results, filter.any_of) {
                return Ok(true);
            }
        }
        Ok(filter.not_defined)
    }

    fn text(&mut self, test: &TextMatch, values: &[&str]) -> Result<bool> {
        self.budget.spend(1 + test.text.len() / 8)?;
        let wanted = test.collation.prepare(&test.text);
        let found = values
            .iter()
            .map(|value| test.collation.prepare(value))
            .any(|value| match test.match_type {
                MatchType::Equals => value == wanted,
                MatchType::Contains => value.contains(&wanted),
                MatchType::StartsWith => value.starts_with(&wanted),
                MatchType::EndsWith => value.ends_with(&wanted),
            });
        Ok(found != test.negate)
    }

    fn overlaps(&mut self, component: &Component, parent: &Component, range: TimeRange) -> Result<bool> {
        self.budget
            .spend(component.cost() + self.series.overrides.len() / 16)?;
        let (series, zones) = (&self.series, self.zones);
        let entry = |component| {
            series
                .entries()
                .find(|entry| std::ptr::eq(entry.component, component))
        };
        let instant = |name| component.when(name).map(|when| zones.instant(&when));
        Ok(match (component.name(), entry(component)) {
            ("VALARM", _) => {
                return alarm_overlaps(component, entry(parent), series, zones, range, self.budget);
            }
            ("VFREEBUSY", _) => match (instant("DTSTART"), instant("DTEND")) {
                (Some(start), Some(end)) => range.start <= end && range.end > start,
                _ => {
                    let mut periods = component
                        .all("FREEBUSY")
                        .flat_map(|list| listed_periods(list, zones));
                    periods.any(|period| range.overlaps(period.start, period.end))
                }
            },
            (_, Some(entry)) => series.any(entry, range, self.budget, &mut |_, _| Ok(true))?,
            ("VTODO", None) => match (instant("CREATED"), instant("COMPLETED")) {
                (created, Some(completed)) => {
                    let created = created.unwrap_or(completed);
                    range.start <= created.max(completed) && range.end >= created.min(completed)
                }
                (created, None) => created.is_none_or(|created| range.end > created),
            },
            (_, None) => false,
        })
    }
}

/// Whether an alarm, or a repetition of it, triggers within a range.
fn alarm_overlaps<'a>(
    alarm: &Component,
    entry: Option<&SeriesEntry<'a>>,
    series: &Series<'a, '_>,
    zones: &Zones,
    range: TimeRange,
    budget: &mut Budget,
) -> Result<bool> {
    let Some(trigger) = alarm.get("TRIGGER") else {
        return Ok(false);
    };
    let pause = alarm
        .value("DURATION")
        .and_then(Length::parse)
        .map_or(0, |pause| pause.total_seconds().max(0));
    let repeat = alarm
        .value("REPEAT")
        .and_then(|count| count.trim().parse::<u32>().ok());
    let span = pause.saturating_mul(repeat.unwrap_or(0).into());
    let triggers = |first: i64| {
        let wait = range.start.saturating_sub(first).max(0);
        let wait = wait.saturating_add((-wait).rem_euclid(pause.max(1)));
        wait <= span && range.contains(first.saturating_add(wait))
    };
    let (Some(offset), Some(entry)) = (Length::parse(trigger.value()), entry) else {
        return Ok(trigger.when().is_some_and(|when| triggers(zones.instant(&when))));
    };
    let from_end = trigger.has_param("RELATED", "END");
    let near = range
        .moved(-span, 0)
        .moved(-offset.total_seconds() - DAY, -offset.total_seconds() + DAY);
    series.any(entry, near, budget, &mut |instance, _| {
        Ok(triggers(zones.after(
            if from_end {
                &instance.end_when
            } else {
                &instance.start_when
            },
            offset,
        )))
    })
}
