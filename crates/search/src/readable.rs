//! Mail as plain text for a program that reads it in a person's place, such as an AI assistant. It gets what the person would see.

use document_text::Extractor;
use message::{Structure, structure::MimePart};

use crate::{
    decode,
    html::{is_document, visible::visible_text},
    parts::BodyLists,
    preview::{begins_quoted_header, is_rule, remove_attribution},
    signed,
};

/// Stands where [`without_quotes`] has left out quoted lines.
const QUOTE_MARK: &str = "[…]";

/// A line after the text of an HTML document from which hidden words were left out.
const HIDDEN_MARK: &str = "[Hidden text was left out.]";

/// The parts that make up the text of a message: those that the app shows. Of an alternative these are the HTML parts, if it has
/// any, so its plain text could say something that no person sees.
#[must_use]
pub fn shown_parts(parts: &[MimePart]) -> Vec<&MimePart> {
    if let Some(top) = parts.first().filter(|top| signed::may_be_opaque(top)) {
        return vec![top];
    }

    let shown = BodyLists::of(parts)
        .html
        .into_iter()
        .filter_map(|index| parts.get(index));
    shown.filter(|part| part.media.main() == "text").collect()
}

/// The text of one of the [`shown_parts`], from its encoded body or the beginning of that.
#[must_use]
pub fn text_of_part(part: &MimePart, encoded: &[u8]) -> String {
    let Some(content) = signed::content(part, encoded) else {
        return text_of_unsigned_part(part, encoded);
    };

    let structure = Structure::of(&content);
    let mut shown = shown_parts(&structure.parts);
    // The HTML that replaces a plain text may lie in the missing end.
    let is_cut = (encoded.len() as u64) < part.octets();
    if is_cut
        && structure
            .parts
            .iter()
            .any(|it| it.media.as_str() == "multipart/alternative")
    {
        shown.retain(|it| it.media.sub() == "html");
    }
    join_parts(&content, &shown, text_of_unsigned_part)
}

fn text_of_unsigned_part(part: &MimePart, encoded: &[u8]) -> String {
    match part.media.as_str() {
        "text/html" => of_html(&decode::text(part, encoded)),
        "text/plain" => of_plain_text(&decode::text(part, encoded)),
        _ => String::new(),
    }
}

fn of_html(html: &str) -> String {
    let mut visible = visible_text(html);
    if visible.lacks_hidden_words {
        visible.text.extend(["\n\n", HIDDEN_MARK]);
    }
    tidy(&visible.text)
}

/// Removes the lines which say that hidden text was left out, and returns whether there was one. A caller that shows only a
/// part of the text could otherwise lose them.
pub fn remove_hidden_marks(text: &mut String) -> bool {
    if !text.lines().any(|line| line == HIDDEN_MARK) {
        return false;
    }

    let others = Vec::from_iter(text.lines().filter(|line| *line != HIDDEN_MARK));
    *text = tidy_lines(&others.join("\n"));
    true
}

fn of_plain_text(text: &str) -> String {
    if is_document(text) {
        return of_html(text);
    }
    tidy(text)
}

/// The text of a whole message.
fn text_of_message(message: &[u8]) -> String {
    join_parts(message, &shown_parts(&Structure::of(message).parts), text_of_part)
}

fn join_parts(message: &[u8], parts: &[&MimePart], text_of: fn(&MimePart, &[u8]) -> String) -> String {
    let texts = parts.iter().filter_map(|part| {
        let body = message.get(part.body_start as usize..part.body_end as usize)?;
        Some(text_of(part, body))
    });
    tidy(&Vec::from_iter(texts).join("\n\n"))
}

/// The text of an attached file: of a message, a text, an HTML page, a PDF or an office file. Any other file has an empty text.
#[must_use]
pub fn text_of_file(media_type: &str, charset: Option<&str>, content: &[u8]) -> String {
    if matches!(media_type, "message/rfc822" | "message/global") {
        return attached_message(content);
    }

    if media_type.starts_with("text/") {
        let decoded = charset.and_then(|name| decode::charset(name.as_bytes(), content));
        let text = decoded.unwrap_or_else(|| String::from_utf8_lossy(content).into_owned());
        if media_type == "text/html" {
            return of_html(&text);
        }
        return of_plain_text(&text);
    }

    let mut extractor = Extractor::default();
    extractor.add(content);
    let extracted = extractor.finish();
    if !extracted.is_empty() || content.starts_with(b"%PDF") {
        return tidy(&extracted);
    }

    // Many clients call a patch or a log application/octet-stream.
    match str::from_utf8(content) {
        Ok(text) if !text.contains('\0') => of_plain_text(text),
        _ => String::new(),
    }
}

