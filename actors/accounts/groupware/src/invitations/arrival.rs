//! What a mail with a calendar part changes in the calendar of its recipient. The commands are committed with the delivery.

use calendar::{
    Component,
    itip::{self, Method},
};
use message::{EmailAddress, ReversePath, id::MailboxId, mailbox::SpecialUse};
use spam_signals::Report;
use store::{
    command::Command,
    key::{collection::RESOURCES, mailbox::MailboxKey},
    read::{mailbox, outbound::saved, spool::SpoolView},
    record::{collection::Bookable, spool::SpoolMessage},
};

use super::{
    CalendarPart,
    authors::SENDER,
    early_answer::superseding,
    lost_answers::{PARTLY_RESTORED, has_lost_answers, is_partly_restored},
    part,
    receiving::organizer_of,
    stored::{MeetingNews, StoredEvent},
};
use crate::{
    GroupwareError, Properties, Reader, Result, User,
    scheduling::{MailDraft, Mailing, Scheduling},
};

/// How many bytes at the beginning of a mail are searched for the calendar part.
const MAX_SEARCHED_OCTETS: usize = 16 << 20;

/// A mail that is being delivered.
pub struct DeliveredMail {
    /// The mail's envelope and data.
    pub spool: SpoolView,
    /// Whether the filters take the mail for spam.
    pub is_junk: bool,
    /// The mailboxes into which the mail is delivered.
    pub mailboxes: Vec<MailboxId>,
}

/// The calendar part of a mail that has a proven sender and is not spam.
#[derive(Clone)]
pub struct ProvenPart {
    part: CalendarPart,
    from: EmailAddress,
}

/// A change of a calendar.
pub struct CalendarEffect {
    /// The store commands that make the change. They are rejected as stale if the calendar was changed meanwhile.
    pub commands: Vec<Command>,
    /// The mail with a room's automatic reply.
    pub mailing: Mailing,
    /// A description of the change, for the history of the mail.
    pub note: &'static str,
}

/// The result of applying a scheduling message to a calendar.
struct Entered {
    method: Method,
    message: Component,
    stored: Option<StoredEvent>,
    calendar: Component,
    properties: Properties,
    /// The record of a room, and whether it was free.
    booking: Option<(Bookable, bool)>,
    drafts: Vec<MailDraft>,
}

impl User {
    /// The calendar part of a mail; `None` if it has none of its own.
    ///
    /// # Errors
    /// Fails with the reason why the mail must not change the calendar.
    pub async fn proven_part(&self, mail: DeliveredMail) -> Result<Option<ProvenPart>> {
        let user = self.clone();
        let read = self.read(move |reader| {
            let Some(part) = user.find_part(reader, &mail)? else {
                return Ok(None);
            };
            let from = user.proven_sender(reader, &mail, &part);
            Ok(Some((part, from)))
        });

        match read.await? {
            None => Ok(None),
            Some((part, Ok(from))) => Ok(Some(ProvenPart { part, from })),
            Some((part, Err(error))) => {
                self.dispute(part).await?;
                Err(error)
            }
        }
    }

    /// Records the sender of an unauthenticated invitation. The user may accept that invitation anyway, and then another sender of the
    /// same meeting must not count as its only sender.
    async fn dispute(&self, part: CalendarPart) -> Result<()> {
        let user = self.clone();
        let commands = self
            .read(move |reader| user.remember_sender(reader, None, &part.calendar))
            .await?;
        if !commands.is_empty() {
            self.commit(commands).await?;
        }
        Ok(())
    }

    /// Works out the commands with which a calendar part changes the user's calendar.
    ///
    /// # Errors
    /// Fails with the reason why the part changes nothing.
    pub async fn calendar_effect(&self, part: ProvenPart) -> Result<CalendarEffect> {
        let user = self.clone();
        let proven = part.clone();
        let former = self.read(move |reader| user.former_holder(reader, &proven.part.calendar, &proven.from));
        let Some(former) = former.await? else {
            return self.own_effect(part).await;
        };

        Ok(CalendarEffect {
            note: "it was entered for the renamed account that had this address",
            ..former.own_effect(part).await?
        })
    }

