//! Exports all data of an account as a ZIP file. The settings, logins and message trails in the file are the answers of the operations
//! that show them, so they have the same JSON format and contain no secrets.

use directory::{
    accounts::{AccountShow, FoundAccount, find},
    history::AccountHistory,
    lists::memberships,
    passwords::{AppPasswordList, IdentityList},
};
use managesieve_server::{forwarding::ForwardingShow, operations::*, rules::*};
use message::{EmailAddress, TenantId};
use migration::{account_zip, save_new, zip_download};
use operation_schema::{Problem, ProblemKind, Scope, Scopes, Server, Spec, command::FILE};
use runtime::admin::{AdminContext, Arg, ByteStream, Call, Changed, Operation, Reach, Registered};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value, json};

/// The operations whose answers are collected in settings.json.
static SETTINGS: [Registered; 13] = [
    Registered::of::<AccountShow>(),
    Registered::of::<tenancy::organisation::profile::ProfileShow>(),
    Registered::of::<IdentityList>(),
    Registered::of::<AppPasswordList>(),
    Registered::of::<access::recovery::address::RecoveryShow>(),
    Registered::of::<fetching::operations::FetchList>(),
    Registered::of::<RuleList>(),
    Registered::of::<VacationShow>(),
    Registered::of::<ForwardingShow>(),
    Registered::of::<directory::masks::operations::MaskList>(),
    Registered::of::<spam::FilterShow>(),
    Registered::of::<calendar_api::ListCollections>(),
    Registered::of::<calendar_api::DeviceList>(),
];

/// The maximum number of entries in trail.json and in assistant-reads.json. The field `complete` of each file is false if older
/// entries were left out.
const MAX_ENTRIES: usize = 20_000;

/// The maximum number of entries in refusals.json. The field `next` of the file is set if older refusals were left out.
const MAX_REFUSALS: usize = 1_000;

/// Runs operations with the permissions of the account's owner, so that an export has no data of other accounts.
struct OwnerView {
    context: AdminContext,
    call: Call,
    tenant: TenantId,
    address: EmailAddress,
}

impl OwnerView {
    async fn ask(&self, operation: &Registered, request: Value) -> Result<Value, Problem> {
        let request = request.as_object().cloned().unwrap_or_default();
        match operation.start(&self.context, &self.call, &request)?.await {
            Ok((_, answer)) => Ok(serde_json::from_str(answer.get())?),
            // The tenant's tier does not include this feature, so the export notes the omission instead of failing.
            Err(why) if matches!(why.kind, ProblemKind::NotAllowed) => Ok(json!({"omitted": why.message})),
            Err(why) => Err(why),
        }
    }

