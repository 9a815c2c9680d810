//! The connections of the `sendmail` command to the server.

use std::{
    io::{self, BufRead as _, BufReader, Write as _},
    net::Shutdown,
    os::unix::net::UnixStream,
    path::Path,
    thread,
    time::Duration,
};

use sendmail::{
    request::{Answer, Request, exit},
    spool::Spool,
};

/// The timeout for the server's reply: the 10 minutes that SMTP allows for storing a message. RFC 5321 §4.5.3.2.6
const REPLY_LIMIT: Duration = Duration::from_secs(10 * 60);

/// The shorter timeout that applies if the message can go to the spool instead, so that a hung server does not hold up the calling
/// program.
const SHORT_LIMIT: Duration = Duration::from_secs(20);

/// Sends a request and the message text to the server, and waits for the answer.
pub(super) fn ask(socket: &Path, request: &Request, text: &[u8]) -> io::Result<Answer> {
    let mut stream = shell::socket::connect_to(&sendmail::request_socket(socket))?;
    let can_wait = matches!(request, Request::Send(_)) && Spool::of(socket).is_usable();
    let limit = if can_wait { SHORT_LIMIT } else { REPLY_LIMIT };
    stream.set_read_timeout(Some(limit))?;
    stream.set_write_timeout(Some(limit))?;

    // A write error is reported only if no answer follows: the server refuses an oversized message without reading all of it.
    let written = stream
        .write_all(request.head().as_bytes())
        .and_then(|()| stream.write_all(text));
    let mut line = String::new();
    if BufReader::new(stream).read_line(&mut line)? == 0 {
        written?;
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(serde_json::from_str(&line)?)
}

/// The temporary failure to report when the server is unreachable or does not answer.
pub(super) fn no_answer(socket: &Path, why: &io::Error) -> Answer {
    let path = socket.display();
    Answer::failure(
        exit::TEMPORARY,
        format!("the mail server at {path} (server.sendmail) does not answer: {why}"),
    )
}

/// `-bs`: connects standard input and output with an SMTP session.
pub(super) fn speak_smtp(socket: &Path) -> io::Result<Answer> {
    let mut stream: UnixStream = shell::socket::connect_to(socket).inspect_err(|_| {
        // Report the failure as an SMTP reply, because the calling program reads replies and not standard error.
        drop(io::stdout().write_all(b"421 4.3.2 The mail server is not running\r\n"));
    })?;

    let mut to_server = stream.try_clone()?;
    #[expect(
        clippy::disallowed_methods,
        reason = "a command has no actors, and reading standard input blocks"
    )]
    thread::spawn(move || {
        // Close the write side after the end of input, so that the server ends the session.
        drop(io::copy(&mut io::stdin().lock(), &mut to_server));
        drop(to_server.shutdown(Shutdown::Write));
    });
    io::copy(&mut stream, &mut io::stdout().lock())?;
    Ok(Answer::default())
}
