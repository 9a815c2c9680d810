//! The first words of a message, without what it quotes and without boilerplate. RFC 8970

use std::borrow::Cow;

use message::{Structure, structure::MimePart};

use crate::{
    boilerplate::{self, Addresses},
    decode, displayed,
    html::{self, HiddenText, Quotes},
    notices::{self, Wrapping},
    signed,
    text::{is_invisible, is_space},
};

/// Octets at the beginning of a message in which [`preview`] should look for text.
pub const PREVIEW_SOURCE_OCTETS: u64 = 128 << 10;
/// The longest preview, in characters. RFC 8970 §3.3
const PREVIEW_CHARACTERS: usize = 200;
/// The blank Braille character. Newsletters pad their previews with it, because it looks like a space but is not one.
const BRAILLE_BLANK: char = '\u{2800}';

/// Words such as "wrote" that identify the attribution line above a quote if it has no address.
const WROTE: [&str; 12] = [
    "wrote",
    "writes",
    "said",
    "Quoting",
    "schrieb",
    "a écrit",
    "escribió",
    "ha scritto",
    "schreef",
    "escreveu",
    "skrev",
    "пишет",
];
/// The fields in the header of a message that Outlook and others quote without marks.
const QUOTED_FIELDS: &str = "From,Sent,Date,To,Subject,Von,Gesendet,Datum,De,Envoyé,Enviado,Enviado el,Fecha,От,Отправлено,差出人,送信日時,من,تم الإرسال";
/// Field names that a quoted mail header has, but a travel itinerary with its "From", "To" and "Date" lacks.
const FIELDS_OF_MAIL: &str = "Sent,Subject,Cc,Gesendet,Betreff,Envoyé,Objet,Enviado,Enviado el,Asunto,Assunto,Отправлено,Тема,送信日時,件名,تم الإرسال,الموضوع";
/// The lines of a quoted header among which one of [`FIELDS_OF_MAIL`] is looked for.
const QUOTED_HEADER_LINES: usize = 6;

/// The fallbacks for a preview without the author's own visible words. Each is tried only if those before it leave the preview empty.
#[derive(Clone, Copy, PartialEq, Eq)]
enum StandIn {
    Nothing,
    HiddenText,
    Addresses,
    QuotesAndNotices,
}

/// The first words that the reader of a message sees and its author has written; empty if its beginning has no text.
///
/// A message that has only links shows these, one that has only a quote shows the quote, and one that has only pictures shows
/// the text that it hides for previews.
pub fn preview(beginning: &[u8]) -> String {
    of_first_text(beginning, shown_first, |part, body| {
        let text = decode::text(part, body);
        let attempts = [
            StandIn::Nothing,
            StandIn::HiddenText,
            StandIn::Addresses,
            StandIn::QuotesAndNotices,
        ];
        let mut previews = attempts
            .into_iter()
            .map(|stand_in| own_words(part, &text, stand_in));
        previews.find(|words| !words.is_empty()).unwrap_or_default()
    })
}

/// Like [`preview`], for a caller who can still read more of the message: no links, quotes or hidden text stand in for the words to come.
pub fn preview_of_incomplete(beginning: &[u8]) -> String {
    of_first_text(beginning, shown_first, |part, body| {
        own_words(part, &decode::text(part, body), StandIn::Nothing)
    })
}

