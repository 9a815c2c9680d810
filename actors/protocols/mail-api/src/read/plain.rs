//! The text of a message as a person sees it, for `mail show --plain` and for the previews of a search.

use imap::OpenMessage;
use mailbox::content::TenantMessages;
use message::structure::MimePart;
use search::readable;

use super::MAX_BODY;

/// The text, and whether its end is missing because of [`MAX_BODY`]. Blocks.
pub(crate) fn text_of(
    content: &mut OpenMessage,
    source: &TenantMessages<'_>,
    parts: &[MimePart],
) -> imap::Result<(String, bool)> {
    let mut texts = Vec::new();
    let mut left = MAX_BODY;
    let mut is_cut = false;

    for part in readable::shown_parts(parts) {
        let range = part.body_start..part.body_end;
        let encoded = content.beginning(source, range, left)?;
        texts.push(readable::text_of_part(part, &encoded));

        is_cut |= part.octets() > left;
        left = left.saturating_sub(part.octets());
    }
    Ok((readable::tidy(&texts.join("\n\n")), is_cut))
}
