//! The usual requests of each protocol. Each must succeed, because a refusal reads nothing.

use activesync::{
    Element,
    tags::{hierarchy, resolve, search},
    wbxml,
};
use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use testkit::{Client, Http, PASSWORD, plain};

use super::organisation::{ALICE, Organisation};

type Text = &'static str;

/// Where a variant has several texts, the answer must contain the last one.
#[derive(Clone, Copy, Debug)]
pub(super) enum Request {
    /// A stranger writes to an address that leads to Alice.
    Smtp(Text),
    UnknownRecipient,
    Submission,
    Imap(Text),
    Pop3,
    ManageSieve,
    WebLogin,
    /// A method and its arguments.
    Jmap(Text, Text, Text),
    /// A method, a path and a body.
    Dav(Text, Text, Text, Text),
    /// A property and the text that is searched in it.
    PrincipalSearch(Text, Text, Text),
    FolderSync,
    GlobalAddressList(Text, Text),
    ResolveRecipients(Text, Text),
    /// The path of a GET by an administrator.
    Get(Text, Text),
    ScimUser,
    Command(Text),
}

const ZELDA: Text = "user01500@example.org";
const FOUND_ONE: Text = r#""total":1"#;
const FOUND_SOME: Text = r#""ids":[""#;

#[rustfmt::skip]
pub(super) const USUAL: &[Request] = &[
    Request::Smtp(ALICE),
    Request::Smtp("sales+tag@example.org"),
    Request::Smtp("postmaster@example.org"),
    Request::UnknownRecipient,
    Request::Submission,
    Request::Imap("FETCH 1 (FLAGS ENVELOPE BODY[])"),
    Request::Imap("SETACL INBOX user01500@example.org lr"),
    Request::Imap("GETACL INBOX"),
    Request::Imap(r#"LIST "" * RETURN (STATUS (MESSAGES))"#),
    Request::Pop3,
    Request::ManageSieve,
    Request::WebLogin,

    Request::Jmap("Mailbox/get", "{}", "inbox"),
    Request::Jmap("Email/query", "{}", FOUND_SOME),
    Request::Jmap("Identity/get", "{}", "sales@example.org"),
    Request::Jmap("ParticipantIdentity/get", "{}", "sales@example.org"),
    Request::Jmap("Calendar/get", "{}", "myRights"),
    Request::Jmap("Address/suggest", r#"{"text": "fitz zel"}"#, ZELDA),
    Request::Jmap("Principal/get", r#"{"ids": ["ACCOUNT"]}"#, ALICE),
    Request::Jmap("Principal/query", r#"{"filter": {"text": "gerald"}, "calculateTotal": true}"#, FOUND_ONE),
    Request::Jmap("Principal/query", r#"{"filter": {"text": "miller"}, "limit": 6}"#, FOUND_SOME),
    Request::Jmap("Principal/query", r#"{"filter": {"text": "nobody"}}"#, r#""ids":[]"#),
    Request::Jmap("Principal/query", r#"{"filter": {"calendarAddress": "mailto:user01500@example.org"}}"#, FOUND_SOME),
    Request::Jmap("Principal/query", r#"{"position": -5, "calculateTotal": true}"#, FOUND_SOME),
    Request::Jmap("Principal/query", SEARCH_OF_THE_APP, FOUND_SOME),

    Request::Dav("PROPFIND", "/dav/principals/", "", "principals"),
    Request::Dav("PROPFIND", "/dav/calendars/alice@example.org/", "", "/calendar/"),
    Request::Dav("PUT", "/dav/calendars/alice@example.org/calendar/SERIAL.ics", INVITATION, ""),
    Request::Dav("REPORT", "/dav/calendars/alice@example.org/calendar/", SYNC, ".ics"),
    Request::Dav("PROPFIND", "/dav/contacts/alice@example.org/", "", "addressbook"),
    Request::Dav("PUT", "/dav/contacts/alice@example.org/contacts/SERIAL.vcf", CARD, ""),
    Request::Dav("REPORT", "/dav/contacts/alice@example.org/contacts/", SYNC, ".vcf"),
    Request::PrincipalSearch("displayname", "da fitz", ZELDA),
    Request::PrincipalSearch("C:calendar-user-address-set", "mailto:desk01500@", ZELDA),
    Request::PrincipalSearch("C:calendar-user-type", "ROOM", "multistatus"),

    Request::FolderSync,
    Request::GlobalAddressList("fitzgerald", ZELDA),
    Request::GlobalAddressList("miller", "user00000@example.org"),
    Request::ResolveRecipients("zelda", ZELDA),

    Request::Get("/api/v1/today", "Mailboxes"),
    Request::Get("/api/v1/accounts?limit=20", ALICE),
    Request::Get("/api/v1/accounts?search=er01500", ZELDA),
    Request::Get("/api/v1/accounts/user01500@example.org", "Zelda"),
    Request::Get("/api/v1/aliases?limit=20", "desk00000"),
    Request::Get("/api/v1/aliases?member=user01500@example.org", "desk01500"),
    Request::Get("/api/v1/lists", "[]"),
    Request::Get("/api/v1/domains/branch.example", "zoe@branch.example"),
    Request::Get("/api/v1/tokens", "console"),
    Request::Get("/api/v1/second-factor", "lacking"),
    Request::Command("today"),
    Request::Command("status"),
    Request::Command("mail list alice@example.org"),
    Request::Command("account openpgp list alice@example.org"),

    Request::Get("/scim/v2/Users?filter=userName%20eq%20%22USER01500%22", ZELDA),
    Request::Get("/scim/v2/Users?filter=externalId%20eq%20%22external-1500%22", ZELDA),
    Request::Get("/scim/v2/Users?startIndex=1501&count=1", ZELDA),
    Request::Get("/scim/v2/Groups", r#""totalResults":0"#),
    Request::ScimUser,
];

const SEARCH_OF_THE_APP: Text = r#"{"limit": 6, "filter": {"operator": "AND", "conditions": [
    {"operator": "OR", "conditions": [{"type": "individual"}, {"type": "group"}]}, {"text": "zel"}]}}"#;
const INVITATION: Text = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:test\r\nBEGIN:VEVENT\r\nUID:SERIAL\r\n\
    DTSTAMP:20260101T000000Z\r\nDTSTART:20900101T100000Z\r\nSUMMARY:Lunch\r\nORGANIZER:mailto:alice@example.org\r\n\
    ATTENDEE:mailto:bob@example.org\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n";
const CARD: Text = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:SERIAL\r\nFN:Carol\r\nN:;Carol;;;\r\nEND:VCARD\r\n";
const SYNC: Text = r#"<sync-collection xmlns="DAV:"><sync-token/><sync-level>1</sync-level>
    <prop><getetag/></prop></sync-collection>"#;

impl Request {
    pub(super) async fn send(self, server: &Organisation) -> Result<()> {
        let node = &server.node;
        match self {
            Self::Smtp(to) => deliver(server, node.smtp().await?, "pat@client.example", to).await,
            Self::UnknownRecipient => {
                let mut client = node.smtp().await?;
                client.ask("MAIL FROM:<pat@client.example>", "250").await?;
                client.ask("RCPT TO:<nobody@example.org>", "550").await.map(drop)
            }
            Self::Submission => {
                deliver(
                    server,
                    node.submission(ALICE, PASSWORD).await?,
                    "sales@example.org",
                    ALICE,
                )
                .await
            }
            Self::Imap(command) => {
                let mut client = node.imap("alice").await?;
                client.ok("SELECT INBOX").await?;
                client.ok(command).await.map(drop)
            }
            Self::Pop3 => {
                let mut client = node.mailbox_of("alice").await?;
                client.ask("RETR 1", "+OK").await?;
                client.text().await?;
                client.ask("QUIT", "+OK").await.map(drop)
            }
            Self::ManageSieve => manage_sieve(server).await,
            Self::WebLogin => web_login(server).await,
            Self::Jmap(method, arguments, expected) => {
                contains(&jmap(server, method, arguments).await?, expected)
            }
            Self::Dav(method, path, body, expected) => {
                contains(&dav(server, method, path, body).await?, expected)
            }
            Self::PrincipalSearch(property, text, expected) => {
                let body = format!(
                    r#"<principal-property-search xmlns="DAV:" xmlns:C="urn:ietf:params:xml:ns:caldav">
                    <property-search><prop><{property}/></prop><match>{text}</match></property-search>
                    <prop><C:calendar-user-address-set/></prop></principal-property-search>"#
                );
                contains(&dav(server, "REPORT", "/dav/principals/", &body).await?, expected)
            }
            Self::FolderSync => {
                let request = hierarchy::FolderSync.with([hierarchy::SyncKey.text(0)]);
                contains(&phone(server, "FolderSync", &request).await?, "Drafts")
            }
            Self::GlobalAddressList(text, expected) => {
                let store = search::Store.with([search::Name.text("GAL"), search::Query.text(text)]);
                contains(
                    &phone(server, "Search", &search::Search.with([store])).await?,
                    expected,
                )
            }
            Self::ResolveRecipients(text, expected) => {
                let request = resolve::ResolveRecipients.with([resolve::To.text(text)]);
                contains(&phone(server, "ResolveRecipients", &request).await?, expected)
            }
            Self::Get(path, expected) => {
                contains(&answer(&server.administrator, "GET", path, b"").await?, expected)
            }
            Self::ScimUser => scim_user(server).await,
            Self::Command(line) => node.run(line).await.map(drop),
        }
    }
}

fn contains(answer: &str, expected: &str) -> Result<()> {
    ensure!(answer.contains(expected), "no {expected} in {answer:.1000}");
    Ok(())
}

async fn answer(client: &Http, method: &str, path: &str, body: &[u8]) -> Result<String> {
    let response = client.send(method, path, body).await?;
    ensure!(
        (200..300).contains(&response.status),
        "{}: {}",
        response.status,
        response.text()
    );
    Ok(response.text())
}

/// Waits for the delivery by IDLE, because polling would add reads.
async fn deliver(server: &Organisation, mut client: Client, from: &str, to: &str) -> Result<()> {
    let mut inbox = server.node.imap("alice").await?;
    inbox.ok("SELECT INBOX").await?;
    inbox.send("idle IDLE\r\n").await?;
    inbox.read().await?;

    let text = format!(
        "From: Pat Stranger <{from}>\r\nTo: {to}\r\nSubject: Number {}\r\n\r\nText\r\n",
        server.serial
    );
    contains(&client.send_message(from, &[to], &text).await?, "250 ")?;
    while !String::from_utf8(inbox.read().await?)?.contains("EXISTS") {}
    Ok(())
}

async fn manage_sieve(server: &Organisation) -> Result<()> {
    let mut client = server.node.connect("sieve").await?;
    while !client.reply().await?.starts_with("OK") {}
    let login = plain(ALICE, PASSWORD).replace("AUTH PLAIN ", r#"AUTHENTICATE "PLAIN" ""#) + "\"";
    for command in [login.as_str(), r#"PUTSCRIPT "own" "keep;""#, r#"SETACTIVE "own""#] {
        client.ask(command, "OK").await?;
    }
    Ok(())
}

async fn web_login(server: &Organisation) -> Result<()> {
    let web = server.node.web()?;
    let login = web
        .post("/api/v1/session", json!({"address": ALICE, "password": PASSWORD}))
        .await?;
    let browser = web.cookie(login.cookie().context("no cookie")?);
    for path in ["/.well-known/jmap", "/api/v1/sessions"] {
        contains(&answer(&browser, "GET", path, b"").await?, ALICE)?;
    }
    Ok(())
}

async fn jmap(server: &Organisation, method: &str, arguments: &str) -> Result<String> {
    let session = &server.jmap_session;
    let account = session["primaryAccounts"]["urn:ietf:params:jmap:mail"]
        .as_str()
        .unwrap();
    let using = Vec::from_iter(session["capabilities"].as_object().unwrap().keys());
    let mut arguments: Value = serde_json::from_str(&arguments.replace("ACCOUNT", account))?;
    arguments["accountId"] = json!(account);

    let request = json!({"using": using, "methodCalls": [[method, arguments, "0"]]});
    Ok(server
        .alice
        .post("/jmap/api", request)
        .await?
        .expect(200)?
        .to_string())
}

async fn dav(server: &Organisation, method: &str, path: &str, body: &str) -> Result<String> {
    let client = server
        .alice
        .header("depth", if method == "PROPFIND" { "1" } else { "0" });
    let serial = server.serial.to_string();
    answer(
        &client,
        method,
        &path.replace("SERIAL", &serial),
        body.replace("SERIAL", &serial).as_bytes(),
    )
    .await
}

/// Texts are readable in the WBXML of the answer.
async fn phone(server: &Organisation, command: &str, request: &Element) -> Result<String> {
    let path =
        format!("/Microsoft-Server-ActiveSync?Cmd={command}&User={ALICE}&DeviceId=phone&DeviceType=Test");
    answer(&server.phone, "POST", &path, &wbxml::encode(request)).await
}

/// A provider adds a user, changes the name, and deletes the user.
async fn scim_user(server: &Organisation) -> Result<()> {
    let provider = &server.administrator;
    let serial = server.serial;
    let mut user =
        json!({"userName": format!("hired{serial}@example.org"), "externalId": format!("{serial:032}")});
    let added = provider.post("/scim/v2/Users", user.clone()).await?.expect(201)?;

    let path = format!("/scim/v2/Users/{}", added["id"].as_str().unwrap());
    user["displayName"] = json!("Dora Marsden");
    provider.put(&path, user).await?.expect(200)?;
    provider.delete(&path).await?.expect(204).map(drop)
}
