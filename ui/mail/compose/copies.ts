// The copies of a draft on the server. A message cannot be changed, so each save makes a new copy and removes the older one.
// All copies of a draft have its Message-ID, whichever tab or device has written them.
//
// What must never happen, whatever another tab, device or mail client does at the same moment:
// - A copy is removed that this draft has not taken its text from. Two versions stay side by side instead.
// - A copy is removed that has just been sent. A sent draft keeps its id, so removals depend on the state that was seen.
// - A message is removed only because a header field names it: see own-outline.ts.
// - A copy looks complete, but lacks a file.
import { call, isRefusal, type Options, ref, request, set } from '../../jmap/client';
import type { BodyPart, Content, Email } from '../../jmap/types';
import { Problem } from '../../shared/api';
import { utcDate } from '../../shared/days';
import { t } from '../../shared/language';
import { randomId } from '../../shared/lists';
import { byRole, ensureMailbox, folders, isIn, loadMailboxes, TEMPLATES } from '../mailboxes';
import { type Folder, own } from '../state';
import { type Attachment, attachmentsInUse, type Fields } from './fields';
import { completeEmail, type CopyName, outlineEmail, outlineOf, versionOf } from './marks';

const DAY_MS = 86_400_000;

/** How often a step is tried that fails whenever other mail changes at the same moment. */
export const MAX_TRIES = 5;

const WANTED = {
  properties: [
    'blobId',
    'mailboxIds',
    'keywords',
    'receivedAt',
    'messageId',
    'from',
    'sentAt',
    'headers',
    'attachments',
  ],
  bodyProperties: ['blobId', 'name', 'cid'],
};

export interface Copy extends CopyName {
  messageId?: string;
  version: string | null;
  /** "home" is Drafts, or Templates; "sent" includes Scheduled. */
  place: 'home' | 'sent' | 'trash' | 'other';
  isOutline: boolean;
  holders: CopyName[];
  /** Its attachments, or those that an outline names. */
  parts: Partial<Pick<BodyPart, 'blobId' | 'name' | 'cid'>>[];
  from?: string;
  sentAt: string | null;
  receivedAt: string;
}

interface OlderCopy extends CopyName {
  hasFiles: boolean;
}

/** What a draft knows of its copies. The browser keeps it as JSON. */
export interface Known {
  /** The copy that the draft was opened from, or last saved as. */
  current: Copy | null;
  /** Those that `current` replaces, until they are removed. */
  older: OlderCopy[];
  /** The versions of the saves that got no answer. */
  unanswered: string[];
}

/** What has become of the current copy. */
export type Finding =
  | { kind: 'unchanged' | 'gone' }
  | { kind: 'replaced'; by: Copy }
  | { kind: 'sent'; isCurrent: boolean; isCurrentLeft: boolean };

export const templates = (): Folder | undefined => folders(own).find(({ path }) => path === TEMPLATES);

/** Drafts and Templates, as far as they exist. */
export function homeFolders(): Folder[] {
  const drafts = byRole('drafts', own) ?? folders(own).find(({ path }) => path === 'Drafts');
  return [drafts, templates()].filter((folder) => folder !== undefined);
}

export function placeOf(email: Email): Copy['place'] {
  if (isIn(email, byRole('sent', own)) || isIn(email, byRole('scheduled', own))) return 'sent';
  if (isIn(email, byRole('trash', own))) return 'trash';

  return homeFolders().some((folder) => isIn(email, folder)) ? 'home' : 'other';
}

export function copyOf(email: Email & Content): Copy {
  const outline = outlineOf(email);
  return {
    id: email.id,
    blobId: email.blobId,
    messageId: email.messageId?.[0],
    version: versionOf(email),
    place: placeOf(email),
    isOutline: Boolean(outline),
    holders: outline?.holders ?? [],
    parts: (outline ?? email).attachments.map(({ blobId, name, cid }) => ({ blobId, name, cid })),
    from: email.from?.[0]?.email,
    sentAt: email.sentAt,
    receivedAt: email.receivedAt,
  };
}

/** The holders become removable, so `current` must come from `readStored`, which has checked them. */
export const knownFrom = (current: Copy | null): Known => ({
  current,
  older: current?.holders.map((holder) => ({ ...holder, hasFiles: true })) ?? [],
  unanswered: [],
});

const isSame = (one: CopyName, other?: CopyName | null): boolean =>
  one.blobId === other?.blobId || one.id === other?.id;

const isAmong = (copy: CopyName, list: CopyName[]): boolean => list.some((other) => isSame(copy, other));

const asOlder = ({ id, blobId, parts, isOutline }: Copy): OlderCopy => ({
  id,
  blobId,
  hasFiles: !isOutline && parts.length > 0,
});

/** Uploads expire, and the parts of a copy end with it. So attachments refer to the newest complete copy. */
export function referToParts(attachments: Attachment[], copy: Copy): void {
  if (copy.isOutline) return;

  const parts = [...copy.parts];
  for (const attachment of attachments) {
    const index = parts.findIndex(({ name, cid }) => (cid ? cid === attachment.cid : name === attachment.name));
    if (index >= 0) attachment.blobId = parts.splice(index, 1)[0].blobId;
  }
}

