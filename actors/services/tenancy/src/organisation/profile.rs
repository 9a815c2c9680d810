//! Operations on the details of a person that a signature shows. Administrators set all of them, and people their own phone
//! numbers and pronouns.

use directory::{
    accounts::{self, FoundAccount},
    argument, make, profiles,
};
use message::EmailAddress;
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Batch, Command, Save},
    key::organisation::PROFILE_DETAILS,
    record::organisation::{MAX_DETAIL_BYTES, ProfileDetails, ProfileField},
};

use super::refresh_identities;

/// The new value of each field that a request can name; `None` leaves the field as it is.
type NewValues = Vec<(ProfileField, Option<String>)>;

async fn read(context: &AdminContext, account: &FoundAccount) -> Result<Option<ProfileDetails>, Problem> {
    let name = account.id.to_string();
    context
        .node
        .read_saved(PROFILE_DETAILS, account.tenant, &name)
        .await
}

/// Show the profile of an account, from which the organisation's signature is filled
#[derive(Deserialize, JsonSchema)]
pub struct ProfileShow {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

/// The profile of a person. What is not set is null.
#[derive(Serialize, JsonSchema)]
pub struct ProfileRow {
    name: Option<String>,
    title: Option<String>,
    department: Option<String>,
    company: Option<String>,
    office: Option<String>,
    phone: Option<String>,
    mobile: Option<String>,
    pronouns: Option<String>,
}

impl Operation for ProfileShow {
    const SPEC: Spec = Spec::read("account profile show");
    type Answer = ProfileRow;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<ProfileRow, Problem> {
        let account = accounts::find(context, &self.address).await?;
        let name = profiles::read(context, account.tenant, account.id).await?.name;
        let ProfileDetails(mut values) = read(context, &account).await?.unwrap_or_default();

        Ok(ProfileRow {
            name: (!name.is_empty()).then_some(name),
            title: values.remove(&ProfileField::Title),
            department: values.remove(&ProfileField::Department),
            company: values.remove(&ProfileField::Company),
            office: values.remove(&ProfileField::Office),
            phone: values.remove(&ProfileField::Phone),
            mobile: values.remove(&ProfileField::Mobile),
            pronouns: values.remove(&ProfileField::Pronouns),
        })
    }
}

/// The fields that people may set themselves.
#[derive(Deserialize, JsonSchema)]
struct PersonalFields {
    /// Phone number
    phone: Option<String>,
    /// Mobile phone number
    mobile: Option<String>,
    /// Such as she/her
    pronouns: Option<String>,
}

impl PersonalFields {
    fn into_values(self) -> NewValues {
        vec![
            (ProfileField::Phone, self.phone),
            (ProfileField::Mobile, self.mobile),
            (ProfileField::Pronouns, self.pronouns),
        ]
    }
}

/// Set fields of the profile of an account; what is not given stays as it is, and an empty value removes a field
#[derive(Deserialize, JsonSchema)]
pub struct ProfileSet {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Job title
    title: Option<String>,
    /// Department or team
    department: Option<String>,
    /// Name of the company
    company: Option<String>,
    /// Place of work, or its postal address
    office: Option<String>,
    #[serde(flatten)]
    personal: PersonalFields,
}

impl Operation for ProfileSet {
    const SPEC: Spec = Spec::change("account profile set", "account profile set");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let mut values = vec![
            (ProfileField::Title, self.title),
            (ProfileField::Department, self.department),
            (ProfileField::Company, self.company),
            (ProfileField::Office, self.office),
        ];
        values.extend(self.personal.into_values());
        change(context, call, Self::SPEC.name, &self.address, values).await
    }
}

/// Set the fields of a profile that its owner may change: phone numbers and pronouns
#[derive(Deserialize, JsonSchema)]
pub struct ProfilePersonal {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    #[serde(flatten)]
    personal: PersonalFields,
}

impl Operation for ProfilePersonal {
    const SPEC: Spec = Spec::change("account profile personal", "account profile personal");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        change(
            context,
            call,
            Self::SPEC.name,
            &self.address,
            self.personal.into_values(),
        )
        .await
    }
}

async fn change(
    context: &AdminContext,
    call: &Call,
    operation: &str,
    address: &EmailAddress,
    values: NewValues,
) -> Result<Changed, Problem> {
    let account = accounts::find(context, address).await?;
    if values.iter().all(|(_, value)| value.is_none()) {
        return Err(Problem::usage("name a field to change, such as --phone"));
    }
    let before = read(context, &account).await?;

    let mut after = before.clone().unwrap_or_default();
    let mut undo = format!("{operation} {}", argument(&account.record.address));
    for (field, value) in values {
        let Some(value) = value else { continue };
        let value = value.trim();
        if value.len() > MAX_DETAIL_BYTES || value.contains(char::is_control) {
            let text = format!("a value has at most {MAX_DETAIL_BYTES} bytes, on one line");
            return Err(Problem::usage(text).in_field(field.word()));
        }

        undo = format!("{undo} --{} {}", field.word(), argument(&after.get(field)));
        if value.is_empty() {
            after.0.remove(&field);
        } else {
            after.0.insert(field, value.to_owned());
        }
    }

    let save = Save::new(&PROFILE_DETAILS, account.tenant, &account.id.to_string(), &after)?;
    let commands = vec![
        Command::Save(save.replacing(before.as_ref())?),
        refresh_identities(account.tenant, account.id),
    ];
    let change = call.change(format!("change the profile of {}", account.record.address));
    make(change.undone_by(undo), context, Command::Batch(Batch(commands))).await
}
