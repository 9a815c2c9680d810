//! The invariant Neutrality: some actions leave everything as it was. A *snapshot* before and after them shows that.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use operation_schema::Effect;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    draw::Draw,
    event::{Event, Kind, Outcome},
    mail::{Stored, read_account},
    model::PersonId,
    violation::{Invariant::Neutrality, Unsupported},
    world::{World, text},
};

pub(crate) const KINDS: &[Kind] = &[
    Kind::of::<Reload>(),
    Kind::of::<DryRun>(),
    Kind::of::<RefusedCommand>(),
    Kind::of::<ChangeAndUndo>(),
    Kind::of::<ChangeSetting>(),
];

/// The people whose accounts are in a snapshot. Half of all steps are theirs.
const WATCHED: [PersonId; 3] = [1, 2, 3];

/// Operations whose answers change by themselves, or record the very commands that are to change nothing else.
const VOLATILE_OPERATIONS: &[&str] = &[
    "alert list",
    "audit list",
    "crash list",
    "queue list",
    "log list",
    "mail list",
];

/// Fields that change by themselves, in whichever answer.
const VOLATILE_FIELDS: &[&str] = &[
    // The snapshot itself logs in.
    "last_login",
    // A restore skips UIDs, as the manual says.
    "uid_next",
    // The use of a token or a session is stored only now and then.
    "last_used",
    // A session's end follows from its last use, which is stored only now and then. The invariant Access tests when it ends.
    "ends",
    // A webhook is told of the very commands that are to change nothing else.
    "last_attempt",
    // A public link has the port of the listener, which each start chooses anew. The checks of Access try the link itself.
    "link",
];

/// What administrators and clients see of the server at one moment.
pub(crate) struct Snapshot {
    /// By the command line.
    answers: BTreeMap<String, Value>,
    messages: Vec<Stored>,
}

impl Snapshot {
    /// Runs each reading operation named `… list` or `… show` that needs no argument, or only an account. Reads the watched accounts.
    pub(crate) async fn take(world: &mut World) -> Result<Self> {
        world.settle().await?;
        let mut snapshot = Self {
            answers: BTreeMap::new(),
            messages: Vec::new(),
        };
        if world.ignored.contains(&Neutrality) {
            return Ok(snapshot);
        }

        let people = WATCHED.iter().filter_map(|id| world.model.people.get(id));
        let addresses: Vec<String> = people.map(|person| person.address.clone()).collect();
        for line in reading_lines(&addresses) {
            let mut answer = match world.ask(&line).await {
                Ok(answer) if answer.exit == 0 => answer.value,
                Ok(answer) => Value::from(answer.error),
                Err(error) if error.is::<Unsupported>() => continue,
                Err(error) => return Err(error),
            };
            remove_volatile(&mut answer);
            snapshot.answers.insert(line, answer);
        }

        for id in WATCHED {
            if let Some(user) = world.model.user(id) {
                snapshot.messages.extend(read_account(world, &user).await?);
            }
        }
        Ok(snapshot)
    }

    /// A snapshot to compare with one after the next start. A start begins a round of the sweeper, so mail whose retention has
    /// ended since the last round is deleted first.
    pub(crate) async fn take_before_start(world: &mut World) -> Result<Self> {
        if world.model.shortest_retention.is_some() {
            world.run("actor restart /store/sweeper").await?;
        }
        Self::take(world).await
    }

    /// Takes another snapshot, and compares the two.
    pub(crate) async fn verify_unchanged(self, world: &mut World, rule: &'static str) -> Result<()> {
        let after = Self::take(world).await?;
        let changes = self.answers.iter().filter_map(|(line, before)| {
            let difference = first_difference(before, after.answers.get(line).unwrap_or(&Value::Null))?;
            Some(format!("`{line}` at {difference}"))
        });
        let changes: Vec<String> = changes.collect();
        world.verify(Neutrality, rule, changes.is_empty(), || changes.join("; "))?;

        // Meanwhile new mail may arrive, a snooze may end, and a retention may delete.
        let may_expire = world.model.shortest_retention.is_some();
        let mut kept = self
            .messages
            .iter()
            .filter(|it| it.folder != "Snoozed" && !may_expire);
        let changed = kept.find(|message| !after.messages.contains(message));
        world.verify(Neutrality, rule, changed.is_none(), || {
            format!("this message is gone, or has another UID or text: {changed:?}")
        })
    }
}

