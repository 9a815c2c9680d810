//! Creates a submission. The message, its record and the move of its draft are one command.

use std::{
    collections::{BTreeMap, HashSet},
    time::Duration,
};

use auth::Login;
use jmap::{JmapError, JsonObject, no_other_properties, take_property};
use jmap_server::{JmapCall, Memo, REPEAT_WINDOW, Result};
use mail_api::IndexedEmail;
use message::{
    EmailAddress, ImapEnvelope, MessageId, ReversePath, Structure, Timestamp,
    mailbox::{SpecialUse, SystemFlags},
    structure::{ImapAddress, MAX_HEADER},
};
use operation_schema::Problem;
use serde::{Deserialize, Serialize};
use serde_json::json;
use smtp_server::{
    RefusedMail,
    direct::{DirectMail, ExtraCommands, Refused, with_crlf},
};
use store::{
    command::{EmailMove, OutboxChange},
    read::outbox::submitted_envelope,
    record::{
        outbox::{MAX_HELD, SubmittedEnvelope, SubmittedMail, UndoStatus},
        spool::ON_RELEASE,
    },
    store::Store,
};
use tokio::sync::oneshot;

use crate::{
    email,
    identity::IDENTITY,
    listed::text,
    outbox::{MAX_UNDO, WEBMAIL, change_outbox, outbox, submission_id},
    team_copy,
};

/// The name of the client in the Received field, the message's history and the log.
const CLIENT: &str = "jmap";
/// The most recipients in all held messages of an account. The command that deletes an account must be able to cancel them all.
const MAX_HELD_RECIPIENTS: usize = 1000;
/// How far the time in a new id can be ahead after the clock was set back.
const MAX_ID_LEAD: Duration = Duration::from_hours(1);

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct GivenEnvelope {
    /// The envelope sender. aerc 0.20 writes the property's name in lower case.
    #[serde(alias = "mailfrom")]
    mail_from: EnvelopeAddress,
    /// The envelope recipients. If they are absent, the header names the recipients.
    rcpt_to: Option<Vec<EnvelopeAddress>>,
}

#[derive(Default, Serialize, Deserialize)]
struct EnvelopeAddress {
    email: String,
    parameters: Option<BTreeMap<String, Option<String>>>,
}

impl EnvelopeAddress {
    fn new(email: String) -> Self {
        Self {
            email,
            parameters: None,
        }
    }

    fn parameters(&self) -> impl Iterator<Item = (String, Option<&str>)> {
        let all = self.parameters.iter().flatten();
        all.map(|(name, value)| (name.to_ascii_uppercase(), value.as_deref()))
    }

    /// The parameters as in an SMTP command, without those that follow from the message.
    fn smtp_parameters(&self) -> Result<String> {
        let mut line = String::new();
        for (name, value) in self
            .parameters()
            .filter(|(name, _)| !["SIZE", "BODY", "SMTPUTF8"].contains(&&**name))
        {
            // Parameter values are encoded as xtext. RFC 3461 §4
            let xtext = |octet: u8| match octet.is_ascii_graphic() && !b"+=".contains(&octet) {
                true => char::from(octet).to_string(),
                false => format!("+{octet:02X}"),
            };
            let parameter = match value {
                Some(value) if ["ENVID", "ORCPT"].contains(&&*name) => {
                    format!("{name}={}", String::from_iter(value.bytes().map(xtext)))
                }
                Some(value) => format!("{name}={value}"),
                None => name,
            };
            if !parameter.bytes().all(|octet| octet.is_ascii_graphic()) {
                return Err(JmapError::invalid_property("envelope", "a parameter is malformed").into());
            }
            line.extend([" ", &parameter]);
        }
        Ok(line)
    }

    /// Whether the message is for later, not only held for undo. The session checks the values.
    fn is_scheduled(&self, now: Timestamp) -> bool {
        self.parameters().any(|(name, value)| match (&*name, value) {
            ("HOLDFOR", Some(value)) => value
                .parse()
                .is_ok_and(|seconds: u64| seconds > MAX_UNDO.as_secs()),
            ("HOLDUNTIL", Some(value)) => Timestamp::parse_rfc3339(value) > Some(now),
            _ => false,
        })
    }
}

impl GivenEnvelope {
    /// The envelope with what the client has left out. RFC 8621 §7
    fn complete(given: Option<Self>, header: &ImapEnvelope, call: &JmapCall, identity: &str) -> Self {
        let mut envelope = given.unwrap_or_else(|| {
            let author = header
                .sender
                .iter()
                .chain(&header.from)
                .find_map(ImapAddress::text);
            let is_own = |it: &String| {
                EmailAddress::parse_utf8(it).is_ok_and(|it| call.directory().may_send_as(call.account, &it))
            };
            let mail_from =
                EnvelopeAddress::new(author.filter(is_own).unwrap_or_else(|| identity.to_owned()));
            Self {
                mail_from,
                rcpt_to: None,
            }
        });
        envelope.rcpt_to.get_or_insert_with(|| {
            let (named, mut seen) = (
                [&header.to, &header.cc, &header.bcc].into_iter().flatten(),
                HashSet::new(),
            );
            let named = named
                .filter_map(ImapAddress::text)
                .filter(|it| seen.insert(it.clone()));
            named.map(EnvelopeAddress::new).collect()
        });
        envelope
    }

