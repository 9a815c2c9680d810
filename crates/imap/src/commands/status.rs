//! The command STATUS, which reports the counters of a mailbox without selecting it. RFC 9051 §6.3.11

use message::mailbox::Rights;

use crate::{
    context::{COMPLETED, CommandContext, Completion},
    failure::Result,
    namespace::VisibleMailbox,
    numbers::NumberSet,
    parser::Parser,
    status::{StatusItem, parse_items},
    string::{put, separate_item},
};

pub(super) fn status(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    let namespace = cx.namespace()?;
    let name = args.space()?.text()?;
    let items = parse_items(args)?;
    args.end()?;

    let found = namespace.find(&name, Rights::READ)?;
    write_status_reply(cx, &found, &items)?;
    COMPLETED
}

pub(super) fn write_status_reply(
    cx: &mut CommandContext<'_>,
    found: &VisibleMailbox,
    items: &[(&str, StatusItem)],
) -> Result<()> {
    let mailbox = found.info.mailbox;
    let counters = cx.backend.counters(mailbox)?;

    let mut line = Vec::new();
    put!(line, "* STATUS ", cx.namespace()?.encode(&found.name), " (");
    for (name, item) in items {
        separate_item(&mut line);
        put!(line, name, " ");
        match item {
            StatusItem::Messages => put!(line, counters.messages),
            StatusItem::UidNext => put!(line, counters.uid_next),
            StatusItem::UidValidity => put!(line, counters.uid_validity),
            StatusItem::Unseen => put!(line, counters.unseen),
            StatusItem::Deleted => put!(line, counters.deleted),
            StatusItem::Size => put!(line, counters.octets),
            StatusItem::MailboxId => put!(line, "(F", mailbox.id.to_string(), ")"),
            StatusItem::AppendLimit => put!(line, cx.session.settings.max_message),
            StatusItem::HighestModSeq => {
                cx.enable_condstore();
                put!(line, counters.modseq);
            }
            StatusItem::Recent => match cx.backend.recent(mailbox, 0)?.saturating_add(1) {
                1 => put!(line, counters.messages),
                first if first >= counters.uid_next => put!(line, "0"),
                first => put!(
                    line,
                    NumberSet::of_ranges(cx.backend.view(mailbox)?.uids().within(first..=u32::MAX)).len()
                ),
            },
            StatusItem::DeletedStorage => {
                let view = cx.backend.view(mailbox)?;
                let deleted = view.range(1..=u32::MAX).filter(|row| row.flags.deleted());
                put!(
                    line,
                    deleted.map(|row| u64::from(row.size)).sum::<u64>().div_ceil(1024)
                );
            }
        }
    }
    put!(cx.out, line, ")\r\n");
    Ok(())
}
