use std::collections::BTreeSet;

use proptest::{prelude::*, test_runner::RngSeed};

use super::*;

const CLEAN: [&str; 7] = [
    "Received: from mail.sender.example (mail.sender.example [192.0.2.1]) by mx.example.org for <reader.one@example.org>; \
     Mon, 5 Jan 2026 09:00:05 +0000",
    "Authentication-Results: mx.example.org; spf=pass smtp.mailfrom=sender.example",
    "From: Sam Sender <sam@sender.example>",
    "To: reader.one@example.org",
    "Subject: Minutes of Monday",
    "Date: Mon, 5 Jan 2026 09:00:00 +0000",
    "Content-Type: text/plain; charset=utf-8",
];
const UNPROVEN: &str = "Authentication-Results: mx.example.org; spf=none";
const HTML: &str = "Content-Type: text/html";

/// A good message in which these fields replace those of the same name.
fn message(fields: &[&str], text: &str) -> String {
    let is_kept = |clean: &&str| {
        !fields
            .iter()
            .any(|field| field.split(':').next() == clean.split(':').next())
    };
    let header = Vec::from_iter(CLEAN.into_iter().filter(is_kept).chain(fields.iter().copied()));
    format!("{}\n\n{text}\n", header.join("\n"))
}

fn report(fields: &[&str], text: &str) -> Report {
    report_of_file(message(fields, text).as_bytes())
}

fn names(fields: &[&str], text: &str) -> String {
    Vec::from_iter(report(fields, text).signals.iter().map(|signal| signal.name())).join(" ")
}

fn with_file(name: &str, content: &str) -> Report {
    let text = format!(
        "--b\n\nSee the file.\n--b\nContent-Type: application/octet-stream; name=\"{name}\"\nContent-Transfer-Encoding: base64\n\n\
         {content}\n--b--"
    );
    report(&["Content-Type: multipart/mixed; boundary=b"], &text)
}

