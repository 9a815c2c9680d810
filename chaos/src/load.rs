//! Sessions that send mail, read it and administer the server while faults are injected.

use std::{ops::Range, path::PathBuf, sync::Arc, time::Duration};

use angarium::client::{
    Trust,
    pop3::Pop3,
    smtp::{Sent, Smtp, commands},
};
use anyhow::{Context, ensure};
use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use testkit::{Addresses, PASSWORD, Shell, pause};
use tokio::{sync::watch, task::JoinSet};

use crate::{
    accounts::address,
    checks::{SeenUids, Violation, is_same},
    message::{History, Outcome, TestMessage},
};

/// Messages or commands of a session before it ends and the next begins.
const SESSION_LENGTH: usize = 25;

/// The longest pause between two of them.
const PAUSE: Duration = Duration::from_millis(8);

/// The pause after `slow_after` messages, which keeps the final check short.
const LONG_PAUSE: Duration = Duration::from_millis(100);

/// The pause after a failed session.
const RETRY: Duration = Duration::from_millis(5);

/// Which errors a session may get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tolerance {
    /// None: the faults must not affect this session.
    Nothing,
    /// 451 and errors of POP3: an actor on its path is killed.
    Temporary,
    /// Any, broken connections included, but no permanent refusal.
    Anything,
    /// The same, but a message that was answered 451 or 452 must not be stored. A node that does not know says 421.
    Failover,
}

/// The first unexpected error of any session.
#[derive(Debug, Default)]
pub(crate) struct Errors(Mutex<Option<String>>);

impl Errors {
    fn add(&self, error: String) {
        self.0.lock().get_or_insert(error);
    }

    pub(crate) fn check(&self) -> Result<(), Violation> {
        match &*self.0.lock() {
            Some(error) => Err(Violation(error.clone())),
            None => Ok(()),
        }
    }
}

/// What all sessions share.
#[derive(Clone)]
pub(crate) struct Environment {
    /// Where the server listens, while there is one.
    pub(crate) server: watch::Receiver<Option<Addresses>>,
    pub(crate) history: Arc<History>,
    pub(crate) errors: Arc<Errors>,
    /// If it is set, half of the SMTP sessions use TLS.
    pub(crate) trust: Option<Trust>,
    /// The administration socket.
    pub(crate) socket: PathBuf,
    /// The number of messages after which senders slow down.
    pub(crate) slow_after: u64,
    /// Whether messages are sent without pauses.
    pub(crate) is_fast: bool,
    /// If it is set, it replaces all pauses.
    pub(crate) interval: Option<Duration>,
}

/// Sessions that go on until they are stopped.
pub(crate) struct Load {
    environment: Environment,
    stop: watch::Sender<bool>,
    sessions: JoinSet<()>,
}

impl Load {
    pub(crate) fn new(environment: Environment) -> Self {
        Self {
            environment,
            stop: watch::Sender::new(false),
            sessions: JoinSet::new(),
        }
    }

    /// Adds sessions that send messages to these accounts.
    pub(crate) fn senders(&mut self, count: usize, to: Range<usize>, tolerance: Tolerance, rng: &mut StdRng) {
        for _ in 0..count {
            let rng = Box::new(StdRng::seed_from_u64(rng.random()));
            self.spawn(Work::Send(to.clone(), rng), tolerance);
        }
    }

    /// Adds a session that reads the mailbox of an account again and again.
    pub(crate) fn reader(&mut self, account: usize, tolerance: Tolerance) {
        self.spawn(Work::Read(account), tolerance);
    }

    /// Adds an IMAP session that appends messages to the INBOX of an account, and reads them.
    pub(crate) fn imap_user(&mut self, account: usize, tolerance: Tolerance, rng: &mut StdRng) {
        let rng = Box::new(StdRng::seed_from_u64(rng.random()));
        self.spawn(Work::Imap(account, rng), tolerance);
    }

