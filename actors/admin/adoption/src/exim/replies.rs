//! Automatic replies: those of Exim's `autoreply` transports, as HestiaCP has them, and those of cPanel's `autorespond`.

use std::{
    fs,
    io::{self, Read as _},
    path::Path,
};

use anyhow::{Context as _, bail, ensure};
use message::Timestamp;
use rustix::fs::OFlags;
use serde_json::Value;

use super::{
    Exim,
    addresses::Accounts,
    candidates::Domain,
    routing::{Delivery, Effect},
};
use crate::{
    host::Host,
    mta::OUTSIDER,
    plan::{Plan, Verdict},
    step::{Step, Vacation},
};

/// The most bytes that are read of a reply's text. This is more than the server accepts, so a longer text is refused there instead of
/// being cut here.
const MAX_TEXT_BYTES: u64 = 1 << 20;

/// The placeholders that `autorespond` replaces by parts of the message that it answers.
const PLACEHOLDERS: [&str; 3] = ["%subject%", "%from%", "%email%"];

impl Exim {
    pub(super) fn plan_replies(&self, plan: &mut Plan, domains: &[&Domain], accounts: &Accounts) {
        for (address, deliveries) in domains.iter().flat_map(|domain| &domain.trace.deliveries) {
            // The reply of an address that an alias leads to is planned for that address.
            for delivery in deliveries.iter().filter(|delivery| delivery.address == *address) {
                let reply = match self.effect(delivery) {
                    Effect::Replies => self.reply_of_transport(delivery),
                    Effect::RepliesFrom(file) => reply_of_autorespond(&file),
                    _ => continue,
                };
                plan_reply(plan, address, reply, accounts);
            }
        }
    }

    fn reply_of_transport(&self, delivery: &Delivery) -> anyhow::Result<Vacation> {
        let transport = self
            .transports
            .get(&delivery.transport)
            .context("it has no transport")?;
        let variables = self.variables(delivery);
        let expand = |option: &str| {
            let expanded = self.expand_one(variables.write_into(option), OUTSIDER)?;
            expanded.map_err(anyhow::Error::msg)
        };

        let mut text = expand(transport.get("text"))?;
        if transport.has("file") {
            let content = read_text(Path::new(&expand(transport.get("file"))?))?;
            // This command runs as root, and must not expand what a customer has written.
            ensure!(
                !transport.is_on("file_expand") || !content.contains('$'),
                "its text has variables"
            );
            text += &content;
        }

        // Without a subject of its own, a reply quotes that of the message, as such a transport does.
        let quotes_subject = ["h_", "header_"]
            .iter()
            .any(|it| transport.get("subject").contains(it));
        let subject = if quotes_subject {
            String::new()
        } else {
            expand(transport.get("subject"))?
        };
        Ok(Vacation {
            text,
            subject: Some(subject).filter(|subject| !subject.is_empty()),
            ..Vacation::default()
        })
    }
}

fn plan_reply(plan: &mut Plan, address: &str, reply: anyhow::Result<Vacation>, accounts: &Accounts) {
    let name = format!("reply:{address}");
    let ending = format!("the automatic reply of {address} ends");
    let reply = match reply {
        Ok(_) if !accounts.addresses.contains(address) => {
            plan.impossible(
                name,
                format!("{ending}, because only an account can have one; use account add and vacation set"),
            );
            return;
        }
        Ok(reply) => reply,
        Err(error) => {
            plan.impossible(
                name,
                format!("{ending}, because it cannot be read ({error:#}); use vacation set"),
            );
            return;
        }
    };

    let item = plan.changed(
        name,
        format!("it is the vacation reply of {address}, which a sender gets once a week, and only if SPF or DKIM proves the sender and To or Cc names the account"),
    );
    if reply.subject.is_none() {
        plan.amend(
            item,
            Verdict::Changed,
            "its subject is \"Auto:\" and that of the message",
        );
    }
    if PLACEHOLDERS.iter().any(|it| reply.text.contains(it)) {
        let detail = format!(
            "the automatic reply of {address} would show %subject%, %from% or %email% as they are; reword it on the old site"
        );
        plan.amend(item, Verdict::NotPossible, &detail);
    }
    let address = address.to_owned();
    plan.step(item, Step::Vacation { address, reply });
}

/// Reads the automatic reply of cPanel's `autorespond`. Its file has a header and a text. Another file beside it has the times of the
/// first and the last reply.
fn reply_of_autorespond(file: &str) -> anyhow::Result<Vacation> {
    let content = read_own_file(file)?.replace("\r\n", "\n");
    let (header, text) = content.split_once("\n\n").context("its file has no text")?;
    let field = |name: &str| {
        let mut fields = header.lines().filter_map(|line| line.split_once(':'));
        fields
            .find(|(other, _)| other.eq_ignore_ascii_case(name))
            .map(|(_, value)| value.trim())
    };
    if field("content-type").is_some_and(|kind| kind.contains("html")) {
        bail!("it is HTML");
    }

    let settings_file = format!("{file}.json");
    let settings: Value = if Host::default().exists(&settings_file) {
        serde_json::from_str(&read_own_file(&settings_file)?)
            .with_context(|| format!("{settings_file} is no JSON"))?
    } else {
        Value::Null
    };
    let day = |name: &str| {
        let time = settings.get(name)?;
        let seconds = time
            .as_u64()
            .or_else(|| time.as_str()?.parse().ok())
            .filter(|it| *it > 0)?;
        Some(Timestamp::from_secs(seconds).rfc3339().get(..10)?.to_owned())
    };

    let subject = field("subject")
        .filter(|subject| !subject.is_empty() && !PLACEHOLDERS.iter().any(|it| subject.contains(it)));
    Ok(Vacation {
        text: text.to_owned(),
        subject: subject.map(str::to_owned),
        first_day: day("start"),
        last_day: day("stop"),
    })
}

/// Reads a file of a hosting customer, who controls its directory. This command runs as root, and must not be tricked into putting
/// somebody else's file into that customer's replies.
fn read_own_file(file: &str) -> anyhow::Result<String> {
    let file = Path::new(file);
    let directory = file
        .parent()
        .and_then(|directory| fs::canonicalize(directory).ok());
    let directory = directory.filter(|directory| directory.ends_with(".autorespond"));
    let directory =
        directory.with_context(|| format!("{} is not in a directory .autorespond", file.display()))?;
    read_text(&directory.join(file.file_name().unwrap_or_default()))
}

/// Reads a text file, and follows no link, which a customer could point at a file that only root may read.
fn read_text(file: &Path) -> anyhow::Result<String> {
    let mut text = String::new();
    let opened = Host::default().open(file, OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK);
    opened
        .map_err(io::Error::from)
        .and_then(|opened| opened.take(MAX_TEXT_BYTES).read_to_string(&mut text))
        .with_context(|| format!("cannot read {}", file.display()))?;
    Ok(text)
}
