//! The commands `fetch …`.

mod arguments;
mod list;
mod login;

use auth::Secret;
use directory::{accounts, argument, current_snapshot};
use message::EmailAddress;
use operation_schema::{Problem, Scope, Server, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use store::{
    command::{Command, Save},
    key::fetching::{FETCH_PROGRESS, source_name},
    record::{
        fetching::{ConnectedAccount, FetchProgress, FetchProtocol, SealedPassword, SourceState},
        organisation::SelfService,
        tenant::Status,
    },
};

pub use self::list::FetchList;
pub(crate) use self::login::LoginAttempts;
use crate::sources::{Owner, Sources};

/// The most connected accounts that an account can have if its tier sets no limit.
const USUAL_SOURCES: usize = 10;
/// The most connected accounts that an account can have in any tier, because they are all stored in one record.
const MAX_SOURCES: usize = 50;

/// Fetch the mail of an account at another provider from now on, after testing the login
#[derive(Deserialize, JsonSchema)]
pub struct FetchAdd {
    /// Address of the account here
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The provider's IMAP or POP3 server, as HOST or HOST:PORT
    host: String,
    /// The address at the provider (default: the login name, with the domain of the host if it has none)
    source: Option<Arg<EmailAddress>>,
    /// The login name (default: the address at the provider)
    user: Option<String>,
    /// The password at the provider
    password: Arg<Secret>,
    /// Use POP3 instead of IMAP
    #[serde(default)]
    pop3: bool,
    /// Delete mail at the provider so long after fetching it, such as 14d or 0s (default: never)
    delete_after: Option<String>,
    /// Send mail from that address through this SMTP server, as HOST or HOST:PORT
    send_through: Option<String>,
}

impl Operation for FetchAdd {
    const SPEC: Spec = Spec::change("fetch add", "fetch delete").on(Server::Running);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let mut sources = sources_of(context, &self.address).await?;
        let owner = sources.owner;
        let mut source = self.new_source(context)?;
        directory::require_level(context, directory::SELF_SERVICE_FORMAT_LEVEL).await?;
        require_allowed(context, owner, SelfService::ConnectedAccounts).await?;
        if source.send_through.is_some() {
            require_allowed(context, owner, SelfService::ProviderSending).await?;
        }
        check_limit(context, &sources).await?;
        check_source(&sources, &source)?;
        check_scopes(call, &source)?;

        let change = call
            .change(format!(
                "fetch the mail of {} from {} for {}",
                source.address, source.server, *self.address
            ))
            .with("source", source.address.to_string())
            .undone_by(command_line("delete", &self.address, &source.address));
        let own_context = context.clone();
        let work = async move {
            let notes = login::test_and_seal(&own_context, owner, &mut source, &self.password).await?;

            let name = source_name(owner.account, source.id);
            let progress = Save::new(&FETCH_PROGRESS, owner.tenant, &name, &FetchProgress::default())?;
            sources.list.push(source);
            own_context
                .propose(sources.save_with(vec![Command::Save(progress)])?)
                .await?;
            Ok(notes)
        };
        change.make(context, work).await
    }
}

impl FetchAdd {
    /// Builds the record of the new connected account, still without its password.
    fn new_source(&self, context: &AdminContext) -> Result<ConnectedAccount, Problem> {
        let protocol = if self.pop3 {
            FetchProtocol::Pop3
        } else {
            FetchProtocol::Imap
        };
        let server = arguments::fetch_server(&self.host, protocol)?;
        let address = match &self.source {
            Some(address) => address.0.clone(),
            None => arguments::address_of_login(self.user.as_deref(), &server)?,
        };

        Ok(ConnectedAccount {
            id: context.ids.id(),
            user: self.user.clone().unwrap_or_else(|| address.to_string()),
            address,
            protocol,
            server,
            send_through: self
                .send_through
                .as_deref()
                .map_or(Ok(None), arguments::send_server)?,
            password: SealedPassword::default(),
            delete_after: self
                .delete_after
                .as_deref()
                .map_or(Ok(None), arguments::delete_after)?,
            state: SourceState::Active,
        })
    }
}

/// Change a connected account or its password; asks for the password and tests it, except with --delete-after
#[derive(Deserialize, JsonSchema)]
pub struct FetchSet {
    /// Address of the account here
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The address at the provider
    source: Arg<EmailAddress>,
    /// The provider's IMAP or POP3 server, as HOST or HOST:PORT
    host: Option<String>,
    /// The login name
    user: Option<String>,
    /// The password at the provider; needed for another server or login name
    #[schemars(extend("x-unless" = ["delete_after"]))]
    password: Option<Arg<Secret>>,
    /// Delete mail at the provider so long after fetching it, such as 14d or 0s; or never
    delete_after: Option<String>,
    /// Send mail from that address through this SMTP server, as HOST or HOST:PORT; or none
    send_through: Option<String>,
}

