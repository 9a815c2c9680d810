//! Runs an [`Actor`] on the crate ractor: counts messages, catches panics, and delays the report of the actor's end until its state is
//! dropped.
//!
//! ractor sees one type, [`Runner`], for all classes of actors. A type of its own for each class would add about 45 KiB of code
//! per class.

use std::convert::Infallible;
use std::future::ready;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use ractor::{ActorProcessingErr, ActorRef, ActorRuntime, SupervisionEvent};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use crate::actor::{Actor, Drained};
use crate::context::Context;
use crate::crash::{CrashKind, Subject};
use crate::end::EndReason;
use crate::error::ActorError;
use crate::inspection::Inspection;
use crate::mailbox::{AnyMessage, Control, Envelope, Mailbox, NanoInstant, SentMessage};
use crate::panics::{catch_panic_as_text, catching, injected_panic};
use crate::run::{Run, SpawnFn};
use crate::settings::Settings;
use crate::slot::{Phase, SlotChildren};

/// Returns a function that starts actors of class `A`. `make_args` gets the current settings and the actor's name in the tree.
pub(crate) fn make_spawn_fn<A: Actor>(
    make_args: impl Fn(&Settings, &str) -> A::Args + Send + Sync + 'static,
) -> SpawnFn {
    Arc::new(move |run| spawn::<A>(run, &make_args))
}

/// Starts an actor. If the start fails, `run` is dropped, which notifies the supervisor.
pub(crate) fn spawn<A: Actor>(run: Arc<Run>, make_args: impl FnOnce(&Settings, &str) -> A::Args) {
    let settings = run.tree.settings();
    let args = match catch_panic_as_text(|| make_args(&settings, &run.slot.name)) {
        Ok(args) => args,
        Err(panic) => return run.record_end_reason(start_failed(panic)),
    };

    let start: PreStartFn = Box::new(|run, mailbox| {
        Box::pin(async move {
            let ctx = Context::new(run, mailbox);
            let state = A::pre_start(&ctx, args).await?;
            Ok(Box::new(ActorInstance::<A> { state, ctx }) as Box<dyn AnyActor>)
        })
    });
    spawn_runner(Startup {
        start,
        limit: A::START_LIMIT,
        settings,
        run,
    });
}

fn spawn_runner(startup: Startup) {
    let run = Arc::clone(&startup.run);
    if let Err(error) = ActorRuntime::spawn_instant(None, Runner, startup) {
        run.record_end_reason(start_failed(error.to_string()));
    }
}

fn start_failed(text: String) -> EndReason {
    EndReason::Crashed {
        kind: CrashKind::Start,
        text,
        subject: None,
    }
}

/// New settings are passed to this many children at a time. Between two batches, other tasks get to run.
const CONFIGURE_BATCH_SIZE: usize = 256;

/// The boxed future of one call to a function of an [`Actor`]. Boxing means that an idle actor needs no memory for the future.
type CallbackFuture<'a, T = ()> = Pin<Box<dyn Future<Output = Result<T, ActorError>> + Send + 'a>>;

/// A type-erased function that calls [`Actor::pre_start`], and returns the started actor.
type PreStartFn =
    Box<dyn FnOnce(Arc<Run>, Arc<Mailbox>) -> CallbackFuture<'static, Box<dyn AnyActor>> + Send>;

/// The functions of [`Actor`] as a trait object, for a started actor of any class.
trait AnyActor: Send {
    fn handle(&mut self, msg: AnyMessage) -> CallbackFuture<'_>;
    fn configure<'a>(&'a mut self, settings: &'a Settings) -> CallbackFuture<'a>;
    fn drain(&mut self, deadline: Instant) -> CallbackFuture<'_, Drained>;
    fn inspect(&self) -> Inspection;
}

struct ActorInstance<A: Actor> {
    state: A::State,
    /// This field must be dropped last, because dropping the context tells senders that the actor is no longer running.
    ctx: Context<A::Msg>,
}

impl<A: Actor> AnyActor for ActorInstance<A> {
    fn handle(&mut self, msg: AnyMessage) -> CallbackFuture<'_> {
        match msg.downcast() {
            Ok(msg) => Box::pin(A::handle(&self.ctx, *msg, &mut self.state)),
            Err(_) => Box::pin(ready(Err(ActorError::because("a message of the wrong type")))),
        }
    }

    fn configure<'a>(&'a mut self, settings: &'a Settings) -> CallbackFuture<'a> {
        Box::pin(A::configure(&self.ctx, settings, &mut self.state))
    }

    fn drain(&mut self, deadline: Instant) -> CallbackFuture<'_, Drained> {
        Box::pin(A::drain(&self.ctx, deadline, &mut self.state))
    }

    fn inspect(&self) -> Inspection {
        A::inspect(&self.state)
    }
}

type RactorResult<T = ()> = Result<T, ActorProcessingErr>;

struct Runner;

struct Startup {
    start: PreStartFn,
    limit: Duration,
    settings: Settings,
    run: Arc<Run>,
}

struct RunningActor {
    instance: Box<dyn AnyActor>,
    /// The settings that the actor has last applied.
    settings: Settings,
    /// When the actor finished handling its last message.
    last_finished: NanoInstant,
    mailbox: Arc<Mailbox>,
    /// The current execution of the actor. This field must be dropped last, because dropping it lets the supervisor restart the actor.
    run: Arc<Run>,
}

impl ractor::Actor for Runner {
    type Msg = Envelope;
    type State = RunningActor;
    type Arguments = Startup;

