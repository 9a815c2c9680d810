//! Sends the mail that waits in the spool.
//!
//! Supervised by `/sendmail` (permanent). Its death loses nothing: a file is removed only after the store has its message, and the
//! store knows what an earlier attempt has done.

use std::{collections::HashMap, io, time::Duration};

use config::Config;
use supervision::{Actor, ActorError, Backoff, Context, Inspection, Settings, Timer};
use tokio::time::Instant;

use crate::{
    LocalMail,
    send::{Attempt, Occasion, Outcome, Report},
    spool::{Entry, Spool},
};

/// How often the spool is listed, and the delay before a file's first retry. That delay doubles with each attempt.
const INTERVAL: Duration = Duration::from_secs(2);
const MAX_WAIT: Duration = Duration::from_mins(15);

/// Mail that is this old is returned if it is still deferred. The store remembers its commands for a week longer.
const MAX_AGE: Duration = Duration::from_hours(14 * 24);
/// The fewest attempts that mail gets, even if the server was down for longer than [`MAX_AGE`]. They take about an hour.
const MIN_ATTEMPTS: u32 = 12;

/// Messages to the actor.
pub enum Msg {
    /// Sent by the actor's timer: try the next file, or list the spool.
    Next,
    /// `sendmail -q`: retry all waiting files now.
    Flush,
}

/// The actor that sends the mail in the spool.
pub struct Pickup;

/// The state of the pickup actor.
pub struct State {
    mail: LocalMail,
    /// The spool files that are still to be tried in this round, the oldest last.
    due: Vec<String>,
    waiting: HashMap<String, Waiting>,
    /// Why the spool cannot be used.
    problem: Option<String>,
    timer: Timer,
}

/// A file in the spool that was tried, and waits for its next attempt.
struct Waiting {
    attempts: u32,
    until: Instant,
    is_split: bool,
}

impl Actor for Pickup {
    const CLASS: &'static str = "sendmail";
    type Msg = Msg;
    type Args = LocalMail;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, mail: LocalMail) -> Result<State, ActorError> {
        let mut state = State {
            mail,
            due: Vec::new(),
            waiting: HashMap::new(),
            problem: None,
            timer: ctx.after(Duration::ZERO, Msg::Next),
        };
        // Without a spool the server still takes mail while it runs.
        if let Err(why) = state.mail.spool.on_thread(Spool::create).await {
            state.complain(&why);
        }
        Ok(state)
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        if matches!(msg, Msg::Flush) {
            let now = Instant::now();
            state.waiting.values_mut().for_each(|waiting| waiting.until = now);
        }

        match state.due.pop() {
            Some(name) => state.pick_up(name, &ctx.settings()).await,
            None => state.list().await,
        }

        let delay = if state.due.is_empty() {
            INTERVAL
        } else {
            Duration::ZERO
        };
        state.timer = ctx.after(delay, Msg::Next);
        Ok(())
    }

    fn inspect(state: &State) -> Inspection {
        Inspection::default()
            .with("path", state.mail.spool.path().display().to_string())
            .with("waiting", state.waiting.len())
            .with("problem", state.problem.clone().unwrap_or_default())
    }
}

impl State {
    async fn list(&mut self) {
        let names = match self.mail.spool.on_thread(Spool::names).await {
            Ok(names) => names,
            Err(why) => return self.complain(&why),
        };
        self.problem = None;

        let now = Instant::now();
        self.waiting.retain(|name, _| names.binary_search(name).is_ok());
        let is_due = |name: &String| self.waiting.get(name).is_none_or(|waiting| waiting.until <= now);
        self.due = names.into_iter().rev().filter(is_due).collect();
    }

    /// Logs once that the spool cannot be used.
    fn complain(&mut self, why: &io::Error) {
        if self.problem.is_none() {
            let path = self.mail.spool.path().display();
            tracing::warn!(
                target: "angarium::smtp",
                %path, %why, "sendmail has no spool, so it fails while the server is down; create the directory with the mode 3733"
            );
            self.problem = Some(why.to_string());
        }
    }

    async fn pick_up(&mut self, name: String, settings: &Settings) {
        let mut waiting = self.waiting.remove(&name).unwrap_or(Waiting {
            attempts: 0,
            until: Instant::now(),
            is_split: false,
        });

        match self.attempt(&name, &mut waiting, settings).await {
            Ok(Fate::Gone) => return,
            Ok(Fate::Stays) => {}
            Err(why) if why.kind() == io::ErrorKind::NotFound => return,
            Err(why) => {
                tracing::warn!(target: "angarium::smtp", file = ?name, %why, "a file of sendmail cannot be picked up")
            }
        }

        waiting.attempts += 1;
        waiting.until = Instant::now() + Backoff::new(INTERVAL, MAX_WAIT).wait_after(waiting.attempts);
        self.waiting.insert(name, waiting);
    }

    async fn attempt(&self, name: &str, waiting: &mut Waiting, settings: &Settings) -> io::Result<Fate> {
        let now = self.mail.admin.clock.earliest();
        let limit = settings.of::<Config>().smtp.max_message_size.as_bytes();
        let entry = self
            .on_file(name, move |spool, name| spool.read(name, limit, now))
            .await?;
        let (uid, submission, text, written) = match entry {
            Entry::Mail {
                uid,
                submission,
                text,
                written,
            } => (uid, submission, text, written),
            Entry::Malformed => return self.set_aside(name, "it is not a request of sendmail").await,
            Entry::Unfit => return Ok(Fate::Stays),
            Entry::Abandoned => return self.remove(name).await,
        };

        let is_last = now.since(submission.created()) > MAX_AGE && waiting.attempts >= MIN_ATTEMPTS;
        let attempt = Attempt {
            uid,
            submission: &submission,
            text: &text,
            written,
            occasion: if is_last { Occasion::Last } else { Occasion::Again },
            is_split: waiting.is_split,
            settings,
        };
        let mut report = Report::default();
        let outcome = attempt.send(&self.mail, &mut report).await;
        for message in &report.accepted {
            tracing::info!(target: "angarium::message", %message, uid, file = ?name, "picked up from the spool of sendmail");
        }

        waiting.is_split |= matches!(outcome, Outcome::RecipientDeferred(_));
        match outcome {
            Outcome::Done => self.remove(name).await,
            Outcome::Refused => {
                self.set_aside(name, "it was refused, and so was the notice to its user")
                    .await
            }
            Outcome::Deferred(reason) | Outcome::RecipientDeferred(reason) => {
                tracing::info!(target: "angarium::message", uid, file = ?name, reason, "mail waits in the spool of sendmail");
                Ok(Fate::Stays)
            }
        }
    }

    async fn remove(&self, name: &str) -> io::Result<Fate> {
        self.on_file(name, Spool::remove).await?;
        Ok(Fate::Gone)
    }

    async fn set_aside(&self, name: &str, reason: &str) -> io::Result<Fate> {
        let path = self.on_file(name, Spool::set_aside).await?;
        tracing::error!(target: "angarium::smtp", ?path, reason, "a file of sendmail was set aside");
        Ok(Fate::Gone)
    }

    async fn on_file<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(&Spool, &str) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let name = name.to_owned();
        self.mail.spool.on_thread(move |spool| work(spool, &name)).await
    }
}

/// The result of one attempt to send a file of the spool.
enum Fate {
    Gone,
    Stays,
}
