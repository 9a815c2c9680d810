//! Exchange ActiveSync on the web listener (docs/reference/activesync.md).
//!
//! [`ActiveSyncContext`] logs the client in, and `run` is the table of commands. `sync` compares a folder with the state in a sync key, and
//! `items` passes each item to `email` and `mailboxes`, or to `collections`. `wait` is Ping.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod answering;
mod client;
mod collections;
mod composition;
mod content;
mod drafts;
mod email;
mod fetch;
mod find;
mod folders;
mod hierarchy;
mod items;
mod mailboxes;
mod meetings;
mod memory;
mod proposals;
mod provision;
mod recipients;
mod send;
mod settings;
mod sync;
mod undelivered;
mod wait;

use std::{sync::Arc, time::Duration};

use activesync::{
    Element, Version,
    query::{COMMANDS, CommandQuery, CommandTags},
    tags::{self, airsync, compose, estimate, moves, ping},
    wbxml,
};
use bytes::Bytes;
use futures_util::{FutureExt as _, future::BoxFuture};
use groupware::{Device, Groupware};
use http_listener::{
    Site,
    http::{self, Request, Response},
    router::Route,
};
use hyper::{Method, StatusCode};
use mail_api::MailService;
use message::MailboxId;
use operation_schema::{Problem, ProblemKind};
use store::record::directory::Protocol;
use tokio::sync::OwnedSemaphorePermit;

pub use self::memory::ActiveSyncService;
use self::{client::Client, memory::SyncRequest, sync::SyncAnswer, wait::WaitEnd};

const WBXML: &str = "application/vnd.ms-sync.wbxml";
const MULTIPART: &str = "application/vnd.ms-sync.multipart";

/// Whether a request is one of ActiveSync.
#[must_use]
pub fn handles(request: &Request) -> bool {
    let path = request.head.uri.path().trim_end_matches('/');
    path.eq_ignore_ascii_case("/Microsoft-Server-ActiveSync")
}

/// A Ping, or a Sync with its request, that has nothing to report yet.
struct WaitingRequest {
    folders: Vec<MailboxId>,
    heartbeat: Duration,
    sync: Option<SyncRequest>,
}

enum CommandResult {
    /// Without an element the response has no body.
    Whole(Option<Element>),
    Parts(Element, Vec<Vec<u8>>),
    Waiting(WaitingRequest),
}

/// What ActiveSync needs of the running server.
#[derive(Clone)]
pub struct ActiveSyncContext {
    /// The state that is kept in memory between requests.
    pub service: Arc<ActiveSyncService>,
    /// Collections, their items, and devices.
    pub groupware: Groupware,
    /// Reads, changes and sends mail.
    pub mail: MailService,
}

impl Route for ActiveSyncContext {
    fn handles(&self, site: &Site, request: &Request) -> bool {
        site.config.groupware.activesync && handles(request)
    }

    fn respond<'a>(&'a self, site: &'a Site, request: Request) -> BoxFuture<'a, Result<Response, Problem>> {
        telemetry::ACTIVESYNC_REQUESTS.count(1);
        answer(self, site, request)
    }
}

/// Answers a request with the [`ActiveSyncContext`] of the running server.
///
/// # Errors
/// Fails with the reason why the request is refused.
pub fn respond(site: &Site, request: Request) -> BoxFuture<'_, Result<Response, Problem>> {
    Box::pin(async {
        site.admin
            .service::<ActiveSyncContext>()?
            .respond(site, request)
            .await
    })
}

fn answer<'a>(
    context: &'a ActiveSyncContext,
    site: &'a Site,
    request: Request,
) -> BoxFuture<'a, Result<Response, Problem>> {
    let mark = request.waiting.clone();
    // Boxed, so that the request and the work on it take no memory while the request waits for changes.
    let (draining, begun) = (request.draining(), begin(context, site, request).boxed());
    Box::pin(async move {
        let (client, waiting) = match begun.await? {
            Ok(waiting) => waiting,
            Err(response) => return Ok(response),
        };
        mark.set();
        let end = tokio::select! {
            end = wait::until_changed(&client, &waiting.folders, waiting.heartbeat) => end?,
            () = draining => WaitEnd::Nothing,
        };
        finish(&client, waiting.sync, end).boxed().await
    })
}

