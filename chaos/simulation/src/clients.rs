//! The load: what sessions and administrators ask of the store of any node that takes sessions.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use fixture::Fixture;
use message::{EmailAddress, id::NodeId};
use rand::{random, random_bool, random_range};
use runtime::admin::DEFAULT_TENANT;
use store::{
    command::{Addressee, Command, CreateAccount, Expunge, NewMailbox, Save, Spooled},
    key::{alert::ALERTS, mailbox::MailboxKey},
    propose::ProposeError,
    read::mailbox,
    record::{alert::SavedAlerts, spool::Route},
};
use tokio::time::timeout;

use crate::{
    faults::any_node,
    mail::Inbox,
    server::Server,
    world::{World, between, post},
};

pub(crate) fn create_accounts(world: &mut World, node: NodeId) -> Result<()> {
    let address = EmailAddress::parse(b"bob@example.org")?;
    world.machines[&node].spawn(|Server { node, .. }| async move {
        let (first, account) = (Fixture::over(node.store.clone()).await.inbox, node.ids.id());
        let mailboxes = NewMailbox::first(std::array::from_fn(|_| node.ids.id()));
        let second = MailboxKey::new(DEFAULT_TENANT, account, mailboxes[0].id);
        let (tenant, password, limits) = (DEFAULT_TENANT, None, Default::default());
        let create = CreateAccount {
            tenant,
            account,
            address,
            password,
            limits,
            mailboxes,
        };
        let created = node.propose(Command::CreateAccount(create)).await;
        post(move |world, _| {
            Ok(created.map(|_| world.mail.inboxes = [first, second].map(Inbox::new).into())?)
        });
    });
    Ok(())
}

/// Clients come in bursts, whether or not earlier ones have their answers.
pub(crate) fn plan(world: &mut World) {
    world.after(between(1.0, 1000.0), any_node(), |world, node| {
        if world.is_healed {
            return Ok(());
        }
        plan(world);
        let (machine, newest) = (&world.machines[&node], world.raft.newest());
        let inboxes = Vec::from_iter(world.mail.inboxes.iter().map(|inbox| inbox.key));
        if machine
            .server()
            .is_some_and(|server| server.consensus.status().is_current)
        {
            match random_range(0..10) {
                0..2 => machine.spawn(create_record),
                2..4 => machine.spawn(|server| expunge(server, inboxes, newest)),
                _ => machine.spawn(|server| send(server, inboxes, false)),
            };
        }
        Ok(())
    });
}

pub(crate) fn send_until_accepted(world: &mut World, node: NodeId) -> Result<()> {
    if !world.mail.served.contains(&node) {
        let inboxes = Vec::from_iter(world.mail.inboxes.iter().map(|inbox| inbox.key));
        world.machines[&node].spawn(|server| send(server, inboxes, true));
        world.after(Duration::from_secs(2), node, send_until_accepted);
    }
    Ok(())
}

/// Like an SMTP session. Some messages have several chunks, and some clients stop waiting.
async fn send(Server { node, config, .. }: Server, mut inboxes: Vec<MailboxKey>, is_last: bool) {
    inboxes.truncate(random_range(1..=inboxes.len()));
    let (id, inbox, recipients) = (node.ids.id(), inboxes[0], inboxes.len());
    let line = format!("{:x}\r\n", random::<u128>());
    let lines = if random_bool(0.03) {
        10_000
    } else {
        random_range(1..50)
    };
    let text = format!("Subject: {id}\r\n\r\n{}", line.repeat(lines));
    let hash = blake3::hash(text.as_bytes());
    post(move |world, _| Ok(world.mail.sending(id, hash, recipients)));
    let address = |spooled: &mut Spooled| {
        let first = spooled.recipients[0].clone();
        let to = |inbox: &MailboxKey| Addressee {
            route: Route::Local(inbox.account),
            ..first.clone()
        };
        spooled.recipients = inboxes.iter().map(to).collect();
    };
    let (store, fixture) = (
        node.store.clone(),
        Fixture {
            node,
            config,
            account: inbox.account,
            inbox,
        },
    );
    let patience = if random_bool(0.05) {
        between(1.0, 1000.0)
    } else {
        Duration::from_secs(600)
    };
    let answer = timeout(patience, fixture.try_accept(id, text.as_bytes(), address)).await;
    post(move |world, node| match answer {
        Ok(Ok(_)) => {
            world.note_and_count(node, "messages acknowledged");
            world.mail.served.extend(is_last.then_some(node));
            world.mail.accepted(id, &store)
        }
        Ok(Err(ProposeError::Rejected(why))) => bail!("a valid command is rejected: {id}: {why}"),
        Ok(Err(ProposeError::Overloaded)) => {
            world.note_and_count(node, "messages refused");
            world.mail.refused(id)
        }
        _ => Ok(world.note_and_count(node, "messages without an answer")),
    });
}

/// Like an IMAP session: SELECT, which must see all that was committed before it, and EXPUNGE of all but the newest messages.
async fn expunge(Server { node, consensus, .. }: Server, inboxes: Vec<MailboxKey>, newest: u64) {
    if consensus.catch_up().await.is_err() {
        return;
    }
    let (number, applied, mut uids) = (
        random_range(0..inboxes.len()),
        consensus.status().applied,
        Vec::new(),
    );
    let mailbox = inboxes[number];
    let read = mailbox::each_message(&node.store.snapshot(), mailbox, mailbox::ALL_UIDS, |uid, _| {
        uids.push(uid)
    });
    uids.truncate(uids.len().saturating_sub(random_range(0..10)));
    let expunged = uids.clone();
    post(move |world, node| {
        ensure!(
            applied >= newest,
            "a read is stale: node {node} has entry {applied}, but not {newest}"
        );
        world.mail.inboxes[number].expunged.extend(expunged);
        Ok(read?)
    });
    drop(
        node.propose(Command::Expunge(Expunge {
            mailbox,
            uids,
            only_deleted: false,
        }))
        .await,
    );
}

/// A compare-and-swap. Unlike the commands for mail, it is rejected if it is applied a second time.
async fn create_record(Server { node, .. }: Server) {
    let (name, record) = (random::<u64>().to_string(), SavedAlerts(String::new()));
    let save = Save::new(&ALERTS, DEFAULT_TENANT, &name, &record);
    let save = save
        .and_then(|save| save.replacing::<SavedAlerts>(None))
        .expect("a small record");
    if let Err(ProposeError::Rejected(why)) = node.propose(Command::Save(save)).await {
        post(move |_, node| bail!("a command is applied twice: node {node}: {why}"));
    }
}
