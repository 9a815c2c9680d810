//! Pushes `NewMail`, but only for mail that deserves a notification.
//!
//! `EmailDelivery` also changes for junk, drafts and newsletters. Firefox and Safari end a subscription after a few pushes that
//! show no notification, which can happen within days. `NewMail` says nothing about the mail, so an idle session gets it too.

use std::{collections::BTreeSet, time::Duration};

use futures_util::future::join_all;
use http_listener::push::{Delivery, PushOutcome, Urgency};
use serde_json::json;
use spam_signals::Category;
use store::{
    key::mailbox::MailboxKey,
    read::mailbox::{by_name, each_message, keywords, state},
    record::mailbox::{Flags, MailboxName, Uid},
    store::Store,
};
use supervision::Backoff;

use super::devices::PushDevice;
use crate::{
    call::{JmapCall, account_id},
    error::Result,
};

/// The type for which a push subscription must ask.
const TYPE: &str = "NewMail";
/// Each `NewMail` push replaces an undelivered one, so a phone that was off for days gets one push for all its mail.
const DELIVERY: Delivery<'static> = Delivery::new(Urgency::High)
    .kept_for(Duration::from_hours(7 * 24))
    .with_topic("new-mail");

const RETRIES: Backoff = Backoff::new(Duration::from_secs(15), Duration::from_mins(15));
/// The most consecutive failures of a push. With the backoff in [`RETRIES`], a push is given up after about an hour.
const MAX_FAILURES: u32 = 10;

/// An inbox, and the UID of its next message.
type InboxEnd = (MailboxKey, Uid);

/// Follows the inbox of one account.
pub(super) struct NewMailWatch {
    end: Option<InboxEnd>,
    /// The devices whose push service has not taken the last push.
    missed: BTreeSet<String>,
    /// Attempts in a row that have left a device in `missed`.
    failures: u32,
}

impl NewMailWatch {
    /// Begins to watch the inbox. The mail that is in it already causes no push.
    pub(super) async fn new(call: &JmapCall) -> Result<Self> {
        let (end, _) = call.read(|call, store| read_inbox(call, store, None)).await?;
        Ok(Self {
            end,
            missed: BTreeSet::new(),
            failures: 0,
        })
    }

    /// How long to wait before [`Self::push`] is called again although nothing has changed.
    pub(super) fn retry_after(&self) -> Option<Duration> {
        (!self.missed.is_empty()).then(|| RETRIES.wait_after(self.failures))
    }

    /// Tells all devices of new mail, or else those that have missed the last push.
    pub(super) async fn push(&mut self, call: &JmapCall) -> Result<()> {
        let known = self.end;
        let (end, has_new_mail) = call
            .read(move |call, store| read_inbox(call, store, known))
            .await?;
        self.end = end;
        if !has_new_mail && self.missed.is_empty() {
            return Ok(());
        }

        let mut devices = PushDevice::all(call.admin(), call.user, TYPE).await?;
        if has_new_mail {
            self.failures = 0;
        } else {
            devices.retain(|device| self.missed.contains(device.id()));
        }

        let message = json!({"@type": TYPE, "accountId": account_id(call.user)});
        let answers = join_all(devices.iter().map(|device| device.push_as(&message, DELIVERY))).await;

        self.missed.clear();
        self.failures += 1;
        for (device, outcome) in devices.iter().zip(answers) {
            // Only temporary failures are retried. A refused subscription is gone, and a retry would reach the newer subscription
            // of the same device.
            if outcome? == PushOutcome::Failed && self.failures < MAX_FAILURES {
                self.missed.insert(device.id().to_owned());
            }
        }
        Ok(())
    }
}

/// Returns the end of the inbox, and whether a message that notifies has come since the `known` end.
fn read_inbox(call: &JmapCall, store: &Store, known: Option<InboxEnd>) -> Result<(Option<InboxEnd>, bool)> {
    let view = store.snapshot();
    let Some(id) = by_name(&view, call.tenant, call.user, &MailboxName::inbox())? else {
        return Ok((None, false));
    };
    let inbox = MailboxKey::new(call.tenant, call.user, id);
    let Some(next) = state(&view, inbox)?.map(|state| state.uid_next) else {
        return Ok((None, false));
    };

    let first_new = match known {
        Some((key, uid)) if key == inbox => uid,
        _ => next,
    };
    let mut has_new_mail = false;
    if first_new < next {
        let names = keywords(&view, inbox)?;
        each_message(&view, inbox, first_new..=next, |_, message| {
            has_new_mail |= notifies(&names.flags(&message.flags));
        })?;
    }
    Ok((Some((inbox, next)), has_new_mail))
}

fn notifies(flags: &Flags) -> bool {
    flags.system.unseen() && Category::of_flags(flags) == Category::People
}
