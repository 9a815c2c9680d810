//! Tells why a message is junk or not. The answer has words of the message, so it is only for those who may read the message.

use message::{
    EmailAddress, MailboxId, MessageId,
    field::split_header,
    mailbox::{MailboxName, Uid},
};
use operation_schema::{Problem, Scope, Spec};
use runtime::admin::{AdminContext, Arg, Call, Operation, Word};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use spam_classifier::{Classifier, Clue, MAX_MESSAGE_OCTETS, Sample};
use spam_signals::Report;
use store::{
    key::{filter::ModelKey, mailbox::MailboxKey},
    read::{
        directory::account,
        filter::event,
        mailbox::{self, ALL_UIDS},
        trail,
    },
    record::{
        filter::{Label, LabelSource},
        trail::TrailEvent,
    },
    store::Store,
    view::View,
};

use crate::{
    beginning,
    operations::{filter_of, model_of},
    verdict::{in_words, is_author_proven},
};

/// Either id of a message: the id under which it was accepted into the queue, or its id in a mailbox.
#[derive(Clone, Copy)]
enum AnyMessageId {
    Accepted(MessageId),
    Stored(MailboxId, Uid),
}

impl Word for AnyMessageId {
    const FORMAT: &'static str = "mail";

    fn parse(word: &str) -> Result<Self, String> {
        let stored = word
            .split_once('-')
            .map(|(mailbox, uid)| (mailbox.parse(), uid.parse()));
        match (word.parse(), stored) {
            (Ok(message), _) => Ok(Self::Accepted(message)),
            (_, Some((Ok(mailbox), Ok(uid)))) => Ok(Self::Stored(mailbox, Uid::new(uid))),
            _ => Err(format!("{word:?} is not the id of a message")),
        }
    }
}

/// Why a message is junk or not.
#[derive(Serialize, JsonSchema)]
pub struct FilterExplanation {
    /// The mailbox that holds the message.
    mailbox: String,
    /// What the filter says with all that it knows now.
    verdict: String,
    /// The probability that the message is spam; null without a model.
    probability: Option<f64>,
    /// The strongest signs of spam.
    for_junk: Vec<String>,
    /// The strongest signs of good mail.
    against_junk: Vec<String>,
    /// The total points of the built-in signals, where 5 mean Junk; null if the message was not examined.
    points: Option<f64>,
    /// The built-in signals, each with its points and its name.
    signals: Vec<String>,
    /// What the filter has learned from this message.
    learned: Option<String>,
    /// What was found when it was delivered: authentication, block lists, filters and rules.
    at_delivery: Vec<String>,
}

/// Tell why a delivered message is junk or not
#[derive(Deserialize, JsonSchema)]
pub struct FilterExplain {
    /// Id of the message, from find or the reply to its sender; with --account also from mail list
    message: Arg<AnyMessageId>,
    /// The account that has it, if it was delivered to several or its trail has expired
    #[schemars(extend("format" = "account"))]
    account: Option<Arg<EmailAddress>>,
}

impl Operation for FilterExplain {
    const SPEC: Spec = Spec::read("filter explain").administrators();
    type Answer = FilterExplanation;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<FilterExplanation, Problem> {
        let model = match (&self.account, self.message.0) {
            (Some(address), _) => model_of(context, address).await?,
            (None, AnyMessageId::Accepted(id)) => {
                context
                    .read(move |store| only_recipient(&store.snapshot(), id))
                    .await?
            }
            (None, AnyMessageId::Stored(..)) => {
                return Err(Problem::usage("an id from mail list needs --account"));
            }
        };

        // The shell cannot audit this as it does `mail explain`, because the request need not name the account.
        let owner = context
            .read(move |store| account(&store.snapshot(), model.tenant, model.account))
            .await?
            .ok_or_else(|| Problem::not_found("the account of this message was deleted"))?;
        access::audit_mail_access(context, call, Self::SPEC.name, &owner.address, Scope::MailRead).await?;

        explain(context, model, self.message.0).await
    }
}

/// Tell why a message of an account is junk or not
#[derive(Deserialize, JsonSchema)]
pub struct MailExplain {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Id of the message, from mail list or from find
    id: Arg<AnyMessageId>,
}

impl Operation for MailExplain {
    const SPEC: Spec = Spec::read("mail explain").administrators();
    type Answer = FilterExplanation;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<FilterExplanation, Problem> {
        explain(context, model_of(context, &self.address).await?, self.id.0).await
    }
}

fn only_recipient(view: &View, message: MessageId) -> Result<ModelKey, Problem> {
    let unknown = || {
        Problem::not_found(format!(
            "no delivery of message {message} is known; try --account"
        ))
    };
    let tenant = trail::tenant_of(view, message)?.ok_or_else(unknown)?;
    let steps = trail::of_message(view, tenant, message)?.into_iter();
    let mut accounts = steps.filter_map(|(_, step)| match step.event {
        TrailEvent::Appended { account, .. } => Some(account),
        _ => None,
    });
    let account = accounts.next().ok_or_else(unknown)?;
    match accounts.all(|other| other == account) {
        true => Ok(ModelKey { tenant, account }),
        false => Err(Problem::usage(
            "it was delivered to several accounts; choose one with --account",
        )),
    }
}