/** The id of the copy that has replaced a copy: the page may still list the old one. */
const successors = new Map<string, string>();

export function newestCopy(id: string): string {
  const seen = new Set([id]);
  for (const older of seen) seen.add(successors.get(older) ?? older);
  return [...seen].at(-1) ?? id;
}

export class Copies {
  /** All copies at the last look, the newest first. */
  seen: Copy[] = [];
  /** The state of the account's submissions, from just before the last look. */
  submissionState = '';
  #emailState = '';
  /** What the last save has written. */
  #written: { version: string; fields: Fields } | null = null;

  constructor(
    readonly draft: { fields: Fields; keep: () => void },
    public known: Known,
  ) {}

  /** Whether an email is one of this draft's own copies. */
  includes(email: CopyName): boolean {
    const { current, older } = this.known;
    return isSame(email, current) || newestCopy(email.id) === current?.id || isAmong(email, older);
  }

  /** Whether the current copy was written from the fields as they are now. */
  get hasFields(): boolean {
    return this.#written?.version === this.known.current?.version && this.#written?.fields === this.draft.fields;
  }

  /** The versions that others have written, as of the last look. */
  get rivals(): Copy[] {
    const atHome = this.seen.filter(({ place }) => place === 'home');
    const holders = atHome.flatMap((copy) => copy.holders);
    return atHome.filter((copy) => !this.includes(copy) && !isAmong(copy, holders));
  }

  /** The older copies that are no longer needed. */
  get obsolete(): CopyName[] {
    const { current, older } = this.known;
    return current ? older.filter(({ hasFiles }) => !hasFiles || !current.isOutline) : [];
  }

