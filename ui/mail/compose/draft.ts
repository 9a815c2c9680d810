// A draft, from its first change until it is closed and the server has saved it, sent it or moved it to Trash. So long the
// browser keeps it. Every step can be repeated after a lost answer, also by the tab that finds the draft after a crash.
import { store } from '../../app/storage';
import { isRefusal, isTemporary, whenOnline } from '../../jmap/client';
import { asError } from '../../shared/api';
import { utcDate } from '../../shared/days';
import { sentence } from '../../shared/format';
import { t } from '../../shared/language';
import { redraw } from '../../shared/redraw';
import { isPhone } from '../../shared/route';
import { serial } from '../../shared/serial';
import { local } from '../../shared/slot';
import { showError, toast } from '../../shared/toast';
import { Copies, type Known, knownFrom, referToParts } from './copies';
import { deliver } from './delivery';
import { attachmentsInUse, type Fields } from './fields';
import { follow, twoVersions } from './following';
import { type Kept, type Large, lock, NEW, newKey, type State } from './kept';
import { releaseLinks } from './links';
import { Uploads } from './uploads';

const SAVE_MS = 3000;

/** After so long without a change, new files go into the stored draft: their uploads last only for a day. */
const PAUSE_MS = 60_000;

/** Files up to this size together are written again with each save. */
const LIGHT_BYTES = 250_000;

/** The least width of a window. */
const WINDOW_PX = 520;
export const MAX_SHOWN = 4;

const BACKGROUND = { isBackground: true };

/** Those that this tab shows or has not finished with. */
export const drafts = new Set<Draft>();

export const shownDrafts = (): Draft[] => [...drafts].filter(({ state }) => state.isOpen);

export class Draft {
  readonly state: State;
  readonly copies: Copies;
  readonly uploads = new Uploads(this);
  /** Why the last step failed. */
  error: Error | null = null;
  /** Why it was not sent. */
  refusal: Error | null = null;
  /** What has happened to it elsewhere. */
  notice = '';
  /** Whether the browser had room for it. */
  isKept = true;
  isMinimized = false;
  /** Set when the user asks for it, until its form has taken the focus. */
  wantsFocus = false;
  large: Large | null = null;

  #timer = 0;
  #pause = 0;
  #work: Promise<unknown> = Promise.resolve();
  /** Whether files were added or removed here since the last complete copy. */
  #hasNewFiles = false;
  #hasEnded = false;

  constructor(
    public fields: Fields,
    state: Partial<State> = {},
    known: Known = knownFrom(null),
    readonly key = newKey(),
    private held = lock(key),
  ) {
    this.state = { ...NEW, ...state };
    this.copies = new Copies(this, known);

    // The files of a forward or a template are parts of another message, which may be deleted while the user writes.
    this.#hasNewFiles = !known.current && fields.attachments.length > 0;
    this.state.needsFiles ||= this.#hasNewFiles;
    drafts.add(this);
  }

  get isUntouched(): boolean {
    return !this.state.isTouched;
  }

  get isUploaded(): boolean {
    return attachmentsInUse(this.fields).every(({ blobId }) => blobId);
  }

  /** Whether it is in the outbox: sent by the user, but the server could not be reached. */
  get isWaiting(): boolean {
    return Boolean(this.state.outgoing && this.error);
  }

  /** Shows the draft as it is now, and writes it to the browser's storage. */
  keep(): void {
    redraw();
    const { state, notice } = this;
    const isWorthKeeping = state.isTouched || state.isDiscarded || state.outgoing || this.large;
    if (!drafts.has(this) || !isWorthKeeping) return;

    const { quote, ...fields } = this.fields;
    const { files } = this.uploads;
    const kept: Kept = { fields, state, known: this.copies.known, refusal: this.refusal?.message, notice };
    try {
      local.setItem(this.key, JSON.stringify(kept));
      const { large } = this;
      if (large?.quote === quote && [...files.keys()].join() === [...large.files.keys()].join()) return;

      this.isKept = true;
      this.large = { quote, files: new Map(files) };
      store(this.key, this.large).catch(() => {
        this.isKept = false;
        redraw();
      });
    } catch {
      this.isKept = false;
      this.large = null;
    }
  }

  #forget(): void {
    clearTimeout(this.#pause);
    drafts.delete(this);
    local.removeItem(this.key);
    if (this.large) store(this.key, undefined).catch(reportError);
    this.large = null;
    void this.held.then((release) => release?.());
    redraw();
  }

