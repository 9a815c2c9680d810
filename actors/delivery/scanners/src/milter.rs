//! The milter protocol, versions 2 to 6, as Postfix speaks it. The whole session is replayed when the message is complete.
//!
//! A packet is its length in four bytes, a letter, and data, in which texts end with NUL.

use bytes::Bytes;
use message::{DomainName, field::split_field};
use net::Socket;
use smtp::SmtpReply;
use store::record::marks::ScanResult;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufStream};

use crate::{
    ScanContent, ScanEnvelope, ScanError,
    content::HeaderEdit,
    verdict::{MAX_ANSWER, ScanDecision, ScanVerdict},
};

const VERSION: u32 = 6;
/// What a milter may do: SMFIF_ADDHDRS, SMFIF_CHGHDRS and SMFIF_QUARANTINE.
const ACTIONS: u32 = 0x01 | 0x10 | 0x20;
/// The protocol options that a milter may ask for: all flags up to SMFIP_HDR_LEADSPC, without SMFIP_RCPT_REJ.
const OPTIONS: u32 = 0x1F_F7FF;
/// SMFIP_HDR_LEADSPC: values of header fields include the space after the colon.
const LEADING_SPACE: u32 = 0x10_0000;
/// The most bytes of data in a packet. libmilter closes the connection after a larger packet.
const MAX_DATA: usize = 65_535;
/// The most header changes that a milter may make to one message.
const MAX_EDITS: usize = 256;

/// A command, the option with which a milter declines it, and the option with which it does not answer it.
#[derive(Clone, Copy, PartialEq, Eq)]
struct MilterStep(u8, u32, u32);

const CONNECT: MilterStep = MilterStep(b'C', 0x01, 0x1000);
const HELO: MilterStep = MilterStep(b'H', 0x02, 0x2000);
const MAIL: MilterStep = MilterStep(b'M', 0x04, 0x4000);
const RCPT: MilterStep = MilterStep(b'R', 0x08, 0x8000);
const DATA: MilterStep = MilterStep(b'T', 0x200, 0x1_0000);
const HEADER: MilterStep = MilterStep(b'L', 0x20, 0x80);
const HEADER_END: MilterStep = MilterStep(b'N', 0x40, 0x4_0000);
const BODY: MilterStep = MilterStep(b'B', 0x10, 0x8_0000);
const END: MilterStep = MilterStep(b'E', 0, 0);

struct MilterSession {
    stream: BufStream<Socket>,
    options: u32,
    /// The number of bytes that the milter may still send.
    budget: u64,
    edits: Vec<HeaderEdit>,
    quarantine: Option<String>,
    /// The milter's decision. Once it is known, no further step is sent.
    decision: Option<ScanDecision>,
}

pub(crate) async fn scan(
    socket: Socket,
    envelope: &ScanEnvelope,
    content: &ScanContent,
) -> Result<ScanVerdict, ScanError> {
    let mut session = MilterSession {
        stream: BufStream::new(socket),
        options: 0,
        budget: MAX_ANSWER,
        edits: Vec::new(),
        quarantine: None,
        decision: None,
    };
    let id = envelope.id.to_string();
    session.negotiate().await?;
    session.send_client(envelope).await?;
    session.send_envelope(envelope, &id).await?;
    session.send_content(content, &id).await?;
    // The decision is valid even if the milter has closed the connection.
    _ = session.send(b'Q', &[]).await;
    _ = session.stream.flush().await;
    let mut verdict = match (session.decision, session.quarantine) {
        (Some(refusal @ ScanDecision::Refuse(_)), _) => ScanVerdict::new(refusal, ScanResult::Refused, ""),
        (Some(ScanDecision::Discard), _) => {
            ScanVerdict::new(ScanDecision::Discard, ScanResult::Discarded, "")
        }
        (_, Some(why)) => ScanVerdict::new(ScanDecision::Quarantine, ScanResult::Quarantined, &why),
        (_, None) => ScanVerdict::new(ScanDecision::Pass, ScanResult::Accepted, ""),
    };
    (verdict.edits, verdict.is_marked) = (session.edits, false);
    Ok(verdict)
}

impl MilterSession {
    /// Negotiates version, actions and options. Some milters name actions that were not offered. That is an error only when they
    /// use one.
    async fn negotiate(&mut self) -> Result<(), ScanError> {
        self.send(
            b'O',
            [VERSION, ACTIONS, OPTIONS].map(u32::to_be_bytes).as_flattened(),
        )
        .await?;
        let (letter, data) = self.receive().await?;
        let (b'O', [version, _, options, ..]) = (letter, data.as_chunks().0) else {
            return Err(ScanError::malformed("no negotiation"));
        };
        self.options = u32::from_be_bytes(*options);
        match u32::from_be_bytes(*version) {
            2 | 3 => self.options |= DATA.1,
            4..=VERSION => {}
            other => return Err(ScanError::malformed(&format!("version {other}"))),
        }
        Ok(())
    }

