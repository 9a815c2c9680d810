//! Asks Postfix where mail goes: submits probes with `sendmail -bv` to a [`ProbeInstance`], and reads its log.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::{BufRead as _, BufReader, Seek as _, SeekFrom},
    mem,
    time::Duration,
};

use anyhow::Context as _;

use super::{Postfix, domain_of, local_of, probe_instance::ProbeInstance, routes::NextHop};
use crate::{
    mta::{Destination, Probe, Routed},
    processes::wait_until,
    program::in_parallel,
};

/// The most recipients of one probe message. Each message costs several processes and syncs of the disk.
const RECIPIENTS_AT_ONCE: usize = 100;
const THREADS: usize = 4;
const SHOWN_WARNINGS: usize = 3;
/// How long the log may stay silent. A database behind a table may be frozen.
const SILENCE_LIMIT: Duration = Duration::from_secs(60);
/// How long the log may stay silent after a daemon has ended with a fatal error, as for a wrong query in a table.
const SILENCE_LIMIT_AFTER_CRASH: Duration = Duration::from_secs(5);
/// The domain part of a marker recipient. Each probe message has one, with the message's number as its local part, by which the
/// message's queue id is found in the log.
const MARKER: &str = "@probe.angarium.invalid";

/// A line of the log about one final recipient.
#[derive(Debug, PartialEq, Eq)]
struct Delivery {
    /// The name of the service in `master.cf`.
    transport: String,
    queue_id: String,
    to: String,
    /// The recipient that was asked about, if Postfix has changed it and still knows it.
    original: Option<String>,
    /// The first digit of the status code.
    class: char,
    /// What would be done, or why not. For a transport that `discard` stands in for, it is the next hop.
    reason: String,
}

/// The routing probes of one sender that are submitted as one message.
type Message<'p> = Vec<&'p Probe>;

impl Postfix {
    pub(super) fn route_probes(&self, probes: &[Probe]) -> anyhow::Result<Vec<Routed>> {
        let instance = ProbeInstance::start(self)?;
        let mut deliveries = BTreeMap::new();

        // Postfix's `local` posts a new message for each target that is not local, so each such target must be probed in the next round.
        let mut waiting = BTreeSet::from_iter(probes.iter().cloned());
        while !waiting.is_empty() {
            let answered = self.ask_all(&instance, &waiting)?;
            let onward = answered
                .iter()
                .flat_map(|(probe, lines)| lines.iter().filter_map(|line| line.onward_probe(probe)));
            waiting = onward.collect();
            deliveries.extend(answered);
            waiting.retain(|probe| !deliveries.contains_key(probe));
        }

        let mut reader = DeliveryReader {
            postfix: self,
            instance: &instance,
            is_dovecot: BTreeMap::new(),
        };
        Ok(probes
            .iter()
            .map(|probe| reader.destinations(probe, &deliveries))
            .collect())
    }

    /// Submits the routing probes, and returns the log lines about each.
    fn ask_all(
        &self,
        instance: &ProbeInstance<'_>,
        probes: &BTreeSet<Probe>,
    ) -> anyhow::Result<BTreeMap<Probe, Vec<Delivery>>> {
        // Some probes need a message of their own, because the log does not say for which recipient a copy is made, or how it spells an
        // unusual address.
        let makes_copies = !self.get("recipient_bcc_maps").is_empty();
        let (shared, mut single): (Vec<_>, Vec<_>) = probes
            .iter()
            .partition(|probe| !makes_copies && is_plain(&probe.to));
        let messages = shared
            .chunk_by(|one, other| one.from == other.from)
            .flat_map(|of_sender| of_sender.chunks(RECIPIENTS_AT_ONCE));
        let messages = Vec::from_iter(messages.map(<[_]>::to_vec));

        let mut answered = BTreeMap::new();
        for (message, lines) in messages.iter().zip(send(instance, &messages)?) {
            match by_probe(message, lines) {
                Some(of_probes) => answered.extend(of_probes),
                None => single.extend(message),
            }
        }

        let messages = Vec::from_iter(single.iter().map(|probe| vec![*probe]));
        answered.extend(single.into_iter().cloned().zip(send(instance, &messages)?));
        Ok(answered)
    }
}

/// Whether the log spells an address as it was given.
fn is_plain(address: &str) -> bool {
    address.contains('@')
        && address
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || "@._+=-".contains(it))
}

