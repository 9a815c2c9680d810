//! The table of all administration operations with their REST routes, and the code that checks a request and runs its operation.

use crate::proxy::ProxyConfig;
use access::{
    invitation::AccountInvite, link::WebLink, roles::*, session_policy::*, sessions::*, tokens::*,
    totp::TotpReset,
};
use alerts::notify::operations::*;
use calendar_api::*;
use connection::trace::operations::{TraceImap, TraceManageSieve, TracePop3, TraceSmtp};
use directory::{
    Directory,
    accounts::*,
    aliases::*,
    deleted::{AccountDeleted, AccountPurge, AccountUndelete},
    dkim_keys::*,
    domains::*,
    history::AccountHistory,
    lists::{members::*, settings::*},
    login_names::{LoginNameAdd, LoginNameList, LoginNameRemove},
    passwords::*,
    profiles::AccountName,
    restrictions::AccountSet,
    suppressions::*,
};
use limits::operations::{BanAdd, BanList, BanRemove};
use maintenance::{encryption::*, operations::*};
use managesieve_server::{forwarding::*, global::*, operations::*, rules::*};
use membership::operations::*;
use message::{EmailAddress, NodeId};
use migration::*;
use object_storage::{BucketClean, BucketStatus};
use operation_schema::{
    Effect, Level, Problem,
    Scope::*,
    Server, Spec,
    protocol::{End, Frame, JsonAnswer, Request},
};
use people::{
    break_in::*,
    deleted_mail::*,
    groups::*,
    leaver::{AccountLeave, Suspend},
    public_folders::*,
    rename::Rename,
    senders::*,
    sharing::*,
};
use postgres_cluster::operations::*;
use provisioning::{csv::*, operations::*};
use queue::{
    admin::{changes::*, domains::QueueDomains, messages::*, trace::Trace, trail, webhook::WebhookDelete},
    moderation::*,
    reports::{received::DmarcReports, received_tls::TlsReports},
};
use runtime::{
    admin::{
        AdminContext, AuditList, AuditShow, Bodies, Call, Caller, Input, Operation, Output, Registered,
        remote::{self, OperationResult},
    },
    clock::operations::{ClockAccept, ClockStatus},
    inspect::*,
    log_levels::{LogLevelSet, LogList},
    reload::{
        operation::Reload,
        settings::{SettingList, SettingReset, SettingSet},
    },
    sessions::{Kick, Who},
    status::{Status, Top},
};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value};
use tenancy::{
    account_erasure::*,
    branding::*,
    domains::*,
    erasure::*,
    organisation::{profile::*, reminder::*, second_factor::*, self_service::*, signature::*},
    retention::*,
    status::*,
    tenants::*,
    tiers::TierList,
    usage::*,
};
use webhooks::{attempts::*, operations::*};

use crate::{
    sensitivity::{deletes_at_provider, takes_over_account},
    tree::Tree,
    whatif::WhatIf,
};

const fn of<O: Operation>() -> Registered {
    Registered::of::<O>()
}

/// All operations. Operations with a route are also in the REST API. Mark an operation as `sensitive` if its effect outlasts the
/// caller's web session and either gives access to an account or sends the account's mail elsewhere.
#[cfg(not(test))]
pub static OPERATIONS: &[Registered] = TABLE;
/// In unit tests the table is a constant, to save compile time: a static would be compiled with all operations, although no unit test
/// uses the table.
#[cfg(test)]
pub const OPERATIONS: &[Registered] = TABLE;