/// Runs a request. Returns its response, or the request itself if it must wait for changes.
async fn begin(
    context: &ActiveSyncContext,
    site: &Site,
    mut request: Request,
) -> Result<Result<(Box<Client>, WaitingRequest), Response>, Problem> {
    let credential = match http_listener::login::basic_credential(site, &request, Protocol::ActiveSync).await
    {
        Ok(credential) => credential,
        Err(response) => return Ok(Err(response)),
    };
    let account = credential
        .account
        .ok_or_else(|| Problem::unauthorized("log in"))?;
    match request.head.method {
        Method::POST => {}
        Method::OPTIONS => return Ok(Err(with_offer(http::empty(StatusCode::OK)))),
        _ => {
            return Err(Problem::new(
                ProblemKind::WrongMethod,
                "ActiveSync has only OPTIONS and POST",
            ));
        }
    }
    let query = CommandQuery::parse(&Vec::from_iter(request.query()));
    let query = query.ok_or_else(|| Problem::malformed("the query names no valid device"))?;
    let version = query
        .version
        .or_else(|| Version::parse(request.header("ms-asprotocolversion")?));
    let (Some(command), Some(version)) = (query.command, version) else {
        let why = Problem::malformed("the command or the version of the protocol is not supported");
        return Ok(Err(with_offer(http::problem(&why))));
    };
    let turn = context.service.turn(account).await?;
    let mut client =
        Box::new(Client::new(context, site, &request, (account, credential), &query, version).await?);
    let policy_key = query
        .policy_key
        .or_else(|| request.header("x-ms-policykey")?.parse().ok());
    let (body, _reserved) = read_body(&client, &mut request, command).await?;
    let is_multipart = query.multipart || request.header("ms-asacceptmultipart") == Some("T");
    let result = match provision::refusal(&client, command.name, policy_key) {
        Some(status) => CommandResult::Whole(Some(command.refusal(status))),
        None => run(&client, command, body, is_multipart).await?,
    };
    let CommandResult::Waiting(waiting) = result else {
        return response(&client, result, turn).map(Err);
    };
    let Device { id, secret, .. } = Device::clone(&client.device);
    client.device = Arc::new(Device {
        id,
        secret,
        ..Device::default()
    });
    Ok(Ok((client, waiting)))
}

fn with_offer(mut response: Response) -> Response {
    http::set(&mut response, "allow", "OPTIONS, POST");
    http::set(&mut response, "ms-server-activesync", "16.1");
    http::set(
        &mut response,
        "ms-asprotocolversions",
        &Version::ALL.map(|it| it.to_string()).join(","),
    );
    http::set(
        &mut response,
        "ms-asprotocolcommands",
        &COMMANDS.map(|it| it.name).join(","),
    );
    response
}

async fn read_body(
    client: &Client,
    request: &mut Request,
    command: CommandTags,
) -> Result<(Option<Element>, OwnedSemaphorePermit), Problem> {
    let mut limit = wbxml::MAX_OCTETS;
    if command.status == compose::Status
        || (command.root == airsync::Sync && client.version >= Version::V16_0)
    {
        limit += client.site.config.smtp.max_message_size.as_bytes() as usize;
    }
    let announced = request
        .length()
        .or((!request.head.headers.contains_key("transfer-encoding")
            && request.head.version < hyper::Version::HTTP_2)
            .then_some(0));
    let reserved = client
        .service()
        .reserve(announced.map_or(limit, |length| length.min(limit)))?;
    let body = request.read(limit).await?;
    let decoded = match body.len() {
        0 => return Ok((None, reserved)),
        1..16_384 => wbxml::decode(&body),
        _ => client.read(move |_, _| Ok(wbxml::decode(&body))).await?,
    };
    Ok((
        Some(decoded.map_err(|why| Problem::malformed(why.to_string()))?),
        reserved,
    ))
}

