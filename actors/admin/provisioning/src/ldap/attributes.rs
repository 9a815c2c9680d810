//! What the attributes of OpenLDAP and Active Directory mean.

use std::collections::{BTreeMap, HashMap};

use config::{DirectoryConfig, DirectoryPreset};
use ldap3::{SearchEntry, ldap_escape};
use message::{EmailAddress, Timestamp};
use store::record::organisation::ProfileField;

use crate::entry::{Entry, fitting_name, smtp_address};

/// The attributes that name the members of a group.
pub(super) const OF_MEMBERS: [&str; 3] = ["member", "uniqueMember", "memberUid"];

/// ACCOUNTDISABLE in `userAccountControl`.
const DISABLED: u32 = 2;

/// `accountExpires` counts tenths of a microsecond since 1601.
const TICKS_PER_SECOND: u64 = 10_000_000;
const SECONDS_BEFORE_1970: u64 = 11_644_473_600;

/// An entry of the directory.
#[derive(Debug, Default)]
pub(super) struct LdapObject {
    /// Its distinguished name.
    pub(super) name: String,
    /// The object's values, by the name of the attribute in lower case.
    pub(super) values: HashMap<String, Vec<String>>,
}

impl LdapObject {
    pub(super) fn of(entry: SearchEntry) -> Self {
        let mut values = HashMap::from_iter(
            entry
                .attrs
                .into_iter()
                .map(|(name, values)| (name.to_ascii_lowercase(), values)),
        );

        // These two attributes are binary, but some of their values happen to be valid UTF-8 and so arrive as text.
        for attribute in ["objectguid", "objectsid"] {
            let binary = entry
                .bin_attrs
                .iter()
                .find(|(name, _)| name.eq_ignore_ascii_case(attribute));
            let as_text: Option<Vec<String>> = values.remove(attribute);
            let bytes = binary
                .and_then(|(_, all)| all.last().cloned())
                .or_else(|| Some(as_text?.pop()?.into_bytes()));
            if let Some(bytes) = bytes {
                let digits = Vec::from_iter(bytes.iter().map(|byte| format!("{byte:02x}")));
                values.insert(attribute.to_owned(), vec![digits.concat()]);
            }
        }
        Self {
            name: entry.dn,
            values,
        }
    }

    pub(super) fn all(&self, attribute: &str) -> impl Iterator<Item = &str> + use<'_> {
        self.values
            .get(attribute)
            .into_iter()
            .flatten()
            .map(String::as_str)
    }

    pub(super) fn first(&self, attribute: &str) -> Option<&str> {
        self.all(attribute).next()
    }

    /// The `objectSid` of a person's primary group, which does not list its members. It is the person's own SID with another last
    /// number.
    pub(super) fn primary_group(&self) -> Option<String> {
        let own = self.first("objectsid")?;
        let domain = own.get(..own.len().checked_sub(8)?)?;
        let number: u32 = self.first("primarygroupid")?.parse().ok()?;
        Some(format!("{domain}{:08x}", number.swap_bytes()))
    }

    /// Where the mail of a contact goes.
    pub(super) fn outside_address(&self) -> Option<EmailAddress> {
        let text = self
            .first("targetaddress")
            .and_then(smtp_address)
            .or(self.first("mail"))?;
        EmailAddress::parse_utf8(text.trim())
            .ok()
            .filter(|it| it.domain().name().is_some())
    }

    /// Whether the account's expiry date has come. In both attributes, 0 means that it never expires.
    fn is_expired(&self, now: Timestamp) -> bool {
        let number = |attribute| self.first(attribute)?.parse::<u64>().ok().filter(|it| *it > 0);
        number("accountexpires")
            .is_some_and(|ticks| ticks / TICKS_PER_SECOND <= now.as_secs() + SECONDS_BEFORE_1970)
            || number("shadowexpire").is_some_and(|day| day <= now.as_secs() / (24 * 60 * 60))
    }

    /// Adds a range of members to the others, and returns where the next range begins if there is one.
    pub(super) fn join_range(&mut self) -> Option<usize> {
        let name = self
            .values
            .keys()
            .find(|name| name.starts_with("member;range="))?
            .clone();
        let members = self.values.remove(&name)?;
        self.values
            .entry("member".to_owned())
            .or_default()
            .extend(members);
        name.rsplit('-').next()?.parse::<usize>().ok()?.checked_add(1)
    }
}

/// A distinguished name without what does not tell names apart: case, spaces around its parts, and the UID of `uniqueMember`.
pub(super) fn comparable_name(name: &str) -> String {
    let name = name
        .rsplit_once("#'")
        .filter(|(_, uid)| uid.ends_with("'B"))
        .map_or(name, |(name, _)| name);
    let name = name.to_lowercase().replace("\\,", "\\2c");
    let part = |part: &str| Vec::from_iter(part.split('=').map(str::trim)).join("=");
    Vec::from_iter(name.split(',').map(part)).join(",")
}

/// A filter with its outer parentheses, which `ldapsearch` lets one leave out.
pub(super) fn enclosed(filter: &str) -> String {
    let filter = filter.trim();
    if filter.starts_with('(') {
        filter.to_owned()
    } else {
        format!("({filter})")
    }
}

/// Reads objects according to the settings of a directory.
#[derive(Clone, Copy)]
pub(super) struct Schema<'a>(pub(super) &'a DirectoryConfig);

impl<'a> Schema<'a> {
    pub(super) const fn is_active_directory(self) -> bool {
        matches!(self.0.preset, DirectoryPreset::ActiveDirectory)
    }

