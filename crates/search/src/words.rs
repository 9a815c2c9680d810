//! Encoded words in header fields. RFC 2047

use memchr::memchr_iter;
use message::structure::Encoding;

use crate::{charset::Charset, decode::body, transfer::TransferDecoder};

/// An encoded word of RFC 2047: `=?label?encoding?data?=`.
struct EncodedWord<'w> {
    label: &'w [u8],
    is_base64: bool,
    data: &'w [u8],
}

/// Adjacent encoded words with the same charset label. They are decoded together, because programs split text in the middle of a
/// character.
struct WordRun<'w> {
    label: &'w [u8],
    charset: Charset,
    bytes: Vec<u8>,
    /// The state of the base64 decoder after the last word.
    base64: TransferDecoder,
}

/// Decodes a header value with RFC 2047 encoded words. Text outside of encoded words is decoded as text without a declared character
/// set.
pub(crate) fn decode(value: &[u8]) -> String {
    let mut text = String::with_capacity(value.len());
    let mut run: Option<WordRun<'_>> = None;
    let mut rest = value.trim_ascii();

    while let Some((plain, word, behind)) = next_word(rest) {
        let is_adjacent = run.is_some() && plain.trim_ascii().is_empty();
        if !is_adjacent || run.as_ref().is_some_and(|run| !run.continues_with(&word)) {
            text.extend(run.take().map(WordRun::text));
        }
        if !is_adjacent {
            text.push_str(&unlabelled(plain));
        }
        run.get_or_insert_with(|| WordRun::new(word.label)).push(&word);
        rest = behind;
    }

    text.extend(run.map(WordRun::text));
    text + &unlabelled(rest)
}

fn unlabelled(bytes: &[u8]) -> String {
    Charset::Utf8.decode(bytes, false).text
}

/// What stands before the next encoded word, the word, and what follows it.
fn next_word(text: &[u8]) -> Option<(&[u8], EncodedWord<'_>, &[u8])> {
    memchr_iter(b'=', text).find_map(|start| {
        let (plain, rest) = text.split_at(start);
        let (word, behind) = EncodedWord::parse(rest)?;
        Some((plain, word, behind))
    })
}

impl<'w> EncodedWord<'w> {
    /// The word at the beginning, and what follows it. Its data may have spaces and question marks.
    fn parse(text: &'w [u8]) -> Option<(Self, &'w [u8])> {
        let mut pieces = text.strip_prefix(b"=?")?.splitn(3, |byte| *byte == b'?');
        // A language may follow the label. RFC 2231 §5
        let label = pieces.next()?.split(|byte| *byte == b'*').next()?;
        let is_base64 = match pieces.next()? {
            b"b" | b"B" => true,
            b"q" | b"Q" => false,
            _ => return None,
        };

        // The search ends where another word could begin, so that it takes linear time.
        let rest = pieces.next()?;
        let mut marks = memchr_iter(b'?', rest).map(|at| rest.split_at(at));
        let (data, end) = marks.find(|(data, end)| end.starts_with(b"?=") || data.ends_with(b"="))?;
        Some((
            Self {
                label,
                is_base64,
                data,
            },
            end.strip_prefix(b"?=")?,
        ))
    }

    /// Whether the word's padding does not fit its length, which shows that it ends base64 that began in the previous word.
    fn is_tail(&self) -> bool {
        self.data.ends_with(b"=") && !self.data.len().is_multiple_of(4)
    }
}

impl<'w> WordRun<'w> {
    fn new(label: &'w [u8]) -> Self {
        Self {
            label,
            charset: Charset::labelled(label).unwrap_or(Charset::Utf8),
            bytes: Vec::new(),
            base64: TransferDecoder::Base64(0, 0),
        }
    }

    fn continues_with(&self, word: &EncodedWord<'_>) -> bool {
        let mut alone = WordRun::new(word.label);
        alone.push(word);
        self.label.eq_ignore_ascii_case(word.label) && self.charset.continues_with(&alone.bytes)
    }

    fn push(&mut self, word: &EncodedWord<'_>) {
        if word.is_base64 {
            // Some programs leave out the padding of each word, and others split one base64 text across words at any position. Keep the
            // decoder's state only in the second case, which leftover bits or misfitting padding reveal.
            if !self.base64.is_within_byte() && !word.is_tail() {
                self.base64 = TransferDecoder::Base64(0, 0);
            }
            self.base64.decode(word.data, false, &mut self.bytes);
            return;
        }

        let mut quoted = Vec::with_capacity(word.data.len());
        for byte in word.data {
            match byte {
                b'\r' | b'\n' => {}
                b'_' | b' ' => quoted.extend_from_slice(b"=20"),
                _ => quoted.push(*byte),
            }
        }
        self.bytes.extend(body(&Encoding::QuotedPrintable, &quoted));
    }

    fn text(self) -> String {
        self.charset.decode(&self.bytes, false).text
    }
}
