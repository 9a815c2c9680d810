//! Parses a message to build its summary: the cached header fields from which IMAP lists the message without reading its text. A
//! message is parsed once for all of its recipients.

use std::sync::Arc;

use bytes::Bytes;
use groupware::invitations::has_calendar_part;
use imap::{Summary, SummaryScanner, summary::MessageOutline};
use message::{complaint::Complaint, id::ThreadId};
use sender_auth::report::ReceivedReport;
use store::{
    blob::BlobError,
    record::{
        mailbox::{MAX_SUMMARY_OCTETS, Parsed},
        spool::Route,
    },
};

use super::{AttemptResult, DeliveryAttempt, MAX_CRASHES_WITH_PARSING, State};

/// The results of parsing a message for one recipient.
pub(super) struct ParsedForRecipient {
    pub(super) parsed: Parsed,
    pub(super) summary: Option<Bytes>,
    pub(super) thread: ThreadId,
    pub(super) may_have_calendar: bool,
    /// Whether the message may be a spam complaint (ARF) about mail that this server has sent.
    may_be_complaint: bool,
    may_be_report: bool,
}

/// The results of parsing a message that are the same for all its recipients.
pub(super) struct ParsedContent {
    outline: MessageOutline,
    thread_of_returned: Option<ThreadId>,
    may_be_complaint: bool,
    may_be_report: bool,
}

impl State {
    /// Parses the message as mail clients will see it, with `prefix` in place of its first `replaced` bytes. The first `private`
    /// bytes of the prefix are header fields for this recipient only. If the message is a spam complaint or a DMARC or TLS report,
    /// this function also acts on it.
    pub(super) async fn parse_for_recipient(
        &self,
        attempt: &DeliveryAttempt,
        prefix: &Bytes,
        private: usize,
        replaced: usize,
    ) -> AttemptResult<ParsedForRecipient> {
        let node = &self.args.node;
        let message = attempt.recipient.message;
        let unparsed = ParsedForRecipient {
            parsed: Parsed::Not,
            summary: None,
            // A message that is delivered without parsing has no known Message-ID, so it forms a thread of its own.
            thread: ThreadId::new(message.id().tail()),
            may_have_calendar: false,
            may_be_complaint: false,
            may_be_report: false,
        };
        let mut scanned = if attempt.deaths >= MAX_CRASHES_WITH_PARSING {
            tracing::error!(target: "angarium::queue", %message, "delivery crashed repeatedly; storing the message without its summary");
            unparsed
        } else {
            let content = self
                .parse_or_reuse_content(attempt, prefix.slice(private..), replaced)
                .await?;
            let private_fields = prefix.slice(..private);
            let summarize = move || unparsed.with_parsed_content(&content, &private_fields);
            if attempt.text.is_some() {
                summarize()
            } else {
                node.reads.run(summarize).await?
            }
        };

        // Without References, the thread id comes from In-Reply-To alone. The message named there may itself be a reply, so look up
        // that message's thread.
        let summary = scanned.summary.as_deref().and_then(Summary::read);
        let has_no_references = summary.and_then(|summary| summary.references()) == Some(0);
        if has_no_references && let Route::Local(account) = attempt.spool.recipient.route {
            let thread = mailbox::thread::of_ancestor(node, self.args.tenant, account, scanned.thread);
            scanned.thread = Box::pin(thread).await;
        }

        if scanned.may_be_report {
            Box::pin(self.summarise_report(attempt)).await;
        }
        if scanned.may_be_complaint {
            Box::pin(self.act_on_complaint(attempt)).await?;
        }
        Ok(scanned)
    }

    /// Parses the message, or reuses the result from the delivery to another recipient.
    async fn parse_or_reuse_content(
        &self,
        attempt: &DeliveryAttempt,
        fields: Bytes,
        replaced: usize,
    ) -> AttemptResult<Arc<ParsedContent>> {
        let message = &attempt.spool.message;
        // A message whose header a script has edited is parsed separately, because the edit can change the MIME structure.
        let is_edited = replaced != 0 || fields != message.screening.fields;
        if is_edited || message.recipients == 1 {
            return self.parse(attempt, fields, replaced).await;
        }

        let shared = self
            .args
            .recent
            .shared_analysis(attempt.recipient.message)
            .content;
        let content = shared.get_or_try_init(|| Box::pin(self.parse(attempt, fields, 0)));
        content.await.cloned()
    }

    async fn parse(
        &self,
        attempt: &DeliveryAttempt,
        fields: Bytes,
        replaced: usize,
    ) -> AttemptResult<Arc<ParsedContent>> {
        if let Some(text) = &attempt.text {
            return Ok(Arc::new(ParsedContent::parse(
                &fields,
                replaced,
                [Ok(text.clone())],
            )?));
        }

        let node = &self.args.node;
        let reader = node.store.blob_reader(self.args.tenant, &attempt.spool.blob);
        let chunks = (0..attempt.spool.blob.chunks).map(move |number| reader.chunk(number));
        let parsed = node.read(move |_| ParsedContent::parse(&fields, replaced, chunks));
        Ok(Arc::new(parsed.await??))
    }
}

impl ParsedContent {
    fn parse(
        fields: &[u8],
        mut replaced: usize,
        chunks: impl IntoIterator<Item = Result<Bytes, BlobError>>,
    ) -> Result<Self, BlobError> {
        let mut may_be_complaint = false;
        let mut may_be_report = false;
        let mut scanner = SummaryScanner::default();
        let mut beginning = Bytes::new();

        scanner.feed(fields);
        for (number, chunk) in chunks.into_iter().enumerate() {
            let chunk = chunk?;
            may_be_report |= number == 0 && ReceivedReport::is_possible(&chunk);
            may_be_complaint |= number == 0 && Complaint::is_possible(&chunk);
            let kept = skip_bytes(&chunk, &mut replaced);
            scanner.feed(kept);
            if number == 0 {
                beginning = chunk.slice_ref(kept);
            }
        }

        let outline = scanner.outline();
        Ok(Self {
            thread_of_returned: outline.thread_of_returned(&[fields, &beginning]),
            outline,
            may_be_complaint,
            may_be_report,
        })
    }
}

impl ParsedForRecipient {
    fn with_parsed_content(mut self, content: &ParsedContent, private_fields: &[u8]) -> Self {
        let found = content.outline.summarize(private_fields);
        self.may_be_complaint = content.may_be_complaint;
        self.may_be_report = content.may_be_report;
        self.parsed = if found.is_truncated {
            Parsed::Partly
        } else {
            Parsed::Whole
        };
        self.may_have_calendar = has_calendar_part(&found.summary);
        // A summary (the cached header fields for message listings) that is too large is not stored, and is computed again when a
        // client asks for it.
        self.summary = if found.summary.len() <= MAX_SUMMARY_OCTETS {
            Some(found.summary.into())
        } else {
            None
        };
        self.thread = content.thread_of_returned.or(found.thread).unwrap_or(self.thread);
        self
    }
}

/// Skips up to `octets` bytes at the start of a chunk, subtracts the skipped bytes from `octets`, and returns the rest of the
/// chunk.
pub(super) fn skip_bytes<'c>(chunk: &'c [u8], octets: &mut usize) -> &'c [u8] {
    let (skipped, rest) = chunk.split_at(chunk.len().min(*octets));
    *octets -= skipped.len();
    rest
}
