// The folders of the accounts.
import { copyInstead, keepCopy } from '../app/storage';
import { call, type Options, request, set } from '../jmap/client';
import { refusalWords } from '../jmap/refusal-words';
import type { Email, Mailbox, SharedLabel, UnreadCount } from '../jmap/types';
import type { IconName } from '../shared/icons';
import { t } from '../shared/language';
import { redraw } from '../shared/redraw';
import { account, type Account, changes, type Folder } from './state';
import { ROLES } from './usual-folders';

export const TEMPLATES = 'Templates';

const usual = ({ role }: Mailbox) => ROLES.find((known) => known.role === role);

export const iconOf = (mailbox: Mailbox): IconName => usual(mailbox)?.icon ?? 'folder';

export const hasRole = (mailbox: Mailbox | undefined, ...roles: string[]): boolean =>
  roles.includes(mailbox?.role ?? '');

/** The server decides what is in Snoozed and Scheduled. */
export const takesMail = (mailbox: Mailbox): boolean =>
  mailbox.myRights.mayAddItems && !hasRole(mailbox, 'snoozed', 'scheduled');

function labelOf(mailbox: Mailbox): string {
  const known = usual(mailbox);
  if (known && (known.name === mailbox.name || known.role === 'inbox')) return known.label;
  return mailbox.name === TEMPLATES ? t('Templates') : mailbox.name;
}

/** What the server says about the folders and labels of an account. A copy of an earlier version has only the list. */
interface Overview {
  list: Mailbox[];
  sharedLabels?: SharedLabel[];
  unread?: { mailboxes: Partial<Record<string, { threads: number }>>; keywords: Record<string, UnreadCount> };
}

function inTreeOrder({ list, unread }: Overview): Folder[] {
  const rank = (mailbox: Mailbox): number =>
    usual(mailbox) ? ROLES.findIndex(({ role }) => role === mailbox.role) : ROLES.length;
  const compare = (a: Mailbox, b: Mailbox): number =>
    rank(a) - rank(b) || a.sortOrder - b.sortOrder || a.name.localeCompare(b.name);

  // The folder above a shared one may not be shared.
  const ids = new Set<string | null>(list.map(({ id }) => id));
  const children = Map.groupBy(list, ({ parentId }) => (ids.has(parentId) ? parentId : null));

  const below = (parent?: Folder): Folder[] =>
    (children.get(parent?.id ?? null) ?? []).sort(compare).flatMap((mailbox) => {
      const label = labelOf(mailbox);
      const unreadConversations = unread ? (unread.mailboxes[mailbox.id]?.threads ?? 0) : mailbox.unreadEmails;
      const folder: Folder = parent
        ? {
            ...mailbox,
            unreadConversations,
            label,
            depth: parent.depth + 1,
            path: `${parent.path}/${mailbox.name}`,
            shownPath: `${parent.shownPath}/${label}`,
          }
        : { ...mailbox, unreadConversations, label, depth: 0, path: mailbox.name, shownPath: label };
      return [folder, ...below(folder)];
    });
  return below();
}

async function readOverview({ id: accountId }: Account, options?: Options): Promise<Overview> {
  const [mailboxes, labels, unread] = await request(
    [
      ['Mailbox/get', { accountId, ids: null }],
      ['SharedLabel/get', { accountId, ids: null }],
      ['Email/countUnread', { accountId }],
    ],
    options,
  );
  return { list: mailboxes.list, sharedLabels: labels.list, unread };
}

/** Reads the folders of an account, its shared labels, and the figures of both. */
export async function loadMailboxes(of: Account, options?: Options): Promise<void> {
  const key = `mailboxes ${of.id}`;
  const askedAt = performance.now();
  const overview = await readOverview(of, options).catch((error: unknown) => {
    if (of.mailboxes.size) throw error;
    return copyInstead<Overview>(key, error);
  });

  // The figures on the page have the changes that the answer may not have seen.
  const isBehind = changes.some(({ doneAt = Infinity }) => doneAt > askedAt);
  if (!isBehind || !of.mailboxes.size) of.unreadByKeyword = new Map(Object.entries(overview.unread?.keywords ?? {}));
  of.sharedLabels = overview.sharedLabels ?? [];
  of.mailboxes = new Map(
    inTreeOrder(overview).map((folder) => {
      const { unreadEmails, totalEmails, unreadConversations, totalThreads } =
        (isBehind && of.mailboxes.get(folder.id)) || folder;
      return [folder.id, { ...folder, unreadEmails, totalEmails, unreadConversations, totalThreads }];
    }),
  );

  keepCopy(key, overview);
  redraw();
}

export const folders = (of = account): Folder[] => [...of.mailboxes.values()];

export const byRole = (role: string, of = account): Folder | undefined =>
  folders(of).find((mailbox) => mailbox.role === role);

export const isIn = ({ mailboxIds }: Pick<Email, 'mailboxIds'>, mailbox?: Mailbox): boolean =>
  Boolean(mailbox && mailboxIds[mailbox.id]);

/** The mailbox with a role, or else with a name. It is created if there is none. */
export async function ensureMailbox(role: string | null, name: string, of = account): Promise<Folder> {
  const find = (): Folder | undefined =>
    (role ? byRole(role, of) : undefined) ?? folders(of).find(({ path }) => path === name);
  const known = find();
  if (known) return known;

  const { notCreated } = await call('Mailbox/set', {
    accountId: of.id,
    create: { mailbox: { name, role, isSubscribed: true } },
  });
  await loadMailboxes(of);

  const made = find();
  if (!made)
    throw new Error(
      t('There is no folder {name}, and it cannot be created: {reason}', {
        name,
        reason: refusalWords(notCreated?.mailbox ?? { type: 'serverFail' }),
      }),
    );
  return made;
}

export async function createFolder(
  name: string,
  parentId: string | null = null,
  of = account,
): Promise<Folder | undefined> {
  const { created } = await set('Mailbox', {
    accountId: of.id,
    create: { folder: { name, parentId, isSubscribed: true } },
  });
  await loadMailboxes(of);
  return of.mailboxes.get(created.folder.id);
}
