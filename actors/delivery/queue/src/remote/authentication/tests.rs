use fixture::Fixture;

use super::*;

const NOW: Timestamp = Timestamp::from_secs(1_800_000_000);
const GMAIL: &str = "alt1.gmail-smtp-in.l.google.com";

#[test]
fn a_server_speaks_only_for_its_own_site() {
    for (host, expected) in [
        (GMAIL, "google.com"),
        (
            "Hotmail-com.OLC.protection.outlook.com",
            "olc.protection.outlook.com",
        ),
        ("example-com.mail.protection.outlook.com", "outlook.com"),
        ("mx.notgoogle.com", "notgoogle.com"),
        ("google.com.a.b.example.net", "example.net"),
    ] {
        assert_eq!(site_name(host), expected);
    }
}

#[test]
fn saved_names_keep_their_meaning() {
    for (saved, cause, subject) in [
        ("google.com spf example.org", RefusalCause::Spf, "example.org"),
        ("google.com dkim example.org", RefusalCause::Dkim, "example.org"),
        (
            "google.com spf+dkim example.org",
            RefusalCause::SpfAndDkim,
            "example.org",
        ),
        ("google.com dmarc example.org", RefusalCause::Dmarc, "example.org"),
        (
            "google.com author example.org",
            RefusalCause::UnverifiedAuthor,
            "example.org",
        ),
        (
            "google.com ptr 2001:db8::1",
            RefusalCause::ReverseName,
            "2001:db8::1",
        ),
    ] {
        let refusal = AuthenticationRefusal::from_saved_record(saved, SiteLimit::default()).unwrap();
        assert_eq!((refusal.cause, refusal.subject.as_str()), (cause, subject));
        assert_eq!(record_name("google.com", cause, subject), saved);
    }
}

#[tokio::test]
async fn an_address_is_avoided_for_an_hour_and_shown_for_three_days() {
    let fixture = Fixture::new().await;
    let (cause, address) = (RefusalCause::ReverseName, "2001:db8::1");
    let first = AuthenticationRefusals::default();
    assert!(
        first
            .record_refusal(&fixture.node, GMAIL, cause, address, "550", NOW)
            .await
    );
    assert!(
        !first
            .record_refusal(&fixture.node, GMAIL, cause, address, "550", NOW)
            .await
    );

    let restarted = AuthenticationRefusals::default();
    restarted.load(&fixture.node).await.unwrap();
    let holds = |host, minutes| {
        restarted.was_refused_recently(host, cause, address, NOW + Duration::from_mins(minutes))
    };
    assert!(holds("smtp.google.com", 59));
    assert!(!holds("smtp.google.com", 60));
    assert!(!holds("mx.example.net", 0));

    let view = fixture.store.snapshot();
    let shown = |hours| current_refusals(&view, NOW + Duration::from_hours(hours)).unwrap();
    assert_eq!((shown(71).len(), shown(72).len()), (1, 0));
}
