//! The mail in quarantine, and the daily digest that tells users of their quarantined mail. The quarantine is a part of the queue, and
//! has no index: finding its mail reads the queue of a tenant.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use config::Config;
use directory::{DirectorySnapshot, Resolution, discovery::web_host};
use message::{AccountId, EmailAddress, MessageId, TenantId, Timestamp, compose::text_part};
use operation_schema::Problem;
use runtime::admin::AdminContext;
use spam_signals::{Examiner, Preview};
use store::{
    command::{Batch, Command, Save},
    key::trail::TRACKED,
    read::{self, outbound::saved, spool, trail},
    record::{
        marks::{ScanMark, ScanResult},
        spool::{RecipientNumber, RecipientState, Route, SpoolMessage, SpoolRecipient},
        trail::{Tracked, TrailEvent},
    },
    store::Store,
};

use crate::notices::write_mail;

/// How many messages of the queue are read at once.
const PAGE: usize = 256;
/// The least time between two digests of an account.
pub(crate) const DIGEST_INTERVAL: Duration = Duration::from_hours(24);
/// How long the record of a sent digest is kept. By then the quarantine has no message from before that digest.
const DIGEST_KEPT: Duration = Duration::from_hours(366 * 24);
/// The most messages that one digest lists.
const MAX_IN_DIGEST: usize = 50;

/// A message with its recipients that are in quarantine.
#[derive(Clone)]
pub struct Quarantined {
    /// The tenant whose queue holds the message.
    pub tenant: TenantId,
    /// The message's id in the queue.
    pub id: MessageId,
    /// The message's record in the queue, with its envelope.
    pub message: SpoolMessage,
    /// The recipients that are in quarantine. There is at least one.
    pub recipients: Vec<(RecipientNumber, SpoolRecipient)>,
    is_infected: bool,
}

impl Quarantined {
    /// Reads the quarantined recipients of a queued message. `None` if no recipient is in quarantine. Blocks.
    ///
    /// # Errors
    /// Fails when the store cannot be read.
    pub fn of(
        store: &Store,
        tenant: TenantId,
        id: MessageId,
        message: SpoolMessage,
    ) -> Result<Option<Self>, Problem> {
        // Skip mail that a user has submitted, unless it was quarantined on arrival. Only incoming junk that is not forwarded enters the
        // quarantine later.
        if message.screening.quarantine.is_none() && message.login.is_some() {
            return Ok(None);
        }

        let view = store.snapshot();
        let mut recipients = spool::recipients(&view, tenant, id)?;
        recipients.retain(|(_, recipient)| recipient.is_quarantined());
        if recipients.is_empty() {
            return Ok(None);
        }

        // Older versions stored only the first failed check as the reason.
        let is_virus = |scan: ScanMark<'_>| scan.result == ScanResult::Virus;
        let reason = message.screening.quarantine.as_deref();
        let mut is_infected = reason.and_then(ScanMark::read).is_some_and(is_virus);
        if let Some(TrailEvent::Accepted { arrival, .. }) =
            trail::accepted(&view, tenant, id)?.map(|step| step.event)
        {
            is_infected |= arrival.scans().any(is_virus);
        }

        Ok(Some(Self {
            tenant,
            id,
            message,
            recipients,
            is_infected,
        }))
    }

