//! What a thief finds in a data directory, a backup and a bucket, before and after stored data is encrypted.

use std::ops::ControlFlow::Continue;

use data_encoding::{BASE32_NOPAD, BASE64};
use store::{
    command::DEFAULT_TENANT,
    key::{
        SYSTEM_TENANT,
        acme::{ACME_ACCOUNTS, ACME_CERTIFICATES},
        collection::{DEVICES, PUSH_KEYS},
    },
    read::{
        directory::{DirectoryRecord, everything},
        outbound::saved_after,
    },
};
use testkit::MASTER_KEY;

use super::*;
use crate::encryption::{UNCOMPRESSED, found, letter, stolen};

const DONE: &str = r#""old_data":"encrypted""#;

/// The status 129 as a string in WBXML.
const DEVICE_IS_BLOCKED: &str = "\u{3}129\0";

/// The keys of second factors, webhooks, ACME, Web Push and DKIM.
fn keys(stored: &Stored) -> Result<Vec<Vec<u8>>> {
    let view = stored.server.store.snapshot();
    let webhook = stored.fact("/webhook/secrets/1").trim_start_matches("whsec_");
    let mut keys = vec![
        BASE32_NOPAD.decode(stored.fact("/second_factor/secret").as_bytes())?,
        BASE64.decode(webhook.as_bytes())?,
        saved_after(&view, &ACME_ACCOUNTS, SYSTEM_TENANT, None)
            .next()
            .unwrap()?
            .1
            .0
            .into(),
        saved_after(&view, &ACME_CERTIFICATES, SYSTEM_TENANT, None)
            .next()
            .unwrap()?
            .1
            .key
            .into(),
        saved_after(&view, &PUSH_KEYS, DEFAULT_TENANT, None)
            .next()
            .unwrap()?
            .1
            .0,
    ];
    everything(&view, |record| {
        if let DirectoryRecord::Domain(_, domain) = record {
            keys.extend(domain.dkim_keys.iter().map(|key| key.private_key.to_vec()));
        }
    });
    assert!(keys.len() >= 7, "no DKIM keys");
    Ok(keys)
}

/// Stores words in a message, its preview, the search index, a calendar, an address book and the id of a phone, and returns them.
async fn plant(stored: &Stored, word: &str) -> Result<[Vec<u8>; 5]> {
    stored
        .run(&format!("event add {ALICE} {word}EVENT 2030-04-01T10:00"))
        .await?;
    stored
        .run(&format!("contact add {ALICE} --first-name {word}CONTACT"))
        .await?;
    stored
        .receive("postmaster@example.org", &format!("{word}SUBJECT"))
        .await?;

    connect_phone(stored, &format!("{word}DEVICE")).await?;
    stored
        .will_show(&format!("device list {ALICE}"), &format!("{word}DEVICE"))
        .await?;

    let mut imap = stored.imap("alice").await?;
    imap.append("Archive", letter(word)).await?;
    imap.ok("SELECT Archive").await?;
    has(
        imap.ok("FETCH * PREVIEW").await?.text(),
        &[&format!("{word}BODY")],
    );

    stored.run(&format!("mailbox reindex {ALICE}")).await?;
    let block = first_block(stored).await?;
    let reply = imap.ok(&format!("SEARCH RETURN (COUNT) BODY {word}BODY")).await?;
    has(reply.text(), &["COUNT 1"]);
    assert!(block.exists(), "a search deletes a block that it cannot read");

    Ok(["SUBJECT", "BODY", "EVENT", "CONTACT", "DEVICE"].map(|kind| format!("{word}{kind}").into()))
}

/// Returns the answer to a phone's request, in WBXML.
async fn connect_phone(stored: &Stored, id: &str) -> Result<String> {
    let phone = stored
        .web()?
        .basic(ALICE, PASSWORD)
        .header("content-type", "application/vnd.ms-sync.wbxml")
        .header("ms-asprotocolversion", "16.1");
    let path =
        format!("/Microsoft-Server-ActiveSync?Cmd=FolderSync&User={ALICE}&DeviceId={id}&DeviceType=Test");
    let request = HEXLOWER.decode(stored.fact("/phone/FolderSync").as_bytes())?;
    Ok(phone.send("POST", &path, request).await?.text())
}

/// Waits for the first block of Alice's index.
async fn first_block(stored: &Stored) -> Result<PathBuf> {
    let account = stored.fact("/jmap/account").trim_start_matches('A');
    let block = stored
        .home
        .data()
        .join(format!("search/{DEFAULT_TENANT}.{account}/0"));
    eventually("the mail is indexed", async || Ok(block.exists())).await?;
    Ok(block)
}

/// Takes a backup, and returns its files and their records: a restore decompresses them, and has no key.
async fn stolen_backup(stored: &Stored, name: &str) -> Result<Vec<u8>> {
    let backups = stored.home.path().join("backups");
    stored
        .run(&format!("backup {} --keep 1", backups.display()))
        .await?;
    stored
        .run(&format!("backup verify {}", backups.display()))
        .await?;

    let copy = stored.home.path().join(name);
    store::backup::restore(&backups, None, &copy, |_| Continue(()))?;
    Ok([stolen(&backups)?, stolen(&copy)?].concat())
}

