//! Takes over the queue of Exim.
//!
//! Exim keeps the recipients of a message as the sender has named them, and notes which of the addresses that they lead to have
//! got it. If an alias has been served in part, only its remaining addresses are taken over.

use std::collections::BTreeSet;

use anyhow::{Context as _, anyhow, bail, ensure};

use super::{
    Exim, parts,
    routing::{Delivery, Effect, is_store},
};
use crate::{
    mta::{Destination, Mta as _, Probe},
    plan::{Plan, Verdict, some_of},
    program,
    server::{Failure, Server},
    waiting::{Waiting, with_crlf},
};

/// A message as `exim -bpa` lists it.
#[derive(Default)]
struct Queued {
    id: String,
    /// The envelope sender. Empty for a bounce.
    sender: String,
    is_frozen: bool,
    /// The recipients that have not got the message, or have got it at only some of their addresses.
    waiting: Vec<String>,
    /// The addresses that have got the message, in lower case, perhaps with a slash and the name of the transport.
    served: BTreeSet<String>,
}

impl Exim {
    fn queued(&self) -> anyhow::Result<Vec<Queued>> {
        Ok(read_listing(&self.text(&["-bpa"])?))
    }

    pub(super) fn plan_queue(&self, plan: &mut Plan) {
        let queued = match self.queued() {
            Ok(queued) => queued,
            Err(error) => {
                plan.impossible("queue:waiting", format!("{error:#}"));
                return;
            }
        };
        let waiting = queued.iter().filter(|message| !message.is_frozen).count();
        plan.kept(
            "queue:waiting",
            format!("{waiting} messages wait now; the switch takes over what waits then"),
        );
        self.plan_frozen(plan, &queued);

        let has_messages = |queue: &std::path::Path| {
            queue
                .join("input")
                .read_dir()
                .is_ok_and(|mut files| files.next().is_some())
        };
        for queue in self
            .spool()
            .read_dir()
            .into_iter()
            .flatten()
            .flatten()
            .filter(|it| has_messages(&it.path()))
        {
            let name = queue.file_name().display().to_string();
            let detail = format!(
                "the messages in the queue {name} would never be delivered; move them with exim -qG{name} -MG ''"
            );
            plan.impossible(format!("queue:{name}"), detail);
        }
    }

    fn plan_frozen(&self, plan: &mut Plan, queued: &[Queued]) {
        // Cron writes to the host name, which a panel's Exim often has no route for. Other domains would cost lookups in DNS.
        let frozen = queued.iter().filter(|message| message.is_frozen);
        let mut at_host = BTreeSet::from_iter(frozen.flat_map(|message| &message.waiting));
        at_host.retain(|address| parts(address).1.eq_ignore_ascii_case(self.hostname()));
        let probes = Vec::from_iter(at_host.into_iter().map(|to| Probe {
            from: self.qualify("root"),
            to: to.clone(),
        }));

        // Without an answer, a message counts as one that could still be delivered.
        let answers = self.route_probes(&probes).unwrap_or_default();
        let mut unroutable = BTreeSet::new();
        for (probe, answer) in probes.into_iter().zip(answers) {
            if answer.is_ok_and(|destinations| destinations.is_empty()) {
                unroutable.insert(probe.to);
            }
        }
        report_frozen(plan, queued, &unroutable);
    }

    pub(super) fn move_queue(&self, server: &Server, plan: &mut Plan) -> anyhow::Result<usize> {
        ensure!(
            !self.is_running(),
            "Exim is running again; run this command again"
        );

        // A program of the machine may just have started Exim. That process must end before its message can be taken.
        let earlier = BTreeSet::from_iter(self.queued()?.into_iter().map(|message| message.id));
        self.wait_for_deliveries()?;
        let queued = self.queued()?;

        // Exim may have frozen a message since the plan was made.
        self.plan_frozen(plan, &queued);

        let mut count = 0;
        for message in queued.iter().filter(|message| !message.is_frozen) {
            let taken = if earlier.contains(&message.id) {
                self.move_message(message, server)
            } else {
                Err(anyhow!("it has only just come; run this command again"))
            };
            match taken {
                Ok(has_moved) => count += usize::from(has_moved),
                Err(error) if matches!(error.downcast_ref(), Some(Failure::Gone(_))) => return Err(error),
                Err(error) => {
                    let detail = format!(
                        "a message for {} stays in Exim's queue: {error:#}",
                        message.waiting.join(", ")
                    );
                    plan.impossible(format!("queue:{}", message.id), detail);
                }
            }
        }
        Ok(count)
    }

    /// Moves one message to the new server's queue. Returns whether any recipient was waiting for it. Exim's copy is deleted only when
    /// the server has one.
    fn move_message(&self, message: &Queued, server: &Server) -> anyhow::Result<bool> {
        let waiting = self.read_message(message)?;
        if waiting.to.is_empty() {
            return Ok(false);
        }

        waiting.import(server)?;
        self.text(&["-Mrm", &message.id])?;
        Ok(true)
    }

    fn read_message(&self, message: &Queued) -> anyhow::Result<Waiting> {
        let mut recipients = BTreeSet::new();
        for recipient in &message.waiting {
            recipients.extend(self.remaining_addresses(message, recipient)?);
        }

        let stored =
            program::bytes(self.command(&["-Mvc", &message.id]), b"").context("its text cannot be read")?;
        Ok(Waiting {
            id: message.id.clone(),
            from: if message.sender.is_empty() {
                "<>".to_owned()
            } else {
                message.sender.clone()
            },
            to: recipients.into_iter().collect(),
            text: with_crlf(&stored),
        })
    }