impl Operation for FetchSet {
    const SPEC: Spec = Spec::permanent("fetch set", "the earlier password is not kept").on(Server::Running);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let mut sources = sources_of(context, &self.address).await?;
        let owner = sources.owner;
        let old = sources.find(&self.source)?;
        let mut source = self.changed(old)?;
        if !only_turns_off(old, &source) {
            require_allowed(context, owner, SelfService::ConnectedAccounts).await?;
        }
        if has_new_outgoing_server(old, &source) {
            require_allowed(context, owner, SelfService::ProviderSending).await?;
        }
        self.check_password_is_given(old, &source)?;
        if self.send_through.is_some() {
            check_scopes(call, &source)?;
        }
        check_source(&sources, &source)?;

        let may_log_in = current_snapshot(context)
            .await?
            .allows(owner.tenant, SelfService::ConnectedAccounts);
        let change = call.change(format!(
            "change the connected account {} of {}",
            source.address, *self.address
        ));
        let own_context = context.clone();
        let work = async move {
            let mut notes = Notes::default();
            if let Some(password) = &self.password {
                if may_log_in {
                    notes = login::test_and_seal(&own_context, owner, &mut source, password).await?;
                } else {
                    // The command line asks for the password even to remove the outgoing server.
                    let note = "the password was neither tested nor stored, because connected accounts are turned off";
                    notes = Notes::from(vec![note.to_owned()]);
                }
            }

            *sources.find(&self.source)? = source;
            own_context.propose(sources.save_with(Vec::new())?).await?;
            Ok(notes)
        };
        change.make(context, work).await
    }
}

impl FetchSet {
    fn changed(&self, old: &ConnectedAccount) -> Result<ConnectedAccount, Problem> {
        let mut new = old.clone();
        if let Some(host) = &self.host {
            new.server = arguments::fetch_server(host, old.protocol)?;
        }
        if let Some(user) = &self.user {
            new.user.clone_from(user);
        }
        if let Some(host) = &self.send_through {
            new.send_through = arguments::send_server(host)?;
        }
        if let Some(time) = &self.delete_after {
            new.delete_after = arguments::delete_after(time)?;
        }
        Ok(new)
    }

    /// Requires the password again when the server or the login name changes. Otherwise an intruder could have the stored password sent
    /// to a server of their own.
    fn check_password_is_given(&self, old: &ConnectedAccount, new: &ConnectedAccount) -> Result<(), Problem> {
        let has_new_login =
            has_new_outgoing_server(old, new) || new.server != old.server || new.user != old.user;
        if self.password.is_none() && has_new_login {
            let text = "another server or login name needs the password again (`fetch set` asks for it without --delete-after)";
            return Err(Problem::usage(text).in_field("password"));
        }
        Ok(())
    }
}

fn has_new_outgoing_server(old: &ConnectedAccount, new: &ConnectedAccount) -> bool {
    new.send_through.is_some() && new.send_through != old.send_through
}

/// Whether a change removes the outgoing server or ends the deletion at the provider, and does nothing else.
fn only_turns_off(old: &ConnectedAccount, new: &ConnectedAccount) -> bool {
    let mut reduced = old.clone();
    if new.send_through.is_none() {
        reduced.send_through = None;
    }
    if new.delete_after.is_none() {
        reduced.delete_after = None;
    }
    new != old && *new == reduced
}

async fn require_allowed(context: &AdminContext, owner: Owner, feature: SelfService) -> Result<(), Problem> {
    current_snapshot(context)
        .await?
        .require_allowed(owner.tenant, feature)
}

/// Requires the scopes for reading and sending mail if the source has an outgoing server. Such a server gets the mail that the owner
/// sends later, and comes with an address to send as.
fn check_scopes(call: &Call, source: &ConnectedAccount) -> Result<(), Problem> {
    let scopes = call.caller.scopes;
    if source.send_through.is_some() && !(scopes.has(Scope::MailRead) && scopes.has(Scope::MailSend)) {
        let error = Problem::not_allowed("an outgoing server needs the scopes mail:read and mail:send, too");
        return Err(error.in_field("send_through"));
    }
    Ok(())
}

