//! Makes a consistent store of records of which any may be missing.
//!
//! Accounts, mailboxes, messages and the spool stay. What follows from them is computed again: names,
//! indexes, counters. A missing record that others refer to is replaced by one with what is known: an account
//! then has no password, and a mailbox that lost its name is called `Recovered-` and its id.

use std::{collections::BTreeMap, ops::ControlFlow};

use bytes::Bytes;
use message::{
    address::EmailAddress,
    id::{AccountId, BlobId, MailboxId, MessageId, TenantId},
    time::Timestamp,
};

use crate::{
    blob::BlobError,
    command::{DEFAULT_TENANT, DEFAULT_TENANT_NAME},
    engine::{Engine, Group, StoreError},
    key::{
        Damaged, Key, KeyRange, PREFIX_OCTETS, TableId,
        blob::{BLOBS, CHUNKS, UPLOADS, blob as blob_key},
        directory::{
            self, ACCOUNTS, ADDRESSES, DOMAIN_NAMES, DOMAINS, MAINTENANCE_JOBS, TENANT_NAMES, TENANTS,
        },
        mailbox::{
            self, ACCOUNT_METADATA, ACCOUNT_STATES, ACLS, BLOB_TOMBSTONES, CHANGED, KEYWORDS,
            MAILBOX_METADATA, MAILBOXES, MESSAGES, MailboxKey, NAMES, RECENT_MARKS, SHARED, STATES,
            SUBSCRIPTIONS, SUMMARIES, TENANT_STATES, TOMBSTONES, VANISHED,
        },
        script::{self, MAIL_RULES, SCRIPT_LISTS, SCRIPTS},
        spool::{self, DUE, DueKey, RECIPIENTS},
    },
    read::{mailbox::acl, trail},
    record::{
        Record,
        blob::BlobRow,
        directory::{Account, Address, AddressOwner, Claim, Domain, Tenant},
        encode,
        mailbox::{
            Changed, DocumentId, Keywords, Mailbox, MailboxMessage, MailboxName, MailboxState,
            MessageSummary, ModSeq, Named, Parsed, StoredFlags, Uid, UidValidity, own_thread,
        },
        properties::SharedMailboxes,
        script::ScriptList,
        spool::{Due, RecipientState, SpoolMessage, SpoolRecipient},
        state::{AccountState, TenantState, Usage},
    },
    verify::{Finding, read_blob, verify_blob, verify_records},
    view::View,
};

/// How far the counters of UIDs, UIDVALIDITY, MODSEQ and documents are advanced when their newest values may be
/// lost: none of them may name another message again.
const ADVANCE: u32 = 1 << 20;

/// The beginning of the names of mailboxes that lost theirs.
const RECOVERED: &str = "Recovered-";

/// Whether a record follows from others: [`rebuild`] computes it again.
#[must_use]
pub fn is_derived(key: &Key) -> bool {
    TENANT_NAMES.has(key)
        || DOMAIN_NAMES.has(key)
        || MAINTENANCE_JOBS.has(key)
        || SHARED.has(key)
        || CHANGED.has(key)
        || VANISHED.has(key)
        || BLOB_TOMBSTONES.has(key)
        || DUE.has(key)
        || UPLOADS.has(key)
}

/// Makes a consistent store of an engine's records, which must be without those that are
/// [derived](is_derived). `lost` is told what is missing.
pub fn rebuild(engine: &dyn Engine, lost: &dyn Fn(String)) -> Result<(), StoreError> {
    let rebuild = Rebuild { engine, lost };
    rebuild.remove_damaged()?;
    rebuild.find_mailboxes()?;
    rebuild.find_accounts()?;
    rebuild.directory()?;
    rebuild.mailboxes()?;
    rebuild.spool()?;
    rebuild.find_messages()?;
    rebuild.inboxes()?;
    rebuild.remove_orphans()?;
    rebuild.properties()?;
    rebuild.scripts()?;
    advance_counters(engine)
}

