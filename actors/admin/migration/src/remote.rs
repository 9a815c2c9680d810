//! `mailbox import imap`: copies an account from another server, where nothing is changed. Messages stream into the store.

pub(crate) mod backoff;
pub(crate) mod client;
pub(crate) mod folders;
mod gmail;
pub(crate) mod paging;
pub(crate) mod response;
pub(crate) mod session;

use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    hash::BuildHasher as _,
};

use auth::Secret;
use imap::date::parse_date_time;
use import_files::MAX_MESSAGE;
use message::{
    EmailAddress, Timestamp,
    mailbox::{Flags, SystemFlags},
};
use operation_schema::{Exit, Problem, Spec, command::FILE};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::Deserialize;

use self::{
    backoff::with_backoff,
    client::{ImapClient, Received, RemoteError, Result, fatal},
    folders::RemoteFolder,
    gmail::LabelFolders,
    paging::PagedFetch,
    response::ResponseItem,
    session::{ImportTls, MAY_HIDE_OLDER, RemoteSession, Source, together_or_alone},
};
use crate::{
    import::{self, Digester, Fingerprint, Importer, LabelsAs, MAX_MESSAGES, Target, too_many},
    report::TransferReport,
};

/// How many messages are described (by their flags, size and date) in one FETCH command.
const PAGE: usize = 200;
/// The most bytes of messages that are fetched in one command, unless a single message is larger.
const FETCH_OCTETS: u64 = 16 << 20;

/// Import an account of another IMAP server; run it again to add what is missing
#[derive(Deserialize, JsonSchema)]
pub struct ImportImap {
    /// Address of the account here
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Name or IP address of the other server
    host: String,
    /// Its port (default: 993, or 143 if TLS is not implicit)
    port: Option<u16>,
    /// How TLS begins (default: implicit)
    #[serde(default)]
    tls: ImportTls,
    /// Accept this certificate (PEM) or one that it has issued, instead of one of a public authority
    #[schemars(extend("format" = FILE))]
    certificate: Option<String>,
    /// The name for the log-in (default: the address)
    user: Option<String>,
    password: Option<Arg<Secret>>,
    /// Where the server finds the password: file:/path or env:NAME
    password_from: Option<Arg<config::SecretReference>>,
    /// The password is an access token of OAuth 2.0
    #[serde(default)]
    token: bool,
    /// Leave out this folder of the other server
    #[serde(default)]
    exclude: Vec<String>,
    /// Keep Gmail's labels as labels; without this, each becomes a folder with copies of its messages
    #[serde(default)]
    labels: bool,
}

impl Operation for ImportImap {
    const SPEC: Spec = import::spec("mailbox import imap");
    type Answer = Changed<TransferReport>;

    async fn run(self, context: &AdminContext, call: &Call) -> std::result::Result<Self::Answer, Problem> {
        // Refuse a URL, because it might contain a password, which would be recorded in the audit log.
        if self.host.contains(['/', '@']) {
            return Err(Problem::usage("expected the name of a host, not a URL"));
        }
        let (address, source) = (self.address.clone(), format!("{} at {}", self.user(), self.host));
        let labels = LabelsAs::chosen(context, self.labels).await?;
        let work = async move |importer: &mut Importer| {
            importer.treat_labels_as(labels)?;
            Ok(self.import(importer).await?)
        };
        import::run(context, call, &address, source, work).await
    }

    fn exit(answer: &Self::Answer) -> Exit {
        TransferReport::exit(answer)
    }
}

impl ImportImap {
    fn user(&self) -> String {
        self.user.clone().unwrap_or_else(|| self.address.to_string())
    }

    async fn import(&self, importer: &mut Importer) -> Result<()> {
        let source = Source {
            host: self.host.clone(),
            port: self.port,
            tls: self.tls,
            certificate: self.certificate.clone(),
            checked: None,
            user: self.user(),
            master: None,
            password: self.password.as_deref().cloned(),
            password_from: self.password_from.as_deref().cloned(),
            is_token: self.token,
        };
        copy_account(source, &self.exclude, importer).await
    }
}

/// Copies all folders but the excluded ones.
pub(crate) async fn copy_account(source: Source, excluded: &[String], importer: &mut Importer) -> Result<()> {
    let mut client = with_backoff(async || ImapClient::connect(&source).await).await?;
    let mut folders = with_backoff(async || folders::list(&mut client, &mut importer.report).await).await?;
    for name in excluded {
        let place = folders.iter().position(|remote| remote.folder.name == *name);
        folders.remove(place.ok_or_else(|| fatal(format!("--exclude: there is no folder {name}")))?);
        importer.report.note(format!("{name} was excluded"));
    }

    let is_gmail = client.capabilities.has("X-GM-EXT-1");
    let mut labels = None;
    if is_gmail && importer.meet_gmail() == LabelsAs::Labels {
        labels = Some(LabelFolders::take_from(&mut folders, excluded));
    }

    let identity = if is_gmail {
        " X-GM-MSGID X-GM-LABELS"
    } else if folders.iter().any(|folder| folder.is_virtual) {
        " ENVELOPE"
    } else {
        ""
    };
    let user = source.user.to_lowercase();
    let mut session = RemoteSession::new(client, Some(source));
    let mut copier = FolderCopier {
        importer,
        user,
        identity,
        labels,
        seen: HashSet::new(),
    };

    for folder in &folders {
        match copier.copy(&mut session, folder).await {
            Err(RemoteError::Refused(why) | RemoteError::Lost(why)) => {
                copier.importer.report.omit(&folder.folder.name, why)
            }
            copied => copied?,
        }
    }
    session.log_out().await;
    Ok(())
}

