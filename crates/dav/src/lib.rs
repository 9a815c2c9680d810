//! The XML and header fields of WebDAV, CalDAV and CardDAV.
//!
//! [`xml`] reads and writes a bounded tree. [`request`] and [`report`] interpret the bodies of requests, [`headers`] and
//! [`condition`] their header fields, and [`multistatus`] makes the answers.

pub mod condition;
pub mod headers;
pub mod multistatus;
pub mod path;
pub mod push;
pub mod report;
pub mod request;
pub mod xml;

/// What is wrong with a request, or with the answer of another server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(pub &'static str);