#[rustfmt::skip]
const TABLE: &[Registered] = &[
    // Accounts
    of::<AccountAdd>().post("/accounts", AccountsWrite, Level::Domain).sensitive(),
    of::<AccountDelete>().delete("/accounts/{address}", AccountsWrite, Level::Domain),
    of::<AccountHistory>().get("/accounts/{address}/history", AccountsRead, Level::Account),
    of::<AccountLimit>().patch("/accounts/{address}", AccountsWrite, Level::Domain),
    of::<AccountList>().get("/accounts", AccountsRead, Level::Domain),
    of::<AccountPassword>().put("/accounts/{address}/password", PasswordsWrite, Level::Domain).sensitive_by(takes_over_account),
    of::<Rename>().post("/accounts/{address}/rename", AccountsWrite, Level::Domain).sensitive(),
    of::<AccountResume>().post("/accounts/{address}/resume", PasswordsWrite, Level::Domain),
    of::<AccountShow>().get("/accounts/{address}", AccountsRead, Level::Account),
    of::<Suspend>().post("/accounts/{address}/suspend", PasswordsWrite, Level::Domain),
    of::<AppPasswordAdd>().post("/accounts/{address}/app-passwords", PasswordsWrite, Level::Account).sensitive(),
    of::<AppPasswordList>().get("/accounts/{address}/app-passwords", AccountsRead, Level::Account),
    of::<AppPasswordRemove>().delete("/accounts/{address}/app-passwords/{name}", PasswordsWrite, Level::Account),
    of::<IdentityAdd>().post("/accounts/{address}/identities", AccountsWrite, Level::Domain).sensitive(),
    of::<IdentityList>().get("/accounts/{address}/identities", AccountsRead, Level::Account),
    of::<IdentityRemove>().delete("/accounts/{address}/identities/{identity}", AccountsWrite, Level::Domain),
    of::<LoginNameAdd>().post("/accounts/{address}/login-names", AccountsWrite, Level::Domain).sensitive(),
    of::<LoginNameList>().get("/login-names", AccountsRead, Level::Domain),
    of::<LoginNameRemove>().delete("/accounts/{address}/login-names/{name}", AccountsWrite, Level::Domain),
    of::<AccountSet>().patch("/accounts/{address}/restrictions", AccountsWrite, Level::Domain).sensitive(),
    of::<AccountName>().put("/accounts/{address}/name", AccountsWrite, Level::Domain),
    of::<access::recovery::address::RecoveryShow>().get("/accounts/{address}/recovery", PasswordsWrite, Level::Account),
    of::<access::recovery::address::RecoverySet>().put("/accounts/{address}/recovery", PasswordsWrite, Level::Domain).sensitive(),
    of::<access::recovery::address::RecoveryRemove>().delete("/accounts/{address}/recovery", PasswordsWrite, Level::Account).sensitive(),
    of::<AccountInvite>().post("/accounts/{address}/invitation", PasswordsWrite, Level::Domain).sensitive_by(takes_over_account),
    of::<AccountLeave>().post("/accounts/{address}/leave", AccountsWrite, Level::Domain).sensitive(),
    of::<AccountExposure>().get("/accounts/{address}/exposure", PasswordsWrite, Level::Domain),
    of::<AccountSecure>().post("/accounts/{address}/secure", PasswordsWrite, Level::Domain).sensitive_by(takes_over_account),
    of::<AccountImport>().post("/account-imports", AccountsWrite, Level::Tenant).sensitive(),
    of::<AccountCsv>().get("/account-csv", AccountsRead, Level::Tenant),
    // Deletions that can be undone
    of::<AccountDeleted>().get("/deleted-accounts", AccountsRead, Level::Domain),
    of::<AccountUndelete>().post("/deleted-accounts/{address}/undelete", AccountsWrite, Level::Domain).sensitive(),
    of::<AccountPurge>().delete("/deleted-accounts/{address}", AccountsWrite, Level::Domain),
    of::<AccountRestore>().post("/store/account-restores", ServerWrite, Level::Server).sensitive(),
    of::<MailDeleted>().get("/accounts/{address}/deleted-messages", MailRead, Level::Account),
    // Undeleting shows no mail, so the help desk may run this operation as well as the owner.
    of::<MailUndelete>().post("/accounts/{address}/undelete-messages", PasswordsWrite, Level::Account),
    of::<MailPurge>().delete("/accounts/{address}/deleted-messages", MailWrite, Level::Account),
    // Groups, shared mailboxes and directories
    of::<GroupAdd>().post("/groups", AccountsWrite, Level::Domain).sensitive(),
    of::<GroupDelete>().delete("/groups/{address}", AccountsWrite, Level::Domain),
    of::<GroupList>().get("/groups", AccountsRead, Level::Domain),
    of::<GroupSet>().patch("/groups/{address}", AccountsWrite, Level::Domain).sensitive(),
    of::<GroupShow>().get("/groups/{address}", AccountsRead, Level::Domain),
    of::<GroupMemberAdd>().post("/groups/{address}/add-members", AccountsWrite, Level::Domain).sensitive(),
    of::<GroupMemberRemove>().post("/groups/{address}/remove-members", AccountsWrite, Level::Domain),
    of::<MailboxRights>().get("/accounts/{address}/shares", PasswordsWrite, Level::Account),
    of::<MailboxShare>().post("/accounts/{address}/shares", AccountsWrite, Level::Domain).sensitive(),
    of::<PublicFolderAdd>().post("/public-folders", AccountsWrite, Level::Tenant),
    of::<PublicFolderDelete>().delete("/public-folders/{folder}", AccountsWrite, Level::Tenant),
    of::<PublicFolderList>().get("/public-folders", AccountsRead, Level::Tenant),
    of::<DirectoryStatus>().on_leader().get("/directories", ServerRead, Level::Server),
    of::<DirectorySync>().on_leader().post("/directory-syncs", ServerWrite, Level::Server),
    of::<DirectoryTest>().get("/directory-entries/{user}", ServerWrite, Level::Server),
    of::<DirectoryRelease>().post("/accounts/{address}/release", AccountsWrite, Level::Tenant),
    // Rules of an organisation: second factor, self-service, signature and profiles
    of::<FactorShow>().get("/second-factor", AccountsRead, Level::Tenant),
    of::<FactorList>().get("/second-factor/accounts", AccountsRead, Level::Tenant),
    of::<FactorRequire>().put("/second-factor", AccountsWrite, Level::Tenant).sensitive(),
    of::<FactorRemind>().post("/second-factor/reminders", AccountsWrite, Level::Tenant),
    of::<FactorLift>().delete("/second-factor", AccountsWrite, Level::Tenant).sensitive(),
    of::<FactorExempt>().put("/accounts/{address}/second-factor-exemption", AccountsWrite, Level::Tenant).sensitive(),
    of::<FactorInclude>().delete("/accounts/{address}/second-factor-exemption", AccountsWrite, Level::Tenant),
    of::<SelfServiceShow>().get("/self-service", AccountsRead, Level::Tenant),
    of::<SelfServiceSet>().patch("/self-service", AccountsWrite, Level::Tenant).sensitive(),
    of::<SignatureShow>().get("/signature", AccountsRead, Level::Tenant),
    of::<SignatureSet>().put("/signature", AccountsWrite, Level::Tenant),
    of::<SignatureRemove>().delete("/signature", AccountsWrite, Level::Tenant),
    of::<SignaturePreview>().post("/accounts/{address}/signature-preview", AccountsRead, Level::Tenant),
    of::<AccountSignature>().get("/accounts/{address}/signature", AccountsRead, Level::Account),
    of::<ProfileShow>().get("/accounts/{address}/profile", AccountsRead, Level::Account),
    of::<ProfileSet>().patch("/accounts/{address}/profile", AccountsWrite, Level::Domain),
    of::<ProfilePersonal>().patch("/accounts/{address}/profile/personal", MailWrite, Level::Account),

    // Allowed and denied senders
    of::<SenderAllow>().post("/senders/{sender}/allow", DomainsWrite, Level::Tenant),
    of::<SenderDeny>().post("/senders/{sender}/deny", DomainsWrite, Level::Tenant),
    of::<SenderList>().get("/senders", DomainsRead, Level::Tenant),
    of::<SenderRemove>().delete("/senders/{sender}", DomainsWrite, Level::Tenant),
    of::<AccountSenderAllow>().post("/accounts/{address}/senders/{sender}/allow", MailWrite, Level::Account),
    of::<AccountSenderDeny>().post("/accounts/{address}/senders/{sender}/deny", MailWrite, Level::Account),
    of::<AccountSenderList>().get("/accounts/{address}/senders", MailRead, Level::Account),
    of::<AccountSenderRemove>().delete("/accounts/{address}/senders/{sender}", MailWrite, Level::Account),
    of::<people::openpgp_keys::OpenPgpPublish>().post("/accounts/{address}/openpgp-keys", MailWrite, Level::Account).sensitive(),
    of::<people::openpgp_keys::OpenPgpList>().get("/accounts/{address}/openpgp-keys", MailRead, Level::Account),
    of::<people::openpgp_keys::OpenPgpRemove>().delete("/accounts/{address}/openpgp-keys/{fingerprint}", MailWrite, Level::Account),
    // Masked addresses. To manage its own masks, an account needs the scope masks:write instead of the accounts scopes.
    of::<directory::masks::operations::MaskAdd>().post("/accounts/{address}/masks", AccountsWrite, Level::Account),
    of::<directory::masks::operations::MaskList>().get("/accounts/{address}/masks", AccountsRead, Level::Account),
    of::<directory::masks::operations::MaskShow>().get("/accounts/{address}/masks/{mask}", AccountsRead, Level::Account),
    of::<directory::masks::operations::MaskSenders>().get("/accounts/{address}/masks/{mask}/senders", MailRead, Level::Account),
    of::<directory::masks::operations::MaskSet>().patch("/accounts/{address}/masks/{mask}", AccountsWrite, Level::Account),
    of::<directory::masks::operations::MaskBlock>().post("/accounts/{address}/masks/{mask}/block", AccountsWrite, Level::Account),
    of::<directory::masks::operations::MaskUnblock>().post("/accounts/{address}/masks/{mask}/unblock", AccountsWrite, Level::Account),
    of::<directory::masks::operations::MaskDelete>().delete("/accounts/{address}/masks/{mask}", AccountsWrite, Level::Account),
    // Personal data, retention and the archive
    of::<crate::export::AccountExport>(),
    of::<crate::export::AccountDownload>().get("/accounts/{address}/export.zip", MailRead, Level::Account).produces("application/zip"),
    of::<AccountErase>().on_leader().post("/accounts/{address}/erase", AccountsWrite, Level::Tenant),
    of::<AccountErasures>().get("/account-erasures", AuditRead, Level::Tenant),
    of::<RetentionShow>().get("/retention", AuditRead, Level::Tenant),
    of::<RetentionSet>().put("/retention/folders/{folder}", ArchiveWrite, Level::Tenant),
    of::<RetentionRemove>().delete("/retention/folders/{folder}", ArchiveWrite, Level::Tenant),
    of::<ArchiveKeep>().put("/retention/archive", ArchiveWrite, Level::Tenant),
    of::<ArchiveStop>().delete("/retention/archive", ArchiveWrite, Level::Tenant),
    of::<ArchiveCopy>().put("/retention/copies", ArchiveWrite, Level::Tenant).sensitive(),
    of::<ArchiveSearch>().post("/archive/search", ArchiveRead, Level::Tenant),
    of::<ArchiveExport>(),
    of::<ArchiveDownload>().get("/archive.zip", ArchiveRead, Level::Tenant).produces("application/zip"),
    of::<HoldAdd>().post("/holds", ArchiveWrite, Level::Tenant),
    of::<HoldList>().get("/holds", AuditRead, Level::Tenant),
    of::<HoldRelease>().delete("/holds/{name}", ArchiveWrite, Level::Tenant),
    // Roles, tokens and web sessions
    of::<RoleList>().get("/roles", AccountsRead, Level::Domain),
    of::<RoleSet>().put("/accounts/{address}/role", RolesWrite, Level::Domain).sensitive(),
    of::<TokenAdd>().post("/tokens", TokensWrite, Level::Account).sensitive(),
    of::<TokenDelete>().delete("/tokens/{id}", TokensWrite, Level::Account),
    of::<TokenList>().get("/tokens", TokensRead, Level::Account),
    of::<MailAccessList>().get("/accounts/{address}/mail-access", TokensRead, Level::Account),
    of::<TotpReset>().delete("/accounts/{address}/totp", PasswordsWrite, Level::Domain).sensitive_by(takes_over_account),
    of::<WebLink>(),
    of::<WebSessionEnd>().delete("/sessions/{id}", TokensWrite, Level::Account),
    of::<WebSessionList>().get("/sessions", TokensRead, Level::Account),
    of::<SessionPolicyShow>().get("/session-policy", AccountsRead, Level::Tenant),
    of::<SessionPolicySet>().put("/session-policy", AccountsWrite, Level::Tenant).sensitive(),
    // Sieve scripts and rules
    of::<SieveList>().get("/accounts/{address}/scripts", MailRead, Level::Account),
    of::<SieveShow>().get("/accounts/{address}/scripts/{name}", MailRead, Level::Account),
    of::<SievePut>().put("/accounts/{address}/scripts/{name}", MailWrite, Level::Account).sensitive(),
    of::<SieveDelete>().delete("/accounts/{address}/scripts/{name}", MailWrite, Level::Account),
    of::<SieveRename>().post("/accounts/{address}/scripts/{name}/rename", MailWrite, Level::Account).sensitive(),
    of::<SieveCheck>().post("/accounts/{address}/script-check", MailRead, Level::Account),
    of::<SieveActivate>().put("/accounts/{address}/active-script", MailWrite, Level::Account).sensitive(),
    of::<SieveDeactivate>().delete("/accounts/{address}/active-script", MailWrite, Level::Account),
    of::<GlobalScriptList>().get("/global-scripts", ServerRead, Level::Server),
    of::<GlobalScriptShow>().get("/global-scripts/{name}", ServerRead, Level::Server),
    of::<GlobalScriptPut>().put("/global-scripts/{name}", ServerWrite, Level::Server).sensitive(),
    of::<GlobalScriptDelete>().delete("/global-scripts/{name}", ServerWrite, Level::Server),
    of::<RuleList>().get("/accounts/{address}/rules", MailRead, Level::Account),
    of::<RuleAdd>().post("/accounts/{address}/rules", MailWrite, Level::Account),
    of::<RuleDelete>().delete("/accounts/{address}/rules/{rule}", MailWrite, Level::Account),
    of::<VacationShow>().get("/accounts/{address}/vacation", MailRead, Level::Account),
    of::<VacationSet>().put("/accounts/{address}/vacation", MailWrite, Level::Account),
    of::<VacationOff>().delete("/accounts/{address}/vacation", MailWrite, Level::Account),
    of::<ForwardingShow>().get("/accounts/{address}/forwarding", MailRead, Level::Account),
    of::<ForwardingSet>().put("/accounts/{address}/forwarding", MailWrite, Level::Account).sensitive(),
    of::<ForwardingOff>().delete("/accounts/{address}/forwarding", MailWrite, Level::Account),
    // The spam filter
    of::<spam::FilterExplain>(),
    of::<spam::FilterLearn>(),
    of::<spam::FilterScore>(),
    of::<spam::FilterSignals>(),
    of::<spam::FilterTrain>().post("/accounts/{address}/filter/train", ServerWrite, Level::Server),
    of::<spam::FilterServerForget>().delete("/filter", ServerWrite, Level::Server),
    of::<spam::FilterServerShow>(),
    of::<spam::FilterShow>().get("/accounts/{address}/filter", AccountsRead, Level::Account),
    of::<spam::FilterForget>().delete("/accounts/{address}/filter", MailWrite, Level::Account),
    of::<spam::FilterShare>().put("/accounts/{address}/filter/sharing", MailWrite, Level::Account),
    of::<spam::FilterUnshare>().delete("/accounts/{address}/filter/sharing", MailWrite, Level::Account),
    of::<spam::MailExplain>().get("/accounts/{address}/messages/{id}/verdict", MailRead, Level::Account),
    // The quarantine
    of::<people::quarantine::QuarantineList>().get("/quarantine", TrailsRead, Level::Tenant),
    of::<people::quarantine::QuarantineShow>().get("/quarantine/{message}", MailRead, Level::Tenant),
    of::<people::quarantine::QuarantineDigest>().post("/quarantine-digests", ServerWrite, Level::Server),
    of::<people::quarantine::MailQuarantine>().get("/accounts/{address}/quarantine", MailRead, Level::Account),
    of::<people::quarantine::MailRelease>().post("/accounts/{address}/quarantine/{message}/release", MailWrite, Level::Account),
    // Mailboxes
    of::<MailboxList>(),
    of::<MailboxCheck>(),
    of::<indexer::MailboxReindex>().post("/accounts/{address}/reindex", ServerWrite, Level::Server),
    of::<MailboxExport>(),
    of::<ImportImap>(),
    of::<ImportMaildir>(),
    of::<ImportMbox>(),
    of::<Import>().with_input(),
    of::<MirrorContents>(),
    of::<MirrorCopy>().with_input(),
    of::<MirrorFinish>(),
    of::<MirrorList>(),
    of::<MirrorMessage>(),
    of::<refusals::MirrorWatch>().with_input(),
    // Mail of an account
    of::<mail_api::MailMailboxes>().get("/accounts/{address}/mailboxes", MailRead, Level::Account).for_restricted(),
    of::<mail_api::MailList>().get("/accounts/{address}/messages", MailRead, Level::Account).for_restricted(),
    of::<mail_api::MailSearch>().get("/accounts/{address}/mail-search", MailRead, Level::Account).for_restricted(),
    of::<mail_api::MailThread>().get("/accounts/{address}/threads/{email}", MailRead, Level::Account).for_restricted(),
    of::<mail_api::MailShow>().get("/accounts/{address}/messages/{id}", MailRead, Level::Account).for_restricted(),
    of::<mail_api::MailRaw>().get("/accounts/{address}/messages/{id}/raw", MailRead, Level::Account).produces("message/rfc822").for_restricted(),
    of::<mail_api::MailPart>().get("/accounts/{address}/messages/{id}/parts/{part}", MailRead, Level::Account).produces("application/octet-stream").for_restricted(),
    of::<MailArchive>().get("/accounts/{address}/mail.zip", MailRead, Level::Account).produces("application/zip"),
    of::<MailImport>().post("/accounts/{address}/imap-import", MailWrite, Level::Account),
    of::<fetching::operations::FetchAdd>().post("/accounts/{address}/connected-accounts", MailWrite, Level::Account).sensitive(),
    of::<fetching::operations::FetchList>().get("/accounts/{address}/connected-accounts", MailRead, Level::Account),
    of::<fetching::operations::FetchSet>().patch("/accounts/{address}/connected-accounts/{source}", MailWrite, Level::Account).sensitive_by(deletes_at_provider),
    of::<fetching::operations::FetchPause>().post("/accounts/{address}/connected-accounts/{source}/pause", MailWrite, Level::Account),
    of::<fetching::operations::FetchResume>().post("/accounts/{address}/connected-accounts/{source}/resume", MailWrite, Level::Account).sensitive(),
    of::<fetching::operations::FetchDelete>().delete("/accounts/{address}/connected-accounts/{source}", MailWrite, Level::Account),
    of::<mail_api::MailFlag>().patch("/accounts/{address}/messages/{id}/flags", MailWrite, Level::Account).for_restricted(),
    of::<mail_api::MailMove>().post("/accounts/{address}/messages/{id}/move", MailWrite, Level::Account).for_restricted(),
    of::<mail_api::MailDelete>().delete("/accounts/{address}/messages/{id}", MailWrite, Level::Account).for_restricted(),
    of::<mail_api::MailDraft>().post("/accounts/{address}/drafts", MailWrite, Level::Account).for_restricted(),
    of::<mail_api::MailSend>().post("/accounts/{address}/messages", MailSend, Level::Account).for_restricted(),
    of::<mail_api::MailSendRaw>().post("/accounts/{address}/raw-messages", MailSend, Level::Account).consumes("message/rfc822").for_restricted(),
    // AI assistants
    of::<mail_api::AssistantStatus>().get("/accounts/{address}/assistant-status", AccountsRead, Level::Account),
    of::<mail_api::AssistantReadList>().get("/accounts/{address}/assistant-reads", MailRead, Level::Account),
    // Calendars, contacts, tasks and devices
    of::<ListCollections>().get("/accounts/{address}/collections", MailRead, Level::Account).for_restricted(),
    of::<CollectionAdd>().post("/accounts/{address}/collections", MailWrite, Level::Account),
    of::<EditCollection>().patch("/accounts/{address}/collections/{collection}", MailWrite, Level::Account),
    of::<CollectionDelete>().delete("/accounts/{address}/collections/{collection}", MailWrite, Level::Account),
    of::<CollectionShare>().put("/accounts/{address}/collections/{collection}/shares/{user}", MailWrite, Level::Account),
    of::<CollectionPublish>().put("/accounts/{address}/collections/{collection}/link", MailWrite, Level::Account),
    of::<CollectionUnpublish>().delete("/accounts/{address}/collections/{collection}/link", MailWrite, Level::Account),
    of::<CollectionDownload>().get("/accounts/{address}/collections/{collection}/content", MailRead, Level::Account).produces("application/octet-stream"),
    of::<CollectionUpload>().post("/accounts/{address}/collections/{collection}/content", MailWrite, Level::Account).consumes("application/octet-stream"),
    of::<CollectionSubscribe>().post("/accounts/{address}/calendar-subscriptions", MailWrite, Level::Account),
    of::<CollectionRefresh>().post("/accounts/{address}/collections/{collection}/refresh", MailWrite, Level::Account),
    of::<ItemDownload>().get("/accounts/{address}/items/{item}", MailRead, Level::Account).produces("application/octet-stream"),
    of::<ItemRestore>().post("/accounts/{address}/collections/{collection}/restore", MailWrite, Level::Account).consumes("application/octet-stream"),
    of::<CollectionExport>(),
    of::<ImportItemFile>(),
    of::<ImportDav>().post("/accounts/{address}/dav-import", MailWrite, Level::Account),
    of::<EventList>().get("/accounts/{address}/events", MailRead, Level::Account).for_restricted(),
    of::<EventAdd>().post("/accounts/{address}/events", MailWrite, Level::Account).for_restricted(),
    of::<EventShow>().get("/accounts/{address}/events/{event}", MailRead, Level::Account).for_restricted(),
    of::<EventChange>().patch("/accounts/{address}/events/{event}", MailWrite, Level::Account).for_restricted(),
    of::<EventDelete>().delete("/accounts/{address}/events/{event}", MailWrite, Level::Account).for_restricted(),
    of::<EventAnswer>().post("/accounts/{address}/events/{event}/answer", MailWrite, Level::Account),
    of::<EventAttachment>().get("/accounts/{address}/events/{event}/attachments/{number}", MailRead, Level::Account).produces("application/octet-stream").for_restricted(),
    of::<EventBusy>().get("/accounts/{address}/free-busy", MailRead, Level::Account).for_restricted(),
    of::<ContactList>().get("/accounts/{address}/contacts", MailRead, Level::Account).for_restricted(),
    of::<ContactBirthdays>().get("/accounts/{address}/birthdays", MailRead, Level::Account),
    of::<ContactAdd>().post("/accounts/{address}/contacts", MailWrite, Level::Account).for_restricted(),
    of::<ContactShow>().get("/accounts/{address}/contacts/{contact}", MailRead, Level::Account).for_restricted(),
    of::<ContactChange>().patch("/accounts/{address}/contacts/{contact}", MailWrite, Level::Account).for_restricted(),
    of::<ContactDelete>().delete("/accounts/{address}/contacts/{contact}", MailWrite, Level::Account).for_restricted(),
    of::<ListTasks>().get("/accounts/{address}/tasks", MailRead, Level::Account).for_restricted(),
    of::<TaskAdd>().post("/accounts/{address}/tasks", MailWrite, Level::Account).for_restricted(),
    of::<TaskChange>().patch("/accounts/{address}/tasks/{task}", MailWrite, Level::Account).for_restricted(),
    of::<TaskDelete>().delete("/accounts/{address}/tasks/{task}", MailWrite, Level::Account).for_restricted(),
    of::<DeviceList>().get("/accounts/{address}/devices", AccountsRead, Level::Account),
    of::<DeviceBlock>().post("/accounts/{address}/devices/{device}/block", PasswordsWrite, Level::Account),
    of::<DeviceUnblock>().post("/accounts/{address}/devices/{device}/unblock", PasswordsWrite, Level::Account),
    of::<DeviceWipe>().post("/accounts/{address}/devices/{device}/wipe", PasswordsWrite, Level::Account),
    of::<DeviceRemove>().delete("/accounts/{address}/devices/{device}", PasswordsWrite, Level::Account),
    of::<ResourceList>().get("/resources", AccountsRead, Level::Domain),
    of::<ResourceSet>().put("/accounts/{address}/resource", AccountsWrite, Level::Domain),
    // Domains, aliases and tenants
    of::<secrets::SecretList>().get("/secrets", ServerRead, Level::Server),
    of::<acme::CertificateList>().on_leader().get("/certificates", ServerRead, Level::Server),
    of::<acme::CertificateRenew>().on_leader().post("/certificates/{name}/renew", ServerWrite, Level::Server),
    of::<acme::CertificateRollKey>().on_leader().post("/certificates/{name}/roll-key", ServerWrite, Level::Server),
    of::<DomainAdd>().post("/domains", DomainsWrite, Level::Tenant),
    of::<DomainAlias>().put("/domains/{domain}/alias", DomainsWrite, Level::Tenant).sensitive(),
    of::<DomainRecipients>().put("/domains/{domain}/recipients", AccountsWrite, Level::Domain),
    of::<DomainCatchAll>().put("/domains/{domain}/catch-all", DomainsWrite, Level::Domain).sensitive(),
    of::<zones::DomainCheck>().get("/domains/{domain}/dns", DomainsRead, Level::Domain),
    of::<DomainDelete>().delete("/domains/{domain}", DomainsWrite, Level::Tenant),
    of::<zones::DomainDns>().get("/domains/{domain}/zone", DomainsRead, Level::Domain),
    of::<zones::DomainEnforce>().post("/domains/{domain}/enforce", DomainsWrite, Level::Domain),
    of::<zones::DomainPublish>().on_leader().post("/domains/{domain}/publish", ServerWrite, Level::Server).sensitive(),
    of::<zones::DomainRelease>().on_leader().post("/domains/{domain}/release", ServerWrite, Level::Server),
    of::<DomainKeyAdd>().post("/domains/{domain}/keys", DomainsWrite, Level::Domain),
    of::<DomainKeyImport>().post("/domains/{domain}/keys/import", DomainsWrite, Level::Domain).sensitive(),
    of::<DomainKeyList>().get("/domains/{domain}/keys", DomainsRead, Level::Domain),
    of::<DomainKeyRetire>().post("/domains/{domain}/keys/retire", DomainsWrite, Level::Domain),
    of::<DomainList>().get("/domains", DomainsRead, Level::Domain),
    of::<DomainShow>().get("/domains/{domain}", DomainsRead, Level::Domain),
    of::<DomainPending>().get("/pending-domains", DomainsRead, Level::Tenant),
    of::<DomainVerify>().post("/pending-domains/{domain}/verify", DomainsWrite, Level::Tenant),
    of::<DomainWithdraw>().delete("/pending-domains/{domain}", DomainsWrite, Level::Tenant),
    of::<BrandingSet>().patch("/domains/{domain}/branding", DomainsWrite, Level::Domain),
    of::<BrandingShow>().get("/domains/{domain}/branding", DomainsRead, Level::Domain),
    of::<LogoRemove>().delete("/domains/{domain}/logo", DomainsWrite, Level::Domain),
    of::<LogoSet>().put("/domains/{domain}/logo", DomainsWrite, Level::Domain),
    of::<LogoShow>().get("/domains/{domain}/logo", DomainsRead, Level::Domain).produces("image/png"),
    of::<DmarcReports>().get("/domains/{domain}/dmarc-reports", DomainsRead, Level::Domain),
    of::<TlsReports>().get("/domains/{domain}/tls-reports", DomainsRead, Level::Domain),
    of::<ProxyConfig>().get("/proxies/{proxy}", ServerRead, Level::Server),
    of::<AliasAdd>().post("/aliases", AccountsWrite, Level::Domain).sensitive(),
    of::<AliasSet>().put("/aliases/{address}", AccountsWrite, Level::Domain).sensitive(),
    of::<AliasMemberAdd>().post("/aliases/{address}/add-members", AccountsWrite, Level::Domain).sensitive(),
    of::<AliasMemberRemove>().post("/aliases/{address}/remove-members", AccountsWrite, Level::Domain),
    of::<AliasDelete>().delete("/aliases/{address}", AccountsWrite, Level::Domain),
    of::<AliasList>().get("/aliases", AccountsRead, Level::Domain),
    of::<AliasShow>().get("/aliases/{address}", AccountsRead, Level::Domain),
    of::<MailingListAdd>().post("/lists", AccountsWrite, Level::Domain).sensitive(),
    of::<MailingListApprove>().post("/lists/{address}/held/{message}/approve", AccountsWrite, Level::Domain),
    of::<MailingListDelete>().delete("/lists/{address}", AccountsWrite, Level::Domain),
    of::<MailingListHeld>().get("/lists/{address}/held", TrailsRead, Level::Domain),
    of::<MailingListList>().get("/lists", AccountsRead, Level::Domain),
    of::<MailingListReject>().post("/lists/{address}/held/{message}/reject", AccountsWrite, Level::Domain),
    of::<MailingListSet>().patch("/lists/{address}", AccountsWrite, Level::Domain),
    of::<MailingListShow>().get("/lists/{address}", AccountsRead, Level::Domain),
    of::<ListMemberAdd>().post("/lists/{address}/members", AccountsWrite, Level::Domain).sensitive(),
    of::<ListMemberList>().get("/lists/{address}/members", AccountsRead, Level::Domain),
    of::<ListMemberRemove>().delete("/lists/{address}/members/{member}", AccountsWrite, Level::Domain),
    of::<TenantAdd>().post("/tenants", TenantsWrite, Level::Server),
    of::<TenantDelete>().delete("/tenants/{tenant}", TenantsWrite, Level::Server),
    of::<TenantLimit>().patch("/tenants/{tenant}", TenantsWrite, Level::Server),
    of::<TenantList>().get("/tenants", TenantsRead, Level::Tenant),
    of::<TenantMove>().post("/tenants/{tenant}/move", ServerWrite, Level::Server),
    of::<TenantShow>().get("/tenants/{tenant}", TenantsRead, Level::Tenant),
    of::<TenantRestrict>().post("/tenants/{tenant}/restrict", TenantsWrite, Level::Server),
    of::<TenantSuspend>().post("/tenants/{tenant}/suspend", TenantsWrite, Level::Server),
    of::<TenantResume>().post("/tenants/{tenant}/resume", TenantsWrite, Level::Server),
    of::<TenantRestore>().post("/tenants/{tenant}/restore", TenantsWrite, Level::Server).sensitive(),
    of::<TenantErase>().on_leader().post("/tenants/{tenant}/erase", TenantsWrite, Level::Server),
    of::<TenantErasures>().get("/erasures", TenantsRead, Level::Server),
    of::<TenantUsage>().get("/tenants/{tenant}/usage", TenantsRead, Level::Tenant),
    of::<TenantUsageCsv>().get("/tenants/{tenant}/usage.csv", TenantsRead, Level::Tenant).produces("text/csv"),
    of::<sender_checks::policy::InboundPolicyShow>().get("/tenants/{tenant}/inbound-policy", TenantsRead, Level::Tenant),
    of::<sender_checks::policy::InboundPolicySet>().put("/tenants/{tenant}/inbound-policy", DomainsWrite, Level::Tenant),
    of::<TierList>().get("/tiers", TenantsRead, Level::Tenant),
    // Queue and message trace
    of::<QueueBounce>().post("/queue/bounce", QueueWrite, Level::Tenant),
    of::<QueueDelete>().post("/queue/delete", QueueWrite, Level::Tenant),
    of::<QueueDomains>().on_leader().get("/queue/domains", QueueRead, Level::Tenant),
    of::<queue::admin::export::QueueExport>(),
    of::<QueueHold>().post("/queue/hold", QueueWrite, Level::Tenant),
    of::<queue::admin::import::QueueImport>().with_input(),
    of::<QueueList>().get("/queue", QueueRead, Level::Tenant),
    of::<QueueRelease>().on_leader().post("/queue/release", QueueWrite, Level::Tenant),
    of::<QueueReroute>().post("/queue/reroute", QueueWrite, Level::Server).sensitive(),
    of::<QueueRetry>().post("/queue/retry", QueueWrite, Level::Tenant),
    of::<QueueShow>().get("/queue/{message}", QueueRead, Level::Tenant),
    of::<QueueWhy>().on_leader().get("/queue/{message}/why", QueueRead, Level::Tenant),
    of::<SuppressionAdd>().post("/suppressions", QueueWrite, Level::Tenant),
    of::<SuppressionDelete>().delete("/suppressions/{address}", QueueWrite, Level::Tenant),
    of::<SuppressionList>().get("/suppressions", QueueRead, Level::Tenant),
    of::<Trace>().on_leader(),
    of::<TraceImap>(),
    of::<TraceManageSieve>(),
    of::<TracePop3>(),
    of::<TraceSmtp>(),
    of::<trail::Find>().get("/messages", TrailsRead, Level::Domain),
    of::<refusals::RefusalList>().get("/refusals", TrailsRead, Level::Domain),
    of::<trail::Trail>().on_leader().get("/messages/{message}/trail", TrailsRead, Level::Domain),
    of::<WhatIf>(),
    // Webhooks
    of::<WebhookAdd>().post("/webhooks", WebhooksWrite, Level::Tenant).sensitive(),
    of::<WebhookAttempts>().get("/webhooks/{id}/attempts", WebhooksRead, Level::Tenant),
    of::<WebhookChange>().patch("/webhooks/{id}", WebhooksWrite, Level::Tenant).sensitive(),
    of::<WebhookDelete>().delete("/webhooks/{id}", WebhooksWrite, Level::Tenant),
    of::<WebhookList>().get("/webhooks", WebhooksRead, Level::Tenant),
    of::<WebhookReplay>().post("/webhooks/{id}/replay", WebhooksWrite, Level::Tenant),
    of::<WebhookRotate>().post("/webhooks/{id}/rotate", WebhooksWrite, Level::Tenant).sensitive(),
    of::<WebhookShow>().get("/webhooks/{id}", WebhooksRead, Level::Tenant),
    of::<WebhookTest>().post("/webhooks/{id}/test", WebhooksWrite, Level::Tenant),
    // Sessions and bans
    of::<Who>().get("/connections", ServerRead, Level::Server),
    of::<Kick>().delete("/connections/{session}", ServerWrite, Level::Server),
    of::<BanAdd>().post("/bans", ServerWrite, Level::Server),
    of::<BanList>().get("/bans", ServerRead, Level::Server),
    of::<BanRemove>().delete("/bans/{network}", ServerWrite, Level::Server),
    // Server
    of::<Status>().get("/status", ServerRead, Level::Server),
    of::<alerts::Today>().get("/today", TrailsRead, Level::Tenant),
    of::<alerts::CheckRoutine>().post("/today/checks", ServerWrite, Level::Server),
    of::<Top>(),
    of::<Reload>().post("/reload", ServerWrite, Level::Server),
    of::<SettingList>().get("/settings", ServerRead, Level::Server),
    of::<SettingSet>().put("/settings/{name}", ServerWrite, Level::Server).sensitive(),
    of::<SettingReset>().delete("/settings/{name}", ServerWrite, Level::Server).sensitive(),
    of::<LogLevelSet>().post("/log-levels", ServerWrite, Level::Server),
    of::<LogList>().get("/log-levels", ServerRead, Level::Server),
    of::<ClockStatus>().get("/clock", ServerRead, Level::Server),
    of::<ClockAccept>().post("/clock/accept", ServerWrite, Level::Server),
    of::<AuditList>().get("/audit", AuditRead, Level::Tenant),
    of::<AuditShow>().get("/audit/{receipt}", AuditRead, Level::Tenant),
    of::<Complete>(),
    // Alerts
    of::<AlertList>().on_leader().get("/alerts", ServerRead, Level::Server),
    of::<AlertRules>().get("/alerts/rules", ServerRead, Level::Server),
    of::<AlertSilenceAdd>().post("/alerts/silences", ServerWrite, Level::Server),
    of::<AlertUnsilence>().delete("/alerts/silences/{alert}", ServerWrite, Level::Server),
    of::<AlertTest>().post("/alerts/receivers/{receiver}/test", ServerWrite, Level::Server),
    // Store
    of::<BackupTake>().post("/store/backups", ServerWrite, Level::Server),
    of::<BackupList>().get("/store/backups", ServerWrite, Level::Server),
    of::<BackupVerify>(),
    of::<CheckStore>().post("/store/check", ServerWrite, Level::Server),
    of::<SpaceShow>().get("/store", ServerRead, Level::Server),
    of::<SpaceDeleted>().get("/store/deleted", ServerRead, Level::Server),
    of::<SpaceReclaim>().post("/store/reclaim", ServerWrite, Level::Server),
    of::<BucketStatus>().get("/store/bucket", ServerRead, Level::Server),
    // `bucket clean` has no REST route, because it can delete the mail of another store that uses the same bucket.
    of::<BucketClean>(),
    of::<otlp::OtlpStatus>().on_leader().get("/otlp", ServerRead, Level::Server),
    of::<EncryptionStatus>().get("/store/encryption", ServerRead, Level::Server),
    // The next five operations have no REST route, because they handle the encryption keys for all mail.
    of::<EncryptionEnable>(),
    of::<EncryptionExtend>(),
    of::<EncryptionRotate>(),
    of::<EncryptionRecover>(),
    of::<EncryptionRecoveryKey>(),
    of::<MaintenanceShow>().get("/store/maintenance", ServerRead, Level::Server),
    of::<MaintenanceEnd>().delete("/store/maintenance", ServerWrite, Level::Server),
    // Edges. Adding one has no REST route, because an edge can read mail that is sent without TLS.
    of::<edge::EdgeList>().get("/edges", ServerRead, Level::Server),
    of::<edge::EdgeAdd>(),
    of::<edge::EdgeRemove>(),
    // Cluster. Changes of membership have no REST route, because whoever can add a node can read all mail.
    of::<ClusterStatus>().get("/cluster", ServerRead, Level::Server),
    of::<ClusterVerify>().post("/cluster/verify", ServerWrite, Level::Server),
    of::<ClusterRebuild>().post("/cluster/rebuild", ServerWrite, Level::Server),
    of::<ClusterHandover>().post("/cluster/handover", ServerWrite, Level::Server),
    of::<ClusterDrain>().post("/cluster/drain", ServerWrite, Level::Server),
    of::<ClusterResume>().post("/cluster/resume", ServerWrite, Level::Server),
    of::<ClusterInit>(),
    of::<ClusterToken>(),
    of::<ClusterJoin>(),
    of::<ClusterRemove>(),
    of::<ClusterLeave>(),
    of::<ShardList>().get("/shards", ServerRead, Level::Server),
    of::<ShardShow>().get("/shards/{shard}/tenants", ServerRead, Level::Server),
    // Actors
    of::<Tree>().get("/actors", ServerRead, Level::Server),
    of::<ActorShow>().get("/actors/{path}", ServerRead, Level::Server),
    of::<ActorSuspend>().post("/actors/{path}/suspend", ServerWrite, Level::Server),
    of::<ActorResume>().post("/actors/{path}/resume", ServerWrite, Level::Server),
    of::<ActorRestart>().post("/actors/{path}/restart", ServerWrite, Level::Server),
    of::<ActorKill>().post("/actors/{path}/kill", ServerWrite, Level::Server),
    of::<Stuck>().get("/stuck-actors", ServerRead, Level::Server),
    of::<CrashList>().get("/crashes", ServerRead, Level::Server),
    of::<CrashShow>().get("/crashes/{crash}", ServerRead, Level::Server),
];

