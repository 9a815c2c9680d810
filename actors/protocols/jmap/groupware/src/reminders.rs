//! Sends reminders by Web Push and by mail.
//!
//! The store has a mark for each reminder and channel (push or mail) on which it was sent. A mail is queued in one command with its
//! mark, so it comes exactly once. A push is marked afterwards: a kill in between repeats it, and the browser shows it in place of
//! the first.

use std::{collections::BTreeSet, time::Duration};

use calendar::When;
use directory::Resolution;
use futures_util::future::join_all;
use groupware::{
    Collection, CollectionKind, Reader, Result, User,
    reminders::{DueReminder, ReminderMail},
    timer::CollectionJob,
};
use jmap::utc_date;
use jmap_server::{PushDevice, account_id};
use message::{
    Timestamp,
    compose::{text_field, text_part},
};
use operation_schema::Problem;
use runtime::admin::AdminContext;
use serde_json::{Value, json};
use store::{
    command::{Command, Save},
    key::trail::TRACKED,
    read::outbound::saved_after,
    record::{collection::CollectionRow, spool::Route, trail::Tracked},
};
use tenancy::notices::write_mail;

/// The type for which a push subscription must ask.
const TYPE: &str = "Reminder";
/// The pause after a push service has failed.
const RETRY: Duration = Duration::from_secs(30);
/// How long the record that a reminder was sent is kept. A reminder is due for at most a day, and the record must outlast that.
const MARK_KEPT: Duration = Duration::from_hours(25);
/// A reminder that a wrong clock has sent more than this before its time is sent again on time.
const MAX_EARLY: Duration = Duration::from_hours(1);
/// An account with this many records of sent reminders gets no further reminders. This bounds what a day's events can cause.
const MAX_MARKS: usize = 500;

/// The job of the actor `/reminders`.
pub struct SendReminders;

impl CollectionJob for SendReminders {
    const CLASS: &'static str = "reminders";
    const PARALLEL: usize = 16;
    // Snoozed reminders are stored in the preferences.
    const READS_PREFERENCES: bool = true;

    fn concerns(row: &CollectionRow) -> bool {
        row.kind == CollectionKind::Calendar
    }

    async fn visit(context: &AdminContext, owner: User, calendar: Collection) -> Result<Option<Timestamp>> {
        if calendar.is_subscribed()
            || owner
                .groupware
                .directory
                .snapshot()
                .group(owner.account)
                .is_some()
        {
            return Ok(None);
        }
        forget_early_marks(&owner).await?;

        let mut permit = context.send_permit().await;
        let user = owner.clone();
        let read = owner.read(move |reader| {
            let choices = reader.reminder_choices()?;
            Ok((user.reminders(reader, &calendar, &choices)?, choices.mail))
        });
        let (reminders, mail) = read.await?;
        let next = reminders.next.map(timestamp);
        if reminders.due.is_empty() {
            return Ok(next);
        }

        let mut sender = Sender::new(context, owner, mail).await?;
        for reminder in &reminders.due {
            // Check the permit again, because another node may have become the leader.
            if !permit.confirm().await {
                return Ok(Some(context.clock.timestamp()));
            }
            sender.send(reminder).await?;
        }

        let retry = (!sender.failed.is_empty()).then(|| context.clock.timestamp() + RETRY);
        Ok(next.into_iter().chain(retry).min())
    }
}

struct Sender<'c> {
    context: &'c AdminContext,
    owner: User,
    mail: ReminderMail,
    devices: Vec<PushDevice>,
    /// The ids of the devices whose push has failed. They are not tried again in this round.
    failed: BTreeSet<String>,
    marks: BTreeSet<String>,
}

impl<'c> Sender<'c> {
    async fn new(context: &'c AdminContext, owner: User, mail: ReminderMail) -> Result<Self> {
        let user = owner.clone();
        Ok(Self {
            marks: owner.read(move |reader| marks(reader, &user)).await?,
            devices: PushDevice::all(context, owner.account, TYPE).await?,
            failed: BTreeSet::new(),
            context,
            owner,
            mail,
        })
    }

    async fn send(&mut self, reminder: &DueReminder) -> Result<()> {
        let as_mail = self.mark(reminder, "mail");
        let as_push = self.mark(reminder, "push");
        let has_fallen_back = self.mail == ReminderMail::Fallback && self.marks.contains(&as_mail);
        if !reminder.is_mail && !has_fallen_back {
            self.push(reminder, &as_push).await?;
        }

        let is_pushed = self.marks.iter().any(|mark| mark.starts_with(&as_push));
        let wants_mail = reminder.is_mail
            || self.mail == ReminderMail::Always
            || (self.mail == ReminderMail::Fallback && !is_pushed);
        if wants_mail && !self.marks.contains(&as_mail) {
            self.check_limit()?;
            let accept = self.write_mail(reminder).await?;
            self.commit(as_mail, reminder, accept).await?;
        }
        Ok(())
    }

