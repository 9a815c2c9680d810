//! Wakes the queues that wait for the end of a receiving site's pause (recorded in a `SiteLimit`), when a successful delivery or
//! `queue retry` ends that pause early.
//!
//! A queue waits either by pausing its domain or by deferring single recipients, and then saves a copy of the limit here. A task of
//! the [keeper](super::keeper) compares the copies with the current limits. It deletes a copy only after it has woken the queue, so
//! a restart repeats unfinished work. If a copy is lost, the mail is simply tried at its original retry time.

use std::time::Duration;

use message::{DomainName, TenantId, Timestamp};
use operation_schema::Problem;
use store::{
    command::{Command, PauseDomain, Settle},
    propose::ProposeError,
    read::{ReadError, spool},
    record::{
        outbound::SiteLimit,
        reason::{Reason, ReasonKind},
        spool::Destination,
        trail::Settlement,
    },
    view::View,
};
use supervision::Tasks;
use tokio::time::sleep;

use super::ConnectionPool;
use crate::{
    remote::{
        shaping::retry_time_after_pause,
        traffic::{AwaitedLimit, is_key_for_all_mail},
    },
    schedule::LONGEST_RETRY,
};

/// The actor path that a message's trail (delivery history) shows when the end of a receiving site's pause has made the message
/// due.
const TRAIL_ACTOR_PATH: &str = "/connections";

/// How many recipients of one domain are made due when a pause ends early. Further recipients keep their retry time.
const MAX_WOKEN_RECIPIENTS: usize = 100_000;

/// How many wake-up commands are submitted to the store concurrently.
const MAX_CONCURRENT_COMMANDS: usize = 256;

/// The sleep after each check for queues whose pause has ended early, so that one check covers all queues that have registered
/// meanwhile.
const WAITING_QUEUE_CHECK_INTERVAL: Duration = Duration::from_millis(250);

impl ConnectionPool {
    /// Registers the queue of a domain to be woken if a receiving site's pause ends early. The queue's pause or deferrals must
    /// already be committed to the store.
    pub(in crate::remote) async fn add_waiter(
        &self,
        tenant: TenantId,
        domain: &DomainName,
        awaited: AwaitedLimit,
    ) {
        let waiter = format!("{} {domain} {}", tenant.get(), awaited.name);
        if self.0.waiters.get(&waiter).as_ref() != Some(&awaited.limit) {
            self.0.waiters.insert(&self.0.node, &waiter, awaited.limit).await;
        }
        // Check immediately, because the receiving site's pause may have ended while the queue was being registered.
        self.request_waiter_check();
    }

    pub(super) fn request_waiter_check(&self) {
        if !self.0.waiters.is_empty() {
            self.0.review.notify_one();
        }
    }

    /// Runs forever. On each request, wakes the queues that wait for a receiving site's pause that has ended.
    pub(super) async fn wake_waiters(self) {
        loop {
            self.0.review.notified().await;
            // Only the leader wakes queues, because the other cluster nodes have only outdated copies of the pauses in memory.
            if !self.0.node.is_leading() {
                continue;
            }

            for (waiter, awaited) in self.0.waiters.starting_with("") {
                if let Err(error) = self.wake_if_limit_ended(&waiter, &awaited).await {
                    tracing::warn!(target: "angarium::outbound", waiter, %error, "cannot wake the mail that waits for a site");
                    break;
                }
            }
            sleep(WAITING_QUEUE_CHECK_INTERVAL).await;
        }
    }