/// Name prefixes of the operations that show private data. When an administrator runs one, it is always recorded in the audit log.
const PRIVATE: [&str; 7] = [
    "mail ",
    "quarantine show",
    "filter explain",
    "collection list",
    "event ",
    "contact ",
    "task ",
];

/// Whether an operation shows private data, and is therefore recorded in the audit log even if it only reads.
#[must_use]
pub fn is_private(operation: &str) -> bool {
    PRIVATE.iter().any(|group| operation.starts_with(group))
}

fn find(name: &str) -> Option<&'static Registered> {
    OPERATIONS.iter().find(|known| known.command.spec.name == name)
}

/// Finds an operation by name, or returns a usage error.
fn named(name: &str) -> Result<&'static Registered, Problem> {
    find(name).ok_or_else(|| Problem::usage(format!("there is no operation {name:?}")))
}

/// Whether the request field `name` of an operation holds long content, such as a Sieve script.
pub(crate) fn is_content(operation: &str, name: &str) -> bool {
    let mut fields = find(operation)
        .into_iter()
        .flat_map(|operation| operation.command.fields());
    fields.any(|field| field.name == name && field.has_format(operation_schema::command::TEXT))
}

/// Whether the request of an operation is followed by [`Input`].
#[must_use]
pub fn has_input(operation: &str) -> bool {
    find(operation).is_some_and(Registered::has_input)
}

