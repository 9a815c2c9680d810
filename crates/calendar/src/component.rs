//! The tree of components. Printing a parsed tree gives the same octets, except for the lines that were changed.

use std::borrow::Cow;

use crate::{CalendarError, Property, Result};

/// The deepest nesting of components. The deepest in the standards is the fourth: a location in an alarm.
pub(crate) const MAX_DEPTH: usize = 8;
/// The most lines and parameter values in one object. Each takes about 200 octets of memory.
pub(crate) const MAX_PARTS: usize = 100_000;
const PRODUCT: &str = "-//Angarium//Angarium//EN";
pub(crate) const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// A VCALENDAR, a VCARD, or a component in one. Names are passed and returned in upper case.
#[derive(Clone, Debug)]
pub struct Component {
    /// The component's properties, in order.
    pub properties: Vec<Property>,
    /// The nested components, in order.
    pub components: Vec<Component>,
    name: String,
    /// The lines BEGIN and END.
    pub(crate) delimiters: Box<[Property; 2]>,
}

impl PartialEq for Component {
    fn eq(&self, other: &Self) -> bool {
        (&self.name, &self.properties, &self.components)
            == (&other.name, &other.properties, &other.components)
    }
}

impl Eq for Component {}

impl Component {
    /// An empty component.
    pub fn new(name: &str) -> Self {
        let name = name.to_ascii_uppercase();
        Self {
            properties: Vec::new(),
            components: Vec::new(),
            delimiters: Box::new([Property::new("BEGIN", &name), Property::new("END", &name)]),
            name,
        }
    }

    /// A VCALENDAR without entries.
    pub fn calendar() -> Self {
        Self::new("VCALENDAR")
            .with(Property::new("VERSION", "2.0"))
            .with(Property::new("PRODID", PRODUCT))
    }

    /// A card of version 3.0, which all clients read.
    pub fn card(uid: &str) -> Self {
        let card = Self::new("VCARD").with(Property::new("VERSION", "3.0"));
        card.with(Property::new("PRODID", PRODUCT))
            .with(Property::from_text("UID", uid))
    }

    /// Reads exactly one object.
    pub fn parse(octets: &[u8]) -> Result<Self> {
        let [root] = <[Self; 1]>::try_from(Self::parse_all(octets)?)
            .map_err(|roots| CalendarError::Syntax(format!("{} objects instead of one", roots.len())))?;
        Ok(root)
    }

    /// Reads objects that follow each other. For files of any size, see [`split`](crate::split).
    pub fn parse_all(octets: &[u8]) -> Result<Vec<Self>> {
        let (mut roots, mut open, mut parts) = (Vec::new(), Vec::<Self>::new(), 0);
        for (octets, line) in lines(octets) {
            let mut property = Property::parse(&line)?;
            property.octets = Some(octets.into());
            parts += 1 + property.params().count();
            if parts > MAX_PARTS || open.len() > MAX_DEPTH {
                return Err(CalendarError::TooLarge);
            }
            let unexpected = || CalendarError::malformed("unexpected line", &String::from_utf8_lossy(&line));
            match property.name() {
                "BEGIN" => {
                    let mut component = Self::new(property.value().trim());
                    (*component.delimiters)[0] = property;
                    open.push(component);
                }
                "END" => {
                    let ended = open.pop_if(|last| last.name.eq_ignore_ascii_case(property.value().trim()));
                    let mut component = ended.ok_or_else(unexpected)?;
                    (*component.delimiters)[1] = property;
                    open.last_mut()
                        .map_or(&mut roots, |parent| &mut parent.components)
                        .push(component);
                }
                _ => {
                    let parent = open.last_mut().ok_or_else(unexpected)?;
                    property.position = parent.components.len();
                    parent.properties.push(property);
                }
            }
        }
        match open.last() {
            Some(component) => Err(CalendarError::malformed("END is missing", &component.name)),
            None => Ok(roots),
        }
    }

