//! Proposals of another time that arrive by mail: the organizer accepts or declines them, and the attendee learns of a refusal.

use calendar::{
    Component, Property,
    itip::{self, Method, ProposalState},
};
use message::EmailAddress;

use super::{
    CalendarPart,
    stored::{MeetingNews, StoredEvent},
};
use crate::{
    GroupwareError, Precondition, Properties, Reader, Result, User, WriteOptions, retry,
    scheduling::{Mailing, Scheduling},
};

impl User {
    /// Converts a COUNTER (a proposal of another time) into the reply that it contains, so that the rules for replies decide on its
    /// sender. Other parts keep their method. All get [regular instance ids](Self::with_regular_instance_ids). Blocks.
    pub(super) fn counter_as_reply(&self, reader: &Reader<'_>, part: &CalendarPart) -> Result<CalendarPart> {
        let part = self.with_regular_instance_ids(reader, part)?;
        if part.method != Method::Counter {
            return Ok(part);
        }

        let stored = self.copy_of(reader, &part.calendar)?;
        let from = part.from.as_ref().map(ToString::to_string);
        Ok(CalendarPart {
            method: Method::Reply,
            calendar: itip::counter_as_reply(&part.calendar, from.as_deref(), stored.as_ref()),
            from: part.from,
        })
    }

    /// What has become of the other time that a mail (a COUNTER) proposes for a meeting. `None` if the mail has no proposal that the user
    /// could accept. Blocks.
    pub fn proposal_state(&self, reader: &Reader<'_>, part: &CalendarPart) -> Result<Option<ProposalState>> {
        if part.method != Method::Counter {
            return Ok(None);
        }
        let part = &self.with_regular_instance_ids(reader, part)?;
        let (stored, proposer) = match self.proposed_for(reader, part) {
            Err(GroupwareError::NotFound | GroupwareError::Forbidden(_)) => return Ok(None),
            found => found?,
        };

        let scheduling = Scheduling::new(self, self.account);
        Ok(scheduling.rule(|user| itip::proposal_state(&stored.calendar, &part.calendar, &proposer, user)))
    }

    /// Moves the user's meeting, or one instance, to the time that a mail proposes. All attendees get the update.
    pub async fn accept_proposal(&self, part: &CalendarPart) -> Result<()> {
        let user = self.clone();
        let part = part.clone();
        let moved = self.read(move |reader| {
            let part = user.with_regular_instance_ids(reader, &part)?;
            let (mut stored, proposer) = user.proposed_for(reader, &part)?;
            let scheduling = Scheduling::new(&user, user.account);
            let state = scheduling
                .rule(|owner| itip::proposal_state(&stored.calendar, &part.calendar, &proposer, owner));

            scheduling.rule(|owner| itip::accept_proposal(&mut stored.calendar, &part.calendar, owner))?;
            // The proposal fits the meeting, so a missing state can only mean that its author is not invited.
            if state.is_none() {
                return Err(GroupwareError::Forbidden("the proposal is not from an attendee"));
            }
            Ok(stored)
        });
        let moved = moved.await?;

        let options = WriteOptions {
            condition: Precondition::Etag(moved.item.etag),
            ..WriteOptions::default()
        };
        let data = moved.calendar.to_bytes().into();
        self.put(&moved.collection, &moved.item.name, data, options)
            .await?;
        Ok(())
    }

    /// Tells an attendee that the meeting keeps its time. Returns whether that mail is in the queue.
    pub async fn decline_proposal(&self, part: &CalendarPart, comment: Option<String>) -> Result<bool> {
        retry(|| async {
            let user = self.clone();
            let part = part.clone();
            let comment = comment.clone();
            let declined = self.read(move |reader| {
                let part = user.with_regular_instance_ids(reader, &part)?;
                let (stored, proposer) = user.proposed_for(reader, &part)?;
                let scheduling = Scheduling::new(&user, user.account);
                let mut calendar = stored.calendar.clone();
                let message = scheduling.rule(|owner| {
                    itip::decline_proposal(
                        &mut calendar,
                        &part.calendar,
                        &proposer,
                        comment.as_deref(),
                        owner,
                    )
                })?;
                Ok((
                    stored,
                    calendar,
                    scheduling.mail(reader.view, vec![message], None)?,
                ))
            });
            let (stored, calendar, drafts) = declined.await?;

            let (commands, ..) = self
                .store_event(
                    Some(stored),
                    &calendar,
                    Properties::new(),
                    true,
                    MeetingNews::default(),
                )
                .await?;
            let mailing = Mailing::of(self, drafts).await?;
            self.commit(mailing.after(commands)).await?;
            Ok(!mailing.0.is_empty())
        })
        .await
    }

    /// The event that a COUNTER is about, and the address with which its proposer was invited.
    fn proposed_for(&self, reader: &Reader<'_>, part: &CalendarPart) -> Result<(StoredEvent, String)> {
        let stored = self
            .stored_event(reader, &part.calendar)?
            .ok_or(GroupwareError::NotFound)?;
        self.check_recipient(&stored, &part.calendar)?;

        let reply = self.counter_as_reply(reader, part)?;
        let reply = self.as_invited(reader, &reply.calendar, Some(&stored))?;
        let proposer = itip::author(&reply).and_then(Property::address);
        Ok((stored, proposer.unwrap_or_default()))
    }

    /// The attendee's copy after a DECLINECOUNTER, if its sender speaks for the organizer. Blocks.
    pub(super) fn receive_decline(
        &self,
        reader: &Reader<'_>,
        stored: Option<&StoredEvent>,
        message: &Component,
        from: &EmailAddress,
    ) -> Result<Component> {
        let stored = stored.ok_or(GroupwareError::Forbidden("the event is not in the calendar"))?;
        self.check_recipient(stored, message)?;
        if !self.has_say(reader, from, message, stored)? {
            return Err(GroupwareError::Forbidden("the sender is not the organizer"));
        }

        let scheduling = Scheduling::new(self, self.account);
        Ok(scheduling.rule(|user| itip::receive_decline(&stored.calendar, message, user))?)
    }
}
