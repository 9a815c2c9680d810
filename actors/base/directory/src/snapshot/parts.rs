//! Splits an address that leads to more recipients than one message can have.
//!
//! Mail for such an address is accepted for a few generated addresses that each stand for a part of the recipients, such as
//! `staff+part-3-of-7@example.org`, and the queue makes a copy for each part. A hash assigns each recipient to a part. So if the
//! members change between the copies, no other member gets two copies or none.

use message::{EmailAddress, LocalPart};
use store::record::spool::{MAX_RECIPIENTS, Route};

/// A large alias or group is split into parts, each of which gets its own copy of a message. This is the average number of
/// recipients in a part: half the limit for one message, because the hash does not divide the recipients evenly.
const AVERAGE_PART_RECIPIENTS: usize = MAX_RECIPIENTS / 2;

/// One part of the recipients of a large alias or group: part `number` of `count`, starting at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RecipientListPart {
    number: u32,
    count: u32,
}

impl RecipientListPart {
    /// Splits an alias or group with this many recipients into parts, and returns the address of each, such as
    /// `staff+part-3-of-7@example.org`. `None` if the local part would become too long.
    pub(super) fn addresses(whole: &EmailAddress, recipients: usize) -> Option<Vec<EmailAddress>> {
        let count = recipients.div_ceil(AVERAGE_PART_RECIPIENTS);
        let address = |number| {
            with_local_part(
                whole,
                &format!("{}+part-{number}-of-{count}", whole.local().as_str()),
            )
        };
        (1..=count).map(address).collect()
    }

    /// Parses an address such as `staff+part-3-of-7@example.org` into `staff@example.org` and the part 3 of 7. `None` for any other
    /// address.
    pub(super) fn parse_address(address: &EmailAddress) -> Option<(EmailAddress, Self)> {
        let (local, numbers) = address.local().as_str().rsplit_once("+part-")?;
        let (number, count) = numbers.split_once("-of-")?;
        let part = Self {
            number: number.parse().ok()?,
            count: count.parse().ok()?,
        };
        (1..=part.count)
            .contains(&part.number)
            .then_some((with_local_part(address, local)?, part))
    }

    /// Keeps only the routes of the recipients that the hash assigns to this part of a large alias or group.
    pub(super) fn retain_own_routes(self, routes: &mut Vec<(EmailAddress, Route)>) {
        routes.retain(|(address, route)| {
            let hash = match route {
                Route::Local(account) => blake3::hash(account.as_bytes()),
                _ => blake3::hash(address.lookup_key().as_bytes()),
            };
            let [a, b, c, d, ..] = *hash.as_bytes();
            u32::from_be_bytes([a, b, c, d]) % self.count + 1 == self.number
        });
    }
}

fn with_local_part(address: &EmailAddress, local: &str) -> Option<EmailAddress> {
    EmailAddress::new(LocalPart::from_content(local).ok()?, address.domain().clone()).ok()
}
