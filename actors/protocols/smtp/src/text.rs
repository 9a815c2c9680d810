//! Checks and completes the text of a message on its way to the store, with the rules of the crate `message`.

use bytes::Bytes;
use message::{
    conversion::{ConversionFault, ConversionTarget, EncodingConverter},
    header::{HeaderExcess, HeaderGauge, HeaderLimits},
    structure::StructureScanner,
    submission::{Claims, SubmissionCompleter, SubmissionFault, Supplement},
};
use search::draft_outline;
use smtp::{SmtpReply, reply::table};

/// Reads from the configuration the limits that the header section of an incoming message must stay within.
#[must_use]
pub fn header_limits(config: &config::Config) -> HeaderLimits {
    HeaderLimits {
        octets: config.smtp.max_header_size.as_bytes(),
        field_octets: config.smtp.max_header_field_size.as_bytes(),
        fields: config.smtp.max_header_fields,
        hops: config.smtp.max_hops,
    }
}

/// The note in the delivery history of a message that was converted from BINARYMIME.
const BINARYMIME_CONVERSION_NOTE: &str = "converted=base64";

/// The streaming filter for one message's text: it limits the header, converts binary parts, and completes a submitted header.
pub(super) struct TextFilter {
    gauge: HeaderGauge,
    converter: Option<EncodingConverter>,
    completion: Option<SubmissionCompleter>,
    /// Scans the MIME structure of a submitted message, in bounded memory. This detects a draft that the web app has saved with a
    /// placeholder in place of its attachments, which must not be sent.
    parts: Option<Box<StructureScanner>>,
}

impl TextFilter {
    pub(super) const fn begin(limits: HeaderLimits) -> Self {
        Self {
            gauge: HeaderGauge::new(limits),
            converter: None,
            completion: None,
            parts: None,
        }
    }

    /// Makes the filter convert a BINARYMIME message into one that consists of lines.
    pub(super) fn with_binary_conversion(self) -> Self {
        Self {
            converter: Some(EncodingConverter::new(ConversionTarget::Lines)),
            ..self
        }
    }

    /// Makes the filter add the header fields that a submitted message lacks, and refuse [a draft without its
    /// attachments](draft_outline).
    pub(super) fn with_missing_fields(self, supplement: Supplement) -> Self {
        Self {
            completion: Some(SubmissionCompleter::new(supplement)),
            parts: Some(Box::new(StructureScanner::new())),
            ..self
        }
    }

    /// Filters the next bytes of the message text. Returns the bytes to store, and the addresses in From and Sender once the header
    /// of a submitted message is complete. The error is the reply that refuses the message.
    pub(super) fn feed(&mut self, bytes: &Bytes) -> Result<(Bytes, Option<Claims>), SmtpReply> {
        self.gauge.feed(bytes).map_err(header_limit_reply)?;
        let Some(converter) = &mut self.converter else {
            return self.complete_submission(bytes.clone());
        };

        let mut lines = Vec::with_capacity(bytes.len() + bytes.len() / 2);
        converter
            .feed(bytes, &mut lines)
            .map_err(conversion_failure_reply)?;
        self.complete_submission(lines.into())
    }

    /// Flushes the filter at the end of the text. Returns the last bytes to store, the addresses in From and Sender if the header
    /// has only now been completed, and a note for the delivery history.
    pub(super) fn end(&mut self) -> Result<(Bytes, Option<Claims>, Option<&'static str>), SmtpReply> {
        let mut rest = Vec::new();
        let mut claims = None;
        let mut verdict = None;

        if let Some(converter) = self.converter.take() {
            let mut lines = Vec::new();
            let encoded = converter.finish(&mut lines).map_err(conversion_failure_reply)?;
            if encoded > 0 {
                verdict = Some(BINARYMIME_CONVERSION_NOTE);
            }

            let (completed, completed_claims) = self.complete_submission(lines.into())?;
            rest.extend_from_slice(&completed);
            claims = completed_claims;
        }

        if let Some(completion) = &mut self.completion {
            // The filter that adds missing header fields holds the header back until the header ends. In a message without a
            // body, that is only now.
            let mut header = Vec::new();
            claims = completion
                .finish(&mut header)
                .map_err(submission_failure_reply)?
                .or(claims);
            if draft_outline::has_field(&header) {
                return Err(missing_attachments_reply());
            }
            rest.append(&mut header);
        }

        if self
            .parts
            .take()
            .is_some_and(|parts| draft_outline::has_note(&parts.finish()))
        {
            return Err(missing_attachments_reply());
        }
        Ok((rest.into(), claims, verdict))
    }

    fn complete_submission(&mut self, bytes: Bytes) -> Result<(Bytes, Option<Claims>), SmtpReply> {
        let Some(completion) = &mut self.completion else {
            return Ok((bytes, None));
        };
        let mut completed = Vec::with_capacity(bytes.len());
        let claims = completion
            .feed(&bytes, &mut completed)
            .map_err(submission_failure_reply)?;

        // The filter that adds missing header fields returns the whole header at once, together with `claims` (the addresses in
        // From and Sender). So `completed` can be searched for the field that marks a draft without its attachments.
        if claims.is_some() && draft_outline::has_field(&completed) {
            return Err(missing_attachments_reply());
        }
        if let Some(parts) = &mut self.parts {
            parts.feed(&completed);
        }
        Ok((completed.into(), claims))
    }
}

fn missing_attachments_reply() -> SmtpReply {
    let text = "This draft lacks its attachments. Open it in the web app, and send or close it there";
    SmtpReply::new("554 5.6.0", text)
}

/// The reply for a header that exceeds a limit. X.3.4, "message too big for system", is the closest code in RFC 3463 §3.4.
fn header_limit_reply(excess: HeaderExcess) -> SmtpReply {
    let text = match excess {
        HeaderExcess::Hops => return table::TOO_MANY_HOPS,
        HeaderExcess::Fields => "Message header has too many fields",
        HeaderExcess::Section => "Message header is too large",
        HeaderExcess::Field => "Message has a header field that is too large",
    };
    SmtpReply::new("552 5.3.4", text)
}

/// The reply for a binary message that cannot be converted. X.6.1 means "media not supported". RFC 3463 §3.7
fn conversion_failure_reply(fault: ConversionFault) -> SmtpReply {
    let text = format!("Message cannot be converted from binary: it has {fault}");
    SmtpReply::new("554 5.6.1", &text)
}

/// The reply to a message with a From or Sender that is not an address of the account.
pub(super) fn forged_author_reply() -> SmtpReply {
    let text = "This account may not write as the address in From or Sender";
    SmtpReply::new("550 5.7.1", text)
}

/// The reply to a message with a From or Sender that the restriction of the client's credential does not list.
pub(super) fn unlisted_author_reply() -> SmtpReply {
    let text = "This password or token may not write as the address in From or Sender";
    SmtpReply::new("550 5.7.1", text)
}

/// The reply for a submitted message with an unacceptable header. X.6.0 means "other or undefined media error". RFC 3463 §3.7
fn submission_failure_reply(fault: SubmissionFault) -> SmtpReply {
    let text = format!("Message cannot be submitted: {fault}");
    SmtpReply::new("554 5.6.0", &text)
}