    async fn own_effect(&self, part: ProvenPart) -> Result<CalendarEffect> {
        let user = self.clone();
        let entered = self.read(move |reader| user.decide(reader, part)).await?;
        let note = match (entered.method, entered.booking, &entered.stored) {
            (_, Some((_, true)), _) => "the room or resource is free and has accepted",
            (_, Some((_, false)), _) => "the room or resource is not free and has declined",
            (Method::Reply, ..) => "the attendee's answer was entered",
            (Method::Counter, ..) => "the attendee's proposal was entered, with the answer in it",
            (Method::Other, ..) => "the refusal of the proposal was entered",
            (Method::Cancel, ..) => "the cancellation was entered",
            (.., Some(_)) => "the update was entered",
            (.., None) => "the invitation was entered",
        };
        // An answer does not change the Schedule-Tag. RFC 6638 §3.2.10
        let keeps_tag = entered.method.is_answer();
        let news = MeetingNews {
            message: Some(entered.message),
            organizer: None,
        };
        let (commands, ..) = self
            .store_event(
                entered.stored,
                &entered.calendar,
                entered.properties,
                keeps_tag,
                news,
            )
            .await?;
        // The answer is passed to the other attendees before the commit: after a crash the reply is delivered again, so nobody misses
        // it.
        if entered.method.is_answer() {
            self.share_answers(entered.calendar).await;
        }

        let counted = entered.booking.map(|(room, _)| self.count_booking(&room));
        Ok(CalendarEffect {
            commands: commands
                .into_iter()
                .map(Ok)
                .chain(counted)
                .collect::<Result<_>>()?,
            mailing: Mailing::of(self, entered.drafts).await?,
            note,
        })
    }

    /// The commands that remember a cancellation, or the sender of an invitation, after [`Self::calendar_effect`] has refused to apply
    /// the mail to the calendar.
    pub async fn not_entered(&self, ProvenPart { part, from }: ProvenPart) -> Result<Vec<Command>> {
        let user = self.clone();
        self.read(move |reader| match part.method {
            Method::Cancel => user.remember_cancellation(reader, &from, &part.calendar),
            _ => user.remember_sender(reader, Some(&from), &part.calendar),
        })
        .await
    }

    fn find_part(&self, reader: &Reader<'_>, mail: &DeliveredMail) -> Result<Option<CalendarPart>> {
        let (blob, mut text) = (
            reader.store.blob_reader(self.tenant, &mail.spool.blob),
            Vec::new(),
        );
        for number in 0..mail.spool.blob.chunks {
            if text.len() < MAX_SEARCHED_OCTETS {
                text.extend_from_slice(&blob.chunk(number)?);
            }
        }
        let delivered_to = self
            .groupware
            .directory
            .snapshot()
            .delivered_to(&mail.spool.recipient);
        Ok(part::find(&text, Some(&delivered_to)).transpose()?)
    }

    fn proven_sender(
        &self,
        reader: &Reader<'_>,
        mail: &DeliveredMail,
        part: &CalendarPart,
    ) -> Result<EmailAddress> {
        let Some(from) = part
            .from
            .clone()
            .filter(|from| self.is_proven(&mail.spool.message, from))
        else {
            return Err(GroupwareError::Forbidden(
                "its sender is not proven by SPF, DKIM or a log-in",
            ));
        };
        if mail.is_junk || self.is_in_junk(reader, &mail.mailboxes)? {
            return Err(GroupwareError::Forbidden("it is spam"));
        }
        Ok(from)
    }

