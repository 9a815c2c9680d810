//! Formats the answer of `domain check` for a terminal. The usual table is not used, because the long record values would leave no
//! room for the reasons.

use directory::dns::DnsState;
use operation_schema::text::cell;
use serde::de::DeserializeOwned;
use serde_json::Value;
use shell::{CheckResult, Purpose};

/// The machine-readable codes in one row of the answer. A field is `None` if the server has sent a code that this version does not
/// know.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Codes {
    pub(super) state: Option<DnsState>,
    pub(super) purpose: Option<Purpose>,
    pub(super) result: Option<CheckResult>,
}

impl Codes {
    pub(super) fn of(row: &Value) -> Self {
        if row.get("state_code").is_none() {
            return Self::of_released_texts(row);
        }
        Self {
            state: read_code(&row["state_code"]),
            purpose: read_code(&row["check_code"]),
            result: read_code(&row["result"]),
        }
    }

    /// Derives the codes from the English texts of a row. That is needed for a running server of version 1.1.0 or earlier, which sends
    /// only `result` as a code.
    fn of_released_texts(row: &Value) -> Self {
        Self {
            state: row["state"].as_str().and_then(DnsState::from_released_text),
            purpose: row["check"].as_str().and_then(Purpose::from_released_text),
            result: read_code(&row["result"]),
        }
    }
}

fn read_code<T: DeserializeOwned>(code: &Value) -> Option<T> {
    T::deserialize(code).ok()
}

/// Formats one line for each DNS record, with the reason below it unless the check has passed. Failures come last, so that they stay
/// on the screen.
pub(super) fn summary(rows: &[Value]) -> String {
    let mut rows = Vec::from_iter(rows.iter().map(|row| (Codes::of(row), row)));
    rows.retain(|(codes, _)| codes.result.is_some());
    rows.sort_by_key(|(codes, _)| codes.result);

    let mut text = String::new();
    for (codes, row) in rows {
        let [result, check, kind, name, reason, value] =
            ["result", "check", "type", "name", "reason", "value"]
                .map(|field| cell(&row[field], &Value::Null));
        text += &format!("{result:11}  {check:13}  {kind} {name}\n");
        if codes.result == Some(CheckResult::Works) {
            continue;
        }

        text += &format!("{:13}{reason}\n", "");
        if codes.state.is_some_and(DnsState::is_wrong) {
            text += &format!("{:13}should be: {value}\n", "");
        }
    }
    text
}

/// The closing sentence, which names the failed checks and the checks that could not be made. An unknown result from a later version
/// counts as not checked.
pub(super) fn conclusion(rows: &[Value]) -> String {
    let mut failing = Vec::new();
    let mut unchecked = Vec::new();
    for row in rows {
        let names = match Codes::of(row).result {
            Some(CheckResult::Works) => continue,
            Some(CheckResult::Fails) => &mut failing,
            Some(CheckResult::NotChecked) | None => &mut unchecked,
        };
        let name = cell(&row["check"], &Value::Null);
        if !names.contains(&name) {
            names.push(name);
        }
    }

    // If a DNS lookup got no answer, the command fails even though no single check has failed.
    let is_unanswered = rows
        .iter()
        .any(|row| Codes::of(row).state == Some(DnsState::NotChecked));

    let mut text = if !failing.is_empty() {
        format!("Fails: {}.", failing.join(", "))
    } else if is_unanswered {
        "Fails: DNS records cannot be looked up.".to_owned()
    } else if unchecked.is_empty() {
        "Everything works.".to_owned()
    } else {
        "No check fails.".to_owned()
    };
    if !unchecked.is_empty() {
        text += &format!(
            " Not checked: {}. The reasons above say how to check that.",
            unchecked.join(", ")
        );
    }
    if !is_unanswered && rows.iter().any(|row| row["only_resolver"] == true) {
        text += " The name servers of the domain could not be asked: the records are from the resolver, and may be old.";
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn row(name: &str, state_code: &str, result: &str) -> Value {
        json!({
            "name": name, "type": "A", "value": "192.0.2.1", "result": result,
            "state": "xyzzy", "check": "plugh", "reason": "frob",
            "state_code": state_code, "check_code": "outgoing",
        })
    }

    #[test]
    fn a_code_with_any_text_is_read_like_the_released_text() {
        let expected = Codes {
            state: Some(DnsState::NotChecked),
            purpose: Some(Purpose::Outgoing),
            result: Some(CheckResult::NotChecked),
        };
        let released = json!({"state": "not checked", "check": "outgoing mail", "result": "not checked"});
        assert_eq!(Codes::of(&released), expected);
        assert_eq!(Codes::of(&row("a", "not-checked", "not checked")), expected);
    }

    #[test]
    fn the_conclusion_names_what_was_not_checked() {
        let works = row("a", "published", "works");
        assert_eq!(conclusion(std::slice::from_ref(&works)), "Everything works.");
        for result in ["not checked", "of a later version"] {
            let text = conclusion(&[works.clone(), row("b", "published", result)]);
            assert!(text.starts_with("No check fails. Not checked: plugh."), "{text}");
        }
        assert_eq!(
            conclusion(&[works, row("b", "missing", "fails")]),
            "Fails: plugh."
        );
    }

    #[test]
    fn the_conclusion_says_who_has_not_answered() {
        let text = conclusion(&[row("a", "not-checked", "not checked")]);
        assert!(
            text.starts_with("Fails: DNS records cannot be looked up."),
            "{text}"
        );

        let mut cached = row("a", "published", "works");
        cached["only_resolver"] = true.into();
        assert!(conclusion(&[cached]).ends_with("from the resolver, and may be old."));
    }

    #[test]
    fn the_summary_follows_the_codes() {
        let rows = [
            row("a", "missing", "fails"),
            row("b", "not-checked", "not checked"),
            row("c", "published", "works"),
        ];
        let text = summary(&rows);
        let lines = Vec::from_iter(text.lines().map(str::trim));
        assert_eq!(
            lines,
            [
                "works        plugh          A c",
                "not checked  plugh          A b",
                "frob",
                "fails        plugh          A a",
                "frob",
                "should be: 192.0.2.1",
            ]
        );
    }
}
