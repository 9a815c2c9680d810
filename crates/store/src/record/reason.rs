//! Why a recipient waits, is held or cannot be delivered.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

macro_rules! kinds {
    ($($(#[$comment:meta])* $kind:ident = $number:literal, $name:literal;)+) => {
        /// The category of a reason why a delivery is deferred, held or has failed, for filters and metrics.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
        #[repr(u8)]
        pub enum ReasonKind {$(
            $(#[$comment])*
            $kind = $number,
        )+}

        impl ReasonKind {
            /// All kinds of reasons.
            pub const ALL: &[Self] = &[$(Self::$kind),+];

            /// The names of all kinds, in the order of [`Self::ALL`].
            pub const NAMES: &[&'static str] = &[$($name),+];

            /// Returns the kind's name, which operators see in filters and metrics.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$kind => $name,)+
                }
            }
        }
    };
}

// Each kind of reason has a number, which is stored as the first character of the reason's string. So the numbers must stay below
// 32, where printable characters begin, and are never reused.
kinds! {
    /// A reason that fits no other kind.
    #[default]
    Other = 0, "other";
    /// Another server has refused the message or the recipient.
    Refused = 1, "refused";
    /// DNS gives no answer, or a forged answer.
    Dns = 2, "dns";
    /// No mail server accepts connections.
    Unreachable = 3, "unreachable";
    /// The connection was lost.
    ConnectionLost = 4, "connection-lost";
    /// TLS does not meet what DANE, MTA-STS, REQUIRETLS or a setting requires.
    Tls = 5, "tls";
    /// A smart host has refused the login.
    Login = 6, "login";
    /// The next server is throttling this server for a while.
    Throttled = 7, "throttled";
    /// The account or the tenant has reached its sending limit.
    RateLimit = 8, "rate-limit";
    /// The local IP address from which the mail would be sent is new, and has reached the number of messages that its warm-up
    /// allows for now.
    WarmUp = 9, "warm-up";
    /// Delivery attempts for the message have crashed.
    Crashed = 10, "crashed";
    /// The mailbox is full.
    MailboxFull = 11, "mailbox-full";
    /// There is no such account, address or domain.
    NoSuchAddress = 12, "no-such-address";
    /// The account receives no mail at present.
    Disabled = 13, "disabled";
    /// An error of this server.
    LocalError = 14, "local-error";
    /// An administrator has caused the change, for example by holding, releasing or bouncing the recipient.
    Operator = 15, "operator";
    /// The address is on the suppression list.
    Suppressed = 16, "suppressed";
    /// The next server does not support what the message needs.
    Unsupported = 17, "unsupported";
    /// The mail would come back to this server.
    Loop = 18, "loop";
    /// A mail route in the configuration says to refuse mail for this recipient.
    Rejected = 19, "rejected";
    /// A webhook has not accepted an event.
    Webhook = 20, "webhook";
    /// The message is held in quarantine, because it has failed a check when it was received.
    Quarantined = 21, "quarantined";
}

/// Why a recipient waits, is held or cannot be delivered.
///
/// A reason is stored as one string, whose first character is the number of the kind. A string without that character has the
/// kind [`ReasonKind::Other`].
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Reason {
    /// The category of the reason, for filters and metrics.
    pub kind: ReasonKind,
    /// A description of the reason for people: at most [`MAX_FACT_OCTETS`](super::spool::MAX_FACT_OCTETS) bytes.
    pub text: String,
}

impl Reason {
    /// Creates a reason with this kind and text.
    #[must_use]
    pub fn new(kind: ReasonKind, text: impl Into<String>) -> Self {
        let text = text.into();
        Self { kind, text }
    }

    /// Appends `more` to the reason's text, after a semicolon.
    #[must_use]
    pub fn and(mut self, more: impl fmt::Display) -> Self {
        self.text += &format!("; {more}");
        self
    }
}

impl From<String> for Reason {
    fn from(text: String) -> Self {
        Self::new(ReasonKind::Other, text)
    }
}

impl From<&str> for Reason {
    fn from(text: &str) -> Self {
        Self::new(ReasonKind::Other, text)
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.text)
    }
}

impl fmt::Debug for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            ReasonKind::Other => fmt::Debug::fmt(&self.text, f),
            kind => write!(f, "{kind:?}({:?})", self.text),
        }
    }
}

impl Serialize for Reason {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.kind {
            // A stored reason begins with a control character that encodes its kind. For the kind `Other` that character is
            // omitted, unless the text itself begins with a control character, which would be misread as a kind.
            ReasonKind::Other if !self.text.starts_with(char::is_control) => {
                serializer.serialize_str(&self.text)
            }
            kind => serializer.collect_str(&format_args!("{}{}", char::from(kind as u8), self.text)),
        }
    }
}

impl<'de> Deserialize<'de> for Reason {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut text = String::deserialize(deserializer)?;
        let number = text.as_bytes().first().copied().unwrap_or_default();
        let known_kind = ReasonKind::ALL.iter().find(|kind| **kind as u8 == number);
        let kind = known_kind.copied().unwrap_or_default();

        // Remove the leading control character, which encodes the reason's kind, even if that kind is unknown: a later version
        // may have written the record.
        if number < b' ' && !text.is_empty() {
            text.remove(0);
        }
        Ok(Self { kind, text })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_are_stored_with_the_text() {
        for kind in ReasonKind::ALL {
            let reason = Reason::new(*kind, "\t452 no space");
            let stored = postcard::to_vec(&reason).unwrap();
            assert_eq!(postcard::from_bytes::<Reason>(&stored).unwrap(), reason);
        }
        let [old, newer] = ["no space", "\u{1f}no space"].map(|text| postcard::to_vec(text).unwrap());
        for stored in [old, newer] {
            assert_eq!(
                postcard::from_bytes::<Reason>(&stored).unwrap(),
                Reason::from("no space")
            );
        }
    }
}
