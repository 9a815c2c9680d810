//! Searches and exports the internal archive of a tenant. Nothing is read before the request is in the audit log.
//!
//! The archive has no index: envelopes are compared first, and the texts of the remaining messages are read.

use std::fmt::Write as _;

use bytes::Bytes;
use message::{EmailAddress, MessageId, ReversePath, TenantId, Timestamp};
use operation_schema::{Octets, Problem, Spec, Time, command::FILE};
use runtime::admin::{AdminContext, Arg, ByteStream, Call, Changed, Operation};
use schemars::JsonSchema;
use search::{Scope, Text, TextKey, decode::header_value};
use serde::{Deserialize, Serialize};
use store::{
    key::retention::ARCHIVED,
    read::{
        blob,
        outbound::{saved, saved_after},
    },
    record::{retention::ArchivedMessage, trail::Headline},
    store::Store,
};
use tenancy::retention::TenantChoice;

use crate::{
    download::{pieces, save_new, zip_download},
    zip::ZipWriter,
};

/// The default and the largest number of messages in a page of results.
const DEFAULT_LIMIT: u64 = 100;
const MAX_LIMIT: u64 = 1000;
/// How many bytes of messages are read for one page of a search, and for one piece of an export. An envelope counts as 1 KiB.
const PAGE_WORK: u64 = 256 << 20;
const PIECE_WORK: u64 = 1 << 20;
const ENVELOPE_WORK: u64 = 1 << 10;

/// Which messages of the archive are meant.
#[derive(Deserialize, JsonSchema)]
struct ArchiveQuery {
    /// Only those with this text in the header or the body
    text: Option<String>,
    /// Only those whose envelope has this address
    participant: Option<Arg<EmailAddress>>,
    /// Only those accepted at this time or later, such as 2026-01-01T00:00:00Z
    since: Option<Arg<Timestamp>>,
    /// Only those accepted before this time
    until: Option<Arg<Timestamp>>,
    /// Only the one with this id
    message: Option<Arg<MessageId>>,
    #[serde(flatten)]
    tenant: TenantChoice,
}

/// A message in the archive.
#[derive(Serialize, JsonSchema)]
struct ArchivedRow {
    id: String,
    at: Time,
    /// The envelope sender; empty for reports.
    from: String,
    subject: String,
    /// The recipients of the envelope, also blind ones.
    to: Vec<String>,
    size: Octets,
    /// The BLAKE3 hash of the message, which was computed when it was accepted.
    blake3: String,
}

/// A query for a tenant, and how far it has come.
struct ArchiveScan {
    query: ArchiveQuery,
    tenant: TenantId,
    after: Option<String>,
}

impl ArchiveQuery {
    /// Prepares a query. Returns the scan, a context in which the tenant sees the entry in the audit log, and the text of that entry.
    async fn begin(self, context: &AdminContext) -> Result<(ArchiveScan, AdminContext, String), Problem> {
        let tenant = self.tenant.find(context).await?;
        let conditions = [
            self.message.as_deref().map(|id| format!(" with the id {id}")),
            self.participant.as_deref().map(|it| format!(" from or to {it}")),
            self.since.as_deref().map(|it| format!(" since {}", it.rfc3339())),
            self.until.as_deref().map(|it| format!(" until {}", it.rfc3339())),
            self.text.as_ref().map(|text| format!(" with {text:?}")),
        ];
        let what = format!("all mail{}", String::from_iter(conditions.into_iter().flatten()));
        if let Some(id) = self.message.as_deref()
            && context
                .read_saved(ARCHIVED, tenant, &id.to_string())
                .await?
                .is_none()
        {
            return Err(Problem::not_found("the archive has no such message"));
        }
        let (query, after, context) = (self, None, context.of_tenant(Some(tenant)));
        Ok((ArchiveScan { query, tenant, after }, context, what))
    }

    fn has_envelope(&self, entry: &ArchivedMessage) -> bool {
        let has = |wanted: &EmailAddress| {
            let wanted = wanted.lookup_key();
            sender(entry)
                .into_iter()
                .chain(&entry.to)
                .any(|it| it.lookup_key() == wanted)
        };
        self.since.as_deref().is_none_or(|since| entry.at >= *since)
            && self.until.as_deref().is_none_or(|until| entry.at < *until)
            && self.participant.as_deref().is_none_or(has)
    }
}

const fn sender(entry: &ArchivedMessage) -> Option<&EmailAddress> {
    match &entry.from {
        ReversePath::Address(address) => Some(address),
        ReversePath::Null => None,
    }
}

