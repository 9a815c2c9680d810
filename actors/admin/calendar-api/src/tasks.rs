//! Operations on tasks.

use calendar::{Budget, Component, Property, Rrule, TimeRange, When, Zones};
use groupware::CollectionKind::Tasks;
use message::EmailAddress;
use operation_schema::{Problem, Spec, command::TEXT};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    account::{
        ChangedItem, ItemId, OpenAccount, OpenItem, SeenEtag, changing, permanent, reading, set_texts,
    },
    event_editor::invalid,
    times::{DAY, Moment, NamedZone, on_day, stamp},
};

/// How far the next instance of a task is looked for, in days: first in a short window, because a frequent rule has many instances.
const SEARCHED_DAYS: [i64; 2] = [40, 3660];
/// The most bytes of all tasks in one list, which includes their descriptions.
const MAX_LISTED_OCTETS: u64 = 64 << 20;

/// The ranges of PRIORITY. RFC 5545 §3.8.1.9
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum TaskPriority {
    High,
    Medium,
    Low,
    None,
}

impl TaskPriority {
    fn of(task: &Component) -> Self {
        match task.value("PRIORITY").and_then(|value| value.parse().ok()) {
            Some(1..=4) => Self::High,
            Some(5) => Self::Medium,
            Some(6..=9) => Self::Low,
            _ => Self::None,
        }
    }

