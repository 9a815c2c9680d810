//! rspamd, spamd and clamd: one request with the message, and one answer that ends with the connection.

use std::collections::BTreeMap;

use config::InboundAction;
use net::Socket;
use serde::Deserialize;
use store::record::marks::{ScanMark, ScanResult};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufWriter};

use crate::{
    ScanContent, ScanEnvelope, ScanError,
    verdict::{MAX_ANSWER, ScanDecision, ScanVerdict},
};

const SPAM: &str = "Message was classified as spam";
/// The most rules (symbols) of a spam filter that are named in a result.
const MAX_SYMBOLS: usize = 6;

#[derive(Deserialize)]
struct RspamdAnswer {
    action: String,
    score: f64,
    #[serde(default)]
    is_skipped: bool,
    #[serde(default)]
    symbols: BTreeMap<String, RspamdSymbol>,
}

#[derive(Deserialize)]
struct RspamdSymbol {
    score: f64,
}

pub(crate) async fn rspamd(
    socket: Socket,
    envelope: &ScanEnvelope,
    content: &ScanContent,
    action: Option<InboundAction>,
) -> Result<ScanVerdict, ScanError> {
    let head = rspamd_head(envelope, content.octets());
    let answer = exchange(socket, &head, content, Framing::Plain).await?;
    let (_, body) = split_answer(&answer, "HTTP/1.", "200")?;
    let answer: RspamdAnswer = serde_json::from_str(body).map_err(|_| ScanError::declined(body))?;
    let spam = |own| {
        (
            action.map_or(own, |it| ScanDecision::of(it, SPAM)),
            ScanResult::Spam,
        )
    };
    let (decision, result) = match answer.action.as_str() {
        "no action" if answer.is_skipped => (ScanDecision::Pass, ScanResult::Unscanned),
        // "greylist" only names a range of scores. When rspamd greylists a message, it says "soft reject".
        "no action" | "greylist" => (ScanDecision::Pass, ScanResult::Clean),
        "soft reject" => (ScanDecision::defer(), ScanResult::Deferred),
        "add header" | "rewrite subject" => spam(ScanDecision::Junk),
        "quarantine" => spam(ScanDecision::Quarantine),
        "discard" => spam(ScanDecision::Discard),
        "reject" => spam(ScanDecision::of(InboundAction::Reject, SPAM)),
        other => return Err(ScanError::declined(other)),
    };
    let mut symbols: Vec<_> = answer.symbols.iter().collect();
    symbols.sort_by(|(_, a), (_, b)| b.score.abs().total_cmp(&a.score.abs()));
    let names = symbols.into_iter().map(|(name, _)| name.as_str());
    Ok(ScanVerdict::new(decision, result, &scored(answer.score, names)))
}

/// The HTTP head of a request to rspamd. With HTTP/1.0 the answer is not chunked, and the server closes the connection.
fn rspamd_head(envelope: &ScanEnvelope, octets: u64) -> String {
    let mut head = format!("POST /checkv2 HTTP/1.0\r\nContent-Length: {octets}\r\n");
    let mut add =
        |name: &str, value: &str| head += &format!("{name}: {}\r\n", value.replace(char::is_control, " "));
    add("Queue-Id", &envelope.id.to_string());
    add("MTA-Name", &envelope.host);
    add("IP", &envelope.peer.ip().to_canonical().to_string());
    // Without the header `Hostname`, rspamd takes the client for one that has no reverse name, and adds to the score.
    if let Some(name) = &envelope.peer_name {
        add("Hostname", name.as_str());
    }
    add("Helo", &envelope.helo);
    add("From", &format!("<{}>", envelope.sender));
    for recipient in &envelope.recipients {
        add("Rcpt", &format!("<{recipient}>"));
    }
    if let Some((name, _)) = &envelope.login {
        add("User", name);
    }
    if let Some((version, cipher)) = &envelope.tls {
        add("TLS-Version", version);
        add("TLS-Cipher", cipher);
    }
    head + "\r\n"
}