/// The signals of each case, its header fields and its text.
#[rustfmt::skip]
const CASES: &[(&str, &[&str], &str)] = &[
    ("", &[], "Here they are."),
    ("no-reverse-name", &["Received: from a.example (unknown [192.0.2.1]) by mx"], ""),
    ("dial-up-name no-proof", &["Received: from a.example (1-2-0-192.isp.example [192.0.2.1]) by mx", UNPROVEN], ""),
    ("bad-greeting", &["Received: from User (a.example [192.0.2.1]) by mx"], ""),
    ("no-proof spf-failure", &["Authentication-Results: mx; spf=softfail"], ""),
    ("no-author", &["From: Sam"], ""),
    ("bad-date", &["Date: Mon, 5 Jan 2015 09:00:00 +0000"], ""),
    ("hidden-recipients", &["To: undisclosed-recipients:;"], ""),
    ("foreign-free-mail", &["From: Sam <sam@gmail.com>"], ""),
    ("foreign-free-mail nameless-free-mail", &["From: sam@gmail.com"], ""),
    ("reply-elsewhere", &["Reply-To: sam@other.example"], ""),
    ("reply-to-free-mail", &["Reply-To: sam@yahoo.co.uk"], ""),
    ("borrowed-brand", &["From: PayPal Service <sam@sender.example>"], ""),
    ("forged-brand", &["From: Service <service@paypal.com>"], ""),
    ("cheap-domain", &["From: Sam <sam@sender.icu>"], ""),
    ("name-in-capitals", &["From: SAMUEL SENDER <sam@sender.example>"], ""),
    ("title-in-name", &["From: Barrister Sam <sam@sender.example>"], ""),
    ("address-in-name", &["From: \"help@bank.example\" <sam@sender.example>"], ""),
    ("obsolete-program", &["X-Mailer: Microsoft Outlook Express 6.00"], ""),
    ("high-priority", &["X-Priority: 1 (Highest)"], ""),
    ("no-subject", &["Subject:"], ""),
    ("false-reply", &["Subject: Re: Minutes"], ""),
    ("subject-in-capitals", &["Subject: MINUTES OF MONDAY"], ""),
    ("subject-shouts", &["Subject: Minutes!!"], ""),
    ("subject-greets", &["Subject: Good day"], ""),
    ("subject-urges", &["Subject: =?utf-8?q?Derni=C3=A8re_chance=2C_r=C3=A9pondez?="], ""),
    ("subject-of-trade", &["Subject: Orden de compra 7"], ""),
    ("no-proof subject-of-payment", &["Subject: Ihre Rechnung", UNPROVEN], ""),
    ("name-as-subject", &["Subject: Sam Sender"], ""),
    ("recipient-in-subject", &["Subject: Notice for reader.one@example.org"], ""),
    ("greets-nobody", &[], "Lieber Freund,"),
    ("millions", &[], "It is US$ 4,500,000.00 in all."),
    ("short-html", &[HTML], "<p>Look</p>"),
    ("other-free-mailbox", &[], "Write to agent7@hotmail.com."),
    ("messenger", &[], "Call me on WhatsApp."),
    ("fortune", &[], "Vous êtes le plus proche parent."),
    ("plea", &[], "Es estrictamente confidencial."),
    ("deal", &[], "Brauchen Sie einen Kredit?"),
    ("order", &[], "See the swift copy."),
    ("prize", &[], "You are our l\u{200b}ucky winner."),
    ("account-threat", &[], "Your ACCOUNT will be\nsuspended."),
    ("extortion", &[], "Pay to my bitcoin wallet."),
    ("drugs", &[], "All sans ordonnance."),
    ("leads", &[], "We sell the attendee list."),
    ("dating", &[], "Soy soltera."),
    ("personal-data", &[], "Send your marital status."),
    ("fortune many-phrases", &[], "My late husband left the sum of all to his next of kin."),
    ("recipient-in-link", &[], "https://login.example/#reader.one%40example.org"),
    ("short-html misleading-link", &[HTML], "<a href=\"https://thief.example/\">https://bank.example</a>"),
    ("link-to-address", &[], "http://198.51.100.7/login"),
    ("anonymous-link", &[], "https://bit.ly/abc"),
    // What good mail does.
    ("", &["Subject: Ihre Rechnung"], ""),
    ("", &["Subject: Re: URGENT MINUTES", "In-Reply-To: <1@example.org>"], "Yes.\n> you have won"),
    ("", &["To: talk@lists.example", "Reply-To: talk@lists.example", "List-Post: <mailto:talk@lists.example>", UNPROVEN], ""),
    ("", &["List-Unsubscribe: <https://a.example/u>", "Reply-To: a@agency.example"], "We raised $5 million. https://bit.ly/abc"),
    ("", &["Received: from printer (unknown [192.168.1.9]) by mx"], "Your scan."),
];

#[test]
fn each_signal_is_found_and_no_other() {
    let mut seen = BTreeSet::new();
    for (wanted, fields, text) in CASES {
        assert_eq!(names(fields, text), *wanted, "{fields:?} {text:?}");
        seen.extend(report(fields, text).signals);
    }

    seen.extend(with_file("a.rar", "UmFyIQ==").signals);
    let unseen = Signal::ALL
        .iter()
        .filter(|signal| !seen.contains(signal) && !signal.is_warning());
    assert_eq!(unseen.copied().next(), None);
}

#[test]
fn dangerous_attachments_are_marked() {
    // The beginning of a program, and of zip archives with an encrypted file and with a plain one.
    let [program, encrypted, plain] = ["TVqQAAMA", "UEsDBBQAAQAIAA==", "UEsDBBQAAAAIAA=="];
    for (name, content, is_dangerous) in [
        ("invoice.pdf.exe", "", true),
        ("Invoice.DOCM", "", true),
        ("invoice.pdf.zip", plain, true),
        ("invoice.iso .", "", true),
        ("invoice.pdf", program, true),
        ("invoice.zip", encrypted, true),
        ("photos.zip", plain, false),
        ("invoice.docx", plain, false),
        ("ATT00001.htm", "", false),
    ] {
        assert_eq!(with_file(name, content).has_warning(), is_dangerous, "{name}");
    }
}

