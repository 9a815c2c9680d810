//! A small server for SMTP, IMAP and POP3, whose mailboxes a test can change.
//!
//! It is correct, but awkward: it refuses some messages and recipients, and hangs up before or after some changes.

use std::{
    collections::BTreeMap,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex, MutexGuard},
    thread,
};

#[derive(Clone)]
pub(crate) struct Entry {
    pub(crate) text: String,
    pub(crate) flags: Vec<String>,
}

#[derive(Clone, Default)]
pub(crate) struct Mailbox {
    pub(crate) validity: u32,
    pub(crate) last_uid: u32,
    pub(crate) entries: BTreeMap<u32, Entry>,
    /// Those whose deletion was answered.
    pub(crate) deleted: BTreeMap<u32, Entry>,
    pub(crate) refused: Vec<String>,
    /// Delivered when the next session has ended.
    pub(crate) queued: Vec<String>,
    pub(crate) logins: u32,
    /// Counts the requests of each kind.
    requests: BTreeMap<&'static str, u32>,
}

impl Mailbox {
    pub(crate) fn deliver(&mut self, text: &str) -> u32 {
        self.last_uid += 1;
        let entry = Entry {
            text: format!("Received: by test\r\n{text}"),
            flags: Vec::new(),
        };
        self.entries.insert(self.last_uid, entry);
        self.last_uid
    }

    /// Whether a request takes effect, and whether it is answered.
    fn fate(&mut self, kind: &'static str) -> (bool, bool) {
        let count = self.requests.entry(kind).or_default();
        *count += 1;
        (*count % 16 != 2, !matches!(*count % 16, 2 | 4))
    }

    fn delete(&mut self, uids: &[u32]) -> Option<()> {
        let (is_done, is_answered) = self.fate("delete");
        for uid in uids.iter().filter(|_| is_done) {
            let entry = self.entries.remove_entry(uid);
            self.deleted.extend(entry.filter(|_| is_answered));
        }
        is_answered.then_some(())
    }
}

/// The mailbox of `N@test` has the index N.
pub(crate) type Mailboxes = Vec<Mailbox>;

pub(crate) struct Server {
    mailboxes: Arc<Mutex<Mailboxes>>,
    pub(crate) smtp: String,
    pub(crate) imap: String,
    pub(crate) pop3: String,
}

impl Server {
    pub(crate) fn start(mailboxes: Mailboxes) -> Self {
        let mailboxes = Arc::new(Mutex::new(mailboxes));
        let [smtp, imap, pop3] = [Session::smtp, Session::imap, Session::pop3].map(|serve| {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let (address, mailboxes) = (listener.local_addr().unwrap().to_string(), mailboxes.clone());
            thread::spawn(move || {
                for socket in listener.incoming().flatten() {
                    let mut session = Session {
                        wire: BufReader::new(socket),
                        mailboxes: mailboxes.clone(),
                    };
                    thread::spawn(move || serve(&mut session));
                }
            });
            address
        });
        Self {
            mailboxes,
            smtp,
            imap,
            pop3,
        }
    }

    pub(crate) fn mailboxes(&self) -> MutexGuard<'_, Mailboxes> {
        self.mailboxes.lock().unwrap()
    }
}

struct Session {
    wire: BufReader<TcpStream>,
    mailboxes: Arc<Mutex<Mailboxes>>,
}

fn user(line: &str) -> Option<usize> {
    line.split_once('@')?
        .0
        .rsplit([' ', '"', '<'])
        .next()?
        .parse()
        .ok()
}

impl Session {
    fn say(&mut self, text: &str) -> Option<()> {
        self.wire.get_ref().set_nodelay(true).ok()?;
        self.wire
            .get_mut()
            .write_all(format!("{text}\r\n").as_bytes())
            .ok()
    }

    fn line(&mut self) -> Option<String> {
        let mut line = String::new();
        self.wire.read_line(&mut line).ok()?;
        line.strip_suffix("\r\n").map(str::to_owned)
    }

    fn exactly(&mut self, length: &str) -> Option<String> {
        let mut bytes = vec![0; length.trim_matches(['{', '}']).parse().ok()?];
        self.wire.read_exact(&mut bytes).ok()?;
        String::from_utf8(bytes).ok()
    }

    fn with<T>(&self, user: usize, change: impl FnOnce(&mut Mailbox) -> T) -> T {
        change(&mut self.mailboxes.lock().unwrap()[user])
    }

