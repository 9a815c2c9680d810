//! The table of all operations, and how a request becomes a call of one.

use connection::trace::operations::{TraceImap, TracePop3, TraceSmtp};
use directory::{
    accounts::*, dkim_keys::*, dns::DomainDns, domains::*, passwords::*, rename::AccountRename,
    suppressions::*, tenants::*,
};
use limits::operations::{BanAdd, BanList, BanRemove};
use operations::{
    Problem, Server, Spec,
    protocol::{Answer, End, Frame, Request},
};
use queue::{changes::*, domains::QueueDomains, operations::*, trace::Trace};
use runtime::{
    admin::{AdminContext, AuditList, AuditShow, Call, Caller, Operation, Output, Registered},
    inspect::*,
    log_levels::{LogLevelSet, LogList},
    reload::operation::Reload,
    sessions::{Kick, Who},
    status::{Status, Top},
};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value};
use storage::operations::*;
use transfer::*;

use crate::{tree::Tree, whatif::WhatIf};

/// All operations.
pub static OPERATIONS: &[Registered] = &[
    // Accounts
    Registered::of::<AccountAdd>(),
    Registered::of::<AccountDelete>(),
    Registered::of::<AccountLimit>(),
    Registered::of::<AccountList>(),
    Registered::of::<AccountPassword>(),
    Registered::of::<AccountRename>(),
    Registered::of::<AccountResume>(),
    Registered::of::<AccountShow>(),
    Registered::of::<AccountSuspend>(),
    Registered::of::<AppPasswordAdd>(),
    Registered::of::<AppPasswordList>(),
    Registered::of::<AppPasswordRemove>(),
    Registered::of::<IdentityAdd>(),
    Registered::of::<IdentityList>(),
    Registered::of::<IdentityRemove>(),
    // Mailboxes
    Registered::of::<MailboxList>(),
    Registered::of::<MailboxCheck>(),
    Registered::of::<indexer::MailboxReindex>(),
    Registered::of::<MailboxExport>(),
    Registered::of::<ImportImap>(),
    Registered::of::<ImportMaildir>(),
    Registered::of::<ImportMbox>(),
    // Domains, aliases and tenants
    Registered::of::<DomainAdd>(),
    Registered::of::<DomainCatchAll>(),
    Registered::of::<DomainDelete>(),
    Registered::of::<DomainDns>(),
    Registered::of::<DomainKeyAdd>(),
    Registered::of::<DomainKeyList>(),
    Registered::of::<DomainKeyRetire>(),
    Registered::of::<DomainList>(),
    Registered::of::<DomainShow>(),
    Registered::of::<AliasAdd>(),
    Registered::of::<AliasDelete>(),
    Registered::of::<AliasList>(),
    Registered::of::<AliasShow>(),
    Registered::of::<TenantAdd>(),
    Registered::of::<TenantDelete>(),
    Registered::of::<TenantLimit>(),
    Registered::of::<TenantList>(),
    Registered::of::<TenantShow>(),
    // Queue and message trace
    Registered::of::<QueueBounce>(),
    Registered::of::<QueueDelete>(),
    Registered::of::<QueueDomains>(),
    Registered::of::<QueueHold>(),
    Registered::of::<QueueList>(),
    Registered::of::<QueueRelease>(),
    Registered::of::<QueueReroute>(),
    Registered::of::<QueueRetry>(),
    Registered::of::<QueueShow>(),
    Registered::of::<QueueWhy>(),
    Registered::of::<SuppressionAdd>(),
    Registered::of::<SuppressionDelete>(),
    Registered::of::<SuppressionList>(),
    Registered::of::<Trace>(),
    Registered::of::<TraceImap>(),
    Registered::of::<TracePop3>(),
    Registered::of::<TraceSmtp>(),
    Registered::of::<WhatIf>(),
    // Sessions and bans
    Registered::of::<Who>(),
    Registered::of::<Kick>(),
    Registered::of::<BanAdd>(),
    Registered::of::<BanList>(),
    Registered::of::<BanRemove>(),
    // Server
    Registered::of::<Status>(),
    Registered::of::<Top>(),
    Registered::of::<Reload>(),
    Registered::of::<LogLevelSet>(),
    Registered::of::<LogList>(),
    Registered::of::<AuditList>(),
    Registered::of::<AuditShow>(),
    Registered::of::<Complete>(),
    // Store
    Registered::of::<BackupTake>(),
    Registered::of::<BackupList>(),
    Registered::of::<BackupVerify>(),
    Registered::of::<CheckStore>(),
    Registered::of::<Space>(),
    Registered::of::<SpaceReclaim>(),
    Registered::of::<MaintenanceShow>(),
    Registered::of::<MaintenanceEnd>(),
    // Actors
    Registered::of::<Tree>(),
    Registered::of::<ActorShow>(),
    Registered::of::<ActorSuspend>(),
    Registered::of::<ActorResume>(),
    Registered::of::<ActorRestart>(),
    Registered::of::<ActorKill>(),
    Registered::of::<Stuck>(),
    Registered::of::<CrashList>(),
    Registered::of::<CrashShow>(),
];

