//! Gmail's labels as labels of the web app: a keyword on the message, and its name and colour in the account's preferences.
//!
//! A label is saved before the first message that has it, so an interrupted import leaves no keyword without a name.

use std::collections::HashMap;

use message::id::{AccountId, TenantId};
use operation_schema::Problem;
use runtime::node::Node;
use serde_json::{Map, Value, json};
use spam::RESERVED_KEYWORDS;
use store::{
    apply::Rejected,
    command::{Batch, ChangeOutbox, Command, OutboxChange, Save},
    key::outbox::PREFERENCES,
    propose::ProposeError,
    read::{outbound::saved, people},
    record::outbox::Preferences,
};

/// The most labels that an import gives an account. A mailbox has room for 256 keywords, and mail programs need some of them.
pub(super) const MAX_LABELS: usize = 200;
/// The most labels that an import gives a message. A message has room for 64 keywords.
pub(super) const MAX_OF_MESSAGE: usize = 50;
/// An import adds labels until the preferences have this size. The rest of their 64 KiB is left for the user's other choices.
const MAX_PREFERENCES_BYTES: usize = 48 << 10;
/// How often a label is saved again, if the preferences were changed at the same time.
const ATTEMPTS: usize = 10;

/// The colours of the web app (ui/mail/label-store.ts).
const COLOURS: [&str; 7] = [
    "#3b78d8", "#d9822b", "#5a9e3a", "#8e5bd0", "#d0508f", "#2f8f83", "#7c8b88",
];
/// The longest label name that is used unchanged as the label's IMAP keyword, as in the web app.
const MAX_PLAIN_NAME: usize = 41;
/// The longest name of a shared label.
const MAX_NAME_CHARACTERS: usize = 225;

/// The labels of the account that an import fills. Its functions block.
pub(super) struct Labels {
    node: Node,
    tenant: TenantId,
    account: AccountId,
    is_dry_run: bool,
    /// The property of the preferences that has the labels. The labels of a group are for its members.
    property: &'static str,
    /// Keywords by the label's name in lower case; `None` if there was no room for the label.
    keywords: HashMap<String, Option<String>>,
    /// The labels that a dry run would have saved.
    planned: Map<String, Value>,
}

impl Labels {
    pub(super) fn new(
        node: Node,
        tenant: TenantId,
        account: AccountId,
        is_dry_run: bool,
    ) -> Result<Self, Problem> {
        let is_group = people::profile(&node.store.snapshot(), tenant, account)?
            .group
            .is_some();
        Ok(Self {
            node,
            tenant,
            account,
            is_dry_run,
            property: if is_group { "sharedLabels" } else { "labels" },
            keywords: HashMap::new(),
            planned: Map::new(),
        })
    }

    /// Finds or creates a label, and those that it is nested in. `None` if the account has no room for it.
    pub(super) async fn keyword(&mut self, name: &str) -> Result<Option<String>, Problem> {
        let tidy = tidy_name(name);
        let name = tidy.as_str();
        let parents = name.match_indices('/').filter_map(|(end, _)| name.get(..end));
        let mut keyword = None;

        for name in parents.chain([name]) {
            keyword = match self.keywords.get(&name.to_lowercase()) {
                Some(known) => known.clone(),
                None => self.find_or_create(name).await?,
            };
            self.keywords.insert(name.to_lowercase(), keyword.clone());
        }
        Ok(keyword)
    }

    async fn find_or_create(&mut self, name: &str) -> Result<Option<String>, Problem> {
        for _ in 0..ATTEMPTS {
            let old = saved(
                &self.node.store.snapshot(),
                &PREFERENCES,
                self.tenant,
                &self.account.to_string(),
            )?;
            let mut preferences: Map<String, Value> = match &old {
                Some(Preferences(json)) => serde_json::from_str(json)?,
                None => Map::new(),
            };
            let stored = preferences.get(self.property).and_then(Value::as_object);
            let mut labels = stored.cloned().unwrap_or_default();
            labels.extend(self.planned.clone());

            if let Some(known) = find(&labels, name) {
                return Ok(Some(known));
            }

            let keyword = keyword_for(name);
            let label = json!({"name": name, "colour": COLOURS.get(labels.len() % COLOURS.len())});
            labels.insert(keyword.clone(), label.clone());
            let count = labels.len();
            preferences.insert(self.property.to_owned(), labels.into());
            let new = Preferences(serde_json::to_string(&preferences)?);
            if count > MAX_LABELS || new.0.len() > MAX_PREFERENCES_BYTES {
                return Ok(None);
            }

            if self.is_dry_run {
                self.planned.insert(keyword.clone(), label);
                return Ok(Some(keyword));
            }
            match self
                .node
                .propose_until_taken(self.save(old.as_ref(), &new)?)
                .await
            {
                Err(ProposeError::Rejected(Rejected::Stale(_))) => {}
                written => return Ok(written.map(|()| Some(keyword))?),
            }
        }
        Err(Problem::failed("the labels of the account keep changing"))
    }

    /// The command that replaces the preferences, and notifies open pages of the web app.
    fn save(&self, old: Option<&Preferences>, new: &Preferences) -> Result<Command, Problem> {
        let save = Save::new(&PREFERENCES, self.tenant, &self.account.to_string(), new)?.replacing(old)?;
        let notify = ChangeOutbox {
            tenant: self.tenant,
            account: self.account,
            change: OutboxChange::Notify,
        };
        Ok(Command::Batch(Batch(vec![
            Command::Save(save),
            Command::ChangeOutbox(Box::new(notify)),
        ])))
    }
}

/// A name as the web app has it: one line, and no spaces around its levels. Gmail also allows "Work / Clients/".
fn tidy_name(name: &str) -> String {
    let line = name.replace(char::is_control, " ");
    let line: String = line.chars().take(MAX_NAME_CHARACTERS).collect();
    let levels: Vec<&str> = line
        .split('/')
        .map(str::trim)
        .filter(|it| !it.is_empty())
        .collect();

    if levels.is_empty() {
        "-".to_owned()
    } else {
        levels.join("/")
    }
}

/// The keyword of the label with this name, or of the one that had the name before the user renamed it.
fn find(labels: &Map<String, Value>, name: &str) -> Option<String> {
    let wanted = name.to_lowercase();
    let named = labels.iter().find(|(_, label)| {
        let name = label.get("name").and_then(Value::as_str);
        name.is_some_and(|name| name.to_lowercase() == wanted)
    });

    match named {
        Some((keyword, _)) => Some(keyword.clone()),
        None => Some(keyword_for(name)).filter(|keyword| labels.contains_key(keyword)),
    }
}

/// The keyword for a label: its name if that is a valid keyword, because mail clients show keywords; otherwise a hash. Different
/// names get different keywords, and a name gets the same in every run.
fn keyword_for(name: &str) -> String {
    let name = name.to_lowercase();
    let is_plain = name.len() <= MAX_PLAIN_NAME
        && !RESERVED_KEYWORDS.contains(&name.as_str())
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b' ' | b'-'));

    if is_plain {
        return name.replace(' ', "_");
    }
    format!("label-{:.12}", blake3::hash(name.as_bytes()).to_hex().as_str())
}
