//! The formats of Exchange ActiveSync: WBXML, sync keys, and items as iCalendar and vCard.

pub mod delta;
mod element;
pub mod items;
mod key;
mod options;
pub mod query;
pub mod tags;
pub mod wbxml;

pub use self::{
    element::Element,
    key::SyncState,
    options::{BodyType, SyncOptions},
    query::Version,
    tags::Tag,
};
