//! Changes and deletes an instance together with all later ones.

use calendar::{Component, Zones, itip, split_series};
use groupware::{CollectionKind::Calendar, GroupwareError, Precondition};
use operation_schema::Problem;
use runtime::admin::{Arg, Call};

use crate::{
    account::{ChangedItem, ItemId, OpenAccount, OpenItem, SeenEtag, check_writing, has_attendees, only_if},
    event_editor::{EventEdit, find_instance, invalid},
    times::stamp,
};

/// Ends a series before an instance, and returns the rest of the series. `None` if the rest would be the whole series.
pub(crate) fn cut(
    series: &mut Component,
    instance: Option<i64>,
    uid: &str,
    now: i64,
) -> Result<Option<Component>, Problem> {
    let instance = instance
        .ok_or_else(|| Problem::usage("name the instance from which on it applies").in_field("instance"))?;
    let zones = Zones::of(series);
    find_instance(series, &zones, instance)?;
    let first = series.master().and_then(|master| master.when("DTSTART"));
    if first.is_some_and(|first| zones.instant(&first) == instance) {
        return Ok(None);
    }

    let rest = split_series(series, instance, uid).map_err(invalid)?;
    let rest = rest.ok_or_else(|| {
        Problem::usage("this instance does not follow from the rule of a series").in_field("instance")
    })?;
    if let Some(master) = series.master_mut() {
        stamp(master, now);
    }
    Ok(Some(rest))
}

impl OpenAccount {
    /// Splits a series at an instance and edits the later part. Stores both parts, or neither. The answer is about the later part.
    pub(crate) async fn change_following(
        &self,
        call: &Call,
        id: ItemId,
        etag: Option<Arg<SeenEtag>>,
        instance: Option<i64>,
        edit: EventEdit,
    ) -> Result<ChangedItem, Problem> {
        let uid = self.new_name();
        let owner = self.address_of(self.collection(Some(&id.0.to_string()), None)?.owner());
        let split = self.open(
            (Calendar, id),
            etag,
            move |OpenItem {
                      collection,
                      item,
                      mut object,
                  }| {
                let mut sends_mail = has_attendees(&object);
                let mut objects = Vec::new();
                if let Some(mut rest) = cut(&mut object, instance, &uid, edit.now)? {
                    itip::invite_again(&mut rest);
                    edit.apply(&mut rest, None, &owner)?;
                    sends_mail |= has_attendees(&rest);
                    objects.push((
                        format!("{uid}.ics"),
                        rest.to_bytes().into(),
                        only_if(Precondition::Absent),
                    ));
                } else {
                    edit.apply(&mut object, None, &owner)?;
                    sends_mail |= has_attendees(&object);
                }
                objects.push((
                    item.name,
                    object.to_bytes().into(),
                    only_if(Precondition::Etag(item.etag)),
                ));
                Ok((collection, objects, sends_mail, item.uid))
            },
        );
        let (collection, objects, sends_mail, split_from) = split.await?;

        check_writing(call, &collection, sends_mail)?;
        if call.is_dry_run {
            return Ok(ChangedItem::new(Some(id), call));
        }
        let written = self
            .user
            .put_parts(&collection, &objects, split_from.as_deref())
            .await
            .map_err(GroupwareError::problem)?;
        Ok(ChangedItem::written(&collection, &written, call))
    }
}