fn attached_message(message: &[u8]) -> String {
    let header_end = Structure::of(message).parts.first().map(|top| top.body_start);
    let header = message.get(..header_end.unwrap_or(0) as usize);

    let mut lines = Vec::new();
    for (name, value) in decode::fields(header.unwrap_or_default()) {
        let name = String::from_utf8_lossy(&name);
        if matches!(&*name, "from" | "to" | "cc" | "date" | "subject") {
            lines.push(format!("{name}: {}", value.replace(['\r', '\n'], "").trim()));
        }
    }
    tidy(&format!("{}\n\n{}", lines.join("\n"), text_of_message(message)))
}

/// A text without the earlier messages that it quotes. Each quote leaves a mark. A text that has nothing but quotes stays whole.
#[must_use]
pub fn without_quotes(text: &str) -> String {
    let all = Vec::from_iter(text.lines());
    let mut own: Vec<&str> = Vec::new();
    let mut has_words = false;

    for (number, &line) in all.iter().enumerate() {
        if has_words && begins_quoted_header(all.get(number..).unwrap_or_default()) {
            while own.pop_if(|line| line.is_empty() || is_rule(line)).is_some() {}
            own.push(QUOTE_MARK);
            break;
        }

        // A line that begins with `>From ` is not a quote: an mbox file has escaped it.
        if line.trim_start().starts_with('>') && !line.starts_with(">From ") {
            remove_attribution(&mut own);
            if own.last() != Some(&QUOTE_MARK) {
                own.push(QUOTE_MARK);
            }
        } else {
            has_words |= !line.is_empty() && !is_rule(line);
            own.push(line);
        }
    }

    if own.iter().all(|line| line.is_empty() || *line == QUOTE_MARK) {
        return text.to_owned();
    }
    own.join("\n")
}

/// A text without invisible characters, without white space at the ends of lines, and with single empty lines. Lines end with LF.
#[must_use]
pub fn tidy(text: &str) -> String {
    tidy_lines(&text.replace(is_invisible, ""))
}

/// Like [`tidy`], for a text that a program writes for people. Single joiners and emoji selectors stay where they change what is
/// seen: Persian and Indic words and many emoji are wrong without them.
#[must_use]
pub fn tidy_writing(text: &str) -> String {
    let mut visible = String::with_capacity(text.len());
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        let before = visible.chars().next_back().unwrap_or(' ');
        let after = characters.peek().copied().unwrap_or(' ');
        if !is_invisible(character) || shapes_neighbours(before, character, after) {
            visible.push(character);
        }
    }
    tidy_lines(&visible)
}

/// Whether an invisible character has its purpose between these two characters.
const fn shapes_neighbours(before: char, invisible: char, after: char) -> bool {
    const NON_JOINER: char = '\u{200c}';
    const JOINER: char = '\u{200d}';
    const EMOJI_SELECTOR: char = '\u{fe0f}';
    const KEYCAP: char = '\u{20e3}';

    // The blocks from Arabic to Sinhala.
    let follows_joining_script = matches!(before, '\u{600}'..='\u{dff}');
    match invisible {
        NON_JOINER | JOINER if follows_joining_script => true,
        JOINER => (is_pictograph(before) || before == EMOJI_SELECTOR) && is_pictograph(after),
        EMOJI_SELECTOR => is_pictograph(before) || (after == KEYCAP && before.is_ascii()),
        _ => false,
    }
}

/// The characters and blocks of Unicode that have emoji.
const fn is_pictograph(character: char) -> bool {
    matches!(
        character,
        '©' | '®' | '‼' | '⁉' | '™' | 'ℹ' | '\u{2190}'..='\u{27bf}' | '\u{2900}'..='\u{2bff}' | '\u{1f000}'..='\u{1faff}'
    )
}

