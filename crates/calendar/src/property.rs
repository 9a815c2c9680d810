//! One content line of iCalendar (RFC 5545 §3.1) or vCard (RFC 6350 §3.3, and version 2.1).

use encoding_rs::{Encoding, UTF_8, WINDOWS_1252};
use mail_parser::decoders::charsets::charset_decoder;

use crate::{CalendarError, Result};

/// The longest line that is written before folding, in bytes, without its line ending.
const LINE_LENGTH: usize = 75;
/// The most parameter values in one line.
const MAX_PARAMS: usize = 200;
/// Parameters whose values a comma always separates. In others, such as CN and TZID, clients forget the quotes.
const LIST_PARAMS: [&str; 4] = ["TYPE", "PID", "DISPLAY", "FEATURE"];

type Params = Vec<(String, Vec<String>)>;

/// A property. Until it is changed, it is printed as it was read. Equality ignores how it was written.
#[derive(Clone, Debug)]
pub struct Property {
    group: Option<String>,
    name: String,
    params: Params,
    value: String,
    /// The line as it was read, with its folding and the empty lines after it.
    pub(crate) octets: Option<Box<[u8]>>,
    /// How many subcomponents precede this property in its component.
    pub(crate) position: usize,
}

impl PartialEq for Property {
    fn eq(&self, other: &Self) -> bool {
        fn sorted(property: &Property) -> Vec<(&str, &str)> {
            let mut params: Vec<_> = property.params().collect();
            params.sort_unstable();
            params
        }
        (&self.name, &self.group, &self.value) == (&other.name, &other.group, &other.value)
            && sorted(self) == sorted(other)
    }
}

impl Eq for Property {}

impl Property {
    /// A property whose value needs no escaping. Control characters are removed.
    pub fn new(name: &str, value: impl AsRef<str>) -> Self {
        Self {
            group: None,
            name: name.to_ascii_uppercase(),
            params: Vec::new(),
            value: printable(value.as_ref()),
            octets: None,
            position: 0,
        }
    }

    /// A property of the type TEXT.
    pub fn from_text(name: &str, text: impl AsRef<str>) -> Self {
        Self::new(name, escape(text.as_ref()))
    }

    /// A structured property, such as N or ADR.
    pub fn from_fields(name: &str, fields: &[impl AsRef<str>]) -> Self {
        Self::new(name, join(fields, ";"))
    }

    /// A list of texts, such as CATEGORIES.
    pub fn from_list(name: &str, texts: &[impl AsRef<str>]) -> Self {
        Self::new(name, join(texts, ","))
    }

    /// Returns the property with this parameter set.
    pub fn with_param(mut self, name: &str, value: impl AsRef<str>) -> Self {
        self.add_param(name, value);
        self
    }

    /// Returns the property in a vCard group, such as `item1`.
    pub fn with_group(mut self, group: &str) -> Self {
        self.group = Some(group.chars().filter(|c| is_name_char(*c)).collect());
        self.octets = None;
        self
    }

    /// The name, in upper case.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The vCard group of the property, such as `item1`.
    pub fn group(&self) -> Option<&str> {
        self.group.as_deref()
    }

    /// The value with its escapes. Quoted-printable and character sets are decoded.
    pub fn value(&self) -> &str {
        &self.value
    }

    /// The value without escapes.
    pub fn text(&self) -> String {
        unescape(&self.value, None).concat()
    }

    /// The fields of a structured value, which semicolons separate.
    pub fn fields(&self) -> Vec<String> {
        unescape(&self.value, Some(';'))
    }

    /// The non-empty items of a list value, which commas separate.
    pub fn list(&self) -> Vec<String> {
        let mut texts = unescape(&self.value, Some(','));
        texts.retain(|text| !text.is_empty());
        texts
    }

    /// The mail address of an ORGANIZER or ATTENDEE, in lower case.
    pub fn address(&self) -> Option<String> {
        let bare = |uri: &str| {
            let uri = uri.trim().to_lowercase();
            let address = uri.strip_prefix("mailto:").unwrap_or(&uri);
            (address.contains('@') && !address.contains(':')).then(|| address.to_owned())
        };
        bare(&self.value).or_else(|| bare(self.param("EMAIL")?))
    }

