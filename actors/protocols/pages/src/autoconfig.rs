//! The settings for mail, calendars and contacts, in the formats of Thunderbird, Outlook, ActiveSync and Apple. Anybody may ask,
//! so the answers depend on the domain of an address, never on whether its account exists.

use config::{HttpsUrl, Protocol, TlsMode};
use connection::listener::table::ListenerTable;
use directory::discovery::web_host;
use http_listener::{
    Site,
    http::{self, Request, Response},
};
use hyper::{StatusCode, header::CONTENT_DISPOSITION};
use message::address::{DomainName, EmailAddress};
use operation_schema::Problem;
use percent_encoding::percent_decode_str;
use serde_json::json;

use crate::discovery::local_domain;

/// The largest request of Outlook, in bytes.
const MAX_REQUEST: usize = 8 << 10;
const XML: &str = "application/xml; charset=utf-8";
const SCHEMAS: &str = "http://schemas.microsoft.com/exchange/autodiscover";
const ACTIVESYNC: &str = "/Microsoft-Server-ActiveSync";
pub(crate) const OUTLOOK_JSON: &str = "/autodiscover/autodiscover.json";

pub(crate) async fn thunderbird(
    listeners: &ListenerTable,
    site: &Site,
    request: &Request,
) -> Result<Response, Problem> {
    Ok(MailSetup::asked_for(listeners, site, request)
        .await?
        .thunderbird())
}

pub(crate) async fn apple(
    listeners: &ListenerTable,
    site: &Site,
    request: &Request,
) -> Result<Response, Problem> {
    MailSetup::asked_for(listeners, site, request).await?.apple()
}

pub(crate) async fn outlook(
    listeners: &ListenerTable,
    site: &Site,
    request: &mut Request,
) -> Result<Response, Problem> {
    let body = request.read(MAX_REQUEST).await?;
    let body = String::from_utf8_lossy(&body);
    let Some(address) = xml_text::first(&body, "EMailAddress") else {
        return Ok(invalid_request());
    };
    let setup = MailSetup::of_address(listeners, site, &address).await?;
    match body.contains("/mobilesync/") {
        true => setup.mobilesync(),
        false => Ok(setup.outlook()),
    }
}

/// The answer to a request for Autodiscover that names no address: a GET, or the empty POST with which clients probe the URL.
/// Exchange also sends this error with status 200. MS-OXDSCLI §2.2.4.1.1.3
pub(crate) fn invalid_request() -> Response {
    let text = format!(
        "<Autodiscover xmlns=\"{SCHEMAS}/responseschema/2006\">\n\
         <Response><Error><ErrorCode>600</ErrorCode><Message>Invalid Request</Message><DebugData/></Error></Response>\n\
         </Autodiscover>"
    );
    xml(XML, &text)
}

/// Autodiscover V2: the URL of one protocol. The address is in the query, or in the path after `/v1.0/`.
pub(crate) async fn outlook_json(
    listeners: &ListenerTable,
    site: &Site,
    request: &Request,
) -> Result<Response, Problem> {
    let parameter = |wanted| Some(request.query().find(|it| it.0.eq_ignore_ascii_case(wanted))?.1);
    let in_path = request.head.uri.path().splitn(5, '/').nth(4);
    let address = parameter("email").or(in_path.map(|it| percent_decode_str(it).decode_utf8_lossy()));
    let setup = MailSetup::of_address(listeners, site, &address.unwrap_or_default()).await?;
    let wanted = parameter("protocol").unwrap_or_default();
    let protocols = [
        ("ActiveSync", ACTIVESYNC),
        ("AutodiscoverV1", "/autodiscover/autodiscover.xml"),
    ];
    let (status, answer) = match protocols.iter().find(|it| it.0.eq_ignore_ascii_case(&wanted)) {
        Some((name, path)) => (StatusCode::OK, json!({"Protocol": name, "Url": setup.url(path)?})),
        None => (
            StatusCode::BAD_REQUEST,
            json!({"ErrorCode": "InvalidProtocol", "ErrorMessage": "The protocols are ActiveSync and AutodiscoverV1."}),
        ),
    };
    Ok(http::whole(status, http::JSON, answer.to_string().into()))
}

