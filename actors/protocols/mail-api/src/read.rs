//! One message: decoded as JSON, or downloaded chunk by chunk. Reading sets no flag.

pub(crate) mod plain;

use std::{io, ops::Range};

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use message::{
    EmailAddress, Structure, StructureScanner,
    structure::{MAX_HEADER, MimePart, PartKind},
};
use operation_schema::{Octets, Problem, Server, Spec};
use runtime::admin::{AdminContext, Arg, ByteStream, Call, Download, Operation};
use schemars::JsonSchema;
use search::{decode, parts::BodyLists, transfer::TransferDecoder};
use serde::{Deserialize, Serialize};

use crate::{
    account::{MailAccount, MailId, StoredMail, unreadable},
    overview::{MailOverview, addresses},
};

/// The most bytes, before decoding, that are shown of a message's text, and again of its HTML.
const MAX_BODY: u64 = 1 << 20;
/// The most header fields that are shown.
const MAX_FIELDS: usize = 1000;
/// The most characters of a file name.
const MAX_FILE_NAME: usize = 200;

/// Show a message with its header fields, text and parts
#[derive(Deserialize, JsonSchema)]
pub struct MailShow {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Id of the message, from mail list
    id: Arg<MailId>,
    /// Give as text what a person sees: HTML as plain text, without what it hides and without invisible characters
    #[serde(default)]
    plain: bool,
}

/// A decoded message.
#[derive(Serialize, JsonSchema)]
pub struct DecodedMail {
    #[serde(flatten)]
    overview: MailOverview,
    reply_to: Vec<String>,
    /// All text/plain parts that are not attachments.
    text: Option<String>,
    /// All text/html parts that are not attachments, as the sender wrote them: they may have scripts.
    html: Option<String>,
    /// Whether something is left out because of a limit. The raw message has everything.
    truncated: bool,
    headers: Vec<DecodedField>,
    parts: Vec<PartOverview>,
}

/// A header field.
#[derive(Serialize, JsonSchema)]
struct DecodedField {
    /// The field's name, in lower case.
    name: String,
    value: String,
}

/// A part with content. An attached message is one part.
#[derive(Serialize, JsonSchema)]
struct PartOverview {
    /// The part's number, from 1.
    part: usize,
    r#type: String,
    /// The name of the file, without directories.
    name: Option<String>,
    /// False if the part is included in the message's text or html.
    attachment: bool,
    /// The part's size with its transfer encoding.
    encoded_size: Octets,
    charset: Option<String>,
    content_id: Option<String>,
}

impl Operation for MailShow {
    const SPEC: Spec = Spec::read("mail show").on(Server::Running).administrators();
    type Answer = DecodedMail;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<DecodedMail, Problem> {
        let account = MailAccount::find(context, call, &self.address).await?;
        let mut mail = account.message(self.id.0).await?;
        account
            .read(move |account| mail.decode(account, self.plain).map_err(unreadable))
            .await
    }
}

impl StoredMail {
    /// Reads the whole message to find its parts. Blocks.
    ///
    /// # Errors
    /// Fails if the message cannot be read.
    pub fn structure(&mut self, account: &MailAccount) -> imap::Result<Structure> {
        let (mut scanner, mut rest) = (StructureScanner::new(), 0..self.row.size.into());
        while let Some(octets) = self.content.read(&account.source(), &mut rest)? {
            scanner.feed(&octets);
        }
        Ok(scanner.finish())
    }

    fn decode(&mut self, account: &MailAccount, is_plain: bool) -> imap::Result<DecodedMail> {
        let (structure, source) = (self.structure(account)?, account.source());
        let header_end = structure.parts.first().map_or(0, |message| message.body_start);
        let header = self
            .content
            .beginning(&source, 0..header_end, MAX_HEADER as u64)?;
        let mut fields = decode::fields(&header).map(|(name, value)| DecodedField {
            name: String::from_utf8_lossy(&name).into_owned(),
            value: value.replace(['\r', '\n'], ""),
        });
        let headers = fields.by_ref().take(MAX_FIELDS).collect();
        let mut truncated =
            structure.is_truncated || header_end > MAX_HEADER as u64 || fields.next().is_some();
        let mut body = |media: &str| {
            let (mut texts, mut left) = (Vec::new(), MAX_BODY);
            for (_, part) in
                parts(&structure).filter(|(_, part)| part.media.as_str() == media && !is_attachment(part))
            {
                let encoded = self
                    .content
                    .beginning(&source, part.body_start..part.body_end, left)?;
                truncated |= part.octets() > left;
                left = left.saturating_sub(part.octets());
                texts.push(decode::text(part, &encoded).replace("\r\n", "\n"));
            }
            Ok((!texts.is_empty()).then(|| texts.join("\n")))
        };
        let (text, html) = if is_plain {
            let (text, is_cut) = plain::text_of(&mut self.content, &source, &structure.parts)?;
            truncated |= is_cut;
            (Some(text), None)
        } else {
            (body("text/plain")?, body("text/html")?)
        };
        Ok(DecodedMail {
            overview: MailOverview::of(self, &structure.envelope),
            reply_to: addresses(&structure.envelope.reply_to).collect(),
            text,
            html,
            truncated,
            headers,
            parts: overview_of_parts(&structure, is_plain),
        })
    }

