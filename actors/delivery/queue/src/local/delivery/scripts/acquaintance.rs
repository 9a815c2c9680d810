//! Tells Sieve scripts whether a message is from a colleague or a contact, which decides who gets a vacation reply.
//!
//! The test uses the return path and not From, because the reply goes to the return path.

use groupware::{Groupware, GroupwareError, Reader, User};
use message::{EmailAddress, ReversePath, Timestamp};
use operation_schema::Problem;
use store::{read::spool::SpoolView, store::Store, view::View};

use super::ScriptJob;

/// The verified sender of a message. A Sieve script may ask whether the account knows this sender.
pub(super) struct ProvenSender<'a> {
    job: &'a ScriptJob,
    store: &'a Store,
    address: &'a EmailAddress,
    /// The cached answer of `is_contact`, which takes a search of the account's address books.
    is_contact: Option<bool>,
}

impl<'a> ProvenSender<'a> {
    /// Returns the sender of a message, or `None` unless SPF, DKIM or a login has verified its return path. Mail that skipped the
    /// checks counts as unverified.
    pub(super) fn from_verified_return_path(
        job: &'a ScriptJob,
        store: &'a Store,
        spooled: &'a SpoolView,
    ) -> Option<Self> {
        let message = &spooled.message;
        let ReversePath::Address(address) = &message.reverse_path else {
            return None;
        };
        let is_own_address = |login| job.args.directory.snapshot().may_send_as(login, address);
        let is_proven = message.screening.is_sender_proven || message.login.is_some_and(is_own_address);

        if !is_proven {
            return None;
        }
        Some(Self {
            job,
            store,
            address,
            is_contact: None,
        })
    }

    pub(super) fn is_colleague(&self) -> Result<bool, Problem> {
        Ok(self.recipient()?.is_colleague(self.address))
    }

    /// Whether the sender is in the account's address books. Does blocking reads of the store.
    pub(super) fn is_contact(&mut self, view: &View, now: Timestamp) -> Result<bool, Problem> {
        if let Some(known) = self.is_contact {
            return Ok(known);
        }

        let user = self.recipient()?;
        let reader = Reader::new(self.store, view, user.tenant, user.account, now);
        let found = user.has_contact(&reader, self.address);
        Ok(*self.is_contact.insert(found.map_err(GroupwareError::problem)?))
    }

    fn recipient(&self) -> Result<User, Problem> {
        let args = &self.job.args;
        let groupware = Groupware::new(args.node.clone(), args.directory.clone(), args.limits.clone());
        groupware.user(self.job.account).map_err(GroupwareError::problem)
    }
}
