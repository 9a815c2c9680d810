//! The settings for mail programs, in the formats of Thunderbird, Outlook and Apple. Anybody may ask, so the answers depend on
//! the domain of an address, never on whether its account exists.

use config::{Protocol, TlsMode};
use connection::listener::table::ListenerTable;
use hyper::{StatusCode, header::CONTENT_DISPOSITION};
use message::address::{DomainName, EmailAddress};
use operations::Problem;

use crate::{
    Site,
    discovery::local_domain,
    http::{self, Request, Response},
};

/// The largest request of Outlook, in bytes.
const MAX_REQUEST: usize = 8 << 10;
const XML: &str = "application/xml; charset=utf-8";

pub(crate) async fn thunderbird(site: &Site, request: &Request) -> Result<Response, Problem> {
    Ok(MailSetup::asked_for(site, request).await?.thunderbird())
}

pub(crate) async fn apple(site: &Site, request: &Request) -> Result<Response, Problem> {
    MailSetup::asked_for(site, request).await?.apple()
}

pub(crate) async fn outlook(site: &Site, request: &mut Request) -> Result<Response, Problem> {
    let body = request.read(MAX_REQUEST).await?;
    let body = String::from_utf8_lossy(&body);
    if body.contains("/mobilesync/") {
        return Err(Problem::not_found("this server has no ActiveSync"));
    }
    // One element is needed, so there is no XML parser that could be attacked.
    let address = body
        .split_once("EMailAddress>")
        .and_then(|(_, rest)| rest.split('<').next());
    let address = address
        .unwrap_or_default()
        .trim()
        .replace("&apos;", "'")
        .replace("&amp;", "&");
    Ok(MailSetup::of_address(site, &address).await?.outlook())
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
fn mail_ports(site: &Site) -> Result<Vec<MailPort>, Problem> {
    let mut ports = Vec::new();
    for (name, addresses) in site.admin.service::<ListenerTable>()?.addresses() {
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
    Ok(ports)
}

/// The settings for a mail program.
struct MailSetup {
    host: DomainName,
    domain: DomainName,
    /// Escaped for XML.
    address: Option<String>,
    ports: Vec<MailPort>,
}

impl MailSetup {
    /// For the address in the query, or else for the domain of the host name.
    async fn asked_for(site: &Site, request: &Request) -> Result<Self, Problem> {
        let host = request.host();
        match request.query().find(|(name, _)| name == "emailaddress") {
            Some((_, address)) => Self::of_address(site, &address).await,
            None => Self::new(site, host.strip_prefix("autoconfig.").unwrap_or(&host), None).await,
        }
    }

    async fn of_address(site: &Site, address: &str) -> Result<Self, Problem> {
        let address = EmailAddress::parse_utf8(address)
            .map_err(|why| Problem::usage(format!("not an email address: {why}")))?;
        let escaped = address
            .to_string()
            .replace('&', "&amp;")
            .replace('<', "&lt;")
            .replace('>', "&gt;");
        Self::new(site, &address.domain().to_string(), Some(escaped)).await
    }

    async fn new(site: &Site, domain: &str, address: Option<String>) -> Result<Self, Problem> {
        Ok(Self {
            host: site.config.server.hostname.clone(),
            domain: local_domain(site, domain).await?,
            address,
            ports: mail_ports(site)?,
        })
    }

    /// draft-ietf-mailmaint-autoconfig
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
        let text = format!(
            "<clientConfig version=\"1.1\"><emailProvider id=\"{domain}\"><domain>{domain}</domain>\n\
             <displayName>{domain}</displayName><displayShortName>{domain}</displayShortName>\n\
             {servers}</emailProvider></clientConfig>"
        );
        xml(XML, &text)
    }

    /// MS-OXDSCLI §2.2.4
    fn outlook(&self) -> Response {
        const SCHEMAS: &str = "http://schemas.microsoft.com/exchange/autodiscover";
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

    /// A configuration profile. The device asks for what it lacks.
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
        let profile = payload("Configuration", name);
        let text = format!(
            "<plist version=\"1.0\"><dict>\n{profile}<key>PayloadContent</key><array><dict>\n{account}\
             <key>OutgoingPasswordSameAsIncomingPassword</key><true/>\n</dict></array></dict></plist>"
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
