//! SearchSnippet/get: the places where the words of a search are. RFC 8621 §5

use imap::FieldSelection;
use jmap::{
    JmapError, MAX_OBJECTS_IN_GET, MethodArguments, QueryFilter, marked_preview, marked_subject, search_words,
};
use jmap_server::{JmapCall, Result};
use mail_api::{EmailAccount, Emails, IndexedEmail, ObjectId, is_attachment};
use message::{MessageId, Structure};
use search::{decode, displayed, fold};
use serde_json::{Value, json};

use crate::{
    account,
    query::filter::{EmailFilter, SearchLimit, unless_expunged},
};

/// The number of bytes at the beginning of a message that are searched for words.
const MAX_READ_OCTETS: u64 = 512 << 10;

pub(crate) async fn get(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let (filter, ids) = (
        QueryFilter::parse(&mut args)?,
        args.require::<Vec<String>>("emailIds")?,
    );
    if ids.len() > MAX_OBJECTS_IN_GET {
        return Err(JmapError::request_too_large(format!("name at most {MAX_OBJECTS_IN_GET} ids")).into());
    }
    // Parsed only to validate the conditions and to limit the number of words.
    EmailFilter::parse(&call, &filter)?;
    let [in_subject, in_body] = ["subject", "body"].map(|place| wanted(&filter, place, false));
    let ids: Vec<String> = ids.iter().map(|id| call.id(id)).collect();
    let (_waiting, limit) = SearchLimit::begin();
    let read = move |account: &_, emails: &Emails| {
        let (mut list, mut not_found) = (Vec::new(), Vec::new());
        for id in ids {
            limit.check()?;
            let Some(email) = MessageId::from_object_id(&id).and_then(|id| emails.email(id)) else {
                not_found.push(id);
                continue;
            };
            let subject = unless_expunged(subject(account, &email, &in_subject))?;
            let preview = unless_expunged(preview(account, &email, &in_body))?;
            list.push(json!({"emailId": id, "subject": subject, "preview": preview}));
        }
        Ok(json!({"list": list, "notFound": (!not_found.is_empty()).then_some(not_found)}))
    };
    account(&call)?.read(read).await
}

/// The folded words that a filter looks for in the subject or the body, without those that it excludes.
fn wanted(filter: &QueryFilter, place: &str, is_negated: bool) -> Vec<String> {
    match filter {
        QueryFilter::And(all) | QueryFilter::Or(all) => {
            all.iter().flat_map(|it| wanted(it, place, is_negated)).collect()
        }
        QueryFilter::Not(all) => all.iter().flat_map(|it| wanted(it, place, !is_negated)).collect(),
        QueryFilter::Condition(_) if is_negated => Vec::new(),
        QueryFilter::Condition(condition) => {
            let texts = ["text", place]
                .into_iter()
                .filter_map(|name| condition.get(name)?.as_str());
            texts
                .flat_map(search_words)
                .map(|word| fold(&word))
                .filter(|word| !word.is_empty())
                .collect()
        }
    }
}

fn subject(account: &EmailAccount, email: &IndexedEmail, words: &[String]) -> imap::Result<Option<String>> {
    let header = email
        .open()
        .fields(&account.source(), &[], &FieldSelection::only(["subject"]))?;
    let subject = decode::fields(&header)
        .last()
        .map(|(_, value)| value)
        .unwrap_or_default();
    Ok(marked_subject(&subject, words))
}

fn preview(account: &EmailAccount, email: &IndexedEmail, words: &[String]) -> imap::Result<Option<String>> {
    if words.is_empty() {
        return Ok(None);
    }
    let octets = email
        .open()
        .beginning(&account.source(), 0..email.size.into(), MAX_READ_OCTETS)?;
    let octets = search::signed::unwrap_message(&octets).unwrap_or(octets);
    let mut parts = Structure::of(&octets).parts;
    parts.retain(|part| part.media.main() == "text");
    parts.sort_by_key(is_attachment);
    Ok(parts.iter().find_map(|part| {
        let text = displayed(
            part,
            octets.get(part.body_start as usize..part.body_end as usize)?,
        );
        marked_preview(&text, words)
    }))
}
