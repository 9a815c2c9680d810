use std::{ops::Range, sync::Arc, time::Duration};

use config::ByteSize;
use fixture::Fixture;
use message::{
    EmailAddress, ThreadId,
    mailbox::{MailboxName, Rights, Uid},
};
use spam_classifier::{Model, Sample};
use store::{
    apply::Outcome,
    command::{Append, Command, CopyMessages, CreateAccount, NewMailbox, TrainingChange},
    key::mailbox::MailboxKey,
    read::{filter::training, mailbox},
    record::{
        filter::{Label, LabelSource, Training},
        mailbox::Parsed,
        spool::RecipientNumber,
    },
};

use super::*;
use crate::training::{KEPT_OF_CLASS, forget, learn, train};

type Stored = (MailboxKey, Uid);

struct Account {
    node: Fixture,
    key: ModelKey,
    filter: SpamFilter,
}

fn text(is_spam: bool, number: usize) -> String {
    let word = if is_spam { "refinance" } else { "agenda" };
    format!("From: s{number}@remote.example\r\nSubject: {word}\r\n\r\n{word}\r\n")
}

impl Account {
    async fn new(ham: usize, spam: usize) -> Self {
        let node = Fixture::new().await;
        let key = ModelKey {
            tenant: node.inbox.tenant,
            account: node.account,
        };
        let account = Self {
            node,
            key,
            filter: SpamFilter::default(),
        };
        account.learn(key, false, 0..ham).await;
        account.learn(key, true, 0..spam).await;
        account
    }

    async fn learn(&self, key: ModelKey, is_spam: bool, numbers: Range<usize>) {
        let labelled = |number| {
            let at = message::Timestamp::from_secs(number as u64);
            let tokens = Sample::of(text(is_spam, number).as_bytes(), false)
                .tokens()
                .encode();
            (
                self.node.ids.id(),
                Label {
                    is_spam,
                    source: LabelSource::File,
                    at,
                },
                tokens.into(),
            )
        };
        learn(&self.node, key, &Vec::from_iter(numbers.map(labelled)))
            .await
            .unwrap();
    }

    fn training(&self) -> Training {
        training(&self.node.store.snapshot(), self.key).unwrap()
    }

    fn counts(&self) -> (u32, u32) {
        (self.training().ham, self.training().spam)
    }

    fn model(&self) -> Option<Arc<Model>> {
        self.filter
            .classifier(&self.node.store, self.key, ByteSize::mib(1))
            .unwrap()
            .account
    }

    fn mailbox(&self, name: &str) -> MailboxKey {
        let name = MailboxName::new(name).unwrap();
        let id = mailbox::by_name(
            &self.node.store.snapshot(),
            self.key.tenant,
            self.key.account,
            &name,
        );
        MailboxKey {
            mailbox: id.unwrap().unwrap(),
            ..self.node.inbox
        }
    }

    async fn deliver(&self, name: &str, sender: usize, score: f64) -> Stored {
        let spooled = self
            .node
            .accept_text(text(false, sender).as_bytes(), |_| {})
            .await;
        let append = Append {
            tenant: self.key.tenant,
            message: spooled.message,
            recipient: RecipientNumber::new(0),
            attempt: 1,
            account: self.key.account,
            mailbox: self.mailbox(name).mailbox,
            prefix: format!("Return-Path: <>\r\nX-Angarium-Filter: ham; score={score}; model=account\r\n")
                .into(),
            flags: Default::default(),
            internal_date: spooled.due,
            thread: ThreadId::default(),
            parsed: Parsed::Not,
            summary: None,
            accept: None,
        };
        let Ok(Outcome::Appended(appended)) = self.node.propose(Command::Append(append)).await else {
            panic!()
        };
        (self.mailbox(name), appended.uid)
    }

    async fn observe(&self, action: MailAction, (mailbox, uid): Stored) {
        observe(&self.node, action, mailbox, [uid].into_iter()).await;
    }

    async fn move_to(&self, name: &str, (from, uid): Stored) -> Stored {
        let to = self.mailbox(name);
        let copy = CopyMessages {
            from,
            to,
            uids: vec![uid],
            remove: true,
            rights: Rights::ALL,
        };
        let Ok(Outcome::Copied(copied)) = self.node.propose(Command::CopyMessages(copy)).await else {
            panic!()
        };
        self.observe(MailAction::CopiedFrom(from), (to, copied.uids[0].1))
            .await;
        (to, copied.uids[0].1)
    }
}

