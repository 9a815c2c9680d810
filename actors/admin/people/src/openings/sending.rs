//! Ways in which an account sends something automatically, without any action of its owner.

use directory::{accounts::FoundAccount, argument, credentials::made};
use managesieve_server::forwarding;
use message::mailbox::SpecialUse;
use operation_schema::Problem;
use serde_json::{Map, Value};
use store::{
    command::{ChangeScripts, Command, Save, ScriptChange},
    key::{
        collection::PUSH_SUBSCRIPTIONS, credential::PROVENANCES, jmap::JMAP_SUBSCRIPTIONS,
        outbox::SENDER_IDENTITIES,
    },
    read::{
        mailbox,
        outbound::{saved, saved_after},
        outbox::outbox,
        script,
    },
    record::outbox::SenderIdentities,
};

use super::{Search, WhileSuspended};

pub(super) fn queued_mail(search: &mut Search<'_>) -> Result<(), Problem> {
    if search.queued > 0 {
        search.ended(
            "queued mail",
            format!("{} messages, which are put on hold", search.queued),
        );
    }
    Ok(())
}

pub(super) fn scheduled_mail(search: &mut Search<'_>) -> Result<(), Problem> {
    let &FoundAccount { tenant, id, .. } = search.account;

    // Scheduled mail whose credential is recorded stops when that credential ends.
    let mut stopped = 0;
    for submission in outbox(search.view, tenant, id)?.submissions {
        let name = made::scheduled_mail(id, submission.message);
        if submission.scheduled.is_some() && saved(search.view, &PROVENANCES, tenant, &name)?.is_some() {
            stopped += 1;
        }
    }
    if stopped > 0 {
        search.ended(
            "scheduled mail",
            format!("{stopped} messages, which return to Drafts at their time"),
        );
    }

    for entry in mailbox::mailboxes(search.view, tenant, id)? {
        let messages = entry.state.usage.messages.saturating_sub(stopped);
        if entry.mailbox.special_use == Some(SpecialUse::Scheduled) && messages > 0 {
            let command = format!(
                "mail list {} --mailbox {}",
                search.address,
                argument(&entry.mailbox.name)
            );
            search.by_hand("scheduled mail", format!("{messages} messages"), command);
        }
    }
    Ok(())
}

pub(super) fn forwarding_and_reply(search: &mut Search<'_>) -> Result<(), Problem> {
    let rules = script::mail_rules(search.view, search.account.tenant, search.account.id)?;
    // The forwarding and the automatic reply that an administrator has set up for a suspended account.
    let absence = search
        .snapshot
        .profile(search.account.id)
        .and_then(|it| it.absence.clone())
        .unwrap_or_default();

    if let Some((to, _)) = forwarding::target(&rules) {
        if absence.forwards_to.is_some() {
            search.while_suspended = WhileSuspended::Continues;
        }
        search.ended("forwarding", format!("to {to}"));
    }
    if rules.vacation.is_some() {
        search.while_suspended = if absence.replies {
            WhileSuspended::Continues
        } else {
            WhileSuspended::Stops
        };
        search.ended("vacation reply", "it answers all senders");
    }
    Ok(())
}

/// Finds the Sieve scripts. Inactive scripts count too, because the active one may include it.
pub(super) fn scripts(search: &mut Search<'_>) -> Result<(), Problem> {
    let &FoundAccount { tenant, id, .. } = search.account;
    let list = script::script_list(search.view, tenant, id)?;
    for name in &list.names {
        let source = script::read_script(search.view, tenant, id, name)?.unwrap_or_default();
        let recipients = sieve::Script::compile(&source)
            .map(|script| script.references().recipients)
            .unwrap_or_default();
        if !recipients.is_empty() {
            search.ended(
                "script",
                format!("{name:?} sends to {:.500}", Vec::from_iter(recipients).join(", ")),
            );
        } else if list.active.as_ref() == Some(name) {
            search.ended("script", format!("{name:?} is active"));
        }
    }

    search.found.endings.push(Command::ChangeScripts(ChangeScripts {
        tenant,
        account: id,
        change: ScriptChange::Activate(None),
    }));
    Ok(())
}

/// Finds what the account's sender identities make the app and other JMAP clients add to each message that the owner writes.
pub(super) fn identities(search: &mut Search<'_>) -> Result<(), Problem> {
    let &FoundAccount { tenant, id, .. } = search.account;
    let Some(SenderIdentities(json)) = saved(search.view, &SENDER_IDENTITIES, tenant, &id.to_string())?
    else {
        return Ok(());
    };

    let mut identities: Vec<Map<String, Value>> = serde_json::from_str(&json)?;
    let mut has_signature = false;
    for identity in &mut identities {
        for (property, kind) in [("bcc", "always Bcc"), ("replyTo", "Reply-To")] {
            if let Some(Value::Array(list)) = identity.insert(property.to_owned(), Value::Null)
                && !list.is_empty()
            {
                let addresses = Vec::from_iter(list.iter().filter_map(|it| it.get("email")?.as_str()));
                search.ended(kind, format!("to {:.500}", addresses.join(", ")));
            }
        }
        has_signature |= ["textSignature", "htmlSignature"]
            .iter()
            .any(|name| identity.get(*name).is_some_and(|it| it != ""));
    }
    if has_signature {
        search.by_hand(
            "signature",
            "it may have links or a bank account of somebody else",
            "/settings/identities in the app",
        );
    }

    let cleared = SenderIdentities(serde_json::to_string(&identities)?);
    search.found.endings.push(Command::Save(Save::new(
        &SENDER_IDENTITIES,
        tenant,
        &id.to_string(),
        &cleared,
    )?));
    Ok(())
}

/// Finds the published OpenPGP keys. With a key of their own, an intruder can sign as the owner, and the owner cannot read what others
/// encrypt.
pub(super) fn openpgp_keys(search: &mut Search<'_>) -> Result<(), Problem> {
    for (_, key) in crate::openpgp_keys::of_account(search.view, search.account)? {
        let command = format!("account openpgp remove {} {}", search.address, key.fingerprint);
        search.by_hand(
            "OpenPGP key",
            format!("{} for {}, since {}", key.fingerprint, key.address, key.published),
            command,
        );
    }
    Ok(())
}

/// Finds the push subscriptions, which notify a URL when something in the account changes.
pub(super) fn push(search: &mut Search<'_>) -> Result<(), Problem> {
    let &FoundAccount { tenant, id, .. } = search.account;
    let mut count = 0;
    if let Some(subscriptions) = saved(search.view, &JMAP_SUBSCRIPTIONS, tenant, &id.to_string())? {
        count += subscriptions.0.len();
        search.found.endings.push(Command::Save(Save::delete(
            &JMAP_SUBSCRIPTIONS,
            tenant,
            &id.to_string(),
        )));
    }

    for row in saved_after(search.view, &PUSH_SUBSCRIPTIONS, tenant, None) {
        let (collection, mut subscriptions) = row?;
        let own = subscriptions.0.extract_if(.., |it| it.account == id).count();
        if own > 0 {
            count += own;
            search.found.endings.push(Command::Save(Save::new(
                &PUSH_SUBSCRIPTIONS,
                tenant,
                &collection,
                &subscriptions,
            )?));
        }
    }

    if count > 0 {
        search.ended("push", format!("{count} subscriptions"));
    }
    Ok(())
}
