//! New Emails: from an object in `Email/set`, from a blob in `Email/import`, and from another account in `Email/copy`. All are
//! written chunk by chunk, as IMAP's APPEND does it.
//!
//! A copy into another account therefore stores the bytes again and has a new id, where IMAP's COPY shares them. In
//! return it can have another `receivedAt`, and there is only one path to test.

use std::sync::Arc;

use futures_util::future::join_all;
use jmap::{
    CopyCall, JmapError, JsonObject, MethodArguments, SetCall,
    email::{BlobEncoder, DraftPiece, EmailDraft, MessageRepair, is_message, received_at},
    no_other_properties, parse_utc_date, take_property,
};
use jmap_server::{JmapCall, Memo, OpenBlob, REPEAT_WINDOW, Result, explain};
use mail_api::ObjectId as _;
use mailbox::{restricted, upload::Upload};
use message::{
    MessageId, StructureScanner, ThreadId, Timestamp,
    mailbox::{Flags, Rights},
    structure::Encoding,
};
use serde_json::{Value, json};
use store::{
    command::{Command, CopyMessages, ImportMessages, LAST_UID},
    key::mailbox::MailboxKey,
    read::outbox::outbox,
    record::outbox::UndoStatus,
    store::Store,
};

use super::{
    filing::{EmailFiling, refused, state},
    get::{find, metadata},
};
use crate::account;

/// The most bytes of messages that are written before a commit. Only committed messages count for the quota.
const MAX_UNCOMMITTED: u64 = 8 << 20;

/// The source from which the Emails of a call are created.
#[derive(Clone)]
pub(super) enum EmailOrigin {
    Draft,
    Import,
    /// The Emails are copied from another account, for which this is the call context.
    Copy(Box<JmapCall>),
}

/// An Email that was checked.
struct PlannedEmail {
    filing: EmailFiling,
    mailboxes: Vec<MailboxKey>,
    received: Timestamp,
    pieces: Vec<DraftPiece>,
}

/// An Email whose message is written but not committed.
struct WrittenEmail {
    commands: Vec<Command>,
    size: u64,
    created: Value,
}

pub(crate) async fn import(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    if args.members.get("emails").is_none_or(Value::is_null) {
        return Err(JmapError::invalid_arguments("emails is missing").into());
    }

    let mut set = SetCall::parse_import(&mut args, "emails", &state(&call).await?)?;
    create_all(&call, &mut set, &EmailOrigin::Import).await;
    Ok(set.respond(&state(&call).await?))
}

pub(crate) async fn copy(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    call.require(operation_schema::Scope::MailRead)?;
    let mut copy = CopyCall::parse(&mut args, &state(&call).await?)?;
    let from = call.of_account(&copy.from_account).await?;
    let from = from.ok_or(JmapError::new("fromAccountNotFound"))?;
    if from.account == call.account {
        return Err(JmapError::invalid_arguments("the two accounts must be different").into());
    }
    if let Some(expected) = &copy.if_from_in_state
        && *expected != state(&from).await?
    {
        return Err(JmapError::new("stateMismatch").into());
    }
    create_all(&call, &mut copy.set, &EmailOrigin::Copy(Box::new(from))).await;
    let (response, destroy) = copy.respond(&state(&call).await?);
    if let Some(arguments) = destroy {
        call.then("Email/set", arguments);
    }
    Ok(response)
}

pub(super) async fn create_all(call: &JmapCall, set: &mut SetCall, origin: &EmailOrigin) {
    let mut objects = set.creates().into_iter();
    while objects.len() > 0 {
        let (mut written, mut size) = (Vec::new(), 0);
        while size < MAX_UNCOMMITTED
            && let Some((creation_id, object)) = objects.next()
        {
            let email = write_once(call, origin, &creation_id, object).await;
            size += email.as_ref().map_or(0, |email| email.size);
            written.push((creation_id, email));
        }
        let commits = written.into_iter().map(|(creation_id, email)| async move {
            let outcome = commit(call, &creation_id, email).await;
            (creation_id, outcome)
        });
        let mut outcomes = join_all(commits).await;

        if let Err(error) = name_threads(call, &mut outcomes).await {
            // The emails are stored, so the client must not be told to create them again.
            tracing::warn!(target: "angarium::web", %error, "cannot read the threads of new emails");
        }
        for (creation_id, outcome) in outcomes {
            set.created(&creation_id, outcome.map_err(explain));
        }
    }
}

/// Corrects `threadId`, and the `id` that depends on it: the store decides the thread when it commits a message.
async fn name_threads(call: &JmapCall, outcomes: &mut [(String, Result<Value>)]) -> Result<()> {
    let index = account(call)?
        .read(|_, emails| Ok(Arc::clone(&emails.index)))
        .await?;

    for (_, outcome) in outcomes {
        if let Ok(Value::Object(created)) = outcome
            && let Some(id) = created
                .get("id")
                .and_then(Value::as_str)
                .and_then(MessageId::from_object_id)
            && let Some(email) = index.find(id)
        {
            created.insert("id".to_owned(), email.jmap_id().into());
            created.insert("threadId".to_owned(), email.thread.object_id().into());
        }
    }
    Ok(())
}

