//! Serves the administration socket, with a task for each connection.
//!
//! Supervised by the root (permanent). When this actor dies, its connections are closed, but a change in progress is completed and
//! recorded in the audit log. New connections wait in the kernel's backlog.
//!
//! A panic in a request is listed as a crash, but ends only that request. Otherwise any local user could send requests that use up the
//! restart limit of the root supervisor.

use std::{
    future::pending,
    io,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use connection::listener::socket::{is_exhausted, is_transient};
use operation_schema::{
    Problem,
    protocol::{End, Frame, JsonAnswer, MAX_REQUEST, Request, to_line},
};
use runtime::admin::{AdminContext, Caller, Input, Output};
use supervision::{Actor, ActorError, Context, Drained, Inspection, Tasks, catching, report_panic};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::{
        UnixListener, UnixStream,
        unix::{OwnedReadHalf, OwnedWriteHalf},
    },
    runtime::{Builder, Handle, Runtime},
    sync::mpsc,
    task::AbortHandle,
    time::{Instant, timeout},
};

use super::{
    role::{self, PeerUser},
    socket::LocalSocket,
    table,
};

/// The maximum number of open connections. At the limit, a new connection closes the oldest idle connection.
pub const MAX_CONNECTIONS: usize = 64;

/// How long a connection may be idle. Our client opens one for each request.
const IDLE_LIMIT: Duration = Duration::from_secs(60);

/// How long a client may take to read a part of an answer.
const WRITE_LIMIT: Duration = Duration::from_secs(30);

/// How many chunks of a request's input are buffered for its operation. When the buffer is full, the client has to wait.
const INPUT_PIECES: usize = 8;
const INPUT_PIECE_BYTES: usize = 64 << 10;

/// The pause when the system has no file descriptor or memory left for another connection.
const EXHAUSTED_PAUSE: Duration = Duration::from_millis(50);

/// A separate Tokio runtime with one thread, so that administration commands are answered even when the threads that handle mail are
/// overloaded.
#[derive(Debug)]
pub struct ShellRuntime {
    /// The handle for spawning tasks on this runtime.
    pub handle: Handle,
    runtime: Option<Runtime>,
}

impl ShellRuntime {
    /// Starts the runtime and its thread.
    ///
    /// # Errors
    /// Fails if the system has no thread or file descriptor left.
    pub fn start() -> io::Result<Self> {
        let mut builder = Builder::new_multi_thread();
        let builder = builder.worker_threads(1).thread_name("angarium-shell");
        let runtime = builder.enable_all().build()?;
        Ok(Self {
            handle: runtime.handle().clone(),
            runtime: Some(runtime),
        })
    }
}

