//! Deserialises the `&'static str` texts in errors that travel between the nodes of a cluster.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use serde::{Deserialize as _, Deserializer};

/// A string literal. With this alias instead of `&str`, serde does not try to borrow the text from its input.
pub(crate) type Literal = &'static str;

/// The most texts that are interned, which bounds the leaked memory. All versions of the store together have far fewer
/// literals.
const MAX_LITERALS: usize = 4096;
const MAX_LITERAL_BYTES: usize = 512;

/// Deserialises a literal by interning it: each distinct text is allocated once, and stays for the life of the process.
pub(crate) fn intern<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Literal, D::Error> {
    static KNOWN: Mutex<BTreeSet<Literal>> = Mutex::new(BTreeSet::new());
    let text = String::deserialize(deserializer)?;
    let mut known = KNOWN.lock();
    if let Some(literal) = known.get(text.as_str()) {
        return Ok(literal);
    }
    if known.len() >= MAX_LITERALS || text.len() > MAX_LITERAL_BYTES {
        return Ok("(text omitted)");
    }
    let literal: Literal = text.leak();
    known.insert(literal);
    Ok(literal)
}