/// An address as one argument of `sendmail`, which reads its arguments like a header field.
fn quoted(address: &str) -> String {
    let address = address.replace(char::is_control, "?");
    match address.rsplit_once('@') {
        Some((local, domain))
            if !local.starts_with('"') && local.contains(|it| " ,;:<>()[]\"\\".contains(it)) =>
        {
            format!(
                "\"{}\"@{domain}",
                local.replace('\\', "\\\\").replace('"', "\\\"")
            )
        }
        _ => address,
    }
}

/// Submits the messages, and returns the lines of each when all have left the queue.
fn send(instance: &ProbeInstance<'_>, messages: &[Message<'_>]) -> anyhow::Result<Vec<Vec<Delivery>>> {
    let mut log = BufReader::new(instance.log()?);
    log.seek(SeekFrom::End(0))?;

    let numbered = Vec::from_iter(messages.iter().enumerate());
    let submitted = in_parallel(&numbered, THREADS, |(number, message)| {
        let mut recipients = Vec::from_iter(message.iter().map(|probe| quoted(&probe.to)));
        recipients.push(format!("{number}{MARKER}"));
        let sender = message.first().map(|probe| quoted(&probe.from));
        instance.submit(&sender.unwrap_or_default(), &recipients)
    });
    submitted.into_iter().collect::<anyhow::Result<()>>()?;

    let mut by_queue_id = BTreeMap::<String, Vec<Delivery>>::new();
    let mut finished = Vec::from_iter(messages.iter().map(|_| Vec::new()));
    let mut unfinished = messages.len();
    while unfinished > 0 {
        let line = next_progress(&mut log)?;
        if let Some(delivery) = Delivery::parse(&line) {
            by_queue_id
                .entry(delivery.queue_id.clone())
                .or_default()
                .push(delivery);
        } else if let Some(queue_id) = line
            .strip_suffix(": removed")
            .and_then(|rest| rest.rsplit(' ').next())
        {
            let mut lines = by_queue_id.remove(queue_id).unwrap_or_default();
            let number = lines.iter().find_map(Delivery::marker);
            lines.retain(|line| line.marker().is_none());
            if let Some(of_message) = number.and_then(|number| finished.get_mut(number)) {
                *of_message = lines;
                unfinished -= 1;
            }
        }
    }
    Ok(finished)
}

/// Waits for the next line about a recipient, or about a message that has left the queue.
fn next_progress(log: &mut BufReader<File>) -> anyhow::Result<String> {
    let mut bytes = Vec::new();
    let mut warnings = Vec::new();
    let mut progress = None;
    let mut has_crashed = false;

    // A new daemon starts only after a minute, so a crash ends the long wait. The other daemons may still answer.
    for limit in [SILENCE_LIMIT, SILENCE_LIMIT_AFTER_CRASH] {
        let mut is_given_up = false;
        wait_until(limit, || {
            while log.read_until(b'\n', &mut bytes).is_ok() && bytes.ends_with(b"\n") {
                let line = String::from_utf8_lossy(&mem::take(&mut bytes))
                    .trim_end()
                    .to_owned();
                if let Some((_, error)) = line.split_once("]: fatal: ") {
                    warnings.push(error.to_owned());
                    if !mem::replace(&mut has_crashed, true) {
                        return true;
                    }
                } else if let Some((_, warning)) = line.split_once("]: warning: ") {
                    warnings.push(warning.to_owned());
                    // `cleanup` has given the probe up, because a table cannot be read.
                    if warning.contains("message not accepted") {
                        is_given_up = true;
                        return true;
                    }
                } else if line.contains(": to=<") || line.ends_with(": removed") {
                    progress = Some(line);
                    return true;
                }
            }
            false
        });
        if progress.is_some() || is_given_up || !has_crashed {
            break;
        }
    }

    warnings.truncate(SHOWN_WARNINGS);
    progress.with_context(|| {
        format!(
            "a probe has got no answer; its warnings are [{}]",
            warnings.join("; ")
        )
    })
}

