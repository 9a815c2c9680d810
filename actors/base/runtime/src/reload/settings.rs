//! `setting list`, `setting set` and `setting reset`: the usual settings, without an editor.

use config::{Config, SettingOrigin, USUAL_SETTINGS, UsualSetting};
use operation_schema::{Problem, Server, Spec, words::quoted};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use supervision::Address;

use super::{
    reloader,
    saved::{EditEffect, SettingEdit},
};
use crate::admin::{AdminContext, Call, Changed, Notes, Operation};

/// List the settings that `setting set` can change; `check config --explain` lists all
#[derive(Deserialize, JsonSchema)]
pub struct SettingList {}

/// A setting that a command can change.
#[derive(Serialize, JsonSchema)]
pub struct UsualSettingRow {
    name: &'static str,
    value: String,
    default: String,
    /// "default", "profile", "file", "saved" (by `setting set`), "environment", "command line" or "cluster".
    source: &'static str,
    description: &'static str,
    /// "switch", "number", "size", "duration" or "action".
    kind: &'static str,
    /// All values, if there are only a few.
    choices: Vec<&'static str>,
    title: &'static str,
    group: &'static str,
    /// Why the setting cannot be changed here, and what to do instead.
    locked: Option<String>,
}

impl Operation for SettingList {
    const SPEC: Spec = Spec::read("setting list").on(Server::Running);
    type Answer = Vec<UsualSettingRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let config = context.config();
        let defaults = Config::default();

        let row = |setting: &UsualSetting| UsualSettingRow {
            name: setting.key,
            value: setting.value(&config),
            default: setting.value(&defaults),
            source: context.source_of(setting.key).word(),
            description: setting.description,
            kind: setting.kind.word(),
            choices: setting.kind.choices(),
            title: setting.title,
            group: setting.group,
            locked: why_locked(context, setting),
        };
        Ok(USUAL_SETTINGS.iter().map(row).collect())
    }
}

/// Change a setting at once and for good; the value overrides the configuration file
#[derive(Deserialize, JsonSchema)]
pub struct SettingSet {
    /// One of `setting list`, such as smtp.max_message_size
    name: String,
    /// The new value, such as 80MiB, 30d or true
    value: String,
}

impl Operation for SettingSet {
    const SPEC: Spec = Spec::change("setting set", "setting reset").on(Server::Running);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        change(context, call, &self.name, Some(self.value)).await
    }
}

/// Return a setting to the value of the configuration file, or to its default
#[derive(Deserialize, JsonSchema)]
pub struct SettingReset {
    /// One of `setting list`, such as smtp.max_message_size
    name: String,
}

impl Operation for SettingReset {
    const SPEC: Spec = Spec::change("setting reset", "setting set").on(Server::Running);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        change(context, call, &self.name, None).await
    }
}

fn why_locked(context: &AdminContext, setting: &UsualSetting) -> Option<String> {
    // The value would be saved on one node, and the next reload of another node would revert it.
    if context.cluster.is_some() && context.store.is_remote() {
        return Some(
            "change settings in the configuration file of every node, and run `reload` on each".to_owned(),
        );
    }
    if context.cluster.is_some() {
        return Some(
            "in a cluster, change settings in the configuration file of every node, and run `reload` on one"
                .to_owned(),
        );
    }

    let source = match context.source_of(setting.key) {
        SettingOrigin::Environment(variable) => format!("the environment variable {variable}"),
        SettingOrigin::CommandLine(option) => format!("{option} on the command line"),
        _ => return None,
    };
    Some(format!(
        "{} is set by {source}; change it there and restart the server",
        setting.key
    ))
}

async fn change(
    context: &AdminContext,
    call: &Call,
    name: &str,
    value: Option<String>,
) -> Result<Changed, Problem> {
    let Some(setting) = UsualSetting::named(name) else {
        return Err(Problem::not_found(format!(
            "{name:?} is not in `setting list`; other settings are changed in the configuration file"
        )));
    };
    if let Some(why) = why_locked(context, setting) {
        return Err(Problem::failed(why));
    }

    let reloader = context.service::<Address<reloader::Msg>>()?.clone();
    let edit = SettingEdit { setting, value };
    let EditEffect {
        old,
        new,
        old_saved,
        new_saved,
    } = reloader::edit(&reloader, edit.clone(), true).await?;

    if old == new && (old_saved.is_none() || old_saved == new_saved) {
        return Ok(Changed {
            receipt: None,
            answer: Some(Notes::default()),
        });
    }

    let verb = if new_saved.is_some() { "change" } else { "reset" };
    let undo = match old_saved {
        Some(value) => format!("setting set {name} {}", quoted(&value)),
        None => format!("setting reset {name}"),
    };
    let work = async move {
        reloader::edit(&reloader, edit, false).await?;
        Ok(Notes::default())
    };
    call.change(format!("{verb} {name} from {old} to {new}"))
        .with("name", name.to_string())
        .with("old", old)
        .with("new", new)
        .undone_by(undo)
        .make(context, work)
        .await
}