    /// Adds sessions that inspect the server through its administration socket.
    pub(crate) fn operators(&mut self, count: usize, tolerance: Tolerance) {
        (0..count).for_each(|_| self.spawn(Work::Operate, tolerance));
    }

    /// Ends all sessions, and checks that none had an unexpected error.
    pub(crate) async fn stop(mut self) -> anyhow::Result<()> {
        self.stop.send_replace(true);
        while let Some(ended) = self.sessions.join_next().await {
            ended.context("a session panicked")?;
        }
        Ok(self.environment.errors.check()?)
    }

    fn spawn(&mut self, work: Work, tolerance: Tolerance) {
        let session = Session {
            environment: self.environment.clone(),
            stop: self.stop.subscribe(),
            tolerance,
        };
        self.sessions.spawn(session.run(work));
    }
}

/// What a session does.
enum Work {
    Send(Range<usize>, Box<StdRng>),
    Read(usize),
    Imap(usize, Box<StdRng>),
    Operate,
}

struct Session {
    environment: Environment,
    stop: watch::Receiver<bool>,
    tolerance: Tolerance,
}

impl Session {
    /// Runs one session after the other until it is time to stop.
    async fn run(self, mut work: Work) {
        while let Some(server) = self.server().await {
            let (name, ended) = match &mut work {
                Work::Send(to, rng) => ("a sender", self.send_mail(server, to, rng).await),
                Work::Read(account) => ("a reader", self.read_mail(server, *account).await),
                Work::Imap(account, rng) => ("an IMAP user", self.use_imap(server, *account, rng).await),
                Work::Operate => ("an operator", self.operate().await),
            };
            let Err(why) = ended else {
                continue;
            };
            let is_expected = match self.tolerance {
                Tolerance::Nothing => false,
                Tolerance::Temporary => !matches!(work, Work::Send(..)),
                Tolerance::Anything | Tolerance::Failover => true,
            };
            if !is_expected || why.is::<Violation>() {
                self.environment
                    .errors
                    .add(format!("{name} got an error: {why:#}"));
            }
            self.pause(RETRY).await;
        }
    }

