//! Transactions: MAIL, RCPT, and the text of a message after DATA (RFC 5321 §4.1.1.4) or in the chunks of BDAT (RFC 3030).
//!
//! The bytes of a chunk follow BDAT even if the command is refused. So a refused chunk is read and discarded, and the reply is
//! sent afterwards. All later chunks are refused too, because otherwise an incomplete message would be accepted.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use message::line_ends::LineEnds;
use message::{BodyKind, MessageId, Tick};

use super::{
    AcceptedRecipient, Chunk, Expected, Mail, MailTransaction, Mode, RecipientPath, SmtpEvent, SmtpServer,
    Stage,
};
use crate::reply::{SmtpReply, table};
use crate::text::LinePosition;

/// The largest BDAT chunk that is read, in bytes, even if only to be discarded. A larger chunk closes the connection.
const MAX_CHUNK_BYTES: u64 = 4 << 30;

/// A BDAT chunk of at least this many bytes does not count towards `max_commands_without_mail`.
const MIN_LARGE_CHUNK_BYTES: u64 = 1 << 10;

/// The progress of a message text that is being received.
#[derive(Debug, Clone)]
pub(super) struct MessageBody {
    position: LinePosition,
    line_ends: LineEnds,
    octets: u64,
    /// The time by which the client must have sent the whole text.
    pub(super) deadline: Tick,
    state: BodyState,
}

/// Whether the incoming message text is stored or discarded.
#[derive(Debug, Clone)]
pub(super) enum BodyState {
    /// The caller is storing the text under this id.
    Open(MessageId),
    /// The message is refused: its text is discarded, and the client gets this reply.
    Refused(SmtpReply),
    /// The code that stores the text has crashed. The rest of the text is discarded, and at its end [`SmtpEvent::BodyLost`] asks
    /// whether the message had been accepted before the crash.
    Lost(MessageId),
}

impl BodyState {
    /// The reply to a chunk that is not the last. The reason for a refusal is given only once, and later chunks get a general reply.
    fn take_chunk_reply(&mut self) -> SmtpReply {
        match self {
            Self::Open(_) => table::CHUNK_TAKEN,
            Self::Lost(_) => table::LOCAL_ERROR,
            Self::Refused(reply) => {
                let later_reply = if reply.is_permanent() {
                    table::CHUNK_REFUSED_BEFORE
                } else {
                    table::LOCAL_ERROR
                };
                std::mem::replace(reply, later_reply)
            }
        }
    }
}

impl MessageBody {
    /// Converts bare CR and bare LF in the next piece of the text to CRLF.
    fn repair_line_ends(&mut self, text: Bytes) -> Bytes {
        match self.line_ends.repair(&text) {
            Cow::Borrowed(_) => text,
            Cow::Owned(repaired) => repaired.into(),
        }
    }

    /// The bytes that must be appended so that the text ends in CRLF. Chunks may stop in the middle of a line, but a stored
    /// message must consist of whole lines, because it may be relayed with DATA.
    fn missing_final_line_end(&mut self) -> Bytes {
        let mut end = Vec::new();
        self.line_ends.finish(&mut end);
        if self.line_ends.is_in_line() {
            end.extend_from_slice(b"\r\n");
        }
        end.into()
    }

    /// Records that the code that stores the message has crashed, and so has lost the text received so far.
    pub(super) fn mark_lost(&mut self) {
        if let BodyState::Open(id) = self.state {
            self.state = BodyState::Lost(id);
        }
    }
}

impl<R> MailTransaction<R> {
    /// The id of the message whose text is arriving. After a crash the caller looks it up, to tell whether it was accepted.
    pub fn message_id(&self) -> Option<MessageId> {
        match self.body.as_ref()?.state {
            BodyState::Open(id) | BodyState::Lost(id) => Some(id),
            BodyState::Refused(_) => None,
        }
    }
}