  /** Nothing is left to do: the message has been sent, or its stored copy is gone. */
  end(): void {
    Object.assign(this.state, { isOpen: false, isDirty: false, outgoing: null, isSubmitted: false });
    this.notice = '';
    this.#hasEnded = true;
    this.#forget();
  }

  change(changes: Partial<Fields> = {}): void {
    this.fields = { ...this.fields, ...changes };
    this.state.isTouched = true;
    this.state.isDirty = true;
    this.refusal = null;
    if (changes.attachments) this.#hasNewFiles = true;
    this.keep();

    this.#timer ||= setTimeout(() => this.update(), SAVE_MS);
    clearTimeout(this.#pause);
    this.#pause = setTimeout(() => this.saveAll(), PAUSE_MS);
  }

  /** The oldest windows make room for it, and those in which nothing was written close. */
  show(): void {
    for (const other of shownDrafts()) {
      if (other !== this && (other.isUntouched || isPhone() || shownDrafts().length >= MAX_SHOWN)) void other.close();
    }
    const expanded = shownDrafts()
      .filter((other) => other !== this && !other.isMinimized)
      .reverse();
    for (const other of expanded.slice(Math.max(Math.floor(innerWidth / WINDOW_PX) - 1, 0))) other.isMinimized = true;

    if (!drafts.has(this)) this.held = lock(this.key);
    drafts.add(this);
    this.state.isOpen = true;
    this.state.isDiscarded = false;
    this.isMinimized = false;
    this.#hasEnded = false;
    this.keep();
  }

  hide(): Promise<void> {
    this.state.isOpen = false;
    this.keep();
    return this.update();
  }

  async close(): Promise<void> {
    const { isUntouched } = this;
    this.notice = '';
    await this.hide();
    if (isUntouched || this.state.outgoing || this.#hasEnded || this.notice) return;

    const { error } = this;
    if (!error) return toast({ text: this.fields.isTemplate ? t('Template saved.') : t('Draft saved.') });
    if (isTemporary(error)) return toast({ text: t('The draft will be saved when the connection is back.') });

    const reason = sentence(error.message);
    const text = t('The draft could not be saved in full. {reason} It opens again when you reload the page.', {
      reason,
    });
    toast({ text, isError: true });
  }

  /** For Undo. */
  reopen(): void {
    toast(null);
    this.show();
    this.change();
  }

  discard(): void {
    const hasContent = this.state.isTouched || this.copies.known.current;
    this.state.isDiscarded = true;
    // Undo replaces the copy in Trash.
    this.state.needsFiles = true;
    releaseLinks(this.fields.linkNames ?? []);
    void this.hide();

    if (hasContent)
      toast({
        text: this.fields.isTemplate ? t('Template deleted.') : t('Draft discarded.'),
        undo: () => this.reopen(),
      });
  }

  #enqueue(step: () => Promise<void>): Promise<void> {
    const done = this.#work.then(() => (drafts.has(this) ? step() : undefined));
    this.#work = done.catch(() => {});
    return done;
  }

  /** Whether the next copy is the whole message, and not an outline. */
  get #isCompleteDue(): boolean {
    const { isOpen, isTouched, needsFiles, outgoing } = this.state;
    const bytes = attachmentsInUse(this.fields).reduce((sum, { size }) => sum + size, 0);
    const isWanted = outgoing || needsFiles || (isTouched && (!isOpen || bytes <= LIGHT_BYTES));
    return Boolean(isWanted) && this.isUploaded;
  }

  get #needsSave(): boolean {
    return this.state.isDirty || (Boolean(this.copies.known.current?.isOutline) && this.#isCompleteDue);
  }

