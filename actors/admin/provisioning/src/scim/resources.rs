//! Users and groups as JSON, and the entries that JSON stands for. RFC 7643 §4

use auth::{Secret, placeholder::is_placeholder};
use directory::{DirectorySnapshot, new_password::GivenPassword};
use message::{AccountId, EmailAddress, TenantId};
use serde_json::{Value, json};
use store::record::people::{GroupMail, Origin};

use super::ScimError;
use crate::entry::{Entry, SCIM, address_of_group, fitting_name};

/// The longest `userName` and `externalId`, in bytes.
const MAX_IDENTIFIER: usize = 512;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    User,
    Group,
}

impl Kind {
    pub(super) fn of_collection(name: &str) -> Option<Self> {
        [Self::User, Self::Group]
            .into_iter()
            .find(|kind| name.strip_suffix('s') == Some(kind.name()))
    }

    /// Whether an account is a SCIM user or a SCIM group. `None` for an account that SCIM has not added.
    pub(super) fn of(snapshot: &DirectorySnapshot, id: AccountId) -> Option<Self> {
        origin(snapshot, id).map(|_| {
            if snapshot.group(id).is_some() {
                Self::Group
            } else {
                Self::User
            }
        })
    }

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::User => "User",
            Self::Group => "Group",
        }
    }

    pub(super) fn schema(self) -> String {
        format!("urn:ietf:params:scim:schemas:core:2.0:{}", self.name())
    }
}

fn origin(snapshot: &DirectorySnapshot, id: AccountId) -> Option<&Origin> {
    snapshot
        .profile(id)?
        .origin
        .as_ref()
        .filter(|origin| origin.source == SCIM)
}

/// An attribute that is not null. Its name is matched ignoring case. RFC 7643 §2.1
pub(super) fn field<'a>(object: &'a Value, name: &str) -> Option<&'a Value> {
    let found = object
        .as_object()?
        .iter()
        .find(|(known, _)| known.eq_ignore_ascii_case(name));
    found.map(|(_, value)| value).filter(|value| !value.is_null())
}

pub(super) fn text<'a>(object: &'a Value, name: &str) -> Option<&'a str> {
    field(object, name)?.as_str().filter(|text| !text.is_empty())
}

/// Reads a boolean attribute. Entra ID sends "False" as a string, and its older versions send `[{"value": "False"}]`.
pub(super) fn boolean(object: &Value, name: &str) -> Option<bool> {
    match field(object, name)? {
        Value::Bool(value) => Some(*value),
        Value::String(text) => text.trim().to_ascii_lowercase().parse().ok(),
        Value::Array(values) => boolean(values.first()?, "value"),
        _ => None,
    }
}

pub(super) fn is_id_of_okta(id: &str) -> bool {
    id.len() == 20 && id.starts_with("00u") && id.bytes().all(|it| it.is_ascii_alphanumeric())
}

pub(super) fn is_uuid(id: &str) -> bool {
    let digits = id.replace('-', "");
    digits.len() == 32 && digits.bytes().all(|it| it.is_ascii_hexdigit())
}

/// The given name and the family name in "Miller, Ann", "Ann Miller" and "Ann van der Berg".
fn split_name(name: &str) -> Option<(&str, &str)> {
    if let Some((family, given)) = name.split_once(", ") {
        return Some((given, family));
    }

    let mut halves = name
        .match_indices(' ')
        .map(|(at, _)| name.split_at(at))
        .map(|(given, rest)| (given, rest.trim_start()));
    halves.find(|(_, family)| family.starts_with(char::is_lowercase) || !family.contains(' '))
}

/// The members of a group that the client knows.
pub(super) fn members(snapshot: &DirectorySnapshot, group: AccountId) -> Vec<AccountId> {
    let mut members = Vec::from_iter(
        snapshot
            .members(group)
            .filter(|member| origin(snapshot, *member).is_some()),
    );
    members.sort_unstable();
    members
}

/// The values of an attribute in lower case, for a filter.
pub(super) fn values(snapshot: &DirectorySnapshot, id: AccountId, attribute: &str) -> Vec<String> {
    let Some(origin) = origin(snapshot, id) else {
        return Vec::new();
    };
    match attribute {
        "id" => vec![id.to_string()],
        "externalid" => vec![origin.key.clone()],
        "username" => Vec::from_iter(origin.user_name.clone()),
        "displayname" => Vec::from_iter(snapshot.name(id).map(str::to_owned)),
        "active" => vec![(!snapshot.is_suspended(id)).to_string()],
        "emails" | "emails.value" => snapshot
            .address(id)
            .into_iter()
            .chain(&origin.aliases)
            .map(ToString::to_string)
            .collect(),
        _ => Vec::new(),
    }
}

