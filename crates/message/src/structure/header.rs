//! The header of an entity: gathers the fields that a structure contains and interprets them.

use super::budget::ParseBudget;
use super::part::{MediaType, MimePart, Parameter};
use super::raw_text::trim_end;
use super::{ImapEnvelope, MAX_FIELD, MAX_HEADER};
use super::{addresses, authors, parameters};

/// The header of one entity while it is read.
#[derive(Debug, Clone)]
pub(crate) struct HeaderParser {
    /// Whether this is the header of a message, whose ENVELOPE is needed, and not of a part.
    of_message: bool,
    /// Whether the default type is `message/rfc822`. RFC 2046 §5.1.5
    in_digest: bool,
    /// Octets of the lines so far.
    octets: usize,
    /// The field that is being read, and its value so far.
    field: Option<Field>,
    value: Vec<u8>,
    /// Whether Content-Type has been seen already; the following flags do this for other header fields. Of repeated fields, the first
    /// counts.
    has_content_type: bool,
    has_encoding: bool,
    /// Whether Content-Type came without a type that can be read.
    is_type_broken: bool,
    envelope: ImapEnvelope,
}

impl HeaderParser {
    /// The header of the message itself.
    pub(crate) fn new() -> Self {
        Self {
            of_message: true,
            in_digest: false,
            octets: 0,
            field: None,
            value: Vec::new(),
            has_content_type: false,
            has_encoding: false,
            is_type_broken: false,
            envelope: ImapEnvelope::default(),
        }
    }

    /// Begins the header of an embedded message.
    pub(super) fn begin_message(&mut self) {
        self.begin(true, false);
    }

    /// Begins the header of a part.
    pub(crate) fn begin_part(&mut self, in_digest: bool) {
        self.begin(false, in_digest);
    }

    /// Reads a line without its line end; of a very long one, its first octets.
    pub(crate) fn line(&mut self, line: &[u8], part: &mut MimePart, budget: &mut ParseBudget) -> HeaderLine {
        self.octets = self.octets.saturating_add(line.len());
        if self.octets > MAX_HEADER {
            // The size limit cuts a folded From or Sender here. Its beginning alone can look like another author.
            let is_author = matches!(self.field, Some(Field::From | Field::Sender));
            if is_author && self.octets - line.len() <= MAX_HEADER && matches!(line, [b' ' | b'\t', ..]) {
                self.field = None;
                self.value.clear();
            }
            budget.is_exceeded = true;
            return HeaderLine::Field;
        }
        if line.first().is_some_and(|first| matches!(first, b' ' | b'\t')) {
            if self.field.is_some() {
                self.gather(line, budget);
            }
            return HeaderLine::Field;
        }
        self.end_field(part, budget);
        let Some(colon) = memchr::memchr(b':', line) else {
            return if self.is_of_part(part) {
                HeaderLine::Body
            } else {
                HeaderLine::NoField
            };
        };
        let (name, value) = line.split_at(colon);
        self.field = Field::named(name, self.of_message);
        if self.field.is_some() {
            self.gather(value.get(1..).unwrap_or_default(), budget);
        }
        HeaderLine::Field
    }

    /// Ends the header: interprets the last field and sets defaults. Returns the ENVELOPE of a message.
    pub(crate) fn end(&mut self, part: &mut MimePart, budget: &mut ParseBudget) -> Option<ImapEnvelope> {
        self.end_field(part, budget);
        if self.is_type_broken {
            part.guess_type();
        } else if !self.has_content_type {
            if self.in_digest {
                part.media = MediaType::message_rfc822();
            } else {
                part.parameters.push(Parameter::us_ascii());
            }
        }
        self.of_message.then(|| std::mem::take(&mut self.envelope))
    }

    /// Whether this header may end without an empty line. That is allowed only for a MIME part whose body is not an embedded message,
    /// which would begin with another header.
    fn is_of_part(&self, part: &MimePart) -> bool {
        !self.of_message && !self.in_digest && !part.media.is_message()
    }

    fn begin(&mut self, of_message: bool, in_digest: bool) {
        let value = std::mem::take(&mut self.value);
        *self = Self {
            of_message,
            in_digest,
            value,
            ..Self::new()
        };
    }

