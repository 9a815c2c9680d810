//! Operations on Sieve scripts.

use directory::{
    DirectorySnapshot,
    accounts::{FoundAccount, find},
};
use message::{EmailAddress, mailbox::MailboxName};
use operation_schema::{Exit, Problem, Scope, Spec, command::TEXT, words::quoted};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation, Word};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    apply::Rejected,
    command::{ChangeScripts, Command, ScriptChange},
    read::{
        mailbox,
        script::{read_script, script_list},
    },
    record::script::ScriptList,
    view::View,
};

pub(crate) struct ScriptName(pub(crate) String);

impl Word for ScriptName {
    const FORMAT: &'static str = "script";

    fn parse(word: &str) -> Result<Self, String> {
        match managesieve::is_script_name(word) {
            true => Ok(Self(word.to_owned())),
            false => Err(format!(
                "{word:?}: a name has 1 to 128 characters and no control characters"
            )),
        }
    }
}

/// A script in a list.
#[derive(Serialize, JsonSchema)]
pub struct ScriptRow {
    name: String,
    /// Whether the script runs for new mail.
    active: bool,
}

/// List the Sieve scripts of an account
#[derive(Deserialize, JsonSchema)]
pub struct SieveList {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for SieveList {
    const SPEC: Spec = Spec::read("sieve list").administrators();
    type Answer = Vec<ScriptRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Vec<ScriptRow>, Problem> {
        let FoundAccount { tenant, id, .. } = find(context, &self.address).await?;
        let list = context
            .read(move |store| script_list(&store.snapshot(), tenant, id))
            .await?;
        let row = |name| ScriptRow {
            active: list.active.as_ref() == Some(&name),
            name,
        };
        Ok(list.names.into_iter().map(row).collect())
    }
}

/// The text of a script.
#[derive(Serialize, JsonSchema)]
#[schemars(extend("x-document" = "script"))]
pub struct ScriptText {
    pub(crate) script: String,
}

/// Print a Sieve script
#[derive(Deserialize, JsonSchema)]
pub struct SieveShow {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Name of the script
    name: Arg<ScriptName>,
}

impl Operation for SieveShow {
    const SPEC: Spec = Spec::read("sieve show").administrators();
    type Answer = ScriptText;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<ScriptText, Problem> {
        let FoundAccount { tenant, id, .. } = find(context, &self.address).await?;
        let Arg(ScriptName(name)) = self.name;
        let script = context.read(move |store| read_script(&store.snapshot(), tenant, id, &name));
        let script = script.await?.ok_or_else(no_script)?;
        Ok(ScriptText { script })
    }
}

/// The result of a check.
#[derive(Serialize, JsonSchema)]
pub struct ScriptCheck {
    valid: bool,
    /// The line of the first error, from 1.
    line: Option<u32>,
    error: Option<String>,
}

/// Check a Sieve script without saving it
#[derive(Deserialize, JsonSchema)]
pub struct SieveCheck {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The script
    #[schemars(extend("format" = TEXT))]
    script: String,
}

impl Operation for SieveCheck {
    const SPEC: Spec = Spec::read("sieve check").input("script").administrators();
    type Answer = ScriptCheck;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<ScriptCheck, Problem> {
        find(context, &self.address).await?;
        let checked = context.node.read(move |_| crate::check(&self.script)).await?;
        let (line, error) = checked.err().map(|why| (why.line, why.text)).unzip();
        Ok(ScriptCheck {
            valid: error.is_none(),
            line,
            error,
        })
    }

    fn exit(answer: &ScriptCheck) -> Exit {
        if answer.valid { Exit::DONE } else { Exit::FAILED }
    }
}

/// Add or replace a Sieve script, if it has no errors
#[derive(Deserialize, JsonSchema)]
pub struct SievePut {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Name of the script
    name: Arg<ScriptName>,
    /// The script
    #[schemars(extend("format" = TEXT))]
    script: String,
    /// Make it the active script
    #[serde(default)]
    activate: bool,
}

impl Operation for SievePut {
    const SPEC: Spec = Spec::permanent("sieve put", "the previous text is not kept").input("script");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let checked = context
            .node
            .read(move |_| crate::check(&self.script).map(|()| self.script));
        let source = checked
            .await?
            .map_err(|why| Problem::usage(why.to_string()).in_field("script"))?;
        let (Arg(ScriptName(name)), activate) = (self.name, self.activate);
        make(
            context,
            call,
            &self.address,
            ScriptChange::Put {
                name,
                source,
                activate,
            },
        )
        .await
    }
}

/// Run a Sieve script for new mail, in place of the active one
#[derive(Deserialize, JsonSchema)]
pub struct SieveActivate {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Name of the script
    name: Arg<ScriptName>,
}

impl Operation for SieveActivate {
    const SPEC: Spec = Spec::change("sieve activate", "sieve deactivate");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let Arg(ScriptName(name)) = self.name;
        make(context, call, &self.address, ScriptChange::Activate(Some(name))).await
    }
}

/// Run no Sieve script for new mail; rules still apply
#[derive(Deserialize, JsonSchema)]
pub struct SieveDeactivate {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for SieveDeactivate {
    const SPEC: Spec = Spec::change("sieve deactivate", "sieve activate");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        make(context, call, &self.address, ScriptChange::Activate(None)).await
    }
}

/// Rename a Sieve script
#[derive(Deserialize, JsonSchema)]
pub struct SieveRename {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Name of the script
    name: Arg<ScriptName>,
    /// Its new name
    new_name: Arg<ScriptName>,
}

