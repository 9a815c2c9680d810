// The fields in which a person chooses what a new app password or token may do, and the request that follows from them.
import { inListOrder, shownPathOf } from '../mail/usual-folders';
import { get, invalid, path } from '../shared/api';
import type { Field, Values } from '../shared/form';
import { t } from '../shared/language';

const PRESETS = {
  everything: t('Everything'),
  readAll: t('Only read, in all folders'),
  readFolders: t('Only read, in chosen folders'),
  changeFolders: t('Read, change and delete, in chosen folders'),
  drafts: t('Only write drafts'),
  send: t('Only send, from chosen addresses'),
};

type Preset = keyof typeof PRESETS;

/** What the form submits. */
export interface Choice {
  name: string;
  preset: Preset;
  folder?: string[];
  send_from?: string[];
}

export const isUnrestricted = ({ preset }: Values): boolean => preset === 'everything';

/** A box for each folder of an account. None is ticked. */
export async function folderField(address: string): Promise<Field> {
  const { mailboxes } = await get<'account_show'>(path`/accounts/${address}`);
  const paths = inListOrder(mailboxes.map(({ mailbox }) => mailbox));
  return { name: 'folder', label: t('Folders'), type: 'several', options: paths.map((it) => [it, shownPathOf(it)]) };
}

export async function restrictionFields(address: string): Promise<Field[]> {
  return [
    { name: 'preset', label: t('What it may do'), options: Object.entries(PRESETS) },
    { ...(await folderField(address)), when: ({ preset }) => preset === 'readFolders' || preset === 'changeFolders' },
    {
      name: 'send_from',
      label: t('Sender addresses'),
      type: 'words',
      value: address,
      hint: t('Separate several addresses with commas.'),
      attributes: { dir: 'ltr' },
      when: ({ preset }) => preset === 'send',
    },
  ];
}

/** The server takes an empty list of folders for no limit, so the form must refuse it. */
export function requireFolders(folders?: string[]): string[] {
  if (!folders?.length) throw invalid('folder', t('Choose at least one folder.'));
  return folders;
}

/** The body of the request that makes the password or token. */
export function withRestriction({ preset, folder, send_from: senders, ...others }: Choice): object {
  switch (preset) {
    case 'everything':
      return others;
    case 'readAll':
      return { ...others, read_only: true };
    case 'readFolders':
      return { ...others, read_only: true, folder: requireFolders(folder) };
    case 'changeFolders':
      return { ...others, folder: requireFolders(folder) };
    case 'drafts':
      return { ...others, drafts: true };
    case 'send':
      // Without an address, the server would make a password or token that is not restricted.
      if (!senders?.length) throw invalid('send_from', t('Enter the address to send from.'));
      return { ...others, send_from: senders };
  }
}
