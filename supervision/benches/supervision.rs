//! What supervision costs: messages through an address beside those of bare ractor, restarts, the rows of a tree.
#![expect(clippy::unwrap_used, reason = "a benchmark that cannot run should stop")]

use std::hint::black_box;
use std::sync::LazyLock;
use std::time::Duration;

use divan::Bencher;
use divan::counter::ItemsCount;
use ractor::{ActorProcessingErr, ActorRef, RpcReplyPort};
use supervision::{
    Actor, ActorError, Address, Context, Dynamic, Intensity, Reply, Restart, Running, Settings, Strategy,
    Supervisor,
};
use tokio::runtime::Runtime;

const MESSAGES: u64 = 10_000;
const DEADLINE: Duration = Duration::from_secs(10);

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().unwrap());

fn main() {
    divan::main();
}

/// Runs in a task: a loop in `block_on` would measure how the main thread is woken.
fn run<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> T {
    RUNTIME.block_on(async { tokio::spawn(task).await.unwrap() })
}

/// Answers, if asked, with the number of messages it has had.
struct Count(Option<Reply<u64>>);

struct Counter;

impl Actor for Counter {
    const CLASS: &'static str = "counter";
    type Msg = Count;
    type Args = ();
    type State = u64;

    async fn pre_start(_: &Context<Count>, (): ()) -> Result<u64, ActorError> {
        Ok(0)
    }

    async fn handle(_: &Context<Count>, Count(reply): Count, count: &mut u64) -> Result<(), ActorError> {
        *count += 1;
        if let Some(reply) = reply {
            reply.send(*count);
        }
        Ok(())
    }
}

struct BareCount(Option<RpcReplyPort<u64>>);

impl ractor::Message for BareCount {}

struct Bare;

impl ractor::Actor for Bare {
    type Msg = BareCount;
    type State = u64;
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<BareCount>, (): ()) -> Result<u64, ActorProcessingErr> {
        Ok(0)
    }

    async fn handle(
        &self,
        _: ActorRef<BareCount>,
        BareCount(reply): BareCount,
        count: &mut u64,
    ) -> Result<(), ActorProcessingErr> {
        *count += 1;
        if let Some(reply) = reply {
            let _ = reply.send(*count);
        }
        Ok(())
    }
}

/// Casts, of which each so many-th is a call that waits for its answer.
#[divan::bench(args = [1, MESSAGES])]
fn messages(bencher: Bencher<'_, '_>, call_each: u64) {
    let (_running, pool) = pool(0);
    let address = run(async move { started(&pool, "it").await });
    bencher.counter(ItemsCount::new(MESSAGES)).bench_local(|| {
        let address = address.clone();
        run(async move {
            for number in 1..=MESSAGES {
                if number % call_each == 0 {
                    let asked = address.call(DEADLINE, |reply| Count(Some(reply)));
                    black_box(asked.await.unwrap());
                } else {
                    address.cast(Count(None)).unwrap();
                }
            }
        });
    });
}

#[divan::bench(args = [1, MESSAGES])]
fn messages_of_bare_ractor(bencher: Bencher<'_, '_>, call_each: u64) {
    let actor = run(async { ractor::Actor::spawn(None, Bare, ()).await.unwrap().0 });
    bencher.counter(ItemsCount::new(MESSAGES)).bench_local(|| {
        let actor = actor.clone();
        run(async move {
            for number in 1..=MESSAGES {
                if number % call_each == 0 {
                    let asked = ractor::call_t!(actor, |reply| BareCount(Some(reply)), 10_000);
                    black_box(asked.unwrap());
                } else {
                    actor.send_message(BareCount(None)).unwrap();
                }
            }
        });
    });
}

/// Starts a child and waits until it runs, because a cast fails before that.
async fn started(pool: &Dynamic<Counter>, key: &str) -> Address<Count> {
    let address = pool.start(key, |_| ()).unwrap();
    address.call(DEADLINE, |reply| Count(Some(reply))).await.unwrap();
    address
}

/// A tree with a pool of so many running children.
fn pool(children: usize) -> (Running, Dynamic<Counter>) {
    run(async move {
        let often = Intensity::new(u32::MAX, Duration::from_secs(1));
        let pool = Dynamic::<Counter>::new("pool", usize::MAX, Restart::Transient, often);
        let root = Supervisor::root(Strategy::OneForOne).child(&pool);
        let running = supervision::start(root, Settings::default()).await.unwrap();
        let start = |key: usize| pool.start(key.to_string(), |_| ()).unwrap();
        for address in (0..children).map(start).collect::<Vec<_>>() {
            address.call(DEADLINE, |reply| Count(Some(reply))).await.unwrap();
        }
        (running, pool)
    })
}

/// From the kill until the successor answers. Each child is killed once: a second restart would wait.
#[divan::bench(sample_count = 1000)]
fn restart(bencher: Bencher<'_, '_>) {
    let (running, pool) = pool(0);
    let mut key = 0;
    let with_child = bencher.with_inputs(|| {
        key += 1;
        let (key, pool) = (key.to_string(), pool.clone());
        run(async move { (format!("/pool/{key}"), started(&pool, &key).await) })
    });
    with_child.bench_local_values(|(path, address)| {
        let running = running.clone();
        run(async move {
            running.kill(&path).unwrap();
            while address.call(DEADLINE, |reply| Count(Some(reply))).await != Ok(1) {}
        });
    });
}

#[divan::bench(args = [1_000, 100_000], sample_count = 10)]
fn tree(bencher: Bencher<'_, '_>, children: usize) {
    let (running, _pool) = pool(children);
    let rows = bencher.counter(ItemsCount::new(children));
    rows.bench_local(|| running.tree("/"));
}
