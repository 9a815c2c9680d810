//! Stores of formats 1 and 2 and their backups open whole. `tests/stored/format-2/README.md` says what is in them.

use std::{
    collections::BTreeMap,
    fs,
    ops::ControlFlow,
    path::{Path, PathBuf},
};

use angarium::client::pop3::Pop3;
use anyhow::Result;
use aws_lc_rs::digest::{SHA256, digest};
use data_encoding::HEXLOWER;
use serde_json::Value;
use store::{
    backup::BackupError,
    engine::{Engine as _, Group, fjall::FjallEngine},
    key::{Key, KeyRange, Keyspace, PREFIX_OCTETS, directory::maintenance_job},
    options::Options,
    record::maintenance::{MaintenanceJob, MaintenanceTask},
    store::Store,
};
use testkit::{Client, Imap, Process, Program};

use crate::has;

const STORED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored/format-2");
const PASSWORD: &str = "pw-long-enough";
const ALICE: &str = "alice@example.org";
const BOB: &str = "bob@example.org";

/// The content of each file below a directory, by its relative path.
type Files = BTreeMap<PathBuf, Vec<u8>>;

fn files(root: &Path) -> Result<Files> {
    let mut found = Files::new();
    let mut folders = vec![root.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            if path.is_dir() {
                folders.push(path);
            } else if path != root.join("lock") {
                found.insert(path.strip_prefix(root)?.to_owned(), fs::read(&path)?);
            }
        }
    }
    Ok(found)
}

fn copy_stored(name: &str, to: &Path) -> Result<()> {
    for (path, content) in files(&Path::new(STORED).join(name))? {
        let path = to.join(path);
        fs::create_dir_all(path.parent().unwrap())?;
        fs::write(path, content)?;
    }
    Ok(())
}

/// The program with a copy of a stored data directory.
fn program_with(name: &str) -> Result<Program> {
    let program = crate::program(&["limits.allow=[]"])?;
    copy_stored(name, program.home.data())?;
    Ok(program)
}

/// The program without a store, and with the old backups in `backups`.
fn program_with_backups() -> Result<Program> {
    let program = crate::program(&["limits.allow=[]"])?;
    copy_stored("backup", &program.home.path().join("backups"))?;
    Ok(program)
}

fn options() -> Options {
    Options {
        reserve_octets: 0,
        reserve_file_octets: 0,
        ..Options::default()
    }
}

