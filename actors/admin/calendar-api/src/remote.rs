//! `collection import dav`: copies calendars and address books from another server, where nothing is changed.

mod resource;

use std::{collections::HashSet, sync::Arc, time::Duration};

use auth::Secret;
use base64ct::{Base64, Encoding as _};
use bytes::Bytes;
use config::{Config, WebhookUrl};
use dav::xml::{APPLE, CALDAV, CARDDAV, DAV, Xml};
use groupware::AccessLevel;
use hyper::{Request, StatusCode, header};
use message::{AccountId, EmailAddress};
use net::{DnsSettings, WebClient, WebhookTarget};
use operation_schema::{Exit, Problem, ProblemKind, Spec};
use runtime::{
    admin::{AdminContext, Arg, Call, Changed, Operation, Reach},
    node::Node,
};
use schemars::JsonSchema;
use serde::Deserialize;

use self::resource::{RemoteResource, resolve};
use crate::{
    account::OpenAccount,
    collections::{colour_in, create},
    import::{Destination, ImportReport, ItemImporter, import_spec},
};

/// The largest response of the other server, in bytes: enough for a list of about 60,000 items.
const MAX_RESPONSE: usize = 16 << 20;
const REQUEST_TIME: Duration = Duration::from_secs(120);
const IMPORT_TIME: Duration = Duration::from_hours(1);
const MAX_REDIRECTS: usize = 5;
const MAX_COLLECTIONS: usize = 200;
/// How many items one request asks for.
const PAGE: usize = 100;

/// The names that differ between CalDAV and CardDAV.
struct DavService {
    namespace: &'static str,
    well_known: &'static str,
    home: &'static str,
    collection: &'static str,
    multiget: &'static str,
    data: &'static str,
}

const SERVICES: [DavService; 2] = [
    DavService {
        namespace: CALDAV,
        well_known: "/.well-known/caldav",
        home: "calendar-home-set",
        collection: "calendar",
        multiget: "calendar-multiget",
        data: "calendar-data",
    },
    DavService {
        namespace: CARDDAV,
        well_known: "/.well-known/carddav",
        home: "addressbook-home-set",
        collection: "addressbook",
        multiget: "addressbook-multiget",
        data: "address-data",
    },
];

/// Import the calendars, task lists and address books of another CalDAV or CardDAV server; run it again to add what is missing
#[derive(Deserialize, JsonSchema)]
pub struct ImportDav {
    /// Address of the account here
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// URL of the other server, or of one collection there
    url: String,
    /// The name for the log-in (default: the address)
    user: Option<String>,
    /// The password for the log-in
    password: Arg<Secret>,
    /// Allow http and private addresses; only for operators
    #[serde(default)]
    private: bool,
    /// Also change and delete here what an earlier run with this option has copied, as it was changed and deleted there
    #[serde(default)]
    mirror: bool,
}

impl Operation for ImportDav {
    const SPEC: Spec = import_spec("collection import dav");
    type Answer = Changed<ImportReport>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        if self.private && call.caller.reach != Reach::Server {
            return Err(
                Problem::not_allowed("only an operator may allow http and private addresses")
                    .in_field("private"),
            );
        }
        let wrong = |why: String| Problem::usage(why).in_field("url");
        let url = WebhookUrl::new(&self.url)
            .ok_or_else(|| wrong("expected a URL such as https://dav.example.com".into()))?;
        let user = self.user.unwrap_or_else(|| self.address.to_string());
        let login = [user.as_bytes(), b":", self.password.expose()].concat();
        let config = context.config();
        let client = DavClient {
            web: WebClient::new(&DnsSettings::of(&config)).map_err(|why| Problem::failed(why.to_string()))?,
            authorization: format!("Basic {}", Base64::encode_string(&login)),
            is_private: self.private,
            is_mirror: self.mirror,
            node: context.node.clone(),
            account: account.user.account,
            config,
        };
        client.target(&url).check().map_err(wrong)?;
        let what = format!(
            "import calendars and contacts from {} into {}",
            url.host, *self.address
        );
        ItemImporter::run(context, call, (account, what), move |importer| {
            Box::pin(async move {
                let import = tokio::time::timeout(IMPORT_TIME, client.import(&url, importer));
                import
                    .await
                    .map_err(|_| Problem::failed("the import has taken an hour"))?
            })
        })
        .await
    }

    fn exit(answer: &Self::Answer) -> Exit {
        ImportReport::exit(answer)
    }
}

struct DavClient {
    web: WebClient,
    config: Arc<Config>,
    authorization: String,
    is_private: bool,
    is_mirror: bool,
    node: Node,
    account: AccountId,
}