async fn explain(
    context: &AdminContext,
    model: ModelKey,
    id: AnyMessageId,
) -> Result<FilterExplanation, Problem> {
    let (filter, budget) = (filter_of(context), context.config().queue.filter_cache);
    context
        .read(move |store| explanation(store, &filter.classifier(store, model, budget)?, model, id))
        .await
}

fn explanation(
    store: &Store,
    classifier: &Classifier,
    model: ModelKey,
    id: AnyMessageId,
) -> Result<FilterExplanation, Problem> {
    let (view, missing) = (&store.snapshot(), || {
        Problem::not_found("the account has no such message")
    });
    let (name, key, uid, message) = locate(view, model, id)?.ok_or_else(missing)?;
    let content = mailbox::content(view, key, uid)?.ok_or_else(missing)?;
    let octets = beginning(store, model.tenant, &content.blob, MAX_MESSAGE_OCTETS)?;
    let sample = Sample::of(&octets, is_author_proven(&content.prefix));
    let tokens = sample.tokens();
    let score = classifier.score(&tokens);
    let clues = |for_spam| {
        classifier
            .clues(&sample, &tokens, for_spam)
            .iter()
            .map(Clue::to_string)
            .collect()
    };
    let is_trace = |field: &[u8]| {
        let names = [
            "Return-Path:",
            "X-Original-To:",
            "Delivered-To:",
            "X-Angarium-Signals:",
        ];
        names.iter().any(|name| field.starts_with(name.as_bytes()))
    };
    let fields = split_header(&content.prefix).filter(|field| !is_trace(field));
    let unfolded = |field| Vec::from_iter(String::from_utf8_lossy(field).split_whitespace()).join(" ");
    let report = Report::of_fields(&content.prefix);
    Ok(FilterExplanation {
        points: report.as_ref().map(|report| report.points().as_f64()),
        signals: report
            .iter()
            .flat_map(Report::reasons)
            .map(|it| it.to_string())
            .collect(),
        mailbox: name.to_string(),
        verdict: match score {
            Some((score, deciding)) => in_words(score, deciding),
            None => "the spam filter has not learned enough, or is turned off".to_owned(),
        },
        probability: score.map(|(score, _)| score.probability()),
        for_junk: clues(true),
        against_junk: clues(false),
        learned: event(view, model, message)?.map(|event| describe(event.label).to_owned()),
        at_delivery: findings(view, model, message)?
            .into_iter()
            .chain(fields.map(unfolded))
            .collect(),
    })
}

/// Finds a message in the mailboxes of an account. There is no index by the id under which it was accepted.
fn locate(
    view: &View,
    model: ModelKey,
    id: AnyMessageId,
) -> Result<Option<(MailboxName, MailboxKey, Uid, MessageId)>, Problem> {
    for (name, mailbox) in mailbox::names(view, model.tenant, model.account)? {
        let (uids, wanted) = match id {
            AnyMessageId::Accepted(message) => (ALL_UIDS, Some(message)),
            AnyMessageId::Stored(named, uid) if named == mailbox => (uid..=uid, None),
            AnyMessageId::Stored(..) => continue,
        };
        let (key, mut found) = (MailboxKey::new(model.tenant, model.account, mailbox), None);
        mailbox::each_message(view, key, uids, |uid, row| {
            if wanted.is_none_or(|wanted| wanted == row.message) {
                found = Some((uid, row.message));
            }
        })?;
        if let Some((uid, message)) = found {
            return Ok(Some((name, key, uid, message)));
        }
    }
    Ok(None)
}

/// What the trail says about the checks of a message, and about its delivery to this account.
fn findings(view: &View, model: ModelKey, message: MessageId) -> Result<Vec<String>, Problem> {
    let (steps, mut findings) = (trail::of_message(view, model.tenant, message)?, Vec::new());
    let is_own =
        |event: &_| matches!(event, TrailEvent::Appended { account, .. } if *account == model.account);
    let Some((own, _)) = steps.iter().find(|(_, step)| is_own(&step.event)) else {
        return Ok(findings);
    };
    for (key, step) in &steps {
        match &step.event {
            TrailEvent::Accepted { arrival, .. } => {
                findings.extend(arrival.verdicts.iter().map(ToString::to_string))
            }
            TrailEvent::Filtered { note } if key.recipient == own.recipient => findings.push(note.clone()),
            _ => {}
        }
    }
    Ok(findings)
}

const fn describe(label: Label) -> &'static str {
    match (label.source, label.is_spam) {
        (LabelSource::Implicit { .. }, true) => "as spam, because it expired in Junk",
        (LabelSource::Implicit { .. }, false) => "as good mail, because it was read, answered or filed",
        (_, true) => "as spam, because it was moved to Junk",
        (_, false) => "as good mail, because it was moved out of Junk",
    }
}
