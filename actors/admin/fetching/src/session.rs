//! One connection to a provider. Each round lists the messages there, fetches the unknown ones and deletes those that are due.
//! POP3 has one round; IMAP waits for new mail between its rounds.

mod deletion;
mod delivery;
mod download;

use std::{
    collections::{HashMap, HashSet},
    time::Duration,
};

use migration::provider::ExistingMail;
use operation_schema::Problem;
use runtime::provider_password;
use store::{command::Command, record::fetching::FetchOutcome};
use tokio::time::{Instant, sleep_until};

pub(crate) use self::delivery::room;
use self::download::{Download, DownloadError};
use crate::{
    actor::FetchJob,
    connection::{Connection, Listing, RemoteId, RemoteMessage},
    error::FetchError,
    ledger::Ledger,
    notices, refusals,
};

/// How often IMAP lists all messages. Other rounds list only the new ones.
const COMPARE_INTERVAL: Duration = Duration::from_hours(1);
/// The least time from one round to the next, against a server that announces mail without end.
const MIN_ROUND_TIME: Duration = Duration::from_millis(250);
/// A connection that has waited for new mail for this long counts as healthy, however it ends.
const HEALTHY_TIME: Duration = Duration::from_secs(30);
/// The bytes of the quota that are reserved for the header fields that this server adds to a message.
const ADDED_BYTES: u64 = 2048;
/// The placeholder for the digest of a message that was not read to its end.
const NO_DIGEST: u128 = 0;

/// What an actor remembers of sessions that have failed.
#[derive(Default)]
pub(crate) struct Interruptions {
    pub(crate) in_a_row: u32,
    /// How often each message has ended a session. Such messages are fetched last, so that they cannot block the others.
    by_message: HashMap<RemoteId, u32>,
}

/// What became of a listed message.
enum Fetched {
    /// The ledger has the message now.
    Recorded,
    /// The message stays at the provider.
    LeftBehind,
    /// The account is over its quota. The message needs this many bytes.
    NoRoom(u64),
    /// The message has the content of a fetched one. Only a full listing can tell whether it is a second copy, or the known message under
    /// a new UID or UIDL.
    Ambiguous,
}

struct Session<'j> {
    job: &'j FetchJob,
    interruptions: &'j mut Interruptions,
    connection: Connection,
    ledger: Ledger<'j>,
    /// When all messages are listed again.
    next_comparison: Instant,
    /// Whether the provider now lists mail that is older than some that was fetched. The account may have that mail already.
    has_earlier_mail: bool,
    /// The mail that the account has already. Known only while the first mail of a source, or earlier mail, is fetched.
    existing: Option<ExistingMail>,
}

/// Runs a session. With IMAP only an error ends it.
pub(crate) async fn run(job: &FetchJob, interruptions: &mut Interruptions) -> Result<(), FetchError> {
    let mut session = Box::pin(Session::open(job, interruptions)).await?;
    let opened = Instant::now();
    loop {
        let next_round = Instant::now() + MIN_ROUND_TIME;
        Box::pin(session.round()).await?;
        let Connection::Imap(inbox) = &mut session.connection else {
            session.interruptions.in_a_row = 0;
            return Ok(());
        };

        let until_comparison = session.next_comparison.saturating_duration_since(Instant::now());
        let time = until_comparison.min(job.context.config().fetch.interval);
        let waited = inbox.wait(time).await;
        if opened.elapsed() >= HEALTHY_TIME {
            session.interruptions.in_a_row = 0;
        }
        waited?;
        sleep_until(next_round).await;
    }
}

impl<'j> Session<'j> {
    async fn open(job: &'j FetchJob, interruptions: &'j mut Interruptions) -> Result<Self, FetchError> {
        let config = job.context.config();
        let password =
            provider_password::unseal(&job.context, &config, job.owner.tenant, &job.source).await?;
        let mut ledger = Ledger::read(job).await?;
        let connection = Connection::open(&job.context, &job.source, &password).await?;
        refusals::forget(job, &mut ledger).await?;

        Ok(Self {
            job,
            interruptions,
            ledger,
            connection,
            next_comparison: Instant::now(),
            has_earlier_mail: false,
            existing: None,
        })
    }