/// A resource; null if it has just been deleted.
pub(super) fn json(snapshot: &DirectorySnapshot, base: &str, id: AccountId, with_members: bool) -> Value {
    let (Some(kind), Some(origin), Some(address)) =
        (Kind::of(snapshot, id), origin(snapshot, id), snapshot.address(id))
    else {
        return Value::Null;
    };
    let name = snapshot.name(id);
    let mut fields = vec![
        ("schemas", json!([kind.schema()])),
        ("id", json!(id.to_string())),
        (
            "externalId",
            json!(Some(&origin.key).filter(|key| !key.is_empty())),
        ),
        ("displayName", json!(name)),
        (
            "meta",
            json!({"resourceType": kind.name(), "location": format!("{base}{}s/{id}", kind.name())}),
        ),
    ];

    if kind == Kind::User {
        let main = json!({"value": address.to_string(), "type": "work", "primary": true});
        let aliases = origin
            .aliases
            .iter()
            .map(|alias| json!({"value": alias.to_string(), "type": "other"}));
        let parts = |name: &str| match split_name(name) {
            Some((given, family)) => json!({"formatted": name, "givenName": given, "familyName": family}),
            None => json!({"formatted": name, "givenName": name}),
        };
        fields.extend([
            ("userName", json!(origin.user_name)),
            ("name", json!(name.map(parts))),
            ("emails", [main].into_iter().chain(aliases).collect()),
            ("active", json!(!snapshot.is_suspended(id))),
        ]);
    } else if with_members {
        let member = |member: AccountId| json!({"value": member.to_string(), "display": snapshot.name(member).unwrap_or_default()});
        fields.push(("members", members(snapshot, id).into_iter().map(member).collect()));
    }
    fields.into_iter().filter(|(_, value)| !value.is_null()).collect()
}

fn invalid(why: impl Into<String>) -> ScimError {
    ScimError::invalid("invalidValue", why)
}

/// The resource that a client has sent, beside the current resource, which is null for a new one.
pub(super) struct Sent<'a> {
    pub(super) snapshot: &'a DirectorySnapshot,
    pub(super) tenant: TenantId,
    pub(super) account: Option<AccountId>,
    pub(super) old: &'a Value,
    pub(super) new: &'a Value,
    /// Whether the client calls itself Okta.
    pub(super) is_okta: bool,
}

