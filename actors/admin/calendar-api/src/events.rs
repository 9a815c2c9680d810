//! Operations on events. Invitations, answers and cancellations follow from the changes, as for every protocol.

use std::{
    cell::RefCell,
    collections::{BTreeSet, HashMap},
};

use calendar::{Budget, Component, Property, When, Zones, jiff::Timestamp};

use groupware::{
    Collection,
    CollectionKind::Calendar,
    GroupwareError, Item, Sending, User,
    invitations::{Participation, Rsvp},
};
use message::{AccountId, EmailAddress};
use operation_schema::{Problem, Spec, command::TEXT};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    account::{
        ChangedItem, ItemId, OpenAccount, OpenItem, SeenEtag, changing, check_writing, permanent, reading,
        shortened,
    },
    event_content::EventContent,
    event_editor::{EventEdit, EventFields, end_of, exclude, find_instance, last_day},
    event_options::{ShowAs, Visibility},
    following::cut,
    proposals::{ProposalRow, proposed_time},
    reminders::reminder_of,
    times::{ListedPeriod, Moment, NamedZone},
};

/// The most instances in one list of events.
const MAX_INSTANCES: usize = 20_000;
/// The budget for expanding recurrences in one list, as a multiple of the budget for a single event.
const BUDGET_OBJECTS: usize = 32;

/// The addresses of the owners of collections. Finding them takes long on a large server, so it is done once, when needed.
struct OwnerAddresses(User, RefCell<HashMap<AccountId, Vec<String>>>);

impl OwnerAddresses {
    fn of(account: &OpenAccount) -> Self {
        Self(account.user.clone(), RefCell::default())
    }

    /// Whether an address is a masked address of the collection's owner. May block.
    fn is_mask(&self, collection: &Collection, address: &str) -> bool {
        EmailAddress::parse_utf8(address).is_ok_and(|address| self.0.is_mask_of(collection.owner(), &address))
    }

    /// What the owner of the calendar has answered, if somebody else has invited them.
    fn answer(&self, collection: &Collection, entry: &Component) -> Option<String> {
        self.attendee(collection, entry).map(answer_of)
    }

    /// The ATTENDEE of the calendar's owner, if somebody else has invited them.
    fn attendee<'e>(&self, collection: &Collection, entry: &'e Component) -> Option<&'e Property> {
        let (organizer, mut known) = (entry.get("ORGANIZER")?, self.1.borrow_mut());
        let own = known.entry(collection.owner()).or_insert_with(|| {
            let all = self
                .0
                .groupware
                .directory
                .snapshot()
                .own_addresses(collection.owner());
            all.iter()
                .map(|address| address.to_string().to_lowercase())
                .collect()
        });
        let is_own = |line: &&Property| {
            line.address()
                .is_some_and(|address| own.contains(&address) || self.is_mask(collection, &address))
        };
        entry.all("ATTENDEE").find(is_own).filter(|_| !is_own(&organizer))
    }
}

fn is_planned_by(user: AccountId, collection: &Collection, item: &Item) -> bool {
    collection.owner() != user && collection.holder_of(item) == user
}

fn answer_of(attendee: &Property) -> String {
    attendee
        .param("PARTSTAT")
        .unwrap_or("NEEDS-ACTION")
        .to_lowercase()
}

/// An event, or an instance of a series.
#[derive(Clone, Serialize, JsonSchema)]
pub struct EventRow {
    /// A time with its offset; of an all-day event, its first day.
    start: String,
    /// Of an all-day event, the day after it.
    end: String,
    title: String,
    location: Option<String>,
    id: String,
    /// Which instance of a series it is.
    instance: Option<String>,
    /// Null unless it is an invitation: needs-action, accepted, tentative, declined or delegated.
    answer: Option<String>,
    cancelled: bool,
    all_day: bool,
    /// The id of its calendar.
    collection: String,
}

/// Describes the instances of one event.
struct EventRows<'r> {
    id: ItemId,
    collection: &'r Collection,
    owners: &'r OwnerAddresses,
    /// Whether the user has planned this event. If so, it is no invitation for the user, even if the owner of the calendar is invited.
    is_planned_by_user: bool,
    zone: &'r NamedZone,
    /// The event's time zones. All-day and floating times are read in `zone`.
    zones: Zones,
}

