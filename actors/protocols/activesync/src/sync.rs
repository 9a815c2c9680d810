//! Sync and GetItemEstimate, for all classes of items.

use std::time::Duration;

use activesync::{
    Element, SyncOptions, SyncState,
    delta::SyncStep,
    tags::{airsync, estimate},
};
use bytes::Bytes;
use groupware::Reader;
use operation_schema::Problem;

use crate::{
    client::Client,
    folders::{Class, Folder},
    items::{self, ClientChanges, CommandRunner},
    memory::{FolderRequest, SyncRequest},
    wait::{HEARTBEATS, MAX_FOLDERS},
};

/// The most items in one answer.
const MAX_WINDOW: usize = 100;
/// The most commands of a client in one request. Each is a commit.
pub(crate) const MAX_COMMANDS: usize = 1000;
/// Once an answer has this many bytes, no further item is added.
const MAX_ANSWER: usize = 4 << 20;
/// The status codes of Sync. MS-ASCMD §2.2.3.177.17
const BAD_KEY: u8 = 3;
const MALFORMED: u8 = 4;
const NO_ITEM: u8 = 8;
pub(crate) const FOLDERS_CHANGED: u8 = 12;
const INCOMPLETE: u8 = 13;
const BAD_WAIT: u8 = 14;
const TOO_MANY: u8 = 15;
const RETRY: u8 = 16;

/// The answer to a Sync, which has no body if nothing has changed.
pub(crate) enum SyncAnswer {
    Now(Option<Element>),
    /// The request is to be run again when one of its folders changes.
    Later(SyncRequest, Duration),
}

pub(crate) fn refusal(status: u8, limit: Option<u64>) -> Element {
    airsync::Sync.with([
        Some(airsync::Status.text(status)),
        limit.map(|it| airsync::Limit.text(it)),
    ])
}

pub(crate) async fn respond(client: &Client, body: Option<&Element>) -> Result<SyncAnswer, Problem> {
    let service = client.service();
    // In a cluster, the remembered request is not used, because the previous request may have gone to another node.
    let last = service.remember(client.account, &client.device.id, |it| it.sync.clone());
    match parse(body, last.filter(|_| client.node.cluster.is_none())) {
        Ok(request) => {
            run(
                client,
                request,
                body.map_or(&[], |body| body.inside(airsync::Collections)),
            )
            .await
        }
        Err(refusal) => Ok(SyncAnswer::Now(Some(refusal))),
    }
}

fn window(element: &Element) -> Option<usize> {
    element.number(airsync::WindowSize).map(|size| {
        if (1..MAX_WINDOW).contains(&size) {
            size
        } else {
            MAX_WINDOW
        }
    })
}

/// The `Options` of a collection. Further options for SMS messages are skipped, because this server stores none.
fn options(collection: &Element) -> Option<SyncOptions> {
    let mut all = collection.all(airsync::Options);
    all.find(|options| options.text_of(airsync::Class) != Some("SMS"))
        .map(SyncOptions::parse)
}

