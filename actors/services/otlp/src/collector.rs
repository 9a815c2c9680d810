//! Requests to the collector, and what its responses mean: "OTLP/HTTP" in the OpenTelemetry Protocol Specification, and
//! `POST /spans` in Zipkin's API.

use std::time::Duration;

use bytes::Bytes;
use config::{OtlpConfig, TraceFormat, WebhookUrl};
use hyper::{Request, Response, header};
use net::{TlsClient, file_roots, public_roots, request_url};
use percent_encoding::percent_decode_str;
use runtime::secret::read_secret;
use serde_json::Value;
use tokio::time::timeout;

use crate::{otlp_json, spans::Span, zipkin_json};

/// Characters of the collector's explanation that are kept.
const MAX_EXPLANATION: usize = 200;

/// How a request has ended.
pub(crate) enum ExportOutcome {
    Accepted,
    /// The collector has refused this many spans, for this reason. They must not be sent again.
    Refused(u64, String),
    /// The request has failed for this reason. It is to be retried after at least this delay.
    Failed(Duration, String),
}

pub(crate) fn request_body(spans: &[Span], format: TraceFormat) -> Bytes {
    Bytes::from(match format {
        TraceFormat::Otlp => otlp_json::request_body(spans),
        TraceFormat::Zipkin => zipkin_json::request_body(spans),
    })
}

/// Sends a request whose body contains `spans` spans.
pub(crate) async fn post(url: &WebhookUrl, config: &OtlpConfig, body: Bytes, spans: u64) -> ExportOutcome {
    let response = async {
        let tls = TlsClient::new(match &config.ca_file {
            Some(path) => file_roots("otlp.ca_file", path)?,
            None => public_roots(),
        });
        let response = timeout(config.timeout, request_url(url, &tls, request(config, body)?)).await;
        let response = response.map_err(|_| format!("no response within {:?}", config.timeout))?;
        response.map_err(|why| why.to_string())
    };
    match response.await {
        Ok(response) => match config.format {
            TraceFormat::Otlp => otlp_outcome(&response, spans),
            TraceFormat::Zipkin => zipkin_outcome(&response, spans),
        },
        Err(why) => ExportOutcome::Failed(Duration::ZERO, why),
    }
}

fn request(config: &OtlpConfig, body: Bytes) -> Result<Request<Bytes>, String> {
    const INVALID: &str = "otlp.headers does not have the form name=value,name=value";
    let secret = config.headers.as_ref().map(read_secret).transpose();
    let secret = secret.map_err(|why| format!("otlp.headers cannot be read: {why}"))?;
    let mut request = Request::post("/").header(header::CONTENT_TYPE, "application/json");
    for field in secret.iter().flat_map(|text| text.split_terminator(',')) {
        let (name, value) = field.split_once('=').ok_or(INVALID)?;
        request = request.header(name.trim(), Vec::from_iter(percent_decode_str(value.trim())));
    }
    request.body(body).map_err(|_| INVALID.to_owned())
}

fn otlp_outcome(response: &Response<Bytes>, spans: u64) -> ExportOutcome {
    let (status, body) = (response.status(), response.body());
    let json: Value = serde_json::from_slice(body).unwrap_or_default();
    let explained = |why: String, pointer| {
        let text = json.pointer(pointer).and_then(Value::as_str);
        with_explanation(why, text.unwrap_or_default())
    };
    let answered = format!("the collector answered {status}");
    match status.as_u16() {
        200..=299 if body.is_empty() || json.is_object() => {}
        200..=299 => return ExportOutcome::Refused(spans, format!("{answered}, but not in OTLP")),
        // Leave out the collector's explanation, because it may quote the secrets in `otlp.headers`.
        401 | 403 => return ExportOutcome::Refused(spans, answered),
        429 | 502..=504 => {
            return ExportOutcome::Failed(retry_after(response), explained(answered, "/message"));
        }
        _ => return ExportOutcome::Refused(spans, explained(answered, "/message")),
    }
    // In OTLP's JSON, a 64-bit number may be written as a string.
    let rejected = json.pointer("/partialSuccess/rejectedSpans");
    match rejected.and_then(|count| count.as_u64().or_else(|| count.as_str()?.parse().ok())) {
        None | Some(0) => ExportOutcome::Accepted,
        Some(count) => {
            let why = format!("the collector rejected {count} spans");
            ExportOutcome::Refused(count.min(spans), explained(why, "/partialSuccess/errorMessage"))
        }
    }
}

/// Zipkin takes all spans of a request or none, and explains a failure in plain text.
fn zipkin_outcome(response: &Response<Bytes>, spans: u64) -> ExportOutcome {
    let body = response.body();
    let text = String::from_utf8_lossy(body);
    let answered = format!("the collector answered {}", response.status());

    match response.status().as_u16() {
        // Zipkin's own answer is empty, but a service that takes its format may send an acknowledgement in JSON.
        200..=299 if body.is_empty() || serde_json::from_slice::<Value>(body).is_ok() => {
            ExportOutcome::Accepted
        }
        // The answer is a web page, so the URL probably names the user interface of the collector.
        200..=299 => ExportOutcome::Refused(spans, format!("{answered}, but not as Zipkin does")),
        // Leave out the collector's explanation, because it may quote the secrets in `otlp.headers`.
        401 | 403 => ExportOutcome::Refused(spans, answered),
        // Zipkin answers 500 while its storage fails, and 400 to spans that it cannot read.
        429 | 500 | 502..=504 => {
            ExportOutcome::Failed(retry_after(response), with_explanation(answered, &text))
        }
        _ => ExportOutcome::Refused(spans, with_explanation(answered, &text)),
    }
}

/// The wait that the collector asks for, or zero.
fn retry_after(response: &Response<Bytes>) -> Duration {
    let wait = response.headers().get(header::RETRY_AFTER);
    let seconds = wait.and_then(|wait| wait.to_str().ok()?.parse().ok());
    Duration::from_secs(seconds.unwrap_or(0))
}

/// Adds the beginning of the collector's own words to an error, if it has sent any.
fn with_explanation(error: String, explanation: &str) -> String {
    if explanation.is_empty() {
        return error;
    }

    let shown = explanation
        .chars()
        .filter(|c| !c.is_control())
        .take(MAX_EXPLANATION);
    format!("{error}: {}", String::from_iter(shown))
}
