//! `whatif`: what the server would do with a message.
//!
//! The command runs an ordinary SMTP session without a connection, and stops before the message is stored. So its decisions cannot
//! differ from those for real mail.

pub(crate) mod codes;

use std::{io::ErrorKind, net::IpAddr, path::PathBuf};

use auth::{Login, LoginName};
use bytes::Bytes;
use config::{Config, Protocol, RelayConfig};
use directory::{Directory, DirectorySnapshot, Resolution};
use message::address::{Domain, EmailAddress, LocalPart, ReversePath};
use operation_schema::{Exit, Problem, Server, Spec};
use queue::remote::{
    RouteFacts,
    pool::{ChosenRoute, ConnectionPool},
};
use runtime::{
    admin::{AdminContext, Arg, Call, Operation},
    file::read_file,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smtp_server::direct::{DirectMail, ListenerParts, with_crlf};
use store::{
    command::{Addressee, Spooled},
    read::{directory as records, spool},
    record::spool::Route,
};

use self::codes::{RefusalCode, RouteCode};

/// Show what the server would do with a message now, without sending it
#[derive(Deserialize, JsonSchema)]
pub(crate) struct WhatIf {
    /// The sender; <> as in reports, if there is none
    from: Option<Arg<ReversePath>>,
    /// The recipients
    #[serde(default)]
    to: Vec<Arg<EmailAddress>>,
    /// The IP address of a client that does not log in, such as a printer
    client: Option<Arg<IpAddr>>,
    /// The account that logs in, by any of its login names (default: the one that may use the sender)
    login: Option<String>,
    /// The user of this machine whose program submits it, such as www-data
    user: Option<String>,
    /// The listener that gets it, whatever its allow_from is (default: the first that fits the client)
    listener: Option<String>,
    /// File with the message, if its content matters
    #[schemars(extend("format" = operation_schema::command::FILE))]
    file: Option<PathBuf>,
    /// Do not look up the servers to which it would be sent
    #[serde(default)]
    no_servers: bool,
}

/// The decisions about a message.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Decisions {
    /// Who would send it.
    client: String,
    /// The address of the account that would log in.
    #[schemars(extend("x-json-only" = true))]
    account: Option<String>,
    /// The reply to the client, if the message is refused.
    refused: Option<String>,
    /// The refusal as a code, for programs.
    #[schemars(extend("x-code" = true))]
    refused_code: Option<RefusalCode>,
    /// The DNS names of the DKIM keys that sign it.
    signed_by: Vec<String>,
    recipients: Vec<PlannedRecipient>,
}

/// What would happen to the message for a recipient, after aliases.
#[derive(Serialize, JsonSchema)]
#[schemars(extend("x-records" = true))]
pub(crate) struct PlannedRecipient {
    recipient: String,
    route: String,
    /// The route as a code with parameters, for programs.
    #[schemars(extend("x-code" = true))]
    route_code: RouteCode,
    /// The route that mail of users takes instead, while the servers of the domain block this one.
    #[schemars(extend("x-code" = true))]
    fallback_code: Option<RouteCode>,
    /// The return path, if it is not the sender.
    return_path: Option<String>,
    /// The servers in the order in which they are tried, and the name and the addresses of this server.
    servers: Vec<String>,
    /// Why it would wait or bounce.
    problem: Option<String>,
    /// The kind of the problem, for programs: `paused`, or a value of `queue list --why`.
    #[schemars(extend("x-code" = true))]
    problem_code: Option<&'static str>,
}

impl PlannedRecipient {
    fn new(addressee: &Addressee, route_code: RouteCode, route: impl ToString) -> Self {
        Self {
            recipient: addressee.address.to_string(),
            route: route.to_string(),
            route_code,
            fallback_code: None,
            return_path: None,
            servers: Vec::new(),
            problem: None,
            problem_code: None,
        }
    }

