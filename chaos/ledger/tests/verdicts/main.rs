//! Runs the program against a server that is made to break each promise.
#![cfg(test)]

mod server;

use std::{
    fs,
    io::{BufRead as _, BufReader, Lines},
    process::{Child, ChildStdout, Command, Stdio},
    sync::LazyLock,
};

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use serde_json::{Value, json};
use server::{Entry, Mailbox, Mailboxes, Server};
use tempfile::TempDir;

/// The users that `send` gives these parts; the last two are read over IMAP and POP3.
const SENDER: usize = 0;
const IMAP: usize = 1;
const POP3: usize = 3;

fn number(text: &str) -> u32 {
    let (_, mark) = text.split_once("X-Ledger: 7 ").unwrap();
    mark.split(' ').next().unwrap().parse().unwrap()
}

struct Process(Child, Lines<BufReader<ChildStdout>>);

impl Process {
    fn line(&mut self) -> String {
        self.1.next().unwrap().unwrap()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill().and(self.0.wait());
    }
}

struct Site {
    server: Server,
    directory: TempDir,
}

impl Site {
    fn new() -> Self {
        let mut mailbox = Mailbox::default();
        mailbox.validity = 1;
        Self::with(vec![mailbox; 4], b"")
    }

    fn with(mailboxes: Mailboxes, book: &[u8]) -> Self {
        let directory = TempDir::new().unwrap();
        fs::write(
            directory.path().join("users"),
            "0@test a\n1@test b\n2@test c\n3@test d\n",
        )
        .unwrap();
        fs::write(directory.path().join("book"), book).unwrap();
        Self {
            server: Server::start(mailboxes),
            directory,
        }
    }

    /// After a run in which everything has happened: refusals, missing replies, deletions and changes of flags.
    fn used() -> Self {
        static USED: LazyLock<(Mailboxes, Vec<u8>)> = LazyLock::new(|| {
            let site = Site::new();
            site.send_until("--delete 40", |counts, mailboxes| {
                let is_used = |mailbox: &Mailbox| mailbox.deleted.len() > 2 && !mailbox.refused.is_empty();
                // So many take several STOREs, of which one at least was answered.
                let keeps_flag =
                    |entry: &&Entry| !entry.flags.is_empty() && !number(&entry.text).is_multiple_of(4);
                let is_flagged = mailboxes[IMAP].entries.values().filter(keeps_flag).count() > 20;
                counts["accepted"].as_u64() > Some(150) && is_flagged && mailboxes[1..].iter().all(is_used)
            });
            (site.server.mailboxes().clone(), site.book())
        });
        Self::with(USED.0.clone(), &USED.1)
    }

    fn book(&self) -> Vec<u8> {
        fs::read(self.directory.path().join("book")).unwrap()
    }

    fn start(&self, arguments: &str) -> Process {
        let mut command = Command::new(env!("CARGO_BIN_EXE_ledger"));
        command
            .args(arguments.split_whitespace())
            .args(["--timeout", "5m"])
            .current_dir(&self.directory);
        let mut child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        Process(child, lines)
    }

    fn send(&self, smtp: &str, more: &str) -> Process {
        self.start(&format!(
            "send --book book --users users --seed 7 --mean-size 900 --max-size 9k --smtp {smtp} {more}"
        ))
    }

    /// Sends and reads until the condition holds; then SIGTERM must end it cleanly.
    fn send_until(&self, more: &str, is_done: impl Fn(&Value, &Mailboxes) -> bool) {
        let Server { smtp, imap, pop3, .. } = &self.server;
        // More sessions would outrun the readers on a busy machine.
        let options = format!(
            "--imap {imap} --pop3 {pop3} --readers 3 --sessions 1 --rate 200 --hold 0s --pause 5ms --progress 0s {more}"
        );
        let mut send = self.send(smtp, &options);
        for lines in 0.. {
            let counts = serde_json::from_str(&send.line()).unwrap();
            assert!(lines < 10_000, "{counts}");
            if is_done(&counts, &self.server.mailboxes()) {
                break;
            }
        }
        kill(Pid::from_raw(send.0.id() as i32), Signal::SIGTERM).unwrap();
        send.1.by_ref().for_each(drop);
        assert!(send.0.wait().unwrap().success());
    }

