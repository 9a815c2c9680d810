//! A ManageSieve session: runs the server of one connection, and reads and changes scripts for it.
//!
//! If it crashes, the current command gets `NO (TRYLATER)`; its change is made wholly or not at all.
//!
//! An app password for IMAP also works for ManageSieve, because mail clients send the same password to both.

use std::{fmt::Display, net::SocketAddr, sync::Arc};

use config::{Config, Listener};
use connection::{
    ConnectionState, ExpectedInput, Input, Next, ProtocolInfo, Security, Session, SessionContext,
    SessionSettings, Turn,
    listener::refusal::RefusalReplies,
    sasl::{Logins, Sasl},
    trace::TracedProtocol,
};
use limits::Offence;
use managesieve::{
    ManageSieveEvent, ManageSieveServer, ManageSieveSettings, ScriptAnswer, ScriptRefusal, ScriptRequest,
};
use message::{AccountId, TenantId};
use runtime::node::Node;
use store::{
    apply::Rejected,
    command::{ChangeScripts, Command, ScriptChange},
    propose::ProposeError,
    read::script::{read_script, script_list},
    record::{directory::Protocol, script::MAX_SCRIPTS},
    view::View,
};
use supervision::{ActorError, Address, Inspection};

/// The settings of the sessions of a listener.
#[must_use]
pub fn settings(
    config: &Config,
    listener: &Listener,
    security: &Security,
) -> SessionSettings<ManageSieveSettings> {
    SessionSettings::new(config, listener, |mechanisms| ManageSieveSettings {
        starttls: security.is_starttls(),
        mechanisms,
        extensions: sieve::EXTENSIONS,
        max_redirects: sieve::MAX_REDIRECTS,
        max_script: sieve::MAX_SCRIPT_OCTETS,
        max_errors: config.imap.max_errors,
        max_failed_logins: config.imap.max_failed_logins,
        login_timeout: config.imap.login_timeout,
        idle_timeout: config.imap.idle_timeout,
    })
}

/// The state of a session after it has handled a command. A crashed session continues from this state.
#[derive(Clone, Debug)]
struct Checkpoint(ManageSieveServer);

impl connection::Checkpoint for Checkpoint {
    fn is_ready(&self, input: &[u8]) -> bool {
        self.0.is_ready(input)
    }

    fn expects(&self) -> ExpectedInput {
        match &self.0 {
            server if server.is_authenticating() => ExpectedInput::Credentials,
            server if server.is_discarding() => ExpectedInput::Data,
            _ => ExpectedInput::Command,
        }
    }
}

/// What every session of a listener needs.
pub struct Parts {
    /// Limits and mechanisms.
    pub settings: SessionSettings<ManageSieveSettings>,
    /// Store, clock, ids and threads.
    pub node: Node,
    /// The accounts, log-ins and rate limits.
    pub logins: Logins,
    /// Tells deliveries which accounts have scripts.
    pub directory_keeper: Address<directory::Msg>,
}

/// A ManageSieve session.
pub struct ManageSieveSession {
    parts: Arc<Parts>,
    connection: Arc<ConnectionState>,
    server: ManageSieveServer,
    sasl: Sasl,
}

impl Session for ManageSieveSession {
    type Parts = Parts;

    const PROTOCOL: &'static ProtocolInfo = &ProtocolInfo {
        class: "managesieve_session",
        traced: TracedProtocol::ManageSieve,
        session_lost: b"BYE (TRYLATER) \"local error\"\r\n",
        refusals: RefusalReplies {
            too_busy: b"BYE (TRYLATER) \"too busy\"\r\n",
            banned: b"BYE (TRYLATER) \"your address is refused at present\"\r\n",
            unavailable: b"BYE (TRYLATER) \"service not available\"\r\n",
        },
        opened: &telemetry::MANAGESIEVE_CONNECTIONS_OPENED,
        open: &telemetry::MANAGESIEVE_CONNECTIONS_OPEN,
        keepalive: false,
        quick_ack: true,
    };

    fn start(parts: Arc<Parts>, connection: Arc<ConnectionState>) -> Self {
        let server = match connection.checkpoint() {
            Some(Checkpoint(server)) => server.recover(connection.is_interrupted()),
            None => {
                let settings = parts
                    .settings
                    .for_client(connection.peer.ip(), &parts.logins.directory);
                ManageSieveServer::new(settings, connection.security(), parts.node.clock.tick())
            }
        };
        Self {
            sasl: Sasl::new(&parts.logins, &connection, Protocol::ManageSieve),
            parts,
            connection,
            server,
        }
    }

    async fn turn(&mut self, _: &SessionContext, input: Input) -> Result<Turn, ActorError> {
        let (parts, connection, server) = (&self.parts, &self.connection, &mut self.server);
        let (now, errors) = (parts.node.clock.tick(), server.errors());
        let has_lost_login = server.account().is_some() && parts.logins.has_ended(connection);
        let mut consumed = 0;
        match input {
            _ if has_lost_login => server.shut_down("your log-in has ended"),
            Input::Bytes(bytes) => consumed = server.receive(&bytes, now),
            Input::Secured => server.tls_established(connection.security()),
            Input::Timeout => server.timeout(now),
            Input::Start | Input::Continue | Input::Drain | Input::Wake | Input::Gone => {}
        }
        match server.poll() {
            Some(ManageSieveEvent::Login(request)) => server.answer_login(self.sasl.step(request).await),
            Some(ManageSieveEvent::Script(account, request)) => {
                server.answer_script(execute(parts, connection.peer, account, request).await);
            }
            None => {}
        }
        if server.errors() > errors {
            let limits = &parts.logins.limits;
            limits.offence(connection.peer.ip(), Offence::ErrorReply);
        }
        if connection.is_draining() {
            server.shut_down("shutting down");
        }
        Ok(Turn {
            consumed,
            output: server.output().into(),
            next: match (server.has_ended(), server.awaits_tls()) {
                (true, _) => Next::Close,
                (false, true) => Next::StartTls,
                (false, false) => Next::Read,
            },
            deadline: server.deadline(),
        })
    }

    fn checkpoint(&self) -> Box<dyn connection::Checkpoint> {
        Box::new(Checkpoint(self.server.clone()))
    }

    fn inspect(&self) -> Inspection {
        let account = self.server.account();
        let activity = account.map_or("waits for a log-in", |_| "waits for a command");
        self.sasl.inspect(account).with("state", activity)
    }
}

