//! Sieve scripts and rules: over ManageSieve, on the command line, and in the REST API.

use anyhow::Result;
use message::time::Timestamp;
use serde_json::json;
use testkit::{Client, Http, Node, PASSWORD, eventually, plain};

const ALICE: &str = "alice@example.org";
const MAIL_SCOPES: &str = "--scope mail:read --scope mail:write --scope mail:send";
const SORTING: &str = r#"require ["fileinto", "mailbox"]; fileinto :create "Script";"#;

async fn log_in(node: &Node, address: &str, password: &str, reply: &str) -> Result<Client> {
    let mut client = node.connect("sieve").await?;
    while !client.reply().await?.starts_with("OK") {}
    let command = plain(address, password).replace("AUTH PLAIN ", "AUTHENTICATE \"PLAIN\" \"") + "\"";
    client.ask(&command, reply).await?;
    Ok(client)
}

fn put(name: &str, script: &str) -> String {
    format!("PUTSCRIPT \"{name}\" {{{}+}}\r\n{script}", script.len())
}

async fn owner(node: &Node, scopes: &str) -> Result<Http> {
    node.api(&format!("test --account {ALICE} --expires 1d {scopes}"))
        .await
}

fn at(path: &str) -> String {
    format!("/api/v1/accounts/{ALICE}/{path}")
}

/// Waits until nothing is left to deliver. A reply is queued in the command that delivers its cause.
async fn delivered(node: &Node) -> Result<()> {
    let mut shell = node.shell().await?;
    eventually("an empty queue", async || {
        let queue = shell.run("queue list").await?;
        Ok(*queue.get("items").unwrap_or(&queue) == json!([]))
    })
    .await
}

/// Sends a message with this header to Alice, and checks how many messages a mailbox has then.
async fn goes_into(node: &Node, header: &str, mailbox: &str, count: usize) -> Result<()> {
    node.smtp()
        .await?
        .deliver(ALICE, &format!("{header}\r\n\r\nHello\r\n"))
        .await?;
    delivered(node).await?;
    let status = node
        .imap("alice")
        .await?
        .ok(&format!("STATUS {mailbox:?} (MESSAGES)"))
        .await?
        .text();
    assert!(
        status.contains(&format!("(MESSAGES {count})")),
        "{header}: {status}"
    );
    Ok(())
}

#[tokio::test]
async fn scripts_are_managed_over_managesieve() -> Result<()> {
    let node = Node::new(&[]).await?;
    let mut client = log_in(&node, ALICE, PASSWORD, "OK").await?;
    client.ask(&put("a", SORTING), "OK").await?;
    client.ask(&put("a", "keep;\r\nwrong;"), "NO \"line 2: ").await?;
    goes_into(&node, "Subject: inactive", "INBOX", 1).await?;
    let dialogue = r#"
        PUTSCRIPT "b" "" => NO "line 1: the script is empty"
        CHECKSCRIPT "keep" => NO "line 1:
        CHECKSCRIPT "keep;" => OK
        PUTSCRIPT "b" "keep;" => OK
        SETACTIVE "a" => OK
        SETACTIVE "c" => NO (NONEXISTENT)
        RENAMESCRIPT "a" "b" => NO (ALREADYEXISTS)
        RENAMESCRIPT "a" "c" => OK
        RENAMESCRIPT "a" "d" => NO (NONEXISTENT)
        GETSCRIPT "a" => NO (NONEXISTENT)
        DELETESCRIPT "c" => NO (ACTIVE)
        DELETESCRIPT "b" => OK
        DELETESCRIPT "b" => NO (NONEXISTENT)
        LISTSCRIPTS => "c" ACTIVE"#;
    client.dialogue(dialogue).await?;
    client.expect("OK").await?;
    goes_into(&node, "Subject: active", "Script", 1).await?;

    // The session is restarted in the middle of a command.
    client.send("SETACTIVE ").await?;
    node.kill(&node.session_of("sieve", client.local()).await?.path)
        .await?;
    client.ask("\"\"", "OK").await?;
    goes_into(&node, "Subject: inactive again", "INBOX", 2).await?;

    let mut other = log_in(&node, "bob@example.org", PASSWORD, "OK").await?;
    other.ask("GETSCRIPT \"c\"", "NO (NONEXISTENT)").await?;
    node.run("account suspend bob@example.org").await?;
    other.expect("BYE (TRYLATER) \"your log-in has ended").await?;
    node.stop().await
}