    fn remote(addressee: &Addressee, chosen: ChosenRoute<'_>) -> Self {
        let mut planned = Self::new(
            addressee,
            chosen.usual.map_or(RouteCode::Mx, RouteCode::of),
            chosen,
        );
        planned.fallback_code = chosen.fallback.map(RouteCode::of);
        if let Route::Forward { return_path, .. } = &addressee.route {
            planned.return_path = Some(return_path.to_string());
        }
        planned
    }
}

impl Operation for WhatIf {
    const SPEC: Spec = Spec::read("whatif")
        .argument("file")
        .on(Server::Running)
        .administrators();
    type Answer = Decisions;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Decisions, Problem> {
        if self.to.is_empty() {
            return Err(Problem::usage("--to is required"));
        }
        let from = self.from.map_or(ReversePath::Null, |from| from.0);
        let config = context.config();
        let snapshot = context.service::<Directory>()?.snapshot();
        let peer = self.client.map(|client| client.0);
        let listeners = context.service::<ListenerParts>()?;
        let local_user = match &self.user {
            Some(_) if self.login.is_some() || peer.is_some() => {
                return Err(Problem::usage(
                    "--user cannot be combined with --login or --client",
                ));
            }
            Some(name) => Some(local_login(listeners, &config, &snapshot, name)?),
            None => None,
        };
        let login = match &self.login {
            Some(name) => Some(named_login(&config, &snapshot, name)?),
            None if local_user.is_some() => local_user.clone(),
            None => login(&snapshot, &from).filter(|_| peer.is_none()),
        };
        let relay = peer.and_then(|peer| RelayConfig::find(&config.relays, peer));
        let (protocols, mut client): (&[Protocol], _) = match (&login, relay) {
            (Some(login), _) if local_user.is_some() => (
                &[Protocol::Submission],
                format!("{}, a user of this machine", login.name),
            ),
            (Some(login), _) => (&[Protocol::Submission], format!("{}, logged in", login.name)),
            (None, Some((name, account))) => (
                &[Protocol::Smtp, Protocol::Submission],
                format!("the relay {name}, as {account}"),
            ),
            (None, None) => (&[Protocol::Smtp], "another server".to_owned()),
        };

        // There may be no listener: while `adopt` migrates a site, the old mail server still holds the ports.
        let has_listener =
            |protocol: &&Protocol| config.listeners.values().any(|it| it.protocol == **protocol);
        let open = protocols.iter().find(has_listener);
        if open.is_none() && local_user.is_none() {
            client += ", if a listener took its mail";
        }
        let parts = match &self.listener {
            Some(name) => {
                let (config, protocol) = with_only_listener(&config, name)?;
                if login.is_some() && protocol != Protocol::Submission {
                    return Err(Problem::failed(format!(
                        "the listener {name} takes no logins; give --client"
                    )));
                }
                (listeners.0)(&config, protocol)
            }
            None => open
                .or(protocols.first())
                .and_then(|protocol| (listeners.0)(&config, *protocol)),
        };
        let mut parts =
            parts.ok_or_else(|| Problem::failed(format!("no listener takes mail from {client}")))?;
        parts.local_user = local_user;
        let text = match self.file {
            Some(path) => read(context, path, config.smtp.max_message_size.as_bytes()).await?,
            None => Bytes::from("\r\n"),
        };
        let account = login
            .as_ref()
            .and_then(|login| snapshot.address(login.account))
            .map(EmailAddress::lookup_key);
        let mail = DirectMail {
            parameters: Vec::new(),
            login,
            peer,
            client: "localhost",
            from,
            to: self.to.into_iter().map(|to| to.0).collect(),
            text,
        };
        let tried = mail
            .try_on(parts, &context.running()?.settings())
            .await
            .map_err(|why| Problem::failed(why.0))?;
        let mut decisions = Decisions {
            client,
            account,
            refused: None,
            refused_code: None,
            signed_by: Vec::new(),
            recipients: Vec::new(),
        };
        match tried {
            Err(refused) => {
                decisions.refused = Some(format!("{}: {}", refused.command, refused.reply));
                decisions.refused_code = Some(RefusalCode::of(&refused));
            }
            Ok(spooled) => {
                decisions.signed_by = keys(&spooled.signatures);
                for addressee in &spooled.recipients {
                    let planned = plan(context, &snapshot, &spooled, addressee, !self.no_servers).await?;
                    decisions.recipients.push(planned);
                }
            }
        }
        Ok(decisions)
    }

