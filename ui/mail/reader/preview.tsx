// The preview of files. Somebody else chooses name, type and content, so none of them becomes a document of our origin:
// images stay in <img>, text is text, and a blob gets only the type of a PDF file or of media.
import type { ComponentChildren, FunctionComponent } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import { Tool } from '../../app/menu';
import { download } from '../../jmap/client';
import { Modal } from '../../shared/dialog';
import { size } from '../../shared/format';
import { Icon } from '../../shared/icons';
import { isRightToLeft, t } from '../../shared/language';
import { useLoaded } from '../../shared/lazy';
import { Empty, loaded, Notice } from '../../shared/parts';

const MAX_TEXT_BYTES = 1_000_000;

/** For files that are sent as application/octet-stream. */
const TYPES = new Map(
  Object.entries({
    pdf: 'application/pdf',
    png: 'image/png',
    jpg: 'image/jpeg',
    jpeg: 'image/jpeg',
    gif: 'image/gif',
    webp: 'image/webp',
    txt: 'text/plain',
    log: 'text/plain',
    csv: 'text/csv',
    md: 'text/markdown',
    eml: 'message/rfc822',
    mp3: 'audio/mpeg',
    wav: 'audio/wav',
    mp4: 'video/mp4',
    vcf: 'text/vcard',
  }),
);

export interface ShownFile {
  name: string;
  type: string;
  size: number;
  /** Where it is on this server. */
  address: string;
  charset?: string | null;
  /** In place of the viewer for its type. */
  view?: () => ComponentChildren;
}

type Viewer = FunctionComponent<{ file: ShownFile }>;

/** The type that its ending suggests, if it has none. */
export function typeOf({ name, type }: { name: string; type: string }): string {
  if (type && type !== 'application/octet-stream') return type;
  return TYPES.get(name.replace(/.*\./s, '').toLowerCase()) ?? 'application/octet-stream';
}

export const NoPreview = () => (
  <Empty title={t('No preview')}>
    <p>{t('This file cannot be shown here. Download it to open it in another program.')}</p>
  </Empty>
);

const ImageFile: Viewer = ({ file }) => {
  const [isBroken, setBroken] = useState(false);
  return isBroken ? <NoPreview /> : <img alt={file.name} src={file.address} onError={() => setBroken(true)} />;
};

function decoderFor(charset?: string | null): TextDecoder {
  try {
    return new TextDecoder(charset && charset !== 'us-ascii' ? charset : 'utf-8');
  } catch {
    return new TextDecoder();
  }
}

export const TextFile: Viewer = ({ file }) => {
  const start = useLoaded(async () => (await download(file.address)).slice(0, MAX_TEXT_BYTES).arrayBuffer(), []);
  return loaded(start, (bytes) => (
    <>
      {file.size > MAX_TEXT_BYTES && (
        <Notice level="warning">{t('Only the first {size} are shown.', { size: size(MAX_TEXT_BYTES) })}</Notice>
      )}
      <pre dir="auto">{decoderFor(file.charset).decode(bytes)}</pre>
    </>
  ));
};

/** In the browser's own viewer or player. Downloads cannot be framed, and have no ranges for seeking. */
const EmbeddedFile: Viewer = ({ file }) => {
  const type = typeOf(file);
  const url = useLoaded(async () => URL.createObjectURL(new Blob([await download(file.address)], { type })), []);
  const [isBroken, setBroken] = useState(false);
  useLayoutEffect(() => () => URL.revokeObjectURL(url.data ?? ''), []);

  if (isBroken) return <NoPreview />;
  return loaded(url, (src) => {
    if (type === 'application/pdf') return <iframe title={file.name} src={src} />;

    const props = { controls: true, 'aria-label': file.name, src, onError: () => setBroken(true) };
    return type.startsWith('audio/') ? <audio {...props} /> : <video {...props} />;
  });
};

function viewerOf(type: string): Viewer {
  if (/^text\/|^application\/(json|xml|ics)$|^message\//.test(type)) return TextFile;
  if (type.startsWith('image/')) return ImageFile;

  // Without "+": browsers take every type that ends in "+xml" for a document.
  const isMedia = /^(audio|video)\/[a-z\d.-]+$/.test(type);
  return isMedia || (type === 'application/pdf' && navigator.pdfViewerEnabled) ? EmbeddedFile : NoPreview;
}

export function Preview({ files, first, onClose }: { files: ShownFile[]; first: number; onClose: () => void }) {
  const [position, setPosition] = useState(first);
  const file = files[position];
  const View = viewerOf(typeOf(file));
  const turn = (step: number): void => setPosition((position + step + files.length) % files.length);

  function onKeyDown(event: KeyboardEvent): void {
    const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    event.stopPropagation();

    // A key that comes from the frame of an attached message does not close the dialog by itself.
    if (event.key === 'Escape' && !event.isTrusted) onClose();
    if (step && !(event.target instanceof HTMLMediaElement)) turn(isRightToLeft ? -step : step);
  }

  return (
    <Modal class="preview" aria-label={file.name} onClose={onClose} onKeyDown={onKeyDown}>
      <div class="tools">
        <h2 class="truncate">
          <bdi>{file.name}</bdi> <span class="muted">{size(file.size)}</span>
        </h2>
        {files.length > 1 && (
          <>
            <Tool icon="back" label={t('Previous file')} onClick={() => turn(-1)} />
            <span class="secondary">
              {t('{number, number} of {total, number}', { number: position + 1, total: files.length })}
            </span>
            <Tool icon="open" label={t('Next file')} onClick={() => turn(1)} />
          </>
        )}
        <a class="button" aria-label={t('Download')} href={file.address} download="">
          <Icon name="download" />
          <span>{t('Download')}</span>
        </a>
        <Tool icon="close" label={t('Close')} onClick={onClose} />
      </div>
      <div key={position} class="viewer" tabindex={0} role="group" aria-label={t('Content')} autofocus>
        {file.view ? file.view() : <View file={file} />}
      </div>
    </Modal>
  );
}