async fn uids(client: &mut ImapClient) -> Result<Vec<u32>> {
    let mut uids = BTreeSet::new();
    let mut fetch = PagedFetch::begin(client, 1, "").await?;
    while let Some(response) = fetch.response(client).await? {
        uids.extend(response.fetched("UID").number());
        if uids.len() > MAX_MESSAGES {
            return Err(too_many(MAX_MESSAGES, "messages").into());
        }
    }
    Ok(uids.into_iter().collect())
}

/// A message that is to be fetched.
struct RemoteMessage {
    fingerprint: Fingerprint,
    flags: Flags,
    /// The names of the message's labels in Gmail; empty if labels are imported as folders.
    labels: Vec<String>,
    date: Timestamp,
    /// The message's size in bytes. Exchange only estimates it.
    size: u64,
}

/// Messages of the other server, by their UID.
type RemoteMessages = BTreeMap<u32, RemoteMessage>;

/// Copies the folders of an account.
struct FolderCopier<'i> {
    importer: &'i mut Importer,
    user: String,
    /// The FETCH items by which a message is recognised in a virtual folder, if there are such folders.
    identity: &'static str,
    /// The hashes of the `identity` items of all messages so far.
    seen: HashSet<u64>,
    /// `None` unless the server is Gmail and the import keeps labels as labels.
    labels: Option<LabelFolders>,
}

