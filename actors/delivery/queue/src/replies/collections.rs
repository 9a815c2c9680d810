//! A test that compares our classification of refusals with public data sets of SMTP replies, which are not in the repository.
//! "Replies of other servers" in `docs/reference/smtp.md` says how to run the test.

use std::{
    collections::{BTreeMap, HashSet},
    env, fs,
    path::Path,
};

use directory::suppressions::is_for_good;
use serde_json::Value;
use smtp::client::{ClientPhase, ReplyReader};

use super::{Scope, classify_refusal, tests::assert_known_words_stand_for};

/// Writes `readings.tsv`, with our classification and the reply on each line. If there is a corrected copy of that file named
/// `labels.tsv`, compares the two.
#[test]
#[ignore = "needs checkouts of the public collections in the directory REPLY_COLLECTIONS"]
fn compare_with_public_collections() {
    let directory = env::var("REPLY_COLLECTIONS").unwrap();
    let directory = Path::new(&directory);

    let mut replies = documented_replies(&directory.join("smtp-codes/data/codes"));
    replies.extend(documented_replies(
        &directory.join("smtp-field-manual/data/codes"),
    ));
    replies.extend(quoted_replies(&directory.join("set-of-emails/maildir/bsd")));
    let readings = BTreeMap::from_iter(distinct_error_replies(&replies).into_iter().map(|reply| {
        let reading = classify_as_label(&reply);
        (reply, reading)
    }));
    assert!(!readings.is_empty(), "the collections have no replies");

    let lines = readings
        .iter()
        .map(|(reply, reading)| format!("{reading}\t{reply}\n"));
    fs::write(directory.join("readings.tsv"), String::from_iter(lines)).unwrap();

    let labels = directory.join("labels.tsv");
    if labels.exists() {
        print_comparison(&readings, &fs::read_to_string(labels).unwrap());
    } else {
        println!(
            "{} replies are in readings.tsv; without labels.tsv nothing is compared",
            readings.len()
        );
    }
}

fn print_comparison(readings: &BTreeMap<String, &str>, labels: &str) {
    let mut wrong = Vec::new();
    for line in labels.lines() {
        let (label, reply) = line.split_once('\t').unwrap();
        let reading = *readings.get(reply).expect(reply);
        if reading != label {
            println!("{reading}, but labelled {label}: {reply:.200}");
            wrong.push(reading);
        }
    }

    let total = labels.lines().count();
    let wrongly = |reading: &str| wrong.iter().filter(|found| **found == reading).count();
    println!(
        "{} of {total} right, {} wrong suppressions, {} wrongly blamed on the server's address",
        total - wrong.len(),
        wrongly("suppress"),
        wrongly("address"),
    );
}

/// Classifies an SMTP error reply from the public test data, and returns the label for `readings.tsv`: "address" if the reply
/// blames our server's IP address, "wait" if delivery is retried, "suppress" if the mail bounces and the recipient goes on the
/// suppression list, and "bounce" for any other permanent failure. The test data does not say which command was refused, so RCPT is
/// assumed.
fn classify_as_label(reply: &str) -> &'static str {
    // The public test data has joined multi-line replies into one line, keeping each line's code. Remove the repeated codes.
    let (code, text) = reply.split_at(3);
    let text = text.replace(&format!(" {code}-"), " ");
    let line = format!("{code} {}\r\n", text.trim_start_matches([' ', '-']));
    let (_, reply) = ReplyReader::default().receive(line.as_bytes()).unwrap();
    let reply = reply.unwrap();
    assert_known_words_stand_for(&reply);

    let judgement = classify_refusal(ClientPhase::Recipient, &reply, true);
    if judgement.scope == Scope::ServerAddress {
        "address"
    } else if judgement.status.class == 4 {
        "wait"
    } else if is_for_good(judgement.status) {
        "suppress"
    } else {
        "bounce"
    }
}

/// Returns the replies that begin with an error code, each on one line. Of replies that differ only in addresses, links and
/// numbers, only the first is kept.
fn distinct_error_replies(replies: &[String]) -> Vec<String> {
    let mut seen = HashSet::new();
    let mut kept = Vec::new();
    for reply in replies {
        let reply = match reply.split_once(';') {
            Some((kind, rest)) if kind.trim().eq_ignore_ascii_case("smtp") => rest,
            _ => reply,
        };
        let reply = Vec::from_iter(reply.split_whitespace()).join(" ");
        let code = reply.get(..3).and_then(|code| code.parse::<u16>().ok());
        if !code.is_some_and(|code| (400..600).contains(&code)) {
            continue;
        }

        let is_variable = |letter: char| letter.is_ascii_digit() || matches!(letter, '@' | '/');
        let words = reply
            .split(' ')
            .filter(|word| !word.contains(is_variable) && !word.contains("x.x"));
        let letters = String::from_iter(words.flat_map(str::chars).filter(char::is_ascii_alphabetic));
        let status = reply
            .split([' ', '-', ':', '#'])
            .take(3)
            .find_map(|word| word.parse::<message::dsn::EnhancedCode>().ok());
        if seen.insert((code, status, letters.to_ascii_lowercase())) {
            kept.push(reply);
        }
    }
    kept
}

/// Reads the replies from a directory of JSON files. Each file lists providers, each with its responses.
fn documented_replies(directory: &Path) -> Vec<String> {
    let mut replies = Vec::new();
    for text in texts_in(directory) {
        let file: Value = serde_json::from_str(&text).unwrap();
        for provider in file["providers"].as_array().unwrap() {
            for entry in provider["responses"].as_array().unwrap() {
                replies.push(entry["response"].as_str().unwrap().to_owned());
            }
        }
    }
    replies
}

/// Reads the SMTP replies from the Diagnostic-Code fields of the bounce messages in a directory.
fn quoted_replies(directory: &Path) -> Vec<String> {
    let mut replies = Vec::new();
    for text in texts_in(directory) {
        let unfolded = text.replace('\r', "").replace("\n ", " ").replace("\n\t", " ");
        for (name, value) in unfolded.lines().filter_map(|line| line.split_once(':')) {
            let is_smtp = value.trim_start().to_ascii_lowercase().starts_with("smtp");
            if name.eq_ignore_ascii_case("diagnostic-code") && is_smtp {
                replies.push(value.to_owned());
            }
        }
    }
    replies
}

/// Reads the contents of all files in a directory, sorted by file name.
fn texts_in(directory: &Path) -> Vec<String> {
    let mut paths = Vec::from_iter(
        fs::read_dir(directory)
            .unwrap()
            .map(|entry| entry.unwrap().path()),
    );
    paths.sort();

    let contents = paths.iter().map(|path| fs::read(path).unwrap());
    contents
        .map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
        .collect()
}