#[tokio::test]
async fn actions_label_messages() {
    // Where it was delivered, its score, what is done, and the good and junk messages that are learned.
    for (mailbox, score, actions, (ham, spam)) in [
        ("INBOX", -9.0, "Junk", (0, 1)),
        ("Junk", 9.0, "INBOX", (1, 0)),
        ("Junk", 1.0, "read Junk Trash read expire", (0, 0)),
        ("INBOX", -2.0, "read read", (1, 0)),
        ("INBOX", -2.1, "read Archive", (0, 0)),
        ("INBOX", 0.0, "Archive", (1, 0)),
        ("INBOX", 0.0, "read Junk Trash Archive read", (0, 1)),
        ("INBOX", 0.0, "read Junk INBOX", (1, 0)),
        ("INBOX", 0.0, "Junk INBOX", (0, 0)),
        ("Junk", 3.0, "expire", (0, 1)),
        ("Junk", 3.1, "expire", (0, 0)),
    ] {
        let account = Account::new(20, 20).await;
        let mut stored = account.deliver(mailbox, 0, score).await;
        for action in actions.split(' ') {
            match action {
                "read" => account.observe(MailAction::Read, stored).await,
                "expire" => account.observe(MailAction::Expiring, stored).await,
                name => stored = account.move_to(name, stored).await,
            }
        }
        assert_eq!(
            account.counts(),
            (20 + ham, 20 + spam),
            "{mailbox} {score} {actions}"
        );
    }
}

#[tokio::test]
async fn certain_scores_are_learned_only_at_the_beginning() {
    let account = Account::new(199, 19).await;
    for sender in 0..2 {
        account
            .observe(MailAction::Read, account.deliver("INBOX", sender, -9.0).await)
            .await;
        assert_eq!(account.counts(), (200, 19));
    }
}

#[tokio::test]
async fn implicit_labels_are_limited_by_sender_and_day() {
    let account = Account::new(0, 0).await;
    let (node, at) = (&account.node, account.node.clock.timestamp());
    // In one command, which has one time. The first ten are from one sender.
    let label = |number: u32| Label {
        is_spam: number < 10,
        source: LabelSource::Implicit {
            sender: number.max(9),
        },
        at,
    };
    let messages: Vec<_> = (0..300)
        .map(|number| (node.ids.id(), label(number), Default::default()))
        .collect();
    learn(node, account.key, &messages).await.unwrap();
    assert_eq!(account.counts(), (195, 5));
    assert!(
        account
            .training()
            .count_implicit(9, at + Duration::from_hours(48))
    );
}

#[tokio::test]
async fn moving_back_restores_a_full_model_exactly() {
    let account = Account::new(30, KEPT_OF_CLASS + 99).await;
    let stored = account.deliver("INBOX", 0, 0.0).await;
    account.observe(MailAction::Read, stored).await;
    let before = account.model().unwrap();
    let stored = account.move_to("Junk", stored).await;
    assert_eq!(account.counts(), (30, KEPT_OF_CLASS as u32));
    assert!(account.model().unwrap() != before);
    account.move_to("INBOX", stored).await;
    assert!(account.model().unwrap() == before);

    forget(&account.node, account.key).await.unwrap();
    assert_eq!((account.counts(), account.model()), ((0, 0), None));
}