impl<R> SmtpServer<R> {
    /// Answers [`SmtpEvent::Mail`] by accepting the sender, which begins a transaction.
    pub fn begin_transaction(&mut self, mail: Mail) {
        self.transactions += 1;
        self.transaction = Some(MailTransaction {
            mail: Arc::new(mail),
            recipients: Arc::default(),
            body: None,
        });
        self.send(&table::SENDER_OK);
    }

    /// Answers [`SmtpEvent::Recipient`]: where its mail goes, or why it is refused.
    pub fn answer_recipient(&mut self, named: RecipientPath, route: Result<R, SmtpReply>) {
        match (route, &mut self.transaction) {
            (Ok(route), Some(transaction)) => {
                let recipient = Arc::new(AcceptedRecipient { named, route });
                Arc::make_mut(&mut transaction.recipients).push(recipient);
                self.send(&table::RECIPIENT_OK);
            }
            (Ok(_), None) => self.send(&table::MAIL_FIRST),
            (Err(reply), _) => {
                if reply.is_permanent() {
                    self.counters.refused_recipients += 1;
                } else {
                    self.counters.deferred_recipients += 1;
                }
                self.reply(reply);
            }
        }
    }

    /// Answers [`SmtpEvent::BodyBegin`]: the id of the message, or why it is refused.
    pub fn answer_data(&mut self, id: Result<MessageId, SmtpReply>) {
        match (id, &self.expected) {
            (Err(reply), _) if reply.closes() => self.close(reply),
            (Ok(id), Expected::Chunk { .. }) => {
                self.begin_body(BodyState::Open(id));
                self.continue_chunk(Bytes::new());
            }
            (Err(reply), Expected::Chunk { .. }) => {
                self.begin_body(BodyState::Refused(reply));
                self.continue_chunk(Bytes::new());
            }
            (Ok(id), _) => {
                self.begin_body(BodyState::Open(id));
                self.expected = Expected::Text;
                self.send(&table::START_INPUT);
            }
            (Err(reply), _) => {
                self.send(&reply);
                if self.has_more_input {
                    self.close(table::UNSYNCHRONIZED);
                }
            }
        }
        self.restart_timeout();
    }

    /// Answers [`SmtpEvent::BodyEnd`] and [`SmtpEvent::BodyLost`]. The transaction is over.
    pub fn answer_message(&mut self, reply: SmtpReply) {
        let transaction = self.transaction.take();
        if reply.closes() {
            return self.close(reply);
        }

        if reply.is_positive() {
            self.counters = super::SessionCounters::default();
        }

        // RFC 2033 §4.2: LMTP has a reply for each recipient.
        let replies = match transaction {
            Some(transaction) if self.settings.mode == Mode::Lmtp => transaction.recipients.len().max(1),
            _ => 1,
        };

        for _ in 0..replies {
            self.send(&reply);
        }
        self.restart_timeout();
    }

    pub(super) fn handle_mail(&mut self, mail: Mail) {
        if self.settings.mode == Mode::Submission && self.login.is_none() {
            self.refuse(table::AUTH_REQUIRED);
        } else if self.transactions >= self.settings.max_transactions {
            self.close(table::TOO_MANY_TRANSACTIONS);
        } else if mail
            .declared_size
            .is_some_and(|size| size > self.settings.max_message_size)
        {
            self.refuse(table::TOO_LARGE);
        } else {
            self.events.push_back(SmtpEvent::Mail(mail));
        }
    }

    pub(super) fn handle_recipient(&mut self, named: RecipientPath) {
        // RCPT does not count towards the limit on commands, because recipients have their own limits.
        self.counters.commands = self.counters.commands.saturating_sub(1);
        if self.has_at_least_recipients(self.settings.max_recipients) {
            self.counters.deferred_recipients += 1;
            self.send(&table::TOO_MANY_RECIPIENTS);
        } else {
            self.events.push_back(SmtpEvent::Recipient(named));
        }
    }

    pub(super) fn handle_data(&mut self) {
        if !self.has_at_least_recipients(1) {
            self.refuse(self.no_recipients_reply());
        } else if self.is_binary() {
            self.refuse(table::BDAT_NEEDED);
        } else {
            self.events.push_back(SmtpEvent::BodyBegin);
        }
    }

