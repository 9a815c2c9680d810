//! Finds the user of Dovecot to whom each account belongs, and names the users who can log in again.
//!
//! The address alone does not identify the user: an account can be renamed, and the address of a deleted one can be given to another
//! person. So the switch records the id of each user's account.

use std::collections::{BTreeMap, BTreeSet};

use message::EmailAddress;
use serde::Deserialize;
use serde_json::json;

use crate::{
    dovecot::User,
    mail::{FAILED, mirrors},
    plan::Plan,
    program::in_parallel,
    server::Server,
};

const THREADS: usize = 8;

/// The id of each user's account, by the user's address on the old site.
pub(crate) type AccountIds = BTreeMap<String, String>;

/// A row of `account list` or `group list`.
#[derive(Deserialize)]
struct Listed {
    address: String,
    /// Only groups have this field.
    mailbox: Option<bool>,
}

/// The answer of `account show`, or a row of `account deleted`.
#[derive(Deserialize)]
struct Shown {
    address: String,
    id: String,
    /// Since when the account is suspended.
    suspended: Option<serde_json::Value>,
}

/// The accounts of the server, each by the address that it has now.
#[derive(Default)]
pub(super) struct Owners<'u> {
    /// The accounts that go back, with the users who get their mail.
    pub(super) users: Vec<(String, &'u User)>,
    /// The accounts for which Dovecot has no user.
    pub(super) without_user: Vec<String>,
    /// The addresses, in lower case, whose mail the old site would not give to the person who has them now.
    pub(super) changed_addresses: BTreeSet<String>,
}

/// The ids that the accounts of these users have now.
pub(crate) fn account_ids(server: &Server, users: &[User]) -> anyhow::Result<AccountIds> {
    let addresses = Vec::from_iter(users.iter().map(|user| user.address.clone()));
    let answers = in_parallel(&addresses, THREADS, |address| show(server, address));

    let mut ids = AccountIds::new();
    for (address, answer) in addresses.into_iter().zip(answers) {
        ids.extend(answer?.map(|account| (address, account.id)));
    }
    Ok(ids)
}

/// Dovecot may write an international domain in ASCII, and the server shows it in Unicode.
fn key_of(address: &str) -> String {
    EmailAddress::parse_utf8(address).map_or(address.to_owned(), |address| address.lookup_key())
}

fn show(server: &Server, address: &str) -> anyhow::Result<Option<Shown>> {
    let answer = server.look_up("account show", json!({"address": address}))?;
    Ok(answer.map(serde_json::from_value).transpose()?)
}

/// All accounts, and the groups that have a mailbox.
fn all_accounts(server: &Server) -> anyhow::Result<Vec<Shown>> {
    let mut listed: Vec<Listed> = serde_json::from_value(server.ask("account list", json!({}))?)?;
    let groups: Vec<Listed> = serde_json::from_value(server.ask("group list", json!({}))?)?;
    listed.extend(groups.into_iter().filter(|group| group.mailbox == Some(true)));

    let answers = in_parallel(&listed, THREADS, |row| {
        let answer = server.ask("account show", json!({"address": row.address}))?;
        anyhow::Ok(serde_json::from_value::<Shown>(answer)?)
    });
    answers.into_iter().collect()
}

impl<'u> Owners<'u> {
    /// Matches the accounts with Dovecot's users. `source` names Dovecot in the list of mirrors. Each doubt about an owner is reported
    /// in the plan.
    pub(super) fn find(
        server: &Server,
        source: &str,
        users: &'u [User],
        adopted: &AccountIds,
        plan: &mut Plan,
    ) -> anyhow::Result<Self> {
        let by_address = BTreeMap::from_iter(users.iter().map(|user| (key_of(&user.address), user)));
        let by_id = BTreeMap::from_iter(
            users
                .iter()
                .filter_map(|user| Some((adopted.get(&user.address)?, user))),
        );
        let mirrored = BTreeSet::from_iter(mirrors(server, source)?.into_iter().map(|row| row.address));

        let mut owners = Self::default();
        for account in all_accounts(server)? {
            let address = &account.address;
            match (by_id.get(&account.id), by_address.get(&key_of(address))) {
                (Some(user), _) => owners.pair(account, user, plan),
                (None, None) => {
                    owners.changed_addresses.insert(address.to_lowercase());
                    owners.without_user.push(account.address);
                }
                (None, Some(user)) if adopted.contains_key(&user.address) => {
                    owners.changed_addresses.insert(address.to_lowercase());
                    plan.impossible(
                        format!("{FAILED}{address}"),
                        format!("Dovecot's user {address} is the former owner of this address, and would get its new mail. The mail of the present owner would stay in Angarium; give that account another address with account rename, and add that user to Dovecot"),
                    );
                }
                (None, Some(user)) => {
                    // An account that was copied from Dovecot has no recorded id if its user was added to the old site during the switch.
                    if !mirrored.contains(address) || adopted.values().any(|id| *id == account.id) {
                        plan.impossible(
                            format!("owner:{address}"),
                            format!("the account {address} was not copied from Dovecot's user {}, who would get all its mail; waive this line if they are the same person", user.login),
                        );
                    }
                    owners.pair(account, user, plan);
                }
            }
        }

        owners.plan_deleted(server, users, adopted, plan)?;
        Ok(owners)
    }

    fn pair(&mut self, account: Shown, user: &'u User, plan: &mut Plan) {
        let address = account.address;
        let login = &user.login;
        if key_of(&address) != key_of(&user.address) {
            self.changed_addresses.insert(address.to_lowercase());
            plan.changed(
                format!("user:{login}"),
                format!("the account was renamed to {address}; its mail goes back to {login}, and its address is {} again", user.address),
            );
        }
        if account.suspended.is_some() && !user.is_locked() {
            plan.changed(
                format!("user:{login}"),
                "the account is suspended in Angarium, but the user can log in to Dovecot again; bar the user there",
            );
        }
        self.users.push((address, user));
    }

    /// Names the users of Dovecot whose accounts were deleted since the switch.
    fn plan_deleted(
        &self,
        server: &Server,
        users: &[User],
        adopted: &AccountIds,
        plan: &mut Plan,
    ) -> anyhow::Result<()> {
        let deleted: Vec<Shown> = serde_json::from_value(server.ask("account deleted", json!({}))?)?;
        let paired = BTreeSet::from_iter(self.users.iter().map(|(_, user)| &user.address));

        for user in users.iter().filter(|user| !paired.contains(&user.address)) {
            let id = adopted.get(&user.address);
            let is_own = |account: &&Shown| match id {
                Some(id) => *id == account.id,
                None => key_of(&account.address) == key_of(&user.address),
            };
            let login = &user.login;

            if let Some(account) = deleted.iter().find(is_own) {
                plan.impossible(
                    format!("deleted:{}", user.address),
                    format!("the account {} was deleted, so its mail since the switch would stay in Angarium, while Dovecot still has the user {login}; use account undelete, or remove the user there", account.address),
                );
            } else if id.is_some() {
                plan.changed(
                    format!("user:{login}"),
                    "the account was deleted for good, but Dovecot still has the user, with the password and the mail from before the switch; remove the user there",
                );
            }
        }
        Ok(())
    }
}