/// Groups the log lines of one message by probe. `None` if a line does not show which probe it is for, as after an alias that has an
/// owner.
fn by_probe(message: &[&Probe], lines: Vec<Delivery>) -> Option<BTreeMap<Probe, Vec<Delivery>>> {
    let mut sorted = BTreeMap::<Probe, Vec<Delivery>>::new();
    for line in lines {
        if line.original.is_none() && line.is_forwarded() {
            return None;
        }
        let asked = line.original.as_ref().unwrap_or(&line.to);
        let probe = message
            .iter()
            .find(|probe| probe.to.eq_ignore_ascii_case(asked))?;
        sorted.entry((*probe).clone()).or_default().push(line);
    }
    (sorted.len() == message.len()).then_some(sorted)
}

impl Delivery {
    /// Reads `DATE HOST lmtp/discard[7]: ID: to=<a>, orig_to=<b>, relay=none, …, dsn=2.0.0, status=deliverable (REASON)`.
    fn parse(line: &str) -> Option<Self> {
        let (head, rest) = line.split_once("]: ")?;
        let (transport, _) = head.rsplit(' ').next()?.rsplit_once('/')?;
        let (queue_id, rest) = rest.split_once(": to=<")?;
        let (addresses, rest) = rest.split_once(">, relay=")?;
        let (_, status) = rest.split_once(", dsn=")?;
        let (_, reason) = status.split_once(" (")?;

        let (to, original) = match addresses.split_once(">, orig_to=<") {
            Some((to, original)) => (to, Some(original.to_lowercase())),
            None => (addresses, None),
        };
        Some(Self {
            transport: transport.to_owned(),
            queue_id: queue_id.to_owned(),
            to: to.to_lowercase(),
            original,
            class: status.chars().next()?,
            reason: reason.strip_suffix(')').unwrap_or(reason).to_owned(),
        })
    }

    /// The number of the message, if this line is about its [`MARKER`].
    fn marker(&self) -> Option<usize> {
        let asked = self.original.as_ref().unwrap_or(&self.to);
        asked.strip_suffix(MARKER)?.parse().ok()
    }

    fn is_forwarded(&self) -> bool {
        self.class == '2' && self.reason.starts_with("forwards to ")
    }

    fn onward_probe(&self, probe: &Probe) -> Option<Probe> {
        self.is_forwarded().then(|| Probe {
            from: probe.from.clone(),
            to: self.to.clone(),
        })
    }
}

/// Turns lines of the log into destinations.
struct DeliveryReader<'r> {
    postfix: &'r Postfix,
    instance: &'r ProbeInstance<'r>,
    /// Whether Dovecot answers at a next hop. Finding that out reads the descriptors of all processes.
    is_dovecot: BTreeMap<String, bool>,
}

