//! A probe: an actor that does what a test tells it, and a log of what all probes of a test did.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use supervision::{
    Actor, ActorError, Address, CallError, Child, Context, Drained, Dynamic, Inspection, Intensity, Phase,
    Reply, Restart, Row, Running, Settings, Strategy, Supervisor,
};
use tokio::time::Instant;

/// Long enough for everything but a hang.
pub(crate) const LONG: Duration = Duration::from_secs(60);

/// More restarts than any test causes.
pub(crate) const OFTEN: Intensity = Intensity::new(1_000_000, LONG);

pub(crate) fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

#[derive(Debug)]
pub(crate) enum Msg {
    /// Answers with the number of the incarnation.
    Ping(Reply<u32>),
    /// Takes this long, then answers.
    Slow(Duration, Reply<u32>),
    /// Writes the number to the log.
    Note(u32),
    /// Drops the reply.
    Forget(Reply<u32>),
    Panic,
    Fail,
    Hang,
    /// Blocks its thread until the other end is dropped.
    Block(std::sync::mpsc::Receiver<()>),
    Stop,
    Passivate,
}

/// How a start goes wrong, or how long it takes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Start {
    Fail,
    Panic,
    Hang,
    Slow(Duration),
}

/// `+a`: a probe named `a` has started; `-a`: its state was dropped. Fails the test if two of one name run at once.
#[derive(Clone, Default)]
pub(crate) struct Log(Arc<Mutex<Records>>);

#[derive(Default)]
struct Records {
    lines: Vec<String>,
    running: BTreeSet<String>,
    incarnations: BTreeMap<String, u32>,
    starts: BTreeMap<String, VecDeque<Start>>,
    drains: BTreeMap<String, Drained>,
}

impl Log {
    fn lock(&self) -> MutexGuard<'_, Records> {
        self.0.lock().unwrap()
    }

    pub(crate) fn write(&self, line: impl Into<String>) {
        self.lock().lines.push(line.into());
    }

    /// What was written since the last call.
    pub(crate) fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.lock().lines)
    }

    /// How the next starts of a probe behave.
    pub(crate) fn starts(&self, name: &str, starts: &[Start]) {
        let mut records = self.lock();
        records.starts.entry(name.to_owned()).or_default().extend(starts);
    }

    /// How a probe answers a shutdown; `Drained::Now` unless told otherwise.
    pub(crate) fn drains(&self, name: &str, drained: Drained) {
        self.lock().drains.insert(name.to_owned(), drained);
    }

    pub(crate) fn incarnations(&self, name: &str) -> u32 {
        self.lock().incarnations.get(name).copied().unwrap_or(0)
    }

    /// A probe as a permanent child.
    pub(crate) fn child(&self, name: &str) -> (Child, Address<Msg>) {
        self.child_with(name, Restart::Permanent)
    }

    pub(crate) fn child_with(&self, name: &str, restart: Restart) -> (Child, Address<Msg>) {
        supervision::child::<Probe>(name, restart, self.args(name))
    }

    /// What makes the arguments of a probe.
    pub(crate) fn args(&self, name: &str) -> impl Fn(&Settings) -> Args + Send + Sync + 'static {
        let (log, name) = (self.clone(), name.to_owned());
        move |settings| Args {
            log: log.clone(),
            name: name.clone(),
            setting: setting(settings),
        }
    }

    /// A pool named `pool` whose children start when they are called.
    pub(crate) fn on_demand(&self, ceiling: usize, intensity: Intensity) -> Dynamic<Probe> {
        let log = self.clone();
        Dynamic::on_demand("pool", ceiling, intensity, move |settings, key| {
            log.args(key)(settings)
        })
    }
}

/// Exists from the beginning of `pre_start` until the state is dropped.
struct Guard(Log, String);

impl Drop for Guard {
    fn drop(&mut self) {
        let mut records = self.0.lock();
        records.running.remove(&self.1);
        records.lines.push(format!("-{}", self.1));
    }
}

pub(crate) struct Probe;

#[derive(Clone)]
pub(crate) struct Args {
    log: Log,
    name: String,
    setting: u32,
}

pub(crate) struct State {
    args: Args,
    incarnation: u32,
    _guard: Guard,
}

impl State {
    fn write(&self, line: &str) {
        self.args.log.write(line);
    }
}

impl Actor for Probe {
    const CLASS: &'static str = "probe";
    type Msg = Msg;
    type Args = Args;
    type State = State;

