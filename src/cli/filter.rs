//! Reads the message files for `filter learn`, `filter score` and `filter signals`. The server gets only the tokens or spam signals of
//! each message, not its text.

use std::io;

use anyhow::ensure;
use operation_schema::protocol::{MAX_REQUEST, MAX_TEXT};
use serde_json::{Value, json};
use spam_classifier::{MAX_MESSAGE_OCTETS, Sample};
use spam_signals::report_of_file;

use super::{arguments::Invocation, input::read};

/// How many bytes of a request may be filled with messages. The rest is reserved for options.
const MAX_BATCH_OCTETS: usize = MAX_REQUEST - 4 * MAX_TEXT;
/// The largest message that `filter signals` reads, in bytes.
const MAX_FILE_OCTETS: usize = 128 << 20;

/// Returns the `filter score` request with the tokens of the message in place of its file name.
pub(super) fn score(invocation: &Invocation) -> anyhow::Result<Invocation> {
    let mut invocation = invocation.clone();
    let fields = &mut invocation.request.request;
    let file = fields.remove("file");
    let message = read(file.as_ref(), MAX_MESSAGE_OCTETS)?;
    if file.is_none() && message.len() == MAX_MESSAGE_OCTETS {
        // Drain standard input, because the program that writes to the pipe would otherwise fail with a broken pipe.
        io::copy(&mut io::stdin(), &mut io::sink())?;
    }
    fields.insert(
        "tokens".to_owned(),
        Sample::of_file(&message).tokens().hashes().into(),
    );
    Ok(invocation)
}

/// Returns the `filter signals` request with the spam signals of the message in place of its file name.
pub(super) fn signals(invocation: &Invocation) -> anyhow::Result<Invocation> {
    let mut invocation = invocation.clone();
    let fields = &mut invocation.request.request;
    let message = read(fields.remove("file").as_ref(), MAX_FILE_OCTETS + 1)?;
    ensure!(
        message.len() <= MAX_FILE_OCTETS,
        "the message has more than {} MiB",
        MAX_FILE_OCTETS >> 20
    );
    ensure!(!message.trim_ascii().is_empty(), "the message is empty");

    let field = report_of_file(&message).field().replace("\r\n", "");
    fields.insert("field".to_owned(), field.into());
    Ok(invocation)
}

/// Builds the `filter learn` requests with the tokens of the named files. For the socket, the messages are split into several requests
/// of limited size. Nothing is learned if any file cannot be read.
pub(super) fn learn(invocation: &Invocation, is_for_socket: bool) -> anyhow::Result<Vec<Invocation>> {
    let mut empty = invocation.clone();
    let files = empty
        .request
        .request
        .insert("files".to_owned(), json!([]))
        .unwrap_or_default();
    let with = |messages: Vec<Value>| {
        let mut invocation = empty.clone();
        invocation
            .request
            .request
            .insert("messages".to_owned(), messages.into());
        invocation
    };
    let (mut batches, mut batch, mut octets) = (Vec::new(), Vec::new(), 0);
    for path in files.as_array().into_iter().flatten() {
        let file = read(Some(path), MAX_MESSAGE_OCTETS)?;
        let message = json!([
            blake3::hash(&file).as_bytes().first_chunk::<16>(),
            Sample::of_file(&file).tokens().hashes()
        ]);
        let size = message.to_string().len() + 1;
        octets += size;
        if is_for_socket && octets > MAX_BATCH_OCTETS {
            batches.push(with(std::mem::take(&mut batch)));
            octets = size;
        }
        batch.push(message);
    }
    batches.push(with(batch));
    Ok(batches)
}