    /// The name and value of each parameter, once for each of its values.
    pub fn params(&self) -> impl Iterator<Item = (&str, &str)> {
        let params = self.params.iter();
        params.flat_map(|(name, values)| values.iter().map(move |value| (name.as_str(), value.as_str())))
    }

    /// The first value of a parameter.
    pub fn param(&self, name: &str) -> Option<&str> {
        self.params().find(|param| param.0 == name).map(|param| param.1)
    }

    /// Whether a parameter has this value, in any case.
    pub fn has_param(&self, name: &str, value: &str) -> bool {
        self.params()
            .any(|param| param.0 == name && param.1.eq_ignore_ascii_case(value))
    }

    /// Makes this the only value of a parameter.
    pub fn set_param(&mut self, name: &str, value: impl AsRef<str>) {
        let values = self.params().filter(|param| param.0 == name).map(|param| param.1);
        if !values.eq([value.as_ref()]) {
            self.remove_param(name);
            self.add_param(name, value);
        }
    }

    /// Adds a value to a parameter.
    pub fn add_param(&mut self, name: &str, value: impl AsRef<str>) {
        let values = param_values(name, value.as_ref());
        match self.params.iter_mut().find(|param| param.0 == name) {
            Some(param) => param.1.extend(values),
            None => self.params.push((name.to_ascii_uppercase(), values)),
        }
        self.octets = None;
    }

    /// Removes all values of a parameter.
    pub fn remove_param(&mut self, name: &str) {
        if self.param(name).is_some() {
            self.params.retain(|param| param.0 != name);
            self.octets = None;
        }
    }

    /// Replaces the value with one that needs no escaping.
    pub fn set_value(&mut self, value: impl AsRef<str>) {
        if self.value != value.as_ref() {
            self.value = printable(value.as_ref());
            self.octets = None;
        }
    }

    /// Replaces the value with a text.
    pub fn set_text(&mut self, text: impl AsRef<str>) {
        if self.text() != text.as_ref() {
            self.set_value(escape(text.as_ref()));
        }
    }

    /// Replaces the value with a structured one.
    pub fn set_fields(&mut self, fields: &[impl AsRef<str>]) {
        if !self.fields().iter().eq(fields.iter().map(AsRef::as_ref)) {
            self.set_value(join(fields, ";"));
        }
    }

    /// The steps of a [`Budget`](crate::Budget) that copying or searching this property takes.
    pub(crate) fn cost(&self) -> usize {
        let params = self.params().map(|(name, value)| 32 + name.len() + value.len());
        1 + (self.name.len() + self.value.len() + params.sum::<usize>()) / 32
    }

    /// Reads an unfolded line.
    pub(crate) fn parse(line: &[u8]) -> Result<Self> {
        Self::parse_in(line, Dialect::default())
    }

    /// Reads an unfolded line in the given dialect. An LF in the line is a line break of its text.
    pub(crate) fn parse_in(line: &[u8], dialect: Dialect) -> Result<Self> {
        let malformed = || CalendarError::malformed("not a content line", &String::from_utf8_lossy(line));
        let (head, value) = split_unquoted(line, b':').ok_or_else(malformed)?;
        let (name, params) = split_unquoted(head, b';').unwrap_or((head, b""));
        let name = str::from_utf8(name).map_err(|_| malformed())?;
        let (group, name) = name
            .rsplit_once('.')
            .map_or((None, name), |(group, name)| (Some(group), name));
        let mut characters = name.chars().chain(group.unwrap_or_default().chars());
        if name.is_empty() || !characters.all(is_name_char) {
            return Err(malformed());
        }
        let mut property = Self::new(name, "");
        property.group = group.map(str::to_owned);
        property.params = parse_params(params, dialect)?;
        let charset = property.param("CHARSET").map(str::to_owned);
        property.remove_param("CHARSET");

        let is_quoted = property.has_param("ENCODING", "QUOTED-PRINTABLE");
        let mut text = if is_quoted {
            property.remove_param("ENCODING");
            let text = dialect.decode(&unquote(value), charset.as_deref());
            text.replace("\r\n", "\n").replace('\r', "\n")
        } else {
            dialect.decode(value, charset.as_deref())
        };
        if dialect.is_old_card {
            text = text.replace('\\', "\\\\").replace("\\\\;", "\\;");
        }
        if text.contains('\n') {
            text = text.replace('\n', "\\n");
        }
        property.value = text;
        Ok(property)
    }

