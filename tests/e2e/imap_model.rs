//! Several clients send random commands for one mailbox. What each of them knows from replies alone must be what a model has.
//!
//! `IMAP_MODEL_SEEDS=1000 cargo test --test e2e imap_model` makes a long run.

use std::collections::BTreeSet;

use anyhow::{Context, ensure};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use testkit::{FlagsByUid, Imap, ImapReply, Node, imap_numbers};
use tokio::task::JoinSet;

const FLAGS: [&str; 5] = ["\\Seen", "\\Deleted", "\\Flagged", "$Junk", "Label"];
const MESSAGE: &str = "{8+}\r\nA: b\r\n\r\n";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_clients_see_the_mailbox_of_the_model() -> anyhow::Result<()> {
    let seeds = std::env::var("IMAP_MODEL_SEEDS").map_or(Ok(2), |seeds| seeds.parse())?;
    for seed in 0..seeds {
        check(seed).await.with_context(|| format!("seed {seed}"))?;
    }
    Ok(())
}

async fn check(seed: u64) -> anyhow::Result<()> {
    let node = Node::new(&[]).await?;
    let mut rng = StdRng::seed_from_u64(seed);
    let mut clients = Vec::new();
    for extension in ["IMAP4rev1", "IMAP4rev2", "CONDSTORE", "QRESYNC"] {
        let mut imap = node.imap("alice").await?;
        imap.ok(&format!("ENABLE {extension}")).await?;
        let selected = imap.ok("SELECT INBOX").await?;
        let uid_validity = selected.code("UIDVALIDITY").unwrap();
        clients.push(MailClient {
            imap,
            extension,
            uid_validity,
            modseq: 1,
            rng: StdRng::seed_from_u64(rng.random()),
            log: String::new(),
        });
    }

    // One command after another, so that the model knows their order.
    let mut model = Model::default();
    for _ in 0..400 {
        let pair = [(); 2].map(|()| rng.random_range(0..clients.len()));
        let Ok([client, other]) = clients.get_disjoint_mut(pair) else {
            clients[pair[0]].compare(&model.messages).await?;
            continue;
        };
        let is_idle = rng.random_ratio(1, 4);
        if is_idle {
            other.send("IDLE").await?;
        }
        client
            .step(&mut model)
            .await
            .with_context(|| client.log.clone())?;
        if is_idle {
            while other.imap.messages.len() != model.messages.len() || !other.agrees_with(&model.messages) {
                other.imap.next().await.with_context(|| other.log.clone())?;
            }
            other.imap.finish("DONE").await?;
            other.fetch_new().await?;
        }
    }

    // All at once, in an unknown order: they must agree with a new session afterwards.
    for _ in 0..20 {
        let busy = clients.into_iter().map(async |mut client| {
            for _ in 0..4 {
                client
                    .step(&mut Model::default())
                    .await
                    .with_context(|| client.log.clone())?;
            }
            anyhow::Ok(client)
        });
        clients = JoinSet::from_iter(busy)
            .join_all()
            .await
            .into_iter()
            .collect::<Result<_, _>>()?;
        let expected = node.imap("alice").await?.select("INBOX").await?;
        for client in &mut clients {
            client.compare(&expected).await?;
        }
    }

    // Sessions share one view of the mailbox. After a restart it is read from the store.
    let (home, expected) = (node.home.clone(), clients[0].imap.known());
    drop(clients);
    node.stop().await?;
    let node = Node::start(&home).await?;
    assert_eq!(node.imap("alice").await?.select("INBOX").await?, expected);
    node.stop().await
}

#[derive(Default)]
struct Model {
    messages: FlagsByUid,
    last_uid: u32,
}

impl Model {
    fn add(&mut self, flags: BTreeSet<String>) {
        self.last_uid += 1;
        self.messages.insert(self.last_uid, flags);
    }
}

struct MailClient {
    imap: Imap,
    extension: &'static str,
    uid_validity: String,
    /// From where it would resynchronise.
    modseq: u64,
    rng: StdRng,
    /// Commands and replies since the last comparison.
    log: String,
}

