//! Relations and comparators, and the bound on the work of a run. RFC 5228 §2.7, RFC 5231, RFC 4790 §9

use std::cmp::Ordering;

use crate::{Checked, casemap::UNICODE};

pub(crate) const NUMERIC: &str = "i;ascii-numeric";

/// The most steps that one run of scripts may take. A step is about the work on one octet.
const MAX_STEPS: usize = 20_000_000;
/// Octets that are copied or searched for a substring in one step.
pub(crate) const OCTETS_PER_STEP: usize = 16;

/// The letters whose case a comparator ignores.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Case {
    Exact,
    Ascii,
    Unicode,
}

impl Case {
    pub(crate) fn of(comparator: &str) -> Self {
        if comparator.eq_ignore_ascii_case("i;octet") {
            Self::Exact
        } else if comparator.eq_ignore_ascii_case(UNICODE) {
            Self::Unicode
        } else {
            Self::Ascii
        }
    }
}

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
