//! Reads the people and groups of an LDAP directory.

mod attributes;
mod search;

use std::collections::{BTreeSet, HashMap, HashSet};

use config::DirectoryConfig;
use directory::ldap::LdapConnection;
use message::Timestamp;
use store::record::people::GroupMail;

use self::{
    attributes::{LdapObject, Schema, comparable_name},
    search::search,
};
use crate::{
    entry::{Entry, address_of_group},
    quota,
    report::SyncReport,
};

/// What a directory has answered.
#[derive(Default)]
pub(crate) struct Reading {
    pub(crate) entries: Vec<Entry>,
    /// The keys of the entries that cannot be used.
    pub(crate) unusable: BTreeSet<String>,
    /// The keys of the people who are disabled or expired.
    pub(crate) disabled: BTreeSet<String>,
    /// Why the answer is incomplete. `None` if it has all entries of the directory.
    pub(crate) partial: Option<String>,
    pub(crate) report: SyncReport,
}

/// The objects of a directory, before they are converted to entries.
pub(crate) struct Objects {
    people: Vec<LdapObject>,
    /// All groups, including those that are not synchronised, because they may be members of a group that is.
    groups: Vec<LdapObject>,
    /// Addresses elsewhere that groups of Active Directory may have as members.
    contacts: Vec<LdapObject>,
    /// The names of the groups that `group_filter` finds, if it is set.
    chosen_groups: Option<HashSet<String>>,
    partial: Option<String>,
}

/// Asks for all people and groups.
pub(crate) async fn fetch(config: &DirectoryConfig) -> Result<Objects, String> {
    let (schema, mut connection) = (Schema(config), LdapConnection::for_reading(config).await?);
    let mut partial = None;
    let mut ask = async |filter: &str, attributes: &[&str]| {
        let (objects, limit) = search(&mut connection.ldap, config, filter, attributes).await?;
        partial = partial.take().or(limit);
        Ok::<_, String>(objects)
    };

    let people = ask(&schema.people_filter(), &schema.attributes()).await?;
    let groups = ask(
        schema.group_filter(),
        &[&schema.attributes()[..], &attributes::OF_MEMBERS].concat(),
    )
    .await?;
    let mut contacts = Vec::new();
    if schema.is_active_directory() {
        contacts = ask("(objectClass=contact)", &["mail", "targetAddress"]).await?;
    }
    let chosen_groups = match &config.group_filter {
        Some(filter) => {
            let chosen = ask(&attributes::enclosed(filter), &["1.1"]).await?;
            Some(chosen.iter().map(|group| comparable_name(&group.name)).collect())
        }
        None => None,
    };
    Ok(Objects {
        people,
        groups,
        contacts,
        chosen_groups,
        partial,
    })
}

/// Asks for the people with this address or user name.
pub(crate) async fn fetch_person(config: &DirectoryConfig, user: &str) -> Result<Objects, String> {
    let (schema, mut connection) = (Schema(config), LdapConnection::for_reading(config).await?);
    let (people, partial) = search(
        &mut connection.ldap,
        config,
        &schema.person_filter(user),
        &schema.attributes(),
    )
    .await?;
    Ok(Objects {
        people,
        groups: Vec::new(),
        contacts: Vec::new(),
        chosen_groups: None,
        partial,
    })
}

impl Objects {
    /// Converts the objects of a directory to entries of people and groups. Blocks.
    pub(crate) fn understand(mut self, config: &DirectoryConfig, now: Timestamp) -> Reading {
        let mut reading = Reading {
            partial: self.partial.take(),
            ..Reading::default()
        };
        let schema = Schema(config);

        let disabled = self
            .people
            .iter()
            .filter(|object| Schema::is_disabled(object, now));
        reading.disabled = disabled.filter_map(|object| schema.key(object).ok()).collect();

        // The position of each entry, by the name of its object.
        let mut positions = HashMap::new();
        let people = self
            .people
            .iter()
            .map(|object| (object, person(schema, object, now, &mut reading.report)));
        let groups = self
            .groups
            .iter()
            .map(|object| (object, self.group(schema, object)));
        for (object, entry) in Vec::from_iter(people.chain(groups)) {
            match entry {
                Ok(Some(entry)) => {
                    positions.insert(comparable_name(&object.name), reading.entries.len());
                    reading.entries.push(entry);
                }
                Ok(None) => {}
                Err(why) => {
                    reading.report.fail(&object.name, &why);
                    match schema.key(object) {
                        Ok(key) => reading.unusable.extend([key]),
                        // An object without a usable key could belong to any account, so the whole answer counts as partial.
                        Err(why) => reading.partial = Some(why),
                    }
                }
            }
        }

        self.add_memberships(&positions, &mut reading);
        reading
    }

