//! Sections: the tables of a configuration. [`section!`] makes type, defaults, reading and documentation from one
//! definition.

use std::{any::Any, collections::BTreeMap};

use toml::{Spanned, de::DeValue};

use crate::setting::Invalid;

/// The longest name of a listener or certificate: it is in paths of actors and in the log.
const MAX_NAME: usize = 32;

/// Where a setting applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SettingScope {
    /// The setting applies to one node of a cluster: addresses, files, use of the machine.
    Node,
    /// The setting applies to the whole cluster.
    Shared,
}

impl SettingScope {
    /// The name of the scope, as it is shown to users.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Node => "node",
            Self::Shared => "shared",
        }
    }
}

/// A marker for a setting that differs from the rest of its section, in its scope or by needing a restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Flag {
    Node,
    Shared,
    /// A new value is used after the next start.
    Restart,
}

/// A setting of a section.
#[derive(Debug)]
pub(crate) struct Key {
    pub(crate) name: &'static str,
    /// The lines of the setting's documentation.
    pub(crate) doc: &'static [&'static str],
    /// A value in TOML, for settings without a default.
    pub(crate) example: &'static str,
    pub(crate) section: SettingScope,
    pub(crate) flag: Option<Flag>,
}

impl Key {
    pub(crate) const fn scope(&self) -> SettingScope {
        match self.flag {
            Some(Flag::Node) => SettingScope::Node,
            Some(Flag::Shared) => SettingScope::Shared,
            Some(Flag::Restart) | None => self.section,
        }
    }

    pub(crate) fn needs_restart(&self) -> bool {
        self.flag == Some(Flag::Restart)
    }
}

/// One table of the configuration.
pub(crate) trait Section {
    /// The lines of the section's documentation.
    fn doc(&self) -> &'static [&'static str];

    fn keys(&self) -> &'static [Key];

    /// Sets a value; `None` if there is no such setting.
    fn set(&mut self, key: &str, value: &Spanned<DeValue<'_>>) -> Option<Result<(), Invalid>>;

    /// A value in TOML; `None` if it is not set.
    fn get(&self, key: &str) -> Option<String>;

    /// The values, in the order of the keys.
    fn values(&self) -> Vec<&dyn Any>;
}

/// Defines a section. Each setting is `name: Type = default, limits => Flag;` with its documentation above; limits and flag
/// are optional.
macro_rules! section {
    (
        $(#[doc = $about:literal])+
        pub struct $name:ident: $scope:ident {
            $(
                $(#[doc = $doc:literal])+
                $key:ident: $type:ty = $default:expr $(, $limits:expr)? $(=> $flag:ident)?;
            )+
        }
    ) => {
        $(#[doc = $about])+
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub struct $name {
            $(
                $(#[doc = $doc])+
                ///
                #[doc = concat!("Default: `", stringify!($default), "`.", $(" Limits: `", stringify!($limits), "`.")?)]
                pub $key: $type,
            )+
        }

        impl Default for $name {
            fn default() -> Self {
                Self { $($key: $default,)+ }
            }
        }

        impl $crate::section::Section for $name {
            fn doc(&self) -> &'static [&'static str] {
                &[$($about),+]
            }

            fn keys(&self) -> &'static [$crate::section::Key] {
                &[$(
                    $crate::section::Key {
                        name: stringify!($key),
                        doc: &[$($doc),+],
                        example: <$type as $crate::setting::Setting>::EXAMPLE,
                        section: $crate::section::SettingScope::$scope,
                        flag: $crate::section::flag!($($flag)?),
                    },
                )+]
            }

            fn set(
                &mut self,
                key: &str,
                value: &toml::Spanned<toml::de::DeValue<'_>>,
            ) -> Option<Result<(), $crate::setting::Invalid>> {
                Some(match key {
                    $( stringify!($key) => {
                        $crate::section::read!($type, value $(, $limits)?).map(|value| self.$key = value)
                    } )+
                    _ => return None,
                })
            }

            fn get(&self, key: &str) -> Option<String> {
                match key {
                    $( stringify!($key) => $crate::setting::Setting::print(&self.$key), )+
                    _ => None,
                }
            }

            fn values(&self) -> Vec<&dyn std::any::Any> {
                vec![$(&self.$key),+]
            }
        }
    };
}

macro_rules! read {
    ($type:ty, $value:ident) => {
        <$type as $crate::setting::Setting>::read($value)
    };
    ($type:ty, $value:ident, $limits:expr) => {
        $crate::setting::read_within::<$type>($value, &($limits))
    };
}

macro_rules! flag {
    () => {
        None
    };
    ($flag:ident) => {
        Some($crate::section::Flag::$flag)
    };
}

pub(crate) use {flag, read, section};

/// What a field of [`crate::Config`] can be: a section such as `[smtp]`, or a map of sections such as `[listeners.mx]`.
pub(crate) trait Sections {
    /// Whether this is a map of named sections, and not a single section.
    fn is_map(&self) -> bool;

    /// The sections with their names. A section that is not in a map has an empty name.
    fn all(&self) -> Vec<(&str, &dyn Section)>;

    /// The section with this name, which is added if it is new.
    ///
    /// # Errors
    /// Fails for an invalid name, with a description of valid names.
    fn open(&mut self, name: &str) -> Result<&mut dyn Section, &'static str>;

    /// A section with the defaults.
    fn blank(&self) -> Box<dyn Section>;
}

impl<S: Section + Default + 'static> Sections for S {
    fn is_map(&self) -> bool {
        false
    }

    fn all(&self) -> Vec<(&str, &dyn Section)> {
        vec![("", self)]
    }

    fn open(&mut self, _: &str) -> Result<&mut dyn Section, &'static str> {
        Ok(self)
    }

    fn blank(&self) -> Box<dyn Section> {
        Box::new(S::default())
    }
}

impl<N: Name, S: Section + Default + 'static> Sections for BTreeMap<N, S> {
    fn is_map(&self) -> bool {
        true
    }

    fn all(&self) -> Vec<(&str, &dyn Section)> {
        self.iter()
            .map(|(name, section)| (name.as_ref(), section as &dyn Section))
            .collect()
    }

    fn open(&mut self, name: &str) -> Result<&mut dyn Section, &'static str> {
        Ok(self.entry(N::read(name)?).or_default())
    }

    fn blank(&self) -> Box<dyn Section> {
        Box::new(S::default())
    }
}

/// The name of a section in a map.
pub(crate) trait Name: Ord + AsRef<str> + Sized {
    fn read(name: &str) -> Result<Self, &'static str>;
}

impl Name for String {
    fn read(name: &str) -> Result<Self, &'static str> {
        let is_valid = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-' || b == b'_';
        match !name.is_empty() && name.len() <= MAX_NAME && name.bytes().all(is_valid) {
            true => Ok(name.to_owned()),
            false => Err("a name of at most 32 characters: a to z, 0 to 9, - and _"),
        }
    }
}