    /// Lets the readers delete all that they dare to.
    fn clear(&self) {
        let before = self.server.mailboxes().clone();
        self.send_until("--delete 100", |_, now| {
            (1..4).all(|user| now[user].logins > before[user].logins + 5)
        });
    }

    /// Returns the report, which must have exactly these findings.
    #[track_caller]
    fn check(&self, user: usize, more: &str, expected: &[&str]) -> Value {
        let (protocol, server) = if user == POP3 {
            ("pop3", &self.server.pop3)
        } else {
            ("imap", &self.server.imap)
        };
        let mut check = self.start(&format!(
            "check --book book --users users --json --{protocol} {server} {more}"
        ));
        let report: Value = serde_json::from_str(&check.line()).unwrap();
        let found = report["findings"]
            .as_object()
            .unwrap()
            .iter()
            .filter(|(_, count)| **count != 0);
        assert_eq!(
            found.map(|(kind, _)| kind).collect::<Vec<_>>(),
            expected,
            "{report:#}"
        );
        assert_eq!(
            check.0.wait().unwrap().code(),
            Some((!expected.is_empty() && !more.contains("--allow")).into())
        );
        report
    }

    /// The UID of a message that the book shows with this outcome, and with no request to delete it.
    fn uid(&self, user: usize, outcome: &str, fits: impl Fn(&Entry) -> bool) -> u32 {
        let book = String::from_utf8(self.book()).unwrap();
        let records: Vec<Value> = book
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect();
        let is_in_book = |number: Value| {
            let any = |test: &dyn Fn(&Value) -> bool| records.iter().any(test);
            any(&|record| record["reply"][0] == number && record["reply"][1] == outcome)
                && any(&|record| record["seen"][0] == user && record["seen"][1] == number)
                && !any(&|record| {
                    record["deleting"][1]
                        .as_array()
                        .is_some_and(|all| all.contains(&number))
                })
        };
        let mailboxes = self.server.mailboxes();
        let mut entries = mailboxes[user].entries.iter();
        *entries
            .find(|(_, entry)| fits(entry) && is_in_book(number(&entry.text).into()))
            .unwrap()
            .0
    }
}

/// Damages a mailbox, given the UID of an accepted message. The findings must be the same after readers have been at work.
#[track_caller]
fn finds(users: &[usize], expected: &[&str], damage: impl Fn(&mut Mailbox, u32)) {
    for &user in users {
        let site = Site::used();
        let uid = site.uid(user, "accepted", |_| true);
        damage(&mut site.server.mailboxes()[user], uid);
        site.check(user, "--late 0s", expected);
        site.clear();
        site.check(user, "--late 0s", expected);
    }
}

#[test]
fn a_correct_server_passes() {
    let report = Site::used().check(IMAP, "", &[]);
    assert_eq!(report["delivered_once"], report["accepted"]);
    for count in ["refused", "no_reply", "appends", "flag_changes", "deleted"] {
        assert_ne!(report[count], 0, "{count}");
    }
    Site::used().check(POP3, "", &[]);
    finds(&[IMAP, POP3], &[], |_, _| {});
}

#[test]
fn lost() {
    finds(&[IMAP, POP3], &["lost"], |mailbox, uid| {
        _ = mailbox.entries.remove(&uid)
    });
}

#[test]
fn doubled() {
    finds(&[IMAP, POP3], &["doubled"], |mailbox, uid| {
        _ = mailbox.deliver(&mailbox.entries[&uid].text.clone())
    });
}

#[test]
fn doubled_after_the_first_copy_was_deleted() {
    finds(&[IMAP, POP3], &["doubled"], |mailbox, _| {
        _ = mailbox.deliver(&mailbox.deleted.values().next().unwrap().text.clone())
    });
}

#[test]
fn changed() {
    let changes: [fn(&mut String); 4] = [
        |text| text.replace_range(text.len() - 3..text.len() - 2, "!"),
        |text| text.truncate(text.len() - 2),
        |text| *text = text.replace("Subject: Message", "Subject: Massage"),
        |text| text.insert_str(0, "Delivered-To: 1@test\r\n\r\nfor 1@test\r\n"),
    ];
    for change in changes {
        let site = Site::used();
        let uid = site.uid(IMAP, "accepted", |_| true);
        change(&mut site.server.mailboxes()[IMAP].entries.get_mut(&uid).unwrap().text);
        site.check(IMAP, "--late 0s", &["changed"]);
    }
    finds(&[IMAP, POP3], &["changed"], |mailbox, uid| {
        mailbox.entries.get_mut(&uid).unwrap().text += "\r\n"
    });
}

