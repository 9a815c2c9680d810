//! Reads the lines of Exim's main log about a message: its arrival and its deliveries.
//!
//! Exim logs the port only with `log_selector = +incoming_interface`.

use std::net::IpAddr;

use super::{
    LoginUse, Service,
    collector::{Collector, Submitter},
};

/// Splits a line into the id of its message and the rest. The time zone and the process id may stand before them.
pub(super) fn split_id(text: &str) -> Option<(&str, &str)> {
    let mut rest = text;
    for start in [['+', '-'], ['[', '[']] {
        if rest.starts_with(start) {
            rest = rest.split_once(' ')?.1;
        }
    }

    // Since Exim 4.97, an id is longer.
    let (id, rest) = rest.split_once(' ')?;
    let lengths = || id.split('-').map(str::len);
    let is_id = lengths().eq([6, 6, 2]) || lengths().eq([6, 11, 4]);
    is_id.then_some((id, rest))
}

pub(super) fn read(text: &str, collector: &mut Collector) -> Option<()> {
    let (id, rest) = split_id(text)?;
    if ["=> ", "-> ", "** "].iter().any(|flag| rest.starts_with(flag)) {
        // A forged `R=` field is harmless: it can only make a router seem used, and the administrator must then still accept that
        // router's loss with `--waive`.
        for router in rest.split(' ').filter_map(|field| field.strip_prefix("R=")) {
            collector.router(router.trim_end_matches(':'));
        }
    }

    match rest.split_once(' ').unwrap_or((rest, "")) {
        ("<=", fields) => read_arrival(id, fields, collector)?,
        ("=>" | "->", fields) => read_delivery(id, fields, collector)?,
        ("Completed", _) => collector.end(id),
        _ => {}
    }
    Some(())
}

/// Reads `SENDER H=(HELO) [ADDRESS] I=[ADDRESS]:PORT U=USER P=esmtpsa A=AUTHENTICATOR:NAME S=SIZE id=MESSAGE-ID`.
///
/// A client's text can add fields to the line, but cannot remove Exim's own `P=`. So a line with two of them is not read, and the one
/// that is left tells the truth about whether the client has logged in, or was a local program.
fn read_arrival(id: &str, text: &str, collector: &mut Collector) -> Option<()> {
    let (sender, fields) = text.split_once(' ')?;
    let fields = Vec::from_iter(fields.split(' '));
    let only = |name: &str| {
        let mut values = fields.iter().filter_map(|field| field.strip_prefix(name));
        values.next().filter(|_| values.next().is_none())
    };

    let protocol = only("P=")?;
    let submitter = if protocol.starts_with("local") {
        only("U=").map(|user| Submitter::LocalUser(user.to_owned()))
    } else if protocol.contains("smtp") && protocol.ends_with('a') {
        let port = only("I=").and_then(|interface| interface.rsplit_once("]:")?.1.parse().ok());
        let login = LoginUse {
            name: only("A=")?.split(':').nth(1)?.to_owned(),
            service: Service::Smtp,
            ports: Vec::from_iter(port),
        };
        collector.login(login, client(&fields)).map(Submitter::Login)
    } else {
        None
    };

    collector.arrival(id, submitter);
    if let Some(message_id) = only("id=") {
        collector.message_id(id, message_id);
    }
    collector.sender(id, sender);
    Some(())
}

/// The last address in brackets before `P=`. The name in HELO, which comes earlier, can be one too.
fn client(fields: &[&str]) -> Option<IpAddr> {
    let before_protocol = fields.iter().take_while(|field| !field.starts_with("P="));
    let addresses = before_protocol.filter_map(|field| {
        let field = field.strip_prefix("H=").unwrap_or(field);
        field.strip_prefix('[')?.split_once(']')?.0.parse().ok()
    });
    addresses.last()
}

/// Reads `DESTINATION (PARENTS) <RECIPIENT> F=<SENDER> R=ROUTER T=TRANSPORT H=HOST …`. Exim leaves out a recipient that is its own
/// destination.
fn read_delivery(id: &str, text: &str, collector: &mut Collector) -> Option<()> {
    let (head, _) = text.split_once(" R=")?;
    let addresses = [" F=<", " P=<"]
        .iter()
        .fold(head, |head, field| head.split(field).next().unwrap_or(head));
    // An address in quotes can contain whole fields.
    if addresses.contains('"') {
        return None;
    }

    let last = addresses.rsplit(' ').next()?;
    match last.strip_prefix('<').and_then(|last| last.strip_suffix('>')) {
        // Exim also logs `<RECIPIENT>` if it differs from the destination only by capital letters, so compare without case.
        Some(recipient) => {
            let destination = addresses.split(' ').next()?;
            collector.delivery(id, recipient, !destination.eq_ignore_ascii_case(recipient));
        }
        None if last == addresses => collector.delivery(id, last, false),
        None => {}
    }
    Some(())
}
