use std::{collections::BTreeSet, fs};

use super::Way;

/// The tables in which a way is stored.
const fn tables_of(way: Way) -> &'static str {
    match way {
        Way::Tokens => "CREDENTIALS RESTRICTED_CREDENTIALS SESSION_DETAILS SESSION_POLICIES",
        Way::AppPasswords => "ACCOUNTS ACCOUNT_RESTRICTIONS RESTRICTED_CREDENTIALS APP_PASSWORD_USES",
        Way::LoginNames => "LOGIN_NAMES",
        Way::Passkeys => "PASSKEYS",
        Way::SecondFactor => "SECOND_FACTORS",
        Way::Exemption => "FACTOR_RULES",
        Way::PersonalDetails => "PROFILE_DETAILS SIGNATURE_TEMPLATES",
        Way::Invitation => "PROFILES PROVENANCES",
        Way::Recovery => "RECOVERIES RECOVERY_COUNTS",
        Way::OutsideLogins => "ACCESS_EPOCHS",
        Way::Devices => "DEVICES",
        Way::Administration => {
            "ROLES ADDRESSES DOMAINS ALIAS_DOMAINS LIST_MEMBERS WEBHOOKS GLOBAL_SCRIPTS RETENTION_POLICIES SHARED_SETTINGS"
        }
        Way::MadeForOthers => "PROVENANCES",
        Way::QueuedMail => "MESSAGES RECIPIENTS",
        Way::ScheduledMail => "OUTBOXES",
        Way::Forwarding => "MAIL_RULES",
        Way::Scripts => "SCRIPTS SCRIPT_LISTS",
        Way::Identities => "SENDER_IDENTITIES",
        Way::Push => "JMAP_SUBSCRIPTIONS PUSH_SUBSCRIPTIONS",
        Way::ConnectedAccounts => {
            "CONNECTED_ACCOUNTS FETCH_PROGRESS FETCHED_MESSAGES PASSWORD_KEYS REFUSED_LOGINS"
        }
        Way::OpenPgpKeys => "OPENPGP_KEYS",
        Way::Masks => "MASKS MASK_OWNERS MASKS_MADE MASKED_MESSAGES",
        Way::Rules => "MAIL_RULES SENDER_RULES",
        Way::Shares => "ACLS COLLECTIONS",
        Way::Feeds => "COLLECTIONS",
        Way::Links => "COLLECTIONS ITEMS",
        Way::FoldersOfOthers => "SHARED COLLECTION_LISTS",
    }
}

/// Nothing that the owner of an account writes to these lets anybody in later, or lets mail out.
const HARMLESS: &str = "
    ACCESS_HISTORIES ACCOUNT_ERASURES ACCOUNT_METADATA ACCOUNT_STATES ACME_ACCOUNTS ACME_CERTIFICATES ACME_CHALLENGES
    ALERTS ARCHIVED ASSISTANT_READS AUDIT BANS BLOBS BLOB_TOMBSTONES BRANDINGS BUCKET_USAGE BULK_STEPS CHANGED CHUNKS COLLECTION_STATES
    COLLECTION_TOMBSTONES CORRESPONDENTS DAYS DECOY_KEYS DELETED_ACCOUNTS DMARC_COUNTS DMARC_REPORTS DOMAIN_NAMES DUE EDGES
    ENCRYPTION_MARKS ENFORCEMENTS ERASURES EXPUNGED GREYLIST HELD_POSTS IDEMPOTENT_REQUESTS INBOUND_POLICIES ITEM_CHANGES ITEM_NAMES
    ITEM_UIDS KEEPS_EXPUNGED KEPT_MAILBOXES KEYWORDS LEGAL_HOLDS LOCKS MAILBOXES MAILBOX_METADATA MAINTENANCE_JOBS
    MIRRORS NAMES NOTICES OBJECTS OTLP_POSITION OWN_CLAIM OWN_SEEN PAUSES PENDING_DOMAINS PENDING_OBJECTS PLANS PREFERENCES PUBLICATIONS
    PUSH_KEYS RECENT_MARKS REFRESH_TOKENS REMOVED_ITEMS RESOURCES RESULTS ROSTER SELF_SERVICE_RULES SILENCES SITE_LIMITS
    SOURCE_ADDRESSES STATES STEPS STORAGE_FULL STS_POLICIES SUBMITTED_ENVELOPES SUBSCRIPTIONS SUMMARIES SUPPRESSIONS TENANTS TENANT_AUDIT
    TENANT_NAMES TENANT_STATES TLS_COUNTS TLS_REPORTS TOMBSTONES TRACKED TRAININGS TRAINING_EVENTS UNIQUE_IDS UNUSED_OBJECTS
    FORMER_ADDRESSES MEETINGS HOST_NAMES KNOWN_THREADS THREAD_MERGES UPLOADED_BLOBS UPLOADS VANISHED WEBHOOK_ATTEMPTS WRAPPED_KEYS";

#[test]
fn each_table_of_the_store_is_a_way_or_is_harmless() {
    let mut declared = BTreeSet::new();
    for file in fs::read_dir("../../../crates/store/src/key").unwrap() {
        let path = file.unwrap().path();
        if path.is_dir() {
            continue;
        }
        for line in fs::read_to_string(path).unwrap().lines() {
            let name = line
                .split_once(": Table<")
                .and_then(|(before, _)| before.split(' ').next_back());
            declared.extend(
                name.filter(|name| *name == name.to_uppercase())
                    .map(str::to_owned),
            );
        }
    }

    let lists = Way::ALL.iter().map(|way| tables_of(*way)).chain([HARMLESS]);
    let assigned = BTreeSet::from_iter(lists.flat_map(str::split_whitespace).map(str::to_owned));
    let open = Vec::from_iter(declared.symmetric_difference(&assigned));
    assert!(
        open.is_empty(),
        "can a thief or a leaver keep access through {open:?}?"
    );
}
