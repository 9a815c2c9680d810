//! Properties that are maps with one line for each entry, such as `emails` and `participants`.

use std::collections::{BTreeMap, BTreeSet};

use calendar::{Component, Property};
use serde_json::{Value, json};

use crate::{
    error::{Result, invalid},
    field::{LineEditor, LineField, LineSyntax, values},
    json::{JsObject, digest, filled, keys_of, put, set_of},
};

/// Maps a JSON property to a content line: the property's name, the line's name, and the fields, of which the first is the line's
/// value. A new entry uses the first mapping whose constant fields it matches.
pub(crate) type EntryLine = (&'static str, &'static str, &'static [LineField]);

/// Lines that a component has at most once. Further entries are kept in JSPROP.
const ONCE: [&str; 5] = ["LOCATION", "BDAY", "ANNIVERSARY", "DEATHDATE", "URL"];
/// JSON properties whose entries may lack the member that corresponds to the value of their line.
const OPTIONAL: [&str; 3] = ["locations", "onlineServices", "participants"];
/// Apple's property that holds the label for the other lines of its vCard group. RFC 9555 §2.11.11
const LABEL: &str = "X-ABLABEL";

impl LineSyntax {
    pub(crate) fn id_param(self) -> &'static str {
        if self == Self::Calendar { "JSID" } else { "PROP-ID" }
    }

    fn has_once(self, line: &str) -> bool {
        ONCE.contains(&line) && (line != "URL" || self == Self::Calendar)
    }

    /// The JSON id for an entry whose line does not state one.
    pub(crate) fn implied_id(self, line: &Property) -> String {
        match self.has_once(line.name()) {
            true => line.name().to_ascii_lowercase(),
            false => format!("{:08x}", digest(&line.value().trim().to_lowercase())),
        }
    }
}

fn is_id(text: &str) -> bool {
    let is_allowed = |octet: u8| octet.is_ascii_alphanumeric() || b"-_".contains(&octet);
    (1..=255).contains(&text.len()) && text.bytes().all(is_allowed)
}

/// Chooses the JSON id of an entry: `named` if it is a valid id, or else the result of `implied`. If `earlier` already has that id, a
/// different id is derived.
pub(crate) fn unique_id(named: Option<&str>, implied: impl FnOnce() -> String, earlier: &JsObject) -> String {
    let id = named.filter(|it| is_id(it)).map_or_else(implied, str::to_owned);
    match earlier.contains_key(&id) {
        true => format!("{:08x}-{}", digest(&id), earlier.len()),
        false => id,
    }
}

/// The entries that the JSON property should have after the edit. Fails unless they are objects with valid ids.
pub(crate) fn wanted_entries(editor: &LineEditor<'_>, property: &str) -> Result<JsObject> {
    let wanted = editor.wanted(property)?;
    let is_valid = wanted.iter().all(|(id, entry)| is_id(id) && entry.is_object());
    is_valid.then_some(wanted).ok_or_else(|| invalid(property))
}

fn read_line(line: &Property, fields: &[LineField]) -> Option<JsObject> {
    let members = fields
        .iter()
        .filter_map(|it| Some((it.member().to_owned(), it.read(line)?)));
    let entry: JsObject = members.collect();
    let contents = [fields.first()?.member(), "full", "units"];
    contents.iter().any(|it| entry.contains_key(*it)).then_some(entry)
}

/// Converts the vCard or iCalendar lines that `table` knows into JSON map entries, such as those of `emails`, and adds them to
/// `object`. Returns the id and the table row of each entry, by the position of its line.
pub(crate) fn read_entries(
    component: &Component,
    table: &[EntryLine],
    syntax: LineSyntax,
    object: &mut JsObject,
) -> BTreeMap<usize, (String, EntryLine)> {
    let labels = component
        .all(LABEL)
        .filter_map(|line| Some((line.group()?, line)));
    let (mut labels, mut found) = (labels.collect::<BTreeMap<_, _>>(), BTreeMap::new());
    for (position, line) in component.properties.iter().enumerate() {
        let row = table.iter().find(|row| row.1 == line.name());
        let Some((row, mut entry)) = row.and_then(|row| Some((row, read_line(line, row.2)?))) else {
            continue;
        };
        if let Some(label) = line.group().and_then(|group| labels.remove(group)) {
            let label = label.text();
            entry.insert(
                "label".into(),
                label.trim_start_matches("_$!<").trim_end_matches(">!$_").into(),
            );
        }
        if let Value::Object(entries) = object.entry(row.0).or_insert_with(|| json!({})) {
            let id = unique_id(line.param(syntax.id_param()), || syntax.implied_id(line), entries);
            entries.insert(id.clone(), entry.into());
            found.insert(position, (id, *row));
        }
    }
    found
}