impl Sent<'_> {
    fn local_address(&self, text: &str) -> Option<EmailAddress> {
        let is_local = |address: &EmailAddress| {
            address
                .domain()
                .name()
                .and_then(|it| self.snapshot.tenant_of_domain(it))
                == Some(self.tenant)
        };
        EmailAddress::parse_utf8(text.trim()).ok().filter(is_local)
    }

    fn identifier(&self, name: &str) -> Result<Option<String>, ScimError> {
        match text(self.new, name) {
            Some(value) if value.len() > MAX_IDENTIFIER => {
                Err(invalid(format!("{name} has more than {MAX_IDENTIFIER} bytes")))
            }
            value => Ok(value.map(str::to_owned)),
        }
    }

    fn entry(&self, address: EmailAddress) -> Result<Entry, ScimError> {
        let key = self.identifier("externalId")?.unwrap_or_default();
        Ok(Entry {
            account: self.account,
            ..Entry::new(key, address.to_string(), address)
        })
    }

    pub(super) fn user(&self) -> Result<Entry, ScimError> {
        let user_name = self
            .identifier("userName")?
            .ok_or_else(|| invalid("userName is required"))?;
        let mut emails = Vec::from_iter(
            field(self.new, "emails")
                .and_then(Value::as_array)
                .into_iter()
                .flatten(),
        );
        emails.sort_by_key(|email| {
            (
                boolean(email, "primary") != Some(true),
                text(email, "type") != Some("work"),
            )
        });
        let mut addresses = Vec::from_iter(
            emails
                .iter()
                .filter_map(|email| self.local_address(text(email, "value")?)),
        );

        let is_active = boolean(self.new, "active");
        if is_active.is_none() && field(self.new, "active").is_some() {
            return Err(invalid("active is true or false"));
        }

        // Entra ID puts an id before the name of a user whom it deletes. That is no new address.
        if addresses.is_empty() {
            let kept = self
                .account
                .filter(|_| is_active == Some(false))
                .and_then(|id| self.snapshot.address(id));
            addresses.extend(kept.cloned().or_else(|| self.local_address(&user_name)));
        }
        let (address, aliases) = addresses
            .split_first()
            .ok_or_else(|| invalid("neither emails nor userName has an address in a domain of the tenant"))?;

        let password = self
            .password()
            .map(|password| GivenPassword::clear(Secret::new(password)));
        Ok(Entry {
            name: self.full_name(),
            user_name: Some(user_name),
            aliases: aliases.iter().cloned().collect(),
            is_active,
            password: password
                .transpose()
                .map_err(|why| invalid(why.message))?
                .unwrap_or_default(),
            ..self.entry(address.clone())?
        })
    }

    /// The password that the client has sent. For a new user from Okta it is ignored, because Okta sends one that nobody has chosen.
    /// Okta is also recognised by the form of its ids.
    fn password(&self) -> Option<&str> {
        let id = text(self.new, "externalId").unwrap_or_default();

        if self.account.is_none() && (self.is_okta || is_id_of_okta(id)) {
            return None;
        }
        text(self.new, "password").filter(|password| !is_placeholder(password))
    }

    /// The full name to store. SCIM has three forms of a name, but only one name is stored, so the first form that has changed counts.
    fn full_name(&self) -> Option<String> {
        let stored = text(self.old, "displayName").unwrap_or_default();
        let is_family_first = stored.contains(", ");
        let forms = |user: &Value| {
            let part = |name| {
                field(user, "name")
                    .and_then(|parts| text(parts, name))
                    .unwrap_or_default()
            };
            let joined = match (part("givenName"), part("familyName")) {
                (given, family) if is_family_first && !given.is_empty() && !family.is_empty() => {
                    format!("{family}, {given}")
                }
                // Keep the stored name if the client has only divided a name such as "Maria Garcia Lopez" at another space than
                // `split_name` has guessed.
                (given, family)
                    if stored.starts_with(given)
                        && stored.ends_with(family)
                        && given.len() + family.len() > stored.len() =>
                {
                    stored.to_owned()
                }
                (given, family) => format!("{given} {family}"),
            };
            [
                text(user, "displayName").unwrap_or_default(),
                part("formatted"),
                &joined,
            ]
            .map(fitting_name)
        };
        let (old, new) = (forms(self.old), forms(self.new));
        let is_unchanged = |name: &String| name.is_empty() || old.contains(name);
        // Clients send all forms of the name each time, and the forms may always differ, as "Miller, Alice" does. So keep the stored name
        // if the first form, the display name, has not changed.
        let is_display_name_kept = !new[0].is_empty() && new[0] == old[0] && new[1] != old[1];
        new.into_iter()
            .find(|name| !is_unchanged(name))
            .filter(|_| !is_display_name_kept)
    }

    /// A group whose name is an address gets mail there. Any other keeps the address that it has, or gets one that takes no mail.
    pub(super) fn group(&self) -> Result<Entry, ScimError> {
        let name =
            fitting_name(text(self.new, "displayName").ok_or_else(|| invalid("displayName is required"))?);
        let present = self
            .account
            .and_then(|id| Some((self.snapshot.address(id)?.clone(), self.snapshot.group(id)?.mail)));
        let named = self
            .local_address(&name)
            .map(|address| (address, GroupMail::Members));
        let found = named
            .or(present)
            .or_else(|| Some((self.unused_address(&name)?, GroupMail::Refused)));
        let (address, mail) = found.ok_or_else(|| invalid("the tenant has no domain"))?;

        Ok(Entry {
            name: Some(name),
            group: Some(mail),
            ..self.entry(address)?
        })
    }

    fn unused_address(&self, name: &str) -> Option<EmailAddress> {
        let is_own = |domain: &&_| {
            self.snapshot.tenant_of_domain(domain) == Some(self.tenant)
                && self.snapshot.main_domain(domain).is_none()
        };
        let domain = self.snapshot.domain_names().filter(is_own).min()?;
        let numbered = (2..1000_u32).map(|number| Some(number.to_string()));
        let mut addresses = [None]
            .into_iter()
            .chain(numbered)
            .filter_map(|number| address_of_group(name, number.as_deref(), domain));
        addresses.find(|address| self.snapshot.account(&address.lookup_key()).is_none())
    }

    /// The members of a group.
    pub(super) fn members(&self) -> Result<Vec<AccountId>, ScimError> {
        let named = field(self.new, "members")
            .and_then(Value::as_array)
            .into_iter()
            .flatten();
        let known = |member: &Value| {
            let id = text(member, "value").unwrap_or_default();
            let own = id.parse().ok().filter(|id| {
                self.snapshot.tenant(*id) == Some(self.tenant) && origin(self.snapshot, *id).is_some()
            });
            own.ok_or_else(|| invalid(format!("the member {id:.100?} is no user or group")))
        };
        named.map(known).collect()
    }
}
