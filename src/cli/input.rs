//! Reads the input files of commands. The client reads them, because the server may lack the permission.

use std::{
    fs::File,
    io::{self, Read as _, Write as _},
};

use anyhow::{Context as _, ensure};
use operation_schema::protocol::{MAX_REQUEST, Request};
use serde_json::Value;

use super::arguments::Invocation;

/// The request with the text of its [input file](operation_schema::Spec::input) instead of the file name.
pub(super) fn request(invocation: &Invocation) -> anyhow::Result<Request> {
    let (mut request, field) = (invocation.request.clone(), invocation.operation.spec.input);
    if !field.is_empty() {
        let content = read(request.request.get(field), MAX_REQUEST)?;
        let text = if request.operation == "account import" {
            spreadsheet(&content)?
        } else {
            ensure!(content.len() < MAX_REQUEST, "the {field} is too large");
            let advice = match request.operation.as_str() {
                "account openpgp publish" => "export it with --armor",
                _ => "save it as UTF-8",
            };
            let text = String::from_utf8(config::text::to_utf8(content))
                .with_context(|| format!("cannot read the {field}; {advice}"))?;
            config::text::replace_bare_cr(&text)
        };
        request.request.insert(field.to_owned(), text.into());
    }
    Ok(request)
}

/// The text of a CSV file in any usual character set.
fn spreadsheet(content: &[u8]) -> anyhow::Result<String> {
    let is_workbook = content.starts_with(b"PK\x03\x04") || content.starts_with(b"\xd0\xcf\x11\xe0");
    ensure!(!is_workbook, "the file is a workbook; save its sheet as CSV");

    let (text, note) = contact_csv::table::decode(content);
    // Measure the text with its JSON escapes, because that form must fit into the request.
    let limit = MAX_REQUEST - (8 << 10);
    ensure!(
        content.len() < MAX_REQUEST && serde_json::to_string(&text)?.len() < limit,
        "the file is larger than about 400 kB; import it in parts, each with the row of titles"
    );
    if let Some(note) = note {
        writeln!(io::stderr(), "note: {note}")?;
    }
    Ok(text)
}

/// Reads at most `limit` bytes from the file that `argument` names. Reads standard input if the argument is missing or `-`.
pub(super) fn read(argument: Option<&Value>, limit: usize) -> anyhow::Result<Vec<u8>> {
    let (mut content, limit) = (Vec::new(), limit as u64);
    match argument.and_then(Value::as_str) {
        None | Some("-") => io::stdin().take(limit).read_to_end(&mut content)?,
        Some(path) => File::open(path)
            .and_then(|file| file.take(limit).read_to_end(&mut content))
            .with_context(|| format!("cannot read {path}"))?,
    };
    Ok(content)
}
