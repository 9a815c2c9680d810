// Removes the large files that were stored for a draft, once that is in Trash: whether the composer, the list or a mail client
// has put it there. A file stays if any other message has its link.
import { call, isTemporary, ref, request } from '../../jmap/client';
import { useCurrent } from '../../shared/current';
import { t } from '../../shared/language';
import { Notice } from '../../shared/parts';
import { serial } from '../../shared/serial';
import { isLoggedIn } from '../../shared/session';
import { local } from '../../shared/slot';
import { offersUndo } from '../../shared/toast';
import { byRole } from '../mailboxes';
import { own } from '../state';
import type { Fields } from './fields';
import { keptKeys, readKept } from './kept';
import { linkName, linkNamesOf, LINKS } from './marks';

/** Longer than Undo is offered, also in another tab. */
const WAIT_MS = 12_000;

const KEY = 'discarded links';
const BACKGROUND = { isBackground: true };

/** The drafts in Trash whose links have been released by this page. */
const handled = new Set<string>();
/** How many messages Trash had at the last look into it. */
let trashCount = 0;
let timer = 0;

const loadFiles = () => import('../../files/mail');

/** Empty unless it is a public link. */
export const nameOfLink = (link: string): string[] => link.match(/(?<=\/)[\da-f]{32}(?=\/)/)?.map(linkName) ?? [];

/** The names of the links whose files wait to be removed. They outlast the page. */
const released = (): string[] => JSON.parse(local.getItem(KEY) ?? '[]') as string[];

function setReleased(names: string[]): void {
  if (names.length) local.setItem(KEY, JSON.stringify([...new Set(names)]));
  else local.removeItem(KEY);
}

const discardedFilter = (): object => ({ inMailbox: byRole('trash', own)?.id, hasKeyword: '$draft' });

async function isInUse(secret: string): Promise<boolean> {
  const isBeingWritten = keptKeys()
    .map(readKept)
    .some((kept) => kept && !kept.state.isDiscarded && kept.fields.html.includes(secret));
  if (isBeingWritten) return true;

  const isNotDiscarded = byRole('trash', own) ? [{ operator: 'NOT', conditions: [discardedFilter()] }] : [];
  const filter = { operator: 'AND', conditions: [...isNotDiscarded, { body: secret }] };
  return (await call('Email/query', { filter, limit: 1 }, BACKGROUND)).ids.length > 0;
}

async function removeReleased(): Promise<void> {
  if (offersUndo() || !isLoggedIn()) return removeLater();

  const names = released();
  const { removeSentFile, sentFiles } = await loadFiles();
  for (const file of await sentFiles()) {
    if (names.includes(linkName(file.secret)) && !(await isInUse(file.secret))) await removeSentFile(file);
  }
  setReleased(released().filter((name) => !names.includes(name)));
}

function removeLater(): void {
  function onFailure(error: unknown): void {
    if (isTemporary(error)) removeLater();
    else console.warn('the files of a discarded draft could not be removed', error);
  }

  clearTimeout(timer);
  if (released().length) timer = setTimeout(() => removeReleased().catch(onFailure), WAIT_MS);
}

/** The draft that had these links is discarded. */
export function releaseLinks(names: string[]): void {
  setReleased([...released(), ...names]);
  removeLater();
}

/** Releases the links of the drafts that have come into Trash. */
export const releaseDiscardedLinks = serial(async () => {
  const count = byRole('trash', own)?.totalEmails ?? 0;
  if (count && count !== trashCount) {
    const [, { list }] = await request(
      [
        ['Email/query', { filter: { ...discardedFilter(), header: [LINKS] } }],
        ['Email/get', { '#ids': ref(0, 'Email/query', '/ids'), properties: ['headers'] }],
      ],
      BACKGROUND,
    );

    const fresh = list.filter(({ id }) => !handled.has(id));
    for (const { id } of fresh) handled.add(id);
    if (fresh.length) releaseLinks(fresh.flatMap(linkNamesOf));
  }

  trashCount = count;
  if (!timer) removeLater();
});

/** Warns of a link whose file is gone, as in a draft that was taken out of Trash again. */
export function MissingLinks({ fields }: { fields: Fields }) {
  const names = (fields.linkNames ?? []).filter((name) => fields.html.includes(name));

  async function isAnyMissing(): Promise<boolean> {
    if (!names.length) return false;
    const files = await (await loadFiles()).sentFiles();
    return names.some((name) => !files.some((file) => linkName(file.secret) === name));
  }

  if (!useCurrent(names.join(), null, isAnyMissing).data) return null;
  return (
    <Notice level="warning">{t('A linked file is no longer in “Sent files”. Check the links in your text.')}</Notice>
  );
}
