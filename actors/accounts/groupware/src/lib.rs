//! Calendars, contacts, tasks, notes and files of an account, for all protocols. Start at [`User`].
//!
//! Rights, validation, limits and locks are checked here and nowhere else. A write reads what it depends on, and commits on the
//! condition that this has not changed; if it has, the write is retried.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod collections;
mod defaults;
mod devices;
mod error;
mod file_links;
mod files;
pub mod invitations;
mod link_makers;
mod locks;
mod moving;
pub mod outgoing;
mod reader;
pub mod reminders;
pub mod renames;
mod restricted;
pub mod scheduling;
pub mod subscription;
mod sync;
mod target;
#[cfg(test)]
mod tests;
pub mod timer;
mod user;
mod write;

pub use store::record::collection::{
    AccessLevel, CollectionKind, Device, Etag, FileLock, Item, ItemContent, ItemOutline, Properties,
    RemovedItem, TOP, Wipe,
};

pub use self::{
    defaults::HOME_PREFIX,
    devices::APP_PASSWORD_FACT,
    error::{GroupwareError, Result},
    file_links::{FILE_LINK, files_with_links, unlinking},
    files::{MODIFIED, last_modified},
    link_makers::{LinkPause, PublicLink},
    reader::{
        COLOR, Collection, DESCRIPTION, DISPLAY_NAME, PropertyChanges, Reader, TIME_ZONE, TRANSPARENT,
        WRITER, busy_type,
    },
    sync::{ItemChanges, SyncPoint},
    target::{Precondition, Sending, WriteOptions, Written},
    user::{Groupware, User, retry},
};
