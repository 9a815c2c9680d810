//! The operations on accounts, and the functions with which other crates create, find and delete accounts.
//!
//! This file has `account limit`, `account suspend` and `account resume`. The submodules add, delete and show accounts.

mod creation;
mod deletion;
mod details;

use config::ByteSize;
use message::address::EmailAddress;
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Limit, Notes, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use store::{
    command::{Command, LimitAccount, ResumeAccount, SuspendAccount},
    read::script,
    record::script::RuleAction,
};

pub use self::{
    creation::{AccountAdd, add, add_with, add_with_domain, add_with_handover, check_new, new_account},
    deletion::{AccountDelete, delete, delete_with_aliases, prepare_deletion},
    details::{AccountDetails, AccountList, AccountRow, AccountShow, MailboxRow},
};
pub use crate::{
    account_lookup::{FoundAccount, find, find_in},
    addresses::{check_unused, domain_of_account},
    password_hashing::{ScramSupport, hash, hash_with},
};
use crate::{
    argument, commit, suspended,
    tenants::{changed_limits, limit_options, limits_in_words},
};

/// Limit what an account may store; a limit that is not given stays as it is
#[derive(Deserialize, JsonSchema)]
pub struct AccountLimit {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Size of all mail, such as 5 GB, or none
    size: Option<Arg<Limit<ByteSize>>>,
    /// Number of messages, or none
    messages: Option<Arg<Limit<u64>>>,
}

impl Operation for AccountLimit {
    const SPEC: Spec = Spec::change("account limit", "account limit");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let FoundAccount {
            tenant,
            id,
            record,
            state,
        } = find(context, &self.address).await?;
        let limits = changed_limits(state.limits, self.size, self.messages);
        if limits == state.limits {
            return Err(Problem::usage(
                "nothing to change: give another size (`--size`) or number of messages (`--messages`)",
            ));
        }

        let address = record.address;
        let change = call
            .change(format!("let {address} store {}", limits_in_words(limits)))
            .with("size", limits.octets)
            .with("messages", limits.messages)
            .undone_by(format!(
                "account limit {} {}",
                argument(&address),
                limit_options(state.limits)
            ));

        let limit = LimitAccount {
            tenant,
            account: id,
            limits,
        };
        super::make(change, context, Command::LimitAccount(limit)).await
    }
}

/// Suspend an account: nobody can log in, and its sessions end
#[derive(Deserialize, JsonSchema)]
pub struct AccountSuspend {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Also refuse new mail for it; without this it is accepted and kept
    #[serde(default)]
    refuse_mail: bool,
}

impl AccountSuspend {
    /// The address of the account that this request suspends.
    #[must_use]
    pub const fn address(&self) -> &EmailAddress {
        &self.address.0
    }
}

impl Operation for AccountSuspend {
    const SPEC: Spec = Spec::change("account suspend", "account resume");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let FoundAccount {
            tenant, id, record, ..
        } = find(context, &self.address).await?;

        let address = record.address;
        let refuses_mail = self.refuse_mail;
        let mail = if refuses_mail { "refused" } else { "accepted" };
        let undo = match record.suspended {
            Some(before) if before.refuses_mail == refuses_mail => {
                return Err(Problem::failed(format!(
                    "{} is already suspended, and its mail is {mail}",
                    address.shown()
                )));
            }
            Some(before) => suspend_command_line(&address, before.refuses_mail),
            None => format!("account resume {}", argument(&address)),
        };

        let is_newly_suspended = record.suspended.is_none();
        let suspend = SuspendAccount {
            tenant,
            account: id,
            refuses_mail,
        };
        let work_context = context.clone();
        let work = async move {
            let open = suspended::count_connections(&work_context, suspended::Owner::Account(id)).await;
            commit(&work_context, Command::SuspendAccount(suspend)).await?;
            let told = suspended::end_sessions(&work_context, &|account| account == id).await;
            let mut notes = match open.max(told) {
                0 => Vec::new(),
                count => vec![format!("{count} sessions were told to end")],
            };

            let rules = work_context
                .read(move |store| script::mail_rules(&store.snapshot(), tenant, id))
                .await?;
            let is_forwarded = rules
                .rules
                .iter()
                .any(|rule| matches!(rule.action, RuleAction::Forward { .. }));
            if is_newly_suspended && (is_forwarded || rules.vacation.is_some()) {
                let note = "its forwarding and vacation reply stop; to keep them, set them again, or record that the person has left (`account leave`)";
                notes.push(note.to_owned());
            }
            Ok(Notes { notes })
        };

        call.change(format!("suspend {}; its mail is {mail}", address.shown()))
            .undone_by(undo)
            .make(context, work)
            .await
    }
}

fn suspend_command_line(address: &EmailAddress, refuses_mail: bool) -> String {
    let option = if refuses_mail { " --refuse-mail" } else { "" };
    format!("account suspend {}{option}", argument(address))
}

/// End the suspension of an account
#[derive(Deserialize, JsonSchema)]
pub struct AccountResume {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for AccountResume {
    const SPEC: Spec = Spec::change("account resume", "account suspend");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let FoundAccount {
            tenant, id, record, ..
        } = find(context, &self.address).await?;
        let address = record.address;
        let Some(suspension) = record.suspended else {
            return Err(Problem::failed(format!("{} is not suspended", address.shown())));
        };

        let change = call
            .change(format!("resume {}", address.shown()))
            .undone_by(suspend_command_line(&address, suspension.refuses_mail));

        let resume = ResumeAccount { tenant, account: id };
        let work_context = context.clone();
        let work = async move {
            crate::access::end_sessions(&work_context, tenant, Some(id)).await?;
            commit(&work_context, Command::ResumeAccount(resume)).await?;
            Ok(Notes::default())
        };
        change.make(context, work).await
    }
}
