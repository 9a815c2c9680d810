//! Turns the steps of a trail into spans. A span depends only on its step and earlier ones, so it is the same whenever and by
//! whichever node it is sent. Texts of the trail can quote addresses and mail, so only chosen parts of them are used.

use config::OtlpConfig;
use data_encoding::HEXLOWER;
use message::{MessageId, ReversePath, time::Timestamp};
use serde_json::{Map, Value, json};
use store::{
    key::trail::TrailKey,
    record::{
        marks::{Relation, ReplyMark},
        reason::ReasonKind,
        spool::{Arrival, RecipientNumber},
        trail::{Settlement, TrailEvent, TrailStep},
        webhook::QUEUE_SUFFIX,
    },
};

/// The part of a message's trail (delivery log) that one committed change can have written to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TrailPart {
    Arrival,
    Recipient(RecipientNumber),
    Removals,
}

impl TrailPart {
    pub(crate) fn of(key: &TrailKey, step: &TrailStep) -> Self {
        match (key.recipient, &step.event) {
            (None, _) => Self::Arrival,
            (_, TrailEvent::Removed { .. }) => Self::Removals,
            (Some(number), _) => Self::Recipient(number),
        }
    }
}

/// Whether a message's trace is exported. The last 32 bits of its id are random, so they serve for the sampling.
pub(crate) fn is_sampled(message: MessageId, config: &OtlpConfig) -> bool {
    (message.id().tail() as u32).is_multiple_of(config.sample_one_in)
}

/// Makes the spans for one message from the steps of its trail (delivery log), which are sorted by their keys.
pub(crate) struct MessageSpans<'t> {
    pub(crate) steps: &'t [(TrailKey, TrailStep)],
    pub(crate) tenant: Option<&'t str>,
    pub(crate) config: &'t OtlpConfig,
}

