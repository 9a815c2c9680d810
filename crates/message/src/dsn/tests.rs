use base64ct::{Base64, Encoding as _};

use super::*;
use crate::envelope::{EnvelopeId, Occasions};
use crate::structure::{Encoding, Structure};

const ORIGINAL: &str =
    "Received: from x\r\n\tby y\r\nFrom: alice@example.org\r\nMessage-ID: <1@example.org>\r\n\r\ntext\r\n";
const REPLY: Diagnosis<'_> = Diagnosis::Reply {
    host: "mx.example.net",
    reply: "550 5.1.1 No such user / Go away",
};

fn address(text: &str) -> EmailAddress {
    EmailAddress::parse_utf8(text).unwrap()
}

struct Case {
    to: EmailAddress,
    options: MailOptions,
    recipients: Vec<(
        EmailAddress,
        RecipientOptions,
        DeliveryAction,
        EnhancedCode,
        Option<Diagnosis<'static>>,
    )>,
    original: Vec<u8>,
}

impl Case {
    fn new(to: &str, action: DeliveryAction, status: &str, diagnosis: Option<Diagnosis<'static>>) -> Self {
        let case = Self {
            to: address("alice@example.org"),
            options: MailOptions::default(),
            recipients: Vec::new(),
            original: ORIGINAL.into(),
        };
        case.and(to, action, status, diagnosis)
    }

    fn and(
        mut self,
        to: &str,
        action: DeliveryAction,
        status: &str,
        diagnosis: Option<Diagnosis<'static>>,
    ) -> Self {
        let status = status.parse().unwrap();
        self.recipients.push((
            address(to),
            RecipientOptions::default(),
            action,
            status,
            diagnosis,
        ));
        self
    }

    fn notify(mut self, notify: Notify) -> Self {
        self.recipients.last_mut().unwrap().1.notify = Some(notify);
        self
    }

    fn original_recipient(mut self, original: &str) -> Self {
        let original = OriginalRecipient::parse(original.as_bytes()).unwrap();
        self.recipients.last_mut().unwrap().1.original = Some(original);
        self
    }

    fn compose(&self) -> Option<String> {
        let at = Timestamp::from_secs(1_795_464_952);
        let recipients = self
            .recipients
            .iter()
            .map(|(address, options, action, status, diagnosis)| RecipientReport {
                address,
                options,
                action: *action,
                status: *status,
                diagnosis: *diagnosis,
                tried: Some(at),
            });
        let report = DeliveryReport {
            id: MessageId::from_bytes([7; 16]),
            at,
            host: &"mail.example.org".parse().unwrap(),
            from: &address("mailer-daemon@example.org"),
            to: &self.to,
            accepted: Timestamp::from_secs(1_795_460_000),
            options: &self.options,
            recipients: &recipients.collect::<Vec<_>>(),
            original: &self.original,
            is_whole: true,
        };
        report.compose().map(|report| String::from_utf8(report).unwrap())
    }

    /// The types and decoded contents of the parts.
    fn parts(&self) -> Vec<(String, String)> {
        let report = self.compose().unwrap();
        assert!(report.is_ascii(), "{report}");
        assert!(
            report
                .split("\r\n")
                .all(|line| line.len() <= 998 && !line.contains(['\r', '\n']))
        );
        let structure = Structure::of(report.as_bytes());
        let parts = structure.children(0).map(|(_, part)| {
            let content = &report[part.body_start as usize..part.body_end as usize];
            let content = match part.encoding {
                Encoding::Base64 => Base64::decode_vec(&content.replace("\r\n", "")).unwrap(),
                _ => content.into(),
            };
            (
                part.media.as_str().to_owned(),
                String::from_utf8(content).unwrap(),
            )
        });
        parts.collect()
    }
}