/// Parses a Sync request. An empty request repeats the last one, and a partial one changes it.
fn parse(body: Option<&Element>, last: Option<SyncRequest>) -> Result<SyncRequest, Element> {
    let repeated = airsync::Sync.with([airsync::Partial.empty()]);
    let body = body.unwrap_or(&repeated);
    let mut request = match body.has(airsync::Partial) {
        true => last.ok_or_else(|| refusal(INCOMPLETE, None))?,
        false => SyncRequest::default(),
    };
    let collections = body.inside(airsync::Collections);
    let commands: usize = collections
        .iter()
        .map(|it| it.inside(airsync::Commands).len())
        .sum();
    if collections.len() > MAX_FOLDERS {
        return Err(refusal(TOO_MANY, Some(MAX_FOLDERS as u64)));
    }
    for collection in collections {
        let text = |tag| {
            collection
                .text_of(tag)
                .filter(|text| text.len() <= 64)
                .ok_or_else(|| refusal(MALFORMED, None))
        };
        let (id, key) = (text(airsync::CollectionId)?, text(airsync::SyncKey)?);
        request.folders.retain(|folder| folder.id != id);
        request.folders.push(FolderRequest {
            id: id.to_owned(),
            key: Some(key.to_owned()),
            get_changes: collection.flag(airsync::GetChanges) != Some(false),
            window: window(collection).unwrap_or(MAX_WINDOW),
            options: options(collection),
        });
    }
    request.window = window(body).or(request.window);
    for (tag, unit) in [(airsync::Wait, 60), (airsync::HeartbeatInterval, 1)] {
        let Some(seconds) = body.number::<u64>(tag).map(|number| number.saturating_mul(unit)) else {
            continue;
        };
        if !HEARTBEATS.contains(&seconds) {
            return Err(refusal(
                BAD_WAIT,
                Some(seconds.clamp(*HEARTBEATS.start(), *HEARTBEATS.end()) / unit),
            ));
        }
        request.wait = Some(Duration::from_secs(seconds));
    }
    match request.folders.len() {
        _ if commands > MAX_COMMANDS => Err(refusal(MALFORMED, None)),
        count if count > MAX_FOLDERS => Err(refusal(TOO_MANY, Some(MAX_FOLDERS as u64))),
        count if count == 0 || request.folders.iter().any(|it| it.key.is_none()) => {
            Err(refusal(INCOMPLETE, None))
        }
        _ => Ok(request),
    }
}

/// How many more items and bytes fit into an answer.
#[derive(Clone, Copy)]
struct AnswerSpace {
    items: usize,
    octets: usize,
}

/// The answer for one folder.
struct FolderAnswer {
    element: Element,
    /// Whether this folder's answer is a reason to respond at once instead of waiting.
    has_news: bool,
}

/// Runs a Sync. `collections` has the commands of the client.
pub(crate) async fn run(
    client: &Client,
    mut request: SyncRequest,
    collections: &[Element],
) -> Result<SyncAnswer, Problem> {
    let mut space = AnswerSpace {
        items: request.window.unwrap_or(MAX_WINDOW),
        octets: MAX_ANSWER,
    };
    let mut answers = Vec::new();
    for wanted in &request.folders {
        let collection = collections
            .iter()
            .rfind(|it| it.text_of(airsync::CollectionId) == Some(&wanted.id));
        answers.push(Box::pin(sync_folder(client, wanted, collection, &mut space)).await?);
    }
    let has_commands = collections.iter().any(|it| it.has(airsync::Commands));
    let wait = request
        .wait
        .filter(|_| !has_commands && !answers.iter().flatten().any(|it| it.has_news));
    if wait.is_none() {
        let answered = request
            .folders
            .iter_mut()
            .zip(&answers)
            .filter(|(_, answer)| answer.is_some());
        answered.for_each(|(folder, _)| folder.key = None);
    }
    client
        .service()
        .remember(client.account, &client.device.id, |it| {
            it.sync = Some(request.clone())
        });
    let answers = airsync::Collections.with(answers.into_iter().flatten().map(|it| it.element));
    Ok(match wait {
        Some(wait) => SyncAnswer::Later(request, wait),
        None => SyncAnswer::Now((!answers.children().is_empty()).then(|| airsync::Sync.with([answers]))),
    })
}

fn head(key: &str, id: &str, status: u8) -> FolderAnswer {
    let fields = [
        airsync::SyncKey.text(key),
        airsync::CollectionId.text(id),
        airsync::Status.text(status),
    ];
    FolderAnswer {
        element: airsync::Collection.with(fields),
        has_news: true,
    }
}

