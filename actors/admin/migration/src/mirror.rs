//! Keeps an account identical to one on another IMAP server, including the UIDs that clients have in their caches, until its users move
//! here.
//!
//! `angarium adopt` runs [`MirrorCopy`] for each account, as often as it likes, and then [`MirrorFinish`]. The other server is
//! only read. `listing` asks it for its folders, `account` follows that list, and `folder` the messages of one. `sharing` copies
//! rights and read marks, and `late` adds what has arrived there after the finish. `back` shows an account to `adopt --back`.
//!
//! Every run compares both sides, so running the same command again repairs a crash at any point. A mirrored message is known by its
//! id, which has a hash of its mailbox and UID. **No other message is ever deleted**: such a message is only moved to make way for the
//! UIDs of the other server.

mod account;
mod back;
mod fetch;
mod folder;
mod late;
mod listing;
mod report;
mod sharing;
mod tunnel;

use auth::Secret;
use directory::{accounts::find, current_snapshot, require_adoption_level};
use message::{AccountId, EmailAddress, TenantId};
use operation_schema::{Problem, Server, Spec, command::FILE};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Batch, Command, Save},
    key::mirror::MIRRORS,
    read::{ReadError, outbound::saved_after},
    record::mirror::Mirror,
    view::View,
};
use supervision::blocking;
use tokio::runtime::Handle;

use self::{account::AccountMirror, tunnel::Tunnel};
pub use self::{
    back::{
        AccountContents, CopiedFolder, CurrentMailbox, CurrentMessage, MessageText, MirrorContents,
        MirrorMessage,
    },
    report::{FolderReport, LeftOut, MirrorReport, SourceNaming},
    tunnel::{Relayed, SourceFacts},
};
use crate::{
    import::lock_account,
    remote::{
        backoff::with_backoff,
        client::ImapClient,
        session::{ImportTls, RemoteSession, Source},
    },
};

/// How many mirrors one command finishes. Their records must fit into one write.
const FINISHED_AT_ONCE: usize = 25;

/// Make an account a copy of one on another IMAP server, with its UIDs; this is a step of adopt
#[derive(Deserialize, JsonSchema)]
pub struct MirrorCopy {
    /// Address of the account here
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// What the other server is called; an account has only one
    source: String,
    /// Copy the public folders that this user sees, instead of the user's own
    #[serde(default)]
    public: bool,
    /// Name or IP address of the other server; without it, the client relays the session
    host: Option<String>,
    /// Its port (default: 993, or 143 if TLS is not implicit)
    port: Option<u16>,
    /// How TLS begins (default: implicit)
    #[serde(default)]
    tls: ImportTls,
    /// Accept this certificate (PEM) or one that it has issued, instead of one of a public authority
    #[schemars(extend("format" = FILE))]
    certificate: Option<String>,
    /// The name for the login (default: the address)
    user: Option<String>,
    /// The administrator who logs in for that user
    master: Option<String>,
}

impl Operation for MirrorCopy {
    const SPEC: Spec = Spec::permanent("mirror copy", "the mail stays in the account")
        .on(Server::Running)
        .hidden();
    type Answer = Changed<MirrorReport>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        require_adoption_level(context).await?;
        let (facts, tunnel) = Tunnel::open(call).await?;
        let user = find(context, &self.address).await?;
        let owner = if self.public && !call.is_dry_run {
            people::public_folders::ensure_owner(context, user.tenant).await?
        } else {
            user.id
        };
        let lock = lock_account(context, owner).await?;

        let what = if self.public {
            "the public folders".to_owned()
        } else {
            self.address.to_string()
        };
        let change = call.change(format!("mirror {what} from {}", self.source));
        let source = self.remote(&facts);
        let at = context.clone();
        let output = call.output.clone();
        let is_dry_run = call.is_dry_run;
        let work = move || {
            let _lock = lock;
            let mut mirror = AccountMirror::new(at, &user, owner, self.source, facts, output.clone())?;
            Handle::current().block_on(async {
                let (socket, relay) = tunnel.start();
                let copy = async {
                    let client = match &source {
                        Some(source) => with_backoff(async || ImapClient::connect(source).await).await?,
                        None => ImapClient::logged_in(socket).await?,
                    };
                    let mut session = RemoteSession::new(client, source);
                    session.wants_modseq = true;
                    mirror.run(&mut session, is_dry_run).await?;
                    session.log_out().await;
                    Ok::<_, Problem>(mirror.report)
                };
                tokio::select! {
                    biased;
                    () = output.closed() => Err(Problem::failed("interrupted")),
                    () = relay => Err(Problem::failed("interrupted")),
                    report = copy => report,
                }
            })
        };