    fn exit(answer: &Decisions) -> Exit {
        match answer.refused {
            Some(_) => Exit::FAILED,
            None => Exit::DONE,
        }
    }
}

/// Returns a copy of the configuration with only the listener `name`, and the protocol of that listener.
fn with_only_listener(config: &Config, name: &str) -> Result<(Config, Protocol), Problem> {
    let protocol = match config.listeners.get(name).map(|listener| listener.protocol) {
        Some(protocol @ (Protocol::Smtp | Protocol::Submission)) => protocol,
        _ => {
            return Err(Problem::failed(format!(
                "there is no open listener {name} for smtp or submission"
            )));
        }
    };

    let mut config = config.clone();
    config.listeners.retain(|other, _| other == name);
    Ok((config, protocol))
}

fn named_login(config: &Config, directory: &DirectorySnapshot, name: &str) -> Result<Login, Problem> {
    let default_domain = config.auth.default_domain.clone().map(Domain::Name);
    let name = LoginName::new(name, default_domain.as_ref());
    let account = directory
        .account_of_login(&name)
        .ok_or_else(|| Problem::failed(format!("there is no account {name}")))?;

    let address = directory.address(account).map(EmailAddress::lookup_key);
    Ok(Login {
        account,
        name: address.as_deref().unwrap_or(name.key()).into(),
        mechanism: "whatif",
    })
}

/// The login that the `sendmail` command would give to the Unix user `name`.
fn local_login(
    listeners: &ListenerParts,
    config: &Config,
    directory: &DirectorySnapshot,
    name: &str,
) -> Result<Login, Problem> {
    // Any uid will do: the uid only separates the rate limits of Unix users who have no account.
    const NOBODY: u32 = 65_534;

    let parts = (listeners.0)(config, Protocol::Submission)
        .ok_or_else(|| Problem::failed("the listener for submission is not open"))?;
    let users = parts.local_users(directory);
    let address = LocalPart::from_content(name)
        .ok()
        .and_then(|name| users.sender(&name));
    let address = address.ok_or_else(|| Problem::usage("expected the name of a user").in_field("user"))?;
    Ok(users.login(NOBODY, &address))
}

/// The login of a local account that may send as the address `from`, if there is such an account.
fn login(directory: &DirectorySnapshot, from: &ReversePath) -> Option<Login> {
    let ReversePath::Address(from) = from else {
        return None;
    };
    let Resolution::Local(_, routes) = directory.resolve(from) else {
        return None;
    };
    let account = routes.iter().find_map(|(_, route)| match route {
        Route::Local(account) if directory.may_send_as(*account, from) => Some(*account),
        _ => None,
    })?;
    Some(Login {
        account,
        name: directory.address(account)?.to_string().into(),
        mechanism: "whatif",
    })
}

/// Reads a message of at most `limit` bytes from a file, and converts its line endings to CRLF.
async fn read(context: &AdminContext, path: PathBuf, limit: u64) -> Result<Bytes, Problem> {
    let read = move |_: &_| {
        read_file(&path, limit).map_err(|why| match why.kind() {
            ErrorKind::FileTooLarge => Problem::failed("the message is larger than smtp.max_message_size"),
            _ => Problem::failed(format!("cannot read {}: {why}", path.display())),
        })
    };
    Ok(with_crlf(&context.read(read).await?).into())
}

