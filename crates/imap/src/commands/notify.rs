//! The command NOTIFY, with which a client chooses the mailboxes and events that the server reports unasked. RFC 5465

use std::{collections::BTreeSet, sync::Arc};

use crate::{
    context::{COMPLETED, CommandContext, Completion},
    failure::{Result, bad, no},
    fetch::item::FetchItem,
    namespace::Namespace,
    notify::{MailboxFilter, Notifications, WantedEvents},
    parser::Parser,
    string::{put, untagged},
};

/// The most groups of mailboxes in one NOTIFY command.
const MAX_FILTERS: usize = 64;

pub(super) fn notify(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    let namespace = cx.namespace()?;
    if args.space()?.accept("NONE") {
        args.end()?;
        cx.session.notifications = None;
        return COMPLETED;
    }

    let wants_status = args.require("SET")?.accept(" STATUS");
    let mut notifications = Notifications::default();
    args.space()?
        .separated(" ", |args| parse_event_group(args, namespace, &mut notifications))?;
    args.end()?;

    if notifications.others.len() > MAX_FILTERS {
        return Err(no("[NOTIFICATIONOVERFLOW] too many groups of mailboxes"));
    }

    notifications.report_changes(namespace, None, false)?;
    if wants_status {
        notifications.reported.counters.clear();
    }
    cx.backend
        .watch(notifications.owners.iter().map(|owner| owner.id()).collect());
    cx.session.notifications = Some(Arc::new(notifications));
    report_other_mailboxes(cx);
    COMPLETED
}

/// Reports the events in other mailboxes than the selected one.
pub(crate) fn report_other_mailboxes(cx: &mut CommandContext<'_>) {
    let Some(mut notifications) = cx.session.notifications.take() else {
        return;
    };
    let selected = cx.session.mailbox();
    let condstore = cx.session.enabled.condstore;
    match cx.namespace().and_then(|namespace| {
        Arc::make_mut(&mut notifications).report_changes(namespace, selected, condstore)
    }) {
        Ok(replies) => {
            put!(cx.out, replies);
            cx.session.notifications = Some(notifications);
        }
        Err(_) => untagged!(cx.out, "OK [NOTIFICATIONOVERFLOW] the mailboxes cannot be read"),
    }
}

fn parse_event_group(
    args: &mut Parser<'_>,
    namespace: Namespace<'_>,
    notifications: &mut Notifications,
) -> Result<()> {
    let word = args.require("(")?.word()?;
    let mut names = || -> Result<BTreeSet<String>> {
        let names = args.space()?.one_or_list(Parser::text)?;
        names
            .iter()
            .map(|name| Ok(namespace.parse_name(name)?.to_string()))
            .collect()
    };
    let filter = match word.as_str() {
        "SELECTED" | "SELECTED-DELAYED" => None,
        // INBOXES is treated like PERSONAL, as RFC 5465 §6.3 allows.
        "INBOXES" | "PERSONAL" => Some(MailboxFilter::Personal),
        "SUBSCRIBED" => Some(MailboxFilter::Subscribed),
        "SUBTREE" => Some(MailboxFilter::Subtrees(names()?)),
        "MAILBOXES" => Some(MailboxFilter::Names(names()?)),
        _ => return Err(bad("unknown group of mailboxes")),
    };

    let mut wanted = if args.accept(" NONE") {
        WantedEvents::default()
    } else {
        parse_events(args)?
    };
    wanted.is_delayed = word == "SELECTED-DELAYED";
    args.require(")")?;

    match filter {
        Some(_) if !wanted.items.is_empty() => {
            return Err(bad("FETCH items are for the selected mailbox only"));
        }
        Some(filter) => notifications.others.push((filter, wanted)),
        None if notifications.selected.is_some() => return Err(bad("the selected mailbox is named twice")),
        None => notifications.selected = Some(wanted),
    }
    Ok(())
}

fn parse_events(args: &mut Parser<'_>) -> Result<WantedEvents> {
    let mut wanted = WantedEvents::default();
    let mut expunges = false;
    args.space()?.list(|args| {
        match args.word()?.as_str() {
            "MESSAGENEW" => {
                wanted.messages = true;
                if args.is_at(" (") {
                    wanted.items = FetchItem::sort_and_deduplicate(FetchItem::parse_all(args.space()?)?);
                }
            }
            "MESSAGEEXPUNGE" => expunges = true,
            "FLAGCHANGE" => wanted.flags = true,
            "MAILBOXNAME" => wanted.names = true,
            "SUBSCRIPTIONCHANGE" => wanted.subscriptions = true,
            "MAILBOXMETADATACHANGE" => wanted.mailbox_metadata = true,
            "SERVERMETADATACHANGE" => wanted.server_metadata = true,
            _ => {
                return Err(no(
                    "[BADEVENT (MessageNew MessageExpunge FlagChange MailboxName SubscriptionChange \
                    MailboxMetadataChange ServerMetadataChange)] this event is not supported",
                ));
            }
        }
        Ok(())
    })?;

    if wanted.messages != expunges || (wanted.flags && !expunges) {
        return Err(bad(
            "MessageNew and MessageExpunge belong together, and FlagChange needs both",
        ));
    }
    Ok(wanted)
}
