//! Retries waiting mail immediately when its route has changed (by a reload or across a restart), or when an edge (a rented server
//! that lends us its public IP address) has reconnected.
//!
//! Supervised by `/` (permanent); in a cluster the actor runs on the leader. Nothing is lost when it dies, because the checksums of
//! the routes are saved only after the mail was made due.

use std::{
    collections::{BTreeSet, HashSet},
    sync::Arc,
    time::Duration,
};

use config::{Config, RouteConfig};
use directory::{Directory, DirectorySnapshot};
use edge::Edges;
use message::Timestamp;
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{
    command::{Command, Settle},
    engine::StoreError,
    key::{SYSTEM_TENANT, trail::TRACKED},
    propose::ProposeError,
    read::outbound::saved_after,
    record::{
        reason::{Reason, ReasonKind},
        spool::{ON_RELEASE, RecipientNumber, RecipientState, Route, SpoolRecipient},
        trail::{Settlement, Tracked},
    },
    view::View,
};
use supervision::{Actor, ActorError, Context, Settings, Tasks};
use tokio::time::sleep;

use super::{
    changes::end_domain_pause,
    selection::{Filter, QueuedMessage},
};
use crate::{remote::routing, schedule::is_scheduled_by_sender};

/// The key prefix of the route checksums in the table [`TRACKED`]. The checksum and the route's name follow it.
const CHECKSUM_KEY_PREFIX: &str = "route/";

/// The pseudo route name for the settings that affect all routes. No real route can have this name.
const OUTBOUND_PSEUDO_ROUTE: &str = "[outbound]";

/// The wait before mail is retried after a change of the routes, so that delivery attempts that still use the old routes can record
/// their failures first.
const RETRY_DELAY_AFTER_CHANGE: Duration = Duration::from_secs(1);

/// The wait before the routes are compared again after a store error.
const STORE_RETRY_DELAY: Duration = Duration::from_secs(30);

/// How many queued messages are read and made due concurrently.
const MESSAGES_PER_BATCH: usize = 256;

/// The actor that retries waiting mail after its route has changed. It handles no actor messages, and works in background tasks.
pub struct RouteWatcher;

/// The state of the [`RouteWatcher`] actor: the background tasks that retry mail after a route has changed, and after an edge (a
/// front proxy) has reconnected.
pub struct State {
    context: AdminContext,
    routes: Tasks,
    _edges: Tasks,
}

impl Actor for RouteWatcher {
    const CLASS: &'static str = "route_watcher";
    type Msg = ();
    type Args = AdminContext;
    type State = State;

    async fn pre_start(ctx: &Context<()>, context: AdminContext) -> Result<State, ActorError> {
        let mut routes = ctx.tasks();
        let config = ctx.settings().shared_of();
        routes.spawn(
            "routes",
            retry_after_route_change(context.clone(), config, RouteCheckTrigger::Start),
        );

        let mut edges = ctx.tasks();
        edges.spawn("edges", retry_after_edge_reconnects(context.clone()));
        Ok(State {
            context,
            routes,
            _edges: edges,
        })
    }

    async fn handle(_: &Context<()>, (): (), _: &mut State) -> Result<(), ActorError> {
        Ok(())
    }

