//! The supervisors of the configured listeners, each with an acceptor and its connections.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use config::{Config, Listener, Protocol};
use connection::{
    ConnectionStarter, Security, Session, SessionActor,
    listener::{
        acceptor::{Acceptor, AcceptorConfig, Connect, Entrance, MakeConfig},
        connection_limit::ConnectionLimit,
        proxy::Proxies,
        refusal::RefusalReplies,
    },
    sasl::{Logins, OpenIdProvider},
};
use http_listener::{Site, listener::WebListener, router::Router};
use imap_server::ImapSession;
use managesieve_server::session::ManageSieveSession;
use message::address::Domain;
use pages::AcmeChallenges;
use parking_lot::Mutex;
use pop3_server::Pop3Session;
use runtime::node::{MailScan, MailScanner, Node};
use smtp_server::{SmtpSession, direct::ListenerParts};
use store::{blob::SealedBlob, command::Spooled};
use supervision::{Actor, Dynamic, Restart, Settings, Strategy, Supervisor, child};

use super::{SESSION_INTENSITY, ServerParts, SessionServices};

impl SessionServices {
    fn logins(&self, config: &Config) -> Logins {
        Logins {
            authenticator: self.authenticator.clone(),
            directory: self.directory.clone(),
            default_domain: config.auth.default_domain.clone().map(Domain::Name),
            limits: self.limits.clone(),
            provider: OpenIdProvider::of(config).map(Arc::new),
            clock: self.clock,
            recorder: self.recorder.clone(),
        }
    }

    fn count_dmarc(&self, config: &Config) -> Option<sender_checks::CountDmarc> {
        let counter = config.outbound.dmarc_reports.then(|| self.dmarc.clone())?;
        Some(Box::new(move |results, client, applied| {
            counter.count(results, client, applied)
        }))
    }
}

/// Makes listeners, and for each configuration what their sessions share.
#[derive(Clone)]
pub(super) struct ListenerFactory {
    parts: ServerParts,
    shared: SessionServices,
    limit: ConnectionLimit,
}

impl MailScanner for ListenerFactory {
    fn scan<'a>(&'a self, spooled: &'a mut Spooled, text: &'a SealedBlob) -> MailScan<'a> {
        let parts = self.submission(&self.parts.admin.config());
        Box::pin(async move { smtp_server::composed::scan(&parts, spooled, text).await })
    }
}

impl ListenerFactory {
    pub(super) fn new(parts: &ServerParts, shared: &SessionServices) -> Self {
        Self {
            parts: parts.clone(),
            shared: shared.clone(),
            limit: parts.connections.clone(),
        }
    }

    /// The settings and services of a submission session, for mail of accounts that does not come through a listener.
    pub(super) fn submission(&self, config: &Config) -> smtp_server::Parts {
        let scanning = config
            .listeners
            .values()
            .find(|it| it.protocol == Protocol::Submission && !it.scanners.is_empty());
        let listener = Listener {
            protocol: Protocol::Submission,
            tls: config::TlsMode::None,
            scanners: scanning.map(|it| it.scanners.clone()).unwrap_or_default(),
            ..Listener::default()
        };
        smtp_server::Parts {
            relays: BTreeMap::new(),
            ..self.smtp(config, &listener, &Security::Plain)
        }
    }

    fn smtp(&self, config: &Config, listener: &Listener, security: &Security) -> smtp_server::Parts {
        let (node, shared) = (&self.parts.node, &self.shared);
        smtp_server::Parts {
            settings: smtp_server::settings(config, listener, security),
            proxies: listener.xclient_from.clone(),
            logins: shared.logins(config),
            screener: (listener.protocol == Protocol::Smtp).then(|| {
                Arc::new(sender_checks::Screener::new(
                    node,
                    config,
                    listener,
                    shared.count_dmarc(config),
                ))
            }),
            local_user: None,
            is_strict: config.smtp.strict,
            relays: if listener.protocol.has_relays() {
                config.relays.clone()
            } else {
                BTreeMap::new()
            },
            refusals: Some(shared.refusals.clone()),
            scanners: shared.scanners.chain(config, &listener.scanners),
            header: smtp_server::header_limits(config),
            max_hold: config.smtp.max_hold,
            home: config.server.hostname.clone(),
            node: node.clone(),
        }
    }

