//! Searching in messages, without I/O.
//!
//! [`Text::contains`] defines what matches: a [`TextKey`] is a substring of the decoded text, without regard to case. A
//! [`Block`] of the index gives the same answer without the message, or none.

mod accents;
pub mod block;
mod boilerplate;
mod charset;
pub mod decode;
mod documents;
pub mod draft_outline;
mod html;
pub mod masking;
mod notices;
pub mod parts;
mod preview;
pub mod readable;
pub mod signed;
mod text;
pub mod transfer;
mod words;

pub use accents::without_accents;
pub use block::{Block, BlockMatches, Document, id_check};
pub use html::html_to_text;
pub use preview::{PREVIEW_SOURCE_OCTETS, first_words, preview, preview_of_incomplete};
pub use text::{Scope, Text, TextKey, displayed, fold};

#[cfg(test)]
mod tests;
