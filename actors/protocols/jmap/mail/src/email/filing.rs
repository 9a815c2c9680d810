//! The mailboxes and keywords that a client gives an Email.

use std::collections::BTreeMap;

use jmap::{JmapError, JsonObject, take_property};
use jmap_server::JmapCall;
use mail_api::{ChangeRefusal, ObjectId as _, parse_keywords};
use mailbox::restricted::has_assistant_keyword;
use message::{
    MailboxId,
    mailbox::{Flags, MAX_KEYWORDS},
};

use crate::MAX_MAILBOXES_PER_EMAIL;

pub(super) struct EmailFiling {
    /// The Email's mailboxes. There is at least one.
    pub(super) mailboxes: Vec<MailboxId>,
    pub(super) flags: Flags,
}

impl EmailFiling {
    /// Takes `mailboxIds` and `keywords`.
    pub(super) fn take(call: &JmapCall, email: &mut JsonObject) -> jmap::Result<Self> {
        let (ids, keywords) = (take_set(email, "mailboxIds")?, take_set(email, "keywords")?);
        if ids.len() > MAX_MAILBOXES_PER_EMAIL {
            return Err(JmapError::new("tooManyMailboxes"));
        }
        if keywords.len() > MAX_KEYWORDS {
            return Err(JmapError::new("tooManyKeywords"));
        }
        let mailboxes =
            Option::<Vec<_>>::from_iter(ids.iter().map(|id| MailboxId::from_object_id(&call.id(id))));
        let mut mailboxes = mailboxes.ok_or_else(|| refused(ChangeRefusal::NoSuchMailbox))?;
        mailboxes.sort_unstable();
        mailboxes.dedup();
        if mailboxes.is_empty() {
            return Err(JmapError::invalid_property(
                "mailboxIds",
                "an email must be in a mailbox",
            ));
        }
        let flags = parse_keywords(keywords.iter().map(String::as_str));
        let flags = flags.ok_or_else(|| JmapError::invalid_property("keywords", "a keyword is not valid"))?;
        Ok(Self { mailboxes, flags })
    }

    /// Refuses a restricted credential that adds or removes the keyword `$assistant`, which marks the draft of an AI assistant. `before`
    /// are the flags so far.
    pub(super) fn check_assistant_keyword(&self, call: &JmapCall, before: &Flags) -> jmap::Result<()> {
        if !call.access().is_unrestricted()
            && has_assistant_keyword(&self.flags) != has_assistant_keyword(before)
        {
            return Err(JmapError::forbidden(
                "a restricted password or token cannot change the keyword $assistant",
            ));
        }
        Ok(())
    }
}

/// The keys of an object whose values are all `true`.
fn take_set(email: &mut JsonObject, name: &str) -> jmap::Result<Vec<String>> {
    let set: BTreeMap<String, bool> = take_property(email, name)?.unwrap_or_default();
    match set.values().all(|value| *value) {
        true => Ok(set.into_keys().collect()),
        false => Err(JmapError::invalid_property(name, "all values must be true")),
    }
}

pub(super) fn refused(why: ChangeRefusal) -> JmapError {
    match why {
        ChangeRefusal::NoSuchMailbox => JmapError::invalid_property("mailboxIds", "there is no such mailbox"),
        ChangeRefusal::Forbidden => JmapError::forbidden("your rights to the mailbox do not allow this"),
    }
}

pub(super) async fn state(call: &JmapCall) -> jmap_server::Result<String> {
    call.read(|call, _| Ok(crate::account(call)?.mailboxes()?.state().to_string()))
        .await
}
