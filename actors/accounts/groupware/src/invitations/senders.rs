//! Whose invitations are entered without asking. Calendars attract spam, so a proven sender is not enough.

use calendar::Component;
use directory::Resolution;
use memchr::memmem;
use message::EmailAddress;
use store::command::correspondents::has_written_to;

use crate::{AccessLevel, CollectionKind, Reader, Result, TOP, User, scheduling::calendar_account};

/// The most bytes of contact cards that are searched for the sender of one invitation.
const MAX_SEARCHED_OCTETS: u64 = 64 << 20;

impl User {
    /// Whether an address is that of an account in the same tenant.
    #[must_use]
    pub fn is_colleague(&self, address: &EmailAddress) -> bool {
        let directory = self.groupware.directory.snapshot();
        calendar_account(&directory, address).is_some_and(|it| directory.tenant(it) == Some(self.tenant))
    }

    /// Whether a sender may act for an organizer. This server knows nothing about who may act for an organizer on another server.
    /// Blocks.
    pub(super) fn may_act_for(
        &self,
        reader: &Reader<'_>,
        sender: &EmailAddress,
        organizer: &EmailAddress,
    ) -> Result<bool> {
        let directory = self.groupware.directory.snapshot();
        let is_remote = matches!(
            directory.resolve(organizer),
            Resolution::Foreign | Resolution::Relay
        );
        if is_remote || sender.lookup_key() == organizer.lookup_key() {
            return Ok(true);
        }
        let [Some(sender), Some(owner)] = [sender, organizer].map(|it| calendar_account(&directory, it))
        else {
            return Ok(false);
        };
        let kinds = [CollectionKind::Calendar, CollectionKind::Tasks];
        let shared = reader.as_owner(sender).collections_of(owner, &kinds)?;
        Ok(sender == owner || shared.iter().any(|it| it.access >= AccessLevel::Write))
    }

    /// Whether a sender is a colleague, was written to, or is in an address book of the user. Blocks.
    ///
    /// # Errors
    /// Fails when the store cannot be read.
    pub fn knows(&self, reader: &Reader<'_>, sender: &EmailAddress) -> Result<bool> {
        if self.is_colleague(sender) || has_written_to(reader.view, self.tenant, self.account, sender)? {
            return Ok(true);
        }
        self.has_contact(reader, sender)
    }

    /// Whether an address is in one of the user's own address books. Blocks.
    ///
    /// # Errors
    /// Fails when the store cannot be read.
    pub fn has_contact(&self, reader: &Reader<'_>, address: &EmailAddress) -> Result<bool> {
        Ok(!self.addresses_of_contact(reader, address)?.is_empty())
    }

    /// The first of the given addresses that also belongs to the sender: it leads to the same account, has only a further tag, or is in
    /// the same contact. Blocks.
    pub(super) fn other_address(
        &self,
        reader: &Reader<'_>,
        sender: &EmailAddress,
        candidates: impl IntoIterator<Item = EmailAddress>,
    ) -> Result<Option<EmailAddress>> {
        let directory = self.groupware.directory.snapshot();
        let account = calendar_account(&directory, sender);
        let of_contact = self.addresses_of_contact(reader, sender)?;

        Ok(candidates
            .into_iter()
            .find(|other| match calendar_account(&directory, other) {
                Some(own) => Some(own) == account,
                None => {
                    other.base().lookup_key() == sender.lookup_key()
                        || of_contact.contains(&other.lookup_key())
                }
            }))
    }

    /// All addresses of the first card in the user's address books that has this address.
    fn addresses_of_contact(&self, reader: &Reader<'_>, address: &EmailAddress) -> Result<Vec<String>> {
        let wanted = address.lookup_key();
        let mut searched = 0;
        // A card may spell international parts in another way, so only the longest other part is searched for.
        let parts = wanted.split(|it: char| !it.is_ascii_graphic());
        let part = parts
            .filter_map(|it| it.split("xn--").next())
            .max_by_key(|it| it.len());
        let part = part.unwrap_or_default().to_ascii_lowercase();
        // Search only the user's own address books, because anybody in the tenant can share an address book with the user.
        for book in reader.collections_of(self.account, &[CollectionKind::Contacts])? {
            for item in reader.items(&book, TOP)? {
                let item = item?;
                searched += item.size;
                if searched > MAX_SEARCHED_OCTETS {
                    return Ok(Vec::new());
                }
                let data = reader.data(&book, &item)?;
                let mut unfolded = data.to_ascii_lowercase();
                unfolded.retain(u8::is_ascii_graphic);
                if memmem::find(&unfolded, part.as_bytes()).is_none() {
                    continue;
                }
                let Ok(card) = Component::parse(&data) else {
                    continue;
                };
                let own = card
                    .all("EMAIL")
                    .filter_map(|line| EmailAddress::parse_utf8(line.text().trim()).ok());
                let own = Vec::from_iter(own.map(|address| address.lookup_key()));
                if own.contains(&wanted) {
                    return Ok(own);
                }
            }
        }
        Ok(Vec::new())
    }
}