impl EventRows<'_> {
    fn row(&self, entry: &Component, start: &When, end: &When, instance: Option<&When>) -> EventRow {
        let text = |name| entry.text(name).map(shortened);
        EventRow {
            start: self.zone.show(&self.zones, start),
            end: self.zone.show(&self.zones, end),
            title: text("SUMMARY").unwrap_or_default(),
            location: text("LOCATION"),
            id: self.id.to_string(),
            instance: instance.and_then(|when| self.instance_id(when)),
            answer: self
                .owners
                .answer(self.collection, entry)
                .filter(|_| !self.is_planned_by_user)
                .map(shortened),
            cancelled: entry.is("STATUS", "CANCELLED"),
            all_day: start.is_date(),
            collection: self.collection.id().to_string(),
        }
    }

    /// Builds the row for a further instance of the same entry from its `first` row, so that the texts and attendees, which may be long,
    /// are not read again.
    fn moved(&self, first: &EventRow, start: &When, end: &When, instance: Option<&When>) -> EventRow {
        EventRow {
            start: self.zone.show(&self.zones, start),
            end: self.zone.show(&self.zones, end),
            instance: instance.and_then(|when| self.instance_id(when)),
            all_day: start.is_date(),
            ..first.clone()
        }
    }

    /// The id of an instance in a series. The id must not depend on the time zone of the reader.
    fn instance_id(&self, when: &When) -> Option<String> {
        let instant = match when {
            When::Zoned(..) => self.zones.instant(when),
            _ => Moment::Clock(when.civil()).instant(&NamedZone::UTC),
        };
        Some(Timestamp::from_second(instant).ok()?.to_string())
    }
}

/// List the events of an account in a period, with each instance of a series
#[derive(Deserialize, JsonSchema)]
pub struct EventList {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    #[serde(flatten)]
    period: ListedPeriod,
}

impl Operation for EventList {
    const SPEC: Spec = reading("event list");
    type Answer = Vec<EventRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Vec<EventRow>, Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        let ((range, zone), owners) = (self.period.resolve(account.now())?, OwnerAddresses::of(&account));
        let user = account.user.account;
        let mut total = Budget::of_objects(BUDGET_OBJECTS);
        let rows = account.rows(
            Calendar,
            move |item| item.may_overlap(range.start, range.end),
            move |rows, collection, item, object| {
                let event = EventRows {
                    id: ItemId::of(collection, item),
                    collection,
                    owners: &owners,
                    is_planned_by_user: is_planned_by(user, collection, item),
                    zone: &zone,
                    zones: zone.zones(&object),
                };
                let instances =
                    total.share(|budget| calendar::instances(&object, &event.zones, range, budget));
                if total.is_spent() {
                    return Err(Problem::usage("the series in this period take too long to compute").into());
                }
                // A rule that takes too long must not hide the other events. Its event is listed once, so that it can be deleted.
                if let Some(main) = object.main().filter(|_| instances.is_err())
                    && let Some(start) = main.when("DTSTART")
                {
                    let end = end_of(main, &Zones::of(&object), &start);
                    rows.push((event.zones.instant(&start), event.row(main, &start, &end, None)));
                }
                let mut firsts = HashMap::new();
                for it in instances.unwrap_or_default() {
                    let first = firsts
                        .entry(std::ptr::from_ref(it.component))
                        .or_insert_with(|| event.row(it.component, &it.start_when, &it.end_when, None));
                    rows.push((
                        it.start,
                        event.moved(first, &it.start_when, &it.end_when, it.recurrence_id.as_ref()),
                    ));
                }
                match rows.len() > MAX_INSTANCES {
                    true => Err(
                        Problem::usage(format!("this period has more than {MAX_INSTANCES} events")).into(),
                    ),
                    false => Ok(()),
                }
            },
        );
        let mut rows = rows.await?;
        rows.sort_by_key(|(start, _)| *start);
        Ok(rows.into_iter().map(|(_, row)| row).collect())
    }
}

/// An event with all that can be changed.
#[derive(Serialize, JsonSchema)]
pub struct EventDetails {
    #[serde(flatten)]
    row: EventRow,
    /// The zone in which it repeats; null for UTC, days and floating times.
    zone: Option<String>,
    /// The rule of the series, without its last day.
    repeat: Option<String>,
    /// The rule from this instance on: its COUNT is what is left. Null if the series cannot be split here.
    repeat_following: Option<String>,
    until: Option<String>,
    /// Minutes before the start, of the first reminder.
    reminder: Option<u64>,
    /// Minutes before the start, of all reminders.
    reminders: BTreeSet<u64>,
    description: Option<String>,
    /// Of a private event, those who share the calendar see only the time.
    visibility: Visibility,
    /// Whether colleagues see its time as busy or as free.
    show_as: ShowAs,
    organizer: Option<String>,
    /// The event's version, which changes whenever the event does.
    etag: String,
    attendees: Vec<AttendeeRow>,
    /// The other time that the calendar's owner has proposed to the organizer.
    proposal: Option<ProposalRow>,
    #[serde(flatten)]
    content: EventContent,
}

