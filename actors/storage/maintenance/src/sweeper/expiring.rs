//! Tables whose records say themselves when they expire.

use std::time::Duration;

use ::directory::credentials::made::is_orphan;
use message::{AccountId, TenantId, time::Timestamp};
use store::{
    command::{Batch, ChangeUploads, Command, Save},
    engine::StoreError,
    key::{
        Table,
        access::CREDENTIALS,
        api::IDEMPOTENT_REQUESTS,
        assistant::ASSISTANT_READS,
        collection::{DEVICES, LOCKS, PUSH_SUBSCRIPTIONS, RESOURCES},
        credential::{ACCESS_EPOCHS, PROVENANCES, SESSION_DETAILS},
        directory::HELD_POSTS,
        dmarc::DMARC_REPORTS,
        fetching::{CONNECTED_ACCOUNTS, FETCH_PROGRESS, FETCHED_MESSAGES, REFUSED_LOGINS},
        filter::{ModelKey, TRAININGS},
        jmap::{JMAP_SUBSCRIPTIONS, UPLOADED_BLOBS},
        logins::{ACCOUNT_RESTRICTIONS, LOGIN_NAMES},
        masks::{MASK_OWNERS, MASKED_MESSAGES, MASKS, MASKS_MADE},
        meetings::FORMER_ADDRESSES,
        mirror::{MIRRORS, UNIQUE_IDS},
        openpgp::OPENPGP_KEYS,
        organisation::PROFILE_DETAILS,
        outbound::SUPPRESSIONS,
        people::OWN_SEEN,
        restriction::{APP_PASSWORD_USES, RESTRICTED_CREDENTIALS},
        trail::{TENANT_AUDIT, TRACKED},
        zone::TLS_REPORTS,
    },
    read::{directory, fetching::is_of_deleted_source, filter::next_forget, outbound::all_saved, spool},
    record::{
        Record,
        access::{Grant, Maker, StoredCredential},
        jmap::is_expired_upload,
        masks::MaskOwner,
    },
    view::View,
};

use super::{Search, SweepStep};

/// The most records that one step reads. The number is small, because records may be large, and a step removes only one.
const PAGE: usize = 16;

/// How long an expired token stays in the list, so that its user can find out why it is refused.
const EXPIRED_TOKEN_RETENTION: Duration = Duration::from_secs(7 * 24 * 60 * 60);

type ExpiringTable = fn(&View, &Search, Timestamp) -> Result<SweepStep, StoreError>;

