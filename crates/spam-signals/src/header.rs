//! The signals of the sender, the subject and the other header fields.

use std::time::Duration;

use search::decode;

use crate::{
    Arrival, Letter, Report, Signal, domains, is_same_site,
    phrases::{self, GREETINGS, plain_words},
};

/// How far Date may be before the arrival, as after a long time in a queue, and after it.
const MAX_AGE: Duration = Duration::from_hours(5 * 24);
const MAX_ADVANCE: Duration = Duration::from_hours(24);

/// Companies whose names fraud borrows, and a part that all their domains have.
const BRANDS: &[(&str, &str)] = &[
    ("amazon", "amazon"),
    ("apple id", "apple"),
    ("american express", "express"),
    ("bank of america", "bankofamerica"),
    ("coca cola", "cola"),
    ("dhl", "dhl"),
    ("docusign", "docusign"),
    ("dropbox", "dropbox"),
    ("fedex", "fedex"),
    ("hsbc", "hsbc"),
    ("maersk", "maersk"),
    ("mastercard", "mastercard"),
    ("mcafee", "mcafee"),
    ("netflix", "netflix"),
    ("office 365", "microsoft"),
    ("paypal", "paypal"),
    ("rakuten", "rakuten"),
    ("usps", "usps"),
    ("western union", "westernunion"),
    ("wetransfer", "wetransfer"),
];

const TITLES: [&str; 13] = [
    "barr",
    "barrister",
    "capt",
    "engr",
    "madam",
    "miss",
    "mme",
    "mr",
    "mrs",
    "ms",
    "pastor",
    "rev",
    "sgt",
];

/// The names of obsolete mail clients, in lower case. Bulk mailers still claim to be these.
const OBSOLETE_PROGRAMS: [&str; 9] = [
    "outlook express",
    "microsoft outlook imo",
    "microsoft outlook, build",
    "microsoft office outlook 11",
    "microsoft office outlook, build",
    "foxmail 4",
    "foxmail 5",
    "foxmail 6",
    "the bat! (v1",
];

pub(crate) fn examine(letter: &Letter, arrival: &Arrival, report: &mut Report) {
    examine_form(letter, arrival, report);
    // Mail systems write reports in their own way, with the subject of the returned message.
    if !letter.is_report {
        examine_sender(letter, arrival, report);
        examine_subject(letter, arrival, report);
    }
}

fn examine_form(letter: &Letter, arrival: &Arrival, report: &mut Report) {
    report.add_if(!letter.author_domain().contains('.'), Signal::NoAuthor);

    let is_visible = |address: &str| address.contains('@') && address != letter.author.address;
    let has_recipient = letter
        .recipients
        .iter()
        .any(|to| is_visible(&to.address) || arrival.recipients.contains(&to.address));
    report.add_if(
        !has_recipient && !letter.is_discussion(),
        Signal::HiddenRecipients,
    );

    let date = letter
        .field("date")
        .and_then(|date| decode::date(date.as_bytes()));
    let is_plausible = |sent: i64| {
        let seconds = |duration: Duration| duration.as_secs() as i64;
        arrival.at.is_none_or(|at| {
            (-seconds(MAX_ADVANCE)..seconds(MAX_AGE)).contains(&(at.as_secs() as i64 - sent))
        })
    };
    report.add_if(!date.is_some_and(|date| is_plausible(date.utc)), Signal::BadDate);
}

