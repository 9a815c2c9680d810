//! Variables, and lists of flags in them. RFC 5229, RFC 5232, RFC 6609 §3.4

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use message::mailbox::MAX_KEYWORDS;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::at_most;
use crate::{
    Checked,
    matching::Steps,
    parser::Arguments,
    values::{flag, is_among, is_reference, substitute},
};

/// The most variables of a script, and the most global ones. RFC 5229 §6 asks for 128.
const MAX_VARIABLES: usize = 256;
/// The most characters in a value; more are cut off. RFC 5229 §6 asks for 4000.
const MAX_VALUE_CHARACTERS: usize = 4096;
/// The most match variables, including `${0}`.
const MAX_MATCH_VARIABLES: usize = 33;
/// The most bytes that variables may add to the arguments of one command.
const MAX_EXPANDED_OCTETS: usize = 256 << 10;

/// The variable with the flags for `keep` and `fileinto`. No script can name it.
pub(super) const INTERNAL_FLAGS: &str = "global.";

/// The characters that the modifier `:encodeurl` percent-encodes. RFC 3986 §2.3
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// The variables of one script. Names are in lower case.
#[derive(Default)]
pub(super) struct Scope {
    is_enabled: bool,
    values: BTreeMap<String, String>,
    global_names: BTreeSet<String>,
    matched: Vec<String>,
}

impl Scope {
    pub(super) fn new(is_enabled: bool) -> Self {
        Self {
            is_enabled,
            ..Self::default()
        }
    }
}

#[derive(Default)]
pub(super) struct Variables {
    pub(super) scope: Scope,
    global: BTreeMap<String, String>,
}

impl Variables {
    /// Returns whether a variable is global, and its name in lower case without the prefix `global.`.
    fn locate(&self, name: &str) -> (bool, String) {
        let name = name.to_ascii_lowercase();
        match name.strip_prefix("global.") {
            Some(name) => (true, name.to_owned()),
            None => (self.scope.global_names.contains(&name), name),
        }
    }

    pub(super) fn get(&self, name: &str) -> &str {
        let value = match (name.parse::<usize>(), self.locate(name)) {
            (Ok(number), _) => self.scope.matched.get(number),
            (_, (true, key)) => self.global.get(&key),
            (_, (false, key)) => self.scope.values.get(&key),
        };
        value.map_or("", String::as_str)
    }

    pub(super) fn set(&mut self, name: &str, value: &str) -> Checked {
        let (is_global, key) = self.locate(name);
        let values = if is_global {
            &mut self.global
        } else {
            &mut self.scope.values
        };
        values.insert(key, cut(value));
        at_most(values.len(), MAX_VARIABLES, "variables")
    }

    pub(super) fn declare_global(&mut self, name: &str) -> Checked {
        let name = name.to_ascii_lowercase();
        if self.scope.values.contains_key(&name) {
            return Err(format!(
                "the variable {name} was set before it was declared global"
            ));
        }
        self.scope.global_names.insert(name);
        at_most(self.scope.global_names.len(), MAX_VARIABLES, "variables")
    }

    pub(super) fn set_matched(&mut self, text: &str, places: Vec<Range<usize>>) {
        if self.scope.is_enabled && !places.is_empty() {
            let value = |place| {
                cut(&String::from_utf8_lossy(
                    text.as_bytes().get(place).unwrap_or_default(),
                ))
            };
            self.scope.matched = places.into_iter().take(MAX_MATCH_VARIABLES).map(value).collect();
        }
    }

    /// Arguments with the current values of their variables.
    pub(super) fn expand<'a>(
        &self,
        arguments: &'a Arguments,
        steps: &mut Steps,
    ) -> Checked<Cow<'a, Arguments>> {
        steps.add(
            arguments
                .0
                .iter()
                .flat_map(|it| &it.strings)
                .map(|text| 1 + text.len())
                .sum(),
        )?;
        if arguments.0.iter().all(|argument| argument.expands_to.is_none()) {
            return Ok(Cow::Borrowed(arguments));
        }
        let (mut arguments, mut added) = (arguments.clone(), 0);
        for argument in &mut arguments.0 {
            let Some(syntax) = argument.expands_to else {
                continue;
            };
            for text in &mut argument.strings {
                *text = substitute(text, |name, result| {
                    if !is_reference(name) {
                        return Ok(false);
                    }
                    let value = self.get(name);
                    added += value.len();
                    result.extend_from_slice(value.as_bytes());
                    at_most(added, MAX_EXPANDED_OCTETS, "bytes from variables in one command").map(|()| true)
                })?;
                syntax.check(text)?;
            }
        }
        steps.add(added).map(|()| Cow::Owned(arguments))
    }
}

pub(super) fn cut(value: &str) -> String {
    value.chars().take(MAX_VALUE_CHARACTERS).collect()
}

/// A value after the modifiers of `set` or `extracttext`, in the order of their precedence.
pub(super) fn modified(mut text: String, arguments: &Arguments) -> String {
    for (lower, upper, end) in [("lower", "upper", text.len()), ("lowerfirst", "upperfirst", 1)] {
        match text.get_mut(..end) {
            Some(part) if arguments.has(lower) => part.make_ascii_lowercase(),
            Some(part) if arguments.has(upper) => part.make_ascii_uppercase(),
            _ => {}
        }
    }
    if arguments.has("quotewildcard") {
        text = text.replace('\\', "\\\\").replace('*', "\\*").replace('?', "\\?");
    }
    if arguments.has("quoteregex") {
        text = regex_lite::escape(&text);
    }
    if arguments.has("encodeurl") {
        text = utf8_percent_encode(&text, RESERVED).to_string();
    }
    if arguments.has("length") {
        text = text.chars().count().to_string();
    }
    text
}

/// The valid flags in a list with spaces, each once, and no more than a message can have.
pub(super) fn flag_names(list: &str) -> Vec<&str> {
    let mut names = Vec::new();
    for name in list.split_ascii_whitespace() {
        if names.len() < MAX_KEYWORDS && !is_among(name, &names) && flag(name).is_some() {
            names.push(name);
        }
    }
    names
}
