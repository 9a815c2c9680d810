//! The signals of the text.

use memchr::{memchr_iter, memmem};

use crate::{
    Letter, Report, Signal, domains,
    phrases::{self, plain_words},
};

/// The most bytes of the text that are searched. Fraud comes to its point early, and long good texts have more phrases by chance.
const MAX_TEXT: usize = 8 << 10;
/// How many bytes at the beginning of the text are searched for a greeting.
const GREETING_OCTETS: usize = 200;
/// A text with fewer visible characters than this counts as short.
const SHORT: usize = 700;
/// The number of distinct fraud phrases from which a text counts as having many.
const MANY_PHRASES: usize = 3;

const CURRENCIES: [&str; 14] = [
    "usd", "us", "dollar", "dollars", "dolares", "euro", "euros", "eur", "pounds", "gbp", "united", "$", "€",
    "£",
];

pub(crate) fn examine(letter: &Letter, report: &mut Report) {
    let text = letter.text.trim_start();
    let text = text.split_at(text.floor_char_boundary(MAX_TEXT)).0;
    let words = plain_words(text);

    let greeting = words.split_at(words.floor_char_boundary(GREETING_OCTETS)).0;
    report.signals.extend(phrases::in_greeting(greeting));
    let found = phrases::in_text(&words);
    report.add_if(found.len() >= MANY_PHRASES, Signal::ManyPhrases);
    report.signals.extend(found);

    // Skip these signals for newsletters, which often report on large sums of money, and give contact addresses.
    if !letter.is_newsletter() {
        report.add_if(has_millions(&words), Signal::Millions);
        report.add_if(
            !letter.is_reply() && names_other_free_mailbox(letter, text),
            Signal::OtherFreeMailbox,
        );
    }
    let is_only_html = !letter.html.is_empty() && !letter.has_plain_text;
    report.add_if(
        is_only_html && !letter.is_reply() && letter.is_shorter_than(SHORT),
        Signal::ShortHtml,
    );
}

/// Whether the normalised words name a sum of millions, such as `$ 4 5 million`, `10 500 000 usd` or `usd 8m`.
fn has_millions(words: &str) -> bool {
    // Splitting into words is slow, and few texts name any currency.
    if !CURRENCIES
        .iter()
        .any(|currency| memmem::find(words.as_bytes(), format!(" {currency} ").as_bytes()).is_some())
    {
        return false;
    }

    let words = Vec::from_iter(words.split_ascii_whitespace());
    let is_number = |word: &str| word.starts_with(|it: char| it.is_ascii_digit());

    words.iter().enumerate().any(|(index, word)| {
        let before = words.get(index.saturating_sub(4)..index).unwrap_or_default();
        let unit = word.trim_start_matches(|it: char| it.is_ascii_digit());
        let is_written_out = *word == "000" && matches!(before, [.., first, middle] if is_number(first) && middle.len() == 3 && is_number(middle));
        let is_million = unit.starts_with("million") || unit.starts_with("millon") || unit == "m" && is_number(word);

        (is_written_out || is_million) && before.iter().chain(words.iter().skip(index + 1).take(2)).any(|near| CURRENCIES.contains(near))
    })
}

fn names_other_free_mailbox(letter: &Letter, text: &str) -> bool {
    let is_in_address = |octet: &&u8| octet.is_ascii_alphanumeric() || b"._-+".contains(octet);
    memchr_iter(b'@', text.as_bytes()).any(|at| {
        let (before, after) = text.split_at(at);
        let start = at - before.as_bytes().iter().rev().take_while(is_in_address).count();
        let end = at + 1 + after.as_bytes().iter().skip(1).take_while(is_in_address).count();
        let address = text
            .get(start..end)
            .unwrap_or_default()
            .trim_end_matches('.')
            .to_ascii_lowercase();

        // Ignore addresses that the header names too. Reply-To has a signal of its own, and a website's contact form names its
        // visitor in both places.
        let mut named = letter
            .recipients
            .iter()
            .chain(&letter.reply_to)
            .chain([&letter.author]);
        let is_in_header = named.any(|mailbox| mailbox.address == address);
        // Patches credit people as `Name <address>`.
        let is_credit = before.get(..start).is_some_and(|before| before.ends_with(" <"));
        !is_in_header
            && !is_credit
            && address
                .split_once('@')
                .is_some_and(|(_, domain)| domains::is_free_mail(domain))
    })
}
