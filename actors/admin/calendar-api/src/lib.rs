//! Calendars, contacts and tasks as operations, with import and export.
//!
//! A change edits single lines of the stored object, and writes it only if its ETag is still the same: properties that only other
//! programs know stay as they are. As with mail, changes of items leave no entry in the audit log.
//!
//! These operations use the scopes of mail: the data is as private, and invitations are mail. So no token opens only
//! the calendar; an app password for `dav` does.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod account;
mod assistant;
mod birthdays;
mod collections;
mod colours;
mod contacts;
mod devices;
mod event_content;
mod event_editor;
mod event_options;
mod events;
mod export;
mod following;
mod free_busy;
mod import;
mod proposals;
mod reminders;
mod remote;
mod resources;
mod restore;
mod sharing;
mod subscriptions;
mod tasks;
mod times;

pub use self::{
    birthdays::*, collections::*, contacts::*, devices::*, event_content::*, events::*, export::*,
    free_busy::*, import::*, remote::*, resources::*, restore::*, sharing::*, subscriptions::*, tasks::*,
};
