//! The types of settings: how they are read from TOML, and written.

use std::{
    net::{IpAddr, SocketAddr},
    ops::RangeInclusive,
    path::PathBuf,
    str::FromStr,
};

use message::{DomainName, NodeId};
use toml::{Spanned, de::DeValue};

/// The longest text of a setting, in bytes (Linux: PATH_MAX).
const MAX_TEXT: usize = 4096;
/// The most elements of a list.
const MAX_LIST: usize = 1000;
/// The most characters of an invalid value that an error message quotes.
const MAX_SHOWN: usize = 60;

/// The error for a text that cannot be parsed as the value of a setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected {0}")]
pub struct InvalidSetting(pub(crate) &'static str);

/// A type that a setting can have.
pub(crate) trait Setting: Sized {
    /// The name of the type in error messages, such as `a size`.
    const NOUN: &'static str;
    /// An example in TOML; empty where none is needed.
    const EXAMPLE: &'static str;

    fn read(value: &Spanned<DeValue<'_>>) -> Result<Self, Invalid>;

    /// The value in TOML; `None` if it is not set.
    fn print(&self) -> Option<String>;
}

/// Why a value is wrong, and where it is in its source.
#[derive(Debug)]
pub(crate) struct Invalid {
    pub(crate) at: usize,
    pub(crate) message: String,
}

impl Invalid {
    pub(crate) fn new(value: &Spanned<DeValue<'_>>, expected: &str) -> Self {
        Self {
            at: value.span().start,
            message: format!("expected {expected}, found {}", shown(value.get_ref())),
        }
    }

    pub(crate) fn without_value<T: Setting>(value: &Spanned<DeValue<'_>>) -> Self {
        Self {
            at: value.span().start,
            message: format!("expected {} such as {}", T::NOUN, T::EXAMPLE),
        }
    }

    pub(crate) fn of<T: Setting>(value: &Spanned<DeValue<'_>>) -> Self {
        match T::EXAMPLE {
            "" => Self::new(value, T::NOUN),
            example => Self::new(value, &format!("{} such as {example}", T::NOUN)),
        }
    }
}

/// An invalid value as an error message quotes it: in one line, and shortened.
fn shown(value: &DeValue<'_>) -> String {
    match value {
        DeValue::String(text) => {
            let start: String = text.chars().take(MAX_SHOWN).collect();
            let more = if start.len() < text.len() { "…" } else { "" };
            format!("{}{more}", quoted(&start))
        }
        DeValue::Integer(number) => format!("{:.MAX_SHOWN$}", number.to_string()),
        DeValue::Boolean(value) => value.to_string(),
        DeValue::Array(_) => "a list".to_owned(),
        other => format!("a {}", other.type_str()),
    }
}

/// Reads a value that has limits.
pub(crate) fn read_within<T: Setting + PartialOrd>(
    value: &Spanned<DeValue<'_>>,
    limits: &RangeInclusive<T>,
) -> Result<T, Invalid> {
    let read = T::read(value).ok().filter(|read| limits.contains(read));
    read.ok_or_else(|| {
        let [from, to] = [limits.start(), limits.end()].map(|limit| limit.print().unwrap_or_default());
        Invalid::new(value, &format!("{} from {from} to {to}", T::NOUN))
    })
}

/// Parses a number from a TOML integer or string. Values from the environment and the command line are always strings.
fn parse<T: FromStr + TryFrom<i64>>(value: &DeValue<'_>) -> Option<T> {
    match value {
        DeValue::Integer(number) => i64::from_str_radix(number.as_str(), number.radix())
            .ok()?
            .try_into()
            .ok(),
        DeValue::String(text) => text.parse().ok(),
        _ => None,
    }
}

macro_rules! numbers {
    ($($type:ty: $noun:literal;)+) => {$(
        impl Setting for $type {
            const NOUN: &'static str = $noun;
            const EXAMPLE: &'static str = "";

            fn read(value: &Spanned<DeValue<'_>>) -> Result<Self, Invalid> {
                parse(value.get_ref()).ok_or_else(|| Invalid::of::<Self>(value))
            }

            fn print(&self) -> Option<String> {
                Some(self.to_string())
            }
        }
    )+};
}

numbers! {
    u16: "a whole number from 0 to 65535";
    u32: "a whole number";
    i32: "a whole number";
}

impl Setting for NodeId {
    const NOUN: &'static str = u16::NOUN;
    const EXAMPLE: &'static str = "";

    fn read(value: &Spanned<DeValue<'_>>) -> Result<Self, Invalid> {
        u16::read(value).map(Self::new)
    }

    fn print(&self) -> Option<String> {
        self.get().print()
    }
}

impl Setting for bool {
    const NOUN: &'static str = "true or false";
    const EXAMPLE: &'static str = "";

    fn read(value: &Spanned<DeValue<'_>>) -> Result<Self, Invalid> {
        let read = match value.get_ref() {
            DeValue::Boolean(value) => Some(*value),
            DeValue::String(text) => text.parse().ok(),
            _ => None,
        };
        read.ok_or_else(|| Invalid::of::<Self>(value))
    }

    fn print(&self) -> Option<String> {
        Some(self.to_string())
    }
}

/// Implements `Setting` for a type that is a string in TOML. The arguments are its name for errors, an example, the function that
/// reads the text, and the one that writes it if that is not `to_string`. With `confidential`, an error does not repeat the value.
macro_rules! text_setting {
    (confidential $type:ty: $noun:literal, $example:literal, $parse:expr) => {
        text_setting!($type: $noun, $example, $parse, ToString::to_string, without_value);
    };
    ($type:ty: $noun:literal, $example:literal, $parse:expr) => {
        text_setting!($type: $noun, $example, $parse, ToString::to_string, of);
    };
    ($type:ty: $noun:literal, $example:literal, $parse:expr, $print:expr) => {
        text_setting!($type: $noun, $example, $parse, $print, of);
    };
    ($type:ty: $noun:literal, $example:literal, $parse:expr, $print:expr, $error:ident) => {
        impl $crate::setting::Setting for $type {
            const NOUN: &'static str = $noun;
            const EXAMPLE: &'static str = $example;

            fn read(value: &toml::Spanned<toml::de::DeValue<'_>>) -> Result<Self, $crate::setting::Invalid> {
                let read = $crate::setting::text(value.get_ref()).and_then($parse);
                read.ok_or_else(|| $crate::setting::Invalid::$error::<Self>(value))
            }

            fn print(&self) -> Option<String> {
                let print: fn(&Self) -> String = $print;
                Some($crate::setting::quoted(&print(self)))
            }
        }
    };
}

text_setting!(String: "text", "\"name\"", from_str);
text_setting!(PathBuf: "a path", "\"/path/to/file\"", from_str, |path| path.display().to_string());
text_setting!(IpAddr: "an IP address", "\"127.0.0.1\" or \"::1\"", from_str);
text_setting!(SocketAddr: "an IP address and port", "\"127.0.0.1:2525\" or \"[::1]:2525\"", from_str);
text_setting!(message::EmailAddress: "an address", "\"admin@example.org\"", |text| Self::parse_utf8(text).ok());
text_setting!(DomainName: "a domain", "\"example.org\"", |text| Self::parse_utf8(text).ok());

pub(crate) fn from_str<T: FromStr>(text: &str) -> Option<T> {
    text.parse().ok()
}

/// The text of a string. U+FFFD stands for bytes that were not UTF-8.
pub(crate) fn text<'v>(value: &'v DeValue<'_>) -> Option<&'v str> {
    let text = value.as_str()?;
    let is_valid = |c: char| !c.is_control() && c != '\u{fffd}';
    (!text.is_empty() && text.len() <= MAX_TEXT && text.chars().all(is_valid)).then_some(text)
}

/// A setting that may have no value.
impl<T: Setting> Setting for Option<T> {
    const NOUN: &'static str = T::NOUN;
    const EXAMPLE: &'static str = T::EXAMPLE;

    fn read(value: &Spanned<DeValue<'_>>) -> Result<Self, Invalid> {
        T::read(value).map(Some)
    }

    fn print(&self) -> Option<String> {
        self.as_ref().and_then(T::print)
    }
}

/// A list: an array, or one string with commas.
impl<T: Setting> Setting for Vec<T> {
    const NOUN: &'static str = T::NOUN;
    const EXAMPLE: &'static str = T::EXAMPLE;

    fn read(value: &Spanned<DeValue<'_>>) -> Result<Self, Invalid> {
        let items: Self = match value.get_ref() {
            DeValue::Array(items) => items.iter().map(T::read).collect::<Result<_, _>>()?,
            DeValue::String(text) if text.is_empty() => Self::new(),
            DeValue::String(text) => {
                let item =
                    |item: &str| Spanned::new(value.span(), DeValue::String(item.trim().to_owned().into()));
                text.split(',')
                    .map(|text| T::read(&item(text)))
                    .collect::<Result<_, _>>()?
            }
            _ => return Err(Invalid::of::<T>(value)),
        };
        match items.len() > MAX_LIST {
            true => Err(Invalid::new(value, &format!("at most {MAX_LIST} items"))),
            false => Ok(items),
        }
    }

    fn print(&self) -> Option<String> {
        let items: Vec<String> = self.iter().filter_map(T::print).collect();
        Some(format!("[{}]", items.join(", ")))
    }
}

/// Quotes and escapes `text` as a TOML string.
pub(crate) fn quoted(text: &str) -> String {
    let mut quoted = String::from("\"");
    for c in text.chars() {
        match c {
            '"' | '\\' => quoted.extend(['\\', c]),
            c if c.is_control() => quoted += &format!("\\u{:04X}", u32::from(c)),
            c => quoted.push(c),
        }
    }
    quoted.push('"');
    quoted
}

/// Defines a setting with a few possible values, each a word.
macro_rules! choices {
    (
        $(#[doc = $about:literal])+
        pub enum $name:ident {
            $( $(#[doc = $doc:literal])+ $variant:ident = $word:literal, )+
        }
    ) => {
        $(#[doc = $about])+
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name {
            $( $(#[doc = $doc])+ #[doc = concat!("Written `\"", $word, "\"`.")] $variant, )+
        }

        impl $name {
            /// All values.
            pub const ALL: [Self; [$($word),+].len()] = [$(Self::$variant),+];

            /// The word in the configuration.
            pub const fn word(self) -> &'static str {
                match self { $( Self::$variant => $word, )+ }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.word())
            }
        }

        impl $crate::setting::Setting for $name {
            const NOUN: &'static str = "one of";
            const EXAMPLE: &'static str = $crate::setting::first!($(concat!("\"", $word, "\"")),+);

            fn read(value: &toml::Spanned<toml::de::DeValue<'_>>) -> Result<Self, $crate::setting::Invalid> {
                match value.get_ref().as_str() {
                    $( Some($word) => Ok(Self::$variant), )+
                    _ => {
                        let words = [$(concat!("\"", $word, "\"")),+].join(", ");
                        Err($crate::setting::Invalid::new(value, &format!("one of {words}")))
                    }
                }
            }

            fn print(&self) -> Option<String> {
                Some(format!("\"{}\"", self.word()))
            }
        }
    };
}

macro_rules! first {
    ($first:expr $(, $rest:expr)*) => {
        $first
    };
}

pub(crate) use {choices, first, text_setting};
