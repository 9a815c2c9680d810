//! Operations on what a tenant keeps: retention by folder, archiving, and legal holds. The store archives, and the sweeper expires.

use std::time::Duration;

use config::{Feature, print_duration};
use directory::{accounts, find_domain, make, tenants};
use message::{EmailAddress, TenantId, mailbox::MailboxName};
use operation_schema::{Problem, Spec, Time, words::quoted};
use runtime::admin::{AdminContext, Arg, Call, Change, Changed, DEFAULT_TENANT, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Batch, Command, Save},
    key::{
        SYSTEM_TENANT, Table,
        retention::{LEGAL_HOLDS, RETENTION_POLICIES},
        tenant::{ERASURES, ONLY},
    },
    read::{record, tenant::plan},
    record::{
        Record,
        retention::{LegalHold, LegalHolds, OTHER_FOLDERS, RetentionPolicy},
    },
};

/// The most folders in a retention policy, and the most legal holds of a tenant, because each list is stored as one record.
const MAX_ENTRIES: usize = 200;
const MAX_NAME_OCTETS: usize = 100;
/// The shortest retention that is accepted. Whoever writes 6m may mean months, and must not lose all mail that is older than six
/// minutes.
const MIN_RETENTION: Duration = Duration::from_hours(24);

/// The option that names a tenant.
#[derive(Deserialize, JsonSchema)]
pub struct TenantChoice {
    /// Name of the tenant (default: yours, or the one named default)
    #[schemars(extend("format" = "tenant"))]
    tenant: Option<String>,
}

impl TenantChoice {
    /// Resolves the option to a tenant: the named one, else the caller's own, else the default one.
    ///
    /// # Errors
    /// Fails if the caller can see no tenant of this name.
    pub async fn find(&self, context: &AdminContext) -> Result<TenantId, Problem> {
        Ok(match &self.tenant {
            Some(name) => tenants::find(context, name).await?.id,
            None => context.store.tenant().unwrap_or(DEFAULT_TENANT),
        })
    }
}

/// A record of a tenant while it is changed.
pub(crate) struct Edited<R: 'static> {
    /// The context, limited to the tenant, which therefore sees the change in its audit log.
    context: AdminContext,
    tenant: TenantId,
    table: &'static Table<String, R>,
    before: Option<R>,
    pub(crate) after: R,
    /// The `--tenant` option to append to a command line for this tenant, such as an undo command.
    pub(crate) option: String,
}

impl<R: Record + Clone + Default + Send + Sync + 'static> Edited<R> {
    pub(crate) async fn read(
        context: &AdminContext,
        tenant: TenantId,
        table: &'static Table<String, R>,
    ) -> Result<Self, Problem> {
        let key = table.named(tenant, ONLY);
        let before: Option<R> = context.read(move |store| record(&store.snapshot(), &key)).await?;
        Ok(Self {
            context: context.of_tenant(Some(tenant)),
            tenant,
            table,
            after: before.clone().unwrap_or_default(),
            before,
            option: tenants::option(context, tenant).await?,
        })
    }

    /// Saves the changed record. Fails if the record was changed meanwhile, or if the erasure of the tenant has begun.
    pub(crate) async fn save(&self, change: Change<'_>) -> Result<Changed, Problem> {
        let save = Save::new(self.table, self.tenant, ONLY, &self.after)?.replacing(self.before.as_ref())?;
        let is_kept = Save::unchanged(&ERASURES, SYSTEM_TENANT, &self.tenant.to_string(), None)?;
        let both = Batch(vec![Command::Save(is_kept), Command::Save(save)]);
        make(change, &self.context, Command::Batch(both)).await
    }
}

async fn policy(context: &AdminContext, of: &TenantChoice) -> Result<Edited<RetentionPolicy>, Problem> {
    Edited::read(context, of.find(context).await?, &RETENTION_POLICIES).await
}

