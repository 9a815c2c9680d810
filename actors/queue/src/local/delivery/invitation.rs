//! Mail with a calendar part. What it changes in the calendar is committed with its delivery, which never fails because of that.

use std::sync::Arc;

use groupware::{
    Groupware, GroupwareError,
    invitations::{CalendarEffect, DeliveredMail},
};
use message::id::AccountId;
use runtime::keyed_semaphore::KeyedSemaphore;
use store::{
    apply::Rejected,
    command::{Command, Deliver},
};

use super::{Args, AttemptResult, DeliveryAttempt, State};

/// How often an attempt reads the calendar again, after a client has changed it at the same time.
const MAX_RACES: u32 = 4;

/// Lets one delivery at a time change the calendars of an account. Else many replies to one invitation would reject each other.
pub type CalendarTurns = Arc<KeyedSemaphore<AccountId, 1>>;

impl State {
    /// The commands for the calendar and a note on them. The answer of a room is added to the delivery.
    pub(super) async fn enter(
        &self,
        attempt: &DeliveryAttempt,
        deliver: &mut Deliver,
        is_junk: bool,
    ) -> (Vec<Command>, Option<String>) {
        let effect = match &attempt.restrictions.no_calendar {
            Some(why) => Err(why.clone()),
            None => self
                .effect(attempt, deliver, is_junk)
                .await
                .map_err(|why| why.problem().to_string()),
        };
        match effect {
            Ok(None) => (Vec::new(), None),
            Ok(Some(effect)) => {
                deliver.sent.extend(effect.mailing.0);
                (effect.commands, Some(format!("calendar: {}", effect.note)))
            }
            Err(why) => (Vec::new(), Some(format!("the calendar was not changed: {why}"))),
        }
    }

    async fn effect(
        &self,
        attempt: &DeliveryAttempt,
        deliver: &Deliver,
        is_junk: bool,
    ) -> Result<Option<CalendarEffect>, GroupwareError> {
        let Args {
            node,
            directory,
            limits,
            calendars,
            ..
        } = &self.args;
        let turn = async || calendars.of(deliver.account).acquire_owned().await.ok();
        attempt.calendar_turn.get_or_init(turn).await;
        let mailboxes = deliver.filings.iter().flat_map(|filing| &filing.mailboxes);
        let mail = DeliveredMail {
            spool: attempt.spool.clone(),
            is_junk,
            mailboxes: mailboxes.map(|(id, _)| *id).collect(),
        };
        let groupware = Groupware::new(node.clone(), directory.clone(), limits.clone());
        groupware.user(deliver.account)?.calendar_effect(mail).await
    }

    /// What to record when the store has rejected a delivery with a change of the calendar. If the delivery was the reason, it is
    /// rejected again alone.
    pub(super) async fn batch_rejected(&self, attempt: &mut DeliveryAttempt, why: Rejected) -> AttemptResult {
        let restrictions = &mut attempt.restrictions;
        restrictions.races += 1;
        let is_race = matches!(
            why,
            Rejected::Stale(_) | Rejected::Exists(_) | Rejected::NoSuchMailbox
        );
        if !is_race || restrictions.races > MAX_RACES {
            restrictions.no_calendar = Some(why.to_string());
        }
        self.attempt(attempt).await
    }
}
