//! Prints the answer of `domain check` for people. In a table, the long values would leave no room for the reasons.

use operation_schema::text::cell;
use serde_json::Value;

/// A line for each record, with its reason below unless it works. Failures come last, where they stay on the screen.
pub(super) fn summary(rows: &[Value]) -> String {
    let mut text = String::new();
    for result in ["works", "not checked", "fails"] {
        for row in rows.iter().filter(|row| row["result"] == result) {
            let [check, kind, name, reason, value] =
                ["check", "type", "name", "reason", "value"].map(|field| cell(&row[field], &Value::Null));
            text += &format!("{result:11}  {check:13}  {kind} {name}\n");
            if result != "works" {
                text += &format!("{:13}{reason}\n", "");
            }
            if result != "works" && (row["state"] == "missing" || row["state"] == "different") {
                text += &format!("{:13}should be: {value}\n", "");
            }
        }
    }
    text
}
