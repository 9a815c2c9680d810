//! What the server remembers of a restored account's meetings apart from its calendars.

use std::sync::Arc;

use directory::accounts::FoundAccount;
use operation_schema::Problem;
use runtime::admin::AdminContext;
use store::{
    command::{Batch, Command, Save},
    key::meetings::{FORMER_ADDRESSES, MEETINGS, former_address_prefix, meeting_name},
    read::outbound::{saved, saved_after},
    record::meetings::{MEETINGS_FORMAT_LEVEL, MeetingRecord},
    view::View,
};

use super::{extract::Extract, is_same_person};

/// How many records of meetings one command writes. The record of a meeting with a thousand colleagues has up to 70 KB.
const BATCH: usize = 32;

/// Adds the records that the account lacks. A record that the account has is newer than the backup, so a repetition changes nothing.
pub(super) async fn add(
    context: &AdminContext,
    extract: &Arc<Extract>,
    old: FoundAccount,
    new: FoundAccount,
) -> Result<(), Problem> {
    let node = context.node.clone();
    let extract = Arc::clone(extract);
    let missing = context.read(move |store| {
        if !node.has_format_level(MEETINGS_FORMAT_LEVEL)? {
            return Ok(Vec::new());
        }

        let backup = extract.store.snapshot();
        let present = store.snapshot();
        let mut saves = missing_meetings(&backup, &present, &old, &new)?;
        if is_same_person(old.id, new.id) {
            saves.extend(missing_former_addresses(&backup, &present, &old, &new)?);
        }
        Ok::<_, Problem>(saves)
    });

    let commands = Vec::from_iter(missing.await?.into_iter().map(Command::Save));
    for part in commands.chunks(BATCH) {
        context.propose(Command::Batch(Batch(part.to_vec()))).await?;
    }
    Ok(())
}

/// The records of meetings that the backup has and the account lacks now. Blocks.
fn missing_meetings(
    backup: &View,
    present: &View,
    old: &FoundAccount,
    new: &FoundAccount,
) -> Result<Vec<Save>, Problem> {
    let prefix = format!("{}/", old.id);
    let mut saves = Vec::new();
    for row in saved_after(backup, &MEETINGS, old.tenant, Some(&prefix)) {
        let (old_name, mut record) = row?;
        if !old_name.starts_with(&prefix) {
            break;
        }
        let name = meeting_name(new.id, &record.uid);
        if saved(present, &MEETINGS, new.tenant, &name)?.is_some() {
            continue;
        }

        supersede_later_versions(present, old, &mut record)?;
        for person in record.people.iter_mut().filter(|person| person.account == old.id) {
            person.account = new.id;
        }
        saves.push(Save::new(&MEETINGS, new.tenant, &name, &record)?);
    }
    Ok(saves)
}

/// Records in an organizer's record that the meeting was sent again after the backup, if colleagues have received that. The next change
/// then sends the whole meeting with a higher SEQUENCE than theirs. Blocks.
fn supersede_later_versions(
    present: &View,
    organizer: &FoundAccount,
    record: &mut MeetingRecord,
) -> Result<(), Problem> {
    let Some(sent) = &mut record.sent else {
        return Ok(());
    };

    for person in record.people.iter().filter(|it| it.account != organizer.id) {
        let name = meeting_name(person.account, &record.uid);
        let of_colleague = saved(present, &MEETINGS, organizer.tenant, &name)?;
        let Some((_, received)) = of_colleague.and_then(|it| it.received) else {
            continue;
        };

        // Record a SEQUENCE above that of every instance as sent. The whole series is then sent again, whichever instance has changed.
        if received.stamp > sent.stamp || received.highest > sent.highest {
            sent.highest = sent.highest.max(received.highest.saturating_add(1));
            sent.series = sent.highest;
        }
    }
    Ok(())
}

/// The records of former addresses that the backup has and the account lacks. Other servers may still write to the addresses that the
/// account had before it was renamed. Blocks.
fn missing_former_addresses(
    backup: &View,
    present: &View,
    old: &FoundAccount,
    new: &FoundAccount,
) -> Result<Vec<Save>, Problem> {
    let mut saves = Vec::new();
    for row in saved_after(backup, &FORMER_ADDRESSES, old.tenant, None) {
        let (_, mut former) = row?;
        let name = format!("{}{}", former_address_prefix(&former.address), new.id);
        if former.account == old.id && saved(present, &FORMER_ADDRESSES, new.tenant, &name)?.is_none() {
            former.account = new.id;
            saves.push(Save::new(&FORMER_ADDRESSES, new.tenant, &name, &former)?);
        }
    }
    Ok(saves)
}
