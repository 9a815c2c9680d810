//! Removes boilerplate from the lines of a preview: URLs of links, menus, and offers to read the message elsewhere.
//!
//! A line of HTML has the marks of [`html::for_preview`](crate::html::for_preview). A phrase counts only beside a link, so that a
//! person can still write it.

use std::borrow::Cow;

use crate::html::{CELL, LINK_END, LINK_START};

/// The longest line that can be boilerplate, in characters and without its URLs.
const MAX_CHARACTERS: usize = 200;
/// The most words that a link in a menu may have.
const MAX_MENU_WORDS: usize = 3;
/// The most words in a label, such as "Open this in your web browser". A longer text is a sentence.
const MAX_LABEL_WORDS: usize = 6;

/// Phrases that mark a line as boilerplate if they are in the text of a link, and the line is a label or has one of
/// [`ABOUT_THE_MESSAGE`].
const LINK_TEXTS: &str = "in browser,in a browser,in your browser,web browser,view online,read online,web version,online version,\
    web view,read in app,unsubscribe,im browser,webversion,web-version,onlineversion,online-version,webansicht,seitenansicht,\
    browseransicht,online ansehen,online lesen,version en ligne,version web,voir en ligne,navigateur,navegador,versión web,\
    ver online,versão web,nel browser,versione web,versione online,webversie,online versie,bekijk online,ブラウザ,المتصفح";
/// Parts of words by which a sentence about the message itself differs from a person's sentence about a web page.
const ABOUT_THE_MESSAGE: &str = "mail,newsletter,message,images,click here,nachricht,darstellung,klicken sie,courriel,cliquez,correo,\
    mensaje,boletín,mensagem,messaggio,bericht,nieuwsbrief,メール,رسالة";
/// Phrases that mark a line as boilerplate if it has a link, or a URL follows it.
const PHRASES: &str = "view in browser,view it in your browser,\
    view this newsletter,view this post on,view the message online,view as a web,read this newsletter,\
    trouble viewing,trouble reading this,not displaying correctly,not displaying properly,can't see this email,no images?,\
    forwarded this email?,cannot show html,cannot display html,not support html,\
    nicht richtig dargestellt,nicht korrekt dargestellt,nicht optimal dargestellt,nicht richtig angezeigt,nicht korrekt angezeigt,\
    im browser ansehen,im browser anzeigen,probleme mit der darstellung,\
    newsletter im browser,diese e-mail nicht lesen,\
    ne s'affiche pas correctement,visualisez pas correctement,voir la version en ligne,\
    no puedes ver este,no puede ver este,no ves correctamente,ver en el navegador,não consegue visualizar,\
    non visualizzi correttamente,non vedi correttamente,niet goed weergegeven,niet goed leesbaar,\
    正しく表示されない,うまく表示されない,عرض في المتصفح";
/// Boilerplate like [`PHRASES`], but only together with one of [`ELSEWHERE`]: people also ask each other to read a message.
const REQUESTS: &str = "view this email,view this e-mail,view this message,read this email";
const ELSEWHERE: &str = "browser,online,web,click,images,html,properly,correctly";

/// What becomes of the URLs in a line of a preview.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Addresses {
    /// URLs are left out, except for the host of a URL within a sentence.
    Removed,
    /// URLs are kept, for a message that has no other text.
    Kept,
}

/// The text of a line for a preview. `next` is the line after it.
pub(crate) fn cleaned<'t>(line: &'t str, next: &str, addresses: Addresses) -> Cow<'t, str> {
    let is_before_address = find_address(next).is_some_and(|(before, ..)| !has_words(before));
    if !is_before_address && !has_marks(line) && find_address(line).is_none() {
        return Cow::Borrowed(line);
    }
    if is_menu(line) {
        return Cow::Borrowed("");
    }

    let mut text = String::new();
    for cell in line.split(CELL) {
        let unmarked = cell.replace([LINK_START, LINK_END], "");
        let short = without_addresses(&unmarked);
        let has_link = is_before_address || cell.contains(LINK_START) || short != unmarked;
        if has_link && short.chars().count() <= MAX_CHARACTERS && is_boilerplate(cell) {
            continue;
        }

        text += if addresses == Addresses::Kept {
            &unmarked
        } else {
            &short
        };
        text.push(' ');
    }
    Cow::Owned(text)
}

