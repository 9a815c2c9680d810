//! Classifies an SMTP refusal from the text that was recorded in the store, after the session has ended.

use smtp::client::{ClientPhase, ReplyReader};
use store::record::marks::ReplyMark;

use crate::replies::{ClassifiedRefusal, classify_refusal};

/// Classifies the SMTP reply quoted in the recorded failure reason of a recipient or of a refused session. Returns `None` if the
/// reason quotes no reply.
///
/// The phase of the transaction is not recorded, so the result cannot tell a refused recipient from a refused message.
pub(crate) fn classify_recorded_refusal(reason: &str) -> Option<ClassifiedRefusal> {
    let (phase, text) = match ReplyMark::read(reason) {
        Some(mark) => (ClientPhase::EndOfText, mark.reply),
        None => (ClientPhase::Greeting, reason),
    };

    // In recorded text, a slash separates the lines of a multi-line reply.
    let mut words = text
        .split(' ')
        .skip_while(|word| !is_refusal_code(word))
        .filter(|word| *word != "/");
    let first_line = format!("{} \n", words.next()?);
    let (_, reply) = ReplyReader::default().receive(first_line.as_bytes()).ok()?;
    let reply = reply?.with_text(&Vec::from_iter(words).join(" "));
    Some(classify_refusal(phase, &reply, true))
}

fn is_refusal_code(word: &str) -> bool {
    matches!(word.as_bytes(), [b'4' | b'5', b'0'..=b'9', b'0'..=b'9'])
}
