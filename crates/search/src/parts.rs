//! Sorts the parts of a message into its text, its HTML and its attachments. RFC 8621 §4.1.4

use message::structure::{MimePart, PartKind};

use crate::decode;

/// The parts of a message by their role, as indexes into its list of parts.
#[derive(Debug, Default)]
pub struct BodyLists {
    /// What a reader who prefers plain text is shown.
    pub text: Vec<usize>,
    /// What a reader who prefers HTML is shown.
    pub html: Vec<usize>,
    /// The attachments: parts that are not shown in both the plain text and the HTML body.
    pub attachments: Vec<usize>,
}

/// The context of the current parts in the MIME tree, while the parts are sorted.
#[derive(Clone, Copy)]
struct Surroundings<'p> {
    /// The subtype of the multipart.
    multipart: &'p str,
    in_alternative: bool,
    is_for_text: bool,
    is_for_html: bool,
}

/// Whether a reader would offer something to download. Signatures and images in the HTML do not count.
#[must_use]
pub fn has_attachment(parts: &[MimePart]) -> bool {
    let attachments = BodyLists::of(parts).attachments.into_iter();
    attachments.filter_map(|index| parts.get(index)).any(|part| {
        let is_embedded = part.media.main() == "image" && part.id.is_some() && !is_attached(part);
        let is_signature = matches!(
            part.media.sub(),
            "pgp-signature" | "pkcs7-signature" | "x-pkcs7-signature"
        );
        !is_embedded && !is_signature
    })
}

/// The parts of a multipart. An attached message has none.
#[must_use]
pub fn children(parts: &[MimePart], index: usize) -> Vec<usize> {
    let Some(parent) = parts.get(index).filter(|part| part.kind == PartKind::Multipart) else {
        return Vec::new();
    };
    let following = parts.iter().enumerate().skip(index + 1);
    let inside = following.take_while(|(_, part)| part.depth > parent.depth);
    Vec::from_iter(inside.filter_map(|(child, part)| (part.depth == parent.depth + 1).then_some(child)))
}

/// The file name of a part, for an Email object. Folding can leave a tab in a name, which a new Email must not have.
#[must_use]
pub fn name(part: &MimePart) -> Option<String> {
    decode::file_name(part).map(|name| name.replace(char::is_control, " "))
}

fn is_attached(part: &MimePart) -> bool {
    part.disposition
        .as_ref()
        .is_some_and(|it| it.kind == "attachment")
}

impl BodyLists {
    /// Sorts all parts of a message.
    #[must_use]
    pub fn of(parts: &[MimePart]) -> Self {
        let top = Surroundings {
            multipart: "mixed",
            in_alternative: false,
            is_for_text: true,
            is_for_html: true,
        };
        let mut lists = Self::default();
        lists.add(parts, &[0], top);
        lists
    }

    /// Sorts sibling parts into the lists, as `parseStructure` of RFC 8621 §4.1.4 does. The depth is at most
    /// [`message::structure::MAX_DEPTH`].
    fn add<'p>(&mut self, parts: &'p [MimePart], siblings: &[usize], mut at: Surroundings<'p>) {
        let (texts, htmls) = (self.text.len(), self.html.len());
        for (position, &index) in siblings.iter().enumerate() {
            let Some(part) = parts.get(index) else { continue };
            let (is_text, is_html) = (
                part.media.as_str() == "text/plain",
                part.media.as_str() == "text/html",
            );
            let is_media = matches!(part.media.main(), "image" | "audio" | "video");
            let is_inline = !is_attached(part)
                && (is_text || is_html || is_media)
                && (position == 0 || (at.multipart != "related" && (is_media || name(part).is_none())));
            if part.kind == PartKind::Multipart {
                let inside = Surroundings {
                    multipart: part.media.sub(),
                    in_alternative: at.in_alternative || part.media.sub() == "alternative",
                    ..at
                };
                self.add(parts, &children(parts, index), inside);
                continue;
            }
            let (in_text, in_html) = if !is_inline {
                (false, false)
            } else if at.multipart == "alternative" {
                (is_text && at.is_for_text, is_html && at.is_for_html)
            } else {
                at.is_for_text &= !(at.in_alternative && is_html);
                at.is_for_html &= !(at.in_alternative && is_text);
                (at.is_for_text, at.is_for_html)
            };
            self.text.extend(in_text.then_some(index));
            self.html.extend(in_html.then_some(index));
            let is_shown = if is_media {
                in_text && in_html
            } else {
                in_text || in_html
            };
            self.attachments.extend((!is_shown).then_some(index));
        }
        if at.multipart == "alternative" && at.is_for_text && at.is_for_html {
            if self.text.len() == texts {
                self.text.extend(self.html.iter().skip(htmls));
            } else if self.html.len() == htmls {
                self.html.extend(self.text.iter().skip(texts));
            }
        }
    }
}