/// Whether a text has one of the control characters that mark links and table cells.
pub(crate) fn has_marks(text: &str) -> bool {
    memchr::memchr3(LINK_START as u8, LINK_END as u8, CELL as u8, text.as_bytes()).is_some()
}

/// Whether a word only draws a line, such as `=====`.
pub(crate) fn is_ornament(word: &str) -> bool {
    word.len() >= 3 && word.chars().all(|character| "-=_*~#".contains(character))
}

fn has_words(text: &str) -> bool {
    text.contains(char::is_alphanumeric)
}

fn link_texts(line: &str) -> impl Iterator<Item = &str> {
    let links = line.split(LINK_START).skip(1);
    links.filter_map(|link| link.split(LINK_END).next())
}

/// Whether a line is a navigation menu: several short links, and no other words.
fn is_menu(line: &str) -> bool {
    let is_entry =
        |text: &str| text.split_whitespace().count() <= MAX_MENU_WORDS && find_address(text).is_none();
    let mut outside = line.split(LINK_END).filter_map(|it| it.split(LINK_START).next());

    link_texts(line).count() >= 2 && link_texts(line).all(is_entry) && !outside.any(has_words)
}

fn is_boilerplate(cell: &str) -> bool {
    let contains_any = |text: &str, phrases: &str| {
        let words = Vec::from_iter(text.split_whitespace()).join(" ");
        let words = words
            .replace([LINK_START, LINK_END], "")
            .replace('’', "'")
            .to_lowercase();
        phrases.split(',').any(|phrase| words.contains(phrase))
    };
    let mut worded_links = link_texts(cell).filter(|text| find_address(text).is_none());

    // A label is a text of a few words, not a sentence. One line can have several labels, as in "Our news | View in browser".
    let is_label =
        |text: &str| text.split_whitespace().filter(|word| has_words(word)).count() <= MAX_LABEL_WORDS;
    let is_sentence = !cell.split(['|', '·', '•']).all(is_label);
    let can_be_boilerplate = !is_sentence || contains_any(cell, ABOUT_THE_MESSAGE);

    contains_any(cell, PHRASES)
        || (contains_any(cell, REQUESTS) && contains_any(cell, ELSEWHERE))
        || (can_be_boilerplate && worded_links.any(|text| contains_any(text, LINK_TEXTS)))
}

/// The text before the first web address, the address without its scheme, and the text after it.
fn find_address(text: &str) -> Option<(&str, &str, &str)> {
    // Most lines have no address, and `contains` finds that out much faster than `match_indices`.
    if !text.contains("://") {
        return None;
    }

    text.match_indices("http").find_map(|(at, _)| {
        let (before, from) = text.split_at(at);
        let from = from
            .strip_prefix("https://")
            .or_else(|| from.strip_prefix("http://"))?;

        // Chinese and Japanese have no space after an address.
        let end = from.find(|it: char| !it.is_ascii_graphic() || "<>)]\"".contains(it));
        let address = from.split_at(end.unwrap_or(from.len())).0;
        let address = address.trim_end_matches(['.', ',', ';', ':', '!', '?']);
        Some((before, address, from.split_at(address.len()).1))
    })
}

fn without_addresses(mut line: &str) -> String {
    let mut text = String::new();
    while let Some((before, address, after)) = find_address(line) {
        let opened = before.trim_end().strip_suffix(['(', '<', '[']);
        let closed = after.trim_start().strip_prefix([')', '>', ']']);

        if let Some((before, after)) = opened.zip(closed) {
            // Markdown has the text of a link in square brackets.
            match before.strip_suffix(']').and_then(|it| it.rsplit_once('[')) {
                Some((start, title)) => text.extend([start, title]),
                None => text += before.trim_end(),
            }
            line = after;
        } else {
            text += before;
            let goes_on = after.trim_start().starts_with(char::is_alphabetic)
                && !after.trim_start().starts_with("http");
            if has_words(before) && goes_on {
                text += address.split(['/', '?', '#']).next().unwrap_or_default();
            }
            line = after;
        }
    }
    text + line
}
