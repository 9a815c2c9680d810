//! The phones and programs that use an account over ActiveSync.

use directory::{
    accounts::{FoundAccount, find},
    credentials::Fingerprint,
};
use groupware::{APP_PASSWORD_FACT, Device, Groupware, GroupwareError, User, Wipe};
use message::EmailAddress;
use operation_schema::{Problem, Spec, Time, words::quoted};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::command::{Command, RemoveAppPassword};

use crate::account::{changing, permanent, reading};

/// The only version of the protocol in which a device can be told to remove one account.
const CAN_WIPE: &str = "16.1";

/// A device.
#[derive(Serialize, JsonSchema)]
pub struct DeviceRow {
    id: String,
    /// allowed, blocked, wipe requested or wiped.
    state: &'static str,
    /// What its user calls it.
    name: String,
    /// Its type, such as iPhone.
    kind: String,
    /// When the device was last used, to within an hour.
    last_use: Time,
    model: Option<String>,
    os: Option<String>,
    /// The version of ActiveSync that it uses.
    version: String,
    user_agent: String,
    /// Its IP address at about its last use.
    peer: String,
    /// The name of the app password that it uses, unless that was removed.
    app_password: Option<String>,
    first_use: Time,
}

impl From<Device> for DeviceRow {
    fn from(mut device: Device) -> Self {
        Self {
            state: match device.wipe {
                Some(Wipe::Requested(_)) => "wipe requested",
                Some(Wipe::Done(_)) => "wiped",
                None if device.blocked => "blocked",
                None => "allowed",
            },
            id: device.id,
            name: device.name,
            kind: device.kind,
            last_use: device.last_use.into(),
            model: device.facts.remove("model"),
            os: device.facts.remove("os"),
            version: device.version,
            user_agent: device.user_agent,
            peer: device.address,
            app_password: device.app_password,
            first_use: device.first_use.into(),
        }
    }
}

/// List the devices that use an account over ActiveSync
#[derive(Deserialize, JsonSchema)]
pub struct DeviceList {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for DeviceList {
    const SPEC: Spec = reading("device list");
    type Answer = Vec<DeviceRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let account = find(context, &self.address).await?;
        let devices = user(context, &account)?.devices().await;

        let mut devices = devices.map_err(GroupwareError::problem)?;
        for device in &mut devices {
            device.app_password = app_password_of(device, &account);
        }
        Ok(devices.into_iter().map(DeviceRow::from).collect())
    }
}

/// The name of the app password of a device, if the account still has that password. Older records know only the name.
fn app_password_of(device: &Device, account: &FoundAccount) -> Option<String> {
    let name = device.app_password.as_ref()?;
    let known = account.record.app_passwords.iter().find(|it| it.name == *name)?;

    let recorded = device.facts.get(APP_PASSWORD_FACT);
    let is_same = recorded.is_none_or(|recorded| *recorded == Fingerprint::of(&known.hash).to_string());
    is_same.then(|| name.clone())
}

fn user(context: &AdminContext, account: &FoundAccount) -> Result<User, Problem> {
    context
        .service::<Groupware>()?
        .user(account.id)
        .map_err(GroupwareError::problem)
}

async fn device(user: &User, id: &str) -> Result<Device, Problem> {
    let found = user.device(id).await.map_err(GroupwareError::problem)?;
    found.ok_or_else(|| Problem::not_found("there is no such device").in_field("device"))
}

/// Blocks a device, or allows it and takes back a wipe.
async fn set_blocked(
    context: &AdminContext,
    call: &Call,
    address: &EmailAddress,
    id: String,
    blocked: bool,
) -> Result<Changed, Problem> {
    let user = user(context, &find(context, address).await?)?;
    device(&user, &id).await?;
    let (verb, undo) = if blocked {
        ("block", "unblock")
    } else {
        ("allow", "block")
    };
    let change = call.change(format!("{verb} the device {id} of {address}"));
    let change = change.undone_by(format!("device {undo} {} {id}", quoted(&address.to_string())));
    let set = async move {
        let set = |it: &mut Device| (it.blocked, it.wipe) = (blocked, it.wipe.filter(|_| blocked));
        user.change_device(&id, set)
            .await
            .map_err(GroupwareError::problem)?;
        Ok(Notes::default())
    };
    change.make(context, set).await
}

/// Refuse the requests of a device; it keeps what it has
#[derive(Deserialize, JsonSchema)]
pub struct DeviceBlock {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Id of the device, from device list
    device: String,
}

impl Operation for DeviceBlock {
    const SPEC: Spec = changing("device block", "device unblock");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        set_blocked(context, call, &self.address, self.device, true).await
    }
}

/// Allow a device again, and take back a wipe that it has not made yet
#[derive(Deserialize, JsonSchema)]
pub struct DeviceUnblock {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Id of the device, from device list
    device: String,
}

impl Operation for DeviceUnblock {
    const SPEC: Spec = changing("device unblock", "device block");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        set_blocked(context, call, &self.address, self.device, false).await
    }
}

/// Block a device, and tell it to remove the data of this account
#[derive(Deserialize, JsonSchema)]
pub struct DeviceWipe {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Id of the device, from device list
    device: String,
}

impl Operation for DeviceWipe {
    const SPEC: Spec = permanent("device wipe", "the account must be set up again on the device");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let account = find(context, &self.address).await?;
        let (user, now) = (user(context, &account)?, context.clock.timestamp());
        let device = device(&user, &self.device).await?;
        let app_password = app_password_of(&device, &account);
        let Device { id, version, .. } = device;

        let change = call.change(format!("wipe the data of {} from the device {id}", *self.address));
        let at = context.clone();
        let wipe = async move {
            let can_wipe = version == CAN_WIPE;
            let set = |it: &mut Device| {
                (it.blocked, it.wipe) = (true, it.wipe.or(can_wipe.then_some(Wipe::Requested(now))))
            };
            user.change_device(&id, set)
                .await
                .map_err(GroupwareError::problem)?;
            if can_wipe {
                let note = "it removes the data when it next logs in; change its password when it is listed as wiped";
                return Ok(Notes::from(vec![note.to_owned()]));
            }
            let mut notes = vec![format!(
                "with ActiveSync {version} it can only be blocked, so data may remain on it"
            )];
            match app_password {
                Some(name) => {
                    notes.push(format!("its app password {} is removed", quoted(&name)));
                    let remove = RemoveAppPassword {
                        tenant: account.tenant,
                        account: account.id,
                        name,
                    };
                    directory::commit(&at, Command::RemoveAppPassword(remove)).await?;
                }
                None => notes.push("change the password that it has".to_owned()),
            }
            Ok(Notes::from(notes))
        };
        change.make(context, wipe).await
    }
}

/// Forget a device; if it logs in again, it is a new one and loads everything
#[derive(Deserialize, JsonSchema)]
pub struct DeviceRemove {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Id of the device, from device list
    device: String,
}

impl Operation for DeviceRemove {
    const SPEC: Spec = permanent("device remove", "its sync keys are no longer valid");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let user = user(context, &find(context, &self.address).await?)?;
        let id = device(&user, &self.device).await?.id;
        let change = call.change(format!("remove the device {id} of {}", *self.address));
        let remove = async move {
            user.remove_device(&id).await.map_err(GroupwareError::problem)?;
            Ok(Notes::default())
        };
        change.make(context, remove).await
    }
}
