use std::{sync::Arc, time::Duration};

use config::Profile;
use directory::DirectorySnapshot;
use fixture::{Fixture, LOGIN};
use message::{
    address::{DomainName, EmailAddress},
    envelope::{EnvelopeId, Notify, Return},
};
use runtime::admin::DEFAULT_TENANT;
use store::{
    command::{Command, Spooled},
    record::{reason::ReasonKind, spool::RecipientNumber},
};

use super::*;

const HOUR: Duration = Duration::from_secs(60 * 60);
const TEXT: &[u8] = b"Subject: lunch\r\n\r\nToday?\r\n";

#[test]
fn the_last_wait_is_repeated() {
    let config = Config::of(Profile::Development);
    for (attempt, minutes) in [(1, 1), (2, 5), (3, 15), (4, 60), (5, 240), (u32::MAX, 240)] {
        let tenths = retry_wait(&config, attempt).as_secs() / (minutes * 6);
        assert!((9..=11).contains(&tenths), "attempt {attempt}");
    }
}

struct Test {
    fixture: Fixture,
    directory: Directory,
}

impl Test {
    async fn new() -> Self {
        let fixture = Fixture::new().await;
        let snapshot = DirectorySnapshot::read(&fixture.store.snapshot(), &fixture.config);
        Self {
            directory: snapshot.into(),
            fixture,
        }
    }

    /// Accepts a message as if the account had submitted it `ago` in the past. `edit` can change the envelope.
    async fn submit(&self, ago: Duration, edit: impl FnOnce(&mut Spooled)) -> Arc<Spooled> {
        let submitted = |spooled: &mut Spooled| {
            spooled.reverse_path = ReversePath::Address(address(LOGIN));
            spooled.arrival.login = Some(self.fixture.account);
            spooled.arrival.at = self.fixture.clock.timestamp() - ago;
            spooled.recipients[0].address = address("bob@example.net");
            spooled.recipients[0].original = "bob@example.net".to_owned();
            edit(spooled);
        };
        self.fixture.accept_text(TEXT, submitted).await
    }

    fn result_builder(&self) -> ResultCommandBuilder<'_> {
        ResultCommandBuilder {
            node: &self.fixture.node,
            directory: &self.directory,
            config: &self.fixture.config,
            tenant: DEFAULT_TENANT,
            actor: "/test",
        }
    }

    /// Ends an attempt with a failure. Returns what was recorded, and the text of the report.
    async fn fail(&self, spooled: &Spooled, attempt: u32, failure: &Failure) -> (Settlement, Option<String>) {
        let recipient = DueRecipient {
            message: spooled.message,
            number: RecipientNumber::new(0),
        };
        let settle = self
            .result_builder()
            .build_failure_command(recipient, attempt, failure)
            .await;
        let (settlement, report) = (settle.settlement.clone(), settle.accept.clone());
        self.fixture.propose(Command::Settle(settle)).await.unwrap();
        let text = report.map(|report| {
            let report = &report.spooled;
            assert_eq!(report.reverse_path, ReversePath::Null);
            assert_eq!(report.recipients[0].address, address(LOGIN));
            let reader = self.fixture.store.blob_reader(report.tenant, &report.blob);
            String::from_utf8(reader.whole(1 << 20).unwrap().to_vec()).unwrap()
        });
        (settlement, text)
    }
}

fn address(text: &str) -> EmailAddress {
    EmailAddress::parse(text.as_bytes()).unwrap()
}

fn failure(status: &str, cause: Cause) -> Failure {
    let status = status.parse().unwrap();
    let kind = ReasonKind::Refused;
    Failure { kind, status, cause }
}

/// Hours since the message was accepted, the status of the attempt, the message, what is recorded, and the subject of the report.
type FailureCase<'c> = (u64, &'c str, &'c dyn Fn(&mut Spooled), &'c str, &'c str);