    async fn send_client(&mut self, envelope: &ScanEnvelope) -> Result<(), ScanError> {
        let (ip, port) = (envelope.peer.ip().to_canonical(), envelope.peer.port());
        let address = ip.to_string();
        let verified = envelope.peer_name.as_ref().map(DomainName::as_str);
        let name = verified.map_or_else(|| format!("[{ip}]"), str::to_owned);
        let client = verified.map_or_else(|| name.clone(), |name| format!("{name} [{ip}]"));
        let macros = [
            ["j", &envelope.host],
            ["{daemon_name}", &envelope.host],
            ["v", "Angarium"],
            ["_", &client],
            ["{client_name}", verified.unwrap_or("unknown")],
            ["{client_addr}", &address],
            ["{client_port}", &port.to_string()],
        ];
        let mut data = texts(&[&name]);
        data.push(if ip.is_ipv4() { b'4' } else { b'6' });
        data.extend(port.to_be_bytes());
        data.extend(texts(&[&address]));
        self.step(CONNECT, &macros, &data).await?;
        let mut macros = Vec::new();
        if let Some((version, cipher)) = &envelope.tls {
            macros.extend([["{tls_version}", version], ["{cipher}", cipher]]);
        }
        self.step(HELO, &macros, &texts(&[&envelope.helo])).await
    }

    async fn send_envelope(&mut self, envelope: &ScanEnvelope, id: &str) -> Result<(), ScanError> {
        let path = |address: &str| texts(&[format!("<{address}>")]);
        let mut macros = vec![["i", id], ["{mail_addr}", &envelope.sender]];
        if let Some((name, mechanism)) = &envelope.login {
            macros.extend([["{auth_authen}", name], ["{auth_type}", mechanism]]);
        }
        self.step(MAIL, &macros, &path(&envelope.sender)).await?;
        for recipient in &envelope.recipients {
            self.step(RCPT, &[["{rcpt_addr}", recipient]], &path(recipient))
                .await?;
        }
        self.step(DATA, &[], &[]).await
    }

    async fn send_content(&mut self, content: &ScanContent, id: &str) -> Result<(), ScanError> {
        // Lines of the header that are no fields are shown as the start of the body, so that they cannot hide anything.
        let mut malformed = Vec::new();
        for (_, field) in content.milter_fields() {
            match self.encode_field(field) {
                Some(data) => self.step(HEADER, &[], &data).await?,
                None => malformed.extend_from_slice(field),
            }
        }
        self.step(HEADER_END, &[], &[]).await?;
        for number in 1..content.pieces() {
            if self.decision.is_some() || self.options & BODY.1 != 0 {
                break;
            }
            let mut piece = content.piece(number).await?;
            if number == 1 {
                piece = [&malformed, piece.strip_prefix(b"\r\n").unwrap_or_default()]
                    .concat()
                    .into();
            }
            for data in piece.chunks(MAX_DATA) {
                self.step(BODY, &[], data).await?;
            }
        }
        self.step(END, &[["i", id]], &[]).await
    }

    /// Sends one step of the SMTP session. Macros are sent even for a step that the milter has declined: it can read them in a
    /// later one.
    async fn step(&mut self, step: MilterStep, macros: &[[&str; 2]], data: &[u8]) -> Result<(), ScanError> {
        let MilterStep(letter, declined, unanswered) = step;
        if self.decision.is_some() {
            return Ok(());
        }
        if !macros.is_empty() {
            self.send(b'D', &[vec![letter], texts(macros.as_flattened())].concat())
                .await?;
        }
        if self.options & declined == 0 {
            self.send(letter, data).await?;
        }
        if self.options & (declined | unanswered) == 0 {
            self.decision = self.answer(step).await?;
        }
        Ok(())
    }

    /// Reads the milter's answer to a step; `None` if the milter wants the next step.
    async fn answer(&mut self, step: MilterStep) -> Result<Option<ScanDecision>, ScanError> {
        let decision = loop {
            let (letter, data) = self.receive().await?;
            let text = String::from_utf8_lossy(data.strip_suffix(b"\0").unwrap_or(&data));
            match letter {
                b'c' => return Ok(None),
                b's' if step != END => {
                    self.options |= step.1;
                    return Ok(None);
                }
                b'a' => break ScanDecision::Pass,
                b'd' => break ScanDecision::Discard,
                b't' => break ScanDecision::defer(),
                b'r' => {
                    break ScanDecision::Refuse(SmtpReply::new(
                        "550 5.7.1",
                        "Message was refused by a filter",
                    ));
                }
                b'y' => {
                    break ScanDecision::Refuse(refusal(&text).ok_or_else(|| ScanError::malformed(&text))?);
                }
                // A progress report from the milter does not extend the timeout.
                b'p' => {}
                b'q' if step == END => self.quarantine = Some(text.into_owned()),
                b'h' | b'i' | b'm' if step == END => {
                    let edit = self
                        .decode_edit(letter, &data)
                        .filter(|_| self.edits.len() < MAX_EDITS);
                    self.edits.push(
                        edit.ok_or_else(|| ScanError::declined("an invalid header change, or too many"))?,
                    );
                }
                b'b' | b'e' | b'+' | b'2' | b'-' => {
                    return Err(ScanError::declined(
                        "a change of body or envelope, which was not offered",
                    ));
                }
                _ => return Err(ScanError::malformed(&format!("packet {:?}", char::from(letter)))),
            }
        };
        Ok(Some(decision))
    }

