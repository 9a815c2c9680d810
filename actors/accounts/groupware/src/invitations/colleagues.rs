//! Attendees in the organizer's tenant see each other's answers. Their copies are changed directly, without mail.

use std::{collections::BTreeSet, sync::Arc};

use calendar::{Component, Property, itip};
use futures_util::{StreamExt as _, stream};
use message::AccountId;

use super::{
    authors::address_of,
    early_answer::superseding,
    stored::{MeetingNews, StoredEvent},
};
use crate::{
    Reader, Result, User, retry,
    scheduling::{Scheduling, attendees, calendar_account},
};

/// The most colleagues among whom answers are shared. Each answer is written to each copy, so the work grows with the square of this
/// number.
const MAX_COLLEAGUES: usize = 50;
/// Bytes of all the copies that one answer may change.
const MAX_WRITTEN: usize = 8 << 20;
const PARALLEL: usize = 8;

impl User {
    /// The account that an ORGANIZER or ATTENDEE line names, if that account is in the user's tenant.
    pub(super) fn colleague(&self, person: &Property) -> Option<AccountId> {
        let directory = self.groupware.directory.snapshot();
        let account = calendar_account(&directory, &address_of(person)?)?;
        (directory.tenant(account) == Some(self.tenant)).then_some(account)
    }

    /// The organizer's copy of an event, if the organizer is a colleague.
    pub(super) fn original(&self, reader: &Reader<'_>, event: &Component) -> Result<Option<StoredEvent>> {
        match itip::organizer(event).and_then(|organizer| self.colleague(organizer)) {
            Some(organizer) => StoredEvent::held_by(self, reader, organizer, event),
            None => Ok(None),
        }
    }

    /// Copies the answers from the organizer's copy to the copies of the attendees in this tenant. A repetition does no harm, and the
    /// next answer makes up for a failure.
    pub(super) async fn share_answers(&self, original: Component) {
        let mut colleagues =
            BTreeSet::from_iter(attendees(&original).filter_map(|attendee| self.colleague(attendee)));
        colleagues.remove(&self.account);
        if colleagues.len() > MAX_COLLEAGUES || colleagues.len() * original.to_bytes().len() > MAX_WRITTEN {
            return;
        }

        let original = &Arc::new(original);
        stream::iter(colleagues).for_each_concurrent(PARALLEL, |account| async move {
            if let Err(error) = retry(|| self.share_answers_with(account, Arc::clone(original))).await {
                tracing::info!(target: "angarium::queue", %account, why = %error.problem(), "cannot show an attendee the answers of the others");
            }
        }).await;
    }

    async fn share_answers_with(&self, account: AccountId, original: Arc<Component>) -> Result<()> {
        let attendee = self.groupware.user(account)?;
        let user = attendee.clone();
        let organizer = self.clone();
        let changed = self.read(move |reader| {
            let Some(stored) = StoredEvent::held_by(&user, reader, account, &original)? else {
                return Ok(None);
            };
            if organizer.involves_next_holder(reader, &original, &stored)? {
                return Ok(None);
            }

            let mut calendar = stored.calendar.clone();
            let has_news = Scheduling::new(&user, account)
                .rule(|user| itip::share_answers(&original, &mut calendar, user))?;
            Ok(has_news.then_some((stored, calendar)))
        });

        if let Some((stored, calendar)) = changed.await? {
            let properties = [superseding(&stored.item)].into();
            let (commands, ..) = attendee
                .store_event(Some(stored), &calendar, properties, true, MeetingNews::default())
                .await?;
            attendee.commit(commands).await?;
        }
        Ok(())
    }
}
