//! `GET /api/v1/events`: server-sent events, or a WebSocket.

mod hub;
mod stream;
mod transport;

use std::time::Duration;

use directory::DirectorySnapshot;
use http_listener::{
    Site,
    http::{Request, Response},
    login::{Credential, is_same_origin},
    streams::Streams,
};
use message::id::AccountId;
use operation_schema::Problem;
use runtime::{
    admin::{Reach, Word as _},
    node::Node,
};
use store::{key::SYSTEM_TENANT, record::event::EventType};
use supervision::{Address, Restart, Strategy, Supervisor, child};
use webhooks::events::EventTypes;

use self::{
    hub::{EventHub, Interest},
    stream::{EventSource, EventStream, may_see},
};

/// How long a request waits for the hub: the actor that distributes events to the streams.
const CALL_LIMIT: Duration = Duration::from_secs(30);

/// The actors of event streams.
#[derive(Clone)]
pub struct EventStreams {
    hub: Address<hub::Msg>,
    streams: Streams<EventStream>,
}

impl EventStreams {
    /// The branch `/web`, and its addresses.
    #[must_use]
    pub fn new(node: &Node) -> (Supervisor, Self) {
        let node = node.clone();
        let (hub_actor, hub) = child::<EventHub>("events", Restart::Permanent, move |_| node.clone());
        let streams = Streams::new("streams");
        // Many restarts are allowed: mail does not depend on event streams.
        let branch = Supervisor::new("web", Strategy::OneForOne).intensity(1_000, Duration::from_secs(60));
        (branch.child(hub_actor).child(&streams), Self { hub, streams })
    }
}

/// Starts a stream.
pub(crate) async fn respond(
    EventStreams { hub, streams }: &EventStreams,
    site: &Site,
    mut request: Request,
    credential: Credential,
) -> Result<Response, Problem> {
    if request.head.headers.contains_key("origin") && !is_same_origin(&request) {
        return Err(Problem::not_allowed("events are not for pages of another origin"));
    }
    let directory = site.logins.directory.clone();
    let (interest, path) = read_query(&request, &credential, &directory.snapshot())?;
    let (response, transport) = transport::accept(&mut request)?;
    let unavailable = || Problem::unavailable("no event stream can be started now");
    let subscribed = hub
        .call(CALL_LIMIT, |reply| hub::Msg::Subscribe(interest, reply))
        .await;
    let caller = credential.caller.to_string();
    let source = EventSource {
        subscription: subscribed.map_err(|_| unavailable())??,
        end_of_credential: credential.watch_end(),
        credential,
        directory,
        clock: site.admin.clock,
        path,
    };
    let started = streams.start(site.admin.ids.id(), caller, transport.run(source));
    started.map(|()| response).map_err(|_| unavailable())
}

/// What the client wants, and the path of the actors that it is interested in.
fn read_query(
    request: &Request,
    credential: &Credential,
    directory: &DirectorySnapshot,
) -> Result<(Interest, Option<String>), Problem> {
    let (mut types, mut account, mut path, mut after) = (Vec::new(), None, None, None);
    for (name, value) in request.query() {
        let invalid = |why: &str| Problem::usage(why).in_field(&name);
        match &*name {
            "type" => types.extend(EventTypes::parse(&value).map_err(|why| invalid(&why))?.0),
            "account" if account.is_none() => account = Some(find_account(&value, credential, directory)?),
            "path" if path.is_none() => path = Some(value.into_owned()),
            "after" if after.is_none() => after = Some(value.into_owned()),
            _ => return Err(invalid("expected type, and at most once account, path and after")),
        }
    }
    let caller = &credential.caller;
    let is_wanted = |kind: &EventType| types.is_empty() || types.contains(kind);
    let types: Vec<_> = EventType::ALL.iter().copied().filter(is_wanted).collect();
    if !types.iter().any(|kind| may_see(caller.scopes, *kind)) {
        return Err(Problem::not_allowed("your scopes allow none of these events"));
    }
    let tenant = caller.reach.tenant().unwrap_or(SYSTEM_TENANT);
    let own = match &caller.reach {
        Reach::Account(_, address) => directory.account(&address.lookup_key()),
        _ => None,
    };
    let interest = Interest {
        topic: (tenant, account.or(own)),
        holder: (tenant, own.or(caller.account.map(|(_, account)| account))),
        types,
        // A browser that reconnects repeats the query, so `Last-Event-ID` is newer and takes precedence.
        after: request.header("last-event-id").map(str::to_owned).or(after),
    };
    Ok((interest, path))
}

fn find_account(
    name: &str,
    credential: &Credential,
    directory: &DirectorySnapshot,
) -> Result<AccountId, Problem> {
    let reach = &credential.caller.reach;
    let is_in_reach = |account: &AccountId| {
        reach
            .tenant()
            .is_none_or(|tenant| directory.tenant(*account) == Some(tenant))
            && directory
                .address(*account)
                .is_some_and(|address| reach.has_address(address))
    };
    let account = directory.account(name).filter(is_in_reach);
    account.ok_or_else(|| Problem::not_found("there is no such account").in_field("account"))
}
