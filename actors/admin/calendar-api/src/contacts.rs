//! Operations on contacts.

use calendar::{Component, Property, card_name, jiff::civil::Date};
use groupware::CollectionKind::Contacts;
use message::EmailAddress;
use operation_schema::{Problem, Spec, command::TEXT};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    account::{
        ChangedItem, ItemId, OpenAccount, OpenItem, SeenEtag, changing, permanent, reading, set_texts,
        shortened,
    },
    times::Moment,
};

const SEARCHED: [&str; 6] = ["FN", "N", "NICKNAME", "EMAIL", "TEL", "ORG"];
/// The most email addresses or phone numbers that a request may give for one contact.
const MAX_VALUES: usize = 100;

/// What can be changed in a contact. An empty value removes it.
#[derive(Serialize, Deserialize, JsonSchema)]
struct ContactFields {
    /// The given name
    first_name: Option<String>,
    /// The family name
    last_name: Option<String>,
    /// All email addresses
    emails: Option<Vec<String>>,
    /// All phone numbers
    phones: Option<Vec<String>>,
    /// The name of a company or the like
    organization: Option<String>,
    /// The position in it
    job_title: Option<String>,
    /// The street of the first postal address
    #[schemars(extend("format" = TEXT))]
    street: Option<String>,
    /// Its postcode
    postcode: Option<String>,
    /// Its city
    city: Option<String>,
    /// Its country
    country: Option<String>,
    /// The day of birth, such as 1990-03-01
    birthday: Option<String>,
    /// A longer text
    #[schemars(extend("format" = TEXT))]
    note: Option<String>,
}

// The positions of the components in the structured vCard properties N and ADR. RFC 6350 §6.2.2, §6.3.1
const FAMILY: usize = 0;
const GIVEN: usize = 1;
const NAME_PARTS: usize = 5;
const STREET: usize = 2;
const CITY: usize = 3;
const POSTCODE: usize = 5;
const COUNTRY: usize = 6;

impl ContactFields {
    fn of(card: &Component) -> Self {
        let day = |text: String| text.parse::<Date>().map_or(text, |day| day.to_string());
        Self {
            first_name: given_name(card),
            last_name: part(card, "N", FAMILY),
            emails: Some(card.all("EMAIL").map(plain).collect()),
            phones: Some(card.all("TEL").map(plain).collect()),
            organization: part(card, "ORG", 0),
            job_title: card.text("TITLE"),
            street: part(card, "ADR", STREET),
            postcode: part(card, "ADR", POSTCODE),
            city: part(card, "ADR", CITY),
            country: part(card, "ADR", COUNTRY),
            birthday: card.text("BDAY").map(day),
            note: card.text("NOTE"),
        }
    }

    fn apply(&self, card: &mut Component) -> Result<(), Problem> {
        let is_renamed = self.first_name.is_some() || self.last_name.is_some();
        let is_named_otherwise = given_name(card).is_none() && part(card, "N", FAMILY).is_none();
        if is_renamed {
            let first_name = self.first_name.clone().or_else(|| given_name(card));
            set_parts(
                card,
                "N",
                NAME_PARTS,
                &[(GIVEN, &first_name), (FAMILY, &self.last_name)],
            );
        }
        set_parts(card, "ORG", 1, &[(0, &self.organization)]);
        let postal = [
            (STREET, &self.street),
            (CITY, &self.city),
            (POSTCODE, &self.postcode),
            (COUNTRY, &self.country),
        ];
        set_parts(card, "ADR", COUNTRY + 1, &postal);
        set_texts(card, &[("TITLE", &self.job_title), ("NOTE", &self.note)]);
        for (name, field, values) in [("EMAIL", "emails", &self.emails), ("TEL", "phones", &self.phones)] {
            match values {
                Some(values) if values.len() > MAX_VALUES => {
                    return Err(
                        Problem::usage(format!("a contact has at most {MAX_VALUES} {field}")).in_field(field),
                    );
                }
                Some(values) => set_values(card, name, values),
                None => {}
            }
        }
        match self
            .birthday
            .as_deref()
            .map(|day| Moment::optional(day, "birthday"))
            .transpose()?
        {
            // Write the birthday without a time of day, or iOS loses it.
            Some(Some(Moment::Day(day))) if card.is("VERSION", "4.0") => {
                card.set(Property::new("BDAY", day.to_string().replace('-', "")))
            }
            Some(Some(Moment::Day(day))) => card.set(Property::new("BDAY", day.to_string())),
            Some(Some(_)) => return Err(Problem::usage("expected a day").in_field("birthday")),
            Some(None) => card.remove("BDAY"),
            None => {}
        }
        match is_renamed || is_named_otherwise {
            true => set_full_name(card),
            false => Ok(()),
        }
    }
}

