// The files of a draft: their uploads, and their list.
import { size } from '../../ui/format.js';
import { Icon } from '../../ui/icons.js';
import { showError } from '../../ui/parts.js';
import { html, redraw } from '../../ui/view.js';
import { downloadUrl, isTemporary, limit, MAIL, session, upload, whenOnline } from '../jmap.js';
import { own } from '../state.js';
import { escape } from './markup.js';
import { attachmentsInUse, randomId } from './message.js';

/** @typedef {import('./message.js').Attachment} Attachment */
/** @typedef {{ share: number, error?: Error, abort: AbortController, done?: Promise<unknown> }} Progress */

const RETRY_MS = 3000;
/** Images that every mail program shows in the text. */
export const IMAGE_TYPE = /^image\/(png|jpeg|gif|webp)$/;

export class Uploads {
  /** What the user has attached, by the key of the attachment. @type {Map<string, Blob>} */ files = new Map();
  /** Those that run, wait or have failed. @type {Map<string, Progress>} */ pending = new Map();

  /** @param {{ fields: import('./message.js').Fields, change: (changes?: object) => void }} draft */
  constructor(draft) {
    this.draft = draft;
  }

  /** Throws if the server would not take it. @param {File} file @param {boolean} [isInline] */
  add(file, isInline) {
    const { fields } = this.draft;
    const most = session.accounts[own.id].accountCapabilities[MAIL].maxSizeAttachmentsPerEmail;
    const total = attachmentsInUse(fields).reduce((sum, attachment) => sum + attachment.size, file.size);
    if (total > most || file.size > limit('maxSizeUpload')) {
      throw new Error(`“${file.name}” (${size(file.size)}) was not attached: the files of a message can have ${size(Math.min(most, limit('maxSizeUpload')))} together`);
    }
    const key = randomId();
    const attachment = { key, name: file.name, type: file.type || 'application/octet-stream', size: file.size, cid: isInline ? `${key}@angarium` : undefined };
    this.files.set(key, file);
    this.draft.change({ attachments: [...fields.attachments, attachment] });
    this.start(attachment);
    return attachment;
  }

  /** Adds a file, or tells the user why not. @param {File} file @param {boolean} mayInline @returns {string} The image for the text, if it is to be shown there. */
  attach(file, mayInline) {
    try {
      const { cid } = this.add(file, mayInline && !this.draft.fields.isPlain && IMAGE_TYPE.test(file.type));
      return cid ? `<img src="cid:${cid}" alt="${escape(file.name)}">` : '';
    } catch (/** @type {any} */ error) {
      showError(error);
      return '';
    }
  }

  /** Attaches the images that are part of the HTML, because many mail programs do not show those. @param {string} content */
  withoutData(content) {
    return content.replace(/<img\b[^<>]*?src="data:(image\/(\w+));base64,([\w+/=]+)"[^>]*>/g, (_, type, ending, data) =>
      this.attach(new File([Uint8Array.from(atob(data), (c) => c.charCodeAt(0))], `image.${ending}`, { type }), true));
  }

  /** One runs at a time, because the server limits them. Without a connection it waits for one. @param {Attachment} attachment */
  start(attachment) {
    const [file, earlier] = [this.files.get(attachment.key), this.finished()];
    /** @type {Progress} */
    const progress = { share: 0, abort: new AbortController() };
    const run = async () => {
      if (!file) throw new Error('the server no longer has it');
      attachment.blobId = (await upload(file, { signal: progress.abort.signal, onProgress: (share) => ((progress.share = share), redraw()) })).blobId;
      this.pending.delete(attachment.key);
      this.draft.change();
    };
    const fail = (error) => {
      progress.error = error;
      redraw();
      if (isTemporary(error)) setTimeout(() => whenOnline().then(() => this.pending.get(attachment.key) === progress && this.start(attachment)), RETRY_MS);
    };
    attachment.blobId = undefined;
    progress.done = earlier.then(run).catch(fail);
    this.pending.set(attachment.key, progress);
    redraw();
  }

  finished = () => Promise.all([...this.pending.values()].map(({ done }) => done));

  /** @param {Attachment} attachment */
  remove(attachment) {
    this.pending.get(attachment.key)?.abort.abort();
    this.pending.delete(attachment.key);
    this.files.delete(attachment.key);
    this.draft.change({ attachments: this.draft.fields.attachments.filter((other) => other !== attachment) });
  }

  /** Where the editor finds an image. @param {string} source */
  imageUrl(source) {
    const image = this.draft.fields.attachments.find(({ cid }) => source === `cid:${cid}`);
    const file = image && this.files.get(image.key);
    return file ? URL.createObjectURL(file) : image?.blobId && downloadUrl({ ...image, blobId: image.blobId });
  }
}

/** Images in the text are listed only until they are uploaded. @param {{ uploads: Uploads }} props */
export function AttachmentList({ uploads }) {
  const { fields } = uploads.draft;
  const shown = attachmentsInUse(fields).filter(({ cid, blobId }) => !cid || !blobId || fields.isPlain);
  const item = (attachment) => {
    const { key, name, blobId } = attachment;
    const { share = 0, error } = uploads.pending.get(key) ?? {};
    const hasFailed = error && !isTemporary(error);
    return html`
      <li key=${key} class=${hasFailed ? 'error' : null}>
        <${Icon} name=${hasFailed ? 'alert' : 'file'} />
        ${blobId ? html`<a class="truncate" href=${downloadUrl(attachment)} download=${name}>${name}</a>` : html`<span class="truncate">${name}</span>`}
        ${hasFailed ? html`<span role="alert">Not attached: ${error.message}</span>`
          : blobId || error ? html`<span class="muted">${error ? 'Waits for the connection' : size(attachment.size)}</span>`
          : html`<progress aria-label="Upload of ${name}" value=${share} />`}
        <button type="button" class="tool" aria-label="Remove ${name}" onClick=${() => uploads.remove(attachment)}><${Icon} name="close" /></button>
      </li>`;
  };
  return shown.length > 0 && html`<ul class="attached" aria-label="Attached files">${shown.map(item)}</ul>`;
}
