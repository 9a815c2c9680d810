//! Subscriptions to calendars by URL. A URL may have a secret, so audit log entries name only its host.

use groupware::{COLOR, DISPLAY_NAME, GroupwareError, Properties, subscription::FeedSource};
use message::EmailAddress;
use operation_schema::{Problem, Server, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation, Reach};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    account::{OpenAccount, changing},
    collections::{NamedCollection, check_colour},
    colours::colour_of_new_calendar,
};

/// A subscribed calendar after its feed was fetched.
#[derive(Serialize, JsonSchema)]
pub struct FetchedCalendar {
    id: String,
    name: String,
    events: u32,
    /// What was left out.
    notes: Vec<String>,
}

impl From<groupware::Collection> for FetchedCalendar {
    fn from(calendar: groupware::Collection) -> Self {
        Self {
            id: calendar.id().to_string(),
            name: calendar.display_name().to_owned(),
            events: calendar.items,
            notes: Vec::from_iter(
                calendar
                    .subscription()
                    .and_then(|subscription| subscription.problem),
            ),
        }
    }
}

/// Add a read-only calendar that the server keeps equal to an iCalendar feed, such as holidays
#[derive(Deserialize, JsonSchema)]
pub struct CollectionSubscribe {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// URL of the feed, with https, http or webcal
    url: String,
    /// Its name (default: that in the feed)
    name: Option<String>,
    /// Its colour, such as #3b78d8
    colour: Option<String>,
    /// Allow a private address; only for operators
    #[serde(default)]
    private: bool,
}

impl Operation for CollectionSubscribe {
    const SPEC: Spec = changing("collection subscribe", "collection delete");
    type Answer = Changed<FetchedCalendar>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        if self.private && call.caller.reach != Reach::Server {
            return Err(
                Problem::not_allowed("only an operator may allow a private address").in_field("private"),
            );
        }
        check_colour(self.colour.as_ref())?;
        let source = FeedSource::new(&self.url, self.private)
            .map_err(|error| Problem::usage(error).in_field("url"))?;

        let lock = context.lock(&account.user.feed_lock()).await?;
        account
            .user
            .check_subscribing(&source)
            .await
            .map_err(GroupwareError::problem)?;
        let feed = account
            .user
            .fetch_feed(&context.config(), &source)
            .await
            .map_err(|error| error.problem().in_field("url"))?;

        let name = self
            .name
            .filter(|name| !name.is_empty())
            .or(feed.name.clone())
            .unwrap_or(source.host().to_owned());
        let colour = colour_of_new_calendar(&account, self.colour).await?;
        let properties = Properties::from([
            (DISPLAY_NAME.to_owned(), unused_name(&account, &name)),
            (COLOR.to_owned(), colour),
        ]);

        let change = call
            .change(format!(
                "subscribe {} to a calendar at {}",
                *self.address,
                source.host()
            ))
            .with("host", source.host().to_string());
        change
            .make(context, async move {
                let _lock = lock;
                let added = account
                    .user
                    .subscribe(&account.new_name(), properties, &source, feed)
                    .await;
                added.map(FetchedCalendar::from).map_err(GroupwareError::problem)
            })
            .await
    }
}

/// Makes a calendar's name unique by adding a number. Commands find a collection by its name, and many feeds call themselves Calendar.
fn unused_name(account: &OpenAccount, wanted: &str) -> String {
    let mut name = wanted.to_owned();
    let mut number = 1;
    while account
        .collections
        .iter()
        .any(|other| other.display_name().eq_ignore_ascii_case(&name))
    {
        number += 1;
        name = format!("{wanted} {number}");
    }
    name
}

/// Fetch the feed of a subscribed calendar now
#[derive(Deserialize, JsonSchema)]
pub struct CollectionRefresh {
    #[serde(flatten)]
    target: NamedCollection,
}

impl Operation for CollectionRefresh {
    const SPEC: Spec = Spec::harmless("collection refresh").on(Server::Running);
    type Answer = Changed<FetchedCalendar>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let (OpenAccount { user, .. }, calendar) = self.target.find(context, call).await?;
        if calendar.subscription().is_none() {
            return Err(Problem::failed("it is not a subscription of this account").in_field("collection"));
        }
        let lock = context.lock(&user.feed_lock()).await?;
        let config = context.config();

        let change = call.change(format!("refresh {}", self.target.describe(&calendar)));
        change
            .make(context, async move {
                let _lock = lock;
                user.refresh(&config, &calendar)
                    .await
                    .map_err(GroupwareError::problem)?;
                user.collection(calendar.id())
                    .await
                    .map(FetchedCalendar::from)
                    .map_err(GroupwareError::problem)
            })
            .await
    }
}
