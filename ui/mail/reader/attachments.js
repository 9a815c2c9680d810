// The files of a message, and their preview. The sender chooses name, type and content, so none of them becomes a
// document of our origin: images stay in <img>, text is text, and a blob gets only the type of a PDF file or of media.
import { Modal } from '../../ui/form.js';
import { dateTime, size } from '../../ui/format.js';
import { Icon } from '../../ui/icons.js';
import { Empty, facts, loaded, Notice } from '../../ui/parts.js';
import { html, useEffect, useMemo, useState } from '../../ui/view.js';
import { addressFields, CONTENT, otherParts, withoutControls } from '../content.js';
import { call } from '../jmap.js';
import { Tool } from '../menu.js';
import { account, own } from '../state.js';
import { Body } from './body.js';
import { addressOfPart, download, useLoaded } from './loading.js';

const MAX_TEXT_OCTETS = 1 << 20;
const MAX_THUMBNAIL_OCTETS = 8 << 20;
const MAX_THUMBNAILS = 12;
const MAX_CONTAINERS = 3;

/** For files that are sent as application/octet-stream. */
const TYPES = {
  pdf: 'application/pdf', png: 'image/png', jpg: 'image/jpeg', jpeg: 'image/jpeg', gif: 'image/gif', webp: 'image/webp', txt: 'text/plain',
  log: 'text/plain', csv: 'text/csv', md: 'text/markdown', eml: 'message/rfc822', mp3: 'audio/mpeg', wav: 'audio/wav', mp4: 'video/mp4',
};

const NAMES = {
  'message/rfc822': 'Attached message.eml', 'text/calendar': 'Event.ics', 'text/plain': 'Attachment.txt',
  'message/delivery-status': 'Delivery report.txt', 'text/rfc822-headers': 'Header of the message.txt',
};

/** With a name that can be shown, and the type that its ending suggests if it has none. */
export function described(part) {
  const name = withoutControls(part.name ?? '') || (NAMES[part.type] ?? `Attachment.${part.type.split('/')[1]}`);
  const ending = name.split('.').pop()?.toLowerCase() ?? '';
  return { ...part, name, type: part.type === 'application/octet-stream' && Object.hasOwn(TYPES, ending) ? TYPES[ending] : part.type };
}

const NoPreview = () => html`<${Empty} title="No preview"><p>This file cannot be shown here. Download it to open it in another program.</p><//>`;

function ImageFile({ file }) {
  const [isBroken, setBroken] = useState(false);
  return isBroken ? html`<${NoPreview} />` : html`<img alt=${file.name} src=${addressOfPart(file)} onError=${() => setBroken(true)} />`;
}

