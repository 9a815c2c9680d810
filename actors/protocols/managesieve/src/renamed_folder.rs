//! Rules follow a folder that is renamed or moved. Every protocol commits their change in one batch with the rename, so no message
//! is delivered in between.
//!
//! Mail clients delete a folder by moving it into Trash. Rules do not follow it there or into Junk, where mail expires unseen. They
//! keep the old name, and create that folder again. The user's own Sieve scripts are never changed.

use icu_normalizer::ComposingNormalizerBorrowed;
use message::mailbox::{MailboxName, SEPARATOR, SpecialUse};
use operation_schema::Problem;
use store::{
    command::{Command, RenameMailbox, SetMailRules},
    read::{
        mailbox::{MailboxEntry, mailboxes},
        script::mail_rules,
    },
    record::script::{MailRules, RuleAction},
    view::View,
};

use crate::{rules::with_script, search_rules};

/// The commands for one batch: a rename, and the change of the rules that file into the renamed folders. Blocks.
///
/// # Errors
/// When the store cannot be read, or the rules would become too large with the new name.
pub fn rename_with_rules(view: &View, rename: RenameMailbox) -> Result<Vec<Command>, Problem> {
    let old = mail_rules(view, rename.tenant, rename.account)?;
    let folders = mailboxes(view, rename.tenant, rename.account)?;
    let new = with_new_names(&old, &rename, &folders)?;
    if new == old || is_thrown_away(&rename, &folders) {
        return Ok(vec![Command::RenameMailbox(rename)]);
    }

    let set_rules = with_script(SetMailRules {
        tenant: rename.tenant,
        account: rename.account,
        old,
        new,
    })?;
    Ok(vec![Command::RenameMailbox(rename), set_rules])
}

fn with_new_names(
    old: &MailRules,
    rename: &RenameMailbox,
    folders: &[MailboxEntry],
) -> Result<MailRules, Problem> {
    let mut rules = old.clone();
    for rule in &mut rules.rules {
        if let RuleAction::Folder(folder) = &mut rule.action {
            follow(folder, rename, folders);
        }
    }

    let mut searches = search_rules::all(old)?;
    let mut has_changed_search = false;
    for folder in searches.iter_mut().filter_map(|search| search.folder.as_mut()) {
        has_changed_search |= follow(folder, rename, folders);
    }
    if has_changed_search {
        search_rules::replace(&mut rules, &searches)?;
    }
    Ok(rules)
}

/// Gives a rule's folder its new name, if it is the renamed folder or lies below it. Returns whether the name was changed.
fn follow(folder: &mut String, rename: &RenameMailbox, folders: &[MailboxEntry]) -> bool {
    let Ok(name) = MailboxName::new(folder) else {
        return false;
    };
    let from = other_spelling(&name, &rename.from, folders).unwrap_or_else(|| rename.from.clone());

    // A new name can only be too long for a folder that does not exist yet, which the rule then creates under its old name.
    let Some(Ok(renamed)) = name.renamed(&from, &rename.to) else {
        return false;
    };
    renamed.as_str().clone_into(folder);
    true
}

/// How a rule's folder `name` spells the `renamed` folder, if they differ only in Unicode normalization: macOS writes "ü" as "u"
/// and a mark. `None` if a folder has that very spelling, because the rule files into that folder.
fn other_spelling(
    name: &MailboxName,
    renamed: &MailboxName,
    folders: &[MailboxEntry],
) -> Option<MailboxName> {
    let depth = renamed.as_str().split(SEPARATOR).count();
    let levels: String = name.as_str().split_inclusive(SEPARATOR).take(depth).collect();
    let spelling = MailboxName::new(levels.trim_end_matches(SEPARATOR)).ok()?;

    let composer = ComposingNormalizerBorrowed::new_nfc();
    let is_same_name = composer.normalize(spelling.as_str()) == composer.normalize(renamed.as_str());
    if !is_same_name || folders.iter().any(|it| it.mailbox.name == spelling) {
        return None;
    }
    Some(spelling)
}

/// Whether the folder is moved into Trash or Junk from outside of them.
fn is_thrown_away(rename: &RenameMailbox, folders: &[MailboxEntry]) -> bool {
    let mut bins = folders
        .iter()
        .filter(|it| matches!(it.mailbox.special_use, Some(SpecialUse::Trash | SpecialUse::Junk)))
        .map(|it| &it.mailbox.name);
    bins.any(|bin| rename.to.is_below(bin) && !rename.from.is_below(bin))
}
