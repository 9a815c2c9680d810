//! The actor of a scanner: runs each scan as a task with a connection of its own, limits the connections, and has the circuit breaker.
//! At most one scan waits for each SMTP session.
//!
//! Supervised by `/scanners` (permanent). If it dies, its scans fail, their messages are treated as `on_failure` says, and the breaker
//! is closed again.

use std::{pin::pin, sync::Arc};

use config::{Config, Scanner, ScannerAddress, ScannerProtocol, print_duration};
use net::Socket;
use parking_lot::Mutex;
use supervision::{Actor, ActorError, Context, Inspection, Reply, Settings, Subject, Tasks, catching};
use telemetry::SCANNERS_SCANS_TIME;
use tokio::{
    net::{TcpStream, UnixStream},
    sync::Semaphore,
    time::{Instant, timeout},
};

use crate::{
    ScanContent, ScanEnvelope, ScanError, breaker::CircuitBreaker, milter, requests, verdict::ScanVerdict,
};

pub(crate) enum Msg {
    Scan(
        Arc<ScanEnvelope>,
        Box<ScanContent>,
        Reply<Result<ScanVerdict, ScanError>>,
    ),
    /// The scan of this message has panicked.
    Crashed(String, Subject),
}

pub(crate) struct ScannerClient;

pub(crate) struct State {
    name: String,
    service: Arc<ScanService>,
    tasks: Tasks,
}

/// What the tasks share. It is replaced when the settings of the scanner change.
struct ScanService {
    settings: Scanner,
    connections: Semaphore,
    breaker: Mutex<CircuitBreaker>,
}

impl Actor for ScannerClient {
    const CLASS: &'static str = "scanner";
    type Msg = Msg;
    type Args = String;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, name: String) -> Result<State, ActorError> {
        // A scanner that is just being removed has no address, so its scans fail.
        let settings = ctx.settings().of::<Config>().scanners.get(&name).cloned();
        Ok(State {
            name,
            service: ScanService::new(settings.unwrap_or_default()),
            tasks: ctx.tasks(),
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        match msg {
            Msg::Scan(envelope, content, reply) => {
                let (service, actor) = (Arc::clone(&state.service), ctx.address());
                let subject = Subject::new("message", u128::from_be_bytes(envelope.id.id().to_bytes()));
                state.tasks.spawn("scan", async move {
                    // One message must not end the scans of others.
                    match catching(pin!(service.scan(&envelope, &content))).await {
                        Ok(result) => reply.send(result),
                        Err(panic) => _ = actor.cast(Msg::Crashed(panic, subject)),
                    }
                });
            }
            Msg::Crashed(panic, subject) => ctx.task_crashed(panic, subject),
        }
        Ok(())
    }

    async fn configure(_: &Context<Msg>, settings: &Settings, state: &mut State) -> Result<(), ActorError> {
        let scanner = settings.of::<Config>().scanners.get(&state.name);
        if let Some(changed) = scanner.filter(|it| **it != state.service.settings) {
            state.service = ScanService::new(changed.clone());
        }
        Ok(())
    }

    /// The command `today` reads the field "failure" of this inspection.
    fn inspect(state: &State) -> Inspection {
        let ScanService {
            settings,
            connections,
            breaker,
        } = &*state.service;
        let breaker = breaker.lock();
        Inspection::default()
            .with("protocol", settings.protocol.word())
            .with("address", settings.address.as_ref().map(ToString::to_string))
            .with(
                "connections",
                settings.max_connections as usize - connections.available_permits(),
            )
            .with("breaker", if breaker.is_open() { "open" } else { "closed" })
            .with("failure", breaker.failure.clone())
    }
}

impl ScanService {
    fn new(settings: Scanner) -> Arc<Self> {
        Arc::new(Self {
            connections: Semaphore::new(settings.max_connections as usize),
            breaker: Mutex::default(),
            settings,
        })
    }

    async fn scan(&self, envelope: &ScanEnvelope, content: &ScanContent) -> Result<ScanVerdict, ScanError> {
        let limit = self.settings.timeout;
        if !self.breaker.lock().admits(Instant::now()) {
            return Err(ScanError::Local("its circuit breaker is open".to_owned()));
        }
        let Ok(Ok(_permit)) = timeout(limit, self.connections.acquire()).await else {
            return Err(ScanError::Local("all its connections are in use".to_owned()));
        };
        let began = Instant::now();
        let too_slow = |_| {
            Err(ScanError::Unavailable(format!(
                "no answer in {}",
                print_duration(limit)
            )))
        };
        let result = timeout(limit, self.ask(envelope, content))
            .await
            .unwrap_or_else(too_slow);
        SCANNERS_SCANS_TIME.took(began.elapsed());
        self.breaker.lock().record(result.as_ref().err(), Instant::now());
        result
    }

    async fn ask(&self, envelope: &ScanEnvelope, content: &ScanContent) -> Result<ScanVerdict, ScanError> {
        let socket: Socket = match &self.settings.address {
            Some(ScannerAddress::Unix(path)) => Box::new(UnixStream::connect(path).await?),
            Some(ScannerAddress::Tcp(endpoint)) => {
                let stream = TcpStream::connect(endpoint.to_string()).await?;
                stream.set_nodelay(true)?;
                Box::new(stream)
            }
            None => return Err(ScanError::Local("it is not configured".to_owned())),
        };
        let action = self.settings.action;
        match self.settings.protocol {
            ScannerProtocol::Rspamd => requests::rspamd(socket, envelope, content, action).await,
            ScannerProtocol::Spamd => requests::spamd(socket, content, action).await,
            ScannerProtocol::Clamd => requests::clamd(socket, content, action).await,
            ScannerProtocol::Milter => milter::scan(socket, envelope, content).await,
        }
    }
}