    async fn round(&mut self) -> Result<(), FetchError> {
        let listing = if self.next_comparison <= Instant::now() {
            Listing::All
        } else {
            Listing::New
        };
        let mut listed = self.connection.list(listing).await?;
        for message in &mut listed {
            message.bind_to(&self.job.source);
        }

        let mut known = HashSet::new();
        if listing == Listing::All {
            self.next_comparison = Instant::now() + COMPARE_INTERVAL;
            let entries = self
                .ledger
                .compare(&listed, self.connection.has_listed_all())
                .await?;
            known.extend(entries.iter().map(|entry| entry.record.remote_id));
            let refused = entries
                .iter()
                .filter(|entry| entry.record.outcome == FetchOutcome::Refused);
            self.ledger.progress.left_behind = refused.count() as u64;
        }

        let is_known = |message: &RemoteMessage| known.contains(&message.id);
        self.has_earlier_mail = listed
            .iter()
            .skip_while(|message| is_known(message))
            .any(is_known);

        let mut unknown = Vec::from_iter(listed.iter().filter(|message| !known.contains(&message.id)));
        unknown.sort_by_key(|message| self.interruptions.by_message.get(&message.id).copied());
        let needed_room = self.fetch_all(&unknown, listing).await?;

        if let Some(delay) = self.job.source.delete_after {
            if listing == Listing::All {
                self.delete_due(&listed, delay).await?;
            } else if !unknown.is_empty() {
                self.compare_within(delay);
            }
        }
        if needed_room.is_some() || matches!(self.connection, Connection::Pop3(_)) {
            self.connection.close().await?;
        }
        if let Some(bytes) = needed_room {
            return Err(FetchError::NoRoom(bytes));
        }

        self.existing = None;
        self.interruptions.by_message = HashMap::new();
        self.record_state().await
    }

    /// Records that fetching works, or else that the provider leaves messages out of its listing.
    async fn record_state(&mut self) -> Result<(), FetchError> {
        let unlisted = self.connection.unlisted();
        if unlisted > 0 {
            let error = FetchError::Failed(format!(
                "the provider does not list {unlisted} of the messages in its inbox, so only the others are fetched"
            ));
            return Ok(notices::commit_trouble(self.job, &mut self.ledger, &error).await?);
        }

        if self.connection.may_hide_older() {
            // The provider may be hiding older mail, or the inbox may have exactly that many messages. So list all messages again soon:
            // the first listing with another count clears the error.
            self.compare_within(self.job.context.config().fetch.interval);
            let error = FetchError::failed(
                "the provider shows just as many messages as its limit allows, so older mail may be missing. New mail is fetched",
            );
            return Ok(notices::commit_trouble(self.job, &mut self.ledger, &error).await?);
        }

        self.ledger.progress.has_caught_up = true;
        self.ledger.progress.trouble = None;
        Ok(self.ledger.commit(Vec::new()).await?)
    }

    fn compare_within(&mut self, time: Duration) {
        self.next_comparison = self
            .next_comparison
            .min(Instant::now() + time.min(COMPARE_INTERVAL));
    }

    /// Returns the size of the smallest message for which the account has no room, if there is one.
    async fn fetch_all(
        &mut self,
        messages: &[&RemoteMessage],
        listing: Listing,
    ) -> Result<Option<u64>, FetchError> {
        if messages.is_empty() {
            return Ok(None);
        }

        let mut needed_room: Option<u64> = None;
        let mut room = self.room_after_delivery().await?;
        for message in messages {
            match self.fetch(message, listing, room).await {
                Ok(Fetched::Recorded) => room = self.room_after_delivery().await?,
                Ok(Fetched::LeftBehind) => self.ledger.progress.left_behind += 1,
                Ok(Fetched::NoRoom(bytes)) => {
                    needed_room = Some(needed_room.map_or(bytes, |least| least.min(bytes)))
                }
                Ok(Fetched::Ambiguous) => {
                    self.compare_within(Duration::ZERO);
                    break;
                }
                Err(error) => {
                    *self.interruptions.by_message.entry(message.id).or_default() += 1;
                    return Err(error);
                }
            }
        }
        Ok(needed_room)
    }

    /// Waits for the delivery of the previous message, and returns the room left in the quota. A source has one message in the queue at
    /// a time. So its mail keeps its order, and the quota is known before each message.
    async fn room_after_delivery(&mut self) -> Result<u64, FetchError> {
        if let Some(message) = self.ledger.progress.last_message {
            delivery::wait_for(self.job, message).await?;
        }
        Ok(room(self.job).await?)
    }