#[test]
fn a_failure_is_explained() {
    let case = Case::new("bob@example.net", DeliveryAction::Failed, "5.1.1", Some(REPLY));
    let expected = "\
From: Mail Delivery System <mailer-daemon@example.org>
To: alice@example.org
Subject: Your message could not be delivered
Date: Mon, 23 Nov 2026 20:15:52 +0000
Message-ID: <ID@mail.example.org>
In-Reply-To: <1@example.org>
References: <1@example.org>
Auto-Submitted: auto-replied
MIME-Version: 1.0
Content-Type: multipart/report; report-type=delivery-status;
\tboundary=\"=_ID\"

--=_ID
Content-Type: text/plain; charset=utf-8

Your message could not be delivered to:

    bob@example.net
    This address does not exist.
    Check its spelling, or ask the recipient for the current address.
    mx.example.net replied: 550 5.1.1 No such user / Go away

The mail server mail.example.org accepted the message on
Mon, 23 Nov 2026 18:53:20 +0000. Its header is attached.

--=_ID
Content-Type: message/delivery-status

Reporting-MTA: dns; mail.example.org
Arrival-Date: Mon, 23 Nov 2026 18:53:20 +0000

Final-Recipient: rfc822; bob@example.net
Action: failed
Status: 5.1.1
Remote-MTA: dns; mx.example.net
Diagnostic-Code: smtp; 550 5.1.1 No such user / Go away
Last-Attempt-Date: Mon, 23 Nov 2026 20:15:52 +0000

--=_ID
Content-Type: text/rfc822-headers

Received: from x
\tby y
From: alice@example.org
Message-ID: <1@example.org>

--=_ID--
";
    let id = MessageId::from_bytes([7; 16]).to_string();
    assert_eq!(
        case.compose().unwrap().replace("\r\n", "\n"),
        expected
            .replace("ID@", &format!("{id}@"))
            .replace("=_ID", &format!("=_{id}"))
    );
}

#[test]
fn several_recipients_are_in_one_report() {
    let until = Timestamp::from_secs(1_795_900_000);
    let no_route = Diagnosis::Reason("no connection to mx.example.com");
    let mut case = Case::new(
        "a@example.com",
        DeliveryAction::Delayed(until),
        "4.4.1",
        Some(no_route),
    )
    .and("b@example.net", DeliveryAction::Failed, "5.2.2", Some(REPLY))
    .and("never@example.net", DeliveryAction::Failed, "5.2.2", Some(REPLY))
    .notify(Notify::Never)
    .and("c@example.net", DeliveryAction::Delivered, "2.0.0", None)
    .notify(Notify::On(Occasions {
        success: true,
        ..Occasions::default()
    }))
    .original_recipient("rfc822;c+2Bold@example.net")
    .and("d@example.net", DeliveryAction::Delivered, "2.0.0", None);
    case.options.envelope_id = Some(EnvelopeId::parse(b"QQ+2B314159").unwrap());
    let report = case.compose().unwrap();
    assert!(report.contains("\r\nSubject: Your message could not be delivered\r\n"));
    let parts = case.parts();
    let text = &parts[0].1;
    let order = [
        "could not be delivered",
        "b@",
        "is full",
        "is not delivered yet",
        "a@",
        "Reason: no conn",
        "was delivered",
        "c@",
    ];
    let positions: Vec<_> = order.iter().map(|part| text.find(part).expect(part)).collect();
    assert!(positions.is_sorted(), "{text}");
    let status = &parts[1].1;
    for expected in [
        "Original-Envelope-Id: QQ+314159\r\n",
        "\r\n\r\nOriginal-Recipient: rfc822; c+old@example.net\r\nFinal-Recipient: rfc822; c@example.net\r\nAction: delivered\r\n",
        "Diagnostic-Code: x-angarium; no connection to mx.example.com\r\n",
        "Will-Retry-Until: Sat, 28 Nov 2026 21:06:40 +0000\r\n",
    ] {
        assert!(status.contains(expected), "{expected} is not in {status}");
    }
    assert_eq!(status.matches("Final-Recipient").count(), 3);
    assert!(!report.contains("never@") && !report.contains(" d@"));
}

