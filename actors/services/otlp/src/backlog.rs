//! The steps of message trails that wait for the collector. Only their names are in memory; they are read from the store when they are
//! sent.

use std::collections::BTreeMap;

use config::OtlpConfig;
use message::{MessageId, TenantId, time::Timestamp};
use store::apply::Change;

use crate::spans::{TrailPart, is_sampled};

/// The parts of message trails (delivery logs) that are waiting to be exported, the oldest message first. Each has the time from which
/// its steps are to be sent.
pub(crate) type WaitingSteps = BTreeMap<(MessageId, TenantId, TrailPart), Timestamp>;

/// The steps that the change feed has reported, and that have not been sent yet.
#[derive(Default)]
pub(crate) struct OtlpBacklog {
    pub(crate) steps: WaitingSteps,
    /// Whether changes were missed since this was last reset.
    pub(crate) has_missed: bool,
}

impl OtlpBacklog {
    /// Adds the step of a message's trail (delivery log) that a change has written to the backlog, if the step is to be exported. Returns
    /// false if the backlog is full.
    pub(crate) fn note(&mut self, change: &Change, since: Timestamp, config: &OtlpConfig) -> bool {
        let Some(key @ (message, ..)) = step_of(change) else {
            return true;
        };
        // A generated copy or delivery report also adds a span to the original message's trace, so it counts if either message is
        // sampled.
        let origin = match change {
            Change::Accepted(spooled) => spooled.arrival.made_from().map(|(_, origin)| origin),
            _ => None,
        };
        if !is_sampled(message, config) && !origin.is_some_and(|id| is_sampled(id, config)) {
            return true;
        }
        let has_room = self.steps.len() < config.backlog as usize || self.steps.contains_key(&key);
        if has_room {
            self.add(key, since);
        }
        has_room
    }

    pub(crate) fn add(&mut self, key: (MessageId, TenantId, TrailPart), since: Timestamp) {
        let known = self.steps.entry(key).or_insert(since);
        *known = since.min(*known);
    }
}

fn step_of(change: &Change) -> Option<(MessageId, TenantId, TrailPart)> {
    Some(match *change {
        Change::Accepted(ref spooled) => (spooled.message, spooled.tenant, TrailPart::Arrival),
        Change::Removed { tenant, message } => (message, tenant, TrailPart::Removals),
        Change::Deferred {
            tenant,
            message,
            recipient,
            ..
        }
        | Change::Held {
            tenant,
            message,
            recipient,
        }
        | Change::RecipientDone {
            tenant,
            message,
            recipient,
            ..
        } => (message, tenant, TrailPart::Recipient(recipient)),
        _ => return None,
    })
}
