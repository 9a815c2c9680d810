//! Forgotten passwords: the recovery [`address`] of an account, and the [`reset`] by a link that is mailed there.
//!
//! As in an invitation, the code of a link is in its fragment and only its hash is stored. Each change is one command together with
//! its mails, and applies only if the account and its recovery record are as they were read. So a link works once, on any number
//! of nodes, and never after a new password.
//!
//! No administrator of a lower rank may read a link. So a recovery address is never on this server, the mail cannot bounce, and
//! archives and webhooks leave its text out.

pub mod address;
mod mail;
pub mod reset;
pub mod setter;
mod state;

use std::net::IpAddr;

use message::{AccountId, TenantId};
use operation_schema::{Role, Scopes};
use runtime::admin::{Call, Caller, Output, Reach};
use store::{
    command::{Command, Save},
    key::recovery::RECOVERIES,
};

use self::state::RecoveryState;

/// The command that removes the recovery addresses and links of an account, without telling anybody.
#[must_use]
pub fn removal(tenant: TenantId, account: AccountId) -> Command {
    Command::Save(Save::delete(&RECOVERIES, tenant, &account.to_string()))
}

/// How the audit log and the access history name somebody who has only a link.
fn call_of_link(state: &RecoveryState, peer: IpAddr, line: &str) -> Call {
    let address = &state.account.record.address;
    let caller = Caller {
        name: "recovery link".to_owned(),
        description: format!("recovery link of {address} from {peer}"),
        role: Role::Reader,
        scopes: Scopes::default(),
        reach: Reach::Account(state.account.tenant, address.clone()),
        account: None,
        credential: None,
        peer: Some(peer),
    };
    Call {
        caller,
        line: line.to_owned(),
        reason: None,
        is_dry_run: false,
        output: Output::channel().0,
        bodies: None,
    }
}
