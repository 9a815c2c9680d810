//! Calendars, contacts and tasks as operations, with import and export.
