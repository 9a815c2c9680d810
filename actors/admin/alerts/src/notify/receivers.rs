//! Sends notifications. Each kind of receiver is a pure function from a notification to a request.
//!
//! URLs and keys are secrets: no error has a path, a key or the body of a response, which may repeat them.

use std::time::Duration;

use config::{AlertReceiver, Config, ReceiverKind, SecretReference, WebhookUrl};
use directory::{Directory, Resolution};
use hyper::{Request, StatusCode, header, http::request::Builder};
use message::{EmailAddress, Timestamp, compose};
use net::{TlsClient, file_roots, public_roots, request_url};
use operation_schema::Problem;
use queue::remote::direct::send_directly;
use runtime::{admin::AdminContext, secret::read_secret};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::{
    ledger::{Notification, SendFailure, cut},
    mailbox, postmaster,
};
use crate::Severity;

const PAGERDUTY_URL: &str = "https://events.pagerduty.com/v2/enqueue";
const JIRA_URL: &str = "https://api.atlassian.com/jsm/ops/integration/v2/alerts";
/// How long a request may take.
const REQUEST_TIME: Duration = Duration::from_secs(10);
/// The timeout for sending an alert by mail. Mail servers may delay their greeting.
const MAIL_TIME: Duration = Duration::from_secs(45);
/// The longest wait after a Retry-After.
pub(super) const MAX_WAIT: Duration = Duration::from_secs(60 * 60);

impl From<Problem> for SendFailure {
    fn from(problem: Problem) -> Self {
        Self {
            why: cut(&problem.message),
            not_before: None,
        }
    }
}

impl Notification {
    /// The deduplication key for receivers, which is the same for the beginning and the end of an alert. It needs no escaping in a URL.
    fn key(&self) -> String {
        let hash = blake3::hash(format!("{} {}", self.server, self.symptom.alert).as_bytes());
        format!("angarium-{:.32}", hash.to_hex())
    }

    fn title(&self) -> String {
        let state = match self.symptom.level {
            _ if self.is_resolved => "Resolved",
            Severity::Error => "Error",
            Severity::Warning => "Warning",
        };
        format!("{state} on {}: {}", self.server, self.symptom.what)
    }

    fn text(&self) -> String {
        let (it, since) = (&self.symptom, self.since.rfc3339());
        let mut text = format!("{}\nAlert {}, since {since}\n", it.why, it.alert);
        text += &format!("Evidence: angarium {}\n", it.evidence);
        if it.command != it.evidence && !self.is_resolved {
            text += &format!("Next step: angarium {}\n", it.command);
        }
        text
    }

    fn webhook(&self) -> Value {
        let it = &self.symptom;
        json!({
            "type": if self.is_resolved { "alert.resolved" } else { "alert.firing" },
            "key": self.key(), "server": self.server, "since": self.since.rfc3339(), "rule": it.rule(), "alert": it.alert,
            "level": it.level, "what": it.what, "why": it.why, "evidence": it.evidence, "command": it.command,
        })
    }

    /// The message for Slack. Reasons quote other mail servers, whose text must not become a mention or markup. In a code block, Slack
    /// also does not take the :one: of a name for an emoji.
    fn slack(&self) -> Value {
        let escaped = |text: String| {
            let text = text.replace('`', "'").replace('&', "&amp;");
            text.replace('<', "&lt;").replace('>', "&gt;")
        };
        let text = format!("*{}*\n```\n{}```", escaped(self.title()), escaped(self.text()));
        json!({"text": text, "unfurl_links": false, "unfurl_media": false})
    }

    fn pagerduty(&self, key: &str) -> Value {
        json!({
            "routing_key": key, "dedup_key": self.key(),
            "event_action": if self.is_resolved { "resolve" } else { "trigger" },
            "payload": {
                "summary": self.title(), "source": self.server, "severity": self.symptom.level, "class": self.symptom.rule(),
                "timestamp": self.since.rfc3339(), "custom_details": self.symptom,
            },
        })
    }

    /// The request for Jira: the path that follows the receiver's URL, and the body.
    fn jira(&self) -> (String, Value) {
        /// The longest value of Jira's field "message", in characters.
        const MAX_MESSAGE: usize = 130;
        if self.is_resolved {
            let path = format!("/{}/close?identifierType=alias", self.key());
            return (path, json!({"source": self.server}));
        }
        let body = json!({
            "alias": self.key(), "message": String::from_iter(self.title().chars().take(MAX_MESSAGE)),
            "description": format!("{}\n{}", self.symptom.what, self.text()), "source": self.server, "tags": [self.symptom.rule()],
            "priority": if self.symptom.level == Severity::Error { "P1" } else { "P3" },
        });
        (String::new(), body)
    }

    /// The alert as a mail, without the header fields that name its sender.
    fn email(&self) -> Vec<u8> {
        let subject = compose::text_field("Subject", &self.title());
        let header = format!("{subject}MIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\n");
        compose::text_part(&header, &self.text())
    }
}