/// Advances the counters of UIDs, UIDVALIDITY and MODSEQ after the newest commands were lost. Clients are
/// told that all messages that they know and that are missing have vanished.
pub(crate) fn advance_counters(engine: &dyn Engine) -> Result<(), StoreError> {
    let rebuild = Rebuild {
        engine,
        lost: &|_| {},
    };
    let view = rebuild.view();
    for row in ACCOUNT_STATES.all(&view)? {
        let (tenant, id, row) = row?;
        let modseq = ModSeq::new(row.modseq.get().saturating_add(ADVANCE.into()));
        let state = AccountState {
            next_document: DocumentId::new(row.next_document.get().saturating_add(ADVANCE)),
            modseq,
            list_modseq: modseq,
            next_uid_validity: advanced(row.next_uid_validity),
            ..row
        };
        rebuild.put(&mailbox::account_state(tenant, id), &state)?;
    }
    for row in STATES.all(&view)? {
        let (tenant, id, row) = row?;
        let account: Option<AccountState> = rebuild.get(&mailbox::account_state(tenant, row.owner))?;
        let modseq = account.map_or(row.highest_modseq, |account| account.modseq);
        let state = MailboxState {
            uid_next: Uid::new(row.uid_next.get().saturating_add(ADVANCE)),
            highest_modseq: modseq,
            vanished_floor: modseq,
            ..row
        };
        rebuild.put(&MailboxKey::new(tenant, row.owner, id).state(), &state)?;
    }
    Ok(())
}

fn advanced(uid_validity: UidValidity) -> UidValidity {
    UidValidity::new(uid_validity.get().saturating_add(ADVANCE))
}

struct Rebuild<'r> {
    engine: &'r dyn Engine,
    lost: &'r dyn Fn(String),
}

/// Access to records.
impl Rebuild<'_> {
    fn view(&self) -> View {
        self.engine.snapshot().into()
    }

    fn has(&self, key: &Key) -> Result<bool, StoreError> {
        Ok(self.engine.get(key)?.is_some())
    }

    fn get<R: Record>(&self, key: &Key) -> Result<Option<R>, StoreError> {
        let octets = self.engine.get(key)?;
        Ok(octets.and_then(|octets| Damaged::check(key, &octets).ok()))
    }

    fn put<R: Record>(&self, key: &Key, row: &R) -> Result<(), StoreError> {
        let octets = encode(row).map_err(impossible)?;
        let writes = vec![(key.clone(), Some(octets))];
        self.engine.write(Group::new(writes, false))
    }

    fn update<R: Record>(&self, key: &Key, change: impl FnOnce(&mut R)) -> Result<(), StoreError> {
        let Some(mut row) = self.get(key)? else {
            return Ok(());
        };
        change(&mut row);
        self.put(key, &row)
    }

    fn delete(&self, key: Key) -> Result<(), StoreError> {
        self.engine.write(Group::new(vec![(key, None)], false))
    }

    fn remove_damaged(&self) -> Result<(), StoreError> {
        let mut deleted = Ok(());
        let mut found = |finding: Finding| {
            if let Some(key) = finding
                .key
                .clone()
                .filter(|_| finding.is_damaged && deleted.is_ok())
            {
                (self.lost)(finding.to_string());
                deleted = self.delete(key);
            }
        };
        verify_records(&self.view(), &mut found, &mut |_| ControlFlow::Continue(()))?;
        deleted
    }
}