impl ArchiveScan {
    /// Calls `each` with the next messages that match, until it returns false or the given number of bytes was read. Returns whether
    /// more may follow. A message that cannot be read is an error: a result must be complete. Blocks.
    fn proceed(
        &mut self,
        store: &Store,
        mut work: u64,
        mut each: impl FnMut(ArchivedRow, Bytes) -> Result<bool, Problem>,
    ) -> Result<bool, Problem> {
        let (view, tenant) = (store.snapshot(), self.tenant);
        let text = self.query.text.as_ref();
        let key = text.map(|text| TextKey::new(Scope::Everywhere, text));
        let only = self.query.message.as_deref().map(ToString::to_string);
        let mut rows: Box<dyn Iterator<Item = _>> = match &only {
            Some(id) => Box::new(
                saved(&view, &ARCHIVED, tenant, id)?
                    .map(|it| Ok((id.clone(), it)))
                    .into_iter(),
            ),
            None => Box::new(saved_after(&view, &ARCHIVED, tenant, self.after.as_deref())),
        };
        while let Some((id, entry)) = rows.next().transpose()? {
            work = work.saturating_sub(ENVELOPE_WORK);
            self.after = Some(id.clone());
            if self.query.has_envelope(&entry) {
                work = work.saturating_sub(entry.octets);
                let blob = blob(&view, tenant, entry.blob)?;
                let text = match store.blob_reader(tenant, &blob).whole(blob.octets) {
                    Ok(text) => text,
                    // Skip a message whose retention has expired since the snapshot was taken.
                    Err(_) if !store.snapshot().has(&ARCHIVED.named(tenant, &id))? => continue,
                    Err(why) => return Err(Problem::failed(format!("cannot read message {id}: {why}"))),
                };
                if key.as_ref().is_none_or(|key| Text::of(&text).contains(key)) {
                    let row = ArchivedRow {
                        id,
                        at: entry.at.into(),
                        from: sender(&entry).map(ToString::to_string).unwrap_or_default(),
                        subject: header_value(&Headline::of(&text).subject).replace(['\r', '\n'], ""),
                        to: entry.to.iter().map(ToString::to_string).collect(),
                        size: Octets(blob.octets),
                        blake3: blake3::Hash::from_bytes(blob.checksum).to_string(),
                    };
                    if !each(row, text)? {
                        work = 0;
                    }
                }
            }
            if work == 0 {
                return Ok(only.is_none());
            }
        }
        Ok(false)
    }

    /// A ZIP file with each message, its envelope, and a list of hashes as b3sum writes it.
    fn zip(self, context: &AdminContext) -> ByteStream {
        let state = (self, ZipWriter::new(context.clock.timestamp()), String::new());
        pieces(context, None, state, |(mut scan, mut zip, mut sums), store| {
            let has_more = scan.proceed(store, PIECE_WORK, |row, text| {
                zip.add(&format!("{}.eml", row.id), &text)?;
                zip.add(&format!("{}.json", row.id), &serde_json::to_vec_pretty(&row)?)?;
                writeln!(sums, "{}  {}.eml", row.blake3, row.id)?;
                Ok(true)
            })?;
            if has_more {
                return Ok((zip.take().into(), Some((scan, zip, sums))));
            }
            zip.add("BLAKE3SUMS", sums.as_bytes())?;
            Ok((zip.finish().into(), None))
        })
    }
}

/// Search the archive, the oldest mail first; this is recorded in the audit log
#[derive(Deserialize, JsonSchema)]
pub struct ArchiveSearch {
    #[serde(flatten)]
    query: ArchiveQuery,
    /// Number of messages (default: 100)
    limit: Option<u64>,
    /// Continue after this message; a page may be empty although others follow
    after: Option<Arg<MessageId>>,
}

/// A part of the result of a search.
#[derive(Serialize, JsonSchema)]
pub struct ArchivePage {
    /// The value of `after` for the next page; null on the last page.
    next: Option<String>,
    messages: Vec<ArchivedRow>,
}

impl Operation for ArchiveSearch {
    const SPEC: Spec = Spec::harmless("archive search").argument("text");
    type Answer = Changed<ArchivePage>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let (mut scan, context, what) = self.query.begin(context).await?;
        scan.after = self.after.as_deref().map(ToString::to_string);
        let limit = self.limit.unwrap_or(DEFAULT_LIMIT).clamp(1, MAX_LIMIT) as usize;
        let read = move |store: &Store| {
            let mut messages = Vec::new();
            let has_more = scan.proceed(store, PAGE_WORK, |row, _| {
                messages.push(row);
                Ok(messages.len() < limit)
            })?;
            let next = scan.after.filter(|_| has_more);
            Ok::<_, Problem>(ArchivePage { next, messages })
        };
        let (at, what) = (context.clone(), format!("search the archive for {what}"));
        let work = async move { at.read(read).await };
        call.change(what).touching(0).make(&context, work).await
    }
}

/// Write mail from the archive into a ZIP file, as EML with envelopes and BLAKE3 hashes; this is recorded in the audit log
#[derive(Deserialize, JsonSchema)]
pub struct ArchiveExport {
    /// A new file, which the server writes
    #[schemars(extend("format" = FILE))]
    file: String,
    #[serde(flatten)]
    query: ArchiveQuery,
}

impl Operation for ArchiveExport {
    const SPEC: Spec = Spec::harmless("archive export");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (scan, context, what) = self.query.begin(context).await?;
        let change = call.change(format!("export from the archive {what}"));
        let work = save_new(self.file, scan.zip(&context), call.output.clone());
        change.touching(0).make(&context, work).await
    }
}

/// Download mail from the archive: a ZIP file with EML files, envelopes and BLAKE3 hashes; this is recorded in the audit log
#[derive(Deserialize, JsonSchema)]
pub struct ArchiveDownload {
    #[serde(flatten)]
    query: ArchiveQuery,
}

impl Operation for ArchiveDownload {
    const SPEC: Spec = Spec::read("archive download").administrators().hidden();
    type Answer = ();

    async fn run(self, context: &AdminContext, call: &Call) -> Result<(), Problem> {
        let (scan, context, what) = self.query.begin(context).await?;
        let change = call.change(format!("export from the archive {what}"));
        change.touching(0).make(&context, async { Ok(()) }).await?;
        call.download(zip_download("archive", scan.zip(&context)))
    }
}
