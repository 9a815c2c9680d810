//! Tells people by mail that they need a second factor. Those who use only a mail program never see the app's reminder.

use directory::{Resolution, current_snapshot};
use message::{AccountId, EmailAddress, TenantId, Timestamp};
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use store::record::spool::Route;

use crate::{notices, retention::TenantChoice};

/// Mail a reminder to everybody who must still set up a second factor, with that person's deadline
#[derive(Deserialize, JsonSchema)]
pub struct FactorRemind {
    #[serde(flatten)]
    tenant: TenantChoice,
}

struct Reminder {
    account: AccountId,
    address: EmailAddress,
    deadline: Timestamp,
}

impl Operation for FactorRemind {
    const SPEC: Spec = Spec::permanent("second-factor remind", "mail cannot be taken back");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let tenant = self.tenant.find(context).await?;
        let reminders = due_reminders(context, tenant).await?;
        let people = match reminders.len() {
            0 => return Err(Problem::failed("nobody lacks a required second factor")),
            1 => "1 person".to_owned(),
            count => format!("{count} people"),
        };

        let change = call
            .change(format!("remind {people} to set up a second factor"))
            .touching(reminders.len());
        change
            .make(context, send(context.clone(), tenant, reminders))
            .await
    }
}

async fn due_reminders(context: &AdminContext, tenant: TenantId) -> Result<Vec<Reminder>, Problem> {
    let directory = current_snapshot(context).await?;

    // Build the list on a thread of the read pool, because the server may have many accounts.
    let listing = context.read(move |_| {
        let mut reminders = Vec::new();
        for account in directory.accounts_of(tenant) {
            if directory.lacks_second_factor(account)
                && !directory.is_suspended(account)
                && let Some(deadline) = directory.factor_deadline(account)
                && let Some(address) = directory.address(account).cloned()
            {
                reminders.push(Reminder {
                    account,
                    address,
                    deadline,
                });
            }
        }
        Ok::<_, Problem>(reminders)
    });
    listing.await
}

async fn send(context: AdminContext, tenant: TenantId, reminders: Vec<Reminder>) -> Result<Notes, Problem> {
    for reminder in reminders {
        let to = Resolution::Local(tenant, vec![(reminder.address, Route::Local(reminder.account))]);
        notices::mail(&context, to, text(reminder.deadline).as_bytes(), "/tenancy").await?;
    }
    Ok(Notes::default())
}

/// The subject and body of the reminder. It has no link, so that people do not learn to follow links in mail about their password.
fn text(deadline: Timestamp) -> String {
    format!(
        "Subject: Set up a second factor for your mail\r\n\r\n\
         Your organisation requires a second factor: a code from an authenticator app.\r\n\
         From {}, your password alone does not open your mail.\r\n\r\n\
         1. Open your webmail in a browser, and go to Settings, Security.\r\n\
         2. Set up the second factor.\r\n\
         3. Make an app password for each mail program and phone, and enter it there.\r\n",
        deadline.rfc5322()
    )
}
