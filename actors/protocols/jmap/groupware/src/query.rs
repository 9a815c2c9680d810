//! `/query` and `/queryChanges` of cards and events.

use std::collections::HashSet;

use calendar::{Budget, CompFilter, Component, TimeRange, When, Zones, jiff::tz::TimeZone};
use jmap::{Comparator, JmapError, JsonObject, MethodArguments, QueryCall, QueryChangesCall, QueryFilter};
use jmap_server::JmapCall;
use serde_json::Value;

use crate::{
    card_index::{EXACT_FIELDS, FIELDS, index_of},
    error::{CallFailure, Result},
    events::{MAX_DAYS, zone_argument},
    search::{fold, words},
    state::MAX_CHANGES,
    view::{CollectionsView, ItemType, collection_id, read},
};

/// The most cards, events or instances that may match one query.
const MAX_MATCHES: usize = 200_000;
/// The work budget of a query, as a multiple of the budget for expanding one event.
const BUDGET_OBJECTS: usize = 20;

/// One property of a FilterCondition. `F` names what it looks at.
enum ItemTest<F> {
    InCollection(String),
    Equals(F, String),
    Contains(F, Vec<String>),
    /// Compares the time in a field with the given time: the test is "before" if the flag is set, and "not before" otherwise.
    Before(F, String, bool),
    Overlaps(TimeRange),
}

type ItemFilter<F> = QueryFilter<Vec<ItemTest<F>>>;
/// A result of a query: the object's id, and its sort key for each comparator.
type QueryMatch = (String, Vec<String>);

struct ItemQuery {
    filter: QueryFilter,
    sort: Vec<Comparator>,
    zone: TimeZone,
    expands: bool,
}

pub(crate) async fn query(kind: ItemType, call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let query = QueryCall::parse(&mut args)?;
    let items = ItemQuery::new(&query.filter, &query.sort, &mut args)?;
    read(kind, &call, move |view| {
        Ok(query.respond(&view.state(), !items.expands, &items.run(view)?)?)
    })
    .await
}

pub(crate) async fn query_changes(
    kind: ItemType,
    call: JmapCall,
    mut args: MethodArguments,
) -> Result<Value> {
    let query = QueryChangesCall::parse(&mut args)?;
    let items = ItemQuery::new(&query.filter, &query.sort, &mut args)?;
    read(kind, &call, move |view| {
        let changes = view.changes(&query.since_query_state, MAX_CHANGES)?;
        if changes.has_more || items.expands {
            return Err(JmapError::new("cannotCalculateChanges").into());
        }
        let ids = items.run(view)?;
        let (total, changed) = (
            ids.len(),
            HashSet::<_>::from_iter(changes.created.iter().chain(&changes.updated)),
        );
        let added = ids
            .into_iter()
            .enumerate()
            .filter(|(_, id)| changed.contains(id))
            .collect();
        Ok(query.respond(
            &changes.new_state,
            total,
            [changes.updated, changes.destroyed].concat(),
            added,
        )?)
    })
    .await
}

fn unsupported_filter(name: &str) -> CallFailure {
    JmapError::new("unsupportedFilter")
        .because(format!("{name} is not supported, or its value is invalid"))
        .into()
}

impl ItemQuery {
    fn new(filter: &QueryFilter, sort: &[Comparator], args: &mut MethodArguments) -> Result<Self> {
        Ok(Self {
            filter: filter.clone(),
            sort: sort.to_vec(),
            zone: zone_argument(args)?,
            expands: args.flag("expandRecurrences")?,
        })
    }

    fn run(&self, view: &CollectionsView<'_>) -> Result<Vec<String>> {
        let mut found = match view.kind {
            ItemType::Card => self.cards(view)?,
            ItemType::Event => self.events(view)?,
        };
        found.sort_unstable_by(|(a, a_keys), (b, b_keys)| {
            let mut pairs = a_keys.iter().zip(b_keys).enumerate();
            match pairs.find(|(_, (a, b))| a != b) {
                Some((index, (a, b))) if self.sort.get(index).is_some_and(|it| !it.is_ascending) => b.cmp(a),
                Some((_, (a, b))) => a.cmp(b),
                None => a.cmp(b),
            }
        });
        let mut seen = HashSet::new();
        Ok(found
            .into_iter()
            .map(|it| it.0)
            .filter(|id| view.collections.len() < 2 || seen.insert(id.clone()))
            .collect())
    }

