//! Reads Postfix's lines about a message: who has submitted it, its sender, and its deliveries.

use super::{
    LoginUse, Service,
    collector::{Collector, Submitter},
};

/// Reads `QUEUE-ID: TEXT`. `tag` is `syslog_name`, a slash and the program, such as `postfix/submission/smtpd`.
pub(super) fn read(tag: &str, message: &str, collector: &mut Collector) -> Option<()> {
    let (syslog_name, program) = tag.rsplit_once('/')?;
    let (queue_id, text) = message.split_once(": ")?;
    if syslog_name.starts_with("angarium-") || !is_queue_id(queue_id) {
        return None;
    }

    match program {
        "smtpd" => read_client(syslog_name, queue_id, text, collector)?,
        "pickup" => {
            let (uid, _) = text.strip_prefix("uid=")?.split_once(' ')?;
            let user = collector.user_with_id(uid.parse().ok()?);
            collector.arrival(queue_id, Some(Submitter::LocalUser(user)));
        }
        "cleanup" => collector.message_id(queue_id, text.strip_prefix("message-id=")?),
        "qmgr" | "oqmgr" if text == "removed" => collector.end(queue_id),
        "qmgr" | "oqmgr" => collector.sender(queue_id, address_field(text, "from")?.0),
        "local" | "virtual" | "lmtp" | "pipe" | "smtp" | "discard" => {
            read_delivery(program, queue_id, text, collector)?;
        }
        _ => {}
    }
    Some(())
}

/// Whether a word is a queue id. The words `warning` and `statistics` stand in the same place. With a proxy filter, a message has the
/// id `NOQUEUE`.
fn is_queue_id(word: &str) -> bool {
    word.starts_with(|first: char| first.is_ascii_digit() || first.is_ascii_uppercase())
        && word.bytes().all(|byte| byte.is_ascii_alphanumeric())
}

/// Reads `client=NAME[ADDRESS], sasl_method=PLAIN, sasl_username=NAME`. Any client can add a field `sasl_sender` with any text, so
/// a login counts only in exactly this place.
fn read_client(syslog_name: &str, queue_id: &str, text: &str, collector: &mut Collector) -> Option<()> {
    let mut fields = text.strip_prefix("client=")?.split(", ");
    let (_, address) = fields.next()?.split_once('[')?;
    let client = address.split_once(']')?.0.parse().ok();

    let has_method = fields
        .next()
        .is_some_and(|field| field.starts_with("sasl_method="));
    let name = fields
        .next()
        .and_then(|field| field.strip_prefix("sasl_username="));
    let submitter = name.filter(|_| has_method).and_then(|name| {
        let login = LoginUse {
            name: name.to_owned(),
            service: Service::Smtp,
            ports: collector.ports_of(syslog_name),
        };
        collector.login(login, client)
    });

    collector.arrival(queue_id, submitter.map(Submitter::Login));
    Some(())
}

/// Reads `to=<ADDRESS>, orig_to=<ADDRESS>, relay=…, delay=…, status=sent (REPLY)`.
fn read_delivery(program: &str, queue_id: &str, text: &str, collector: &mut Collector) -> Option<()> {
    let (to, rest) = address_field(text, "to")?;
    let (original, rest) = match rest.strip_prefix("orig_") {
        Some(field) => address_field(field, "to").map(|(original, rest)| (Some(original), rest))?,
        None => (None, rest),
    };

    // Use only the fields before the next server's reply, because only Postfix itself writes those.
    let (fields, reply) = rest.split_once(" (")?;
    if !fields.ends_with(", status=sent") {
        return None;
    }

    // A content filter also gets mail by LMTP or a pipe, whatever its recipient is.
    let is_stored = match program {
        "local" | "virtual" => true,
        "lmtp" => reply.ends_with(" Saved)"),
        _ => false,
    };
    collector.delivery(queue_id, original.unwrap_or(to), is_stored || original.is_some());
    Some(())
}

/// Splits `NAME=<ADDRESS>, REST`. An address in quotes can contain whole fields, so its line is not read.
fn address_field<'t>(text: &'t str, name: &str) -> Option<(&'t str, &'t str)> {
    let (address, rest) = text.strip_prefix(name)?.strip_prefix("=<")?.split_once(">, ")?;
    (!address.contains(['"', '<', '>', ' '])).then_some((address, rest))
}