    /// Waits for a server; `None` when it is time to stop.
    async fn server(&self) -> Option<Addresses> {
        let (mut server, mut stop) = (self.environment.server.clone(), self.stop.clone());
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => None,
            server = server.wait_for(Option::is_some) => server.ok()?.clone(),
        }
    }

    async fn pause(&self, usual: Duration) {
        pause(self.environment.interval.unwrap_or(usual)).await;
    }

    fn is_running(&self) -> bool {
        !*self.stop.borrow()
    }

    async fn send_mail(&self, server: Addresses, to: &Range<usize>, rng: &mut StdRng) -> anyhow::Result<()> {
        let Environment {
            history,
            trust,
            slow_after,
            is_fast,
            ..
        } = &self.environment;
        let mut smtp = Smtp::connect(server.of("mx")?).await?;
        smtp.hello().await?;
        if let Some(trust) = trust
            && rng.random()
        {
            smtp = smtp.start_tls(trust).await?;
        }
        for _ in 0..SESSION_LENGTH {
            if !self.is_running() {
                break;
            }
            let to = rng.random_range(to.clone());
            let message = history.add(to, |number| TestMessage::random(number, rng));
            let number = message.number;
            let envelope = commands("chaos@sender.example", &address(to));
            match smtp.send(&envelope, &message.stuffed()).await? {
                Sent::Accepted => history.set(number, Outcome::Accepted),
                // A sender that gets 5yz reports a failure to its user.
                Sent::Refused(reply) if reply.code >= 500 => {
                    return Err(
                        Violation(format!("message {number} was refused permanently: {reply}")).into(),
                    );
                }
                Sent::Refused(reply) if self.tolerance == Tolerance::Failover && reply.code != 421 => {
                    history.set(number, Outcome::Refused);
                }
                Sent::Refused(reply) => {
                    let is_expected = self.tolerance != Tolerance::Nothing && reply.code == 451;
                    ensure!(is_expected, "message {number} was answered {reply}");
                    // A server that cannot write any more does not know what it has written.
                    if self.tolerance == Tolerance::Temporary {
                        history.set(number, Outcome::Refused);
                    }
                }
            }
            self.pause(match history.sent() > *slow_after {
                _ if *is_fast => Duration::ZERO,
                true => LONG_PAUSE,
                false => PAUSE.mul_f64(rng.random()),
            })
            .await;
        }
        smtp.quit().await
    }

    async fn read_mail(&self, server: Addresses, account: usize) -> anyhow::Result<()> {
        let login = Pop3::login(server.of("pop3")?, &address(account), PASSWORD).await;
        let mut pop3 = login.map_err(|why| match format!("{why:#}") {
            // A client would ask its user for another password. RFC 3206 §4
            text if text.contains("[AUTH]") => Violation(text).into(),
            _ => why,
        })?;
        for _ in 0..SESSION_LENGTH {
            if !self.is_running() {
                break;
            }
            let uids = pop3.uids().await?;
            let count = pop3.count().await?;
            ensure!(uids.len() == count, "STAT says {count}, UIDL {}", uids.len());
            SeenUids::default().check_listing(&uids)?;
            if count > 0 {
                let stored = pop3.retrieve(count).await?;
                let sent =
                    TestMessage::number_of(&stored).and_then(|number| self.environment.history.get(number));
                let is_sent =
                    sent.is_some_and(|sent| sent.account == account && is_same(&stored, &sent.octets));
                if !is_sent {
                    return Err(
                        Violation(format!("a message of {} octets that was not sent", stored.len())).into(),
                    );
                }
            }
            pop3.noop().await?;
            self.pause(PAUSE).await;
        }
        pop3.quit().await
    }

    async fn use_imap(&self, server: Addresses, account: usize, rng: &mut StdRng) -> anyhow::Result<()> {
        let Environment {
            history, slow_after, ..
        } = &self.environment;
        let login = server.imap(&format!("a{account}")).await;
        let mut imap = login.map_err(|why| match format!("{why:#}") {
            text if text.contains("[AUTHENTICATIONFAILED]") => Violation(text).into(),
            _ => why,
        })?;
        imap.ok("SELECT INBOX").await?;
        for _ in (0..SESSION_LENGTH).take_while(|_| self.is_running()) {
            let TestMessage { number, octets } =
                history.add(account, |number| TestMessage::random(number, rng));
            imap.ok(&format!("APPEND INBOX {{{}}}", octets.len())).await?;
            imap.send([&octets[..], b"\r\n"].concat()).await?;
            let reply = imap.reply().await?;
            history.set(
                number,
                if reply.is_ok() {
                    Outcome::Accepted
                } else {
                    Outcome::Refused
                },
            );
            let code = reply.code("APPENDUID").context(reply.status)?;
            let uid = code.rsplit(' ').next().unwrap_or_default();
            let fetched = imap.ok(&format!("UID FETCH {uid} BODY[]")).await?.text();
            if !fetched.contains(str::from_utf8(&octets)?) {
                return Err(Violation(format!("UID {uid} is not message {number}")).into());
            }
            imap.ok("IDLE").await?;
            self.pause(if history.sent() > *slow_after {
                LONG_PAUSE
            } else {
                PAUSE
            })
            .await;
            imap.finish("DONE").await?;
        }
        imap.ok("LOGOUT").await.map(drop)
    }

    async fn operate(&self) -> anyhow::Result<()> {
        let mut shell = Shell::connect(&self.environment.socket).await?;
        for line in ["status", "tree", "tree /listeners"]
            .into_iter()
            .cycle()
            .take(SESSION_LENGTH)
        {
            if !self.is_running() {
                break;
            }
            ensure!(!shell.run(line).await?.is_null(), "{line:?} has no answer");
            self.pause(PAUSE).await;
        }
        Ok(())
    }
}
