//! Turns rules into a Sieve script. What a user has typed occurs only in quoted strings, and neither `variables` nor
//! `encoded-character` is required, so nothing in it is interpreted.

use message::compose::{multipart, text_part};
use operation_schema::Problem;
use sieve::quote;
use store::record::script::{MailRule, MailRules, RuleAction, RuleField, VacationReply};

use crate::{annotation, search_filter, search_rules, vacation_audience, vacation_html};

const REQUIRE: &str =
    r#"require ["copy", "date", "fileinto", "mailbox", "relational", "special-use", "vacation"];"#;

const REQUIRE_FOR_SEARCHES: &str =
    r#"require ["body", "comparator-i;unicode-casemap", "environment", "imap4flags", "mime"];"#;

/// Tests for junk with a forged author, which no rule may take out of Junk.
const IS_FORGED: &str = r#"allof (exists "X-Angarium-Junk",
    header :contains "Authentication-Results" ["dmarc=fail", "dmarc=permerror"])"#;

/// Tests for junk, which search rules leave in Junk, and which would harm the reputation of this server if it were forwarded.
const IS_JUNK: &str = r#"anyof (exists "X-Angarium-Junk", header :matches "X-Angarium-Filter" "junk;*")"#;

/// Generates the Sieve script for all rules. The vacation reply and the keywords come first, because a rule that files a message
/// ends the run. The reply is not sent for mail that goes into Junk.
pub(crate) fn script(rules: &MailRules) -> Result<String, Problem> {
    let searches = search_rules::all(rules)?;
    let mut script = format!("{}{REQUIRE}\r\n", annotation::comments(rules));
    if !searches.is_empty() {
        script += &format!("{REQUIRE_FOR_SEARCHES}\r\n");
    }

    if let Some(reply) = &rules.vacation {
        let audience_test = vacation_audience::get(rules).test();
        if audience_test.is_some() {
            script += "require \"environment\";\r\n";
        }
        script += &vacation(reply, vacation_html::get(rules).as_deref(), audience_test);
    }

    let mut filing = String::new();
    for search in &searches {
        let test = search_filter::test(&search.filter)?;
        if !search.keywords.is_empty() {
            script += &format!("if {test} {{ addflag {}; }}\r\n", flags(&search.keywords));
        }
        if let Some(folder) = &search.folder {
            let folder = quote(folder);
            filing += &format!("if allof (not {IS_JUNK}, {test}) {{ fileinto :create {folder}; stop; }}\r\n");
        }
    }

    let (forwarding, others): (Vec<_>, _) = rules.rules.iter().partition(|it| it.field == RuleField::NotJunk);
    script.extend(forwarding.into_iter().chain(others).map(rule));
    Ok(script + &filing)
}

/// Keywords of JMAP as a list of IMAP's flags. RFC 8621 §4.1.1
fn flags(keywords: &[String]) -> String {
    let flags = keywords
        .iter()
        .map(|keyword| match keyword.to_ascii_lowercase().as_str() {
            "$answered" => r"\Answered",
            "$draft" => r"\Draft",
            "$flagged" => r"\Flagged",
            "$seen" => r"\Seen",
            _ => keyword.as_str(),
        });
    quote(&Vec::from_iter(flags).join(" "))
}

fn vacation(reply: &VacationReply, html: Option<&str>, audience_test: Option<String>) -> String {
    let mut tests = "true".to_owned();
    for (relation, time) in ["ge", "lt"].into_iter().zip(reply.period()) {
        if let Some(time) = time {
            let time = quote(&time.rfc3339());
            tests += &format!(r#", currentdate :zone "+0000" :value "{relation}" "iso8601" {time}"#);
        }
    }
    // The test of the audience comes last, so that no address book is searched outside of the period.
    tests.extend(audience_test.map(|test| format!(", {test}")));
    let subject = reply
        .subject
        .as_deref()
        .map(|subject| format!(" :subject {}", quote(subject)));
    let subject = subject.unwrap_or_default();
    let reason = match html {
        Some(html) => format!(":mime {}", quote(&alternative(&reply.text, html))),
        None => quote(&reply.text),
    };
    format!("if allof ({tests}) {{ vacation :days 7{subject} {reason}; }}\r\n")
}

/// A MIME entity with both forms, in ASCII.
fn alternative(text: &str, html: &str) -> String {
    let parts = vec![
        text_part("Content-Type: text/plain; charset=utf-8\r\n", text),
        text_part("Content-Type: text/html; charset=utf-8\r\n", html),
    ];
    String::from_utf8_lossy(&multipart("multipart/alternative", "", parts)).into_owned()
}

fn rule(rule: &MailRule) -> String {
    let value = quote(&rule.value);
    let address = |fields| match rule.value.strip_prefix('@') {
        Some(domain) => format!("address :domain :is {fields} {}", quote(domain)),
        None => format!("address :is {fields} {value}"),
    };
    let test = match rule.field {
        RuleField::From => address(r#""from""#),
        RuleField::To => address(r#"["to", "cc"]"#),
        RuleField::Subject => format!(r#"header :contains "subject" {value}"#),
        RuleField::List => format!(r#"header :contains "list-id" {value}"#),
        RuleField::NotJunk => format!("not {IS_JUNK}"),
    };
    let unless_forged = format!("allof ({test}, not {IS_FORGED})");
    let (test, target) = match &rule.action {
        RuleAction::Junk => (test, r#":specialuse "\\Junk" :create "Junk""#.to_owned()),
        RuleAction::NeverJunk => (unless_forged, quote("INBOX")),
        RuleAction::Folder(name) => (unless_forged, format!(":create {}", quote(name))),
        RuleAction::Forward { to, keep: true } => {
            return format!("if {test} {{ redirect :copy {}; }}\r\n", quote(to));
        }
        RuleAction::Forward { to, .. } => {
            return format!("if {test} {{ redirect {}; stop; }}\r\n", quote(to));
        }
    };
    format!("if {test} {{ fileinto {target}; stop; }}\r\n")
}
