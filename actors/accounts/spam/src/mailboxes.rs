//! Trains the filter of an account from the mail that it has, as after an import: Junk is spam, read mail elsewhere is good, and the
//! recipients in Sent are known. Messages that have a label keep it, so repeating this does no harm.

use std::{
    cmp::Reverse,
    collections::{HashMap, HashSet},
};

use message::{
    EmailAddress, Timestamp,
    mailbox::{SpecialUse, SystemFlags, Uid},
};
use operation_schema::{Problem, Spec};
use runtime::{
    admin::{AdminContext, Arg, Call, Changed, Operation},
    node::Node,
};
use schemars::JsonSchema;
use serde::Deserialize;
use spam_classifier::{MAX_MESSAGE_OCTETS, MIN_HAM, Sample};
use store::{
    command::Save,
    key::{filter::ModelKey, mailbox::MailboxKey},
    read::{
        bucket::object,
        filter::{event, training},
        mailbox::{self, Content},
    },
    record::{
        filter::{Label, LabelSource},
        mailbox::MailboxMessage,
    },
    store::Store,
    view::View,
};

use crate::{
    HEADER_OCTETS, beginning, is_enabled,
    operations::{FilterState, model_of},
    standing::{Author, Standing, addresses_in, header_of, only_author, save_all},
    training::{Labelled, learn},
    verdict::is_author_proven,
};

/// How many of the newest messages of each kind are examined.
const MAX_EXAMINED: usize = 3000;
/// The most messages of each class (spam or good mail) that are learned.
const MAX_LEARNED: usize = 500;
/// The most messages of one sender that are learned, so that a busy list or a monitoring system does not become the whole model.
const MAX_OF_SENDER: usize = 5;
/// The most recipients of one sent message that become known senders.
const MAX_RECIPIENTS: usize = 20;

type Candidate = (MailboxKey, Uid, MailboxMessage);

/// Collects training messages and known senders from the mailboxes of an account.
struct Lesson<'a> {
    store: &'a Store,
    view: View,
    model: ModelKey,
}

/// Trains an account's filter from its mailboxes. Returns when the training is durable.
///
/// # Errors
/// Fails when the store cannot be read or written.
pub async fn learn_from_mailboxes(node: &Node, model: ModelKey) -> Result<(), Problem> {
    let now = node.clock.timestamp();
    let read = node.read_for(model.account, move |store| {
        let view = store.snapshot();
        let lesson = Lesson { store, view, model };
        Ok::<_, Problem>((lesson.messages()?, lesson.standings(now)?))
    });
    let (messages, standings) = read.await??;

    save_all(node, &standings).await?;
    learn(node, model, &messages).await
}