#[test]
fn refused_but_delivered() {
    finds(&[IMAP], &["refused_but_delivered"], |mailbox, _| {
        _ = mailbox.deliver(&mailbox.refused[0].clone())
    });
}

#[test]
fn misdelivered_and_unknown() {
    let site = Site::used();
    let mut mailboxes = site.server.mailboxes();
    let text = mailboxes[IMAP].refused[0].clone();
    mailboxes[SENDER].deliver(&text);
    mailboxes[SENDER].deliver("\0\0\0\r\n");
    drop(mailboxes);
    site.check(IMAP, "", &["misdelivered", "unknown"]);
}

#[test]
fn vanished() {
    let site = Site::new();
    let book = || String::from_utf8(site.book()).unwrap();
    // An APPEND may get any number, so this waits for some message that was delivered without a reply, and seen.
    site.send_until("--delete 0", |_, mailboxes| {
        let (book, mut numbers) = (
            book(),
            mailboxes[IMAP].entries.values().map(|entry| number(&entry.text)),
        );
        numbers.any(|number| {
            book.contains(&format!("[{number},\"no_reply\""))
                && book.contains(&format!("seen\":[1,{number},"))
        })
    });
    let uid = site.uid(IMAP, "no_reply", |_| true);
    site.server.mailboxes()[IMAP].entries.remove(&uid);
    assert_ne!(site.check(IMAP, "", &["vanished"])["no_reply_delivered"], 0);
}

#[test]
fn returned() {
    finds(&[IMAP, POP3], &["returned"], |mailbox, _| {
        mailbox.entries.extend(mailbox.deleted.pop_first())
    });
}

#[test]
fn flag_lost() {
    finds(&[IMAP], &["flag_lost"], |mailbox, _| {
        mailbox.entries.values_mut().for_each(|entry| entry.flags.clear())
    });
}

#[test]
fn flag_that_was_not_set() {
    finds(&[IMAP], &["flag_lost"], |mailbox, _| {
        mailbox
            .entries
            .values_mut()
            .for_each(|entry| entry.flags.push("\\Deleted".into()));
    });
}

#[test]
fn uid_reused() {
    let site = Site::used();
    let mut mailboxes = site.server.mailboxes();
    let mailbox = &mut mailboxes[IMAP];
    let (last_uid, unused) = (mailbox.last_uid, *mailbox.deleted.keys().next().unwrap());
    mailbox.last_uid = 0;
    drop(mailboxes);
    site.check(IMAP, "", &["uid_reused"]);

    // The UID of a deleted message goes to a new one.
    site.server.mailboxes()[IMAP].last_uid = last_uid;
    let accepted = site.check(IMAP, "", &[])["accepted"].as_u64().unwrap();
    assert!(
        site.send(&site.server.smtp, &format!("--messages {}", accepted + 40))
            .0
            .wait()
            .unwrap()
            .success()
    );
    let (_, newest) = site.server.mailboxes()[IMAP].entries.pop_last().unwrap();
    site.server.mailboxes()[IMAP].entries.insert(unused, newest);
    site.check(IMAP, "", &["uid_reused"]);
}

#[test]
fn uid_of_a_lost_message_reused() {
    let site = Site::used();
    let uid = site.uid(IMAP, "accepted", |_| true);
    let mut mailboxes = site.server.mailboxes();
    let text = mailboxes[IMAP].refused[0].clone();
    mailboxes[IMAP].entries.insert(
        uid,
        Entry {
            text,
            flags: Vec::new(),
        },
    );
    drop(mailboxes);
    site.clear();
    site.check(
        IMAP,
        "--late 0s",
        &["lost", "refused_but_delivered", "uid_reused"],
    );
}

#[test]
fn uid_changed() {
    finds(&[IMAP], &["uid_changed"], |mailbox, uid| {
        mailbox.last_uid += 1;
        let entry = mailbox.entries.remove(&uid).unwrap();
        mailbox.entries.insert(mailbox.last_uid, entry);
    });
}