fn examine_sender(letter: &Letter, arrival: &Arrival, report: &mut Report) {
    let author = &letter.author;
    let domain = author.domain();
    report.add_if(domains::has_cheap_ending(domain), Signal::CheapDomain);
    let is_nameless = author.name.is_empty() && !letter.is_reply();
    report.add_if(
        is_nameless && domains::is_free_mail(domain),
        Signal::NamelessFreeMail,
    );

    // Lists, and forms that write to the owner of a site, ask for replies to somebody else.
    let others = letter
        .reply_to
        .iter()
        .filter(|to| to.address != author.address && !letter.is_discussion());
    for to in others.filter(|to| letter.recipients.iter().all(|other| other.address != to.address)) {
        if domains::is_free_mail(to.domain()) {
            report.signals.insert(Signal::ReplyToFreeMail);
        } else {
            let is_elsewhere = domains::label(to.domain()) != domains::label(domain);
            report.add_if(is_elsewhere && !letter.is_newsletter(), Signal::ReplyElsewhere);
        }
    }

    let words = plain_words(&author.name);
    let is_borrowed = |(brand, part): &(&str, &str)| {
        let is_theirs = domains::label(domain).contains(part) && !arrival.lacks_proof_of(domain);
        words.contains(&format!(" {brand} ")) && !is_theirs
    };
    report.add_if(BRANDS.iter().any(is_borrowed), Signal::BorrowedBrand);
    let is_of_brand = BRANDS.iter().any(|(_, part)| domains::label(domain) == *part);
    report.add_if(
        is_of_brand && arrival.lacks_proof_of(domain) && !letter.is_discussion(),
        Signal::ForgedBrand,
    );
    report.add_if(
        author.name.contains(' ') && is_in_capitals(&author.name),
        Signal::NameInCapitals,
    );
    report.add_if(
        words
            .split_whitespace()
            .next()
            .is_some_and(|first| TITLES.contains(&first)),
        Signal::TitleInName,
    );

    let shown = author.name.to_lowercase();
    let shown = shown.rsplit_once('@').map(|(_, rest)| {
        rest.split(|it: char| !it.is_alphanumeric() && !".-".contains(it))
            .next()
    });
    let is_other = shown
        .flatten()
        .is_some_and(|shown| shown.contains('.') && !is_same_site(shown, domain));
    report.add_if(is_other && !letter.is_discussion(), Signal::AddressInName);

    let program = letter
        .field("x-mailer")
        .or(letter.field("user-agent"))
        .unwrap_or_default()
        .to_lowercase();
    report.add_if(
        OBSOLETE_PROGRAMS.iter().any(|old| program.contains(old)),
        Signal::ObsoleteProgram,
    );

    let is_high = |name| {
        letter
            .field(name)
            .is_some_and(|value| value.starts_with('1') || value.eq_ignore_ascii_case("high"))
    };
    report.add_if(
        ["x-priority", "x-msmail-priority", "importance"]
            .into_iter()
            .any(is_high),
        Signal::HighPriority,
    );
}

fn examine_subject(letter: &Letter, arrival: &Arrival, report: &mut Report) {
    let subject = &letter.subject;
    let all_words = plain_words(subject);
    let words = Vec::from_iter(
        all_words
            .split_whitespace()
            .skip_while(|word| ["re", "fw", "fwd", "aw"].contains(word)),
    );
    report.add_if(words.is_empty() && !letter.is_reply(), Signal::NoSubject);

    let lower = format!("{subject} {}", letter.author.name).to_lowercase();
    let is_named = |to: &String| {
        let (local, domain) = to.rsplit_once('@').unwrap_or_default();
        let poses_as_own = letter.author.name.to_lowercase().contains(domain)
            && !is_same_site(domain, letter.author_domain());
        // A local part counts only if it is long and has punctuation, because a plain word is often just the recipient's first name.
        poses_as_own
            || lower.contains(to.as_str())
            || local.len() > 5 && local.contains(['.', '-', '_']) && subject.starts_with(local)
    };
    report.add_if(
        arrival.recipients.iter().any(is_named),
        Signal::RecipientInSubject,
    );

    // The subject of a reply was written by somebody else, so the following checks do not apply.
    if letter.is_reply() {
        return;
    }
    report.add_if(
        all_words.starts_with(" re ") && letter.field("thread-index").is_none(),
        Signal::FalseReply,
    );
    report.add_if(is_in_capitals(subject), Signal::SubjectInCapitals);
    report.add_if(
        subject.contains("!!") || subject.contains("     "),
        Signal::SubjectShouts,
    );
    report.add_if(
        !words.is_empty()
            && words
                .iter()
                .all(|word| GREETINGS.split(' ').any(|known| known == *word)),
        Signal::SubjectGreets,
    );
    report.add_if(
        words.len() > 1 && all_words == plain_words(&letter.author.name),
        Signal::NameAsSubject,
    );

    // Honest shops write of payments, too, but they prove who they are.
    let is_unproven = arrival.lacks_proof_of(letter.author_domain());
    let found = phrases::in_subject(&all_words).into_iter();
    report
        .signals
        .extend(found.filter(|signal| is_unproven || *signal != Signal::SubjectOfPayment));
    report.signals.extend(phrases::in_greeting(&all_words));
}

/// Whether a text has several words' worth of letters, and all in upper case.
fn is_in_capitals(text: &str) -> bool {
    let capitals = text.chars().filter(|it| it.is_uppercase()).count();
    capitals >= 8 && 2 * capitals > text.chars().count() && !text.contains(char::is_lowercase)
}