#[derive(Serialize, JsonSchema)]
struct AttendeeRow {
    address: String,
    name: Option<String>,
    answer: String,
    /// The note that came with the answer.
    comment: Option<String>,
    proposal: Option<ProposalRow>,
}

/// Show an event, a series, or one of its instances
#[derive(Deserialize, JsonSchema)]
pub struct EventShow {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Id of the event, from event list
    event: Arg<ItemId>,
    /// Only this instance, from event list
    instance: Option<Arg<Moment>>,
    /// The time zone of the answer (default: UTC)
    zone: Option<Arg<NamedZone>>,
}

impl Operation for EventShow {
    const SPEC: Spec = reading("event show");
    type Answer = EventDetails;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<EventDetails, Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        let (owners, zone, id) = (
            OwnerAddresses::of(&account),
            NamedZone::or_utc(self.zone),
            self.event.0,
        );
        let user = account.user.account;
        let show = move |OpenItem {
                             collection,
                             item,
                             object,
                         }| {
            let zones = Zones::of(&object);
            let main = object.main().and_then(|main| Some((main, main.when("DTSTART")?)));
            let (main, first) = main.ok_or_else(|| Problem::failed("the event has no start"))?;
            let (entry, end, start, instance) = match instant(self.instance) {
                Some(instance) => find_instance(&object, &zones, instance)
                    .map(|it| (it.component, it.end_when, it.start_when, it.recurrence_id))?,
                None => (main, end_of(main, &zones, &first), first, None),
            };
            let event = EventRows {
                id,
                collection: &collection,
                owners: &owners,
                is_planned_by_user: is_planned_by(user, &collection, &item),
                zone: &zone,
                zones: zone.zones(&object),
            };
            let parts =
                |rule: &str| Vec::from_iter(rule.split(';').filter(|it| !it.starts_with("UNTIL="))).join(";");
            let rest = instance.as_ref().and_then(|id| {
                let mut series = object.clone();
                Some(
                    cut(&mut series, Some(zones.instant(id)), "", 0)
                        .ok()?
                        .unwrap_or(series),
                )
            });
            let attendee = |line: &Property| {
                Some(AttendeeRow {
                    address: line.address()?,
                    name: line.param("CN").map(str::to_owned),
                    answer: answer_of(line),
                    comment: line.param(calendar::itip::COMMENT_PARAMETER).map(str::to_owned),
                    proposal: ProposalRow::of(line, &zone),
                })
            };
            Ok(EventDetails {
                row: EventRow {
                    title: entry.text("SUMMARY").unwrap_or_default(),
                    location: entry.text("LOCATION"),
                    ..event.row(entry, &start, &end, instance.as_ref())
                },
                zone: start.tzid().map(str::to_owned),
                repeat: main.value("RRULE").map(parts),
                repeat_following: rest.and_then(|rest| rest.master()?.value("RRULE").map(parts)),
                until: last_day(main, &zones).map(|day| day.to_string()),
                reminder: entry.components.iter().find_map(reminder_of),
                reminders: entry.components.iter().filter_map(reminder_of).collect(),
                content: EventContent::of(entry),
                description: entry.text("DESCRIPTION"),
                visibility: Visibility::of(&object, entry),
                show_as: ShowAs::of(entry),
                organizer: entry.get("ORGANIZER").and_then(Property::address),
                proposal: owners
                    .attendee(&collection, entry)
                    .and_then(|own| ProposalRow::of(own, &zone)),
                etag: item.etag.to_string(),
                attendees: entry.all("ATTENDEE").filter_map(attendee).collect(),
            })
        };
        account.open((Calendar, id), None, show).await
    }
}

fn instant(instance: Option<Arg<Moment>>) -> Option<i64> {
    instance.map(|it| it.instant(&NamedZone::UTC))
}

/// Add an event, and invite its attendees
#[derive(Deserialize, JsonSchema)]
pub struct EventAdd {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// What it is
    title: String,
    /// Its start: 2027-03-01T09:30, or 2027-03-01 for the whole day
    start: Arg<Moment>,
    /// Name or id of the calendar, unless it is the default one
    collection: Option<String>,
    #[serde(flatten)]
    fields: EventFields,
}

impl Operation for EventAdd {
    const SPEC: Spec = changing("event add", "event delete");
    type Answer = ChangedItem;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<ChangedItem, Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        let collection = if account.is_used_by_assistant() {
            &account.private_calendar().await?
        } else {
            account.collection(self.collection.as_deref(), Some(Calendar))?
        };
        let edit = EventEdit {
            title: Some(self.title),
            start: Some(self.start.0),
            fields: self.fields,
            now: account.now(),
        };
        let owner = account.address_of(collection.owner());
        let fill = move |calendar: &mut Component| edit.apply(calendar, None, &owner);
        account
            .add(call, collection, account.new_calendar("VEVENT"), fill)
            .await
    }
}