/// Makes one attempt to send a notification to a receiver.
pub(super) async fn send(
    context: &AdminContext,
    config: &Config,
    receiver: &AlertReceiver,
    notification: &Notification,
) -> Result<(), SendFailure> {
    let key = receiver.key.as_ref().map(secret).transpose()?;
    let mut url = receiver.url.as_ref().map(secret).transpose()?;
    let (scheme, body) = match (receiver.kind, &key, &receiver.to) {
        (ReceiverKind::Webhook, ..) => (Some("Bearer"), notification.webhook()),
        (ReceiverKind::Slack, ..) => (None, notification.slack()),
        (ReceiverKind::PagerDuty, Some(key), _) => {
            url.get_or_insert_with(|| PAGERDUTY_URL.to_owned());
            (None, notification.pagerduty(key))
        }
        (ReceiverKind::Jira, ..) => {
            let (path, body) = notification.jira();
            url = Some(
                url.as_deref()
                    .unwrap_or(JIRA_URL)
                    .trim_end_matches('/')
                    .to_owned()
                    + &path,
            );
            (Some("GenieKey"), body)
        }
        (ReceiverKind::Email, _, to) => {
            let sent = Box::pin(mail(context, config, to.as_ref(), notification.email()));
            let late = |_| Err(Problem::failed("the message was not accepted in time"));
            return Ok(timeout(MAIL_TIME, sent).await.unwrap_or_else(late)?);
        }
        _ => return Err(Problem::failed("a setting is missing").into()),
    };
    let mut head = Request::post("/").header(header::CONTENT_TYPE, "application/json");
    if let Some((scheme, key)) = scheme.zip(key) {
        head = head.header(header::AUTHORIZATION, format!("{scheme} {key}"));
    }
    call(context, config, &url.unwrap_or_default(), head, body.to_string()).await
}

pub(super) async fn heartbeat(
    context: &AdminContext,
    config: &Config,
    url: &SecretReference,
) -> Result<(), SendFailure> {
    call(context, config, &secret(url)?, Request::get("/"), String::new()).await
}

fn secret(reference: &SecretReference) -> Result<String, Problem> {
    read_secret(reference).map_err(|why| Problem::failed(format!("cannot read {reference}: {why}")))
}

async fn call(
    context: &AdminContext,
    config: &Config,
    url: &str,
    head: Builder,
    body: String,
) -> Result<(), SendFailure> {
    let url =
        WebhookUrl::new(url).ok_or_else(|| Problem::failed("the secret is not a URL with http or https"))?;
    let mut roots = public_roots();
    if let Some(path) = &config.alerts.ca_file {
        roots.extend(file_roots("alerts.ca_file", path).map_err(Problem::failed)?.roots);
    }
    let request = head.body(body.into());
    let request = request.map_err(|_| Problem::failed("the key has characters that HTTP does not allow"))?;
    let failed = |why: String| Problem::failed(format!("{}: {why}", url.host));
    let response = timeout(REQUEST_TIME, request_url(&url, &TlsClient::new(roots), request)).await;
    let response = response.map_err(|_| failed(format!("no response within {REQUEST_TIME:?}")))?;
    let response = response.map_err(|why| failed(why.to_string()))?;
    let (status, now) = (response.status(), context.clock.timestamp());
    if status.is_success() {
        return Ok(());
    }
    let asked = response
        .headers()
        .get(header::RETRY_AFTER)
        .and_then(|value| value.to_str().ok());
    let is_limited = status == StatusCode::TOO_MANY_REQUESTS;
    let pause = asked.and_then(|it| wait(it, now)).unwrap_or_default();
    Err(SendFailure {
        why: format!("{} has answered {status}", url.host),
        not_before: is_limited.then(|| context.clock.steady() + pause),
    })
}

/// The value of Retry-After. RFC 9110 §10.2.3
fn wait(value: &str, now: Timestamp) -> Option<Duration> {
    let seconds = value.parse().ok().map(Duration::from_secs);
    let wait = seconds.or_else(|| Some(Timestamp::parse_rfc5322(value)?.since(now)))?;
    Some(wait.min(MAX_WAIT))
}

/// Sends an alert by email to `to`, or to the postmaster if `to` is `None`.
async fn mail(
    context: &AdminContext,
    config: &Config,
    to: Option<&EmailAddress>,
    text: Vec<u8>,
) -> Result<(), Problem> {
    let Some(to) = to else {
        return postmaster::mail(context, config, &text).await;
    };

    let directory = context.service::<Directory>()?;
    match directory.look_up_and_resolve(to).await {
        local @ Resolution::Local(..) => mailbox::mail(context, config, local, &text).await,
        Resolution::Foreign | Resolution::Relay => {
            send_directly((&context.node, directory, context.service()?), config, to, &text).await
        }
        _ => Err(Problem::failed(format!("{to} receives no mail"))),
    }
}