pub(crate) async fn spamd(
    socket: Socket,
    content: &ScanContent,
    action: Option<InboundAction>,
) -> Result<ScanVerdict, ScanError> {
    let head = format!(
        "SYMBOLS SPAMC/1.5\r\nContent-length: {}\r\n\r\n",
        content.octets()
    );
    let answer = exchange(socket, &head, content, Framing::Shutdown).await?;
    let (head, symbols) = split_answer(&answer, "SPAMD/1.", "0")?;
    // spamd's result field looks like `Spam: True ; 15.0 / 5.0`.
    let field = head.lines().find_map(|line| line.strip_prefix("Spam:"));
    let mut words = field.unwrap_or_default().split([';', '/']).map(str::trim);
    let (decision, result) = match words.next() {
        Some("True" | "Yes") => (
            ScanDecision::of(action.unwrap_or(InboundAction::Junk), SPAM),
            ScanResult::Spam,
        ),
        Some("False" | "No") => (ScanDecision::Pass, ScanResult::Clean),
        _ => return Err(ScanError::malformed(head)),
    };
    let score = words.next().and_then(|score| score.parse().ok());
    let score = score.ok_or_else(|| ScanError::malformed(head))?;
    Ok(ScanVerdict::new(
        decision,
        result,
        &scored(score, symbols.split(',')),
    ))
}

pub(crate) async fn clamd(
    socket: Socket,
    content: &ScanContent,
    action: Option<InboundAction>,
) -> Result<ScanVerdict, ScanError> {
    let answer = exchange(socket, "zINSTREAM\0", content, Framing::Lengths).await?;
    let found = |line| str::strip_prefix(line, "stream: ")?.strip_suffix(" FOUND");
    match answer.split('\0').find_map(found) {
        Some(virus) => {
            let refusal = format!("Message contains a virus: {virus}");
            let decision = ScanDecision::of(action.unwrap_or(InboundAction::Reject), &refusal);
            Ok(ScanVerdict::new(decision, ScanResult::Virus, virus))
        }
        None if answer == "stream: OK\0" => Ok(ScanVerdict::new(ScanDecision::Pass, ScanResult::Clean, "")),
        None if answer.contains(" ERROR\0") => Err(ScanError::declined(&answer)),
        None => Err(ScanError::malformed(&answer)),
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Framing {
    Plain,
    /// The sending side is closed after the message. spamd would wait for the end of an incomplete last line.
    Shutdown,
    /// Each piece has its length before it; the length 0 ends the message.
    Lengths,
}

async fn exchange(
    mut socket: Socket,
    head: &str,
    content: &ScanContent,
    framing: Framing,
) -> Result<String, ScanError> {
    let sent = match send(&mut socket, head, content, framing).await {
        Err(why @ ScanError::Local(_)) => return Err(why),
        sent => sent,
    };
    let mut octets = Vec::new();
    let read = socket.take(MAX_ANSWER + 1).read_to_end(&mut octets).await;
    let answer = String::from_utf8_lossy(&octets).into_owned();
    match sent.and(read.map_err(ScanError::from)) {
        _ if octets.len() as u64 > MAX_ANSWER => Err(ScanError::malformed("too long")),
        Ok(_) => Ok(answer),
        Err(why) if answer.is_empty() => Err(why),
        // A scanner closes the connection early when the message exceeds its own limit.
        Err(_) => Err(ScanError::declined(&answer)),
    }
}

async fn send(
    socket: &mut Socket,
    head: &str,
    content: &ScanContent,
    framing: Framing,
) -> Result<(), ScanError> {
    let mut socket = BufWriter::new(socket);
    socket.write_all(head.as_bytes()).await?;
    for number in 0..content.pieces() {
        let piece = content.piece(number).await?;
        if framing == Framing::Lengths && !piece.is_empty() {
            socket.write_u32(piece.len() as u32).await?;
        }
        socket.write_all(&piece).await?;
    }
    if framing == Framing::Lengths {
        socket.write_u32(0).await?;
    }
    socket.flush().await?;
    if framing == Framing::Shutdown {
        socket.shutdown().await?;
    }
    Ok(())
}

/// Head and body of an answer that begins with this protocol and status.
fn split_answer<'a>(answer: &'a str, protocol: &str, success: &str) -> Result<(&'a str, &'a str), ScanError> {
    match answer
        .strip_prefix(protocol)
        .and_then(|rest| rest.split(' ').nth(1))
    {
        Some(status) if status == success => answer
            .split_once("\r\n\r\n")
            .ok_or_else(|| ScanError::malformed(answer)),
        Some(_) => Err(ScanError::declined(answer)),
        None => Err(ScanError::malformed(answer)),
    }
}

fn scored<'a>(score: f64, symbols: impl Iterator<Item = &'a str>) -> String {
    format!(
        "{}{score:.1} {}",
        ScanMark::SCORE,
        Vec::from_iter(symbols.take(MAX_SYMBOLS)).join(" ")
    )
}