/// Runs a request. The role, the state of the server and the password are checked here, for all operations.
pub async fn execute(
    context: &AdminContext,
    caller: Caller,
    request: Request,
    output: &Output,
) -> End<JsonAnswer> {
    execute_with_input(context, caller, request, None, output).await
}

/// Like [`execute`], for an operation whose request may be followed by [a stream of input](has_input).
pub async fn execute_with_input(
    context: &AdminContext,
    caller: Caller,
    request: Request,
    input: Option<Input>,
    output: &Output,
) -> End<JsonAnswer> {
    run(context, caller, request, input, output)
        .await
        .unwrap_or_else(End::from)
}

async fn run(
    context: &AdminContext,
    caller: Caller,
    mut request: Request,
    input: Option<Input>,
    output: &Output,
) -> Result<End<JsonAnswer>, Problem> {
    let name = &request.operation;
    let operation = named(name)?;
    let command = operation.command;
    let spec = command.spec;

    if caller.role < spec.role {
        return Err(Problem::not_allowed(format!("{name} is only for administrators")));
    }
    if spec.server == Server::Running {
        context.running()?;
    }

    // A read-only operation ignores `--dry-run`.
    request.dry_run &= spec.effect != Effect::Reads;
    // A required password or other secret may be missing only in a dry run.
    if let Some(field) = command.secret_for(&request.request) {
        let secret = request.request.entry(&field.name).or_insert("".into());
        if *secret == "" && !request.dry_run {
            return Err(Problem::usage(format!("no {} was given", field.name)));
        }
    }

    let call = Call {
        bodies: input.map(Bodies::of_input),
        ..Call::of_request(&command, &request, caller, output.clone())
    };
    let running = match &request.node {
        Some(node) => {
            let node = member(context, node)?;
            let fields = request.request.clone();
            Box::pin(remote::run_on(node, context, &call, name, fields))
        }
        None => {
            crate::loading::wait_for_directory(context, name).await?;
            catch_up(context, name).await;
            operation.start(context, &call, &request.request)?
        }
    };

    // Private operations with a REST route do not audit themselves, because account owners use them too. So an administrator's access
    // is recorded here.
    if is_private(name)
        && let Some(route) = operation.route
        && let Some(Value::String(address)) = request.request.get("address")
    {
        let address = EmailAddress::parse_utf8(address)?;
        access::audit_mail_access(context, &call, name, &address, route.scope).await?;
    }

    let (exit, answer) = running.await?;
    Ok(End::of(exit, answer))
}