/// The command lines of a snapshot. A new operation joins by its name and its arguments.
fn reading_lines(addresses: &[String]) -> Vec<String> {
    let mut lines = Vec::new();
    for operation in shell::table::OPERATIONS {
        let spec = operation.command.spec;
        let is_listing = spec.name.ends_with(" list") || spec.name.ends_with(" show");
        if spec.effect != Effect::Reads || !is_listing || VOLATILE_OPERATIONS.contains(&spec.name) {
            continue;
        }

        let request = operation.command.request();
        let required = request.get("required").and_then(Value::as_array);
        match required.map_or(&[][..], Vec::as_slice) {
            [] => lines.push(spec.name.to_owned()),
            [Value::String(field)] if is_account(&request, field) => {
                lines.extend(addresses.iter().map(|address| format!("{} {address}", spec.name)));
            }
            _ => {}
        }
    }
    lines
}

fn is_account(schema: &Value, field: &str) -> bool {
    let format = schema.pointer(&format!("/properties/{field}/format"));
    format.is_some_and(|format| format == "account")
}

fn remove_volatile(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(remove_volatile),
        Value::Object(fields) => {
            fields.retain(|name, _| !VOLATILE_FIELDS.contains(&name.as_str()));
            fields.values_mut().for_each(remove_volatile);
        }
        _ => {}
    }
}

/// The path of the first difference with both values, such as `/items/0/name: "a" became "b"`.
fn first_difference(before: &Value, after: &Value) -> Option<String> {
    let inner = match (before, after) {
        _ if before == after => return None,
        (Value::Object(before), Value::Object(after)) => before
            .iter()
            .find_map(|(name, value)| Some(format!("/{name}{}", first_difference(value, after.get(name)?)?))),
        (Value::Array(before), Value::Array(after)) if before.len() == after.len() => {
            let mut pairs = before.iter().zip(after).enumerate();
            pairs.find_map(|(index, (before, after))| {
                Some(format!("/{index}{}", first_difference(before, after)?))
            })
        }
        _ => None,
    };
    Some(inner.unwrap_or_else(|| format!(": {before} became {after}")))
}

/// Draws one of the watched people and one of these command lines, in which `ACCOUNT` stands for that person's address.
#[derive(Serialize, Deserialize)]
struct Command {
    person: PersonId,
    line: String,
}

impl Command {
    fn draw(draw: &mut Draw, lines: &[&str]) -> Option<Self> {
        Some(Self {
            person: draw.pick(&WATCHED)?,
            line: draw.pick(lines)?.to_owned(),
        })
    }

    /// `None` unless the person is a user.
    fn line(&self, world: &World) -> Option<String> {
        Some(
            self.line
                .replace("ACCOUNT", &world.model.user(self.person)?.address),
        )
    }
}

/// The operator has the server read its unchanged configuration again.
#[derive(Serialize, Deserialize)]
struct Reload;

impl Event for Reload {
    const NAME: &str = "reload";
    const OPERATIONS: &[&str] = &["reload"];
    const PER_MONTH: u32 = 2;

    fn generate(_: &mut Draw) -> Option<Self> {
        Some(Self)
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let before = Snapshot::take(world).await?;
        world.run("reload").await?;
        before.verify_unchanged(world, "a reload changes nothing").await?;
        Ok(Outcome::Done)
    }
}

/// An administrator tries a drastic command with `--dry-run`.
#[derive(Serialize, Deserialize)]
struct DryRun(Command);

impl Event for DryRun {
    const NAME: &str = "dry-run";
    const PER_MONTH: u32 = 3;

