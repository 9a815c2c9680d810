//! Provision: the policy, which demands nothing, and the wipe of an account's data. The whole device is never erased.

use activesync::{
    Element, Version,
    tags::{provision as tags, settings},
};
use groupware::Wipe;
use operation_schema::Problem;

use crate::{client::Client, settings::describe_device};

const POLICY_TYPE: &str = "MS-EAS-Provisioning-WBXML";
/// The common status codes that concern provisioning. MS-ASCMD §2.2.2
const BLOCKED: u8 = 129;
const WIPE_REQUESTED: u8 = 140;
const NOT_PROVISIONED: u8 = 142;
const BAD_POLICY_KEY: u8 = 144;

/// The ActiveSync policy key: the temporary key that is offered, or the final key after the device has accepted the policy. The policy
/// never changes, so neither key is stored.
fn policy_key(client: &Client, is_accepted: bool) -> u32 {
    let [a, b, c, d, ..] = client.hash("policy", &[&[is_accepted.into()]]);
    // The key must not be 0, and has only 31 bits, because some clients read it as a signed number.
    (u32::from_le_bytes([a, b, c, d]) >> 1).max(1)
}

/// The status with which a command of this device is refused.
pub(crate) fn refusal(client: &Client, command: &str, key: Option<u32>) -> Option<u8> {
    let can_wipe = matches!(client.device.wipe, Some(Wipe::Requested(_))) && client.version >= Version::V16_1;
    match (command, key) {
        ("Provision", _) if can_wipe => None,
        _ if can_wipe => Some(WIPE_REQUESTED),
        _ if client.device.blocked || client.device.wipe.is_some() => Some(BLOCKED),
        ("Provision" | "Ping", _) => None,
        (_, None | Some(0)) => Some(NOT_PROVISIONED),
        (_, Some(key)) => (key != policy_key(client, true)).then_some(BAD_POLICY_KEY),
    }
}

/// Answers the command Provision. MS-ASPROV §3.2.5.1
pub(crate) async fn respond(client: &Client, request: &Element) -> Result<Element, Problem> {
    let mut answer = tags::Provision.empty();
    if client.device.wipe.is_some() {
        answer.push(tags::Status.text(1));
        match request
            .child(tags::AccountOnlyRemoteWipe)
            .map(|it| it.number::<u8>(tags::Status))
        {
            None => answer.push(tags::AccountOnlyRemoteWipe.empty()),
            Some(Some(1)) => {
                let now = client.node.clock.timestamp();
                client
                    .change_device(|device| device.wipe = Some(Wipe::Done(now)))
                    .await?;
            }
            Some(_) => {
                tracing::warn!(target: "angarium::activesync", account = %client.address, device = client.device.id, "a device has failed to remove the data of its account")
            }
        }
        return Ok(answer);
    }
    if let Some(set) = request
        .child(settings::DeviceInformation)
        .and_then(|it| it.child(settings::Set))
    {
        describe_device(client, set).await?;
        answer.push(settings::DeviceInformation.with([settings::Status.text(1)]));
    }
    let Some(policy) = request.inside(tags::Policies).first() else {
        return Ok(tags::Provision.with([tags::Status.text(2)]));
    };
    let key = |is_accepted| Some(tags::PolicyKey.text(policy_key(client, is_accepted)));
    let (status, key, data) = match policy.number::<u32>(tags::PolicyKey) {
        _ if policy.text_of(tags::PolicyType) != Some(POLICY_TYPE) => (3, None, None),
        None => (
            1,
            key(false),
            Some(tags::Data.with([tags::EASProvisionDoc.with([tags::DevicePasswordEnabled.flag(false)])])),
        ),
        Some(offered) if offered == policy_key(client, false) => (1, key(true), None),
        Some(_) => (5, None, None),
    };
    let policy = tags::Policy.with([
        policy.child(tags::PolicyType).cloned(),
        Some(tags::Status.text(status)),
        key,
        data,
    ]);
    answer.extend([tags::Status.text(1), tags::Policies.with([policy])]);
    Ok(answer)
}
