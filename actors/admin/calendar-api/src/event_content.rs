//! The links, the attachments and the formatted description of an event. Strangers write these, so only passive content is passed on to
//! clients.

use base64ct::{Base64, Encoding as _};
use calendar::{Component, Property, Zones};
use groupware::CollectionKind::Calendar;
use message::EmailAddress;
use operation_schema::{Problem, Spec};
use percent_encoding::percent_decode_str;
use runtime::admin::{AdminContext, Arg, Call, Download, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    account::{ItemId, OpenAccount, OpenItem, reading, shortened},
    event_editor::find_instance,
    times::{Moment, NamedZone},
};

const MAX_ATTACHMENTS: usize = 100;
/// Tags that show that a description is HTML, as Google writes it. A `<` alone is no sign, because plain text has angle brackets too,
/// around addresses.
const SIGNS_OF_HTML: [&str; 13] = [
    "<br>",
    "<br/>",
    "<br />",
    "</a>",
    "</b>",
    "</i>",
    "</u>",
    "</p>",
    "</li>",
    "</div>",
    "</span>",
    "</strong>",
    "</html",
];

#[derive(Serialize, JsonSchema)]
pub(crate) struct EventContent {
    /// The link that joins an online meeting.
    conference: Option<String>,
    /// A web page about the event.
    url: Option<String>,
    /// The description as cleaned HTML, if it is formatted.
    description_html: Option<String>,
    attachments: Vec<AttachmentRow>,
}

#[derive(Serialize, JsonSchema)]
struct AttachmentRow {
    name: String,
    /// The URL of the attachment, if it is on the web.
    url: Option<String>,
    /// The number by which the attachment is downloaded, if the event contains it.
    number: Option<usize>,
}

impl EventContent {
    pub(crate) fn of(entry: &Component) -> Self {
        let attachments = entry
            .all("ATTACH")
            .take(MAX_ATTACHMENTS)
            .enumerate()
            .map(|(number, line)| AttachmentRow {
                name: file_name(line),
                url: web_url(line),
                number: is_inline(line).then_some(number),
            });
        Self {
            conference: entry.conference(),
            url: entry.get("URL").and_then(web_url),
            description_html: formatted(entry).map(|html| safe_html::clean(&html).html),
            attachments: attachments.collect(),
        }
    }
}

fn web_url(line: &Property) -> Option<String> {
    let (scheme, _) = line.value().split_once("://")?;
    (scheme.eq_ignore_ascii_case("https") || scheme.eq_ignore_ascii_case("http")).then(|| line.text())
}

fn is_inline(attachment: &Property) -> bool {
    attachment.has_param("ENCODING", "BASE64")
}

fn file_name(attachment: &Property) -> String {
    let given = ["FILENAME", "X-FILENAME", "X-APPLE-FILENAME", "X-LABEL"]
        .into_iter()
        .find_map(|name| attachment.param(name));
    shortened(
        given
            .map(str::to_owned)
            .or_else(|| web_url(attachment))
            .unwrap_or_else(|| "attachment".to_owned()),
    )
}

/// The description in HTML, as Outlook, Thunderbird or Google write it.
fn formatted(entry: &Component) -> Option<String> {
    if let Some(line) = entry
        .get("X-ALT-DESC")
        .filter(|line| line.has_param("FMTTYPE", "text/html"))
    {
        return Some(line.text());
    }
    let description = entry.get("DESCRIPTION")?;
    if let Some(encoded) = description
        .param("ALTREP")
        .and_then(|uri| uri.strip_prefix("data:text/html,"))
    {
        return Some(percent_decode_str(encoded).decode_utf8_lossy().into_owned());
    }

    // Google puts HTML into DESCRIPTION, followed by lines of plain text.
    let text = description.text();
    let lower = text.to_ascii_lowercase();
    SIGNS_OF_HTML
        .iter()
        .any(|sign| lower.contains(sign))
        .then(|| text.replace(">\n<", "><").replace('\n', "<br>"))
}

/// Download a file that an event contains
#[derive(Deserialize, JsonSchema)]
pub struct EventAttachment {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Id of the event, from event list
    event: Arg<ItemId>,
    /// Number of the attachment, from event show
    number: u16,
    /// Of this instance, from event list
    instance: Option<Arg<Moment>>,
}

impl Operation for EventAttachment {
    const SPEC: Spec = reading("event attachment").hidden();
    type Answer = ();

    async fn run(self, context: &AdminContext, call: &Call) -> Result<(), Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        let found = account.open(
            (Calendar, self.event.0),
            None,
            move |OpenItem { object, .. }| {
                let entry = match self.instance {
                    Some(instance) => Some(
                        find_instance(&object, &Zones::of(&object), instance.instant(&NamedZone::UTC))?
                            .component,
                    ),
                    None => object.main(),
                };
                let line = entry
                    .and_then(|entry| entry.all("ATTACH").nth(self.number.into()))
                    .filter(|line| is_inline(line));
                let line = line.ok_or_else(|| Problem::not_found("the event contains no such file"))?;

                let content = Base64::decode_vec(&String::from_iter(line.value().split_whitespace()));
                Ok((
                    file_name(line),
                    content.map_err(|_| Problem::failed("the file is damaged"))?,
                ))
            },
        );
        let (name, content) = found.await?;
        call.download(Download::whole(
            "application/octet-stream",
            Some(name),
            content.into(),
        ))
    }
}
