//! The tool `organize_mail`.

use operation_schema::Problem;
use schemars::JsonSchema;
use serde::{Deserialize, de::IgnoredAny};
use serde_json::{Value, json};

use super::{
    Tool, ToolAnswer,
    folders::Folder,
    found::{Found, FoundCopy},
};
use crate::mcp::assistant::Assistant;

const MAX_MESSAGES: usize = 50;

/// Mark messages as read or unread, flag or unflag them, or move them to another folder. This works only in and between the folders
/// for which `list_folders` shows `can_organize`. It cannot delete mail, move it to trash or junk, or create folders. A move is also
/// refused if the other folder deletes its mail sooner or is shared with more people. All messages
/// are checked before any is changed, and they keep their ids. The result has the state of each message afterwards.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct OrganizeMail {
    /// The ids of 1 to 50 messages.
    ids: Vec<String>,
    /// True marks them as read, and false as unread. Leave it out to keep their state.
    read: Option<bool>,
    /// True flags (stars) them, and false removes the flag. Leave it out to keep their state.
    flagged: Option<bool>,
    /// The name of the folder to move them to, from `list_folders`.
    move_to: Option<String>,
}

impl Tool for OrganizeMail {
    async fn run(mut self, assistant: &Assistant) -> Result<ToolAnswer, Problem> {
        if !(1..=MAX_MESSAGES).contains(&self.ids.len()) {
            return Err(Problem::usage(format!("expected 1 to {MAX_MESSAGES} ids")).in_field("ids"));
        }
        if self.read.is_none() && self.flagged.is_none() && self.move_to.is_none() {
            return Err(Problem::usage("give at least one of read, flagged and move_to"));
        }

        let folders = Folder::all(assistant).await?;
        if let Some(name) = &self.move_to {
            self.move_to = Some(target(assistant, &folders, name)?);
        }
        let mut messages: Vec<Found> = Vec::new();
        for id in &self.ids {
            let mail = with_organizable_copies(assistant, &folders, id).await?;
            if let Some(fields) = self.move_request(&mail.copies) {
                assistant
                    .dry_run("mail move", fields)
                    .await
                    .map_err(|problem| unchanged_because_of(id, problem))?;
            }
            if messages.iter().all(|other| other.email != mail.email) {
                messages.push(mail);
            }
        }

        let mut states = Vec::new();
        for mail in &messages {
            if let Err(mut problem) = self.change(assistant, &mail.copies).await {
                problem.message = format!(
                    "{} messages were changed, and then {} failed: {problem}",
                    states.len(),
                    mail.email
                );
                return Err(problem);
            }

            let after = Found::by_id(assistant, &mail.email).await?;
            states.push(json!({
                "id": after.email,
                "unread": !after.has_flag("$seen"),
                "flagged": after.has_flag("$flagged"),
                "untrusted": {"folders": after.folders()},
            }));
        }
        Ok(ToolAnswer {
            content: json!({"messages": states}),
            reads: Vec::new(),
        })
    }
}

impl OrganizeMail {
    /// Flags all of these copies of a message, and moves one of them.
    async fn change(&self, assistant: &Assistant, copies: &[FoundCopy]) -> Result<(), Problem> {
        let mut add = Vec::new();
        let mut remove = Vec::new();
        for (flag, wanted) in [("$seen", self.read), ("$flagged", self.flagged)] {
            match wanted {
                Some(true) => add.push(flag),
                Some(false) => remove.push(flag),
                None => {}
            }
        }
        if !add.is_empty() || !remove.is_empty() {
            for copy in copies {
                let fields = json!({"id": copy.id, "add": add, "remove": remove});
                assistant.run::<IgnoredAny>("mail flag", fields).await?;
            }
        }

        if let Some(fields) = self.move_request(copies) {
            assistant.run::<IgnoredAny>("mail move", fields).await?;
        }
        Ok(())
    }

    /// The fields of `mail move` for the first copy. `None` if no move is wanted, or a copy is in the folder already.
    fn move_request(&self, copies: &[FoundCopy]) -> Option<Value> {
        let folder = self.move_to.as_ref()?;
        if copies.iter().any(|copy| copy.mailbox == *folder) {
            return None;
        }
        Some(json!({"id": copies.first()?.id, "mailbox": folder}))
    }
}

fn unchanged_because_of(id: &str, mut problem: Problem) -> Problem {
    problem.message = format!("nothing was changed, because of {id:.64}: {problem}");
    problem
}

/// The name of the folder to which messages may be moved, as the server writes it.
fn target(assistant: &Assistant, folders: &[Folder], name: &str) -> Result<String, Problem> {
    let Some(folder) = Folder::named(folders, name) else {
        return Err(Problem::not_found(format!("there is no folder {name}")).in_field("move_to"));
    };
    if !folder.can_be_organized(assistant) {
        let reason = format!(
            "an assistant cannot move mail to {name}, which is read-only, has a special purpose, or is in the trash or in junk"
        );
        return Err(Problem::not_allowed(reason).in_field("move_to"));
    }
    Ok(folder.name.clone())
}

/// A message with only those of its copies that the assistant may change.
async fn with_organizable_copies(
    assistant: &Assistant,
    folders: &[Folder],
    id: &str,
) -> Result<Found, Problem> {
    let mut mail = Found::by_id(assistant, id)
        .await
        .map_err(|problem| unchanged_because_of(id, problem))?;

    mail.copies.retain(|copy| {
        let folder = folders.iter().find(|folder| folder.name == copy.mailbox);
        folder.is_some_and(|folder| folder.can_be_organized(assistant))
    });
    if mail.copies.is_empty() {
        let reason = format!(
            "nothing was changed, because {} is in a folder that you can only read",
            mail.email
        );
        return Err(Problem::not_allowed(reason));
    }
    Ok(mail)
}
