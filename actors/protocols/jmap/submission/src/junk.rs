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

pub(crate) async fn explain_junk(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let email = email::require(&call, &args.require::<String>("id")?).await?;
    Ok(json!({"reasons": call.read(move |call, store| reasons(call, store, &email)).await?}))
}

fn reasons(call: &JmapCall, store: &Store, email: &IndexedEmail) -> Result<Vec<String>> {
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
        return Ok(Vec::new());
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
    let mut reasons =
        Vec::from_iter(was_moved.then(|| "You or your mail program moved it to Junk.".to_owned()));
    let content = mailbox::content(&view, copy.mailbox, Uid::new(copy.row.uid))?;
    for (name, value) in content
        .iter()
        .flat_map(|content| search::decode::fields(&content.prefix))
    {
        reasons.extend(finding(&name, value.trim()));
    }

    // Signals alone are no reason: most mail has some.
    let report = content.and_then(|content| Report::of_fields(&content.prefix));
    if let Some(report) = report.filter(|_| !was_moved && !reasons.is_empty()) {
        reasons.extend(report.reasons().into_iter().map(|reason| reason.sentence));
    }
    if reasons.is_empty() {
        reasons.push(String::from(match delivered_to {
            Some(_) => "One of your rules or Sieve scripts put it in Junk.",
            None => "No check is known to have failed. A rule put it in Junk, or it was moved there.",
        }));
    }
    Ok(reasons)
}

/// A sentence for a field that a delivery has put before the message.
fn finding(name: &[u8], value: &str) -> Option<String> {
    if name.eq_ignore_ascii_case(b"x-angarium-junk") {
        if Points::is_reason(value) {
            return Some("It has several signs of spam.".to_owned());
        }
        return Some(match value.contains("DMARC") || value.contains("SPF") {
            true => format!("The sender's address may be forged: {value}."),
            false => format!("It failed a check when it arrived: {value}."),
        });
    }
    let verdict = value
        .strip_prefix("junk;")
        .filter(|_| name.eq_ignore_ascii_case(b"x-angarium-filter"))?;
    let mut parts = verdict.split(';').map(str::trim);
    let probability: f64 = parts
        .find_map(|part| part.strip_prefix("probability="))?
        .parse()
        .ok()?;
    let whose = match parts.next() {
        Some("model=server") => "others on this server have",
        _ => "you have",
    };
    let percent = (100.0 * probability).min(99.0);
    Some(format!(
        "It resembles mail that {whose} marked as junk: the spam filter is {percent:.0} % sure."
    ))
}
