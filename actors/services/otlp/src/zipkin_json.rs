//! Writes spans as the JSON of version 2 of Zipkin's API: `ListOfSpans` in zipkin2-api.yaml.

use std::collections::BTreeMap;

use message::time::Timestamp;
use serde::Serialize;
use serde_json::{Value, json};

use crate::spans::{Span, SpanKind};

/// The body of a request.
pub(crate) fn request_body(spans: &[Span]) -> String {
    json!(Vec::from_iter(spans.iter().map(ZipkinSpan::of))).to_string()
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ZipkinSpan<'s> {
    trace_id: &'s str,
    id: &'s str,
    #[serde(skip_serializing_if = "Option::is_none")]
    parent_id: Option<&'s str>,
    name: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    kind: Option<&'static str>,
    /// Microseconds since 1970.
    timestamp: u64,
    /// The span's length in microseconds. At least 1, because Zipkin takes a span without a duration for one that has not ended.
    duration: u64,
    local_endpoint: Value,
    tags: BTreeMap<&'s str, String>,
}

impl<'s> ZipkinSpan<'s> {
    fn of(span: &'s Span) -> Self {
        let kind = match span.kind {
            SpanKind::Internal => None,
            SpanKind::Server => Some("SERVER"),
            SpanKind::Client => Some("CLIENT"),
        };
        let timestamp = microseconds(span.start);

        Self {
            trace_id: &span.ids.trace_id,
            id: &span.ids.span_id,
            parent_id: span.parent_id.as_deref(),
            name: span.name,
            kind,
            timestamp,
            duration: microseconds(span.end).saturating_sub(timestamp).max(1),
            local_endpoint: json!({"serviceName": "angarium"}),
            tags: tags(span),
        }
    }
}

/// Zipkin has neither types of values, nor a status, nor links, so attributes, the error and the link all become text tags.
fn tags(span: &Span) -> BTreeMap<&str, String> {
    let mut tags = BTreeMap::from([("service.version", env!("CARGO_PKG_VERSION").to_owned())]);
    for (key, value) in &span.attributes {
        let text = match value {
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        tags.insert(key.as_str(), text);
    }

    if let Some(error) = &span.error {
        tags.insert("error", error.clone());
    }
    if let Some(link) = &span.link {
        tags.insert("angarium.link.trace_id", link.trace_id.clone());
        tags.insert("angarium.link.span_id", link.span_id.clone());
    }
    tags
}

fn microseconds(time: Timestamp) -> u64 {
    time.as_millis().saturating_mul(1_000)
}
