//! Reads lines and components where [`Component::parse`] would refuse the whole object.

use std::borrow::Cow;

use encoding_rs::Encoding;

use super::Repairs;
use crate::{
    CalendarError, Component, EntryKind, Property, Result,
    component::{BYTE_ORDER_MARK, MAX_DEPTH, is_quoted_printable, lines},
    property::{Dialect, is_name_char, split_unquoted},
};

/// Properties into which programs write line breaks without escaping them.
const LONG_TEXTS: [&str; 6] = [
    "DESCRIPTION",
    "LOCATION",
    "COMMENT",
    "NOTE",
    "LABEL",
    "X-ALT-DESC",
];
/// The most line breaks in the parameters of one property, as in a postal address.
const MAX_PARAMETER_BREAKS: usize = 8;

/// A content line, with the lines that belong to it although they are not folded.
struct Line<'a> {
    /// The original bytes of the line; `None` if it cannot be stored as it was read.
    original: Option<&'a [u8]>,
    text: Cow<'a, [u8]>,
    open_end: OpenEnd,
}

/// The part of a content line that the next physical line may continue, if that line is not a property itself.
#[derive(Clone, Copy)]
enum OpenEnd {
    Nothing,
    Text,
    Base64,
    QuotedPrintable,
    /// The parameters are still open: the value has not begun after this many line breaks.
    Parameters(usize),
}

impl OpenEnd {
    fn of(line: &[u8]) -> Self {
        if !looks_like_property(line) {
            return Self::Nothing;
        }
        let Some((head, _)) = split_unquoted(line, b':') else {
            return if line.contains(&b';') {
                Self::Parameters(0)
            } else {
                Self::Nothing
            };
        };

        let mut words = head.split(|byte| matches!(byte, b';' | b'='));
        if is_quoted_printable(line) {
            Self::QuotedPrintable
        } else if words.any(|word| word.eq_ignore_ascii_case(b"BASE64") || word == b"b") {
            Self::Base64
        } else if LONG_TEXTS
            .iter()
            .any(|name| name.as_bytes() == split_name(line).0)
        {
            Self::Text
        } else {
            Self::Nothing
        }
    }
}

impl Line<'_> {
    /// Appends the next line if it belongs to this one.
    fn absorb(&mut self, next: &[u8]) -> bool {
        let is_base64 = |byte: &u8| byte.is_ascii_alphanumeric() || b"+/= \t".contains(byte);
        let has_place = || memchr::memmem::find(next, b":geo:").is_some();
        match self.open_end {
            OpenEnd::Text if is_prose(next) => self.text.to_mut().push(b'\n'),
            OpenEnd::Base64 if next.iter().all(is_base64) => {}
            OpenEnd::QuotedPrintable if self.text.ends_with(b"=") && !looks_like_property(next) => {
                self.text.to_mut().pop();
            }
            OpenEnd::Parameters(breaks) if !looks_like_property(next) || has_place() => {
                self.text.to_mut().push(b'\n');
                let has_value = split_unquoted(&[&*self.text, next].concat(), b':').is_some();
                self.open_end = if has_value || breaks + 1 == MAX_PARAMETER_BREAKS {
                    OpenEnd::Nothing
                } else {
                    OpenEnd::Parameters(breaks + 1)
                };
            }
            _ => return false,
        }

        self.text.to_mut().extend(next);
        self.original = None;
        true
    }
}

/// Splits a line into its presumed property name, without the group, and the rest.
fn split_name(line: &[u8]) -> (&[u8], &[u8]) {
    let length = line
        .iter()
        .take_while(|byte| is_name_char(char::from(**byte)))
        .count();
    let (name, rest) = line.split_at(length);
    (name.rsplit(|byte| *byte == b'.').next().unwrap_or(name), rest)
}

/// Whether a line begins with a name in capitals, as programs write it.
fn looks_like_property(line: &[u8]) -> bool {
    let (name, rest) = split_name(line);
    let is_capital =
        name.first().is_some_and(u8::is_ascii_uppercase) && !name.iter().any(u8::is_ascii_lowercase);
    name.starts_with(b"X-") || (is_capital && matches!(rest.trim_ascii_start().first(), Some(b':' | b';')))
}