    /// Encodes a header field for the milter: its name, and its value, whose lines are separated by LF. A value that does not fit
    /// into a packet is cut.
    fn encode_field(&self, field: &[u8]) -> Option<Vec<u8>> {
        let (name, mut value) = split_field(field.strip_suffix(b"\r\n").unwrap_or(field))?;
        if self.options & LEADING_SPACE == 0 {
            value = value.strip_prefix(b" ").unwrap_or(value);
        }
        let room = MAX_DATA.checked_sub(name.len() + 2)?;
        let value: Vec<u8> = value
            .iter()
            .copied()
            .filter(|it| *it != b'\r')
            .take(room)
            .collect();
        Some(texts(&[field.get(..name.len())?, &value]))
    }

    fn decode_edit(&self, letter: u8, data: &[u8]) -> Option<HeaderEdit> {
        let (index, data) = match letter {
            b'h' => (&[u8::MAX; 4], data),
            _ => data.split_first_chunk()?,
        };
        let index = u32::from_be_bytes(*index) as usize;
        let mut texts = data.strip_suffix(b"\0")?.split(|it| *it == 0);
        let (name, value) = (texts.next()?, texts.next()?);
        if name.is_empty() || !name.iter().all(|it| it.is_ascii_graphic() && *it != b':') {
            return None;
        }
        let field = self.compose_field(name, value);
        Some(match letter {
            b'm' => HeaderEdit::Replace {
                name: name.to_vec(),
                index: index.saturating_sub(1),
                field: (!value.is_empty()).then_some(field),
            },
            _ => HeaderEdit::Insert(index, field),
        })
    }

    /// Builds a header field from a milter's name and value. Every line break becomes a fold, so that a value cannot begin another
    /// field or the body.
    fn compose_field(&self, name: &[u8], value: &[u8]) -> Bytes {
        let colon: &[u8] = if self.options & LEADING_SPACE == 0 {
            b": "
        } else {
            b":"
        };
        let mut lines = value.split(|it| matches!(it, b'\r' | b'\n'));
        let mut field = [name, colon, lines.next().unwrap_or_default(), b"\r\n"].concat();
        for line in lines.filter(|line| !line.trim_ascii().is_empty()) {
            if !matches!(line, [b' ' | b'\t', ..]) {
                field.push(b'\t');
            }
            field.extend([line, b"\r\n"].concat());
        }
        field.into()
    }

    async fn send(&mut self, letter: u8, data: &[u8]) -> Result<(), ScanError> {
        self.stream.write_u32(data.len() as u32 + 1).await?;
        self.stream.write_u8(letter).await?;
        Ok(self.stream.write_all(data).await?)
    }

    async fn receive(&mut self) -> Result<(u8, Vec<u8>), ScanError> {
        self.stream.flush().await?;
        let length = u64::from(self.stream.read_u32().await?);
        if !(1..=self.budget).contains(&length) {
            return Err(ScanError::malformed("empty or too long"));
        }
        self.budget -= length;
        let (letter, mut data) = (self.stream.read_u8().await?, vec![0; length as usize - 1]);
        self.stream.read_exact(&mut data).await?;
        Ok((letter, data))
    }
}

/// Joins texts for a packet. Each text ends with NUL, and contains no other NUL.
fn texts(texts: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let mut data = Vec::new();
    for text in texts {
        data.extend(text.as_ref().iter().map(|it| if *it == 0 { b' ' } else { *it }));
        data.push(0);
    }
    data
}

/// Makes an SMTP reply from the first line of a milter's negative reply. 421 would announce the end of the connection, so it
/// becomes 451.
fn refusal(reply: &str) -> Option<SmtpReply> {
    let (code, rest) = reply.lines().next()?.split_at_checked(3)?;
    let code = match code.parse::<u16>().ok()? {
        421 => 451,
        code @ 400..600 => code,
        _ => return None,
    };
    let (class, rest) = (format!("{}.", code / 100), rest.trim_start_matches([' ', '-']));
    let is_number = |it: &str| (1..=3).contains(&it.len()) && it.bytes().all(|it| it.is_ascii_digit());
    let is_status = |it: &str| {
        it.split_once('.')
            .is_some_and(|(a, b)| is_number(a) && is_number(b))
    };
    let given = rest.strip_prefix(&class).and_then(|it| it.split_once(' '));
    let (status, text) = given
        .filter(|(status, _)| is_status(status))
        .unwrap_or(("7.1", rest));
    Some(SmtpReply::new(
        &format!("{code} {class}{status}"),
        &text.replace("%%", "%"),
    ))
}
