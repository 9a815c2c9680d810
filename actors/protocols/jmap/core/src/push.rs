//! Tells clients that states have changed (RFC 8620 §7). All three ways to do so follow the states with a [`states::StateWatch`].

pub(crate) mod devices;
pub(crate) mod event_source;
mod new_mail;
mod restricted;
pub(crate) mod sender;
mod states;
pub(crate) mod subscriptions;
pub(crate) mod websocket;
