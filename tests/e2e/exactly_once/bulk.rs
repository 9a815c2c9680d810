//! Changes of more messages than one command takes.

use activesync::{
    Element,
    tags::{airsync, hierarchy, operations, provision},
    wbxml,
};
use anyhow::Result;
use message::mailbox::{Rights, Uid};
use runtime::clock::Clock;
use store::{
    command::{Batch, Bulk, BulkAction, Command, CopyMessages, Expunge},
    engine::Write,
    key::bulk::BULK_STEPS,
    read::bulk::jobs,
};
use testkit::{Http, Imap, Node, PASSWORD, eventually};

use super::{ALICE, Recorded, count, mailbox_key};

/// Enough for three commands.
const MANY: usize = 1100;

/// A session of Alice that has selected an INBOX with many messages.
async fn filled(node: &Node) -> Result<Imap> {
    let mut imap = node.imap("alice").await?;
    for _ in 0..4 {
        imap.ok(&format!("APPEND INBOX{}", " {1+}\r\nx".repeat(MANY / 4)))
            .await?;
    }
    imap.ok("SELECT INBOX").await?;
    Ok(imap)
}

async fn inbox_and_archive(node: &Node) -> Result<(usize, usize)> {
    let mut imap = node.imap("alice").await?;
    Ok((
        count(&mut imap, "INBOX").await?,
        count(&mut imap, "Archive").await?,
    ))
}

fn is_step((key, _): &Write) -> bool {
    key.space == BULK_STEPS.space && BULK_STEPS.parse(&key.bytes).is_some()
}

