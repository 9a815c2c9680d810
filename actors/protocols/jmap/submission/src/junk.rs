//! `Email/explainJunk`. It reads only what this server has recorded, never the header that the sender has written.

use jmap::MethodArguments;
use jmap_server::{JmapCall, Result};
use mail_api::IndexedEmail;
use message::mailbox::{SpecialUse, Uid};
use serde_json::{Value, json};
use spam_signals::{Points, Report};
use store::{
    key::filter::ModelKey,
    read::{filter::event, mailbox, trail},
    record::{filter::LabelSource, trail::TrailEvent},
    store::Store,
};

use crate::email;

/// A machine-readable reason why a message is in Junk. Clients word it in their user's language.
#[derive(Clone, Copy)]
enum Cause {
    Moved,
    Signs,
    Forged,
    FailedCheck,
    LikeOwnJunk,
    LikeOthersJunk,
    Rule,
    Unknown,
}

impl Cause {
    const fn name(self) -> &'static str {
        match self {
            Self::Moved => "moved",
            Self::Signs => "signs",
            Self::Forged => "forged",
            Self::FailedCheck => "failedCheck",
            Self::LikeOwnJunk => "likeOwnJunk",
            Self::LikeOthersJunk => "likeOthersJunk",
            Self::Rule => "rule",
            Self::Unknown => "unknown",
        }
    }
}

/// Why a message is in Junk. It is empty for a message in another folder.
#[derive(Default)]
struct Explanation {
    causes: Vec<Cause>,
    /// An English sentence for each cause, and then one for each sign of spam.
    sentences: Vec<String>,
}

impl Explanation {
    fn add(&mut self, cause: Cause, sentence: impl Into<String>) {
        self.causes.push(cause);
        self.sentences.push(sentence.into());
    }
}

pub(crate) async fn explain_junk(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let email = email::require(&call, &args.require::<String>("id")?).await?;
    let explanation = call.read(move |call, store| explain(call, store, &email)).await?;

    let causes: Vec<&str> = explanation.causes.into_iter().map(Cause::name).collect();
    Ok(json!({"reasons": explanation.sentences, "causes": causes}))
}

fn explain(call: &JmapCall, store: &Store, email: &IndexedEmail) -> Result<Explanation> {
    let (view, tenant, account) = (store.snapshot(), call.tenant, call.account);
    let mut all = mailbox::mailboxes(&view, tenant, account)?.into_iter();
    let junk = all
        .find(|it| it.mailbox.special_use == Some(SpecialUse::Junk))
        .map(|it| it.id);
    let Some(copy) = email
        .copies
        .iter()
        .find(|copy| Some(copy.mailbox.mailbox) == junk)
    else {
        return Ok(Explanation::default());
    };
    let delivered_to =
        trail::of_message(&view, tenant, email.id)?
            .into_iter()
            .find_map(|(_, step)| match step.event {
                TrailEvent::Appended {
                    account: to,
                    appended,
                    ..
                } if to == account => Some(appended.mailbox),
                _ => None,
            });
    let label = event(&view, ModelKey { tenant, account }, email.id)?.map(|it| it.label);
    let was_moved = label.is_some_and(|it| it.is_spam && it.source == LabelSource::Move)
        || delivered_to.is_some_and(|mailbox| Some(mailbox) != junk);

    let mut explanation = Explanation::default();
    if was_moved {
        explanation.add(Cause::Moved, "You or your mail program moved it to Junk.");
    }
    let content = mailbox::content(&view, copy.mailbox, Uid::new(copy.row.uid))?;
    for (name, value) in content
        .iter()
        .flat_map(|content| search::decode::fields(&content.prefix))
    {
        if let Some((cause, sentence)) = finding(&name, value.trim()) {
            explanation.add(cause, sentence);
        }
    }

    // Spam signals are listed only if there is another cause, because most mail has some signals.
    let report = content.and_then(|content| Report::of_fields(&content.prefix));
    if let Some(report) = report.filter(|_| !was_moved && !explanation.causes.is_empty()) {
        let signs = report.reasons().into_iter().map(|reason| reason.sentence);
        explanation.sentences.extend(signs);
    }
    if explanation.causes.is_empty() {
        match delivered_to {
            Some(_) => explanation.add(Cause::Rule, "One of your rules or Sieve scripts put it in Junk."),
            None => explanation.add(
                Cause::Unknown,
                "No check is known to have failed. A rule put it in Junk, or it was moved there.",
            ),
        }
    }
    Ok(explanation)
}

/// The cause and its sentence for a field that a delivery has put before the message.
fn finding(name: &[u8], value: &str) -> Option<(Cause, String)> {
    if name.eq_ignore_ascii_case(b"x-angarium-junk") {
        if Points::is_reason(value) {
            return Some((Cause::Signs, "It has several signs of spam.".to_owned()));
        }
        if value.contains("DMARC") || value.contains("SPF") {
            return Some((
                Cause::Forged,
                format!("The sender's address may be forged: {value}."),
            ));
        }
        return Some((
            Cause::FailedCheck,
            format!("It failed a check when it arrived: {value}."),
        ));
    }
    let verdict = value
        .strip_prefix("junk;")
        .filter(|_| name.eq_ignore_ascii_case(b"x-angarium-filter"))?;
    let mut parts = verdict.split(';').map(str::trim);
    let probability: f64 = parts
        .find_map(|part| part.strip_prefix("probability="))?
        .parse()
        .ok()?;
    let (cause, whose) = match parts.next() {
        Some("model=server") => (Cause::LikeOthersJunk, "others on this server have"),
        _ => (Cause::LikeOwnJunk, "you have"),
    };
    let percent = (100.0 * probability).min(99.0);
    let sentence =
        format!("It resembles mail that {whose} marked as junk: the spam filter is {percent:.0} % sure.");
    Some((cause, sentence))
}