/// Runs what is requested. The role, the state of the server and the password are checked here, for all operations.
pub async fn execute(
    context: &AdminContext,
    caller: Caller,
    mut request: Request,
    output: &Output,
) -> End<Answer> {
    let run = async {
        let name = &request.operation;
        let operation = OPERATIONS
            .iter()
            .find(|operation| operation.command.spec.name == name)
            .ok_or_else(|| Problem::usage(format!("there is no operation {name:?}")))?;
        let (command, spec) = (operation.command, operation.command.spec);
        if caller.role < spec.role {
            return Err(Problem::not_allowed(format!("{name} is only for administrators")));
        }
        if spec.server == Server::Running {
            context.running()?;
        }
        if let Some(field) = command.secret_for(&request.request) {
            let secret = request.request.entry(&field.name).or_insert("".into());
            if *secret == "" && !request.dry_run {
                return Err(Problem::usage(format!("no {} was given", field.name)));
            }
        }
        let call = Call {
            caller,
            line: command.line(&request.request, request.reason.as_deref(), request.dry_run),
            reason: request.reason,
            is_dry_run: request.dry_run,
            output: output.clone(),
        };
        (operation.run)(context, &call, Value::Object(request.request)).await
    };
    match run.await {
        Ok((exit, answer)) => End::of(exit, answer),
        Err(problem) => problem.into(),
    }
}

/// List values of a format that begin with this text, for completion
#[derive(Deserialize, JsonSchema)]
pub struct Complete {
    /// The format
    format: String,
    /// The text
    #[serde(default)]
    beginning: String,
}

/// Operations whose first column has the values of a format.
const SOURCES: [(&str, &str); 9] = [
    ("account", "account list"),
    ("actor", "tree"),
    ("alias", "alias list"),
    ("crash", "crash list"),
    ("domain", "domain list"),
    ("message", "queue list"),
    ("receipt", "audit list"),
    ("session", "who"),
    ("tenant", "tenant list"),
];

impl Operation for Complete {
    const SPEC: Spec = Spec {
        is_hidden: true,
        ..Spec::read("complete").argument("beginning")
    };
    type Answer = Vec<String>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Vec<String>, Problem> {
        /// The most values that are returned.
        const MOST: usize = 200;
        let Self { format, beginning } = self;
        let mut values: Vec<String> = if format == "listener" {
            context.config().listeners.keys().cloned().collect()
        } else if let Some((_, operation)) = SOURCES.iter().find(|(known, _)| *known == format) {
            let mut request = Map::new();
            if format == "actor" {
                let parent = beginning.rsplit_once('/').map_or("", |(parent, _)| parent);
                request.insert("path".to_owned(), format!("{parent}/").into());
                request.insert("depth".to_owned(), 1.into());
            }
            first_column(context, call, Request::new(operation, request)).await?
        } else {
            Vec::new()
        };
        values.retain(|value| value.starts_with(&beginning) && value != "/");
        values.truncate(MOST);
        Ok(values)
    }
}

/// The first column of the list that an operation answers.
async fn first_column(context: &AdminContext, call: &Call, request: Request) -> Result<Vec<String>, Problem> {
    let (output, mut parts) = Output::channel();
    let run = Box::pin(execute(context, call.caller.clone(), request, &output));
    // Of an answer in parts the first one is enough.
    let answer = tokio::select! {
        biased;
        Some(part) = parts.recv() => match serde_json::from_str(&part)? {
            Frame::Part(rows) => rows,
            Frame::Progress(_) | Frame::End(_) => Value::Null,
        },
        end = run => match end.answer {
            Some(answer) => serde_json::from_str(answer.get())?,
            None => return Ok(Vec::new()),
        },
    };
    let rows = answer.as_array().or_else(|| answer.get("items")?.as_array());
    let first = |row: &Value| row.as_object()?.values().next()?.as_str().map(str::to_owned);
    Ok(rows.into_iter().flatten().filter_map(first).collect())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use operations::{Effect, Role, command::Field};

    use super::*;

    #[test]
    fn the_table_is_consistent() {
        let names: BTreeSet<&str> = OPERATIONS
            .iter()
            .map(|operation| operation.command.spec.name)
            .collect();
        assert_eq!(names.len(), OPERATIONS.len(), "an operation is there twice");
        for command in OPERATIONS.iter().map(|operation| operation.command) {
            let (spec, name) = (command.spec, command.spec.name);
            assert!(!command.summary().is_empty(), "{name} has no doc comment");
            let fields = command.fields();
            let is_optional = |field: &Field| field.name == spec.argument && !field.is_required;
            assert!(
                spec.argument.is_empty() || fields.iter().any(is_optional),
                "{name} has no optional field {}",
                spec.argument
            );
            for field in &fields {
                assert!(
                    !field.about.is_empty(),
                    "{name}: {} has no doc comment",
                    field.name
                );
            }
            if let Effect::UndoneBy(undo) = spec.effect {
                assert!(names.contains(undo), "{name}: there is no {undo}");
            }
            assert!(
                spec.effect == Effect::Reads || spec.role == Role::Administrator,
                "{name} changes something and is not for administrators only"
            );
        }
    }
}
