//! Delivery reports, which quote a message and the reply of another server, and complaints.

use message::complaint::Complaint;
use message::dsn::{DeliveryAction, DeliveryReport, Diagnosis, EnhancedCode, RecipientReport};
use message::envelope::Return;
use message::{EmailAddress, MailOptions, MessageId, RecipientOptions, Structure, Timestamp};

use crate::bdat::has_bare_line_end;
use crate::corpus::{Octets, fuzz};

/// The input is both the message and the reply. Any server can take the report, and it has three parts.
#[test]
fn delivery_reports() {
    let address = EmailAddress::parse(b"alice@example.org").unwrap();
    fuzz("headers replies", |octets, _| {
        let recipient = RecipientReport {
            address: &address,
            options: &RecipientOptions::default(),
            action: DeliveryAction::Failed,
            status: EnhancedCode::new(5, 1, 1),
            diagnosis: Some(Diagnosis::Reply {
                host: "mx.example",
                reply: &String::from_utf8_lossy(octets),
            }),
            tried: None,
        };
        // The id is the boundary, and a sender cannot know it.
        let id = blake3::hash(octets);
        let report = DeliveryReport {
            id: MessageId::from_bytes(*id.as_bytes().first_chunk().unwrap()),
            at: Timestamp::EPOCH,
            host: &"example.org".parse().unwrap(),
            from: &address,
            to: &address,
            accepted: Timestamp::EPOCH,
            options: &MailOptions {
                ret: Some(Return::Full),
                ..MailOptions::default()
            },
            recipients: &[recipient],
            // The server accepts no message with a bare line end.
            original: if has_bare_line_end(octets) { b"" } else { octets },
            is_whole: true,
        };
        let text = Octets(report.compose().unwrap());
        assert!(
            text.0.is_ascii() && !text.0.contains(&0) && !has_bare_line_end(&text.0),
            "{text:?}"
        );
        assert!(
            text.0
                .split(|octet| *octet == b'\n')
                .all(|line| line.len() < 1000),
            "{text:?}"
        );
        assert_eq!(Structure::of(&text.0).children(0).count(), 3, "{text:?}");
    });
}

#[test]
fn complaints() {
    fuzz("content", |octets, _| {
        if let Some(complaint) = Complaint::parse(octets) {
            assert!(complaint.recipients.len() <= 100 && complaint.messages.len() <= 100);
        }
    });
}
