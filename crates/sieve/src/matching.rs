//! Relations and regular expressions, and the bound on the work of a run. RFC 5228 §2.7, RFC 5231, RFC 4790 §9

use std::cmp::Ordering;

use regex_lite::{Regex, RegexBuilder};

use crate::Checked;

pub(crate) const NUMERIC: &str = "i;ascii-numeric";

/// Steps of a run. A step is about the work on one octet.
const MAX_STEPS: usize = 20_000_000;
/// Octets that are copied or searched for a substring in one step.
pub(crate) const OCTETS_PER_STEP: usize = 16;
/// Octets of a compiled regular expression.
const MAX_REGEX_OCTETS: usize = 64 << 10;
/// Groups of a regular expression: each state of a search has the positions of all.
const MAX_REGEX_GROUPS: usize = 32;

/// The steps that a run has made.
#[derive(Default)]
pub(crate) struct Steps(usize);

impl Steps {
    pub(crate) fn add(&mut self, steps: usize) -> Checked {
        self.0 = self.0.saturating_add(steps);
        match self.0 > MAX_STEPS {
            true => Err(format!("the script needs more than {MAX_STEPS} steps")),
            false => Ok(()),
        }
    }
}

pub(crate) fn relation(name: &str) -> Option<fn(Ordering) -> bool> {
    Some(match &*name.to_ascii_lowercase() {
        "gt" => Ordering::is_gt,
        "ge" => Ordering::is_ge,
        "lt" => Ordering::is_lt,
        "le" => Ordering::is_le,
        "eq" => Ordering::is_eq,
        "ne" => Ordering::is_ne,
        _ => return None,
    })
}

/// A regular expression, and a bound of its size: a search takes at most time in proportion to this size times the text.
pub(crate) fn compile_regex(pattern: &str, ignores_case: bool) -> Checked<(Regex, usize)> {
    let mut size = 1024;
    loop {
        match RegexBuilder::new(pattern)
            .case_insensitive(ignores_case)
            .dot_matches_new_line(true)
            .size_limit(size)
            .build()
        {
            Ok(regex) if regex.captures_len() <= 1 + MAX_REGEX_GROUPS => return Ok((regex, size)),
            Ok(_) => {
                return Err(format!(
                    "the regular expression has more than {MAX_REGEX_GROUPS} groups"
                ));
            }
            Err(why) if size >= MAX_REGEX_OCTETS => return Err(format!("invalid regular expression: {why}")),
            Err(_) => size *= 2,
        }
    }
}