async fn holds(context: &AdminContext, tenant: TenantId) -> Result<Edited<LegalHolds>, Problem> {
    Edited::read(context, tenant, &LEGAL_HOLDS).await
}

fn check_retention(keep: Duration) -> Result<(), Problem> {
    let problem = || Problem::usage("the shortest retention is 1d; m means minutes").in_field("keep");
    (keep >= MIN_RETENTION).then_some(()).ok_or_else(problem)
}

/// Checks that the tenant's tier has the feature "archive". The check is needed because archived mail counts towards no limit of the
/// tenant.
async fn check_tier(context: &AdminContext, tenant: TenantId) -> Result<(), Problem> {
    let plan = context.read(move |store| plan(&store.snapshot(), tenant)).await?;
    let why = "the tier of the tenant lacks the feature \"archive\"; an operator can add it";
    plan.has(Feature::Archive.word())
        .then_some(())
        .ok_or_else(|| Problem::not_allowed(why))
}

/// Show how long mail is kept in folders and in the archive
#[derive(Deserialize, JsonSchema)]
pub struct RetentionShow {
    #[serde(flatten)]
    tenant: TenantChoice,
}

/// What a tenant keeps.
#[derive(Serialize, JsonSchema)]
pub struct RetentionDetails {
    /// Whether new mail enters the internal archive.
    archiving: bool,
    /// How long mail stays in the internal archive.
    archive: Option<String>,
    /// The address of the external archive.
    copy_to: Option<String>,
    folders: Vec<FolderRetention>,
}

/// How long messages stay in a folder.
#[derive(Serialize, JsonSchema)]
pub struct FolderRetention {
    folder: String,
    /// How long messages are kept; 0s is for ever.
    keep: String,
}

impl Operation for RetentionShow {
    const SPEC: Spec = Spec::read("retention show");
    type Answer = RetentionDetails;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<RetentionDetails, Problem> {
        let policy = policy(context, &self.tenant).await?.after;
        let row = |(folder, keep)| FolderRetention {
            folder,
            keep: print_duration(keep),
        };
        Ok(RetentionDetails {
            archiving: policy.is_archiving,
            archive: policy.archive.map(print_duration),
            copy_to: policy.copy_to.map(|address| address.to_string()),
            folders: policy.folders.into_iter().map(row).collect(),
        })
    }
}

/// Set how long messages stay in a folder, in all accounts of a tenant
#[derive(Deserialize, JsonSchema)]
pub struct RetentionSet {
    /// A folder with its subfolders, a special use such as Trash, or * for all others, also the INBOX
    folder: String,
    /// Such as 30d; 0s for ever
    keep: Arg<Duration>,
    #[serde(flatten)]
    tenant: TenantChoice,
}

fn folder_name(folder: String) -> Result<String, Problem> {
    match MailboxName::new(&folder) {
        _ if folder == OTHER_FOLDERS => Ok(folder),
        Ok(name) => Ok(name.as_str().to_owned()),
        Err(why) => Err(Problem::usage(why.to_string()).in_field("folder")),
    }
}

impl Operation for RetentionSet {
    const SPEC: Spec = Spec::permanent("retention set", "older messages are deleted");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (mut policy, folder) = (policy(context, &self.tenant).await?, folder_name(self.folder)?);
        let mut what = format!("keep messages in {folder} for ever");
        if !self.keep.is_zero() {
            check_retention(*self.keep)?;
            let scope = match folder.as_str() {
                OTHER_FOLDERS => "the INBOX and all other folders without a retention".to_owned(),
                "Trash" => folder.clone(),
                _ => format!("{folder} and its subfolders"),
            };
            what = format!("delete messages in {scope} after {}", print_duration(*self.keep));
        }
        let change = call
            .change(what)
            .with("folder", folder.as_str())
            .with("seconds", self.keep.as_secs());
        policy.after.folders.insert(folder, *self.keep);
        if policy.after.folders.len() > MAX_ENTRIES {
            return Err(Problem::failed(format!(
                "at most {MAX_ENTRIES} folders have a retention"
            )));
        }
        policy.save(change).await
    }
}