    /// Serialises the component to the bytes that are stored.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut output = Vec::new();
        self.write(&mut output, false);
        output
    }

    /// Like [`Self::to_bytes`], but as UTF-8: lines in another character set, or folded within a character, are written anew.
    pub fn to_text(&self) -> String {
        let mut output = Vec::new();
        self.write(&mut output, true);
        String::from_utf8_lossy(&output).into_owned()
    }

    pub(crate) fn write(&self, output: &mut Vec<u8>, utf8: bool) {
        let [begin, end] = &*self.delimiters;
        begin.write(output, utf8);
        let mut properties: Vec<_> = self.properties.iter().collect();
        properties.sort_by_key(|property| property.position);
        let mut components = self.components.iter().enumerate().peekable();
        for property in properties {
            while let Some((_, component)) = components.next_if(|(index, _)| *index < property.position) {
                component.write(output, utf8);
            }
            property.write(output, utf8);
        }
        components.for_each(|(_, component)| component.write(output, utf8));
        end.write(output, utf8);
    }

    /// The name, such as VEVENT.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The first property with this name.
    pub fn get(&self, name: &str) -> Option<&Property> {
        self.properties.iter().find(|property| property.name() == name)
    }

    /// The first property with this name, for changing it.
    pub fn get_mut(&mut self, name: &str) -> Option<&mut Property> {
        self.properties
            .iter_mut()
            .find(|property| property.name() == name)
    }

    /// All properties with this name.
    pub fn all<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a Property> {
        self.properties
            .iter()
            .filter(move |property| property.name() == name)
    }

    /// All properties with this name, for changing them.
    pub fn all_mut<'a>(&'a mut self, name: &str) -> impl Iterator<Item = &'a mut Property> {
        self.properties
            .iter_mut()
            .filter(move |property| property.name() == name)
    }

    /// The value of the first property with this name, still escaped.
    pub fn value(&self, name: &str) -> Option<&str> {
        self.get(name).map(Property::value)
    }

    /// The value of the first property with this name, unescaped.
    pub fn text(&self, name: &str) -> Option<String> {
        self.get(name).map(Property::text)
    }

    /// Whether the first property with this name has this value, ignoring case.
    pub fn is(&self, name: &str, value: &str) -> bool {
        self.value(name)
            .is_some_and(|first| first.trim().eq_ignore_ascii_case(value))
    }

    /// Puts `property` in place of all properties with its name, at the position of the first.
    pub fn set(&mut self, mut property: Property) {
        let mut seen = false;
        self.properties
            .retain(|old| old.name() != property.name() || !std::mem::replace(&mut seen, true));
        match self.get_mut(property.name()) {
            Some(old) if *old == property => {}
            Some(old) => {
                property.position = old.position;
                *old = property;
            }
            None => self.push(property),
        }
    }

    /// Sets the value of the first property with this name, and keeps its parameters.
    pub fn set_value(&mut self, name: &str, value: impl AsRef<str>) {
        match self.get_mut(name) {
            Some(property) => property.set_value(value),
            None => self.push(Property::new(name, value)),
        }
    }

    /// Sets the text of the first property with this name, and keeps its parameters. An empty text removes the property.
    pub fn set_text(&mut self, name: &str, text: impl AsRef<str>) {
        match self.get_mut(name) {
            _ if text.as_ref().is_empty() => self.remove(name),
            Some(property) => property.set_text(text),
            None => self.push(Property::from_text(name, text)),
        }
    }

    /// Adds a property, before the subcomponents.
    pub fn push(&mut self, mut property: Property) {
        property.position = 0;
        self.properties.push(property);
    }

    /// Returns the component with `property` added.
    pub fn with(mut self, property: Property) -> Self {
        self.push(property);
        self
    }

    /// Removes all properties with this name.
    pub fn remove(&mut self, name: &str) {
        self.properties.retain(|property| property.name() != name);
    }

    /// The subcomponents with this name.
    pub fn children<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a Self> {
        self.components
            .iter()
            .filter(move |component| component.name == name)
    }

    pub(crate) fn is_entry(&self) -> bool {
        self.name != "VTIMEZONE" && !self.name.starts_with("X-")
    }

    /// The events, tasks and so on of a VCALENDAR: all but time zones and private extensions.
    pub fn entries(&self) -> impl Iterator<Item = &Self> {
        self.components.iter().filter(|component| component.is_entry())
    }

    /// Like [`Self::entries`], but for changing the entries.
    pub fn entries_mut(&mut self) -> impl Iterator<Item = &mut Self> {
        self.components
            .iter_mut()
            .filter(|component| component.is_entry())
    }

    /// The entry without RECURRENCE-ID.
    pub fn master(&self) -> Option<&Self> {
        self.entries().find(|entry| entry.get("RECURRENCE-ID").is_none())
    }

    /// The entry without RECURRENCE-ID, for changing it.
    pub fn master_mut(&mut self) -> Option<&mut Self> {
        self.entries_mut()
            .find(|entry| entry.get("RECURRENCE-ID").is_none())
    }

    /// The master, or else the first override.
    pub fn main(&self) -> Option<&Self> {
        self.master().or_else(|| self.entries().next())
    }

    /// The master entry, or else the first override, for changing it.
    pub fn main_mut(&mut self) -> Option<&mut Self> {
        match self.master() {
            Some(_) => self.master_mut(),
            None => self.entries_mut().next(),
        }
    }

    /// The UID of a card, of an entry, or of the entries of a VCALENDAR, unless it is empty.
    pub fn uid(&self) -> Option<String> {
        let holder = if self.name == "VCALENDAR" {
            self.main()?
        } else {
            self
        };
        holder.text("UID").filter(|uid| !uid.is_empty())
    }

    /// The steps of a [`Budget`](crate::Budget) that copying this component takes.
    pub(crate) fn cost(&self) -> usize {
        let properties = self
            .properties
            .iter()
            .chain(&*self.delimiters)
            .map(Property::cost);
        properties.chain(self.components.iter().map(Self::cost)).sum()
    }
}