async fn sync_folder(
    client: &Client,
    wanted: &FolderRequest,
    collection: Option<&Element>,
    space: &mut AnswerSpace,
) -> Result<Option<FolderAnswer>, Problem> {
    let (id, key) = (wanted.id.clone(), wanted.key.as_deref().unwrap_or_default());
    let Some(folder) = client
        .read(move |client, reader| client.folder(reader, &id))
        .await?
    else {
        return Ok(Some(head(key, &wanted.id, FOLDERS_CHANGED)));
    };
    if key == "0" {
        keep_supported(
            client,
            folder.class,
            collection.and_then(|it| it.child(airsync::Supported)),
        )
        .await?;
        let state = SyncState {
            options: wanted.options.unwrap_or_default(),
            ..folder.first_state()
        };
        return Ok(Some(head(&issue(client, &folder, &state)?, &wanted.id, 1)));
    }
    let Some(old) = folder.state(client, key) else {
        return Ok(Some(head("0", &wanted.id, BAD_KEY)));
    };
    let state = SyncState {
        options: wanted.options.unwrap_or(old.options),
        ..old
    };
    let has_commands = collection.is_some_and(|it| it.has(airsync::Commands));
    let done = match collection.filter(|_| has_commands) {
        Some(collection) => {
            CommandRunner {
                client,
                folder: &folder,
                state: &state,
                collection,
                done: ClientChanges::default(),
            }
            .run()
            .await?
        }
        None if state.is_at(folder.modseq()) && state.since == folder.filter_start(client, &state) => {
            let key = issue(client, &folder, &state)?;
            return Ok((Some(&key) != wanted.key.as_ref()).then(|| FolderAnswer {
                has_news: false,
                ..head(&key, &wanted.id, 1)
            }));
        }
        None => ClientChanges::default(),
    };
    let (request, mut left) = (wanted.clone(), *space);
    let read = client
        .read(move |client, reader| Ok((answer(client, reader, &request, state, done, &mut left)?, left)));
    let answered;
    (answered, *space) = read.await?;
    let is_new =
        |it: &FolderAnswer| has_commands || it.has_news || it.element.text_of(airsync::SyncKey) != Some(key);
    Ok(Some(answered).filter(is_new))
}

/// Makes the sync key for a state, and remembers the state, so that Ping compares the folder with it from now on.
fn issue(client: &Client, folder: &Folder, state: &SyncState) -> Result<String, Problem> {
    client
        .service()
        .remember(client.account, &client.device.id, |it| {
            it.states.insert(folder.id(), (*state, false))
        });
    Ok(folder.seal(client, state))
}

/// Stores the `Supported` element, which comes only with the first sync key. A client sends the same element for all folders of a
/// class.
async fn keep_supported(client: &Client, class: Class, element: Option<&Element>) -> Result<(), Problem> {
    let supported = element.map_or(0, activesync::items::supported);
    if supported == client.supported(class) {
        return Ok(());
    }
    let octets = Bytes::copy_from_slice(&supported.to_le_bytes());
    client
        .change_device(|device| drop(device.state.insert(class.supported_key(), octets.clone())))
        .await
}

