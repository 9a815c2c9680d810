//! SendMail, SmartReply and SmartForward. The message enters the queue in one command with its copy and the mark on the original.
//!
//! The message is in memory, because its header has the recipients and replies rewrite it. Version 12.1 of the protocol
//! is not offered: it sends mail without a `ClientId`, by which a repetition is recognised.

use activesync::{
    Element,
    tags::{base, compose},
};
use groupware::{
    GroupwareError, Reader,
    invitations::{Method, calendar_part},
};
use mail_api::{CheckedRecipients, SendOnce};
use message::{
    CommandId,
    mailbox::{FlagChange, Flags, Keyword, Rights, SpecialUse, SystemFlags, Uid},
};
use operation_schema::{Problem, ProblemKind};
use search::decode::header_value;
use smtp_server::direct::{AnsweredMail, with_crlf};
use store::{
    command::{ChangeFlags, Command},
    record::trail::Headline,
};

use crate::{
    answering::with_answer_sender,
    client::Client,
    composition::Composition,
    email::{FORWARDED, OpenMail},
    folders::Folder,
    proposals, undelivered,
};

/// The common status codes that concern sending. MS-ASCMD §2.2.2
pub(crate) const INVALID_XML: u8 = 103;
const INVALID_MIME: u8 = 107;
const OVER_QUOTA: u8 = 113;
const TOO_LARGE: u8 = 115;
const BAD_RECIPIENT: u8 = 116;
const SENT_BEFORE: u8 = 118;
const NOT_SUBMITTED: u8 = 120;
const NO_ITEM: u8 = 150;

/// Sends the message of a request. A successful response has no body.
pub(crate) async fn respond(client: &Client, request: Element) -> Result<Option<Element>, Problem> {
    let root = request.tag;
    let refusal = send(client, request).await?;
    Ok(refusal.map(|status| root.with([compose::Status.text(status)])))
}

async fn send(client: &Client, request: Element) -> Result<Option<u8>, Problem> {
    let Some(client_id) = request.text_of(compose::ClientId).filter(|id| !id.is_empty()) else {
        return Ok(Some(INVALID_XML));
    };
    let (id, None) = client.once(client.hash("send", &[client_id.as_bytes()])).await? else {
        return Ok(Some(SENT_BEFORE));
    };
    let is_kept = request.flag(compose::SaveInSentItems) == Some(true);
    let prepared = client.read(move |client, reader| {
        Ok(prepare(client, reader, &request)?.map(|mail| {
            let counter = calendar_part(&mail.text).filter(|part| part.method == Method::Counter);
            (mail, counter)
        }))
    });
    let (mail, counter) = match prepared.await? {
        Ok(prepared) => prepared,
        Err(status) => return Ok(Some(status)),
    };

    let refusal = submit(client, id, mail, is_kept).await?;
    // The mail has left, so the client must not be told of a failure.
    if refusal.is_none()
        && let Some(counter) = counter
        && let Err(error) = Box::pin(proposals::enter_sent(client, counter)).await
    {
        tracing::info!(target: "angarium::activesync", account = %client.address, problem = %error.problem(), "a proposal was sent, but not entered in its sender's calendar");
    }
    Ok(refusal)
}

/// A message that is ready to be sent.
pub(crate) struct OutgoingMail {
    pub(crate) text: Vec<u8>,
    /// Store commands that are committed with the message, for changes, such as the flags of its original.
    pub(crate) also: Vec<Command>,
    pub(crate) answered: AnsweredMail,
}

impl OutgoingMail {
    pub(crate) fn new(text: Vec<u8>) -> Self {
        Self {
            text,
            also: Vec::new(),
            answered: AnsweredMail::Unknown,
        }
    }
}

/// The message, or the status that refuses it.
fn prepare(client: &Client, reader: &Reader, request: &Element) -> Result<Result<OutgoingMail, u8>, Problem> {
    let text = with_crlf(
        &request
            .child(compose::Mime)
            .map(Element::octets)
            .unwrap_or_default(),
    );
    let is_forwarded = request.tag == compose::SmartForward;
    if text.is_empty() && !(is_forwarded && request.has(compose::Forwardees)) {
        return Ok(Err(INVALID_MIME));
    }
    if request.tag == compose::SendMail {
        return Ok(Ok(OutgoingMail::new(text)));
    }

    let source = request.child(compose::Source);
    let id = source.and_then(|it| it.text_of(compose::LongId).or(it.text_of(compose::ItemId)));
    let found = client.item(reader, id.unwrap_or_default())?;
    let is_complete = request.flag(compose::ReplaceMime) == Some(true) && !text.is_empty();
    let original = match &found {
        Some((folder, uid)) if folder.collection.is_none() => OpenMail::open(client, folder, *uid)?,
        _ => None,
    };

    let Some(((folder, uid), mut original)) = found.clone().zip(original) else {
        let is_event = found.is_some_and(|(folder, _)| folder.collection.is_some());
        // A mail about an event, such as "I am late", has nothing to quote.
        return Ok(if is_complete || (is_event && !is_forwarded) {
            Ok(OutgoingMail::new(text))
        } else if is_event {
            Err(NOT_SUBMITTED)
        } else {
            Err(NO_ITEM)
        });
    };

    let text = if is_complete {
        text
    } else {
        with_original(request, &text, &mut original)?
    };
    Ok(Ok(OutgoingMail {
        text: with_answer_sender(client, reader, &folder, &mut original, text)?,
        also: Vec::from_iter(mark(&folder, uid, is_forwarded)),
        answered: AnsweredMail::Stored(folder.key, Uid::new(uid)),
    }))
}

