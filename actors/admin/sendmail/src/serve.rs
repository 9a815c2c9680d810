//! Answers a request on the socket.

use std::{io, time::Duration};

use config::Config;
use shell::role::PeerUser;
use supervision::{Address, Settings};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::UnixStream,
    time::timeout,
};

use crate::{
    LocalMail, pickup, queue,
    request::{Answer, MAX_HEAD, Request, exit},
    send::{Attempt, Occasion, Outcome, Report},
};

/// The timeout for reading a request, and for writing its answer. The command has all of its text before it connects.
const TRANSFER_LIMIT: Duration = Duration::from_secs(30);

/// Reads a request and answers it.
///
/// # Errors
/// Fails when the connection fails.
pub async fn serve(
    mail: &LocalMail,
    pickup: &Address<pickup::Msg>,
    mut stream: UnixStream,
) -> io::Result<()> {
    let answer = answer(mail, pickup, &mut stream).await;
    let answer = answer.unwrap_or_else(|why| Answer::failure(exit::TEMPORARY, why));
    let line = operation_schema::protocol::to_line(&answer);
    timeout(TRANSFER_LIMIT, stream.write_all(line.as_bytes())).await?
}

/// Handles a request. An error is a temporary failure, so the request can be tried again.
async fn answer(
    mail: &LocalMail,
    pickup: &Address<pickup::Msg>,
    stream: &mut UnixStream,
) -> Result<Answer, String> {
    let peer = PeerUser::of(stream).map_err(|why| format!("the system does not tell who you are: {why}"))?;
    let settings = mail.admin.running().map_err(|why| why.to_string())?.settings();
    let read = timeout(TRANSFER_LIMIT, read(stream, &settings)).await;
    let read = read.unwrap_or_else(|elapsed| Err(elapsed.into()));
    let (request, text) = read.map_err(|why| format!("the request cannot be read: {why}"))?;

    let attempt = |submission| Attempt {
        uid: peer.uid,
        submission,
        text: &text,
        written: mail.admin.clock.timestamp(),
        occasion: Occasion::First,
        is_split: false,
        settings: &settings,
    };
    match &request {
        Request::Send(submission) => {
            let mut report = Report::default();
            let outcome = attempt(submission).send(mail, &mut report).await;
            Ok(describe(outcome, report))
        }
        Request::Verify(submission) => attempt(submission).verify(mail).await,
        Request::List => queue::list(mail, peer).await,
        Request::Flush => {
            // Ignore a failure: if the pickup actor is being restarted, it tries all spool files at its start anyway.
            let _ = pickup.cast(pickup::Msg::Flush);
            queue::flush(mail, peer).await
        }
    }
}

/// Reads a request and its message text. The text is cut off at `smtp.max_message_size`.
async fn read(stream: &mut UnixStream, settings: &Settings) -> io::Result<(Request, Vec<u8>)> {
    let mut stream = BufReader::new(stream);
    let mut head = Vec::new();
    (&mut stream).take(MAX_HEAD).read_until(b'\n', &mut head).await?;
    let request: Request = serde_json::from_slice(&head)?;

    let size = match &request {
        Request::Send(submission) | Request::Verify(submission) => submission.size,
        Request::List | Request::Flush => 0,
    };
    let wanted = size.min(settings.of::<Config>().smtp.max_message_size.as_bytes());
    let mut text = Vec::new();
    if stream.take(wanted).read_to_end(&mut text).await? as u64 != wanted {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok((request, text))
}

/// Turns the outcome into the command's answer. The command succeeds if any recipient gets the message, because a program that tried
/// again would duplicate it.
fn describe(outcome: Outcome, report: Report) -> Answer {
    let refusal = report.failures.last().map_or(exit::OK, |failure| failure.exit);
    let accepted = report.accepted.iter();
    let mut answer = Answer {
        exit: if report.accepted.is_empty() {
            refusal
        } else {
            exit::OK
        },
        output: accepted
            .map(|message| format!("250 2.0.0 Ok, accepted as {message}"))
            .collect(),
        errors: report.warnings,
    };
    answer
        .errors
        .extend(report.failures.into_iter().map(|failure| failure.why));

    if let Outcome::Deferred(why) | Outcome::RecipientDeferred(why) = outcome {
        answer.exit = exit::TEMPORARY;
        answer.errors.push(why);
    }
    answer
}