  #home(): Promise<Folder> {
    return this.draft.fields.isTemplate ? ensureMailbox(null, TEMPLATES, own) : ensureMailbox('drafts', 'Drafts', own);
  }

  async #filter(): Promise<object> {
    const { messageId, isTemplate } = this.draft.fields;
    const header = ['Message-ID', messageId];

    // The time saves the server from reading the headers of all sent mail.
    const savedAt = Math.min(Date.parse(this.known.current?.receivedAt ?? '') || Infinity, Date.now());
    const after = utcDate(new Date(Math.max(savedAt - DAY_MS, 0)));
    const sent = isTemplate ? [] : ['sent', 'scheduled'].flatMap((role) => byRole(role, own) ?? []);

    const places = [{ inMailbox: (await this.#home()).id }, ...sent.map(({ id }) => ({ inMailbox: id, after }))];
    return { operator: 'AND', conditions: [{ operator: 'OR', conditions: places }, { header }] };
  }

  /** Reads the copies: those with the draft's Message-ID, and the known ones wherever they are. */
  async look(options?: Options): Promise<void> {
    const { current, older } = this.known;
    const [submissions, named, , found, mailboxes] = await request(
      [
        ['EmailSubmission/get', { ids: [] }],
        ['Email/get', { ids: [...new Set([...older, ...(current ? [current] : [])].map(({ id }) => id))], ...WANTED }],
        ['Email/query', { filter: await this.#filter() }],
        ['Email/get', { '#ids': ref(2, 'Email/query', '/ids'), ...WANTED }],
        ['Mailbox/get', { ids: null, properties: ['role'] }],
      ],
      options,
    );

    // The first message that an account sends or schedules may create the folder for that.
    const isNew = ({ id, role }: { id: string; role: string | null }): boolean =>
      (role === 'sent' || role === 'scheduled') && byRole(role, own)?.id !== id;
    if (mailboxes.list.some(isNew)) {
      await loadMailboxes(own, options);
      return this.look(options);
    }

    // The search also finds a Message-ID that merely contains this one.
    const matching = found.list.filter(({ messageId }) => messageId?.[0] === this.draft.fields.messageId);
    const all = new Map([...named.list, ...matching].map((email) => [email.blobId, copyOf(email)]));
    this.seen = [...all.values()].sort((one, other) => other.receivedAt.localeCompare(one.receivedAt));
    this.submissionState = submissions.state;
    this.#emailState = named.state;
    this.#recogniseOwn();
  }

  /** Takes for its own what a save without an answer has made, and the complete form of its outline. */
  #recogniseOwn(): void {
    const { known } = this;
    for (const copy of this.rivals.toReversed()) {
      const { version } = copy;
      if (!version) continue;

      const isCompletion = known.current?.isOutline && !copy.isOutline && version === known.current.version;
      if (isCompletion || version === known.unanswered.at(-1)) {
        const wasStored = ({ blobId }: Attachment) => known.current?.parts.some((part) => part.blobId === blobId);
        referToParts(this.draft.fields.attachments.filter(wasStored), copy);
        this.#advanceTo(copy);
      } else if (known.unanswered.includes(version)) {
        known.older.push(asOlder(copy));
      }
    }
  }

  #advanceTo(copy: Copy): void {
    const { known } = this;
    if (known.current) known.older.push(asOlder(known.current));
    for (const { id } of known.older) successors.set(id, copy.id);

    known.current = copy;
    known.unanswered = known.unanswered.filter((version) => version !== copy.version);
  }

  /** Continues from the copy that somebody else has written. */
  adopt(copy: Copy): void {
    if (this.known.current) successors.set(this.known.current.id, copy.id);
    this.known = knownFrom(copy);
  }

  /** Continues without a current copy. The next save replaces it, if it is still a draft. */
  detach(): void {
    const { known } = this;
    if (known.current) known.older.push(asOlder(known.current));
    known.current = null;
  }

  /** As of the last look. */
  finding(): Finding {
    const { current } = this.known;
    const now = this.seen.find((copy) => isSame(copy, current));
    const isThere = Boolean(now && now.place !== 'sent' && (now.place !== 'trash' || current?.place === 'trash'));

    const isSent = (copy: Copy): boolean =>
      copy.place === 'sent' && (copy === now || copy.messageId === this.draft.fields.messageId);
    if (this.seen.some(isSent)) return { kind: 'sent', isCurrent: now?.place === 'sent', isCurrentLeft: isThere };
    if (!current) return { kind: 'unchanged' };

    // An outline replaces a copy without removing it.
    const by = this.rivals.find(({ holders }) => !isThere || isAmong(current, holders));
    if (by) return { kind: 'replaced', by };
    return { kind: isThere ? 'unchanged' : 'gone' };
  }

  /** Stores the fields as the current copy. `at` is when it will be sent. Throws a `Refusal` with the server's reason. */
  async write(form: 'complete' | 'outline', isChanged: boolean, at?: string | null): Promise<void> {
    const home = await this.#home();
    const { known } = this;
    const { fields } = this.draft;
    const attachments = attachmentsInUse(fields);

    // An outline that is only completed keeps its version, so that other tabs do not take that for a change.
    const version = (!isChanged && known.current?.isOutline && known.current.version) || randomId();
    const earlier = known.current ? [...known.older, asOlder(known.current)] : known.older;
    const holders = earlier.filter(({ hasFiles }) => hasFiles).map(({ id, blobId }) => ({ id, blobId }));
    const draft = {
      ...(form === 'complete'
        ? completeEmail(fields, attachments, version)
        : outlineEmail(fields, attachments, version, holders)),
      ...(at && { sentAt: at, receivedAt: at }),
      mailboxIds: { [home.id]: true },
      keywords: {
        $seen: true,
        ...(!fields.isTemplate && { $draft: true }),
        ...(fields.assistant !== undefined && { $assistant: true }),
      },
    };

    this.#written = { version, fields };
    known.unanswered = [...known.unanswered.slice(-MAX_TRIES), version];
    this.draft.keep();

    const { created } = await set('Email', { create: { draft } });
    const [email] = (await call('Email/get', { ids: [created.draft.id], ...WANTED })).list;
    if (!email) throw serverBusy();

    const copy = copyOf(email);
    referToParts(attachments, copy);
    this.#advanceTo(copy);
  }

  /** Of the named copies, those that are still drafts and that no outline of another tab needs. */
  #removable(names: CopyName[]): Copy[] {
    const needed = this.rivals.flatMap(({ holders }) => holders);
    return this.seen.filter((copy) => isAmong(copy, names) && copy.place !== 'sent' && !isAmong(copy, needed));
  }

  /** Looks, and makes the Email/set that follows from that only if no mail has changed in between. */
  async #changeAsSeen(changes: () => object): Promise<void> {
    for (let tries = 1; ; tries++) {
      await this.look();
      try {
        await set('Email', { ...changes(), ifInState: this.#emailState });
        return;
      } catch (error) {
        if (!isRefusal(error, 'stateMismatch')) throw error;
        if (tries === MAX_TRIES) throw serverBusy();
      }
    }
  }

  async removeObsolete(): Promise<void> {
    if (!this.obsolete.length) return;

    // The server keeps a replaced message as deleted mail unless it is marked as a draft.
    if (this.draft.fields.isTemplate)
      await this.#changeAsSeen(() => updateAll(this.#removable(this.obsolete), { 'keywords/$draft': true }));
    await this.#changeAsSeen(() => ({ destroy: this.#removable(this.obsolete).map(({ id }) => id) }));

    const { known, obsolete } = this;
    known.older = known.older.filter((copy) => !obsolete.includes(copy));
  }

  /** In Trash the files stay available for Undo. */
  async moveToTrash(): Promise<void> {
    const { known } = this;
    if (!known.current && !known.older.length && !known.unanswered.length) return;

    const mailboxIds = { [(await ensureMailbox('trash', 'Trash', own)).id]: true };
    const all = (): CopyName[] => (known.current ? [known.current, ...known.older] : known.older);
    await this.#changeAsSeen(() => updateAll(this.#removable(all()), { mailboxIds }));
    this.detach();
  }
}

const updateAll = (copies: Copy[], patch: object): object => ({
  update: Object.fromEntries(copies.map(({ id }) => [id, patch])),
});

/** A failure after which the step is repeated. */
export const serverBusy = (): Problem => new Problem({ status: 503, detail: t('The server is busy.') });