impl DavClient {
    async fn import(&self, url: &WebhookUrl, importer: &mut ItemImporter) -> Result<(), Problem> {
        let (mut found, mut failure) = (0, None);
        for service in &SERVICES {
            // A server may offer only one of CalDAV and CardDAV, so a failure of one service does not end the import.
            let collections = self.discover(url, service).await.unwrap_or_else(|why| {
                failure.get_or_insert(why);
                Vec::new()
            });
            found += collections.len();
            if found > MAX_COLLECTIONS {
                return Err(Problem::failed(format!(
                    "the other server has more than {MAX_COLLECTIONS} collections"
                )));
            }
            for collection in &collections {
                self.copy(collection, service, importer).await?;
            }
        }
        match (found, failure) {
            (0, why) => Err(why.unwrap_or_else(|| {
                Problem::failed(format!(
                    "{} has no calendar and no address book for this user",
                    url.host
                ))
            })),
            (_, Some(why)) => {
                importer.report.refuse("other collections", why);
                Ok(())
            }
            (_, None) => Ok(()),
        }
    }

    /// Finds the collection at the URL, or else all collections in the user's home. RFC 6764 §6
    async fn discover(&self, url: &WebhookUrl, service: &DavService) -> Result<Vec<RemoteResource>, Problem> {
        let wanted = [
            (DAV, "resourcetype"),
            (DAV, "displayname"),
            (DAV, "current-user-principal"),
            (service.namespace, service.home),
            (APPLE, "calendar-color"),
            (CALDAV, "supported-calendar-component-set"),
        ];
        let well_known = WebhookUrl {
            path: service.well_known.to_owned(),
            ..url.clone()
        };
        for start in [url, &well_known] {
            let mut found = self.propfind(start, "0", &wanted).await?.unwrap_or_default();
            if !found
                .iter()
                .any(|it| SERVICES.iter().any(|any| it.is(any.namespace, any.collection)))
            {
                let home = |found: &[RemoteResource]| found.first()?.link(service.namespace, service.home);
                if let Some(principal) = found
                    .first()
                    .and_then(|it| it.link(DAV, "current-user-principal"))
                    .filter(|_| home(&found).is_none())
                {
                    found = self.propfind(&principal, "0", &wanted).await?.unwrap_or_default();
                }
                let Some(home) = home(&found) else { continue };
                found = self.propfind(&home, "1", &wanted).await?.unwrap_or_default();
            }
            found.retain(|it| it.is(service.namespace, service.collection));
            return Ok(found);
        }
        Ok(Vec::new())
    }

    /// Copies a remote collection into the local collection of the same kind and name, which is added if there is none.
    async fn copy(
        &self,
        source: &RemoteResource,
        service: &DavService,
        importer: &mut ItemImporter,
    ) -> Result<(), Problem> {
        let (kind, name) = (source.kind(), source.name());
        let Some(mut members) = self
            .propfind(&source.url, "1", &[(DAV, "resourcetype"), (DAV, "getetag")])
            .await?
        else {
            importer
                .report
                .refuse(name, "the other server does not list its items");
            return Ok(());
        };
        let is_cut = |it: &RemoteResource| it.status.as_ref().is_some_and(|status| status.contains(" 507"));
        let is_partial = members.iter().any(is_cut);
        if is_partial {
            importer
                .report
                .refuse(&name, "the other server lists only a part of its items");
        }
        members.retain(|it| it.status.is_none() && !it.is(DAV, "collection"));
        let mut own = importer
            .account
            .collections
            .iter()
            .filter(|it| it.access == AccessLevel::Owner);
        let target = match own.find(|it| it.kind == kind && it.display_name() == name) {
            Some(known) => known.clone(),
            None => {
                let colour = source.property(APPLE, "calendar-color").map(Xml::text);
                let colour = colour.as_deref().and_then(colour_in).map(str::to_owned);
                let added = create(&importer.account, kind, name, colour).await?;
                importer.account.collections.push(added.clone());
                added
            }
        };
        if self.is_mirror && !is_partial {
            let listed = members.iter().map(|it| it.href.as_str());
            importer.remove_unlisted(&target, &source.href, listed).await?;
        }
        let mut pages = Vec::from_iter(members.chunks(PAGE).rev());
        while let Some(page) = pages.pop() {
            let files = match self.multiget(source, service, page).await {
                Err(why) if matches!(why.kind, ProblemKind::TooLarge) && page.len() > 1 => {
                    pages.extend(page.chunks(page.len().div_ceil(2)));
                    continue;
                }
                files => files?,
            };
            let segments = |href: &str| dav::path::segments(href).ok();
            let sent = HashSet::<_>::from_iter(files.iter().map(|(href, _)| segments(href)));
            for missing in page.iter().filter(|it| !sent.contains(&segments(&it.href))) {
                importer
                    .report
                    .refuse(&missing.href, "the other server does not send it");
            }
            if self.is_mirror {
                importer.mirror(&target, &source.href, files).await?;
            } else {
                importer.add(Destination::Collection(&target), files).await?;
            }
        }
        Ok(())
    }