impl MessageSpans<'_> {
    /// Adds the spans for the steps of a trail's part since a given time. The part's last step is always among them, because its commit
    /// may have been slow.
    pub(crate) fn add(&self, part: TrailPart, since: Timestamp, spans: &mut Vec<Span>) {
        let own = self.steps.iter().filter(|it| TrailPart::of(&it.0, &it.1) == part);
        let mut own = own.peekable();
        while let Some((key, step)) = own.next() {
            if step.at >= since || own.peek().is_none() {
                self.add_arrival(*key, step, spans);
                spans.extend(self.attempt(*key, step).into_iter().flatten());
            }
        }
    }

    /// Adds the span of the session that received the message, with its checks. A copy or a report also gets a span in the trace of the
    /// original message. The two spans link to each other.
    fn add_arrival(&self, key: TrailKey, step: &TrailStep, spans: &mut Vec<Span>) {
        let TrailEvent::Accepted {
            arrival,
            reverse_path,
            octets,
            ..
        } = &step.event
        else {
            return;
        };
        let (message, shows) = (key.message, self.config.addresses);
        let sender = match reverse_path {
            ReversePath::Address(sender) => sender.shown().to_string(),
            ReversePath::Null => String::new(),
        };
        let facts = json!({
            "angarium.message.id": message, "angarium.message.size": octets, "angarium.tenant": self.tenant,
            "angarium.node": message.id().node(), "angarium.authenticated": arrival.login.is_some(),
            "angarium.protocol": arrival.protocol, "angarium.tls": arrival.tls,
            "angarium.sender": shows.then_some(sender),
            "client.address": arrival.peer.filter(|_| shows).map(|peer| peer.ip().to_canonical()),
        });
        let began = message.id().timestamp();
        let (name, start) = match arrival.connection {
            Some(connection) => (("smtp session", SpanKind::Server), connection.id().timestamp()),
            None => (("create", SpanKind::Internal), began),
        };
        let mut root = Span::new(SpanIds::root(message), name, (start, step.at), &facts);
        if let Some((relation, origin)) = arrival.made_from().filter(|(_, id)| is_sampled(*id, self.config)) {
            let name = if relation == Relation::Report {
                "report"
            } else {
                "copy"
            };
            let (ids, facts) = (
                SpanIds::root(origin),
                json!({"angarium.relation": relation.code()}),
            );
            let mut cause = ids.child(key, (name, SpanKind::Internal), (began, step.at), &facts);
            cause.link = Some(root.ids.clone());
            root.link = Some(cause.ids.clone());
            spans.push(cause);
        }
        if is_sampled(message, self.config) {
            let (name, times) = (("checks", SpanKind::Internal), (began, arrival.at));
            spans.extend(
                arrival
                    .peer
                    .map(|_| root.ids.child(key, name, times, &checks(arrival))),
            );
            spans.push(root);
        }
    }

    /// The two spans of a delivery attempt: the time in the queue since the previous step, and within it the attempt, from when it was
    /// due.
    fn attempt(&self, key: TrailKey, step: &TrailStep) -> Option<[Span; 2]> {
        let number = key.recipient?;
        let (outcome, why) = match &step.event {
            TrailEvent::Appended { .. } | TrailEvent::Settled(Settlement::Delivered { .. }) => {
                ("delivered", None)
            }
            TrailEvent::Settled(Settlement::Deferred { why, .. }) => ("deferred", Some(why.kind)),
            TrailEvent::Settled(Settlement::Bounced { why }) => ("bounced", Some(why.kind)),
            TrailEvent::Settled(Settlement::Held { why }) => ("held", Some(why.kind)),
            TrailEvent::Removed { .. } => ("removed", Some(ReasonKind::Operator)),
            TrailEvent::Accepted { .. } | TrailEvent::Filtered { .. } => return None,
        };
        let (name, text) = match (&step.event, why) {
            (_, Some(ReasonKind::Operator)) => (("administrator", SpanKind::Internal), None),
            (_, Some(ReasonKind::Quarantined | ReasonKind::Crashed)) => (("hold", SpanKind::Internal), None),
            _ if step.actor.ends_with(QUEUE_SUFFIX) => (("webhook", SpanKind::Client), None),
            (TrailEvent::Settled(settled), _) if step.actor.contains("/queues/remote/") => {
                (("remote delivery", SpanKind::Client), Some(settled.text()))
            }
            _ => (("local delivery", SpanKind::Internal), None),
        };
        let (_, first) = self.steps.first()?;
        let TrailEvent::Accepted {
            arrival,
            options,
            recipients,
            ..
        } = &first.event
        else {
            return None;
        };
        let before = TrailKey::of_recipient(key.message, number, key.step.saturating_sub(1));
        let (queued, due) = match self.step(before).filter(|_| before.step > 0) {
            Some(before) => match before.event {
                TrailEvent::Settled(Settlement::Deferred { next_due, .. }) => (before.at, next_due),
                _ => (before.at, step.at),
            },
            // A webhook becomes a recipient only when its event happens, and the trail does not say when that was. So its time in the
            // queue counts as zero.
            None if step.actor.ends_with(QUEUE_SUFFIX) => (step.at, step.at),
            None => (first.at, options.hold.map_or(first.at, |it| it.due(arrival.at))),
        };
        let reply = text.and_then(ReplyMark::read);
        let shows = self.config.addresses;
        let address = recipients.get(usize::from(number.get())).filter(|_| shows);
        let error = why
            .filter(|kind| *kind != ReasonKind::Operator)
            .map(ReasonKind::name);
        let facts = json!({
            "angarium.recipient.number": number, "angarium.attempt": key.step, "angarium.outcome": outcome,
            "error.type": error,
            "server.address": reply.and_then(|mark| mark.server.split(' ').next()),
            "angarium.reply.code": reply.and_then(|mark| mark.reply.get(..3)?.parse::<u16>().ok()),
            "angarium.recipient": address.map(|recipient| recipient.address.shown().to_string()),
            "angarium.detail": text.filter(|_| shows),
        });
        let (root, waited) = (
            SpanIds::root(key.message),
            json!({"angarium.recipient.number": number}),
        );
        let queue = root.child(key, ("queue", SpanKind::Internal), (queued, step.at), &waited);
        let mut attempt = queue.ids.child(key, name, (due.max(queued), step.at), &facts);
        if let Some(error) = error {
            attempt.error = Some(format!("{outcome}: {error}"));
        }
        Some([queue, attempt])
    }

    fn step(&self, key: TrailKey) -> Option<&TrailStep> {
        let index = self.steps.binary_search_by_key(&key, |(key, _)| *key).ok()?;
        self.steps.get(index).map(|(_, step)| step)
    }
}