    async fn pre_start(_: &Context<Msg>, args: Args) -> Result<State, ActorError> {
        let name = &args.name;
        let (incarnation, start) = {
            let mut records = args.log.lock();
            assert!(records.running.insert(name.clone()), "two of {name} run at once");
            let incarnation = records.incarnations.entry(name.clone()).or_default();
            *incarnation += 1;
            let incarnation = *incarnation;
            (
                incarnation,
                records.starts.get_mut(name).and_then(VecDeque::pop_front),
            )
        };
        let guard = Guard(args.log.clone(), name.clone());
        match start {
            None => {}
            Some(Start::Fail) => return Err(ActorError("it cannot start".into())),
            Some(Start::Panic) => panic!("panic at the start"),
            Some(Start::Hang) => std::future::pending().await,
            Some(Start::Slow(time)) => tokio::time::sleep(time).await,
        }
        args.log.write(format!("+{name}"));
        Ok(State {
            args,
            incarnation,
            _guard: guard,
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        let name = &state.args.name;
        match msg {
            Msg::Ping(reply) => reply.send(state.incarnation),
            Msg::Slow(time, reply) => {
                tokio::time::sleep(time).await;
                reply.send(state.incarnation);
            }
            Msg::Note(number) => state.write(&format!("{name}:{number}")),
            Msg::Forget(reply) => drop(reply),
            Msg::Panic => panic!("panic of {name}"),
            Msg::Fail => return Err(ActorError(format!("error of {name}"))),
            Msg::Hang => std::future::pending().await,
            Msg::Block(end) => {
                state.write("blocked");
                let _ = end.recv();
            }
            Msg::Stop => ctx.stop(),
            Msg::Passivate => ctx.passivate(),
        }
        Ok(())
    }

    async fn configure(_: &Context<Msg>, settings: &Settings, state: &mut State) -> Result<(), ActorError> {
        state.args.setting = setting(settings);
        state.write(&format!("{}={}", state.args.name, state.args.setting));
        Ok(())
    }

    async fn drain(_: &Context<Msg>, _: Instant, state: &mut State) -> Result<Drained, ActorError> {
        let name = &state.args.name;
        state.write(&format!("drain {name}"));
        Ok(state
            .args
            .log
            .lock()
            .drains
            .get(name)
            .copied()
            .unwrap_or(Drained::Now))
    }

    fn inspect(state: &State) -> Inspection {
        let thread = std::thread::current().name().unwrap_or_default().to_owned();
        Inspection::default()
            .with("incarnation", state.incarnation)
            .with("setting", state.args.setting)
            .with("thread", thread)
    }
}

/// Settings of a supervisor whose children vary: a number, and names and kinds of the wanted children.
#[derive(Clone, Debug)]
pub(crate) struct Wanted(pub(crate) u32, pub(crate) Vec<(String, String)>);

/// Settings are a number, or [`Wanted`].
fn setting(settings: &Settings) -> u32 {
    let wanted = settings.try_of::<Wanted>().map(|wanted| wanted.0);
    settings.try_of::<u32>().copied().or(wanted).unwrap_or(0)
}

/// A root that allows nine restarts a minute.
pub(crate) fn root() -> Supervisor {
    Supervisor::root(Strategy::OneForOne).intensity(9, LONG)
}

/// Starts a tree with the setting 1.
pub(crate) async fn start(root: Supervisor) -> Running {
    supervision::start(root, Settings::new(1_u32)).await.unwrap()
}

/// Waits until something holds.
pub(crate) async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    for _ in 0..100_000 {
        if holds() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    panic!("never came true: {what}");
}

pub(crate) fn row(running: &Running, path: &str) -> Row {
    running.tree(path).swap_remove(0)
}

pub(crate) fn phase(running: &Running, path: &str) -> Option<Phase> {
    running.tree(path).first().map(|row| row.phase)
}

/// Waits until the actor at a path is in a phase.
pub(crate) async fn reaches(running: &Running, path: &str, wanted: Phase) {
    until(&format!("{path} is {wanted:?}"), || {
        phase(running, path) == Some(wanted)
    })
    .await;
}

/// The paths at and below a path.
pub(crate) fn paths(running: &Running, path: &str, depth: usize) -> Vec<String> {
    running
        .tree_to(path, depth)
        .into_iter()
        .map(|row| row.path)
        .collect()
}

/// The number of the incarnation that answers. Asks again while the question was certainly not begun: it may have waited
/// behind a message that crashed.
pub(crate) async fn ping(address: &Address<Msg>) -> u32 {
    for _ in 0..100 {
        match address.call(LONG, Msg::Ping).await {
            Ok(incarnation) => return incarnation,
            Err(CallError::Unavailable) => {}
            Err(CallError::Unknown) => panic!("a ping was begun and not answered"),
        }
    }
    panic!("{address:?} stays unavailable");
}

/// Sends a message that takes this long to handle, and returns when it was sent.
pub(crate) async fn call_slow(
    address: &Address<Msg>,
    time: Duration,
) -> tokio::task::JoinHandle<Result<u32, CallError>> {
    let to = address.clone();
    let call = tokio::spawn(async move { to.call(LONG, |reply| Msg::Slow(time, reply)).await });
    while address.depth() == 0 {
        tokio::task::yield_now().await;
    }
    call
}

/// An address behind which no actor will start says so at once.
pub(crate) async fn is_closed(address: &Address<Msg>) -> bool {
    let before = Instant::now();
    address.call(LONG, Msg::Ping).await == Err(CallError::Unavailable) && before.elapsed() < seconds(1)
}

/// Shuts a tree down without haste.
pub(crate) async fn shut_down(running: &Running) {
    running.drain(Instant::now() + LONG).await.unwrap();
}