/// Tenants, domains, accounts and aliases.
impl Rebuild<'_> {
    /// Creates accounts of which only the address or mailboxes are left.
    fn find_accounts(&self) -> Result<(), StoreError> {
        let view = self.view();
        for row in ADDRESSES.all(&view)? {
            let (tenant, lookup_key, row) = row?;
            if let AddressOwner::Account(id) = row.owner {
                self.delete(directory::address(tenant, &lookup_key))?;
                self.need_account(tenant, id, Some(row.address))?;
            }
        }
        for row in MAILBOXES.all(&view)? {
            let (tenant, _, row) = row?;
            self.need_account(tenant, row.owner, None)?;
        }
        for row in ACCOUNT_STATES.all(&view)? {
            let (tenant, id, _) = row?;
            if !self.has(&directory::account(tenant, id))? {
                self.delete(mailbox::account_state(tenant, id))?;
            }
        }
        Ok(())
    }

    fn need_account(
        &self,
        tenant: TenantId,
        id: AccountId,
        address: Option<EmailAddress>,
    ) -> Result<(), StoreError> {
        if self.has(&directory::account(tenant, id))? {
            return Ok(());
        }
        let address = self.new_account(tenant, id, address)?.address;
        (self.lost)(format!("the record of account {address}: set a new password"));
        Ok(())
    }

    fn new_account(
        &self,
        tenant: TenantId,
        id: AccountId,
        address: Option<EmailAddress>,
    ) -> Result<Account, StoreError> {
        let account = Account {
            address: address.map_or_else(|| self.recovered_address(tenant, id), Ok)?,
            password: None,
            app_passwords: Vec::new(),
            identities: Vec::new(),
            created: id.id().timestamp(),
            suspended: None,
        };
        let state = mailbox::account_state(tenant, id);
        if !self.has(&state)? {
            self.put(&state, &AccountState::default())?;
        }
        self.put(&directory::account(tenant, id), &account)?;
        Ok(account)
    }

    /// An address in the first domain of a tenant.
    fn recovered_address(&self, tenant: TenantId, id: AccountId) -> Result<EmailAddress, StoreError> {
        let domains = DOMAINS.of_tenant(tenant);
        let domains = DOMAINS.page(&self.view(), domains, 1)?.rows;
        // RFC 2606 §2. A domain belongs to one tenant.
        let invalid = format!("recovered-{}.invalid", tenant.get());
        let domain = domains.first().map_or(&*invalid, |(name, _)| name.as_str());
        EmailAddress::parse(format!("recovered-{id}@{domain}").as_bytes()).map_err(impossible)
    }

    fn directory(&self) -> Result<(), StoreError> {
        let view = self.view();
        for row in TENANTS.all(&view)? {
            let (id, (), row) = row?;
            self.tenant(id, &row)?;
        }
        for row in TENANT_STATES.all(&view)? {
            let (id, (), _) = row?;
            self.count(id, |_| {})?;
        }
        for row in DOMAINS.all(&view)? {
            let (tenant, _, row) = row?;
            self.domain(tenant, row)?;
        }
        for row in ACCOUNTS.all(&view)? {
            let (tenant, id, row) = row?;
            self.account(tenant, id, row)?;
        }
        for row in ADDRESSES.all(&view)? {
            let (tenant, _, row) = row?;
            if matches!(row.owner, AddressOwner::Alias(_)) {
                self.address(tenant, &row)?;
            }
        }
        Ok(())
    }

    fn tenant(&self, id: TenantId, row: &Tenant) -> Result<(), StoreError> {
        let key = mailbox::tenant_state(id);
        let state: Option<TenantState> = self.get(&key)?;
        if state.is_none() {
            (self.lost)(format!("the limits of tenant {}", row.name));
        }
        let state = TenantState {
            usage: Usage::default(),
            accounts: 0,
            domains: 0,
            ..state.unwrap_or_default()
        };
        self.put(&key, &state)?;
        self.put(&directory::tenant(id), row)?;
        self.put(&directory::tenant_name(&row.name), &Claim { tenant: id })
    }

    /// Changes the counters of a tenant, which is created if its record is lost.
    fn count(&self, id: TenantId, count: impl FnOnce(&mut TenantState)) -> Result<(), StoreError> {
        if !self.has(&directory::tenant(id))? {
            let name = match id {
                DEFAULT_TENANT => DEFAULT_TENANT_NAME.to_owned(),
                _ => format!("recovered-{}", id.get()),
            };
            (self.lost)(format!("the record of tenant {name}"));
            let created = Timestamp::default();
            self.tenant(id, &Tenant { name, created })?;
        }
        self.update(&mailbox::tenant_state(id), count)
    }

    fn domain(&self, tenant: TenantId, row: Domain) -> Result<(), StoreError> {
        self.count(tenant, |state| state.domains += 1)?;
        self.put(&directory::domain_name(&row.name), &Claim { tenant })?;
        self.put(
            &directory::domain(tenant, &row.name),
            &Domain { addresses: 0, ..row },
        )
    }

    fn address(&self, tenant: TenantId, row: &Address) -> Result<(), StoreError> {
        if let Some(name) = row.address.domain().name() {
            let key = directory::domain(tenant, name);
            if !self.has(&key)? {
                (self.lost)(format!(
                    "the record of domain {name}, with its catch-all address and its DKIM keys"
                ));
                let domain = Domain {
                    name: name.clone(),
                    catch_all: None,
                    created: Timestamp::default(),
                    addresses: 0,
                    dkim_keys: Vec::new(),
                };
                self.domain(tenant, domain)?;
            }
            self.update(&key, |domain: &mut Domain| domain.addresses += 1)?;
        }
        self.put(&directory::address(tenant, &row.address.lookup_key()), row)
    }

    fn account(&self, tenant: TenantId, id: AccountId, mut row: Account) -> Result<(), StoreError> {
        let other: Option<Address> = self.get(&directory::address(tenant, &row.address.lookup_key()))?;
        if other.is_some_and(|other| matches!(other.owner, AddressOwner::Account(_))) {
            // One of them was deleted or renamed, and that change is lost.
            let address = self.recovered_address(tenant, id)?;
            (self.lost)(format!(
                "which of two accounts has the address {}: the other one has {address} now",
                row.address
            ));
            row.address = address;
            self.put(&directory::account(tenant, id), &row)?;
        }
        let key = mailbox::account_state(tenant, id);
        let state: Option<AccountState> = self.get(&key)?;
        if state.is_none() {
            (self.lost)(format!("the limits of account {}", row.address));
        }
        let state = state.unwrap_or_default();
        // As for a new account: the second of its creation.
        let created = UidValidity::new(u32::try_from(row.created.as_secs()).unwrap_or(u32::MAX));
        let state = AccountState {
            usage: Usage::default(),
            mailboxes: 0,
            next_uid_validity: advanced(state.next_uid_validity.max(created)),
            ..state
        };
        self.put(&key, &state)?;
        self.count(tenant, |state| state.accounts += 1)?;
        let (address, owner) = (row.address, AddressOwner::Account(id));
        self.address(tenant, &Address { address, owner })
    }

    /// The address of an account, for reports.
    fn name_of(&self, tenant: TenantId, id: AccountId) -> Result<String, StoreError> {
        let row: Option<Account> = self.get(&directory::account(tenant, id))?;
        Ok(row.map_or_else(|| id.id().to_string(), |row| row.address.to_string()))
    }
}