impl Drop for ShellRuntime {
    fn drop(&mut self) {
        // Dropping a runtime blocks until it has stopped, which Tokio forbids inside a task of another runtime.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// Kept for compatibility: the server sends none of these messages.
pub enum Msg {
    /// The listening socket has failed.
    Failed(String),
}

/// The start arguments of the [`Shell`] actor.
#[derive(Clone)]
pub struct Args {
    /// The administration socket, which is already bound.
    pub socket: LocalSocket,
    /// The store, the configuration and the services that operations use.
    pub context: AdminContext,
    /// The runtime on which connections are served; see [`ShellRuntime`].
    pub runtime: Handle,
}

/// The actor that accepts connections on the administration socket.
pub struct Shell;

/// The state of the [`Shell`] actor.
pub struct State {
    socket: LocalSocket,
    /// The accepting task, which owns the connections.
    accepting: Tasks,
}

impl Actor for Shell {
    const CLASS: &'static str = "shell";
    type Msg = Msg;
    type Args = Args;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, args: Args) -> Result<State, ActorError> {
        let socket = args.socket.clone();
        let runtime = args.runtime.clone();
        let listener = {
            let _entered = runtime.enter();
            args.socket.listen().map_err(ActorError::because)?
        };

        let mut accepting = ctx.tasks().on(runtime);
        accepting.spawn_fallible("accept", accept(listener, args.context));
        Ok(State { socket, accepting })
    }

    async fn handle(_: &Context<Msg>, Msg::Failed(why): Msg, _: &mut State) -> Result<(), ActorError> {
        Err(ActorError(why))
    }

    async fn drain(_: &Context<Msg>, _: Instant, state: &mut State) -> Result<Drained, ActorError> {
        state.accepting.clear();
        Ok(Drained::Now)
    }

    fn inspect(state: &State) -> Inspection {
        Inspection::default().with("path", state.socket.path().display().to_string())
    }
}

/// An open connection.
struct AdminConnection {
    task: AbortHandle,
    /// True while an operation runs on this connection. A busy connection is never closed to make room for a new one.
    is_busy: Arc<AtomicBool>,
}

async fn accept(listener: UnixListener, context: AdminContext) -> Result<(), ActorError> {
    let mut tasks = Tasks::nested();
    let mut open: Vec<AdminConnection> = Vec::new();
    loop {
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(why) if is_transient(&why) => continue,
            Err(why) if is_exhausted(&why) => {
                tracing::warn!(target: "angarium::shell", %why, "cannot accept a connection");
                tokio::time::sleep(EXHAUSTED_PAUSE).await;
                continue;
            }
            Err(error) => return Err(ActorError(format!("cannot accept: {error}"))),
        };

        open.retain(|connection| !connection.task.is_finished());
        if open.len() >= MAX_CONNECTIONS {
            let is_idle = |connection: &AdminConnection| !connection.is_busy.load(Relaxed);
            match open.iter().position(is_idle) {
                Some(oldest) => open.remove(oldest).task.abort(),
                None => {
                    let end: End = Problem::failed("too many administrators are connected").into();
                    drop(stream.try_write(to_line(&Frame::End(end)).as_bytes()));
                    continue;
                }
            }
        }
        let (context, is_busy) = (context.clone(), Arc::new(AtomicBool::new(false)));
        let busy = Arc::clone(&is_busy);
        let task = tasks.spawn("connection", async move {
            // An I/O error is ignored, because clients may go away at any time.
            if let Err(panic) = catching(pin!(serve(stream, &context, &busy))).await {
                report_panic("shell connection", panic);
            }
        });
        open.push(AdminConnection { task, is_busy });
    }
}

/// Answers the requests of one connection, one after the other.
async fn serve(stream: UnixStream, context: &AdminContext, is_busy: &AtomicBool) -> io::Result<()> {
    let peer = PeerUser::of(&stream)?;
    let (reader, mut writer) = stream.into_split();
    let mut reader = BufReader::new(reader);
    while let Some(line) = timeout(IDLE_LIMIT, read_line(&mut reader)).await?? {
        is_busy.store(true, Relaxed);
        let started = Instant::now();
        let (end, is_last) = match Request::read(&line, crate::table::is_content) {
            Ok(request) => {
                // Close the connection after a request with input, so that unread input is not mistaken for the next request.
                let is_last = table::has_input(&request.operation);
                let end = answer(context, peer, request, &mut reader, &mut writer).await?;
                (end, is_last)
            }
            Err(problem) => (problem.into(), true),
        };
        telemetry::SHELL_REQUESTS_TIME.took(started.elapsed());
        match end.error {
            None => telemetry::SHELL_REQUESTS_DONE.count(1),
            Some(_) => telemetry::SHELL_REQUESTS_FAILED.count(1),
        }
        write(&mut writer, &to_line(&Frame::End(end))).await?;
        if is_last {
            break;
        }
        is_busy.store(false, Relaxed);
    }
    Ok(())
}