    /// The addresses that still need a queued message for one recipient: the recipient itself if nothing was delivered for it, and
    /// otherwise the undelivered addresses that it expands to.
    fn remaining_addresses(&self, message: &Queued, recipient: &str) -> anyhow::Result<Vec<String>> {
        if message.served.is_empty() {
            return Ok(vec![recipient.to_owned()]);
        }
        let deliveries = self.deliveries(&message.sender, recipient)?;
        let (served, remaining): (Vec<_>, Vec<_>) =
            deliveries.iter().partition(|it| self.is_served(message, it));
        if served.is_empty() {
            return Ok(vec![recipient.to_owned()]);
        }

        let mut addresses = Vec::new();
        for delivery in remaining {
            match self.effect(delivery) {
                Effect::Reaches(Destination::Command(command)) => {
                    bail!("it has yet to be given to {command}")
                }
                Effect::Reaches(Destination::Discarded)
                | Effect::Replies
                | Effect::RepliesFrom(_)
                | Effect::RepliesByFilter => {}
                Effect::Reaches(_) | Effect::Bounces | Effect::Unknown(_) => {
                    addresses.push(delivery.written.clone())
                }
            }
        }
        Ok(addresses)
    }

    fn is_served(&self, message: &Queued, delivery: &Delivery) -> bool {
        let address = &delivery.address;
        let by_transport = |name: &str| {
            message
                .served
                .contains(&format!("{address}/{name}").to_lowercase())
        };
        if message.served.contains(address) || by_transport(&delivery.transport) {
            return true;
        }

        // Exim records a delivery to a named file under its path, also if that is somebody's INBOX.
        let path = delivery.named_target().filter(|target| target.starts_with('/'));
        if let Some(path) = path.map(str::to_lowercase)
            && message
                .served
                .iter()
                .any(|served| served.starts_with(&format!("{path}:")))
        {
            return true;
        }

        match self.effect(delivery) {
            Effect::Reaches(Destination::Command(command)) => message
                .served
                .iter()
                .any(|served| served.starts_with(&command.to_lowercase())),
            // The text of the message may have chosen another transport into the same mailbox, as for spam.
            Effect::Reaches(Destination::Mailbox(_) | Destination::SystemMailbox(_)) => {
                let mut into_mailboxes = self.transports.iter().filter(|(_, it)| is_store(it));
                into_mailboxes.any(|(name, _)| by_transport(name))
            }
            _ => false,
        }
    }
}

/// Reports the frozen messages, which stay in Exim's queue. A later count replaces an earlier one.
fn report_frozen(plan: &mut Plan, queued: &[Queued], unroutable: &BTreeSet<String>) {
    let frozen = queued.iter().filter(|message| message.is_frozen);
    let (bounces, held): (Vec<_>, Vec<_>) = frozen.partition(|message| message.sender.is_empty());
    let (dead, held): (Vec<_>, Vec<_>) = held
        .into_iter()
        .partition(|message| message.waiting.iter().all(|address| unroutable.contains(address)));
    let mut report = |name: &str, verdict: Verdict, detail: String| match plan
        .items
        .iter_mut()
        .find(|item| item.name == name)
    {
        Some(item) => item.detail = detail,
        None => {
            plan.add(name, verdict, detail);
        }
    };

    if !bounces.is_empty() {
        let detail = format!(
            "{} bounces that Exim has frozen as undeliverable stay in its queue",
            bounces.len()
        );
        report("queue:bounces", Verdict::Changed, detail);
    }
    if !dead.is_empty() {
        let detail = format!(
            "{} frozen messages for {} stay in the queue of Exim, which has no route for them either; exim -Mvc ID shows one",
            dead.len(),
            some_of(dead.iter().flat_map(|message| message.waiting.clone()))
        );
        report("queue:unroutable", Verdict::Changed, detail);
    }
    if let Some(first) = held.first() {
        let detail = format!(
            "{} messages, such as {} for {}, are frozen, and would never be delivered; use exim -Mt or -Mrm",
            held.len(),
            first.id,
            first.waiting.join(", ")
        );
        report("queue:hold", Verdict::NotPossible, detail);
    }
}

/// Parses the output of `exim -bpa`. A message begins with a line such as `25m  2.9K 0t5C6f-0000c8-00 <ann@example.org>`, and has a
/// line for each address.
fn read_listing(text: &str) -> Vec<Queued> {
    let mut messages = Vec::<Queued>::new();
    let mut is_first_line = true;
    for line in text.lines().map(str::trim) {
        match messages.last_mut() {
            _ if line.is_empty() => {}
            Some(message) if !is_first_line => match line.strip_prefix("D ").or(line.strip_prefix("+D ")) {
                Some(address) => {
                    message.served.insert(address.to_lowercase());
                }
                None => message.waiting.push(line.to_owned()),
            },
            _ => {
                let (before, rest) = line.split_once('<').unwrap_or((line, ""));
                let (sender, after) = rest.rsplit_once('>').unwrap_or_default();
                let id = before
                    .split_whitespace()
                    .find(|word| word.matches('-').count() == 2);
                messages.push(Queued {
                    id: id.unwrap_or_default().to_owned(),
                    sender: sender.to_owned(),
                    is_frozen: after.contains("frozen"),
                    ..Queued::default()
                });
            }
        }
        is_first_line = line.is_empty();
    }
    messages
}
