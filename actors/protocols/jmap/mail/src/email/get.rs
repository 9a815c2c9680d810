//! `Email/get` and `Email/parse`.

use std::ops::Range;

use ::mailbox::content::TenantMessages;
use imap::{FieldSelection, OpenMessage};
use jmap::{
    GetCall, JmapError, JsonObject, MAX_RESPONSE_SIZE, MethodArguments,
    email::{EmailRequest, EmailSource, MESSAGE_PROPERTIES, is_message, smime_signature},
    json_size, utc_date,
};
use jmap_server::{JmapCall, Result};
use mail_api::{EmailAccount, Emails, IndexedEmail, ObjectId as _, keyword_names, unreadable};
use message::{
    author_proof::{AuthorProof, recorded_results},
    mailbox::Uid,
    structure::{Encoding, MimePart},
};
use operation_schema::Problem;
use serde_json::{Value, json};
use store::read::mailbox::content;

use super::{answering::AnsweredCopy, authorities};
use crate::account;

/// The properties that do not come from the message.
const METADATA: [&str; 7] = [
    "id",
    "blobId",
    "threadId",
    "mailboxIds",
    "keywords",
    "size",
    "receivedAt",
];
/// The most blobs in one `Email/parse`. Each is read as a whole.
const MAX_PARSED: usize = 100;
/// The capability that has the argument `cleanHtml`.
const WEBMAIL: &str = "urn:angarium:jmap:webmail";

/// A property of the webmail's capability: how the delivery has proven the author.
const AUTHOR_PROOF: &str = "authorProof";
/// A property of the webmail's capability: whether the delivery has checked the sender.
/// The header of an imported message has the checks of another server.
const IS_SENDER_CHECKED: &str = "isSenderChecked";
/// A property of the webmail's capability: what the email's S/MIME signature proves.
const SMIME_SIGNATURE: &str = "smimeSignature";
/// A property of the webmail's capability: the address from which the user answers the email.
const ANSWER_FROM: &str = "answerFrom";

pub(crate) async fn get(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let defaults = [&METADATA[..], &MESSAGE_PROPERTIES].concat();
    let mut get = GetCall::parse(&mut args, &defaults, &|name| is_property(&call, name))?;
    let account = account(&call)?;
    let request = request(&call, &mut args, &get.properties)?;
    if get.wants(ANSWER_FROM) {
        // Refuse restricted credentials: `answerFrom` depends on the account's masked addresses, and on messages in all its folders.
        call.access().require_unrestricted("reading answerFrom")?;
    }
    let read = move |account: &EmailAccount, emails: &Emails| {
        get.or_all(|| emails.ids().map(|id| emails.jmap_id(id)));
        get.respond(&emails.mailboxes.state().to_string(), |id| {
            match show(&call, account, emails, id, &request, &get) {
                // Retry with a fresh index: a message that was moved just now must not be reported as missing.
                Err(_) => show(&call, account, &account.emails()?, id, &request, &get),
                shown => shown,
            }
        })
    };
    account.read(read).await
}

pub(crate) async fn parse(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let blob_ids: Vec<String> = args.require("blobIds")?;
    if blob_ids.len() > MAX_PARSED {
        return Err(JmapError::request_too_large(format!("name at most {MAX_PARSED} blobs")).into());
    }
    let properties: Option<Vec<String>> = args.take("properties")?;
    let properties = properties.unwrap_or_else(|| MESSAGE_PROPERTIES.map(str::to_owned).into());
    let is_known = |name: &str| METADATA.contains(&name) || is_property(&call, name);
    if let Some(unknown) = properties.iter().find(|name| !is_known(name)) {
        return Err(JmapError::invalid_arguments(format!("there is no property {unknown:?}")).into());
    }
    let request = request(&call, &mut args, &properties)?;
    call.read(move |call, store| {
        let (mut parsed, mut not_parsable, mut not_found) = (JsonObject::new(), Vec::new(), Vec::new());
        let mut room = MAX_RESPONSE_SIZE;
        for id in blob_ids {
            let Some(mut blob) = call.open_blob(store, &id)? else {
                not_found.push(id);
                continue;
            };
            let message = blob.whole(call.config().imap.max_message_size.as_bytes())?;
            if !is_message(&message) {
                not_parsable.push(id);
                continue;
            }
            let blob_id = call.id(&id);
            let mut email = show_file(&request, &message, &blob_id)?;
            for name in &properties {
                email.entry(name).or_insert_with(|| match name.as_str() {
                    "blobId" => blob_id.as_str().into(),
                    "size" => message.len().into(),
                    _ => Value::Null,
                });
            }
            let (email, too_large) = (
                Value::from(email),
                JmapError::request_too_large("ask for fewer blobs"),
            );
            room = room.checked_sub(json_size(&email)).ok_or(too_large)?;
            parsed.insert(id, email);
        }
        let or_null = |ids: Vec<String>| Some(ids).filter(|ids| !ids.is_empty());
        let mut result = json!({"notParsable": or_null(not_parsable), "notFound": or_null(not_found)});
        if let Value::Object(members) = &mut result {
            members.insert(
                "parsed".to_owned(),
                Some(parsed).filter(|it| !it.is_empty()).into(),
            );
        }
        Ok(result)
    })
    .await
}

fn is_property(call: &JmapCall, name: &str) -> bool {
    EmailRequest::is_property(name)
        || (matches!(
            name,
            ANSWER_FROM | AUTHOR_PROOF | IS_SENDER_CHECKED | SMIME_SIGNATURE
        ) && call.uses(WEBMAIL))
}

