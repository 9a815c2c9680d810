//! Makes a message from the fields of a request. Values are written as they are, so each is checked here first.

pub(crate) mod draft;
mod reply;

use base64ct::{Base64, Encoding as _};
use message::{
    EmailAddress,
    compose::{BodyLayout, base64_lines, display_name, encoded_part, parameter, text_field, text_part},
};
use operation_schema::{Problem, Server, Spec, command::TEXT};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use smtp_server::direct::with_crlf;

use crate::{
    account::MailAccount,
    send::{MailSendRaw, SentMail},
};

const MAX_ATTACHMENTS: usize = 100;
/// The most bytes of a name or a media type, so that even its encoded form fits into a line. RFC 5322 §2.1.1
const MAX_NAME: usize = 255;
/// The most bytes of a header field.
const MAX_FIELD: usize = 4096;
/// Header fields that callers cannot set directly, because they are made from other fields of the request. The same holds for all
/// that begin with `content-`.
const OWN_FIELDS: [&str; 7] = ["from", "to", "cc", "bcc", "reply-to", "subject", "mime-version"];

/// Send a message as an account
#[derive(Deserialize, JsonSchema)]
pub struct MailSend {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The author: one of the identities of the account (default: its address)
    from: Option<Arg<EmailAddress>>,
    /// The name of the author
    from_name: Option<String>,
    /// Recipients
    #[serde(default)]
    to: Vec<Arg<EmailAddress>>,
    /// Recipients of copies
    #[serde(default)]
    cc: Vec<Arg<EmailAddress>>,
    /// Recipients that the others do not see
    #[serde(default)]
    bcc: Vec<Arg<EmailAddress>>,
    /// Where replies should go
    #[serde(default)]
    reply_to: Vec<Arg<EmailAddress>>,
    /// The subject
    #[schemars(extend("format" = TEXT))]
    subject: Option<String>,
    /// The body as plain text
    #[schemars(extend("format" = TEXT))]
    text: Option<String>,
    /// The body as HTML
    #[schemars(extend("format" = TEXT))]
    html: Option<String>,
    /// Further header fields, such as "Auto-Submitted: auto-generated"
    #[serde(default)]
    #[schemars(extend("format" = TEXT))]
    headers: Vec<String>,
    /// Files; not on the command line
    #[serde(default)]
    #[schemars(extend("format" = TEXT))]
    attachments: Vec<Attachment>,
    /// Keep a copy in the mailbox for sent mail
    #[serde(default)]
    keep: bool,
}

/// A file in a message.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Attachment {
    /// The file's name.
    name: String,
    /// The file's media type without parameters (application/octet-stream).
    r#type: Option<String>,
    /// The file's content in base64.
    content: String,
    /// The Content-ID of an inline image, which the HTML refers to with a "cid:" URL.
    content_id: Option<String>,
}

impl Operation for MailSend {
    const SPEC: Spec = Spec::permanent("mail send", "sent mail cannot be recalled").on(Server::Running);
    type Answer = SentMail;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<SentMail, Problem> {
        let account = MailAccount::find(context, call, &self.address).await?;
        let envelope = MailSendRaw {
            address: self.address.clone(),
            from: Some(self.author().clone()),
            to: [&*self.to, &self.cc, &self.bcc].concat(),
            keep: self.keep,
        };
        let text = account
            .read(move |_| {
                let mut text = self.header()?;
                text.extend(self.body()?);
                if !text.ends_with(b"\r\n") {
                    text.extend(b"\r\n");
                }
                Ok(text)
            })
            .await?;
        envelope.submit(context, call, account, text).await
    }
}

impl MailSend {
    fn author(&self) -> &Arg<EmailAddress> {
        self.from.as_ref().unwrap_or(&self.address)
    }

