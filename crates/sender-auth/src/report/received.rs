//! Reads the aggregate reports of other servers, in the formats of RFC 7489 and RFC 9990.

use std::{collections::BTreeMap, net::IpAddr, sync::LazyLock};

use memchr::memmem;
use message::field::{split_field, split_header};
use message::{Structure, Timestamp};
use miniz_oxide::inflate::decompress_to_vec_with_limit;
use search::transfer::TransferDecoder;

use crate::{dmarc::author_domain, dns::normal_name};

/// The largest decompressed report, in bytes: about 15,000 records.
const MAX_XML: usize = 8 << 20;
/// The most characters that are kept of a report's id.
pub(super) const MAX_ID: usize = 128;
/// How many bytes at the beginning of a message are searched for the subject or file name of a report.
const BEGINNING: usize = 16 << 10;

/// What a report says. Anybody can write one: check who sent it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReceivedReport {
    /// The domain in From of the mail.
    pub reporter: String,
    /// The id that the reporter gave the report.
    pub id: String,
    /// The domain that the report is about.
    pub domain: String,
    /// The beginning of the reporting period.
    pub begin: Timestamp,
    /// Messages that passed and that failed, by the address that sent them.
    pub sources: BTreeMap<IpAddr, (u64, u64)>,
}

impl ReceivedReport {
    /// Whether a message that begins with these octets may carry a DMARC report or a TLS report.
    pub fn is_possible(beginning: &[u8]) -> bool {
        static SIGNS: LazyLock<[memmem::Finder<'_>; 4]> = LazyLock::new(|| {
            [
                "Report Domain:",
                "Report domain:",
                ".xml.gz",
                "application/tlsrpt",
            ]
            .map(memmem::Finder::new)
        });
        let beginning = beginning.get(..BEGINNING).unwrap_or(beginning);
        SIGNS.iter().any(|sign| sign.find(beginning).is_some())
    }

    /// Reads the first file of a message: gzip, zip or plain XML. The error says why it has no report.
    pub fn parse(message: &[u8]) -> Result<Self, &'static str> {
        let (reporter, text) = reporter_and_file(message)?;
        Self::from_xml(reporter, &String::from_utf8_lossy(&text)).ok_or("its file is not a valid report")
    }

    fn from_xml(reporter: String, text: &str) -> Option<Self> {
        let mut report = Self {
            reporter,
            ..Self::default()
        };
        let (mut source, mut count, mut has_passed) = (None::<IpAddr>, None::<u32>, false);
        xml_text::read(text, |path, text| {
            match path.strip_prefix("/feedback")? {
                "/report_metadata/report_id" => report.id = text.chars().take(MAX_ID).collect(),
                "/report_metadata/date_range/begin" => {
                    report.begin = Timestamp::from_secs(text.parse::<u32>().ok()?.into())
                }
                "/policy_published/domain" => report.domain = normal_name(text),
                "/record/row/source_ip" => source = text.parse().ok(),
                "/record/row/count" => count = text.parse().ok(),
                "/record/row/policy_evaluated/dkim" | "/record/row/policy_evaluated/spf" => {
                    has_passed |= text.eq_ignore_ascii_case("pass")
                }
                "/record/row" => {
                    let (passed, failed) = report.sources.entry(source.take()?.to_canonical()).or_default();
                    let sum = if std::mem::take(&mut has_passed) {
                        passed
                    } else {
                        failed
                    };
                    *sum += u64::from(count.take()?);
                }
                _ => {}
            }
            Some(())
        })?;
        (!report.id.is_empty() && !report.domain.is_empty()).then_some(report)
    }
}

/// The domain in From, and the first file of a message, unpacked.
pub(super) fn reporter_and_file(message: &[u8]) -> Result<(String, Vec<u8>), &'static str> {
    let fields = split_header(message).take_while(|field| !field.starts_with(b"\r\n"));
    let from = fields.filter_map(split_field).filter(|(name, _)| name == b"from");
    let from: Vec<_> = from.map(|(_, value)| value).collect();
    let reporter = author_domain(&from).ok_or("it has no single author")?;

    let file = attachment(message).ok_or("it has no file")?;
    Ok((reporter, unpack(&file).ok_or("its file is damaged or too large")?))
}

fn attachment(message: &[u8]) -> Option<Vec<u8>> {
    let structure = Structure::of(message);
    let part = structure
        .parts
        .iter()
        .find(|part| part.media.main() == "application" || part.media.sub() == "xml")?;
    let content = message.get(part.body_start.try_into().ok()?..part.body_end.try_into().ok()?)?;
    let mut file = Vec::new();
    TransferDecoder::new(&part.encoding)?.decode(content, true, &mut file);
    Some(file)
}

/// Decompresses a report. The first octets decide about the format: media types are often wrong. Of a zip archive only the first file
/// is read.
fn unpack(file: &[u8]) -> Option<Vec<u8>> {
    let (content, is_deflated) = match file {
        [0x1f, 0x8b, 8, flags, ..] => (after_gzip_fields(*flags, file.get(10..)?)?, true),
        // A zip archive: its local header has the method at offset 8, and the lengths of the name and of extra fields at 26 and 28.
        [b'P', b'K', 3, 4, ..] => (
            file.get(30 + number(file, 26)? + number(file, 28)?..)?,
            number(file, 8)? != 0,
        ),
        _ => (file, false),
    };
    if is_deflated {
        return decompress_to_vec_with_limit(content, MAX_XML).ok();
    }
    (content.len() <= MAX_XML).then(|| content.to_vec())
}

/// Skips the optional fields of a gzip header. RFC 1952 §2.3
fn after_gzip_fields(flags: u8, mut rest: &[u8]) -> Option<&[u8]> {
    let [has_checksum, has_extra, has_name, has_comment] = [2, 4, 8, 16].map(|bit| flags & bit != 0);
    if has_extra {
        rest = rest.get(2 + number(rest, 0)?..)?;
    }
    for _ in 0..u8::from(has_name) + u8::from(has_comment) {
        rest = rest.get(memchr::memchr(0, rest)? + 1..)?;
    }
    rest.get(2 * usize::from(has_checksum)..)
}

fn number(octets: &[u8], at: usize) -> Option<usize> {
    Some(u16::from_le_bytes(*octets.get(at..)?.first_chunk()?).into())
}
