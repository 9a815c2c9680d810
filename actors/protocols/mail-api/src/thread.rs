//! Lists the messages of a conversation.

use imap::ImapError;
use message::EmailAddress;
use operation_schema::{Page, Problem, Server, Spec};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::{
    EmailAccount, Emails,
    account::{MailAccount, no_message, unreadable},
    find::MAX_FOUND,
    found::{EmailId, FoundMail},
};

/// List the messages of a thread in all mailboxes, the oldest first
#[derive(Deserialize, JsonSchema)]
pub struct MailThread {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Any message of the thread, by the value of email in mail search
    email: Arg<EmailId>,
    /// Number of messages (default and at most: 100)
    limit: Option<u64>,
    /// Continue after this message
    after: Option<Arg<EmailId>>,
}

impl Operation for MailThread {
    const SPEC: Spec = Spec::read("mail thread").on(Server::Running).administrators();
    type Answer = Page<FoundMail>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let account = MailAccount::find(context, call, &self.address).await?;
        let owner = account.id;

        let account = account.seen_by(owner);
        account
            .read(move |account, emails| self.page(account, emails))
            .await
    }
}

impl MailThread {
    /// Reads one page of the thread's messages. Blocks.
    fn page(&self, account: &EmailAccount, emails: &Emails) -> Result<Page<FoundMail>, Problem> {
        let Arg(EmailId(id)) = self.email;
        let named = emails.email(id).ok_or_else(|| no_message().in_field("email"))?;
        let mut ids = emails.thread(named.thread);

        if let Some(Arg(EmailId(after))) = self.after {
            let Some(position) = ids.iter().position(|id| *id == after) else {
                return Err(
                    Problem::not_found("this is not a message of the thread; begin again").in_field("after"),
                );
            };
            ids.drain(..=position);
        }

        let limit = self.limit.unwrap_or(MAX_FOUND).clamp(1, MAX_FOUND) as usize;
        let has_more = ids.len() > limit;
        ids.truncate(limit);

        let mut items = Vec::new();
        for email in ids.iter().filter_map(|id| emails.email(*id)) {
            match FoundMail::of(account, emails, &email) {
                Err(ImapError::Expunged) => {}
                found => items.push(found.map_err(unreadable)?),
            }
        }
        let next = ids.last().filter(|_| has_more).map(|id| EmailId(*id).to_string());
        Ok(Page { items, next })
    }
}