    fn mail(&self, call: &JmapCall, text: Vec<u8>) -> Result<DirectMail> {
        let (recipients, limit) = (
            self.rcpt_to.as_deref().unwrap_or_default(),
            call.config().smtp.max_recipients,
        );
        if recipients.is_empty() {
            return Err(JmapError::new("noRecipients")
                .because("the message has no recipients")
                .into());
        }
        if recipients.len() > limit as usize {
            let error = JmapError::new("tooManyRecipients")
                .because(format!("a message has at most {limit} recipients"));
            return Err(error.with("maxRecipients", limit).into());
        }
        let parse = |it: &EnvelopeAddress| EmailAddress::parse_utf8(&it.email).ok();
        let invalid = Vec::from_iter(
            recipients
                .iter()
                .filter(|it| parse(it).is_none())
                .map(|it| it.email.as_str()),
        );
        if !invalid.is_empty() {
            let error = JmapError::new("invalidRecipients")
                .because(format!("not an address: {}", invalid.join(", ")));
            return Err(error.with("invalidRecipients", invalid).into());
        }
        let from = match parse(&self.mail_from) {
            // The SMTP session would refuse this sender too, but with a reply that does not tell this cause from others.
            Some(address) if !call.access().may_send(&address) => {
                let error = format!("this password or token may not send from {address}");
                return Err(JmapError::new("forbiddenMailFrom").because(error).into());
            }
            Some(address) => ReversePath::Address(address),
            None if self.mail_from.email.is_empty() => ReversePath::Null,
            None => {
                return Err(JmapError::invalid_property("envelope", "the sender is not an address").into());
            }
        };
        let addresses = [&self.mail_from].into_iter().chain(recipients);
        Ok(DirectMail {
            login: Some(login(call)?),
            peer: Some(call.peer().ip()),
            client: CLIENT,
            from,
            to: recipients.iter().filter_map(parse).collect(),
            text: text.into(),
            parameters: addresses
                .map(EnvelopeAddress::smtp_parameters)
                .collect::<Result<_>>()?,
        })
    }
}

/// Submits a message, unless the same request has done that. `revision` is that of the outbox, if it must not have changed.
pub(super) async fn submit_once(
    call: &JmapCall,
    creation_id: &str,
    object: JsonObject,
    revision: Option<u64>,
) -> Result<SubmittedMail> {
    let memo = call.memo(creation_id).await?;
    if let Some(earlier) = sent_before(call, memo.as_ref()).await? {
        return Ok(earlier);
    }

    match submit(call, object, revision, memo).await {
        // The same request may have been committed first on another node.
        Err(why) => {
            let memo = call.memo(creation_id).await?;
            sent_before(call, memo.as_ref()).await?.ok_or(why)
        }
        sent => sent,
    }
}

/// The submission that an earlier attempt of this request has created, in its present state; `None` if there is none or it was canceled.
async fn sent_before(call: &JmapCall, memo: Option<&Memo>) -> Result<Option<SubmittedMail>> {
    let Some(mut first) = memo.and_then(Memo::content::<SubmittedMail>) else {
        return Ok(None);
    };

    // If the outbox no longer has the submission, it was sent: the outbox never forgets a pending submission.
    first.status = UndoStatus::Final;
    let mut kept = call.read(outbox).await?.submissions.into_iter();
    let now = kept.find(|it| it.message == first.message).unwrap_or(first);
    Ok(Some(now).filter(|it| it.status != UndoStatus::Canceled))
}

