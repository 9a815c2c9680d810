//! References to secrets: a configuration says where a password is, and never has it.

use std::{fmt, path::PathBuf};

use crate::setting::text_setting;

/// Where a secret is.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum SecretReference {
    /// In a file, written `file:/path`. A line end at its end is not a part of it.
    File(PathBuf),
    /// In an environment variable of the server, written `env:NAME`.
    Variable(String),
}

text_setting!(confidential SecretReference: "a reference to a secret", "\"file:/path/to/file\" or \"env:NAME\"", Self::new);

impl SecretReference {
    /// Parses a reference.
    pub fn new(text: &str) -> Option<Self> {
        let (kind, place) = text.split_once(':').filter(|(_, place)| !place.is_empty())?;
        match kind {
            "file" => Some(Self::File(place.into())),
            "env" if !place.contains('=') => Some(Self::Variable(place.to_owned())),
            _ => None,
        }
    }
}

impl fmt::Display for SecretReference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "file:{}", path.display()),
            Self::Variable(name) => write!(f, "env:{name}"),
        }
    }
}
