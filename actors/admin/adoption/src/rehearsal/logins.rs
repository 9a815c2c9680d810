//! Who can log in.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{NewServer, THREADS};
use crate::{
    dovecot::{Admission, Dovecot},
    plan::Plan,
    program::in_parallel,
    site::Survey,
};

/// By address.
pub(super) struct Logins(BTreeMap<String, Admission>);

impl Logins {
    pub(super) fn ask(dovecot: &Dovecot, survey: &mut Survey) -> anyhow::Result<Self> {
        let admissions = dovecot.admissions(&Vec::from_iter(
            survey.users.iter().map(|user| user.login.as_str()),
        ))?;
        let unknown = survey.users.len().saturating_sub(admissions.len());
        if unknown > 0 {
            survey.plan.not_checked(
                "logins",
                format!(
                    "for {unknown} users, Dovecot cannot tell without the password whether they may log in"
                ),
            );
        }

        // A lookup also finds those whose hash no password matches.
        let mut logins = BTreeMap::new();
        for user in survey
            .users
            .iter()
            .filter(|user| user.has_password() || user.is_locked())
        {
            if let Some(admission) = admissions.get(&user.login) {
                logins.insert(user.address.clone(), *admission);
            }
        }
        Ok(Self(logins))
    }

    pub(super) fn compare(&self, new: &NewServer<'_>, plan: &mut Plan) -> anyhow::Result<()> {
        let due = new.due(self.0.iter());
        let accounts = in_parallel(&due, THREADS, |(address, _)| {
            new.server.look_up("account show", json!({"address": address}))
        });

        for ((address, old), account) in due.into_iter().zip(accounts) {
            let name = format!("login:{address}");
            let difference = match (old, account?.as_ref().is_some_and(can_log_in)) {
                (Admission::Allowed, false) => "it could log in, and cannot here; see account show",
                (Admission::Barred, true) => "it could not log in, and can here; use account suspend",
                _ => {
                    plan.observe(name);
                    continue;
                }
            };
            plan.impossible(name, difference);
        }
        Ok(())
    }
}

fn can_log_in(account: &Value) -> bool {
    let password = account.get("password").and_then(Value::as_str);
    account.get("suspended").is_none_or(Value::is_null)
        && password.is_some_and(|password| !password.starts_with("none"))
}