#[test]
fn reports_are_sent_if_wanted() {
    let on = |success, failure, delay| {
        Some(Notify::On(Occasions {
            success,
            failure,
            delay,
        }))
    };
    let actions = [
        DeliveryAction::Failed,
        DeliveryAction::Delayed(Timestamp::EPOCH),
        DeliveryAction::Delivered,
        DeliveryAction::Relayed,
    ];
    for (notify, expected) in [
        (None, [true, true, false, false]),
        (Some(Notify::Never), [false; 4]),
        (on(true, false, false), [false, false, true, true]),
        (on(false, true, false), [true, false, false, false]),
        (on(false, false, true), [false, true, false, false]),
    ] {
        assert_eq!(
            actions.map(|action| action.is_wanted(notify)),
            expected,
            "{notify:?}"
        );
    }
    let case = Case::new("b@example.net", DeliveryAction::Delivered, "2.0.0", None);
    assert_eq!(case.compose(), None);
}

#[test]
fn other_characters_are_encoded() {
    let reply = Diagnosis::Reply {
        host: "mx\r\nAction: delivered",
        reply: "550 n\u{f6} \u{202e}\r\n\r\nFinal-Recipient: x",
    };
    let mut case = Case::new(
        "j\u{fc}r+x@b\u{fc}cher.example",
        DeliveryAction::Failed,
        "5.6.7",
        Some(reply),
    )
    .original_recipient("utf-8;\u{fc}\\x{2B}@b\u{fc}cher.example");
    case.original = "Subject: gr\u{fc}n\r\n\r\n".into();
    let parts = case.parts();
    assert!(
        parts[0].1.contains("    j\u{fc}r+x@b\u{fc}cher.example\r\n"),
        "{}",
        parts[0].1
    );
    assert!(
        parts[0].1.contains("550 n\u{f6} ?????Final-Recipient: x\r\n"),
        "{}",
        parts[0].1
    );
    for expected in [
        "Original-Recipient: utf-8; \\x{FC}\\x{2B}@b\\x{FC}cher.example\r\n",
        "Final-Recipient: utf-8; j\\x{FC}r\\x{2B}x@xn--bcher-kva.example\r\n",
        "Remote-MTA: dns; mx??Action: delivered\r\n",
        "Diagnostic-Code: smtp; 550 n? ?????Final-Recipient: x\r\n",
    ] {
        assert!(
            parts[1].1.contains(expected),
            "{expected} is not in {}",
            parts[1].1
        );
    }
    assert_eq!(
        parts[2],
        (
            "message/global-headers".to_owned(),
            "Subject: gr\u{fc}n\r\n".to_owned()
        )
    );
}

#[test]
fn the_original_is_returned_as_requested() {
    let mut case = Case::new("b@example.net", DeliveryAction::Failed, "5.0.0", None);
    let mut check = |original: &str, ret: Return, kind: &str, expected: &str| {
        (case.original, case.options.ret) = (original.into(), Some(ret));
        assert_eq!(
            case.parts()[2],
            (kind.to_owned(), expected.to_owned()),
            "{original:.100}"
        );
    };
    check(ORIGINAL, Return::Full, "message/rfc822", ORIGINAL);
    let header = ORIGINAL.strip_suffix("\r\ntext\r\n").unwrap();
    check(ORIGINAL, Return::Headers, "text/rfc822-headers", header);
    check(
        &format!("{ORIGINAL}\u{fc}"),
        Return::Full,
        "text/rfc822-headers",
        header,
    );
    check(
        "A: b\r\nC: cu",
        Return::Headers,
        "text/rfc822-headers",
        "A: b\r\n",
    );
    let long = format!("A: {}\r\n", "x".repeat(2000));
    check(&long, Return::Headers, "text/rfc822-headers", &long);
    check(
        &long.repeat(20),
        Return::Headers,
        "text/rfc822-headers",
        &long.repeat(16),
    );
}

#[test]
fn enhanced_codes_are_read() {
    for text in ["2.0.0", "5.1.10", "4.999.0"] {
        assert_eq!(text.parse::<EnhancedCode>().unwrap().to_string(), text);
    }
    for text in [
        "", "5", "5.1", "5.1.1.1", "3.0.0", "5.1.x", "5.+1.1", "5..1", "5.1000.1",
    ] {
        assert_eq!(text.parse::<EnhancedCode>(), Err(NotACode), "{text}");
    }
}
