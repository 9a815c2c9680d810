//! Asks the running Dovecot who may log in. That needs no password, and does not depend on how this command reads its databases.

use std::collections::BTreeMap;

use super::Dovecot;
use crate::program;

/// The exit code of `doveadm` for a user that does not exist.
const NO_USER: i32 = 67;
const LOOKED_UP_AT_ONCE: usize = 200;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Admission {
    Allowed,
    Barred,
}

impl Dovecot {
    /// By login. Those are missing of whom Dovecot cannot tell without their password, as with PAM.
    pub(crate) fn admissions(&self, logins: &[&str]) -> anyhow::Result<BTreeMap<String, Admission>> {
        let service = if self.is_2_4 {
            "protocol=imap"
        } else {
            "service=imap"
        };
        let mut admissions = BTreeMap::new();

        // One login comes first, and a failure ends it: some queries crash the SQLite driver of 2.3 at each lookup.
        let (first, others) = logins.split_at(logins.len().min(1));
        for part in std::iter::once(first).chain(others.chunks(LOOKED_UP_AT_ONCE)) {
            let command = self.command(
                "doveadm",
                &[&["auth", "lookup", "-x", service, "--"], part].concat(),
            );
            let output = program::ask(command, Vec::new())?;
            admissions.extend(parse(&String::from_utf8_lossy(
                &[output.stdout, output.stderr].concat(),
            )));
            if !matches!(output.status.code(), Some(0 | NO_USER)) {
                break;
            }
        }

        // A database that needs the password calls every user unknown.
        if !admissions
            .values()
            .any(|admission| *admission == Admission::Allowed)
        {
            admissions.clear();
        }
        Ok(admissions)
    }
}

fn parse(output: &str) -> Vec<(String, Admission)> {
    let mut found = Vec::new();
    for line in output.lines() {
        if let Some(login) = line.strip_prefix("passdb: ") {
            found.push((login.to_owned(), Admission::Allowed));
        } else if let Some(login) = line
            .strip_prefix("passdb lookup: user ")
            .and_then(|rest| rest.strip_suffix(" doesn't exist"))
        {
            found.push((login.to_owned(), Admission::Barred));
        } else if line.starts_with("  nologin")
            && let Some((_, admission)) = found.last_mut()
        {
            *admission = Admission::Barred;
        }
    }
    found
}