    /// Wakes a waiting queue and deletes its registration, if the receiving site's pause for which the queue waits has ended.
    async fn wake_if_limit_ended(&self, waiter: &str, awaited: &SiteLimit) -> Result<(), Problem> {
        let node = &self.0.node;
        let is_outdated = awaited.until + LONGEST_RETRY < node.clock.timestamp();
        if !is_outdated && let Some((tenant, domain, name)) = parse_waiting_queue_key(waiter) {
            let current = if is_key_for_all_mail(name) {
                self.get_or_load_site(name.to_owned()).await.limit()
            } else {
                self.0.partial_pauses.get(name).unwrap_or_default()
            };
            let has_ended = current.failures == 0 || current.until < awaited.until;
            if !has_ended {
                return Ok(());
            }
            self.make_waiting_mail_due(tenant, domain, awaited.clone())
                .await?;
        }

        // Delete the registration only if it is unchanged, because the queue may wait for a new pause by now.
        if self.0.waiters.get(waiter).as_ref() == Some(awaited) {
            self.0.waiters.remove(node, waiter).await;
        }
        Ok(())
    }

    async fn make_waiting_mail_due(
        &self,
        tenant: TenantId,
        domain: DomainName,
        awaited: SiteLimit,
    ) -> Result<(), Problem> {
        let node = &self.0.node;
        let now = node.clock.timestamp();
        let commands = node
            .try_read(move |store| build_retry_now_commands(&store.snapshot(), tenant, domain, &awaited, now))
            .await?;

        for part in commands.chunks(MAX_CONCURRENT_COMMANDS) {
            let mut proposals = Tasks::nested();
            for command in part.iter().cloned() {
                let node = node.clone();
                proposals
                    .spawn_for_result("proposal", async move { node.propose_until_taken(command).await });
            }
            while let Some(answer) = proposals.join_next().await {
                // A rejected command is harmless: the recipient was tried or deleted meanwhile.
                if !matches!(answer, Err(ProposeError::Rejected(_))) {
                    answer?;
                }
            }
        }
        Ok(())
    }
}

/// Splits the key of a waiting queue into its tenant, its domain and the store key of the pause for which the queue waits.
fn parse_waiting_queue_key(waiter: &str) -> Option<(TenantId, DomainName, &str)> {
    let (tenant, rest) = waiter.split_once(' ')?;
    let (domain, name) = rest.split_once(' ')?;
    let tenant = TenantId::new(tenant.parse().ok()?);
    let domain = DomainName::parse(domain.as_bytes()).ok()?;
    Some((tenant, domain, name))
}

/// Builds the commands that make a domain's mail due now, if that mail waits for the end of a receiving site's pause. Mail that a
/// server has deferred for another reason keeps its retry time. Does blocking reads of the store.
fn build_retry_now_commands(
    view: &View,
    tenant: TenantId,
    domain: DomainName,
    awaited: &SiteLimit,
    now: Timestamp,
) -> Result<Vec<Command>, ReadError> {
    let mut commands = Vec::new();
    let queue = Destination::Remote(domain.clone());
    let last_turn = retry_time_after_pause(awaited, awaited.until);
    for row in spool::due_from(view, tenant, &queue, awaited.until.max(now), MAX_WOKEN_RECIPIENTS)? {
        if row.due > last_turn {
            continue;
        }
        let Some(found) = spool::recipient(view, tenant, row.message, row.recipient)? else {
            continue;
        };
        let last = found.recipient.last.as_ref();
        if last.is_none_or(|last| last.why.kind != ReasonKind::Throttled) {
            continue;
        }

        commands.push(Command::Settle(Settle {
            tenant,
            message: row.message,
            recipient: row.recipient,
            attempt: found.recipient.attempts.saturating_add(1),
            settlement: Settlement::Deferred {
                next_due: now,
                why: Reason::new(ReasonKind::Throttled, "the pause at the other server has ended"),
            },
            route: None,
            actor: TRAIL_ACTOR_PATH.to_owned(),
            accept: None,
        }));
    }

    let pause = spool::pause(view, tenant, &domain)?;
    if pause.is_some_and(|pause| pause.why.kind == ReasonKind::Throttled) {
        commands.push(Command::PauseDomain(PauseDomain {
            tenant,
            domain,
            pause: None,
        }));
    }
    Ok(commands)
}
