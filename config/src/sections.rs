//! The sections of the configuration file. The comments of their settings are the text of the sample.

pub(crate) mod alerts;
pub(crate) mod auth;
pub(crate) mod cluster;
pub(crate) mod directory;
pub(crate) mod fetch;
pub(crate) mod inbound;
pub(crate) mod limits;
pub(crate) mod listener;
pub(crate) mod log;
pub(crate) mod oidc;
pub(crate) mod otlp;
pub(crate) mod outbound;
pub(crate) mod protocols;
pub(crate) mod relays;
pub(crate) mod scanners;
pub(crate) mod secrets;
pub(crate) mod server;
pub(crate) mod store;
pub(crate) mod tenants;
pub(crate) mod web;
pub(crate) mod webhooks;
pub(crate) mod zones;
