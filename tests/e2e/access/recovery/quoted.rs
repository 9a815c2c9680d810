//! A secret link that the other server quotes in its reply. `tests/interop/outbound/outcomes.py` has the one in a later bounce.

use std::{net::Ipv4Addr, sync::Arc};

use parking_lot::Mutex;
use testkit::MailAnswer;

use super::*;
use crate::webhooks::Receiver;

/// Part of each reply that may quote a link. Where it is missing, so is the link, however that was written.
const QUOTE: &str = "QUOTATION";

/// The replies of a provider with a filter, and the commands that it has got.
#[derive(Default)]
struct Filter {
    /// The beginning of a command, and the reply to it.
    rule: Option<(&'static str, &'static str)>,
    commands: Vec<String>,
}

#[derive(Clone, Default)]
struct SharedFilter(Arc<Mutex<Filter>>);

impl SharedFilter {
    async fn start(&self) -> Result<MailServer> {
        let shared = self.clone();
        let answers = move |line: &str| {
            let mut filter = shared.0.lock();
            filter.commands.push(line.to_owned());
            let (command, reply) = filter.rule?;
            line.starts_with(command).then_some(MailAnswer::Reply(reply))
        };
        MailServer::start_at((Ipv4Addr::LOCALHOST, 0).into(), None, answers).await
    }

    fn reply(&self, command: &'static str, reply: String) {
        *self.0.lock() = Filter {
            rule: Some((command, reply.leak())),
            commands: Vec::new(),
        };
    }

    fn command_after_text(&self) -> Option<String> {
        let filter = self.0.lock();
        filter
            .commands
            .iter()
            .skip_while(|line| *line != ".")
            .nth(1)
            .cloned()
    }
}

/// Waits until administrators see `status` for a message, and checks that they see nothing of the reply's text.
async fn shows_only(node: &Node, message: &str, status: &str) -> Result<()> {
    let mut shown = String::new();
    eventually(status, async || {
        shown.clear();
        for line in [
            &format!("trail {message}"),
            &format!("trace {message}"),
            "queue list",
            "queue why",
            "queue domains",
            "suppression list",
        ] {
            shown += &node.run(line).await?.to_string();
        }
        Ok(shown.contains(status))
    })
    .await?;

    assert!(!shown.contains(QUOTE), "{shown}");
    Ok(())
}

async fn waiting_message(node: &Node, recipient: &str) -> Result<String> {
    let mut found = None;
    eventually("the message is deferred", async || {
        let queue = node.run(&format!("queue list --recipient {recipient}")).await?;
        let mut items = queue["items"].as_array().into_iter().flatten();
        found = items.find(|item| item.to_string().contains("451 4.3.0")).cloned();
        Ok(found.is_some())
    })
    .await?;

    let item = found.context("no message")?;
    Ok(item["message"].as_str().context("no id")?.to_owned())
}

#[tokio::test]
async fn no_reply_to_a_reset_link_is_recorded_with_its_text() -> Result<()> {
    let filter = SharedFilter::default();
    let mut provider = filter.start().await?;
    let node = Node::relaying_to(provider.port, &[ALLOWED]).await?;
    set_and_confirm(&node, &mut provider, ALICE).await?;
    let mut receiver = Receiver::start(200).await?;
    receiver
        .add(&mut node.shell().await?, "--events message.*")
        .await?;

    filter.reply(".", format!("451 4.3.0 {QUOTE}"));
    let code = new_link(&node, &mut provider).await?;
    let message = waiting_message(&node, PRIVATE).await?;

    // Each reply has a status of its own, which tells when it is recorded.
    let (start, end) = code.split_at(code.len() - 20);
    for (command, status, text) in [
        (
            ".",
            "451 4.3.1",
            format!("https://localhost/account#reset={code}"),
        ),
        ("MAIL", "451 4.3.2", format!("hxxps://localhost[.]{start}...")),
        ("RCPT", "450 4.3.3", data_encoding::BASE64.encode(code.as_bytes())),
        ("DATA", "451 4.3.4", code.to_uppercase()),
        ("RCPT", "421 4.3.5", format!("{start} {end}")),
        (".", "451 4.7.1", format!("your IP is on a block list for {code}")),
        (
            "EHLO",
            "421 4.4.5",
            format!("https://localhost/account#reset={code}"),
        ),
        (".", "550 5.1.1", code.clone()),
    ] {
        let first_line = status.replace(' ', "-");
        filter.reply(
            command,
            format!("{first_line} {QUOTE} {text}\r\n{status} {QUOTE} {end}"),
        );
        node.run(&format!("queue retry {message}")).await?;
        shows_only(&node, &message, status).await?;
    }

    loop {
        let event = receiver.next().await?;
        assert!(!event.to_string().contains(QUOTE), "{event}");
        if event["type"] == "message.bounced" {
            return node.stop().await;
        }
    }
}