#[test]
fn uidvalidity_changed() {
    finds(&[IMAP], &["uidvalidity_changed"], |mailbox, _| {
        mailbox.validity += 1
    });
}

#[test]
fn stale() {
    let site = Site::used();
    let uid = site.uid(IMAP, "accepted", |_| true);
    let entry = site.server.mailboxes()[IMAP].entries.remove(&uid).unwrap();
    site.clear();
    site.server.mailboxes()[IMAP].entries.insert(uid, entry);
    site.check(IMAP, "", &["stale"]);
    site.check(IMAP, "--allow stale", &["stale"]);
}

/// Also returns a message for one recipient that was accepted, and was taken out of the mailbox before anybody saw it.
fn site_with_missing_message() -> (Site, String) {
    let site = Site::new();
    assert!(
        site.send(&site.server.smtp, "--messages 10 --max-recipients 1")
            .0
            .wait()
            .unwrap()
            .success()
    );
    let (_, entry) = site.server.mailboxes()[IMAP].entries.pop_first().unwrap();
    (site, entry.text)
}

#[test]
fn late() {
    let (site, text) = site_with_missing_message();
    site.server.mailboxes()[IMAP].queued.push(text);
    let report = site.check(IMAP, "", &[]);
    assert_eq!([&report["delivered_once"], &report["late"]], [9, 1]);
}

#[test]
fn bounced() {
    let report =
        |user, action| format!("\r\nFinal-Recipient: rfc822; {user}@test\r\nAction: {action}\r\n\r\n");
    let prose = |subject| format!("Subject: {subject}\r\n\r\n1@test: mailbox is full\r\n");
    for (reports, expected) in [
        (vec![report(IMAP, "failed")], &[][..]),
        (vec![report(IMAP, "delayed"), prose("Error")], &[]),
        (
            vec![report(IMAP, "delayed"), prose("Delayed"), report(POP3, "failed")],
            &["lost"],
        ),
        (vec![report(IMAP, "failed"); 2], &["doubled"]),
    ] {
        let (site, text) = site_with_missing_message();
        for report in reports {
            site.server.mailboxes()[SENDER].deliver(&format!("Return-Path: <>\r\n{report}{text}"));
        }
        let report = site.check(IMAP, "--late 0s", expected);
        assert_eq!(
            [&report["delivered_once"], &report["bounced"]],
            [9, expected.is_empty().into()]
        );
        if expected.is_empty() {
            site.server.mailboxes()[IMAP].deliver(&text);
            site.check(IMAP, "", &["doubled"]);
        }
    }
}

#[test]
fn the_message_that_the_proxy_drops_is_named() {
    let site = Site::new();
    let mut proxy = site.start(&format!("proxy --smtp {} --drop-one-in 150", site.server.smtp));
    assert!(
        site.send(&proxy.line(), "--messages 100 --max-recipients 1")
            .0
            .wait()
            .unwrap()
            .success()
    );
    let (dropped, report) = (number(&proxy.line()), site.check(IMAP, "--late 0s", &["lost"]));
    assert_eq!([&report["delivered_once"], &report["findings"]["lost"]], [99, 1]);
    assert!(
        report["examples"]["lost"][0]
            .as_str()
            .unwrap()
            .starts_with(&format!("message {dropped} "))
    );
}

#[test]
fn a_book_goes_on_after_a_kill() {
    let site = Site::new();
    let mut send = site.send(&site.server.smtp, "--rate 200 --progress 0s");
    while serde_json::from_str::<Value>(&send.line()).unwrap()["accepted"] == 0 {}
    drop(send);
    let (path, mut book) = (site.directory.path().join("book"), site.book());
    let goal = book.len() / 30 + 20;
    book.extend(b"{\"sending\":[1");
    fs::write(&path, book).unwrap();
    assert!(
        site.send(&site.server.smtp, &format!("--messages {goal}"))
            .0
            .wait()
            .unwrap()
            .success()
    );
    assert_eq!(site.check(IMAP, "", &[])["delivered_once"], json!(goal));

    // Damage elsewhere is not taken for the end.
    fs::write(
        &path,
        String::from_utf8(site.book())
            .unwrap()
            .replacen("sending", "\0", 1),
    )
    .unwrap();
    assert_eq!(
        site.send(&site.server.smtp, "--messages 1")
            .0
            .wait()
            .unwrap()
            .code(),
        Some(2)
    );
}
