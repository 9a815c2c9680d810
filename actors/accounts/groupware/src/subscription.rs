//! Calendars that mirror an iCalendar feed. To clients they are read-only calendars.
//!
//! A feed is fetched and checked as a whole before anything is written. Then only what differs is written, in several commands,
//! and the time of the check last: after a kill the next check is due at once, and does the rest.

mod feed;
mod mirror;

use std::time::Duration;

use config::Config;
use message::Timestamp;
use operation_schema::Problem;
use runtime::{admin::AdminContext, clock::is_due};
use store::record::collection::CollectionRow;

pub use self::feed::{Feed, FeedSource};
use crate::{
    AccessLevel, Collection, CollectionKind, GroupwareError, Properties, Result, TRANSPARENT, User,
    timer::CollectionJob,
};

// Properties of the collection, which no client can set. Times are Unix seconds.
const URL: &str = "subscription.url";
const PRIVATE: &str = "subscription.private";
const UPDATED: &str = "subscription.updated";
const NEXT_CHECK: &str = "subscription.next";
const PROBLEM: &str = "subscription.problem";

/// The most subscribed calendars that an account can have.
const MAX_SUBSCRIPTIONS: usize = 20;

/// Servers answer with an empty calendar when their database fails, so an empty feed is believed only the second time. The next check
/// finds this text in the stored subscription, so it must not be reworded.
const EMPTY: &str = "the feed has no events; if that lasts, the next check empties the calendar";

/// The state of a subscription.
#[non_exhaustive]
pub struct Subscription {
    /// The feed that the calendar mirrors.
    pub source: FeedSource,
    /// When the calendar last agreed with the feed.
    pub updated: Option<Timestamp>,
    /// Why the last check has failed, or what it has left out.
    pub problem: Option<String>,
}

impl Collection {
    /// Whether the calendar mirrors a feed.
    #[must_use]
    pub fn is_subscribed(&self) -> bool {
        self.properties.contains_key(URL)
    }

    /// The subscription of this calendar. Only the owner gets it, because many feed URLs contain a secret.
    #[must_use]
    pub fn subscription(&self) -> Option<Subscription> {
        let url = self.property(URL).filter(|_| self.access == AccessLevel::Owner)?;
        Some(Subscription {
            source: FeedSource::new(url, self.properties.contains_key(PRIVATE)).ok()?,
            updated: self.time(UPDATED),
            problem: self.property(PROBLEM).map(str::to_owned),
        })
    }

    fn time(&self, name: &str) -> Option<Timestamp> {
        self.property(name)?.parse().ok().map(Timestamp::from_secs)
    }
}

impl User {
    /// Checks that the user can have this subscription.
    pub async fn check_subscribing(&self, source: &FeedSource) -> Result<()> {
        let others = Vec::from_iter(
            self.collections()
                .await?
                .iter()
                .filter_map(Collection::subscription),
        );
        if others.iter().any(|other| other.source.url() == source.url()) {
            return Err(Problem::failed("the account has subscribed to this URL already")
                .in_field("url")
                .into());
        }
        if others.len() >= MAX_SUBSCRIPTIONS {
            return Err(Problem::failed(format!(
                "an account has at most {MAX_SUBSCRIPTIONS} subscriptions"
            ))
            .into());
        }
        Ok(())
    }

    /// Adds a calendar with the events of a feed. It does not count as busy time. The caller holds [`Self::feed_lock`].
    pub async fn subscribe(
        &self,
        name: &str,
        mut properties: Properties,
        source: &FeedSource,
        feed: Feed,
    ) -> Result<Collection> {
        self.check_room(&feed, 0).await?;
        properties.insert(URL.to_owned(), source.url().to_owned());
        properties.insert(TRANSPARENT.to_owned(), String::new());
        if source.is_private {
            properties.insert(PRIVATE.to_owned(), String::new());
        }

        let calendar = self
            .create_collection(CollectionKind::Calendar, name, None, properties)
            .await?;
        self.follow(&calendar, feed).await?;
        self.collection(calendar.id()).await
    }

    /// Fetches the feed of a calendar, and records a failure in the calendar's properties. The caller holds [`Self::feed_lock`].
    pub async fn refresh(&self, config: &Config, calendar: &Collection) -> Result<()> {
        let subscription = calendar.subscription().ok_or(GroupwareError::Forbidden(
            "it is not a subscription of this account",
        ))?;
        let Err(error) = self.try_refresh(config, calendar, &subscription).await else {
            return Ok(());
        };

        let problem = error.problem();
        let changes = vec![
            (PROBLEM.to_owned(), Some(problem.message.clone())),
            self.time_property(NEXT_CHECK, feed::USUAL_INTERVAL),
        ];
        self.change_collection(calendar, changes).await?;
        Err(problem.into())
    }

    /// The name of the lock that limits an account to one calendar feed in memory at a time, and to one writer of its subscriptions.
    #[must_use]
    pub fn feed_lock(&self) -> String {
        format!("calendar feeds {}", self.account)
    }

    async fn try_refresh(
        &self,
        config: &Config,
        calendar: &Collection,
        subscription: &Subscription,
    ) -> Result<()> {
        let feed = self.fetch_feed(config, &subscription.source).await?;
        if feed.events.is_empty() && calendar.items > 0 && subscription.problem.as_deref() != Some(EMPTY) {
            return Err(Problem::failed(EMPTY).into());
        }
        self.check_room(&feed, calendar.octets).await?;
        self.follow(calendar, feed).await
    }

    async fn check_room(&self, feed: &Feed, replaced: u64) -> Result<()> {
        let account = self.account;
        let (_, left) = self.read(move |reader| reader.quota(account)).await?;
        if left.is_some_and(|left| feed.bytes as u64 > left.saturating_add(replaced)) {
            return Err(Problem::failed("the feed does not fit into the quota").into());
        }
        Ok(())
    }

    async fn follow(&self, calendar: &Collection, feed: Feed) -> Result<()> {
        self.mirror(calendar, feed.events).await?;
        let changes = vec![
            (PROBLEM.to_owned(), feed.left_out),
            self.time_property(UPDATED, Duration::ZERO),
            self.time_property(NEXT_CHECK, feed.interval),
        ];
        self.change_collection(calendar, changes).await
    }

    fn time_property(&self, name: &str, from_now: Duration) -> (String, Option<String>) {
        let time = self.groupware.node.clock.timestamp() + from_now;
        (name.to_owned(), Some(time.as_secs().to_string()))
    }
}

/// The job of the actor `/calendar_feeds`.
pub struct RefreshFeeds;

impl CollectionJob for RefreshFeeds {
    const CLASS: &'static str = "calendar_feeds";
    const PARALLEL: usize = 4;

    fn concerns(row: &CollectionRow) -> bool {
        row.properties.contains_key(URL)
    }

    async fn visit(context: &AdminContext, owner: User, calendar: Collection) -> Result<Option<Timestamp>> {
        let now = context.clock.timestamp();
        if let Some(next) = calendar.time(NEXT_CHECK)
            && !is_due(next, feed::MAX_INTERVAL, now)
        {
            return Ok(Some(next));
        }

        // A failed refresh is recorded in the calendar for its owner to see. Like a success, that change of the calendar triggers
        // another visit, which schedules the next check.
        if let Some(_lock) = context.try_lock(&owner.feed_lock()).await?
            && let Err(error) = owner.refresh(&context.config(), &calendar).await
        {
            tracing::info!(target: "angarium::web", account = %owner.account, error = %error.problem(), "cannot refresh a calendar");
        }
        Ok(Some(now + feed::MIN_INTERVAL))
    }
}