fn tidy_lines(visible: &str) -> String {
    let mut tidy = String::with_capacity(visible.len());
    for line in visible.lines().map(str::trim_end) {
        let follows_gap = tidy.is_empty() || tidy.ends_with("\n\n");
        if !line.is_empty() || !follows_gap {
            tidy.extend([line, "\n"]);
        }
    }
    tidy.truncate(tidy.trim_end().len());
    tidy
}

/// Control characters, Unicode's default ignorable code points, those for private use, and the blank of Braille. A program can
/// read a whole text in tag characters or variation selectors, where a person sees nothing.
const fn is_invisible(character: char) -> bool {
    matches!(
        character,
        '\0'..='\u{8}'
            | '\u{b}'..='\u{1f}'
            | '\u{7f}'..='\u{9f}'
            | '\u{ad}'
            | '\u{34f}'
            | '\u{61c}'
            | '\u{115f}'..='\u{1160}'
            | '\u{17b4}'..='\u{17b5}'
            | '\u{180b}'..='\u{180f}'
            | '\u{200b}'..='\u{200f}'
            | '\u{2028}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}'
            | '\u{2800}'
            | '\u{3164}'
            | '\u{e000}'..='\u{f8ff}'
            | '\u{fe00}'..='\u{fe0f}'
            | '\u{feff}'
            | '\u{ffa0}'
            | '\u{fff0}'..='\u{fffb}'
            | '\u{1bca0}'..='\u{1bca3}'
            | '\u{1d173}'..='\u{1d17a}'
            | '\u{e0000}'..=char::MAX
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_an_alternative_only_the_html_is_read() {
        let message = "Content-Type: multipart/mixed; boundary=m\r\n\r\n\
            --m\r\nContent-Type: multipart/alternative; boundary=a\r\n\r\n\
            --a\r\n\r\nFor programs only\r\n\
            --a\r\nContent-Type: text/html\r\n\r\n<p>For people</p>\r\n--a--\r\n\
            --m\r\nContent-Type: message/rfc822\r\n\r\nSubject: Old\r\n\r\nAttached\r\n\
            --m\r\n\r\nThe list's footer\r\n--m--\r\n";

        assert_eq!(
            text_of_message(message.as_bytes()),
            "For people\n\nThe list's footer"
        );
    }

    #[test]
    fn quotes_leave_a_mark() {
        for (text, expected) in [
            (
                "Yes.\n\nOn 3 May 2026, Ann <ann@example.org> wrote:\n> Come?\n>\n> Ann",
                "Yes.\n\n[…]",
            ),
            ("> One?\nYes.\n\n> Two?\n\nNo.", "[…]\nYes.\n[…]\n\nNo."),
            (
                "Fine.\n\n-----Original Message-----\nFrom: ann@example.org\nSent: Monday\nSubject: Hi\n\nOld",
                "Fine.\n[…]",
            ),
            ("> Only a quote", "> Only a quote"),
            ("Hi\n>From here on", "Hi\n>From here on"),
        ] {
            assert_eq!(without_quotes(text), expected, "{text}");
        }
    }

    #[test]
    fn invisible_characters_are_removed() {
        let text = "\u{feff}O\u{200b}a\u{e0041}\u{e0100}k\u{202e} \r\n\r\n\r\n\u{1b}\tElm\r\n";
        assert_eq!(tidy(text), "Oak\n\n\tElm");
    }

    #[test]
    fn files_give_their_text_or_none() {
        assert_eq!(
            text_of_file("text/plain", Some("iso-8859-1"), b"Gr\xfc\xdfe"),
            "Grüße"
        );
        assert_eq!(
            text_of_file("text/html", None, b"<i hidden>No</i>Yes"),
            "Yes\n\n[Hidden text was left out.]"
        );
        assert_eq!(
            text_of_file("application/octet-stream", None, b"a patch"),
            "a patch"
        );
        assert_eq!(text_of_file("image/png", None, b"\x89PNG\r\n\0"), "");
        assert_eq!(
            text_of_file(
                "message/rfc822",
                None,
                b"Subject: Old\r\nX-Other: no\r\n\r\nWords\r\n"
            ),
            "subject: Old\n\nWords"
        );
    }
}
