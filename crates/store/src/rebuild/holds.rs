//! Replaces legal holds that may be lost. Nobody knows which mail the lost holds protected, so a hold on the whole tenant takes
//! their place.

use message::time::Timestamp;

use super::Rebuild;
use crate::{
    engine::{Engine, StoreError},
    key::{Key, directory::TENANTS, retention::LEGAL_HOLDS, tenant::ONLY},
    record::retention::{LegalHold, LegalHolds},
};

const SALVAGE_HOLD_NAME: &str = "salvage";

/// Puts each tenant of a salvaged store under a legal hold named `salvage`, because the original holds may be lost. This includes
/// tenants that have legal holds, because the salvaged record of those holds may be an older version.
pub(crate) fn hold_all_tenants(engine: &dyn Engine, lost: &dyn Fn(String)) -> Result<(), StoreError> {
    let rebuild = Rebuild { engine, lost };
    for row in TENANTS.records_of_all_tenants(&rebuild.view())? {
        let (tenant, (), _) = row?;
        rebuild.add_hold(&LEGAL_HOLDS.named(tenant, ONLY))?;
    }

    lost(format!(
        "perhaps legal holds, so each tenant is now under the hold {SALVAGE_HOLD_NAME}: check hold list and retention show, then run hold release {SALVAGE_HOLD_NAME}"
    ));
    Ok(())
}

impl Rebuild<'_> {
    pub(super) fn replace_damaged_holds(&self, key: &Key) -> Result<(), StoreError> {
        (self.lost)(format!(
            "the legal holds of a tenant; all its mail is now under the hold {SALVAGE_HOLD_NAME}"
        ));
        self.add_hold(key)
    }

    fn add_hold(&self, key: &Key) -> Result<(), StoreError> {
        let hold = LegalHold {
            name: SALVAGE_HOLD_NAME.to_owned(),
            account: None,
            since: Timestamp::EPOCH,
        };

        let mut holds: LegalHolds = self.get(key)?.unwrap_or_default();
        if !holds.0.contains(&hold) {
            holds.0.push(hold);
        }
        self.put(key, &holds)
    }
}
