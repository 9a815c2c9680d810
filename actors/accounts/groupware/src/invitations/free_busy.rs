//! When the users of a tenant are busy. RFC 4791 §7.10, RFC 6638 §5

use calendar::{
    Budget, BusyPeriod, BusyType, CalendarError, Component, TimeRange, Zones, busy_periods,
    itip::Participation, jiff::tz::TimeZone, merge_periods,
};
use message::{AccountId, EmailAddress};

use crate::{
    Collection, CollectionKind, GroupwareError, ItemOutline, Reader, Result, TIME_ZONE, TOP, TRANSPARENT,
    User, busy_type,
    scheduling::{Scheduling, calendar_account},
};

/// The most busy periods in one free-busy answer, before they are merged.
const MAX_PERIODS: usize = 200_000;

/// The budget for expanding recurrences in one free-busy answer, as a multiple of the budget for a single event.
const BUDGET_OBJECTS: usize = 8;

/// The time over which any ordinary series can be expanded, in seconds: five years.
pub(super) const HORIZON: i64 = 5 * 366 * 24 * 3600;

impl User {
    /// The busy periods in all calendars of a colleague, sorted; `None` if the address is nobody's in this tenant.
    pub async fn free_busy(
        &self,
        address: &EmailAddress,
        range: TimeRange,
    ) -> Result<Option<Vec<BusyPeriod>>> {
        // Refuse a credential without access to calendars. Otherwise it would see no events, and everybody would seem to be free.
        if self.access.collections(CollectionKind::Calendar).is_none() {
            return Err(GroupwareError::Forbidden(
                "the password or token does not open calendars",
            ));
        }

        let owner = calendar_account(&self.groupware.directory.snapshot(), address);
        let Some(owner) = owner.filter(|_| self.is_colleague(address)) else {
            return Ok(None);
        };
        let user = self.clone();
        self.read(move |reader| user.busy(reader, owner, range, None).map(Some))
            .await
    }

    /// The busy periods in one calendar to which the user has any access, sorted.
    pub async fn busy_in(&self, calendar: &Collection, range: TimeRange) -> Result<Vec<BusyPeriod>> {
        let (user, key) = (self.clone(), calendar.key);
        self.read(move |reader| {
            let reader = reader.as_owner(reader.open(key)?.owner());
            user.periods(&reader, &[reader.open(key)?], range, None)
        })
        .await
    }

    /// The busy periods of an account, without those of the event with a UID. Blocks.
    pub(super) fn busy(
        &self,
        reader: &Reader<'_>,
        owner: AccountId,
        range: TimeRange,
        except: Option<&str>,
    ) -> Result<Vec<BusyPeriod>> {
        let reader = reader.as_owner(owner);
        let mut calendars = reader.collections_of(owner, &[CollectionKind::Calendar])?;
        calendars.retain(|it| it.property(TRANSPARENT).is_none());
        self.periods(&reader, &calendars, range, except)
    }

    fn periods(
        &self,
        reader: &Reader<'_>,
        calendars: &[Collection],
        range: TimeRange,
        except: Option<&str>,
    ) -> Result<Vec<BusyPeriod>> {
        let (mut periods, mut total) = (Vec::new(), Budget::of_objects(BUDGET_OBJECTS));
        for calendar in calendars {
            let scheduling = Scheduling::new(self, calendar.owner());
            let zone = floating_zone(calendar);
            for item in reader.items(calendar, TOP)? {
                let item = item?;
                let is_counted = item.may_overlap(range.start, range.end) && item.uid.as_deref() != except;
                match item.outline.as_ref().filter(|_| is_counted) {
                    None => {}
                    // An event with an organizer must be read, because the owner may have declined it.
                    Some(outline) if outline.exact && item.schedule_tag.is_none() => {
                        periods.push(BusyPeriod {
                            start: outline.start.max(range.start),
                            end: outline.end.min(range.end),
                            kind: busy_type(outline),
                        })
                    }
                    Some(outline) => {
                        let event = Component::parse(&reader.data(calendar, &item)?)?;
                        periods.extend(total.share(|budget| {
                            expand(&event, outline, zone.clone(), range, &scheduling, budget)
                        })?);
                    }
                }
                if periods.len() > MAX_PERIODS {
                    return Err(CalendarError::TooManyInstances.into());
                }
            }
        }
        Ok(merge_periods(periods))
    }
}

/// The zone of a calendar's whole days and floating times.
pub(crate) fn floating_zone(calendar: &Collection) -> TimeZone {
    let zone = calendar
        .property(TIME_ZONE)
        .and_then(|it| Component::parse(it.as_bytes()).ok());
    zone.and_then(|it| Zones::first(&it)).unwrap_or(TimeZone::UTC)
}

/// The busy periods of one event. An event that exceeds the budget must not hide all others: it is tentative from its first start to
/// its last end.
fn expand(
    event: &Component,
    outline: &ItemOutline,
    zone: TimeZone,
    range: TimeRange,
    scheduling: &Scheduling<'_>,
    budget: &mut Budget,
) -> Result<Vec<BusyPeriod>> {
    let (zones, owns) = (Zones::of(event).with_floating(zone), |address: &str| {
        scheduling.owns(address)
    });
    let is_free = |entry: &Component| {
        let mut declined = entry
            .all("ATTENDEE")
            .filter(|it| Participation::of(it) == Participation::Declined);
        BusyType::of(entry) == BusyType::Free || declined.any(|it| it.address().is_some_and(|it| owns(&it)))
    };
    // Skip events that count as free, so that invitations that a room has declined do not use up the work budget for its bookings.
    if event.entries().all(is_free) {
        return Ok(Vec::new());
    }
    match busy_periods(event, &zones, range, &owns, budget) {
        Err(CalendarError::TooManyInstances) if range.end.saturating_sub(range.start) <= HORIZON => {}
        periods => return Ok(periods?),
    }
    let whole = BusyPeriod {
        start: outline.start.max(range.start),
        end: outline.end.min(range.end),
        kind: BusyType::Tentative,
    };
    Ok(vec![whole])
}