/// The DNS names (`SELECTOR._domainkey.DOMAIN`) of the keys that these DKIM-Signature header fields use.
fn keys(signatures: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(signatures);
    let fields = text.split("DKIM-Signature:").skip(1);
    let key = |field: &str| {
        let tag = |name| {
            field
                .split(';')
                .find_map(|tag| tag.trim().strip_prefix(name).map(str::to_owned))
        };
        Some(format!("{}._domainkey.{}", tag("s=")?, tag("d=")?))
    };
    fields.filter_map(key).collect()
}

async fn plan(
    context: &AdminContext,
    directory: &DirectorySnapshot,
    spooled: &Spooled,
    addressee: &Addressee,
    finds_servers: bool,
) -> Result<PlannedRecipient, Problem> {
    let final_route = |code, text: &str| Ok(PlannedRecipient::new(addressee, code, text));
    let (domain, sender) = match &addressee.route {
        Route::Local(account) => {
            let address = directory.address(*account).map(ToString::to_string);
            let address = address.unwrap_or_else(|| account.to_string());
            let text = format!("account {address}");
            return final_route(RouteCode::Account { address }, &text);
        }
        Route::Tenant(tenant) => {
            let number = u64::from(tenant.get());
            return final_route(RouteCode::Tenant { number }, &format!("tenant {number}"));
        }
        Route::List | Route::Members { .. } => return final_route(RouteCode::MailingList, "mailing list"),
        Route::Discard => return final_route(RouteCode::Discard, "discarded"),
        Route::Webhook(_) => return final_route(RouteCode::Webhook, "webhook"),
        route if directory::provider_senders::leads_to_provider(route) => {
            return final_route(RouteCode::Provider, queue::remote::provider::PROVIDER);
        }
        Route::Archive(copy) => (&copy.domain, ReversePath::Null),
        Route::Remote(domain) => (domain, spooled.reverse_path.clone()),
        Route::Forward { domain, return_path } => (domain, ReversePath::Address(return_path.clone())),
    };
    let (tenant, paused) = (spooled.tenant, domain.clone());
    let read = move |store: &store::store::Store| {
        let view = store.snapshot();
        let pause = spool::pause(&view, tenant, &paused)?;
        Ok::<_, Problem>((records::tenant(&view, tenant)?, pause))
    };
    let (tenant, pause) = context.read(read).await?;
    let tenant = tenant.map(|tenant| tenant.name).unwrap_or_default();
    let config = context.config();
    let snapshot = context.service::<Directory>()?.snapshot();
    let account = spooled
        .arrival
        .login
        .and_then(|login| snapshot.address(login).cloned());
    let account = account.filter(|_| sender == message::ReversePath::Null);
    let sender = queue::remote::routing::sender(&config, sender, account, &spooled.signatures, None);
    let configured = ChosenRoute::new(config.route_of_sender(domain, &sender, &tenant));
    let mut planned = PlannedRecipient::remote(addressee, configured);

    let pool = context.service::<ConnectionPool>()?;
    let facts = RouteFacts {
        domain,
        sender: &sender,
        tenant: &tenant,
        message: spooled.message,
        signatures: &spooled.signatures,
    };
    if finds_servers {
        // An error of `choose_route` is ignored, because `pool.plan` below reports the same error.
        if let Ok(chosen) = pool.choose_route(&config, facts).await {
            planned = PlannedRecipient::remote(addressee, chosen);
        }
        match pool.plan(&config, facts).await {
            Ok(servers) => planned.servers = servers,
            Err(reason) => {
                planned.problem_code = Some(reason.kind.name());
                planned.problem = Some(reason.text);
            }
        }
    }
    if let Some(pause) = pause.filter(|pause| pause.holds(context.clock.timestamp())) {
        planned.problem_code = Some("paused");
        planned.problem = Some(format!(
            "the domain is paused until {}: {}",
            pause.until, pause.why
        ));
    }
    Ok(planned)
}
