//! Both ends of a link on a simulated line, in paused time. The line's router has a queue without a limit.
//!
//! yamux grows its receive windows by the real clock. Tests that need a fast line therefore use many streams, or
//! [`Network::with_growing_windows`].

use std::{
    collections::VecDeque,
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
};

use parking_lot::Mutex;
use tokio::{
    io::{ReadHalf, WriteHalf},
    task::JoinSet,
    time::{Instant, sleep, sleep_until, timeout},
};

use super::*;

const ROUND_TRIP: Duration = Duration::from_millis(30);
const SECOND: Duration = Duration::from_secs(1);

/// One direction of the line.
#[derive(Clone, Copy)]
struct Line {
    megabits: f64,
    delay: Duration,
    /// Each packet is delayed by up to this much more. Packets stay in order.
    jitter: Duration,
    /// Whether the sender's TCP holds bytes back in a [`SlowStart`].
    has_slow_start: bool,
}

impl Line {
    fn of(megabits: u32) -> Self {
        Self {
            megabits: megabits.into(),
            delay: ROUND_TRIP / 2,
            jitter: Duration::ZERO,
            has_slow_start: false,
        }
    }
}

/// The slow start of TCP, which Linux repeats after each idle time. The line loses nothing, so the slow start never ends.
#[derive(Default)]
struct SlowStart {
    window: usize,
    in_flight: usize,
    /// The time at which each packet in flight will be acknowledged, and its size.
    acknowledgements: VecDeque<(Instant, usize)>,
}

impl SlowStart {
    const INITIAL_WINDOW: usize = 14_600;

    async fn wait_for_room(&mut self) {
        if self
            .acknowledgements
            .back()
            .is_none_or(|(time, _)| time.elapsed() > SECOND / 5)
        {
            *self = Self {
                window: Self::INITIAL_WINDOW,
                ..Self::default()
            };
        }
        while let Some(&(time, bytes)) = self.acknowledgements.front()
            && (time <= Instant::now() || self.in_flight >= self.window)
        {
            sleep_until(time).await;
            if 2 * self.in_flight > self.window {
                self.window += bytes;
            }
            self.in_flight -= bytes;
            self.acknowledgements.pop_front();
        }
    }

    fn send(&mut self, bytes: usize, acknowledged: Instant) {
        self.in_flight += bytes;
        self.acknowledgements.push_back((acknowledged, bytes));
    }
}