        if is_dry_run {
            return Ok(Changed {
                receipt: None,
                answer: Some(blocking(work).await?),
            });
        }
        change.make(context, async { blocking(work).await }).await
    }
}

impl MirrorCopy {
    fn remote(&self, facts: &SourceFacts) -> Option<Source> {
        Some(Source {
            host: self.host.clone()?,
            port: self.port,
            tls: self.tls,
            certificate: self.certificate.clone(),
            checked: None,
            user: self.user.clone().unwrap_or_else(|| self.address.to_string()),
            master: self.master.clone(),
            password: facts.password.clone().map(Secret::new),
            password_from: None,
            is_token: false,
        })
    }
}

/// List the accounts that adopt has copied from another server
#[derive(Deserialize, JsonSchema)]
pub struct MirrorList {}

/// A mirrored account in a list.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct MirrorRow {
    /// The account.
    pub address: String,
    /// The other server.
    pub source: String,
    /// Whether its user has moved here. Until then, changes that are made here are undone by the next copy.
    pub finished: bool,
    /// How many folders were copied.
    pub folders: usize,
    /// How many messages were copied.
    pub messages: u64,
}

impl Operation for MirrorList {
    const SPEC: Spec = Spec::read("mirror list").administrators();
    type Answer = Vec<MirrorRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let directory = current_snapshot(context).await?;
        let mut rows = Vec::new();
        for (_, account, mirror) in all_mirrors(context).await? {
            let Some(address) = directory.address(account) else {
                continue;
            };
            rows.push(MirrorRow {
                address: address.shown().to_string(),
                finished: mirror.is_finished,
                folders: mirror.folders.len(),
                messages: mirror
                    .folders
                    .values()
                    .map(|folder| u64::from(folder.messages))
                    .sum(),
                source: mirror.source,
            });
        }
        rows.sort_by(|one, other| one.address.cmp(&other.address));
        Ok(rows)
    }
}

/// End the mirrors of a server: from now on, a copy only adds the mail that has arrived there since; this is a step of adopt
#[derive(Deserialize, JsonSchema)]
pub struct MirrorFinish {
    /// The other server, as in mirror list
    source: String,
}

impl Operation for MirrorFinish {
    const SPEC: Spec = Spec::permanent("mirror finish", "users may change their mail from now on").hidden();
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let mut commands = Vec::new();
        for (tenant, account, mirror) in all_mirrors(context).await? {
            if mirror.source == self.source && !mirror.is_finished {
                let finished = Mirror {
                    is_finished: true,
                    ..mirror.clone()
                };
                let save = Save::new(&MIRRORS, tenant, &account.to_string(), &finished)?;
                commands.push(Command::Save(save.replacing(Some(&mirror))?));
            }
        }
        if commands.is_empty() {
            return Ok(Changed {
                receipt: None,
                answer: Some(Notes::default()),
            });
        }

        let change = call
            .change(format!("end the mirrors of {}", self.source))
            .touching(commands.len());
        let at = context.clone();
        let work = async move {
            for part in commands.chunks(FINISHED_AT_ONCE) {
                at.propose_until_taken(Command::Batch(Batch(part.to_vec())))
                    .await?;
            }
            Ok(Notes::default())
        };
        change.make(context, work).await
    }
}

async fn all_mirrors(context: &AdminContext) -> Result<Vec<(TenantId, AccountId, Mirror)>, Problem> {
    let tenants = Vec::from_iter(current_snapshot(context).await?.tenants().keys().copied());
    context
        .read(move |store| mirrors_of(&store.snapshot(), &tenants))
        .await
}

fn mirrors_of(view: &View, tenants: &[TenantId]) -> Result<Vec<(TenantId, AccountId, Mirror)>, ReadError> {
    let mut all = Vec::new();
    for &tenant in tenants {
        for row in saved_after(view, &MIRRORS, tenant, None) {
            let (name, mirror) = row?;
            all.extend(name.parse().ok().map(|account| (tenant, account, mirror)));
        }
    }
    Ok(all)
}