/// Whether a line is free text that continues the previous value, and not a new property. "Phone: 123" and "https://example.org" count
/// as text, although they could be parsed as properties.
fn is_prose(line: &[u8]) -> bool {
    let rest = split_name(line).1;
    let is_property = !rest.starts_with(b": ") && !rest.starts_with(b"://") && Property::parse(line).is_ok();
    !is_property && !looks_like_property(line)
}

/// Whether a BEGIN or END line names its component in a way that can be written again. True for all other properties.
fn has_usable_name(property: &Property) -> bool {
    let name = property.value().trim();
    !matches!(property.name(), "BEGIN" | "END") || (!name.is_empty() && name.chars().all(is_name_char))
}

/// Reads the parts of one item.
pub(crate) struct LenientReader {
    code_page: Option<&'static Encoding>,
    /// How many more lines and parameters the reader may read.
    room: usize,
    pub(crate) repairs: Repairs,
}

impl LenientReader {
    pub(crate) fn new(code_page: Option<&'static Encoding>, room: usize) -> Self {
        Self {
            code_page,
            room,
            repairs: Repairs::default(),
        }
    }

    /// Reads one component. With `ends_input`, an entry without an END is refused: the rest of it may be missing.
    pub(crate) fn read(&mut self, input: &[u8], ends_input: bool) -> Result<Component> {
        let lines = self.join(input)?;
        let is_version = |line: &Line<'_>| line.text.trim_ascii().eq_ignore_ascii_case(b"VERSION:2.1");
        let dialect = Dialect {
            code_page: self.code_page,
            is_old_card: lines.iter().any(is_version),
        };

        let mut tree = Tree::default();
        let mut has_ended = false;
        for line in lines {
            let Some(property) = self.property(&line, dialect).filter(has_usable_name) else {
                tree.add_unreadable(&dialect.decode(&line.text, None), &mut self.repairs);
                continue;
            };
            self.spend(property.params().count())?;
            has_ended = property.name() == "END";
            match property.name() {
                "BEGIN" => tree.begin(property, &mut self.repairs)?,
                "END" => tree.end(property, &mut self.repairs),
                _ => tree.add(property, &mut self.repairs),
            }
        }

        let is_cut = |open: &&Component| ends_input && !has_ended && open.name() != "VCALENDAR";
        if let Some(open) = tree.open.last().filter(is_cut) {
            return Err(CalendarError::Syntax(format!(
                "it is cut off: END:{:.60} is missing",
                open.name()
            )));
        }
        tree.close_to(0, &mut self.repairs);
        match <[Component; 1]>::try_from(tree.roots) {
            Ok([root]) => Ok(root),
            Err(roots) if roots.is_empty() => Err(CalendarError::Syntax(
                "it is neither iCalendar nor vCard".to_owned(),
            )),
            Err(roots) => Err(CalendarError::Syntax(format!(
                "{} objects instead of one",
                roots.len()
            ))),
        }
    }

    fn spend(&mut self, parts: usize) -> Result<()> {
        self.room = self.room.checked_sub(parts).ok_or(CalendarError::TooLarge)?;
        Ok(())
    }