/// Mailboxes and messages.
impl Rebuild<'_> {
    /// Creates mailboxes of which only the name, the counters or messages are left.
    fn find_mailboxes(&self) -> Result<(), StoreError> {
        let view = self.view();
        for row in NAMES.all(&view)? {
            let (tenant, (account, name), row) = row?;
            self.delete(mailbox::name(tenant, account, &name))?;
            self.need_mailbox(MailboxKey::new(tenant, account, row.mailbox), Some(name))?;
        }
        for row in STATES.all(&view)? {
            let (tenant, id, row) = row?;
            self.need_mailbox(MailboxKey::new(tenant, row.owner, id), None)?;
        }
        for key in MESSAGES.keys(&view)? {
            let key = key?;
            let place = MAILBOXES.sibling(&key);
            let Some((tenant, id)) = MAILBOXES.parse(&place.bytes) else {
                continue;
            };
            if self.has(&place)? || self.has(&mailbox::tombstone(tenant, id))? {
                continue;
            }
            match self.only_account(&place)? {
                Some(owner) => self.need_mailbox(MailboxKey::new(tenant, owner, id), None)?,
                // Its data is found by `find_messages`.
                None => self.delete(key)?,
            }
        }
        self.remove_without(&KEYWORDS, &MAILBOXES)?;
        self.remove_without(&ACLS, &MAILBOXES)?;
        self.remove_without(&MAILBOX_METADATA, &MAILBOXES)?;
        // Without the counters, UIDs may be used again under a new UIDVALIDITY.
        self.remove_without(&RECENT_MARKS, &STATES)
    }

    /// Removes the records of a table whose id has no record in another one.
    fn remove_without(&self, table: &TableId, owners: &TableId) -> Result<(), StoreError> {
        for key in table.keys(&self.view())? {
            let key = key?;
            if !self.has(&owners.sibling(&key))? {
                self.delete(key)?;
            }
        }
        Ok(())
    }

    /// Removes the properties of lost accounts, and makes the index of shared mailboxes.
    fn properties(&self) -> Result<(), StoreError> {
        self.remove_without(&SUBSCRIPTIONS, &ACCOUNT_STATES)?;
        self.remove_without(&ACCOUNT_METADATA, &ACCOUNT_STATES)?;
        for row in MAILBOXES.all(&self.view())? {
            let (tenant, id, row) = row?;
            for (grantee, _) in
                acl(&self.view(), MailboxKey::new(tenant, row.owner, id)).map_err(impossible)?
            {
                let key = mailbox::shared(tenant, grantee);
                let mut shared: SharedMailboxes = self.get(&key)?.unwrap_or_default();
                shared.0.insert((row.owner, id));
                self.put(&key, &shared)?;
            }
        }
        Ok(())
    }

    /// Lists the scripts that are left.
    fn scripts(&self) -> Result<(), StoreError> {
        self.remove_without(&MAIL_RULES, &ACCOUNT_STATES)?;
        self.remove_without(&SCRIPTS, &ACCOUNT_STATES)?;
        let before = self.view();
        for key in SCRIPT_LISTS.keys(&before)? {
            self.delete(key?)?;
        }
        for row in SCRIPTS.all(&before)? {
            let (tenant, (account, name), _) = row?;
            let key = script::list(tenant, account);
            let old = crate::read::script::script_list(&before, tenant, account).map_err(impossible)?;
            let mut list: ScriptList = self.get(&key)?.unwrap_or_default();
            list.names.insert(name);
            list.active = old.active.filter(|active| list.names.contains(active));
            self.put(&key, &list)?;
        }
        Ok(())
    }

    /// The account in the partition of a key, if there is only one.
    fn only_account(&self, key: &Key) -> Result<Option<AccountId>, StoreError> {
        let accounts = ACCOUNT_STATES.sibling(key).bytes;
        let accounts = KeyRange::prefix(
            ACCOUNT_STATES.space,
            accounts.get(..PREFIX_OCTETS).unwrap_or_default(),
        );
        let accounts = ACCOUNT_STATES.page(&self.view(), accounts, 2)?;
        Ok(match accounts.rows.as_slice() {
            [(id, _)] => Some(*id),
            _ => None,
        })
    }

    fn need_mailbox(&self, place: MailboxKey, name: Option<MailboxName>) -> Result<(), StoreError> {
        if self.has(&place.mailbox())? {
            return Ok(());
        }
        let name = name.map_or_else(|| recovered_name(place.mailbox), Ok)?;
        let owner = self.name_of(place.tenant, place.account)?;
        (self.lost)(format!("the record of mailbox {name} of {owner}"));
        self.put(&place.mailbox(), &new_mailbox(name, place))
    }

    fn mailboxes(&self) -> Result<(), StoreError> {
        let view = self.view();
        for row in BLOBS.all(&view)? {
            let (tenant, id, row) = row?;
            self.put(&blob_key(tenant, id), &BlobRow { refs: 0, ..row })?;
        }
        for row in MAILBOXES.all(&view)? {
            let (tenant, id, row) = row?;
            let place = MailboxKey::new(tenant, row.owner, id);
            if !self.has(&place.state())? {
                let (name, owner) = (&row.name, self.name_of(tenant, row.owner)?);
                (self.lost)(format!(
                    "the UIDVALIDITY of mailbox {name} of {owner}: clients read it again"
                ));
            }
            self.mailbox(place, row)?;
        }
        for row in TOMBSTONES.all(&view)? {
            let (tenant, id, row) = row?;
            self.remove_deleted(&MailboxKey::new(tenant, row.owner, id))?;
        }
        Ok(())
    }

    /// Computes the counters of a mailbox. Messages without data are deleted.
    fn mailbox(&self, place: MailboxKey, mut row: Mailbox) -> Result<(), StoreError> {
        let (tenant, account) = (place.tenant, place.account);
        let owner = self.name_of(tenant, account)?;
        if self.has(&mailbox::name(tenant, account, &row.name))? {
            let name = recovered_name(place.mailbox)?;
            (self.lost)(format!(
                "which of two mailboxes of {owner} is {}: the other one is {name} now",
                row.name
            ));
            row.name = name;
        }
        let (mut usage, mut unseen, mut deleted) = (Usage::default(), 0, 0);
        let (mut last, mut newest) = (Uid::default(), ModSeq::new(1));
        let mut next_document = DocumentId::default();
        let keywords: Keywords = self.get(&place.keywords())?.unwrap_or_default();
        let mut lost_keywords = 0;
        for message in MESSAGES.records(&self.view(), place.all(&MESSAGES)) {
            let ((_, uid), mut message) = message?;
            last = uid;
            next_document = next_document.max(message.document.next().unwrap_or(message.document));
            let summary: Option<MessageSummary> = self.get(&place.summary(uid))?;
            let added = summary.as_ref().map(|summary| summary.prefix.len() as u64);
            let octets = added.map(|added| message.size.saturating_sub(added));
            let Some(octets) = self.refer(tenant, message.blob(), octets)? else {
                (self.lost)(format!("message {uid} in mailbox {} of {owner}", row.name));
                self.delete(place.message(uid))?;
                self.delete(place.summary(uid))?;
                continue;
            };
            let known = keywords.numbers(&keywords.flags(&message.flags));
            if summary.is_none() || known != message.flags {
                lost_keywords += u32::from(known != message.flags);
                message.flags = known;
                message.size = octets.saturating_add(added.unwrap_or(0));
                self.put(&place.message(uid), &message)?;
            }
            if summary.is_none() {
                (self.lost)(format!(
                    "the Return-Path of message {uid} in mailbox {} of {owner}",
                    row.name
                ));
                self.put(&place.summary(uid), &NO_SUMMARY)?;
            }
            usage = usage.plus(Usage::of_message(message.size));
            unseen += u32::from(message.flags.system.unseen());
            deleted += u32::from(message.flags.system.deleted());
            newest = newest.max(message.modseq);
            if message.modseq != message.appended {
                self.put(&place.changed(message.modseq, uid), &Changed)?;
            }
        }

        if lost_keywords > 0 {
            (self.lost)(format!(
                "the keywords of {lost_keywords} messages in mailbox {} of {owner}",
                row.name
            ));
        }
        let state: Option<MailboxState> = self.get(&place.state())?;
        let mut uid_validity = state.map(|state| state.uid_validity);
        self.update(
            &mailbox::account_state(tenant, account),
            |account: &mut AccountState| {
                let own = *uid_validity.get_or_insert(account.next_uid_validity);
                let next = own.next().unwrap_or(own);
                account.next_uid_validity = account.next_uid_validity.max(next);
                account.modseq = account.modseq.max(newest);
                account.usage = account.usage.plus(usage);
                account.mailboxes += 1;
                account.next_document = account.next_document.max(next_document);
            },
        )?;
        self.count(tenant, |tenant| tenant.usage = tenant.usage.plus(usage))?;
        let next = last.next().unwrap_or(last);
        let state = MailboxState {
            owner: account,
            uid_validity: uid_validity.unwrap_or_default(),
            uid_next: state.map_or(next, |state| state.uid_next.max(next)),
            highest_modseq: newest,
            usage,
            unseen,
            deleted,
            vanished: 0,
            vanished_floor: newest,
        };
        self.put(&place.state(), &state)?;
        self.put(&place.mailbox(), &row)?;
        let mailbox = place.mailbox;
        self.put(&mailbox::name(tenant, account, &row.name), &Named { mailbox })
    }

    /// Counts a reference to a blob; returns its octets, or `None` if its data is not complete.
    fn refer(&self, tenant: TenantId, blob: BlobId, octets: Option<u64>) -> Result<Option<u64>, StoreError> {
        let Some(row) = self.find_blob(tenant, blob, octets)? else {
            return Ok(None);
        };
        let refs = row.refs + 1;
        self.put(&blob_key(tenant, blob), &BlobRow { refs, ..row })?;
        Ok(Some(row.octets))
    }

    /// The record of a blob whose data is complete. A lost record is made again from the data, if that has the
    /// expected size.
    fn find_blob(
        &self,
        tenant: TenantId,
        id: BlobId,
        octets: Option<u64>,
    ) -> Result<Option<BlobRow>, StoreError> {
        let (key, view) = (blob_key(tenant, id), self.view());
        let known: Option<BlobRow> = self.get(&key)?;
        if known.is_some_and(|row| row.refs > 0) {
            return Ok(known);
        }
        let found = match known {
            Some(row) => verify_blob(&view, tenant, &row.blob(id)).map(|()| row),
            None => read_blob(&view, tenant, id, None).map(|blob| BlobRow::new(&blob, 0)),
        };
        match found {
            Ok(row) if known.is_some() || octets.is_none_or(|octets| octets == row.octets) => {
                self.put(&key, &row)?;
                Ok(Some(row))
            }
            Err(BlobError::Store(why)) => Err(why),
            Ok(_) | Err(_) => self.delete(key).map(|()| None),
        }
    }

    fn remove_deleted(&self, place: &MailboxKey) -> Result<(), StoreError> {
        for message in MESSAGES.records(&self.view(), place.all(&MESSAGES)) {
            let ((_, uid), message) = message?;
            let blob = blob_key(place.tenant, message.blob());
            if self.get(&blob)?.is_some_and(|row: BlobRow| row.refs == 0) {
                self.delete(blob)?;
            }
            self.delete(place.message(uid))?;
            self.delete(place.summary(uid))?;
        }
        self.delete(place.tombstone())
    }

    /// Puts messages that nothing refers to into an account of their own, one for each tenant.
    fn find_messages(&self) -> Result<(), StoreError> {
        let mut found: BTreeMap<TenantId, (MailboxKey, Uid)> = BTreeMap::new();
        for row in BLOBS.all(&self.view())? {
            let (tenant, id, row) = row?;
            if row.refs > 0 {
                continue;
            }
            let first = MailboxKey::new(tenant, id.id().into(), id.id().into());
            let (place, uid) = found.entry(tenant).or_insert((first, Uid::default()));
            *uid = uid.next().unwrap_or(*uid);
            let modseq = ModSeq::new(uid.get().into());
            let message = MailboxMessage {
                message: id.id().into(),
                other_blob: None,
                size: row.octets,
                flags: StoredFlags::default(),
                internal_date: id.id().timestamp(),
                appended: modseq,
                modseq,
                document: DocumentId::new(uid.get()),
                thread: own_thread(id.id().into()),
                saved_after: 0,
            };
            self.put(&place.message(*uid), &message)?;
            self.put(&place.summary(*uid), &NO_SUMMARY)?;
        }
        for (tenant, (place, messages)) in found {
            let account = self.new_account(tenant, place.account, None)?;
            let address = &account.address;
            (self.lost)(format!(
                "the mailboxes of {messages} messages: they are in account {address} now"
            ));
            self.account(tenant, place.account, account)?;
            self.mailbox(place, new_mailbox(MailboxName::inbox(), place))?;
        }
        Ok(())
    }

    /// Gives an INBOX to each account without one, which could not get mail.
    fn inboxes(&self) -> Result<(), StoreError> {
        let view = self.view();
        for row in ACCOUNTS.all(&view)? {
            let (tenant, account, _) = row?;
            let inbox = MailboxName::inbox();
            let name = mailbox::name(tenant, account, &inbox);
            if self.has(&name)? {
                continue;
            }
            // It may be the first of those without a name, because it was created before all others.
            let recovered = mailbox::name(tenant, account, &MailboxName::new(RECOVERED).map_err(impossible)?);
            let recovered = NAMES.page(&view, recovered.into_range(), 1)?.rows;
            let Some(((_, old), named)) = recovered.first() else {
                let place = MailboxKey::new(tenant, account, account.id().into());
                self.mailbox(place, new_mailbox(inbox, place))?;
                continue;
            };
            self.delete(mailbox::name(tenant, account, old))?;
            self.put(&name, named)?;
            let place = MailboxKey::new(tenant, account, named.mailbox);
            self.update(&place.mailbox(), |row: &mut Mailbox| row.name = inbox)?;
        }
        Ok(())
    }

    /// Removes data and summaries that belong to no message.
    fn remove_orphans(&self) -> Result<(), StoreError> {
        for key in SUMMARIES.keys(&self.view())? {
            let key = key?;
            let message = Key::new(MESSAGES.space, key.bytes.clone());
            if !self.has(&message)? {
                self.delete(key)?;
            }
        }
        for key in CHUNKS.keys(&self.view())? {
            let key = key?;
            let blob = CHUNKS.parse(&key.bytes);
            let is_used = match blob {
                Some((tenant, (blob, _))) => self.has(&blob_key(tenant, blob))?,
                None => false,
            };
            if !is_used {
                self.delete(key)?;
            }
        }
        Ok(())
    }
}

