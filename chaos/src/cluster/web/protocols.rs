//! Clients that list, read, mark and delete the messages of an inbox.

use activesync::{
    Element, Tag,
    tags::{airsync, base, email, hierarchy, provision},
    wbxml,
};
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testkit::{Http, HttpResponse, PASSWORD};

use super::Stage;
use crate::checks::violation;

/// A message in a listing.
pub(super) struct Listed {
    pub(super) id: String,
    pub(super) number: u64,
    pub(super) stage: Stage,
    /// The id of its blob in JMAP, the message itself in ActiveSync.
    content: String,
}

impl Listed {
    pub(super) fn new(id: Option<&str>, subject: Option<&str>, is_read: bool, content: &str) -> Result<Self> {
        let number = subject.and_then(|subject| subject.strip_prefix("message ")?.parse().ok());
        let (Some(id), Some(number)) = (id, number) else {
            return Ok(violation(format!("{id:?} has the subject {subject:?}"))?);
        };
        Ok(Self {
            id: id.to_owned(),
            number,
            stage: if is_read { Stage::Read } else { Stage::Unread },
            content: content.to_owned(),
        })
    }
}

pub(super) trait Protocol: Sized {
    /// Logs in, and lists the whole inbox.
    async fn list(web: Http, address: &str, token: &str) -> Result<(Self, Vec<Listed>)>;
    async fn read(&self, message: &Listed) -> Result<Vec<u8>>;
    /// Marks a message as read, or deletes it.
    async fn change(self, id: &str, to: Stage) -> Result<()>;
}

/// The body of a successful response. After a 401, a client would ask its user for another password.
fn body(response: HttpResponse) -> Result<Vec<u8>> {
    if matches!(response.status, 401 | 403) {
        violation(format!("the log-in is refused: {}", response.text()))?;
    }
    ensure!(response.status == 200, "{} {}", response.status, response.text());
    Ok(response.body)
}

fn json_of(response: HttpResponse) -> Result<Value> {
    Ok(serde_json::from_slice(&body(response)?)?)
}

const USING: [&str; 2] = ["urn:ietf:params:jmap:core", "urn:ietf:params:jmap:mail"];

/// With the id of the account.
pub(super) struct Jmap(Http, String);

impl Jmap {
    async fn call(&self, method: &str, mut arguments: Value) -> Result<Value> {
        arguments["accountId"] = json!(self.1);
        let request = json!({"using": USING, "methodCalls": [[method, arguments, "0"]]});
        let response = &mut json_of(self.0.post("/jmap/api", request).await?)?["methodResponses"][0];
        ensure!(response[0] == method, "{response}");
        Ok(response[1].take())
    }
}

impl Protocol for Jmap {
    async fn list(web: Http, address: &str, _: &str) -> Result<(Self, Vec<Listed>)> {
        let web = web.basic(address, PASSWORD);
        let session = json_of(web.get("/.well-known/jmap").await?)?;
        let account = session["primaryAccounts"][USING[1]].as_str();
        let client = Self(web, account.context("no account")?.to_owned());
        let ids = client.call("Email/query", json!({})).await?["ids"].take();
        let arguments = json!({"ids": ids, "properties": ["subject", "keywords", "blobId"]});
        let emails = client.call("Email/get", arguments).await?;
        let listing = emails["list"].as_array().context("no list")?.iter().map(|it| {
            let (is_read, blob) = (it["keywords"]["$seen"] == true, it["blobId"].as_str());
            Listed::new(
                it["id"].as_str(),
                it["subject"].as_str(),
                is_read,
                blob.unwrap_or_default(),
            )
        });
        Ok((client, listing.collect::<Result<_>>()?))
    }

    async fn read(&self, message: &Listed) -> Result<Vec<u8>> {
        let path = format!("/jmap/download/{}/{}/mail.eml", self.1, message.content);
        body(self.0.get(&path).await?)
    }

    async fn change(self, id: &str, to: Stage) -> Result<()> {
        let arguments = match to {
            Stage::Deleted => json!({"destroy": [id]}),
            _ => json!({"update": {id: {"keywords/$seen": true}}}),
        };
        let set = self.call("Email/set", arguments).await?;
        ensure!(
            set["destroyed"][0] == id || set["updated"].get(id).is_some(),
            "{set}"
        );
        Ok(())
    }
}

/// With the path of the messages.
pub(super) struct Rest(Http, String);

impl Protocol for Rest {
    async fn list(web: Http, address: &str, token: &str) -> Result<(Self, Vec<Listed>)> {
        let client = Self(web.bearer(token), format!("/api/v1/accounts/{address}/messages"));
        let page = json_of(client.0.get(&client.1).await?)?;
        ensure!(page["next"].is_null(), "more than one page");
        let listing = page["items"].as_array().context("no items")?.iter().map(|it| {
            Listed::new(
                it["id"].as_str(),
                it["subject"].as_str(),
                it["flags"][0] == "$seen",
                "",
            )
        });
        Ok((client, listing.collect::<Result<_>>()?))
    }

