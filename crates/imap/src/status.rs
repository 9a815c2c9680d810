//! What STATUS and LIST can ask about a mailbox. RFC 9051 §6.3.11, RFC 5819

use crate::{
    failure::{Result, bad},
    parser::Parser,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StatusItem {
    Messages,
    Recent,
    UidNext,
    UidValidity,
    Unseen,
    Deleted,
    DeletedStorage,
    Size,
    HighestModSeq,
    MailboxId,
    AppendLimit,
}

const ITEMS: [(&str, StatusItem); 11] = [
    ("MESSAGES", StatusItem::Messages),
    ("RECENT", StatusItem::Recent),
    ("UIDNEXT", StatusItem::UidNext),
    ("UIDVALIDITY", StatusItem::UidValidity),
    ("UNSEEN", StatusItem::Unseen),
    ("DELETED", StatusItem::Deleted),
    ("DELETED-STORAGE", StatusItem::DeletedStorage),
    ("SIZE", StatusItem::Size),
    ("HIGHESTMODSEQ", StatusItem::HighestModSeq),
    ("MAILBOXID", StatusItem::MailboxId),
    ("APPENDLIMIT", StatusItem::AppendLimit),
];

pub(crate) fn parse_items(args: &mut Parser<'_>) -> Result<Vec<(&'static str, StatusItem)>> {
    let mut items = Vec::new();
    for name in args.require(" (")?.separated(" ", Parser::word)? {
        let item = ITEMS
            .iter()
            .find(|(known, _)| *known == name)
            .ok_or(bad("unknown STATUS item"))?;
        if !items.contains(item) {
            items.push(*item);
        }
    }
    args.require(")")?;
    Ok(items)
}
