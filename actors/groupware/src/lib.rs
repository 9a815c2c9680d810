//! Calendars, contacts, tasks, notes and files of an account, for all protocols.
