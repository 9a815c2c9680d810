//! The HTML form of the vacation reply, which is stored as a comment (annotation) in the Sieve script of the account's rules. RFC 8621 §8

use store::record::script::{MailRules, VacationReply};

use crate::{
    annotation,
    vacation_audience::{self, Audience},
};

pub(crate) const NAME: &str = "vacation-html";

/// The HTML of the reply, whether that is turned on or off.
#[must_use]
pub fn get(rules: &MailRules) -> Option<String> {
    annotation::get(rules, NAME)
}

/// Replaces or removes the HTML of the vacation reply. The rest of the script is made anew when the rules are saved.
pub fn set(rules: &mut MailRules, html: Option<&str>) {
    annotation::set(rules, NAME, html);
}

/// Sets or deletes the reply for a client that knows only text. The HTML stays as long as the text does, and the audience as
/// long as there is a reply.
pub fn replace_reply(rules: &mut MailRules, reply: Option<VacationReply>) {
    let text = |rules: &MailRules| {
        Some(
            rules
                .vacation
                .as_ref()
                .or(rules.disabled_vacation.as_ref())?
                .text
                .clone(),
        )
    };
    let before = text(rules);
    // A reply that was turned off is replaced, too. It would otherwise come back later, with the audience of the new one.
    if reply.is_some() {
        rules.disabled_vacation = None;
    }
    rules.vacation = reply;
    if text(rules) != before {
        set(rules, None);
    }
    if text(rules).is_none() {
        vacation_audience::set(rules, Audience::Everybody);
    }
}
