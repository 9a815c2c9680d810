// Creating, changing, emptying and deleting folders.
import { type Anchor, openMenu } from '../app/menu';
import { set } from '../jmap/client';
import { ask } from '../shared/dialog';
import type { Field, Texts } from '../shared/form';
import { t } from '../shared/language';
import { go } from '../shared/route';
import { toast } from '../shared/toast';
import { destroy, markRead } from './actions';
import { fetchEmails } from './listing';
import { createFolder, folders, hasRole, loadMailboxes } from './mailboxes';
import { folderPlace, open, place } from './place';
import { type Account, type Folder, own } from './state';

/** A folder cannot go into itself. */
function fieldsFor(of: Account, parentId: string | null, mailbox?: Folder): Field[] {
  const parents = folders(of).filter(
    ({ path, myRights }) => myRights.mayCreateChild && !(mailbox && `${path}/`.startsWith(`${mailbox.path}/`)),
  );
  const options = [['', t('No other folder')], ...parents.map(({ id, shownPath }) => [id, shownPath])];
  return [
    { name: 'name', label: t('Name'), value: mailbox?.name },
    { name: 'parentId', label: t('Inside'), options, value: parentId ?? '', isOptional: true },
  ];
}

export function askNewFolder(of: Account, parentId: string | null = null): void {
  ask({
    title: t('New folder'),
    action: t('Create'),
    fields: fieldsFor(of, parentId),
    submit: (values) => createFolder(values.name, values.parentId ?? null, of),
  });
}

export function openFolderMenu(anchor: Anchor, of: Account, mailbox: Folder): void {
  const { id, label: name, role, parentId, myRights, totalEmails, unreadEmails } = mailbox;

  async function change(args: object): Promise<void> {
    await set('Mailbox', { accountId: of.id, ...args });
    await loadMailboxes(of);
  }

  async function rename(values: Texts): Promise<void> {
    await change({ update: { [id]: { parentId: null, ...values } } });
    toast({
      text: t('Folder changed.'),
      undo: () =>
        change({ update: { [id]: { name: mailbox.name, parentId } } }).then(() => toast({ text: t('Undone.') })),
    });
  }

  async function remove(): Promise<void> {
    await change({ destroy: [id], onDestroyRemoveEmails: totalEmails > 0 });
    if (place().folder === id) open(folderPlace('inbox', ''));
  }

  const loss = t(
    '{count, plural, =0 {The folder is empty.} one {# message will be deleted permanently. This cannot be undone.} other {# messages will be deleted permanently. This cannot be undone.}}',
    { count: totalEmails },
  );
  const confirm = (title: string, action: string, submit: () => Promise<void>) => () =>
    ask({ title, text: loss, action, isDangerous: true, submit });
  const readAll = async (): Promise<void> =>
    markRead(await fetchEmails(of, { inMailbox: id, notKeyword: '$seen' }), true, of);
  const empty = async (): Promise<void> => destroy(of.id, await fetchEmails(of, { inMailbox: id }), id);

  openMenu(anchor, name, [
    unreadEmails > 0 && myRights.maySetSeen && { label: t('Mark all as read'), run: readAll },
    myRights.mayCreateChild && { label: `${t('New folder inside')}…`, run: () => askNewFolder(of, id) },
    !role &&
      myRights.mayRename && {
        label: `${t('Rename or move')}…`,
        run: () =>
          ask({
            title: t('Change “{name}”', { name }),
            action: t('Save'),
            fields: fieldsFor(of, parentId, mailbox),
            submit: rename,
          }),
      },
    of === own && { label: `${t('Share')}…`, run: () => go(`/settings/mail?mailbox=${id}`) },
    hasRole(mailbox, 'trash', 'junk') &&
      totalEmails > 0 &&
      myRights.mayRemoveItems && {
        label: `${t('Empty {name}', { name })}…`,
        run: confirm(t('Empty “{name}”?', { name }), t('Empty'), empty),
      },
    !role &&
      myRights.mayDelete && {
        label: `${t('Delete')}…`,
        run: confirm(t('Delete “{name}”?', { name }), t('Delete'), remove),
      },
  ]);
}
