//! The filter of `Principal/query`, and the indexes that can answer it.

use jmap::{JmapError, JsonObject, QueryFilter};
use jmap_server::parse_account_id;
use message::AccountId;
use serde_json::Value;

use super::search::Principal;
use crate::error::Result;

const MAX_ACCOUNT_IDS: usize = 100;
const MAX_SOURCES: usize = 16;

/// One property of a filter condition. Texts are in lower case.
pub(super) enum Condition {
    Accounts(Vec<AccountId>),
    Type(String),
    CalendarAddress(String),
    Email(String),
    Text(String),
}

pub(super) type Filter = QueryFilter<Vec<Condition>>;

impl Condition {
    fn parse(name: &str, value: &Value) -> Option<Self> {
        if name == "accountIds" {
            let ids = value.as_array().filter(|ids| ids.len() <= MAX_ACCOUNT_IDS)?;
            let accounts = ids.iter().filter_map(Value::as_str).filter_map(parse_account_id);
            return Some(Self::Accounts(accounts.collect()));
        }

        let text = value.as_str()?;
        match name {
            "type" => Some(Self::Type(text.to_owned())),
            "calendarAddress" => Some(Self::CalendarAddress(text.to_lowercase())),
            "email" => Some(Self::Email(text.to_lowercase())),
            "name" | "text" => Some(Self::Text(text.to_lowercase())),
            // No principal has a time zone.
            "timeZone" => Some(Self::Accounts(Vec::new())),
            _ => None,
        }
    }

    pub(super) fn holds(&self, principal: &Principal) -> bool {
        let address = principal.address.to_lowercase();
        match self {
            Self::Accounts(accounts) => accounts.contains(&principal.account),
            Self::Type(kind) => kind == principal.kind,
            Self::CalendarAddress(uri) => uri.strip_prefix("mailto:") == Some(address.as_str()),
            Self::Email(text) => address.contains(text),
            Self::Text(text) => address.contains(text) || principal.name.to_lowercase().contains(text),
        }
    }

    fn source(&self) -> Source<'_> {
        match self {
            Self::Accounts(accounts) => Source::Accounts(accounts),
            Self::CalendarAddress(uri) => Source::Address(uri.strip_prefix("mailto:").unwrap_or_default()),
            Self::Email(text) | Self::Text(text) if text.is_empty() => Source::Everybody,
            Self::Email(text) | Self::Text(text) => Source::Text(text),
            Self::Type(kind) if kind == "individual" => Source::Everybody,
            Self::Type(kind) if kind == "group" => Source::Groups,
            Self::Type(_) => Source::Rooms,
        }
    }
}

/// Where candidates come from, the narrowest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source<'a> {
    Address(&'a str),
    Accounts(&'a [AccountId]),
    Rooms,
    Text(&'a str),
    Groups,
    Everybody,
}

/// Sources that together have all matches of a filter.
pub(super) fn sources(filter: &Filter) -> Vec<Source<'_>> {
    match filter {
        Filter::Condition(conditions) => {
            vec![
                conditions
                    .iter()
                    .map(Condition::source)
                    .min()
                    .unwrap_or(Source::Everybody),
            ]
        }
        Filter::And(filters) => {
            let narrowest = filters
                .iter()
                .map(sources)
                .min_by_key(|sources| sources.iter().max().copied());
            narrowest.unwrap_or_else(|| vec![Source::Everybody])
        }
        Filter::Or(filters) => {
            let all = Vec::from_iter(filters.iter().flat_map(sources));
            // No filter may cost more than a few passes over the accounts.
            if all.len() > MAX_SOURCES || all.contains(&Source::Everybody) {
                return vec![Source::Everybody];
            }
            all
        }
        Filter::Not(_) => vec![Source::Everybody],
    }
}

pub(super) fn parse_filter(filter: &QueryFilter) -> Result<Filter> {
    let parsed = filter.clone().try_map(&mut |object: JsonObject| {
        let conditions = object.iter().map(|(name, value)| Condition::parse(name, value));
        conditions
            .collect::<Option<Vec<_>>>()
            .ok_or(JmapError::new("unsupportedFilter"))
    });
    Ok(parsed?)
}

/// Whether a filter matches every principal of a type, whatever its other properties are.
pub(super) fn matches_all_of_type(filter: &Filter, kind: &str) -> bool {
    let mut is_about_types = true;
    let is_match = filter.matches(&mut |conditions| {
        conditions.iter().all(|condition| {
            is_about_types &= matches!(condition, Condition::Type(_));
            matches!(condition, Condition::Type(wanted) if wanted == kind)
        })
    });
    is_match && is_about_types
}
