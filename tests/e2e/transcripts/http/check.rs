//! Compares a response with an `S` line.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail};
use serde_json::Value;

use super::{
    response::Response,
    steps::first_word,
    text::{ANY, Values, Variables, is_wildcard, matches, shown},
    tree::Tree,
};

/// What stands for no value at all.
const NONE: &str = "(none)";

/// Properties of iCalendar and vCard that each change may touch.
const STAMPS: [&str; 4] = ["DTSTAMP", "LAST-MODIFIED", "REV", "SEQUENCE"];

/// Returns what the line captures.
pub(super) fn check(line: &str, response: &mut Response, variables: &Variables) -> Result<Values> {
    let (subject, (operator, expected)) = match first_word(line) {
        _ if line.starts_with(['{', '[']) => ("/", ("like", line)),
        (status, "") => ("status", ("=", status)),
        (subject, rest) => (subject, first_word(rest)),
    };

    let found = select(subject, response, variables)?;
    let Some(captured) = compare(&found, operator, expected)? else {
        let found = if found.is_empty() { NONE } else { &found.join(", ") };
        bail!(
            "\n  expected: {}\n  actual:   {}\n  response: {}",
            shown(&format!("{subject} {operator} {expected}")),
            shown(found),
            shown(&response.summary())
        );
    };

    if subject == "status" {
        response.is_unexpected = false;
    }
    Ok(captured)
}

fn select(subject: &str, response: &Response, variables: &Variables) -> Result<Vec<String>> {
    if subject.starts_with('/') {
        return response.tree.select(subject);
    }

    Ok(match subject.split_once(':').unwrap_or(("", subject)) {
        ("", "status") => vec![response.status.clone()],
        ("", "body") => vec![response.body.clone()],
        ("variable", name) => vec![variables.get(name)?.to_owned()],
        ("changed", variable) => {
            let before = Tree::of_lines(variables.get(variable)?);
            let [before, now] = [&before, &response.tree].map(|tree| {
                let lines = tree.children.iter().filter(|line| !STAMPS.contains(&&*line.name));
                lines.map(|line| line.text.clone()).collect::<BTreeSet<_>>()
            });
            before.symmetric_difference(&now).cloned().collect()
        }
        (name, "") => {
            let fields = response.fields.iter();
            let named = fields.filter(|(known, _)| known.eq_ignore_ascii_case(name));
            named.map(|(_, value)| value.clone()).collect()
        }
        _ => bail!("an unknown subject {subject}"),
    })
}

/// What is captured, if the values are as expected.
fn compare(found: &[String], operator: &str, expected: &str) -> Result<Option<Values>> {
    let containing = |text: &String| matches(&format!("{ANY}{expected}{ANY}"), text);

    let holds = match (operator, found) {
        ("=" | "~", []) => expected == NONE,
        ("=" | "~", [one]) => return equal(expected, one),
        ("=" | "~", _) => return equal_lists(expected, found, operator == "="),
        ("like", [one]) => return Ok(json_matches(&json(expected)?, &json(one)?, false)),
        ("has", _) => return Ok(found.iter().find_map(containing)),
        ("lacks", [_, ..]) => found.iter().all(|text| containing(text).is_none()),
        ("!=", [one]) => equal(expected, one)?.is_none(),
        ("count", _) => return Ok(matches(expected, &found.len().to_string())),
        ("repeats", [one]) => {
            let (count, text) = first_word(expected);
            one.matches(text).count() == count.parse::<usize>()?
        }
        (">=", [one]) => one.parse::<u64>()? >= expected.parse::<u64>()?,
        ("<=", [one]) => one.parse::<u64>()? <= expected.parse::<u64>()?,
        ("like" | "lacks" | "!=" | "repeats" | ">=" | "<=", _) => false,
        _ => bail!("an unknown operator {operator}"),
    };
    Ok(holds.then(Values::new))
}

fn equal(pattern: &str, text: &str) -> Result<Option<Values>> {
    if pattern.starts_with(['{', '[']) {
        return Ok(json_matches(&json(pattern)?, &json(text)?, true));
    }
    Ok(matches(pattern, text))
}

