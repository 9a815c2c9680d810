//! Plays `tests/transcripts` over sockets, except those with timeouts, crashes or extensions that the program does not offer.

use std::{collections::BTreeMap, fs, mem::replace, path::Path, time::Duration};

use anyhow::{Context, Result};
use config::{ByteSize, Config, PlaintextAuth, Protocol, TlsMode};
use futures_util::{TryStreamExt as _, stream};
use message::header_end::{HeaderEnd, Origin};
use testkit::{Client, DOMAIN, Home, Node, PASSWORD, without_trace};

use self::format::{Step, Transcript, matches};

mod http;

#[cfg(test)]
#[path = "../transcripts/format.rs"]
mod format;

/// The transcripts of a directory that can be played over a socket, with their names.
fn transcripts(directory: &str) -> Result<Vec<(String, Transcript)>> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests")
        .join(directory);
    let mut transcripts = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.extension().is_none_or(|extension| extension != "txt") {
            continue;
        }
        let text = fs::read_to_string(&path)?;
        let transcript = Transcript::parse(&text);
        // No account is over its quota here.
        if is_playable(&transcript) && !text.contains("full@") {
            transcripts.push((path.display().to_string(), transcript));
        }
    }
    assert!(transcripts.len() > 4, "only {} transcripts", transcripts.len());
    Ok(transcripts)
}

/// The arguments of each directive with this name, and its text.
fn directives<'t>(transcript: &'t Transcript, name: &str) -> Vec<(Vec<&'t str>, &'t [u8])> {
    let steps = transcript.steps.iter().filter_map(|(_, step)| match step {
        Step::Do(directive) => Some(directive),
        _ => None,
    });
    let all = transcript.settings.iter().chain(steps);
    let named = all.filter(|directive| directive.words[0] == name);
    named
        .map(|directive| (directive.words().split_off(1), &*directive.text))
        .collect()
}

fn is_playable(transcript: &Transcript) -> bool {
    let offers = directives(transcript, "offer");
    let is_offered = |(offer, _): &(Vec<&str>, _)| matches!(offer[0], "starttls" | "stls" | "smtputf8");
    offers.iter().all(is_offered)
        && directives(transcript, "wait").is_empty()
        && directives(transcript, "crash").is_empty()
}

/// Plays a transcript, except what must be in the mailboxes afterwards.
async fn play(name: &str, transcript: &Transcript, mut client: Client, node: &Node) -> Result<()> {
    let mut sending = Vec::new();
    // A line that did not match the pattern before it.
    let mut unexpected = None;
    let (mut current, mut others) = ("first", BTreeMap::new());
    for (number, step) in &transcript.steps {
        let at = format!("{name}:{number}");
        if let Step::Send(octets) = step {
            sending.extend_from_slice(octets);
            continue;
        }
        if !sending.is_empty() {
            client.send(std::mem::take(&mut sending)).await?;
        }
        match step {
            Step::Send(_) => {}
            Step::Expect(pattern) => {
                let line = match unexpected.take() {
                    None => client.line().await?,
                    line => line,
                };
                let line = line.with_context(|| format!("{at}: the connection was closed"))?;
                assert!(matches(pattern, &line), "{at}: {line:?}, not {pattern:?}");
            }
            Step::ExpectAll(pattern) => {
                while unexpected.as_ref().is_none_or(|line| matches(pattern, line)) {
                    unexpected = client.line().await?;
                    assert!(unexpected.is_some(), "{at}: the connection was closed");
                }
            }
            Step::Do(directive) => match &*directive.words() {
                ["close"] => client.closed().await.context(at)?,
                ["tls"] => client = client.secure(&node.trust()?).await?,
                ["client", name] => {
                    let next = match others.remove(name) {
                        Some(next) => next,
                        None => imap_login(node, name.trim_end_matches(char::is_numeric)).await?,
                    };
                    others.insert(replace(&mut current, name), replace(&mut client, next));
                }
                ["deliver", to] => drop(
                    node.smtp()
                        .await?
                        .deliver(to, str::from_utf8(&directive.text)?)
                        .await?,
                ),
                ["accepted" | "removed", ..] => {}
                other => panic!("{at}: {other:?}"),
            },
        }
    }
    client.send(sending).await
}

async fn imap_login(node: &Node, name: &str) -> Result<Client> {
    let mut client = node.connect("imap").await?;
    client.expect("* OK").await?;
    client
        .ask(&format!("a LOGIN {name}@{DOMAIN} {PASSWORD}"), "a OK")
        .await?;
    Ok(client)
}

/// Sets a limit, also one lower than an operator may.
fn set_limit(config: &mut Config, name: &str, value: u64) {
    let (smtp, pop3) = (&mut config.smtp, &mut config.pop3);
    let number = u32::try_from(value).unwrap();
    let time = Duration::from_secs(value);
    match name {
        "max_message_size" => smtp.max_message_size = ByteSize::bytes(value),
        "max_recipients" => smtp.max_recipients = number,
        "max_errors" => [smtp.max_errors, pop3.max_errors, config.imap.max_errors] = [number; 3],
        "max_unknown_commands" => smtp.max_unknown_commands = number,
        "greeting_delay" => smtp.greeting_delay = time,
        "max_refused_recipients" => smtp.max_refused_recipients = number,
        "max_commands_without_mail" => smtp.max_commands_without_mail = number,
        "max_transactions" => smtp.max_transactions = number,
        "max_failed_logins" => [pop3.max_failed_logins, config.imap.max_failed_logins] = [number; 2],
        "idle_timeout" => pop3.idle_timeout = time,
        "cleartext_login" if value == 0 => {
            for name in ["pop3", "sieve"] {
                config.listeners.get_mut(name).unwrap().plaintext_auth = PlaintextAuth::Never;
            }
        }
        _ => panic!("the configuration has no limit {name}"),
    }
}