    async fn push(&mut self, reminder: &DueReminder, prefix: &str) -> Result<()> {
        let mut pushes = Vec::new();
        for device in &self.devices {
            let mark = format!("{prefix}/{}", digest(device.id()));
            if !self.marks.contains(&mark) && !self.failed.contains(device.id()) {
                self.check_limit()?;
                let message = self.message(reminder, device);
                pushes.push(async move { (device.push(&message).await, device.id().to_owned(), mark) });
            }
        }

        for (is_taken, device, mark) in join_all(pushes).await {
            if !is_taken? {
                self.failed.insert(device);
            } else if !self.marks.contains(&mark) {
                self.commit(mark, reminder, None).await?;
            }
        }
        Ok(())
    }

    /// The push message for a reminder. It has everything that a notification shows, so that the browser need not reach this
    /// server.
    fn message(&self, reminder: &DueReminder, device: &PushDevice) -> Value {
        let day = match reminder.start_when {
            When::Date(day) => Some(day.to_string()),
            _ => None,
        };
        json!({
            "@type": TYPE,
            "accountId": account_id(self.owner.account),
            "uid": reminder.uid,
            "title": device.is_trusted().then_some(&reminder.title),
            "utcStart": utc_date(timestamp(reminder.start)),
            "day": day,
            "at": utc_date(timestamp(reminder.at)),
        })
    }

    /// Writes the mail for a reminder. It goes to the calendar's owner, whichever recipients the alarm names.
    async fn write_mail(&self, reminder: &DueReminder) -> Result<Option<Command>> {
        let User { tenant, account, .. } = self.owner;
        let Some(address) = self
            .owner
            .groupware
            .directory
            .snapshot()
            .address(account)
            .cloned()
        else {
            return Ok(None);
        };
        let to = Resolution::Local(tenant, vec![(address, Route::Local(account))]);

        let header = text_field("Subject", &reminder.text.subject)
            + &text_field("Content-Language", reminder.language)
            + "MIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\n";
        Ok(write_mail(
            self.context,
            to,
            &text_part(&header, &reminder.text.body),
            "/reminders",
        )
        .await?)
    }

    fn check_limit(&self) -> Result<(), Problem> {
        if self.marks.len() >= MAX_MARKS {
            return Err(Problem::failed(format!(
                "the account has had {MAX_MARKS} reminders within a day"
            )));
        }
        Ok(())
    }

    /// The name of the store record that says that a reminder was sent by push or by mail (`way`). The name does not depend on the
    /// calendar, so an event that is moved to another calendar does not remind again.
    fn mark(&self, reminder: &DueReminder, way: &str) -> String {
        let lead = reminder.start - reminder.at;
        let id = digest(&format!("{} {} {lead}", reminder.uid, reminder.start_when));
        format!("{}{id}/{way}", prefix(&self.owner))
    }

    async fn commit(&mut self, mark: String, reminder: &DueReminder, mail: Option<Command>) -> Result<()> {
        let record = Tracked {
            expires: timestamp(reminder.at) + MARK_KEPT,
        };
        let save = Save::new(&TRACKED, self.owner.tenant, &mark, &record)?.replacing::<Tracked>(None)?;
        self.owner
            .commit([Command::Save(save)].into_iter().chain(mail).collect())
            .await?;
        self.marks.insert(mark);
        Ok(())
    }
}

fn prefix(owner: &User) -> String {
    format!("{}/reminder/", owner.account)
}

fn marks(reader: &Reader<'_>, owner: &User) -> Result<BTreeSet<String>> {
    let prefix = prefix(owner);
    let now = owner.groupware.node.clock.timestamp();
    let mut marks = BTreeSet::new();
    for row in saved_after(reader.view, &TRACKED, owner.tenant, Some(&prefix)) {
        let (name, mark) = row?;
        if !name.starts_with(&prefix) {
            break;
        }
        if mark.expires > now {
            marks.insert(name);
        }
    }
    Ok(marks)
}

/// Deletes the records of sent reminders whose time has not come yet. Such reminders were sent while the clock was ahead.
async fn forget_early_marks(owner: &User) -> Result<()> {
    let (tenant, prefix) = (owner.tenant, prefix(owner));
    let last_plausible_expiry = owner.groupware.node.clock.latest() + MAX_EARLY + MARK_KEPT;
    let read = owner.read(move |reader| {
        let mut deletions = Vec::new();
        for row in saved_after(reader.view, &TRACKED, tenant, Some(&prefix)) {
            let (name, mark) = row?;
            if !name.starts_with(&prefix) || deletions.len() == MAX_MARKS {
                break;
            }
            if mark.expires > last_plausible_expiry {
                deletions.push(Command::Save(Save::delete(&TRACKED, tenant, &name)));
            }
        }
        Ok(deletions)
    });

    let deletions = read.await?;
    if !deletions.is_empty() {
        owner.commit(deletions).await?;
    }
    Ok(())
}

fn digest(text: &str) -> String {
    format!("{:.24}", blake3::hash(text.as_bytes()).to_hex().as_str())
}

fn timestamp(instant: i64) -> Timestamp {
    Timestamp::from_secs(instant.try_into().unwrap_or(0))
}