    async fn fetch(
        &mut self,
        message: &RemoteMessage,
        listing: Listing,
        room: u64,
    ) -> Result<Fetched, FetchError> {
        let bytes = u64::from(message.bytes);
        if bytes > self.job.context.config().imap.max_message_size.as_bytes() {
            return Ok(Fetched::LeftBehind);
        }
        if bytes + ADDED_BYTES > room {
            return Ok(Fetched::NoRoom(bytes + ADDED_BYTES));
        }

        let download = match download::read(self.job, &mut self.connection, message).await {
            Ok(download) => download,
            Err(DownloadError::NotSent) => {
                self.compare_within(self.job.context.config().fetch.interval);
                return Ok(Fetched::LeftBehind);
            }
            Err(DownloadError::TooLarge) => {
                // The rest of the message is still coming, so the connection is useless.
                self.record(NO_DIGEST, message, FetchOutcome::Refused).await?;
                return Err(FetchError::failed("a message is too large"));
            }
            Err(DownloadError::Other(error)) => return Err(error),
        };

        let digest = download.digest.to_number();
        let copies = self.ledger.with_digest(digest).await?;
        let has_copies = !copies.is_empty();
        // Look for an imported copy only if this source has not delivered the same content. Otherwise the copy in the account may be
        // the one that this source has just fetched.
        let may_be_imported = copies
            .iter()
            .all(|copy| copy.record.outcome == FetchOutcome::AlreadyHere);
        if let Some(missing) = copies
            .into_iter()
            .find(|copy| copy.record.missing_since.is_some())
        {
            self.ledger.rename(missing, message.id).await?;
            return Ok(Fetched::Recorded);
        }
        if has_copies && listing == Listing::New {
            return Ok(Fetched::Ambiguous);
        }
        if download.has_looped
            || download.has_recovery_link
            || (may_be_imported && self.was_imported(&download).await?)
        {
            self.record(digest, message, FetchOutcome::AlreadyHere).await?;
            return Ok(Fetched::Recorded);
        }

        self.accept(message, download).await
    }

    async fn accept(&mut self, message: &RemoteMessage, download: Download) -> Result<Fetched, FetchError> {
        let digest = download.digest.to_number();
        let Some(accept) = delivery::prepare(self.job, message, &download).await? else {
            self.record(digest, message, FetchOutcome::Refused).await?;
            return Ok(Fetched::LeftBehind);
        };

        let record = self
            .ledger
            .add(digest, message.id, FetchOutcome::Accepted(download.id))?;
        self.ledger.progress.fetched += 1;
        self.ledger.progress.last_message = Some(download.id);
        if self.connection.has_listed_all() {
            self.ledger.progress.trouble = None;
        }
        self.ledger
            .commit_with(vec![Command::Accept(accept), record], Some(download.blob))
            .await?;

        tracing::info!(target: "angarium::message", message = %download.id, server = %self.job.source.server, "fetched");
        Ok(Fetched::Recorded)
    }

    async fn record(
        &mut self,
        digest: u128,
        message: &RemoteMessage,
        outcome: FetchOutcome,
    ) -> Result<(), Problem> {
        let record = self.ledger.add(digest, message.id, outcome)?;
        self.ledger.commit(vec![record]).await
    }

    /// Whether the account had a message before the source was added: by an import, or from an earlier connection.
    async fn was_imported(&mut self, download: &Download) -> Result<bool, Problem> {
        if self.ledger.progress.has_caught_up && !self.has_earlier_mail {
            return Ok(false);
        }

        let existing = self.existing.take();
        let node = self.job.context.node.clone();
        let owner = self.job.owner;
        let Download {
            digest,
            stored_digest,
            ..
        } = *download;
        let read = self.job.context.read_for(owner.account, move |store| {
            let mut existing = match existing {
                Some(existing) => existing,
                None => ExistingMail::read(&node, owner.tenant, owner.account)?,
            };
            let is_here = existing.claim(store, digest)? || existing.claim(store, stored_digest)?;
            Ok::<_, Problem>((is_here, existing))
        });

        let (is_here, existing) = read.await??;
        self.existing = Some(existing);
        Ok(is_here)
    }
}
