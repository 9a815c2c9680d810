//! `Address/suggest`. The history is the mailbox for sent mail, so it includes what other programs have sent, and forgets what the
//! user deletes.
//!
//! A table of recipients would cost a write for each message, and would start empty after a migration.

use std::collections::{HashMap, HashSet};

use imap::FieldSelection;
use jmap::MethodArguments;
use jmap_server::{JmapCall, Result};
use message::{EmailAddress, Structure, mailbox::SpecialUse, structure::ImapAddress};
use search::{decode::header_value, fold};
use serde_json::{Value, json};
use store::{read::mailbox::mailboxes, store::Store};

const MAX_SUGGESTIONS: usize = 200;
/// The most sent messages that are read, and the most recipients of each message.
const MAX_MESSAGES: usize = 1000;
const MAX_RECIPIENTS: usize = 20;
/// The most bytes of header fields that are read in total.
const MAX_OCTETS: u64 = 8 << 20;
/// The most accounts that are tested in one pass. The index also returns accounts that have the text inside a word, which may be
/// all accounts.
const MAX_CANDIDATES: usize = 1000;
/// The half-life of a message's weight, in seconds.
const HALF_LIFE: f64 = 30.0 * 24.0 * 3600.0;

pub(crate) async fn suggest(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let typed = String::from_iter(args.require::<String>("text")?.trim().chars().take(100));
    let limit = args.take("limit")?.unwrap_or(10).min(MAX_SUGGESTIONS);
    let read = move |call: &JmapCall, store: &Store| {
        let (mut all, wanted, mut seen) = (history(call, store)?, fold(&typed), HashSet::new());
        all.extend(colleagues(call, &typed.to_lowercase(), limit));
        all.retain(|(address, name)| {
            matches(address, name.as_deref(), &wanted) && seen.insert(address.lookup_key())
        });
        let entry =
            |(address, name): (EmailAddress, _)| json!({"name": name, "email": address.shown().to_string()});
        Ok(json!({"list": Vec::from_iter(all.into_iter().take(limit).map(entry))}))
    };
    call.read(read).await
}

/// Whether each search word is a prefix of some word.
fn matches(address: &EmailAddress, name: Option<&str>, wanted: &str) -> bool {
    let known = fold(&format!("{} {}", name.unwrap_or_default(), address.shown()));
    let begins_word = |(at, _)| {
        known
            .get(..at)
            .is_some_and(|before: &str| !before.ends_with(char::is_alphanumeric))
    };
    wanted
        .split_whitespace()
        .all(|word| known.match_indices(word).any(begins_word))
}

/// The recipients of sent mail each with its most recent display name, the most used first.
fn history(call: &JmapCall, store: &Store) -> Result<Vec<(EmailAddress, Option<String>)>> {
    let (account, now) = (call.mail()?, call.now());
    let mut all = mailboxes(&store.snapshot(), call.tenant, call.account)?.into_iter();
    let Some(sent) = all.find(|it| it.mailbox.special_use == Some(SpecialUse::Sent)) else {
        return Ok(Vec::new());
    };
    let (view, selection) = (account.view(sent.id)?, FieldSelection::only(["to", "cc", "bcc"]));
    let (mut found, mut octets) = (HashMap::new(), 0);
    for (view, row) in view
        .iter()
        .flat_map(|view| view.below(u32::MAX).map(move |row| (view, row)))
        .take(MAX_MESSAGES)
    {
        let mut message = account.open(sent.id, view, row).content;
        // The message may have been deleted since it was listed.
        let fields = message
            .fields(&account.source(), &[], &selection)
            .unwrap_or_default();
        octets += message.octets_read + fields.len() as u64;
        if octets > MAX_OCTETS {
            break;
        }
        let weight = HALF_LIFE / (HALF_LIFE + now.since(row.internal_date).as_secs_f64());
        let envelope = Structure::of(&fields).envelope;
        for recipient in [envelope.to, envelope.cc, envelope.bcc]
            .iter()
            .flatten()
            .take(MAX_RECIPIENTS)
        {
            if let ImapAddress::Mailbox { name, .. } = recipient
                && let Some(Ok(address)) = recipient.text().map(|text| EmailAddress::parse_utf8(&text))
            {
                let entry = found.entry(address.lookup_key()).or_insert((0.0, address, None));
                entry.0 += weight;
                entry.2 = entry
                    .2
                    .take()
                    .or_else(|| name.as_ref().map(|name| header_value(name.as_bytes())));
            }
        }
    }
    let mut found = Vec::from_iter(found);
    found.sort_by(|(key, one), (other_key, other)| f64::total_cmp(&other.0, &one.0).then(key.cmp(other_key)));
    Ok(found
        .into_iter()
        .map(|(_, (_, address, name))| (address, name))
        .collect())
}

/// Matching accounts of the tenant with their names, some of them twice. Addresses that begin with the text come first.
fn colleagues(call: &JmapCall, typed: &str, limit: usize) -> Vec<(EmailAddress, Option<String>)> {
    let directory = call.directory();
    let wanted = fold(typed);
    let words = Vec::from_iter(typed.split_whitespace().map(str::to_owned));

    let mut found = Vec::new();
    for after in [typed, ""] {
        let matching = directory
            .search_accounts(call.tenant, &words, after)
            .take(MAX_CANDIDATES)
            .filter(|account| directory.is_in_address_book(*account))
            .filter_map(|account| Some((directory.address(account)?, directory.name(account))))
            .filter(|(address, name)| matches(address, *name, &wanted));
        for (address, name) in matching.take(limit) {
            found.push((address.clone(), name.map(str::to_owned)));
        }
        if found.len() >= limit {
            break;
        }
    }
    found
}
