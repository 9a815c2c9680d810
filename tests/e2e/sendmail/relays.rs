//! Networks that send without a login.

use anyhow::Result;
use testkit::{Client, MailServer, Node, PASSWORD, plain};

const ALICE: &str = "alice@example.org";
const FRIEND: &str = "friend@example.net";
const PRINTER: &str = "127.1.0.7";
const RELAY: [&str; 2] = [
    "relays.printers.networks=127.1.0.0/24",
    "relays.printers.account=alice@example.org",
];
const SCAN: &str = "Subject: scan\r\n\r\nA page\r\n";

async fn connect(node: &Node, source: &str, listener: &str) -> Result<Client> {
    let mut client = Client::connect_from(source, node.of(listener)?).await?;
    client.expect("220").await?;
    client.ask("EHLO printer", "250").await?;
    Ok(client)
}

#[tokio::test]
async fn a_relay_sends_as_its_account() -> Result<()> {
    let mut other = MailServer::start(0, |_| None).await?;
    let node = Node::relaying_to(
        other.port,
        &[RELAY[0], RELAY[1], "limits.sent_per_account=2", "limits.allow=[]"],
    )
    .await?;
    node.run("domain key add example.org").await?;

    for listener in ["mx", "submission"] {
        let mut printer = connect(&node, PRINTER, listener).await?;
        printer.ask("MAIL FROM:<bob@example.org>", "553 5.7.1").await?;
        let forged = printer
            .send_message(ALICE, &[ALICE], "From: bob@example.org\r\n\r\nx\r\n")
            .await?;
        assert!(forged.starts_with("550 5.7.1"), "{forged}");

        printer.ask("STARTTLS", "220").await?;
        let mut printer = printer.secure(&node.trust()?).await?;
        printer.ask("EHLO printer", "250").await?;
        printer.send_message(ALICE, &[FRIEND], SCAN).await?;
        let text = other.next().await?.text;
        assert!(
            text.contains("DKIM-Signature: ") && text.contains("From: alice@example.org"),
            "{text}"
        );
    }

    let mut printer = connect(&node, PRINTER, "mx").await?;
    printer
        .dialogue("MAIL FROM:<alice@example.org> => 250\nRCPT TO:<friend@example.net> => 452 4.7.1")
        .await?;

    let mut stranger = connect(&node, "127.1.1.7", "mx").await?;
    stranger
        .dialogue("MAIL FROM:<alice@example.org> => 250\nRCPT TO:<friend@example.net> => 550 5.7.1")
        .await?;
    let mut stranger = connect(&node, "127.1.1.7", "submission").await?;
    stranger.ask("MAIL FROM:<alice@example.org>", "530").await?;
    node.stop().await
}

#[tokio::test]
async fn a_client_of_a_relay_can_log_in_and_follows_a_reload() -> Result<()> {
    let node = Node::new(&[RELAY[0], "relays.printers.account=missing@example.org"]).await?;
    let mut printer = connect(&node, PRINTER, "mx").await?;
    printer.ask("MAIL FROM:<alice@example.org>", "451 4.3.5").await?;

    let mut bob = connect(&node, PRINTER, "submission").await?;
    bob.ask(&plain("bob@example.org", PASSWORD), "235").await?;
    bob.dialogue("MAIL FROM:<alice@example.org> => 553\nMAIL FROM:<bob@example.org> => 250")
        .await?;

    node.reload(&RELAY).await?;
    printer.ask("MAIL FROM:<alice@example.org>", "421 4.3.2").await?;
    let mut printer = connect(&node, PRINTER, "mx").await?;
    printer.send_message(ALICE, &["bob@example.org"], SCAN).await?;
    node.has("bob", 1).await?;

    node.run("account suspend alice@example.org").await?;
    printer.ends().await?;
    let mut printer = connect(&node, PRINTER, "mx").await?;
    printer.ask("MAIL FROM:<alice@example.org>", "451 4.3.5").await?;
    node.stop().await
}

#[tokio::test]
async fn whatif_shows_the_relay_of_a_client() -> Result<()> {
    let node = Node::relaying_to(MailServer::free_port().await?, &RELAY).await?;
    let mut shell = node.shell().await?;
    let whatif = |client: &str| format!("whatif --client {client} --from {ALICE} --to {FRIEND}");

    let decisions = shell.run(&whatif(PRINTER)).await?;
    assert_eq!(decisions["client"], "the relay printers, as alice@example.org");
    assert_eq!(decisions["recipients"][0]["recipient"], FRIEND);
    assert!(shell.run(&whatif("127.1.1.7")).await.is_err());
    node.stop().await
}

#[tokio::test]
async fn whatif_takes_a_login_and_a_listener() -> Result<()> {
    let node = Node::relaying_to(MailServer::free_port().await?, &[]).await?;
    let mut shell = node.shell().await?;

    for (options, is_accepted) in [
        ("--login alice@example.org --listener submission", true),
        ("--login bob@example.org --listener submission", false),
        ("--login nobody@example.org", false),
        ("--client 192.0.2.1 --listener mx", false),
        ("--login alice@example.org --listener mx", false),
        ("--listener imap", false),
    ] {
        let decisions = shell
            .run(&format!("whatif --from {ALICE} --to {FRIEND} {options}"))
            .await;
        assert_eq!(decisions.is_ok(), is_accepted, "{options}: {decisions:?}");
    }
    node.stop().await
}