    async fn read(&self, message: &Listed) -> Result<Vec<u8>> {
        body(self.0.get(&format!("{}/{}/raw", self.1, message.id)).await?)
    }

    async fn change(self, id: &str, to: Stage) -> Result<()> {
        let (path, flags) = (format!("{}/{id}", self.1), json!({"add": ["$seen"]}));
        let response = match to {
            Stage::Deleted => self.0.delete(&path).await?,
            _ => self.0.patch(&format!("{path}/flags"), flags).await?,
        };
        body(response).map(drop)
    }
}

/// Version 14.1. Every listing is a first synchronisation.
pub(super) struct ActiveSync {
    web: Http,
    inbox: String,
    key: String,
}

/// The first element at the end of a path.
fn find(root: &Element, path: &[Tag]) -> Result<Element> {
    let found = path.iter().try_fold(root, |element, tag| element.child(*tag));
    found.cloned().with_context(|| format!("no {path:?} in {root:?}"))
}

async fn post(web: &Http, command: &str, request: Element) -> Result<Element> {
    let path = format!("/Microsoft-Server-ActiveSync?Cmd={command}&DeviceId=chaos&DeviceType=chaos");
    let response = body(web.send("POST", &path, wbxml::encode(&request)).await?)?;
    Ok(wbxml::decode(&response.into())?)
}

impl ActiveSync {
    /// Sends Sync, and returns the answer for the inbox. Only commands that have failed have responses.
    async fn sync(&mut self, element: Option<Element>) -> Result<Element> {
        let collection = airsync::Collection.with([
            Some(airsync::SyncKey.text(&self.key)),
            Some(airsync::CollectionId.text(&self.inbox)),
            Some(airsync::DeletesAsMoves.flag(false)),
            element,
        ]);
        let request = airsync::Sync.with([airsync::Collections.with([collection])]);
        let answer = post(&self.web, "Sync", request).await?;
        let answer = find(&answer, &[airsync::Collections, airsync::Collection])?;
        let is_partial = answer.has(airsync::Responses) || answer.has(airsync::MoreAvailable);
        ensure!(
            answer.text_of(airsync::Status) == Some("1") && !is_partial,
            "{answer:?}"
        );
        self.key = find(&answer, &[airsync::SyncKey])?.text().to_owned();
        Ok(answer)
    }
}

impl Protocol for ActiveSync {
    async fn list(web: Http, address: &str, _: &str) -> Result<(Self, Vec<Listed>)> {
        let (mut web, mut key) = (
            web.basic(address, PASSWORD)
                .header("ms-asprotocolversion", "14.1"),
            None,
        );
        // The policy is offered, and then accepted. MS-ASPROV §3.1.5.1
        for _ in 0..2 {
            let policy =
                provision::Policy.with([Some(provision::PolicyType.text("MS-EAS-Provisioning-WBXML")), key]);
            let answer = post(
                &web,
                "Provision",
                provision::Provision.with([provision::Policies.with([policy])]),
            )
            .await?;
            let found = find(
                &answer,
                &[provision::Policies, provision::Policy, provision::PolicyKey],
            )?;
            (web, key) = (web.header("x-ms-policykey", found.text()), Some(found));
        }
        let folders = post(
            &web,
            "FolderSync",
            hierarchy::FolderSync.with([hierarchy::SyncKey.text(0)]),
        )
        .await?;
        let inbox = folders
            .inside(hierarchy::Changes)
            .iter()
            .find(|it| it.text_of(hierarchy::Type) == Some("2"));
        let inbox = find(inbox.context("no inbox")?, &[hierarchy::ServerId])?
            .text()
            .to_owned();
        let mut client = Self {
            web,
            inbox,
            key: "0".to_owned(),
        };
        client.sync(None).await?;
        let whole_messages = [
            airsync::MIMESupport.text(2),
            base::BodyPreference.with([base::Type.text(4)]),
        ];
        let answer = client.sync(Some(airsync::Options.with(whole_messages))).await?;
        let listing = answer.inside(airsync::Commands).iter().map(|add| {
            let data = find(add, &[airsync::ApplicationData])?;
            let (is_read, text) = (
                data.flag(email::Read) == Some(true),
                find(&data, &[base::Body, base::Data])?,
            );
            Listed::new(
                add.text_of(airsync::ServerId),
                data.text_of(email::Subject),
                is_read,
                text.text(),
            )
        });
        Ok((client, listing.collect::<Result<_>>()?))
    }

    async fn read(&self, message: &Listed) -> Result<Vec<u8>> {
        Ok(message.content.clone().into())
    }

    async fn change(mut self, id: &str, to: Stage) -> Result<()> {
        let id = airsync::ServerId.text(id);
        let command = match to {
            Stage::Deleted => airsync::Delete.with([id]),
            _ => airsync::Change.with([id, airsync::ApplicationData.with([email::Read.flag(true)])]),
        };
        self.sync(Some(airsync::Commands.with([command]))).await.map(drop)
    }
}
