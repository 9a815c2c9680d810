//! Compares a scheduling mail that the user opens with the calendar, and works out what applying or answering that mail changes.

use calendar::{
    Component, Zones,
    itip::{self, Method},
    recurrence_instant,
};

use super::{
    CalendarPart, Consent, Obstacle,
    answer::Answerable,
    obstacles::{names_other_organizer, ruling},
    overruling::trust_sender,
    receiving::JOINED,
    stored::{MeetingNews, StoredEvent},
};
use crate::{GroupwareError, Properties, Reader, Result, User, retry, scheduling::Scheduling};

/// Whether the changes in a scheduling mail have been applied to the user's calendar.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MailStanding {
    /// The event in the calendar already matches the mail.
    Entered,
    /// The calendar has no such event.
    Absent,
    /// The mail has changes that were not entered in the calendar, for example because its sender was not authenticated.
    NotEntered,
    /// The mail has changes, but its sender is not known to speak for the organizer or the attendee.
    OtherSender,
    /// The scheduling rules do not allow the mail to be entered. The text is the reason.
    NotApplicable(String),
}

/// The comparison of a mail with the calendar.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct MailReview {
    /// Whether the calendar has what the mail says.
    pub standing: MailStanding,
    /// Why the mail was not entered in the calendar. `None` also for a cancellation or an answer whose event is in no calendar.
    pub obstacle: Option<Obstacle>,
    /// Whether the mail is an invitation with the organizer and the time of the stored event, so that both have one answer.
    pub is_current: bool,
}

impl User {
    /// Like [`Self::review`], but returns only whether the mail has been applied to the calendar. Kept for compatibility.
    pub fn standing(&self, reader: &Reader<'_>, part: &CalendarPart) -> Result<MailStanding> {
        Ok(self.review(reader, part)?.standing)
    }

    /// Compares a mail with the calendar. Blocks.
    pub fn review(&self, reader: &Reader<'_>, part: &CalendarPart) -> Result<MailReview> {
        let part = &self.counter_as_reply(reader, part)?;
        let Some(stored) = self.stored_event(reader, &part.calendar)? else {
            let obstacle = match part.method {
                Method::Request => Some(self.obstacle_of_new(reader, part)?),
                _ => None,
            };
            return Ok(MailReview {
                standing: MailStanding::Absent,
                obstacle,
                is_current: false,
            });
        };

        let obstacle = self.obstacle(reader, &stored, part)?;
        let standing = match &obstacle {
            None => MailStanding::Entered,
            Some(Obstacle::Unconfirmed) => MailStanding::NotEntered,
            Some(Obstacle::OtherSender | Obstacle::NewOrganizer) => MailStanding::OtherSender,
            Some(other) => MailStanding::NotApplicable(other.to_string()),
        };
        Ok(MailReview {
            standing,
            obstacle,
            is_current: is_current(&stored, part),
        })
    }

    /// Applies a scheduling mail to the calendar, whoever has sent it, and even if it is not newer. The sender of an invitation, an
    /// update or a cancellation may update this event from now on.
    pub async fn enter_mail(&self, part: &CalendarPart) -> Result<()> {
        let entered = retry(|| async {
            let user = self.clone();
            let part = part.clone();
            let Some(event) = self.read(move |reader| user.confirmed(reader, &part)).await? else {
                return Ok(None);
            };

            let (commands, ..) = self
                .store_event(event.stored, &event.calendar, event.properties, false, event.news)
                .await?;
            self.commit(commands).await?;
            Ok(Some(event.calendar))
        });

        if let Some(calendar) = entered.await?.filter(|_| part.method.is_answer()) {
            self.share_answers(calendar).await;
        }
        Ok(())
    }

    /// The event as it will be after the user has chosen "Update my calendar" for a mail; `None` if the calendar already matches the
    /// mail.
    fn confirmed(&self, reader: &Reader<'_>, part: &CalendarPart) -> Result<Option<Answerable>> {
        let part = &self.counter_as_reply(reader, part)?;
        let Some(stored) = self.stored_event(reader, &part.calendar)? else {
            if part.method != Method::Request {
                return Err(GroupwareError::NotFound);
            }
            return self.new_invitation(reader, part).map(Some);
        };
        let Some(obstacle) = self.obstacle(reader, &stored, part)? else {
            return Ok(None);
        };

        let calendar = match obstacle {
            Obstacle::Unconfirmed => self.receive_unproven(reader, &stored, part)?,
            _ if obstacle.can_be_overruled() => self.overrule(reader, &stored, part)?,
            _ => return Err(refusal("nothing was entered", &obstacle)),
        };
        let mut event = answerable(Some(stored), calendar, part);
        trust_sender(&mut event, part, &obstacle);
        Ok(Some(event))
    }