    fn group(&self, schema: Schema<'_>, object: &LdapObject) -> Result<Option<Entry>, String> {
        let is_chosen = self
            .chosen_groups
            .as_ref()
            .map(|chosen| chosen.contains(&comparable_name(&object.name)));
        if is_chosen == Some(false) {
            return Ok(None);
        }

        let mut entry = match (schema.entry(object)?, schema.0.domains.first()) {
            (Some(entry), _) => Entry {
                group: Some(GroupMail::Members),
                ..entry
            },
            (None, Some(domain)) if is_chosen == Some(true) => {
                let (key, name) = (schema.key(object)?, Schema::name(object));
                let address = address_of_group(&name, Some(&key), domain)
                    .ok_or("no address can be made of its name")?;
                Entry {
                    name: Some(name),
                    group: Some(GroupMail::Refused),
                    ..Entry::new(key, object.name.clone(), address)
                }
            }
            (None, _) => return Ok(None),
        };
        entry.is_active = Some(true);
        entry.groups = Some(BTreeSet::new());
        Ok(Some(entry))
    }

    /// Fills in the groups of each entry. The members of a group that is not synchronised count as members of the groups that contain it.
    fn add_memberships(&self, positions: &HashMap<String, usize>, reading: &mut Reading) {
        let entries = &mut reading.entries;
        let groups = HashMap::<_, _>::from_iter(
            self.groups
                .iter()
                .map(|group| (comparable_name(&group.name), group)),
        );
        let with_uid = self
            .people
            .iter()
            .filter_map(|person| Some((person.first("uid")?, comparable_name(&person.name))));
        let by_uid = HashMap::<_, _>::from_iter(with_uid);

        let contacts =
            HashMap::<_, _>::from_iter(self.contacts.iter().map(|it| (comparable_name(&it.name), it)));
        let mut by_primary_group = HashMap::<String, Vec<String>>::new();
        for person in &self.people {
            if let Some(group) = person.primary_group() {
                by_primary_group
                    .entry(group)
                    .or_default()
                    .push(comparable_name(&person.name));
            }
        }

        for (name, &group) in &groups {
            let Some(key) = positions
                .get(name)
                .and_then(|at| entries.get(*at))
                .map(|entry| entry.key.clone())
            else {
                continue;
            };
            let (mut waiting, mut visited) = (vec![group], HashSet::from([name.clone()]));
            let mut guests = BTreeSet::new();
            while let Some(group) = waiting.pop() {
                let named = group
                    .all("member")
                    .chain(group.all("uniquemember"))
                    .map(comparable_name);
                let by_name = group.all("memberuid").filter_map(|uid| by_uid.get(uid));
                let primary = group.first("objectsid").and_then(|id| by_primary_group.get(id));

                for member in named.chain(by_name.chain(primary.into_iter().flatten()).cloned()) {
                    if let Some(entry) = positions.get(&member).and_then(|at| entries.get_mut(*at)) {
                        entry.groups.get_or_insert_default().insert(key.clone());
                    } else if let Some(contact) = contacts.get(&member) {
                        match contact.outside_address() {
                            Some(address) => drop(guests.insert(address)),
                            None => reading
                                .report
                                .notes
                                .push(format!("the contact {:?} has no usable address", contact.name)),
                        }
                    } else {
                        waiting.extend(groups.get(&member).filter(|_| visited.insert(member.clone())));
                    }
                }
            }
            if let Some(entry) = positions.get(name).and_then(|at| entries.get_mut(*at)) {
                entry.guests = guests;
            }
        }
    }
}

/// Converts an LDAP object to the entry of a person. `None` if the person has no address in the domains of the directory.
fn person(
    schema: Schema<'_>,
    object: &LdapObject,
    now: Timestamp,
    report: &mut SyncReport,
) -> Result<Option<Entry>, String> {
    let Some(mut entry) = schema.entry(object)? else {
        return Ok(None);
    };
    entry.distinguished_name = Some(object.name.clone());
    entry.is_active = Some(!Schema::is_disabled(object, now));
    entry.groups = Some(BTreeSet::new());

    entry.details = schema.details(object);
    if let Some(attribute) = &schema.0.quota_attribute {
        match quota::parse(object.first(&attribute.to_ascii_lowercase()).unwrap_or("none")) {
            Ok(quota) => entry.quota = Some(quota),
            Err(why) => report.fail(&object.name, &why),
        }
    }
    Ok(Some(entry))
}

#[cfg(test)]
mod tests;