    async fn configure(ctx: &Context<()>, _: &Settings, state: &mut State) -> Result<(), ActorError> {
        state.routes.shutdown().await;

        let config = ctx.settings().shared_of();
        state.routes.spawn(
            "routes",
            retry_after_route_change(state.context.clone(), config, RouteCheckTrigger::Reload),
        );
        Ok(())
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum RouteCheckTrigger {
    Start,
    Reload,
}

/// The changes to routes, credential files or connections to edges (front proxies that lend us their IP address) that may let
/// waiting mail succeed now.
#[derive(Clone)]
struct RouteChanges {
    config: Arc<Config>,
    /// The names of the routes that were added, changed or removed.
    names: BTreeSet<String>,
    /// Whether a password file or a CA certificate file may have been corrected, because the settings were reloaded and name such a
    /// file.
    may_have_new_files: bool,
    /// Whether the connection to an edge (a rented server that lends us its public IP address) has just been established.
    has_new_link: bool,
    /// When the change took effect. Mail that arrived later has already used the new routes.
    at: Timestamp,
}

async fn retry_after_route_change(context: AdminContext, config: Arc<Config>, cause: RouteCheckTrigger) {
    if cause == RouteCheckTrigger::Reload {
        sleep(RETRY_DELAY_AFTER_CHANGE).await;
    }

    let at = context.clock.timestamp();
    while let Err(error) = retry_mail_if_routes_changed(&context, &config, cause, at).await {
        tracing::warn!(target: "angarium::queue", %error, "cannot look for mail whose route has changed");
        sleep(STORE_RETRY_DELAY).await;
    }
}

async fn retry_after_edge_reconnects(context: AdminContext) {
    let Ok(mut links) = context.service::<Edges>().map(Edges::follow_links) else {
        return;
    };

    while links.changed().await.is_ok() {
        sleep(RETRY_DELAY_AFTER_CHANGE).await;
        let changes = RouteChanges {
            config: context.config(),
            names: BTreeSet::new(),
            may_have_new_files: false,
            has_new_link: true,
            at: context.clock.timestamp(),
        };
        if let Err(error) = retry_affected_mail(&context, changes).await {
            tracing::warn!(target: "angarium::queue", %error, "cannot look for mail that has waited for an edge");
        }
    }
}

async fn retry_mail_if_routes_changed(
    context: &AdminContext,
    config: &Arc<Config>,
    cause: RouteCheckTrigger,
    at: Timestamp,
) -> Result<(), Problem> {
    let old = context
        .read(|store| read_saved_checksums(&store.snapshot()))
        .await?;
    let new = route_checksums(config);
    let names = old
        .symmetric_difference(&new)
        .filter_map(|digest| digest.splitn(3, '/').nth(2));
    let has_files = config.outbound.ca_file.is_some()
        || config
            .routes
            .values()
            .any(|route| route.user.is_some() || route.ca_file.is_some());
    let changes = RouteChanges {
        config: Arc::clone(config),
        names: names.map(str::to_owned).collect(),
        may_have_new_files: has_files && cause == RouteCheckTrigger::Reload,
        has_new_link: false,
        at,
    };
    // At the very first start no checksums are saved, so no route counts as changed.
    let is_first_start = old.is_empty() && cause == RouteCheckTrigger::Start;
    if !is_first_start && (changes.may_have_new_files || !changes.names.is_empty()) {
        retry_affected_mail(context, changes).await?;
    }

    for digest in old.symmetric_difference(&new) {
        let record = if new.contains(digest) {
            Some(&Tracked { expires: ON_RELEASE })
        } else {
            None
        };
        context.save(TRACKED, SYSTEM_TENANT, digest, record).await?;
    }
    Ok(())
}

fn route_checksums(config: &Config) -> BTreeSet<String> {
    let mut digests = BTreeSet::new();
    for (name, route) in &config.routes {
        // Leave the source addresses out of the checksum: each node has its own, and a change of leader must not look like a
        // changed route.
        let shared = RouteConfig {
            sources: Vec::new(),
            ..route.clone()
        };
        digests.insert(route_checksum(name.as_ref(), &shared));
    }

    let general = (config.fallback_route(), config.outbound.ca_file.as_ref());
    digests.insert(route_checksum(OUTBOUND_PSEUDO_ROUTE, &general));
    digests
}

fn route_checksum(name: &str, settings: &impl std::fmt::Debug) -> String {
    format!(
        "{CHECKSUM_KEY_PREFIX}{:08x}/{name}",
        crc32fast::hash(format!("{settings:?}").as_bytes())
    )
}

fn read_saved_checksums(view: &View) -> Result<BTreeSet<String>, StoreError> {
    let names = saved_after(view, &TRACKED, SYSTEM_TENANT, Some(CHECKSUM_KEY_PREFIX))
        .map(|row| row.map(|(name, _)| name));
    names
        .take_while(|name| {
            name.as_ref()
                .map_or(true, |name| name.starts_with(CHECKSUM_KEY_PREFIX))
        })
        .collect()
}

/// Schedules an immediate retry for the recipients that the route changes affect, and ends the pauses of their domains.
async fn retry_affected_mail(context: &AdminContext, changes: RouteChanges) -> Result<(), Problem> {
    let mut reader = Filter::default().reader(context, None).await?;
    let mut paused = HashSet::new();

    while let Some(mut part) = reader.read_next_batch(MESSAGES_PER_BATCH).await? {
        let directory = context.service::<Directory>()?.snapshot();
        let shared = changes.clone();
        let read = context.node.read(move |store| {
            let view = store.snapshot();
            part.retain_mut(|queued| {
                queued.retain_recipients(|queued, recipient| {
                    shared.may_unblock_recipient(&view, &directory, queued, recipient)
                })
            });
            part
        });

        let mut proposals = Tasks::nested();
        for queued in read.await? {
            for (number, recipient) in &queued.recipients {
                let domains = queued
                    .pauses
                    .iter()
                    .filter(|(domain, _)| recipient.route.remote_domain() == Some(domain));
                paused.extend(domains.map(|(domain, _)| (queued.tenant, domain.clone())));
                if let Some(command) =
                    build_retry_now_command(&changes, &queued, *number, recipient, context.clock.timestamp())
                {
                    let node = context.node.clone();
                    proposals
                        .spawn_for_result("proposal", async move { node.propose_until_taken(command).await });
                }
            }
        }

        // Await all commands before looking at errors, so that one failure does not cancel the other commands.
        let mut answers = Vec::new();
        while let Some(answer) = proposals.join_next().await {
            answers.push(answer);
        }
        for answer in answers {
            // A rejected command is harmless: the recipient was tried or deleted meanwhile.
            if !matches!(answer, Err(ProposeError::Rejected(_))) {
                answer?;
            }
        }
    }

    for (tenant, domain) in paused {
        end_domain_pause(context, tenant, domain).await?;
    }
    Ok(())
}

/// Builds the command that makes a recipient due now. Returns `None` if the recipient is already due and waits only for its
/// domain's pause.
fn build_retry_now_command(
    changes: &RouteChanges,
    queued: &QueuedMessage,
    number: RecipientNumber,
    recipient: &SpoolRecipient,
    now: Timestamp,
) -> Option<Command> {
    if !matches!(recipient.state, RecipientState::Due(due) if due > now) {
        return None;
    }

    let why = if changes.has_new_link {
        "retried because an edge has connected"
    } else {
        "retried after a change of the configuration"
    };
    Some(Command::Settle(Settle {
        tenant: queued.tenant,
        message: queued.id,
        recipient: number,
        attempt: recipient.attempts.saturating_add(1),
        settlement: Settlement::Deferred {
            next_due: now,
            why: Reason::new(ReasonKind::Operator, why),
        },
        route: None,
        actor: "/routes".to_owned(),
        accept: None,
    }))
}

impl RouteChanges {
    /// Whether a recipient waits after a failure that the changed routes, credentials or connections to edges (front proxies) may
    /// have fixed. Does blocking reads of the store.
    fn may_unblock_recipient(
        &self,
        view: &View,
        directory: &DirectorySnapshot,
        queued: &QueuedMessage,
        recipient: &SpoolRecipient,
    ) -> bool {
        let (Some(domain), Some(reason)) = (recipient.route.remote_domain(), queued.wait_reason(recipient))
        else {
            return false;
        };
        let is_held = matches!(recipient.state, RecipientState::Held { .. })
            || recipient.awaits_release()
            || is_scheduled_by_sender(&queued.message, recipient);
        if is_held || queued.message.arrived > self.at || matches!(recipient.route, Route::Webhook(_)) {
            return false;
        }

        if self.has_new_link {
            return matches!(reason.kind, ReasonKind::Unreachable | ReasonKind::ConnectionLost);
        }
        if self.names.contains(OUTBOUND_PSEUDO_ROUTE)
            || (self.may_have_new_files && matches!(reason.kind, ReasonKind::Login | ReasonKind::Tls))
        {
            return true;
        }

        let sender = routing::read_routing_sender(
            view,
            &self.config,
            directory,
            queued.tenant,
            queued.id,
            &queued.message,
            recipient,
        );
        let tenant = directory
            .tenants()
            .get(&queued.tenant)
            .map_or("", |tenant| &tenant.name);
        for name in Config::specific_route_names(domain, &sender, tenant) {
            if self.names.contains(&name) {
                return true;
            }
            if self.config.routes.contains_key(name.as_str()) {
                return false;
            }
        }

        // The store records neither a domain's MX hosts nor a message's earlier route. So assume that the recipient is affected if
        // the default route (`*`) or any `mx:` route has changed, or if any `from:` route was removed.
        self.names.iter().any(|name| {
            name == "*"
                || name.starts_with("mx:")
                || (name.starts_with("from:") && !self.config.routes.contains_key(name.as_str()))
        })
    }
}
