//! Brings the mail of all accounts back to Dovecot, and reports it.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::bail;

use super::{
    account::{Account, Brought, Guids, read_contents},
    owners::Owners,
};
use crate::{dovecot::Dovecot, mail::FAILED, plan::Plan, program::in_parallel, server::Server};

/// How often an account is copied back, if it keeps changing although the ports are closed.
const ATTEMPTS: usize = 3;

/// The accounts that Dovecot has users for, and the public folders.
pub(super) struct Accounts<'a> {
    accounts: Vec<Account<'a>>,
    threads: usize,
}

impl<'a> Accounts<'a> {
    /// Finds the accounts to copy back. An account that has mail but no user on Dovecot is reported in the plan.
    pub(super) fn find(
        server: &'a Server,
        dovecot: &'a Dovecot,
        owners: &'a Owners<'a>,
        threads: usize,
        plan: &mut Plan,
    ) -> anyhow::Result<Self> {
        let mut accounts = Vec::from_iter(owners.users.iter().map(|(address, user)| Account {
            server,
            dovecot,
            address,
            user,
            is_public: false,
        }));

        let mut public = BTreeSet::new();
        if let Some((address, user)) = owners.users.first() {
            let contents = read_contents(server, address, true)?;
            if !contents.origins.is_empty()
                || contents.mailboxes.iter().any(|mailbox| mailbox.name != "INBOX")
            {
                accounts.push(Account {
                    server,
                    dovecot,
                    address,
                    user,
                    is_public: true,
                });
            }
            public.extend(contents.mailboxes.into_iter().map(|mailbox| mailbox.id));
        }

        for address in &owners.without_user {
            // The group that owns the public folders has no user either.
            let mailboxes = read_contents(server, address, false)?.mailboxes;
            let own = mailboxes.iter().filter(|mailbox| !public.contains(&mailbox.id));
            match own.map(|mailbox| mailbox.messages.len()).sum::<usize>() {
                0 => plan.changed(format!("user:{address}"), "Dovecot has no such user, and the account has no mail"),
                count => plan.impossible(
                    format!("{FAILED}{address}"),
                    format!("Dovecot has no user {address}, so its {count} messages would stay in Angarium; add the user there, or save them with mailbox export {address} DIRECTORY, and then give the name of this line to --waive"),
                ),
            };
        }
        Ok(Self { accounts, threads })
    }

    /// Adds the GUIDs of the accounts that have none yet. An account that Dovecot cannot open is reported in the plan, and is left out.
    pub(super) fn find_origins(&mut self, guids: &mut BTreeMap<String, Guids>, plan: &mut Plan) {
        let results = in_parallel(&self.accounts, self.threads, Account::find_origins);
        for (account, result) in std::mem::take(&mut self.accounts).into_iter().zip(results) {
            match result {
                Ok(found) => {
                    guids.entry(account.name().to_owned()).or_insert(found);
                    self.accounts.push(account);
                }
                Err(error) => report_failure(&account, &error, plan),
            }
        }
    }

    /// Adds everything to Dovecot. Returns the accounts for which that has worked.
    pub(super) fn bring(
        &self,
        guids: &BTreeMap<String, Guids>,
        plan: &mut Plan,
    ) -> anyhow::Result<Vec<(&Account<'a>, Brought)>> {
        let none = Guids::new();
        let mut due = Vec::from_iter(&self.accounts);
        let mut done = Vec::new();
        for _ in 0..ATTEMPTS {
            let results = in_parallel(&due, self.threads, |account| {
                account.bring(guids.get(account.name()).unwrap_or(&none))
            });
            for (account, result) in due.into_iter().zip(results) {
                match result {
                    Ok(brought) => done.push((account, brought)),
                    Err(error) => report_failure(account, &error, plan),
                }
            }

            // Copy again the accounts that have changed meanwhile, by a delivery that was under way or by mail that was fetched from a
            // provider.
            let changed = done.extract_if(.., |(account, brought)| !account.is_unchanged(brought));
            due = changed.map(|(account, _)| account).collect();
            if due.is_empty() {
                for (account, brought) in &done {
                    report(account, brought, plan);
                }
                return Ok(done);
            }
        }
        let name = due.first().map_or("", |account| account.name());
        bail!("{name} keeps getting mail although the ports are closed; see fetch pause")
    }

    /// Deletes on Dovecot what users have deleted, and returns a line for the summary.
    pub(super) fn clean_up(&self, done: &[(&Account<'a>, Brought)], plan: &mut Plan) -> String {
        let results = in_parallel(done, self.threads, |(account, brought)| account.clean_up(brought));
        let mut deleted = 0;
        for ((account, _), result) in done.iter().zip(results) {
            match result {
                Ok(count) => deleted += count,
                Err(error) => {
                    plan.changed(
                        format!("mail:{}", account.name()),
                        format!("Dovecot has all its mail, but may also have deleted messages, or a wrong quota: {error:#}"),
                    );
                }
            }
        }

        let added: usize = done.iter().map(|(_, brought)| brought.added).sum();
        let flagged: usize = done.iter().map(|(_, brought)| brought.flagged).sum();
        format!("brought {added} messages to Dovecot, changed the flags of {flagged}, expunged {deleted}")
    }
}

fn report_failure(account: &Account<'_>, error: &anyhow::Error, plan: &mut Plan) {
    let name = account.name();
    plan.impossible(
        format!("{FAILED}{name}"),
        format!("the mail that {name} has got since the switch would stay in Angarium: {error:#}"),
    );
}

fn report(account: &Account<'_>, brought: &Brought, plan: &mut Plan) {
    let name = account.name();
    for (what, error) in &brought.failures {
        plan.impossible(
            format!("mail:{name}/{what}"),
            format!("it would stay in Angarium, and what {name} has deleted would be there again: {error}"),
        );
    }
    for folder in &brought.incomplete {
        plan.changed(
            format!("mail:{name}/{folder}"),
            "its copy was not complete, so Dovecot keeps all its messages, also those that were deleted since the switch",
        );
    }
    if brought.has_lost_unique_ids {
        plan.changed(
            format!("pop3:{name}"),
            "Dovecot has not taken the UIDLs, as in formats other than Maildir, so POP3 clients fetch the mail since the switch again",
        );
    }
    if brought.failures.is_empty() {
        plan.agreed(&format!("mail:{name}"), "Dovecot has all its messages");
    }
}
