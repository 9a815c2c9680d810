//! A vCard as a Card of JSContact. RFC 9555

use calendar::{Component, Property, When, card_name, jiff::civil::Date};
use serde_json::{Value, json};

use crate::{
    entries::{EntryLine, read_entries, read_links},
    error::{Result, invalid},
    field::{
        LineEditor,
        LineField::{self, Constant, Content, Custom, Param, Params},
        LineSyntax, SingleLine,
        ValueFormat::{Instant, Number, Text, Token, Uri},
        read_singles, replace_values, resource,
    },
    json::{JsObject, filled, put, string},
    jsprop,
};

const SINGLES: &[SingleLine] = &[
    ("uid", "UID", Text),
    ("prodId", "PRODID", Text),
    ("created", "CREATED", Instant),
    ("updated", "REV", Instant),
    ("language", "LANGUAGE", Uri),
];
const RELATIONS: (&str, &str) = ("RELATED", "TYPE");
/// The names of a property in vCard 4.0, and in Apple's extension of vCard 3.0.
const KIND: [&str; 2] = ["KIND", "X-ADDRESSBOOKSERVER-KIND"];
const MEMBER: [&str; 2] = ["MEMBER", "X-ADDRESSBOOKSERVER-MEMBER"];

const CONTEXTS: LineField = Params("contexts", "TYPE", &[("HOME", "private"), ("WORK", "work")]);
const PREF: LineField = Custom("pref", read_pref, write_pref);
const URI: LineField = Content("uri", Uri);
const DATA: LineField = resource("uri");
const MEDIA_TYPE: LineField = Param("mediaType", "MEDIATYPE", Text);
const DATE: LineField = Custom("date", read_date, write_date);
const SERVICE: LineField = Param("service", "SERVICE-TYPE", Text);
const USER: LineField = Param("user", "USERNAME", Text);

#[rustfmt::skip]
const ENTRIES: &[EntryLine] = &[
    ("emails", "EMAIL", &[Content("address", Text), CONTEXTS, PREF]),
    ("phones", "TEL", &[Content("number", Uri), CONTEXTS, PREF, Params("features", "TYPE", &[
        ("CELL", "mobile"), ("VOICE", "voice"), ("FAX", "fax"), ("PAGER", "pager"), ("TEXT", "text"),
        ("TEXTPHONE", "textphone"), ("VIDEO", "video"), ("MAIN-NUMBER", "main-number"),
    ])]),
    ("addresses", "ADR", &[
        Custom("components", |line| read_components(line, ADDRESS), |line, it, _| write_components(line, it, ADDRESS)),
        Param("full", "LABEL", Text), Param("countryCode", "CC", Text), Param("coordinates", "GEO", Uri),
        Param("timeZone", "TZ", Text), CONTEXTS, PREF,
    ]),
    ("nicknames", "NICKNAME", &[Content("name", Text), CONTEXTS, PREF]),
    ("organizations", "ORG", &[
        Custom("name", read_organization, write_organization), Custom("units", read_units, write_units), CONTEXTS,
    ]),
    ("titles", "ROLE", &[Content("name", Text), Constant("kind", "role")]),
    ("titles", "TITLE", &[Content("name", Text), Constant("kind", "title")]),
    ("titles", "TITLE", &[Content("name", Text)]),
    ("notes", "NOTE", &[Content("note", Text), Param("created", "CREATED", Instant)]),
    ("anniversaries", "BDAY", &[DATE, Constant("kind", "birth")]),
    ("anniversaries", "ANNIVERSARY", &[DATE, Constant("kind", "wedding")]),
    ("anniversaries", "DEATHDATE", &[DATE, Constant("kind", "death")]),
    ("onlineServices", "IMPP", &[URI, Constant("vCardName", "impp"), SERVICE, USER, CONTEXTS, PREF]),
    ("onlineServices", "SOCIALPROFILE", &[URI, SERVICE, USER, CONTEXTS, PREF]),
    ("preferredLanguages", "LANG", &[Content("language", Uri), CONTEXTS, PREF]),
    ("links", "CONTACT-URI", &[URI, Constant("kind", "contact"), CONTEXTS, PREF]),
    ("links", "URL", &[URI, MEDIA_TYPE, CONTEXTS, PREF]),
    ("media", "PHOTO", &[DATA, Constant("kind", "photo"), MEDIA_TYPE, PREF]),
    ("media", "LOGO", &[DATA, Constant("kind", "logo"), MEDIA_TYPE, PREF]),
    ("media", "SOUND", &[DATA, Constant("kind", "sound"), MEDIA_TYPE, PREF]),
    ("cryptoKeys", "KEY", &[DATA, MEDIA_TYPE, PREF]),
    ("calendars", "CALURI", &[URI, Constant("kind", "calendar"), MEDIA_TYPE, CONTEXTS, PREF]),
    ("calendars", "FBURL", &[URI, Constant("kind", "freeBusy"), MEDIA_TYPE, CONTEXTS, PREF]),
    ("schedulingAddresses", "CALADRURI", &[URI, CONTEXTS, PREF]),
    ("directories", "SOURCE", &[URI, Constant("kind", "entry"), MEDIA_TYPE, PREF]),
    ("directories", "ORG-DIRECTORY", &[URI, Constant("kind", "directory"), MEDIA_TYPE, PREF]),
    ("personalInfo", "EXPERTISE", &[Content("value", Text), Constant("kind", "expertise")]),
    ("personalInfo", "HOBBY", &[Content("value", Text), Constant("kind", "hobby")]),
    ("personalInfo", "INTEREST", &[Content("value", Text), Constant("kind", "interest")]),
];