    /// Applies a message whose sender is not authenticated. The user vouches for the From address, but the rules on who may change an
    /// event still hold.
    pub(super) fn receive_unproven(
        &self,
        reader: &Reader<'_>,
        stored: &StoredEvent,
        part: &CalendarPart,
    ) -> Result<Component> {
        let from = part
            .from
            .as_ref()
            .ok_or(GroupwareError::Forbidden("it has not exactly one sender"))?;
        self.receive(reader, Some(stored), &part.calendar, from)
    }

    /// The event that an answer to a mail is for: the stored event, with the mail's changes applied.
    pub(super) fn invitation(
        &self,
        reader: &Reader<'_>,
        part: &CalendarPart,
        consent: Consent,
    ) -> Result<Answerable> {
        let part = &self.counter_as_reply(reader, part)?;
        let Some(stored) = self.stored_event(reader, &part.calendar)? else {
            return self.new_invitation(reader, part);
        };
        self.check_recipient(&stored, &part.calendar)?;

        // The From address may be forged, so a mail that names another organizer is not applied here.
        let message = self.as_invited(reader, &part.calendar, Some(&stored))?;
        if !names_other_organizer(&stored, &message)
            && let Ok(calendar) = ruling(self.receive_unproven(reader, &stored, part))?
        {
            return Ok(answerable(Some(stored), calendar, part));
        }

        // If the mail has the stored event's time, as an earlier or a forwarded mail may, answer the stored event without applying the
        // mail.
        let obstacle = self.obstacle(reader, &stored, part)?;
        let needs_entering =
            |obstacle: &Obstacle| *obstacle == Obstacle::NotInvited || !is_current(&stored, part);
        let Some(obstacle) = obstacle.filter(needs_entering) else {
            let calendar = stored.calendar.clone();
            return Ok(answerable(Some(stored), calendar, part));
        };

        let is_confirmed =
            consent == Consent::Warned || self.needs_no_warning(reader, &stored, part, &obstacle)?;
        if !is_confirmed || !obstacle.can_be_overruled() {
            return Err(refusal("nothing was answered", &obstacle));
        }
        let calendar = self.overrule(reader, &stored, part)?;
        let mut event = answerable(Some(stored), calendar, part);
        if consent == Consent::Warned {
            trust_sender(&mut event, part, &obstacle);
        }
        Ok(event)
    }

    /// The event of an invitation that no calendar has. It may have been forwarded, or have come through a list.
    pub(super) fn new_invitation(&self, reader: &Reader<'_>, part: &CalendarPart) -> Result<Answerable> {
        let mut properties = self.origin(reader, part.from.as_ref(), &part.calendar)?;
        let mut message = self.as_invited(reader, &part.calendar, None)?;
        if self.join_unlisted(reader, &mut message)? {
            properties.insert(JOINED.to_owned(), String::new());
        }

        let calendar = self.apply(None, &message, None)?;
        Ok(Answerable {
            properties,
            ..answerable(None, calendar, part)
        })
    }

    /// Makes the user an attendee of an event that lists none of the user's addresses. Returns whether the user had to be added.
    pub(super) fn join_unlisted(&self, reader: &Reader<'_>, event: &mut Component) -> Result<bool> {
        let scheduling = Scheduling::new(self, self.account);
        if scheduling.attendee(event).is_some() {
            return Ok(false);
        }

        let address = self.answering_address(reader, event)?.to_string();
        scheduling.rule(|user| itip::join(event, &address, user));
        Ok(true)
    }
}

fn is_current(stored: &StoredEvent, part: &CalendarPart) -> bool {
    let mut message = part.calendar.clone();
    stored.meeting.follow(&mut message);
    part.method == Method::Request && itip::is_answerable(&stored.calendar, &message)
}

/// Builds the event that the user's answer applies to. `calendar` is the event with the mail's changes applied.
fn answerable(stored: Option<StoredEvent>, calendar: Component, part: &CalendarPart) -> Answerable {
    let message = &part.calendar;
    let single = message.main().filter(|_| message.entries().count() == 1);
    let id = single.and_then(|entry| entry.when("RECURRENCE-ID"));
    Answerable {
        instance: id.map(|id| recurrence_instant(id, calendar.master(), &Zones::of(message))),
        is_invitation: part.method == Method::Request,
        news: MeetingNews {
            message: Some(message.clone()),
            organizer: None,
        },
        properties: Properties::new(),
        stored,
        calendar,
    }
}

fn refusal(outcome: &str, obstacle: &Obstacle) -> GroupwareError {
    let remedy = if obstacle.can_be_overruled() {
        "; if the message is right, choose \"Update my calendar\" in the app"
    } else {
        ""
    };
    GroupwareError::Scheduling {
        precondition: "valid-scheduling-message",
        why: format!("{outcome}, because {obstacle}{remedy}"),
    }
}