    /// Calls `each` with each quarantined message of a tenant. Blocks.
    ///
    /// # Errors
    /// Fails when the store cannot be read.
    pub fn each(store: &Store, tenant: TenantId, mut each: impl FnMut(Self)) -> Result<(), Problem> {
        for partition in spool::partitions_with_messages(&store.snapshot(), tenant)? {
            let mut after = None;
            loop {
                let page = spool::messages(&store.snapshot(), tenant, partition, after.as_deref(), PAGE)?;
                for (id, message) in page.rows {
                    Self::of(store, tenant, id, message)?
                        .into_iter()
                        .for_each(&mut each);
                }
                after = page.next;
                if after.is_none() {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Why the message is held in quarantine.
    #[must_use]
    pub fn why(&self) -> &str {
        match (&self.message.screening.quarantine, self.recipients.first()) {
            (Some(reason), _) => reason,
            (
                None,
                Some((
                    _,
                    SpoolRecipient {
                        state: RecipientState::Held { why, .. },
                        ..
                    },
                )),
            ) => &why.text,
            (None, _) => "",
        }
    }

    /// The accounts that may see and release the message: its recipients, unless a virus was found.
    pub fn accounts(&self) -> impl Iterator<Item = AccountId> {
        self.recipients
            .iter()
            .filter_map(|(_, recipient)| match recipient.route {
                Route::Local(account) if !self.is_infected => Some(account),
                _ => None,
            })
    }

    /// Builds a preview of the message from its first `chunks` chunks. Blocks.
    ///
    /// # Errors
    /// Fails if the message's text cannot be read.
    pub fn preview(&self, store: &Store, chunks: u32) -> Result<Preview, Problem> {
        let blob = read::blob(&store.snapshot(), self.tenant, self.message.blob(self.id))?;
        let reader = store.blob_reader(self.tenant, &blob);

        let mut examiner = Examiner::default();
        for number in 0..blob.chunks.min(chunks) {
            examiner.feed(&reader.chunk(number)?);
        }
        Ok(examiner.finish().preview())
    }

    /// The preview for a list. `None` if the message has left the quarantine, with its text, since it was found. Blocks.
    ///
    /// # Errors
    /// Fails if the message is still in quarantine and its text cannot be read.
    pub fn short_preview(&self, store: &Store) -> Result<Option<Preview>, Problem> {
        match self.preview(store, 1) {
            Err(_) if spool::message(&store.snapshot(), self.tenant, self.id)?.is_none() => Ok(None),
            preview => preview.map(Some),
        }
    }
}

/// Sends a digest to each account that has new mail in quarantine, and has had no digest for `pause`. Returns the number of digests. A
/// digest and the record that it was sent are one batch.
///
/// # Errors
/// Fails when the store cannot be read or written.
pub async fn send_digests(
    context: &AdminContext,
    directory: &DirectorySnapshot,
    pause: Duration,
) -> Result<usize, Problem> {
    // The background actor (the tenant keeper) and an administrator must not both send the same digests.
    let Some(_lock) = context.try_lock("quarantine digests").await? else {
        return Ok(0);
    };
    let config = context.config();
    let now = context.clock.latest();
    let mut sent = 0;

    for &tenant in directory.tenants().keys() {
        if !context.store.is_available(tenant) {
            continue;
        }
        for (account, (count, previews)) in context.read(move |store| news(store, tenant, now, pause)).await?
        {
            let Some(address) = directory
                .address(account)
                .filter(|_| !directory.is_suspended(account))
            else {
                continue;
            };
            let record = Tracked {
                expires: now + DIGEST_KEPT,
            };
            let mut commands = vec![Command::Save(Save::new(
                &TRACKED,
                tenant,
                &digest_name(account),
                &record,
            )?)];

            let to = Resolution::Local(tenant, vec![(address.clone(), Route::Local(account))]);
            commands.extend(
                write_mail(
                    context,
                    to,
                    &digest(&config, address, count, &previews),
                    "/tenancy",
                )
                .await?,
            );
            context.propose(Command::Batch(Batch(commands))).await?;
            sent += 1;
        }
    }
    Ok(sent)
}

fn digest_name(account: AccountId) -> String {
    format!("{account}/quarantine-digest")
}

/// For each account whose quarantine digest is due: the number of newly quarantined messages, and previews of the newest ones. Blocks.
fn news(
    store: &Store,
    tenant: TenantId,
    now: Timestamp,
    pause: Duration,
) -> Result<BTreeMap<AccountId, (usize, Vec<Preview>)>, Problem> {
    let mut all = Vec::new();
    Quarantined::each(store, tenant, |held| all.push(held))?;
    all.sort_by_key(|held| Reverse(held.message.arrived));

    let view = store.snapshot();
    let mut news = BTreeMap::<_, (usize, Vec<_>)>::new();
    for held in all.iter().filter(|held| held.message.arrived <= now) {
        for account in held.accounts() {
            let last =
                saved(&view, &TRACKED, tenant, &digest_name(account))?.map(|it| it.expires - DIGEST_KEPT);
            // A digest that is dated far ahead was sent by a wrong clock, and must not hold back the others until then.
            let last = last.filter(|last| last.since(now) < DIGEST_INTERVAL);
            if last.is_some_and(|last| held.message.arrived <= last || now.since(last) < pause) {
                continue;
            }

            let (count, previews) = news.entry(account).or_default();
            *count += 1;
            if previews.len() < MAX_IN_DIGEST {
                previews.extend(held.short_preview(store)?);
            }
        }
    }
    Ok(news)
}

/// The subject and body of a quarantine digest.
fn digest(config: &Config, address: &EmailAddress, count: usize, previews: &[Preview]) -> Vec<u8> {
    let messages = if count == 1 {
        "1 message".to_owned()
    } else {
        format!("{count} messages")
    };
    let mut text = format!(
        "This mail for {} was held back, because it may be forged or harmful:\n\n",
        address.shown()
    );
    for preview in previews {
        text += &format!("From:    {}\nSubject: {}\n\n", preview.author, preview.subject);
    }
    if count > previews.len() {
        text += &format!("And {} more.\n\n", count - previews.len());
    }

    text += &match web_host(config) {
        Some((host, 443)) => {
            format!("To read or release one, open your account page: https://{host}/account\n")
        }
        Some((host, port)) => {
            format!("To read or release one, open your account page: https://{host}:{port}/account\n")
        }
        None => "To read or release one, open your account page from the webmail.\n".to_owned(),
    };
    let kept = operation_schema::text::duration(config.inbound.quarantine_retention);
    text += &format!("You need not do anything: each is deleted {kept} after it has arrived.\n");

    let header = format!(
        "Subject: {messages} in quarantine\r\nMIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\n"
    );
    text_part(&header, &text)
}
