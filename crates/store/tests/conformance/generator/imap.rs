//! Commands that import and copy messages, and those on the properties of mailboxes.

use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use message::{
    id::{BlobId, ThreadId},
    mailbox::{Rights, SpecialUse, Uid},
    time::Timestamp,
};
use store::{blob::SealedBlob, command::*, key::mailbox::MailboxKey, record::mailbox::Parsed};

use super::{
    Generator, Seed,
    pick::{flags, name, nth, pick_account, pick_mailbox},
};
use crate::model::Model;

/// The data of imported messages. It has one chunk, which is part of the command.
static DATA: LazyLock<SealedBlob> = LazyLock::new(|| {
    let mut writer = crate::memory().blob_writer(DEFAULT_TENANT, BlobId::from_bytes([0; 16]));
    crate::run::runtime()
        .block_on(writer.push(&[b'x'; 9000]))
        .unwrap();
    writer.seal()
});

pub(super) fn data(id: BlobId) -> SealedBlob {
    let mut sealed = DATA.clone();
    sealed.blob.id = id;
    sealed
}

impl Generator {
    pub(super) fn new_message(&mut self, number: u8, [_, _, _, c, d, e]: Seed) -> NewMessage {
        let sealed = data(self.new_id().into());
        NewMessage {
            blob: Arc::new(sealed.into()),
            flags: flags(d.rotate_left(number.into())),
            internal_date: Timestamp::from_secs(e.into()),
            thread: (number > 0).then(|| ThreadId::new(c.into())),
            parsed: Parsed::Partly,
            summary: (number != 1).then(|| vec![d].into()),
        }
    }

    pub(super) fn import(&mut self, seed: Seed, model: &Model) -> Command {
        let [_, _, _, c, d, _] = seed;
        let messages = (0..c % 4).map(|number| self.new_message(number, seed));
        Command::ImportMessages(ImportMessages {
            mailbox: pick_mailbox(seed, model).0,
            messages: messages.collect(),
            replace: (c > 160).then(|| (filled(seed, model), Uid::new(u32::from(1 + d % 3)))),
        })
    }
}

pub(super) fn copy(seed: Seed, model: &Model) -> Command {
    let [_, a, _, c, d, _] = seed;
    Command::CopyMessages(CopyMessages {
        from: filled(seed, model),
        to: pick_mailbox(seed, model).0,
        uids: [d % 5, 2, d % 7, 1].map(|uid| Uid::new(uid.into())).into(),
        remove: c > 128,
        rights: rights(a),
    })
}

pub(super) fn property(kind: u8, seed: Seed, model: &Model) -> Command {
    let [_, a, _, c, d, e] = seed;
    // Few mailboxes, so that commands meet.
    let (mailbox, _) = pick_mailbox([0, a, seed[2], 0, 0, e % 2], model);
    let (tenant, account) = (mailbox.tenant, mailbox.account);
    let ((_, other), _) = pick_account([0, d, c, 0, 0, 0], model);
    match kind {
        0 => Command::Subscribe(Subscribe {
            tenant,
            account,
            name: name(c),
            subscribed: d > 128,
        }),
        1 => Command::MarkRecent(MarkRecent {
            mailbox: filled(seed, model),
            up_to: Uid::new(u32::from(d % 4)),
        }),
        2 | 3 => Command::SetAcl(SetAcl {
            mailbox,
            grantee: other,
            remove: rights(a),
            add: rights(d),
        }),
        _ => {
            let entry = |name: &str, value: u8| {
                (
                    format!("{name}/{}", value % 2),
                    (value > 60).then(|| Bytes::from(vec![value])),
                )
            };
            Command::SetMetadata(SetMetadata {
                tenant,
                account,
                mailbox: (e > 80).then_some(mailbox.mailbox),
                user: other,
                entries: vec![entry("/shared", a), entry("/private", d)],
                special_use: (c > 200).then_some((d > 128).then_some(SpecialUse::Junk)),
            })
        }
    }
}

/// A mailbox with messages, if there is one.
pub(super) fn filled(seed: Seed, model: &Model) -> MailboxKey {
    let mut filled = Vec::new();
    for (&(tenant, owner), account) in &model.accounts {
        let mailboxes = account
            .mailboxes
            .iter()
            .filter(|(_, mailbox)| !mailbox.messages.is_empty());
        filled.extend(mailboxes.map(|(id, _)| MailboxKey::new(tenant, owner, *id)));
    }
    nth(filled.into_iter(), seed[3]).unwrap_or(pick_mailbox(seed, model).0)
}

fn rights(number: u8) -> Rights {
    let letters = ["", "lrs", "w", "it", "lrswipkxtea", "lrswipkxtea"];
    Rights::parse(letters[usize::from(number) % letters.len()]).unwrap()
}