    fn decide(&self, reader: &Reader<'_>, ProvenPart { part, from }: ProvenPart) -> Result<Entered> {
        let method = part.method;
        let part = self.counter_as_reply(reader, &part)?;
        let scheduling = Scheduling::new(self, self.account);
        let stored = self.stored_event(reader, &part.calendar)?;
        let mut calendar = self.receive(reader, stored.as_ref(), &part.calendar, &from)?;
        let organizer = organizer_of(&calendar);

        let mut is_revived = false;
        let mut is_restored = false;
        if stored.is_none() {
            let meeting = self.meeting_without_copy(reader, &calendar)?;
            if self.is_late(reader, &meeting, &calendar)? {
                return Err(GroupwareError::Forbidden(
                    "it is older than what its organizer has sent since",
                ));
            }
            if self
                .obstacle_of_deleted(reader, &meeting, &calendar, &from)?
                .is_some()
            {
                return Err(GroupwareError::Forbidden(
                    "the user has deleted this meeting, and the sender was not its organizer",
                ));
            }
            is_revived = meeting.history.is_cancelled && meeting.has_organizer(&from);
            is_restored = has_lost_answers(&meeting);
            if is_restored {
                self.restore_answers(&meeting, &part.calendar, &from, &mut calendar);
            }
        } else if let Some(stored) = stored.as_ref().filter(|it| is_partly_restored(it))
            && part.method == Method::Request
        {
            self.restore_answers(&stored.meeting, &part.calendar, &from, &mut calendar);
        }

        let mut properties = Properties::new();
        if part.method != Method::Reply {
            if stored
                .as_ref()
                .is_none_or(|stored| stored.property(SENDER).is_none())
            {
                properties = self.origin(reader, Some(&from), &calendar)?;
            }
            properties.extend(stored.as_ref().map(|stored| superseding(&stored.item)));
            if is_restored && calendar.master().is_none() {
                properties.insert(PARTLY_RESTORED.to_owned(), "true".to_owned());
            }

            // Others may have answered while this message was on its way.
            if let Some(original) = self.original(reader, &calendar)? {
                scheduling.rule(|user| itip::share_answers(&original.calendar, &mut calendar, user))?;
            }
        }

        let room = saved(reader.view, &RESOURCES, self.tenant, &self.account.to_string())?;
        let (mut booking, mut drafts) = (None, Vec::new());
        let is_cancelled = calendar.entries().all(|it| it.is("STATUS", "CANCELLED"));
        if let Some(room) = room.filter(|_| part.method == Method::Request && !is_cancelled) {
            // Check the organizer as well as the sender, because the room's reply goes to the organizer.
            if !self.is_colleague(&from) || !organizer.is_some_and(|it| self.is_colleague(&it)) {
                return Err(GroupwareError::Forbidden(
                    "only users of its tenant can book a room or resource",
                ));
            }
            let unanswered = calendar.clone();
            booking = Some((room, self.book(reader, &mut calendar)?));
            drafts = scheduling.drafts(reader.view, Some(&unanswered), Some(&mut calendar))?;
        } else if stored.is_none() && !is_revived && !self.knows(reader, &from)? {
            return Err(GroupwareError::Forbidden(
                "its sender is not in the contacts and was not written to",
            ));
        }
        Ok(Entered {
            method,
            message: part.calendar,
            stored,
            calendar,
            properties,
            booking,
            drafts,
        })
    }

    fn is_proven(&self, message: &SpoolMessage, from: &EmailAddress) -> bool {
        let directory = self.groupware.directory.snapshot();
        // Many small domains have aligned SPF or DKIM, and no DMARC record.
        let is_aligned =
            Report::of_fields(&message.screening.fields).is_some_and(|report| report.is_author_proven);
        // Without the built-in spam signals there is no report on alignment, so also accept a proven return path that equals From. Mail
        // that a Sieve script has redirected has no screening fields and does not count, because the script may have edited From.
        let is_return_path = !message.screening.fields.is_empty()
            && matches!(&message.reverse_path, ReversePath::Address(it) if it.lookup_key() == from.lookup_key());
        message.screening.is_author_proven
            || (is_return_path && message.screening.is_sender_proven)
            || is_aligned
            || message
                .login
                .is_some_and(|login| directory.may_send_as(login, from))
    }

    /// Whether a rule of the user has filed the mail as junk.
    fn is_in_junk(&self, reader: &Reader<'_>, mailboxes: &[MailboxId]) -> Result<bool> {
        for id in mailboxes {
            let entry = mailbox::entry(reader.view, MailboxKey::new(self.tenant, self.account, *id))?;
            if entry.is_some_and(|it| it.mailbox.special_use == Some(SpecialUse::Junk)) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
