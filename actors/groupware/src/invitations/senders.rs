//! Whose invitations are entered without asking. Calendars attract spam, so a proven sender is not enough.

use calendar::Component;
use message::EmailAddress;
use store::command::correspondents::has_written_to;

use crate::{CollectionKind, Reader, Result, TOP, User, scheduling::calendar_account};

/// Octets of contacts that are searched for one invitation.
const MAX_SEARCHED_OCTETS: u64 = 64 << 20;

impl User {
    /// Whether an address is that of an account in the same tenant.
    pub(super) fn is_colleague(&self, address: &EmailAddress) -> bool {
        let directory = self.groupware.directory.snapshot();
        calendar_account(&directory, address).is_some_and(|it| directory.tenant(it) == Some(self.tenant))
    }

    /// Whether a sender is a colleague, was written to, or is in an address book of the user. Blocks.
    pub(super) fn knows(&self, reader: &Reader<'_>, sender: &EmailAddress) -> Result<bool> {
        if self.is_colleague(sender) || has_written_to(reader.view, self.tenant, self.account, sender)? {
            return Ok(true);
        }
        let (wanted, mut searched) = (sender.lookup_key(), 0);
        let is_wanted =
            |email: &str| EmailAddress::parse_utf8(email.trim()).is_ok_and(|it| it.lookup_key() == wanted);
        // Not those of others: anybody in the tenant can share one with the user.
        for book in reader.collections_of(self.account, &[CollectionKind::Contacts])? {
            for item in reader.items(&book, TOP)? {
                let item = item?;
                searched += item.size;
                if searched > MAX_SEARCHED_OCTETS {
                    return Ok(false);
                }
                let card = Component::parse(&reader.data(&book, &item)?);
                if card.is_ok_and(|card| card.all("EMAIL").any(|email| is_wanted(&email.text()))) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}