fn own_words(part: &MimePart, text: &str, stand_in: StandIn) -> String {
    let (hidden_text, addresses, quotes) = match stand_in {
        StandIn::Nothing => (HiddenText::Removed, Addresses::Removed, Quotes::Removed),
        StandIn::HiddenText => (HiddenText::Kept, Addresses::Removed, Quotes::Removed),
        StandIn::Addresses => (HiddenText::Removed, Addresses::Kept, Quotes::Removed),
        StandIn::QuotesAndNotices => (HiddenText::Removed, Addresses::Kept, Quotes::Kept),
    };
    let (text, wrapping) = if part.media.sub() == "html" || html::is_document(text) {
        let marked = html::for_preview(text, hidden_text, quotes);
        (Cow::Owned(marked), Wrapping::None)
    } else if boilerplate::has_marks(text) {
        let unmarked = text.replace([html::LINK_START, html::LINK_END, html::CELL], " ");
        (Cow::Owned(unmarked), Wrapping::BySender)
    } else {
        (Cow::Borrowed(text), Wrapping::BySender)
    };
    let lines = own_lines(&text, quotes);

    let mut preview = String::with_capacity(2 * PREVIEW_CHARACTERS);
    let mut previous = String::new();
    let mut rest = lines.as_slice();
    while let Some((line, following)) = rest.split_first() {
        if preview.is_empty()
            && stand_in != StandIn::QuotesAndNotices
            && let Some(after_notice) = notices::skip(rest, wrapping)
        {
            rest = after_notice;
            continue;
        }
        rest = following;
        if line.is_empty() {
            continue;
        }

        let next = following.iter().copied().find(|line| !line.is_empty());
        let line = boilerplate::cleaned(line, next.unwrap_or_default(), addresses);
        for word in line.split(is_space) {
            let word = word.trim_matches(|it: char| is_invisible(it) || it == BRAILLE_BLANK);
            // Some senders fill the rest of a preview with one sign, such as "- - - -".
            let is_filling = word == previous && word.len() == 1 && !word.contains(char::is_alphanumeric);
            if !word.is_empty() && !is_filling && !boilerplate::is_ornament(word) {
                preview.extend([word, " "]);
                word.clone_into(&mut previous);
            }
        }
        if preview.chars().count() > PREVIEW_CHARACTERS {
            break;
        }
    }
    cut_to_length(&preview).to_owned()
}

/// Puts the plain text of an alternative after its HTML, which mail programs show. The plain text of a newsletter is often a stub.
fn shown_first(parts: &mut Vec<MimePart>) {
    let mut alternative: Option<(u64, u8)> = None;
    let mut keyed = Vec::new();
    for part in parts.drain(..) {
        alternative = alternative.filter(|(_, depth)| part.depth > *depth);
        if alternative.is_none() && part.media.as_str() == "multipart/alternative" {
            alternative = Some((part.header_start, part.depth));
        }

        let start = alternative.map_or(part.header_start, |(start, _)| start);
        keyed.push(((start, part.media.sub() == "plain"), part));
    }

    keyed.sort_by_key(|(key, _)| *key);
    parts.extend(keyed.into_iter().map(|(_, part)| part));
}

/// The first `limit` characters of a message's text. Unlike [`preview`], it leaves out only the lines that begin with `>`.
pub fn first_words(beginning: &[u8], limit: usize) -> String {
    of_first_text(
        beginning,
        |_| {},
        |part, body| {
            words(
                displayed(part, body)
                    .lines()
                    .filter(|line| !line.starts_with('>')),
                limit,
            )
        },
    )
}

/// Calls `words_of` for the text parts of a message, in the order that `sort` gives them, and returns the first result that is not
/// empty.
fn of_first_text(
    beginning: &[u8],
    sort: fn(&mut Vec<MimePart>),
    words_of: impl Fn(&MimePart, &[u8]) -> String,
) -> String {
    let mut parts = Structure::of(beginning).parts;
    let unwrapped = parts
        .first()
        .and_then(|top| signed::content(top, beginning.get(top.body_start as usize..)?));
    if let Some(content) = &unwrapped {
        parts = Structure::of(content).parts;
    }
    let message = unwrapped.as_deref().unwrap_or(beginning);
    sort(&mut parts);

    for part in &parts {
        let is_attached = part
            .disposition
            .as_ref()
            .is_some_and(|it| it.kind == "attachment");
        if is_attached || !matches!(part.media.as_str(), "text/plain" | "text/html") {
            continue;
        }
        let words = words_of(
            part,
            message
                .get(part.body_start as usize..part.body_end as usize)
                .unwrap_or_default(),
        );
        if !words.is_empty() {
            return words;
        }
    }
    String::new()
}

fn words<'t>(lines: impl IntoIterator<Item = &'t str>, limit: usize) -> String {
    let words = lines.into_iter().flat_map(|line| line.split(is_space));
    let words = words.filter(|word| !word.chars().all(is_invisible));
    let text: String = words
        .flat_map(|word| word.chars().chain([' ']))
        .take(limit)
        .collect();
    text.trim_end().to_owned()
}

/// The first [`PREVIEW_CHARACTERS`] of a text, without white space at their end.
fn cut_to_length(text: &str) -> &str {
    let excess = text.char_indices().nth(PREVIEW_CHARACTERS);
    let end = excess.map_or(text.len(), |(position, _)| position);
    text.split_at(end).0.trim_end()
}

