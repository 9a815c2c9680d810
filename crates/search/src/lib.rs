//! Searching in messages, without I/O.
//!
//! [`Text::contains`] defines what matches: a [`TextKey`] is a substring of the decoded text, without regard to case. A
//! [`Block`] of the index gives the same answer without the message, or none.

pub mod block;
mod charset;
pub mod decode;
mod documents;
mod html;
pub mod parts;
mod text;
pub mod transfer;
mod words;

pub use block::{Block, BlockMatches, Document, id_check};
pub use html::html_to_text;
pub use text::{PREVIEW_SOURCE_OCTETS, Scope, Text, TextKey, displayed, first_words, fold, preview};

#[cfg(test)]
mod tests;