#[tokio::test]
async fn senders_who_are_known_learn_of_failures() {
    let test = Test::new().await;
    let notify = |spooled: &mut Spooled, text: &str| {
        spooled.recipients[0].options.notify = Notify::parse(text.as_bytes()).ok();
    };
    let (failed, delayed) = ("Your message could not be delivered", "Your message is delayed");
    let cases: [FailureCase; 14] = [
        (0, "4.2.2", &|_| {}, "Deferred", ""),
        (5, "4.2.2", &|_| {}, "Deferred", delayed),
        (5, "4.2.2", &|it| notify(it, "FAILURE"), "Deferred", ""),
        (5, "4.2.2", &|it| it.arrival.login = None, "Deferred", ""),
        (121, "4.2.2", &|_| {}, "outbound.expire", failed),
        (0, "5.1.1", &|_| {}, "Bounced", failed),
        (0, "5.1.1", &|it| notify(it, "FAILURE,DELAY"), "Bounced", failed),
        (
            0,
            "5.1.1",
            &|it| notify(it, "SUCCESS"),
            "the sender wants none",
            "",
        ),
        (0, "5.1.1", &|it| notify(it, "NEVER"), "the sender wants none", ""),
        (
            0,
            "5.1.1",
            &|it| it.reverse_path = ReversePath::Null,
            "Bounced",
            "",
        ),
        (
            121,
            "4.2.2",
            &|it| it.reverse_path = ReversePath::Null,
            "Bounced",
            "",
        ),
        // An unverified sender may never have written the message, so the mail is held instead of bounced.
        (0, "5.1.1", &|it| it.arrival.login = None, "Held", ""),
        (121, "4.2.2", &|it| it.arrival.login = None, "Held", ""),
        (
            0,
            "5.1.1",
            &|it| it.reverse_path = ReversePath::Address(address("gone@example.org")),
            "Bounced { why: Refused(\"no; no report: the sender receives no mail",
            "",
        ),
    ];
    for (number, (hours, status, edit, expected, subject)) in cases.into_iter().enumerate() {
        let spooled = test.submit(HOUR * hours as u32, edit).await;
        let cause = Cause::Internal("no".to_owned());
        let (settlement, report) = test.fail(&spooled, 1, &failure(status, cause)).await;
        let settled = format!("{settlement:?}");
        assert!(settled.contains(expected), "case {number}: {settled}");
        let report = report.unwrap_or_default();
        let found = report.lines().find_map(|line| line.strip_prefix("Subject: "));
        assert_eq!(found.unwrap_or_default(), subject, "case {number}: {settled}");
    }
}

#[tokio::test]
async fn a_delay_is_reported_once() {
    let test = Test::new().await;
    let spooled = test.submit(HOUR * 5, |_| {}).await;
    let refused = || Cause::Reply {
        host: "mx.example.net".to_owned(),
        reply: "451 4.7.1 Greylisted".to_owned(),
    };
    for (attempt, status, is_reported) in [(1, "4.7.1", true), (2, "4.7.1", false), (3, "5.7.1", true)] {
        let (settlement, report) = test.fail(&spooled, attempt, &failure(status, refused())).await;
        assert_eq!(report.is_some(), is_reported, "{settlement:?}");
        let is_traced = format!("{settlement:?}").contains("reported to the sender by message");
        assert_eq!(is_traced, is_reported, "{settlement:?}");
    }
}

#[tokio::test]
async fn a_report_has_what_the_sender_asked_for() {
    let test = Test::new().await;
    let edit = |spooled: &mut Spooled| {
        spooled.options.envelope_id = EnvelopeId::parse(b"QQ314159").ok();
        spooled.options.ret = Some(Return::Full);
    };
    let spooled = test.submit(HOUR, edit).await;
    let refused = Cause::Reply {
        host: "mx.example.net".to_owned(),
        reply: format!("550 5.1.1 {}", "x".repeat(MAX_FACT_OCTETS)),
    };
    let (_, report) = test.fail(&spooled, 1, &failure("5.1.1", refused)).await;
    let report = report.unwrap();
    for part in [
        "From: Mail Delivery System <postmaster@example.org>\r\nTo: alice@example.org\r\n",
        "    bob@example.net\r\n    This address does not exist.\r\n",
        "    mx.example.net replied: 550 5.1.1 xxx",
        "Original-Envelope-Id: QQ314159\r\n",
        "Final-Recipient: rfc822; bob@example.net\r\nAction: failed\r\nStatus: 5.1.1\r\n",
        "Subject: lunch\r\n\r\nToday?\r\n",
    ] {
        assert!(report.contains(part), "no {part:?} in {report}");
    }
}

#[tokio::test]
async fn a_sender_whose_domain_was_deleted_is_told_by_its_new_server() {
    let test = Test::new().await;
    let domain = DomainName::parse(b"example.net").unwrap();
    let sender = address("alice@example.net");
    let found = test.result_builder().resolve_sender(&sender).ok();
    assert_eq!(
        found,
        Some((DEFAULT_TENANT, vec![(sender, Route::Remote(domain))]))
    );
}
