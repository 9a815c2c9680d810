// What a change has done, as a sentence for its toast. The sentence is chosen by the `code` of the receipt, and filled in with
// its `parameters`. A toast must never say more than has happened: where the server has only begun something, say "will".
import type { Answer, Operation } from './api';
import { dateTime, size } from './format';
import { locale, t } from './language';
import { ROLES } from './role-names';
import { sizeLimit } from './size-limit';

export interface Receipt {
  id: string;
  what: string;
  touches: number;
  undo?: string | null;
  /** A node of an older version sends no code and no parameters. */
  code?: string;
  parameters?: Record<string, unknown>;
}

/** The parameters of a receipt and its `touches`, ready for a message. A switch is 1 or 0, and a list is one text. */
type Facts = Record<string, string | number>;

type HasReceipt<A> = A extends { receipt?: infer R } ? (NonNullable<R> extends { what: string } ? true : never) : never;

/** The operations of the REST API that answer with a receipt. Undo can run them too, not only the forms. */
type Code = {
  [K in Exclude<Operation, `${string}_in_tenant`>]: true extends HasReceipt<Answer<K>> ? K : never;
}[Exclude<Operation, `${string}_in_tenant`>];

const SECONDS = { day: 86_400, hour: 3600, minute: 60, second: 1 };

/** 5400 is "1 hour 30 minutes". */
function lengthOfTime(seconds: string | number): string {
  const parts = [];
  let left = Number(seconds);
  for (const [unit, length] of Object.entries(SECONDS)) {
    const amount = Math.floor(left / length);
    if (amount) parts.push(amount.toLocaleString(locale, { style: 'unit', unit, unitDisplay: 'long' }));
    left %= length;
  }
  return parts.join(' ');
}

const withPeriod = (facts: Facts): Facts => ({ ...facts, period: lengthOfTime(facts.seconds) });
const withRole = (facts: Facts): Facts => ({ ...facts, role: ROLES[facts.role] ?? facts.role });
const withFolder = (facts: Facts): Facts =>
  facts.folder === '*' ? { ...facts, folder: t('all other folders') } : facts;
const withSize = (facts: Facts): Facts => ({ ...facts, size: size(Number(facts.size)) });
const withLimit = (facts: Facts): Facts => ({ ...facts, size: sizeLimit(Number(facts.size)) });
const withTime = (facts: Facts, name: string): Facts => ({ ...facts, time: dateTime(facts[name]) });

function accountLimit(facts: Facts): string {
  if ('size' in facts) {
    return 'messages' in facts
      ? t(
          '{address} can now store {size} in at most {messages, plural, one {# message} other {# messages}}.',
          withLimit(facts),
        )
      : t('{address} can now store {size}.', withLimit(facts));
  }
  return 'messages' in facts
    ? t('{address} can now store {messages, plural, one {# message} other {# messages}}.', facts)
    : t('{address} can now store any amount of mail.', facts);
}

function totpReset(facts: Facts): string {
  if (!facts.had_passkeys) return t('Removed the second factor of {address}.', facts);
  return facts.had_factor
    ? t('Removed the second factor and the passkeys of {address}.', facts)
    : t('Removed the passkeys of {address}.', facts);
}

function aliasTargets(facts: Facts): string {
  return facts.discard
    ? t('Mail for {address} is now discarded.', facts)
    : t('Mail for {address} now goes to {targets}.', facts);
}

function collectionShare(facts: Facts): string {
  if (facts.access === 'none') return t('No longer shared with {user}.', facts);
  return facts.access === 'write'
    ? t('Shared with {user}, who can read and change it.', facts)
    : t('Shared with {user}, who can read it.', facts);
}

function domainEnforce(facts: Facts): string {
  const policies = facts.only ? String(facts.only).toUpperCase() : t('MTA-STS and DMARC');
  return facts.off
    ? t('Stopped enforcing {policies} for {domain}.', { ...facts, policies })
    : t('The server now enforces {policies} for {domain}.', { ...facts, policies });
}

function resourceSet(facts: Facts): string {
  if (facts.kind === 'none') return t('{address} is now an ordinary account.', facts);
  return facts.kind === 'room' ? t('{address} is now a room.', facts) : t('{address} is now a resource.', facts);
}

