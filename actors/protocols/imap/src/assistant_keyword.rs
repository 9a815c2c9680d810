//! Protects the keyword `$assistant`, with which the web app marks a draft as written by an assistant. A client that has logged in with
//! a restricted credential can neither set nor remove it.

use imap::{ImapError, NumberSet, Result, view::MailboxView};
use mailbox::restricted::{has_assistant_keyword, without_assistant_keyword};
use message::mailbox::FlagChange;

/// Splits a flag change into several changes, each with the UIDs that it applies to. Together they have the effect of the
/// original change, except that the keyword `$assistant` stays as it is on every message.
pub(crate) fn split_change_preserving_keyword(
    view: &MailboxView,
    uids: &NumberSet,
    change: FlagChange,
) -> Result<Vec<(NumberSet, FlagChange)>> {
    let marked_rows = Vec::from_iter(
        view.rows(uids)
            .filter(|row| has_assistant_keyword(&view.flags(row))),
    );
    let marked: NumberSet = marked_rows.iter().map(|row| row.uid).collect();
    let unmarked = uids.without(&marked);

    match change {
        FlagChange::Add(flags) | FlagChange::Replace(flags)
            if has_assistant_keyword(&flags) && !unmarked.is_empty() =>
        {
            Err(ImapError::No(
                "[NOPERM] a restricted password cannot set the keyword $assistant".into(),
            ))
        }
        FlagChange::Add(flags) => Ok(vec![(uids.clone(), FlagChange::Add(flags))]),
        FlagChange::Remove(flags) => Ok(vec![(
            uids.clone(),
            FlagChange::Remove(without_assistant_keyword(&flags)),
        )]),
        FlagChange::Replace(flags) => {
            let mut steps = vec![(unmarked, FlagChange::Replace(flags.clone()))];
            if let Some(row) = marked_rows.first() {
                let old = view.flags(row);
                let keyword = old.without(&without_assistant_keyword(&old));
                steps.push((marked, FlagChange::Replace(flags.with(&keyword))));
            }
            Ok(steps)
        }
    }
}
