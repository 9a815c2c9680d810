// What a restricted app password or token may do, in the user's language.
import { shownPathOf } from '../mail/usual-folders';
import type { Row } from '../shared/api';
import { nameList } from '../shared/format';
import { t } from '../shared/language';
import { user } from '../shared/session';

type Restriction = NonNullable<Row<'token_list'>['restriction']>;

const folderList = (paths: string[]): string => nameList(paths.map(shownPathOf));

function namedFolders({ read, write, mcp }: Restriction): string[] {
  const abilities = [];
  if (read.length) abilities.push(t('can read {folders}', { folders: folderList(read) }));

  // An assistant has no way to delete.
  const folders = folderList(write);
  if (write.length && mcp.length) abilities.push(t('can read, mark and move mail in {folders}', { folders }));
  else if (write.length) abilities.push(t('can read, change and delete mail in {folders}', { folders }));
  return abilities;
}

function countedFolders({ read, write }: Restriction): string[] {
  const abilities = [];
  if (read.length)
    abilities.push(t('can read {count, plural, one {# folder} other {# folders}}', { count: read.length }));
  if (write.length)
    abilities.push(t('can read and change {count, plural, one {# folder} other {# folders}}', { count: write.length }));
  return abilities;
}

function mailAbilities(restriction: Restriction, account?: string | null): string[] {
  const { all_folders: readsAll, drafts, send_from: senders } = restriction;

  // For the account of somebody else, the server sends the ids of the folders in place of their names.
  const abilities = account === user.address ? namedFolders(restriction) : countedFolders(restriction);
  if (readsAll) abilities.unshift(t('can read all folders'));
  if (drafts) abilities.push(t('can write drafts'));
  if (senders.length) abilities.push(t('can send from {addresses}', { addresses: senders.join(', ') }));
  return abilities;
}

function otherAbilities({ calendars, contacts, mcp }: Restriction): string[] {
  const abilities = [];
  if (calendars === 'read') abilities.push(t('can read calendars'));
  if (calendars === 'write')
    abilities.push(mcp.length ? t('can read calendars and add events') : t('can read and change calendars'));

  if (contacts === 'read') abilities.push(t('can read contacts'));
  if (contacts === 'write') abilities.push(t('can read and change contacts'));
  return abilities;
}

/** What it has lost since it was made. */
function losses({ deleted_folders: count, lost_senders: senders }: Restriction): string[] {
  const lost = [];
  if (count) lost.push(t('deleted folders: {count, number}', { count }));
  if (senders.length) lost.push(t('can no longer send from {addresses}', { addresses: senders.join(', ') }));
  return lost;
}

/** `account` is the address of the account that the password or token opens. */
export function restrictionWords(restriction: Restriction, account?: string | null): string {
  if (restriction.damaged) return t('No longer works, because it is damaged');

  const abilities = [...mailAbilities(restriction, account), ...otherAbilities(restriction)];
  if (abilities.length)
    return t('Restricted: {abilities}', { abilities: [...abilities, ...losses(restriction)].join(' · ') });

  const addresses = restriction.lost_senders.join(', ');
  if (addresses) return t('No longer works, because the account may not send from {addresses} any more', { addresses });
  return t('No longer works, because its folders were deleted');
}