    fn smtp(&mut self) -> Option<()> {
        self.say("220 test")?;
        let (mut users, mut text) = (Vec::new(), String::new());
        loop {
            let line = self.line()?;
            let reply = match line.split(' ').collect::<Vec<_>>()[..] {
                ["EHLO", _] => "250-test\r\n250-PIPELINING\r\n250 CHUNKING",
                ["RCPT", _] if users.len() == 2 => "452 Too many recipients",
                ["RCPT", _] => {
                    users.push(user(&line)?);
                    "250 OK"
                }
                ["DATA"] => {
                    self.say("354 Go on")?;
                    while let Some(line) = Some(self.line()?).filter(|line| line != ".") {
                        text.extend([line.strip_prefix('.').unwrap_or(&line), "\r\n"]);
                    }
                    ""
                }
                ["BDAT", length, ref last @ ..] => {
                    text += &self.exactly(length)?;
                    if last.is_empty() { "250 OK" } else { "" }
                }
                ["QUIT"] => return self.say("221 Bye"),
                _ => "250 OK",
            };
            if !reply.is_empty() {
                self.say(reply)?;
                continue;
            }
            let number = crate::number(&text);
            for user in users.drain(..) {
                self.with(user, |mailbox| match number % 40 {
                    10 | 11 => mailbox.refused.push(text.clone()),
                    20 => {}
                    _ => _ = mailbox.deliver(&text),
                });
            }
            text.clear();
            self.say(match number % 40 {
                10 | 11 => "451 Not now",
                20 | 21 => return None,
                22 => "421 Cannot tell",
                _ => "250 OK",
            })?;
        }
    }

    fn imap(&mut self) -> Option<()> {
        self.say("* OK test")?;
        let user = user(&self.line()?)?;
        self.with(user, |mailbox| mailbox.logins += 1);
        let mut reply = String::new();
        loop {
            self.say(&(reply + "a OK done"))?;
            let line = self.line()?;
            let words: Vec<&str> = line.split(' ').skip(1).collect();
            if let ["APPEND", _, length] = words[..] {
                self.say("+ Go on")?;
                let text = self.exactly(length).filter(|_| self.line().is_some())?;
                let (validity, uid) = self.with(user, |mailbox| {
                    let (is_done, is_answered) = mailbox.fate("append");
                    let uid = is_done.then(|| mailbox.deliver(&text))?;
                    is_answered.then_some((mailbox.validity, uid))
                })?;
                reply = format!("a OK [APPENDUID {validity} {uid}] ");
            } else {
                reply = self.with(user, |mailbox| imap_command(mailbox, &words))?;
            }
        }
    }

    fn pop3(&mut self) -> Option<()> {
        self.say("+OK test")?;
        let user = user(&self.line()?)?;
        self.with(user, |mailbox| mailbox.logins += 1);
        let entries = self.with(user, |mailbox| Vec::from_iter(mailbox.entries.clone()));
        let (mut doomed, mut reply) = (Vec::new(), String::new());
        loop {
            self.say(&format!("+OK{reply}"))?;
            let line = self.line()?;
            let entry = || entries.get(line.get(5..)?.parse::<usize>().ok()? - 1);
            reply = String::new();
            match line.get(..4)? {
                "UIDL" => {
                    let lines = entries
                        .iter()
                        .zip(1..)
                        .map(|((uid, _), position)| format!("\r\n{position} u{uid}"));
                    reply = lines.collect::<String>() + "\r\n.";
                }
                "RETR" => reply = format!("\r\n{}.", entry()?.1.text.replace("\n.", "\n..")),
                "DELE" => doomed.push(entry()?.0),
                "QUIT" if !doomed.is_empty() => self.with(user, |mailbox| mailbox.delete(&doomed))?,
                _ => {}
            }
        }
    }
}

/// Returns the untagged responses.
fn imap_command(mailbox: &mut Mailbox, words: &[&str]) -> Option<String> {
    let set = words.get(2).unwrap_or(&"").split(',');
    let uids: Vec<u32> = set.filter_map(|uid| uid.parse().ok()).collect();
    let mut reply = String::new();
    match *words {
        ["SELECT" | "EXAMINE", _] => {
            let (validity, next) = (mailbox.validity, mailbox.last_uid + 1);
            reply = format!("* OK [UIDVALIDITY {validity}] .\r\n* OK [UIDNEXT {next}] .\r\n");
        }
        ["UID", "FETCH", set, _] => {
            for (uid, Entry { text, flags }) in &mailbox.entries {
                if set == "1:*" {
                    reply += &format!("* 1 FETCH (UID {uid} FLAGS ({}))\r\n", flags.join(" "));
                } else if uids.contains(uid) {
                    reply += &format!("* 1 FETCH (BODY[] {{{}}}\r\n{text} UID {uid})\r\n", text.len());
                }
            }
        }
        ["UID", "STORE", _, operation, flag] => {
            let (flag, (is_done, is_answered)) = (flag.trim_matches(['(', ')']), mailbox.fate("store"));
            for (_, entry) in mailbox
                .entries
                .iter_mut()
                .filter(|(uid, _)| is_done && uids.contains(uid))
            {
                entry.flags.retain(|other| other != flag);
                entry
                    .flags
                    .extend(operation.starts_with('+').then(|| flag.to_owned()));
            }
            is_answered.then_some(())?;
        }
        ["UID", "EXPUNGE", _] => mailbox.delete(&uids)?,
        ["LOGOUT"] => {
            for text in std::mem::take(&mut mailbox.queued) {
                mailbox.deliver(&text);
            }
        }
        _ => return None,
    }
    Some(reply)
}
