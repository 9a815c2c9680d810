//! Learns from what the owner of an account does with messages.
//!
//! Sessions call this themselves: the change feed would not tell who has moved a message, and may drop changes. A power
//! cut between the move and its label keeps only the move.

use std::collections::HashSet;

use message::{
    Timestamp,
    mailbox::{FlagChange, SpecialUse, SystemFlags, Uid},
};
use operation_schema::Problem;
use runtime::node::Node;
use spam_classifier::{MAX_MESSAGE_OCTETS, Sample, Score};
use spam_signals::{Points, Report};
use store::{
    command::{MAX_TRAINED, Save},
    key::{filter::ModelKey, mailbox::MailboxKey},
    read::{
        bucket::object,
        filter::{event, training},
        mailbox,
    },
    record::filter::{Label, LabelSource, Training},
    store::Store,
    view::View,
};

use crate::{
    HEADER_OCTETS, beginning, is_enabled, report,
    standing::{Author, Standing, header_of, only_author, save_all},
    training::{Labelled, learn},
    verdict::{is_author_proven, score_at_delivery, was_overruled},
};

/// The most messages of one action that are examined for implicit labels, such as "was read, so it is not spam".
const MAX_EXAMINED: usize = 100;
/// While a class (spam or good mail) has fewer training events than this, no score is taken as certain.
const FEW_EVENTS: u32 = 20;
/// Without a usable score, implicit labels stop once a class has this many training events: an account without spam must not learn for
/// ever.
const MAX_WITHOUT_SCORE: u32 = 200;

/// While a model has fewer training events for good mail than this, each newsletter that the user reads is learned.
const MAX_FOR_ANY_NEWSLETTER: u32 = 1000;

/// What has happened to messages in a mailbox.
#[derive(Clone, Copy, Debug)]
pub enum MailAction {
    /// The owner has moved or copied the messages here from the mailbox with this key.
    CopiedFrom(MailboxKey),
    /// The owner has read or answered the messages.
    Read,
    /// The messages are about to be deleted because of their age.
    Expiring,
}

impl MailAction {
    /// The action that a change of flags stands for, if any. Some clients mark a message as read when they delete it.
    pub fn of_flags(change: &FlagChange) -> Option<Self> {
        let (FlagChange::Add(flags) | FlagChange::Replace(flags)) = change else {
            return None;
        };
        let is_read = flags.system.has(SystemFlags::SEEN) || flags.system.has(SystemFlags::ANSWERED);
        (is_read && !flags.system.deleted()).then_some(Self::Read)
    }

    /// The training label that the action implies, as `(is_spam, is_explicit)`; `None` if it implies none.
    fn meaning(self, view: &View, mailbox: MailboxKey) -> Result<Option<(bool, bool)>, Problem> {
        use SpecialUse::{Drafts, Junk, Sent, Trash};
        let special_use = |key| mailbox::entry(view, key).map(|entry| entry?.mailbox.special_use);
        let is_from_junk = match self {
            Self::CopiedFrom(from) if from.account != mailbox.account => return Ok(None),
            Self::CopiedFrom(from) => special_use(from)? == Some(Junk),
            Self::Read | Self::Expiring => false,
        };
        Ok(match (self, special_use(mailbox)?) {
            (Self::CopiedFrom(_), Some(Junk)) if !is_from_junk => Some((true, true)),
            (Self::Expiring, Some(Junk)) => Some((true, false)),
            (Self::Expiring, _) | (_, Some(Junk | Trash | Drafts | Sent)) => None,
            _ => Some((false, is_from_junk)),
        })
    }
}

/// Learns what an action says about the last [`MAX_TRAINED`] of these messages. Returns when that is durable.
pub async fn observe(
    node: &Node,
    action: MailAction,
    mailbox: MailboxKey,
    uids: impl DoubleEndedIterator<Item = Uid>,
) {
    let model = ModelKey {
        tenant: mailbox.tenant,
        account: mailbox.account,
    };
    let (uids, at) = (uids.rev().take(MAX_TRAINED).collect(), node.clock.timestamp());
    let observation = Observation {
        action,
        model,
        mailbox,
        uids,
        at,
    };
    let learned = async {
        let read = node.read(move |store| {
            Ok::<_, Problem>((observation.standings(store)?, observation.labelled(store)?))
        });
        let (standings, messages) = read.await??;
        save_all(node, &standings).await?;
        learn(node, model, &messages).await
    };
    if let Err(why) = Box::pin(learned).await {
        report(model, "learn", &why);
    }
}

