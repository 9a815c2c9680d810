//! Records in the audit log and in the access history that somebody uses the mail of another person.

use message::EmailAddress;
use operation_schema::{Problem, Scope};
use runtime::admin::{AdminContext, Call};

/// Writes an entry that the tenant of the account sees, too. It has only the name of the operation: subjects and search terms
/// do not belong in the audit log.
///
/// # Errors
/// Fails when there is no such account, or the entry cannot be written. The mail must not be used then.
pub async fn audit_mail_access(
    context: &AdminContext,
    call: &Call,
    operation: &str,
    address: &EmailAddress,
    scope: Scope,
) -> Result<(), Problem> {
    let account = directory::accounts::find(context, address).await?;
    let what = match scope {
        Scope::MailSend => "sent mail",
        Scope::MailWrite => "changed mail, calendars or contacts",
        _ => "read mail, calendars or contacts",
    };
    directory::history::record_use(context, call, &account, what).await?;
    let context = context.of_tenant(Some(account.tenant));
    let mut call = call.clone();
    operation.clone_into(&mut call.line);
    let change = call.change(format!("use the mail of {address} ({scope})"));
    change.touching(0).make(&context, async { Ok(()) }).await?;
    Ok(())
}
