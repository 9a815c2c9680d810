//! Saves a draft of plain text, which a person then sends from the app.
//!
//! The draft of an assistant has the keyword [`ASSISTANT_KEYWORD`], and the name of its token in the field [`ASSISTANT_FIELD`].
//! Any sender can write such a field, but none can set a keyword, so the app believes the field only beside the keyword.

use directory::Directory;
use message::{
    EmailAddress, MailboxId, MessageId,
    compose::{encoded_words, text_field},
    mailbox::{Flags, Keyword, Rights, SpecialUse, SystemFlags},
};
use operation_schema::{Problem, Server, Spec, command::TEXT};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{command::Command, read::mailbox::mailboxes};

use super::{MAX_FIELD, MailSend, line, reply::Reply};
use crate::{account::MailAccount, found::EmailId};

const ASSISTANT_KEYWORD: &str = "$assistant";
/// The header field that names the assistant who has written a draft. Submission removes it.
const ASSISTANT_FIELD: &str = "Angarium-Assistant";
/// The most recipients of a draft. A person must be able to check every recipient before sending.
const MAX_RECIPIENTS: usize = 50;

/// Save a draft of plain text in the mailbox for drafts, without sending it
#[derive(Deserialize, JsonSchema)]
pub struct MailDraft {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The body
    #[schemars(extend("format" = TEXT))]
    text: String,
    /// Recipients (default for a reply: the author of the message that it answers)
    #[serde(default)]
    to: Vec<Arg<EmailAddress>>,
    /// Recipients of copies
    #[serde(default)]
    cc: Vec<Arg<EmailAddress>>,
    /// The subject (default for a reply: that of the message that it answers, after "Re:")
    #[schemars(extend("format" = TEXT))]
    subject: Option<String>,
    /// The message that it answers, by the value of email in mail search
    answers: Option<Arg<EmailId>>,
    /// Send copies of a reply to the other recipients of that message
    #[serde(default)]
    reply_all: bool,
}

/// A draft that is stored.
#[derive(Serialize, JsonSchema)]
pub struct SavedDraft {
    /// The draft's id in JMAP; null after a dry run.
    email: Option<String>,
    subject: Option<String>,
    to: Vec<String>,
    cc: Vec<String>,
    /// Whether the draft was only checked.
    dry_run: bool,
}

impl Operation for MailDraft {
    const SPEC: Spec = Spec::change("mail draft", "mail delete").on(Server::Running);
    type Answer = SavedDraft;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<SavedDraft, Problem> {
        let account = MailAccount::find(context, call, &self.address).await?;
        let drafts = account.read(drafts_mailbox).await?;
        let assistant = assistant_name(context, call, &account)?;

        let mut mail = self.into_mail(context, &account).await?;
        let subject = mail.subject.take();
        let mut text = mail.header()?;
        if let Some(subject) = &subject {
            text.extend(literal_field("Subject", line(subject, MAX_FIELD, "subject")?).bytes());
        }

        let mut keywords = Vec::new();
        if let Some(name) = assistant {
            text.extend(literal_field(ASSISTANT_FIELD, line(&name, MAX_FIELD, "token")?).bytes());
            keywords.push(Keyword::new(ASSISTANT_KEYWORD)?);
        }

        text.extend(mail.body()?);
        if !text.ends_with(b"\r\n") {
            text.extend(b"\r\n");
        }

        let written =
            |list: &[Arg<EmailAddress>]| Vec::from_iter(list.iter().map(|address| address.to_string()));
        let mut saved = SavedDraft {
            email: None,
            to: written(&mail.to),
            cc: written(&mail.cc),
            subject,
            dry_run: call.is_dry_run,
        };
        if call.is_dry_run {
            return Ok(saved);
        }

        let flags = Flags::new(SystemFlags::DRAFT.with(SystemFlags::SEEN), keywords);
        let import = account.upload(drafts, &text, flags).await?;
        let blob = import.messages.first().map(|message| message.blob.sealed.blob.id);
        account.node.propose(Command::ImportMessages(import)).await?;

        saved.email = blob.map(|blob| EmailId(MessageId::new(blob.id())).to_string());
        Ok(saved)
    }
}

