//! Composes the mail with a report to a domain about TLS (RFC 8460 §5.3) or DMARC (RFC 9990).

use crate::address::{DomainName, EmailAddress};
use crate::compose::{append_part, field};
use crate::id::MessageId;
use crate::time::Timestamp;

/// What a report is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReportTopic {
    /// Connections to the servers of the domain.
    Tls,
    /// Messages with the domain in From.
    Dmarc,
}

/// A report for the operators of a domain.
#[derive(Debug, Clone, Copy)]
pub struct ReportMail<'a> {
    /// Whether the report is about TLS or DMARC.
    pub topic: ReportTopic,
    /// The id of the message.
    pub id: MessageId,
    /// When the report is written.
    pub at: Timestamp,
    /// The name of this host.
    pub host: &'a DomainName,
    /// The sender of the report: an address in a domain for which this host signs.
    pub from: &'a EmailAddress,
    /// The recipient: the reporting address that the domain has published.
    pub to: &'a EmailAddress,
    /// The domain that the report is about.
    pub domain: &'a str,
    /// The id of the report.
    pub report: &'a str,
    /// The file name of the attached report.
    pub file_name: &'a str,
    /// The report itself, compressed.
    pub file: &'a [u8],
}

impl ReportMail<'_> {
    /// Composes the message with the report attached.
    pub fn compose(&self) -> Vec<u8> {
        let Self {
            id,
            host,
            from,
            to,
            domain,
            report,
            file_name,
            ..
        } = self;
        let boundary = format!("=_{id}");
        let subject = format!("Report Domain: {domain} Submitter: {host} Report-ID: <{report}>");
        let (fields, multipart, media, text) = match self.topic {
            ReportTopic::Tls => (
                format!("TLS-Report-Domain: {domain}\r\nTLS-Report-Submitter: {host}\r\n"),
                "report; report-type=\"tlsrpt\"",
                "application/tlsrpt+gzip",
                format!(
                    "This is a report about the security of connections from {host}\r\nto the mail servers of {domain} (RFC 8460).\r\n"
                ),
            ),
            ReportTopic::Dmarc => (
                String::new(),
                "mixed",
                "application/gzip",
                format!("This is a DMARC report about mail from {domain}\r\nto {host} (RFC 9990).\r\n"),
            ),
        };
        let mut out = [
            format!("From: <{from}>\r\nTo: <{to}>\r\n"),
            field("Subject:", &subject),
            format!("Date: {}\r\nMessage-ID: <{id}@{host}>\r\n", self.at.rfc5322()),
            fields,
            "Auto-Submitted: auto-generated\r\nMIME-Version: 1.0\r\n".to_owned(),
            format!("Content-Type: multipart/{multipart};\r\n\tboundary=\"{boundary}\"\r\n\r\n"),
        ]
        .concat()
        .into_bytes();
        append_part(
            &boundary,
            "text/plain; charset=us-ascii",
            text.as_bytes(),
            &mut out,
        );
        let kind = format!("{media}\r\nContent-Disposition: attachment;\r\n\tfilename=\"{file_name}\"");
        append_part(&boundary, &kind, self.file, &mut out);
        out.extend_from_slice(format!("--{boundary}--\r\n").as_bytes());
        out
    }
}
