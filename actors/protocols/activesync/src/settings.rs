//! Settings: out of office, what a device says about itself, and the addresses of the account.

use activesync::{Element, Version, tags::settings as tags};
use groupware::Device;
use managesieve_server::{
    rules::{change_rules, set_vacation_for},
    vacation_audience::{self, Audience},
};
use message::Timestamp;
use operation_schema::{Problem, ProblemKind};
use store::{
    read::script::mail_rules,
    record::script::{MailRules, VacationReply},
};

use crate::{
    client::{Client, fact},
    email::{html_to_text, text_to_html},
};

const DAY: i64 = 86_400;
/// The groups of senders in ActiveSync's out-of-office settings, each with the narrowest of our audiences (colleagues, contacts,
/// everybody) that includes the group.
const GROUPS: [(activesync::Tag, Audience); 3] = [
    (tags::AppliesToInternal, Audience::Colleagues),
    (tags::AppliesToExternalKnown, Audience::Contacts),
    (tags::AppliesToExternalUnknown, Audience::Everybody),
];
/// The status codes of Settings. MS-ASCMD §2.2.3.177.15, §2.2.2
const MALFORMED: u8 = 2;
const UNAVAILABLE: u8 = 4;
const INVALID: u8 = 5;
const NO_RIGHTS_MANAGEMENT: u8 = 168;

pub(crate) async fn respond(client: &Client, request: &Element) -> Result<Element, Problem> {
    let mut answer = tags::Settings.with([tags::Status.text(1)]);
    // At most five settings are read, which is one of each kind.
    for setting in request.children().iter().take(5) {
        let (status, found) = match (setting.tag, setting.child(tags::Get), setting.child(tags::Set)) {
            (tags::Oof, Some(get), _) => (1, Some(out_of_office(client, get).await?)),
            (tags::Oof, _, Some(set)) => (set_out_of_office(client, set).await?, None),
            (tags::DeviceInformation, _, Some(set)) => {
                describe_device(client, set).await.map(|()| (1, None))?
            }
            (tags::UserInformation, Some(_), _) => {
                (1, Some(client.read(|client, _| Ok(addresses(client))).await?))
            }
            (tags::RightsManagementInformation, ..) => (NO_RIGHTS_MANAGEMENT, None),
            (tags::DevicePassword, ..) => (INVALID, None),
            _ => (MALFORMED, None),
        };
        answer.push(setting.tag.with([Some(tags::Status.text(status)), found]));
    }
    Ok(answer)
}

/// Stores what a device says about itself. The telephone number and the IMEI are not kept.
pub(crate) async fn describe_device(client: &Client, set: &Element) -> Result<(), Problem> {
    let describe = |device: &mut Device| {
        device.name = fact(set.text_of(tags::FriendlyName).unwrap_or_default());
        let facts = [("model", tags::Model), ("os", tags::OS)].into_iter();
        device
            .facts
            .retain(|name, _| name == groupware::APP_PASSWORD_FACT);
        device
            .facts
            .extend(facts.filter_map(|(name, tag)| Some((name.to_owned(), fact(set.text_of(tag)?)))));
    };
    client.change_device(describe).await
}

fn addresses(client: &Client) -> Element {
    let all = client
        .site
        .logins
        .directory
        .snapshot()
        .own_addresses(client.account);
    let mut list = tags::EmailAddresses.with(all.iter().map(|address| tags::SMTPAddress.text(address)));
    if client.version == Version::V14_0 {
        return tags::Get.with([list]);
    }
    list.push(tags::PrimarySmtpAddress.text(&client.address));
    tags::Get.with([tags::Accounts.with([tags::Account.with([list])])])
}

async fn out_of_office(client: &Client, get: &Element) -> Result<Element, Problem> {
    let rules = client.read(|client, reader| Ok(mail_rules(reader.view, client.tenant, client.account)?));
    let rules = rules.await?;
    let audience = vacation_audience::get(&rules);
    let (reply, now) = (rules.vacation, client.node.clock.timestamp());
    let [start, end] = reply.as_ref().map_or([None; 2], VacationReply::period);
    let is_on = reply.is_some() && end.is_none_or(|end| end > now);
    let mut answer =
        tags::Get.with([tags::OofState.text(if is_on { 1 + u8::from(end.is_some()) } else { 0 })]);
    if let Some(end) = end {
        let start = start.unwrap_or(Timestamp::from_secs(now.min(end).as_secs()));
        answer.extend([tags::StartTime.text(start), tags::EndTime.text(end)]);
    }
    let text = reply.map(|reply| reply.text).unwrap_or_default();
    let is_html = get
        .text_of(tags::BodyType)
        .is_some_and(|kind| kind.eq_ignore_ascii_case("HTML"));
    answer.extend(GROUPS.map(|(group, narrowest)| {
        // A phone sends back what it is given, so a group outside the audience is not given the text.
        let text = if audience >= narrowest { text.as_str() } else { "" };
        tags::OofMessage.with([
            group.empty(),
            tags::Enabled.flag(is_on && audience >= narrowest),
            tags::ReplyMessage.text(if is_html {
                text_to_html(text)
            } else {
                text.to_owned()
            }),
            tags::BodyType.text(if is_html { "HTML" } else { "Text" }),
        ])
    }));
    Ok(answer)
}

