//! The HTML form of the vacation reply. RFC 8621 §8
//!
//! The record of rules has no field for it. It is a comment on the first line of their script, in base64, so the record stays
//! readable for every version that shares a store or a cluster.

use base64ct::{Base64, Encoding};
use store::record::script::{MailRules, VacationReply};

const COMMENT: &str = "# vacation-html ";

/// The HTML of the reply, whether that is turned on or off.
#[must_use]
pub fn get(rules: &MailRules) -> Option<String> {
    let encoded = rules.source.lines().next()?.strip_prefix(COMMENT)?;
    String::from_utf8(Base64::decode_vec(encoded).ok()?).ok()
}

/// Replaces or removes it. The rest of the script is made anew when the rules are saved.
pub fn set(rules: &mut MailRules, html: Option<&str>) {
    if get(rules).as_deref() != html {
        rules.source = html.map(comment).unwrap_or_default();
    }
}

/// Sets or deletes the reply for a client that knows only text. The HTML stays as long as the text does.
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
    rules.vacation = reply;
    if text(rules) != before {
        set(rules, None);
    }
}

pub(crate) fn comment(html: &str) -> String {
    format!("{COMMENT}{}\r\n", Base64::encode_string(html.as_bytes()))
}