fn request(call: &JmapCall, args: &mut MethodArguments, properties: &[String]) -> Result<EmailRequest> {
    let mut request = EmailRequest::parse(args, properties)?;
    if args.flag("cleanHtml")? {
        // Ignoring `cleanHtml` would give hostile HTML to a client that trusts it.
        if !call.uses(WEBMAIL) {
            return Err(
                JmapError::invalid_arguments(format!("cleanHtml needs the capability {WEBMAIL}")).into(),
            );
        }
        request.cleaner = Some(|html| {
            let clean = safe_html::clean(html);
            (clean.html, clean.image_hosts, clean.is_truncated)
        });
    }
    Ok(request)
}

/// Shows the message in a file, behind any byte order mark and white space.
fn show_file(request: &EmailRequest, file: &[u8], blob_id: &str) -> jmap::Result<JsonObject> {
    let mut message = file
        .strip_prefix(b"\xef\xbb\xbf")
        .unwrap_or(file)
        .trim_ascii_start();
    if message.len() == file.len() {
        return request.show(&mut message, blob_id);
    }

    // The ids of parts have positions, which count from the beginning of the message.
    let range = (file.len() - message.len()) as u64..file.len() as u64;
    request.show(
        &mut message,
        &jmap::part_blob_id(blob_id, range, &Encoding::Binary),
    )
}

pub(super) fn find(emails: &Emails, id: &str) -> Option<IndexedEmail> {
    emails.by_jmap_id(id)
}

/// The properties that the index has.
pub(super) fn metadata(id: &str, email: &IndexedEmail) -> JsonObject {
    let values: [Value; METADATA.len()] = [
        id.into(),
        email.id.object_id().into(),
        email.thread.object_id().into(),
        email
            .mailboxes()
            .iter()
            .map(|id| (id.object_id(), true))
            .collect(),
        keyword_names(&email.flags)
            .into_iter()
            .map(|name| (name, true))
            .collect(),
        email.size.into(),
        utc_date(email.received).into(),
    ];
    METADATA.map(str::to_owned).into_iter().zip(values).collect()
}

fn show(
    call: &JmapCall,
    account: &EmailAccount,
    emails: &Emails,
    id: &str,
    request: &EmailRequest,
    get: &GetCall,
) -> Result<Option<Value>> {
    let Some(email) = find(emails, id) else {
        return Ok(None);
    };
    let (mut object, mut message) = (metadata(id, &email), StoredEmail(email.open(), account.source()));
    object.extend(request.show(&mut message, &email.id.object_id())?);
    if get.wants(SMIME_SIGNATURE) {
        // Unlike `receivedAt`, no client can choose the time in the id.
        let stored_at = email.id.id().timestamp().as_secs();
        let signature = smime_signature(&mut message, || authorities::trusted(call), stored_at)?;
        object.insert(SMIME_SIGNATURE.to_owned(), signature);
    }
    if get.wants(AUTHOR_PROOF) {
        object.insert(AUTHOR_PROOF.to_owned(), author_proof(&prefix(account, &email)?));
    }
    if get.wants(IS_SENDER_CHECKED) {
        let is_checked = recorded_results(&prefix(account, &email)?).next().is_some();
        object.insert(IS_SENDER_CHECKED.to_owned(), is_checked.into());
    }
    if get.wants(ANSWER_FROM) {
        let store = &account.node.store;
        let sender = AnsweredCopy::of(store, &email)?.sender(call, store)?;
        // Test the form of the address instead of looking it up, because the domain of a masked address may have been deleted.
        let directory = call.directory();
        let is_mask = message::mask::has_form(&sender) && !directory.may_send_as(call.user, &sender);
        let sender = json!({"email": sender.shown().to_string(), "isMask": is_mask});
        object.insert(ANSWER_FROM.to_owned(), sender);
    }
    Ok(Some(object.into()))
}

/// The header fields that the delivery has added.
fn prefix(account: &EmailAccount, email: &IndexedEmail) -> Result<Vec<u8>> {
    let stored = content(
        &account.node.store.snapshot(),
        email.first.mailbox,
        Uid::new(email.first.row.uid),
    )?;
    let stored = stored.ok_or_else(|| Problem::unavailable("the message has just been moved"))?;
    Ok(stored.prefix.into())
}

fn author_proof(prefix: &[u8]) -> Value {
    match AuthorProof::of_prefix(prefix) {
        Some(AuthorProof::Login) => json!({"by": "login"}),
        Some(AuthorProof::Dmarc(domain)) => json!({"by": "dmarc", "domain": domain}),
        _ => Value::Null,
    }
}

/// Parts and the usual header fields come from the stored summary.
struct StoredEmail<'s>(OpenMessage, TenantMessages<'s>);

impl EmailSource for StoredEmail<'_> {
    type Error = Problem;

    fn parts(&mut self) -> Result<Vec<MimePart>> {
        self.0.parts(&self.1).map_err(unreadable)
    }

    fn fields(&mut self, names: &[&str]) -> Result<Vec<u8>> {
        self.0
            .fields(&self.1, &[], &FieldSelection::only(names))
            .map_err(unreadable)
    }

    fn read(&mut self, range: Range<u64>) -> Result<Vec<u8>> {
        self.0
            .beginning(&self.1, range.clone(), range.end)
            .map_err(unreadable)
    }
}
