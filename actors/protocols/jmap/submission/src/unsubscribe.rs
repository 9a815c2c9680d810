//! `Email/unsubscribe`: with one click (RFC 8058), or else by mail (RFC 2369 §3.2).

use std::time::Duration;

use config::WebhookUrl;
use dkim::{MessageVerifier, SignedHeader};
use hyper::{Method, Request, header::CONTENT_TYPE};
use jmap::{JmapError, MethodArguments};
use jmap_mail::AnsweredCopy;
use jmap_server::{JmapCall, Result};
use mail_api::{IndexedEmail, SendOnce};
use message::{
    EmailAddress, Timestamp,
    compose::{text_field, text_part},
    mailbox::SpecialUse,
};
use net::{WebClient, WebhookTarget};
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};
use smtp_server::direct::AnsweredMail;

use crate::email;

const LINKS: &str = "list-unsubscribe";
const POST: &str = "list-unsubscribe-post";
const ONE_CLICK: &str = "List-Unsubscribe=One-Click";
/// The timeout for looking up the DKIM keys, and the timeout for the unsubscribe request.
const TIME_LIMIT: Duration = Duration::from_secs(8);
/// The most bytes of an unsubscribe mail's subject and text. The list's sender chooses them, but the user appears as their author.
const MAX_COMMAND: usize = 256;

/// What a List-Unsubscribe field offers.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct UnsubscribeLinks {
    /// The first URL with https or http.
    pub url: Option<WebhookUrl>,
    /// Recipient, subject and text of the first usable `mailto` URL. The texts have no control characters. RFC 6068
    pub mail: Option<(EmailAddress, String, String)>,
}

impl UnsubscribeLinks {
    /// Reads the value of the field.
    #[must_use]
    pub fn parse(value: &[u8]) -> Self {
        let value = String::from_iter(String::from_utf8_lossy(value).split_whitespace());
        let urls = || {
            value
                .split('<')
                .skip(1)
                .filter_map(|rest| Some(rest.split_once('>')?.0))
        };
        Self {
            url: urls().find_map(|url| WebhookUrl::new(url.split('#').next()?)),
            mail: urls().find_map(mailto),
        }
    }
}

fn mailto(url: &str) -> Option<(EmailAddress, String, String)> {
    let (_, rest) = url
        .split_once(':')
        .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("mailto"))?;
    let (to, query) = rest.split_once('?').unwrap_or((rest, ""));
    let decode = |text| percent_decode_str(text).decode_utf8().ok();
    let field = |wanted: &str| {
        let mut fields = query.split('&').filter_map(|field| field.split_once('='));
        let value = fields
            .find(|(name, _)| name.eq_ignore_ascii_case(wanted))
            .map_or("unsubscribe", |it| it.1);
        let value = decode(value)?.trim().to_owned();
        (value.len() <= MAX_COMMAND && !value.contains(char::is_control)).then_some(value)
    };
    Some((
        EmailAddress::parse_utf8(&decode(to)?).ok()?,
        field("subject")?,
        field("body")?,
    ))
}

pub(crate) async fn unsubscribe(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let email = email::require(&call, &args.require::<String>("id")?).await?;
    let message = email::with_text(&call, &email, |text| {
        let mut verifier = MessageVerifier::new();
        verifier.feed(&text);
        verifier.finish()
    });
    let message = message.await?;
    let (header, config) = (message.header(), call.config());
    // Accept only a single field: a second one may have been added above the field that is signed.
    let links = match header.values(LINKS)[..] {
        [value] => UnsubscribeLinks::parse(value),
        _ => UnsubscribeLinks::default(),
    };
    let is_one_click =
        matches!(header.values(POST)[..], [value] if value.trim_ascii() == ONE_CLICK.as_bytes());
    if let Some(url) = links.url.as_ref().filter(|_| is_one_click) {
        let target = http_listener::push::target(url, config);
        let client = call.context().web.client(config)?;
        let is_signed = tokio::time::timeout(TIME_LIMIT, is_signed(&client, &header, email.received));
        if target.check().is_ok() && is_signed.await == Ok(true) {
            match post(&target, &client).await {
                Ok(()) => return Ok(json!({"method": "post", "url": null})),
                Err(error) if links.mail.is_none() => return Err(error.into()),
                Err(_) => {}
            }
        }
    }
    // An outside sender must not be able to trigger mail from the user to a colleague.
    let directory = call.directory();
    let is_outside = |to| directory.local_user(to).and_then(|it| directory.tenant(it)) != Some(call.tenant);
    if let Some(mail) = links.mail.as_ref().filter(|(to, ..)| is_outside(to)) {
        send(&call, email, mail).await?;
        return Ok(json!({"method": "mail", "url": null}));
    }
    Ok(json!({"method": null, "url": links.url.filter(|url| url.has_tls).map(|url| url.to_string())}))
}

/// Whether a DKIM signature covers List-Unsubscribe and List-Unsubscribe-Post, and was valid when the message came. RFC 8058 §4
async fn is_signed(client: &WebClient, header: &SignedHeader<'_>, received: Timestamp) -> bool {
    let mut signatures = header.signatures();
    signatures.retain(|it| it.covers(LINKS) && it.covers(POST));
    for signature in &signatures {
        let name = format!("{}._domainkey.{}", signature.selector(), signature.domain());
        if let Ok(with_key) = header.check(signature, received)
            && let Ok(keys) = client.dns.txt(&name, false).await
            && keys
                .records
                .first()
                .is_some_and(|key| with_key(key.as_bytes()).is_ok())
        {
            return true;
        }
    }
    false
}

/// Sends the one-click POST, without cookies or credentials, and without following a redirect. RFC 8058 §3.1
async fn post(target: &WebhookTarget<'_>, client: &WebClient) -> Result<(), JmapError> {
    let request = Request::builder()
        .method(Method::POST)
        .header(CONTENT_TYPE, "application/x-www-form-urlencoded");
    let why = match target
        .send(client, request, ONE_CLICK.into(), (0, TIME_LIMIT))
        .await
    {
        Ok(response) if response.status().is_success() => return Ok(()),
        Ok(response) => format!("the sender's server answered {}", response.status()),
        // The reason is withheld: it could reveal details of the server's network.
        Err(_) => "the sender's server cannot be reached".to_owned(),
    };
    Err(JmapError::new("serverUnavailable").because(why))
}

/// Sends the request from the address that the email came to, and keeps a copy.
async fn send(
    call: &JmapCall,
    email: IndexedEmail,
    (to, subject, body): &(EmailAddress, String, String),
) -> Result<()> {
    let read = call.read(move |call, store| {
        let copy = AnsweredCopy::of(store, &email)?;
        Ok((
            copy.sender(call, store)?,
            AnsweredMail::Stored(copy.mailbox, copy.uid),
        ))
    });
    let (from, answered) = read.await?;

    let fields = format!(
        "From: {from}\r\nTo: {to}\r\n{}MIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\n",
        text_field("Subject", subject)
    );
    let send = SendOnce {
        address: call.address()?,
        peer: call.peer().ip(),
        client: "jmap",
        text: text_part(&fields, &format!("{body}\n")),
        id: call.admin().ids.id(),
        copy: Some(jmap_mail::account(call)?.ensure_role(SpecialUse::Sent).await?),
        also: Vec::new(),
    };
    send.send_answer(call.admin(), &call.mail()?, answered).await
}