impl DeliveryReader<'_> {
    fn destinations(&mut self, probe: &Probe, deliveries: &BTreeMap<Probe, Vec<Delivery>>) -> Routed {
        let mut destinations = BTreeSet::new();
        // Postfix bounces mail that comes back to an address that has forwarded it.
        let mut visited = BTreeSet::from([probe.clone()]);
        let mut waiting = vec![probe.clone()];

        while let Some(current) = waiting.pop() {
            for line in deliveries.get(&current).into_iter().flatten() {
                if line.class == '4' {
                    return Err(format!("mail for {} waits: {}", line.to, line.reason));
                }
                match line.onward_probe(&current) {
                    Some(onward) if visited.insert(onward.clone()) => waiting.push(onward),
                    None if line.class == '2' => {
                        destinations.insert(self.destination(probe, line));
                    }
                    _ => {}
                }
            }
        }
        Ok(destinations.into_iter().collect())
    }

    fn destination(&mut self, probe: &Probe, line: &Delivery) -> Destination {
        let instance = self.instance;
        let Some(transport) = instance.transports.get(&line.transport) else {
            return Destination::Command(format!("the transport {}", line.transport));
        };

        match transport.program.as_str() {
            "discard" => Destination::Discarded,
            "local" => self.local_destination(line),
            "virtual" => Destination::Mailbox(line.to.clone()),
            _ if self.is_mailbox_transport(line) || transport.command.contains("dovecot") => {
                Destination::Mailbox(line.to.clone())
            }
            "pipe" => Destination::Command(transport.command.clone()),
            "lmtp" if self.leads_to_dovecot(&line.reason) => Destination::Mailbox(line.to.clone()),
            program => {
                let is_by_mx =
                    line.reason.starts_with("unix:") || line.reason.eq_ignore_ascii_case(domain_of(&line.to));
                let usual_port = if program == "lmtp" { 24 } else { 25 };
                let hop = NextHop::parse(line.reason.trim_start_matches("inet:"), usual_port);
                Destination::Sent {
                    to: self.without_passed_tag(probe, &line.to),
                    by: hop.filter(|_| !is_by_mx).map(|hop| (hop.host, hop.port)),
                }
            }
        }
    }

    fn local_destination(&self, line: &Delivery) -> Destination {
        let command = line.reason.strip_prefix("delivers to command: ");
        let file = line.reason.strip_prefix("delivers to file: ");
        match command.or(file) {
            Some("/dev/null") => Destination::Discarded,
            Some(target) if target != self.postfix.get("mailbox_command") => {
                Destination::Command(target.to_owned())
            }
            _ => Destination::SystemMailbox(self.untagged(local_of(&line.to)).to_owned()),
        }
    }

    /// Whether the site's settings name this transport and next hop as the way to its mailboxes.
    fn is_mailbox_transport(&self, line: &Delivery) -> bool {
        ["virtual_transport", "mailbox_transport", "local_transport"]
            .iter()
            .any(|parameter| {
                let value = self.postfix.get(parameter);
                let (transport, next_hop) = value.split_once(':').unwrap_or((value, ""));
                transport == line.transport && (next_hop.is_empty() || next_hop == line.reason)
            })
    }

    fn leads_to_dovecot(&mut self, next_hop: &str) -> bool {
        let postfix = self.postfix;
        *self
            .is_dovecot
            .entry(next_hop.to_owned())
            .or_insert_with(|| postfix.is_dovecot_at(next_hop))
    }

    fn untagged<'l>(&self, local: &'l str) -> &'l str {
        let separators = self.postfix.get("recipient_delimiter");
        local.split(|it| separators.contains(it)).next().unwrap_or(local)
    }

    /// Postfix passes the tag of an alias on to its targets. The tag does not change who gets the mail.
    fn without_passed_tag(&self, probe: &Probe, target: &str) -> String {
        let asked = local_of(&probe.to);
        let tag = asked.strip_prefix(self.untagged(asked)).unwrap_or_default();
        match local_of(target).strip_suffix(tag) {
            Some(local) if target != probe.to => format!("{local}@{}", domain_of(target)),
            _ => target.to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(addresses: &str, reason: &str) -> Delivery {
        let text = format!(
            "Jan 08 21:06:27 mail local/local[41]: D331A: to=<{addresses}>, relay=local, delay=1, dsn=2.0.0, status=deliverable ({reason})"
        );
        Delivery::parse(&text).unwrap()
    }

    #[test]
    fn a_line_of_the_log_has_its_transport_and_both_recipients() {
        let expected = Delivery {
            transport: "local".into(),
            queue_id: "D331A".into(),
            to: "root@x.example".into(),
            original: Some("team@x.example".into()),
            class: '2',
            reason: "delivers to command: f (x)".into(),
        };
        let found = line(
            "Root@x.example>, orig_to=<team@x.example",
            "delivers to command: f (x)",
        );
        assert_eq!(found, expected);
    }

    #[test]
    fn a_line_that_has_lost_its_probe_is_given_to_no_other() {
        let probes = ["list@x.example", "bob@x.example"].map(|to| Probe {
            from: String::new(),
            to: to.into(),
        });
        let message = Vec::from_iter(&probes);
        let lines = |last| {
            vec![
                line("bob@x.example", "delivers to mailbox"),
                line("ann@x.example>, orig_to=<list@x.example", "delivers to mailbox"),
                last,
            ]
        };

        let attributed = line(
            "bob@x.example>, orig_to=<list@x.example",
            "forwards to bob@x.example",
        );
        assert_eq!(
            by_probe(&message, lines(attributed)).unwrap()[&probes[0]].len(),
            2
        );
        assert_eq!(
            by_probe(
                &message,
                lines(line("bob@x.example", "forwards to bob@x.example"))
            ),
            None
        );
    }

    #[test]
    fn an_address_stays_one_argument() {
        assert_eq!(quoted("a b,c@x.example"), "\"a b,c\"@x.example");
        assert_eq!(quoted("\"a b\"@x.example"), "\"a b\"@x.example");
        assert_eq!(quoted("root"), "root");
    }
}