/// Remove the retention of a folder; that of its parent, of the server or of * applies again
#[derive(Deserialize, JsonSchema)]
pub struct RetentionRemove {
    /// As in retention show
    folder: String,
    #[serde(flatten)]
    tenant: TenantChoice,
}

impl Operation for RetentionRemove {
    const SPEC: Spec = Spec::permanent(
        "retention remove",
        "a shorter retention may apply and delete messages",
    );
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (mut policy, folder) = (policy(context, &self.tenant).await?, folder_name(self.folder)?);
        let keep = policy.after.folders.remove(&folder);
        let keep = keep.ok_or_else(|| Problem::not_found(format!("{folder} has no retention")))?;
        let what = format!("remove the retention {} of {folder}", print_duration(keep));
        let change = call.change(what).with("folder", folder);
        policy.save(change).await
    }
}

/// Keep all mail that a tenant sends or receives from now on in the internal archive
#[derive(Deserialize, JsonSchema)]
pub struct ArchiveKeep {
    /// How long, such as 3650d; this applies to what is in the archive already, too
    keep: Arg<Duration>,
    #[serde(flatten)]
    tenant: TenantChoice,
}

impl Operation for ArchiveKeep {
    const SPEC: Spec = Spec::permanent("archive keep", "older messages are deleted from the archive");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        check_retention(*self.keep)?;
        let mut policy = policy(context, &self.tenant).await?;
        check_tier(context, policy.tenant).await?;
        (policy.after.is_archiving, policy.after.archive) = (true, Some(*self.keep));
        let what = format!("keep all mail in the archive for {}", print_duration(*self.keep));
        let change = call.change(what).with("seconds", self.keep.as_secs());
        policy.save(change).await
    }
}

/// Add no more mail to the internal archive; what it has stays until it expires
#[derive(Deserialize, JsonSchema)]
pub struct ArchiveStop {
    #[serde(flatten)]
    tenant: TenantChoice,
}

impl Operation for ArchiveStop {
    const SPEC: Spec = Spec::change("archive stop", "archive keep");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let mut policy = policy(context, &self.tenant).await?;
        let keep = policy.after.archive.filter(|_| policy.after.is_archiving);
        let keep = keep.ok_or_else(|| Problem::failed("no mail is being archived"))?;
        policy.after.is_archiving = false;
        let undo = format!("archive keep {}{}", print_duration(keep), policy.option);
        policy.save(call.change("stop archiving").undone_by(undo)).await
    }
}

/// Send a copy of all mail of a tenant, with its envelope, to an external archive
#[derive(Deserialize, JsonSchema)]
pub struct ArchiveCopy {
    /// Address of the archive; without it no more copies are made
    to: Option<Arg<EmailAddress>>,
    #[serde(flatten)]
    tenant: TenantChoice,
}

impl Operation for ArchiveCopy {
    const SPEC: Spec = Spec::change("archive copy", "archive copy").argument("to");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (mut policy, to) = (policy(context, &self.tenant).await?, self.to.map(|to| to.0));
        let mut what = "send no more copies to an external archive".to_owned();
        if let Some(to) = &to {
            check_tier(context, policy.tenant).await?;
            // The archive's address must not be in one of the tenant's domains, or each copy would be copied again.
            let domain = to.domain().name().ok_or_else(not_external)?;
            if find_domain(&policy.context, domain).await.is_ok() {
                return Err(not_external());
            }
            what = format!("send copies of all mail to {to}");
        }
        let before = std::mem::replace(&mut policy.after.copy_to, to);
        let before = before.map(|to| format!(" {}", quoted(&to.to_string())));
        let undo = format!("archive copy{}{}", before.unwrap_or_default(), policy.option);
        policy.save(call.change(what).undone_by(undo)).await
    }
}

fn not_external() -> Problem {
    Problem::usage("the archive needs a domain name that is not one of the tenant's").in_field("to")
}

