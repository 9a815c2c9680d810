//! Turns rules into a Sieve script. What a user has typed occurs only in quoted strings, and neither `variables` nor
//! `encoded-character` is required, so nothing in it is interpreted.

use sieve::quote;
use store::record::script::{MailRule, MailRules, RuleAction, RuleField, VacationReply};

const REQUIRE: &str = r#"require ["date", "fileinto", "mailbox", "relational", "special-use", "vacation"];"#;

/// Tests for junk with a forged author, which no rule may take out of Junk.
const IS_FORGED: &str = r#"allof (exists "X-Angarium-Junk",
    header :contains "Authentication-Results" ["dmarc=fail", "dmarc=permerror"])"#;

/// The reply comes first, because a rule that matches ends the run. It is not sent for mail that goes into Junk.
pub(crate) fn script(rules: &MailRules) -> String {
    let mut script = format!("{REQUIRE}\r\n");
    script.extend(rules.vacation.iter().map(vacation));
    script.extend(rules.rules.iter().map(rule));
    script
}

fn vacation(reply: &VacationReply) -> String {
    let mut tests = "true".to_owned();
    for (relation, day) in [("ge", &reply.first_day), ("le", &reply.last_day)] {
        if let Some(day) = day {
            let (zone, day) = (quote(&reply.zone), quote(day));
            tests += &format!(r#", currentdate :zone {zone} :value "{relation}" "date" {day}"#);
        }
    }
    let subject = reply
        .subject
        .as_deref()
        .map(|subject| format!(" :subject {}", quote(subject)));
    let (subject, text) = (subject.unwrap_or_default(), quote(&reply.text));
    format!("if allof ({tests}) {{ vacation :days 7{subject} {text}; }}\r\n")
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
    };
    let unless_forged = format!("allof ({test}, not {IS_FORGED})");
    let (test, target) = match &rule.action {
        RuleAction::Junk => (test, r#":specialuse "\\Junk" :create "Junk""#.to_owned()),
        RuleAction::NeverJunk => (unless_forged, quote("INBOX")),
        RuleAction::Folder(name) => (unless_forged, format!(":create {}", quote(name))),
    };
    format!("if {test} {{ fileinto {target}; stop; }}\r\n")
}