    fn gather(&mut self, piece: &[u8], budget: &mut ParseBudget) {
        let room = MAX_FIELD.saturating_sub(self.value.len());
        budget.is_exceeded |= piece.len() > room;
        self.value.extend_from_slice(piece.get(..room).unwrap_or(piece));
    }

    fn end_field(&mut self, part: &mut MimePart, budget: &mut ParseBudget) {
        let Some(field) = self.field.take() else { return };
        let value = self.value.as_slice();
        let envelope = &mut self.envelope;
        match field {
            Field::Date => budget.keep_first(&mut envelope.date, value),
            Field::Subject => budget.keep_first(&mut envelope.subject, value),
            Field::InReplyTo => budget.keep_first(&mut envelope.in_reply_to, value),
            Field::MessageId => budget.keep_first(&mut envelope.message_id, value),
            Field::From => authors::append(value, &mut envelope.from, budget),
            Field::Sender => authors::append(value, &mut envelope.sender, budget),
            Field::ReplyTo => authors::append(value, &mut envelope.reply_to, budget),
            Field::To => addresses::append(value, &mut envelope.to, budget),
            Field::Cc => addresses::append(value, &mut envelope.cc, budget),
            Field::Bcc => addresses::append(value, &mut envelope.bcc, budget),
            Field::Id => budget.keep_first(&mut part.id, value),
            Field::Description => budget.keep_first(&mut part.description, value),
            Field::Location => budget.keep_first(&mut part.location, value),
            Field::Md5 => budget.keep_first(&mut part.md5, value),
            Field::Type if self.has_content_type => {}
            Field::Type => {
                self.has_content_type = true;
                let (media, parameters) = parameters::content_type(value, budget);
                self.is_type_broken = media.is_none();
                part.media = media.unwrap_or_else(MediaType::text_plain);
                part.parameters = parameters;
            }
            Field::Encoding if self.has_encoding => {}
            Field::Encoding => {
                self.has_encoding = true;
                part.encoding = parameters::encoding(value, budget);
            }
            Field::Disposition if part.disposition.is_some() => {}
            Field::Disposition => part.disposition = parameters::disposition(value, budget),
            Field::Language if !part.language.is_empty() => {}
            Field::Language => part.language = parameters::languages(value, budget),
        }
        self.value.clear();
    }
}

/// What a line of a header is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HeaderLine {
    /// A field, or its continuation.
    Field,
    /// Not a field, and ignored: the header of a message continues after it.
    NoField,
    /// The first line of the body: in parts written by hand the empty line may be missing.
    Body,
}

/// The fields that a structure contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Field {
    Date,
    Subject,
    From,
    Sender,
    ReplyTo,
    To,
    Cc,
    Bcc,
    InReplyTo,
    MessageId,
    Type,
    Encoding,
    Id,
    Description,
    Disposition,
    Language,
    Location,
    Md5,
}

impl Field {
    const OF_ENTITY: [(&'static [u8], Self); 8] = [
        (b"content-type", Self::Type),
        (b"content-transfer-encoding", Self::Encoding),
        (b"content-disposition", Self::Disposition),
        (b"content-id", Self::Id),
        (b"content-description", Self::Description),
        (b"content-language", Self::Language),
        (b"content-location", Self::Location),
        (b"content-md5", Self::Md5),
    ];
    const OF_MESSAGE: [(&'static [u8], Self); 10] = [
        (b"date", Self::Date),
        (b"subject", Self::Subject),
        (b"from", Self::From),
        (b"sender", Self::Sender),
        (b"reply-to", Self::ReplyTo),
        (b"to", Self::To),
        (b"cc", Self::Cc),
        (b"bcc", Self::Bcc),
        (b"in-reply-to", Self::InReplyTo),
        (b"message-id", Self::MessageId),
    ];

    /// The field of this name, which white space may follow (RFC 5322 §4.5).
    fn named(name: &[u8], of_message: bool) -> Option<Self> {
        let name = trim_end(name);
        let of_message = if of_message {
            Self::OF_MESSAGE.as_slice()
        } else {
            &[]
        };
        let mut known = Self::OF_ENTITY.iter().chain(of_message);
        known
            .find(|(known, _)| known.eq_ignore_ascii_case(name))
            .map(|(_, field)| *field)
    }
}