    /// Appends the line. With `utf8`, a line that was read in another encoding is written anew.
    pub(crate) fn write(&self, output: &mut Vec<u8>, utf8: bool) {
        // The last line of a file need not have a line ending.
        if output.last().is_some_and(|last| *last != b'\n') {
            output.extend(b"\r\n");
        }
        match &self.octets {
            Some(octets) if !utf8 || str::from_utf8(octets).is_ok() => output.extend_from_slice(octets),
            _ => fold(&printable(&self.line()), output),
        }
    }

    pub(crate) fn line(&self) -> String {
        let mut line = self
            .group
            .as_ref()
            .map_or(String::new(), |group| format!("{group}."));
        line += &self.name;
        for (name, values) in &self.params {
            let values: Vec<_> = values.iter().map(|value| quote(value)).collect();
            line += &format!(";{name}={}", values.join(","));
        }
        line + ":" + &self.value
    }
}

/// The characters of a property's name. These are more than the grammar allows: KDE writes `X-messaging/xmpp-All`, others use
/// underscores.
pub(crate) fn is_name_char(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '-' | '_' | '/' | '.')
}

fn printable(text: &str) -> String {
    text.replace(
        |character: char| character.is_ascii_control() && character != '\t',
        "",
    )
}

fn fold(mut line: &str, output: &mut Vec<u8>) {
    let mut room = LINE_LENGTH;
    while line.len() > room {
        let (first, rest) = line.split_at(line.floor_char_boundary(room));
        output.extend(first.as_bytes());
        output.extend(b"\r\n ");
        (line, room) = (rest, LINE_LENGTH - 1);
    }
    output.extend(line.as_bytes());
    output.extend(b"\r\n");
}

/// Splits at the first `separator` outside of quotes. A quote opens only at the beginning of a value.
pub(crate) fn split_unquoted(text: &[u8], separator: u8) -> Option<(&[u8], &[u8])> {
    let (mut quoted, mut previous) = (false, b'=');
    let index = text.iter().position(|&octet| {
        if octet == b'"' {
            quoted = !quoted && matches!(previous, b'=' | b',');
        }
        previous = octet;
        octet == separator && !quoted
    })?;
    Some((text.get(..index)?, text.get(index + 1..)?))
}

fn parse_params(mut text: &[u8], dialect: Dialect) -> Result<Params> {
    let (mut params, mut count) = (Params::new(), 0);
    while !text.is_empty() {
        let param;
        (param, text) = split_unquoted(text, b';').unwrap_or((text, b""));
        let param = dialect.decode(param, None);
        let (name, value) = match param.split_once('=') {
            Some(pair) => pair,
            None if param.is_empty() => continue,
            // vCard 2.1 allows parameter values without a name, so the name is inferred from the value.
            None => match param.to_ascii_uppercase().as_str() {
                "QUOTED-PRINTABLE" | "BASE64" | "8BIT" | "7BIT" => ("ENCODING", param.as_str()),
                _ => ("TYPE", param.as_str()),
            },
        };
        count += 1 + value.matches(',').count();
        if count > MAX_PARAMS {
            return Err(CalendarError::TooLarge);
        }
        let name = name.trim().to_ascii_uppercase();
        let quoted = value.strip_prefix('"').and_then(|value| value.strip_suffix('"'));
        let values = quoted.unwrap_or(value).split("\",\"");
        let values = values
            .flat_map(|value| param_values(&name, &uncaret(value)))
            .collect();
        params.push((name, values));
    }
    Ok(params)
}

