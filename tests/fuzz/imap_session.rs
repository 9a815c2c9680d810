//! IMAP commands against mailboxes in memory that never change, which is much faster than against a server. Replies are
//! well-formed.

use std::{future::ready, sync::Arc, time::Duration};

use auth::sasl::{Mechanism, lines::Mechanisms};
use auth::{Login, LoginRequest, LoginStep};
use bytes::Bytes;
use futures_util::FutureExt as _;
use imap::view::{MailboxCounters, MailboxView, MessageRow};
use imap::{AfterTurn, ImapInput, ImapServer, ImapSettings, NumberSet, Result, backend::*};
use message::mailbox::{FlagChange, Flags, MailboxName, Rights, SystemFlags};
use message::{AccountId, Id, MailboxId, MessageId, ThreadId, Tick, Timestamp};
use search::{BlockMatches, TextKey};

use crate::{corpus::fuzz, imap::check_reply};

const ALICE: AccountId = AccountId::from_bytes([1; 16]);
const SELECT: &[u8] = b"a LOGIN alice secret\r\nb SELECT box\r\n";
const MESSAGES: [&[u8]; 2] = [
    include_bytes!("../corpora/content/encoded_parts"),
    include_bytes!("../corpora/content/encoded_words"),
];

/// An input that begins with `0` comes before the log-in.
#[test]
fn imap_session() {
    let mut mailboxes = Mailboxes::new(&MESSAGES);
    let mut selected = session();
    converse(&mut selected, &mut mailboxes, [SELECT]);
    fuzz("imap", |octets, cuts| {
        let mut session = if octets.starts_with(b"0") {
            session()
        } else {
            selected.clone()
        };
        check_replies(&converse(&mut session, &mut mailboxes.clone(), cuts.of(octets)));
    });
}

/// Subjects, references, dates and addresses as SORT and THREAD read them. NUL separates the messages of an input.
#[test]
fn imap_threads() {
    const COMMANDS: &[u8] = b"c THREAD REFERENCES UTF-8 ALL\r\nd SORT (SUBJECT FROM TO DATE) UTF-8 ALL\r\n";
    fuzz("content", |octets, _| {
        let messages = Vec::from_iter(
            octets
                .split(|octet| *octet == 0)
                .filter(|message| !message.is_empty()),
        );
        let output = converse(&mut session(), &mut Mailboxes::new(&messages), [SELECT, COMMANDS]);
        let output = String::from_utf8(output).unwrap();
        for name in ["* THREAD", "* SORT"] {
            let line = output.lines().find(|line| line.starts_with(name)).expect(&output);
            let mut numbers = Vec::from_iter(line.split([' ', '(', ')']).flat_map(str::parse::<usize>));
            numbers.sort_unstable();
            assert!(numbers.into_iter().eq(1..=messages.len()), "{line}");
        }
    });
}

fn session() -> ImapServer {
    let hour = Duration::from_secs(3600);
    let settings = ImapSettings {
        hostname: "mx.example.org".to_owned(),
        starttls: true,
        mechanisms: Mechanisms {
            clear: vec![Mechanism::Plain],
            tls: Vec::new(),
        },
        max_line: 64 << 10,
        max_message: 1000,
        max_errors: 20,
        max_failed_logins: 3,
        login_timeout: hour,
        idle_timeout: hour,
        keepalive: hour,
    };
    ImapServer::new(Arc::new(settings), Tick::ZERO)
}

fn converse<'a>(
    session: &mut ImapServer,
    mailboxes: &mut Mailboxes,
    packets: impl IntoIterator<Item = &'a [u8]>,
) -> Vec<u8> {
    let mut packets = packets.into_iter();
    let (mut output, mut unread) = (Vec::new(), Vec::new());
    let mut input = ImapInput::Continue;
    loop {
        let turn = session.turn(input, Tick::ZERO, mailboxes).now_or_never().unwrap();
        unread.drain(..turn.consumed);
        output.extend_from_slice(&turn.octets);
        input = match turn.then {
            AfterTurn::Continue => ImapInput::Continue,
            AfterTurn::Read => {
                while unread.is_empty() || !session.is_ready(&unread) {
                    let Some(packet) = packets.next() else {
                        return output;
                    };
                    unread.extend_from_slice(packet);
                }
                ImapInput::Received(&unread)
            }
            _ => return output,
        };
    }
}

fn check_replies(mut output: &[u8]) {
    let mut length = 0;
    while let Some(line) = output[length..].split_inclusive(|octet| *octet == b'\n').next() {
        length += line.len();
        let line = String::from_utf8_lossy(line);
        let literal = line
            .strip_suffix("}\r\n")
            .and_then(|line| line.rsplit_once('{')?.1.parse::<usize>().ok());
        match literal {
            Some(octets) => length += octets,
            None => {
                check_reply(&output[..length]);
                (output, length) = (&output[length..], 0);
            }
        }
    }
    assert_eq!(output, b"");
}

/// Every name is a mailbox with the same messages. Changes succeed and have no effect.
#[derive(Clone)]
struct Mailboxes {
    view: Arc<MailboxView>,
    messages: Vec<Arc<Content>>,
}

impl Mailboxes {
    fn new(messages: &[&[u8]]) -> Self {
        let mut view = MailboxView::default();
        for (uid, message) in (1..).zip(messages) {
            view.push(MessageRow {
                uid,
                document: uid,
                id_check: [0; 3],
                size: message.len() as u32,
                flags: SystemFlags::NONE,
                keywords: None,
                modseq: 2,
                internal_date: Timestamp::EPOCH,
            });
        }
        let count = view.uids().len();
        view.counters = MailboxCounters {
            uid_validity: 1,
            uid_next: count + 1,
            modseq: 2,
            messages: count.into(),
            ..view.counters
        };
        let messages = messages
            .iter()
            .map(|message| Arc::new(Content(Bytes::copy_from_slice(message))));
        Self {
            view: Arc::new(view),
            messages: messages.collect(),
        }
    }
}

