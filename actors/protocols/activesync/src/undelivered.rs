//! The notice that names the recipients who do not get a message. A phone sends in the background, and cannot show a reason.
//!
//! The notice goes through the queue like a bounce, so a full mailbox delays the notice and not the message.

use std::sync::Arc;

use groupware::outgoing::AuthorSigner;
use mail_api::RefusedRecipient;
use message::{
    MessageId, RecipientOptions,
    compose::{text_field, text_part},
    envelope::Notify,
};
use operation_schema::Problem;
use search::decode::header_value;
use store::{
    blob::PendingBlob,
    command::{Accept, Addressee, Batch, Command},
    record::{
        spool::{Priority, Route},
        trail::Headline,
    },
};

use crate::client::Client;

/// The most recipients that a notice lists.
const MAX_LISTED: usize = 100;
/// The most characters that a notice quotes of an address, a reason or a subject.
const MAX_QUOTED: usize = 400;

/// A non-delivery notice whose text is stored, but which is not queued yet.
pub(crate) struct Notice {
    /// Puts the notice into the queue.
    pub(crate) command: Command,
    /// Keeps the notice's text alive. It must not be dropped before the store has answered the command.
    _text: Arc<PendingBlob>,
}

/// Prepares the notice for a message that only some recipients do not get. Commit it together with that message.
pub(crate) async fn notice_of_some(
    client: &Client,
    original: &Headline,
    refused: &[RefusedRecipient],
) -> Result<Notice, Problem> {
    let advice = "It was sent to the other recipients.";
    write(client, original, refused, advice).await
}

/// Tells the user that nobody gets a message. The phone keeps the message and may try again and again, also with a new
/// `ClientId`, so the notice is not repeated on the same day and the next.
pub(crate) async fn report_all(
    client: &Client,
    original: &Headline,
    refused: &[RefusedRecipient],
) -> Result<(), Problem> {
    let mut identity: Vec<&[u8]> = vec![&original.message_id, &original.subject];
    identity.extend(refused.iter().map(|recipient| recipient.address.as_bytes()));
    let (id, None) = client.once(client.hash("undelivered", &identity)).await? else {
        return Ok(());
    };

    let advice = "Nobody has got it. It may still be in the outbox or the drafts of your device.";
    let notice = write(client, original, refused, advice).await?;
    // Wrap the command in a batch, so that a retry is recognised: the store remembers the id of a batch, but not the id of a single
    // `Accept`.
    let remembered = Command::Batch(Batch(vec![notice.command.clone()]));
    client.propose_as(id, remembered).await?;
    Ok(())
}

async fn write(
    client: &Client,
    original: &Headline,
    refused: &[RefusedRecipient],
    advice: &str,
) -> Result<Notice, Problem> {
    let node = &client.node;
    let id: MessageId = node.ids.id();
    let now = node.clock.timestamp();
    let subject = one_line(&header_value(&original.subject));

    let mut body = format!("Your message \"{subject}\" was not sent to:\n\n");
    for RefusedRecipient { address, reason, .. } in refused.iter().take(MAX_LISTED) {
        body += &format!("{}\n    {}\n\n", one_line(address), one_line(reason));
    }
    if refused.len() > MAX_LISTED {
        body += &format!("and {} more.\n\n", refused.len() - MAX_LISTED);
    }
    body += &format!("{advice}\n");

    let header = format!(
        "From: Mail Delivery System <postmaster@{domain}>\r\nTo: <{to}>\r\n{subject}Date: {date}\r\n\
         Auto-Submitted: auto-replied\r\nMIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\n",
        domain = client.address.domain(),
        to = client.address,
        subject = text_field("Subject", &format!("Undelivered: {subject}")),
        date = now.rfc5322(),
    );
    let host = client.site.config.server.hostname.as_str();
    let mut unsigned = AuthorSigner::new(node, &client.site.logins.directory, None).await?;
    let text = unsigned
        .write(node, client.tenant, (id, host), &text_part(&header, &body))
        .await?;

    let mut spooled = node.generated_message(client.tenant, id, &text.sealed.blob);
    // The spam filter recognises the server's own notices by this priority.
    spooled.priority = Priority::High;
    spooled.options.utf8 = client.address.needs_utf8();
    spooled.recipients.push(Addressee {
        address: client.address.clone(),
        original: client.address.to_string(),
        route: Route::Local(client.account),
        options: RecipientOptions {
            notify: Some(Notify::Never),
            original: None,
        },
    });
    Ok(Notice {
        command: Command::Accept(Accept::generated(spooled, text.sealed.clone(), "/activesync")),
        _text: text,
    })
}

fn one_line(text: &str) -> String {
    let printable = text.chars().map(|it| if it.is_control() { ' ' } else { it });
    printable.take(MAX_QUOTED).collect()
}