fn param_values(name: &str, value: &str) -> Vec<String> {
    match LIST_PARAMS.contains(&name) {
        true => value.split(',').map(str::to_owned).collect(),
        false => vec![value.to_owned()],
    }
}

/// Decodes a parameter value (RFC 6868).
fn uncaret(value: &str) -> String {
    if !value.contains('^') {
        return value.to_owned();
    }
    let parts = value
        .split("^^")
        .map(|part| part.replace("^n", "\n").replace("^'", "\""));
    parts.collect::<Vec<_>>().join("^")
}

fn quote(value: &str) -> String {
    let value = value.replace('^', "^^").replace('\n', "^n").replace('"', "^'");
    match value.contains([':', ';', ',']) {
        true => format!("\"{value}\""),
        false => value,
    }
}

/// What the parser must know about a file, because its lines do not say it: the character set and the escaping rules.
#[derive(Clone, Copy, Default)]
pub(crate) struct Dialect {
    /// The character set of text that is not UTF-8 and has no CHARSET, if it is not Windows-1252.
    pub(crate) code_page: Option<&'static Encoding>,
    /// Whether this is vCard 2.1, in which a backslash escapes only a semicolon.
    pub(crate) is_old_card: bool,
}

impl Dialect {
    /// Decodes bytes as UTF-8 if they are valid UTF-8, else in the named character set, else in the code page.
    pub(crate) fn decode(self, octets: &[u8], charset: Option<&str>) -> String {
        // ISO-2022-JP has only 7 bits, and begins with an escape.
        let is_escaped = charset.is_some() && octets.contains(&0x1b);
        if let Some(text) = str::from_utf8(octets).ok().filter(|_| !is_escaped) {
            return text.to_owned();
        }

        let label = charset.unwrap_or_default().as_bytes();
        let encoding = match (Encoding::for_label_no_replacement(label), charset_decoder(label)) {
            (Some(encoding), _) if encoding == UTF_8 => encoding,
            (_, Some(decoder)) => return decoder(octets),
            (encoding, None) => encoding.or(self.code_page).unwrap_or(WINDOWS_1252),
        };
        encoding.decode_without_bom_handling(octets).0.into_owned()
    }
}

/// Decodes quoted-printable, whose soft line breaks are already removed.
pub(crate) fn unquote(mut text: &[u8]) -> Vec<u8> {
    let digit = |octet: &u8| char::from(*octet).to_digit(16);
    let mut octets = Vec::with_capacity(text.len());
    while let [first, rest @ ..] = text {
        text = rest;
        if let (b'=', [high, low, rest @ ..]) = (first, rest)
            && let (Some(high), Some(low)) = (digit(high), digit(low))
        {
            octets.push((high * 16 + low) as u8);
            text = rest;
        } else {
            octets.push(*first);
        }
    }
    octets
}

fn escape(text: &str) -> String {
    let text = text.replace('\\', "\\\\").replace(';', "\\;").replace(',', "\\,");
    text.replace("\r\n", "\n").replace(['\r', '\n'], "\\n")
}

fn join(texts: &[impl AsRef<str>], separator: &str) -> String {
    let texts: Vec<_> = texts.iter().map(|text| escape(text.as_ref())).collect();
    texts.join(separator)
}

/// Removes the escapes of a text value, and splits it at `separator`. A backslash that escapes nothing known stays, as in a path of
/// Windows.
fn unescape(value: &str, separator: Option<char>) -> Vec<String> {
    let (mut texts, mut text) = (Vec::new(), String::new());
    let mut characters = value.chars().peekable();
    while let Some(character) = characters.next() {
        let escaped = characters.next_if(|next| character == '\\' && "nN\\;,:\"".contains(*next));
        match escaped {
            Some('n' | 'N') => text.push('\n'),
            Some(escaped) => text.push(escaped),
            None if Some(character) == separator => texts.push(std::mem::take(&mut text)),
            None => text.push(character),
        }
    }
    texts.push(text);
    texts
}
