//! Support for the names of commands, options and settings from before version 1.0, and for the JSON output of those versions
//! (`docs/reference/old-spellings.md`).
//!
//! Command lines and sources of settings are rewritten here before they are parsed, so parsers, help and completion know only
//! today's names. Nothing that is valid today changes its meaning.

mod arguments;
mod blocks;
mod json;
mod settings;
mod words;

pub(crate) use arguments::translate;
pub(crate) use json::{JsonVersion, OldJson};
pub(crate) use settings::{OldSettings, Translated};