    async fn documents(&self) -> Result<[(&'static str, Value); 6], Problem> {
        let (address, mut settings) = (json!({"address": self.address.to_string()}), Map::new());
        let (tenant, member) = (self.tenant, self.address.clone());
        let lists = self
            .context
            .read(move |store| memberships(&store.snapshot(), tenant, &member));
        let lists = lists.await?.into_iter().map(|list| list.address.to_string());
        settings.insert("mailing lists".to_owned(), lists.collect());
        for operation in &SETTINGS {
            let answer = self.ask(operation, address.clone()).await?;
            settings.insert(operation.command.spec.name.to_owned(), answer);
        }
        let (list, show) = (Registered::of::<SieveList>(), Registered::of::<SieveShow>());
        let mut scripts = self.ask(&list, address.clone()).await?;
        let all = scripts.as_array_mut().into_iter().flatten();
        for script in all.filter_map(Value::as_object_mut) {
            let request = json!({"address": self.address.to_string(), "name": script.get("name")});
            let shown = self.ask(&show, request).await?;
            script.extend(shown.as_object().cloned().unwrap_or_default());
        }
        let logins = self
            .ask(&Registered::of::<AccountHistory>(), address.clone())
            .await?;
        let trail = Registered::of::<queue::admin::trail::Find>();
        let reads = Registered::of::<mail_api::AssistantReadList>();
        let refusals = Registered::of::<refusals::RefusalList>();
        Ok([
            ("settings.json", settings.into()),
            ("scripts.json", scripts),
            ("logins.json", logins),
            ("trail.json", self.newest(&trail, json!({}), "messages").await?),
            (
                "assistant-reads.json",
                self.newest(&reads, address, "reads").await?,
            ),
            (
                "refusals.json",
                self.ask(&refusals, json!({"limit": MAX_REFUSALS})).await?,
            ),
        ])
    }

    /// Pages through the list that `operation` returns, up to [`MAX_ENTRIES`], and puts the entries into a JSON object under the key
    /// `name`.
    async fn newest(&self, operation: &Registered, request: Value, name: &str) -> Result<Value, Problem> {
        let mut request = request.as_object().cloned().unwrap_or_default();
        request.insert("limit".to_owned(), 1000.into());

        let mut entries = Vec::new();
        loop {
            let page = self.ask(operation, request.clone().into()).await?;
            let items = page.get("items").and_then(Value::as_array);
            entries.extend(items.into_iter().flatten().cloned());

            let after = page.get("next").cloned().unwrap_or_default();
            if after.is_null() || entries.len() >= MAX_ENTRIES {
                return Ok(json!({"complete": after.is_null(), name: entries}));
            }
            request.insert("after".to_owned(), after);
        }
    }
}

async fn zip(
    context: &AdminContext,
    call: &Call,
    account: &FoundAccount,
    address: &EmailAddress,
) -> Result<ByteStream, Problem> {
    directory::history::record_use(context, call, account, "exported all data").await?;
    let mut call = call.clone();
    (call.caller.reach, call.caller.scopes) = (Reach::Account(account.tenant, address.clone()), Scopes::ALL);
    let view = OwnerView {
        context: context.of_tenant(Some(account.tenant)),
        call,
        tenant: account.tenant,
        address: address.clone(),
    };
    account_zip(context, account, &view.documents().await?).await
}

/// Write all data of an account into a ZIP file: Maildir, calendars, contacts, files, and JSON for the rest
#[derive(Deserialize, JsonSchema)]
pub(crate) struct AccountExport {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// A new file, which the server writes
    #[schemars(extend("format" = FILE))]
    file: String,
}

impl Operation for AccountExport {
    const SPEC: Spec = Spec::harmless("account export").on(Server::Running);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let account = find(context, &self.address).await?;
        let change = call.change(format!("export all data of {}", *self.address));
        let (context, own) = (context.of_tenant(Some(account.tenant)), call.clone());
        let at = context.clone();
        let work = async move {
            let content = zip(&at, &own, &account, &self.address).await?;
            save_new(self.file, content, own.output).await
        };
        change.touching(0).make(&context, work).await
    }
}

/// Download all data of an account: a ZIP file with Maildir, calendars, contacts, files, and JSON for the rest
#[derive(Deserialize, JsonSchema)]
pub(crate) struct AccountDownload {
    /// Address of the account
    address: Arg<EmailAddress>,
}

impl Operation for AccountDownload {
    const SPEC: Spec = Spec::read("account download")
        .on(Server::Running)
        .administrators()
        .hidden();
    type Answer = ();

    async fn run(self, context: &AdminContext, call: &Call) -> Result<(), Problem> {
        if !call.caller.scopes.has(Scope::AccountsRead) {
            return Err(Problem::not_allowed(
                "account download needs the scope accounts:read, too",
            ));
        }
        let account = find(context, &self.address).await?;
        let content = zip(context, call, &account, &self.address).await?;
        let change = call.change(format!("export all data of {}", *self.address));
        let context = context.of_tenant(Some(account.tenant));
        change.touching(0).make(&context, async { Ok(()) }).await?;
        call.download(zip_download(&self.address.to_string(), content))
    }
}