    /// The filter, with `test` for the properties whose value is a text.
    fn filter<F>(
        &self,
        mut test: impl FnMut(&str, &str) -> Result<Option<ItemTest<F>>>,
    ) -> Result<ItemFilter<F>> {
        self.filter.clone().try_map(&mut |condition: JsonObject| {
            let given = condition.iter().filter(|(_, value)| !value.is_null());
            let tests = given.map(|(name, value)| {
                let parsed = value.as_str().map(|text| test(name, text)).transpose()?;
                parsed.flatten().ok_or_else(|| unsupported_filter(name))
            });
            tests.collect()
        })
    }

    /// The sort keys: the properties of the comparators, then `last` to break ties.
    fn keys<F>(&self, find: impl Fn(&str) -> Option<F>, last: &[&str]) -> Result<Vec<F>> {
        let names = self
            .sort
            .iter()
            .map(|it| it.property.as_str())
            .chain(last.iter().copied());
        Ok(names
            .map(find)
            .collect::<Option<_>>()
            .ok_or(JmapError::new("unsupportedSort"))?)
    }

    fn cards(&self, view: &CollectionsView<'_>) -> Result<Vec<QueryMatch>> {
        let field = |name: &str| FIELDS.iter().position(|it| it.0 == name && !name.is_empty());
        let mut count = 0;
        let filter = self.filter(|name, text| {
            let time = |(name, is_before)| {
                let time = When::parse(text, None).filter(|it| matches!(it, When::Utc(_)))?;
                Some(ItemTest::Before(
                    (field(name)?, field(name)?),
                    format!("{}Z", time.civil()),
                    is_before,
                ))
            };
            Ok(match (name, field(name)) {
                ("inAddressBook", _) => Some(ItemTest::InCollection(view.call.id(text))),
                ("text", _) => Some(ItemTest::Contains(
                    (EXACT_FIELDS, FIELDS.len() - 1),
                    words(text, &mut count)?,
                )),
                ("uid" | "kind" | "hasMember", Some(field)) => {
                    Some(ItemTest::Equals((field, field), text.to_owned()))
                }
                (_, Some(field @ EXACT_FIELDS..)) => {
                    Some(ItemTest::Contains((field, field), words(text, &mut count)?))
                }
                ("createdBefore", _) => time(("created", true)),
                ("createdAfter", _) => time(("created", false)),
                ("updatedBefore", _) => time(("updated", true)),
                ("updatedAfter", _) => time(("updated", false)),
                _ => None,
            })
        })?;
        let (keys, mut found) = (self.keys(field, &["name", "email"])?, Vec::new());
        for collection in &view.collections {
            let id = collection_id(collection);
            for card in index_of(view, collection)?.cards.values() {
                let text = |(first, last): &(usize, usize)| card.fields(*first, *last);
                let passes = |test: &ItemTest<_>| match test {
                    ItemTest::InCollection(wanted) => *wanted == id,
                    ItemTest::Equals(field, wanted) => text(field).lines().any(|it| it == wanted),
                    ItemTest::Contains(field, words) => {
                        words.iter().all(|word| text(field).contains(word.as_str()))
                    }
                    ItemTest::Before(field, time, is_before) => {
                        !text(field).is_empty() && (text(field).trim_end() < time.as_str()) == *is_before
                    }
                    ItemTest::Overlaps(_) => false,
                };
                if filter.matches(&mut |tests| tests.iter().all(passes)) {
                    add(
                        &mut found,
                        &card.id,
                        keys.iter().map(|key| card.fields(*key, *key)),
                    )?;
                }
            }
        }
        Ok(found)
    }

