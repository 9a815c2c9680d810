//! The global address list, which has the accounts of the user's tenant, and `ResolveRecipients`. MS-ASCMD §2.2.1.15

use activesync::{
    Element,
    items::parse_time,
    tags::{gal, resolve},
};
use calendar::{BusyPeriod, BusyType, TimeRange};
use groupware::{GroupwareError, scheduling::calendar_account};
use message::EmailAddress;
use operation_schema::Problem;

use crate::client::Client;

/// The most results of a search, and the most `To` elements in a request.
const MAX_RECIPIENTS: usize = 100;
/// Seconds for each digit of `MergedFreeBusy`.
const SLOT: i64 = 1800;
const SLOTS_PER_DAY: i64 = 48;
/// The longest period for free/busy data, in seconds. It is the longest that Exchange has ever answered for.
const MAX_AVAILABILITY: i64 = 62 * SLOTS_PER_DAY * SLOT;

const SUCCESS: u8 = 1;
const AMBIGUOUS: u8 = 2;
const AMBIGUOUS_PARTIAL: u8 = 3;
const UNRESOLVED: u8 = 4;
const PROTOCOL_ERROR: u8 = 5;
const NO_CERTIFICATE: u8 = 7;
const NO_AVAILABILITY: u8 = 163;
const NO_PICTURE: u8 = 173;

/// The active accounts whose name or address has all words of a text. Blocks.
fn colleagues(client: &Client, text: &str) -> Result<Vec<EmailAddress>, Problem> {
    let words = Vec::from_iter(text.split_whitespace().take(8).map(str::to_lowercase));
    if words.is_empty() {
        return Ok(Vec::new());
    }
    let directory = client.user.groupware.directory.snapshot();
    directory.require_loaded(client.tenant)?;

    let mut found = Vec::new();
    for account in directory.search_accounts(client.tenant, &words, "") {
        let Some(address) = directory.address(account) else {
            continue;
        };
        let name = directory.name(account).unwrap_or_default();
        let shown = format!("{name} {}", address.shown()).to_lowercase();
        if directory.is_in_address_book(account) && words.iter().all(|word| shown.contains(word)) {
            found.push(address.clone());
        }
        if found.len() == MAX_RECIPIENTS {
            break;
        }
    }
    Ok(found)
}

/// The full name of an account of the client's tenant, or else the address.
fn display_name(client: &Client, address: &EmailAddress) -> String {
    let directory = client.user.groupware.directory.snapshot();
    let account = directory.account(&address.lookup_key());
    let colleague = account.filter(|account| directory.tenant(*account) == Some(client.tenant));
    let name = colleague.and_then(|account| directory.name(account));
    name.map_or_else(|| address.shown().to_string(), str::to_owned)
}

/// The children of `Properties` for each account that a text finds. Blocks.
pub(crate) fn gal(client: &Client, text: &str) -> Result<Vec<Vec<Element>>, Problem> {
    let found = colleagues(client, text)?.into_iter();
    let properties = |address: EmailAddress| {
        vec![
            gal::DisplayName.text(display_name(client, &address)),
            gal::Alias.text(address.local().as_str()),
            gal::EmailAddress.text(&address),
        ]
    };
    Ok(found.map(properties).collect())
}