async fn submit(
    call: &JmapCall,
    mut object: JsonObject,
    revision: Option<u64>,
    memo: Option<Memo>,
) -> Result<SubmittedMail> {
    let identity = call.id(&take_property::<String>(&mut object, "identityId")?.unwrap_or_default());
    let mut identities = IDENTITY.read(call).await?.1.into_iter();
    let found = identities.find(|it| text(it, "id") == identity);
    let found =
        found.ok_or_else(|| JmapError::invalid_property("identityId", "there is no such identity"))?;
    let email = email::referred(call, take_property(&mut object, "emailId")?).await?;
    let given = take_property(&mut object, "envelope")?;
    let moves_draft = call.uses(WEBMAIL) && take_property(&mut object, "moveDraft")?.unwrap_or(false);
    let answered = email::answered(call, &mut object).await?;
    // `undoStatus` is ignored, because the server sets it. The client meli sends "final", and takes a refusal for success.
    object.retain(|name, value| name != "undoStatus" || !matches!(value.as_str(), Some("pending" | "final")));
    no_other_properties(&object)?;
    if moves_draft {
        // The store would move the draft without regard to the credential's folders.
        call.access().require_unrestricted("moveDraft")?;
        check_draft(call, &email).await?;
    }
    let own = call.clone();
    let (header, message) = email::with_text(call, &email, move |text| {
        let text = mail_api::with_header_end(with_crlf(&text), own.config());
        let end = memchr::memmem::find(&text, b"\r\n\r\n").map_or(text.len(), |end| end + 2);
        let structure = Structure::of(text.get(..end).unwrap_or_default());
        (
            (end <= MAX_HEADER && !structure.is_truncated).then_some(structure.envelope),
            text,
        )
    })
    .await?;
    let Some(header) = header else {
        let why = JmapError::new("invalidEmail")
            .because("the header is too large")
            .into();
        return Err(refuse(call, given.as_ref(), why));
    };
    let envelope = GivenEnvelope::complete(given, &header, call, text(&found, "email"));
    let mail = envelope
        .mail(call, message)
        .map_err(|why| refuse(call, Some(&envelope), why))?;
    let json = json!(envelope).to_string();
    let (id, thread, given) = (email.id, email.thread, json.clone());
    // For a draft that is moved, `check_draft` has already detected a retry.
    if !moves_draft
        && let Some(earlier) = call
            .read(move |call, store| repeated(call, store, id, &given))
            .await?
    {
        return Ok(earlier);
    }
    if envelope
        .mail_from
        .parameters()
        .any(|(name, _)| name.starts_with("HOLD"))
    {
        // A restricted credential could neither see nor cancel the held submission.
        call.access().require_unrestricted("holding a message")?;
        call.read(check_room)
            .await
            .map_err(|why| refuse(call, Some(&envelope), why))?;
    }
    let draft = match moves_draft {
        true => Some(
            draft_move(
                call,
                &email,
                envelope.mail_from.is_scheduled(call.admin().clock.earliest()),
            )
            .await?,
        ),
        false => None,
    };

    let (recorded, mut record) = oneshot::channel();
    let own = call.clone();
    let extra_commands: ExtraCommands = Box::new(move |spooled| {
        // The message counts as held even if its time has come meanwhile, because only a release takes it out of Scheduled.
        let is_held = spooled.due > spooled.arrival.at || matches!(draft, Some((_, true)));
        let submission = SubmittedMail {
            message: spooled.message,
            identity,
            email: id,
            thread,
            send_at: spooled.due,
            status: if is_held {
                UndoStatus::Pending
            } else {
                UndoStatus::Final
            },
            has_moved_draft: moves_draft,
            scheduled: None,
            steps: Some(1),
            created: 0,
            modified: 0,
        };
        spooled.due = if is_held { ON_RELEASE } else { spooled.due };
        let _ = recorded.send(submission.clone());
        // If the submission moves its draft, no record for recognising a retry (memo) is needed, because it cannot be sent twice.
        let memo = memo.filter(|_| !moves_draft).and_then(|memo| {
            let save = memo.save(&submission, REPEAT_WINDOW);
            save.inspect_err(
                |why| tracing::error!(target: "angarium::web", %why, "cannot remember a request"),
            )
            .ok()
        });
        let named = spooled.recipients.iter().map(|to| to.original.clone()).collect();
        let envelope = SubmittedEnvelope { json, named };
        let change = OutboxChange::Submit {
            submission,
            envelope,
            draft,
            revision,
        };
        let commands = [change_outbox(&own, change)].into_iter().chain(memo);
        (own.admin().ids.id(), commands.collect())
    });
    let parts = (call.context().mail.submission)(call.config());
    let settings = call.admin().running()?.settings();
    let credential = call
        .credential()
        .ok_or_else(|| Problem::unauthorized("the login has ended"))?;
    if let Err(refused) = mail
        .send_answer(answered, Some(credential), parts, &settings, Some(extra_commands))
        .await?
    {
        // The same request may have been committed first on another node.
        if moves_draft {
            check_draft(call, &email).await?;
        }
        return Err(refusal(&refused).into());
    }

    let submission = record.try_recv()?;
    team_copy::update(&call.admin().node, call.tenant, call.account, submission.message).await;
    Ok(submission)
}

fn login(call: &JmapCall) -> Result<Login> {
    Ok(Login {
        account: call.account,
        name: call.address()?.lookup_key().into(),
        mechanism: CLIENT,
    })
}