fn own_lines(text: &str, quotes: Quotes) -> Vec<&str> {
    let mut own = Vec::new();
    let all = Vec::from_iter(text.lines().map(|line| {
        match quotes {
            Quotes::Removed => line.trim(),
            Quotes::Kept => line
                .trim_start_matches(|it: char| it == '>' || it.is_whitespace())
                .trim_end(),
        }
    }));
    let mut lines = all.iter().copied().enumerate().peekable();
    let mut has_text = false;
    let mut is_in_quote = false;

    while let Some((number, line)) = lines.next() {
        // In a forward without a comment, the quoted message is the content, so a quoted header ends the preview only after some
        // text.
        let ends_reply = has_text && begins_quoted_header(all.get(number..).unwrap_or_default());
        if ends_reply
            || line.starts_with("-----BEGIN PGP MESSAGE")
            || line.starts_with("-----BEGIN PGP SIGNATURE")
        {
            break;
        }

        if line.starts_with("-----BEGIN PGP SIGNED") {
            lines.next_if(|(_, line)| line.starts_with("Hash:"));
        } else if line.starts_with('>') {
            if !is_in_quote {
                remove_attribution(&mut own);
            }
            is_in_quote = true;
        } else if !is_rule(line) {
            has_text |= !line.is_empty();
            is_in_quote &= line.is_empty();
            own.push(line);
        }
    }
    own
}

/// Whether the lines begin with the header of a quoted message. A ticket also has "From", "To" and "Date", so the header needs an
/// address as its sender, or one of [`FIELDS_OF_MAIL`].
pub(crate) fn begins_quoted_header(lines: &[&str]) -> bool {
    let [first, second, third, ..] = lines else {
        return false;
    };
    if !is_field(first, QUOTED_FIELDS) || !is_field(second, QUOTED_FIELDS) || !third.contains(':') {
        return false;
    }

    let mut header = lines
        .iter()
        .take(QUOTED_HEADER_LINES)
        .take_while(|line| !line.is_empty());
    first.contains('@') || header.any(|line| is_field(line, FIELDS_OF_MAIL))
}

/// Whether a line begins a header field with one of the `names`, which are separated by commas.
fn is_field(line: &str, names: &str) -> bool {
    line.split_once(':')
        .is_some_and(|(name, _)| names.split(',').any(|known| known == name.trim_end()))
}

/// Whether a line is a horizontal rule, also one with a title, such as `-----Original Message-----`.
pub(crate) fn is_rule(line: &str) -> bool {
    ["-----", "_____"]
        .iter()
        .any(|rule| line.starts_with(rule) && line.ends_with(rule))
}

/// Removes a line like `On Monday at 9:00, Ann <ann@example.org> wrote:` from the end.
pub(crate) fn remove_attribution(lines: &mut Vec<&str>) {
    while lines.pop_if(|line| line.is_empty()).is_some() {}
    let Some(last) = lines.pop_if(|line| is_attribution(line)) else {
        return;
    };

    // Mail clients wrap a long attribution line after the date, or before the address.
    if !has_date(last) {
        lines.pop_if(|line| has_date(line) && !line.ends_with(['.', '!', '?']));
    }
}

fn is_attribution(line: &str) -> bool {
    let names_author = line.contains('@') || WROTE.iter().any(|word| line.contains(word));
    names_author
        && line
            .trim_end_matches(|it: char| is_invisible(it) || it == '\u{202c}')
            .ends_with([':', '：'])
}