    fn site(&self, config: &Config) -> Arc<Site> {
        Arc::new(Site {
            admin: self.parts.admin.clone(),
            config: Arc::new(config.clone()),
            operations: shell::table::OPERATIONS,
            oidc: http_listener::login::LoginProvider::default(),
            logins: self.shared.logins(config),
        })
    }

    fn imap(&self, config: &Config, listener: &Listener, security: &Security) -> imap_server::Parts {
        let views = Arc::clone(&self.shared.views);
        views.set_budget(config.imap.view_cache.as_bytes() as usize);
        imap_server::Parts {
            settings: imap_server::settings(config, listener, security),
            node: self.parts.node.clone(),
            logins: self.shared.logins(config),
            index: self.shared.index.clone(),
            views,
            watchers: self.shared.watchers.clone(),
        }
    }

    fn managesieve(
        &self,
        config: &Config,
        listener: &Listener,
        security: &Security,
    ) -> managesieve_server::session::Parts {
        managesieve_server::session::Parts {
            settings: managesieve_server::session::settings(config, listener, security),
            node: self.parts.node.clone(),
            logins: self.shared.logins(config),
            directory_keeper: self.shared.directory_keeper.clone(),
        }
    }

    fn pop3(&self, config: &Config, listener: &Listener, security: &Security) -> pop3_server::Parts {
        // POP3 lists a mailbox from its view, and there may be no IMAP listener that sets the size of the view cache.
        let views = &self.shared.views;
        views.set_budget(config.imap.view_cache.as_bytes() as usize);
        pop3_server::Parts {
            settings: pop3_server::settings(config, listener, security),
            node: self.parts.node.clone(),
            logins: self.shared.logins(config),
            mailboxes: self.shared.tenants.find_mailbox(),
        }
    }

    /// The function that starts a session for a connection.
    pub(super) fn connect<S: Session>(
        &self,
        parts: S::Parts,
        connections: &Dynamic<SessionActor<S>>,
        security: &Security,
    ) -> Connect {
        let starter = ConnectionStarter {
            parts: Arc::new(parts),
            connections: connections.clone(),
            security: security.clone(),
            limit: self.limit.clone(),
            traces: self.parts.traces.clone(),
            clock: self.parts.node.clock,
            ids: self.parts.node.ids.clone(),
        };
        starter.into_connect()
    }
}

/// The service for the operations on the mail of accounts.
pub(super) fn mail_service(parts: &ServerParts, shared: &SessionServices) -> mail_api::MailService {
    let factory = ListenerFactory::new(parts, shared);
    mail_api::MailService {
        views: Arc::clone(&shared.views),
        index: shared.index.clone(),
        watchers: shared.watchers.clone(),
        waiting: Arc::default(),
        submission: Arc::new(move |config| factory.submission(config)),
    }
}

/// Calendars and contacts, whose invitations pass the scanners of submission.
pub(super) fn groupware(parts: &ServerParts, shared: &SessionServices) -> groupware::Groupware {
    let scanner = Arc::new(ListenerFactory::new(parts, shared));
    let node = parts.node.with_mail_scanner(scanner);
    groupware::Groupware::new(node, shared.directory.clone(), shared.limits.clone())
}

/// The settings and services of SMTP sessions, for deciding what would happen to mail without sending it. A protocol without a listener
/// gets the usual settings.
pub(super) fn listener_parts(parts: &ServerParts, shared: &SessionServices) -> ListenerParts {
    let factory = ListenerFactory::new(parts, shared);
    ListenerParts(Arc::new(move |config, protocol| {
        let mut listeners = config.listeners.iter();
        let Some((name, listener)) = listeners.find(|(_, listener)| listener.protocol == protocol) else {
            let usual = Listener {
                protocol,
                tls: config::TlsMode::None,
                ..Listener::default()
            };
            return Some(factory.smtp(config, &usual, &Security::Plain));
        };
        let open = factory.parts.ports.open(name)?;
        Some(factory.smtp(config, listener, &open.security))
    }))
}