    /// Streams a range of the message. Each chunk is read only when the client has taken the one before.
    fn stream(self, account: MailAccount, range: Range<u64>, decoder: TransferDecoder) -> ByteStream {
        let chunks = stream::try_unfold(
            (self.content, range, decoder),
            move |(mut content, mut rest, mut decoder)| {
                let account = account.clone();
                let read = move |account: &MailAccount| {
                    let Some(chunk) = content.read(&account.source(), &mut rest).map_err(unreadable)? else {
                        return Ok(None);
                    };
                    let mut decoded = Vec::with_capacity(chunk.len());
                    decoder.decode(&chunk, rest.is_empty(), &mut decoded);
                    Ok(Some((Bytes::from(decoded), (content, rest, decoder))))
                };
                async move { account.read(read).await }
            },
        );
        chunks
            .map_err(|problem| io::Error::other(problem.message))
            .boxed()
    }
}

/// With `is_plain`, the text has only what the app shows, so a text part that the app offers as a file is an attachment.
fn overview_of_parts(structure: &Structure, is_plain: bool) -> Vec<PartOverview> {
    let files = BodyLists::of(&structure.parts).attachments.into_iter();
    let file_starts = Vec::from_iter(
        files
            .filter_map(|index| structure.parts.get(index))
            .map(|part| part.header_start),
    );

    let overviews = parts(structure).map(|(number, part)| {
        let mut overview = describe((number, part));
        overview.attachment |= is_plain && file_starts.contains(&part.header_start);
        overview
    });
    overviews.collect()
}

/// The parts with content and their numbers, without what is inside of attached messages.
pub fn parts(structure: &Structure) -> impl Iterator<Item = (usize, &MimePart)> {
    let mut attached_at = u8::MAX;
    (1..).zip(structure.parts.iter().filter(move |part| {
        if part.depth > attached_at {
            return false;
        }
        attached_at = match part.kind {
            PartKind::Message(_) => part.depth,
            PartKind::Leaf | PartKind::Multipart => u8::MAX,
        };
        part.kind != PartKind::Multipart
    }))
}

/// Whether a part is anything but the text or the HTML of its message.
pub fn is_attachment(part: &MimePart) -> bool {
    !matches!(part.media.as_str(), "text/plain" | "text/html")
        || part
            .disposition
            .as_ref()
            .is_some_and(|it| it.kind == "attachment")
}

/// The sanitised file name of a part. Scripts save files under this name, so it names no directory and no hidden file.
pub fn file_name(part: &MimePart) -> Option<String> {
    let name = decode::file_name(part)?;
    let printable = name
        .rsplit(['/', '\\'])
        .next()?
        .chars()
        .filter(|it| !it.is_control());
    let name: String = printable
        .skip_while(|it| *it == '.')
        .take(MAX_FILE_NAME)
        .collect();
    (!name.is_empty()).then_some(name)
}

fn describe((number, part): (usize, &MimePart)) -> PartOverview {
    PartOverview {
        part: number,
        r#type: part.media.as_str().to_owned(),
        name: file_name(part),
        attachment: is_attachment(part),
        encoded_size: Octets(part.octets()),
        charset: part.parameter("charset").map(ToString::to_string),
        content_id: part
            .id
            .as_ref()
            .map(|id| id.to_string().trim_matches(['<', '>']).to_owned()),
    }
}

/// Download a message as it is stored
#[derive(Deserialize, JsonSchema)]
pub struct MailRaw {
    /// Address of the account
    address: Arg<EmailAddress>,
    /// Id of the message
    id: Arg<MailId>,
}

impl Operation for MailRaw {
    const SPEC: Spec = Spec::read("mail raw")
        .on(Server::Running)
        .administrators()
        .hidden();
    type Answer = ();

    async fn run(self, context: &AdminContext, call: &Call) -> Result<(), Problem> {
        let account = MailAccount::find(context, call, &self.address).await?;
        let mut mail = account.message(self.id.0).await?;
        // Read the first chunk now, because an error can only be reported before the download has begun.
        let open = move |account: &MailAccount| {
            let first = mail
                .content
                .read(&account.source(), &mut (0..mail.row.size.into()));
            first.map(|_| mail).map_err(unreadable)
        };
        let mail = account.read(open).await?;
        let range = 0..mail.row.size.into();
        call.download(Download {
            content_type: "message/rfc822".to_owned(),
            file_name: Some(format!("{}.eml", mail.id)),
            content: mail.stream(account, range, TransferDecoder::Binary),
        })
    }
}

/// Download a part of a message, without its transfer encoding
#[derive(Deserialize, JsonSchema)]
pub struct MailPart {
    /// Address of the account
    address: Arg<EmailAddress>,
    /// Id of the message
    id: Arg<MailId>,
    /// Number of the MIME part, from mail show
    part: usize,
}

impl Operation for MailPart {
    const SPEC: Spec = Spec::read("mail part")
        .on(Server::Running)
        .administrators()
        .hidden();
    type Answer = ();

    async fn run(self, context: &AdminContext, call: &Call) -> Result<(), Problem> {
        let account = MailAccount::find(context, call, &self.address).await?;
        let mut mail = account.message(self.id.0).await?;
        let (structure, mail) = account
            .read(move |account| Ok((mail.structure(account).map_err(unreadable)?, mail)))
            .await?;
        let found = parts(&structure).find(|(number, _)| *number == self.part);
        let (number, part) = found.ok_or_else(|| Problem::not_found("the message has no such part"))?;
        let decoder = TransferDecoder::new(&part.encoding).ok_or_else(|| {
            Problem::failed("the part has an unknown transfer encoding; download the raw message")
        })?;
        call.download(Download {
            // The sender's media type is not used, because a browser could then run the part as a page or a script of the console.
            content_type: "application/octet-stream".to_owned(),
            file_name: Some(file_name(part).unwrap_or_else(|| format!("part-{number}"))),
            content: mail.stream(account, part.body_start..part.body_end, decoder),
        })
    }
}