/// A port for mail programs.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct MailPort {
    /// `IMAP`, `POP3` or `SMTP`.
    protocol: &'static str,
    is_starttls: bool,
    port: u16,
}

/// The best port with TLS for each protocol: IMAP first, and implicit TLS where there is a choice (RFC 8314 §3). Loopback
/// counts only on a server that is not public.
fn mail_ports(listeners: &ListenerTable, site: &Site) -> Vec<MailPort> {
    let mut ports = Vec::new();
    for (name, addresses) in listeners.addresses() {
        let Some(listener) = site
            .config
            .listeners
            .get(&name)
            .filter(|it| it.tls != TlsMode::None)
        else {
            continue;
        };
        let protocol = match listener.protocol {
            Protocol::Imap => "IMAP",
            Protocol::Pop3 => "POP3",
            Protocol::Submission => "SMTP",
            _ => continue,
        };
        let is_public = site.config.server.profile.is_public();
        let reachable = addresses
            .iter()
            .find(|address| !is_public || !address.ip().is_loopback());
        let is_starttls = listener.tls == TlsMode::Starttls;
        ports.extend(reachable.map(|address| MailPort {
            protocol,
            is_starttls,
            port: address.port(),
        }));
    }
    ports.sort_unstable();
    ports.dedup_by_key(|port| port.protocol);
    ports
}

/// The settings for a mail program.
struct MailSetup {
    host: DomainName,
    domain: DomainName,
    /// The email address that the client has asked about, escaped for XML.
    address: Option<String>,
    ports: Vec<MailPort>,
    /// Where others reach a web listener with TLS. Its path is empty.
    web: Option<HttpsUrl>,
    has_dav: bool,
    has_activesync: bool,
}

impl MailSetup {
    /// The settings for the address in the query, or else for the domain of the host name.
    async fn asked_for(listeners: &ListenerTable, site: &Site, request: &Request) -> Result<Self, Problem> {
        let host = request.host();
        match request.query().find(|(name, _)| name == "emailaddress") {
            Some((_, address)) => Self::of_address(listeners, site, &address).await,
            None => {
                Self::new(
                    listeners,
                    site,
                    host.strip_prefix("autoconfig.").unwrap_or(&host),
                    None,
                )
                .await
            }
        }
    }

    async fn of_address(listeners: &ListenerTable, site: &Site, address: &str) -> Result<Self, Problem> {
        let address = EmailAddress::parse_utf8(address)
            .map_err(|why| Problem::usage(format!("not an email address: {why}")))?;
        let escaped = address
            .to_string()
            .replace('&', "&amp;")
            .replace('<', "&lt;")
            .replace('>', "&gt;");
        Self::new(listeners, site, &address.domain().to_string(), Some(escaped)).await
    }

    async fn new(
        listeners: &ListenerTable,
        site: &Site,
        domain: &str,
        address: Option<String>,
    ) -> Result<Self, Problem> {
        Ok(Self {
            host: site.config.server.hostname.clone(),
            domain: local_domain(site, domain).await?,
            address,
            ports: mail_ports(listeners, site),
            web: web_host(&site.config).map(|(host, port)| HttpsUrl {
                host: host.to_owned(),
                port,
                path: String::new(),
            }),
            has_dav: site.config.groupware.dav,
            has_activesync: site.config.groupware.activesync,
        })
    }

    fn url(&self, path: &str) -> Result<String, Problem> {
        if path == ACTIVESYNC && !self.has_activesync {
            return Err(Problem::not_found("ActiveSync is turned off"));
        }
        let url = self.web.as_ref().map(|web| format!("{web}{path}"));
        url.ok_or_else(|| Problem::not_found("this needs a public web listener with TLS, or web.url"))
    }

