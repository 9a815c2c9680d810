//! Sending for a client that cannot show which recipient is refused: the other recipients get the message.

use bytes::Bytes;
use message::{CommandId, EmailAddress, MailboxId};
use operation_schema::Problem;
use runtime::admin::{AdminContext, Arg, Word};
use smtp_server::direct::{AnsweredMail, Transaction};
use store::command::Command;

use super::{SendOnce, header_of, named_recipients, refusal, sent_copy, with_header_end};
use crate::account::MailAccount;

/// A recipient that is refused permanently.
#[non_exhaustive]
pub struct RefusedRecipient {
    /// The recipient as the header names it, which need not be a valid address.
    pub address: String,
    /// The reason, for people.
    pub reason: String,
}

/// What a submission session has said about the recipients of a message.
#[non_exhaustive]
pub struct CheckedRecipients {
    /// The recipients who do not get the message.
    pub refused: Vec<RefusedRecipient>,
    /// The message for the other recipients. If there are none, the problem of the first refused recipient.
    pub rest: Result<AddressedMail, Problem>,
}

/// A message with at least one accepted recipient. If it is dropped, nothing is sent.
pub struct AddressedMail {
    transaction: Box<Transaction>,
    id: CommandId,
    /// The mailbox for the copy, and the text of the copy.
    copy: Option<(MailboxId, Bytes)>,
    also: Vec<Command>,
}

impl SendOnce {
    /// Finds the recipients that are refused permanently. Nothing is sent yet.
    ///
    /// # Errors
    /// Fails if the message has no recipients, its sender is refused, or a recipient is refused temporarily.
    pub async fn check_recipients(
        self,
        context: &AdminContext,
        account: &MailAccount,
        answered: AnsweredMail,
    ) -> Result<CheckedRecipients, Problem> {
        let (mut envelope, parts) = self.prepare(context, account)?;
        let log_refusal = envelope.refusal_log(&parts, Some(self.peer), self.client, account);
        let text = with_header_end(self.text, &context.config());

        // If the header is too large, no recipient is found here, and `complete` refuses the message later.
        let mut refused = Vec::new();
        for address in named_recipients(header_of(&text)).unwrap_or_default() {
            match <EmailAddress as Word>::parse(&address) {
                Ok(valid) => envelope.to.push(Arg(valid)),
                Err(reason) => refused.push(RefusedRecipient { address, reason }),
            }
        }

        let has_only_invalid = envelope.to.is_empty() && !refused.is_empty();
        let completed = envelope.complete(context, Some(self.peer), self.client, account, text);
        let mail = match completed.inspect_err(log_refusal) {
            Ok((mail, _)) => mail,
            Err(problem) if has_only_invalid => {
                let rest = Err(problem);
                return Ok(CheckedRecipients { refused, rest });
            }
            Err(problem) => return Err(problem),
        };

        let recipients = mail.to.len();
        let copy = self.copy.map(|mailbox| (mailbox, mail.text.clone()));
        let settings = context.running()?.settings();
        let begun = Box::pin(mail.begin_answer(answered, parts, &settings)).await;
        let mut transaction = begun.map_err(refusal)?;
        refused.extend(transaction.refused.iter().map(|(address, why)| RefusedRecipient {
            address: address.to_string(),
            reason: why.reply.clone(),
        }));

        // `complete` has made sure that there is a recipient.
        let rest = if transaction.refused.len() == recipients {
            let (_, first) = transaction.refused.swap_remove(0);
            Err(refusal(first))
        } else {
            Ok(AddressedMail {
                transaction: Box::new(transaction),
                id: self.id,
                copy,
                also: self.also,
            })
        };
        Ok(CheckedRecipients { refused, rest })
    }
}

impl AddressedMail {
    /// Sends the message, keeps the copy, and makes the other changes and the one of `notice`: all or nothing.
    ///
    /// # Errors
    /// Fails with the reason why the message is refused.
    pub async fn send(
        self,
        context: &AdminContext,
        account: &MailAccount,
        notice: Option<Command>,
    ) -> Result<(), Problem> {
        let Self {
            transaction,
            id,
            copy,
            mut also,
        } = self;
        if let Some((mailbox, text)) = copy {
            also.push(sent_copy(account, mailbox, &text).await?);
        }
        also.extend(notice);

        let settings = context.running()?.settings();
        let sent = Box::pin(transaction.send(&settings, Box::new(move |_| (id, also))));
        sent.await?.map(drop).map_err(refusal)
    }
}
