// The files of a draft: their uploads, and their list.
import { download, downloadUrl, isTemporary, limit, MAIL, session, upload, whenOnline } from '../../jmap/client';
import { asError } from '../../shared/api';
import { classes } from '../../shared/classes';
import { size } from '../../shared/format';
import { Icon } from '../../shared/icons';
import { t } from '../../shared/language';
import { randomId } from '../../shared/lists';
import { redraw } from '../../shared/redraw';
import { showError } from '../../shared/toast';
import { decoded } from '../content';
import { own } from '../state';
import { type Attachment, attachmentsInUse, type Fields } from './fields';
import { escape } from './markup';

const RETRY_MS = 3000;

/** Images that every mail program shows in the text. */
export const IMAGE_TYPE = /^image\/(png|jpeg|gif|webp)$/;

interface Progress {
  share: number;
  error?: Error;
  abort: AbortController;
  done?: Promise<unknown>;
}

/** For the files of one message together. */
export const maxSize = (): number =>
  Math.min(
    session.accounts[own.id].accountCapabilities[MAIL]?.maxSizeAttachmentsPerEmail ?? Infinity,
    // An upload may be as large as a message that is sent, in which Base64 makes it a third larger.
    Math.floor(limit('maxSizeUpload') * 0.72),
  );

export class Uploads {
  /** What the user has attached, by the key of the attachment. */
  files = new Map<string, Blob>();
  /** Those that run, wait or have failed. */
  pending = new Map<string, Progress>();

  constructor(readonly draft: { fields: Fields; change: (changes?: Partial<Fields>) => void }) {}

  fits(file: File): boolean {
    return (
      attachmentsInUse(this.draft.fields).reduce((sum, attachment) => sum + attachment.size, file.size) <= maxSize()
    );
  }

  /** Adds a file, or tells the user why not. Returns the image for the text, if it is to be shown there. */
  attach(file: File, mayInline: boolean): string {
    if (!this.fits(file)) {
      showError(
        new Error(
          t('“{name}” ({size}) was not attached: attachments can be up to {limit} in total.', {
            name: file.name,
            size: size(file.size),
            limit: size(maxSize()),
          }),
        ),
      );
      return '';
    }

    const key = randomId();
    const cid = mayInline && !this.draft.fields.isPlain && IMAGE_TYPE.test(file.type) ? `${key}@angarium` : undefined;
    const attachment = { key, name: file.name, type: file.type || 'application/octet-stream', size: file.size, cid };
    this.files.set(key, file);
    this.draft.change({ attachments: [...this.draft.fields.attachments, attachment] });
    this.start(attachment);
    return cid ? `<img src="cid:${cid}" alt="${escape(file.name)}">` : '';
  }

  /** Attaches the images that are part of the HTML, because many mail programs do not show those. */
  withoutData(html: string): string {
    return html.replace(
      /(<img\b[^<>]*?src=")data:(image\/(\w+));base64,([a-zA-Z\d+/]+)=*("[^>]*>)/g,
      (_, before: string, type: string, ending: string, data: string, after: string) => {
        // Base64 never has this length.
        if (data.length % 4 === 1) return '';

        const file = new File(
          [Uint8Array.from(atob(data), (character) => character.charCodeAt(0))],
          `image.${ending}`,
          { type },
        );
        const source = this.attach(file, true).match(/cid:[^"]*/)?.[0];
        return source ? before + source + after : '';
      },
    );
  }

  /** One runs at a time, because the server limits them. Without a connection it waits for one. */
  start(attachment: Attachment): void {
    const file = this.files.get(attachment.key);
    const progress: Progress = { share: 0, abort: new AbortController() };

    const onProgress = (share: number): void => {
      progress.share = share;
      redraw();
    };

    const run = async (): Promise<void> => {
      progress.abort.signal.throwIfAborted();
      if (!file) throw new Error(t('The file is not on the server. Remove it and attach it again.'));
      attachment.blobId = (await upload(file, { signal: progress.abort.signal, onProgress })).blobId;
      this.pending.delete(attachment.key);
      this.draft.change();
    };

    const fail = (error: unknown): void => {
      progress.error = asError(error);
      redraw();
      if (isTemporary(error))
        setTimeout(
          () => whenOnline().then(() => this.pending.get(attachment.key) === progress && this.start(attachment)),
          RETRY_MS,
        );
    };

    attachment.blobId = undefined;
    progress.done = this.finished().then(run).catch(fail);
    this.pending.set(attachment.key, progress);
    redraw();
  }

  /** Starts the uploads that the draft's attachments lack, in place of those that were running. */
  resume(): void {
    for (const { abort } of this.pending.values()) abort.abort();
    this.pending.clear();

    for (const attachment of attachmentsInUse(this.draft.fields)) {
      if (!attachment.blobId) this.start(attachment);
    }
  }

  finished(): Promise<unknown> {
    return Promise.all([...this.pending.values()].map(({ done }) => done));
  }

  remove(attachment: Attachment): void {
    this.pending.get(attachment.key)?.abort.abort();
    this.pending.delete(attachment.key);
    this.files.delete(attachment.key);
    this.draft.change({ attachments: this.draft.fields.attachments.filter((other) => other !== attachment) });
  }

  /** An image of the text, for the editor. One that cannot be loaded is still sent. */
  async imageOf(source: string): Promise<Blob | undefined> {
    const image = this.draft.fields.attachments.find(
      ({ cid }) => cid && [source, decoded(source)].includes(`cid:${cid}`),
    );
    if (!image) return undefined;
    return (
      this.files.get(image.key) ??
      (image.blobId ? download(downloadUrl({ ...image, blobId: image.blobId })).catch(() => undefined) : undefined)
    );
  }
}

function State({ attachment, progress }: { attachment: Attachment; progress?: Progress }) {
  if (progress?.error && !isTemporary(progress.error))
    return <span role="alert">{t('Not attached: {reason}', { reason: progress.error.message })}</span>;
  if (progress?.error) return <span class="muted">{t('Waiting for a connection')}</span>;
  if (attachment.blobId) return <span class="muted">{size(attachment.size)}</span>;
  return <progress aria-label={t('Upload of {name}', { name: attachment.name })} value={progress?.share ?? 0} />;
}

/** Images in the text are listed only until they are uploaded. */
export function AttachmentList({ uploads }: { uploads: Uploads }) {
  const { fields } = uploads.draft;
  const shown = attachmentsInUse(fields).filter(({ cid, blobId }) => !cid || !blobId || fields.isPlain);

  function item(attachment: Attachment) {
    const { key, name, blobId } = attachment;
    const progress = uploads.pending.get(key);
    const hasFailed = progress?.error && !isTemporary(progress.error);

    return (
      <li key={key} class={classes(hasFailed && 'error')}>
        <Icon name={hasFailed ? 'alert' : 'file'} />
        {blobId ? (
          <a class="truncate" dir="auto" href={downloadUrl({ ...attachment, blobId })} download={name}>
            {name}
          </a>
        ) : (
          <bdi class="truncate">{name}</bdi>
        )}
        <State attachment={attachment} progress={progress} />
        <button
          type="button"
          class="tool"
          aria-label={t('Remove {name}', { name })}
          onClick={() => uploads.remove(attachment)}
        >
          <Icon name="close" />
        </button>
      </li>
    );
  }

  return (
    shown.length > 0 && (
      <ul class="attached" aria-label={t('Attachments')}>
        {shown.map(item)}
      </ul>
    )
  );
}