/// The spool.
impl Rebuild<'_> {
    fn spool(&self) -> Result<(), StoreError> {
        let view = self.view();
        for row in RECIPIENTS.all(&view)? {
            let (tenant, (id, number), row) = row?;
            let steps = trail::of_message(&view, tenant, id)?;
            let mut steps = steps.iter().filter(|(key, _)| key.recipient == Some(number));
            let is_delivered = steps.any(|(_, step)| step.event.is_last());
            if !is_delivered && self.has(&spool::message(tenant, id))? {
                continue;
            }
            if !is_delivered {
                (self.lost)(format!("queued message {id} for {}", row.address));
            }
            self.delete(spool::recipient(tenant, id, number))?;
        }
        for row in spool::MESSAGES.all(&view)? {
            let (tenant, id, row) = row?;
            self.queued(tenant, id, row)?;
        }
        Ok(())
    }

    /// Counts the recipients of a message, and puts them into the due index.
    fn queued(&self, tenant: TenantId, id: MessageId, mut row: SpoolMessage) -> Result<(), StoreError> {
        let (key, blob) = (spool::message(tenant, id), row.blob(id));
        let recipients = spool::recipients(tenant, id);
        let recipients: Vec<((_, _), SpoolRecipient)> = RECIPIENTS
            .records(&self.view(), recipients)
            .collect::<Result<_, _>>()?;
        let Some(((_, last), _)) = recipients.last() else {
            (self.lost)(format!("the recipients of queued message {id}"));
            // The message is found by `find_messages`.
            self.find_blob(tenant, blob, Some(row.octets))?;
            return self.delete(key);
        };
        row.recipients = row.recipients.max(last.get().saturating_add(1));
        row.pending = recipients.len() as u16;
        let is_whole = self.refer(tenant, blob, Some(row.octets))?.is_some();
        for ((_, recipient), pending) in recipients {
            if !is_whole {
                (self.lost)(format!("queued message {id} for {}", pending.address));
                self.delete(spool::recipient(tenant, id, recipient))?;
            } else if let RecipientState::Due(due) = pending.state {
                let due = DueKey {
                    destination: pending.route.destination(),
                    priority: row.priority,
                    due,
                    message: id,
                    recipient,
                };
                self.put(&due.key(tenant), &Due)?;
            }
        }
        if is_whole {
            self.put(&key, &row)
        } else {
            self.delete(key)
        }
    }
}

/// The summary of a message of which nothing else is known.
const NO_SUMMARY: MessageSummary = MessageSummary {
    prefix: Bytes::new(),
    parsed: Parsed::Whole,
    summary: None,
};

fn new_mailbox(name: MailboxName, place: MailboxKey) -> Mailbox {
    Mailbox {
        name,
        owner: place.account,
        special_use: None,
        unused: false,
        created: place.mailbox.id().timestamp(),
    }
}

fn recovered_name(mailbox: MailboxId) -> Result<MailboxName, StoreError> {
    MailboxName::new(&format!("{RECOVERED}{mailbox}")).map_err(impossible)
}

/// Names and records that are written here are well formed.
#[expect(clippy::needless_pass_by_value, reason = "it is given to map_err")]
fn impossible(why: impl ToString) -> StoreError {
    StoreError::Unreadable(why.to_string())
}
