//! What was negotiated in a TLS handshake.

use std::borrow::Cow;

use auth::{Secret, sasl::Bindings};
use rustls::{ProtocolVersion, ServerConnection};

use super::{Certificate, ClientIdentity};

/// The label and length of `tls-exporter`. RFC 9266 §4.2
const EXPORTER_LABEL: &[u8] = b"EXPORTER-Channel-Binding";
const EXPORTER_LENGTH: usize = 32;

/// The parameters that were negotiated in a TLS handshake.
#[derive(Clone, Debug)]
pub struct Handshake {
    /// The version, such as `TLSv1.3`.
    pub version: &'static str,
    /// The registered name of the cipher suite.
    pub cipher: Cow<'static, str>,
    /// The host name that the client asked for (SNI, RFC 6066 §3), in lower case.
    pub server_name: Option<Box<str>>,
    /// The protocol (ALPN, RFC 7301).
    pub alpn: Option<Box<str>>,
    /// The channel binding data, for the SCRAM-PLUS mechanisms.
    pub channel_bindings: Bindings,
    /// The client, if it has a certificate of a trusted authority.
    pub client: Option<ClientIdentity>,
}

impl Handshake {
    /// Describes a completed handshake in which the server presented this certificate.
    pub(crate) fn of(session: &ServerConnection, certificate: &Certificate) -> Self {
        let suite = session.negotiated_cipher_suite();
        let client = session.peer_certificates().and_then(<[_]>::first);
        Self {
            version: match session.protocol_version() {
                Some(ProtocolVersion::TLSv1_2) => "TLSv1.2",
                Some(ProtocolVersion::TLSv1_3) => "TLSv1.3",
                other => other.and_then(|version| version.as_str()).unwrap_or("TLS"),
            },
            cipher: match suite.and_then(|suite| suite.suite().as_str()) {
                None => "unknown".into(),
                // rustls names the cipher suites of TLS 1.3 `TLS13_…`, unlike RFC 8446 §B.4.
                Some(name) => match name.strip_prefix("TLS13_") {
                    Some(rest) => format!("TLS_{rest}").into(),
                    None => name.into(),
                },
            },
            server_name: session
                .server_name()
                .map(|name| name.to_ascii_lowercase().into_boxed_str()),
            alpn: session
                .alpn_protocol()
                .map(|name| String::from_utf8_lossy(name).into()),
            channel_bindings: Bindings {
                exporter: exporter(session),
                end_point: certificate.end_point().map(Secret::new),
            },
            client: client.and_then(ClientIdentity::of),
        }
    }

    /// One line for the history of a message: `TLSv1.3 TLS_AES_256_GCM_SHA384 sni=mx.example.org`.
    #[must_use]
    pub fn shown(&self) -> String {
        let mut shown = format!("{} {}", self.version, self.cipher);
        for (word, value) in [
            ("sni", self.server_name.as_deref()),
            ("alpn", self.alpn.as_deref()),
            ("client", self.client.as_ref().map(|client| &*client.name)),
        ] {
            if let Some(value) = value {
                shown.extend([" ", word, "=", value]);
            }
        }
        shown
    }
}

/// The channel binding `tls-exporter`, only with TLS 1.3: TLS 1.2 needs the extended master secret (RFC 9266 §2), and rustls does
/// not tell whether it was used.
fn exporter(session: &ServerConnection) -> Option<Secret> {
    if session.protocol_version() != Some(ProtocolVersion::TLSv1_3) {
        return None;
    }
    let exported = session.export_keying_material(vec![0; EXPORTER_LENGTH], EXPORTER_LABEL, Some(b""));
    exported.ok().map(Secret::new)
}