#[tokio::test]
async fn scripts_are_bounded_and_deleted_with_their_account() -> Result<()> {
    let node = Node::new(&[]).await?;
    let mut client = log_in(&node, ALICE, PASSWORD, "OK").await?;
    for number in 0..32 {
        client.ask(&put(&number.to_string(), "keep;"), "OK").await?;
    }
    client.ask("HAVESPACE \"32\" 5", "NO (QUOTA/MAXSCRIPTS)").await?;
    client.ask(&put("32", "keep;"), "NO (QUOTA/MAXSCRIPTS)").await?;
    client.ask("HAVESPACE \"0\" 5", "OK").await?;
    client.ask(&put("0", &" ".repeat(262_144)), "OK").await?;
    client
        .ask(&put("0", &" ".repeat(262_145)), "NO (QUOTA/MAXSIZE)")
        .await?;
    let mut shell = node.shell().await?;
    shell
        .run(&format!("rule add {ALICE} subject lottery junk"))
        .await?;
    shell.run(&format!("account delete {ALICE}")).await?;
    // Records without an account would be findings.
    shell.run("check store").await?;
    node.stop().await
}

#[tokio::test]
async fn app_passwords_for_imap_open_managesieve() -> Result<()> {
    let node = Node::new(&[]).await?;
    for (protocol, reply) in [("imap", "OK"), ("smtp", "NO")] {
        let line = format!("account app-password add {ALICE} {protocol} --protocol {protocol}");
        let added = node.run(&line).await?;
        log_in(&node, ALICE, added["app_password"].as_str().unwrap(), reply).await?;
    }
    node.stop().await
}

#[tokio::test]
async fn the_command_line_reads_scripts_and_salvage_keeps_them() -> Result<()> {
    let mut program = crate::program(&[])?;
    let script = format!("if true {{\n\tkeep;\n}}\n{}", "# A comment.\n".repeat(1000));
    std::fs::write(program.home.path().join("wrong.sieve"), "keep;\nwrong;\n")?;
    program
        .run_with(&format!("account add {ALICE}"), PASSWORD)
        .await?;
    let server = program.serve().await?;
    program
        .run_with(&format!("sieve put {ALICE} main --activate"), &script)
        .await?;
    program
        .fails(&format!("sieve put {ALICE} main wrong.sieve"), 2, "line 2")
        .await?;
    program
        .fails(&format!("sieve check {ALICE} wrong.sieve"), 1, "")
        .await?;
    program
        .fails(&format!("sieve check {ALICE} missing"), 1, "cannot read")
        .await?;
    server.stop().await?;
    program.run("salvage --to new").await?;
    program.home.use_data("new");
    assert_eq!(program.run(&format!("sieve show {ALICE} main")).await?, script);
    let listed = program.json(&format!("sieve list {ALICE}")).await?;
    assert_eq!(listed, json!([{"name": "main", "active": true}]));
    Ok(())
}

#[tokio::test]
async fn the_api_changes_scripts_only_with_all_mail_scopes() -> Result<()> {
    let node = Node::new(&[]).await?;
    let script = || json!({"script": "redirect \"thief@remote.example\";"});
    for (scope, vacation) in [("read", 403), ("send", 200)] {
        let api = owner(&node, &format!("--scope mail:write --scope mail:{scope}")).await?;
        api.put(&at("scripts/a"), script()).await?.expect(403)?;
        api.put(&at("vacation"), json!({"text": "Away"}))
            .await?
            .expect(vacation)?;
    }
    let api = owner(&node, MAIL_SCOPES).await?;
    api.put(&at("scripts/a").replace("alice", "bob"), script())
        .await?
        .expect(404)?;
    api.put(&at("scripts/a"), script()).await?.expect(200)?;
    let renamed = api
        .post(&at("scripts/a/rename"), json!({"new_name": "-b c"}))
        .await?
        .expect(200)?;
    let activated = api
        .put(&at("active-script"), json!({"name": "-b c"}))
        .await?
        .expect(200)?;
    api.delete(&at("scripts/-b%20c")).await?.expect(409)?;
    for change in [activated, renamed] {
        let undo = format!(
            "/api/v1/changes/{}/undo",
            change["receipt"]["id"].as_str().unwrap()
        );
        api.post(&undo, json!({})).await?.expect(200)?;
    }
    assert_eq!(api.get(&at("scripts/a")).await?.expect(200)?, script());
    api.delete(&at("scripts/a")).await?.expect(200)?;
    api.get(&at("scripts/a")).await?.expect(404)?;
    let checked = api
        .post(&at("script-check"), json!({"script": "\n\nwrong;"}))
        .await?;
    assert_eq!(checked.expect(409)?["answer"]["line"], 3);
    node.stop().await
}

