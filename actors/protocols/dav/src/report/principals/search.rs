//! Finds the accounts that match a principal-property-search, in the indexes of the directory. RFC 3744 §9.4

use std::collections::{BTreeMap, BTreeSet};

use dav::xml::{CALDAV, DAV, Xml};
use groupware::invitations::BookableKind;
use message::AccountId;

use crate::{error::Result, session::DavSession};

const MAILTO: &str = "mailto:";
/// The number of comparisons of a term with an account after which a search gives up. The index cannot narrow every search.
const MAX_COMPARISONS: usize = 200_000;

#[derive(Default)]
pub(super) struct Matches {
    pub(super) accounts: BTreeSet<AccountId>,
    /// Whether there may be more matches than were returned.
    pub(super) is_truncated: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Property {
    Name,
    MailAddresses,
    CalendarAddresses,
    UserType,
}

impl Property {
    fn of(searchable: &Xml) -> Self {
        if searchable.is(DAV, "displayname") {
            Self::Name
        } else if searchable.is(CALDAV, "calendar-user-type") {
            Self::UserType
        } else if searchable.is(CALDAV, "calendar-user-address-set") {
            Self::CalendarAddresses
        } else {
            Self::MailAddresses
        }
    }
}

/// A search term: one of its properties must contain its text, which is in lower case.
struct Term {
    properties: BTreeSet<Property>,
    text: String,
}

impl Term {
    fn matches_every_person(&self) -> bool {
        self.properties.iter().any(|property| match property {
            Property::Name | Property::MailAddresses => self.text.is_empty(),
            Property::CalendarAddresses => MAILTO.contains(&self.text),
            Property::UserType => "individual".contains(&self.text),
        })
    }
}

pub(super) struct PrincipalSearch {
    terms: Vec<Term>,
    any_of: bool,
    /// The accounts that are rooms or resources. It is filled only if a term is about the type of a principal.
    rooms: BTreeMap<AccountId, BookableKind>,
}

impl PrincipalSearch {
    pub(super) async fn new(
        session: &DavSession,
        terms: Vec<(Vec<Xml>, String)>,
        any_of: bool,
    ) -> Result<Self> {
        let mut search = Self {
            terms: Vec::new(),
            any_of,
            rooms: BTreeMap::new(),
        };
        for (names, text) in terms {
            search.terms.push(Term {
                properties: names.iter().map(Property::of).collect(),
                text,
            });
        }
        if search.terms.is_empty() {
            search.terms.push(Term {
                properties: [Property::Name].into(),
                text: String::new(),
            });
        }
        // The most selective term comes first.
        search.terms.sort_by_key(|term| {
            (
                term.matches_every_person(),
                !term.properties.contains(&Property::UserType),
            )
        });

        if search
            .terms
            .iter()
            .any(|term| term.properties.contains(&Property::UserType))
        {
            search
                .rooms
                .extend(session.user.groupware.bookables(session.user.tenant).await?);
        }
        Ok(search)
    }

    /// At most `limit` matches, the oldest of them first. Blocks.
    pub(super) fn first_matches(&self, session: &DavSession, limit: usize) -> Matches {
        let mut found = Matches::default();
        let mut comparisons = 0;
        for term in &self.terms {
            for account in self.candidates(session, term) {
                let is_match = if self.any_of {
                    self.holds(session, term, account)
                } else {
                    self.terms.iter().all(|term| self.holds(session, term, account))
                };
                let is_new = is_match && !found.accounts.contains(&account);

                comparisons += self.terms.len();
                if comparisons > MAX_COMPARISONS || (is_new && found.accounts.len() == limit) {
                    found.is_truncated = true;
                    return found;
                }
                if is_new {
                    found.accounts.insert(account);
                }
            }
            if !self.any_of {
                break;
            }
        }
        found
    }

    /// The accounts for which a term may hold.
    fn candidates<'a>(
        &'a self,
        session: &'a DavSession,
        term: &'a Term,
    ) -> Box<dyn Iterator<Item = AccountId> + 'a> {
        let directory = &session.directory;
        let tenant = session.user.tenant;
        if term.matches_every_person() {
            return Box::new(directory.accounts_of(tenant));
        }
        let rooms = self.rooms.keys().copied();
        if term
            .properties
            .iter()
            .all(|property| *property == Property::UserType)
        {
            return Box::new(rooms);
        }

        // The index has the addresses without their scheme.
        let text = match term.text.split_once(':') {
            Some((scheme, address)) if "mailto".ends_with(scheme) => address,
            _ => term.text.as_str(),
        };
        let accounts = directory.search_accounts(tenant, &[text.to_owned()], "");
        Box::new(
            rooms
                .chain(accounts)
                .chain(directory.search_alias_owners(tenant, text)),
        )
    }

    fn holds(&self, session: &DavSession, term: &Term, account: AccountId) -> bool {
        let mut values = term
            .properties
            .iter()
            .flat_map(|property| self.values(session, *property, account));
        values.any(|value| value.to_lowercase().contains(&term.text))
    }

    fn values(&self, session: &DavSession, property: Property, account: AccountId) -> Vec<String> {
        let directory = &session.directory;
        match property {
            Property::Name => vec![
                directory
                    .name(account)
                    .map_or_else(|| session.address(account), str::to_owned),
            ],
            Property::MailAddresses => directory
                .own_addresses(account)
                .iter()
                .map(ToString::to_string)
                .collect(),
            Property::CalendarAddresses => {
                let addresses = directory.own_addresses(account).into_iter();
                addresses.map(|address| format!("{MAILTO}{address}")).collect()
            }
            Property::UserType => match self.rooms.get(&account) {
                Some(BookableKind::Room) => vec!["room".to_owned()],
                Some(BookableKind::Resource) => vec!["resource".to_owned()],
                None => vec!["individual".to_owned()],
            },
        }
    }
}