impl MailClient {
    /// Sends a random command, and applies it to the model.
    async fn step(&mut self, model: &mut Model) -> anyhow::Result<()> {
        let rng = &mut self.rng;
        let names: Vec<&str> = FLAGS.into_iter().filter(|_| rng.random_ratio(1, 3)).collect();
        let (list, flags) = (
            names.join(" "),
            BTreeSet::from_iter(names.into_iter().map(str::to_owned)),
        );
        let known = (1..)
            .zip(&self.imap.messages)
            .filter_map(|(number, known)| Some((number, known.as_ref()?.0)));
        let share = self.imap.messages.len().max(3) as u32;
        let (numbers, uids): (Vec<u32>, Vec<u32>) = known.filter(|_| rng.random_ratio(2, share)).unzip();
        let join = |numbers: &[u32]| Vec::from_iter(numbers.iter().map(u32::to_string)).join(",");
        let (prefix, set) = if rng.random() {
            ("UID ", join(&uids))
        } else {
            ("", join(&numbers))
        };
        let named = model.messages.iter_mut().filter(|(uid, _)| uids.contains(uid));
        match if uids.is_empty() {
            0
        } else {
            rng.random_range(0..12)
        } {
            0 => {
                self.send(&format!("APPEND INBOX ({list}) {MESSAGE} {MESSAGE}"))
                    .await?;
                model.add(flags);
                model.add(BTreeSet::new());
            }
            1..=5 => {
                let (sign, silent) = (
                    *["", "+", "-"].choose(rng).unwrap(),
                    *["", ".SILENT"].choose(rng).unwrap(),
                );
                let change = |old: &mut BTreeSet<String>| {
                    *old = match sign {
                        "+" => &*old | &flags,
                        "-" => &*old - &flags,
                        _ => flags.clone(),
                    };
                };
                named.for_each(|(_, old)| change(old));
                let own = self.imap.messages.iter_mut().flatten();
                own.filter(|(uid, _)| !silent.is_empty() && uids.contains(uid))
                    .for_each(|(_, old)| change(old));
                self.send(&format!("{prefix}STORE {set} {sign}FLAGS{silent} ({list})"))
                    .await?;
            }
            6 => {
                named.for_each(|(_, flags)| flags.extend(["\\Seen".to_owned()]));
                self.send(&format!("{prefix}FETCH {set} BODY[]")).await?;
            }
            7 | 8 => {
                let command = if prefix.is_empty() {
                    "EXPUNGE".to_owned()
                } else {
                    format!("UID EXPUNGE {set}")
                };
                self.send(&command).await?;
                let is_named = |uid: &u32| prefix.is_empty() || uids.contains(uid);
                model
                    .messages
                    .retain(|uid, flags| !(is_named(uid) && flags.contains("\\Deleted")));
            }
            9 => {
                if self
                    .send(&format!("UID REPLACE {} INBOX ({list}) {MESSAGE}", uids[0]))
                    .await?
                    .is_ok()
                {
                    model.messages.remove(&uids[0]);
                    model.add(flags);
                } else {
                    ensure!(!model.messages.contains_key(&uids[0]), "the message exists");
                }
            }
            _ => {
                let (name, to) = *[("COPY", "INBOX"), ("MOVE", "INBOX"), ("MOVE", "Trash")]
                    .choose(rng)
                    .unwrap();
                let copies: Vec<_> = named.map(|(_, flags)| flags.clone()).collect();
                if self.send(&format!("{prefix}{name} {set} {to}")).await?.is_ok() {
                    model
                        .messages
                        .retain(|uid, _| name == "COPY" || !uids.contains(uid));
                    copies
                        .into_iter()
                        .filter(|_| to == "INBOX")
                        .for_each(|flags| model.add(flags));
                } else {
                    ensure!(
                        prefix.is_empty() && copies.len() < uids.len(),
                        "all messages exist"
                    );
                }
            }
        }
        self.fetch_new().await
    }

    async fn send(&mut self, command: &str) -> anyhow::Result<ImapReply> {
        self.log += &format!("{}: {command}\n", self.extension);
        let reply = self.imap.command(command).await?;
        self.remember(&reply)?;
        let may_fail = ["COPY", "MOVE", "UID REPLACE"]
            .iter()
            .any(|name| command.starts_with(name));
        ensure!(reply.is_ok() || command == "IDLE" || (may_fail && reply.status.starts_with("NO ")));
        let text = reply.text();
        ensure!(!text.contains("SERVERBUG"));
        let has_expunged = text.contains(" EXPUNGE\r\n") || text.contains("* VANISHED");
        let is_by_number = command.starts_with("FETCH") || command.starts_with("STORE");
        ensure!(!(has_expunged && is_by_number), "RFC 9051 §7.5.1");
        Ok(reply)
    }

    async fn fetch_new(&mut self) -> anyhow::Result<()> {
        let reply = self.imap.fetch_new().await?;
        self.remember(&reply)
    }

    /// Keeps the MODSEQ as RFC 7162 §6 asks of a client.
    fn remember(&mut self, reply: &ImapReply) -> anyhow::Result<()> {
        let text = reply.text();
        self.log += &format!("{text}\n");
        let fetched = text
            .split("MODSEQ (")
            .skip(1)
            .filter_map(|rest| rest.split_once(')')?.0.parse().ok());
        self.modseq = match reply.code("HIGHESTMODSEQ") {
            Some(modseq) => modseq.parse()?,
            None => fetched.fold(self.modseq, u64::max),
        };
        Ok(())
    }

    fn agrees_with(&self, expected: &FlagsByUid) -> bool {
        let mut known = self.imap.messages.iter().flatten();
        known.all(|(uid, flags)| expected.get(uid) == Some(flags))
    }

    async fn compare(&mut self, expected: &FlagsByUid) -> anyhow::Result<()> {
        if self.extension == "QRESYNC" && self.rng.random() {
            let (mut cache, is_complete) = (self.imap.known(), !self.imap.messages.contains(&None));
            let select = format!("SELECT INBOX (QRESYNC ({} {}))", self.uid_validity, self.modseq);
            let text = self.send(&select).await?.text();
            for uids in text
                .lines()
                .filter_map(|line| line.strip_prefix("* VANISHED (EARLIER) "))
            {
                cache.retain(|uid, _| !imap_numbers(uids).unwrap().contains(uid));
            }
            cache.extend(self.imap.known());
            if !is_complete {
                self.fetch_new().await?;
                cache = self.imap.known().into_iter().chain(cache).collect();
            }
            assert_eq!(&cache, expected, "{}", self.log);
        }
        self.send("NOOP").await?;
        self.fetch_new().await?;
        let expected = Vec::from_iter(expected.clone().into_iter().map(Some));
        assert_eq!(self.imap.messages, expected, "{}", self.log);
        self.log.clear();
        Ok(())
    }
}