/// Maps the fields of a vCard's N or ADR, in display order, to JSContact components: each field's position, and the component kinds
/// that are written to it. Reading a field gives the first kind. RFC 9554's extra fields repeat these, and few clients know them.
type ComponentKinds = &'static [(usize, &'static [&'static str])];

#[rustfmt::skip]
const NAME: ComponentKinds = &[
    (3, &["title"]), (1, &["given"]), (2, &["given2"]), (0, &["surname", "surname2"]), (4, &["credential", "generation"]),
];
#[rustfmt::skip]
const ADDRESS: ComponentKinds = &[
    (0, &["postOfficeBox"]), (1, &["apartment", "room", "floor", "building"]),
    (2, &["name", "number", "block", "direction", "landmark", "subdistrict", "district"]),
    (3, &["locality"]), (4, &["region"]), (5, &["postcode"]), (6, &["country"]),
];

fn syntax_of(card: &Component) -> LineSyntax {
    if card.is("VERSION", "4.0") {
        LineSyntax::Card4
    } else {
        LineSyntax::Card3
    }
}

/// Converts a vCard to a JSContact Card. The Card has no `uid` if the vCard has none.
pub fn read_card(card: &Component) -> JsObject {
    jsprop::read(card, read_lines(card))
}

fn read_lines(card: &Component) -> JsObject {
    let mut object = JsObject::from_iter([("@type".into(), "Card".into()), ("version".into(), "1.0".into())]);
    read_singles(card, SINGLES, &mut object);
    read_singles(card, &KIND.map(|name| ("kind", name, Token)), &mut object);
    put(&mut object, "name", read_name(card));
    put(
        &mut object,
        "members",
        filled(card.properties.iter().filter_map(member).collect()),
    );
    read_entries(card, ENTRIES, syntax_of(card), &mut object);
    read_links(card, RELATIONS, &mut object);
    object
}

/// Edits a vCard so that it corresponds to the JSContact Card `new`.
pub fn write_card(card: &mut Component, new: &JsObject) -> Result<()> {
    let (old, syntax) = (&read_card(card), syntax_of(card));
    let version = usize::from(syntax == LineSyntax::Card3);
    let mut editor = LineEditor {
        component: card,
        old,
        new,
        syntax,
    };
    editor.write_singles(SINGLES)?;
    if editor.changes("kind") {
        KIND.into_iter().for_each(|name| editor.component.remove(name));
        editor.write_singles(&[("kind", KIND.get(version).unwrap_or(&""), Token)])?;
        // Apple's clients recognise the value of KIND only in lower case.
        let lines = editor
            .component
            .properties
            .iter_mut()
            .filter(|line| KIND.contains(&line.name()));
        lines.for_each(|line| line.set_value(line.value().to_ascii_lowercase()));
    }
    editor.write_keyed("members", member, |uid, is_member| {
        let name = MEMBER.get(version).filter(|_| is_member == true)?;
        Some(match syntax == LineSyntax::Card3 && !uid.contains(':') {
            true => Property::new(name, format!("urn:uuid:{uid}")),
            false => Property::new(name, uid).with_param("VALUE", "uri"),
        })
    })?;
    editor.write_entries(ENTRIES)?;
    editor.write_keywords()?;
    editor.write_relations(RELATIONS)?;
    write_name(&mut editor)?;
    jsprop::write(card, &read_lines(card), new)
}

/// Reads a member of a contact group. Apple's clients put `urn:uuid:` before the UID of a member.
fn member(line: &Property) -> Option<(String, Value)> {
    let uri = MEMBER.contains(&line.name()).then(|| line.text())?;
    let is_prefixed = line.name() != "MEMBER" && line.param("VALUE").is_none();
    let uid = uri
        .strip_prefix("urn:uuid:")
        .filter(|_| is_prefixed)
        .unwrap_or(&uri);
    Some((uid.to_owned(), true.into()))
}

fn is_derived(card: &Component) -> bool {
    card.get("FN")
        .is_some_and(|line| line.has_param("DERIVED", "TRUE"))
}

fn read_name(card: &Component) -> Option<Value> {
    let components = card.get("N").and_then(|line| read_components(line, NAME));
    let has_full = !is_derived(card) && card.value("FN").is_some_and(|it| !it.trim().is_empty());
    let mut name = JsObject::new();
    put(
        &mut name,
        "full",
        (has_full || components.is_some()).then(|| card_name(card).into()),
    );
    put(&mut name, "components", components);
    filled(name)
}

/// Writes the name of a Card. A vCard needs FN, and in version 3.0 also N. FN follows the other lines until a client sets it.
fn write_name(editor: &mut LineEditor<'_>) -> Result<()> {
    let (name, is_changed) = (editor.wanted("name")?, editor.changes("name"));
    let old = |member| editor.old.get("name").and_then(|name| name.get(member));
    let (card, components) = (&mut *editor.component, name.get("components"));
    if old("components") != components || card.get("FN").or(card.get("N")).is_none() {
        let mut line = card.get("N").cloned().unwrap_or_else(|| Property::new("N", ""));
        write_components(&mut line, components, NAME).ok_or_else(|| invalid("name"))?;
        card.set(line);
    }
    if name.get("full").is_some_and(|full| !full.is_string()) {
        return Err(invalid("name"));
    }
    let full = string(&name, "full").filter(|full| !full.trim().is_empty());
    match full {
        Some(full) if old("full") != name.get("full") => card.set(Property::from_text("FN", full)),
        _ if is_derived(card) || card.get("FN").is_none() || (full.is_none() && is_changed) => {
            let mut others = Component::new("VCARD");
            let sources = ["N", "ORG", "EMAIL", "TEL"]
                .into_iter()
                .filter_map(|name| card.get(name));
            others.properties.extend(sources.cloned());
            card.set(Property::from_text("FN", card_name(&others)).with_param("DERIVED", "TRUE"));
        }
        _ => {}
    }
    Ok(())
}

/// The fields with their escapes, so that the commas of lists can be told from others.
fn raw_fields(line: &Property) -> Vec<&str> {
    let mut is_escaped = false;
    let fields = line.value().split(move |character| {
        let was_escaped = is_escaped;
        is_escaped = !was_escaped && character == '\\';
        character == ';' && !was_escaped
    });
    fields.collect()
}

fn read_components(line: &Property, kinds: ComponentKinds) -> Option<Value> {
    let (fields, mut components) = (raw_fields(line), Vec::new());
    for (position, kinds) in kinds {
        let field = Property::new("", fields.get(*position).unwrap_or(&""));
        // Few clients escape the commas in an address.
        let values = if line.name() == "N" {
            field.list()
        } else {
            vec![field.text()]
        };
        let values = values.iter().map(|it| it.trim()).filter(|it| !it.is_empty());
        components.extend(values.map(|value| json!({ "kind": kinds.first(), "value": value })));
    }
    (!components.is_empty()).then(|| components.into())
}

fn write_components(line: &mut Property, components: Option<&Value>, kinds: ComponentKinds) -> Option<()> {
    let mut fields = vec![Vec::new(); kinds.len()];
    for component in components.map_or(Some(&Vec::new()), Value::as_array)? {
        let (kind, value) = (
            component.get("kind")?.as_str()?,
            component.get("value")?.as_str()?,
        );
        if let Some((position, _)) = kinds.iter().find(|field| field.1.contains(&kind)) {
            fields
                .get_mut(*position)?
                .push(Property::from_text("", value).value().to_owned());
        }
    }
    let separator = if line.name() == "N" { "," } else { " " };
    let fields: Vec<_> = fields.iter().map(|values| values.join(separator)).collect();
    line.set_value(fields.join(";"));
    line.remove_param("JSCOMPS");
    Some(())
}

fn read_organization(line: &Property) -> Option<Value> {
    line.fields()
        .into_iter()
        .next()
        .filter(|it| !it.is_empty())
        .map(Value::from)
}

fn write_organization(line: &mut Property, name: Option<&Value>, _: LineSyntax) -> Option<()> {
    let mut fields = line.fields();
    name.map_or(Some(""), Value::as_str)?
        .clone_into(fields.first_mut()?);
    line.set_fields(&fields);
    Some(())
}

fn read_units(line: &Property) -> Option<Value> {
    let units = line.fields().into_iter().skip(1).filter(|it| !it.is_empty());
    let units: Vec<_> = units.map(|name| json!({ "name": name })).collect();
    (!units.is_empty()).then(|| units.into())
}

fn write_units(line: &mut Property, units: Option<&Value>, _: LineSyntax) -> Option<()> {
    let mut fields = line.fields();
    fields.truncate(1);
    for unit in units.map_or(Some(&Vec::new()), Value::as_array)? {
        fields.push(unit.get("name")?.as_str()?.to_owned());
    }
    line.set_fields(&fields);
    Some(())
}

fn read_pref(line: &Property) -> Option<Value> {
    let number = Param("pref", "PREF", Number(100)).read(line).filter(|it| it != 0);
    number.or_else(|| line.has_param("TYPE", "PREF").then(|| 1.into()))
}

fn write_pref(line: &mut Property, pref: Option<&Value>, syntax: LineSyntax) -> Option<()> {
    let is_type = syntax == LineSyntax::Card3 && pref.is_some_and(|it| it == 1);
    replace_values(
        line,
        "TYPE",
        |it| it.eq_ignore_ascii_case("PREF"),
        is_type.then_some("PREF"),
    );
    Param("pref", "PREF", Number(100)).write(line, pref.filter(|_| !is_type), syntax)
}

/// Reads a time in UTC, or a date that may lack its year or its day. RFC 6350 §4.3.1
fn read_date(line: &Property) -> Option<Value> {
    if let Some(When::Utc(time)) = line.when() {
        return Some(json!({ "@type": "Timestamp", "utc": format!("{time}Z") }));
    }
    let text = line
        .value()
        .trim()
        .split('T')
        .next()
        .filter(|it| !it.starts_with("---"))?;
    let digits = text
        .strip_prefix("--")
        .map_or(text.to_owned(), |rest| format!("0000{rest}"))
        .replace('-', "");
    let mut date = JsObject::new();
    for (member, range, most) in [("year", 0..4, 9999), ("month", 4..6, 12), ("day", 6..8, 31)] {
        let Some(digits) = digits.get(range) else { break };
        let number = digits.parse::<u16>().ok().filter(|it| *it <= most)?;
        let is_given = number != 0 && !line.has_param("X-APPLE-OMIT-YEAR", digits);
        put(&mut date, member, is_given.then(|| number.into()));
    }
    filled(date)
}

fn write_date(line: &mut Property, date: Option<&Value>, syntax: LineSyntax) -> Option<()> {
    let date = date?.as_object()?;
    let number = |member| date.get(member).map_or(Some(None), |it| it.as_i64().map(Some));
    let dash = if syntax == LineSyntax::Card3 { "-" } else { "" };
    let (year, month, day) = (number("year")?, number("month")?, number("day")?);
    // Check a date without a year against 2000, a leap year, so that 29 February is valid.
    let valid = Date::new(
        year.unwrap_or(2000).try_into().ok()?,
        month.unwrap_or(1).try_into().ok()?,
        day.unwrap_or(1).try_into().ok()?,
    );
    valid.ok().filter(|it| it.year() > 0)?;
    line.set_value(match (year, month, day) {
        (None, None, None) => Instant.write(date.get("utc")?)?,
        (Some(year), Some(month), Some(day)) => format!("{year:04}{dash}{month:02}{dash}{day:02}"),
        (None, Some(month), Some(day)) => format!("--{month:02}{dash}{day:02}"),
        (Some(year), Some(month), None) => format!("{year:04}-{month:02}"),
        (Some(year), None, None) => format!("{year:04}"),
        _ => return None,
    });
    ["VALUE", "X-APPLE-OMIT-YEAR"]
        .into_iter()
        .for_each(|name| line.remove_param(name));
    Some(())
}