  async #nextStep(): Promise<void> {
    const { copies, state } = this;
    if (state.outgoing) await deliver(this);
    if (this.#hasEnded) return;
    if (state.isDiscarded) return copies.moveToTrash();

    if (this.#needsSave) {
      await copies.look();
      await follow(this);
    }
    if (this.#hasEnded) return;

    if (this.#needsSave) await this.save();
    else await copies.removeObsolete();
  }

  /** Gives the server what it lacks, and tries again if there is no answer. */
  async update(): Promise<void> {
    const { state } = this;
    clearTimeout(this.#timer);
    this.#timer = 0;

    this.error = await this.#enqueue(() => this.#nextStep()).then(() => null, asError);
    if (isTemporary(this.error)) this.#timer ||= setTimeout(() => whenOnline().then(() => this.update()), SAVE_MS);

    const isDone = state.isDiscarded || (!this.#needsSave && (this.isUploaded || !state.isTouched));
    if (isDone && !this.error && !state.isOpen && !state.outgoing) this.#forget();
    this.keep();
  }

  /** Like `update`, but files that are not in the stored draft yet go into it. For when the user may not come back soon. */
  saveAll(): Promise<void> {
    if (this.#hasNewFiles) this.state.needsFiles = true;
    return this.update();
  }

  /** Finds out what has become of the stored copy. A failure needs no report, because each save looks again. */
  readonly refresh = serial(() =>
    this.#enqueue(async () => {
      const { copies, state } = this;
      if (!copies.known.current || state.outgoing || state.isDiscarded) return;

      await copies.look(BACKGROUND);
      if (state.outgoing || state.isDiscarded) return;

      await follow(this, BACKGROUND);
      this.keep();
    }).catch((error: unknown) => isTemporary(error) || console.warn('the stored draft could not be read', error)),
  );

  /** Creates a copy, and removes the older ones. `at` is when it will be sent. Only for a step of `update`. */
  async save(at?: string | null, mayRetry = true): Promise<void> {
    const { copies, fields, state } = this;
    const form = this.#isCompleteDue ? 'complete' : 'outline';

    try {
      await copies.write(form, state.isDirty, at);
    } catch (error) {
      if (isRefusal(error, 'overQuota'))
        throw new Error(t('Your account is full. Delete some mail and empty Trash.'), { cause: error });
      if (!isRefusal(error, 'blobNotFound') || !mayRetry) throw error;

      await this.#replaceBlobs(error.reason.notFound ?? []);
      return state.isDirty || this.isUploaded ? this.save(at, false) : undefined;
    }

    state.isDirty = !copies.hasFields;
    if (form === 'complete' && this.fields.attachments === fields.attachments) {
      state.needsFiles = false;
      this.#hasNewFiles = false;
    }
    this.keep();

    await copies.removeObsolete();
    if (copies.rivals.length && !state.outgoing && !this.refusal) this.notice ||= twoVersions();
  }

  /** A file that the user has attached is uploaded again: another of its name may be in a copy. */
  async #replaceBlobs(notFound: string[]): Promise<void> {
    const { copies, uploads } = this;
    const missing = () => attachmentsInUse(this.fields).filter(({ blobId = '' }) => notFound.includes(blobId));

    await copies.look();
    for (const copy of copies.seen) {
      const withoutFile = missing().filter(({ key }) => !uploads.files.has(key));
      referToParts(withoutFile, copy);
    }

    for (const attachment of missing()) uploads.start(attachment);
    await uploads.finished();
  }

  /** Without a time, at once. */
  async send(time?: Date): Promise<void> {
    this.state.outgoing = { at: time ? utcDate(time) : null };
    this.error = null;
    this.refusal = null;
    this.notice = '';
    toast({ text: t('Sending…') });

    await this.hide();
    if (this.isWaiting) toast({ text: t('The message waits in the outbox, and is sent when the connection is back.') });
  }

  /** Takes it out of the outbox. Throws if the server may have it already. */
  takeBack(): void {
    if (this.state.isSubmitted) throw new Error(t('This message is being sent.'));
    if (!this.state.outgoing) return;

    toast(null);
    this.#stopSending();
  }

  #stopSending(): void {
    const { state } = this;
    // The stored copy may be dated at the time for which it was scheduled.
    if (state.outgoing?.at) this.change();
    state.outgoing = null;
    state.isSubmitted = false;
    this.keep();
  }

  /** Opens the draft that was not sent, so that its form says why. */
  #showUnsent(reason: string): void {
    // A phone shows one draft, and the user is writing another.
    if (isPhone() && shownDrafts().length) {
      const { subject } = this.fields;
      return showError(new Error(t('“{subject}” was not sent, and stays a draft. {reason}', { subject, reason })));
    }

    toast(null);
    this.show();
  }

  /** The server will not send it, so it stays a draft. `cause` is the error that has the server's own words. */
  refuse(explanation: string, cause?: unknown): void {
    const reason = sentence(explanation);
    this.#stopSending();
    // Otherwise the next window that opens would close this one.
    this.state.isTouched = true;
    this.refusal = new Error(t('The message was not sent. {reason}', { reason }), { cause });
    this.#showUnsent(reason);
  }

  /** Says what has happened to the draft elsewhere. If it was about to be sent, it is not. */
  tell(notice: string): void {
    const { isOpen, outgoing } = this.state;
    if (outgoing) return this.refuse(notice);

    this.notice = notice;
    if (!isOpen) toast({ text: notice, isError: true });
  }
}
