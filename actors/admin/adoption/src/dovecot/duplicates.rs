//! The logins that Dovecot lists, but that are no accounts of their own.

use std::collections::{BTreeMap, BTreeSet};

use super::{Dovecot, User, field, login_names::LOST_NAMES, userdb::Entry};
use crate::{plan::Plan, step::Password};

impl Dovecot {
    pub(super) fn leave_out_duplicates(
        &self,
        plan: &mut Plan,
        users: &mut Vec<User>,
        masters: &BTreeSet<String>,
    ) {
        leave_out_placeholders(plan, users, masters);
        self.leave_out_unused(plan, users);

        let mut second_names = renamed_logins(users);
        let locations = ["mail_location", "mail_path", "mail_inbox_path"]
            .map(|name| self.get(name))
            .concat();
        let depends_on_name = locations.replace("%h", "").replace("%{home}", "").contains('%');
        if self.has_system_users() && !locations.is_empty() && !depends_on_name {
            second_names.extend(twins_of_system_users(users));
        }
        merge_second_names(plan, users, &second_names);

        leave_out_collisions(plan, users);
    }

    /// Leaves out the users who can neither log in nor have mail, such as the user `vmail` who owns the mail of others.
    fn leave_out_unused(&self, plan: &mut Plan, users: &mut Vec<User>) {
        let is_unused = |user: &mut User| {
            if user.entry == Entry::Missing {
                return user.is_locked() || user.password.is_some() && !user.has_password();
            }
            let is_disabled = user.password.is_some() && !user.has_password();
            let is_of_system = user.fields.contains_key("system_groups_user");
            let has_no_home = has_all_mail_at_home(user) && !self.host.exists(user.home());
            is_disabled && is_of_system && (has_no_home || self.has_no_files(user))
        };

        for user in users.extract_if(.., is_unused) {
            plan.changed(
                format!("user:{}", user.login),
                "the user cannot log in, and Dovecot has no mailbox for them, so they get no account. Any mail of theirs stays on the old disk",
            );
        }
    }
}

fn has_all_mail_at_home(user: &User) -> bool {
    let location = field(&user.fields, "mail");
    let paths = ["mail_path", "mail_inbox_path"].map(|name| field(&user.fields, name));
    if location.is_empty() {
        return !paths.concat().is_empty()
            && paths
                .iter()
                .all(|path| path.is_empty() || path.starts_with(user.home()));
    }
    !location.contains(":/") && !location.contains("=/")
}

/// The logins that the user database turns into the login of another user, each with that login.
fn renamed_logins(users: &[User]) -> BTreeMap<String, String> {
    let logins = BTreeSet::from_iter(
        users
            .iter()
            .filter(|user| !user.fields.contains_key("user"))
            .map(|user| &user.login),
    );

    let mut renamed = BTreeMap::new();
    for user in users {
        if let Some(owner) = user.fields.get("user").filter(|owner| logins.contains(owner)) {
            renamed.insert(user.login.clone(), owner.clone());
        }
    }
    renamed
}

/// Unix users with the same id and home have one mailbox. Virtualmin makes `alice-example.org` beside `alice@example.org`.
fn twins_of_system_users(users: &[User]) -> BTreeMap<String, String> {
    let mut candidates = Vec::from_iter(
        users
            .iter()
            .filter(|user| user.fields.contains_key("system_groups_user")),
    );
    candidates.sort_by_key(|user| (!user.has_password(), !user.login.contains('@')));

    let mut owners = BTreeMap::new();
    let mut twins = BTreeMap::new();
    for user in candidates {
        let owner = *owners.entry(user.mailbox()).or_insert(&user.login);
        if *owner != user.login {
            twins.insert(user.login.clone(), owner.clone());
        }
    }
    twins
}

/// Merges logins that are only a second name into their owner's account. `second_names` has the login of the owner for each login that
/// is only a second name.
fn merge_second_names(plan: &mut Plan, users: &mut Vec<User>, second_names: &BTreeMap<String, String>) {
    let seconds = Vec::from_iter(users.extract_if(.., |user| second_names.contains_key(&user.login)));
    for second in seconds {
        let owner = second_names.get(&second.login);
        let Some(owner) = users.iter_mut().find(|user| Some(&user.login) == owner) else {
            users.push(second);
            continue;
        };

        if second.has_password() && !second.is_locked() {
            owner.add_login_name(plan, &second.login, second.password.as_ref());
        } else {
            plan.changed(
                format!("user:{}", second.login),
                format!("it is a second name of {}, and gets no account", owner.login),
            );
        }
    }
}

impl User {
    /// Adds a further login name to this user. `password` is the one that Dovecot has for the name, if that is known.
    pub(super) fn add_login_name(&mut self, plan: &mut Plan, name: &str, password: Option<&Password>) {
        if password.is_some() && self.password.is_some() && password != self.password.as_ref() {
            let address = &self.address;
            plan.impossible(
                LOST_NAMES,
                format!(
                    "{name} had a password of its own, and now needs that of {address}; tell its user, or use account app-password add"
                ),
            );
        }
        self.login_names.push(name.to_lowercase());
    }
}

/// Leaves out master users and catch-alls, which some sites list as users only so that a lookup finds them.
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

/// Leaves out users whose addresses collide: `alice` and `alice@example.org` may be two people. The one whose login is the address gets
/// the account.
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