/// The text of a SmartReply or SmartForward, with the original that the client has left out.
fn with_original(request: &Element, text: &[u8], original: &mut OpenMail) -> Result<Vec<u8>, Problem> {
    let is_forwarded = request.tag == compose::SmartForward;
    let mut message = Composition::of(text);
    if text.is_empty() {
        // From ActiveSync 16.0 on, a meeting request is forwarded without MIME.
        let forwardees = request
            .inside(compose::Forwardees)
            .iter()
            .filter_map(|it| it.text_of(compose::Email));
        message.set_addresses("To", &Vec::from_iter(forwardees).join(","));
        let subject = original
            .structure
            .envelope
            .subject
            .as_ref()
            .map(|it| header_value(it.as_bytes()));
        message.set_field("Subject", &format!("Fwd: {}", subject.unwrap_or_default()));
        message.edit(&request.tag.with(request.all(base::Body).cloned()))?;
    }
    if let Some(id) = original
        .structure
        .envelope
        .message_id
        .as_ref()
        .filter(|_| !is_forwarded)
    {
        for name in ["In-Reply-To", "References"] {
            if !message.has_field(name) {
                message.set_field(name, &id.to_string());
            }
        }
    }
    message.quote(Composition::of(&original.raw(u64::MAX)?), is_forwarded);
    Ok(message.write().0)
}

fn mark(folder: &Folder, uid: u32, is_forwarded: bool) -> Option<Command> {
    let flags = match is_forwarded {
        true => Flags::new(SystemFlags::NONE, Keyword::new(FORWARDED)),
        false => Flags::new(SystemFlags::ANSWERED, []),
    };
    let change = ChangeFlags {
        mailbox: folder.key,
        uids: vec![Uid::new(uid)],
        change: FlagChange::Add(flags),
        unchanged_since: None,
    };
    (folder.mailbox.is_some() && folder.rights.has(Rights::WRITE)).then_some(Command::ChangeFlags(change))
}

/// Sends a message, in one commit with related changes. Returns the ActiveSync status if the message is refused permanently.
pub(crate) async fn submit(
    client: &Client,
    id: CommandId,
    OutgoingMail { text, also, answered }: OutgoingMail,
    is_kept: bool,
) -> Result<Option<u8>, Problem> {
    let (sent, (_, available)) = client
        .read(|client, reader| {
            let quota = reader.quota(client.account).map_err(GroupwareError::problem)?;
            Ok((client.special(reader, SpecialUse::Sent)?, quota))
        })
        .await?;
    let copy = sent.filter(|_| is_kept).map(|folder| folder.id());
    if copy.is_some() && available.is_some_and(|octets| octets < text.len() as u64) {
        return Ok(Some(OVER_QUOTA));
    }
    let message = SendOnce {
        address: client.address.clone(),
        peer: client.peer,
        client: "activesync",
        text,
        id,
        copy,
        also,
    };
    let Err(problem) = Box::pin(send_to_accepted(client, message, answered)).await else {
        return Ok(None);
    };
    // Log the reason, because the client is only told a status number.
    tracing::info!(target: "angarium::activesync", account = %client.address, %problem, "a message was not sent");
    match problem.kind {
        ProblemKind::TooLarge => Ok(Some(TOO_LARGE)),
        ProblemKind::Usage => Ok(Some(BAD_RECIPIENT)),
        ProblemKind::NotAllowed | ProblemKind::Failed => Ok(Some(NOT_SUBMITTED)),
        _ => Err(problem),
    }
}

/// Sends a message to the recipients that are accepted, and tells the user of the others. Fails if none is accepted.
async fn send_to_accepted(client: &Client, message: SendOnce, answered: AnsweredMail) -> Result<(), Problem> {
    let context = &client.site.admin;
    let account = client.mail(client.account);
    let headline = Headline::of(&message.text);
    let CheckedRecipients { refused, rest, .. } =
        message.check_recipients(context, &account, answered).await?;

    let mail = match rest {
        Ok(mail) => mail,
        Err(problem) => {
            undelivered::report_all(client, &headline, &refused).await?;
            return Err(problem);
        }
    };
    if refused.is_empty() {
        return mail.send(context, &account, None).await;
    }

    let notice = undelivered::notice_of_some(client, &headline, &refused).await?;
    mail.send(context, &account, Some(notice.command.clone())).await
}
