//! Reads the data of an account that decides the inbox category of a message: the user's choices in the app, and the user's relation to
//! the sender.

use std::collections::HashMap;

use directory::DirectorySnapshot;
use message::EmailAddress;
use operation_schema::Problem;
use serde_json::Value;
use spam_signals::{Category, Relation};
use store::{
    command::correspondents::has_written_to,
    key::{filter::ModelKey, outbox::PREFERENCES},
    read::outbound::saved,
    view::View,
};

use crate::standing::{answers_sent_mail, only_author};

/// What an account has chosen about categories.
pub struct Categories {
    owner: ModelKey,
    is_on: bool,
    /// The categories that the user has chosen for senders, by the lookup key of the sender's address.
    corrections: HashMap<String, Category>,
}

impl Categories {
    /// Reads the preferences `categories` and `senderCategories`. Values that the app has not written count as absent. Blocks.
    ///
    /// # Errors
    /// Fails when the store cannot be read.
    pub fn read(view: &View, owner: ModelKey) -> Result<Self, Problem> {
        let stored = saved(view, &PREFERENCES, owner.tenant, &owner.account.to_string())?;
        let preferences: Value = stored
            .and_then(|json| serde_json::from_str(&json.0).ok())
            .unwrap_or_default();

        let senders = preferences.get("senderCategories").and_then(Value::as_object);
        let corrections = senders.into_iter().flatten().filter_map(|(address, name)| {
            let category = Category::ALL
                .into_iter()
                .find(|it| name.as_str() == Some(it.name()))?;
            Some((EmailAddress::parse_utf8(address).ok()?.lookup_key(), category))
        });
        Ok(Self {
            owner,
            is_on: preferences.get("categories") == Some(&Value::Bool(true)),
            corrections: corrections.collect(),
        })
    }

    /// Whether new mail is sorted into categories.
    #[must_use]
    pub const fn is_on(&self) -> bool {
        self.is_on
    }

    /// The category of a message with this header section. Blocks.
    ///
    /// # Errors
    /// Fails when the store cannot be read.
    pub fn of(&self, view: &View, directory: &DirectorySnapshot, header: &[u8]) -> Result<Category, Problem> {
        let author = only_author(header);
        let corrected = author
            .as_ref()
            .and_then(|it| self.corrections.get(&it.lookup_key()));
        if let Some(category) = corrected {
            return Ok(Category::of(header, Relation::Corrected(*category)));
        }

        // Most mail falls into the category People even if its sender is a stranger, and then the relation to the sender need not be
        // read.
        let of_stranger = Category::of(header, Relation::Stranger);
        if of_stranger == Category::People {
            return Ok(of_stranger);
        }

        let is_known = match &author {
            Some(author) => self.knows(view, directory, author)?,
            None => false,
        };
        if is_known || answers_sent_mail(view, self.owner, header)? {
            return Ok(Category::of(header, Relation::Correspondent));
        }
        Ok(of_stranger)
    }

    /// Whether the account knows a sender. The address need not be authenticated: a forger gains only the category that any stranger's
    /// personal mail gets.
    fn knows(
        &self,
        view: &View,
        directory: &DirectorySnapshot,
        author: &EmailAddress,
    ) -> Result<bool, Problem> {
        let ModelKey { tenant, account } = self.owner;
        let is_colleague = directory.local_user(author).and_then(|it| directory.tenant(it)) == Some(tenant);
        Ok(is_colleague || has_written_to(view, tenant, account, author)?)
    }
}