pub(super) fn listeners(parts: &ServerParts, shared: &SessionServices, router: Router) -> Supervisor {
    let factory = ListenerFactory::new(parts, shared);
    let names = |settings: &Settings| {
        let listeners = settings.of::<Config>().listeners.iter();
        listeners
            .map(|(name, listener)| (name.clone(), family(listener.protocol).to_string()))
            .collect()
    };
    let make = move |settings: &Settings, name: &str| {
        let listener = settings.of::<Config>().listeners.get(name);
        let branch = ListenerBranch {
            factory: ListenerFactory {
                limit: factory.limit.for_listener(),
                ..factory.clone()
            },
            router: router.clone(),
            name: name.to_owned(),
            protocol: listener.map_or(Protocol::Smtp, |listener| listener.protocol),
        };
        branch.supervisor().into()
    };
    Supervisor::varying("listeners", Strategy::OneForOne, names, make)
        .removal_deadline(|settings| settings.of::<Config>().server.drain_deadline)
}

/// The family of a protocol: protocols with the same type of session have the same family. A listener keeps its connections when
/// its protocol changes within a family.
const fn family(protocol: Protocol) -> Protocol {
    match protocol {
        Protocol::Submission | Protocol::Lmtp => Protocol::Smtp,
        other => other,
    }
}

/// A listener whose supervisor is being made.
struct ListenerBranch {
    factory: ListenerFactory,
    /// The protocols of a web listener.
    router: Router,
    name: String,
    protocol: Protocol,
}

impl ListenerBranch {
    fn supervisor(self) -> Supervisor {
        match self.protocol {
            Protocol::Smtp | Protocol::Submission | Protocol::Lmtp => {
                self.sessions::<SmtpSession>(ListenerFactory::smtp)
            }
            Protocol::Pop3 => self.sessions::<Pop3Session>(ListenerFactory::pop3),
            Protocol::Imap => self.sessions::<ImapSession>(ListenerFactory::imap),
            Protocol::ManageSieve => self.sessions::<ManageSieveSession>(ListenerFactory::managesieve),
            Protocol::Web => {
                let router = self.router.clone();
                self.http(router)
            }
            Protocol::Acme => self.http(Router::default().with(AcmeChallenges)),
        }
    }

    fn sessions<S: Session>(self, make_parts: MakeParts<S>) -> Supervisor {
        let connections = connections();
        let direct = session_starter::<S>(make_parts, connections.clone());
        let through_edge = session_starter::<S>(make_parts, connections.clone());
        self.with_acceptor(&connections, S::PROTOCOL.refusals, direct, through_edge)
    }

    fn http(self, router: Router) -> Supervisor {
        let connections = connections();
        let listener = || WebListener {
            site: self.factory.site(&self.factory.parts.config).into(),
            router: router.clone(),
            connections: connections.clone(),
            limit: self.factory.limit.clone(),
        };

        let direct = web_starter(listener());
        let through_edge = web_starter(listener());
        self.with_acceptor(
            &connections,
            http_listener::listener::REFUSALS,
            direct,
            through_edge,
        )
    }

    /// Builds a listener's supervisor with its acceptor. The clients of edges get other settings than those that connect directly.
    fn with_acceptor<A: Actor>(
        self,
        connections: &Dynamic<A>,
        replies: RefusalReplies,
        direct: MakeConnect,
        through_edge: MakeConnect,
    ) -> Supervisor {
        let supervisor = Supervisor::new(self.name.as_str(), Strategy::OneForOne)
            .intensity(10, Duration::from_secs(10))
            .child(connections);

        let connections = connections.clone();
        let kept_entrance = Mutex::new(None);
        let make_config: MakeConfig = Arc::new(move |settings| {
            let config = settings.of::<Config>();
            let acceptor = self.acceptor_config(config, replies, &direct)?;
            connections.set_limit(config.listeners.get(&self.name)?.max_connections as usize);

            *kept_entrance.lock() = Some(self.open_entrance(config, replies, &through_edge)?);
            Some(acceptor)
        });
        let (acceptor, _) =
            child::<Acceptor>("acceptor", Restart::Permanent, move |_| Arc::clone(&make_config));
        supervisor.child(acceptor)
    }