/// Change an event, a series, or one of its instances; an empty value removes a field
#[derive(Deserialize, JsonSchema)]
pub struct EventChange {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Id of the event, from event list
    event: Arg<ItemId>,
    /// Only this instance, from event list
    instance: Option<Arg<Moment>>,
    /// Also all later instances, which become a series of their own
    #[serde(default)]
    following: bool,
    /// Only if it still has this etag
    etag: Option<Arg<SeenEtag>>,
    /// What it is
    title: Option<String>,
    /// Its start: 2027-03-01T09:30, or 2027-03-01 for the whole day
    start: Option<Arg<Moment>>,
    #[serde(flatten)]
    fields: EventFields,
}

impl Operation for EventChange {
    const SPEC: Spec = changing("event change", "event change");
    type Answer = ChangedItem;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<ChangedItem, Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        let edit = EventEdit {
            title: self.title,
            start: self.start.map(|it| it.0),
            fields: self.fields,
            now: account.now(),
        };
        if self.following {
            return account
                .change_following(call, self.event.0, self.etag, instant(self.instance), edit)
                .await;
        }

        let directory = account.user.groupware.directory.snapshot();
        let change = move |open: &mut OpenItem| {
            let owner = directory
                .address(open.collection.owner())
                .map(ToString::to_string);
            edit.apply(
                &mut open.object,
                instant(self.instance),
                &owner.unwrap_or_default(),
            )
            .map(|()| true)
        };
        account
            .edit(call, (Calendar, self.event.0), self.etag, change)
            .await
    }
}

/// Delete an event, a series, or one of its instances; attendees or the organizer are told
#[derive(Deserialize, JsonSchema)]
pub struct EventDelete {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Id of the event, from event list
    event: Arg<ItemId>,
    /// Only this instance, from event list
    instance: Option<Arg<Moment>>,
    /// Also all later instances
    #[serde(default)]
    following: bool,
    /// Only if it still has this etag
    etag: Option<Arg<SeenEtag>>,
}

impl Operation for EventDelete {
    const SPEC: Spec = permanent("event delete", "the event is not kept");
    type Answer = ChangedItem;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<ChangedItem, Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        let (instance, now) = (instant(self.instance), account.now());
        let delete = move |open: &mut OpenItem| match instance {
            _ if self.following => Ok(cut(&mut open.object, instance, "", now)?.is_some()),
            Some(instance) => exclude(&mut open.object, instance, now),
            None => Ok(false),
        };
        account
            .edit(call, (Calendar, self.event.0), self.etag, delete)
            .await
    }
}

/// Answer an invitation that is in a calendar
#[derive(Deserialize, JsonSchema)]
pub struct EventAnswer {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Id of the event, from event list
    event: Arg<ItemId>,
    /// The answer
    answer: AnswerWord,
    /// Only for this instance, from event list
    instance: Option<Arg<Moment>>,
    /// A remark for the organizer
    #[schemars(extend("format" = TEXT))]
    comment: Option<String>,
    /// Propose this start, for one event or instance: 2027-03-01T09:30+01:00, or 2027-03-01
    proposed_start: Option<Arg<Moment>>,
    /// The end of the proposal; of whole days, the day after the last
    proposed_end: Option<Arg<Moment>>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum AnswerWord {
    Accepted,
    Tentative,
    Declined,
}

impl Operation for EventAnswer {
    const SPEC: Spec = changing("event answer", "event answer");
    type Answer = ChangedItem;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<ChangedItem, Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        let OpenItem { collection, item, .. } = account.open((Calendar, self.event.0), None, Ok).await?;
        check_writing(call, &collection, true)?;
        let time = proposed_time(self.proposed_start, self.proposed_end)?;
        let rsvp = Rsvp {
            participation: match self.answer {
                AnswerWord::Accepted => Participation::Accepted,
                AnswerWord::Tentative => Participation::Tentative,
                AnswerWord::Declined => Participation::Declined,
            },
            instance: instant(self.instance),
            comment: self.comment,
            sending: Sending::Send,
        };
        let mut changed = ChangedItem::new(Some(self.event.0), call);
        if !call.is_dry_run {
            let answered = account
                .user
                .respond_proposing(&collection, &item.name, rsvp, time)
                .await;
            changed.reply_sent = Some(answered.map_err(GroupwareError::problem)?.is_sent);
        }
        Ok(changed)
    }
}
