//! A setting whose text may be empty, unlike other text settings.

use std::ops::Deref;

use toml::{Spanned, de::DeValue};

use crate::setting::{Invalid, Setting, quoted};

/// A prefix of mailbox names, such as `INBOX.`. It may be empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Prefix(pub(crate) String);

impl Deref for Prefix {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl Setting for Prefix {
    const NOUN: &'static str = String::NOUN;
    const EXAMPLE: &'static str = String::EXAMPLE;

    fn read(value: &Spanned<DeValue<'_>>) -> Result<Self, Invalid> {
        if value.get_ref().as_str() == Some("") {
            return Ok(Self::default());
        }
        String::read(value).map(Self)
    }

    fn print(&self) -> Option<String> {
        Some(quoted(&self.0))
    }
}