    fn join<'a>(&mut self, input: &'a [u8]) -> Result<Vec<Line<'a>>> {
        let mut joined = Vec::<Line<'_>>::new();
        for (original, text) in lines(input).filter(|(_, text)| !text.is_empty()) {
            self.spend(1)?;
            if joined.last_mut().is_some_and(|last| last.absorb(&text)) {
                self.repairs.routine("lines that were not folded were joined");
                continue;
            }

            let original = original.strip_prefix(BYTE_ORDER_MARK).unwrap_or(original);
            joined.push(Line {
                original: Some(original.trim_ascii_start()),
                open_end: OpenEnd::of(&text),
                text,
            });
        }
        Ok(joined)
    }

    fn property(&mut self, line: &Line<'_>, dialect: Dialect) -> Option<Property> {
        let Ok(mut property) = Property::parse_in(&line.text, dialect) else {
            // Perhaps the line is unreadable only because a space follows the property's name. Try again without it.
            let rest = split_name(&line.text).1;
            let closed = [line.text.strip_suffix(rest)?, rest.trim_ascii_start()].concat();
            return Property::parse_in(&closed, dialect)
                .ok()
                .filter(|_| looks_like_property(&line.text));
        };

        // Keep the original bytes only for plain UTF-8: clients are told that objects are UTF-8, and only vCard 2.1 has
        // quoted-printable.
        let is_plain = str::from_utf8(&line.text).is_ok() && !is_quoted_printable(&line.text);
        property.octets = line.original.filter(|_| is_plain).map(Into::into);
        if !is_plain && property.value().contains(char::REPLACEMENT_CHARACTER) {
            self.repairs.add(format!(
                "{:.60} has characters that cannot be read",
                property.name()
            ));
        }
        Some(property)
    }
}

/// The components that have been read.
#[derive(Default)]
struct Tree {
    roots: Vec<Component>,
    open: Vec<Component>,
}

impl Tree {
    fn begin(&mut self, line: Property, repairs: &mut Repairs) -> Result<()> {
        let mut component = Component::new(line.value().trim());
        (*component.delimiters)[0] = line;

        // Entries and time zones are never nested in each other. Cards can be: the AGENT of a card is a card.
        let is_outer = |it: &Component| EntryKind::of(it.name()).is_some() || it.name() == "VTIMEZONE";
        let is_sibling = |open: &Component| {
            (is_outer(open) && is_outer(&component))
                || (open.name() == "VALARM" && component.name() == "VALARM")
        };
        if let Some(depth) = self.open.iter().position(is_sibling) {
            self.close_to(depth, repairs);
        }

        // An event or a zone that is read by itself gets a VCALENDAR around it.
        let outermost = self.open.first().unwrap_or(&component);
        let is_part = !matches!(outermost.name(), "VCALENDAR" | "VCARD");
        if self.open.len() + usize::from(is_part) >= MAX_DEPTH {
            return Err(CalendarError::TooLarge);
        }
        self.open.push(component);
        Ok(())
    }

    fn end(&mut self, line: Property, repairs: &mut Repairs) {
        let is_ended = |open: &Component| open.name().eq_ignore_ascii_case(line.value().trim());
        let Some(depth) = self.open.iter().rposition(is_ended) else {
            repairs.add(format!("END:{:.60} has no BEGIN and was left out", line.value()));
            return;
        };

        self.close_to(depth + 1, repairs);
        if let Some(mut component) = self.open.pop() {
            (*component.delimiters)[1] = line;
            self.attach(component);
        }
    }

    /// Closes the innermost open components, whose END lines are missing, until only `depth` components are open.
    fn close_to(&mut self, depth: usize, repairs: &mut Repairs) {
        while self.open.len() > depth
            && let Some(component) = self.open.pop()
        {
            repairs.add(format!("END:{:.60} was missing", component.name()));
            self.attach(component);
        }
    }

    fn attach(&mut self, component: Component) {
        match self.open.last_mut() {
            Some(parent) => parent.components.push(component),
            None => self.roots.push(component),
        }
    }

    fn add(&mut self, mut property: Property, repairs: &mut Repairs) {
        let Some(parent) = self.open.last_mut() else {
            repairs.add(format!(
                "{:.60} is outside of the object and was left out",
                property.name()
            ));
            return;
        };
        property.position = parent.components.len();
        parent.properties.push(property);
    }

    fn add_unreadable(&mut self, line: &str, repairs: &mut Repairs) {
        let kept = repairs.set_aside(line);
        let is_item = |it: &Component| it.name() == "VCARD" || EntryKind::of(it.name()).is_some();
        if self.open.last().is_some_and(is_item) {
            self.add(kept, repairs);
        }
    }
}
