//! The spam filter that learns (docs/operate/spam.md).
//!
//! It has no actor: training is serialised by the store, and models are a cache. An error or a panic concerns only one
//! message. It is logged and counted, and the delivery or the move still succeeds.
//!
//! Deliveries call [`SpamFilter::judge`]. Sessions call [`observe`], which turns what users do into training events (`labels`,
//! `training`), from which `models` computes the models. The statistics are in the crate `spam-classifier`. Imports call
//! [`learn_from_mailboxes`]. `standing` has what an account thinks of each sender. [`Categories`] sorts the mail that is not junk.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod categories;
mod explain;
mod labels;
mod mailboxes;
mod models;
mod operations;
mod reserved_keywords;
mod standing;
mod training;
mod verdict;

use config::Feature;
use message::TenantId;
use operation_schema::Problem;
use store::{blob::BlobRef, key::filter::ModelKey, read::tenant::plan, store::Store, view::View};

pub use self::{
    categories::Categories,
    explain::{FilterExplain, MailExplain},
    labels::{MailAction, observe},
    mailboxes::{FilterTrain, learn_from_mailboxes},
    models::SpamFilter,
    operations::{
        FilterForget, FilterLearn, FilterScore, FilterServerForget, FilterServerShow, FilterShare,
        FilterShow, FilterSignals, FilterUnshare,
    },
    reserved_keywords::RESERVED_KEYWORDS,
    standing::{Standing, addresses_in, answers_sent_mail, header_of, only_author},
    verdict::{JudgedMessage, SharedSample, Verdict, probability_at_delivery},
};

/// How many bytes at the beginning of a message are searched for its header section.
const HEADER_OCTETS: usize = 32 << 10;

/// Whether the tier of the tenant includes the filter. Blocks.
fn is_enabled(view: &View, model: ModelKey) -> Result<bool, Problem> {
    Ok(model == ModelKey::SERVER || plan(view, model.tenant)?.has(Feature::SpamFilter.word()))
}

/// The first bytes of a message. Blocks.
fn beginning(store: &Store, tenant: TenantId, blob: &BlobRef, limit: usize) -> Result<Vec<u8>, Problem> {
    let reader = store.blob_reader(tenant, blob);
    let mut octets = Vec::with_capacity(blob.octets.min(limit as u64) as usize);
    for number in 0..blob.chunks {
        if octets.len() >= limit {
            break;
        }
        octets.extend_from_slice(&reader.chunk(number)?);
    }
    octets.truncate(limit);
    Ok(octets)
}

fn report(model: ModelKey, what: &str, why: &Problem) {
    telemetry::FILTER_ERRORS.count(1);
    tracing::warn!(target: "angarium::queue", account = %model.account, %why, "the spam filter cannot {what}");
}

#[cfg(test)]
mod tests;