/// Splits the input into content lines. Each comes as its original bytes, which add up to the input, and unfolded.
pub(crate) fn lines(mut input: &[u8]) -> impl Iterator<Item = (&[u8], Cow<'_, [u8]>)> {
    let mut is_card = None;
    std::iter::from_fn(move || {
        let mut rest = input
            .strip_prefix(BYTE_ORDER_MARK)
            .unwrap_or(input)
            .trim_ascii_start();
        if input.trim_ascii_start().is_empty() {
            return None;
        }
        let mut line = Cow::Borrowed(take_line(&mut rest));
        // Quoted-printable soft line breaks are honoured only in cards. In a calendar they would hide lines from us that clients see.
        let is_card = *is_card.get_or_insert_with(|| line.trim_ascii().eq_ignore_ascii_case(b"BEGIN:VCARD"));
        let (mut last_octet, mut quoted_printable) = (line.last().copied(), (!is_card).then_some(false));
        while !rest.is_empty() {
            let mut after = rest;
            let next = take_line(&mut after);
            if last_octet == Some(b'=')
                && *quoted_printable.get_or_insert_with(|| is_quoted_printable(&line))
                && !next.eq_ignore_ascii_case(b"END:VCARD")
            {
                line.to_mut().pop();
                line.to_mut().extend(next);
            } else if let [b' ' | b'\t', continuation @ ..] = next {
                line.to_mut().extend(continuation);
            } else if !next.trim_ascii().is_empty() {
                break;
            }
            (last_octet, rest) = (next.last().copied(), after);
        }
        let octets = input.split_off(..input.len() - rest.len())?;
        Some((octets, line))
    })
}

/// Takes a physical line, and returns it without its end.
fn take_line<'a>(input: &mut &'a [u8]) -> &'a [u8] {
    let length = memchr::memchr(b'\n', input).map_or(input.len(), |index| index + 1);
    let mut line = input.split_off(..length).unwrap_or_default();
    while let [rest @ .., b'\r' | b'\n'] = line {
        line = rest;
    }
    line
}

/// Whether a line is encoded as quoted-printable. In vCard 2.1, such a line continues after `=` without a leading space.
pub(crate) fn is_quoted_printable(line: &[u8]) -> bool {
    let head = line.split(|octet| *octet == b':').next().unwrap_or_default();
    let mut words = head.split(|octet| matches!(octet, b';' | b'='));
    words.any(|word| word.eq_ignore_ascii_case(b"QUOTED-PRINTABLE"))
}