    fn event_filter(&self, call: &JmapCall) -> Result<ItemFilter<&'static [&'static str]>> {
        let zones = Zones::of(&Component::calendar()).with_floating(self.zone.clone());
        let (overlaps, mut count) = (|start, end| ItemTest::Overlaps(TimeRange { start, end }), 0);
        let filter = self.filter(|name, text| {
            let instant = || When::parse(text, None).map(|it| zones.instant(&it));
            let lines: &[_] = match name {
                "inCalendar" => return Ok(Some(ItemTest::InCollection(call.id(text)))),
                "uid" => return Ok(Some(ItemTest::Equals(&[][..], text.to_owned()))),
                "after" => return Ok(instant().map(|start| overlaps(start, i64::MAX))),
                "before" => return Ok(instant().map(|end| overlaps(i64::MIN, end))),
                "text" => &[
                    "SUMMARY",
                    "DESCRIPTION",
                    "LOCATION",
                    "CATEGORIES",
                    "ORGANIZER",
                    "ATTENDEE",
                ],
                "title" => &["SUMMARY"],
                "description" => &["DESCRIPTION"],
                "location" => &["LOCATION"],
                "owner" => &["ORGANIZER"],
                "participant" => &["ORGANIZER", "ATTENDEE"],
                _ => return Ok(None),
            };
            Ok(Some(ItemTest::Contains(lines, words(text, &mut count)?)))
        })?;
        // `after` and `before` of one condition are meant for the same instance.
        filter.try_map(&mut |mut tests: Vec<_>| {
            let (mut start, mut end, all) = (i64::MIN, i64::MAX, tests.len());
            tests.retain(|test| {
                let ItemTest::Overlaps(range) = test else {
                    return true;
                };
                (start, end) = (start.max(range.start), end.min(range.end));
                false
            });
            if tests.len() < all {
                tests.insert(0, overlaps(start, end));
            }
            Ok(tests)
        })
    }

    fn events(&self, view: &CollectionsView<'_>) -> Result<Vec<QueryMatch>> {
        let filter = self.event_filter(view.call)?;
        let known = |name: &str| {
            ["id", "uid", "start", "recurrenceId", "created", "updated"]
                .into_iter()
                .find(|it| *it == name)
        };
        let keys = self.keys(known, &["start"])?;
        let range = match &filter {
            QueryFilter::Condition(tests) if let Some(ItemTest::Overlaps(range)) = tests.first() => *range,
            _ => TimeRange::ALL,
        };
        if self.expands && (range.start == i64::MIN || range.end == i64::MAX) {
            return Err(JmapError::invalid_arguments(
                "expandRecurrences needs one condition with after and before",
            )
            .into());
        }
        if self.expands && range.end - range.start > MAX_DAYS * 86_400 {
            return Err(JmapError::new("expandDurationTooLarge").into());
        }
        let (mut found, mut budget) = (Vec::new(), Budget::of_objects(BUDGET_OBJECTS));
        for collection in &view.collections {
            let id = collection_id(collection);
            for item in view.items(collection)? {
                let item = item?;
                // First apply the tests that the item's record can decide without reading its content.
                let is_possible = |test: &ItemTest<_>| match test {
                    ItemTest::InCollection(wanted) => *wanted == id,
                    ItemTest::Equals(_, uid) => item.uid.as_ref() == Some(uid),
                    ItemTest::Overlaps(range) => item.may_overlap(range.start, range.end),
                    _ => true,
                };
                if !matches!(&filter, QueryFilter::Condition(tests) if !tests.iter().all(is_possible)) {
                    let (id, content) = (view.id(collection, &item), view.content(collection, &item)?);
                    let zones = Zones::of(&content).with_floating(self.zone.clone());
                    let event = EventCandidate { id, content, zones };
                    let expanded = self.expands.then_some(range);
                    budget.share(|budget| {
                        event.add_matches(&filter, &is_possible, expanded, &keys, budget, &mut found)
                    })?;
                }
            }
        }
        Ok(found)
    }
}

fn add<'a>(found: &mut Vec<QueryMatch>, id: &str, keys: impl Iterator<Item = &'a str>) -> Result<()> {
    let short = |key: &str| {
        key.get(..key.floor_char_boundary(64))
            .unwrap_or_default()
            .to_owned()
    };
    found.push((id.to_owned(), keys.map(short).collect()));
    match found.len() > MAX_MATCHES {
        true => Err(JmapError::request_too_large(format!("more than {MAX_MATCHES} objects match")).into()),
        false => Ok(()),
    }
}

/// An event that may match.
struct EventCandidate {
    id: String,
    content: Component,
    /// The event's time zones, with the query's zone for floating times.
    zones: Zones,
}

