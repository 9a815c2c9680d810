//! Operations on LDAP directories.

use config::DirectoryConfig;
use directory::{accounts, argument, current_snapshot, profiles};
use message::EmailAddress;
use operation_schema::{Exit, Octets, Problem, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    Synchronisations, ldap,
    report::SyncReport,
    synchroniser::{Run, record},
};

/// The directory with a name; without one, the only directory.
fn named(context: &AdminContext, name: Option<&str>) -> Result<(String, DirectoryConfig), Problem> {
    let config = context.config();
    let mut fitting = config
        .directory
        .iter()
        .filter(|(known, _)| name.is_none_or(|name| name == *known));
    match (fitting.next(), fitting.next()) {
        (Some((name, directory)), None) => Ok((name.clone(), directory.clone())),
        (Some(_), Some(_)) => Err(Problem::usage("there are several directories; name one").in_field("name")),
        (None, _) => Err(Problem::not_found(format!(
            "the configuration has no [directory.{:.100}]",
            name.unwrap_or("NAME")
        ))),
    }
}

/// Synchronise accounts and groups with an LDAP directory now; a dry run shows the plan
#[derive(Deserialize, JsonSchema)]
pub struct DirectorySync {
    /// Its name in the configuration, if there are several
    name: Option<String>,
    /// Also suspend more accounts than its max_suspended_percent allows
    #[serde(default)]
    force: bool,
}

impl Operation for DirectorySync {
    const SPEC: Spec = Spec::permanent("directory sync", "change the directory instead").argument("name");
    type Answer = Changed<SyncReport>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let (name, mut config) = named(context, self.name.as_deref())?;
        if self.force {
            config.max_suspended_percent = u32::MAX;
        }
        let run = Run::begin(context, &name, config)
            .await
            .inspect_err(|why| record(context, &name, Err(why)))?;

        let preview = run.preview();
        let change = call.change(format!("synchronise the directory {name}"));
        let change = change.touching(usize::try_from(preview.writes()).unwrap_or(usize::MAX));
        let at = context.clone();
        let work = async move {
            let result = run.finish(&at).await;
            record(&at, &name, result.as_ref());
            result
        };
        let Changed { receipt, answer } = change.make(context, work).await?;
        Ok(Changed {
            receipt,
            answer: answer.or(Some(preview)),
        })
    }

    fn exit(answer: &Self::Answer) -> Exit {
        SyncReport::exit(answer)
    }
}

/// Show the LDAP directories, and how their last synchronisation went
#[derive(Deserialize, JsonSchema)]
pub struct DirectoryStatus {}

/// A directory in a list.
#[derive(Serialize, JsonSchema)]
pub struct DirectoryRow {
    name: String,
    url: String,
    /// When its last synchronisation ended; null if there was none since the start.
    last: Option<Time>,
    result: Option<String>,
    /// The first problem of the last synchronisation; directory sync --dry-run shows all.
    problem: Option<String>,
}

impl Operation for DirectoryStatus {
    const SPEC: Spec = Spec::read("directory status").administrators();
    type Answer = Vec<DirectoryRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let row = |(name, directory): (&String, &DirectoryConfig)| {
            let last = context
                .service::<Synchronisations>()
                .ok()
                .and_then(|all| all.of(name));
            DirectoryRow {
                name: name.clone(),
                url: directory
                    .url
                    .as_ref()
                    .map(ToString::to_string)
                    .unwrap_or_default(),
                last: last.as_ref().map(|it| it.at.into()),
                result: last.as_ref().and_then(|it| it.summary.clone()),
                problem: last.and_then(|it| it.problem),
            }
        };
        Ok(context.config().directory.iter().map(row).collect())
    }
}

/// Look a person up in an LDAP directory, and show what would be synchronised
#[derive(Deserialize, JsonSchema)]
pub struct DirectoryTest {
    /// An address or a user name
    user: String,
    /// The name of the directory, if there are several
    name: Option<String>,
}

/// A person in a directory.
#[derive(Serialize, JsonSchema)]
pub struct DirectoryPerson {
    entry: String,
    address: String,
    name: Option<String>,
    aliases: Vec<String>,
    quota: Option<Octets>,
    /// Whether the directory lets the person log in.
    active: bool,
    /// Whether the entry has its account yet.
    synchronised: bool,
}

impl Operation for DirectoryTest {
    const SPEC: Spec = Spec::read("directory test").administrators();
    type Answer = DirectoryPerson;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<DirectoryPerson, Problem> {
        let (name, config) = named(context, self.name.as_deref())?;
        let objects = ldap::fetch_person(&config, &self.user)
            .await
            .map_err(Problem::unavailable)?;
        let mut reading = objects.understand(&config, context.clock.timestamp());
        if let Some(why) = reading.report.problems.pop() {
            return Err(Problem::failed(why));
        }
        let entry = reading.entries.pop().ok_or_else(|| {
            Problem::not_found(format!(
                "{name} answers, but has no {:.100?} with an address in its domains",
                self.user
            ))
        })?;

        let snapshot = current_snapshot(context).await?;
        let origin = snapshot
            .account(&entry.address.lookup_key())
            .and_then(|id| snapshot.profile(id)?.origin.as_ref());
        Ok(DirectoryPerson {
            synchronised: origin.is_some_and(|origin| origin.source == name && origin.key == entry.key),
            entry: entry.place,
            address: entry.address.shown().to_string(),
            name: entry.name,
            aliases: entry
                .aliases
                .iter()
                .map(|alias| alias.shown().to_string())
                .collect(),
            quota: entry.quota.and_then(|quota| quota.0).map(Octets),
            active: entry.is_active == Some(true),
        })
    }
}

/// Make an account or a group local again; an entry with its address takes it over at the next synchronisation
#[derive(Deserialize, JsonSchema)]
pub struct DirectoryRelease {
    /// Its address
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for DirectoryRelease {
    const SPEC: Spec = Spec::permanent("directory release", "only a synchronisation links it again");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let account = accounts::find(context, &self.address).await?;
        let address = &account.record.address;
        let mut set = profiles::edit(context, &account).await?;
        let origin = set.after.origin.take();
        let origin = origin.ok_or_else(|| Problem::failed(format!("{address} is a local account")))?;

        let note = account.record.suspended.map(|_| {
            format!(
                "it stays suspended until you resume it (`account resume {}`)",
                argument(address)
            )
        });
        let at = context.clone();
        let work = async move {
            directory::commit(&at, profiles::command(set)).await?;
            Ok(Notes::from(Vec::from_iter(note)))
        };
        call.change(format!("release {address} from {}", origin.source))
            .with("directory", origin.source.to_string())
            .make(context, work)
            .await
    }
}