impl Lesson<'_> {
    /// The messages to learn. Good mail comes first, because a model must never learn only spam.
    fn messages(&self) -> Result<Vec<Labelled>, Problem> {
        use SpecialUse::{Drafts, Junk, Sent, Trash};
        if !is_enabled(&self.view, self.model)? {
            return Ok(Vec::new());
        }

        let is_read = |row: &MailboxMessage| row.flags.system.has(SystemFlags::SEEN);
        let good = self.newest(
            |role| !matches!(role, Some(Junk | Trash | Drafts | Sent)),
            is_read,
        )?;
        let mut messages = self.labelled(good, false)?;

        if messages.len() + training(&self.view, self.model)?.ham as usize >= MIN_HAM as usize {
            messages.extend(self.labelled(self.newest(|role| role == Some(Junk), |_| true)?, true)?);
        }
        Ok(messages)
    }

    fn labelled(&self, candidates: Vec<Candidate>, is_spam: bool) -> Result<Vec<Labelled>, Problem> {
        let mut labelled = Vec::new();
        let mut of_sender = HashMap::<Option<String>, usize>::new();
        let mut taken = 0;

        for (key, uid, row) in candidates {
            // What this server has delivered into Junk may be there by the filter's own mistake, so it is not learned.
            let Some(content) = self
                .content(key, uid)?
                .filter(|it| !is_spam || it.prefix.is_empty())
            else {
                continue;
            };
            let author = only_author(header_of(&self.beginning(&content, HEADER_OCTETS)?));
            let count = of_sender
                .entry(author.as_ref().map(EmailAddress::lookup_key))
                .or_default();
            *count += 1;
            if *count > MAX_OF_SENDER {
                continue;
            }

            if event(&self.view, self.model, row.message)?.is_none() {
                let text = self.beginning(&content, MAX_MESSAGE_OCTETS)?;
                let tokens = Sample::of(&text, is_author_proven(&content.prefix)).tokens();
                let label = Label {
                    is_spam,
                    source: LabelSource::File,
                    at: row.internal_date,
                };
                labelled.push((row.message, label, tokens.encode().into()));
            }
            taken += 1;
            if taken == MAX_LEARNED {
                break;
            }
        }
        Ok(labelled)
    }

    /// Marks the recipients of the mail in Sent as welcome senders, except those for whom the account already has a standing.
    fn standings(&self, now: Timestamp) -> Result<Vec<Save>, Problem> {
        let mut seen = HashSet::new();
        let mut saves = Vec::new();

        for (key, uid, _) in self.newest(|role| role == Some(SpecialUse::Sent), |_| true)? {
            let Some(content) = self.content(key, uid)? else {
                continue;
            };
            let beginning = self.beginning(&content, HEADER_OCTETS)?;
            for address in addresses_in(header_of(&beginning), &["to", "cc", "bcc"])
                .iter()
                .take(MAX_RECIPIENTS)
            {
                let author = Author::new(address, true);
                if seen.insert(author.clone())
                    && Standing::read(&self.view, self.model, address, true)? == Standing::Unknown
                {
                    saves.extend(author.saves(self.model, Standing::Welcome, now)?);
                }
            }
        }
        Ok(saves)
    }

    /// Messages of the mailboxes with some special uses, the newest first. Imports do not add them in that order.
    fn newest(
        &self,
        has_role: impl Fn(Option<SpecialUse>) -> bool,
        is_wanted: impl Fn(&MailboxMessage) -> bool,
    ) -> Result<Vec<Candidate>, Problem> {
        let ModelKey { tenant, account } = self.model;
        let keep_newest = |found: &mut Vec<Candidate>| {
            found.sort_by_key(|(.., row)| Reverse(row.internal_date));
            found.truncate(MAX_EXAMINED);
        };

        let mut found = Vec::new();
        for entry in mailbox::mailboxes(&self.view, tenant, account)? {
            if !has_role(role_of(entry.mailbox.special_use, entry.mailbox.name.as_str())) {
                continue;
            }
            let key = MailboxKey::new(tenant, account, entry.id);
            mailbox::each_message(&self.view, key, mailbox::ALL_UIDS, |uid, row| {
                if is_wanted(&row) && !row.flags.system.deleted() {
                    found.push((key, uid, row));
                }
                if found.len() == 2 * MAX_EXAMINED {
                    keep_newest(&mut found);
                }
            })?;
        }
        keep_newest(&mut found);
        Ok(found)
    }

    /// The content of a message. `None` for old mail in object storage, which is not worth fetching.
    fn content(&self, key: MailboxKey, uid: Uid) -> Result<Option<Content>, Problem> {
        let Some(content) = mailbox::content(&self.view, key, uid)? else {
            return Ok(None);
        };
        let is_here = object(&self.view, self.model.tenant, content.blob.id, 0)?.is_none();
        Ok(is_here.then_some(content))
    }

    fn beginning(&self, content: &Content, limit: usize) -> Result<Vec<u8>, Problem> {
        beginning(self.store, self.model.tenant, &content.blob, limit)
    }
}

/// Old accounts often have a second folder for spam, whose mail must not be learned as good.
fn role_of(special_use: Option<SpecialUse>, name: &str) -> Option<SpecialUse> {
    let name = name.to_lowercase();
    let is_for_spam = ["spam", "junk"].iter().any(|word| name.contains(word));
    special_use.or(is_for_spam.then_some(SpecialUse::Trash))
}

/// Train the spam filter of an account from its read mail and its imported Junk, and trust the recipients in its Sent
#[derive(Deserialize, JsonSchema)]
pub struct FilterTrain {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for FilterTrain {
    const SPEC: Spec = Spec::change("filter train", "filter forget");
    type Answer = Changed<FilterState>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let model = model_of(context, &self.address).await?;
        let change = call.change(format!(
            "train the spam filter of {} from its mailboxes",
            self.address.0
        ));

        let own = context.clone();
        let apply = async move {
            learn_from_mailboxes(&own, model).await?;
            FilterState::read(&own, model).await
        };
        change.make(context, apply).await
    }
}