fn equal_lists(patterns: &str, found: &[String], is_ordered: bool) -> Result<Option<Values>> {
    let mut left: Vec<_> = found.iter().collect();
    let mut captured = Values::new();
    for pattern in patterns.split(", ") {
        let candidates = if is_ordered { 1 } else { left.len() };
        let mut matching = None;
        for (index, text) in left.iter().enumerate().take(candidates) {
            if let Some(more) = equal(pattern, text)? {
                captured.extend(more);
                matching = Some(index);
                break;
            }
        }

        let Some(index) = matching else {
            return Ok(None);
        };
        left.remove(index);
    }
    Ok(left.is_empty().then_some(captured))
}

/// JSON in which the transcript's escapes have become line ends.
pub(super) fn json(text: &str) -> Result<Value> {
    let escaped = text.replace('\r', "\\r").replace('\n', "\\n");
    serde_json::from_str(&escaped).with_context(|| format!("not JSON: {}", shown(text)))
}

/// Unless the match is exact, an object may have more members than a pattern that is not empty.
fn json_matches(pattern: &Value, value: &Value, is_exact: bool) -> Option<Values> {
    let mut captured = Values::new();
    let holds = match (pattern, value) {
        (Value::String(pattern), Value::String(text)) => return matches(pattern, text),
        (Value::String(pattern), _) if is_wildcard(pattern) && !value.is_null() => {
            return matches(pattern, &value.to_string());
        }
        (Value::Array(patterns), Value::Array(items)) => {
            for (pattern, item) in patterns.iter().zip(items) {
                captured.extend(json_matches(pattern, item, is_exact)?);
            }
            patterns.len() == items.len()
        }
        (Value::Object(patterns), Value::Object(members)) => {
            for (name, pattern) in patterns {
                captured.extend(json_matches(pattern, members.get(name)?, is_exact)?);
            }
            patterns.len() == members.len() || !(is_exact || patterns.is_empty())
        }
        _ => pattern == value,
    };
    holds.then_some(captured)
}

/// A check that cannot fail would make every transcript pass.
#[test]
fn wrong_expectations_fail() -> Result<()> {
    let body = r#"{"ids": ["a", "b"], "set": {"x": true, "y": true}, "n": 7, "no": null, "text": "a*c"}"#;
    let variables = Variables::default();
    let holds = |line: &str| {
        let mut response = Response::of_json("ok", true, &json(body).unwrap());
        let line = variables.expand(line, &Values::new()).unwrap();
        check(&line, &mut response, &variables).is_ok()
    };

    for (right, wrong) in [
        ("ok", "forbidden"),
        (r#"{"set": {"x": true}}"#, r#"{"set": {}}"#),
        (r#"{"no": null}"#, r#"{"missing": null}"#),
        (r#"{"n": "${n=}"}"#, r#"{"no": "*"}"#),
        (r#"{"n": 7}"#, r#"{"n": "7"}"#),
        (r#"{"ids": ["a", "*"]}"#, r#"{"ids": ["a"]}"#),
        (r#"/set = {"y": true, "x": true}"#, r#"/set = {"x": true}"#),
        ("/ids/* = a, b", "/ids/* = b, a"),
        ("/ids/* ~ b, a", "/ids/* ~ a, a"),
        ("/ids/* = *, *", "/ids/* = *"),
        ("/missing = (none)", "/missing = *"),
        ("//*[.=true]/#name = x, y", "//*[.=false]/#name = x, y"),
        ("/set(x,z) = true -", "/set(x,z) = true"),
        (r"/text = a\x2ac", r"/ids/0 = \x2a"),
        ("/text has c", "/text has d"),
        ("/text lacks d", "/missing lacks d"),
        ("/n != 8", "/n != 7"),
        ("/ids/* count 2", "/ids/* count 1"),
        ("body repeats 2 true", "body repeats 1 true"),
        ("/n >= 7", "/n <= 6"),
    ] {
        assert!(holds(right), "{right}");
        assert!(!holds(wrong), "{wrong}");
    }
    Ok(())
}
