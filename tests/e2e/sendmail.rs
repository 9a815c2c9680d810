//! Mail without a password: from programs of this machine, also while the server is down, and from relays.

mod relays;

use std::{
    fs,
    os::unix::fs::{PermissionsExt as _, symlink},
    path::PathBuf,
    process::Command,
};

use anyhow::{Context, Result};
use nix::unistd::{User, getuid};
use tempfile::TempDir;
use testkit::{Home, MailServer, Node, eventually, run};

/// What cron sends.
const CRON: &str = "From: root (Cron Daemon)\nTo: root\nBcc: bob\nSubject: Cron\n\n.\nDone\n";

/// The commands, and the user who runs them.
struct Machine {
    directory: TempDir,
    user: String,
}

impl Machine {
    fn new() -> Result<Self> {
        let directory = tempfile::tempdir()?;
        for name in ["sendmail", "mailq", "newaliases"] {
            symlink(env!("CARGO_BIN_EXE_angarium"), directory.path().join(name))?;
        }
        let user = User::from_uid(getuid())?.context("a user without a name")?.name;
        Ok(Self { directory, user })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    async fn start(&self, settings: &[&str]) -> Result<Node> {
        let socket = format!("server.sendmail={}", self.path("sendmail.sock").display());
        let home = Home::new(settings).await?;
        home.set(&[
            &socket,
            "auth.default_domain=example.org",
            "server.hostname=mail.example.org",
        ]);
        Node::start(&home).await
    }

    /// A server on which the user is an alias of Alice.
    async fn start_as_alice(&self, settings: &[&str]) -> Result<Node> {
        let node = self.start(settings).await?;
        node.run(&format!("alias add {}@example.org alice@example.org", self.user))
            .await?;
        Ok(node)
    }

    async fn run(&self, name: &str, arguments: &[&str], text: &str) -> Result<(i32, String)> {
        let mut command = Command::new(self.path(name));
        command
            .args(arguments)
            .env("ANGARIUM__SERVER__SENDMAIL", self.path("sendmail.sock"))
            .env("NAME", "");
        let output = run(command, text).await?;
        let said = String::from_utf8([output.stdout, output.stderr].concat())?;
        Ok((output.status.code().context("it was killed")?, said))
    }

    /// Runs sendmail, which must succeed in silence.
    async fn send(&self, arguments: &[&str], text: &str) -> Result<()> {
        assert_eq!(
            self.run("sendmail", arguments, text).await?,
            (0, String::new()),
            "{arguments:?} {text}"
        );
        Ok(())
    }

    fn spooled(&self) -> Result<Vec<PathBuf>> {
        let entries = fs::read_dir(self.path("sendmail.sock.spool"))?;
        entries.map(|entry| Ok(entry?.path())).collect()
    }

    async fn empty_spool(&self) -> Result<()> {
        self.send(&["-q"], "").await?;
        eventually("an empty spool", async || Ok(self.spooled()?.is_empty())).await
    }
}

/// The last of the `count` messages of an account.
async fn last(node: &Node, name: &str, count: usize) -> Result<String> {
    let mail = node.mail(name, count).await?;
    Ok(String::from_utf8_lossy(mail.last().context("no mail")?).into_owned())
}

#[tokio::test]
async fn users_send_as_the_account_of_their_name() -> Result<()> {
    let machine = Machine::new()?;
    let node = machine.start_as_alice(&[]).await?;
    let text = CRON.replace("root", &machine.user);
    // As Debian's cron does it.
    machine
        .send(
            &["-i", "-FCronDaemon", "-B8BITMIME", "-oem", &machine.user],
            &text,
        )
        .await?;

    let mail = last(&node, "alice", 1).await?;
    let address = format!("{}@example.org", machine.user);
    assert!(
        mail.contains(&format!("From: \"CronDaemon\" <{address}>\r\nTo: {address}\r\n")),
        "{mail}"
    );
    assert!(
        mail.contains("\r\n.\r\nDone\r\n") && !mail.contains("Bcc:"),
        "{mail}"
    );
    node.stop().await
}

#[tokio::test]
async fn a_user_without_an_account_sends_from_the_host() -> Result<()> {
    let mut other = MailServer::start(0, |line| line.contains("gone@").then_some("550 5.1.1 Gone")).await?;
    let machine = Machine::new()?;
    let node = machine
        .start(&MailServer::settings(other.port).each_ref().map(String::as_str))
        .await?;
    let address = format!("{}@mail.example.org", machine.user);

    machine.send(&["friend@example.net"], "Hello\n").await?;
    let sent = other.next().await?;
    assert!(
        sent.envelope[0].contains(&address) && sent.text.contains(&format!("From: {address}\r\n")),
        "{sent:?}"
    );

    // Whoever gets the mail for root gets the output of its cron jobs, and its bounces.
    node.run("role set postmaster@example.org operator").await?;
    machine.send(&["-i", &machine.user], CRON).await?;
    assert!(last(&node, "postmaster", 1).await?.contains("Subject: Cron"));
    machine.send(&["gone@example.net"], "Hello\n").await?;
    assert!(last(&node, "postmaster", 2).await?.contains("550 5.1.1 Gone"));

    let (code, why) = machine.run("sendmail", &["-f", "alice", "bob"], "x").await?;
    assert!(
        code == 77 && why.contains("sender alice@example.org: 553"),
        "{code}: {why}"
    );
    node.stop().await
}

#[tokio::test]
async fn all_forms_of_addresses_and_text_are_taken() -> Result<()> {
    let machine = Machine::new()?;
    let node = machine.start_as_alice(&[]).await?;
    let cases: &[(&[&str], &str, &str)] = &[
        (&["Bob <bob@example.org>"], "no header", "\r\n\r\nno header\r\n"),
        (&["bob (Bob, B.), <bob@localhost>"], "a\n.\nb\n", "\r\n\r\na\r\n"),
        (
            &["bob@mail.example.org bob@mail", "bob@localhost.localdomain"],
            "",
            "From: ",
        ),
        (&["bob@[127.0.0.1]"], "Subject: a\nb\n", "\r\n\r\nb\r\n"),
        (&["-oi", "bob"], "Subject: a\n\n1%\r2%\r\r\n", "1%\r\n2%\r\n"),
        (
            &["-t"],
            "From 01 Mon Sep 17 00:00:00 2001\nTo: bob\n\nx",
            "To: bob@example.org\r\n",
        ),
        (
            &["-t"],
            "To: B <bob@localhost>,\n all: bob;\n\nx",
            "To: \"B\" <bob@example.org>,\r\n \"all\": bob@example.org;",
        ),
        (
            &["-t"],
            "To: alice\nResent-To: bob\n\nx",
            "Resent-To: bob@example.org",
        ),
        (
            &["-t"],
            "Bcc: bob\nSubject: a\rBcc: alice\n\nx",
            "Subject: a Bcc: alice",
        ),
        (
            &["bob"],
            "To: Undisclosed Recipients\n\nx",
            "To: Undisclosed Recipients",
        ),
        (
            &["-f", "A <alice@example.org>", "-F", "Zoë\nBcc: x", "bob"],
            "x",
            "?=\r\n <alice@example.org>",
        ),
        (
            &["-ffail2ban", "bob"],
            "From: Fail2Ban <fail2ban>\n\nx",
            "From: \"Fail2Ban\" <fail2ban@mail.example.org>",
        ),
        (&["-f", "<>", "bob"], "x", "Return-Path: <>"),
        (&["-r", "", "bob"], "x", "Return-Path: <>"),
        (
            &["-f", "alice", "bob"],
            "From: Shop, Inc.\n\nx",
            "From: \"Shop, Inc.\" <alice@example.org>",
        ),
        (
            &["bob"],
            "From: =?utf-8?q?Zo=C3=AB?= <alice@localhost>\n\nx",
            "From: =?utf-8?q?Zo=C3=AB?= <alice@example.org>",
        ),
        (
            &["bob"],
            "From: WordPress <wordpress@example.org>\n\nx",
            "From: WordPress <wordpress@example.org>",
        ),
        (
            &[
                "-Am", "-em", "-h", "9", "-L", "x", "-O", "a=b", "-odi", "-q30m", "-GUmnx", "-bm", "bob",
            ],
            "x",
            "x",
        ),
        (
            &["-N", "failure,delay", "-R", "hdrs", "-V", "a b", "-XV", "bob"],
            "x",
            "x",
        ),
    ];
    for (count, (arguments, text, expected)) in (1..).zip(cases) {
        machine.send(arguments, text).await?;
        let mail = last(&node, "bob", count).await?;
        assert!(mail.contains(expected), "{arguments:?} {text:?}: {mail}");
    }
    node.has("alice", 0).await?;
    node.stop().await
}

#[tokio::test]
async fn refusals_are_found() -> Result<()> {
    let machine = Machine::new()?;
    let node = machine.start_as_alice(&[]).await?;
    let refused = async |search: &str| -> Result<_> {
        let mut found = node.run(&format!("find '{search}'")).await?;
        Ok(found["refused"].take())
    };

    // Asking whether an address exists sends nothing, so nothing is refused.
    assert_eq!(machine.run("sendmail", &["-bv", "missing"], "").await?.0, 67);
    assert_eq!(refused("missing@").await?, serde_json::json!([]));

    // The last is refused before there is a session.
    for (arguments, exit, stage, reason) in [
        (&["missing"][..], 67, "recipient", "550 5.1.1"),
        (&["-f", "bob", "alice"], 77, "sender", "553 5.7.1"),
        (&["-f", "a\r\nb", "alice"], 65, "message", "is not an address"),
    ] {
        assert_eq!(
            machine.run("sendmail", arguments, "x").await?.0,
            exit,
            "{arguments:?}"
        );

        let rows = refused(reason).await?;
        assert_eq!(rows.as_array().map(Vec::len), Some(1), "{reason}: {rows}");
        assert_eq!(rows[0]["refused"], stage, "{rows}");
        assert_eq!(rows[0]["count"], 1, "{rows}");
    }
    node.stop().await
}

#[tokio::test]
async fn nobody_writes_as_somebody_else() -> Result<()> {
    let machine = Machine::new()?;
    let node = machine.start_as_alice(&["smtp.max_message_size=1MiB"]).await?;
    node.run("account identity add bob@example.org sales@example.org")
        .await?;
    let large = "x\n".repeat(1 << 20);

    for (arguments, text, code, why) in [
        (
            &["-f", "bob", "alice"][..],
            "x",
            77,
            "sender bob@example.org: 553 5.7.1",
        ),
        (&["-f", "Bob+tag@mail.example.org", "alice"], "x", 77, "553 5.7.1"),
        (&["-f", "sales@example.org", "alice"], "x", 77, "553 5.7.1"),
        (&["alice"], "From: bob@localhost\n\nx", 77, "550 5.7.1"),
        (&["alice"], "From: alice\nSender: bob\n\nx", 77, "550 5.7.1"),
        (&["alice"], "From: alice, bob@example.org\n\nx", 77, "550 5.7.1"),
        (&["-f", "a\r\nRCPT TO:<b>", "alice"], "x", 65, "is not an address"),
        (&["--", "-t"], CRON, 67, "-t@example.org: 550 5.1.1"),
        (&["-i"], "x", 64, "no recipients"),
        (&["-t"], "x", 64, "no recipients"),
        (&["-Z"], "x", 64, "-Z"),
        (&["alice"], large.as_str(), 69, "smtp.max_message_size"),
        (&["-bv", "alice"], "", 0, "alice@example.org: accepted"),
        (&["-bv", "missing"], "", 67, "550 5.1.1"),
        (
            &["-bs"],
            "EHLO a\r\nMAIL FROM:<bob@localhost>\r\nQUIT\r\n",
            0,
            "553 5.7.1",
        ),
    ] {
        let (found, said) = machine.run("sendmail", arguments, text).await?;
        assert!(
            found == code && said.contains(why),
            "{arguments:?}: {found} {said}"
        );
    }

    let form = "From: Visitor <visitor@example.net>\n\nx";
    let (code, said) = machine
        .run("sendmail", &["-fvisitor@example.net", "alice"], form)
        .await?;
    assert!(
        code == 0 && said.contains("visitor@example.net is not an address of this server"),
        "{said}"
    );
    let mail = last(&node, "alice", 1).await?;
    assert!(
        mail.contains(&format!("\nFrom: \"Visitor\" <{}@example.org>", machine.user)),
        "{mail}"
    );
    assert!(mail.contains("Reply-To: Visitor <visitor@example.net>"), "{mail}");

    node.reload(&["smtp.strict=true"]).await?;
    for text in [form, "From: wordpress@example.org\n\nx"] {
        assert_eq!(machine.run("sendmail", &["alice"], text).await?.0, 77, "{text}");
    }
    node.stop().await
}

#[tokio::test]
async fn a_bad_recipient_does_not_stop_the_others() -> Result<()> {
    let machine = Machine::new()?;
    let node = machine.start_as_alice(&[]).await?;
    let (code, said) = machine
        .run("sendmail", &["missing, a@b..c", "bob"], "The output\n")
        .await?;
    assert!(
        code == 0 && said.contains("missing@example.org: 550 5.1.1"),
        "{code}: {said}"
    );

    node.has("bob", 1).await?;
    let notice = last(&node, "alice", 1).await?;
    for expected in [
        "missing@example.org: 550",
        "\"a@b..c\" is not an address",
        "The output",
    ] {
        assert!(notice.contains(expected), "{notice}");
    }
    node.stop().await
}

#[tokio::test]
async fn mail_waits_while_the_server_is_down_and_is_sent_once() -> Result<()> {
    let machine = Machine::new()?;
    let node = machine.start_as_alice(&[]).await?;
    assert_eq!(
        machine.run("mailq", &[], "").await?,
        (0, "Mail queue is empty\n".to_owned())
    );
    let home = node.home.clone();
    node.stop().await?;

    machine.send(&["-t"], "To: bob, missing\n\nFirst\n").await?;
    machine.send(&["-f", "bob", "bob"], "Forged\n").await?;
    let (code, listed) = machine.run("mailq", &[], "").await?;
    assert!(code == 0 && listed.contains("Kbytes in 2 Requests."), "{listed}");
    for (name, arguments) in [
        ("newaliases", &[][..]),
        ("sendmail", &["-q"]),
        ("sendmail", &["-bi"]),
    ] {
        assert_eq!(
            machine.run(name, arguments, "").await?.0,
            0,
            "{name} {arguments:?}"
        );
    }

    let files = machine.spooled()?;
    let contents: Vec<_> = files.iter().map(fs::read).collect::<Result<_, _>>()?;
    let node = Node::start(&home).await?;
    machine.empty_spool().await?;

    // As if the server had been killed before it removed them.
    for (file, content) in files.iter().zip(contents) {
        fs::write(file, content)?;
        fs::set_permissions(file, fs::Permissions::from_mode(0o740))?;
    }
    node.kill("/sendmail/pickup").await?;
    machine.empty_spool().await?;

    eventually("an empty queue", async || {
        Ok(machine.run("mailq", &[], "").await?.1.contains("empty"))
    })
    .await?;
    assert!(last(&node, "bob", 1).await?.contains("First"));
    let notices = String::from_utf8(node.mail("alice", 2).await?.concat())?;
    assert!(
        notices.contains("Forged") && notices.contains("missing@example.org"),
        "{notices}"
    );
    node.stop().await
}

#[tokio::test]
async fn a_deferred_recipient_waits_alone() -> Result<()> {
    let machine = Machine::new()?;
    let node = machine.start_as_alice(&[]).await?;
    machine.send(&["bob"], "Fills the mailbox\n").await?;
    node.has("bob", 1).await?;
    node.run("account limit bob@example.org --messages 1").await?;

    machine.send(&["bob", "alice"], "For both\n").await?;
    node.has("alice", 1).await?;
    let (_, listed) = machine.run("mailq", &[], "").await?;
    assert!(
        listed.contains("bob, alice") && machine.spooled()?.len() == 1,
        "{listed}"
    );

    node.run("account limit bob@example.org --messages none").await?;
    machine.empty_spool().await?;
    eventually("an empty queue", async || {
        Ok(machine.run("mailq", &[], "").await?.1.contains("empty"))
    })
    .await?;
    node.has("bob", 2).await?;
    node.has("alice", 1).await?;
    node.stop().await
}

#[tokio::test]
async fn flushing_tries_deferred_mail_and_leaves_scheduled_mail() -> Result<()> {
    let mut replies = ["451 4.3.0 Later"].into_iter();
    let mut other =
        MailServer::start(0, move |line| line.starts_with("RCPT").then(|| replies.next())?).await?;
    let machine = Machine::new()?;
    let node = machine
        .start(&MailServer::settings(other.port).each_ref().map(String::as_str))
        .await?;
    let scheduled =
        "EHLO a\r\nMAIL FROM:<> HOLDFOR=3600\r\nRCPT TO:<bob@localhost>\r\nBDAT 5 LAST\r\n\r\nx\r\nQUIT\r\n";
    assert!(
        machine
            .run("sendmail", &["-bs"], scheduled)
            .await?
            .1
            .contains("accepted as")
    );
    machine.send(&["friend@example.net"], "Hello\n").await?;

    let listed = async |text: &str| anyhow::Ok(machine.run("mailq", &[], "").await?.1.contains(text));
    eventually("the first attempt", async || listed("451 4.3.0 Later").await).await?;
    machine.send(&["-q"], "").await?;
    other.next().await?;
    eventually("only scheduled mail", async || listed("in 1 Request.").await).await?;
    node.has("bob", 0).await?;
    node.stop().await
}

#[tokio::test]
async fn without_a_spool_the_program_is_told_to_try_again() -> Result<()> {
    let machine = Machine::new()?;
    fs::write(machine.path("sendmail.sock.spool"), "")?;
    let (code, why) = machine.run("sendmail", &["alice"], "x").await?;
    assert!(
        code == 75 && why.contains("does not answer") && why.contains("cannot wait"),
        "{code}: {why}"
    );
    Ok(())
}