#[test]
fn no_signal_suffices_alone_and_neither_do_client_and_form() {
    let formal = Report {
        signals: Signal::ALL
            .iter()
            .copied()
            .filter(|signal| signal.is_formal())
            .collect(),
        ..Report::default()
    };
    assert!(formal.points() < Points::JUNK);

    for signal in Signal::ALL {
        assert!(
            (Points::tenths(1)..Points::JUNK).contains(&signal.points()),
            "{signal:?}"
        );
        assert!(
            signal.sentence().is_ascii() && !signal.sentence().contains(['(', ')', ';']),
            "{signal:?}"
        );
    }
}

#[test]
fn the_field_is_read_back_and_stays_short() {
    let all = Report {
        signals: Signal::ALL.iter().copied().collect(),
        listings: vec![("block".to_owned(), Points::tenths(40))],
        is_author_proven: true,
        is_newsletter: true,
    };
    assert_eq!(Report::of_fields(all.field().as_bytes()).as_ref(), Some(&all));
    assert!(all.field().len() < 2500);
    assert_eq!(
        Report::of_fields(b"Subject: X-Angarium-Signals: points=9\r\n"),
        None
    );
}

#[test]
fn a_file_as_people_save_it_has_the_same_signals() {
    let clean = message(&["Subject: Good day"], "Dear friend,\nyou have won.");
    let wanted = report_of_file(clean.as_bytes());
    assert_eq!(wanted.signals.len(), 3);

    for saved in [
        clean.replace('\n', "\r\n"),
        format!("\u{feff}{clean}"),
        format!("From sam Mon Jan  5 09:00:00 2026\n{clean}"),
    ] {
        assert_eq!(report_of_file(saved.as_bytes()), wanted, "{saved:?}");
    }
}

#[test]
fn domains_that_look_alike_are_told_from_relatives() {
    for other in [
        "exarnple.org",
        "examp1e.org",
        "exampel.org",
        "mail.exmple.org",
        "ex\u{430}mple.org",
    ] {
        assert!(looks_like(other, "example.org"), "{other}");
    }
    for other in ["example.org", "news.example.org", "example.com", "sample.net", ""] {
        assert!(!looks_like(other, "example.org"), "{other}");
    }
    assert!(!looks_like("abd.org", "abc.org"));
}

#[test]
fn a_preview_has_no_markup_links_or_controls() {
    let subject = "Subject: =?utf-8?q?Open=1B[2J_=E2=80=AEwww.thief.example?=";
    let text = "<script>steal()</script><p>Go to\nhttps://thief.example/a now.</p><img src=\"https://thief.example/i\">";
    let preview = letter_of_file(message(&[subject, HTML], text).as_bytes()).preview();

    assert_eq!(preview.author, "Sam Sender <sam@sender.example>");
    assert_eq!(preview.subject, "Open[2J www[.]thief[.]example");
    assert_eq!(preview.text, "Go to https[:]//thief[.]example/a now.");
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(59), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_text_is_examined(
        field in "(From|To|Subject|Reply-To|Date|Received): (from |[ <>@.\"(\\[\\]é€a1])*",
        text in "(https://|href=|[ <>@.$é€\u{202e}a0/]|000|million)*",
        is_html: bool,
    ) {
        let file = message(&[&field, if is_html { HTML } else { "X: y" }], &text);
        let report = report_of_file(file.as_bytes());
        prop_assert_eq!(Report::of_fields(report.field().as_bytes()), Some(report));

        let letter = letter_of_file(file.as_bytes());
        prop_assert!(letter.linked_sites(3).len() <= 3 && !letter.preview().text.contains("://"));
    }
}