    fn generate(draw: &mut Draw) -> Option<Self> {
        let lines = [
            "account delete ACCOUNT",
            "account secure ACCOUNT",
            "account leave ACCOUNT --reply Gone",
            "account rename ACCOUNT nobody@example.org",
            "forwarding set ACCOUNT nobody@steady.example --no-copy",
            "mail undelete ACCOUNT",
        ];
        Command::draw(draw, &lines).map(Self)
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let Some(line) = self.0.line(world) else {
            return Ok(Outcome::Skipped);
        };

        let before = Snapshot::take(world).await?;
        world.ask(&format!("{line} --dry-run")).await?;
        before
            .verify_unchanged(world, "a dry run changes nothing")
            .await?;
        Ok(Outcome::Done)
    }
}

/// An administrator runs a command that cannot succeed.
#[derive(Serialize, Deserialize)]
struct RefusedCommand(Command);

impl Event for RefusedCommand {
    const NAME: &str = "refused-command";
    const PER_MONTH: u32 = 2;

    fn generate(draw: &mut Draw) -> Option<Self> {
        let lines = [
            "account add ACCOUNT",
            "account rename ACCOUNT nobody@steady.example",
            "account leave ACCOUNT --reply Gone --hand-to nobody@example.org",
            "alias add ACCOUNT nobody@steady.example",
        ];
        Command::draw(draw, &lines).map(Self)
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let Some(line) = self.0.line(world) else {
            return Ok(Outcome::Skipped);
        };

        let before = Snapshot::take(world).await?;
        let answer = world.ask(&line).await?;
        ensure!(answer.exit != 0, "{line:?} is not refused: {}", answer.value);
        before
            .verify_unchanged(world, "a refused command changes nothing")
            .await?;
        Ok(Outcome::Done)
    }
}

/// An administrator changes something, and runs the command that its receipt names as `undo`.
#[derive(Serialize, Deserialize)]
struct ChangeAndUndo(Command);

impl Event for ChangeAndUndo {
    const NAME: &str = "change-and-undo";
    const PER_MONTH: u32 = 3;

    fn generate(draw: &mut Draw) -> Option<Self> {
        let lines = [
            "alias add spare@example.org ACCOUNT",
            "rule add ACCOUNT from @shop.example junk --first",
            "forwarding set ACCOUNT nobody@steady.example",
            "setting set smtp.max_message_size 17MiB",
        ];
        Command::draw(draw, &lines).map(Self)
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        let Some(line) = self.0.line(world) else {
            return Ok(Outcome::Skipped);
        };

        // A forwarding that replaces another has no undo.
        if line.starts_with("forwarding set") && world.model.mail.is_forwarding(self.0.person) {
            return Ok(Outcome::Skipped);
        }

        let before = Snapshot::take(world).await?;
        let receipt = world.run(&line).await?;
        world.run(text(&receipt, "/receipt/undo")?).await?;
        before
            .verify_unchanged(world, "the undo of a receipt takes the change back")
            .await?;
        Ok(Outcome::Done)
    }
}

/// An administrator changes a setting that no other event depends on. Later snapshots show whether it stays.
#[derive(Serialize, Deserialize)]
struct ChangeSetting {
    mebibytes: i64,
}

impl Event for ChangeSetting {
    const NAME: &str = "change-setting";
    const OPERATIONS: &[&str] = &["setting set"];
    const PER_MONTH: u32 = 2;

    fn generate(draw: &mut Draw) -> Option<Self> {
        Some(Self {
            mebibytes: draw.between(21, 29),
        })
    }

    async fn apply(self, world: &mut World) -> Result<Outcome> {
        world
            .run(&format!(
                "setting set smtp.max_message_size {}MiB",
                self.mebibytes
            ))
            .await?;
        Ok(Outcome::Done)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_difference_is_named_by_its_path() {
        let before = json!({"items": [{"name": "a"}, {"name": "b"}]});
        let after = json!({"items": [{"name": "a"}, {"name": "c"}]});

        assert_eq!(first_difference(&before, &before), None);
        assert_eq!(
            first_difference(&before, &after).unwrap(),
            r#"/items/1/name: "b" became "c""#
        );
    }
}