/// Commits an Email, and returns its properties for the response.
async fn commit(call: &JmapCall, creation_id: &str, email: Result<WrittenEmail>) -> Result<Value> {
    let email = email?;
    let Err(why) = call.commit(email.commands).await else {
        return Ok(email.created);
    };

    // The same request may have been committed first on another node.
    match call.memo(creation_id).await? {
        Some(memo) => created_before(call, &memo).await?.ok_or(why),
        None => Err(why),
    }
}

/// Like [`write()`], but a retry of a request that sends mail gets the Email of the first attempt, and no commands.
async fn write_once(
    call: &JmapCall,
    origin: &EmailOrigin,
    creation_id: &str,
    object: JsonObject,
) -> Result<WrittenEmail> {
    let memo = call.memo(creation_id).await?;
    if let Some(memo) = &memo
        && let Some(created) = created_before(call, memo).await?
    {
        return Ok(WrittenEmail {
            commands: Vec::new(),
            size: 0,
            created,
        });
    }

    let mut email = write(call, origin, object).await?;
    if let Some(memo) = memo {
        email.commands.push(memo.save(&email.created, REPEAT_WINDOW)?);
    }
    Ok(email)
}

/// The properties of the Email that an earlier attempt of this request has created, unless that Email was destroyed without being sent.
async fn created_before(call: &JmapCall, memo: &Memo) -> Result<Option<Value>> {
    let Some(created) = memo.content::<Value>() else {
        return Ok(None);
    };

    let read = call.read(move |call, store| {
        let id = created.get("id").and_then(Value::as_str).unwrap_or_default();
        let submissions = outbox(&store.snapshot(), call.tenant, call.account)?.submissions;
        let is_sent = submissions
            .iter()
            .any(|it| it.email.object_id() == id && it.status != UndoStatus::Canceled);
        let counts = is_sent || find(&account(call)?.emails()?, id).is_some();
        Ok(counts.then_some(created))
    });
    read.await
}

async fn write(call: &JmapCall, origin: &EmailOrigin, object: JsonObject) -> Result<WrittenEmail> {
    let owner = match origin {
        EmailOrigin::Copy(from) => from,
        EmailOrigin::Draft | EmailOrigin::Import => call,
    };
    let origin = origin.clone();
    let plan = call
        .read(move |call, store| plan(call, store, &origin, object))
        .await?;
    let mut upload = Upload::new(call.admin(), call.tenant).with_access(call.access());
    let mut room = max_size(call);
    for piece in plan.pieces {
        let mut reader = PieceReader::Unread(piece);
        while !matches!(reader, PieceReader::Ended) {
            let octets;
            (octets, reader) = match reader {
                PieceReader::Unread(DraftPiece::Octets(octets)) => (octets, PieceReader::Ended),
                reader => owner.read(move |owner, store| reader.next(owner, store)).await?,
            };
            let too_large = || {
                JmapError::new("tooLarge").because(format!("a message may have {} octets", max_size(call)))
            };
            room = room.checked_sub(octets.len() as u64).ok_or_else(too_large)?;
            upload.push(&octets).await?;
        }
    }
    let mut message = upload.finish(plan.filing.flags, plan.received);
    let (&first, others) = plan.mailboxes.split_first().ok_or(JmapError::new("serverFail"))?;
    // Join the message to a thread only if the client may read the whole account, because the search for the thread covers all mailboxes.
    if crate::reads_whole_account(call) {
        mailbox::thread::join(call.admin(), first, &mut message).await;
    }
    if !call.access().is_unrestricted() {
        restricted::record(call.admin(), first, std::slice::from_ref(&message)).await?;
    }
    let (id, size) = (
        MessageId::new(message.blob.sealed.blob.id.id()),
        message.blob.sealed.blob.octets,
    );
    let thread = message.thread.unwrap_or(ThreadId::new(id.id().tail()));
    let import = Command::ImportMessages(ImportMessages {
        mailbox: first,
        messages: vec![message],
        replace: None,
    });
    let copies = others.iter().map(|&to| {
        Command::CopyMessages(CopyMessages {
            from: first,
            to,
            uids: vec![LAST_UID],
            remove: false,
            rights: Rights::ALL,
        })
    });
    Ok(WrittenEmail {
        commands: [import].into_iter().chain(copies).collect(),
        size,
        created: json!({"id": id.object_id(), "blobId": id.object_id(), "threadId": thread.object_id(), "size": size}),
    })
}

