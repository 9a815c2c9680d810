//! `Email/getInvitation`, `Email/answerInvitation` and `Email/enterInvitation`.

use calendar::{Component, Length, Property, When, Zones, itip};
use groupware::{
    GroupwareError, Sending, User,
    invitations::{CalendarPart, MailStanding, Method, Participation, Rsvp, calendar_part},
    scheduling::calendar_account,
};
use jmap::{JmapError, MethodArguments, utc_date};
use jmap_server::{JmapCall, Result};
use message::{EmailAddress, Timestamp};
use operation_schema::Scope;
use serde_json::{Value, json};

use crate::{email, listed::put};

/// Attendees that are shown.
const MAX_ATTENDEES: usize = 200;

async fn read(call: &JmapCall, args: &mut MethodArguments) -> Result<(User, Option<CalendarPart>)> {
    let email = email::require(call, &args.require::<String>("id")?).await?;
    let part = email::with_text(call, &email, |text| calendar_part(&text)).await?;
    Ok((
        call.context()
            .groupware
            .user(call.account)
            .map_err(GroupwareError::problem)?,
        part,
    ))
}

pub(crate) async fn get(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let (user, part) = read(&call, &mut args).await?;
    match part {
        Some(part) => respond(&user, part).await,
        None => Ok(json!({"invitation": null})),
    }
}

pub(crate) async fn answer(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    call.require(Scope::MailWrite)?;
    let participation = match args.require::<String>("status")?.as_str() {
        "accepted" => Participation::Accepted,
        "tentative" => Participation::Tentative,
        "declined" => Participation::Declined,
        _ => {
            return Err(JmapError::invalid_arguments("the status is accepted, tentative or declined").into());
        }
    };
    let rsvp = Rsvp {
        participation,
        instance: None,
        comment: args.take("comment")?,
        sending: Sending::Send,
    };
    let (user, part) = read(&call, &mut args).await?;
    let part = part.filter(|part| part.method == Method::Request);
    let part = part.ok_or_else(|| JmapError::invalid_arguments("the message is not an invitation"))?;
    let answered = user
        .respond_to_mail(&part, rsvp)
        .await
        .map_err(GroupwareError::problem)?;

    let mut response = respond(&user, part).await?;
    put(&mut response, "isSent", answered.is_sent);
    Ok(response)
}

pub(crate) async fn enter(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let (user, part) = read(&call, &mut args).await?;
    let part = part.ok_or_else(|| JmapError::invalid_arguments("the message is not about an event"))?;
    user.enter_mail(&part).await.map_err(GroupwareError::problem)?;
    respond(&user, part).await
}

async fn respond(user: &User, part: CalendarPart) -> Result<Value> {
    let own = user.clone();
    let describe = user.read(move |reader| {
        let mut stored = own.copy_of(reader, &part.calendar)?;
        // An answer for another time is none to this message.
        stored
            .take_if(|stored| part.method == Method::Request && !itip::is_answerable(stored, &part.calendar));
        Ok(describe(
            &own,
            &part,
            stored.as_ref(),
            &own.standing(reader, &part)?,
        ))
    });
    Ok(json!({"invitation": describe.await.map_err(GroupwareError::problem)?}))
}

/// Blocks.
fn describe(
    user: &User,
    part: &CalendarPart,
    stored: Option<&Component>,
    standing: &MailStanding,
) -> Option<Value> {
    let (event, zones) = (part.calendar.main()?, Zones::of(&part.calendar));
    let start = event.when("DTSTART").or_else(|| event.when("DUE"))?;
    let length = event.value("DURATION").and_then(Length::parse);
    let length = length.unwrap_or(Length::from_seconds(if start.is_date() {
        24 * 60 * 60
    } else {
        0
    }));
    let end = event
        .when("DTEND")
        .map_or_else(|| zones.after(&start, length), |end| zones.instant(&end));
    let time = |instant: i64| match zones.at(instant, &start) {
        When::Date(day) => day.to_string(),
        _ => utc_date(Timestamp::from_secs(instant.try_into().unwrap_or(0))),
    };
    let status = |attendee| Participation::of(attendee).name().to_lowercase();
    let person = |it: &Property| json!({"name": it.param("CN"), "email": it.address()});
    let attendees = event.all("ATTENDEE").take(MAX_ATTENDEES);
    let attendees =
        attendees.map(|it| json!({"name": it.param("CN"), "email": it.address(), "status": status(it)}));
    // The answer to an invitation to one instance is in the override for it.
    let instance = |it: &Component, zones: &Zones| it.when("RECURRENCE-ID").map(|id| zones.instant(&id));
    let copy = stored.and_then(|stored| {
        let own_zones = Zones::of(stored);
        let same = stored
            .entries()
            .find(|it| instance(it, &own_zones) == instance(event, &zones));
        same.or(stored.main())
    });
    let directory = user.groupware.directory.snapshot();
    let is_user = |it: &&Property| {
        let address = it.address().and_then(|it| EmailAddress::parse_utf8(&it).ok());
        address.is_some_and(|it| {
            calendar_account(&directory, &it) == Some(user.account) || user.is_mask_of(user.account, &it)
        })
    };
    let (standing, reason) = match standing {
        MailStanding::Entered => ("entered", None),
        MailStanding::Absent => ("absent", None),
        MailStanding::OtherSender => ("otherSender", None),
        MailStanding::NotApplicable(reason) => ("notApplicable", Some(reason)),
        _ => ("notEntered", None),
    };
    Some(json!({
        "method": match part.method {
            Method::Request | Method::Cancel | Method::Reply | Method::Publish => part.method.name().to_lowercase(),
            _ => "other".to_owned(),
        },
        "title": event.text("SUMMARY"),
        "location": event.text("LOCATION"),
        "start": time(zones.instant(&start)),
        "end": time(end),
        "isAllDay": start.is_date(),
        "isRecurring": event.get("RRULE").is_some() || event.get("RDATE").is_some(),
        "repeat": event.value("RRULE"),
        "calendar": standing,
        "reason": reason,
        "organizer": itip::organizer(&part.calendar).map(person),
        "attendees": Vec::from_iter(attendees),
        "status": copy.and_then(|it| it.all("ATTENDEE").find(is_user)).map_or_else(|| "needs-action".to_owned(), status),
    }))
}