/// Runs an operation that another node of the cluster has forwarded. That node has already checked the caller's permissions.
///
/// # Errors
/// Returns the error of the operation, or fails if there is no operation with this name.
pub async fn execute_forwarded(
    context: &AdminContext,
    call: &Call,
    name: &str,
    request: &Map<String, Value>,
) -> OperationResult {
    crate::loading::wait_for_directory(context, name).await?;
    catch_up(context, name).await;
    named(name)?.start_here(context, call, request)?.await
}

/// The id of the node that `--node` names.
fn member(context: &AdminContext, name: &str) -> Result<NodeId, Problem> {
    let members = context.cluster_state(|state| state.members.clone());
    let members = members.ok_or_else(|| Problem::usage("--node needs a running member of a cluster"))?;

    match members.iter().find(|(_, known)| known == name) {
        Some((id, _)) => Ok(*id),
        None => Err(Problem::not_found(format!("there is no node {name:?}"))),
    }
}

/// Waits until this node has the cluster's latest changes, so that the operation does not read stale data. Without a leader there is
/// no wait, because administrators need the shell most then: operations read the local data, and the store refuses changes.
async fn catch_up(context: &AdminContext, operation: &str) {
    let expects_leader = context
        .cluster_state(|state| state.leader.is_some() || state.unready.is_none())
        .unwrap_or(false);
    if expects_leader
        && !matches!(operation, "cluster status" | "shard list")
        && let Ok(directory) = context.service::<Directory>()
        && let Err(why) = directory.catch_up().await
    {
        tracing::warn!(target: "angarium::shell", operation, %why, "the answer may be out of date");
    }
}

