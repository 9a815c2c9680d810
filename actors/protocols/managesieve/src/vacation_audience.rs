//! Who gets the vacation reply. This audience is stored as a comment (annotation) in the Sieve script of the account's rules, and
//! enforced by a test in that script.
//!
//! A version without audiences finds that test false, and sends no reply. But it would drop the test when it saves the rules, so
//! an audience can be limited only when all nodes have `FORMAT_LEVEL`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::record::script::MailRules;

use crate::annotation;

const NAME: &str = "vacation-audience";

/// The format level of a cluster whose nodes all keep the audience of a vacation reply.
pub(crate) const FORMAT_LEVEL: u32 = 11;

const IS_COLLEAGUE: &str = r#"environment :is "vnd.angarium.from-colleague" "true""#;
const IS_CONTACT: &str = r#"environment :is "vnd.angarium.from-contact" "true""#;

/// Who gets a vacation reply. Each audience includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Audience {
    /// Accounts of the same tenant.
    Colleagues,
    /// Colleagues, and the addresses in the account's own address books.
    Contacts,
    /// Every sender.
    Everybody,
}

impl Audience {
    /// The senders that this audience includes, in words for the description of a change.
    pub(crate) fn in_words(self) -> &'static str {
        match self {
            Self::Colleagues => "colleagues",
            Self::Contacts => "colleagues and contacts",
            Self::Everybody => "everybody",
        }
    }

    /// The Sieve test that a sender must pass, which needs the extension `environment`.
    pub(crate) fn test(self) -> Option<String> {
        match self {
            Self::Colleagues => Some(IS_COLLEAGUE.to_owned()),
            Self::Contacts => Some(format!("anyof ({IS_COLLEAGUE}, {IS_CONTACT})")),
            Self::Everybody => None,
        }
    }
}

/// The audience of the reply, whether that is turned on or off.
#[must_use]
pub fn get(rules: &MailRules) -> Audience {
    if rules.annotation(NAME).is_none() {
        return Audience::Everybody;
    }
    match annotation::get(rules, NAME).as_deref() {
        Some("contacts") => Audience::Contacts,
        // An unknown word is from a later version, and must not widen the audience.
        _ => Audience::Colleagues,
    }
}

/// Replaces the audience. The rest of the script is made anew when the rules are saved.
pub fn set(rules: &mut MailRules, audience: Audience) {
    let word = match audience {
        Audience::Colleagues => Some("colleagues"),
        Audience::Contacts => Some("contacts"),
        Audience::Everybody => None,
    };
    annotation::set(rules, NAME, word);
}