function retentionSet(facts: Facts): string {
  if (!facts.seconds) return t('The server now keeps messages in {folder} for ever.', withFolder(facts));

  const values = withPeriod(facts);
  if (facts.folder === '*')
    return t(
      'The server now deletes messages in the INBOX and all other folders without a retention after {period}.',
      values,
    );
  return facts.folder === 'Trash'
    ? t('The server now deletes messages in {folder} after {period}.', values)
    : t('The server now deletes messages in {folder} and its subfolders after {period}.', values);
}

function selfServiceSet({ masks, connected_accounts, provider_sending, assistants }: Facts): string {
  const steps = [];
  if (masks) steps.push(masks === 'on' ? t('Turned on masked addresses.') : t('Turned off masked addresses.'));
  if (connected_accounts)
    steps.push(connected_accounts === 'on' ? t('Turned on connected accounts.') : t('Turned off connected accounts.'));
  if (provider_sending)
    steps.push(
      provider_sending === 'on'
        ? t('Turned on sending through other providers.')
        : t('Turned off sending through other providers.'),
    );
  if (assistants) steps.push(assistants === 'on' ? t('Turned on AI assistants.') : t('Turned off AI assistants.'));
  return steps.join(' ');
}

function tenantErase(facts: Facts): string {
  const erased = t(
    'Erased the tenant {tenant} with {accounts, plural, one {# account} other {# accounts}} and {messages, plural, one {# message} other {# messages}}.',
    facts,
  );
  if (!facts.has_bucket) return erased;
  return `${erased} ${t('Objects that no record names, as after a restore, stay until the bucket is cleaned.')}`;
}

function webhookChange(facts: Facts): string {
  if (facts.disabled || facts.enabled === 0) return t('Disabled the webhook.');
  return facts.enabled ? t('The webhook is enabled.') : t('Changed the webhook.');
}

/** For changes of the queue, whose `touches` counts the recipients. */
const withMail = (facts: Facts): Facts => ({
  ...facts,
  mail: t(
    '{messages, plural, one {# message} other {# messages}} for {touches, plural, one {# recipient} other {# recipients}}',
    facts,
  ),
});

const profileChanged = (facts: Facts): string => t('Changed the profile of {address}.', facts);
const mailImported = (facts: Facts): string => t('Imported the mail into {address}.', facts);