/// Checks an object and the user's rights. Blocks.
fn plan(
    call: &JmapCall,
    store: &Store,
    origin: &EmailOrigin,
    mut object: JsonObject,
) -> Result<PlannedEmail> {
    let mut received = call.now();
    let pieces = match origin {
        EmailOrigin::Draft => {
            let own = ["mailboxIds", "keywords", "receivedAt"].map(|name| object.shift_remove_entry(name));
            draft(
                call,
                store,
                std::mem::replace(&mut object, own.into_iter().flatten().collect()),
            )?
        }
        EmailOrigin::Import => {
            let id: String = take_property(&mut object, "blobId")?.unwrap_or_default();
            let missing = || JmapError::invalid_property("blobId", "there is no such blob");
            let mut blob = call.open_blob(store, &id)?.ok_or_else(missing)?;
            let beginning = blob.next_chunk()?.unwrap_or_default();
            if !is_message(&beginning) {
                return Err(JmapError::new("invalidEmail")
                    .because("it does not begin with a header field")
                    .into());
            }
            received = received_at(&beginning).unwrap_or(received);
            vec![DraftPiece::Blob(id, import_encoder(&beginning, blob)?)]
        }
        EmailOrigin::Copy(from) => {
            let id: String = take_property(&mut object, "id")?.unwrap_or_default();
            let original = find(&account(from)?.emails()?, &call.id(&id)).ok_or(JmapError::not_found())?;
            let keywords = metadata(&id, &original).remove("keywords");
            object.entry("keywords").or_insert(keywords.into());
            received = original.received;
            vec![DraftPiece::Blob(original.id.object_id(), BlobEncoder::MESSAGE)]
        }
    };
    if let Some(given) = take_property::<String>(&mut object, "receivedAt")? {
        let invalid = || JmapError::invalid_property("receivedAt", "expected a time in UTC, from 1970 on");
        received = parse_utc_date(&given).ok_or_else(invalid)?;
    }
    let (filing, visible) = (EmailFiling::take(call, &mut object)?, account(call)?.mailboxes()?);
    no_other_properties(&object)?;
    filing.check_assistant_keyword(call, &Flags::default())?;
    let mailboxes = filing
        .mailboxes
        .iter()
        .map(|id| visible.may_add(*id, &filing.flags));
    Ok(PlannedEmail {
        mailboxes: mailboxes
            .collect::<std::result::Result<_, _>>()
            .map_err(refused)?,
        filing,
        received,
        pieces,
    })
}

/// Chooses how the line ends of an imported message are repaired. In a binary part, CR and LF are content and must not be repaired.
/// Blocks.
fn import_encoder(beginning: &[u8], mut rest: OpenBlob) -> Result<BlobEncoder> {
    let mut scanner = StructureScanner::new();
    scanner.feed(beginning);
    while let Some(chunk) = rest.next_chunk()? {
        scanner.feed(&chunk);
    }

    if scanner
        .finish()
        .parts
        .iter()
        .any(|part| part.encoding == Encoding::Binary)
    {
        return Ok(BlobEncoder::MESSAGE);
    }
    Ok(BlobEncoder::Repaired(Box::new(MessageRepair::for_import())))
}

fn draft(call: &JmapCall, store: &Store, object: JsonObject) -> Result<Vec<DraftPiece>> {
    let id: MessageId = call.admin().ids.id();
    let draft = EmailDraft {
        message_id: &format!("{id}@{}", call.address()?.domain()),
        now: call.now(),
        max_size: max_size(call) as usize,
    };
    let (pieces, mut missing) = (draft.write(object)?, Vec::new());
    for piece in &pieces {
        if let DraftPiece::Blob(id, _) = piece
            && call.open_blob(store, id)?.is_none()
        {
            missing.push(id.clone());
        }
    }
    missing
        .is_empty()
        .then_some(pieces)
        .ok_or_else(|| blobs_not_found(missing).into())
}

fn blobs_not_found(ids: Vec<String>) -> JmapError {
    JmapError::new("blobNotFound").with("notFound", ids)
}

fn max_size(call: &JmapCall) -> u64 {
    call.config().imap.max_message_size.as_bytes()
}

/// Reads the pieces of a draft. Blobs are opened one at a time, because each holds a chunk.
enum PieceReader {
    Unread(DraftPiece),
    Open(Box<OpenBlob>, BlobEncoder),
    Ended,
}

impl PieceReader {
    /// The next bytes of the message. Blocks.
    fn next(self, owner: &JmapCall, store: &Store) -> Result<(Vec<u8>, Self)> {
        match self {
            Self::Unread(DraftPiece::Blob(id, encoder)) => {
                let blob = owner
                    .open_blob(store, &id)?
                    .ok_or_else(|| blobs_not_found(vec![id]))?;
                Self::Open(Box::new(blob), encoder).next(owner, store)
            }
            Self::Open(mut blob, mut encoder) => Ok(match blob.next_chunk()? {
                Some(chunk) => (encoder.encode(Some(&chunk)), Self::Open(blob, encoder)),
                None => (encoder.encode(None), Self::Ended),
            }),
            Self::Unread(DraftPiece::Octets(octets)) => Ok((octets, Self::Ended)),
            Self::Ended => Ok((Vec::new(), Self::Ended)),
        }
    }
}