    const fn value(self) -> &'static str {
        match self {
            Self::High => "1",
            Self::Medium => "5",
            Self::Low => "9",
            Self::None => "",
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum TaskState {
    Open,
    Done,
}

/// What is optional in a task. An empty value removes it.
#[derive(Deserialize, JsonSchema)]
struct TaskFields {
    /// When it is due: 2027-03-01, or 2027-03-01T09:30+01:00
    due: Option<String>,
    /// How important it is
    priority: Option<TaskPriority>,
    /// A longer text
    #[schemars(extend("format" = TEXT))]
    description: Option<String>,
    /// Whether it is done; a task that repeats is then due the next time
    state: Option<TaskState>,
}

impl TaskFields {
    fn apply(&self, calendar: &mut Component, title: &Option<String>, now: i64) -> Result<(), Problem> {
        let zones = Zones::of(calendar);
        let next = if self.state == Some(TaskState::Done) {
            next_instance(calendar, &zones)?
        } else {
            None
        };
        let task = calendar
            .main_mut()
            .ok_or_else(|| Problem::failed("the task is empty"))?;
        let priority = self.priority.map(|it| it.value().to_owned());
        set_texts(
            task,
            &[
                ("SUMMARY", title),
                ("DESCRIPTION", &self.description),
                ("PRIORITY", &priority),
            ],
        );
        match (next, self.state) {
            (Some(next), _) => next.into_iter().for_each(|line| task.set(line)),
            (None, Some(TaskState::Done)) => {
                task.set_value("STATUS", "COMPLETED");
                task.set_value("PERCENT-COMPLETE", "100");
                task.set(Property::from_when("COMPLETED", &When::utc(now)));
            }
            (None, Some(TaskState::Open)) if is_done(task) => {
                task.set_value("STATUS", "NEEDS-ACTION");
                task.remove("PERCENT-COMPLETE");
                task.remove("COMPLETED");
            }
            (None, _) => {}
        }
        match self
            .due
            .as_deref()
            .map(|due| Moment::optional(due, "due"))
            .transpose()?
        {
            Some(Some(due)) => set_due(task, &zones, due),
            Some(None) => ["DUE", "DURATION"].into_iter().for_each(|name| task.remove(name)),
            None => {}
        }
        stamp(task, now);
        calendar::check_calendar(calendar).map(drop).map_err(invalid)
    }
}

fn is_done(task: &Component) -> bool {
    task.is("STATUS", "COMPLETED") || task.is("STATUS", "CANCELLED") || task.get("COMPLETED").is_some()
}

/// Sets when a task is due. A new day keeps the old time of day. The task's start must be of the same type (date or time), and not
/// later. RFC 5545 §3.8.2.3
fn set_due(task: &mut Component, zones: &Zones, due: Moment) {
    let like = task
        .when("DUE")
        .or_else(|| task.when("DTSTART"))
        .filter(|old| !old.is_date());
    let due = match (due, like) {
        (Moment::Day(day), Some(like)) => on_day(&like, day),
        (due, like) => due.to_when(zones, &like.unwrap_or(When::utc(0))),
    };
    if let Some(old) = task.when("DTSTART") {
        let start = match old.is_date() == due.is_date() {
            true => old.clone(),
            false => on_day(&due, old.civil().date()),
        };
        let is_late = zones.instant(&start) > zones.instant(&due);
        if is_late || start != old {
            task.set(Property::from_when(
                "DTSTART",
                if is_late { &due } else { &start },
            ));
        }
    }
    task.set(Property::from_when("DUE", &due));
    task.remove("DURATION");
}

/// The lines that move a task to its next instance, if it has one.
fn next_instance(calendar: &Component, zones: &Zones) -> Result<Option<Vec<Property>>, Problem> {
    let Some(task) = calendar.master() else {
        return Ok(None);
    };
    let (Some(rule), Some(first)) = (
        task.value("RRULE"),
        task.when("DTSTART").or_else(|| task.when("DUE")),
    ) else {
        return Ok(None);
    };
    let (mut rule, start) = (Rrule::parse(rule).map_err(invalid)?, zones.instant(&first));
    rule.count = rule.count.map(|count| count.saturating_sub(1).max(1));
    for days in SEARCHED_DAYS {
        let range = TimeRange {
            start,
            end: start + days * DAY,
        };
        let instances =
            calendar::instances(calendar, zones, range, &mut Budget::default()).map_err(invalid)?;
        // Take the open instances by their original starts, because an instance that was moved must not move the series.
        let open = instances.iter().filter(|it| !is_done(it.component));
        let starts = open.filter_map(|it| it.recurrence_id.as_ref());
        if let Some(next) = starts
            .filter(|it| zones.instant(it) > start)
            .min_by_key(|it| zones.instant(it))
        {
            let due = task.when("DUE").unwrap_or(first.clone());
            let later = next.civil().duration_since(first.civil());
            let due = due.with_civil(due.civil().saturating_add(later));
            let times = [("DTSTART", next), ("DUE", &due)].into_iter();
            let times = times
                .filter(|(name, _)| task.get(name).is_some())
                .map(|(name, when)| Property::from_when(name, when));
            return Ok(Some(
                times.chain([Property::new("RRULE", rule.to_string())]).collect(),
            ));
        }
    }
    Ok(None)
}

/// A task.
#[derive(Serialize, JsonSchema)]
pub struct TaskRow {
    title: String,
    /// A day, or a time with its offset.
    due: Option<String>,
    priority: TaskPriority,
    id: String,
    done: bool,
    repeats: bool,
    description: Option<String>,
    /// The id of its task list.
    collection: String,
    /// The task's version, which changes whenever the task does.
    etag: String,
}

/// List the open tasks of an account, those that are due first
#[derive(Deserialize, JsonSchema)]
pub struct ListTasks {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// List those that are done instead
    #[serde(default)]
    done: bool,
    /// The time zone of the answer (default: UTC)
    zone: Option<Arg<NamedZone>>,
}

impl Operation for ListTasks {
    const SPEC: Spec = reading("task list");
    type Answer = Vec<TaskRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Vec<TaskRow>, Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        let (zone, done, mut octets) = (NamedZone::or_utc(self.zone), self.done, 0);
        let rows = account.rows(
            Tasks,
            |_| true,
            move |rows, collection, item, object| {
                let Some(task) = object.main().filter(|task| is_done(task) == done) else {
                    return Ok(());
                };
                octets += item.size;
                if octets > MAX_LISTED_OCTETS {
                    return Err(Problem::failed(format!(
                        "these tasks have more than {MAX_LISTED_OCTETS} bytes"
                    ))
                    .into());
                }
                rows.push(TaskRow {
                    title: task.text("SUMMARY").unwrap_or_default(),
                    due: task.when("DUE").map(|due| zone.show(&zone.zones(&object), &due)),
                    priority: TaskPriority::of(task),
                    id: ItemId::of(collection, item).to_string(),
                    done,
                    repeats: task.get("RRULE").is_some(),
                    description: task.text("DESCRIPTION"),
                    collection: collection.id().to_string(),
                    etag: item.etag.to_string(),
                });
                Ok(())
            },
        );
        let mut rows = rows.await?;
        rows.sort_by_cached_key(|row| (row.due.is_none(), row.due.clone(), row.priority));
        Ok(rows)
    }
}

/// Add a task
#[derive(Deserialize, JsonSchema)]
pub struct TaskAdd {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// What is to be done
    title: String,
    /// Name or id of the task list, unless it is the default one
    collection: Option<String>,
    #[serde(flatten)]
    fields: TaskFields,
}

impl Operation for TaskAdd {
    const SPEC: Spec = changing("task add", "task delete");
    type Answer = ChangedItem;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<ChangedItem, Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        let (collection, now) = (
            account.collection(self.collection.as_deref(), Some(Tasks))?,
            account.now(),
        );
        let fill = move |calendar: &mut Component| self.fields.apply(calendar, &Some(self.title), now);
        account
            .add(call, collection, account.new_calendar("VTODO"), fill)
            .await
    }
}

/// Change a task, or mark it as done; an empty value removes a field
#[derive(Deserialize, JsonSchema)]
pub struct TaskChange {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Id of the task, from task list
    task: Arg<ItemId>,
    /// Only if it still has this etag
    etag: Option<Arg<SeenEtag>>,
    /// What is to be done
    title: Option<String>,
    #[serde(flatten)]
    fields: TaskFields,
}

impl Operation for TaskChange {
    const SPEC: Spec = changing("task change", "task change");
    type Answer = ChangedItem;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<ChangedItem, Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        let now = account.now();
        let change = move |open: &mut OpenItem| {
            self.fields
                .apply(&mut open.object, &self.title, now)
                .map(|()| true)
        };
        account.edit(call, (Tasks, self.task.0), self.etag, change).await
    }
}

/// Delete a task
#[derive(Deserialize, JsonSchema)]
pub struct TaskDelete {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Id of the task, from task list
    task: Arg<ItemId>,
    /// Only if it still has this etag
    etag: Option<Arg<SeenEtag>>,
}

impl Operation for TaskDelete {
    const SPEC: Spec = permanent("task delete", "the task is not kept");
    type Answer = ChangedItem;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<ChangedItem, Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        account
            .edit(call, (Tasks, self.task.0), self.etag, |_| Ok(false))
            .await
    }
}
