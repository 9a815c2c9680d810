//! References to secrets: a configuration says where a password is, and never contains the password itself.

use std::{
    fmt,
    path::{Path, PathBuf},
};

use crate::setting::{choices, text_setting};

/// Where a secret is.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SecretReference {
    /// The secret is in a file, written `file:/path`. A trailing newline is not a part of the secret.
    File(PathBuf),
    /// In an environment variable of the server, written `env:NAME`.
    Variable(String),
    /// In the output of a program, written `command:/path arguments`.
    Command(String),
    /// In a secret manager, written `vault:mount/path#field`, `aws:name` or `azure:name`.
    Managed {
        /// The manager.
        manager: SecretManager,
        /// The name of the secret in the secret manager.
        name: String,
        /// The field, if the secret is a JSON object.
        field: Option<String>,
    },
}

choices! {
    /// A service that keeps secrets.
    pub enum SecretManager {
        /// HashiCorp Vault or OpenBao, with version 2 of the KV engine.
        Vault = "vault",
        /// AWS Secrets Manager.
        Aws = "aws",
        /// Azure Key Vault.
        Azure = "azure",
    }
}

text_setting!(confidential SecretReference: "a reference to a secret", "\"file:/path/to/file\" or \"env:NAME\"", Self::new);

impl SecretReference {
    /// Parses a reference.
    pub fn new(text: &str) -> Option<Self> {
        let (kind, place) = text.split_once(':').filter(|(_, place)| !place.is_empty())?;
        match kind {
            "file" => Some(Self::File(place.into())),
            "env" if !place.contains('=') => Some(Self::Variable(place.to_owned())),
            "command" if place.starts_with('/') => Some(Self::Command(place.to_owned())),
            _ => Self::managed(
                SecretManager::ALL.into_iter().find(|it| it.word() == kind)?,
                place,
            ),
        }
    }

    /// Parses the path in a certificate or key setting as a reference to a secret, such as `env:NAME`. `None` for an ordinary path.
    pub fn in_path(path: &Path) -> Option<Self> {
        Self::new(path.to_str()?)
    }

    fn managed(manager: SecretManager, place: &str) -> Option<Self> {
        let (name, field) = match place.split_once('#') {
            Some((name, field)) => (name, Some(field.to_owned())),
            None => (place, None),
        };
        // The characters that AWS allows in names and ARNs. None of them needs encoding in the path of a URL.
        let is_plain = |octet: u8| octet.is_ascii_alphanumeric() || b"/_+=.@-:!".contains(&octet);
        let is_valid = !name.is_empty() && name.bytes().all(is_plain) && field.as_deref() != Some("");
        let is_whole = manager != SecretManager::Vault || (name.contains('/') && field.is_some());
        let name = name.to_owned();
        (is_valid && is_whole).then_some(Self::Managed { manager, name, field })
    }

    /// Whether the secret can be read without waiting for another program.
    pub const fn is_local(&self) -> bool {
        matches!(self, Self::File(_) | Self::Variable(_))
    }
}

impl fmt::Display for SecretReference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "file:{}", path.display()),
            Self::Variable(name) => write!(f, "env:{name}"),
            Self::Command(line) => write!(f, "command:{line}"),
            Self::Managed { manager, name, field } => {
                write!(f, "{manager}:{name}")?;
                field.iter().try_for_each(|field| write!(f, "#{field}"))
            }
        }
    }
}