    async fn multiget(
        &self,
        source: &RemoteResource,
        service: &DavService,
        page: &[RemoteResource],
    ) -> Result<Vec<(String, Bytes)>, Problem> {
        let wanted = Xml::new(DAV, "prop")
            .with(Xml::new(DAV, "getetag"))
            .with(Xml::new(service.namespace, service.data));
        let hrefs = page.iter().map(|it| Xml::new(DAV, "href").with_text(&it.href));
        let body = Xml::new(service.namespace, service.multiget)
            .with(wanted)
            .with_all(hrefs);
        let found = self
            .request("REPORT", &source.url, "1", &body)
            .await?
            .unwrap_or_default();
        let file = |it: &RemoteResource| {
            let text = it.property(service.namespace, service.data)?.text();
            // XML parsing has turned the line ends into LF, so restore the CRLF that iCalendar and vCard need.
            let text: String = text.trim().lines().flat_map(|line| [line, "\r\n"]).collect();
            (!text.is_empty()).then(|| (it.href.clone(), text.into()))
        };
        Ok(found.iter().filter_map(file).collect())
    }

    async fn propfind(
        &self,
        url: &WebhookUrl,
        depth: &str,
        names: &[(&'static str, &'static str)],
    ) -> Result<Option<Vec<RemoteResource>>, Problem> {
        let wanted =
            Xml::new(DAV, "prop").with_all(names.iter().map(|(namespace, name)| Xml::new(namespace, name)));
        self.request("PROPFIND", url, depth, &Xml::new(DAV, "propfind").with(wanted))
            .await
    }

    /// Sends a DAV request. It follows redirects, and checks the address of each. `None` if the URL is not for DAV.
    async fn request(
        &self,
        method: &str,
        url: &WebhookUrl,
        depth: &str,
        body: &Xml,
    ) -> Result<Option<Vec<RemoteResource>>, Problem> {
        let (mut url, body) = (url.clone(), Bytes::from(body.document()));
        for _ in 0..=MAX_REDIRECTS {
            let failed = |why: &str| Problem::failed(format!("{}: {why}", url.host));
            let request = Request::builder()
                .method(method)
                .header(header::AUTHORIZATION, &self.authorization)
                .header(header::CONTENT_TYPE, "application/xml; charset=utf-8")
                .header("depth", depth);
            let response = self
                .target(&url)
                .send(&self.web, request, body.clone(), (MAX_RESPONSE, REQUEST_TIME))
                .await;
            let (head, content) = response.map_err(|why| failed(&why))?.into_parts();
            match head.status {
                StatusCode::MULTI_STATUS => return self.parse(content, url).await.map(Some),
                StatusCode::UNAUTHORIZED => {
                    return Err(failed("the user name or the password is refused").in_field("password"));
                }
                status
                    if status.is_server_error() && status != StatusCode::NOT_IMPLEMENTED
                        || status == StatusCode::TOO_MANY_REQUESTS =>
                {
                    return Err(failed(&format!("the answer is {status}")));
                }
                status if status.is_redirection() => {
                    let location = head.headers.get(header::LOCATION).and_then(|it| it.to_str().ok());
                    let next = location.and_then(|it| resolve(&url, it));
                    url = next
                        .ok_or_else(|| failed("it redirects to an address that is invalid or has no TLS"))?;
                }
                _ => return Ok(None),
            }
        }
        Err(Problem::failed(format!("{}: too many redirects", url.host)))
    }

    async fn parse(&self, content: Bytes, base: WebhookUrl) -> Result<Vec<RemoteResource>, Problem> {
        if content.len() == MAX_RESPONSE {
            return Err(Problem::new(
                ProblemKind::TooLarge,
                format!("{}: an answer has more than {MAX_RESPONSE} bytes", base.host),
            ));
        }
        let parsed = self.node.read_for(self.account, move |_| {
            match Xml::parse_up_to(&content, MAX_RESPONSE) {
                Ok(root) => Ok(root
                    .all(DAV, "response")
                    .filter_map(|it| RemoteResource::of(it, &base))
                    .collect()),
                Err(why) => Err(Problem::failed(format!(
                    "{}: an answer cannot be read: {why}",
                    base.host
                ))),
            }
        });
        parsed.await?
    }

    fn target<'t>(&'t self, url: &'t WebhookUrl) -> WebhookTarget<'t> {
        WebhookTarget {
            url,
            is_private: self.is_private,
            config: &self.config,
        }
    }
}
