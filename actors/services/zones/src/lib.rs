//! Whether the DNS records of a domain have their effect, and when its policies can be enforced.
//!
//! `directory::dns` lists the records and compares them with DNS. [`Checker`] then does what other servers would do with each.
//! With a DNS provider, [`DomainPublish`] publishes them, and the actor [`DnsPublisher`] keeps them right.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod check;
mod enforce;
mod observer;
mod operations;
mod publish;
mod publisher;

pub use self::{
    check::{CheckResult, CheckedRecord, Checker, Purpose},
    enforce::{DomainEnforce, Readiness},
    observer::{CheckObserver, FinishedCheck},
    operations::{DomainCheck, DomainDns},
    publish::{
        Publishing, failures,
        operations::{DomainPublish, DomainRelease},
    },
    publisher::DnsPublisher,
};
