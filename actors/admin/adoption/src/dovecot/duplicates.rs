//! The logins that Dovecot lists, but that are no accounts of their own.

use std::collections::{BTreeMap, BTreeSet};

use super::{Dovecot, User, field};
use crate::plan::Plan;

impl Dovecot {
    pub(super) fn leave_out_duplicates(
        &self,
        plan: &mut Plan,
        users: &mut Vec<User>,
        masters: &BTreeSet<String>,
    ) {
        leave_out_placeholders(plan, users, masters);

        let locations = ["mail_location", "mail_path", "mail_inbox_path"]
            .map(|name| self.get(name))
            .concat();
        let depends_on_name = locations.replace("%h", "").replace("%{home}", "").contains('%');
        if self.has_system_users() && !locations.is_empty() && !depends_on_name {
            leave_out_second_names(plan, users);
        }
        leave_out_collisions(plan, users);
    }
}

/// Unix users with the same id and home have one mailbox. Virtualmin makes `alice-example.org` beside `alice@example.org`.
fn leave_out_second_names(plan: &mut Plan, users: &mut Vec<User>) {
    let mut candidates = Vec::from_iter(
        users
            .iter()
            .filter(|user| user.fields.contains_key("system_groups_user")),
    );
    candidates.sort_by_key(|user| (!user.has_password(), !user.login.contains('@')));

    let mut owners = BTreeMap::new();
    let mut second_names = BTreeSet::new();
    for user in candidates {
        let login = &user.login;
        let owner = *owners
            .entry(["uid", "home", "mail"].map(|name| field(&user.fields, name)))
            .or_insert(login);
        if owner == login {
            continue;
        }

        second_names.insert(login.clone());
        if user.has_password() {
            plan.impossible(
                "logins:unlisted",
                format!("{login} is a second name, so its user must log in as {owner}"),
            );
        } else {
            plan.changed(
                format!("user:{login}"),
                format!("it is a second name of {owner}, and gets no account"),
            );
        }
    }
    users.retain(|user| !second_names.contains(&user.login));
}

/// Some sites list master users and catch-alls, so that a lookup finds them.
fn leave_out_placeholders(plan: &mut Plan, users: &mut Vec<User>, masters: &BTreeSet<String>) {
    for user in users.extract_if(.., |user| {
        user.login.starts_with('@') || user.password.is_none() && masters.contains(&user.login.to_lowercase())
    }) {
        plan.changed(
            format!("user:{}", user.login),
            "it is a catch-all or a master user, and gets no account",
        );
    }
}

/// `alice` and `alice@example.org` may be two people. The one whose login is the address gets the account.
fn leave_out_collisions(plan: &mut Plan, users: &mut Vec<User>) {
    let mut taken = BTreeSet::from_iter(
        users
            .iter()
            .filter(|user| user.login == user.address)
            .map(|user| user.address.clone()),
    );
    for user in users.extract_if(.., |user| {
        user.login != user.address && !taken.insert(user.address.clone())
    }) {
        plan.impossible(
            format!("user:{}", user.login),
            format!("another login has the address {}, so this one and its mail are left out; give it an address of its own in --logins FILE", user.address),
        );
    }
}