/// The tables with expiring records. Each is searched for every tenant, and for the system tenant.
pub(super) const EXPIRING: &[ExpiringTable] = &[
    |view, search, now| first(view, search, &SUPPRESSIONS, |_, entry| entry.is_forgotten(now)),
    |view, search, now| {
        first(view, search, &TRACKED, |name, it| {
            it.expires < now || is_of_deleted_account(view, search, name)
        })
    },
    |view, search, now| first(view, search, &CREDENTIALS, |_, it| has_ended(view, it, now)),
    |view, search, now| first(view, search, &DMARC_REPORTS, |_, it| it.expires < now),
    |view, search, now| first(view, search, &TLS_REPORTS, |_, it| it.expires < now),
    |view, search, now| first(view, search, &IDEMPOTENT_REQUESTS, |_, it| it.expires < now),
    |view, search, now| first(view, search, &TENANT_AUDIT, |_, it| it.expires < now),
    |view, search, now| {
        first(view, search, &LOCKS, |_, it| {
            it.0.iter().all(|lock| lock.expires < now)
        })
    },
    |view, search, _| {
        first(view, search, &DEVICES, |name, _| {
            is_of_deleted_account(view, search, name)
        })
    },
    |view, search, _| {
        first(view, search, &RESOURCES, |name, _| {
            is_of_deleted_account(view, search, name)
        })
    },
    |view, search, now| {
        first(view, search, &PUSH_SUBSCRIPTIONS, |_, it| {
            it.0.iter().all(|it| it.expires < now)
        })
    },
    |view, search, now| {
        first(view, search, &JMAP_SUBSCRIPTIONS, |name, it| {
            it.0.iter().all(|it| it.expires < now) || is_of_deleted_account(view, search, name)
        })
    },
    |view, search, _| {
        let is_gone = |id| matches!(spool::message(view, search.tenant, id), Ok(None));
        first(view, search, &HELD_POSTS, |id, _| id.parse().is_ok_and(is_gone))
    },
    |view, search, _| {
        first(view, search, &OWN_SEEN, |name, _| {
            name.split('/').any(|id| is_of_deleted_account(view, search, id))
        })
    },
    |view, search, _| {
        first(view, search, &MASKS, |name, _| {
            is_of_deleted_account(view, search, name)
        })
    },
    |view, search, _| {
        first(view, search, &MASKS_MADE, |name, _| {
            is_of_deleted_account(view, search, name)
        })
    },
    |view, search, now| {
        first(view, search, &MASKED_MESSAGES, |name, it| {
            it.expires < now || is_of_deleted_account(view, search, name)
        })
    },
    |view, search, _| {
        first(view, search, &MIRRORS, |name, _| {
            is_of_deleted_account(view, search, name)
        })
    },
    |view, search, _| {
        first(view, search, &UNIQUE_IDS, |name, _| {
            is_of_deleted_account(view, search, name)
        })
    },
    |view, search, _| {
        first(view, search, &OPENPGP_KEYS, |_, key| {
            is_gone(view, search.tenant, key.account)
        })
    },
    |view, search, _| {
        first(view, search, &CONNECTED_ACCOUNTS, |name, _| {
            is_of_deleted_account(view, search, name)
        })
    },
    |view, search, _| {
        first(view, search, &FETCH_PROGRESS, |name, _| {
            is_of_deleted_account(view, search, name)
        })
    },
    // This must come after the table with the sources' progress, because a missing progress record shows that a source is gone.
    fetched_messages,
    |view, search, _| {
        first(view, search, &REFUSED_LOGINS, |name, _| {
            is_of_deleted_source(view, search.tenant, name)
        })
    },
    |view, search, _| {
        first(view, search, &PROFILE_DETAILS, |name, _| {
            is_of_deleted_account(view, search, name)
        })
    },
    |view, search, _| {
        first(view, search, &ACCESS_EPOCHS, |name, _| {
            is_of_deleted_account(view, search, name)
        })
    },
    |view, search, _| {
        first(view, search, &SESSION_DETAILS, |id, _| {
            matches!(view.get(&CREDENTIALS.named(search.tenant, id)), Ok(None))
        })
    },
    |view, search, now| {
        first(view, search, &PROVENANCES, |name, it| {
            it.expires.is_some_and(|end| end < now)
                || is_of_deleted_account(view, search, name)
                || is_orphan(view, search.tenant, name)
        })
    },
    |view, search, _| {
        first(view, search, &FORMER_ADDRESSES, |_, former| {
            is_gone(view, search.tenant, former.account)
        })
    },
    |view, search, _| {
        first(view, search, &LOGIN_NAMES, |_, owner| {
            is_gone(view, owner.tenant, owner.account)
        })
    },
    |view, search, _| {
        first(view, search, &ACCOUNT_RESTRICTIONS, |name, _| {
            is_of_deleted_account(view, search, name)
        })
    },
    |view, search, now| {
        first(view, search, &ASSISTANT_READS, |name, it| {
            it.expires < now || is_of_deleted_account(view, search, name)
        })
    },
    |view, search, _| {
        first(view, search, &RESTRICTED_CREDENTIALS, |name, _| {
            is_of_deleted_account(view, search, name)
        })
    },
    |view, search, _| {
        first(view, search, &APP_PASSWORD_USES, |name, _| {
            is_of_deleted_account(view, search, name)
        })
    },
    super::meetings::next_page,
    super::scheduled_mail::next_page,
    mask_owners,
    uploads,
];

/// Anonymises the masked addresses of deleted accounts. Such an address stays reserved, but its record no longer names the owner.
fn mask_owners(view: &View, search: &Search, _: Timestamp) -> Result<SweepStep, StoreError> {
    const NOBODY: MaskOwner = MaskOwner(AccountId::from_bytes([0; 16]));

    let (found, position) = first(view, search, &MASK_OWNERS, |_, owner| {
        *owner != NOBODY && is_gone(view, search.tenant, owner.0)
    })?;
    let (Some(delete), Some(name)) = (found, &position) else {
        return Ok((None, position));
    };

    // The deletion is rejected, and the batch with it, if the masked address has meanwhile been given to a restored account.
    let reserve = Save::new(
        &MASK_OWNERS,
        search.tenant,
        &String::from_utf8_lossy(name),
        &NOBODY,
    );
    let batch = reserve
        .ok()
        .map(|reserve| Batch(vec![delete, Command::Save(reserve)]));
    Ok((batch.map(Command::Batch), position))
}

