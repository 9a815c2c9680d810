//! `MeetingResponse`: answers an invitation in a mail or in a calendar. MS-ASCMD §2.2.1.11

use activesync::{
    Element, Version,
    items::{self, ItemClass},
    tags::{base, meeting, search},
};
use calendar::Component;
use groupware::{
    Collection, GroupwareError, Reader, Sending,
    invitations::{CalendarPart, Consent, Method, Participation, Rsvp, calendar_part},
};
use operation_schema::Problem;

use crate::{
    client::Client,
    collections::{context, load},
    email::OpenMail,
    folders::Folder,
    proposals::Proposed,
};

/// The most `Request` elements in one command.
const MAX_REQUESTS: usize = 100;
/// The most bytes of a message that are searched for its invitation.
pub(crate) const MAX_MESSAGE: u64 = 32 << 20;
const SUCCESS: u8 = 1;
const INVALID_ITEM: u8 = 2;
const MAILBOX_ERROR: u8 = 3;

/// The invitation that a request responds to.
enum Invited {
    ByMail(CalendarPart),
    /// The calendar, and the name and the content of the event.
    InCalendar(Box<Collection>, String, Component),
}

impl Invited {
    fn event(&self) -> &Component {
        match self {
            Self::ByMail(part) => &part.calendar,
            Self::InCalendar(.., event) => event,
        }
    }
}

pub(crate) async fn meeting_response(client: &Client, command: &Element) -> Result<Element, Problem> {
    if command.children().len() > MAX_REQUESTS {
        return Err(Problem::usage(format!("more than {MAX_REQUESTS} meetings")));
    }
    let mut results = Vec::new();
    for request in command.all(meeting::Request) {
        let (status, entered) = match answer(client, request).await {
            Ok(entered) => (SUCCESS, entered),
            Err(GroupwareError::Other(problem)) => return Err(problem),
            Err(GroupwareError::OverQuota) => (MAILBOX_ERROR, None),
            Err(why) => {
                tracing::debug!(account = %client.address, why = %why.problem(), "MeetingResponse refused");
                (INVALID_ITEM, None)
            }
        };
        results.push(
            meeting::Result.with([
                request.child(meeting::RequestId).cloned(),
                Some(meeting::Status.text(status)),
                entered.map(|id| meeting::CalendarId.text(id)),
                request
                    .child(meeting::InstanceId)
                    .filter(|_| client.version >= Version::V16_0)
                    .cloned(),
            ]),
        );
    }
    Ok(meeting::MeetingResponse.with(results))
}

/// Responds to one invitation. Returns the id of the event, unless the invitation is declined.
async fn answer(client: &Client, request: &Element) -> Result<Option<String>, GroupwareError> {
    let participation = match request.number(meeting::UserResponse) {
        Some(1_u8) => Participation::Accepted,
        Some(2) => Participation::Tentative,
        Some(3) => Participation::Declined,
        _ => return Err(GroupwareError::NotFound),
    };
    let (asker, wanted) = (client.clone(), request.clone());
    let (invited, instance) = client
        .user
        .read(move |reader| find(&asker, reader, &wanted))
        .await?;
    // Before ActiveSync 16.0, the client mails the reply itself.
    let reply = request
        .child(meeting::SendResponse)
        .filter(|_| client.version >= Version::V16_0);
    let proposed = match reply {
        Some(reply) => Proposed::read(reply, invited.event(), instance)?,
        None => Proposed::Nothing,
    };
    let note = reply
        .and_then(|reply| reply.child(base::Body))
        .and_then(items::body_text)
        .filter(|text| !text.trim().is_empty());
    let (time, comment) = match (proposed, note) {
        (Proposed::Nothing, note) => (None, note),
        (Proposed::Time(time), note) => (Some(time), note),
        (Proposed::Sentence(sentence), None) => (None, Some(sentence)),
        (Proposed::Sentence(sentence), Some(note)) => (None, Some(format!("{note}\n{sentence}"))),
    };

    let rsvp = Rsvp {
        participation,
        instance,
        comment,
        sending: if reply.is_some() {
            Sending::Send
        } else {
            Sending::Nothing
        },
    };
    let user = &client.user;
    let answered = match invited {
        // Responding also confirms an update that was not applied to the calendar, although the phone has shown no warning about
        // why.
        Invited::ByMail(part) => {
            user.respond_to_mail_proposing(&part, rsvp, time, Consent::Unwarned)
                .await?
        }
        Invited::InCalendar(collection, name, _) => {
            user.respond_proposing(&collection, &name, rsvp, time).await?
        }
    };

    let folder =
        Folder::of_collection(answered.collection).filter(|_| participation != Participation::Declined);
    Ok(folder.map(|folder| folder.item_id(answered.item.id.get())))
}

/// The invitation that a request names, and the instance. Blocks.
fn find(
    client: &Client,
    reader: &Reader<'_>,
    request: &Element,
) -> Result<(Invited, Option<i64>), GroupwareError> {
    let id = request
        .text_of(meeting::RequestId)
        .or(request.text_of(search::LongId));
    let (folder, uid) = client
        .item(reader, id.unwrap_or_default())?
        .ok_or(GroupwareError::NotFound)?;
    let context = context(client, folder.collection.as_ref());
    let instance = |event: &Component| {
        let id = request.text_of(meeting::InstanceId).filter(|id| !id.is_empty());
        id.map(|id| items::instance_id(event, id, &context))
            .transpose()
            .map_err(|_| GroupwareError::NotFound)
    };
    let Some(collection) = &folder.collection else {
        let mut mail = OpenMail::open(client, &folder, uid)?.ok_or(GroupwareError::NotFound)?;
        let part = calendar_part(&mail.raw(MAX_MESSAGE)?);
        let part = part.filter(|part| matches!(part.method, Method::Request | Method::Cancel));
        let part = part.ok_or(GroupwareError::NotFound)?;
        let instance = instance(&part.calendar)?;
        return Ok((Invited::ByMail(part), instance));
    };
    let (item, event) = load(reader, collection, uid)?;
    if !ItemClass::Event.holds(&event) {
        return Err(GroupwareError::NotFound);
    }
    let instance = instance(&event)?;
    Ok((
        Invited::InCalendar(Box::new(collection.clone()), item.name, event),
        instance,
    ))
}