#[tokio::test]
async fn the_first_rule_decides_and_the_script_gets_the_rest() -> Result<()> {
    const HOSTILE: &str = r#"\" { discard; } ${hex:41} * #\"#;
    const FORGED: &str = "X-Angarium-Junk: DMARC\r\nAuthentication-Results: example.org; dmarc=fail";
    let node = Node::new(&[]).await?;
    let api = owner(&node, MAIL_SCOPES).await?;
    for (status, rule) in [
        (
            201,
            json!({"field": "from", "value": "@shop.example", "action": "junk"}),
        ),
        (
            201,
            json!({"field": "from", "value": "ann@shop.example", "action": "never-junk", "first": true}),
        ),
        (
            201,
            json!({"field": "to", "value": "@bücher.example", "action": "folder", "folder": "Lists"}),
        ),
        (
            201,
            json!({"field": "list", "value": "users.example", "action": "folder", "folder": "Lists"}),
        ),
        (
            201,
            json!({"field": "subject", "value": HOSTILE, "action": "folder", "folder": "a\"; stop; #"}),
        ),
        (
            409,
            json!({"field": "from", "value": "@SHOP.example", "action": "never-junk"}),
        ),
        (422, json!({"field": "from", "value": "shop", "action": "junk"})),
        (422, json!({"field": "subject", "value": "a", "action": "folder"})),
    ] {
        api.post(&at("rules"), rule).await?.expect(status)?;
    }
    goes_into(&node, "From: sales@SHOP.example", "Junk", 1).await?;
    api.put(&at("scripts/a"), json!({"script": SORTING, "activate": true}))
        .await?
        .expect(200)?;
    for (header, mailbox, count) in [
        ("From: Ann <ann@shop.example>", "INBOX", 1),
        (&format!("{FORGED}\r\nFrom: ann@shop.example"), "Junk", 2),
        ("Cc: a@example.org, b@xn--bcher-kva.example", "Lists", 1),
        ("List-Id: <users.example>", "Lists", 2),
        (&format!("Subject: Re: {HOSTILE}"), "a\"; stop; #", 1),
        ("From: sales@workshop.example", "Script", 1),
    ] {
        goes_into(&node, header, mailbox, count).await?;
    }
    for rule in api.get(&at("rules")).await?.expect(200)?["items"]
        .as_array()
        .unwrap()
    {
        api.delete(&at(&format!("rules/{}", rule["rule"])))
            .await?
            .expect(200)?;
    }
    goes_into(&node, "From: sales@shop.example", "Script", 2).await?;
    let audit = node.run("audit list").await?.to_string();
    assert!(audit.contains("add a rule") && !audit.contains("shop"), "{audit}");
    node.stop().await
}

#[tokio::test]
async fn the_vacation_reply_is_sent_on_its_days() -> Result<()> {
    let node = Node::new(&[]).await?;
    let mut client = log_in(&node, ALICE, PASSWORD, "OK").await?;
    client.ask(&put("a", SORTING), "OK").await?;
    client.ask("SETACTIVE \"a\"", "OK").await?;
    let days = "--first-day 2099-07-01 --last-day 2099-07-20 --zone +0500";
    let set = format!("vacation set {ALICE} 'I am \"away\".' --subject Holiday {days}");
    node.run(&set).await?;
    let send = async |time: &str, replies| {
        node.set_time(Timestamp::parse_rfc3339(&format!("2099-{time}:00:00Z")).unwrap());
        let from = "bob@example.org";
        let text = format!("From: {from}\r\nTo: {ALICE}\r\n\r\nHello\r\n");
        node.submission(from, PASSWORD)
            .await?
            .send_message(from, &[ALICE], &text)
            .await?;
        delivered(&node).await?;
        let found = node.mail("bob", replies).await?;
        assert_eq!(found.len(), replies, "{time}");
        anyhow::Ok(String::from_utf8(found.concat())?)
    };
    send("06-30T17", 0).await?;
    let reply = send("06-30T20", 1).await?;
    assert!(
        reply.contains("Subject: Holiday") && reply.contains("I am \"away\"."),
        "{reply}"
    );
    send("07-20T17", 2).await?;
    send("07-30T17", 2).await?;
    goes_into(&node, "Subject: The script has run, too", "Script", 5).await?;
    node.stop().await
}