#[tokio::test]
async fn the_connection_of_a_link_is_not_used_again_and_other_mail_keeps_its_replies() -> Result<()> {
    let filter = SharedFilter::default();
    let mut provider = filter.start().await?;
    let node = Node::relaying_to(provider.port, &[ALLOWED]).await?;

    filter.reply(".", format!("250 2.6.9 {QUOTE}"));
    assert_eq!(set_address(&node, ALICE, PRIVATE).await?, 204);
    let mail = next_mail(&mut provider, "Confirm").await?;
    let (_, rest) = mail.text.split_once("<recovery-link.").context("no Message-ID")?;
    let (message, _) = rest.split_once('@').context("no id")?;
    shows_only(&node, message, "250 2.6.9").await?;

    let mut bob = node.submission("bob@example.org", PASSWORD).await?;
    let reply = bob
        .send_message("bob@example.org", &[PRIVATE], "Subject: Hello\r\n\r\nHello\r\n")
        .await?;
    let trace = format!("trace {}", testkit::message_id(&reply)?);
    eventually("the reply to other mail is shown", async || {
        Ok(node.run(&trace).await?.to_string().contains(QUOTE))
    })
    .await?;
    assert_eq!(filter.command_after_text().as_deref(), Some("QUIT"));
    node.stop().await
}

#[tokio::test]
async fn no_reply_to_the_link_of_a_moderator_is_recorded_with_its_text() -> Result<()> {
    let filter = SharedFilter::default();
    let provider = filter.start().await?;
    let node = Node::relaying_to(provider.port, &["web.url=https://mail.example.org"]).await?;
    node.run(&format!(
        "mailing-list add team@example.org --policy moderated --moderators {PRIVATE}"
    ))
    .await?;

    filter.reply(".", format!("451 4.3.0 {QUOTE}"));
    let mut bob = node.submission("bob@example.org", PASSWORD).await?;
    bob.send_message(
        "bob@example.org",
        &["team@example.org"],
        "Subject: Hello\r\n\r\nHello\r\n",
    )
    .await?;

    let message = waiting_message(&node, PRIVATE).await?;
    shows_only(&node, &message, "451 4.3.0").await?;
    node.stop().await
}

#[tokio::test]
async fn a_webhook_gets_no_text_of_an_answer_that_quotes_a_link() -> Result<()> {
    let (node, mut provider) = servers(&[]).await?;
    let mut receiver = Receiver::start(200).await?;
    receiver
        .add(&mut node.shell().await?, "--text --events message.received")
        .await?;
    let code = new_link(&node, &mut provider).await?;

    for (subject, field, text, is_shown) in [
        (
            "Away",
            "In-Reply-To: <recovery-link.1@example.org>",
            code.clone(),
            false,
        ),
        (
            "Returned",
            "To: <bob@example.org>",
            format!("https://localhost/account#reset={code}"),
            false,
        ),
        ("Other", "To: <bob@example.org>", "Hello".to_owned(), true),
    ] {
        let mail = format!("Subject: {subject}\r\n{field}\r\n\r\n{text}\r\n");
        node.smtp().await?.deliver("bob@example.org", &mail).await?;

        let mut event = receiver.next().await?;
        while event["data"]["subject"] != subject {
            event = receiver.next().await?;
        }
        assert_eq!(event["data"]["text"].is_string(), is_shown, "{event}");
    }
    node.stop().await
}