pub(crate) async fn resolve_recipients(client: &Client, request: &Element) -> Result<Element, Problem> {
    let options = request
        .child(resolve::Options)
        .cloned()
        .unwrap_or(resolve::Options.empty());
    let range = options.child(resolve::Availability).map(time_range);
    let texts = Vec::from_iter(request.all(resolve::To).map(|to| to.text().trim()));
    if !(1..=MAX_RECIPIENTS).contains(&texts.len()) || range == Some(None) {
        return Ok(resolve::ResolveRecipients.with([resolve::Status.text(PROTOCOL_ERROR)]));
    }
    // A complete email address is used as it is, without a search.
    let addresses = Vec::from_iter(texts.iter().map(|text| EmailAddress::parse_utf8(text).ok()));
    let names = texts
        .iter()
        .zip(&addresses)
        .map(|(text, address)| if address.is_none() { *text } else { "" });
    let names = Vec::from_iter(names.map(str::to_owned));
    let found = client
        .read(move |client, _| {
            names
                .iter()
                .map(|name| colleagues(client, name))
                .collect::<Result<Vec<_>, _>>()
        })
        .await?;

    let mut answer = resolve::ResolveRecipients.with([resolve::Status.text(SUCCESS)]);
    let most = options
        .number(resolve::MaxAmbiguousRecipients)
        .unwrap_or(MAX_RECIPIENTS);
    for ((text, address), mut found) in texts.into_iter().zip(addresses).zip(found) {
        found.extend(address);
        let (status, count) = match found.len() {
            0 => (UNRESOLVED, 0),
            1 => (SUCCESS, 1),
            count if count <= most => (AMBIGUOUS, count),
            _ => (AMBIGUOUS_PARTIAL, most),
        };
        let mut response = resolve::Response.with([
            Some(resolve::To.text(text)),
            Some(resolve::Status.text(status)),
            (!found.is_empty()).then(|| resolve::RecipientCount.text(found.len())),
        ]);
        for address in found.iter().take(count) {
            let range = range.flatten().filter(|_| status == SUCCESS);
            response.push(recipient(client, address, range, &options).await?);
        }
        answer.push(response);
    }
    Ok(answer)
}

fn time_range(availability: &Element) -> Option<TimeRange> {
    let start = parse_time(availability.text_of(resolve::StartTime)?)?;
    let end = availability
        .text_of(resolve::EndTime)
        .map_or(Some(start + 7 * SLOTS_PER_DAY * SLOT), parse_time)?;
    (SLOT..=MAX_AVAILABILITY)
        .contains(&(end - start))
        .then_some(TimeRange { start, end })
}

/// Describes one recipient. An address of another tenant gets the same answer as any address elsewhere.
async fn recipient(
    client: &Client,
    address: &EmailAddress,
    range: Option<TimeRange>,
    options: &Element,
) -> Result<Element, Problem> {
    let directory = client.user.groupware.directory.snapshot();
    let tenant = calendar_account(&directory, address).and_then(|account| directory.tenant(account));
    let mut recipient = resolve::Recipient.with([
        resolve::Type.text(if tenant == Some(client.tenant) { 1 } else { 2 }),
        resolve::DisplayName.text(display_name(client, address)),
        resolve::EmailAddress.text(address),
    ]);
    if let Some(range) = range {
        let digits = match client.user.free_busy(address, range).await {
            Err(GroupwareError::Other(problem)) => return Err(problem),
            periods => periods.ok().flatten().map(|periods| merged(&periods, range)),
        };
        recipient.push(resolve::Availability.with([
            Some(resolve::Status.text(if digits.is_some() {
                SUCCESS
            } else {
                NO_AVAILABILITY
            })),
            digits.map(|digits| resolve::MergedFreeBusy.text(digits)),
        ]));
    }
    if options
        .number(resolve::CertificateRetrieval)
        .is_some_and(|wanted: u8| wanted > 1)
    {
        recipient.push(resolve::Certificates.with([resolve::Status.text(NO_CERTIFICATE)]));
    }
    if options.has(resolve::Picture) {
        recipient.push(resolve::Picture.with([resolve::Status.text(NO_PICTURE)]));
    }
    Ok(recipient)
}

/// The value of `MergedFreeBusy`: a digit for each half hour, with the highest busy status in that half hour. MS-ASCMD §2.2.3.107
fn merged(periods: &[BusyPeriod], range: TimeRange) -> String {
    let slots = |until: i64| usize::try_from((until - range.start + SLOT - 1) / SLOT).unwrap_or(0);
    let mut digits = vec!['0'; slots(range.end)];
    for period in periods {
        let digit = match period.kind {
            BusyType::Free => '0',
            BusyType::Tentative => '1',
            BusyType::Busy => '2',
            BusyType::Unavailable => '3',
        };
        let covered = digits
            .iter_mut()
            .take(slots(period.end))
            .skip(slots(period.start - SLOT + 1));
        covered.for_each(|slot| *slot = digit.max(*slot));
    }
    digits.into_iter().collect()
}
