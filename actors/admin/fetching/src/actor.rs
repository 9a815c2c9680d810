//! The actor of a source (a connected mailbox at another provider): runs one session after the other, and decides how long to wait
//! between them.
//!
//! Supervised by `/tenants/<tenant>/sources` (transient), only on the leader. If the actor dies, its connection is closed, and a
//! message that was not committed is fetched again.

use std::{future::pending, time::Duration};

use operation_schema::Problem;
use runtime::{admin::AdminContext, provider_password};
use store::record::fetching::ConnectedAccount;
use supervision::{Actor, ActorError, Backoff, Context, Inspection, Tasks, Timer, with_jitter};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use crate::{
    error::FetchError,
    notices,
    refusals::{self, AfterRefusal},
    session::{self, Interruptions},
    sources::{Owner, Sources},
};

/// The delay before the first retry after a failure. It doubles with each further failure, up to `fetch.interval`.
const FIRST_RETRY: Duration = Duration::from_secs(1);
/// How often an account that is over its quota is checked for free space. The check does not contact the provider.
const ROOM_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) enum Msg {
    /// Sent by the actor's timer, as soon as the actor can be reached.
    Start,
    /// The task has ended because the source is no longer wanted.
    Ended,
}

#[derive(Clone)]
pub(crate) struct Args {
    pub(crate) context: AdminContext,
    pub(crate) owner: Owner,
    pub(crate) source: watch::Receiver<ConnectedAccount>,
}

pub(crate) struct SourceActor;

pub(crate) struct State {
    args: Args,
    task: Tasks,
    _start: Timer,
}

impl Actor for SourceActor {
    const CLASS: &'static str = "fetch_source";
    type Msg = Msg;
    type Args = Args;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, args: Args) -> Result<State, ActorError> {
        Ok(State {
            args,
            task: ctx.tasks(),
            _start: ctx.after(Duration::ZERO, Msg::Start),
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        match msg {
            Msg::Start => {
                let actor = ctx.address();
                let args = state.args.clone();
                let path = ctx.path();
                state.task.spawn("fetch", async move {
                    follow(args, path).await;
                    let _ = actor.cast(Msg::Ended);
                });
            }
            Msg::Ended => ctx.stop(),
        }
        Ok(())
    }

    fn inspect(state: &State) -> Inspection {
        Inspection::default()
            .with("account", state.args.owner.account.to_string())
            .with("server", state.args.source.borrow().server.to_string())
    }
}

/// Fetches the mail of a source, and restarts whenever the settings of the source change.
async fn follow(mut args: Args, path: String) {
    loop {
        let job = FetchJob {
            context: args.context.clone(),
            owner: args.owner,
            source: args.source.borrow_and_update().clone(),
            path: path.clone(),
        };
        tokio::select! {
            biased;
            changed = args.source.changed() => if changed.is_err() { return },
            () = job.run() => {}
        }
    }
}

/// One connected account (a mailbox at another provider) to fetch from, with its present settings.
pub(crate) struct FetchJob {
    pub(crate) context: AdminContext,
    pub(crate) owner: Owner,
    pub(crate) source: ConnectedAccount,
    /// The path of the fetching actor, which is recorded in the delivery log (trail) of each message.
    pub(crate) path: String,
}

impl FetchJob {
    /// Runs one session after the other, and never returns. Large futures are boxed, so that they take no memory while the source is
    /// idle.
    async fn run(&self) {
        let mut interruptions = Interruptions::default();
        loop {
            let result = self.attempt(&mut interruptions).await;
            let interval = self.context.config().fetch.interval;
            let Err(error) = result else {
                sleep_up_to(interval).await;
                continue;
            };
            tracing::info!(target: "angarium::queue", path = self.path, error = error.text(), "cannot fetch mail");

            match &error {
                FetchError::WrongPassword(reply) => self.handle_refusal(reply).await,
                FetchError::NoRoom(bytes) => {
                    self.report(&error).await;
                    self.wait_for_room(*bytes, interval).await;
                }
                FetchError::Failed(_) => {
                    // Providers close connections as a matter of course, so only a second failure in a row is reported to the user.
                    if interruptions.in_a_row > 0 {
                        self.report(&error).await;
                    }
                    interruptions.in_a_row = interruptions.in_a_row.saturating_add(1);
                    let wait = Backoff::new(FIRST_RETRY, interval).wait_after(interruptions.in_a_row);
                    sleep_up_to(wait).await;
                }
            }
        }
    }

    async fn attempt(&self, interruptions: &mut Interruptions) -> Result<(), FetchError> {
        Box::pin(refusals::wait_for_next_attempt(self)).await?;
        if self.context.config().fetch.key.is_some() && !self.source.password.has_configured_key {
            Box::pin(self.seal_again()).await?;
        }
        session::run(self, interruptions).await
    }

    /// Encrypts the stored password again with `fetch.key`, which was set after the password was entered.
    async fn seal_again(&self) -> Result<(), Problem> {
        let config = self.context.config();
        let tenant = self.owner.tenant;
        let mut sources = Sources::read(&self.context, self.owner).await?;

        for source in &mut sources.list {
            if !source.password.has_configured_key {
                let password = provider_password::unseal(&self.context, &config, tenant, source).await?;
                source.password =
                    provider_password::seal(&self.context, &config, tenant, source.id, &password).await?;
            }
        }
        self.context.propose(sources.save_with(Vec::new())?).await?;
        Ok(())
    }

    /// Records that the provider has refused the password. Does not return before the refusal is counted, so that a failing store
    /// cannot cause more logins.
    async fn handle_refusal(&self, reply: &str) {
        loop {
            match Box::pin(refusals::record(self, reply)).await {
                Ok(AfterRefusal::TryAgain) => return,
                Ok(AfterRefusal::Stop) => return self.stop(reply).await,
                Err(error) => {
                    tracing::warn!(target: "angarium::queue", path = self.path, %error, "cannot record a refused login");
                    sleep_up_to(FIRST_RETRY * 5).await;
                }
            }
        }
    }

    /// Stops the source after a wrong password. It never logs in again, even while the store cannot record the refusal. The fetcher
    /// ends the actor afterwards.
    async fn stop(&self, reply: &str) {
        while let Err(error) = Box::pin(notices::record_wrong_password(self, reply)).await {
            tracing::warn!(target: "angarium::queue", path = self.path, %error, "cannot record a wrong password");
            sleep_up_to(FIRST_RETRY * 5).await;
        }
        pending::<()>().await;
    }

    async fn report(&self, trouble: &FetchError) {
        if let Err(error) = Box::pin(notices::record_trouble(self, trouble)).await {
            tracing::warn!(target: "angarium::queue", path = self.path, %error, "cannot record why no mail is fetched");
        }
    }

    /// Waits until the account's quota has room for `bytes`, but no longer than `limit`, because smaller messages may have arrived.
    async fn wait_for_room(&self, bytes: u64, limit: Duration) {
        let deadline = Instant::now() + limit;
        while Instant::now() < deadline {
            sleep(ROOM_INTERVAL.min(limit)).await;
            if session::room(self).await.is_ok_and(|room| room >= bytes) {
                return;
            }
        }
    }
}

/// Sleeps for 75 to 100 % of the time, so that sources that have failed together do not return together.
async fn sleep_up_to(longest: Duration) {
    let mean = longest.mul_f64(7.0 / 8.0);
    sleep(with_jitter(mean, 1.0 / 7.0)).await;
}
