//! Rooms and resources: accounts that accept an invitation if they are free, and else decline it.

use std::collections::BTreeSet;

use calendar::{
    Budget, CalendarError, Component, Property, TimeRange, Zones, check_calendar, instances,
    itip::{self, Participation},
    recurrence_instant,
};
use message::{AccountId, TenantId};
use store::{
    command::{Command, Save},
    key::collection::RESOURCES,
    read::outbound::all_saved,
    record::collection::{Bookable, BookableKind},
};

use super::free_busy::{HORIZON, floating_zone};
use crate::{CollectionKind, Groupware, GroupwareError, Reader, Result, User, scheduling::Scheduling};

/// The most rooms and resources that are listed for a tenant.
const MAX_LISTED: usize = 10_000;

impl Groupware {
    /// Makes an account a room or a resource, or an ordinary account again.
    pub async fn set_bookable(
        &self,
        tenant: TenantId,
        account: AccountId,
        kind: Option<BookableKind>,
    ) -> Result<()> {
        if self.user(account)?.tenant != tenant {
            return Err(GroupwareError::NotFound);
        }
        // Start the booking counter from the current time, so that a concurrent booking that has read an earlier record of the room is
        // rejected.
        let bookings = self.node.clock.timestamp().as_millis() << 16;
        let record = kind.map(|kind| Bookable { kind, bookings });
        Ok(self
            .node
            .save(RESOURCES, tenant, &account.to_string(), record.as_ref())
            .await?)
    }

    /// The rooms and resources of a tenant.
    pub async fn bookables(&self, tenant: TenantId) -> Result<Vec<(AccountId, BookableKind)>> {
        let read = self
            .node
            .read(move |store| all_saved(&store.snapshot(), &RESOURCES, tenant, None, MAX_LISTED));
        let (rows, directory) = (read.await??.rows.into_iter(), self.directory.snapshot());
        let all = rows.filter_map(|(name, record)| Some((name.parse().ok()?, record.kind)));
        Ok(all
            .filter(|(account, _)| directory.tenant(*account).is_some())
            .collect())
    }
}

impl User {
    /// Answers an invitation for this room: a series is declined if one of its instances overlaps with another booking. Blocks.
    pub(super) fn book(&self, reader: &Reader<'_>, event: &mut Component) -> Result<bool> {
        // A booking occupies the room, even if the organizer has marked the event as free time.
        for entry in event.entries_mut() {
            entry.set(Property::new("TRANSP", "OPAQUE"));
        }
        let taken = match self.conflicts(reader, event) {
            Ok(taken) => Some(taken),
            Err(GroupwareError::Invalid(CalendarError::TooManyInstances)) => None,
            Err(why) => return Err(why),
        };
        let choose = |key| match taken.as_ref().is_none_or(|taken| taken.contains(&key)) {
            true => Participation::Declined,
            false => Participation::Accepted,
        };
        Scheduling::new(self, self.account).rule(|user| itip::answer(event, None, None, user, choose))?;
        Ok(taken.is_some_and(|taken| taken.is_empty()))
    }

    /// RECURRENCE-ID of the entries that overlap with other bookings; `None` stands for the master.
    fn conflicts(&self, reader: &Reader<'_>, event: &Component) -> Result<BTreeSet<Option<i64>>> {
        let (outline, zones) = (check_calendar(event)?, Zones::of(event));
        let now = self.groupware.node.clock.earliest().as_secs().cast_signed();
        // Conflicts in the past do not count, so that a running series can be changed.
        let start = if outline.end > now {
            outline.start.max(now)
        } else {
            outline.start
        };
        let range = TimeRange {
            start,
            end: outline.end.min(start.saturating_add(HORIZON)),
        };
        let busy = self.busy(reader, self.account, range, Some(&outline.uid))?;
        let calendars = reader.collections_of(self.account, &[CollectionKind::Calendar])?;
        let zone = calendars.iter().find(|it| it.is_default()).map(floating_zone);
        let local = zone.into_iter().fold(Zones::of(event), Zones::with_floating);
        let wanted = instances(event, &local, range, &mut Budget::default())?.into_iter();
        let taken = wanted.filter(|it| {
            let next = busy.get(busy.partition_point(|period| period.end <= it.start));
            next.is_some_and(|period| period.start < it.end) && !it.component.is("STATUS", "CANCELLED")
        });
        let (ids, master) = (taken.map(|it| it.component.when("RECURRENCE-ID")), event.master());
        Ok(ids
            .map(|id| Some(recurrence_instant(id?, master, &zones)))
            .collect())
    }

    /// The command that increments a room's booking counter. The command fails if another booking was made since the room's record was
    /// read.
    pub(super) fn count_booking(&self, read: &Bookable) -> Result<Command> {
        let next = Bookable {
            bookings: read.bookings.wrapping_add(1),
            ..*read
        };
        let save = Save::new(&RESOURCES, self.tenant, &self.account.to_string(), &next);
        let save = save.and_then(|save| save.replacing(Some(read)));
        Ok(Command::Save(save.map_err(operation_schema::Problem::from)?))
    }
}
