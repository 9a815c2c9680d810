//! The birthdays in the address books of an account.

use calendar::{Property, card_name, jiff::civil::Date};
use groupware::CollectionKind::Contacts;
use message::EmailAddress;
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::account::{ItemId, OpenAccount, reading, shortened};

/// The placeholder year of a birthday without a year. Apple's programs write this leap year.
const NO_YEAR: i16 = 1604;

/// The birthday of a contact.
#[derive(Serialize, JsonSchema)]
pub struct BirthdayRow {
    /// Month and day, such as 03-24.
    day: String,
    name: String,
    /// The year of birth, if it is known.
    year: Option<i16>,
    /// The id of the contact.
    id: String,
}

/// List the birthdays of the contacts of an account, from January to December
#[derive(Deserialize, JsonSchema)]
pub struct ContactBirthdays {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for ContactBirthdays {
    const SPEC: Spec = reading("contact birthdays");
    type Answer = Vec<BirthdayRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        let rows = account.rows(
            Contacts,
            |_| true,
            |rows, collection, item, card| {
                if let Some(born) = card.get("BDAY").and_then(date) {
                    rows.push(BirthdayRow {
                        day: born.strftime("%m-%d").to_string(),
                        name: shortened(card_name(&card)),
                        year: Some(born.year()).filter(|year| *year > NO_YEAR),
                        id: ItemId::of(collection, item).to_string(),
                    });
                }
                Ok(())
            },
        );

        // Remove duplicates, because a person may be in several address books.
        let mut rows = rows.await?;
        rows.sort_by(|one, other| (&one.day, &one.name).cmp(&(&other.day, &other.name)));
        rows.dedup_by(|one, other| one.day == other.day && one.name == other.name);
        Ok(rows)
    }
}

/// Reads `1980-03-24`, `19800324T000000Z` and `--0324`. RFC 6350 §4.3.1
fn date(birthday: &Property) -> Option<Date> {
    let day = birthday.value().trim().split('T').next()?;
    day.replacen("--", &NO_YEAR.to_string(), 1)
        .replace('-', "")
        .parse()
        .ok()
}
