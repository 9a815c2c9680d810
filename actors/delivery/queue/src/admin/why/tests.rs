use std::time::Duration;

use config::Profile;
use message::{
    address::{DomainName, EmailAddress, ReversePath},
    envelope::{BodyKind, Hold, MailOptions, RecipientOptions},
    id::AccountId,
};
use store::record::{
    reason::Reason,
    spool::{Attempt, Priority},
};

use super::*;

const ARRIVED: Timestamp = Timestamp::from_secs(1_700_000_000);

fn at(seconds: u64) -> Timestamp {
    ARRIVED + Duration::from_secs(seconds)
}

/// A message that its sender held back for 40 seconds.
fn message() -> SpoolMessage {
    SpoolMessage {
        reverse_path: ReversePath::Null,
        body: BodyKind::SevenBit,
        other_blob: None,
        octets: 1,
        arrived: ARRIVED,
        login: None,
        priority: Priority::Normal,
        recipients: 1,
        pending: 1,
        options: MailOptions {
            hold: Hold::parse_for(b"40").ok(),
            ..MailOptions::default()
        },
        signatures: Default::default(),
        screening: Default::default(),
    }
}

fn recipient(state: RecipientState, attempts: u32) -> SpoolRecipient {
    SpoolRecipient {
        address: EmailAddress::parse(b"a@example.org").unwrap(),
        original: "a@example.org".to_owned(),
        route: Route::Local(AccountId::from_bytes([4; 16])),
        state,
        attempts,
        last: (attempts > 0).then(|| Attempt {
            at: at(50),
            why: "over quota".into(),
        }),
        options: RecipientOptions::default(),
        warned: false,
    }
}

fn config() -> Config {
    let mut config = Config::of(Profile::Development);
    config.outbound.expire = Duration::from_secs(1000);
    config
}

#[test]
fn a_domain_that_cannot_be_reached_is_explained() {
    let recipient = SpoolRecipient {
        route: Route::Remote(DomainName::parse(b"example.net").unwrap()),
        ..recipient(RecipientState::Due(at(10)), 0)
    };
    let pause = Pause {
        since: at(20),
        until: at(120),
        why: Reason::new(ReasonKind::Unreachable, "connection refused"),
        failures: 1,
    };
    let free = QueueState::Running {
        is_busy: false,
        waiting: 0,
    };
    for (queue, reason, advice) in [
        (
            free,
            "no mail server for example.net takes mail now: connection refused",
            "port 25 may be blocked: use a smart host; queue retry",
        ),
        (QueueState::not_running(), "not running", "start the server"),
    ] {
        let said = explain_wait(&PendingRecipient {
            id: MessageId::from_bytes([0; 16]),
            message: &message(),
            recipient: &recipient,
            is_account_deleted: false,
            is_forwarded: false,
            queue: &queue,
            pause: Some(&pause),
            config: &config(),
            now: at(100),
        });
        assert!(
            said.reason.contains(reason) && said.advice.contains(advice),
            "{said:?}"
        );
        let next = matches!(queue, QueueState::Running { .. }).then(|| at(120));
        assert_eq!((said.next, said.expires), (next, Some(at(1040))), "{said:?}");
    }
}

