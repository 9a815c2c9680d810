// The texts of the usual settings, so that they can be translated. A story compares them with the server's, which are in
// config/src/usual.rs. A setting that only a newer node knows keeps the server's texts.
import type { Row } from '../shared/api';
import { t } from '../shared/language';

interface SettingTexts {
  title: string;
  description: string;
}

const GROUPS: Partial<Record<string, string>> = {
  Messages: t('Messages'),
  Spam: t('Spam'),
  'Keeping mail': t('Keeping mail'),
  'Passwords and abuse': t('Passwords and abuse'),
};

const TEXTS: Partial<Record<string, SettingTexts>> = {
  'smtp.max_message_size': {
    title: t('Largest message'),
    description: t('Larger messages are refused. Attachments grow by a third when they are sent.'),
  },
  'imap.max_message_size': {
    title: t('Largest stored message'),
    description: t(
      'What a mail client can put into a folder. Keep it above the largest message, or copies of sent mail fail.',
    ),
  },
  'smtp.max_recipients': {
    title: t('Recipients of a message'),
    description: t('A client sends to further recipients in a second transaction.'),
  },
  'outbound.warn_after': {
    title: t('Warn of a delay after'),
    description: t('The sender is told that a message is late. Delivery is still tried.'),
  },
  'outbound.expire': {
    title: t('Give up delivery after'),
    description: t('A message that could not be delivered for so long returns to its sender.'),
  },
  'inbound.signals': {
    title: t('Built-in spam signals'),
    description: t('They file suspicious mail in Junk without training, and never refuse a message.'),
  },
  'inbound.greylisting': {
    title: t('Greylisting'),
    description: t('Unknown senders must try again later, unless they pass SPF. Their first message is delayed.'),
  },
  'inbound.dmarc_reject': {
    title: t('DMARC fails with p=reject'),
    description: t('For mail that is probably forged, if its domain asks to refuse such mail.'),
  },
  'inbound.dmarc_quarantine': {
    title: t('DMARC fails with p=quarantine'),
    description: t('For mail that is probably forged, if its domain asks to set such mail aside.'),
  },
  'inbound.spf_fail': {
    title: t('SPF fails'),
    description: t(
      'For mail from a server that its domain does not allow, without a valid signature. Forwarded mail often fails SPF.',
    ),
  },
  'inbound.block_threshold': {
    title: t('Block list threshold'),
    description: t('A server is blocked when the weights of the DNS lists that name it add up to this.'),
  },
  'inbound.blocked': {
    title: t('Blocked servers'),
    description: t('For mail from a server that reaches the block list threshold.'),
  },
  'inbound.self_release': {
    title: t('Users release their quarantine'),
    description: t('They get a daily digest, and never see what a virus scanner has caught.'),
  },
  'imap.junk_retention': {
    title: t('Keep mail in Junk'),
    description: t('Older mail is deleted, also what is there now. With 0s it stays.'),
  },
  'imap.trash_retention': {
    title: t('Keep mail in Trash'),
    description: t('Older mail is deleted, also what is there now. With 0s it stays.'),
  },
  'inbound.quarantine_retention': {
    title: t('Keep mail in quarantine'),
    description: t('Older mail is deleted for good, also what is there now. Its sender is not told.'),
  },
  'store.undelete_mail': {
    title: t('Keep deleted mail'),
    description: t(
      'For so long it can be brought back. What was deleted earlier is removed for good; with 0s all of it.',
    ),
  },
  'auth.min_password_length': {
    title: t('Shortest password'),
    description: t('In characters, for new passwords that users choose.'),
  },
  'auth.min_password_strength': {
    title: t('Password strength'),
    description: t('From 0 (any) to 4, for new passwords that users choose. A common password is 0 or 1.'),
  },
  'auth.password_reset': {
    title: t('Users reset forgotten passwords'),
    description: t(
      'With a link that is mailed to their confirmed address at another provider. A second factor is still required.',
    ),
  },
  'limits.sent_per_account': {
    title: t('Recipients of an account in a day'),
    description: t('On other servers. This limits the harm of a stolen password. 0 means no limit.'),
  },
  'limits.new_recipients_per_account': {
    title: t('New recipients of an account in a day'),
    description: t('Mail for further ones is held in the queue, with an alert. 0 means no limit.'),
  },
  'limits.ban': {
    title: t('Automatic bans'),
    description: t('Clients with many failed logins or errors are banned for a while.'),
  },
};

export const groupName = (group: string): string => GROUPS[group] ?? group;

export const textsOf = (setting: Row<'setting_list'>): SettingTexts => TEXTS[setting.name] ?? setting;
