//! Whether the DNS records of a domain have their effect, and when its policies can be enforced. It has no actors.
//!
//! `directory::dns` lists the records and compares them with DNS. [`Checker`] then does what other servers would do with each.

mod check;
mod enforce;
mod operations;

pub use self::{
    check::{CheckResult, CheckedRecord, Checker},
    enforce::{DomainEnforce, Readiness},
    operations::{DomainCheck, DomainDns},
};