/// Reads the folder again, now with the changes of the client. Blocks.
fn answer(
    client: &Client,
    reader: &Reader,
    wanted: &FolderRequest,
    mut state: SyncState,
    mut done: ClientChanges,
    space: &mut AnswerSpace,
) -> Result<FolderAnswer, Problem> {
    let Some(folder) = client.folder(reader, &wanted.id)? else {
        return Ok(head(
            wanted.key.as_deref().unwrap_or_default(),
            &wanted.id,
            FOLDERS_CHANGED,
        ));
    };
    let options = state.options;
    for id in std::mem::take(&mut done.fetches) {
        let uid = folder.uid(&id).filter(|_| space.octets > 0);
        let data = uid
            .map(|uid| items::render(client, reader, &folder, uid, &options))
            .transpose()?
            .flatten();
        let status = if data.is_some() {
            1
        } else if space.octets > 0 {
            NO_ITEM
        } else {
            RETRY
        };
        let fields = [
            Some(airsync::ServerId.text(id)),
            Some(airsync::Status.text(status)),
            data.map(|it| airsync::ApplicationData.with(it)),
        ];
        done.responses.push(airsync::Fetch.with(fields));
        space.octets = space
            .octets
            .saturating_sub(done.responses.last().map_or(0, Element::size));
    }
    let (mut commands, mut left) = (
        Vec::new(),
        if wanted.get_changes {
            wanted.window.min(space.items)
        } else {
            0
        },
    );
    for (uid, step) in &done.reverts {
        // A sync key cannot record which refused changes are still to be undone. If they do not fit into this answer, the client
        // must load the folder again.
        if space.octets == 0 {
            return Ok(head("0", &wanted.id, BAD_KEY));
        }
        let more = items::commands(client, reader, &folder, (*step, *uid), &options)?;
        space.octets = space.octets.saturating_sub(more.iter().map(Element::size).sum());
        commands.extend(more);
    }
    let mut send = |step, uid| {
        if done.reverts.contains_key(&uid) && step == SyncStep::Change {
            return Ok(true);
        }

        let needed = if step == SyncStep::Replace && !commands.is_empty() {
            2
        } else {
            1
        };
        // An item that the client has just added is left for the next answer: the client learns its id from this answer's
        // responses, and may read the commands first.
        if left < needed || space.octets == 0 || done.added.contains(&uid) {
            return Ok(false);
        }
        let more = items::commands(client, reader, &folder, (step, uid), &options)?;
        (left, space.items) = (
            left.saturating_sub(more.len()),
            space.items.saturating_sub(more.len()),
        );
        space.octets = space.octets.saturating_sub(more.iter().map(Element::size).sum());
        commands.extend(more);
        Ok(true)
    };
    let (content, start) = (folder.open(client, reader)?, folder.filter_start(client, &state));
    // A request that only fetches or writes need not name the filter.
    if wanted.get_changes || (state.since == SyncState::NOTHING && !done.added.is_empty()) {
        state.aim_at(start);
    }
    let is_complete = state.advance(&content, &done.own, &mut send)?;
    let has_more = wanted.get_changes && (!is_complete || state.since != start);
    state.added = done.added.into_iter().fold(state.added, u32::max);
    let has_news = has_more || !commands.is_empty() || !done.responses.is_empty();
    state.serial = state.serial.wrapping_add(has_news.into());

    let mut element = head(&issue(client, &folder, &state)?, &wanted.id, 1).element;
    element.extend(has_more.then(|| airsync::MoreAvailable.empty()));
    element.extend((!commands.is_empty()).then(|| airsync::Commands.with(commands)));
    element.extend((!done.responses.is_empty()).then(|| airsync::Responses.with(done.responses)));
    Ok(FolderAnswer { element, has_news })
}

/// GetItemEstimate. Blocks. MS-ASCMD §2.2.3.177.7
pub(crate) fn estimate(client: &Client, reader: &Reader, request: &Element) -> Result<Element, Problem> {
    let mut answer = estimate::GetItemEstimate.empty();
    for collection in request.inside(estimate::Collections).iter().take(MAX_FOLDERS) {
        let [id, key] =
            [estimate::CollectionId, airsync::SyncKey].map(|tag| collection.text_of(tag).unwrap_or_default());
        let folder = client.folder(reader, id)?;
        let (status, count) = match folder.as_ref().map(|folder| (folder, folder.state(client, key))) {
            None => (2, None),
            Some((_, None)) => (if key == "0" { 3 } else { 4 }, None),
            Some((folder, Some(mut state))) => {
                state.options = options(collection).unwrap_or(state.options);
                let (content, mut count) = (folder.open(client, reader)?, 0_u64);
                // Count in two passes, because the sync state may first have to finish moving its date filter to a day that an earlier
                // request has set.
                for _ in 0..2 {
                    state.aim_at(folder.filter_start(client, &state));
                    state.advance(&content, &[], |_, _| {
                        count += 1;
                        Ok(true)
                    })?;
                }
                (1, Some(estimate::Estimate.text(count)))
            }
        };
        let collection = estimate::Collection.with([Some(estimate::CollectionId.text(id)), count]);
        answer.push(estimate::Response.with([estimate::Status.text(status), collection]));
    }
    Ok(answer)
}