/// Converts until the step for which `stops` is true; returns whether the conversion has ended instead.
fn convert_until(data: &Path, mut stops: impl FnMut(&str) -> bool) -> Result<bool> {
    let mut watch = |step: &str| {
        if stops(step) {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    };
    match legacy::convert(data, &options(), &mut watch) {
        Err(BackupError::Stopped) => Ok(false),
        ended => Ok(ended.map(|()| true)?),
    }
}

fn records(data: &Path) -> Result<BTreeMap<Key, Vec<u8>>> {
    let (store, _) = Store::open(data, options())?;
    let view = store.snapshot();
    let mut found = BTreeMap::new();
    for space in Keyspace::ALL {
        for row in view.rows(KeyRange::all(space)) {
            let (key, value) = row?;
            found.insert(Key::new(space, key), value.to_vec());
        }
    }
    Ok(found)
}

/// Changes the first record of a kind in an old store, as the old program or a bad disk would have.
fn change_record(data: &Path, space: Keyspace, kind: u8, change: impl Fn(&mut Vec<u8>)) -> Result<()> {
    let engine = FjallEngine::open(&data.join("store"), 1 << 20)?;
    let snapshot = engine.snapshot();
    let mut rows = snapshot.rows(&KeyRange::all(space)).map(Result::unwrap);
    let (key, value) = rows.find(|(key, _)| key[PREFIX_OCTETS - 1] == kind).unwrap();

    let mut value = value.to_vec();
    change(&mut value);
    Ok(engine.write(Group::new(vec![(Key::new(space, key), Some(value.into()))], true))?)
}

fn flip_last_byte(bytes: &mut Vec<u8>) {
    let last = bytes.pop().unwrap();
    bytes.push(!last);
}

fn seen() -> Result<Value> {
    Ok(serde_json::from_slice(&fs::read(
        Path::new(STORED).join("seen.json"),
    )?)?)
}

/// Asserts that POP3 shows the UIDLs and messages that the old program showed.
async fn assert_mail(server: &Process) -> Result<()> {
    for account in [ALICE, BOB] {
        let mut client = Pop3::login(server.of("pop3")?, account, PASSWORD).await?;
        let mut found = Vec::new();
        for message in client.all::<String>().await? {
            let lines = String::from_utf8(message.octets)?.replace("\r\n", "\n");
            let hash = digest(&SHA256, lines.strip_suffix('\n').unwrap().as_bytes());
            found.push(vec![message.uid, HEXLOWER.encode(hash.as_ref())]);
        }
        client.quit().await?;
        assert_eq!(Value::from(found), seen()?[account], "{account}");
    }
    Ok(())
}

/// Asserts that the stopped server has everything of `store`, and then that a running one has.
async fn assert_whole(program: &Program) -> Result<()> {
    for (line, expected) in [
        ("check store", &[" 0 findings"][..]),
        ("account show alice@example.org", &["works with PLAIN and SCRAM"]),
        ("account identity list alice@example.org", &["sales@example.net"]),
        ("account show bob@example.org", &["\"limit_size\":4096"]),
        ("tenant show default", &["\"limit_accounts\":50"]),
        ("domain show example.net", &[ALICE]),
        ("ban list", &["192.0.2.0/24", "spam"]),
        ("audit list", &["alias delete info@example.org"]),
        ("queue list", &[BOB, "dave@example.org", "quota"]),
    ] {
        has(program.json(line).await?, expected);
    }
    let held = program.json("queue list --held").await?;
    let held = held["items"][0]["message"].as_str().unwrap();
    has(
        program.json(&format!("queue show {held}")).await?,
        &["sender@client.example", BOB],
    );
    has(
        program.json(&format!("trace {held}")).await?,
        &["client.example", "quota"],
    );
    let configurations = files(&program.home.data().join("earlier-configurations"))?;
    has(
        String::from_utf8(configurations.into_values().next().unwrap())?,
        &["[listeners.mx]"],
    );

    let server = program.serve().await?;
    assert_mail(&server).await?;
    let app_password = seen()?["app password"].as_str().unwrap().to_owned();
    has(server.pop3_login(ALICE, &app_password).await?, &["+OK"]);
    has(server.pop3_login(ALICE, "wrong").await?, &["-ERR"]);
    has(server.pop3_login("carol@example.org", PASSWORD).await?, &["-ERR"]);
    let mut banned = Client::connect_from("127.0.0.9", server.of("mx")?).await?;
    banned.expect("421 4.7.0 Your address is refused").await?;

    // The held message is delivered, and then one for the alias.
    program.run("account limit bob@example.org --size 1MiB").await?;
    program.run(&format!("queue release {held}")).await?;
    has(
        String::from_utf8(server.messages(BOB, PASSWORD, 2).await?.remove(1))?,
        &["Subject: held"],
    );
    server
        .smtp()
        .await?
        .deliver("info@example.org", "Subject: new\r\n\r\n")
        .await?;
    server.messages(ALICE, PASSWORD, 4).await?;
    server.messages(BOB, PASSWORD, 3).await?;

    server.stop().await?;
    has(program.run("check store").await?, &[" 0 findings"]);
    Ok(())
}

#[tokio::test]
async fn a_command_converts_the_store_with_all_that_is_in_it() -> Result<()> {
    let program = program_with("store")?;
    let before = files(program.home.data())?;
    has(program.run("check upgrade").await?, &["will convert the store"]);
    assert!(files(program.home.data())? == before);

    assert_whole(&program).await?;
    has(
        program.run("check upgrade").await?,
        &["has the format of this version"],
    );
    assert!(!program.home.data().join("format-2-conversion").exists());
    Ok(())
}

#[tokio::test]
async fn the_server_converts_the_store_and_imap_has_the_same_uids() -> Result<()> {
    let program = program_with("store")?;
    let server = program.serve().await?;
    assert_mail(&server).await?;

    let uidl = seen()?[ALICE][0][0].as_str().unwrap().to_owned();
    let (uid_validity, _) = uidl.split_once('.').unwrap();
    let mut imap = Imap::connect(server.of("imap")?).await?;
    imap.ok(&format!("LOGIN {ALICE} {PASSWORD}")).await?;
    has(
        imap.ok("LSUB \"\" *").await?.text(),
        &["INBOX", "Sent", "Archive"],
    );
    let selected = imap.ok("SELECT INBOX").await?.text();
    has(
        selected,
        &[&format!("[UIDVALIDITY {uid_validity}]"), "[UIDNEXT 5]"],
    );
    has(imap.ok("UID SEARCH ALL").await?.text(), &["SEARCH 1 3 4"]);
    has(imap.ok("UID SEARCH SUBJECT chunks").await?.text(), &["SEARCH 4"]);
    has(imap.ok("UID FETCH 3 (ENVELOPE)").await?.text(), &["\"for both\""]);

    drop(imap);
    has(server.stop().await?, &["the converted store is verified"]);
    Ok(())
}

#[tokio::test]
async fn records_that_no_command_of_the_program_wrote_are_converted() -> Result<()> {
    let program = program_with("golden-2")?;
    has(program.run("check store").await?, &[" 0 findings"]);
    has(program.json("tenant list").await?, &["other"]);
    has(program.json("ban list").await?, &["192.0.2.0/24"]);

    let records = records(program.home.data())?;
    let kinds: Vec<_> = records
        .keys()
        .filter_map(|key| Some((key.space, *key.bytes.get(6)?)))
        .collect();
    // The index of changed flags, expunged messages, and the rests of a deleted message and a deleted mailbox.
    for kind in b"cvyz" {
        assert!(
            kinds.contains(&(Keyspace::Mailbox, *kind)),
            "{}",
            char::from(*kind)
        );
    }
    let job = records
        .iter()
        .find(|(key, _)| key.space == Keyspace::Directory && key.bytes[6] == b'w');
    let (key, job) = job.unwrap();
    let job: MaintenanceJob = store::record::decode(job)?;
    assert_eq!(*key, maintenance_job(job.receipt.id().node()));
    assert!(matches!(job.task, MaintenanceTask::Backup { keep: Some(14), .. }));

    // The server must neither take that backup nor send the queue.
    let engine = FjallEngine::open(&program.home.data().join("store"), 1 << 20)?;
    engine.write(Group::new(vec![(key.clone(), None)], true))?;
    drop(engine);
    let queue = program.json("queue list").await?;
    has(
        &queue,
        &["anna@example.org", "dora@example.org", "emil@example.org"],
    );
    program
        .run(&format!(
            "queue delete {}",
            queue["items"][0]["message"].as_str().unwrap()
        ))
        .await?;
    program
        .run_with("account password anna@example.org", "secret\n")
        .await?;

    let server = program.serve().await?;
    let mut imap = server.imap("anna").await?;
    let flags = imap.select("INBOX").await?;
    assert_eq!(flags.keys().copied().collect::<Vec<_>>(), [1, 3]);
    has(imap.ok("UID SEARCH SEEN").await?.text(), &["SEARCH 1"]);
    has(imap.ok("UID SEARCH UNSEEN").await?.text(), &["SEARCH 3"]);
    has(imap.ok("LIST \"\" *").await?.text(), &["Work/2027"]);
    let subscribed = imap.ok("LSUB \"\" *").await?.text();
    assert!(
        subscribed.contains("Sent") && !subscribed.contains("2027"),
        "{subscribed}"
    );
    drop(imap);
    server.stop().await.map(drop)
}

#[tokio::test]
async fn a_store_of_format_1_is_converted() -> Result<()> {
    let program = program_with("golden-1")?;
    has(program.run("check store").await?, &[" 0 findings"]);
    has(program.json("account list").await?, &["anna@example.org"]);

    let queue = program.json("queue list").await?;
    assert_eq!(queue["items"].as_array().unwrap().len(), 2, "{queue}");
    let message = queue["items"][0]["message"].as_str().unwrap();
    has(
        program.json(&format!("trace {message}")).await?,
        &["anna@example.org"],
    );
    Ok(())
}

#[test]
fn a_conversion_that_is_interrupted_after_any_step_is_continued() -> Result<()> {
    let whole = program_with("store")?;
    let old = files(whole.home.data())?;
    let mut steps = Vec::new();
    assert!(convert_until(whole.home.data(), |step| {
        steps.push(step.to_owned());
        false
    })?);
    let expected = records(whole.home.data())?;
    let commit = steps.iter().position(|step| step == "commit").unwrap();
    assert_eq!(steps[commit - 1], "verify");

    for (stop, step) in steps.iter().enumerate() {
        let program = program_with("store")?;
        let data = program.home.data();
        let mut numbers = 0..;
        assert!(!convert_until(data, |_| numbers.next() == Some(stop))?);

        if stop < commit {
            let mut left = files(data)?;
            left.retain(|path, _| !path.starts_with("format-2-conversion"));
            assert!(left == old, "the old store has changed before {step}");
        }
        let mut repeated = Vec::new();
        assert!(convert_until(data, |step| {
            repeated.push(step.to_owned());
            false
        })?);
        let has_copied = steps[..=stop].iter().any(|step| step == "copy");
        assert_eq!(
            repeated.iter().any(|step| step == "copy"),
            !has_copied,
            "after {step}"
        );
        assert!(records(data)? == expected, "after {step}");
        assert!(!data.join("format-2-conversion").exists(), "after {step}");
    }
    Ok(())
}

#[test]
fn a_conversion_begins_again_if_the_old_store_has_changed_or_the_new_one_is_torn() -> Result<()> {
    let program = program_with("store")?;
    let data = program.home.data();
    assert!(!convert_until(data, |step| step == "verify")?);
    change_record(data, Keyspace::Directory, b'a', flip_last_byte)?;
    has(
        convert_until(data, |_| false).unwrap_err(),
        &["account: wrong checksum"],
    );

    let program = program_with("store")?;
    let data = program.home.data();
    assert!(!convert_until(data, |step| step == "mailbox")?);
    fs::write(data.join("format-2-conversion/new/store/version"), "torn")?;
    assert!(convert_until(data, |_| false)?);
    Ok(())
}

#[tokio::test]
async fn a_store_that_is_in_use_or_has_no_room_is_left_alone() -> Result<()> {
    let program = program_with("store")?;
    let before = files(program.home.data())?;

    let lock = fs::File::create(program.home.data().join("lock"))?;
    lock.lock()?;
    program
        .fails("account list", 1, "another angarium process")
        .await?;
    lock.unlock()?;

    let full = Options {
        reserve_octets: u64::MAX,
        ..options()
    };
    let refused = legacy::convert(program.home.data(), &full, &mut |_| ControlFlow::Continue(()));
    has(refused.unwrap_err(), &["free octets"]);
    assert!(files(program.home.data())? == before);
    Ok(())
}

#[tokio::test]
async fn a_damaged_store_is_refused_unchanged_and_can_be_salvaged() -> Result<()> {
    for (space, kind, finding) in [
        (Keyspace::Directory, b'b', "ban: wrong checksum"),
        (Keyspace::Blob, b'c', "is damaged"),
    ] {
        let mut program = program_with("store")?;
        change_record(program.home.data(), space, kind, flip_last_byte)?;
        let before = files(program.home.data())?;

        has(
            program.fails("serve", 1, finding).await?,
            &["not converted", "angarium salvage"],
        );
        program.run("salvage --to rescued").await?;
        assert!(files(program.home.data())? == before);

        program.home.use_data("rescued");
        has(program.run("check store").await?, &[" 0 findings"]);
        let server = program.serve().await?;
        server.messages(BOB, PASSWORD, 1).await?;
        server.stop().await?;
    }
    Ok(())
}

#[tokio::test]
async fn lost_commands_are_refused_until_the_loss_is_accepted() -> Result<()> {
    let cut = |journal: &mut Vec<u8>| journal.truncate(journal.len() - 10);
    let flip = |journal: &mut Vec<u8>| {
        let at = journal.len() - 2000;
        journal[at] ^= 0xff;
    };
    for (damage, why) in [
        (cut as fn(&mut Vec<u8>), "was durable"),
        (flip, "is damaged after byte"),
    ] {
        let program = program_with("store")?;
        let path = program.home.data().join("store/0.jnl");
        let mut journal = fs::read(&path)?;
        damage(&mut journal);
        fs::write(&path, journal)?;
        let before = files(program.home.data())?;

        has(
            program.fails("account list", 1, why).await?,
            &["--accept-truncation"],
        );
        program.run("salvage --to rescued").await?;
        assert!(files(program.home.data())? == before);

        has(
            program.run("check store --accept-truncation").await?,
            &[" 0 findings"],
        );
        let server = program.serve().await?;
        assert_mail(&server).await?;
        server.stop().await?;
    }
    Ok(())
}

#[tokio::test]
async fn an_unfinished_write_at_the_end_of_the_journal_is_no_damage() -> Result<()> {
    let program = program_with("store")?;
    let path = program.home.data().join("store/0.jnl");
    let journal = fs::read(&path)?;
    fs::write(&path, [&journal[..], &journal[..30], &[0; 10_000]].concat())?;
    has(program.run("check store").await?, &[" 0 findings"]);
    Ok(())
}

#[tokio::test]
async fn a_backup_is_restored_with_all_that_is_in_it() -> Result<()> {
    let program = program_with_backups()?;
    let before = files(&program.home.path().join("backups"))?;
    program.run("restore backups --dry-run").await?;
    assert!(!program.home.data().exists());
    program
        .fails("restore backups --name other", 1, "no intact backup other")
        .await?;

    program.run("restore backups").await?;
    program.fails("restore backups", 1, "not empty").await?;
    assert!(files(&program.home.path().join("backups"))? == before);
    assert_whole(&program).await
}

#[tokio::test]
async fn new_backups_go_beside_the_old_ones() -> Result<()> {
    let mut program = program_with_backups()?;
    copy_stored("store", program.home.data())?;
    let server = program.serve().await?;
    let old = program.json("backup list backups").await?["items"]
        .as_array()
        .unwrap()
        .clone();
    assert_eq!(old.len(), 2);
    let old_verified = program.json("backup verify backups").await?;
    has(&old_verified, &[old[1]["name"].as_str().unwrap(), " 0 findings"]);

    // As if moving them had been interrupted.
    let backups = program.home.path().join("backups");
    fs::create_dir(backups.join("format-1"))?;
    fs::rename(backups.join("segments"), backups.join("format-1/segments"))?;
    assert_eq!(program.json("backup verify backups").await?, old_verified);

    program
        .run_with("account add erin@example.org", "secret\n")
        .await?;
    program.run("backup backups --keep 1").await?;
    let all = program.json("backup list backups").await?["items"]
        .as_array()
        .unwrap()
        .clone();
    assert_eq!((&all[..2], all.len()), (&old[..], 3));

    // The command line answers for old backups as the server does for new ones.
    let fields = |answer: &Value| answer.as_object().unwrap().keys().cloned().collect::<Vec<_>>();
    let new_verified = program.json("backup verify backups").await?;
    has(&new_verified, &[all[2]["name"].as_str().unwrap(), " 0 findings"]);
    assert_eq!(fields(&new_verified), fields(&old_verified));
    program.run("backup only-new").await?;
    assert_eq!(
        fields(&program.json("backup list only-new").await?["items"][0]),
        fields(&old[0])
    );
    server.stop().await?;

    program.home.use_data("newest");
    program.run("restore backups").await?;
    has(program.run("account list").await?, &["erin@example.org"]);
    program.home.use_data("oldest");
    program
        .run(&format!(
            "restore backups --name {}",
            old[0]["name"].as_str().unwrap()
        ))
        .await?;
    let queue = program.run("queue list").await?;
    assert!(queue.contains(BOB) && !queue.contains("dave"), "{queue}");
    Ok(())
}

#[tokio::test]
async fn a_damaged_backup_is_refused() -> Result<()> {
    let program = program_with_backups()?;
    let backups = program.home.path().join("backups");
    let damage = |folder: &str| -> Result<()> {
        for (path, mut content) in files(&backups.join(folder))? {
            content[20] ^= 1;
            fs::write(backups.join(folder).join(path), content)?;
        }
        Ok(())
    };

    damage("segments")?;
    for line in ["restore backups", "backup verify backups"] {
        program.fails(line, 1, "damaged: the checksum is wrong").await?;
    }
    assert!(!program.home.data().exists() && !backups.join("aside").exists());

    damage("manifests")?;
    program.fails("backup list backups", 1, ".manifest").await?;
    program.fails("restore backups", 1, "no intact backup").await?;
    Ok(())
}
