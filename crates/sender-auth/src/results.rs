//! The results of all checks, and the header field Authentication-Results. RFC 8601

use std::fmt;

use message::field::{FoldedField, split_field};
use serde::{Deserialize, Serialize};

use crate::dns::normal_name;
use crate::{Dkim, Dmarc, DnsFailure, Spf};

/// The result of a check. RFC 8601 §2.7
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AuthResult {
    /// There is no record or signature.
    #[default]
    None,
    /// The domain has authorised the message.
    Pass,
    /// The domain has not authorised the message.
    Fail,
    /// The domain has probably not authorised the message (SPF).
    SoftFail,
    /// The domain makes no statement about the sender (SPF).
    Neutral,
    /// A DNS lookup has failed.
    TempError,
    /// A record or a header field cannot be used.
    PermError,
}

impl AuthResult {
    /// The result as it is written in Authentication-Results.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Pass => "pass",
            Self::Fail => "fail",
            Self::SoftFail => "softfail",
            Self::Neutral => "neutral",
            Self::TempError => "temperror",
            Self::PermError => "permerror",
        }
    }
}

impl fmt::Display for AuthResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl From<DnsFailure> for AuthResult {
    fn from(_: DnsFailure) -> Self {
        Self::TempError
    }
}

/// What is known about the sender of a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Authentication {
    /// The SPF result for the return path.
    pub spf: Spf,
    /// The DKIM result for each signature, those that matter to DMARC first.
    pub dkim: Vec<Dkim>,
    /// The result for the ARC chain: none, pass or fail. It has no effect on DMARC.
    pub arc: AuthResult,
    /// The DMARC result for the domain in From.
    pub dmarc: Dmarc,
}

impl Authentication {
    /// Whether any domain has signed the message.
    pub fn has_dkim_pass(&self) -> bool {
        self.dkim.iter().any(|dkim| dkim.outcome == AuthResult::Pass)
    }

    /// The field Authentication-Results with its CRLF. Of the sender's text it has only well-formed names.
    pub fn field(&self, our_name: &str) -> String {
        let Self {
            spf,
            dkim,
            arc,
            dmarc,
        } = self;
        let mut field = format!("Authentication-Results: {our_name}");
        let mut add = |method: &str, outcome: AuthResult, reason: Option<&str>, names: &[(&str, &str)]| {
            let mut line = FoldedField::begin(&format!(";\r\n\t{method}={outcome}"));
            if let Some(reason) = reason {
                line.word(&format!("reason=\"{reason}\""));
            }
            for (property, name) in names {
                let name = normal_name(name);
                if !name.is_empty() {
                    line.word(&format!("{property}={name}"));
                }
            }
            field.push_str(line.end().trim_end());
        };
        let identity = if spf.is_helo { "smtp.helo" } else { "smtp.mailfrom" };
        add("spf", spf.outcome, None, &[(identity, &spf.domain)]);
        if dkim.is_empty() {
            add("dkim", AuthResult::None, None, &[]);
        }
        for it in dkim {
            add(
                "dkim",
                it.outcome,
                it.reason,
                &[("header.d", &it.domain), ("header.s", &it.selector)],
            );
        }
        let policy = if dmarc.outcome == AuthResult::Fail {
            dmarc.policy.as_str()
        } else {
            ""
        };
        add(
            "dmarc",
            dmarc.outcome,
            dmarc.reason,
            &[("header.from", &dmarc.domain), ("policy.dmarc", policy)],
        );
        add("arc", *arc, None, &[]);
        field + "\r\n"
    }
}

/// Writes a summary such as `spf=pass dkim=pass dmarc=pass arc=none`.
impl fmt::Display for Authentication {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let best = self
            .dkim
            .iter()
            .map(|dkim| dkim.outcome)
            .min_by_key(|it| *it != AuthResult::Pass);
        let (spf, dkim, dmarc) = (self.spf.outcome, best.unwrap_or_default(), self.dmarc.outcome);
        write!(f, "spf={spf} dkim={dkim} dmarc={dmarc} arc={}", self.arc)
    }
}

/// Whether a whole header field is an Authentication-Results that a reader could take for one of `our_name`. Such a field in
/// mail from outside must be removed. RFC 8601 §5
///
/// Readers disagree about comments, quotes and encoded words. So unless the field begins plainly with another name, our name
/// counts wherever it is.
pub fn claims_name(field: &[u8], our_name: &str) -> bool {
    let Some((_, value)) = split_field(field).filter(|(name, _)| name == b"authentication-results") else {
        return false;
    };
    let (ours, raw) = (normal_name(our_name), String::from_utf8_lossy(value));
    let first = raw
        .trim_ascii()
        .split([';', ' ', '\t', '\r'])
        .next()
        .unwrap_or_default();
    if normal_name(first.trim_matches('.')) == ours {
        return true;
    }
    if !normal_name(first).is_empty() {
        return false;
    }
    let text = search::decode::header_value(value).replace('\\', "");
    let is_separator =
        |it: char| it.is_whitespace() || (it.is_ascii() && !it.is_alphanumeric() && !"-.".contains(it));
    text.split(is_separator)
        .any(|word| normal_name(word.trim_matches('.')) == ours)
}
