//! How a member of a JSON object corresponds to the value or to a parameter of a line.

use calendar::{Component, Property, When, jiff::Timestamp};
use serde_json::Value;

use crate::{
    error::{Result, invalid},
    json::{JsObject, keys_of, set_of},
};

/// The format in which content lines are written: iCalendar, or a version of vCard.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LineSyntax {
    Calendar,
    /// vCard 2.1 or 3.0.
    Card3,
    Card4,
}

/// Pairs of a word in a content line and its equivalent in JSON.
pub(crate) type WordPairs = &'static [(&'static str, &'static str)];

/// The type of a value.
#[derive(Clone, Copy)]
pub(crate) enum ValueFormat {
    Text,
    /// Text that is written without escapes.
    Uri,
    /// Any token; in JSON in lower case.
    Token,
    Words(WordPairs),
    /// An integer up to this maximum.
    Number(u64),
    Flag,
    /// A time in UTC.
    Instant,
}

impl ValueFormat {
    fn read(self, text: &str) -> Option<Value> {
        let word = Some(text.trim()).filter(|it| !it.is_empty())?;
        Some(match self {
            Self::Text => text.into(),
            Self::Uri => word.into(),
            Self::Token => word.to_ascii_lowercase().into(),
            Self::Words(words) => words.iter().find(|it| it.0.eq_ignore_ascii_case(word))?.1.into(),
            Self::Number(most) => word.parse::<u64>().ok().filter(|it| *it <= most)?.into(),
            Self::Flag => word.eq_ignore_ascii_case("TRUE").then_some(true)?.into(),
            Self::Instant => format!("{}Z", When::parse(word, None)?.civil()).into(),
        })
    }

    /// Converts a JSON value to the unescaped text for a line; `None` for an invalid value.
    pub(crate) fn write(self, value: &Value) -> Option<String> {
        let text = value.as_str();
        match self {
            Self::Text => text.map(str::to_owned),
            Self::Uri => text
                .filter(|it| !it.contains(char::is_control))
                .map(str::to_owned),
            Self::Token => text
                .filter(|it| !it.contains(char::is_control))
                .map(str::to_ascii_uppercase),
            Self::Words(words) => Some(words.iter().find(|it| text == Some(it.1))?.0.to_owned()),
            Self::Number(most) => value.as_u64().filter(|it| *it <= most).map(|it| it.to_string()),
            Self::Flag => value.as_bool().map(|it| it.to_string().to_ascii_uppercase()),
            Self::Instant => Some(When::utc(text?.parse::<Timestamp>().ok()?.as_second()).to_string()),
        }
    }
}

type CustomReader = fn(&Property) -> Option<Value>;
type CustomWriter = fn(&mut Property, Option<&Value>, LineSyntax) -> Option<()>;

/// Maps a JSON member to the value or a parameter of a content line. The first field of each variant is the member's name.
#[derive(Clone, Copy)]
pub(crate) enum LineField {
    Content(&'static str, ValueFormat),
    Param(&'static str, &'static str, ValueFormat),
    /// A JSON set of the values of a parameter. Only the listed words count, or all values if none are listed.
    Params(&'static str, &'static str, WordPairs),
    /// A member with a fixed value, which the name of the line implies.
    Constant(&'static str, &'static str),
    Custom(&'static str, CustomReader, CustomWriter),
}

impl LineField {
    pub(crate) const fn member(self) -> &'static str {
        match self {
            Self::Content(member, _)
            | Self::Param(member, ..)
            | Self::Params(member, ..)
            | Self::Constant(member, _)
            | Self::Custom(member, ..) => member,
        }
    }

    pub(crate) fn read(self, line: &Property) -> Option<Value> {
        match self {
            Self::Content(_, format) => format.read(&line.text()),
            Self::Param(_, name, format) => format.read(line.param(name)?),
            Self::Params(_, name, words) => set_of(values(line, name).filter_map(|value| {
                let known = words.iter().find(|it| it.0.eq_ignore_ascii_case(value));
                known.map(|it| it.1).or(words.is_empty().then_some(value))
            })),
            Self::Constant(_, value) => Some(value.into()),
            Self::Custom(_, read, _) => read(line),
        }
    }

    /// Writes this member's JSON value into the line. `None` if the value is invalid.
    pub(crate) fn write(self, line: &mut Property, value: Option<&Value>, syntax: LineSyntax) -> Option<()> {
        match (self, value) {
            (Self::Content(..), None) => line.set_value(""),
            (Self::Content(_, format @ ValueFormat::Uri), Some(value)) => {
                line.set_value(format.write(value)?)
            }
            (Self::Content(_, format), Some(value)) => line.set_text(format.write(value)?),
            (Self::Param(_, name, _), None) => line.remove_param(name),
            (Self::Param(_, name, format), Some(value)) => line.set_param(name, format.write(value)?),
            (Self::Params(_, name, words), _) => {
                let is_ours =
                    |value: &str| words.is_empty() || words.iter().any(|it| it.0.eq_ignore_ascii_case(value));
                let added = keys_of(value)?.into_iter().filter_map(|key| {
                    let known = words.iter().find(|it| it.1 == key);
                    known.map(|it| it.0).or(words.is_empty().then_some(key))
                });
                replace_values(line, name, is_ours, added);
            }
            (Self::Constant(..), _) => {}
            (Self::Custom(_, _, write), _) => write(line, value, syntax)?,
        }
        Some(())
    }
}

pub(crate) fn values<'a>(line: &'a Property, name: &'a str) -> impl Iterator<Item = &'a str> {
    line.params().filter(move |it| it.0 == name).map(|it| it.1)
}

/// Removes the values of the parameter `name` for which `is_replaced` is true, and appends the values in `added`.
pub(crate) fn replace_values<'a>(
    line: &mut Property,
    name: &str,
    is_replaced: impl Fn(&str) -> bool,
    added: impl IntoIterator<Item = &'a str>,
) {
    let kept = values(line, name).filter(|it| !is_replaced(it));
    let kept: Vec<_> = kept.map(str::to_owned).collect();
    line.remove_param(name);
    kept.iter().for_each(|value| line.add_param(name, value));
    added.into_iter().for_each(|value| line.add_param(name, value));
}