impl Operation for SieveRename {
    const SPEC: Spec = Spec::change("sieve rename", "sieve rename");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (Arg(ScriptName(old)), Arg(ScriptName(new))) = (self.name, self.new_name);
        make(context, call, &self.address, ScriptChange::Rename(old, new)).await
    }
}

/// Delete a Sieve script that is not active
#[derive(Deserialize, JsonSchema)]
pub struct SieveDelete {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Name of the script
    name: Arg<ScriptName>,
}

impl Operation for SieveDelete {
    const SPEC: Spec = Spec::permanent("sieve delete", "the text is not kept");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let Arg(ScriptName(name)) = self.name;
        make(context, call, &self.address, ScriptChange::Delete(name)).await
    }
}

async fn make(
    context: &AdminContext,
    call: &Call,
    address: &EmailAddress,
    change: ScriptChange,
) -> Result<Changed, Problem> {
    if !call.caller.scopes.has(Scope::MailRead) || !call.caller.scopes.has(Scope::MailSend) {
        return Err(Problem::not_allowed(
            "a script can redirect mail, so this needs the scopes mail:read and mail:send, too",
        ));
    }
    let found = find(context, address).await?;
    let (tenant, account) = (found.tenant, found.id);
    let list = context
        .read(move |store| script_list(&store.snapshot(), tenant, account))
        .await?;
    let mut recorded = call.change(format!("{} of {address}", describe(&change)));
    if let Some(line) = undo(&change, address, &list) {
        recorded = recorded.undone_by(line);
    }
    // The store has the final say. This early check serves dry runs, and keeps mistakes out of the audit log.
    change.applied_to(list).map_err(|why| match why {
        Rejected::NoSuchScript => no_script(),
        why => Problem::failed(why.to_string()),
    })?;
    directory::history::record_use(context, call, &found, &describe(&change)).await?;

    let notes = match &change {
        ScriptChange::Put { source, .. } => {
            let (source, snapshot) = (source.clone(), directory::current_snapshot(context).await?);
            context
                .read(move |store| missing(&store.snapshot(), &snapshot, &found, &source))
                .await?
        }
        _ => Vec::new(),
    };
    let command = Command::ChangeScripts(ChangeScripts {
        tenant,
        account,
        change,
    });
    let at = context.clone();
    let work = async move {
        directory::commit(&at, command).await?;
        if let Ok(directory) = at.service::<directory::Directory>() {
            directory.script_failures.forget(account);
        }
        Ok(notes.into())
    };
    recorded.make(context, work).await
}

/// Names the mailboxes and global scripts for lack of which a script would fail. Blocks.
fn missing(
    view: &View,
    snapshot: &DirectorySnapshot,
    account: &FoundAccount,
    source: &str,
) -> Result<Vec<String>, Problem> {
    const MAX_NOTES: usize = 20;

    let needed = sieve::Script::compile(source)?.references();
    let existing = mailbox::names(view, account.tenant, account.id)?;
    let naming = snapshot.naming();
    let is_stored = |name: &str| {
        MailboxName::new(name).is_ok_and(|name| existing.iter().any(|(known, _)| *known == name))
    };
    let exists = |name: &str| is_stored(name) || is_stored(&naming.stored(&naming.swapped(name), ""));
    let lacks = |name: &&String| !exists(name) && !imap::utf7::decode(name).is_some_and(|name| exists(&name));

    let mailboxes = needed
        .mailboxes
        .iter()
        .filter(lacks)
        .map(|name| format!("mailbox {name:?}"));
    let scripts = needed
        .global_scripts
        .iter()
        .filter(|name| snapshot.global_script(name).is_none());
    let all = mailboxes.chain(scripts.map(|name| format!("global script {name:?}")));
    let note =
        |what| format!("there is no {what}; where the script needs it, it fails and the mail stays in INBOX");
    Ok(all.take(MAX_NOTES).map(note).collect())
}

/// A change in words, without the text of the script.
#[must_use]
pub fn describe(change: &ScriptChange) -> String {
    match change {
        ScriptChange::Put { name, activate, .. } if *activate => {
            format!("save and activate the script {name:?}")
        }
        ScriptChange::Put { name, .. } => format!("save the script {name:?}"),
        ScriptChange::Activate(Some(name)) => format!("activate the script {name:?}"),
        ScriptChange::Activate(None) => "deactivate the script".to_owned(),
        ScriptChange::Rename(old, new) => format!("give the name {new:?} to the script {old:?}"),
        ScriptChange::Delete(name) => format!("delete the script {name:?}"),
    }
}

/// The command line that undoes a change. A script name may begin with a dash, so two dashes end the options.
fn undo(change: &ScriptChange, address: &EmailAddress, before: &ScriptList) -> Option<String> {
    let address = quoted(&address.to_string());
    Some(match (change, &before.active) {
        (ScriptChange::Activate(_), Some(name)) => format!("sieve activate -- {address} {}", quoted(name)),
        (ScriptChange::Activate(_), None) => format!("sieve deactivate -- {address}"),
        (ScriptChange::Rename(old, new), _) => {
            format!("sieve rename -- {address} {} {}", quoted(new), quoted(old))
        }
        (ScriptChange::Put { .. } | ScriptChange::Delete(_), _) => return None,
    })
}

fn no_script() -> Problem {
    Problem::not_found("there is no such script").in_field("name")
}