/// Add a legal hold: the folders and the archived mail of an account or a tenant do not expire and are not erased
#[derive(Deserialize, JsonSchema)]
pub struct HoldAdd {
    /// Name of the case; use it again for more accounts
    name: String,
    /// Only this account, and its mail in the archive (default: the whole tenant)
    #[schemars(extend("format" = "account"))]
    account: Option<Arg<EmailAddress>>,
    #[serde(flatten)]
    tenant: TenantChoice,
}

impl Operation for HoldAdd {
    const SPEC: Spec = Spec::harmless("hold add");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let name = self.name;
        if !(1..=MAX_NAME_OCTETS).contains(&name.len()) || name.contains(char::is_control) {
            let why = format!("a name has 1 to {MAX_NAME_OCTETS} bytes of printable text");
            return Err(Problem::usage(why).in_field("name"));
        }
        let (mut tenant, mut account) = (self.tenant.find(context).await?, None);
        let mut what = format!("add the legal hold {name} on the whole tenant");
        if let Some(Arg(address)) = self.account {
            let found = accounts::find(context, &address).await?;
            what = format!("add the legal hold {name} on {address}");
            (tenant, account) = (found.tenant, Some((found.id, address)));
        }
        let mut holds = holds(context, tenant).await?;
        let (all, since) = (&mut holds.after.0, context.clock.timestamp());
        if all
            .iter()
            .any(|hold| hold.name == name && hold.account == account)
        {
            return Err(Problem::failed("this legal hold exists already"));
        }
        if all.len() >= MAX_ENTRIES {
            return Err(Problem::failed(format!(
                "a tenant has at most {MAX_ENTRIES} legal holds"
            )));
        }
        let change = call.change(what).with("name", name.as_str());
        all.push(LegalHold { name, account, since });
        let mut changed = holds.save(change).await?;
        let policy = context.read_saved(RETENTION_POLICIES, tenant, ONLY).await?;
        if let Some(answer) = &mut changed.answer
            && !policy.is_some_and(|policy| policy.is_archiving)
        {
            let note = "users can still delete their own mail, and nothing is archived until you turn the archive on (`archive keep`)";
            answer.notes.push(note.to_owned());
        }
        Ok(changed)
    }
}

/// Release all legal holds with a name; expiry and waiting erasures continue
#[derive(Deserialize, JsonSchema)]
pub struct HoldRelease {
    /// Name of the case
    name: String,
    #[serde(flatten)]
    tenant: TenantChoice,
}

impl Operation for HoldRelease {
    const SPEC: Spec = Spec::permanent("hold release", "what has expired meanwhile is deleted");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let mut holds = holds(context, self.tenant.find(context).await?).await?;
        let released = holds
            .after
            .0
            .extract_if(.., |hold| hold.name == self.name)
            .count();
        if released == 0 {
            return Err(Problem::not_found("the tenant has no legal hold of this name"));
        }
        let change = call
            .change(format!("release the legal hold {}", self.name))
            .with("name", self.name.as_str());
        holds.save(change.touching(released)).await
    }
}

/// List the legal holds of a tenant
#[derive(Deserialize, JsonSchema)]
pub struct HoldList {
    #[serde(flatten)]
    tenant: TenantChoice,
}

/// A legal hold.
#[derive(Serialize, JsonSchema)]
pub struct HoldRow {
    name: String,
    /// The account that is held; null for the whole tenant.
    account: Option<String>,
    since: Time,
}

impl Operation for HoldList {
    const SPEC: Spec = Spec::read("hold list").administrators();
    type Answer = Vec<HoldRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let holds = holds(context, self.tenant.find(context).await?).await?.after;
        let row = |hold: LegalHold| HoldRow {
            name: hold.name,
            account: hold.account.map(|(_, address)| address.to_string()),
            since: hold.since.into(),
        };
        Ok(holds.0.into_iter().map(row).collect())
    }
}