/// The URI of a photo, key or attachment. Data in the line becomes a `data:` URL.
pub(crate) const fn resource(member: &'static str) -> LineField {
    LineField::Custom(member, read_resource, write_resource)
}

fn read_resource(line: &Property) -> Option<Value> {
    if !line.has_param("ENCODING", "B") && !line.has_param("ENCODING", "BASE64") {
        return ValueFormat::Uri.read(&line.text());
    }
    let subtype = values(line, "TYPE").find(|it| !["pref", "home", "work"].contains(&&*it.to_lowercase()));
    let media_type = match (
        line.param("MEDIATYPE").or(line.param("FMTTYPE")).or(subtype),
        line.name(),
    ) {
        (Some(whole), _) if whole.contains('/') => whole.to_owned(),
        (subtype, "PHOTO" | "LOGO") => format!("image/{}", subtype.unwrap_or("jpeg")),
        (Some(subtype), "SOUND") => format!("audio/{subtype}"),
        _ => "application/octet-stream".to_owned(),
    };
    let data = Some(line.value().replace([' ', '\t'], "")).filter(|it| !it.is_empty())?;
    Some(format!("data:{};base64,{data}", media_type.to_ascii_lowercase()).into())
}

fn write_resource(line: &mut Property, value: Option<&Value>, syntax: LineSyntax) -> Option<()> {
    let uri = ValueFormat::Uri.write(value?)?;
    if line.param("ENCODING").is_some() {
        ["ENCODING", "TYPE"]
            .into_iter()
            .for_each(|name| line.remove_param(name));
    }
    line.remove_param("VALUE");
    match uri.strip_prefix("data:").and_then(|it| it.split_once(";base64,")) {
        Some((media_type, data)) if syntax == LineSyntax::Card3 => {
            line.set_param("ENCODING", "b");
            let subtype = media_type.strip_prefix("image/").unwrap_or(media_type);
            line.set_param("TYPE", subtype.to_ascii_uppercase());
            line.set_value(data);
        }
        // CalDAV clients do not open a `data:` URL.
        Some((media_type, data)) if line.name() == "ATTACH" => {
            line.set_param("FMTTYPE", media_type);
            line.set_param("ENCODING", "BASE64");
            line.set_param("VALUE", "BINARY");
            line.set_value(data);
        }
        _ => {
            if syntax == LineSyntax::Card3 || line.name() == "IMAGE" {
                line.set_param("VALUE", "URI");
            }
            line.set_value(uri);
        }
    }
    Some(())
}

/// A JSON property that corresponds to the value of one line: the property's name, the line's name, and the format.
pub(crate) type SingleLine = (&'static str, &'static str, ValueFormat);

pub(crate) fn read_singles(component: &Component, table: &[SingleLine], object: &mut JsObject) {
    for (property, name, format) in table {
        object.extend(
            component
                .text(name)
                .and_then(|it| Some(((*property).to_owned(), format.read(&it)?))),
        );
    }
}

/// Edits a component, given the JSON that its lines represent now and the JSON that they should represent.
pub(crate) struct LineEditor<'a> {
    pub component: &'a mut Component,
    pub old: &'a JsObject,
    pub new: &'a JsObject,
    pub syntax: LineSyntax,
}

impl<'a> LineEditor<'a> {
    pub(crate) fn changes(&self, property: &str) -> bool {
        self.old.get(property) != self.new.get(property)
    }

    /// The members that a JSON property, which must be an object, should have after the edit.
    pub(crate) fn wanted(&self, property: &str) -> Result<JsObject> {
        let wanted = self
            .new
            .get(property)
            .map(|it| it.as_object().ok_or_else(|| invalid(property)));
        Ok(wanted.transpose()?.cloned().unwrap_or_default())
    }

    pub(crate) fn write_singles(&mut self, table: &[SingleLine]) -> Result<()> {
        for &(property, name, format) in table {
            if !self.changes(property) {
                continue;
            }
            let text = self
                .new
                .get(property)
                .map(|it| format.write(it).ok_or_else(|| invalid(property)));
            match (text.transpose()?.unwrap_or_default(), format) {
                (uri, ValueFormat::Uri) if !uri.is_empty() => self.component.set_value(name, uri),
                (text, _) => self.component.set_text(name, text),
            }
        }
        Ok(())
    }
}
