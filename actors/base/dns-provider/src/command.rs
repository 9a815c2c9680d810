//! A program of the operator, called as `PROGRAM list|add|delete ZONE NAME TYPE [VALUE TTL]`.

use std::{path::PathBuf, process::Command};

use operation_schema::Problem;
use runtime::program::program_output;

use crate::{
    provider::{Answer, Edit, Listed, Provider, RecordSet},
    spelling::from_api,
};

/// The most output that is read from the program, in bytes: the size of the largest DNS message.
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
    fn list<'a>(&'a mut self, set: &'a RecordSet<'a>) -> Answer<'a, Vec<Listed>> {
        Box::pin(async move {
            let output = self.run("list", set, None).await?;
            let lines = output.lines().map(str::trim).filter(|line| !line.is_empty());
            Ok(set.distinct_records(lines.map(|line| from_api(set.kind, line))))
        })
    }

    fn change<'a>(&'a mut self, set: &'a RecordSet<'a>, edit: &'a Edit) -> Answer<'a, ()> {
        Box::pin(async move {
            // Delete first. Only a CNAME is deleted and added in the same edit, and a name can have only one CNAME.
            for record in &edit.delete {
                self.run("delete", set, Some(&record.value)).await?;
            }
            for value in &edit.add {
                self.run("add", set, Some(value)).await?;
            }
            Ok(())
        })
    }

    fn can_replace(&self) -> bool {
        false
    }
}
