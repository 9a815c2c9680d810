//! Tags a message with the IMAP keyword of its inbox category. If classification fails, the message is delivered without a
//! category.

use message::{
    AccountId,
    mailbox::{Flags, Keyword, SystemFlags},
};
use operation_schema::Problem;
use spam::Categories;
use spam_signals::Category;
use store::{command::Command, key::filter::ModelKey, store::Store};

use super::{DeliveryAttempt, MAX_CRASHES_WITH_PARSING, State};

impl State {
    /// Returns the flags that mark a message's inbox category: one keyword, or none for mail from people and while categories are
    /// off. `private_fields` are the header fields that this delivery adds; the classifier reads them together with the message's
    /// own header.
    pub(super) async fn category_flags(
        &self,
        attempt: &DeliveryAttempt,
        account: AccountId,
        private_fields: &str,
    ) -> Flags {
        if attempt.restrictions.no_category || attempt.deaths >= MAX_CRASHES_WITH_PARSING {
            return Flags::default();
        }

        let owner = ModelKey {
            tenant: self.args.tenant,
            account,
        };
        if self.has_categories_still_off(owner) {
            self.args.recent.note_categories_off(account);
            return Flags::default();
        }

        let directory = self.args.directory.snapshot();
        let recent = self.args.recent.clone();
        let blob = attempt.spool.blob.id;
        let mut header = private_fields.as_bytes().to_vec();
        let read = move |store: &Store| -> Result<Category, Problem> {
            let view = store.snapshot();
            let categories = Categories::read(&view, owner)?;
            if !categories.is_on() {
                recent.note_categories_off(account);
                return Ok(Category::People);
            }

            header.extend_from_slice(spam::header_of(&store.blob_chunk(owner.tenant, blob, 0)?));
            categories.of(&view, &directory, &header)
        };

        let category = self.args.node.try_read(read).await.unwrap_or_else(|error| {
            let message = attempt.recipient.message;
            tracing::warn!(target: "angarium::queue", %message, %error, "cannot find the category; delivering without one");
            Category::People
        });
        let keyword = category.keyword().and_then(|name| Keyword::new(name).ok());
        Flags::new(SystemFlags::NONE, keyword)
    }

    /// Reads the preferences of an account that had categories off moments ago. They are still in memory, so a burst of mail for the
    /// account does not need the thread pool for each message. A remote database always needs it, because it may not answer.
    fn has_categories_still_off(&self, owner: ModelKey) -> bool {
        let store = &self.args.node.store;
        if store.is_remote() || !self.args.recent.had_categories_off(owner.account) {
            return false;
        }

        // After an error, the read is repeated on the thread pool, where the error is reported.
        Categories::read(&store.snapshot(), owner).is_ok_and(|categories| !categories.is_on())
    }
}

/// Whether the flags contain a category keyword, set by a Sieve script or by the classifier.
pub(super) fn has_category(flags: &Flags) -> bool {
    Category::of_flags(flags) != Category::People
}

/// Whether a store command files a message with the IMAP keyword of an inbox category.
pub(super) fn stores_category(command: &Command) -> bool {
    match command {
        Command::Append(append) => has_category(&append.flags),
        Command::Deliver(deliver) => {
            let mut copies = deliver.filings.iter().flat_map(|filing| &filing.mailboxes);
            copies.any(|(_, flags)| has_category(flags))
        }
        _ => false,
    }
}
