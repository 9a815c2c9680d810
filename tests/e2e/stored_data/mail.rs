//! Mail and the queue: on the disk, encrypted, in a bucket, after a kill and in a cluster.

use fixture::s3::FaultyS3;
use testkit::in_own_network;

use super::*;

const FORMATS: [u32; 2] = [3, 4];

#[tokio::test]
async fn accounts_and_mail_are_kept() -> Result<()> {
    for format in FORMATS {
        for source in SOURCES {
            let stored = Stored::plain(format, source).await?;
            stored.is_whole().await?;
            logins_and_addresses_work(&stored).await?;

            stored.run("account limit full@example.org --messages 2").await?;
            stored.run("queue retry --recipient full@example.org").await?;
            let messages = stored.mail("full", 2).await?;
            has(String::from_utf8_lossy(&messages[1]), &["Waits for room"]);

            stored
                .shows(&[
                    ("ban list", "198.51.100.0/24"),
                    ("ban list", "192.0.2.66"),
                    ("audit list --limit 1000", "alias delete sales@example.org"),
                    (&format!("account identity list {ALICE}"), "sales@example.org"),
                    (&format!("mail list {ALICE} --search submitted"), "Submitted"),
                ])
                .await?;
            stored.stop().await?;
        }
    }
    Ok(())
}

async fn logins_and_addresses_work(stored: &Stored) -> Result<()> {
    let app_password = stored.fact("/app_password");
    has(stored.pop3_login(ALICE, app_password).await?, &["+OK"]);
    has(stored.pop3_login(ALICE, "wrong").await?, &["-ERR"]);
    has(stored.pop3_login("away@example.org", PASSWORD).await?, &["-ERR"]);
    stored.submission(ALICE, PASSWORD).await?;

    let inbox = format!("mail list {BOB}");
    stored.receive("sales@example.org", "For the alias").await?;
    stored.will_show(&inbox, "For the alias").await?;
    stored.receive("whoever@example.net", "For the catch-all").await?;
    stored.will_show(&inbox, "For the catch-all").await
}

#[tokio::test]
async fn the_store_of_a_killed_server_is_recovered() -> Result<()> {
    for format in FORMATS {
        let stored = Unpacked::new(format, "killed")?.start(Source::Store).await?;

        // The check that was interrupted is continued.
        eventually("the check has ended", async || {
            let newest = &stored.run("audit list").await?["items"][0];
            Ok(newest["what"].to_string().contains("check") && newest["outcome"] == "done")
        })
        .await?;
        stored.is_whole().await?;

        if format == 3 {
            stored.run("account limit full@example.org --messages 2").await?;
            stored.run("queue release --held").await?;
            stored.has("full", 2).await?;
        }
        stored.stop().await?;
    }
    Ok(())
}