/// Stop fetching the mail of a connected account for a while
#[derive(Deserialize, JsonSchema)]
pub struct FetchPause {
    /// Address of the account here
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The address at the provider
    source: Arg<EmailAddress>,
}

impl Operation for FetchPause {
    const SPEC: Spec = Spec::change("fetch pause", "fetch resume");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let command = set_state(context, &self.address, &self.source, SourceState::Paused).await?;
        let change = call
            .change(format!(
                "pause fetching the mail of {} for {}",
                *self.source, *self.address
            ))
            .undone_by(command_line("resume", &self.address, &self.source));
        directory::make(change, context, command).await
    }
}

/// Fetch the mail of a paused connected account again
#[derive(Deserialize, JsonSchema)]
pub struct FetchResume {
    /// Address of the account here
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The address at the provider
    source: Arg<EmailAddress>,
}

impl Operation for FetchResume {
    const SPEC: Spec = Spec::change("fetch resume", "fetch pause");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let command = set_state(context, &self.address, &self.source, SourceState::Active).await?;
        let change = call
            .change(format!(
                "resume fetching the mail of {} for {}",
                *self.source, *self.address
            ))
            .undone_by(command_line("pause", &self.address, &self.source));
        directory::make(change, context, command).await
    }
}

/// Disconnect an account at another provider; the mail that was fetched stays
#[derive(Deserialize, JsonSchema)]
pub struct FetchDelete {
    /// Address of the account here
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The address at the provider
    source: Arg<EmailAddress>,
}

impl Operation for FetchDelete {
    const SPEC: Spec = Spec::permanent("fetch delete", "its password is not kept");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let mut sources = sources_of(context, &self.address).await?;
        let id = sources.find(&self.source)?.id;
        sources.list.retain(|source| source.id != id);

        // Delete only the progress record. The sweeper (the store's garbage collector) removes the records of the fetched messages later.
        let progress = Save::delete(
            &FETCH_PROGRESS,
            sources.owner.tenant,
            &source_name(sources.owner.account, id),
        );
        let change = call.change(format!("disconnect {} from {}", *self.source, *self.address));
        directory::make(change, context, sources.save_with(vec![Command::Save(progress)])?).await
    }
}

async fn sources_of(context: &AdminContext, address: &EmailAddress) -> Result<Sources, Problem> {
    let account = accounts::find(context, address).await?;
    Sources::read(
        context,
        Owner {
            tenant: account.tenant,
            account: account.id,
        },
    )
    .await
}

fn command_line(verb: &str, address: &EmailAddress, source: &EmailAddress) -> String {
    format!("fetch {verb} {} {}", argument(address), argument(source))
}

async fn set_state(
    context: &AdminContext,
    address: &EmailAddress,
    source: &EmailAddress,
    state: SourceState,
) -> Result<Command, Problem> {
    let mut sources = sources_of(context, address).await?;
    if state == SourceState::Active {
        require_allowed(context, sources.owner, SelfService::ConnectedAccounts).await?;
    }

    let found = sources.find(source)?;
    if matches!(found.state, SourceState::WrongPassword(_)) {
        return Err(Problem::usage(
            "the provider has refused the password; enter it again (`fetch set`)",
        ));
    }

    found.state = state;
    sources.save_with(Vec::new())
}

async fn check_limit(context: &AdminContext, sources: &Sources) -> Result<(), Problem> {
    let directory = current_snapshot(context).await?;
    let tenant = sources.owner.tenant;
    if directory.status(tenant) != Status::Active {
        return Err(Problem::not_allowed(
            "nothing can be added while the organisation is restricted",
        ));
    }

    let config = context.config();
    let tier = config.tier_of(directory.plan(tenant).and_then(|plan| plan.tier.as_deref()));
    let limit = match tier.map_or(0, |tier| tier.connected_accounts) {
        0 => USUAL_SOURCES,
        limit => MAX_SOURCES.min(limit as usize),
    };
    if sources.list.len() >= limit {
        return Err(Problem::not_allowed(format!(
            "this account has reached its limit of connected accounts, which is {limit}"
        )));
    }
    Ok(())
}

fn check_source(sources: &Sources, source: &ConnectedAccount) -> Result<(), Problem> {
    arguments::check_credential("user", source.user.as_bytes())?;

    for other in sources.list.iter().filter(|other| other.id != source.id) {
        let is_same_login = other.server.host == source.server.host && other.user == source.user;
        if is_same_login || other.address.lookup_key() == source.address.lookup_key() {
            return Err(Problem::usage(format!("{} is already connected", other.address)).in_field("source"));
        }
    }
    Ok(())
}