/// Starts a server as a transcript needs it.
async fn start(home: &Home, transcript: &Transcript, listener: &str) -> Result<Node> {
    let mut config = home.config()?;
    let settings = config.listeners.get_mut(listener).context("no listener")?;
    let offers = directives(transcript, "offer");
    if !offers
        .iter()
        .any(|(offer, _)| matches!(offer[0], "starttls" | "stls"))
    {
        settings.tls = TlsMode::None;
    }
    for (mode, _) in directives(transcript, "mode") {
        settings.protocol = match mode[0] {
            "lmtp" => Protocol::Lmtp,
            _ => Protocol::Submission,
        };
    }
    config.smtp.strict = !directives(transcript, "strict").is_empty();
    for (limit, _) in directives(transcript, "limit") {
        set_limit(&mut config, limit[0], limit[1].parse()?);
    }
    Node::start_configured(home, config).await
}

/// Transcripts that are played at the same time, each with a server of its own, which often waits for the disk.
const PARALLEL: usize = 4;

async fn play_each(directory: &str, play: impl AsyncFn(String, Transcript) -> Result<()>) -> Result<()> {
    stream::iter(transcripts(directory)?.into_iter().map(Ok))
        .try_for_each_concurrent(PARALLEL, |(name, transcript)| play(name, transcript))
        .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn smtp() -> Result<()> {
    play_each("transcripts", play_smtp).await
}

async fn play_smtp(name: String, transcript: Transcript) -> Result<()> {
    let home = Home::new(&[]).await?;
    let node = start(&home, &transcript, "mx").await?;
    play(&name, &transcript, node.connect("mx").await?, &node).await?;
    let mut expected: BTreeMap<String, Vec<Vec<u8>>> = BTreeMap::new();
    for (words, text) in directives(&transcript, "accepted") {
        // Many texts have no header, and are stored with an empty one.
        let mut stored = text.to_vec();
        if directives(&transcript, "strict").is_empty() {
            let mut header_end = HeaderEnd::new(Origin::Transit);
            stored = [header_end.repair(text).into_owned(), header_end.finish()].concat();
        }
        // A recipient may have a source route, quotes and capitals.
        let local = |recipient: &&str| {
            let address = recipient.rsplit(':').next().unwrap_or_default();
            let local = address.split('@').next().unwrap_or_default();
            local.trim_matches('"').to_ascii_lowercase()
        };
        let mut accounts: Vec<_> = words[1..].iter().map(local).collect();
        accounts.sort();
        accounts.dedup();
        for account in accounts {
            expected.entry(account).or_default().push(stored.clone());
        }
    }
    for account in ["alice", "bob", "postmaster"] {
        let mut expected = expected.remove(account).unwrap_or_default();
        let mail = node.mail(account, expected.len()).await;
        let mail = mail.with_context(|| name.clone())?;
        let found = mail.iter().map(|mail| without_trace(mail));
        let mut found = found.collect::<Result<Vec<_>>>()?;
        expected.sort();
        found.sort();
        assert!(found == expected, "{name}: {account} has other messages");
    }
    node.stop().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pop3() -> Result<()> {
    play_each("transcripts/pop3", play_pop3).await
}

async fn play_pop3(name: String, transcript: Transcript) -> Result<()> {
    let ada = format!("ada@{DOMAIN}");
    let home = Home::empty(&[])?;
    home.add_accounts(["ada".to_owned()]).await?;
    let mut mailbox: Vec<_> = directives(&transcript, "message")
        .into_iter()
        .map(|(_, text)| text)
        .collect();
    home.with_store(async |store| {
        for text in &mailbox {
            crate::queue::append(store, &ada, text).await?;
        }
        Ok(())
    })
    .await?;
    let node = start(&home, &transcript, "pop3").await?;
    play(&name, &transcript, node.connect("pop3").await?, &node).await?;
    node.stop().await?;
    let node = Node::start(&home).await?;
    let removed = directives(&transcript, "removed")
        .into_iter()
        .flat_map(|(numbers, _)| numbers);
    let mut removed = removed.map(str::parse).collect::<Result<Vec<usize>, _>>()?;
    removed.sort();
    for number in removed.into_iter().rev() {
        mailbox.remove(number - 1);
    }
    let found = node.messages(&ada, PASSWORD, mailbox.len()).await;
    for (found, text) in found.with_context(|| name.clone())?.iter().zip(mailbox) {
        assert!(found.starts_with(text), "{name}: {}", found.escape_ascii());
    }
    node.stop().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn imap() -> Result<()> {
    play_each("transcripts/imap", play_imap).await
}

async fn play_imap(name: String, transcript: Transcript) -> Result<()> {
    let node = Node::new(&[]).await?;
    play(&name, &transcript, node.connect("imap").await?, &node)
        .await
        .context(name)?;
    node.stop().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn managesieve() -> Result<()> {
    play_each("transcripts/managesieve", play_managesieve).await
}

async fn play_managesieve(name: String, transcript: Transcript) -> Result<()> {
    let home = Home::empty(&[])?;
    home.add_accounts(["ada".to_owned()]).await?;
    let node = start(&home, &transcript, "sieve").await?;
    play(&name, &transcript, node.connect("sieve").await?, &node).await?;
    node.stop().await
}
