//! Operations on the Sieve scripts of the server.

use directory::{current_snapshot, make, require_format_level};
use operation_schema::{Problem, Scope, Spec, command::TEXT};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Command, Save},
    key::{SYSTEM_TENANT, people::GLOBAL_SCRIPTS},
    record::policy::{GlobalScript, ScriptStage},
};

use crate::operations::{ScriptName, ScriptText};

/// The most global scripts. They are all kept in memory, and most of them run for every message.
const MAX_SCRIPTS: usize = 100;

/// When a script runs.
#[derive(Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum StageName {
    Before,
    After,
    Included,
}

/// Add or replace a Sieve script of the server, if it has no errors
#[derive(Deserialize, JsonSchema)]
pub struct GlobalScriptPut {
    /// Name of the script; those of one stage run in the order of their names
    name: Arg<ScriptName>,
    /// The script
    #[schemars(extend("format" = TEXT))]
    script: String,
    /// Before or after the scripts of each account, or only where one includes it (default: as it was, or included)
    stage: Option<StageName>,
}

impl Operation for GlobalScriptPut {
    const SPEC: Spec = Spec::permanent("sieve global put", "the previous text is not kept").input("script");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        require_format_level(context).await?;
        let Self {
            name: Arg(ScriptName(name)),
            script: source,
            stage,
        } = self;
        let checked = context.node.read(move |_| {
            crate::check(&source)?;
            sieve::Script::compile(&source).map(|script| (script.references(), source))
        });
        let (references, source) = checked
            .await?
            .map_err(|why| Problem::usage(why.to_string()).in_field("script"))?;

        let may_read_mail =
            call.caller.scopes.has(Scope::MailRead) && call.caller.scopes.has(Scope::MailSend);
        if !references.recipients.is_empty() && !may_read_mail {
            return Err(Problem::not_allowed(
                "a script that redirects or notifies needs the scopes mail:read and mail:send, too",
            ));
        }
        let snapshot = current_snapshot(context).await?;
        let before = snapshot.global_script(&name).map(|script| script.stage);
        if before.is_none() && snapshot.global_scripts().count() >= MAX_SCRIPTS {
            return Err(Problem::failed(format!(
                "the server has at most {MAX_SCRIPTS} scripts"
            )));
        }

        let stage = match stage {
            Some(StageName::Before) => ScriptStage::Before,
            Some(StageName::After) => ScriptStage::After,
            Some(StageName::Included) => ScriptStage::Included,
            None => before.unwrap_or(ScriptStage::Included),
        };
        let when = match stage {
            ScriptStage::Before => "before the scripts of each account",
            ScriptStage::After => "after the scripts of each account",
            ScriptStage::Included => "where a script includes it",
        };
        let change = call.change(format!("save the global script {name:?}, which runs {when}"));
        let save = Save::new(
            &GLOBAL_SCRIPTS,
            SYSTEM_TENANT,
            &name,
            &GlobalScript { source, stage },
        )?;
        make(change, context, Command::Save(save)).await
    }
}

/// List the Sieve scripts of the server
#[derive(Deserialize, JsonSchema)]
pub struct GlobalScriptList {}

/// A script of the server in a list.
#[derive(Serialize, JsonSchema)]
pub struct GlobalScriptRow {
    name: String,
    stage: StageName,
}

impl Operation for GlobalScriptList {
    const SPEC: Spec = Spec::read("sieve global list").administrators();
    type Answer = Vec<GlobalScriptRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let row = |(name, script): (&str, &GlobalScript)| GlobalScriptRow {
            name: name.to_owned(),
            stage: match script.stage {
                ScriptStage::Before => StageName::Before,
                ScriptStage::After => StageName::After,
                ScriptStage::Included => StageName::Included,
            },
        };
        Ok(current_snapshot(context)
            .await?
            .global_scripts()
            .map(row)
            .collect())
    }
}

async fn find(context: &AdminContext, name: &str) -> Result<GlobalScript, Problem> {
    let found = current_snapshot(context).await?.global_script(name).cloned();
    found.ok_or_else(|| Problem::not_found("there is no such global script").in_field("name"))
}

/// Print a Sieve script of the server
#[derive(Deserialize, JsonSchema)]
pub struct GlobalScriptShow {
    /// Name of the script
    name: Arg<ScriptName>,
}

impl Operation for GlobalScriptShow {
    const SPEC: Spec = Spec::read("sieve global show").administrators();
    type Answer = ScriptText;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<ScriptText, Problem> {
        let script = find(context, &self.name.0.0).await?.source;
        Ok(ScriptText { script })
    }
}

/// Delete a Sieve script of the server
#[derive(Deserialize, JsonSchema)]
pub struct GlobalScriptDelete {
    /// Name of the script
    name: Arg<ScriptName>,
}

impl Operation for GlobalScriptDelete {
    const SPEC: Spec = Spec::permanent("sieve global delete", "the text is not kept");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let Arg(ScriptName(name)) = self.name;
        find(context, &name).await?;

        let change = call.change(format!("delete the global script {name:?}"));
        make(
            change,
            context,
            Command::Save(Save::delete(&GLOBAL_SCRIPTS, SYSTEM_TENANT, &name)),
        )
        .await
    }
}