fn part(card: &Component, name: &str, place: usize) -> Option<String> {
    card.get(name)?
        .fields()
        .into_iter()
        .nth(place)
        .filter(|part| !part.is_empty())
}

/// The given name of a contact. Some cards have only a full name, which is then used instead.
fn given_name(card: &Component) -> Option<String> {
    let is_other = |name: &String| {
        part(card, "ORG", 0).as_ref() == Some(name) || card.all("EMAIL").any(|it| plain(it) == *name)
    };
    let full = || {
        card.text("FN")
            .filter(|name| part(card, "N", FAMILY).is_none() && !is_other(name))
    };
    part(card, "N", GIVEN).or_else(full)
}

/// The text of a property without the `tel:` prefix, because vCard 4 writes phone numbers as URIs.
fn plain(line: &Property) -> String {
    let text = line.text();
    text.strip_prefix("tel:").map(str::to_owned).unwrap_or(text)
}

/// Changes the given components of a structured vCard property, such as N or ADR. Only the first property of this name is changed.
fn set_parts(card: &mut Component, name: &str, count: usize, changes: &[(usize, &Option<String>)]) {
    if changes.iter().all(|(_, value)| value.is_none()) {
        return;
    }
    let mut parts = card.get(name).map(Property::fields).unwrap_or_default();
    parts.resize(count.max(parts.len()), String::new());
    for (place, value) in changes {
        if let (Some(part), Some(value)) = (parts.get_mut(*place), value) {
            part.clone_from(value);
        }
    }
    let is_empty = parts.iter().all(String::is_empty);
    match card.properties.iter().position(|line| line.name() == name) {
        Some(first) if is_empty => drop(card.properties.remove(first)),
        Some(_) => card
            .get_mut(name)
            .into_iter()
            .for_each(|line| line.set_fields(&parts)),
        None if is_empty => {}
        None => card.push(Property::from_fields(name, &parts)),
    }
}

/// Replaces all values of a property, such as EMAIL. A value that stays keeps its line. A new value counts as a correction of a removed
/// one, and takes over its line with the type and label.
fn set_values(card: &mut Component, name: &str, wanted: &[String]) {
    let known = Vec::from_iter(card.all(name).map(plain));
    let mut new = wanted
        .iter()
        .filter(|value| !value.is_empty() && !known.contains(value));
    card.properties.retain_mut(|line| {
        line.name() != name
            || wanted.contains(&plain(line))
            || new.next().is_some_and(|value| {
                line.remove_param("VALUE");
                line.set_text(value);
                true
            })
    });
    card.properties
        .extend(new.map(|value| Property::from_text(name, value)));
}

/// Sets the full name (FN) from the other fields. Every vCard requires FN, and vCard 3 also requires N.
fn set_full_name(card: &mut Component) -> Result<(), Problem> {
    let name = Vec::from_iter(
        [3, GIVEN, 2, FAMILY, 4]
            .into_iter()
            .filter_map(|place| part(card, "N", place)),
    )
    .join(" ");
    let name = Some(name)
        .filter(|name| !name.is_empty())
        .or_else(|| part(card, "ORG", 0))
        .or_else(|| card.get("EMAIL").map(plain));
    let missing = || {
        Problem::usage("a contact needs a name, an organization or an email address").in_field("first_name")
    };
    card.set_text("FN", &name.ok_or_else(missing)?);
    if card.get("N").is_none() {
        card.push(Property::from_fields("N", &[""; NAME_PARTS]));
    }
    Ok(())
}

/// A contact in a list.
#[derive(Serialize, JsonSchema)]
pub struct ContactRow {
    name: String,
    email: Option<String>,
    phone: Option<String>,
    organization: Option<String>,
    id: String,
}