async fn set_out_of_office(client: &Client, set: &Element) -> Result<u8, Problem> {
    let admin = &client.site.admin;
    let outcome = if set.number::<u8>(tags::OofState) == Some(0) {
        // The text and its audience are kept for a client that turns the reply on again and knows no audiences.
        let turn_off = |rules: &mut MailRules| {
            if let Some(reply) = rules.vacation.take() {
                rules.disabled_vacation = Some(reply);
            }
            Ok(())
        };
        change_rules(admin, &client.address, turn_off).await
    } else {
        let old = client
            .read(|client, reader| Ok(mail_rules(reader.view, client.tenant, client.account)?))
            .await?;
        let Some((reply, audience)) = vacation(set, old, client.node.clock.timestamp()) else {
            return Ok(INVALID);
        };
        set_vacation_for(admin, &client.address, Some(reply), Some(audience)).await
    };

    match outcome {
        Err(problem) if matches!(problem.kind, ProblemKind::Usage) => Ok(INVALID),
        Err(problem) if matches!(problem.kind, ProblemKind::Failed) => {
            // The client is told only a status number, not the reason.
            tracing::info!(target: "angarium::activesync", account = %client.address, %problem, "the vacation reply was not set");
            Ok(UNAVAILABLE)
        }
        done => done.map(|()| 1),
    }
}

/// The sender groups for which the request enables the out-of-office reply, widest first, each with its text. A group that is left
/// out is off. `None` if the request disables the reply to colleagues, whom every audience includes.
fn enabled_groups(set: &Element, old: Audience) -> Option<Vec<(Audience, Option<String>)>> {
    if !set.has(tags::OofMessage) {
        return Some(vec![(old, None)]);
    }

    let mut enabled = Vec::new();
    for (group, narrowest) in GROUPS.into_iter().rev() {
        let Some(message) = set.all(tags::OofMessage).find(|message| message.has(group)) else {
            continue;
        };
        if message.flag(tags::Enabled).unwrap_or(old >= narrowest) {
            enabled.push((narrowest, reply_text(message)));
        } else if narrowest == Audience::Colleagues {
            return None;
        }
    }
    Some(enabled)
}

fn reply_text(message: &Element) -> Option<String> {
    let text = message.text_of(tags::ReplyMessage)?;
    let is_html = message
        .text_of(tags::BodyType)
        .is_some_and(|kind| kind.eq_ignore_ascii_case("HTML"));
    let text = if is_html {
        html_to_text(text)
    } else {
        text.to_owned()
    };
    (!text.trim().is_empty()).then_some(text)
}

/// Builds the account's one out-of-office reply. The widest enabled group with a text decides the text and the audience, so that no
/// text reaches more senders than it was written for. The same rule applies to the stored text and subject.
fn vacation(set: &Element, old: MailRules, now: Timestamp) -> Option<(VacationReply, Audience)> {
    let old_audience = vacation_audience::get(&old);
    let (old_subject, old_text) = old.vacation.map(|old| (old.subject, old.text)).unzip();

    let groups = enabled_groups(set, old_audience)?;
    let widest = groups
        .first()
        .map_or(Audience::Colleagues, |(audience, _)| *audience);
    let (audience, text) = groups
        .into_iter()
        .find_map(|(audience, text)| Some((audience, text?)))
        .or_else(|| Some((widest.min(old_audience), old_text?)))?;

    let mut reply = VacationReply {
        subject: old_subject.flatten().filter(|_| audience <= old_audience),
        text,
        first_day: None,
        last_day: None,
        zone: "+0000".to_owned(),
    };
    if set.number(tags::OofState) == Some(2) {
        let [start, end] =
            [tags::StartTime, tags::EndTime].map(|tag| Timestamp::parse_rfc3339(set.text_of(tag)?));
        let (start, end) = start.zip(end).filter(|(start, end)| start < end)?;
        set_days(&mut reply, start, end, now);
    }
    Some((reply, audience))
}

/// Sets the period of an out-of-office reply, which consists of whole days. The reply gets the UTC offset at which the end is
/// midnight, and a start in the future is moved to the nearest midnight.
fn set_days(reply: &mut VacationReply, start: Timestamp, end: Timestamp, now: Timestamp) {
    let end = end.as_secs().div_ceil(60) as i64 * 60;
    let offset = (DAY / 2 - end).rem_euclid(DAY) - DAY / 2;
    let last = end + offset - DAY;
    let first = (start.as_secs() as i64 + offset + if start > now { DAY / 2 } else { 0 }).min(last);
    let day = |local: i64| {
        Timestamp::from_secs(local.max(0) as u64)
            .rfc3339()
            .get(..10)
            .map(str::to_owned)
    };
    let (sign, minutes) = (if offset < 0 { '-' } else { '+' }, offset.abs() / 60);
    (reply.first_day, reply.last_day) = (day(first), day(last));
    reply.zone = format!("{sign}{:02}{:02}", minutes / 60, minutes % 60);
}