async fn carry(mut from: ReadHalf<DuplexStream>, mut to: WriteHalf<DuplexStream>, line: Arc<Mutex<Line>>) {
    let (router, mut queue) = mpsc::unbounded_channel();
    let enqueue = async {
        let mut free_at = Instant::now();
        let mut slow_start = SlowStart::default();
        for number in 0_u32.. {
            let mut packet = Vec::with_capacity(16 << 10);
            if from.read_buf(&mut packet).await.unwrap() == 0 {
                return;
            }

            let line = *line.lock();
            if line.has_slow_start {
                slow_start.wait_for_room().await;
            }

            let transfer = Duration::from_secs_f64(packet.len() as f64 * 8e-6 / line.megabits);
            let jitter = line.jitter * (number * 37 % 101) / 100;
            free_at = free_at.max(Instant::now()) + transfer;
            let arrival = free_at + line.delay + jitter;
            slow_start.send(packet.len(), arrival + line.delay);
            router.send((arrival, packet)).unwrap();
        }
    };
    let deliver = async {
        while let Some((arrival, packet)) = queue.recv().await {
            sleep_until(arrival).await;
            if to.write_all(&packet).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        biased;
        () = enqueue => {}
        () = deliver => {}
    }
}

/// Counts the bytes that pass a point.
#[derive(Clone, Default)]
struct Counter(Arc<AtomicUsize>);

impl Counter {
    fn add(&self, bytes: usize) {
        self.0.fetch_add(bytes, Relaxed);
    }

    fn get(&self) -> usize {
        self.0.load(Relaxed)
    }
}

/// What a user sees in some time.
#[derive(Debug)]
struct Figures {
    /// The speed of all downloads together.
    megabits: f64,
    slowest_command: Duration,
}

struct Network {
    from_home: Arc<Mutex<Line>>,
    to_home: Arc<Mutex<Line>>,
    edge: Opener,
    accepted_at_home: mpsc::UnboundedReceiver<Stream>,
    downloaded: Counter,
    tasks: JoinSet<()>,
}

impl Network {
    fn new(protocol: Protocol, line: Line) -> Self {
        let mut tasks = JoinSet::new();
        let from_home = Arc::new(Mutex::new(line));
        let to_home = Arc::new(Mutex::new(line));
        let (home_socket, home_end) = duplex(1 << 16);
        let (edge_socket, edge_end) = duplex(1 << 16);
        let (sent_by_home, for_home) = split(home_end);
        let (sent_by_edge, for_edge) = split(edge_end);
        tasks.spawn(carry(sent_by_home, for_edge, Arc::clone(&from_home)));
        tasks.spawn(carry(sent_by_edge, for_home, Arc::clone(&to_home)));

        let (accept, accepted_at_home) = mpsc::unbounded_channel();
        let (home_link, _) = Link::new(Mode::Client, protocol);
        let (edge_link, edge) = Link::new(Mode::Server, protocol);
        let accept = move |stream| accept.send(stream).unwrap();
        tasks.spawn(async move { drop(home_link.run(home_socket, accept).await) });
        tasks.spawn(async move { drop(edge_link.run(edge_socket, drop).await) });

        Self {
            from_home,
            to_home,
            edge,
            accepted_at_home,
            downloaded: Counter::default(),
            tasks,
        }
    }

    /// Makes the first ping of yamux take long by the real clock, so that every reader seems fast enough for a larger window.
    async fn with_growing_windows(protocol: Protocol, line: Line) -> Self {
        let network = Self::new(protocol, line);
        sleep(ROUND_TRIP / 3).await;
        std::thread::sleep(Duration::from_millis(300));
        sleep(ROUND_TRIP).await;
        network
    }

    /// Opens a stream, and returns its ends at home and on the edge.
    async fn connect(&mut self) -> (Stream, Stream) {
        let mut on_edge = self.edge.open().await.unwrap();
        on_edge.write_u8(0).await.unwrap();
        let mut at_home = self.accepted_at_home.recv().await.unwrap();
        at_home.read_u8().await.unwrap();
        (at_home, on_edge)
    }

    /// Writes pieces of this size without end.
    fn start_writing(&mut self, mut to: Stream, piece_bytes: usize) -> Counter {
        let written = Counter::default();
        let counter = written.clone();
        self.tasks.spawn(async move {
            let piece = vec![0; piece_bytes];
            while let Ok(bytes) = to.write(&piece).await {
                counter.add(bytes);
            }
        });
        written
    }

    fn start_reading(&mut self, mut from: Stream, counter: Counter) {
        self.tasks.spawn(async move {
            let mut buffer = vec![0; 16 << 10];
            while let Ok(bytes @ 1..) = from.read(&mut buffer).await {
                counter.add(bytes);
            }
        });
    }

    /// Starts downloads without end, and returns the bytes that home has written for each.
    async fn start_downloads(&mut self, count: usize) -> Vec<Counter> {
        let mut written = Vec::new();
        for _ in 0..count {
            let (at_home, on_edge) = self.connect().await;
            written.push(self.start_writing(at_home, 1 << 16));
            self.start_reading(on_edge, self.downloaded.clone());
        }
        written
    }

    /// Runs one command after the other for this long.
    async fn measure(&mut self, duration: Duration) -> Figures {
        let started = Instant::now();
        let downloaded_before = self.downloaded.get();
        let (mut at_home, mut on_edge) = self.connect().await;

        let mut slowest_command = Duration::ZERO;
        while started.elapsed() < duration {
            let sent = Instant::now();
            on_edge.write_all(&[0; 40]).await.unwrap();
            at_home.read_exact(&mut [0; 40]).await.unwrap();
            at_home.write_all(&[0; 200]).await.unwrap();
            on_edge.read_exact(&mut [0; 200]).await.unwrap();
            slowest_command = slowest_command.max(sent.elapsed());
        }

        let downloaded = self.downloaded.get() - downloaded_before;
        Figures {
            megabits: downloaded as f64 * 8e-6 / started.elapsed().as_secs_f64(),
            slowest_command,
        }
    }
}

/// Asserts that the downloads have nine tenths of the line, and that no command takes more than two round trips.
#[track_caller]
fn assert_full_and_quick(figures: &Figures, line: Line) {
    assert!(figures.megabits >= 0.9 * line.megabits, "{figures:?}");
    assert!(figures.slowest_command <= 4 * line.delay, "{figures:?}");
}

#[tokio::test(start_paused = true)]
async fn one_download_speeds_up_on_a_fast_line() {
    let line = Line::of(1000);
    let mut network = Network::with_growing_windows(Protocol::Paced, line).await;
    network.start_downloads(1).await;

    sleep(SECOND / 2).await;
    assert!(network.downloaded.get() > 20_000_000);
}

#[tokio::test(start_paused = true)]
async fn the_slow_start_of_tcp_is_not_taken_for_a_slow_line() {
    let line = Line {
        has_slow_start: true,
        ..Line::of(1000)
    };
    let mut network = Network::with_growing_windows(Protocol::Paced, line).await;

    for _ in 0..2 {
        let (at_home, mut on_edge) = network.connect().await;
        let started = Instant::now();
        network.start_writing(at_home, 1 << 16);
        on_edge.read_exact(&mut vec![0; 20_000_000]).await.unwrap();
        assert!(started.elapsed() < 20 * ROUND_TRIP, "{:?}", started.elapsed());

        drop(on_edge);
        sleep(SECOND).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_command_beside_downloads_takes_at_most_two_round_trips() {
    let line = Line::of(20);
    for downloads in [1, 8] {
        let mut network = Network::with_growing_windows(Protocol::Paced, line).await;
        network.start_downloads(downloads).await;
        assert_full_and_quick(&network.measure(13 * SECOND).await, line);
    }
}

#[tokio::test(start_paused = true)]
async fn downloads_share_the_line_evenly() {
    let mut network = Network::new(Protocol::Paced, Line::of(20));
    let written = network.start_downloads(4).await;
    let before = Vec::from_iter(written.iter().map(Counter::get));

    sleep(4 * SECOND).await;
    for (counter, before) in written.iter().zip(before) {
        assert!(counter.get() - before > 2_300_000);
    }
}

#[tokio::test(start_paused = true)]
async fn a_large_incoming_message_delays_neither_commands_nor_a_download() {
    let line = Line::of(20);
    let mut network = Network::with_growing_windows(Protocol::Paced, line).await;
    let (at_home, on_edge) = network.connect().await;
    let received = Counter::default();
    network.start_writing(on_edge, 1 << 16);
    network.start_reading(at_home, received.clone());

    let figures = network.measure(5 * SECOND).await;
    assert!(figures.slowest_command <= 2 * ROUND_TRIP, "{figures:?}");

    // Now a command meets a queue in each direction.
    network.start_downloads(1).await;
    let figures = network.measure(10 * SECOND).await;
    assert!(figures.slowest_command <= 4 * ROUND_TRIP, "{figures:?}");
    assert!(figures.megabits >= 16.0, "{figures:?}");
    assert!(received.get() > 15 * 2_000_000);
}

#[tokio::test(start_paused = true)]
async fn a_download_in_small_pieces_is_limited_too() {
    let mut network = Network::with_growing_windows(Protocol::Paced, Line::of(20)).await;
    let (at_home, on_edge) = network.connect().await;
    network.start_writing(at_home, 1000);
    network.start_reading(on_edge, network.downloaded.clone());

    let figures = network.measure(5 * SECOND).await;
    assert!(figures.megabits >= 18.0, "{figures:?}");
    assert!(figures.slowest_command <= 4 * ROUND_TRIP, "{figures:?}");
}

#[tokio::test(start_paused = true)]
async fn the_window_follows_the_speed_of_the_line() {
    let mut network = Network::new(Protocol::Paced, Line::of(20));
    network.start_downloads(8).await;

    for megabits in [200, 20, 100] {
        let line = Line::of(megabits);
        *network.from_home.lock() = line;
        sleep(SECOND).await;
        assert_full_and_quick(&network.measure(SECOND).await, line);
    }
}

#[tokio::test(start_paused = true)]
async fn the_window_follows_the_round_trip() {
    let mut network = Network::new(Protocol::Paced, Line::of(20));
    network.start_downloads(8).await;
    sleep(SECOND).await;

    for delay in [3 * ROUND_TRIP, ROUND_TRIP / 2] {
        let line = Line {
            delay,
            ..Line::of(20)
        };
        *network.from_home.lock() = line;
        *network.to_home.lock() = line;
        sleep(10 * SECOND).await;
        assert_full_and_quick(&network.measure(4 * SECOND).await, line);
    }
}

#[tokio::test(start_paused = true)]
async fn jitter_does_not_empty_the_line() {
    let line = Line {
        jitter: ROUND_TRIP,
        ..Line::of(100)
    };
    let mut network = Network::new(Protocol::Paced, line);
    network.start_downloads(8).await;

    sleep(SECOND).await;
    let figures = network.measure(5 * SECOND).await;
    assert!(figures.megabits >= 70.0, "{figures:?}");
}

#[tokio::test(start_paused = true)]
async fn a_client_that_reads_nothing_gets_no_larger_window_and_stops_nobody() {
    let line = Line::of(20);
    let mut network = Network::with_growing_windows(Protocol::Paced, line).await;
    let (at_home, _stalled) = network.connect().await;
    let written = network.start_writing(at_home, 1 << 16);

    network.start_downloads(1).await;
    assert_full_and_quick(&network.measure(5 * SECOND).await, line);
    assert_eq!(written.get(), DEFAULT_CREDIT as usize);
}

#[tokio::test(start_paused = true)]
async fn fast_clients_that_stall_share_one_limit_of_memory() {
    const CLIENTS: usize = 4;
    const READ_BYTES: usize = 24 << 20;

    let mut network = Network::with_growing_windows(Protocol::Paced, Line::of(1000)).await;
    let mut stalled = Vec::new();
    for _ in 0..CLIENTS {
        let (at_home, mut on_edge) = network.connect().await;
        let written = network.start_writing(at_home, 1 << 16);
        on_edge.read_exact(&mut vec![0; READ_BYTES]).await.unwrap();
        stalled.push((written, on_edge));
    }

    sleep(2 * SECOND).await;
    let buffered: usize = stalled
        .iter()
        .map(|(written, _)| written.get() - READ_BYTES)
        .sum();
    assert!(buffered <= WINDOW_GROWTH_BYTES + CLIENTS * DEFAULT_CREDIT as usize);
    assert!(network.measure(SECOND).await.slowest_command <= 2 * ROUND_TRIP);
}

#[tokio::test(start_paused = true)]
async fn a_write_that_is_given_up_stops_nobody() {
    let line = Line::of(20);
    let mut network = Network::new(Protocol::Paced, line);
    network.start_downloads(2).await;

    let (mut at_home, _on_edge) = network.connect().await;
    assert!(
        timeout(ROUND_TRIP, at_home.write_all(&[0; 200_000]))
            .await
            .is_err()
    );
    assert_full_and_quick(&network.measure(5 * SECOND).await, line);
}

#[tokio::test(start_paused = true)]
async fn a_stream_that_waits_for_its_turn_fails_when_the_link_ends() {
    let mut network = Network::new(Protocol::Paced, Line::of(1));
    let (mut at_home, _on_edge) = network.connect().await;
    let mut write = std::pin::pin!(at_home.write_all(&[0; 200_000]));
    assert!(timeout(ROUND_TRIP, &mut write).await.is_err());

    drop(network);
    assert!(timeout(SECOND, write).await.unwrap().is_err());
}

#[tokio::test(start_paused = true)]
async fn receive_windows_do_not_grow_for_a_side_that_does_not_pace() {
    let mut network = Network::with_growing_windows(Protocol::FixedWindows, Line::of(20)).await;
    let written = network.start_downloads(1).await.remove(0);

    sleep(3 * SECOND).await;
    assert!(network.downloaded.get() > 6_000_000);
    assert!(written.get() - network.downloaded.get() <= DEFAULT_CREDIT as usize);
}

#[tokio::test(start_paused = true)]
async fn an_answer_without_a_probe_ends_the_link() {
    let (stream, mut other_side) = duplex(64);
    let answer_twice = async {
        other_side.read_u8().await.unwrap();
        other_side.write_all(&[0xff; 16]).await.unwrap();
    };

    let pacer = Pacer::new();
    let (Err(error), ()) = tokio::join!(pacer.run(stream), answer_twice);
    assert!(error.to_string().contains("a probe that was not sent"));
}