/// List the contacts of an account, by name
#[derive(Deserialize, JsonSchema)]
pub struct ContactList {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Only those with each of these words in a name, an email address, a number or an organization
    search: Option<String>,
}

impl Operation for ContactList {
    const SPEC: Spec = reading("contact list");
    type Answer = Vec<ContactRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Vec<ContactRow>, Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        let search = self.search.unwrap_or_default().to_lowercase();
        let rows = account.rows(
            Contacts,
            |_| true,
            move |rows, collection, item, card| {
                let texts = Vec::from_iter(
                    SEARCHED
                        .iter()
                        .flat_map(|name| card.all(name))
                        .map(Property::text),
                );
                let text = texts.join("\n").to_lowercase();
                let is_group = card.is("KIND", "group") || card.is("X-ADDRESSBOOKSERVER-KIND", "group");
                if !is_group && search.split_whitespace().all(|word| text.contains(word)) {
                    rows.push(ContactRow {
                        name: shortened(card_name(&card)),
                        email: card.get("EMAIL").map(plain).map(shortened),
                        phone: card.get("TEL").map(plain).map(shortened),
                        organization: part(&card, "ORG", 0).map(shortened),
                        id: ItemId::of(collection, item).to_string(),
                    });
                }
                Ok(())
            },
        );
        let mut rows = rows.await?;
        rows.sort_by_cached_key(|row| row.name.to_lowercase());
        Ok(rows)
    }
}

/// A contact with all that can be changed.
#[derive(Serialize, JsonSchema)]
pub struct ContactDetails {
    name: String,
    #[serde(flatten)]
    fields: ContactFields,
    /// The id of its address book.
    collection: String,
    /// The contact's version, which changes whenever the contact does.
    etag: String,
}

/// Show a contact
#[derive(Deserialize, JsonSchema)]
pub struct ContactShow {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Id of the contact, from contact list
    contact: Arg<ItemId>,
}

impl Operation for ContactShow {
    const SPEC: Spec = reading("contact show");
    type Answer = ContactDetails;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<ContactDetails, Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        let show = |open: OpenItem| {
            Ok(ContactDetails {
                name: card_name(&open.object),
                fields: ContactFields::of(&open.object),
                collection: open.collection.id().to_string(),
                etag: open.item.etag.to_string(),
            })
        };
        account.open((Contacts, self.contact.0), None, show).await
    }
}

/// Add a contact
#[derive(Deserialize, JsonSchema)]
pub struct ContactAdd {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Name or id of the address book, unless it is the default one
    collection: Option<String>,
    #[serde(flatten)]
    fields: ContactFields,
}

impl Operation for ContactAdd {
    const SPEC: Spec = changing("contact add", "contact delete");
    type Answer = ChangedItem;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<ChangedItem, Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        let collection = account.collection(self.collection.as_deref(), Some(Contacts))?;
        let card = Component::card(&account.new_name());
        account
            .add(call, collection, card, move |card| self.fields.apply(card))
            .await
    }
}

/// Change a contact; an empty value removes a field
#[derive(Deserialize, JsonSchema)]
pub struct ContactChange {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Id of the contact, from contact list
    contact: Arg<ItemId>,
    /// Only if it still has this etag
    etag: Option<Arg<SeenEtag>>,
    #[serde(flatten)]
    fields: ContactFields,
}

impl Operation for ContactChange {
    const SPEC: Spec = changing("contact change", "contact change");
    type Answer = ChangedItem;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<ChangedItem, Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        let change = move |open: &mut OpenItem| self.fields.apply(&mut open.object).map(|()| true);
        account
            .edit(call, (Contacts, self.contact.0), self.etag, change)
            .await
    }
}

/// Delete a contact
#[derive(Deserialize, JsonSchema)]
pub struct ContactDelete {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Id of the contact, from contact list
    contact: Arg<ItemId>,
    /// Only if it still has this etag
    etag: Option<Arg<SeenEtag>>,
}

impl Operation for ContactDelete {
    const SPEC: Spec = permanent("contact delete", "the contact is not kept");
    type Answer = ChangedItem;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<ChangedItem, Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        account
            .edit(call, (Contacts, self.contact.0), self.etag, |_| Ok(false))
            .await
    }
}