fn has_constants(entry: &Value, fields: &[LineField]) -> bool {
    fields.iter().all(|field| match field {
        LineField::Constant(member, value) => entry.get(member).is_some_and(|it| it == value),
        _ => true,
    })
}

impl LineEditor<'_> {
    pub(crate) fn write_entries(&mut self, table: &[EntryLine]) -> Result<()> {
        let properties: BTreeSet<_> = table
            .iter()
            .map(|row| row.0)
            .filter(|it| self.changes(it))
            .collect();
        for property in properties {
            let rows: Vec<_> = table.iter().copied().filter(|row| row.0 == property).collect();
            self.write_property(property, &rows)?;
        }
        Ok(())
    }

    fn write_property(&mut self, property: &str, rows: &[EntryLine]) -> Result<()> {
        let wanted = wanted_entries(self, property)?;
        let found = read_entries(self.component, rows, self.syntax, &mut JsObject::new());
        let (mut written, mut labels) = (BTreeSet::new(), BTreeMap::new());
        for (position, mut line) in std::mem::take(&mut self.component.properties)
            .into_iter()
            .enumerate()
        {
            if let Some((id, row)) = found.get(&position) {
                let entry = wanted.get(id).filter(|entry| has_constants(entry, row.2));
                let old = self.old.get(property).and_then(|entries| entries.get(id));
                if !entry.map_or(Ok(false), |new| {
                    self.write_line(&mut line, row, id, (old, new), &mut labels)
                })? {
                    labels.extend(line.group().map(|group| (group.to_owned(), String::new())));
                    continue;
                }
                written.insert(id);
            }
            self.component.properties.push(line);
        }
        let mut names: BTreeSet<_> = found
            .values()
            .filter(|it| written.contains(&it.0))
            .map(|it| it.1.1)
            .collect();
        for (id, entry) in wanted.iter().filter(|(id, _)| !written.contains(id)) {
            let is_free = |name| !self.syntax.has_once(name) || !names.contains(name);
            let Some(row) = rows
                .iter()
                .find(|row| has_constants(entry, row.2) && is_free(row.1))
            else {
                continue;
            };
            let mut line = Property::new(row.1, "");
            if self.write_line(&mut line, row, id, (None, entry), &mut labels)? {
                // Remove an empty line with this name first: it is no entry, and other clients would read it instead of the new line.
                if names.insert(row.1) && self.syntax.has_once(row.1) {
                    self.component.remove(row.1);
                }
                self.component.push(line);
            }
        }
        let is_replaced =
            |line: &Property| line.name() == LABEL && line.group().is_some_and(|it| labels.contains_key(it));
        self.component.properties.retain(|line| !is_replaced(line));
        for (group, label) in labels.iter().filter(|(_, label)| !label.is_empty()) {
            self.component
                .push(Property::from_text(LABEL, label).with_group(group));
        }
        Ok(())
    }

    /// Updates a vCard or iCalendar line with the JSON members that differ between the old and the new entry. A new label goes into
    /// `labels`, under the line's vCard group. Returns whether the line still represents an entry afterwards.
    fn write_line(
        &self,
        line: &mut Property,
        &(property, _, fields): &EntryLine,
        id: &str,
        (old, new): (Option<&Value>, &Value),
        labels: &mut BTreeMap<String, String>,
    ) -> Result<bool> {
        let differs = |member| old.and_then(|it| it.get(member)) != new.get(member);
        let is_complete = fields.first().is_none_or(|first| match first {
            LineField::Custom("components" | "name", ..) => true,
            _ => new.get(first.member()).is_some() || OPTIONAL.contains(&property),
        });
        let mut changed = fields.iter().filter(|field| differs(field.member()));
        let written = changed.try_for_each(|field| field.write(line, new.get(field.member()), self.syntax));
        written
            .filter(|()| is_complete)
            .ok_or_else(|| invalid(property))?;
        if read_line(line, fields).is_none() {
            return Ok(false);
        }
        if line.param(self.syntax.id_param()).is_some() || self.syntax.implied_id(line) != id {
            line.set_param(self.syntax.id_param(), id);
        }
        if differs("label") && self.syntax != LineSyntax::Calendar {
            let label = new
                .get("label")
                .map_or(Some(""), Value::as_str)
                .ok_or_else(|| invalid(property))?;
            let unused = || format!("item{}", digest(&format!("{property}/{id}")));
            let group = line.group().map_or_else(unused, str::to_owned);
            *line = line.clone().with_group(&group);
            labels.insert(group, label.to_owned());
        }
        Ok(true)
    }

    /// Writes `keywords`.
    pub(crate) fn write_keywords(&mut self) -> Result<()> {
        if self.changes("keywords") {
            let keywords = keys_of(self.new.get("keywords")).ok_or_else(|| invalid("keywords"))?;
            match keywords.is_empty() {
                true => self.component.remove("CATEGORIES"),
                false => self.component.set(Property::from_list("CATEGORIES", &keywords)),
            }
        }
        Ok(())
    }

    /// Writes a JSON map whose keys are stored as the values of vCard or iCalendar lines, one line for each key. `read` converts a line
    /// to a map entry, and `write` converts an entry to a line.
    pub(crate) fn write_keyed(
        &mut self,
        property: &str,
        read: impl Fn(&Property) -> Option<(String, Value)>,
        write: impl Fn(&str, &Value) -> Option<Property>,
    ) -> Result<()> {
        if !self.changes(property) {
            return Ok(());
        }
        let (wanted, old, mut kept) = (self.wanted(property)?, self.old.get(property), BTreeSet::new());
        let is_same = |key: &String| wanted.get(key) == old.and_then(|entries| entries.get(key));
        let is_kept = |line: &Property| read(line).is_none_or(|(key, _)| is_same(&key) && kept.insert(key));
        self.component.properties.retain(is_kept);
        for (key, entry) in wanted.iter().filter(|(key, _)| !kept.contains(*key)) {
            self.component
                .push(write(key, entry).ok_or_else(|| invalid(property))?);
        }
        Ok(())
    }

    /// Writes `relatedTo`.
    pub(crate) fn write_relations(&mut self, (name, param): (&str, &str)) -> Result<()> {
        let write = |key: &str, entry: &Value| {
            let kinds = keys_of(entry.as_object()?.get("relation"))?.into_iter();
            Some(kinds.fold(Property::from_text(name, key), |line, kind| {
                line.with_param(param, kind)
            }))
        };
        self.write_keyed("relatedTo", |line| relation(line, (name, param)), write)
    }
}

fn relation(line: &Property, (name, param): (&str, &str)) -> Option<(String, Value)> {
    let kinds = || set_of(values(line, param).map(str::to_ascii_lowercase));
    let entry = || kinds().map_or(json!({}), |kinds| json!({ "relation": kinds }));
    (line.name() == name).then(|| (line.text(), entry()))
}

/// Reads the JSON properties `keywords` (from CATEGORIES) and `relatedTo`. `relations` names the line that holds a relation, and its
/// parameter with the kinds of relation.
pub(crate) fn read_links(component: &Component, relations: (&str, &str), object: &mut JsObject) {
    put(
        object,
        "keywords",
        set_of(component.all("CATEGORIES").flat_map(Property::list)),
    );
    let related = component
        .properties
        .iter()
        .filter_map(|line| relation(line, relations));
    put(object, "relatedTo", filled(related.collect()));
}
