//! Streams a message from the provider into the store. Only its header is held in memory.

use directory::Directory;
use imap::LineRepair;
use message::references::MessageIds;
use message::{MessageId, field::append_header};
use migration::provider::{Digest, Digester, FETCHED_COMMENT, ProviderError};
use sender_checks::HeaderCleaner;
use store::blob::{BlobError, PendingBlob};
use store::record::recovery::LINK_PROTOCOL;

use super::delivery::protocol_name;
use crate::{
    actor::FetchJob,
    connection::{Connection, RemoteMessage},
    error::FetchError,
};

/// A message that is written, but not committed.
pub(super) struct Download {
    pub(super) id: MessageId,
    pub(super) blob: PendingBlob,
    pub(super) digest: Digest,
    /// The digest of the text as it is stored here, which differs if the header had to be repaired.
    pub(super) stored_digest: Digest,
    /// The message's header as the provider has sent it.
    pub(super) header: Vec<u8>,
    /// Whether this account has fetched the message before, and something has carried it back to the provider.
    pub(super) has_looped: bool,
    /// Whether this server has sent the message to a recovery address. If the message were delivered here, archives and webhooks would
    /// get its secret link.
    pub(super) has_recovery_link: bool,
}

pub(super) enum DownloadError {
    /// The provider has refused the message, or sent an empty one. Other messages can be fetched.
    NotSent,
    /// The message or its header has exceeded a limit.
    TooLarge,
    Other(FetchError),
}

impl From<ProviderError> for DownloadError {
    fn from(error: ProviderError) -> Self {
        match error {
            ProviderError::Refused(_) => Self::NotSent,
            other => Self::Other(other.into()),
        }
    }
}

impl From<BlobError> for DownloadError {
    fn from(error: BlobError) -> Self {
        Self::Other(FetchError::failed(error))
    }
}

pub(super) async fn read(
    job: &FetchJob,
    connection: &mut Connection,
    message: &RemoteMessage,
) -> Result<Download, DownloadError> {
    let config = job.context.config();
    let id: MessageId = job.context.ids.id();
    let mut writer = job.context.store.blob_writer(job.owner.tenant, id.id().into());
    let mut stored_digester = Digester::default();
    let received = received_field(job, id);
    stored_digester.feed(received.as_bytes());
    writer.push(received.as_bytes()).await?;

    let mut repair = LineRepair::default();
    let mut digester = Digester::default();
    let mut cleaner = HeaderCleaner::default();
    let mut header = Vec::new();
    let mut header_end = None;
    let mut bytes = 0;
    let mut is_last = false;

    connection.begin_message(message.number).await?;
    while !is_last {
        let mut piece = Vec::new();
        if let Some(raw) = connection.next_piece().await? {
            bytes += raw.len() as u64;
            repair.feed(&raw, &mut piece);
        } else {
            is_last = true;
            repair.finish(&mut piece);
        }

        let was_in_header = header_end.is_none();
        if was_in_header {
            header_end = append_header(&mut header, &piece);
        }
        let header_bytes = header_end.unwrap_or(header.len()) as u64;
        if bytes > config.imap.max_message_size.as_bytes()
            || header_bytes > config.smtp.max_header_size.as_bytes()
        {
            return Err(DownloadError::TooLarge);
        }

        if was_in_header {
            if header_end.is_none() && !is_last {
                continue;
            }
            piece = without_separator(&header).to_vec();
        }
        digester.feed(&piece);
        let cleaned = cleaner.feed(piece.into(), is_last, config.server.hostname.as_str());
        stored_digester.feed(&cleaned);
        writer.push(&cleaned).await?;
    }
    if bytes == 0 {
        return Err(DownloadError::NotSent);
    }

    header.truncate(header_end.unwrap_or(header.len()));
    Ok(Download {
        id,
        blob: writer.seal_pending(),
        digest: digester.finish(),
        stored_digest: stored_digester.finish(),
        has_recovery_link: has_recovery_link(job, &header),
        has_looped: String::from_utf8_lossy(&header).contains(&loop_mark(job)),
        header,
    })
}

/// Strips a leading mbox `From ` line, which some servers keep. After the header fields that this server adds, that line would break
/// the header.
fn without_separator(text: &[u8]) -> &[u8] {
    match text.strip_prefix(b"From ") {
        Some(rest) if !rest.trim_ascii_start().starts_with(b":") => {
            rest.splitn(2, |byte| *byte == b'\n').nth(1).unwrap_or(text)
        }
        _ => text,
    }
}

/// The Received field for a fetched message. It also separates the fields of this server from those of the provider, which prove
/// nothing here.
fn received_field(job: &FetchJob, id: MessageId) -> String {
    format!(
        "Received: from {}\r\n\tby {} with {} {}\r\n\tid {id}; {}\r\n",
        job.source.server.host,
        job.context.config().server.hostname,
        protocol_name(job),
        loop_mark(job),
        job.context.clock.timestamp().rfc5322(),
    )
}

/// The mark by which an account recognises mail that it has fetched before. It is a comment in Received, because no server removes that
/// field.
fn loop_mark(job: &FetchJob) -> String {
    format!("{FETCHED_COMMENT}{})", job.owner.account)
}

fn has_recovery_link(job: &FetchJob, header: &[u8]) -> bool {
    let Some(id) = MessageIds::of(header)
        .own
        .filter(|id| id.starts_with(LINK_PROTOCOL.as_bytes()))
    else {
        return false;
    };

    // The Message-ID of a recovery mail has the form of an address in the account's domain, so check whether that domain is hosted here.
    match (
        message::EmailAddress::parse(&id),
        job.context.service::<Directory>(),
    ) {
        (Ok(id), Ok(directory)) => !directory.snapshot().is_hosted_elsewhere(&id),
        _ => false,
    }
}