async fn run(
    client: &Client,
    command: CommandTags,
    body: Option<Element>,
    is_multipart: bool,
) -> Result<CommandResult, Problem> {
    use tags::{hierarchy as folder, meeting, operations as item, resolve};
    let invalid = || Ok(CommandResult::Whole(Some(command.refusal(send::INVALID_XML))));
    let request = match (command.root, body) {
        (root, Some(body)) if body.tag != root => return invalid(),
        (airsync::Sync, body) => return Ok(of_sync(sync::respond(client, body.as_ref()).await?)),
        (ping::Ping, body) => {
            return Ok(match wait::parse_ping(client, body.as_ref())? {
                Ok((folders, heartbeat)) => CommandResult::Waiting(WaitingRequest {
                    folders,
                    heartbeat,
                    sync: None,
                }),
                Err(refusal) => CommandResult::Whole(Some(refusal)),
            });
        }
        (_, Some(body)) => body,
        (_, None) => return invalid(),
    };
    let answer = match request.tag {
        compose::SendMail | compose::SmartReply | compose::SmartForward => {
            return Box::pin(send::respond(client, request))
                .await
                .map(CommandResult::Whole);
        }
        item::ItemOperations => match fetch::respond(client, &request, is_multipart).await? {
            (answer, parts) if is_multipart => return Ok(CommandResult::Parts(answer, parts)),
            (answer, _) => answer,
        },
        folder::FolderSync => hierarchy::sync(client, &request).await?,
        folder::FolderCreate | folder::FolderUpdate | folder::FolderDelete => {
            hierarchy::change(client, &request).await?
        }
        moves::MoveItems if request.children().len() <= sync::MAX_COMMANDS => {
            Box::pin(items::move_items(client, &request)).await?
        }
        estimate::GetItemEstimate => {
            client
                .read(move |client, reader| sync::estimate(client, reader, &request))
                .await?
        }
        tags::search::Search => {
            client
                .read(move |client, reader| find::search(client, reader, &request))
                .await?
        }
        tags::find::Find => {
            client
                .read(move |client, reader| find::find(client, reader, &request))
                .await?
        }
        tags::settings::Settings => settings::respond(client, &request).await?,
        tags::provision::Provision => provision::respond(client, &request).await?,
        meeting::MeetingResponse => Box::pin(meetings::meeting_response(client, &request)).await?,
        resolve::ResolveRecipients => Box::pin(recipients::resolve_recipients(client, &request)).await?,
        _ => return invalid(),
    };
    Ok(CommandResult::Whole(Some(answer)))
}

fn of_sync(answer: SyncAnswer) -> CommandResult {
    match answer {
        SyncAnswer::Now(answer) => CommandResult::Whole(answer),
        SyncAnswer::Later(request, heartbeat) => {
            let wanted = request.folders.iter().filter(|folder| folder.get_changes);
            let folders = wanted.filter_map(|folder| folder.id.parse().ok()).collect();
            CommandResult::Waiting(WaitingRequest {
                folders,
                heartbeat,
                sync: Some(request),
            })
        }
    }
}

/// The response to a request that has waited.
async fn finish(client: &Client, sync: Option<SyncRequest>, end: WaitEnd) -> Result<Response, Problem> {
    let turn = client.service().turn(client.account).await?;
    // If the credential has been revoked meanwhile, the device learns of no changes, and its next request is refused.
    let end = if client.has_valid_credential() {
        end
    } else {
        WaitEnd::Nothing
    };

    let result = match (sync, end) {
        (None, end) => CommandResult::Whole(Some(wait::ping_answer(end))),
        (Some(request), WaitEnd::Changed(_)) => of_sync(sync::run(client, request, &[]).await?),
        (Some(_), WaitEnd::FoldersChanged) => {
            CommandResult::Whole(Some(sync::refusal(sync::FOLDERS_CHANGED, None)))
        }
        (Some(_), WaitEnd::Nothing) => CommandResult::Whole(None),
    };
    response(client, result, turn)
}

/// A response body whose size counts against the memory limit until the client has read it.
struct CountedBody {
    octets: Vec<u8>,
    _permits: [OwnedSemaphorePermit; 2],
}

impl AsRef<[u8]> for CountedBody {
    fn as_ref(&self) -> &[u8] {
        &self.octets
    }
}

fn response(client: &Client, result: CommandResult, turn: OwnedSemaphorePermit) -> Result<Response, Problem> {
    let (media, octets) = match result {
        CommandResult::Whole(None) | CommandResult::Waiting(_) => (WBXML, Vec::new()),
        CommandResult::Whole(Some(root)) => (WBXML, wbxml::encode(&root)),
        CommandResult::Parts(root, parts) => (MULTIPART, wbxml::multipart(&root, parts)),
    };
    let body = match octets.len() {
        ..65_536 => octets.into(),
        length => Bytes::from_owner(CountedBody {
            _permits: [turn, client.service().reserve(length)?],
            octets,
        }),
    };
    let mut response = http::whole(StatusCode::OK, media, body);
    http::set(&mut response, "ms-server-activesync", "16.1");
    Ok(response)
}