    async fn pre_start(&self, actor: ActorRef<Envelope>, startup: Startup) -> RactorResult<RunningActor> {
        let run = startup.run;
        let mailbox = run.attach_mailbox(actor.get_cell());
        let mut start = (startup.start)(Arc::clone(&run), Arc::clone(&mailbox));

        let error = match timeout(startup.limit, catching(start.as_mut())).await {
            Ok(Ok(Ok(instance))) => {
                return Ok(RunningActor {
                    instance,
                    settings: startup.settings,
                    last_finished: NanoInstant::now(),
                    mailbox,
                    run,
                });
            }
            Ok(Ok(Err(ActorError(error)))) => error,
            Ok(Err(panic)) => format!("panicked: {panic}"),
            Err(_elapsed) => format!("not started within {:?}", startup.limit),
        };
        run.record_end_reason(start_failed(error.clone()));
        Err(error.into())
    }

    async fn post_start(&self, _: ActorRef<Envelope>, actor: &mut RunningActor) -> RactorResult {
        let run = &actor.run;
        run.slot.publish_mailbox(&actor.mailbox);
        if !matches!(run.slot.below, SlotChildren::Static(_)) {
            run.announce_started();
        }
        // The settings may have changed during `pre_start`, when the actor could not be notified yet.
        actor.configure(None).await
    }

    /// The future is boxed, because otherwise the task of each idle actor would contain it twice.
    fn handle(
        &self,
        _: ActorRef<Envelope>,
        envelope: Envelope,
        actor: &mut RunningActor,
    ) -> impl Future<Output = RactorResult> + Send {
        Box::pin(actor.receive(envelope))
    }

    /// Ignores ractor's own supervision events, which are not used here. The default implementation would stop the actor.
    async fn handle_supervisor_evt(
        &self,
        _: ActorRef<Envelope>,
        _: SupervisionEvent,
        _: &mut RunningActor,
    ) -> RactorResult {
        Ok(())
    }

    async fn post_stop(&self, _: ActorRef<Envelope>, actor: &mut RunningActor) -> RactorResult {
        actor.run.record_end_reason(EndReason::Stopped);
        Ok(())
    }
}

impl RunningActor {
    async fn receive(&mut self, envelope: Envelope) -> RactorResult {
        // A suspended actor stays in this loop, and handles only the framework's control requests (such as inspection), until it is
        // resumed.
        while let Some(mut controls) = self.mailbox.take_suspend_request() {
            while let Some(control) = controls.recv().await {
                Box::pin(self.handle_control(control)).await?;
            }
            // The time spent suspended must not count as time spent on the next message.
            self.last_finished = NanoInstant::NEVER;
        }
        match envelope {
            Envelope::Message(message) => self.handle_message(message).await,
            // The future is boxed, so that the rare control requests do not enlarge the future of every message.
            Envelope::Control(control) => Box::pin(self.handle_control(control)).await,
        }
    }

    async fn handle_message(&mut self, message: SentMessage) -> RactorResult {
        let mailbox = &self.mailbox;
        // If the message was already waiting when the previous one was finished, take that time as the start of its handling. This
        // saves reading the clock.
        let begun = if message.at <= self.last_finished {
            self.last_finished
        } else {
            NanoInstant::now()
        };

        mailbox.begin_message(&message);
        let SentMessage { msg, subject, .. } = message;
        let outcome = catching(self.instance.handle(msg).as_mut()).await;
        self.last_finished = NanoInstant::now();
        mailbox.finish_message(self.last_finished.nanos_since(begun), subject.is_some());
        self.crash_on_failure(outcome, subject)
    }

    async fn handle_control(&mut self, control: Control) -> RactorResult {
        let outcome = match control {
            Control::Configure(done) => return self.configure(Some(done)).await,
            Control::Drain(deadline) => {
                let drained = catching(self.instance.drain(deadline).as_mut()).await;
                if drained == Ok(Ok(Drained::Now)) {
                    self.mailbox.stop();
                }
                drained.map(|drained| drained.map(|_| ()))
            }
            Control::Inspect(reply) => catch_panic_as_text(|| self.instance.inspect()).map(|inspection| {
                let _ = reply.send(inspection);
                Ok(())
            }),
            Control::Suspend => Ok(Ok(())),
            Control::Panic => catch_panic_as_text(|| injected_panic()),
        };
        self.crash_on_failure(outcome, None)
    }

    /// Applies the current settings to this actor. If `done` is given, also tells the actor's children to apply them. Each child holds
    /// a clone of `done` until it has done so.
    async fn configure(&mut self, done: Option<mpsc::Sender<Infallible>>) -> RactorResult {
        let settings = self.run.tree.settings();
        if !settings.is_same_as(&self.settings) {
            self.settings = settings;
            let configured = catching(self.instance.configure(&self.settings).as_mut()).await;
            self.crash_on_failure(configured, None)?;
        }

        let Some(done) = done else { return Ok(()) };
        for slots in self.run.slot.children().chunks(CONFIGURE_BATCH_SIZE) {
            // A child that is starting reads the new settings itself, and a child that is ending does not need them.
            for slot in slots.iter().filter(|slot| slot.phase() == Phase::Up) {
                slot.send_control(Control::Configure(done.clone()));
            }
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Ends the actor as crashed if one of its functions has returned an error or has panicked.
    fn crash_on_failure(
        &self,
        outcome: Result<Result<(), ActorError>, String>,
        subject: Option<Subject>,
    ) -> RactorResult {
        let (kind, text) = match outcome {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(ActorError(text))) => (CrashKind::Error, text),
            Err(panic) => (CrashKind::Panic, panic),
        };

        self.run.record_end_reason(EndReason::Crashed {
            kind,
            text: text.clone(),
            subject,
        });
        Err(text.into())
    }
}
