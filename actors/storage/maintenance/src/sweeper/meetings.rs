//! Removes the records of meetings that have been deleted for long enough, and those of deleted accounts.
//!
//! Deleting a whole calendar does not mark the records of its meetings. So each record is checked from time to time, and is marked
//! if no calendar has its meeting any more.

use message::{AccountId, TenantId, Timestamp};
use store::{
    command::{Batch, Command, Save},
    engine::StoreError,
    key::{mailbox::MailboxKey, meetings::MEETINGS},
    read::{ReadError, collection, outbound::all_saved},
    record::meetings::{MEETING_RETENTION, MeetingRecord},
    view::View,
};

use super::{Search, SweepStep, expiring::is_gone};

/// The most records that one step reads.
const PAGE: usize = 100;

pub(super) fn next_page(view: &View, search: &Search, now: Timestamp) -> Result<SweepStep, StoreError> {
    let tenant = search.tenant;
    let after = search
        .position
        .as_deref()
        .and_then(|name| str::from_utf8(name).ok());
    let page = all_saved(view, &MEETINGS, tenant, after, PAGE)?;

    let mut commands = Vec::new();
    // The records of one account follow each other, so each account is looked up once.
    let mut previous: Option<(AccountId, bool)> = None;
    for (name, record) in &page.rows {
        let Some(account) = name.split('/').next().and_then(|id| id.parse().ok()) else {
            continue;
        };
        let is_account_gone = match previous {
            Some((same, is_account_gone)) if same == account => is_account_gone,
            _ => is_gone(view, tenant, account),
        };
        previous = Some((account, is_account_gone));
        if !is_account_gone && now < record.check_at {
            continue;
        }

        let is_deleted = match has_meeting(view, tenant, account, &record.uid) {
            Ok(has_meeting) => !has_meeting,
            Err(ReadError::Store(error)) => return Err(error),
            Err(ReadError::Damaged(_)) => false,
        };
        let save = if is_account_gone || (is_deleted && record.is_deleted) {
            Ok(Save::delete(&MEETINGS, tenant, name))
        } else {
            let checked = MeetingRecord {
                is_deleted,
                check_at: now + MEETING_RETENTION,
                ..record.clone()
            };
            Save::new(&MEETINGS, tenant, name, &checked)
        };
        // The write is conditional, because a client may change the meeting meanwhile. Encoding cannot fail for a record that was
        // decoded.
        let save = save.and_then(|save| save.replacing(Some(record)));
        commands.extend(save.ok().map(Command::Save));
    }

    let last = page.next.and_then(|key| MEETINGS.parse(&key));
    let position = last.map(|(_, name)| name.into_bytes());
    if commands.is_empty() {
        return Ok((None, position));
    }
    Ok((Some(Command::Batch(Batch(commands))), position))
}

/// Whether a UID is in one of the account's collections, or in a shared one, where the account may have planned the meeting.
fn has_meeting(view: &View, tenant: TenantId, account: AccountId, uid: &str) -> Result<bool, ReadError> {
    let list = collection::list(view, tenant, account)?;
    let own = list.own.into_iter().map(|id| (account, id));
    for (owner, id) in own.chain(list.shared) {
        if collection::by_uid(view, MailboxKey::new(tenant, owner, id), uid)?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use fixture::Fixture;
    use store::{
        command::{CreateCollection, DEFAULT_TENANT, PutItem},
        key::meetings::meeting_name,
        record::collection::{CollectionKind, Item, ItemContent, Properties, TOP},
    };

    use super::{super::Expired, *};

    async fn save(fixture: &Fixture, account: AccountId, uid: &str, is_deleted: bool) {
        let record = MeetingRecord {
            uid: uid.to_owned(),
            sent: None,
            received: None,
            is_cancelled: false,
            replied_at: None,
            is_withdrawn: false,
            is_organizer_renamed: false,
            organizers: Vec::new(),
            people: Vec::new(),
            is_deleted,
            check_at: fixture.clock.timestamp() + MEETING_RETENTION,
        };
        let save = Save::new(&MEETINGS, DEFAULT_TENANT, &meeting_name(account, uid), &record);
        fixture.propose(Command::Save(save.unwrap())).await.unwrap();
    }

    async fn add_event(fixture: &Fixture, uid: &str) {
        let collection = MailboxKey::new(DEFAULT_TENANT, fixture.account, fixture.ids.id());
        let create = CreateCollection {
            collection,
            kind: CollectionKind::Calendar,
            name: uid.to_owned(),
            components: Vec::new(),
            properties: Properties::new(),
        };
        fixture.propose(Command::CreateCollection(create)).await.unwrap();

        let mut item = Item::new(TOP, uid, ItemContent::Inline(bytes::Bytes::new()));
        item.uid = Some(uid.to_owned());
        let put = PutItem {
            collection,
            replaced: None,
            item,
            upload: None,
        };
        fixture.propose(Command::PutItem(Box::new(put))).await.unwrap();
    }

    /// Sweeps after some days, and returns the UIDs whose records are left.
    async fn left_after(fixture: &Fixture, days: u64) -> Vec<String> {
        let now = fixture.clock.timestamp() + Duration::from_hours(24 * days);
        let search = Search::new(DEFAULT_TENANT, Expired::Table(0));
        let (command, _) = next_page(&fixture.store.snapshot(), &search, now).unwrap();
        if let Some(command) = command {
            fixture.propose(command).await.unwrap();
        }

        let page = all_saved(&fixture.store.snapshot(), &MEETINGS, DEFAULT_TENANT, None, PAGE).unwrap();
        let mut uids = Vec::from_iter(page.rows.into_iter().map(|(_, record)| record.uid));
        uids.sort();
        uids
    }

    #[tokio::test]
    async fn a_record_lasts_as_long_as_its_meeting_and_180_days_more() {
        let fixture = Fixture::new().await;
        save(&fixture, fixture.ids.id(), "of a deleted account", false).await;
        save(&fixture, fixture.account, "deleted", true).await;
        save(&fixture, fixture.account, "lost with its calendar", false).await;
        save(&fixture, fixture.account, "imported again", true).await;
        add_event(&fixture, "imported again").await;

        assert_eq!(
            left_after(&fixture, 179).await,
            ["deleted", "imported again", "lost with its calendar"]
        );
        assert_eq!(
            left_after(&fixture, 181).await,
            ["imported again", "lost with its calendar"]
        );
        assert_eq!(left_after(&fixture, 362).await, ["imported again"]);
    }
}
