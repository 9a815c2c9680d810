//! Who can log in, by which names, and from where.

use serde_json::{Value, json};

use super::{NewServer, THREADS};
use crate::{
    dovecot::{Admission, User},
    plan::Plan,
    program::in_parallel,
    server::strings,
    site::Survey,
    step::Step,
};

pub(super) struct Logins {
    users: Vec<User>,
    /// Each further name that Dovecot has turned into a user, with the address of that user.
    names: Vec<(String, String)>,
}

impl Logins {
    /// Collects the logins from the survey, which has asked Dovecot already.
    pub(super) fn of(survey: &mut Survey) -> Self {
        let unknown = survey
            .users
            .iter()
            .filter(|user| user.admission == Admission::Unknown)
            .count();
        if unknown > 0 {
            survey.plan.not_checked(
                "logins",
                format!(
                    "for {unknown} users, Dovecot cannot tell without the password whether they may log in"
                ),
            );
        }

        // Leave out the users whose hash no password matches, although a lookup finds them.
        let mut users = survey.users.clone();
        users.retain(|user| {
            user.lacks_password()
                || user.admission != Admission::Unknown && (user.has_password() || user.is_locked())
        });

        let mut names = Vec::new();
        for (_, step) in &survey.plan.steps {
            if let Step::LoginName { address, name } = step {
                names.push((name.clone(), address.clone()));
            }
        }
        Self { users, names }
    }

    pub(super) fn compare(&self, new: &NewServer<'_>, plan: &mut Plan) -> anyhow::Result<()> {
        let users = new.due(self.users.iter());
        let accounts = in_parallel(&users, THREADS, |user| {
            new.server
                .look_up("account show", json!({"address": user.address}))
        });
        for (user, account) in users.into_iter().zip(accounts) {
            compare_account(plan, user, &account?.unwrap_or_default());
        }

        let names = new.due(self.names.iter());
        let lists = in_parallel(&names, THREADS, |(_, address)| {
            new.server
                .look_up("account login-name list", json!({"address": address}))
        });
        for ((name, address), list) in names.into_iter().zip(lists) {
            let list = list?.unwrap_or_default();
            let row = list
                .as_array()
                .into_iter()
                .flatten()
                .find(|row| row.get("name").is_some_and(|other| other == name));

            if row.and_then(|row| row.get("logs_in")) == Some(&Value::Bool(true)) {
                plan.observe(format!("login:{name}"));
            } else {
                plan.impossible(
                    format!("login:{name}"),
                    format!("{address} could log in as {name}, and cannot here; use account login-name add {address} {name}"),
                );
            }
        }
        Ok(())
    }
}

/// Compares a user's login on the old site with the account on the new server. `account` is the answer of `account show`, or null.
fn compare_account(plan: &mut Plan, user: &User, account: &Value) {
    let address = &user.address;
    let name = format!("login:{address}");
    let item_of_user = |what: &str| format!("user:{}{what}", user.login);
    let has_networks = !strings(account.get("password_networks")).is_empty();

    let difference = match (user.admission, can_log_in(account)) {
        (_, false) if user.lacks_password() => {
            let detail = "the user cannot log in here, because the hash of the password cannot be read; \
                          connect the directory, give the hash with --logins FILE, or use account invite";
            plan.impossible(item_of_user(""), detail);
            return;
        }
        (Admission::Unknown, _) => return,
        (Admission::Allowed | Admission::FromSomeNetworks, false) => {
            format!("{address} could log in, and cannot here; see account show {address}")
        }
        (Admission::Barred, true) => {
            format!("{address} could not log in, and can here; use account suspend {address}")
        }
        (Admission::FromSomeNetworks, true) if !has_networks => format!(
            "{address} could log in only from some networks, and can from any here; use account set {address} --password-networks LIST"
        ),
        _ => {
            plan.observe(name);
            if user.admission == Admission::FromSomeNetworks {
                plan.observe(item_of_user("/allow_nets"));
            }
            if user.is_barred_from("smtp")
                && account.get("sending").is_some_and(|sending| sending == "banned")
            {
                plan.observe(item_of_user("/no-smtp"));
            }
            return;
        }
    };
    plan.impossible(name, difference);
}

pub(super) fn can_log_in(account: &Value) -> bool {
    let password = account.get("password").and_then(Value::as_str);
    account.get("suspended").is_none_or(Value::is_null)
        && password.is_some_and(|password| !password.starts_with("none"))
}