    /// Lets clients reach this listener through an edge (a rented server that relays connections), for as long as the returned handle is
    /// kept.
    fn open_entrance(
        &self,
        config: &Config,
        replies: RefusalReplies,
        make_connect: &MakeConnect,
    ) -> Option<Arc<Entrance>> {
        let config = edge::without_trusted_networks(config);
        let acceptor = self.acceptor_config(&config, replies, make_connect)?;

        let entrance = Arc::new(Entrance::new(acceptor, self.factory.limit.clone()));
        self.factory.shared.edges.set_entrance(&self.name, &entrance);
        Some(entrance)
    }

    /// The configuration of a listener's acceptor; `None` if the configuration does not have this listener any more.
    fn acceptor_config(
        &self,
        config: &Config,
        replies: RefusalReplies,
        make_connect: &MakeConnect,
    ) -> Option<AcceptorConfig> {
        let listener = config.listeners.get(&self.name)?;
        if family(listener.protocol) != family(self.protocol) {
            return None;
        }

        let open = self.factory.parts.ports.open(&self.name)?;
        let connect = make_connect(&self.factory, config, listener, &open.security);
        Some(AcceptorConfig {
            connect: only_from(listener.allow_from.clone(), replies, connect),
            proxies: Proxies::in_networks(&listener.proxy_from),
            limits: Some(self.factory.shared.limits.listener(&self.name)),
            replies,
            sockets: open.sockets,
        })
    }
}

fn session_starter<S: Session>(make_parts: MakeParts<S>, sessions: Dynamic<SessionActor<S>>) -> MakeConnect {
    Box::new(move |factory, config, listener, security| {
        let parts = make_parts(factory, config, listener, security);
        let connect = factory.connect::<S>(parts, &sessions, security);
        only_when_ready(factory.parts.node.clone(), S::PROTOCOL.refusals, connect)
    })
}

/// Makes the function that starts web connections. Open connections share the listener, so their next request sees a new
/// configuration.
fn web_starter(listener: WebListener) -> MakeConnect {
    let listener = Arc::new(listener);
    Box::new(move |factory, config, _, security| {
        listener.site.store(factory.site(config));
        Arc::clone(&listener).connect(security.clone())
    })
}

/// Refuses all clients while the node takes no new sessions.
fn only_when_ready(node: Node, replies: RefusalReplies, connect: Connect) -> Connect {
    Arc::new(move |stream, peer, permit| {
        if node.unready().is_none() {
            return connect(stream, peer, permit);
        }
        replies.refuse_unready(stream);
        Ok(())
    })
}

/// Refuses the clients outside of some networks, if there are any.
fn only_from(networks: Vec<config::Network>, replies: RefusalReplies, connect: Connect) -> Connect {
    if networks.is_empty() {
        return connect;
    }
    Arc::new(move |stream, peer, permit| {
        if config::Network::any_contains(&networks, peer.ip()) {
            return connect(stream, peer, permit);
        }
        replies.refuse_unready(stream);
        Ok(())
    })
}

/// Makes the callback that starts a listener's connections. It is called again for each new configuration.
type MakeConnect = Box<dyn Fn(&ListenerFactory, &Config, &Listener, &Security) -> Connect + Send + Sync>;

/// Makes what the sessions of a listener share.
type MakeParts<S> = fn(&ListenerFactory, &Config, &Listener, &Security) -> <S as Session>::Parts;

/// The supervisor of a listener's connections. Its limit is set before the first connection is accepted.
fn connections<A: Actor>() -> Dynamic<A> {
    Dynamic::new("connections", 0, Restart::Transient, SESSION_INTENSITY)
}
