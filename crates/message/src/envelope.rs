//! Envelope: the parameters of MAIL and RCPT, which travel with a message to the next server.
//!
//! Each value is parsed from the text after the `=` of its parameter and displays in a form that parses back to it. No value
//! contains a control character once it is decoded. (The ENVELOPE of IMAP is [`ImapEnvelope`](crate::ImapEnvelope).)

mod parameters;
pub mod xtext;

use std::fmt;

use serde::{Deserialize, Serialize};

pub use parameters::{EnvelopeId, Hold, Notify, Occasions, OriginalRecipient, Return, Submitter, Verp};

/// What a client requests with MAIL, beside the reverse-path, SIZE and BODY.
///
/// Displays as on a MAIL command, without a space before the first parameter.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct MailOptions {
    /// SMTPUTF8: addresses or header fields are in UTF-8. RFC 6531
    pub utf8: bool,
    /// RET: how much of the message a bounce returns. RFC 3461 §4.3
    pub ret: Option<Return>,
    /// ENVID: the sender's id for this message, repeated in delivery reports. RFC 3461 §4.4
    pub envelope_id: Option<EnvelopeId>,
    /// AUTH: who submitted the message, as the client claims. RFC 4954 §5
    pub submitter: Option<Submitter>,
    /// HOLDFOR or HOLDUNTIL: deliver later. RFC 4865 §3
    #[serde(with = "stored_hold")]
    pub hold: Option<Hold>,
    /// REQUIRETLS: only over TLS with a verified certificate. RFC 8689 §2
    pub require_tls: bool,
}

impl MailOptions {
    /// Whether nothing was requested.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl fmt::Display for MailOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_parameters(
            f,
            [
                self.utf8.then(|| "SMTPUTF8".to_owned()),
                self.ret.map(|ret| format!("RET={ret}")),
                self.envelope_id.as_ref().map(|id| format!("ENVID={id}")),
                self.submitter
                    .as_ref()
                    .map(|submitter| format!("AUTH={submitter}")),
                self.hold.map(|hold| hold.to_string()),
                self.require_tls.then(|| "REQUIRETLS".to_owned()),
            ],
        )
    }
}

/// Serialises the field `hold`. In stored records two unused fields follow it, which once held the parameters DELIVERBY and
/// MT-PRIORITY.
mod stored_hold {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::Hold;

    type Fields = (Option<Hold>, Option<(i32, u32, bool)>, Option<i8>);

    pub(super) fn serialize<S: Serializer>(hold: &Option<Hold>, serializer: S) -> Result<S::Ok, S::Error> {
        let fields: Fields = (*hold, None, None);
        fields.serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Hold>, D::Error> {
        Fields::deserialize(deserializer).map(|fields| fields.0)
    }
}

/// What a client requests with RCPT, beside the forward-path.
///
/// Displays as on a RCPT command, without a space before the first parameter.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct RecipientOptions {
    /// NOTIFY: when the sender wants a delivery report. RFC 3461 §4.1
    pub notify: Option<Notify>,
    /// ORCPT: the address that the sender used at first. RFC 3461 §4.2
    pub original: Option<OriginalRecipient>,
}

impl RecipientOptions {
    /// Whether nothing was requested.
    pub const fn is_empty(&self) -> bool {
        self.notify.is_none() && self.original.is_none()
    }
}

impl fmt::Display for RecipientOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_parameters(
            f,
            [
                self.notify.map(|notify| format!("NOTIFY={notify}")),
                self.original.as_ref().map(|original| format!("ORCPT={original}")),
            ],
        )
    }
}

fn write_parameters<const N: usize>(
    f: &mut fmt::Formatter<'_>,
    parameters: [Option<String>; N],
) -> fmt::Result {
    let given: Vec<String> = parameters.into_iter().flatten().collect();
    f.write_str(&given.join(" "))
}

/// The BODY parameter of MAIL. RFC 6152 §2, RFC 3030 §3
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub enum BodyKind {
    /// `BODY=7BIT`, or no parameter.
    #[default]
    SevenBit,
    /// `BODY=8BITMIME`: lines with any octets.
    EightBitMime,
    /// `BODY=BINARYMIME`: any octets, not necessarily lines.
    BinaryMime,
}

/// The error for a value that an SMTP parameter cannot have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("malformed parameter")]
pub struct ParameterError;

#[cfg(test)]
mod tests;