/// Removes the records of a deleted source in batches, and skips all those of a source that exists.
fn fetched_messages(view: &View, search: &Search, _: Timestamp) -> Result<SweepStep, StoreError> {
    const BATCH: usize = 500;

    let after = search
        .position
        .as_deref()
        .and_then(|name| str::from_utf8(name).ok());
    let page = all_saved(view, &FETCHED_MESSAGES, search.tenant, after, BATCH)?;
    let Some((first_name, _)) = page.rows.first() else {
        return Ok((None, None));
    };
    let source = Vec::from_iter(first_name.split('/').take(2)).join("/");
    if !is_of_deleted_source(view, search.tenant, first_name) {
        return Ok((None, Some(format!("{source}~").into_bytes())));
    }

    let mut deletions = Vec::new();
    let mut position = None;
    for (name, _) in page
        .rows
        .into_iter()
        .take_while(|(name, _)| name.starts_with(&source))
    {
        deletions.push(Command::Save(Save::delete(
            &FETCHED_MESSAGES,
            search.tenant,
            &name,
        )));
        position = Some(name.into_bytes());
    }
    Ok((Some(Command::Batch(Batch(deletions))), position))
}

/// Removes expired uploads. Uploads are references to blobs, so their record cannot just be deleted.
fn uploads(view: &View, search: &Search, now: Timestamp) -> Result<SweepStep, StoreError> {
    let (found, position) = first(view, search, &UPLOADED_BLOBS, |name, it| {
        it.0.iter().any(|(blob, _)| is_expired_upload(*blob, now))
            || is_of_deleted_account(view, search, name)
    })?;
    let account = found.and_then(|_| str::from_utf8(position.as_ref()?).ok()?.parse().ok());
    let remove = |account| ChangeUploads {
        tenant: search.tenant,
        account,
        add: None,
        max_octets: u64::MAX,
    };
    Ok((account.map(remove).map(Command::ChangeUploads), position))
}

/// Whether an account was deleted for good. An account that can still be restored still has its state.
pub(super) fn is_gone(view: &View, tenant: TenantId, account: AccountId) -> bool {
    matches!(directory::account(view, tenant, account), Ok(None))
        && matches!(directory::account_state(view, tenant, account), Ok(None))
}

/// Whether the name of a record begins with the id of an account that was deleted for good.
fn is_of_deleted_account(view: &View, search: &Search, name: &str) -> bool {
    let account = name.split('/').next().and_then(|id| id.parse().ok());
    account.is_some_and(|id| is_gone(view, search.tenant, id))
}

/// Removes the first expired record after the position of a search.
fn first<R: Record>(
    view: &View,
    search: &Search,
    table: &Table<String, R>,
    is_expired: impl Fn(&str, &R) -> bool,
) -> Result<SweepStep, StoreError> {
    let after = search
        .position
        .as_deref()
        .and_then(|name| str::from_utf8(name).ok());
    let page = all_saved(view, table, search.tenant, after, PAGE)?;
    let last = page.next.and_then(|key| table.parse(&key));
    let mut rows = page.rows.into_iter();
    Ok(match rows.find(|(name, record)| is_expired(name, record)) {
        Some((name, record)) => {
            // The deletion is conditional, so a record that is renewed in the meantime stays. Encoding cannot fail for a record
            // that was decoded.
            let delete = Save::delete(table, search.tenant, &name).replacing(Some(&record));
            (delete.ok().map(Command::Save), Some(name.into_bytes()))
        }
        None => (None, last.map(|(_, name)| name.into_bytes())),
    })
}

/// Removes what the spam filter has learned for a deleted account: its events in batches, then its state.
pub(super) fn training_of_deleted_account(view: &View, search: &Search) -> Result<SweepStep, StoreError> {
    let deleted = |name: &str| {
        let model = ModelKey {
            tenant: search.tenant,
            account: name.parse().ok()?,
        };
        let is_missing = is_gone(view, model.tenant, model.account);
        (is_missing && model != ModelKey::SERVER).then_some(model)
    };
    let step = first(view, search, &TRAININGS, |name, _| deleted(name).is_some())?;
    if let (Some(_), Some(name)) = &step
        && let Some(model) = deleted(&String::from_utf8_lossy(name))
        && let Some(forget) = next_forget(view, model)?
    {
        return Ok((Some(Command::Train(forget)), search.position.clone()));
    }
    Ok(step)
}

/// Whether a credential has expired, or its account or that of its maker was deleted.
fn has_ended(view: &View, credential: &StoredCredential, now: Timestamp) -> bool {
    let is_deleted = |tenant, account| is_gone(view, tenant, account);
    if matches!(credential.grant, Grant::Owner(tenant, account) if is_deleted(tenant, account))
        || matches!(credential.maker, Maker::Account(tenant, account) if is_deleted(tenant, account))
    {
        return true;
    }
    let before = match credential.is_token() {
        true => now - EXPIRED_TOKEN_RETENTION,
        false => now,
    };
    credential.expires.is_some_and(|end| end < before)
}