/// Reads a request line, without its newline. Returns `None` when the client has closed the connection. A line longer than
/// `MAX_REQUEST` is truncated.
async fn read_line(reader: &mut BufReader<OwnedReadHalf>) -> io::Result<Option<Vec<u8>>> {
    let mut line = Vec::new();
    let mut bounded = reader.take(MAX_REQUEST as u64 + 2);
    bounded.read_until(b'\n', &mut line).await?;
    let is_whole = line.pop_if(|last| *last == b'\n').is_some();
    Ok((is_whole || line.len() > MAX_REQUEST).then_some(line))
}

/// Runs an operation, and streams the parts of its answer to the client. The operation is aborted when the client disconnects, or when
/// a reload takes away the user's role.
async fn answer(
    context: &AdminContext,
    peer: PeerUser,
    request: Request,
    reader: &mut BufReader<OwnedReadHalf>,
    writer: &mut OwnedWriteHalf,
) -> io::Result<End<JsonAnswer>> {
    let mut config = context.config();
    let not_allowed = || Problem::not_allowed("you may not use this server");
    let Some(caller) = role::caller(peer, &config.shell).await else {
        tracing::warn!(target: "angarium::security", uid = peer.uid, "a user without a role used the shell");
        return Ok(not_allowed().into());
    };
    let role = caller.role;
    let (output, mut parts) = Output::channel();
    let has_input = table::has_input(&request.operation);
    let (pieces, input) = has_input.then(|| mpsc::channel(INPUT_PIECES)).unzip();
    let mut closed = pin!(read_until_closed(reader, pieces));

    let mut running = Tasks::nested();
    let operation = run_operation(context.clone(), caller, request, input, output);
    running.spawn_for_result("operation", operation);

    loop {
        let part = tokio::select! {
            biased;
            Some(part) = parts.recv() => part,
            Some(ended) = running.join_next() => {
                while let Ok(part) = parts.try_recv() {
                    write(writer, &part).await?;
                }
                return Ok(ended);
            }
            closed = &mut closed => return closed.and(Err(io::ErrorKind::UnexpectedEof.into())),
        };
        let now = context.config();
        if !Arc::ptr_eq(&config, &now) {
            if role::caller(peer, &now.shell)
                .await
                .is_none_or(|caller| caller.role < role)
            {
                return Ok(not_allowed().into());
            }
            config = now;
        }
        write(writer, &part).await?;
    }
}

/// Runs an operation. A panic in the operation is listed as a crash, and is returned to the client as an error.
async fn run_operation(
    context: AdminContext,
    caller: Caller,
    request: Request,
    input: Option<Input>,
    output: Output,
) -> End<JsonAnswer> {
    let name = request.operation.clone();
    let execution = pin!(table::execute_with_input(
        &context, caller, request, input, &output
    ));

    catching(execution).await.unwrap_or_else(|panic| {
        let problem = Problem::failed(format!("internal error: {panic}"));
        report_panic(&format!("operation {name}"), panic);
        problem.into()
    })
}

/// Forwards the input of a request, if it has any, to the channel `pieces`. Returns when the client has disconnected.
async fn read_until_closed(
    reader: &mut BufReader<OwnedReadHalf>,
    pieces: Option<mpsc::Sender<Vec<u8>>>,
) -> io::Result<()> {
    let Some(pieces) = pieces else {
        // An empty read means that the client has disconnected. Any data is a pipelined request, and stays in the buffer.
        if reader.fill_buf().await?.is_empty() {
            return Ok(());
        }
        return pending().await;
    };

    loop {
        let mut piece = Vec::with_capacity(INPUT_PIECE_BYTES);
        if reader.read_buf(&mut piece).await? == 0 {
            return Ok(());
        }
        if pieces.send(piece).await.is_err() {
            // The operation has stopped reading its input, and is about to answer.
            return pending().await;
        }
    }
}

async fn write(writer: &mut OwnedWriteHalf, line: &str) -> io::Result<()> {
    timeout(WRITE_LIMIT, writer.write_all(line.as_bytes())).await?
}