/// Span attributes for the results, such as `spf=pass`, at the beginning of the message's check verdicts. The explanations are left out.
fn checks(arrival: &Arrival) -> Value {
    let is_word = |word: &str| word.chars().all(|c| c.is_alphanumeric() || "-_".contains(c));
    let results = arrival.verdicts.iter().flat_map(|verdict| {
        let pairs = verdict.split(' ').map_while(|word| word.split_once('='));
        pairs.take_while(|(name, result)| is_word(name) && is_word(result))
    });
    Value::from_iter(results.map(|(name, result)| (format!("angarium.check.{name}"), result)))
}

type NameAndKind = (&'static str, SpanKind);
type StartAndEnd = (Timestamp, Timestamp);

/// The ids of a span and of its trace, in lower-case hexadecimal, as OTLP and Zipkin write ids.
#[derive(Clone)]
pub(crate) struct SpanIds {
    pub(crate) trace_id: String,
    pub(crate) span_id: String,
}

impl SpanIds {
    fn root(message: MessageId) -> Self {
        Self::new(HEXLOWER.encode(message.as_bytes()), &message.to_string())
    }

    fn new(trace_id: String, unique: &str) -> Self {
        let span_id = blake3::hash(unique.as_bytes())
            .to_hex()
            .chars()
            .take(16)
            .collect();
        Self { trace_id, span_id }
    }

    /// Makes a child span. Its id is derived from the step and the name, so the spans of one step must have different names.
    fn child(&self, key: TrailKey, name: NameAndKind, times: StartAndEnd, facts: &Value) -> Span {
        let recipient = key.recipient.map_or(0, RecipientNumber::get);
        let unique = format!("{} {recipient} {} {}", key.message, key.step, name.0);
        Span {
            parent_id: Some(self.span_id.clone()),
            ..Span::new(Self::new(self.trace_id.clone(), &unique), name, times, facts)
        }
    }
}

/// The role of this server in a span.
#[derive(Clone, Copy)]
pub(crate) enum SpanKind {
    Internal,
    Server,
    Client,
}

/// A span, before it is written in the format of the collector.
pub(crate) struct Span {
    pub(crate) ids: SpanIds,
    /// `None` for the root of a trace.
    pub(crate) parent_id: Option<String>,
    pub(crate) name: &'static str,
    pub(crate) kind: SpanKind,
    pub(crate) start: Timestamp,
    pub(crate) end: Timestamp,
    /// The attributes of the span. Each value is a string, an integer or a boolean.
    pub(crate) attributes: Map<String, Value>,
    /// The span in another trace that has caused this one, or that this one has caused.
    pub(crate) link: Option<SpanIds>,
    /// Why the attempt has failed.
    pub(crate) error: Option<String>,
}

impl Span {
    /// Makes a span whose attributes are the non-null fields of `facts`. If the clocks of two nodes put the start after the end,
    /// the span starts at its end.
    fn new(ids: SpanIds, (name, kind): NameAndKind, (start, end): StartAndEnd, facts: &Value) -> Self {
        let mut attributes = facts.as_object().cloned().unwrap_or_default();
        attributes.retain(|_, value| !value.is_null());

        Self {
            ids,
            parent_id: None,
            name,
            kind,
            start: start.min(end),
            end,
            attributes,
            link: None,
            error: None,
        }
    }
}
