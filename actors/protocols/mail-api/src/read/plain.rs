//! The text of a message as a person sees it, for `mail show --plain`.

use message::Structure;
use search::readable;

use super::MAX_BODY;
use crate::account::{MailAccount, StoredMail};

/// The text, and whether its end is missing because of [`MAX_BODY`]. Blocks.
pub(super) fn text_of(
    mail: &mut StoredMail,
    account: &MailAccount,
    structure: &Structure,
) -> imap::Result<(String, bool)> {
    let mut texts = Vec::new();
    let mut left = MAX_BODY;
    let mut is_cut = false;

    for part in readable::shown_parts(structure) {
        let range = part.body_start..part.body_end;
        let encoded = mail.content.beginning(&account.source(), range, left)?;
        texts.push(readable::text_of_part(part, &encoded));

        is_cut |= part.octets() > left;
        left = left.saturating_sub(part.octets());
    }
    Ok((readable::tidy(&texts.join("\n\n")), is_cut))
}