    pub(super) fn people_filter(self) -> String {
        match &self.0.filter {
            Some(filter) => enclosed(filter),
            None if self.is_active_directory() => {
                "(&(objectCategory=person)(objectClass=user)(|(mail=*)(proxyAddresses=*)))".to_owned()
            }
            None => "(&(objectClass=person)(mail=*))".to_owned(),
        }
    }

    pub(super) fn person_filter(self, user: &str) -> String {
        let (people, user) = (self.people_filter(), ldap_escape(user));
        let login = if self.is_active_directory() {
            "sAMAccountName"
        } else {
            "uid"
        };
        format!("(&{people}(|(mail={user})({login}={user})))")
    }

    pub(super) const fn group_filter(self) -> &'static str {
        if self.is_active_directory() {
            "(objectClass=group)"
        } else {
            "(|(objectClass=groupOfNames)(objectClass=groupOfUniqueNames)(objectClass=posixGroup))"
        }
    }

    fn alias_attributes(self) -> Vec<&'a str> {
        match &self.0.alias_attribute {
            Some(attribute) => vec![attribute],
            None if self.is_active_directory() => vec!["proxyAddresses"],
            None => vec!["mail", "mailLocalAddress", "mailAlternateAddress", "mailAlias"],
        }
    }

    /// The attribute of each field of a profile, in lower case.
    const fn detail_attributes(self) -> [(ProfileField, &'static str); 6] {
        let is_microsoft = self.is_active_directory();
        [
            (ProfileField::Title, "title"),
            (
                ProfileField::Department,
                if is_microsoft { "department" } else { "ou" },
            ),
            (ProfileField::Company, if is_microsoft { "company" } else { "o" }),
            (ProfileField::Office, "physicaldeliveryofficename"),
            (ProfileField::Phone, "telephonenumber"),
            (ProfileField::Mobile, "mobile"),
        ]
    }

    pub(super) fn details(self, object: &LdapObject) -> BTreeMap<ProfileField, String> {
        let mut details = BTreeMap::new();
        for (field, attribute) in self.detail_attributes() {
            if let Some(value) = object.first(attribute) {
                details.insert(field, value.to_owned());
            }
        }
        details
    }

    /// The attributes to ask the directory for. Operational attributes, such as `entryUUID`, are sent only if they are named.
    pub(super) fn attributes(self) -> Vec<&'a str> {
        let mut names = vec!["mail", "displayName", "cn"];
        if self.is_active_directory() {
            names.extend([
                "objectGUID",
                "userAccountControl",
                "accountExpires",
                "objectSid",
                "primaryGroupID",
            ]);
        } else {
            names.extend([
                "entryUUID",
                "uid",
                "pwdAccountLockedTime",
                "nsAccountLock",
                "shadowExpire",
            ]);
        }
        names.extend(self.alias_attributes().into_iter().filter(|name| *name != "mail"));
        names.extend(self.0.quota_attribute.as_deref());
        names.extend(self.detail_attributes().map(|(_, attribute)| attribute));
        names
    }

    pub(super) fn key(self, object: &LdapObject) -> Result<String, String> {
        let attribute = if self.is_active_directory() {
            "objectGUID"
        } else {
            "entryUUID"
        };
        let key = object.first(&attribute.to_ascii_lowercase()).map(str::to_owned);
        key.ok_or_else(|| format!("an entry has no {attribute}; check preset, and what bind_dn may read"))
    }

    pub(super) fn name(object: &LdapObject) -> String {
        fitting_name(
            object
                .first("displayname")
                .or(object.first("cn"))
                .unwrap_or_default(),
        )
    }

    /// Whether the directory has disabled a person. A lockout after wrong passwords does not count: anybody can cause one.
    pub(super) fn is_disabled(object: &LdapObject, now: Timestamp) -> bool {
        let flags = object
            .first("useraccountcontrol")
            .and_then(|flags| flags.parse::<u32>().ok());
        flags.is_some_and(|flags| flags & DISABLED != 0)
            || object.is_expired(now)
            || object.first("pwdaccountlockedtime") == Some("000001010000Z")
            || object
                .first("nsaccountlock")
                .is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Builds an entry with the object's key, name and addresses; `None` if the object has no address in the domains of the directory.
    pub(super) fn entry(self, object: &LdapObject) -> Result<Option<Entry>, String> {
        let attributes = self.alias_attributes().into_iter().map(str::to_ascii_lowercase);
        let further = Vec::from_iter(attributes.flat_map(|attribute| object.all(&attribute)));
        let primary = further.iter().filter_map(|value| value.strip_prefix("SMTP:"));
        let texts = primary
            .chain(object.first("mail"))
            .chain(further.iter().filter_map(|value| smtp_address(value)));

        let (mut addresses, mut wrong) = (Vec::new(), None);
        for text in texts {
            match EmailAddress::parse_utf8(text.trim()) {
                Ok(address)
                    if address
                        .domain()
                        .name()
                        .is_some_and(|it| self.0.domains.contains(it)) =>
                {
                    addresses.push(address)
                }
                Ok(_) => {}
                Err(_) => wrong = wrong.or(addresses.is_empty().then_some(text)),
            }
        }
        // A typing error in the main address must not rename the account to one of its aliases.
        if let Some(text) = wrong {
            return Err(format!("{text:.100?} is not an address"));
        }

        let Some((address, aliases)) = addresses.split_first() else {
            return Ok(None);
        };
        let aliases =
            HashMap::<_, _>::from_iter(aliases.iter().map(|alias| (alias.lookup_key(), alias.clone())));
        Ok(Some(Entry {
            name: Some(Self::name(object)),
            aliases: aliases
                .into_values()
                .filter(|alias| alias.lookup_key() != address.lookup_key())
                .collect(),
            ..Entry::new(self.key(object)?, object.name.clone(), address.clone())
        }))
    }
}
