//! When the users of a tenant are busy. RFC 6638 §5

use calendar::{Budget, BusyPeriod, CalendarError, Component, TimeRange, Zones, busy_periods, merge_periods};
use message::{AccountId, EmailAddress};

use crate::{
    CollectionKind, Reader, Result, TIME_ZONE, TOP, TRANSPARENT, User, busy_type,
    scheduling::{Scheduling, calendar_account},
};

/// Busy periods of one account in one answer, before they are merged.
const MAX_PERIODS: usize = 200_000;

impl User {
    /// The busy periods in all calendars of a colleague, sorted; `None` if the address is nobody's in this tenant.
    pub async fn free_busy(
        &self,
        address: &EmailAddress,
        range: TimeRange,
    ) -> Result<Option<Vec<BusyPeriod>>> {
        let owner = calendar_account(&self.groupware.directory.snapshot(), address);
        let Some(owner) = owner.filter(|_| self.is_colleague(address)) else {
            return Ok(None);
        };
        let user = self.clone();
        self.read(move |reader| user.busy(reader, owner, range, None).map(Some))
            .await
    }

    /// The same for an account, without the event with a UID. Blocks.
    pub(super) fn busy(
        &self,
        reader: &Reader<'_>,
        owner: AccountId,
        range: TimeRange,
        except: Option<&str>,
    ) -> Result<Vec<BusyPeriod>> {
        let (reader, scheduling) = (reader.as_owner(owner), Scheduling::new(self, owner));
        let calendars = self
            .groupware
            .user(owner)?
            .own_collections(&reader, &[CollectionKind::Calendar])?;
        let mut periods = Vec::new();
        for calendar in calendars.iter().filter(|it| it.property(TRANSPARENT).is_none()) {
            let zone = calendar
                .property(TIME_ZONE)
                .and_then(|it| Component::parse(it.as_bytes()).ok());
            let zone = zone.and_then(|it| Zones::first(&it));
            for item in reader.items(calendar, TOP)? {
                let item = item?;
                let is_counted = item.may_overlap(range.start, range.end)
                    && (except.is_none() || item.uid.as_deref() != except);
                match item.outline.as_ref().filter(|_| is_counted) {
                    None => {}
                    // In one with an organizer, the owner's answer counts.
                    Some(outline) if outline.exact && item.schedule_tag.is_none() => {
                        periods.push(BusyPeriod {
                            start: outline.start.max(range.start),
                            end: outline.end.min(range.end),
                            kind: busy_type(outline),
                        })
                    }
                    Some(_) => {
                        let event = Component::parse(&reader.data(calendar, &item)?)?;
                        let zones = zone.iter().cloned().fold(Zones::of(&event), Zones::with_floating);
                        let owns = |address: &str| scheduling.owns(address);
                        periods.extend(busy_periods(
                            &event,
                            &zones,
                            range,
                            &owns,
                            &mut Budget::default(),
                        )?);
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