#[tokio::test]
async fn attachments_that_are_stored_decoded_come_back_as_they_were_sent() -> Result<()> {
    for (format, name) in [(5, "attachments"), (1105, "sealed_attachments")] {
        for source in SOURCES {
            let unpacked = Unpacked::new(format, name)?;
            if let Some(key) = unpacked.facts["master_key"].as_str() {
                unpacked.program.home.set_master_key(key)?;
            }
            let stored = unpacked.start(source).await?;
            stored.is_whole().await?;
            stored.stop().await?;
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_store_of_format_4_gets_a_number_that_its_version_refuses() -> Result<()> {
    for (format, name, raised) in [(4, "plain", 5), (4, "encrypted", 1005), (1104, "sealed", 1105)] {
        let unpacked = Unpacked::new(format, name)?;
        let data = unpacked.path("data");
        assert_eq!(store::open::needs_conversion(&data)?, Some(true));

        drop(store::store::Store::open(
            &data,
            store::options::Options::default(),
        )?);
        assert_eq!(
            fs::read_to_string(data.join("format"))?,
            format!("angarium store format {raised}\n")
        );
        assert_eq!(store::open::needs_conversion(&data)?, Some(false));
    }
    Ok(())
}

#[tokio::test]
async fn queued_mail_leaves() -> Result<()> {
    for source in SOURCES {
        let mut stored = Stored::plain(4, source).await?;
        stored
            .shows(&[
                ("queue domains --paused", "down.example"),
                ("suppression list", "gone@friends.example"),
                ("find later@friends.example", "Deferred"),
            ])
            .await?;

        stored
            .run("queue retry --sender alice@example.org --recipient later@friends.example")
            .await?;
        has(stored.sent("Subject: Deferred").await?.text, &["DKIM-Signature"]);

        stored
            .run("queue retry --recipient later@friends.example")
            .await?;
        has(&stored.sent("Subject: Forwarded").await?.envelope[0], &["SRS0="]);

        stored.run("queue release --domain down.example").await?;
        stored.run("queue retry --domain down.example").await?;
        stored.sent("Subject: Held").await?;
        stored.stop().await?;
    }
    Ok(())
}

/// Fills a bucket with the objects of the data set.
pub(super) fn bucket_of(unpacked: &Unpacked) -> Result<FaultyS3> {
    let s3 = FaultyS3::start();
    let root = unpacked.path("bucket");

    let mut paths = vec![root.clone()];
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            for entry in fs::read_dir(&path)? {
                paths.push(entry?.path());
            }
        } else {
            let name = format!("/{}", path.strip_prefix(&root)?.display());
            s3.contents().objects.insert(name, fs::read(&path)?);
        }
    }
    Ok(s3)
}

fn set_master_key(unpacked: &Unpacked, key: &str) -> Result<()> {
    let file = unpacked.path("master-key");
    fs::write(&file, key)?;
    unpacked.set(&[format!("encryption.master_key=file:{}", file.display())]);
    Ok(())
}

#[tokio::test]
async fn encrypted_mail_and_mail_in_a_bucket_are_read() -> Result<()> {
    for source in SOURCES {
        let unpacked = Unpacked::new(4, "encrypted")?;
        let s3 = match source {
            Source::Store => bucket_of(&unpacked)?,
            Source::Backup => FaultyS3::start(),
        };
        unpacked.set(&s3.settings(unpacked.program.home.path()));
        set_master_key(&unpacked, unpacked.facts["master_key"].as_str().unwrap())?;

        let stored = unpacked.start(source).await?;
        s3.contents().requests = 0;
        stored.is_whole().await?;
        assert_eq!(stored.run("bucket status").await?["objects"], 5);
        assert!(s3.contents().requests >= 5);
        stored.stop().await?;
    }
    Ok(())
}

#[tokio::test]
async fn the_recovery_key_opens_a_backup_without_master_key_and_bucket() -> Result<()> {
    let unpacked = Unpacked::new(4, "encrypted")?;
    set_master_key(&unpacked, &"ab".repeat(32))?;
    let stored = unpacked.start(Source::Backup).await?;
    assert!(stored.inbox(ALICE).await.is_err());

    let program = crate::program(&[])?;
    let recover = [
        "encryption",
        "recover",
        "--data",
        stored.home.data().to_str().unwrap(),
    ];
    let recovered = testkit::run(program.bare(&recover), stored.fact("/recovery_key")).await?;
    assert!(recovered.status.success(), "{recovered:?}");

    stored.is_whole().await?;
    stored.stop().await
}

/// The node listens on the address in its data, which is local in that network.
#[test]
fn the_node_of_a_cluster_continues_its_log() -> Result<()> {
    in_own_network(async || {
        let unpacked = Unpacked::new(4, "cluster")?;
        let program = &unpacked.program;
        fs::rename(unpacked.path("data"), program.home.data())?;
        let server = program.serve().await?;

        let status = testkit::retry("it leads", async || {
            let status = program.json("cluster status").await?;
            ensure!(status["leader"] == "one");
            Ok(status)
        });
        has(status.await?, &["192.0.2.1:2480"]);

        server
            .smtp()
            .await?
            .deliver(ALICE, "Subject: New\r\n\r\n")
            .await?;
        let known = unpacked.facts["inboxes"][ALICE].as_object().unwrap().len();
        server.messages(ALICE, PASSWORD, known + 1).await?;
        program.run("check store").await?;
        server.stop().await.map(drop)
    })
}

#[tokio::test]
async fn the_backup_of_a_cluster_is_restored() -> Result<()> {
    let stored = Unpacked::new(4, "cluster")?.start(Source::Backup).await?;
    stored.is_whole().await?;
    stored.stop().await
}

#[tokio::test]
async fn an_interrupted_copy_is_undone_and_a_move_completed() -> Result<()> {
    let stored = Unpacked::new(4, "interrupted")?.start(Source::Store).await?;

    for (name, expected) in [("alice", [4096, 0]), ("bob", [0, 4096])] {
        let mut imap = stored.imap(name).await?;
        for (mailbox, messages) in ["INBOX", "Archive"].into_iter().zip(expected) {
            assert_eq!(
                crate::exactly_once::count(&mut imap, mailbox).await?,
                messages,
                "{name} {mailbox}"
            );
        }
    }
    stored.run("check store").await?;
    stored.node.stop().await
}
