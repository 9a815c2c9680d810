//! Delivers mail with a calendar part (iMIP). The change to the calendar is committed together with the delivery, but a failed
//! calendar change never makes the delivery fail.

use std::{sync::Arc, time::Duration};

use groupware::{
    Groupware, GroupwareError, User,
    invitations::{DeliveredMail, ProvenPart},
};
use message::id::AccountId;
use runtime::keyed_semaphore::KeyedSemaphore;
use store::{
    apply::Rejected,
    command::{Command, Deliver},
    record::{
        reason::{Reason, ReasonKind},
        trail::Settlement,
    },
};
use tokio::sync::OwnedSemaphorePermit;

use super::{Args, AttemptResult, DeliveryAttempt, State};

/// How often an attempt rereads the calendar after a client or another node has changed the calendar concurrently.
const MAX_CALENDAR_CONFLICTS: u32 = 4;

/// How many deliveries may hold or wait for one account's calendar lock. Further deliveries are deferred, so that workers remain
/// for other mail.
const MAX_DELIVERIES_PER_CALENDAR_LOCK: usize = 8;

/// After this many deferred attempts, which take about 20 minutes, an invitation is delivered without changing the calendar.
const MAX_DEFERRALS: u32 = 30;

/// The longest wait after the first attempt that finds the calendar busy. The limit grows by the same amount with each further
/// attempt.
const DEFERRAL_STEP: Duration = Duration::from_secs(2);

const CALENDAR_BUSY_REASON: &str = "too many messages are waiting to change the recipient's calendar";

/// Lets only one delivery at a time change the calendars of an account. Without these locks, many replies to one invitation would
/// conflict with each other.
///
/// Each node has its own locks. Between nodes the store detects conflicts, and the delivery that loses tries again.
#[derive(Clone, Default)]
pub struct CalendarLocks {
    waiting: Arc<KeyedSemaphore<AccountId, MAX_DELIVERIES_PER_CALENDAR_LOCK>>,
    changing: Arc<KeyedSemaphore<AccountId, 1>>,
}

impl CalendarLocks {
    /// Locks the calendars of an account. Fails immediately if [`MAX_DELIVERIES_PER_CALENDAR_LOCK`] deliveries already hold or await the lock.
    async fn lock(&self, account: AccountId) -> Result<[OwnedSemaphorePermit; 2], ()> {
        let waiting = self.waiting.of(account).try_acquire_owned().map_err(drop)?;
        let changing = self.changing.of(account).acquire_owned().await.map_err(drop)?;
        Ok([waiting, changing])
    }
}

impl State {
    /// Builds the commands that apply an invitation or reply to the account's calendar, and a note for the trail (delivery
    /// history). Returns `None` if the delivery must be deferred. A meeting room's automatic answer is added to `deliver`.
    pub(super) async fn change_calendar(
        &self,
        attempt: &DeliveryAttempt,
        deliver: &mut Deliver,
        is_junk: bool,
    ) -> Option<(Vec<Command>, Option<String>)> {
        let unchanged = |reason: &str| {
            Some((
                Vec::new(),
                Some(format!("the calendar was not changed: {reason}")),
            ))
        };
        if let Some(reason) = &attempt.restrictions.no_calendar {
            return unchanged(reason);
        }
        let (user, part) = match self.read_verified_calendar_part(attempt, deliver, is_junk).await {
            Ok(Some(found)) => found,
            Ok(None) => return Some((Vec::new(), None)),
            Err(error) => return unchanged(&error.problem().to_string()),
        };

        let lock = || self.args.calendars.lock(user.account);
        if attempt.calendar_lock.get_or_try_init(lock).await.is_err() {
            // Too many deliveries wait for this calendar. The mail is deferred, but not forever.
            return if attempt.number > MAX_DEFERRALS {
                unchanged(CALENDAR_BUSY_REASON)
            } else {
                None
            };
        }

        match user.calendar_effect(part.clone()).await {
            Ok(effect) => {
                deliver.sent.extend(effect.mailing.0);
                Some((effect.commands, Some(format!("calendar: {}", effect.note))))
            }
            Err(error) => {
                let (_, note) = unchanged(&error.problem().to_string())?;
                // The meeting could not be added to the calendar, but still save the records that track its invitation. Without
                // those records, the user would have to apply later updates of the meeting by hand.
                Some((user.not_entered(part).await.unwrap_or_default(), note))
            }
        }
    }

    async fn read_verified_calendar_part(
        &self,
        attempt: &DeliveryAttempt,
        deliver: &Deliver,
        is_junk: bool,
    ) -> Result<Option<(User, ProvenPart)>, GroupwareError> {
        let Args {
            node,
            directory,
            limits,
            ..
        } = &self.args;
        let mailboxes = deliver.filings.iter().flat_map(|filing| &filing.mailboxes);
        let mail = DeliveredMail {
            spool: attempt.spool.clone(),
            is_junk,
            mailboxes: mailboxes.map(|(id, _)| *id).collect(),
        };
        let user = Groupware::new(node.clone(), directory.clone(), limits.clone()).user(deliver.account)?;
        Ok(user.proven_part(mail).await?.map(|part| (user, part)))
    }

    /// Builds the command that defers a delivery while the calendar is busy. The wait is random, so that messages that arrived
    /// together are not retried together.
    pub(super) fn defer_for_calendar(&self, attempt: &DeliveryAttempt) -> Command {
        let wait = (DEFERRAL_STEP * attempt.number).mul_f64(rand::random_range(0.25..1.0));
        let deferred = Settlement::Deferred {
            next_due: self.args.node.clock.timestamp() + wait,
            why: Reason::new(ReasonKind::LocalError, CALENDAR_BUSY_REASON),
        };
        self.build_settle_command(attempt, deferred, None)
    }

    /// Builds a new command after the store has rejected a delivery together with its calendar change. If the mail and not the
    /// calendar change was the cause, the store will also reject the delivery without that change, and that second rejection is
    /// handled like any other.
    pub(super) async fn handle_rejected_batch(
        &self,
        attempt: &mut DeliveryAttempt,
        rejection: Rejected,
    ) -> AttemptResult {
        let restrictions = &mut attempt.restrictions;
        restrictions.races += 1;
        let is_race = matches!(
            rejection,
            Rejected::Stale(_) | Rejected::Exists(_) | Rejected::NoSuchMailbox
        );
        let has_lost = is_race && restrictions.races > MAX_CALENDAR_CONFLICTS;

        // Deliveries on another node may keep changing this calendar first, until they run out of mail for it. So defer the message
        // instead of delivering it without the calendar change.
        if has_lost && self.args.node.divides_work() && attempt.number <= MAX_DEFERRALS {
            return Ok(self.defer_for_calendar(attempt));
        }
        if !is_race || has_lost {
            restrictions.no_calendar = Some(rejection.to_string());
        }
        self.build_delivery_command(attempt).await
    }
}