type EventTest = ItemTest<&'static [&'static str]>;

impl EventCandidate {
    /// Adds the event if it matches, or those of its instances in the `expanded` range that do.
    fn add_matches(
        &self,
        filter: &QueryFilter<Vec<EventTest>>,
        is_possible: &dyn Fn(&EventTest) -> bool,
        expanded: Option<TimeRange>,
        keys: &[&str],
        budget: &mut Budget,
        found: &mut Vec<QueryMatch>,
    ) -> Result<()> {
        let too_costly = || JmapError::new("cannotCalculateOccurrences").with("id", self.id.as_str());
        let Some(range) = expanded else {
            let mut is_too_costly = false;
            let mut passes = |test: &EventTest| match test {
                _ if !is_possible(test) => false,
                ItemTest::Contains(..) => self.content.entries().any(|entry| contains(entry, test)),
                ItemTest::Overlaps(range) => {
                    let filter = CompFilter {
                        name: "VEVENT".into(),
                        range: Some(*range),
                        ..CompFilter::default()
                    };
                    let filter = CompFilter {
                        comps: vec![filter],
                        name: "VCALENDAR".into(),
                        ..CompFilter::default()
                    };
                    filter
                        .matches(&self.content, &self.zones, budget)
                        .inspect_err(|_| is_too_costly = true)
                        .unwrap_or(false)
                }
                _ => true,
            };
            let main = self
                .content
                .main()
                .filter(|_| filter.matches(&mut |tests| tests.iter().all(&mut passes)));
            if is_too_costly {
                return Err(too_costly().into());
            }
            let start = main
                .and_then(|it| it.when("DTSTART"))
                .map_or(0, |it| self.zones.instant(&it));
            return main.map_or(Ok(()), |main| {
                add_event(found, &self.id, main, (start, start), keys)
            });
        };
        let has_texts =
            |entry: &&Component| filter.matches(&mut |tests| tests.iter().all(|test| contains(entry, test)));
        let entries =
            HashSet::<_>::from_iter(self.content.entries().filter(has_texts).map(std::ptr::from_ref));
        // The id of an instance must not depend on the zone of the query.
        let in_utc = self.zones.clone().with_floating(TimeZone::UTC);
        let instances = calendar::instances(&self.content, &self.zones, range, budget);
        let mut instances = instances.map_err(|_| too_costly())?;
        instances.retain(|it| entries.contains(&std::ptr::from_ref(it.component)));
        for instance in instances {
            let original = instance.recurrence_id.as_ref().map(|it| in_utc.instant(it));
            let id = original.map_or(self.id.clone(), |start| format!("{}-{start}", self.id));
            let starts = (instance.start, original.unwrap_or(instance.start));
            add_event(found, &id, instance.component, starts, keys)?;
        }
        Ok(())
    }
}

/// Adds an event or instance to the matches. `starts` has the start of the instance and its original start.
fn add_event(
    found: &mut Vec<QueryMatch>,
    id: &str,
    entry: &Component,
    starts: (i64, i64),
    keys: &[&str],
) -> Result<()> {
    let [start, original] = [starts.0, starts.1].map(|it| When::utc(it).to_string());
    let keys = keys.iter().map(|key| match *key {
        "id" => id,
        "start" => &start,
        "recurrenceId" => &original,
        "uid" => entry.value("UID").unwrap_or_default(),
        "created" => entry.value("CREATED").unwrap_or_default(),
        _ => entry.value("DTSTAMP").unwrap_or_default(),
    });
    add(found, id, keys)
}

/// Whether a master or an override passes a test, if the test searches for words. Other tests always pass.
fn contains(entry: &Component, test: &EventTest) -> bool {
    let ItemTest::Contains(names, words) = test else {
        return true;
    };
    if words.is_empty() {
        return true;
    }
    let lines = entry
        .properties
        .iter()
        .filter(|line| names.contains(&line.name()));
    let texts = lines.map(|line| {
        format!(
            "{} {}\n",
            line.param("CN").unwrap_or_default(),
            line.text().trim_start_matches("mailto:")
        )
    });
    let text = fold(&texts.collect::<String>());
    words.iter().all(|word| text.contains(word.as_str()))
}
