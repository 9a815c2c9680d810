//! Mail for an address that leads to more recipients than a message can have.
//!
//! It is accepted for a few addresses such as `staff+part-3-of-7@example.org`, and the queue makes a copy for each. The part of a
//! recipient follows from a hash, so nobody gets two copies or none if the members change in between.

use message::{EmailAddress, LocalPart};
use store::record::spool::{MAX_RECIPIENTS, Route};

use super::Routes;

/// Half of what fits, because the hash does not divide evenly.
const USUAL_SIZE: usize = MAX_RECIPIENTS / 2;

/// Some of the recipients of an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Part {
    number: u32,
    count: u32,
}

impl Part {
    /// The addresses of all parts.
    pub(super) fn addresses(whole: &EmailAddress, recipients: usize) -> Option<Vec<EmailAddress>> {
        let count = recipients.div_ceil(USUAL_SIZE);
        let address = |number| {
            with_local(
                whole,
                &format!("{}+part-{number}-of-{count}", whole.local().as_str()),
            )
        };
        (1..=count).map(address).collect()
    }

    /// The whole address and the part, if it is the address of one.
    pub(super) fn of(address: &EmailAddress) -> Option<(EmailAddress, Self)> {
        let (local, numbers) = address.local().as_str().rsplit_once("+part-")?;
        let (number, count) = numbers.split_once("-of-")?;
        let part = Self {
            number: number.parse().ok()?,
            count: count.parse().ok()?,
        };
        (1..=part.count)
            .contains(&part.number)
            .then_some((with_local(address, local)?, part))
    }

    pub(super) fn select(self, routes: &mut Routes) {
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

fn with_local(address: &EmailAddress, local: &str) -> Option<EmailAddress> {
    EmailAddress::new(LocalPart::from_content(local).ok()?, address.domain().clone()).ok()
}