    /// Handles BDAT: prepares to read the chunk, and decides whether its bytes are stored or discarded. RFC 3030 §2
    pub(super) fn begin_chunk(&mut self, chunk: Chunk, stage: &Stage) {
        let Chunk { octets, is_last } = chunk;
        if octets > MAX_CHUNK_BYTES {
            return self.refuse_chunk_and_close(table::TOO_LARGE);
        }
        if octets >= MIN_LARGE_CHUNK_BYTES {
            self.counters.commands = self.counters.commands.saturating_sub(1);
        }

        let refusal = match stage {
            Stage::Greeted => Some(table::HELLO_FIRST),
            Stage::Ready => Some(table::MAIL_FIRST),
            Stage::Envelope | Stage::Chunks => None,
        };
        let has_transaction = refusal.is_none();
        self.expected = Expected::Chunk {
            left: octets,
            is_last,
            refusal,
        };

        if has_transaction {
            let total = octets + self.body().map_or(0, |body| body.octets);
            // A CR at the end of the previous chunk is held back and not counted yet, so the message is not empty even if `total`
            // is 0.
            let has_held_text = self
                .body()
                .is_some_and(|body| body.position == LinePosition::AfterCr);
            if !self.has_at_least_recipients(1) {
                self.refuse_chunks(self.no_recipients_reply());
            } else if total > self.size_limit() {
                self.refuse_chunks(table::TOO_LARGE);
            } else if total == 0 && is_last && !has_held_text {
                self.refuse_chunks(table::EMPTY_MESSAGE);
            } else if self.body().is_none() {
                return self.events.push_back(SmtpEvent::BodyBegin);
            }
        }

        self.continue_chunk(Bytes::new());
    }

    pub(super) fn receive_text(&mut self, input: &Bytes) -> usize {
        let Some(body) = self.body() else { return 0 };
        let text = body.position.scan_message_text(input, true);
        let lines = body.repair_line_ends(text.octets);
        self.add_text(lines, text.has_bare_line_end);
        if text.has_ended {
            self.end_text();
        }
        text.consumed
    }

    pub(super) fn receive_chunk(&mut self, input: &Bytes) -> usize {
        let Expected::Chunk { left, .. } = &self.expected else {
            return 0;
        };
        let length = usize::try_from(*left).map_or(input.len(), |left| left.min(input.len()));
        self.continue_chunk(input.slice(..length));
        length
    }

    /// Adds bytes to the current BDAT chunk, and replies once the chunk is complete.
    fn continue_chunk(&mut self, octets: Bytes) {
        let Expected::Chunk {
            left,
            is_last,
            refusal,
        } = &mut self.expected
        else {
            return;
        };
        *left = left.saturating_sub(octets.len() as u64);
        let is_complete = *left == 0;
        let is_last = *is_last;
        let refusal = refusal.clone();

        if self.is_binary() {
            self.add_text(octets, false);
        } else if let Some(body) = self.body() {
            let mut has_bare_line_end = body.position.scan_message_text(&octets, false).has_bare_line_end;
            let mut lines = body.repair_line_ends(octets);
            if is_complete && is_last {
                has_bare_line_end |= body.position == LinePosition::AfterCr;
                let end = body.missing_final_line_end();
                if !end.is_empty() {
                    lines = [lines, end].concat().into();
                }
            }
            self.add_text(lines, has_bare_line_end);
        }

        if !is_complete {
            return;
        }

        self.expected = Expected::Command;
        match (refusal, self.body()) {
            (Some(reply), _) => self.refuse(reply),
            (None, Some(body)) if !is_last => {
                let reply = body.state.take_chunk_reply();
                self.refuse(reply);
            }
            (None, _) => self.end_text(),
        }
    }