#[tokio::test]
async fn mail_is_judged_once_there_is_a_model() {
    let account = Account::new(30, 9).await;
    let Account { node, key, filter } = &account;
    let mut blob = node
        .accept_text(text(true, 99).as_bytes(), |_| {})
        .await
        .blob
        .clone();
    assert_eq!(
        filter.judge(node, &node.config, *key, &blob, None, false).await,
        None
    );
    assert!(!filter.may_judge(*key));

    account.learn(*key, true, 9..10).await;
    filter.missed();
    let verdict = filter
        .judge(node, &node.config, *key, &blob, None, false)
        .await
        .unwrap();
    // With the model and the text in memory, the store is not read.
    let whole = beginning(&node.store, key.tenant, &blob, usize::MAX).unwrap();
    let missing = BlobRef {
        id: node.ids.id(),
        ..blob.clone()
    };
    let inline = filter
        .judge(node, &node.config, *key, &missing, Some(&whole), false)
        .await;
    assert_eq!(inline.as_ref(), Some(&verdict));
    assert!(verdict.is_junk && verdict.field.contains(";\r\n 'refinance' in the subject"));
    assert!(
        verdict::score_at_delivery(verdict.field.as_bytes())
            .unwrap()
            .is_junk()
    );
    assert!(!verdict.reason.contains("refinance") && filter.may_judge(*key));

    blob.id = node.ids.id();
    assert_eq!(
        filter.judge(node, &node.config, *key, &blob, None, false).await,
        None
    );
}

#[tokio::test]
async fn a_message_is_read_once_for_all_of_its_recipients() {
    let Account { node, key, filter } = &Account::new(30, 10).await;
    let stored = node
        .accept_text(text(true, 99).as_bytes(), |_| {})
        .await
        .blob
        .clone();
    let missing = BlobRef {
        id: node.ids.id(),
        ..stored.clone()
    };

    let sample = SharedSample::default();
    for blob in [&stored, &missing] {
        let message = JudgedMessage {
            blob,
            text: None,
            is_author_proven: false,
            sample: sample.clone(),
        };
        let verdict = filter.judge_message(node, &node.config, *key, message).await;
        assert!(verdict.unwrap().is_junk);
    }
}

#[tokio::test]
async fn the_least_recently_used_model_leaves_the_cache() {
    let account = Account::new(30, 10).await;
    let other = ModelKey {
        account: account.node.ids.id(),
        ..account.key
    };
    let create = CreateAccount {
        tenant: other.tenant,
        account: other.account,
        address: EmailAddress::parse(b"bob@example.org").unwrap(),
        password: None,
        limits: Default::default(),
        mailboxes: NewMailbox::first(std::array::from_fn(|_| account.node.ids.id())),
    };
    account
        .node
        .propose(Command::CreateAccount(create))
        .await
        .unwrap();
    let first = account.model().unwrap();
    let budget = ByteSize::bytes(first.octets() as u64);
    let load = || {
        account
            .filter
            .classifier(&account.node.store, other, budget)
            .unwrap()
            .account
    };
    assert_eq!(load(), None);
    account.learn(other, false, 0..30).await;
    account.learn(other, true, 0..10).await;
    assert!(Arc::ptr_eq(&first, &account.model().unwrap()));
    assert!(Arc::ptr_eq(&load().unwrap(), &load().unwrap()));
    assert_eq!(Arc::strong_count(&first), 1);
}

#[tokio::test]
async fn the_server_learns_a_hundredth_from_an_account_that_consents() {
    let account = Account::new(0, 0).await;
    let server = || SpamFilter::default().server_model(&account.node.store).unwrap();
    let share = |is_shared| train(&account.node, account.key, TrainingChange::Share(is_shared));
    account.learn(account.key, false, 500..530).await;
    account.learn(account.key, true, 500..530).await;
    share(true).await.unwrap();
    assert_eq!(server(), None);

    account.learn(ModelKey::SERVER, false, 0..30).await;
    account.learn(ModelKey::SERVER, true, 0..198).await;
    let with_consent = server().unwrap();
    share(false).await.unwrap();
    assert!(server().unwrap() != with_consent);
    account.learn(ModelKey::SERVER, true, 528..530).await;
    assert!(server().unwrap() == with_consent);
}

#[tokio::test]
async fn a_cached_model_is_not_used_after_a_change() {
    let account = Account::new(30, 10).await;
    let (filter, key) = (&account.filter, account.key);
    let changes: [&dyn Fn(); 4] = [
        &|| filter.changed(key, &account.training()),
        &|| filter.changed(ModelKey::SERVER, &Training::default()),
        &|| filter.tiers_changed(),
        &|| filter.missed(),
    ];
    for change in changes {
        let model = account.model().unwrap();
        assert_eq!(filter.cached_classifier(key).unwrap().account, Some(model));
        change();
        assert!(filter.cached_classifier(key).is_none());
    }
}