function TextFile({ file }) {
  const decoder = () => {
    try {
      return new TextDecoder(file.charset && file.charset !== 'us-ascii' ? file.charset : 'utf-8');
    } catch {
      return new TextDecoder();
    }
  };
  const text = useLoaded(async () => [decoder().decode(await (await download(file)).slice(0, MAX_TEXT_OCTETS).arrayBuffer())], []);
  return loaded(text, ([text]) => html`
    ${file.size > MAX_TEXT_OCTETS && html`<${Notice} level="warning">Only the first ${size(MAX_TEXT_OCTETS)} are shown.<//>`}<pre>${text}</pre>`);
}

/** In the browser's own viewer or player. The downloads of JMAP cannot be framed, and have no ranges for seeking. */
function EmbeddedFile({ file }) {
  const url = useLoaded(async () => URL.createObjectURL(new Blob([await download(file)], { type: file.type })), []);
  const [isBroken, setBroken] = useState(false);
  useEffect(() => () => URL.revokeObjectURL(url.data), []);
  if (isBroken) return html`<${NoPreview} />`;
  return loaded(url, (src) => (file.type === 'application/pdf'
    ? html`<iframe title=${file.name} src=${src} />`
    : html`<${file.type.split('/')[0]} controls aria-label=${file.name} src=${src} onError=${() => setBroken(true)} />`));
}

function MessageFile({ file: { blobId } }) {
  const result = useLoaded(() => call('Email/parse', { ...CONTENT, accountId: account.id, blobIds: [blobId] }), []);
  return loaded(result, ({ parsed }) => {
    const content = parsed?.[blobId];
    return !content ? html`<${NoPreview} />` : html`
      <div class="attached-message">
        ${facts({ ...addressFields(content), Subject: content.subject, Sent: dateTime(content.sentAt) })}
        <${Body} email=${null} content=${content} /><${Attachments} content=${content} />
      </div>`;
  });
}

function viewerOf({ type, isSource }) {
  if (isSource || /^text\/|^application\/(json|xml|ics)$|^message\/delivery-status$/.test(type)) return TextFile;
  if (/^message\/(rfc822|global)$/.test(type)) return MessageFile;
  if (type.startsWith('image/')) return ImageFile;
  // Without "+": browsers take every type that ends in "+xml" for a document.
  return /^(audio|video)\/[a-z\d.-]+$/.test(type) || (type === 'application/pdf' && navigator.pdfViewerEnabled) ? EmbeddedFile : NoPreview;
}

/** @param {{ files: any[], first: number, onClose: () => void }} props */
export function Preview({ files, first, onClose }) {
  const [position, setPosition] = useState(first);
  const file = files[position];
  const turn = (step) => setPosition((position + step + files.length) % files.length);
  const onKeyDown = (event) => {
    const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    event.stopPropagation();
    // A key that comes from the frame of an attached message does not close the dialog by itself.
    if (event.key === 'Escape' && !event.isTrusted) onClose();
    if (step && !event.target.matches('audio, video')) turn(step);
  };
  return html`
    <${Modal} class="preview" aria-label=${file.isSource ? 'Source' : file.name} onClose=${onClose} onKeyDown=${onKeyDown}>
      <div class="tools">
        <h2 class="truncate">${file.isSource ? 'Source' : file.name} <span class="muted">${size(file.size)}</span></h2>
        ${files.length > 1 && html`
          <${Tool} icon="back" label="Previous file" onClick=${() => turn(-1)} /><span class="secondary">${position + 1} of ${files.length}</span>
          <${Tool} icon="open" label="Next file" onClick=${() => turn(1)} />`}
        <a class="button" aria-label="Download" href=${addressOfPart(file)} download><${Icon} name="download" /><span>Download</span></a>
        <${Tool} icon="close" label="Close" onClick=${onClose} />
      </div>
      <div class="viewer" tabindex="0" role="group" aria-label="Content" autofocus><${viewerOf(file)} key=${position} file=${file} /></div>
    <//>`;
}

/** Outlook packs the files of a message into this one. */
const isContainer = ({ type, name }) => /^application\/(vnd\.)?ms-tnef$/.test(type) || /^winmail\.dat$/i.test(name);

/** The files of a message. Each container is followed by those in it. @returns {{ files: any[], problem: string | null }} */
function useFiles(content) {
  const attached = useMemo(() => otherParts(content).files.map(described), [content.blobId]);
  const containers = account === own ? attached.filter(isContainer).slice(0, MAX_CONTAINERS) : [];
  const { data, error } = useLoaded(() => Promise.all(containers.map(({ blobId }) => call('Blob/unpack', { blobId }))), [content.blobId]);

  const files = attached.flatMap((file) => [file, ...(data?.[containers.indexOf(file)]?.files.map(described) ?? [])]);
  if (error) return { files, problem: `winmail.dat cannot be unpacked: ${error.message}.` };
  return { files, problem: data?.some(({ isIncomplete }) => isIncomplete) ? 'winmail.dat is damaged or too large, so files may be missing here.' : null };
}

export function Attachments({ content }) {
  const { files, problem } = useFiles(content);
  const [shown, setShown] = useState(-1);
  const hasThumbnail = (file, i) => i < MAX_THUMBNAILS && /^image\/(png|jpeg|gif|webp|avif)$/.test(file.type) && file.size <= MAX_THUMBNAIL_OCTETS;
  return files.length > 0 && html`
    <ul class="files" aria-label="Attachments">${files.map((file, i) => html`
      <li>
        <button title=${file.name} onClick=${() => setShown(i)}>
          <span class="thumbnail">
            <${Icon} name="file" />${hasThumbnail(file, i) && html`<img alt="" loading="lazy" src=${addressOfPart(file)} onError=${({ target }) => (target.hidden = true)} />`}
          </span>
          <span>${file.name}<span class="muted"> ${size(file.size)}</span></span>
        </button>
        <a class="button icon" aria-label="Download ${file.name}" title="Download" href=${addressOfPart(file)} download><${Icon} name="download" /></a>
      </li>`)}
    </ul>
    ${problem && html`<${Notice} level="warning">${problem}<//>`}
    ${shown >= 0 && html`<${Preview} files=${files} first=${shown} onClose=${() => setShown(-1)} />`}`;
}