    fn header(&self) -> Result<Vec<u8>, Problem> {
        let name = line(
            self.from_name.as_deref().unwrap_or_default(),
            MAX_NAME,
            "from_name",
        )?;
        let mut out = format!("From: {}<{}>\r\n", display_name(name), self.author().0).into_bytes();
        for (name, list) in [
            ("To", &self.to),
            ("Cc", &self.cc),
            ("Bcc", &self.bcc),
            ("Reply-To", &self.reply_to),
        ] {
            if !list.is_empty() {
                let list = Vec::from_iter(list.iter().map(|address| address.to_string()));
                out.extend(format!("{name}: {}\r\n", list.join(",\r\n ")).bytes());
            }
        }
        if let Some(subject) = &self.subject {
            out.extend(text_field("Subject", line(subject, MAX_FIELD, "subject")?).bytes());
        }
        for field in &self.headers {
            let (name, value) = line(field, MAX_FIELD, "headers")?
                .split_once(':')
                .unwrap_or_default();
            let lower = name.to_ascii_lowercase();
            if !is_token(name) || lower.starts_with("content-") || OWN_FIELDS.contains(&&*lower) {
                return Err(
                    Problem::usage(format!("{field:?} is not a header field that can be added"))
                        .in_field("headers"),
                );
            }
            // Encoded words would hide the address in a field such as Disposition-Notification-To.
            let ascii = message::ascii::with_ascii_domains(value);
            out.extend(text_field(name, if ascii.is_ascii() { &ascii } else { value }).bytes());
        }
        out.extend(b"MIME-Version: 1.0\r\n");
        Ok(out)
    }

    fn body(&self) -> Result<Vec<u8>, Problem> {
        if self.attachments.len() > MAX_ATTACHMENTS {
            return Err(
                Problem::usage(format!("expected at most {MAX_ATTACHMENTS} attachments"))
                    .in_field("attachments"),
            );
        }
        let text = |sub, text: &str| {
            let header = format!("Content-Type: text/{sub}; charset=utf-8\r\n");
            text_part(&header, &text.replace('\0', "\u{fffd}"))
        };
        let plain = self.text.as_deref().or(self.html.is_none().then_some(""));
        let mut body = BodyLayout {
            plain: plain.map(|plain| text("plain", plain)),
            html: self.html.as_ref().map(|html| text("html", html)),
            ..BodyLayout::default()
        };
        for attachment in &self.attachments {
            match attachment.content_id.is_some() && self.html.is_some() {
                true => body.inline.push(attachment.part("inline")?),
                false => body.files.push(attachment.part("attachment")?),
            }
        }
        Ok(body.write(""))
    }
}

impl Attachment {
    fn part(&self, disposition: &str) -> Result<Vec<u8>, Problem> {
        let wrong = |why: &str| Problem::usage(why).in_field("attachments");
        let media = self
            .r#type
            .as_deref()
            .unwrap_or("application/octet-stream")
            .to_ascii_lowercase();
        let (main, sub) = media.split_once('/').unwrap_or_default();
        if !is_token(main) || !is_token(sub) || main == "multipart" {
            return Err(wrong("expected a type such as application/pdf"));
        }
        let content = Base64::decode_vec(&self.content.replace(['\r', '\n'], ""))
            .map_err(|_| wrong("the content is not base64"))?;
        let is_utf8 = main == "text" && str::from_utf8(&content).is_ok();
        let mut header = format!(
            "Content-Type: {media}{}\r\nContent-Disposition: {disposition}{}\r\n",
            if is_utf8 { "; charset=utf-8" } else { "" },
            parameter("filename", line(&self.name, MAX_NAME, "attachments")?),
        );
        match &self.content_id {
            None => {}
            Some(id) if id.splitn(2, '@').all(is_token) => header += &format!("Content-ID: <{id}>\r\n"),
            Some(_) => return Err(wrong("expected a content_id such as logo@example.org")),
        }
        // Text attachments are encoded, too, so that their line ends are preserved. An attached message must not be encoded. RFC
        // 2046 §5.2.1
        Ok(match main {
            "message" if content.is_ascii() => encoded_part(&header, "7bit", &with_crlf(&content)),
            "message" => encoded_part(&header, "8bit", &with_crlf(&content)),
            _ => encoded_part(&header, "base64", base64_lines(&content).as_bytes()),
        })
    }
}

/// Checks that a value is one short line, so that it cannot end its header field early.
fn line<'t>(text: &'t str, limit: usize, field: &str) -> Result<&'t str, Problem> {
    if text.len() > limit || text.contains(char::is_control) {
        return Err(Problem::usage(format!("expected one line of at most {limit} bytes")).in_field(field));
    }
    Ok(text)
}

fn is_token(text: &str) -> bool {
    (1..=MAX_NAME).contains(&text.len())
        && text
            .bytes()
            .all(|octet| octet.is_ascii_alphanumeric() || b"+-._".contains(&octet))
}
