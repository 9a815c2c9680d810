//! Decides which other mail to the same provider is paused after a refusal. Does no I/O.
//!
//! | refusal of | for submitted mail | for forwarded mail |
//! |---|---|---|
//! | the message or a recipient | nothing else | nothing else |
//! | the sending domain | the mail of that domain | the forwarded mail of that domain |
//! | the address of this server | all mail | all forwarded mail |
//!
//! Strangers decide what is forwarded, so no reply to forwarded mail may affect the users' own mail. Strangers also cause bounces,
//! automatic replies and reports, which therefore count as forwarded mail here.

use std::fmt;

use message::{DomainName, Timestamp};
use store::record::outbound::SiteLimit;

use crate::replies::{ClassifiedRefusal, Scope};

/// The facts about a message that decide whether a pause in sending to a provider applies to it. A pause can be for all mail, for
/// forwarded mail, or for one sending domain.
#[derive(Clone, Copy)]
pub(super) struct MailOrigin<'m> {
    pub(super) is_forwarded: bool,
    /// The domain of the return path, or `None` for the null return path.
    pub(super) domain: Option<&'m DomainName>,
    /// The time of the last `queue retry` for this message or its destination. That command ends the pauses that began before it.
    pub(super) retried_at: Option<Timestamp>,
}

/// A part of our mail to one provider that can be paused as a whole, such as all forwarded mail or the mail of one sending domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TrafficClass<'m> {
    All,
    Forwarded,
    /// All mail whose return path is in this domain.
    OfDomain(&'m DomainName),
    ForwardedOfDomain(&'m DomainName),
}

impl<'m> MailOrigin<'m> {
    /// The classes of mail that can be paused separately and include this message, such as forwarded mail or the mail of its
    /// sending domain. [`TrafficClass::All`] is left out.
    pub(super) fn separately_pausable_classes(self) -> impl Iterator<Item = TrafficClass<'m>> {
        let mut parts = Vec::from_iter(self.domain.map(TrafficClass::OfDomain));
        if self.is_forwarded {
            parts.push(TrafficClass::Forwarded);
            parts.extend(self.domain.map(TrafficClass::ForwardedOfDomain));
        }
        parts.into_iter()
    }

    /// The most mail that may be paused because this message has failed: all mail to the provider, or only the forwarded mail if
    /// this message is forwarded.
    pub(super) const fn widest_pausable_class(self) -> TrafficClass<'m> {
        if self.is_forwarded {
            TrafficClass::Forwarded
        } else {
            TrafficClass::All
        }
    }

    /// The class of mail that a refusal of this message counts against. Returns `None` if the refusal concerns no other messages.
    pub(super) fn class_blamed_by(self, refusal: ClassifiedRefusal) -> Option<TrafficClass<'m>> {
        match refusal.scope {
            Scope::ServerAddress if refusal.is_throttled => Some(self.widest_pausable_class()),
            // A failed sender check, such as a broken DKIM signature, pauses nothing: it says nothing about the domain's next
            // message.
            Scope::SenderDomain if refusal.status.class == 4 && refusal.cause.is_none() => {
                if self.is_forwarded {
                    Some(
                        self.domain
                            .map_or(TrafficClass::Forwarded, TrafficClass::ForwardedOfDomain),
                    )
                } else {
                    self.domain.map(TrafficClass::OfDomain)
                }
            }
            Scope::ServerAddress | Scope::SenderDomain | Scope::Message | Scope::Recipient => None,
        }
    }
}

impl TrafficClass<'_> {
    /// The store key under which the pause of this class of mail to the provider `site` is saved.
    pub(super) fn store_key_at(self, site: &str) -> String {
        match self {
            Self::All => site.to_owned(),
            Self::Forwarded => format!("{site}/forwarded"),
            Self::OfDomain(domain) => format!("{site}/from/{domain}"),
            Self::ForwardedOfDomain(domain) => format!("{site}/forwarded/{domain}"),
        }
    }
}

/// Whether a name from [`TrafficClass::store_key_at`] stands for all mail to a receiving site, rather than for one class of mail.
pub(super) fn is_key_for_all_mail(name: &str) -> bool {
    !name.contains('/')
}

impl fmt::Display for TrafficClass<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("mail"),
            Self::Forwarded => f.write_str("forwarded mail"),
            Self::OfDomain(domain) => write!(f, "mail from {domain}"),
            Self::ForwardedOfDomain(domain) => write!(f, "mail that {domain} forwards"),
        }
    }
}

/// A copy of a receiving site's pause record, taken when a queue began to wait for the end of that pause.
#[derive(Clone)]
pub(crate) struct AwaitedLimit {
    /// The store key of the awaited pause, from [`TrafficClass::store_key_at`].
    pub(crate) name: String,
    pub(crate) limit: SiteLimit,
}
