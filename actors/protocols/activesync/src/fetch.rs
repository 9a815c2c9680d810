//! ItemOperations: whole items, attachments, and emptying a mailbox.

use activesync::{
    Element, SyncOptions,
    tags::{airsync, base, operations as tags, search},
};
use base64ct::{Base64, Encoding as _};
use groupware::Reader;
use message::mailbox::Uid;
use operation_schema::Problem;

use crate::{
    client::Client,
    email::OpenMail,
    folders::{Class, REMOVE},
    hierarchy, items, mailboxes,
};

/// The most operations in one request.
const MAX_OPERATIONS: usize = 100;
/// Once an answer has this many bytes, nothing more is added to it.
const MAX_ANSWER: usize = 32 << 20;
/// The status codes of ItemOperations. MS-ASCMD §2.2.3.177.8
const MALFORMED: u8 = 2;
const NOT_FOUND: u8 = 6;
const BAD_RANGE: u8 = 8;
const BAD_STORE: u8 = 9;
const TOO_LARGE: u8 = 11;
const NO_ATTACHMENT: u8 = 15;
const DENIED: u8 = 16;
const NOT_SUPPORTED: u8 = 156;

/// Answers ItemOperations. With `is_multipart` the attachments are returned beside the element. MS-ASCMD §2.2.1.10.1
pub(crate) async fn respond(
    client: &Client,
    request: &Element,
    is_multipart: bool,
) -> Result<(Element, Vec<Vec<u8>>), Problem> {
    if !(1..=MAX_OPERATIONS).contains(&request.children().len()) {
        return Ok((request.tag.with([tags::Status.text(MALFORMED)]), Vec::new()));
    }
    let (mut response, mut parts) = (tags::Response.empty(), Vec::<Vec<u8>>::new());
    for operation in request.children() {
        let named = [
            airsync::CollectionId,
            airsync::ServerId,
            search::LongId,
            base::FileReference,
            tags::ConversationId,
        ];
        let is_full = response.size() + parts.iter().map(Vec::len).sum::<usize>() > MAX_ANSWER;
        let result = match operation.tag {
            tags::Fetch if is_full => Err(TOO_LARGE),
            tags::Fetch => {
                let (operation, number) = (operation.clone(), is_multipart.then_some(parts.len() + 1));
                client
                    .read(move |client, reader| fetch(client, reader, &operation, number))
                    .await?
            }
            tags::EmptyFolderContents => empty(client, operation).await?.map(|()| (Vec::new(), None)),
            _ => Err(NOT_SUPPORTED),
        };
        let mut answer = operation
            .tag
            .with([tags::Status.text(result.as_ref().err().unwrap_or(&1))]);
        answer.extend(named.into_iter().filter_map(|tag| operation.child(tag).cloned()));
        let (elements, part) = result.unwrap_or_default();
        answer.extend(elements);
        parts.extend(part);
        response.push(answer);
    }
    Ok((request.tag.with([tags::Status.text(1), response]), parts))
}

/// The result of one Fetch: the elements of its answer and, for a multipart response, the attachment's bytes. The error is an ActiveSync
/// status.
type Fetched = Result<(Vec<Element>, Option<Vec<u8>>), u8>;

fn fetch(
    client: &Client,
    reader: &Reader,
    operation: &Element,
    part: Option<usize>,
) -> Result<Fetched, Problem> {
    if !operation
        .text_of(tags::Store)
        .is_some_and(|store| store.eq_ignore_ascii_case("Mailbox"))
    {
        return Ok(Err(BAD_STORE));
    }
    let options = operation.child(tags::Options);
    if let Some(reference) = operation.text_of(base::FileReference) {
        let Some((media, content)) = attachment(client, reader, reference)? else {
            return Ok(Err(NO_ATTACHMENT));
        };
        return Ok(properties(
            media,
            content,
            options.and_then(|it| it.text_of(tags::Range)),
            part,
        ));
    }
    let id = operation
        .text_of(search::LongId)
        .or(operation.text_of(airsync::ServerId));
    let Some((folder, uid)) = client.item(reader, id.unwrap_or_default())? else {
        return Ok(Err(NOT_FOUND));
    };
    let Some(mut data) = items::render(
        client,
        reader,
        &folder,
        uid,
        &options.map(SyncOptions::parse).unwrap_or_default(),
    )?
    else {
        return Ok(Err(NOT_FOUND));
    };
    if let Some(schema) = options.and_then(|it| it.child(tags::Schema)) {
        data.retain(|element| schema.has(element.tag));
    }
    Ok(Ok((
        vec![
            airsync::Class.text(folder.class.name()),
            tags::Properties.with(data),
        ],
        None,
    )))
}

fn attachment(
    client: &Client,
    reader: &Reader,
    reference: &str,
) -> Result<Option<(String, Vec<u8>)>, Problem> {
    let (id, number) = reference.rsplit_once(':').unwrap_or_default();
    match (client.item(reader, id)?, number.parse()) {
        (Some((folder, uid)), Ok(number)) => {
            OpenMail::open(client, &folder, uid)?.map_or(Ok(None), |mut mail| mail.attachment(number))
        }
        _ => Ok(None),
    }
}

/// The first and the last index of a range such as `0-99`.
pub(crate) fn parse_range(text: &str) -> Option<(usize, usize)> {
    let (first, last) = text.split_once('-')?;
    Some((first.parse().ok()?, last.parse().ok()?)).filter(|(first, last)| first <= last)
}

fn properties(media: String, mut content: Vec<u8>, range: Option<&str>, part: Option<usize>) -> Fetched {
    let (mut properties, total) = (
        tags::Properties.with([base::ContentType.text(media)]),
        content.len(),
    );
    if let Some(range) = range {
        let (first, last) = parse_range(range)
            .filter(|(first, _)| *first < total)
            .ok_or(BAD_RANGE)?;
        let last = last.min(total - 1);
        content = content.drain(first..=last).collect();
        properties.extend([
            tags::Range.text(format!("{first}-{last}")),
            tags::Total.text(total),
        ]);
    }
    properties.push(part.map_or_else(
        || tags::Data.inline(Base64::encode_string(&content).into()),
        |it| tags::Part.text(it),
    ));
    Ok((vec![properties], part.map(|_| content)))
}

async fn empty(client: &Client, operation: &Element) -> Result<Result<(), u8>, Problem> {
    let id = operation
        .text_of(airsync::CollectionId)
        .unwrap_or_default()
        .to_owned();
    let is_deep = operation
        .child(tags::Options)
        .is_some_and(|it| it.has(tags::DeleteSubFolders));
    let plan = client.read(move |client, reader| {
        let Some(folder) = client.folder(reader, &id)? else {
            return Ok(Err(NOT_FOUND));
        };
        let below = match is_deep {
            true => hierarchy::deletion_below(client, &client.folders(reader)?, &folder),
            false => None,
        };
        if folder.class != Class::Mail || !folder.rights.has(REMOVE) || (is_deep && below.is_none()) {
            return Ok(Err(DENIED));
        }
        let view = client
            .mail(folder.key.account)
            .view(folder.id())?
            .unwrap_or_default();
        let uids = Vec::from_iter(view.uids().iter().map(Uid::new));
        Ok(Ok((folder, uids, below.unwrap_or_default())))
    });
    match plan.await? {
        Ok((folder, uids, below)) => mailboxes::empty(client, &folder, &uids, below).await.map(Ok),
        Err(status) => Ok(Err(status)),
    }
}