#[test]
fn every_reason_is_explained() {
    let due = |seconds| recipient(RecipientState::Due(at(seconds)), 0);
    let deferred = |attempts| recipient(RecipientState::Due(at(150)), attempts);
    let held = || {
        let (since, why) = (at(60), "over quota".into());
        recipient(RecipientState::Held { since, why }, 3)
    };
    let remote = |seconds| SpoolRecipient {
        route: Route::Remote(DomainName::parse(b"example.net").unwrap()),
        ..due(seconds)
    };
    let free = QueueState::Running {
        is_busy: false,
        waiting: 0,
    };
    let busy = QueueState::Running {
        is_busy: true,
        waiting: 9,
    };
    let stopped = QueueState::Stopped {
        reason: "/q is suspended".to_owned(),
        advice: "actor resume /q".to_owned(),
    };
    let delivering = QueueState::Delivering {
        actor: "/d/7".to_owned(),
        time: Some(Duration::from_secs(2)),
    };
    let retry = Some("queue.retry");
    // At second 100: the recipient, whether its account was deleted, the queue, and what is said about it.
    for (recipient, is_account_deleted, queue, reason, since, setting, advice) in [
        (
            remote(10),
            false,
            &free,
            "within 30 seconds",
            10,
            None,
            "none needed",
        ),
        (
            remote(10),
            false,
            &busy,
            "9 recipients wait",
            10,
            Some("outbound.connections"),
            "outbound.connections",
        ),
        (
            held(),
            false,
            &free,
            "held for an administrator: over quota",
            60,
            None,
            "queue release",
        ),
        (
            held(),
            false,
            &delivering,
            "held for an administrator",
            60,
            None,
            "queue release",
        ),
        (
            held(),
            true,
            &stopped,
            "held for an administrator",
            60,
            None,
            "queue delete",
        ),
        (
            due(10),
            false,
            &delivering,
            "being delivered by /d/7",
            98,
            None,
            "actor restart /d/7",
        ),
        (
            due(10),
            true,
            &free,
            "the account was deleted",
            0,
            None,
            "queue delete",
        ),
        (
            deferred(1),
            true,
            &free,
            "the account was deleted",
            50,
            None,
            "queue delete",
        ),
        (
            due(900),
            false,
            &free,
            "its sender wants it to be sent later",
            0,
            None,
            "queue release",
        ),
        (
            due(900),
            false,
            &stopped,
            "/q is suspended; before: its sender wants it to be sent later",
            0,
            None,
            "actor resume /q",
        ),
        (
            deferred(1),
            false,
            &free,
            "attempt 1 failed: over quota",
            50,
            retry,
            "queue retry",
        ),
        (
            deferred(2),
            false,
            &delivering,
            "attempt 2 failed",
            50,
            retry,
            "queue retry",
        ),
        (
            deferred(3),
            false,
            &free,
            "attempt 3 failed",
            50,
            retry,
            "queue retry",
        ),
        (
            deferred(u32::MAX),
            false,
            &free,
            "failed",
            50,
            retry,
            "queue retry",
        ),
        (
            deferred(1),
            false,
            &stopped,
            "/q is suspended; before: attempt 1 failed",
            50,
            None,
            "actor resume /q",
        ),
        (
            due(10),
            false,
            &stopped,
            "/q is suspended",
            10,
            None,
            "actor resume /q",
        ),
        (
            due(10),
            false,
            &busy,
            "9 recipients wait",
            10,
            Some("queue.workers"),
            "queue.workers",
        ),
        (
            due(100),
            false,
            &free,
            "within 30 seconds",
            100,
            None,
            "none needed",
        ),
    ] {
        let said = explain_wait(&PendingRecipient {
            id: MessageId::from_bytes([0; 16]),
            message: &message(),
            recipient: &recipient,
            is_account_deleted,
            is_forwarded: false,
            queue,
            pause: None,
            config: &config(),
            now: at(100),
        });
        assert!(said.reason.contains(reason), "{said:?}");
        assert!(said.advice.contains(advice), "{said:?}");
        assert_eq!((said.since, said.setting), (at(since), setting), "{said:?}");
    }
}

/// The advice for a recipient at example.net whose last attempt has failed for this reason.
fn advice(reason: Reason, is_forwarded: bool) -> String {
    let recipient = SpoolRecipient {
        route: Route::Remote(DomainName::parse(b"example.net").unwrap()),
        last: Some(Attempt {
            at: at(50),
            why: reason,
        }),
        ..recipient(RecipientState::Due(at(150)), 1)
    };
    let pending = PendingRecipient {
        id: MessageId::from_bytes([0; 16]),
        message: &message(),
        recipient: &recipient,
        is_account_deleted: false,
        is_forwarded,
        queue: &QueueState::Running {
            is_busy: false,
            waiting: 0,
        },
        pause: None,
        config: &config(),
        now: at(100),
    };
    explain_wait(&pending).advice
}

#[test]
fn each_scope_and_cause_of_a_refusal_has_its_advice() {
    let spf = "421 4.7.27 Your email has been rate limited because SPF / 4.7.27 authentication didn't pass.";
    for (reply, is_forwarded, expected) in [
        ("451 4.3.0 Something else", false, "only this message"),
        (
            "421 4.7.28 Gmail has detected an unusual rate of mail originating from your SPF domain [example.org 35].",
            false,
            "other domains are not held up",
        ),
        (
            "421 4.7.0 [TSS04] Messages temporarily deferred",
            false,
            "all mail there is slowed or paused",
        ),
        (
            "550 5.7.1 Messages from [192.0.2.1] weren't sent: their network is on our block list (S3150).",
            false,
            "delisting",
        ),
        ("550 5.7.25 The IP address has no PTR record", true, "(PTR)"),
        (spf, false, "the SPF record"),
        (spf, true, "records you cannot change"),
        (
            "421 4.7.30 DKIM authentication didn't pass",
            false,
            "the DKIM records",
        ),
        (
            "554 Message rejected: Email address is not verified.",
            true,
            "rewrite_from",
        ),
    ] {
        let reason = format!("mx.example.net [192.0.2.9] replied: {reply}");
        let advice = advice(Reason::new(ReasonKind::Refused, reason), is_forwarded);
        assert!(advice.contains(expected), "{reply}: {advice}");
    }
}

#[test]
fn broken_dane_is_explained_with_the_route_that_exempts_the_domain() {
    let route = r#"routes."example.net" = { kind = "mx", tls = "encrypted" }"#;
    let mismatch = Reason::new(ReasonKind::Tls, "the certificate does not match the TLSA records");
    assert!(advice(mismatch, false).contains(route));
    assert!(!advice(Reason::new(ReasonKind::Unreachable, "no answer"), false).contains(route));
}
