//! Makes a message from the fields of a request. mail-builder writes values as they are, so each is checked here first.

use base64ct::{Base64, Encoding as _};
use mail_builder::{
    headers::{Header as _, content_type::ContentType, raw::Raw, text::Text},
    mime::MimePart,
};
use message::{
    EmailAddress,
    compose::{base64_lines, encoded_words},
};
use operations::{Problem, Server, Spec, command::TEXT};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use smtp_server::direct::with_crlf;

use crate::{
    account::MailAccount,
    send::{MailSendRaw, SentMail},
};

const MAX_ATTACHMENTS: usize = 100;
/// Octets of a name or a type: even when it is encoded, it fits into a line. RFC 5322 §2.1.1
const MAX_NAME: usize = 255;
/// Octets of a word that is not encoded, for the same reason.
const MAX_WORD: usize = 900;
/// Columns of a line after which a header field is folded.
const FOLD_AT: usize = 78;
/// Octets of a header field.
const MAX_FIELD: usize = 4096;
/// Header fields that are made from other fields of the request, as all that begin with `content-` are.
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
    /// Its name.
    name: String,
    /// Its media type without parameters (application/octet-stream).
    r#type: Option<String>,
    /// Its octets in base64.
    content: String,
    /// For an image that the HTML shows as "cid:" and this.
    content_id: Option<String>,
}

impl Operation for MailSend {
    const SPEC: Spec = Spec::permanent("mail send", "sent mail cannot be recalled").on(Server::Running);
    type Answer = SentMail;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<SentMail, Problem> {
        let account = MailAccount::find(context, &self.address).await?;
        let envelope = MailSendRaw {
            address: self.address.clone(),
            from: Some(self.author().clone()),
            to: [&*self.to, &self.cc, &self.bcc].concat(),
            keep: self.keep,
        };
        let text = account
            .read(move |_| {
                let mut text = self.header()?;
                self.body()?.write_part(&mut text)?;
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
            write_field("Subject", line(subject, MAX_FIELD, "subject")?, &mut out)?;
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
            write_field(name, value, &mut out)?;
        }
        out.extend(b"MIME-Version: 1.0\r\n");
        Ok(out)
    }

    fn body(&self) -> Result<MimePart<'_>, Problem> {
        if self.attachments.len() > MAX_ATTACHMENTS {
            return Err(
                Problem::usage(format!("expected at most {MAX_ATTACHMENTS} attachments"))
                    .in_field("attachments"),
            );
        }
        let (mut images, mut files) = (Vec::new(), Vec::new());
        for attachment in &self.attachments {
            match attachment.content_id.is_some() && self.html.is_some() {
                true => images.push(attachment.part("inline")?),
                false => files.push(attachment.part("attachment")?),
            }
        }
        let text_part = |media: &'static str, text: &str| {
            MimePart::new(
                media,
                text.replace("\r\n", "\n")
                    .replace('\r', "\n")
                    .replace('\0', "\u{fffd}"),
            )
        };
        let html = self
            .html
            .as_ref()
            .map(|html| multipart("multipart/related", text_part("text/html", html), images));
        let body = match (self.text.as_deref(), html) {
            (None, Some(html)) => html,
            (text, html) => multipart(
                "multipart/alternative",
                text_part("text/plain", text.unwrap_or_default()),
                Vec::from_iter(html),
            ),
        };
        Ok(multipart("multipart/mixed", body, files))
    }
}

impl Attachment {
    fn part(&self, disposition: &'static str) -> Result<MimePart<'_>, Problem> {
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
        let mut content_type = ContentType::new(media.clone());
        if main == "text" && str::from_utf8(&content).is_ok() {
            content_type = content_type.attribute("charset", "utf-8");
        }
        // Text is encoded, too, so that its line ends stay. A message must not be. RFC 2046 §5.2.1
        let part = if main == "message" {
            MimePart::new(content_type, with_crlf(&content)).transfer_encoding(if content.is_ascii() {
                "7bit"
            } else {
                "8bit"
            })
        } else {
            MimePart::new(content_type, base64_lines(&content).into_bytes()).transfer_encoding("base64")
        };
        let name = name_parameter(line(&self.name, MAX_NAME, "attachments")?);
        let part = part.header("Content-Disposition", Raw::new(format!("{disposition}; {name}")));
        match &self.content_id {
            None => Ok(part),
            Some(id) if id.splitn(2, '@').all(is_token) => Ok(part.cid(id)),
            Some(_) => Err(wrong("expected a content_id such as logo@example.org")),
        }
    }
}

/// A name before an address. mail-builder leaves quotation marks in names that it encodes, by which they could end early.
pub fn display_name(name: &str) -> String {
    match name {
        "" => String::new(),
        _ if name.is_ascii() && !name.contains(['"', '\\']) => format!("\"{name}\" "),
        _ => encoded_words(name) + "\r\n ",
    }
}

/// The parameter with the name of a file, for the same reason. RFC 2231 §4
pub fn name_parameter(name: &str) -> String {
    match is_token(name) {
        true => format!("filename=\"{name}\""),
        false => format!(
            "filename*=utf-8''{}",
            utf8_percent_encode(name, &const { NON_ALPHANUMERIC.remove(b'.') })
        ),
    }
}

/// One part needs no multipart around it.
fn multipart<'p>(media: &'static str, first: MimePart<'p>, mut others: Vec<MimePart<'p>>) -> MimePart<'p> {
    if others.is_empty() {
        return first;
    }
    others.insert(0, first);
    MimePart::new(media, others)
}

/// ASCII is only folded: mail-builder would encode long values, which References and List-Unsubscribe must not be.
///
/// # Errors
/// When the value cannot be encoded.
pub fn write_field(name: &str, value: &str, out: &mut Vec<u8>) -> Result<(), Problem> {
    out.extend(format!("{name}:").bytes());
    let (value, mut column) = (value.trim(), name.len() + 1);
    if !value.is_ascii() || value.split(' ').any(|word| word.len() > MAX_WORD) {
        out.push(b' ');
        Text::new(value).write_header(out, (column + 1).min(FOLD_AT / 2))?;
        return Ok(());
    }
    for word in value.split(' ').filter(|word| !word.is_empty()) {
        if column + word.len() >= FOLD_AT {
            out.extend(b"\r\n");
            column = 0;
        }
        out.extend(format!(" {word}").bytes());
        column += 1 + word.len();
    }
    out.extend(b"\r\n");
    Ok(())
}

/// A value that cannot end its header field.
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
