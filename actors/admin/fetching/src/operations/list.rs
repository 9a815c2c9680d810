//! `fetch list`.

use config::print_duration;
use directory::current_snapshot;
use message::EmailAddress;
use operation_schema::{Problem, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    key::fetching::{FETCH_PROGRESS, source_name},
    record::{
        fetching::{ConnectedAccount, FetchProgress, FetchProtocol, SourceState},
        organisation::SelfService,
    },
};

use super::{arguments::print_server, sources_of};

/// Whether the mail of a connected account arrives.
#[derive(Clone, Copy, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum FetchState {
    CatchingUp,
    Working,
    Failing,
    OverQuota,
    WrongPassword,
    Paused,
    Suspended,
    TurnedOff,
}

/// An account at another provider.
#[derive(Serialize, JsonSchema)]
pub struct FetchRow {
    /// The address at the provider.
    source: String,
    state: FetchState,
    /// imap or pop3.
    protocol: &'static str,
    host: String,
    user: String,
    send_through: Option<String>,
    /// Null if mail stays at the provider.
    delete_after: Option<String>,
    /// How many messages were fetched.
    fetched: u64,
    /// When the last message was fetched.
    last_message: Option<Time>,
    /// Messages that stay at the provider because they are too large, unreadable or infected.
    left_behind: u64,
    /// Why no mail arrives.
    error: Option<String>,
    /// Why no mail is sent through its outgoing server, if the organisation has turned that off.
    send_error: Option<String>,
}

/// List the accounts at other providers whose mail is fetched, and whether that works
#[derive(Deserialize, JsonSchema)]
pub struct FetchList {
    /// Address of the account here
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for FetchList {
    const SPEC: Spec = Spec::read("fetch list");
    type Answer = Vec<FetchRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Vec<FetchRow>, Problem> {
        let sources = sources_of(context, &self.address).await?;
        let owner = sources.owner;
        let directory = current_snapshot(context).await?;
        let is_suspended = directory.is_suspended(owner.account);
        let refusal_of = |feature| {
            directory
                .require_allowed(owner.tenant, feature)
                .err()
                .map(|error| error.message)
        };
        let fetch_refusal = refusal_of(SelfService::ConnectedAccounts);
        let send_refusal = refusal_of(SelfService::ProviderSending);

        let mut rows = Vec::new();
        for source in sources.list {
            let name = source_name(owner.account, source.id);
            let progress = context.read_saved(FETCH_PROGRESS, owner.tenant, &name).await?;
            let is_lost = progress.is_none();

            let mut row = row(source, progress.unwrap_or_default());
            if is_lost {
                row.state = FetchState::Failing;
                row.error = Some("its record is damaged; disconnect it and connect it again".to_owned());
            } else if is_suspended {
                row.state = FetchState::Suspended;
            } else if fetch_refusal.is_some() {
                row.state = FetchState::TurnedOff;
                row.error.clone_from(&fetch_refusal);
            }
            if row.send_through.is_some() {
                row.send_error.clone_from(&send_refusal);
            }
            rows.push(row);
        }
        Ok(rows)
    }
}

fn row(source: ConnectedAccount, progress: FetchProgress) -> FetchRow {
    let state = match (&source.state, &progress.trouble) {
        (SourceState::Paused, _) => FetchState::Paused,
        (SourceState::WrongPassword(_), _) => FetchState::WrongPassword,
        (SourceState::Active, Some(trouble)) if trouble.is_over_quota => FetchState::OverQuota,
        (SourceState::Active, Some(_)) => FetchState::Failing,
        (SourceState::Active, None) if progress.has_caught_up => FetchState::Working,
        (SourceState::Active, None) => FetchState::CatchingUp,
    };
    let error = match source.state {
        SourceState::Active => progress.trouble.map(|trouble| trouble.text),
        SourceState::Paused => None,
        SourceState::WrongPassword(reply) => Some(reply),
    };

    FetchRow {
        source: source.address.to_string(),
        state,
        protocol: match source.protocol {
            FetchProtocol::Imap => "imap",
            FetchProtocol::Pop3 => "pop3",
        },
        host: print_server(&source.server),
        user: source.user,
        send_through: source.send_through.as_ref().map(print_server),
        delete_after: source.delete_after.map(print_duration),
        fetched: progress.fetched,
        last_message: progress.last_message.map(|id| Time(id.id().timestamp())),
        left_behind: progress.left_behind,
        error,
        send_error: None,
    }
}