    /// The settings in Thunderbird's format. draft-ietf-mailmaint-autoconfig
    fn thunderbird(&self) -> Response {
        let Self { host, domain, .. } = self;
        let mut servers = String::new();
        for MailPort {
            protocol,
            is_starttls,
            port,
        } in &self.ports
        {
            let element = if *protocol == "SMTP" {
                "outgoingServer"
            } else {
                "incomingServer"
            };
            let tls = if *is_starttls { "STARTTLS" } else { "SSL" };
            let protocol = protocol.to_ascii_lowercase();
            servers += &format!(
                "<{element} type=\"{protocol}\"><hostname>{host}</hostname><port>{port}</port>\
                 <socketType>{tls}</socketType><authentication>password-cleartext</authentication>\
                 <username>%EMAILADDRESS%</username></{element}>\n"
            );
        }

        // Version 1.1 of the format has addressBook, serverURL and http-basic, where the draft has addressbook, url and basic.
        let mut dav = String::new();
        for (element, protocol) in [
            ("addressBook", "carddav"),
            ("addressbook", "carddav"),
            ("calendar", "caldav"),
        ] {
            dav.extend(self.url("/dav/").ok().filter(|_| self.has_dav).map(|url| {
                format!(
                    "<{element} type=\"{protocol}\"><username>%EMAILADDRESS%</username>\
                     <authentication>http-basic</authentication><authentication>basic</authentication>\
                     <serverURL>{url}</serverURL><url>{url}</url></{element}>\n"
                )
            }));
        }

        // The draft allows 60 characters for the display name, and 20 for the short name.
        let name = domain.as_str();
        let text = format!(
            "<clientConfig version=\"1.1\"><emailProvider id=\"{domain}\"><domain>{domain}</domain>\n\
             <displayName>{name:.60}</displayName><displayShortName>{name:.20}</displayShortName>\n\
             {servers}</emailProvider>\n{dav}</clientConfig>"
        );
        xml("text/xml; charset=utf-8", &text)
    }

    /// The settings in Outlook's Autodiscover format. MS-OXDSCLI §2.2.4
    fn outlook(&self) -> Response {
        let (host, address) = (&self.host, self.address.as_deref().unwrap_or_default());
        let mut servers = String::new();
        for MailPort {
            protocol,
            is_starttls,
            port,
        } in &self.ports
        {
            let tls = if *is_starttls { "TLS" } else { "SSL" };
            servers += &format!(
                "<Protocol><Type>{protocol}</Type><Server>{host}</Server><Port>{port}</Port>\
                 <LoginName>{address}</LoginName><DomainRequired>off</DomainRequired><SPA>off</SPA><SSL>on</SSL>\
                 <Encryption>{tls}</Encryption><AuthRequired>on</AuthRequired></Protocol>\n"
            );
        }
        let text = format!(
            "<Autodiscover xmlns=\"{SCHEMAS}/responseschema/2006\">\n\
             <Response xmlns=\"{SCHEMAS}/outlook/responseschema/2006a\">\n\
             <Account><AccountType>email</AccountType><Action>settings</Action>\n\
             {servers}</Account></Response></Autodiscover>"
        );
        xml(XML, &text)
    }

    /// The settings in ActiveSync's Autodiscover format. MS-ASCMD §2.2.1.1
    fn mobilesync(&self) -> Result<Response, Problem> {
        let (url, address) = (self.url(ACTIVESYNC)?, self.address.as_deref().unwrap_or_default());
        let text = format!(
            "<Autodiscover xmlns=\"{SCHEMAS}/responseschema/2006\">\n\
             <Response xmlns=\"{SCHEMAS}/mobilesync/responseschema/2006\"><Culture>en:us</Culture>\n\
             <User><DisplayName>{address}</DisplayName><EMailAddress>{address}</EMailAddress></User>\n\
             <Action><Settings><Server><Type>MobileSync</Type><Url>{url}</Url><Name>{url}</Name></Server></Settings></Action>\n\
             </Response></Autodiscover>"
        );
        Ok(xml(XML, &text))
    }