/// List values of a format that begin with this text, for completion
#[derive(Deserialize, JsonSchema)]
pub struct Complete {
    /// The format
    format: String,
    /// The text
    #[serde(default)]
    beginning: String,
}

/// For tab completion: each value format, and the operation whose first column lists the values of that format.
const SOURCES: [(&str, &str); 12] = [
    ("account", "account list"),
    ("actor", "tree"),
    ("alias", "alias list"),
    ("crash", "crash list"),
    ("domain", "domain list"),
    ("group", "group list"),
    ("list", "mailing-list list"),
    ("message", "queue list"),
    ("receipt", "audit list"),
    ("session", "who"),
    ("tenant", "tenant list"),
    ("tier", "tier list"),
];

impl Operation for Complete {
    const SPEC: Spec = Spec::read("complete").argument("beginning").hidden();
    type Answer = Vec<String>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Vec<String>, Problem> {
        /// The maximum number of completions in an answer.
        const MAX_VALUES: usize = 200;

        let Self { format, beginning } = self;
        let mut values: Vec<String> = if format == "listener" {
            context.config().listeners.keys().cloned().collect()
        } else if let Some((_, operation)) = SOURCES.iter().find(|(known, _)| *known == format) {
            let mut request = Map::new();
            if format == "actor" {
                // List only the direct children of the actor path that has been typed so far.
                let parent = beginning.rsplit_once('/').map_or("", |(parent, _)| parent);
                request.insert("path".to_owned(), format!("{parent}/").into());
                request.insert("depth".to_owned(), 1.into());
            }
            first_column(context, call, Request::new(operation, request)).await?
        } else {
            Vec::new()
        };

        values.retain(|value| value.starts_with(&beginning) && value != "/");
        values.truncate(MAX_VALUES);
        Ok(values)
    }
}

/// Runs an operation that returns a list, and returns the values of the list's first column.
async fn first_column(context: &AdminContext, call: &Call, request: Request) -> Result<Vec<String>, Problem> {
    let (output, mut parts) = Output::channel();
    let run = Box::pin(execute(context, call.caller.clone(), request, &output));

    // If the answer comes in several parts, the first part is enough for completion.
    let answer = tokio::select! {
        biased;
        Some(part) = parts.recv() => match serde_json::from_str(&part)? {
            Frame::Part(rows) => rows,
            Frame::Progress(_) | Frame::End(_) => Value::Null,
        },
        end = run => match end.answer {
            Some(answer) => serde_json::from_str(answer.get())?,
            None => return Ok(Vec::new()),
        },
    };

    // The rows are either the answer itself, or the field `items` of a page.
    let rows = answer.as_array().or_else(|| answer.get("items")?.as_array());
    let first = |row: &Value| row.as_object()?.values().next()?.as_str().map(str::to_owned);
    Ok(rows.into_iter().flatten().filter_map(first).collect())
}