#[derive(Debug)]
struct Content(Bytes);

impl MessageContent for Content {
    fn read(&self, offset: u64) -> Result<Bytes> {
        Ok(self.0.slice(offset as usize..))
    }
}

impl MessageSource for Mailboxes {
    fn details(&self, _: MailboxRef, _: u32) -> Result<MessageDetails> {
        Ok(MessageDetails {
            id: MessageId::from_bytes([3; 16]),
            thread: ThreadId::new(1),
            saved: Timestamp::EPOCH,
        })
    }
    fn summaries(&self, _: MailboxRef, uids: &[u32]) -> Result<Vec<Option<Bytes>>> {
        Ok(vec![None; uids.len()])
    }
    fn content(&self, _: MailboxRef, uid: u32) -> Result<Arc<dyn MessageContent>> {
        Ok(self.messages[uid as usize - 1].clone())
    }
    fn search_index(&self, _: MailboxRef, _: u32, _: &[TextKey]) -> Result<BlockMatches> {
        Ok(BlockMatches::default())
    }
    fn request_indexing(&self, _: MailboxRef) -> Result<()> {
        Ok(())
    }
}

fn done<T: Send + 'static>(value: T) -> Pending<'static, Result<T>> {
    Box::pin(ready(Ok(value)))
}

impl Backend for Mailboxes {
    fn catch_up(&self) -> Pending<'_, Result<()>> {
        Box::pin(ready(Ok(())))
    }

    fn log_in(&mut self, request: LoginRequest) -> Pending<'_, LoginStep> {
        Box::pin(ready(match request {
            LoginRequest::Begin { initial: None, .. } => LoginStep::Challenge(Vec::new()),
            _ => LoginStep::Accepted(Login {
                account: ALICE,
                name: "alice@example.org".into(),
                mechanism: "PLAIN",
            }),
        }))
    }
    fn account(&self, address: &str) -> Option<AccountId> {
        address
            .starts_with("bob")
            .then_some(AccountId::from_bytes([2; 16]))
    }
    fn address(&self, _: AccountId) -> Option<String> {
        Some("alice@example.org".to_owned())
    }
    fn quota(&self) -> Result<[(u64, Option<u64>); 2]> {
        Ok([(1, Some(10_000)); 2])
    }
    fn mailboxes(&self) -> Result<Vec<MailboxInfo>> {
        self.subscriptions()?
            .iter()
            .map(|name| self.find(ALICE, name))
            .collect()
    }
    fn find(&self, owner: AccountId, name: &MailboxName) -> Result<MailboxInfo> {
        let id = MailboxId::from_bytes([name.as_str().len() as u8; 16]);
        Ok(MailboxInfo {
            mailbox: MailboxRef { owner, id },
            name: name.clone(),
            special_use: None,
        })
    }
    fn subscriptions(&self) -> Result<Vec<MailboxName>> {
        Ok(["INBOX", "box", "box/ä/b"]
            .map(|name| MailboxName::new(name).unwrap())
            .into())
    }
    fn acl(&self, _: MailboxRef) -> Result<Vec<(AccountId, Rights)>> {
        Ok(Vec::new())
    }
    fn metadata(&self, _: Option<MailboxRef>) -> Result<Vec<(String, Bytes)>> {
        Ok(vec![("/private/comment".to_owned(), "text".into())])
    }
    fn change(&mut self, _: ListChange) -> Pending<'_, Result<()>> {
        done(())
    }
    fn counters(&self, _: MailboxRef) -> Result<MailboxCounters> {
        Ok(self.view.counters)
    }
    fn view(&self, _: MailboxRef) -> Result<Arc<MailboxView>> {
        Ok(self.view.clone())
    }
    fn vanished_since(&self, _: MailboxRef, _: u64) -> Result<Option<NumberSet>> {
        Ok(None)
    }
    fn recent(&self, _: MailboxRef, _: u32) -> Result<u32> {
        Ok(0)
    }
    fn watch(&mut self, _: Vec<Id>) {}
    fn now(&self) -> Timestamp {
        Timestamp::EPOCH
    }
    fn begin_upload(&mut self, _: u64, _: Flags, _: Option<Timestamp>) -> Result<()> {
        Ok(())
    }
    fn upload(&mut self, _: &[u8]) -> Pending<'_, Result<()>> {
        done(())
    }
    fn discard_uploads(&mut self) {}
    fn append(
        &mut self,
        _: MailboxRef,
        _: u32,
        _: Option<(MailboxRef, u32)>,
    ) -> Pending<'_, Result<(u32, u32)>> {
        done((1, self.view.counters.uid_next))
    }
    fn copy(&mut self, _: CopyRequest, _: &NumberSet) -> Pending<'_, Result<CopiedUids>> {
        done(CopiedUids::default())
    }
    fn change_flags(
        &mut self,
        _: MailboxRef,
        _: &NumberSet,
        _: FlagChange,
        _: Option<u64>,
    ) -> Pending<'_, Result<NumberSet>> {
        done(NumberSet::default())
    }
    fn expunge(&mut self, _: MailboxRef, _: &NumberSet) -> Pending<'_, Result<()>> {
        done(())
    }
}