    /// The settings as an Apple configuration profile. The device asks the user for whatever the profile lacks.
    fn apple(&self) -> Result<Response, Problem> {
        let [incoming, .., outgoing @ MailPort { protocol: "SMTP", .. }] = self.ports.as_slice() else {
            return Err(Problem::not_found(
                "a profile needs listeners with TLS for reading and for submission",
            ));
        };
        let name = self.address.as_deref().unwrap_or(self.domain.as_str());
        let address = |key: &str| {
            self.address
                .as_deref()
                .map(|it| property(key, it))
                .unwrap_or_default()
        };
        let kind = if incoming.protocol == "IMAP" {
            "EmailTypeIMAP"
        } else {
            "EmailTypePOP"
        };
        let mut account = payload("com.apple.mail.managed", name)
            + &property("EmailAccountDescription", name)
            + &property("EmailAccountType", kind)
            + &address("EmailAddress");
        for (server, port) in [
            ("IncomingMailServer", incoming.port),
            ("OutgoingMailServer", outgoing.port),
        ] {
            account += &property(&format!("{server}HostName"), self.host.as_str());
            account += &property(&format!("{server}Authentication"), "EmailAuthPassword");
            account += &address(&format!("{server}Username"));
            account += &format!("<key>{server}PortNumber</key><integer>{port}</integer>\n");
            account += &format!("<key>{server}UseSSL</key><true/>\n");
        }
        account += "<key>OutgoingPasswordSameAsIncomingPassword</key><true/>\n";
        for (protocol, HttpsUrl { host, port, .. }) in ["CalDAV", "CardDAV"]
            .iter()
            .zip(self.web.iter().filter(|_| self.has_dav).cycle())
        {
            account += "</dict><dict>\n";
            account += &payload(&format!("com.apple.{}.account", protocol.to_lowercase()), name);
            account += &property(&format!("{protocol}AccountDescription"), name);
            account += &property(&format!("{protocol}HostName"), host);
            account += &address(&format!("{protocol}Username"));
            account += &format!("<key>{protocol}Port</key><integer>{port}</integer>\n");
            account += &format!("<key>{protocol}UseSSL</key><true/>\n");
        }
        let profile = payload("Configuration", name);
        let text = format!(
            "<plist version=\"1.0\"><dict>\n{profile}<key>PayloadContent</key><array><dict>\n{account}\
             </dict></array></dict></plist>"
        );
        let mut response = xml("application/x-apple-aspen-config", &text);
        http::set(
            &mut response,
            CONTENT_DISPOSITION,
            "attachment; filename=\"mail.mobileconfig\"",
        );
        Ok(response)
    }
}

/// What every part of a profile has. Its id follows from the name, so that a profile replaces an earlier one.
fn payload(kind: &str, name: &str) -> String {
    let mut id = format!(
        "{:.32}",
        blake3::hash(format!("{kind} {name}").as_bytes())
            .to_hex()
            .as_str()
    );
    for place in [20, 16, 12, 8] {
        id.insert(place, '-');
    }
    property("PayloadType", kind)
        + &property("PayloadDisplayName", name)
        + &property("PayloadIdentifier", &format!("angarium.mail.{id}"))
        + &property("PayloadUUID", &id)
        + "<key>PayloadVersion</key><integer>1</integer>\n"
}

fn property(key: &str, value: &str) -> String {
    format!("<key>{key}</key><string>{value}</string>\n")
}

fn xml(media_type: &str, root: &str) -> Response {
    let text = format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n{root}\n");
    http::whole(StatusCode::OK, media_type, text.into())
}