/** `npm run types` fails while an operation is missing here. One line for each is easier to scan. */
// prettier-ignore
const SENTENCES: Record<Code, (facts: Facts) => string> = {
  // Accounts
  account_add: (facts) => t('Added the account {address}.', facts),
  account_delete: (facts) => facts.is_kept
    ? t('Deleted the account {address} with {messages, plural, one {# message} other {# messages}}.', facts)
    : t('Deleted {address} for good, with {messages, plural, one {# message} other {# messages}}.', facts),
  account_erase: (facts) => facts.is_held
    ? t('{address} is suspended, and will be erased when its legal hold is released.', facts)
    : t('Erased the account {address}.', facts),
  account_import: () => t('Imported the file.'),
  account_invite: (facts) => facts.is_new
    ? t('Added the account {address}, with an invitation.', facts)
    : t('{address} can choose a password with the link.', facts),
  account_leave: (facts) => t('{address} is locked.', facts),
  account_limit: accountLimit,
  account_name: (facts) => facts.name
    ? t('{address} is now called {name}.', facts)
    : t('Removed the name of {address}.', facts),
  account_profile_personal: profileChanged,
  account_profile_set: profileChanged,
  account_purge: (facts) => t('Deleted {address} for good, with {messages, plural, one {# message} other {# messages}}.', facts),
  account_rename: (facts) => t('Renamed {address} to {new_address}.', facts),
  account_restore: mailImported,
  account_resume: (facts) => t('{address} is no longer suspended.', facts),
  account_secure: (facts) => t('Secured {address} after a break-in.', facts),
  account_set: (facts) => t('Saved the restrictions of {address}.', facts),
  account_suspend: (facts) => facts.refuse_mail
    ? t('{address} is suspended, and gets no mail.', facts)
    : t('{address} is suspended, and still gets mail.', facts),
  account_undelete: (facts) => t('Brought back the account {address} with {messages, plural, one {# message} other {# messages}}.', facts),
  directory_release: (facts) => t('Released {address} from {directory}.', facts),
  directory_sync: () => t('Synchronised the directory.'),
  resource_set: resourceSet,

  // Logins and rights
  account_app_password_add: (facts) => t('Created the app password “{name}”.', facts),
  account_app_password_remove: (facts) => t('Removed the app password “{name}”.', facts),
  account_identity_add: (facts) => t('{address} can now send as {identity}.', facts),
  account_identity_remove: (facts) => t('{address} can no longer send as {identity}.', facts),
  account_login_name_add: (facts) => t('{name} now logs in to {address}.', facts),
  account_login_name_remove: (facts) => t('{name} no longer logs in to {address}.', facts),
  account_password: (facts) => facts.no_password
    ? t('Removed the password of {address}.', facts)
    : t('Saved the password of {address}.', facts),
  account_recovery_remove: (facts) => t('Removed the recovery address of {address}.', facts),
  account_recovery_set: (facts) => t('Asked {recovery_address} to be the recovery address of {address}.', facts),
  account_totp_reset: totpReset,
  role_set: (facts) => t('{address} now has the role “{role}”.', withRole(facts)),
  second_factor_exempt: (facts) => facts.until
    ? t('{address} is exempt from the second factor until {time}.', withTime(facts, 'until'))
    : t('{address} is exempt from the second factor.', facts),
  second_factor_include: (facts) => t('{address} is no longer exempt from the second factor.', facts),
  second_factor_lift: () => t('A second factor is no longer required.'),
  second_factor_remind: () => t('The reminders are queued.'),
  second_factor_require: (facts) => t('A second factor is required from {time}.', withTime(facts, 'deadline')),
  session_end: (facts) => t('Ended a web session of {name}.', facts),
  session_policy_set: () => t('Saved how long devices are remembered.'),
  token_add: (facts) => t('Created the token “{name}” with the role “{role}”.', withRole(facts)),
  token_delete: (facts) => t('Deleted the token “{name}”.', facts),

  // The mail of an account
  account_openpgp_publish: (facts) => t('Saved the OpenPGP key {fingerprint}.', facts),
  account_openpgp_remove: (facts) => t('Removed the OpenPGP key {fingerprint}.', facts),
  account_sender_allow: (facts) => t('Allowed the sender {sender} for {address}.', facts),
  account_sender_deny: (facts) => t('Blocked the sender {sender} for {address}.', facts),
  account_sender_remove: (facts) => t('Removed the rule about the sender {sender}.', facts),
  fetch_add: (facts) => t('Connected {source}. Its mail will arrive here.', facts),
  fetch_delete: (facts) => t('Disconnected {source}.', facts),
  fetch_pause: (facts) => t('Paused fetching the mail of {source}.', facts),
  fetch_resume: (facts) => t('Resumed fetching the mail of {source}.', facts),
  fetch_set: (facts) => t('Changed the connected account {source}.', facts),
  filter_forget: (facts) => t('Deleted the training of the spam filter of {address}.', facts),
  filter_share: (facts) => t('{address} now shares its training with the spam filter of the server.', facts),
  filter_train: (facts) => t('Trained the spam filter of {address}.', facts),
  filter_unshare: (facts) => t('{address} no longer shares its training with the spam filter of the server.', facts),
  forwarding_off: (facts) => t('Stopped forwarding the mail of {address}.', facts),
  forwarding_set: (facts) => facts.is_unknown
    ? t('Mail for {address} now goes to {to}, but that address does not exist.', facts)
    : t('Mail for {address} now goes to {targets}.', { ...facts, targets: facts.to }),
  mail_import: mailImported,
  mail_purge: (facts) => t('Purged {messages, plural, one {# deleted message} other {# deleted messages}} of {address} ({size}).', withSize(facts)),
  mail_release: (facts) => t('Released the message for {address}.', facts),
  mail_undelete: (facts) => t('Brought back {messages, plural, one {# deleted message} other {# deleted messages}} of {address}.', facts),
  mailbox_reindex: (facts) => t('The server will now rebuild the search index of {address}.', facts),
  mailbox_share: (facts) => t('Set the rights of {with} in {touches, plural, one {# folder} other {# folders}} of {address}.', facts),
  mask_add: (facts) => t('Added the masked address {mask}.', facts),
  mask_block: (facts) => t('Blocked the masked address {mask}.', facts),
  mask_delete: (facts) => t('Deleted the masked address {mask}.', facts),
  mask_set: (facts) => t('Changed the masked address {mask}.', facts),
  mask_unblock: (facts) => t('Unblocked the masked address {mask}.', facts),
  rule_add: (facts) => t('Added a rule for the mail of {address}.', facts),
  rule_delete: (facts) => t('Deleted a rule for the mail of {address}.', facts),
  sieve_activate: (facts) => t('Activated the script “{name}”.', facts),
  sieve_deactivate: () => t('Deactivated the script.'),
  sieve_delete: (facts) => t('Deleted the script “{name}”.', facts),
  sieve_put: (facts) => facts.activate
    ? t('Saved and activated the script “{name}”.', facts)
    : t('Saved the script “{name}”.', facts),
  sieve_rename: (facts) => t('Renamed the script “{name}” to “{new_name}”.', facts),
  vacation_off: (facts) => t('Deleted the vacation reply of {address}.', facts),
  vacation_set: (facts) => t('Saved the vacation reply of {address}.', facts),

  // Calendars, contacts and devices. The names of collections are private, so a receipt does not have them.
  collection_add: (facts) => t('Added {kind, select, calendar {the calendar} tasks {the task list} contacts {the address book} other {the folder}}.', facts),
  collection_change: () => t('Saved the changes.'),
  collection_delete: (facts) => facts.is_own
    ? t('Deleted {kind, select, calendar {the calendar} tasks {the task list} contacts {the address book} other {the folder}}.', facts)
    : t('No longer shared with {user}.', { user: facts.address }),
  collection_import_dav: (facts) => t('Imported calendars and contacts into {address}.', facts),
  collection_publish: () => t('The link works now.'),
  collection_refresh: () => t('Refreshed the calendar.'),
  collection_share: collectionShare,
  collection_subscribe: (facts) => t('Subscribed {address} to a calendar at {host}.', facts),
  collection_unpublish: () => t('The link no longer works.'),
  collection_upload: () => t('Imported the file.'),
  device_block: () => t('Blocked the device.'),
  device_remove: () => t('Removed the device.'),
  device_unblock: () => t('Unblocked the device.'),
  device_wipe: (facts) => t('The device is told to wipe the data of {address} when it next connects.', facts),

  // Aliases, groups and mailing lists
  alias_add: aliasTargets,
  alias_delete: (facts) => facts.targets
    ? t('Mail for {address} no longer goes to {targets}.', facts)
    : t('Deleted the alias {address}, whose mail was discarded.', facts),
  alias_member_add: (facts) => t('Mail for {address} now also goes to {targets}.', facts),
  alias_member_remove: (facts) => t('Mail for {address} no longer goes to {targets}.', facts),
  alias_set: aliasTargets,
  group_add: (facts) => t('Added the group {address}.', facts),
  group_delete: (facts) => t('Deleted the group {address}.', facts),
  group_member_add: (facts) => t('Added {members} to {address}.', facts),
  group_member_remove: (facts) => t('Removed {members} from {address}.', facts),
  group_set: (facts) => t('Changed the group {address}.', facts),
  mailing_list_add: (facts) => t('Added the mailing list {address}.', facts),
  mailing_list_approve: (facts) => t('Approved the post to {address}.', facts),
  mailing_list_delete: (facts) => t('Deleted the mailing list {address} with {members, plural, one {# member} other {# members}}.', facts),
  mailing_list_member_add: (facts) => t('Added {touches, plural, one {# member} other {# members}} to {address}.', facts),
  mailing_list_member_remove: (facts) => t('Removed {members} from {address}.', { ...facts, members: facts.member }),
  mailing_list_reject: (facts) => t('Rejected the post to {address}.', facts),
  mailing_list_set: (facts) => t('Changed the mailing list {address}.', facts),
  public_folder_add: (facts) => t('Added the public folder {folder}.', facts),
  public_folder_delete: (facts) => t('Deleted the public folder {folder}.', facts),

  // Domains
  certificate_renew: (facts) => t('The server will now renew the certificate of {name}.', facts),
  certificate_roll_key: (facts) => t('The server will replace the key of {name}.', facts),
  domain_add: (facts) => facts.is_pending
    ? t('Added {domain} as a pending domain.', facts)
    : t('The server now accepts mail for {domain}.', facts),
  domain_alias: (facts) => facts.of
    ? t('Mail for addresses of {domain} now goes to the same ones of {of}.', facts)
    : t('{domain} now stands for no other domain.', facts),
  domain_branding_set: (facts) => t('Saved the branding of {domain}.', facts),
  domain_catch_all: (facts) => facts.address
    ? t('Mail for unknown addresses of {domain} now goes to {address}.', facts)
    : t('The server now refuses mail for unknown addresses of {domain}.', facts),
  domain_delete: (facts) => t('Stopped accepting mail for {domain}.', facts),
  domain_enforce: domainEnforce,
  domain_key_add: (facts) => t('Made new DKIM keys for {domain}.', facts),
  domain_key_import: (facts) => t('The server now signs the mail of {domain} with the key {selector}.', facts),
  domain_key_retire: (facts) => t('Deleted the DKIM keys {selectors} of {domain}.', facts),
  domain_logo_remove: (facts) => t('Removed the logo of {domain}.', facts),
  domain_logo_set: (facts) => t('Saved the logo of {domain}.', facts),
  domain_publish: (facts) => t('The server now publishes the DNS records of {domain}, and keeps them right.', facts),
  domain_recipients: (facts) => t('The server now passes on mail for {addresses, plural, one {# address} other {# addresses}} of {domain}.', facts),
  domain_release: (facts) => t('Stopped changing the DNS records of {domain}.', facts),
  domain_verify: (facts) => t('The server now accepts mail for {domain}.', facts),
  domain_withdraw: (facts) => t('Forgot the pending domain {domain}.', facts),

  // The rules of an organisation
  archive_copy: (facts) => facts.to
    ? t('The server now sends copies of all mail to {to}.', facts)
    : t('The server now sends no more copies to an external archive.'),
  archive_keep: (facts) => t('The server now keeps all mail in the archive for {period}.', withPeriod(facts)),
  archive_search: () => t('Searched the archive.'),
  archive_stop: () => t('Stopped archiving.'),
  hold_add: (facts) => facts.account
    ? t('Added the legal hold {name} on {account}.', facts)
    : t('Added the legal hold {name} on the whole tenant.', facts),
  hold_release: (facts) => t('Released the legal hold {name}.', facts),
  retention_remove: (facts) => t('Removed the retention of {folder}.', withFolder(facts)),
  retention_set: retentionSet,
  self_service_set: selfServiceSet,
  sender_allow: (facts) => t('Allowed the sender {sender}.', facts),
  sender_deny: (facts) => t('Blocked the sender {sender}.', facts),
  sender_remove: (facts) => t('Removed the rule about the sender {sender}.', facts),
  signature_remove: () => t('Removed the signature template.'),
  signature_set: () => t('Saved the signature template.'),

  // Tenants
  tenant_add: (facts) => t('Added the tenant {tenant}.', facts),
  tenant_delete: (facts) => facts.until
    ? t('Deleted the tenant {tenant}; it can be restored until {time}.', withTime(facts, 'until'))
    : t('Deleted the tenant {tenant}.', facts),
  tenant_erase: tenantErase,
  tenant_limit: (facts) => t('Changed the limits of the tenant {tenant}.', facts),
  tenant_move: (facts) => t('Moved the tenant {tenant} from the shard {source} to {shard}.', facts),
  tenant_policy_set: (facts) => t('Set the inbound policy of {tenant} to “{policy}”.', facts),
  tenant_restore: (facts) => t('Restored the tenant {tenant}.', facts),
  tenant_restrict: (facts) => t('Restricted the tenant {tenant}.', facts),
  tenant_resume: (facts) => t('Resumed the tenant {tenant}.', facts),
  tenant_suspend: (facts) => facts.refuse_mail
    ? t('Suspended the tenant {tenant}; its mail is refused.', facts)
    : t('Suspended the tenant {tenant}.', facts),

  // The queue and webhooks
  quarantine_digest: () => t('Sent the digests of the quarantine.'),
  queue_bounce: (facts) => t('Returned {mail} to the sender.', withMail(facts)),
  queue_delete: (facts) => t('Deleted {mail}.', withMail(facts)),
  queue_hold: (facts) => t('Held {mail}.', withMail(facts)),
  queue_release: (facts) => t('Released {mail}.', withMail(facts)),
  queue_reroute: (facts) => t('Set the route of {mail} to {to}. Held mail stays held.', withMail(facts)),
  queue_retry: (facts) => t('The server will retry {mail} now.', withMail(facts)),
  suppression_add: (facts) => t('The server now refuses mail to {address}.', facts),
  suppression_delete: (facts) => t('The server now accepts mail to {address} again.', facts),
  webhook_add: () => t('Added the webhook.'),
  webhook_change: webhookChange,
  webhook_delete: () => t('Deleted the webhook.'),
  webhook_replay: (facts) => t('The server will send {touches, plural, one {# event} other {# events}} again to the webhook.', facts),
  webhook_rotate: () => t('Replaced the secret of the webhook.'),
  webhook_test: () => t('The server will send a test to the webhook.'),

  // The server
  actor_kill: (facts) => t('Killed {path}.', facts),
  actor_restart: (facts) => t('Restarted {path}.', facts),
  actor_resume: (facts) => t('Resumed {path}.', facts),
  actor_suspend: (facts) => t('Suspended {path}.', facts),
  alert_silence: (facts) => t('Silenced {alert} for {period}.', withPeriod(facts)),
  alert_test: (facts) => t('Sent a test alert to {receiver}.', facts),
  alert_unsilence: (facts) => t('Ended the silence of {alert}.', facts),
  backup: () => t('Backed up the store.'),
  ban_add: (facts) => facts.seconds
    ? t('Banned {network} for {period}.', withPeriod(facts))
    : t('Banned {network}.', facts),
  ban_remove: (facts) => t('Removed the ban of {network}.', facts),
  check_store: () => t('Checked every record and every message.'),
  cluster_drain: (facts) => t('Drained the node {node}.', facts),
  cluster_handover: (facts) => t('Handed over the leadership of {node}.', facts),
  cluster_rebuild: (facts) => t('The server will now rebuild the node {node}.', facts),
  cluster_resume: (facts) => t('Resumed the node {node}.', facts),
  filter_server_forget: () => t('Deleted the training of the spam filter of the server.'),
  kick: (facts) => t('Ended the sessions of {session}.', facts),
  clock_accept: () => t('Accepted the time of the system.'),
  log_level: (facts) => t('Set the log level {level}.', facts),
  maintenance_end: () => t('Stopped the job.'),
  reload: () => t('Reloaded the configuration.'),
  setting_reset: (facts) => t('The setting {name} is now {new}.', facts),
  setting_set: (facts) => t('The setting {name} is now {new}.', facts),
  sieve_global_delete: (facts) => t('Deleted the global script “{name}”.', facts),
  sieve_global_put: (facts) => t('Saved the global script “{name}”.', facts),
  space_reclaim: () => t('Reclaimed the disk space of deleted mail.'),
};

/** The server sends only the count of a long list. */
function listOf(list: object): string {
  if (Array.isArray(list)) return list.join(', ');
  return t('{count, plural, one {# address} other {# addresses}}', list as Facts);
}

function factsOf({ parameters = {}, touches }: Receipt): Facts {
  const facts: Facts = { touches };
  for (const [name, value] of Object.entries(parameters)) {
    if (typeof value === 'string' || typeof value === 'number') facts[name] = value;
    else if (typeof value === 'boolean') facts[name] = Number(value);
    else if (value) facts[name] = listOf(value);
  }
  return facts;
}

export function outcomeOf(receipt: Receipt): string {
  // During an upgrade of a cluster, an older node answers without a code, and a newer one may know more codes.
  const { code = '' } = receipt;
  if (!Object.hasOwn(SENTENCES, code)) return t('Done.');

  try {
    return SENTENCES[code as Code](factsOf(receipt));
  } catch (error) {
    // The change is made, so a missing parameter must not look like a failure. The logged error fails the browser tests.
    console.error(error);
    return t('Done.');
  }
}
