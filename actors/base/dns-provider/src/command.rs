//! A program of the operator, called as `PROGRAM list|add|delete ZONE NAME TYPE [VALUE TTL]`.

use std::{path::PathBuf, process::Command};

use operation_schema::Problem;
use runtime::program::program_output;

use crate::{Answer, Provider, RecordSet, canonical};

/// In bytes: as much as a DNS message holds.
const MAX_OUTPUT: u64 = 64 << 10;

pub(crate) struct Program(pub(crate) PathBuf);

impl Program {
    async fn run(&self, action: &str, set: &RecordSet<'_>, value: Option<&str>) -> Result<String, Problem> {
        let mut command = Command::new(&self.0);
        command.args([action, set.zone.as_str(), set.name, set.kind]);
        if let Some(value) = value {
            command.args([value, &set.ttl.to_string()]);
        }

        let output = program_output(command, MAX_OUTPUT)
            .await
            .map_err(|error| Problem::failed(format!("{}: {error}", self.0.display())))?;
        Ok(String::from_utf8_lossy(&output).into_owned())
    }
}

impl Provider for Program {
    fn list<'a>(&'a self, set: &'a RecordSet<'a>) -> Answer<'a, Vec<String>> {
        Box::pin(async move {
            let output = self.run("list", set, None).await?;
            let lines = output.lines().map(str::trim).filter(|line| !line.is_empty());
            Ok(lines.map(|line| canonical(set.kind, &unquoted(line))).collect())
        })
    }

    fn change<'a>(
        &'a self,
        set: &'a RecordSet<'a>,
        add: &'a [String],
        delete: &'a [String],
    ) -> Answer<'a, ()> {
        Box::pin(async move {
            let mut steps = [("add", add), ("delete", delete)];
            // A name can have only one alias.
            if set.kind == "CNAME" {
                steps.reverse();
            }

            for (action, values) in steps {
                for value in values {
                    self.run(action, set, Some(value)).await?;
                }
            }
            Ok(())
        })
    }
}

/// Tools such as dig print a text in quoted parts.
fn unquoted(line: &str) -> String {
    match line.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(parts) => parts.replace("\" \"", "").replace("\\;", ";"),
        None => line.to_owned(),
    }
}