impl MailDraft {
    /// The message, with what a reply takes from the message that it answers.
    async fn into_mail(self, context: &AdminContext, account: &MailAccount) -> Result<MailSend, Problem> {
        let directory = context.service::<Directory>()?.clone();
        let message_id = context.ids.id::<MessageId>();
        let mut mail = MailSend {
            address: self.address,
            from: None,
            from_name: directory.snapshot().name(account.id).map(str::to_owned),
            to: self.to,
            cc: self.cc,
            bcc: Vec::new(),
            reply_to: Vec::new(),
            subject: self.subject,
            text: Some(self.text),
            html: None,
            headers: vec![
                format!("Date: {}", context.clock.timestamp().rfc5322()),
                format!("Message-ID: <{message_id}@{}>", context.config().server.hostname),
            ],
            attachments: Vec::new(),
            keep: false,
        };

        if let Some(Arg(answered)) = self.answers {
            let reply = Reply::to(answered, account, directory).await?;
            reply.complete(&mut mail, self.reply_all);
        } else if self.reply_all {
            return Err(Problem::usage("only a reply can go to all").in_field("reply_all"));
        }

        for (field, addresses) in [("to", &mail.to), ("cc", &mail.cc)] {
            // Some mail clients decode an encoded word even in an address, and then show another one.
            if addresses.iter().any(|address| address.to_string().contains("=?")) {
                return Err(Problem::usage("an address in a draft cannot contain =?").in_field(field));
            }
        }
        if mail.to.len() + mail.cc.len() > MAX_RECIPIENTS {
            return Err(
                Problem::usage(format!("a draft has at most {MAX_RECIPIENTS} recipients")).in_field("to"),
            );
        }
        Ok(mail)
    }
}

/// A header field that is decoded to exactly this text. `mail send` passes on the encoded words of its caller, but in a draft they
/// could hide characters from the person who checks it.
fn literal_field(name: &str, text: &str) -> String {
    if text.contains("=?") {
        return format!("{name}: {}\r\n", encoded_words(text));
    }
    text_field(name, text)
}

/// The mailbox for drafts, if the caller may add a draft to it. Blocks.
fn drafts_mailbox(account: &MailAccount) -> Result<MailboxId, Problem> {
    let all = mailboxes(&account.node.store.snapshot(), account.tenant, account.id)?;
    let granted = account.access().drafts_folder();
    let drafts = all.iter().find(|entry| match granted {
        Some(granted) => entry.id == granted,
        None => entry.mailbox.special_use == Some(SpecialUse::Drafts),
    });
    let drafts = drafts.ok_or_else(|| match granted {
        Some(_) => Problem::not_allowed(
            "the folder that this token may add drafts to has been deleted; make a new token",
        ),
        None => Problem::failed("the mailbox for drafts is missing"),
    })?;

    account.require(drafts.id, Rights::INSERT.with(Rights::SEEN).with(Rights::WRITE))?;
    if drafts.mailbox.special_use != Some(SpecialUse::Drafts) {
        return Err(Problem::not_allowed(
            "the folder that this token may add drafts to is no longer the folder for drafts; make a new token",
        ));
    }
    if account.is_used_by_assistant() {
        account.check_assistant_draft(drafts.id)?;
    }
    Ok(drafts.id)
}

/// The name of the caller's token, if it was made for an assistant.
fn assistant_name(
    context: &AdminContext,
    call: &Call,
    account: &MailAccount,
) -> Result<Option<String>, Problem> {
    if !account.is_used_by_assistant() {
        return Ok(None);
    }

    let snapshot = context.service::<Directory>()?.snapshot();
    let id = call.caller.credential.as_ref();
    let token = id.and_then(|id| snapshot.access.credentials.get(id));
    let token = token.ok_or_else(|| Problem::unauthorized("the credential is no longer valid"))?;
    Ok(Some(token.record.name.clone()))
}
