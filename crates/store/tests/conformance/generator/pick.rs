//! Picks accounts, mailboxes and recipients for commands, which mostly exist.

use message::{
    address::{DomainName, EmailAddress},
    id::{AccountId, MailboxId, MessageId, TenantId},
};
use store::{
    command::{Command, DEFAULT_TENANT, LimitAccount, LimitTenant},
    key::mailbox::MailboxKey,
    record::{
        mailbox::{Flags, Keyword, MailboxName, SystemFlags, Uid},
        spool::RecipientNumber,
        state::Limits,
    },
};

use super::{Seed, imap::filled};
use crate::model::{Model, Recipient};

pub(super) fn pick_account(
    [_, a, b, ..]: Seed,
    model: &Model,
) -> ((TenantId, AccountId), Option<&crate::model::Account>) {
    match nth(model.accounts.iter(), b) {
        Some((place, account)) if a < 245 => (*place, Some(account)),
        _ => ((DEFAULT_TENANT, AccountId::from_bytes([b; 16])), None),
    }
}

pub(super) fn pick_alias(number: u8, model: &Model) -> Option<EmailAddress> {
    let (_, named) = nth(model.aliases.keys(), number)?;
    Some(named.parse().expect("an address"))
}

pub(super) fn pick_mailbox(seed: Seed, model: &Model) -> (MailboxKey, Option<&crate::model::Mailbox>) {
    let ((tenant, account), known) = pick_account(seed, model);
    let mailbox = known.and_then(|account| nth(account.mailboxes.iter(), seed[5]));
    let id = mailbox.map_or(MailboxId::from_bytes([seed[5]; 16]), |(id, _)| *id);
    (
        MailboxKey {
            tenant,
            account,
            mailbox: id,
        },
        mailbox.map(|(_, mailbox)| mailbox),
    )
}

/// Mostly a message that exists.
pub(super) fn pick_message(seed: Seed, model: &Model) -> (MailboxKey, Uid) {
    if seed[1] > 230 {
        return (pick_mailbox(seed, model).0, Uid::new(1));
    }
    let key = filled(seed, model);
    let account = model.accounts.get(&(key.tenant, key.account));
    let uid = account.and_then(|it| nth(it.mailboxes[&key.mailbox].messages.keys(), seed[4]));
    (key, uid.copied().unwrap_or(Uid::new(1)))
}

pub(super) type Picked<'m> = (TenantId, MessageId, RecipientNumber, Option<&'m Recipient>);

/// Mostly a pending recipient, which is returned, too.
pub(super) fn pick_recipient(a: u8, b: u8, model: &Model) -> Picked<'_> {
    if let Some((message, spooled)) = nth(model.spool.iter(), a)
        && !a.is_multiple_of(16)
    {
        let recipient = nth(spooled.recipients.iter(), b);
        let (number, recipient) = recipient.expect("a spooled message has a recipient");
        return (spooled.tenant, *message, *number, Some(recipient));
    }
    match nth(model.trail.keys(), b) {
        Some((message, Some(number), _)) => (DEFAULT_TENANT, *message, *number, None),
        _ => (
            DEFAULT_TENANT,
            MessageId::from_bytes([a; 16]),
            RecipientNumber::new(0),
            None,
        ),
    }
}

pub(super) fn nth<T>(mut things: impl ExactSizeIterator<Item = T>, number: u8) -> Option<T> {
    let length = things.len();
    things.nth(usize::from(number) % length.max(1))
}

pub(super) fn limits(number: u8, octets: u64) -> Limits {
    match number % 4 {
        0 => Limits {
            octets: Some(octets),
            messages: None,
        },
        1 => Limits {
            octets: None,
            messages: Some(5),
        },
        _ => Limits::default(),
    }
}

/// Sets the quota of an account or tenant near to its usage, or lifts one that is set.
pub(super) fn tight_quota(seed: Seed, model: &Model) -> Command {
    let [_, _, _, c, d, _] = seed;
    let ((tenant, account), known) = pick_account(seed, model);
    if let Some(known) = known.filter(|_| c < 170) {
        let limits = toggled(known.limits, known.usage().octets, d);
        return Command::LimitAccount(LimitAccount {
            tenant,
            account,
            limits,
        });
    }
    let limits = toggled(model.tenants[&tenant].limits, model.usage(tenant).octets, d);
    Command::LimitTenant(LimitTenant {
        tenant,
        limits,
        max_accounts: None,
    })
}

fn toggled(limits: Limits, used: u64, number: u8) -> Limits {
    let near = [used / 2, used + 128, used + 9000, used + 18_000][usize::from(number % 4)];
    Limits {
        octets: limits.octets.is_none().then_some(near),
        messages: None,
    }
}

/// Mostly one of a few short texts; else one as long as the limit, or a byte longer.
pub(super) fn text(number: u8, limit: usize) -> String {
    match number {
        246.. => "x".repeat(limit + 1),
        236.. => "x".repeat(limit),
        _ => format!("text {}", number % 5),
    }
}

pub(super) fn flags(number: u8) -> Flags {
    let all = [
        SystemFlags::SEEN,
        SystemFlags::ANSWERED,
        SystemFlags::FLAGGED,
        SystemFlags::DELETED,
    ];
    let set = all.into_iter().zip(0..).filter(|(_, bit)| number >> bit & 1 == 1);
    let system = set.fold(SystemFlags::NONE, |flags, (flag, _)| flags.with(flag));
    let texts = ["$Forwarded", "$forwarded", "$MDNSent", "Label"];
    let text = texts[usize::from(number / 16 % 4)];
    let keywords = (number > 128).then(|| Keyword::new(text).unwrap());
    Flags::new(system, keywords)
}

pub(super) fn name(number: u8) -> MailboxName {
    let names = ["a", "a/b", "a/b/c", "ab", "c", "inbox/x", "INBOX", "Sent"];
    MailboxName::new(names[usize::from(number) % names.len()]).unwrap()
}

pub(super) fn domain(number: u8) -> DomainName {
    DomainName::parse(format!("d{number}.test").as_bytes()).unwrap()
}

pub(super) fn address(user: u8, of: u8) -> EmailAddress {
    format!("u{user}@d{of}.test").parse().unwrap()
}
