//! Recognises the notices that stand before the text of a message: a gateway's warning of an external sender, and a newsletter's
//! reason for writing. A preview leaves them out only at the start, so a person can still write the same words further down.
//!
//! The phrases are in lower case and separated by commas, and they spell "e-mail" as "email".

use std::sync::LazyLock;

use crate::html::{CELL, LINK_END, LINK_START};

/// Words that may stand before a warning.
const ALARMS: &str = "caution,warning,attention,notice,achtung,vorsicht,warnung,precaución,atención";
/// Labels that count as a warning if punctuation or the end of the paragraph follows them.
const LABELS: &str = "external,external email,external mail,external message,external sender,externe email,externer absender,\
    email externe,expéditeur externe,correo externo";
/// The beginnings of warnings about external senders that are whole sentences.
const WARNINGS: &str = "you don't often get email from,some people who received this message don't often get email from,\
    this email originated from outside,this email originated outside,this message originated from outside,\
    this message originated outside,this email is from an external,this message is from an external,this is an external email,\
    this email was sent from outside,this message came from outside,this email came from outside,\
    sie erhalten nicht oft emails von,sie erhalten nicht häufig emails von,diese email stammt von außerhalb,\
    diese email stammt von einem externen,vous ne recevez pas souvent de courriers de,\
    vous n'obtenez pas souvent d'email à partir de,no suele recibir correo electrónico de";
/// How the advice begins that may follow a warning in a paragraph of its own.
const ADVICE: &str = "do not click,don't click,do not open,please do not click,use caution,learn why this is important,klicken sie nicht";

/// How a newsletter's reason for writing begins.
const REASONS: &str = "you are receiving this,you're receiving this,you received this email because,you have received this email because,\
    sie erhalten diese email,sie erhalten diesen newsletter,du erhältst diese email,vous recevez cet email,vous recevez ce message,\
    recibes este correo,has recibido este correo";
/// Parts of words that mark a reason of several sentences as a newsletter's. A person's next sentence is the point of the message.
const SUBSCRIPTION: &str =
    "subscri,signed up,opted in,opt out,newsletter,abmeld,abbestell,abonn,désinscri,suscri";

/// The lengths, in characters, at which a line of plain text may have been wrapped because the next word did not fit.
const FULL_LINE: std::ops::RangeInclusive<usize> = 60..=80;
/// The most lines that a notice may have.
const MAX_LINES: usize = 8;

/// Whether a paragraph may go on in the next line.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wrapping {
    /// HTML: each line is a paragraph.
    None,
    /// Plain text: the sender may have wrapped a paragraph over several lines.
    BySender,
}

/// The lines after the notice with which `lines` begin; `None` if they begin with something else.
pub(crate) fn skip<'a, 't>(lines: &'a [&'t str], wrapping: Wrapping) -> Option<&'a [&'t str]> {
    if !may_begin_notice(lines.first()?) {
        return None;
    }

    let (paragraph, rest) = first_paragraph(lines, wrapping)?;
    if is_reason(&paragraph) {
        return Some(rest);
    }
    if !is_warning(&paragraph) {
        return None;
    }

    let blank_lines = rest.iter().take_while(|line| line.is_empty()).count();
    match first_paragraph(rest.get(blank_lines..)?, wrapping) {
        Some((next, after_advice)) if begins_with_any(&next, ADVICE) || is_warning(&next) => {
            Some(after_advice)
        }
        _ => Some(rest),
    }
}

/// Whether the first letters of a line leave it open that a notice begins there. For most messages they do not, which saves
/// normalising the paragraph.
fn may_begin_notice(line: &str) -> bool {
    static BEGINNINGS: LazyLock<Vec<[u8; 3]>> = LazyLock::new(|| {
        let lists = [ALARMS, LABELS, WARNINGS, REASONS];
        let phrases = lists.into_iter().flat_map(|list| list.split(','));
        phrases
            .filter_map(|phrase| phrase.as_bytes().first_chunk().copied())
            .collect()
    });

    // Normalising changes only the case of ASCII letters, but it may replace or remove other characters.
    match from_first_word(line).as_bytes().first_chunk::<3>() {
        Some(letters) if letters.iter().all(u8::is_ascii_alphabetic) => {
            BEGINNINGS.contains(&letters.map(|letter| letter.to_ascii_lowercase()))
        }
        _ => true,
    }
}

/// The first paragraph, normalised for comparison with the phrases, and the lines after it.
fn first_paragraph<'a, 't>(lines: &'a [&'t str], wrapping: Wrapping) -> Option<(String, &'a [&'t str])> {
    let goes_on = |line: &str| {
        wrapping == Wrapping::BySender
            && FULL_LINE.contains(&line.chars().count())
            && !line.ends_with(['.', '!', ']'])
    };
    let broken_lines = lines
        .iter()
        .take(MAX_LINES - 1)
        .take_while(|line| goes_on(line))
        .count();
    let (paragraph, rest) = lines.split_at_checked(broken_lines + 1)?;

    let text = paragraph.join(" ").replace([LINK_START, LINK_END, CELL], " ");
    let text = Vec::from_iter(from_first_word(&text).split_whitespace()).join(" ");
    Some((
        text.to_lowercase().replace('’', "'").replace("e-mail", "email"),
        rest,
    ))
}

fn is_warning(paragraph: &str) -> bool {
    let after_alarm = ALARMS.split(',').find_map(|alarm| paragraph.strip_prefix(alarm));
    let text = after_alarm.map_or(paragraph, from_first_word);

    let mut clauses = text.split(|it: char| !it.is_alphanumeric() && it != ' ');
    let first_clause = clauses.next().unwrap_or_default().trim_end();
    let after_label = from_first_word(text.split_at(first_clause.len()).1);

    // People begin with "External:" too, so only a warning or its advice may follow a label.
    let is_label = LABELS.split(',').any(|label| label == first_clause)
        && (after_label.is_empty()
            || begins_with_any(after_label, ADVICE)
            || begins_with_any(after_label, WARNINGS));
    is_label || begins_with_any(text, WARNINGS)
}

fn is_reason(paragraph: &str) -> bool {
    begins_with_any(paragraph, REASONS)
        && (!paragraph.contains(". ") || SUBSCRIPTION.split(',').any(|part| paragraph.contains(part)))
}

fn begins_with_any(text: &str, phrases: &str) -> bool {
    phrases.split(',').any(|phrase| text.starts_with(phrase))
}

fn from_first_word(text: &str) -> &str {
    text.trim_start_matches(|it: char| !it.is_alphanumeric())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_look_at_the_first_letters_misses_no_phrase() {
        for phrase in [LABELS, WARNINGS, REASONS]
            .into_iter()
            .flat_map(|list| list.split(','))
        {
            let spellings = [
                phrase.to_owned(),
                format!("** {}", phrase.replace("email", "E-Mail")),
                format!("[{LINK_START}{}{LINK_END}]", phrase.to_ascii_uppercase()),
            ];
            for line in spellings {
                assert!(skip(&[line.as_str()], Wrapping::None).is_some(), "{line}");
            }
        }
        for alarm in ALARMS.split(',') {
            let line = format!("{alarm}: External");
            assert!(skip(&[line.as_str()], Wrapping::None).is_some(), "{line}");
        }
        assert!(!may_begin_notice("Hello Ann,"));
    }
}