struct Observation {
    action: MailAction,
    model: ModelKey,
    mailbox: MailboxKey,
    uids: Vec<Uid>,
    at: Timestamp,
}

impl Observation {
    /// The changes of the account's opinion of each sender (its standing) after a move into Junk or out of it. They apply whatever the
    /// tenant's tier is. Blocks.
    fn standings(&self, store: &Store) -> Result<Vec<Save>, Problem> {
        let view = &store.snapshot();
        let Some((is_spam, true)) = self.action.meaning(view, self.mailbox)? else {
            return Ok(Vec::new());
        };

        let mut authors = HashSet::new();
        for uid in &self.uids {
            let Some(content) = mailbox::content(view, self.mailbox, *uid)? else {
                continue;
            };
            let beginning = beginning(store, self.model.tenant, &content.blob, HEADER_OCTETS)?;
            let is_aligned = Report::of_fields(&content.prefix).is_some_and(|it| it.is_author_proven);
            let is_proven = is_aligned || is_author_proven(&content.prefix);
            authors.extend(only_author(header_of(&beginning)).map(|it| Author::new(&it, is_proven)));
        }

        let standing = if is_spam {
            Standing::Junked
        } else {
            Standing::Welcome
        };
        let mut saves = Vec::new();
        for author in authors {
            saves.extend(author.saves(self.model, standing, self.at)?);
        }
        Ok(saves)
    }

    /// The messages to learn. Blocks.
    fn labelled(&self, store: &Store) -> Result<Vec<Labelled>, Problem> {
        let (view, mut labelled) = (&store.snapshot(), Vec::new());
        let (is_spam, is_explicit) = match self.action.meaning(view, self.mailbox)? {
            Some(meaning) if is_enabled(view, self.model)? => meaning,
            _ => return Ok(labelled),
        };
        let mut training = training(view, self.model)?;
        for uid in self
            .uids
            .iter()
            .take(if is_explicit { MAX_TRAINED } else { MAX_EXAMINED })
        {
            let row = mailbox::message(view, self.mailbox, *uid)?;
            let Some((row, content)) = row.zip(mailbox::content(view, self.mailbox, *uid)?) else {
                continue;
            };
            let sample = |limit| {
                let octets = beginning(store, self.model.tenant, &content.blob, limit);
                octets.map(|octets| Sample::of(&octets, is_author_proven(&content.prefix)))
            };
            let mut source = LabelSource::Move;
            if !is_explicit {
                if !is_informative(&content.prefix, is_spam, &training)
                    || event(view, self.model, row.message)?.is_some()
                    // Skip a message whose data is in object storage, because setting a flag must not wait for a download.
                    || object(view, self.model.tenant, content.blob.id, 0)?.is_some()
                {
                    continue;
                }
                // The store enforces the limits on implicit labels. Checking them here too avoids sending a command that would have no
                // effect.
                let sender = sample(HEADER_OCTETS)?.sender();
                if !training.count_implicit(sender, self.at) {
                    continue;
                }
                source = LabelSource::Implicit { sender };
            }
            let tokens = sample(MAX_MESSAGE_OCTETS)?.tokens().encode();
            labelled.push((
                row.message,
                Label {
                    is_spam,
                    source,
                    at: self.at,
                },
                tokens.into(),
            ));
        }
        Ok(labelled)
    }
}

/// Whether an implicit label (such as "was read, so it is not spam") is worth learning. `prefix` has the header fields added at delivery;
/// it is empty for a message that was uploaded or imported.
fn is_informative(prefix: &[u8], is_spam: bool, training: &Training) -> bool {
    let signals = Report::of_fields(prefix).unwrap_or_default();
    if is_spam && signals.points() >= Points::JUNK {
        // The built-in signals may have put this message into Junk by mistake, and the model must not learn their mistakes.
        return false;
    }
    // A model counts as too young to be trusted alone until it has learned enough good newsletters. So it also learns the newsletters
    // that it already classifies correctly.
    if !is_spam && (was_overruled(prefix) || signals.is_newsletter && training.ham < MAX_FOR_ANY_NEWSLETTER) {
        return true;
    }

    let score = score_at_delivery(prefix).filter(|_| training.ham.min(training.spam) >= FEW_EVENTS);
    let of_class = if is_spam { training.spam } else { training.ham };
    let is_beginning = !prefix.is_empty() && score.is_none() && of_class < MAX_WITHOUT_SCORE;
    is_beginning || score_at_delivery(prefix).is_some_and(Score::is_uncertain)
}
