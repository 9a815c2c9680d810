//! Texts of the program in errors that travel between the nodes of a cluster.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use serde::{Deserialize as _, Deserializer};

/// A string literal. Under this name serde does not try to borrow it from its input.
pub(crate) type Literal = &'static str;

/// Far more literals than all versions of the store have together.
const MAX_LITERALS: usize = 4096;
const MAX_OCTETS: usize = 512;

/// Reads a literal. Each different one is allocated once, and stays for the life of the process.
pub(crate) fn intern<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Literal, D::Error> {
    static KNOWN: Mutex<BTreeSet<Literal>> = Mutex::new(BTreeSet::new());
    let text = String::deserialize(deserializer)?;
    let mut known = KNOWN.lock();
    if let Some(literal) = known.get(text.as_str()) {
        return Ok(literal);
    }
    if known.len() >= MAX_LITERALS || text.len() > MAX_OCTETS {
        return Ok("(text omitted)");
    }
    let literal: Literal = text.leak();
    known.insert(literal);
    Ok(literal)
}
