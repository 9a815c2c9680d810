//! Certificates by ACME (RFC 8555), one for each host name, and warnings about all certificates that expire.
//!
//! The actor is supervised by `/` (permanent), and does its work in a task. If it dies, listeners keep their certificates;
//! an open order is lost, and is made again at the time that was stored before it began.
//!
//! Start at `renewal`, which decides when to order. `inventory` knows the names and their records, `authority` makes an order, and
//! [`challenge`] and `dns_challenge` prove control of a name. `presence` asks the name servers first, and `waiting` says when to ask
//! again. `host_names` notes when a new host name has its address and its certificate. `rsa` says which names get a second
//! certificate, and when. `served` judges the certificates that clients get.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod authority;
mod caa;
pub mod challenge;
mod dns_challenge;
mod host_names;
mod https;
mod identity;
mod inventory;
mod operations;
mod presence;
mod renewal;
mod rsa;
mod served;
mod waiting;

use std::time::Duration;

use runtime::admin::AdminContext;
use supervision::{Actor, ActorError, Context, Settings, Tasks};

#[doc(hidden)]
pub use self::served::{ServedCertificate, ServedFault, faulty_served_certificates};
pub use self::{
    caa::caa_record,
    identity::{account_url, caa_identities, ordered_names, served_keys},
    operations::{
        CertificateList, CertificateRenew, CertificateRollKey, CertificateRow, certificates,
        own_tlsa_records, tlsa_records,
    },
    renewal::Renewals,
};

/// Kept for compatibility: the actor needs no messages, because a panic of its task crashes it directly.
pub enum Msg {
    /// The task has panicked.
    Panicked,
}

/// The actor that orders and renews certificates.
pub struct CertificateKeeper;

/// The state of the certificate actor.
pub struct State {
    renewals: Renewals,
    _task: Tasks,
}

impl Actor for CertificateKeeper {
    const CLASS: &'static str = "acme";
    /// The time limit for the start of the actor. It is long because the start reads all certificates, so that the first client gets
    /// the right one.
    const START_LIMIT: Duration = Duration::from_secs(600);
    type Msg = Msg;
    type Args = AdminContext;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, context: AdminContext) -> Result<State, ActorError> {
        let renewals = context
            .service::<Renewals>()
            .map_err(ActorError::because)?
            .clone();
        if let Err(why) = inventory::publish(&context).await {
            tracing::error!(target: "angarium::tls", %why, "cannot read the certificates in the store");
        }

        let mut task = ctx.tasks();
        task.spawn("renewal", renewal::run(context, renewals.clone()));
        Ok(State {
            renewals,
            _task: task,
        })
    }

    async fn handle(_: &Context<Msg>, Msg::Panicked: Msg, _: &mut State) -> Result<(), ActorError> {
        Err(ActorError::because("the renewal of certificates panicked"))
    }

    async fn configure(_: &Context<Msg>, _: &Settings, state: &mut State) -> Result<(), ActorError> {
        state.renewals.wake();
        Ok(())
    }
}
