//! Programs of this machine send mail without a password.

use std::process::Command;

use anyhow::{Context, Result};
use nix::unistd::{User, getuid};
use testkit::{Node, run};

/// What cron sends.
const CRON: &str = "From: root (Cron Daemon)\nTo: root\nBcc: bob\nSubject: Cron\n\n.\nDone\n";

#[tokio::test]
async fn users_send_as_the_account_of_their_name() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let socket = directory.path().join("sendmail.sock");
    let setting = format!("server.sendmail={}", socket.display());
    let node = Node::new(&[&setting, "auth.default_domain=example.org"]).await?;
    let link = directory.path().join("sendmail");
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_angarium"), &link)?;
    let sendmail = async |arguments: &[&str], text: &str| {
        let mut command = Command::new(&link);
        command.args(arguments).env("ANGARIUM__SERVER__SENDMAIL", &socket);
        let output = run(command, text).await?;
        let said = String::from_utf8([output.stdout, output.stderr].concat())?;
        anyhow::Ok((output.status.code().context("it was killed")?, said))
    };
    let user = User::from_uid(getuid())?.context("a user without a name")?.name;
    let (code, why) = sendmail(&["-i", "alice"], CRON).await?;
    assert!(
        code == 77 && why.contains("there is no account or alias"),
        "{code}: {why}"
    );

    let mut shell = node.shell().await?;
    shell
        .run(&format!("alias add {user}@example.org alice@example.org"))
        .await?;
    let (code, why) = sendmail(&["--", "-t"], CRON).await?;
    assert!(code == 67 && why.contains("-t@"), "{code}: {why}");
    // As Debian's cron does it.
    let sent = sendmail(&["-i", "-FCronDaemon", "-B8BITMIME", "-oem", &user], CRON).await?;
    assert_eq!(sent, (0, String::new()));
    let mail = String::from_utf8(node.mail("alice", 1).await?.concat())?;
    assert!(mail.contains("\r\n.\r\nDone\r\n"), "{mail}");
    assert!(
        mail.contains("From: \"CronDaemon\" <root@example.org>\r\n"),
        "{mail}"
    );
    assert!(!mail.contains("Bcc:"), "{mail}");

    for (arguments, text, code, why) in [
        (&["-oi", "-t"][..], "To: a <alice>,\n bob@example.org\n\nx", 0, ""),
        (
            &["-f", "bob", "alice"],
            "x",
            77,
            "sender bob@example.org: 553 5.7.1",
        ),
        (
            &["--", "nobody", "alice"],
            "x",
            67,
            "nobody@example.org: 550 5.1.1",
        ),
        (&["-i"], "x", 64, "no recipients"),
        (&["-Z"], "x", 64, "-Z"),
    ] {
        let (found, said) = sendmail(arguments, text).await?;
        assert!(
            found == code && said.contains(why),
            "{arguments:?}: {found} {said}"
        );
    }
    node.has("bob", 1).await?;
    node.stop().await
}