async fn execute(
    parts: &Parts,
    peer: SocketAddr,
    account: AccountId,
    request: ScriptRequest,
) -> Result<ScriptAnswer, ScriptRefusal> {
    let tenant = parts.logins.directory.snapshot().tenant(account);
    let tenant = tenant.ok_or(ScriptRefusal::Temporary)?;
    let prepared = parts.node.read_for(account, move |store| {
        prepare(&store.snapshot(), tenant, account, request)
    });
    let change = match prepared.await.map_err(temporary)?? {
        Prepared::Answer(answer) => return Ok(answer),
        Prepared::Change(change) => change,
    };
    let what = crate::operations::describe(&change);
    let command = Command::ChangeScripts(ChangeScripts {
        tenant,
        account,
        change,
    });
    directory::publish(&parts.node, Some(&parts.directory_keeper), command)
        .await
        .map_err(|why| match why {
            ProposeError::Rejected(Rejected::NoSuchScript) => ScriptRefusal::Missing,
            ProposeError::Rejected(Rejected::Exists(_)) => ScriptRefusal::Exists,
            ProposeError::Rejected(Rejected::ScriptIsActive) => ScriptRefusal::Active,
            // The protocol has checked the name and the size, so `TooLarge` can only mean too many scripts.
            ProposeError::Rejected(Rejected::TooLarge { .. }) => ScriptRefusal::TooMany,
            why => temporary(why),
        })?;
    parts.logins.directory.script_failures.forget(account);
    // Record the change in the account's access history, because whoever steals a password often adds a redirect.
    parts
        .logins
        .recorder
        .record(tenant, account, format!("ManageSieve: {what}"), peer.ip());
    tracing::info!(target: "angarium::security", %peer, %account, what, "scripts were changed over ManageSieve");
    Ok(ScriptAnswer::Done)
}

/// What is left to do for a request.
enum Prepared {
    Answer(ScriptAnswer),
    Change(ScriptChange),
}

/// Reads and compiles what a request needs. Blocks.
fn prepare(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    request: ScriptRequest,
) -> Result<Prepared, ScriptRefusal> {
    use Prepared::{Answer, Change};
    // The list is also read before a change, so that the committer need not wait for the disk.
    let list = script_list(view, tenant, account).map_err(temporary)?;
    if let ScriptRequest::Check(source) | ScriptRequest::Put(_, source) = &request {
        crate::check(source).map_err(|why| ScriptRefusal::Invalid(why.to_string()))?;
    }
    Ok(match request {
        ScriptRequest::List => Answer(ScriptAnswer::Names(Vec::from_iter(list.names), list.active)),
        ScriptRequest::Get(name) => {
            let source = read_script(view, tenant, account, &name).map_err(temporary)?;
            Answer(ScriptAnswer::Source(source.ok_or(ScriptRefusal::Missing)?))
        }
        ScriptRequest::HaveSpace(name, _)
            if list.names.len() >= MAX_SCRIPTS && !list.names.contains(&name) =>
        {
            return Err(ScriptRefusal::TooMany);
        }
        ScriptRequest::HaveSpace(..) | ScriptRequest::Check(_) => Answer(ScriptAnswer::Done),
        ScriptRequest::Put(name, source) => Change(ScriptChange::Put {
            name,
            source,
            activate: false,
        }),
        ScriptRequest::Activate(name) => Change(ScriptChange::Activate(name)),
        ScriptRequest::Rename(old, new) => Change(ScriptChange::Rename(old, new)),
        ScriptRequest::Delete(name) => Change(ScriptChange::Delete(name)),
    })
}

fn temporary(why: impl Display) -> ScriptRefusal {
    tracing::warn!(target: "angarium::managesieve", %why, "cannot read or change scripts");
    ScriptRefusal::Temporary
}