impl FolderCopier<'_> {
    async fn copy(&mut self, session: &mut RemoteSession, remote: &RemoteFolder) -> Result<()> {
        let name = &remote.folder.name;
        let examined = session.examine(&remote.encoded).await?;
        let count = examined.messages;
        let Some(target) = self.importer.open(&remote.folder).await?.filter(|_| count > 0) else {
            return Ok(());
        };
        let uids = session.run(uids).await?;
        if uids.len() < count as usize {
            self.importer.report.omit(
                name,
                format!("the server lists only {} of {count} messages", uids.len()),
            );
        }
        if examined.may_hide_older {
            self.importer.report.omit(name, MAY_HIDE_OLDER);
        }
        // The identity of the messages leaves out the host, because the old server often gets another name during a move.
        let origin = format!("{} {} {name}", self.user, examined.uid_validity);
        let mut done = 0;
        for page in uids.chunks(PAGE) {
            done += page.len();
            let mut wanted = RemoteMessages::new();
            let describe = async |client: &mut ImapClient, uids: &mut BTreeSet<u32>| {
                self.describe(client, remote, target, &origin, uids, &mut wanted)
                    .await
            };
            let mut failures = together_or_alone(session, page.iter().copied().collect(), describe).await?;
            self.importer
                .progress(name, (done - wanted.len()) as u64, uids.len() as u64)?;
            while let Some(part) = next_part(&mut wanted) {
                let fetch = async |client: &mut ImapClient, uids: &mut BTreeSet<u32>| {
                    self.fetch(client, name, target, uids, &part).await
                };
                failures.extend(together_or_alone(session, part.keys().copied().collect(), fetch).await?);
                self.importer
                    .progress(name, (done - wanted.len()) as u64, uids.len() as u64)?;
            }
            for (uid, why) in failures {
                self.importer.report.omit(format!("{name}, UID {uid}"), why);
            }
        }
        Ok(())
    }

    /// Fetches the flags, date and size of these messages, and adds those that must be imported to `wanted`. Removes each answered UID
    /// from `uids`.
    async fn describe(
        &mut self,
        client: &mut ImapClient,
        remote: &RemoteFolder,
        target: Target,
        origin: &str,
        uids: &mut BTreeSet<u32>,
        wanted: &mut RemoteMessages,
    ) -> Result<()> {
        client
            .send(&fetch_command(
                uids,
                &format!("FLAGS INTERNALDATE RFC822.SIZE{}", self.identity),
            ))
            .await?;
        while let Some(response) = client.response().await? {
            // Skip unsolicited FETCH responses for changes of flags, which have no size.
            let found = response
                .fetched("UID")
                .number()
                .zip(response.fetched("RFC822.SIZE").number());
            let Some((uid, size)) = found.filter(|(uid, _)| uids.remove(uid)) else {
                continue;
            };
            let (date, size) = (
                parse_date_time(&response.fetched("INTERNALDATE").text()),
                u64::from(size),
            );
            let seconds = date.map_or(0, Timestamp::as_secs);
            if !self.identity.is_empty() && self.seen.len() < MAX_MESSAGES {
                let identity = (
                    seconds,
                    size,
                    response.fetched("X-GM-MSGID"),
                    response.fetched("ENVELOPE"),
                );
                if !self.seen.insert(self.seen.hasher().hash_one(identity)) && remote.is_virtual {
                    continue;
                }
            }
            let fingerprint =
                self.importer
                    .fingerprint(&[origin.as_bytes(), &uid.to_be_bytes(), &seconds.to_be_bytes()]);
            let labels = self
                .labels
                .as_ref()
                .map(|labels| labels.of_message(remote, &response));
            let labels = labels.unwrap_or_default();
            if size > MAX_MESSAGE {
                self.importer.report.omit(
                    format!("{}, UID {uid}", remote.folder.name),
                    too_many(MAX_MESSAGE, "octets"),
                );
            } else if self.importer.has(fingerprint, &[target]).await? {
                self.importer.note_unchanged_labels(&labels);
            } else {
                let flags = self.flags(target, &response);
                let date = self.importer.date(&[target], date);
                wanted.insert(
                    uid,
                    RemoteMessage {
                        fingerprint,
                        flags,
                        labels,
                        date,
                        size,
                    },
                );
            }
        }
        Ok(())
    }

    fn flags(&mut self, target: Target, response: &ResponseItem) -> Flags {
        let (mut system, mut keywords) = (SystemFlags::NONE, Vec::new());
        for flag in response.fetched("FLAGS").items() {
            match SystemFlags::parse(&flag.text()) {
                Some(known) => system = system.with(known),
                None if flag.is("\\Recent") => {}
                None => keywords.push(flag.text()),
            }
        }
        // Gmail's label `\Important` stands for the keyword `$Important`. RFC 8457 §2
        let important = response
            .fetched("X-GM-LABELS")
            .has("\\Important")
            .then_some("$Important");
        self.importer.flags(
            &[target],
            system,
            keywords.iter().map(AsRef::as_ref).chain(important),
        )
    }

    /// Imports these messages. Removes the UIDs of those that have come.
    async fn fetch(
        &mut self,
        client: &mut ImapClient,
        folder: &str,
        target: Target,
        uids: &mut BTreeSet<u32>,
        messages: &RemoteMessages,
    ) -> Result<()> {
        client.send(&fetch_command(uids, "BODY.PEEK[]")).await?;
        loop {
            let (beginning, size) = match client.receive().await? {
                Received::Response(_) => continue,
                Received::Body(beginning, size) => (beginning, size),
                Received::Done => return Ok(()),
            };
            if size as u64 > MAX_MESSAGE {
                return Err(RemoteError::Lost(too_many(MAX_MESSAGE, "octets").message));
            }
            // The server may send the UID after the message's text, so assume the next requested UID. If the UID then turns out to be
            // another one, the message is fetched again alone.
            let uid = beginning.fetched("UID").number().or(uids.first().copied());
            let (uid, message) = uid
                .filter(|uid| uids.contains(uid))
                .and_then(|uid| messages.get_key_value(&uid))
                .ok_or_else(|| fatal("the server sends a message that was not requested"))?;
            let (mut upload, mut left) = (self.importer.upload(message.fingerprint), size);
            let mut repair = imap::LineRepair::default();
            let mut digester = Digester::default();
            while left > 0 {
                let mut repaired = Vec::new();
                repair.feed(&client.read_part(&mut left).await?, &mut repaired);
                if left == 0 {
                    repair.finish(&mut repaired);
                }
                digester.feed(&repaired);
                upload.push(&repaired).await.map_err(fatal)?;
            }

            let whole = client.response().await?;
            if size > 0 && whole.and_then(|whole| whole.fetched("UID").number()) == Some(*uid) {
                uids.remove(uid);
                let missing = self.importer.missing(digester.finish(), &[target]).await?;
                let mut flags = message.flags.clone();
                if missing.is_empty() {
                    self.importer.note_unchanged_labels(&message.labels);
                } else {
                    self.importer
                        .add_labels(&missing, &mut flags, &message.labels)
                        .await?;
                }

                let new = upload.finish(flags, message.date);
                self.importer
                    .add(new, missing, format!("{folder}, UID {uid}"))
                    .await?;
            }
        }
    }
}

/// Takes the messages for the next FETCH command out of `wanted`.
fn next_part(wanted: &mut RemoteMessages) -> Option<RemoteMessages> {
    let (mut part, mut octets) = (RemoteMessages::new(), 0);
    while octets < FETCH_OCTETS
        && let Some((uid, message)) = wanted.pop_first()
    {
        octets += message.size;
        part.insert(uid, message);
    }
    (!part.is_empty()).then_some(part)
}

pub(crate) fn fetch_command(uids: &BTreeSet<u32>, items: &str) -> Vec<u8> {
    let uids: Vec<_> = uids.iter().map(u32::to_string).collect();
    format!("UID FETCH {} (UID {items})", uids.join(",")).into_bytes()
}