#[tokio::test]
async fn the_devices_of_an_earlier_version_lose_their_ids_in_keys_but_not_their_blocks() -> Result<()> {
    let stored = Stored::plain(4, Source::Store).await?;
    let records = || {
        let view = stored.server.store.snapshot();
        saved_after(&view, &DEVICES, DEFAULT_TENANT, None).collect::<Result<Vec<_>, _>>()
    };
    eventually("no key has the id of its device", async || {
        Ok(records()?.iter().all(|(name, device)| !name.contains(&device.id)))
    })
    .await?;

    has(connect_phone(&stored, "blocked").await?, &[DEVICE_IS_BLOCKED]);
    let mut devices = Vec::from_iter(
        records()?
            .into_iter()
            .map(|(_, it)| (it.id, it.blocked, it.wipe.is_some())),
    );
    devices.sort();
    let expected = [
        ("blocked", true, false),
        ("lost", true, true),
        ("phone", false, false),
    ];
    assert_eq!(
        devices,
        expected.map(|(id, blocked, wipe)| (id.to_owned(), blocked, wipe))
    );
    stored.stop().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stolen_disk_or_backup_has_no_planted_word_and_no_key() -> Result<()> {
    let unpacked = Unpacked::new(4, "plain")?;
    let home = unpacked.program.home.clone();
    home.set(&[UNCOMPRESSED]);
    home.set_master_key(MASTER_KEY)?;
    let stored = unpacked.start(Source::Store).await?;

    let mut secrets = keys(&stored)?;
    secrets.extend(plant(&stored, "OLD").await?);
    let all = vec![true; secrets.len()];
    assert_eq!(found(&stolen_backup(&stored, "clear").await?, &secrets), all);
    assert_eq!(found(&stolen(home.data())?, &secrets), all);
    eventually("the index has the word", async || {
        Ok(found(&stolen(&home.data().join("search"))?, &["OLDBODY"])[0])
    })
    .await?;

    // So that tables and files of values have clear copies too, which a reader still needs.
    stored.server.store.flush()?;
    let reader = stored.server.store.snapshot();
    stored.run("encryption enable").await?;
    stored
        .will_show("encryption status", "removing clear copies")
        .await?;
    stored.is_whole().await?;
    drop(reader);
    stored.will_show("encryption status", DONE).await?;

    secrets.extend(plant(&stored, "NEW").await?);
    secrets.push(MASTER_KEY.into());
    let none = vec![false; secrets.len()];
    assert_eq!(found(&stolen_backup(&stored, "encrypted").await?, &secrets), none);
    stored.is_whole().await?;
    stored.stop().await?;
    assert_eq!(found(&stolen(home.data())?, &secrets), none);

    // Earlier versions refuse this format.
    for directory in ["data", "encrypted"] {
        has(
            fs::read_to_string(home.path().join(directory).join("format"))?,
            &["format 1105"],
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_encryption_of_an_earlier_version_is_extended_to_the_bucket() -> Result<()> {
    let unpacked = Unpacked::new(4, "encrypted")?;
    let s3 = mail::bucket_of(&unpacked)?;
    let home = unpacked.program.home.clone();
    unpacked.set(&s3.settings(home.path()));
    home.set_master_key(unpacked.facts["master_key"].as_str().unwrap())?;
    let stored = unpacked.start(Source::Store).await?;

    // A backup has the content of all objects that are in use.
    let secrets = ["Line 0 of", "Encrypted on the disk"];
    assert_eq!(
        found(&stolen_backup(&stored, "clear").await?, &secrets),
        [true; 2]
    );
    stored
        .shows(&[("encryption status", "`encryption extend`")])
        .await?;

    stored.run("encryption extend").await?;
    stored.will_show("encryption status", DONE).await?;
    assert_eq!(
        found(&stolen_backup(&stored, "encrypted").await?, &secrets),
        [false; 2]
    );
    stored.is_whole().await?;
    stored.stop().await
}

#[tokio::test]
async fn a_backup_with_sealed_records_is_whole() -> Result<()> {
    let unpacked = Unpacked::new(1104, "sealed")?;
    unpacked
        .program
        .home
        .set_master_key(unpacked.facts["master_key"].as_str().unwrap())?;
    let stored = unpacked.start(Source::Backup).await?;
    stored.is_whole().await?;
    stored
        .shows(&[(&format!("contact list {ALICE}"), "Friend")])
        .await?;
    stored.stop().await
}

#[test]
fn a_node_with_a_sealed_log_and_key_is_recovered() -> Result<()> {
    testkit::in_own_network(async || {
        let unpacked = Unpacked::new(1104, "sealed")?;
        let program = &unpacked.program;
        fs::rename(unpacked.path("data"), program.home.data())?;
        program.home.set_master_key(MASTER_KEY)?;
        program
            .run_with(
                "encryption recover",
                unpacked.facts["recovery_key"].as_str().unwrap(),
            )
            .await?;

        let server = program.serve().await?;
        let known = unpacked.facts["inboxes"][ALICE].as_object().unwrap().len();
        testkit::retry("it serves its mail", async || {
            server.messages(ALICE, PASSWORD, known).await
        })
        .await?;
        program.run("check store").await?;
        server.stop().await.map(drop)
    })
}

#[tokio::test]
async fn a_store_of_an_earlier_version_still_starts_without_its_key() -> Result<()> {
    let unpacked = Unpacked::new(4, "encrypted")?;
    unpacked.program.home.set_master_key(MASTER_KEY)?;
    let stored = unpacked.start(Source::Backup).await?;

    has(
        format!("{:#}", stored.receive(ALICE, "Early").await.unwrap_err()),
        &["451"],
    );
    let mut shell = stored.shell().await?;
    shell
        .refused("encryption extend", "not the key of this store")
        .await?;
    shell
        .refused("check store", "intact, but cannot be decrypted")
        .await?;
    stored.stop().await
}