/// Logs why a message is refused before it reaches an SMTP session, and returns that reason.
fn refuse(call: &JmapCall, envelope: Option<&GivenEnvelope>, why: Problem) -> Problem {
    if let Ok(login) = login(call) {
        let mut refused = RefusedMail::before_session(login, call.peer(), CLIENT, why.message.clone());
        if let Some(envelope) = envelope {
            refused.from = Some(envelope.mail_from.email.clone());
            refused.to = envelope
                .rcpt_to
                .iter()
                .flatten()
                .map(|to| to.email.clone())
                .collect();
        }
        refused.log(&(call.context().mail.submission)(call.config()));
    }
    why
}

/// Fails if this draft has already been submitted. A draft that is moved is sent only once, however often the request is repeated.
async fn check_draft(call: &JmapCall, email: &IndexedEmail) -> Result<()> {
    let mut all = call.read(outbox).await?.submissions.into_iter();
    let error = match all.find(|it| it.email == email.id && it.status != UndoStatus::Canceled) {
        Some(earlier) => JmapError::new("alreadyExists").with("existingId", submission_id(earlier.message)),
        None if email.flags.system.has(SystemFlags::DRAFT) => return Ok(()),
        None => JmapError::invalid_property("emailId", "the message is not a draft"),
    };
    Err(error.into())
}

/// The recent submission that has this email and this envelope. Blocks.
fn repeated(call: &JmapCall, store: &Store, email: MessageId, json: &str) -> Result<Option<SubmittedMail>> {
    // A submission from further in the future was made while the clock was ahead, at an unknown time.
    let now = call.admin().clock.latest();
    let recent = now - REPEAT_WINDOW..now + MAX_ID_LEAD;
    for it in super::visible_outbox(call, store)?.submissions {
        if it.email == email
            && it.status != UndoStatus::Canceled
            && recent.contains(&it.message.id().timestamp())
            && submitted_envelope(&store.snapshot(), call.tenant, call.account, it.message)?
                .is_some_and(|it| it.json == json)
        {
            return Ok(Some(it));
        }
    }
    Ok(None)
}

/// Fails if the account may not hold one more message. Blocks.
fn check_room(call: &JmapCall, store: &Store) -> Result<()> {
    let (mut held, view, mut recipients) = (outbox(call, store)?.submissions, store.snapshot(), 0);
    held.retain(|it| it.status == UndoStatus::Pending);
    for it in &held {
        let envelope = submitted_envelope(&view, call.tenant, call.account, it.message)?;
        recipients += envelope.map_or(0, |it| it.named.len());
    }
    if held.len() >= MAX_HELD || recipients >= MAX_HELD_RECIPIENTS {
        return Err(JmapError::new("overQuota")
            .because("too many messages are waiting to be sent")
            .into());
    }
    Ok(())
}

async fn draft_move(call: &JmapCall, email: &IndexedEmail, is_scheduled: bool) -> Result<(EmailMove, bool)> {
    let account = jmap_mail::account(call)?;
    let mut to = account.ensure_role(SpecialUse::Sent).await?;
    if is_scheduled {
        to = account.ensure_role(SpecialUse::Scheduled).await?;
    }
    let from = email::places(email);
    Ok((EmailMove { from, to }, is_scheduled))
}

/// Converts an SMTP refusal into a JMAP error. The command and the enhanced status code (RFC 3463) decide the error's type. RFC
/// 8621 §7.5
fn refusal(refused: &Refused) -> JmapError {
    let Refused { command, reply } = refused;
    let (code, why) = (
        reply.get(4..9).unwrap_or_default(),
        reply.get(9..).unwrap_or(reply).trim(),
    );
    let recipient = command
        .strip_prefix("RCPT TO:<")
        .and_then(|rest| Some(rest.split_once('>')?.0));
    let is_mail = command.starts_with("MAIL ");
    let kind = match (code.as_bytes(), recipient) {
        (b"4.7.1", _) => "rateLimit",
        (b"4.5.3", _) => "tooManyRecipients",
        (b"5.3.4", _) => "tooLarge",
        (b"5.5.2" | b"5.5.4", _) => {
            return JmapError::invalid_property("envelope", format!("a parameter is refused: {why}"));
        }
        ([b'4', _, b'3', ..], _) => "serverUnavailable",
        (_, Some(address)) => {
            let error = JmapError::new("invalidRecipients").because(format!("{address}: {why}"));
            return error.with("invalidRecipients", [address]);
        }
        ([b'5', _, b'1', ..] | b"5.7.1", _) if is_mail && reply.starts_with("553") => "forbiddenMailFrom",
        _ if refused.is_forged_author() => "forbiddenFrom",
        ([b'5', _, b'6', ..], _) => "invalidEmail",
        ([b'5', ..], _) => "forbiddenToSend",
        _ => "serverUnavailable",
    };
    JmapError::new(kind).because(why)
}