#[tokio::test]
async fn a_kill_leaves_no_half_of_a_copy_or_move() -> Result<()> {
    for (command, done) in [("COPY", (MANY, MANY)), ("MOVE", (0, MANY))] {
        let server = Recorded::start().await?;
        let mut imap = filled(&server).await?;
        let before = server.recorder.count();
        let reply = imap.ok(&format!("{command} 1:* Archive")).await?.text();
        assert!(reply.contains(" 1:1100 1:1100]"), "{command}");

        let mut kills = server.kills_since(before).await?;
        let mut seen = Vec::new();
        while let Some(node) = kills.next_server().await? {
            seen.push(inbox_and_archive(&node).await?);
            assert_eq!(jobs(&node.server.store.snapshot())?, []);
            node.stop().await?;
        }
        seen.dedup();
        assert_eq!(seen, [(MANY, 0), done], "{command}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crashed_session_undoes_its_copy_and_completes_its_move() -> Result<()> {
    let server = Recorded::start().await?;
    let mut imap = filled(&server).await?;
    let session = server.session_of("imap", imap.socket().local_addr()?).await?;

    for (command, status, expected) in [("COPY", "NO", (MANY, 0)), ("MOVE", "OK", (0, MANY))] {
        server.recorder.hold(is_step);
        imap.send(format!("t {command} 1:* Archive\r\n")).await?;
        server.recorder.is_holding().await?;
        server.kill(&session.path).await?;
        server.recorder.release();

        let reply = imap.reply().await?.status;
        assert!(reply.starts_with(status), "{command}: {reply}");
        assert_eq!(inbox_and_archive(&server).await?, expected);
    }
    server.node.stop().await
}

/// As the leader of a cluster finds the copy of a dead node, some seconds later.
#[tokio::test]
async fn an_abandoned_copy_is_undone_except_where_the_original_is_gone() -> Result<()> {
    let node = Node::new(&[]).await?;
    let mut imap = node.imap("alice").await?;
    imap.ok("APPEND INBOX {1+}\r\nx {1+}\r\ny").await?;
    imap.ok("SELECT INBOX").await?;

    let parts = runtime::node::Node::new(node.server.store.clone(), Clock::system(), &node.home.config()?);
    let job = parts.ids.id();
    let copy = CopyMessages {
        from: mailbox_key(&node, "INBOX")?,
        to: mailbox_key(&node, "Archive")?,
        uids: vec![Uid::new(1), Uid::new(2)],
        remove: false,
        rights: Rights::ALL,
    };
    let step = |number| {
        Command::Bulk(Box::new(Bulk {
            job,
            action: BulkAction::Copy(number, copy.clone()),
        }))
    };
    let deletion = Expunge {
        mailbox: copy.from,
        uids: vec![Uid::new(1)],
        only_deleted: false,
    };
    parts
        .propose(Command::Batch(Batch(vec![step(0), Command::Expunge(deletion)])))
        .await?;

    eventually("the job has ended", async || {
        Ok(jobs(&node.server.store.snapshot())?.is_empty())
    })
    .await?;
    assert!(imap.select("Archive").await?.into_keys().eq([1]));
    // A node that was only cut off cannot go on with it.
    let late = parts.propose(step(1)).await.unwrap_err();
    assert!(late.to_string().contains("being undone"), "{late}");
    node.stop().await
}

#[tokio::test]
async fn a_move_that_would_exceed_a_quota_does_not_begin() -> Result<()> {
    let node = Node::new(&[]).await?;
    let mut bob = node.imap("bob").await?;
    bob.ok(&format!("SETACL Archive {ALICE} lrswi")).await?;
    node.run("account limit bob@example.org --messages 1099").await?;
    let mut alice = filled(&node).await?;

    let target = "\"Other Users/bob@example.org/Archive\"";
    let reply = alice.command(&format!("MOVE 1:* {target}")).await?.status;
    assert!(reply.starts_with("NO [OVERQUOTA]"), "{reply}");
    assert_eq!(count(&mut bob, "Archive").await?, 0);

    alice.ok(&format!("MOVE 2:* {target}")).await?;
    assert_eq!(count(&mut bob, "Archive").await?, MANY - 1);
    node.stop().await
}

async fn ask(phone: &Http, command: &str, request: &Element) -> Result<Element> {
    let path =
        format!("/Microsoft-Server-ActiveSync?Cmd={command}&User={ALICE}&DeviceId=phone&DeviceType=Test");
    let response = phone.send("POST", &path, wbxml::encode(request)).await?;
    response.expect(200)?;
    Ok(wbxml::decode(&bytes::Bytes::copy_from_slice(&response.body))?)
}

pub(crate) fn phone(node: &Node, policy_key: &str) -> Result<Http> {
    let alice = node.web()?.basic(ALICE, PASSWORD);
    Ok(alice
        .header("content-type", "application/vnd.ms-sync.wbxml")
        .header("ms-asprotocolversion", "16.1")
        .header("x-ms-policykey", policy_key))
}

/// Asks for the policy, accepts it, and returns the key.
pub(crate) async fn provision(node: &Node) -> Result<String> {
    let mut key: Option<String> = None;
    for _ in 0..2 {
        let mut policy = provision::Policy.with([provision::PolicyType.text("MS-EAS-Provisioning-WBXML")]);
        if let Some(key) = &key {
            policy.push(provision::PolicyKey.text(key));
            policy.push(provision::Status.text(1));
        }
        let request = provision::Provision.with([provision::Policies.with([policy])]);
        let answer = ask(&phone(node, "0")?, "Provision", &request).await?;
        key = answer.inside(provision::Policies)[0]
            .text_of(provision::PolicyKey)
            .map(str::to_owned);
    }
    Ok(key.unwrap())
}

#[tokio::test]
async fn a_kill_leaves_no_folder_half_emptied() -> Result<()> {
    let server = Recorded::start().await?;
    filled(&server).await?.ok("CREATE INBOX/Below").await?;
    let phone = phone(&server, &provision(&server).await?)?;

    let before = server.recorder.count();
    let empty = operations::EmptyFolderContents.with([
        airsync::CollectionId.text(mailbox_key(&server, "INBOX")?.mailbox),
        operations::Options.with([operations::DeleteSubFolders.empty()]),
    ]);
    ask(
        &phone,
        "ItemOperations",
        &operations::ItemOperations.with([empty]),
    )
    .await?;

    let mut kills = server.kills_since(before).await?;
    let mut seen = Vec::new();
    while let Some(node) = kills.next_server().await? {
        seen.push((
            inbox_and_archive(&node).await?.0,
            mailbox_key(&node, "INBOX/Below").is_ok(),
        ));
        node.stop().await?;
    }
    seen.dedup();
    assert_eq!(seen, [(MANY, true), (0, false)]);
    Ok(())
}

#[tokio::test]
async fn a_phone_gets_its_new_folder_after_any_kill() -> Result<()> {
    let server = Recorded::start().await?;
    let policy_key = provision(&server).await?;
    let first = hierarchy::FolderSync.with([hierarchy::SyncKey.text(0)]);
    let folders = ask(&phone(&server, &policy_key)?, "FolderSync", &first).await?;
    let create = hierarchy::FolderCreate.with([
        hierarchy::SyncKey.text(folders.text_of(hierarchy::SyncKey).unwrap()),
        hierarchy::ParentId.text(0),
        hierarchy::DisplayName.text("Work"),
        hierarchy::Type.text(12),
    ]);

    let before = server.recorder.count();
    ask(&phone(&server, &policy_key)?, "FolderCreate", &create).await?;

    let mut kills = server.kills_since(before).await?;
    while let Some(node) = kills.next_server().await? {
        let answer = ask(&phone(&node, &policy_key)?, "FolderCreate", &create).await?;
        let id = mailbox_key(&node, "Work")?.mailbox.to_string();
        assert_eq!(answer.text_of(hierarchy::ServerId), Some(id.as_str()));
        node.stop().await?;
    }
    Ok(())
}