fn has_date(line: &str) -> bool {
    let words = line.split(' ').filter(|word| !word.contains('@'));
    let numbers = words.flat_map(|word| word.split(|character: char| !character.is_numeric()));
    numbers.filter(|number| !number.is_empty()).count() >= 3
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_the_lines_that_introduce_them_are_left_out() {
        for message in [
            "\nOn Mon, 5 Oct 2026 at 09:00, Ann <a@x> wrote:\n> Friday?\n\nYes.",
            "\nYes.\n\nOn Mon, Oct 5, 2026 at 9:00 AM Ann <\na@x> wrote:\n\n> Friday?\n",
            "\nOn Mon, 5 Oct 2026 09:00:00 +0530\nAnn <a1b2c3@x> wrote:\n> Friday?\nYes.",
            "\nAm 05.10.26 um 09:00 schrieb Ann:\n> Friday?\nYes.",
            "\n2026年10月5日(月) 9:00 Ann <a@x>:\n> Friday?\nYes.",
            "\nYes.\n-----Original Message-----\nFrom: Ann\nTo: Bob\nSent: Monday\n\nFriday?",
            "\n-----BEGIN PGP SIGNED MESSAGE-----\nHash: SHA256\n\nYes.\n-----BEGIN PGP SIGNATURE-----\nAAAA",
            "Content-Type: text/html\n\nAnn wrote:<blockquote>a<blockquote>b</blockquote>c</blockquote>Yes.",
            "Content-Type: text/html\n\n<p>Yes.</p><hr><b>Von:</b> Ann<br><b>Gesendet:</b> Montag<br>An: Bob<p>Friday?",
        ] {
            assert_eq!(preview(message.as_bytes()), "Yes.", "{message}");
        }
    }

    #[test]
    fn newsletters_lose_their_boilerplate() {
        for html in [
            "<div style='DISPLAY: none'>Hidden<div>&zwnj;&nbsp;</div>too</div><img style=display:none>Oak.",
            "<div style='max-height:0;overflow:hidden'>Hidden</div>Oak.&#10240; &#10240;",
            "<p style=display:none>Hidden<p><a href='/?display:none'>Oak.</a>",
            "<table><tr><td style=display:none><table><tr><td>Hidden</td></table>too<td>Oak.</table>",
            "<ul><li style=display:none>Hidden</ul>Oak.",
            "<p><a href=x>View in <b>browser</b></a><p>Oak.",
            "<p>Wird diese E-Mail nicht richtig\n dargestellt, klicken Sie <a href=x>hier</a>.<p>Oak.",
            "<p>Si ce message ne s&rsquo;affiche pas correctement, <a href=x>cliquez ici</a><p>Oak.",
            "<p><a href=x>Shop</a> | <a href=x>About us</a><p><a href=x>Oak.</a>",
            "<table><tr><td>Oak.<td><a href=x>Web version</a></table>",
            "<span style=display:none>Oak.</span><a href=x><img src=y></a>",
        ] {
            let message = format!("Content-Type: text/html\n\n{html}");
            assert_eq!(preview(message.as_bytes()), "Oak.", "{html}");
        }
        for text in [
            "View this email in your browser:\nhttps://x.example/1\n\n=======\nOak.",
            "[Oak](https://x.example/1).",
            "Oak ( https://x.example/1 ).\n<https://x.example/2>",
        ] {
            assert_eq!(preview(format!("\n{text}").as_bytes()), "Oak.", "{text}");
        }
    }

    fn of_html(html: &str) -> String {
        preview(format!("Content-Type: text/html\n\n{html}").as_bytes())
    }

    fn of_plain(text: &str) -> String {
        preview(format!("\n{text}").as_bytes())
    }

    #[test]
    fn notices_at_the_start_are_left_out() {
        for html in [
            "<table><tr><td>You don&rsquo;t often get email from a@x. <a href=x>Learn why this is important</a></table>Oak.",
            "<p><b>CAUTION:</b> This e-mail originated from outside of the firm.<br>Do not click links.<p>Oak.",
            "<p>CAUTION: external<p>Oak.",
            "<p><a href=x>View in browser</a><p>You are receiving this because you have an account.<p>Oak.",
            "<p>You are receiving this from us. We are good. If not, <a href=x>unsubscribe</a>.<p>Oak.",
        ] {
            assert_eq!(of_html(html), "Oak.", "{html}");
        }
        for text in [
            "[You don't often get email from a@x. Learn why this is important at https://x.example/1 ]\nOak.",
            "CAUTION: This email originated from outside of the organization. Do not\nclick links or open attachments.\nOak.",
            "[EXTERNAL EMAIL]\nOak.",
        ] {
            assert_eq!(of_plain(text), "Oak.", "{text}");
        }
    }

    #[test]
    fn words_that_only_resemble_a_notice_stay() {
        for text in [
            "Caution: external stairs are icy.\nAnn",
            "Warning: external email is down today.\nAnn",
            "Do not click links today.\nAnn",
            "You are receiving this as a member of the board. We meet on Friday.\nAnn",
            "Hello!\nYou are receiving this email because you asked for a new password.",
            "You are receiving this email because you asked for a new password.",
        ] {
            assert_eq!(of_plain(text), text.replace('\n', " "));
        }
    }

    #[test]
    fn style_sheets_and_attributes_hide_text() {
        for html in [
            "<style><!-- /* a { */ p, .x { color: red } .a, SPAN.Pre { DISPLAY: none !important } --></style><span class='b Pre'>Hidden</span>Oak.",
            "<style>@import url(x); @media print { p { color: red } } #pre { max-height: 0px; overflow: hidden }</style><div id=pre>Hidden</div>Oak.",
            "<div hidden>Hidden</div><p title='a b' HIDDEN=''>too<p>Oak.",
            "<div style=\"font-family:&quot;A&quot;;display:none\">Hidden</div>Oak.",
        ] {
            assert_eq!(of_html(html), "Oak.", "{html}");
        }
        for html in [
            "<div style='max-height:0.9in;overflow:hidden'>Oak.</div>",
            "<div aria-hidden=true class=hidden title='is hidden'>Oak.</div>",
            "<style>@media (max-width: 600px) { p { color: red } .wide { display: none } }</style><div class=wide>Oak.</div>",
            "<style>.menu .a, p.a, .a:hover { display: none }</style><div class=a>Oak.</div>",
            "<style>.a { display: none } .a { display: block }</style><div class=a>Oak.</div>",
            "<style>.a { display: none }</style><div class=a style='display:block'>Oak.</div>",
        ] {
            assert_eq!(of_html(&format!("{html}Ash.")), "Oak. Ash.", "{html}");
        }
    }

    #[test]
    fn a_document_that_was_sent_as_plain_text_is_read_as_html() {
        assert_eq!(
            of_plain("<!DOCTYPE html><html><body><p>Oak.</p></body></html>"),
            "Oak."
        );
        assert_eq!(of_plain("<p> begins a paragraph."), "<p> begins a paragraph.");
    }

    #[test]
    fn the_plan_of_a_journey_is_no_quoted_header() {
        let plan = "Your trip:\nFrom: Berlin\nTo: Paris\nDate: 3 May\nBring the ticket.";
        assert_eq!(of_plain(plan), plan.replace('\n', " "));
        assert_eq!(
            of_plain("Yes.\nFrom: a@x\nTo: Bob\nDate: 3 May\n\nFriday?"),
            "Yes."
        );
    }

    #[test]
    fn a_sentence_with_a_link_and_a_lone_quote_stay() {
        assert_eq!(
            of_html("<p><a href=x>Here is how you can unsubscribe from the gym</a><p>Ann"),
            "Here is how you can unsubscribe from the gym Ann"
        );
        assert_eq!(
            of_html("Please check <a href=x>the web version</a> before Friday."),
            "Please check the web version before Friday."
        );
        assert_eq!(
            of_html("Can you view this email from Bob at <a href=x>the portal</a>?"),
            "Can you view this email from Bob at the portal?"
        );
        assert_eq!(
            of_html("<a href=mailto:a@x>@Ann</a> <a href=mailto:b@x>@Bob</a>"),
            "@Ann @Bob"
        );
        assert_eq!(
            of_html("<blockquote type=cite><div>Oak.</div></blockquote>"),
            "Oak."
        );
        assert_eq!(of_plain("> Oak.\n> > Ash."), "Oak. Ash.");
    }

    #[test]
    fn the_html_of_an_alternative_comes_first() {
        let message = |html: &str| {
            format!(
                "Content-Type: multipart/mixed; boundary=a\n\n--a\nContent-Type: multipart/alternative; boundary=b\n\n\
                 --b\n\nPlain\n--b\nContent-Type: text/html\n\n{html}\n--b--\n--a\n\nFooter\n--a--\n"
            )
        };
        assert_eq!(preview(message("<p>Shown").as_bytes()), "Shown");
        assert_eq!(preview(message("<img src=x>").as_bytes()), "Plain");
    }

    #[test]
    fn people_keep_their_words_and_a_lone_link() {
        for (text, wanted) in [
            ("https://x.example/a?b", "https://x.example/a?b"),
            (
                "See https://x.example/a?b for more :)",
                "See x.example for more :)",
            ),
            ("The web version: https://x.example/a", "The web version:"),
            (
                "I have trouble viewing the plan.",
                "I have trouble viewing the plan.",
            ),
            (
                "詳細はhttps://x.example/aをご覧ください",
                "詳細はx.exampleをご覧ください",
            ),
        ] {
            assert_eq!(preview(format!("\n{text}").as_bytes()), wanted);
        }
        assert_eq!(preview_of_incomplete(b"\nhttps://x.example/a"), "");
    }

    #[test]
    fn other_lines_above_a_quote_and_bare_forwards_stay() {
        assert_eq!(
            preview(b"\nRun this at 10:00 on 3 May:\n> error\nWhy?"),
            "Run this at 10:00 on 3 May: Why?"
        );
        assert_eq!(
            preview(b"\n----- Forwarded -----\nFrom: Ann\nDate: x\n\nHi"),
            "From: Ann Date: x Hi"
        );
    }
}