    /// Passes text to the caller, unless the message is refused.
    fn add_text(&mut self, octets: Bytes, has_bare_line_end: bool) {
        let limit = self.size_limit();
        let is_malformed = has_bare_line_end && self.settings.strict;
        let Some(body) = self.body() else { return };
        body.octets += octets.len() as u64;

        if is_malformed {
            self.abort_body(table::BARE_LINE_END);
        } else if body.octets > limit {
            self.abort_body(table::TOO_LARGE);
        } else if matches!(body.state, BodyState::Open(_)) && !octets.is_empty() {
            self.events.push_back(SmtpEvent::Body(octets));
        }
    }

    fn end_text(&mut self) {
        self.expected = Expected::Command;
        let Some(body) = self.body() else { return };
        let event = match &body.state {
            BodyState::Open(_) => SmtpEvent::BodyEnd { octets: body.octets },
            BodyState::Lost(_) => SmtpEvent::BodyLost,
            BodyState::Refused(reply) => {
                let reply = reply.clone();
                self.count_error(&reply);
                return self.answer_message(reply);
            }
        };
        self.events.push_back(event);
    }

    /// Refuses a message. The rest of its text is discarded.
    pub(super) fn abort_body(&mut self, reply: SmtpReply) {
        let Some(body) = self.body() else { return };
        match &body.state {
            // A message that is already refused keeps its first reply, except that BARE_LINE_END replaces TOO_LARGE. So the reply
            // does not depend on how the text was split into packets.
            BodyState::Refused(before) if *before != table::TOO_LARGE || reply != table::BARE_LINE_END => {}
            BodyState::Refused(_) | BodyState::Lost(_) => body.state = BodyState::Refused(reply),
            BodyState::Open(_) => {
                body.state = BodyState::Refused(reply.clone());
                self.events.push_back(SmtpEvent::BodyAborted(reply));
            }
        }
    }

    /// Refuses the current transaction's message before or between its BDAT chunks, so that all further chunks are discarded.
    pub(super) fn refuse_chunks(&mut self, reply: SmtpReply) {
        if self.body().is_some() {
            self.abort_body(reply);
        } else {
            self.begin_body(BodyState::Refused(reply));
        }
    }

    /// Refuses a BDAT whose length is unknown or excessive, and closes the session because the chunk cannot be skipped.
    pub(super) fn refuse_chunk_and_close(&mut self, reply: SmtpReply) {
        self.refuse(reply);
        self.close(table::UNCOUNTED);
    }

    pub(super) fn end_transaction(&mut self) {
        self.abort_body(table::OK);
        self.transaction = None;
    }

    pub(super) fn body(&mut self) -> Option<&mut MessageBody> {
        self.transaction.as_mut()?.body.as_mut()
    }

    fn begin_body(&mut self, state: BodyState) {
        let deadline = self.now + self.settings.timeouts.data_total;
        if let Some(transaction) = &mut self.transaction {
            transaction.body = Some(MessageBody {
                position: LinePosition::default(),
                line_ends: LineEnds::default(),
                octets: 0,
                deadline,
                state,
            });
        }
    }

    fn is_binary(&self) -> bool {
        self.transaction()
            .is_some_and(|transaction| transaction.mail.body == BodyKind::BinaryMime)
    }

    fn has_at_least_recipients(&self, count: usize) -> bool {
        self.transaction()
            .is_some_and(|transaction| transaction.recipients.len() >= count)
    }

    fn no_recipients_reply(&self) -> SmtpReply {
        match self.settings.mode {
            Mode::Lmtp => table::NO_RECIPIENTS_LMTP,
            Mode::Relay | Mode::Submission => table::NO_RECIPIENTS,
        }
    }

    /// The largest accepted size of the current message, in bytes. Many clients declare too small a SIZE, because they count CRLF
    /// as one byte or add header fields later, and RFC 1870 §6.3 allows a server to accept more. Strict mode refuses more than
    /// about twice the declared size.
    fn size_limit(&self) -> u64 {
        let declared = self
            .transaction()
            .and_then(|transaction| transaction.mail.declared_size)
            .filter(|_| self.settings.strict);
        let tolerated = declared.map_or(u64::MAX, |size| size.saturating_mul(2).saturating_add(256));
        self.settings.max_message_size.min(tolerated)
    }
}
