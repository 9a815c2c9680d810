//! Annotations: texts that belong to an account's mail rules, but have no field in the stored record. They are kept as [comments at the
//! top of its script](MailRules::annotations), in base64.

use base64ct::{Base64, Encoding};
use store::record::script::MailRules;

pub(crate) fn get(rules: &MailRules, name: &str) -> Option<String> {
    String::from_utf8(Base64::decode_vec(rules.annotation(name)?).ok()?).ok()
}

/// Replaces or removes the annotation with this name. The rest of the script is made anew when the rules are saved.
pub(crate) fn set(rules: &mut MailRules, name: &str, text: Option<&str>) {
    if get(rules, name).as_deref() == text {
        return;
    }

    let encoded = text.map(|text| Base64::encode_string(text.as_bytes()));
    let mut all = Vec::from_iter(rules.annotations().filter(|(other, _)| *other != name));
    all.extend(encoded.as_deref().map(|value| (name, value)));
    // The HTML of the vacation reply comes first, because earlier versions look for it only in the script's first line.
    all.sort_by_key(|(name, _)| *name != crate::vacation_html::NAME);
    rules.source = all.into_iter().map(comment).collect();
}

/// The comment lines with the rules' annotations (texts without a field of their own), with which the generated script must begin.
pub(crate) fn comments(rules: &MailRules) -> String {
    rules.annotations().map(comment).collect()
}

fn comment((name, value): (&str, &str)) -> String {
    format!("# {name} {value}\r\n")
}
