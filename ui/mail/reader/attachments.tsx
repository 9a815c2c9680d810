// The content of a message with its files: documents above the text, photos, attached messages and reports below it.
import { useMemo, useState } from 'preact/hooks';
import { call, download } from '../../jmap/client';
import type { BodyPart, Content } from '../../jmap/types';
import { classes } from '../../shared/classes';
import { dateTime, size, withoutControls } from '../../shared/format';
import { Icon } from '../../shared/icons';
import { t } from '../../shared/language';
import { useLoaded } from '../../shared/lazy';
import { facts, loaded, Notice, saveAs } from '../../shared/parts';
import { attempt, toast } from '../../shared/toast';
import { addressLines, CONTENT, otherParts, PHOTO, placedImages } from '../content';
import { account, own } from '../state';
import { Body, type BodyProps } from './body';
import { addressOfPart } from './images';
import { NoPreview, Preview, type ShownFile, typeOf } from './preview';
import { Encryption, isCiphertext, isSignedPart, SIGNATURE, Signature } from './protection';

const MAX_THUMBNAIL_BYTES = 12 << 20;
const MAX_THUMBNAILS = 12;
const MAX_CONTAINERS = 3;
const MAX_INLINE_MESSAGES = 5;
/** After the id of a signature, this names its content. */
const SIGNED_CONTENT = '_s';

const MESSAGE = /^message\/(rfc822|global)$/;
/** The parts of a bounce, a receipt or an invitation that are meant for programs. */
const FOR_PROGRAMS = /^message\/(delivery-status|disposition-notification)$|^text\/(rfc822-headers|calendar)$/;

const NAMES: Record<string, string> = {
  'message/rfc822': `${t('Attached message')}.eml`,
  'text/calendar': `${t('Event')}.ics`,
  'text/plain': `${t('Attachment')}.txt`,
  'message/delivery-status': `${t('Delivery report')}.txt`,
  'message/disposition-notification': `${t('Attachment')}.txt`,
  'text/rfc822-headers': `${t('Technical details of the message')}.txt`,
};

type AttachedFile = BodyPart & ShownFile;

/** With a name that can be shown, and the type that its ending suggests if it has none. */
export function described(part: BodyPart): AttachedFile {
  const name =
    withoutControls(part.name ?? '') || (NAMES[part.type] ?? `${t('Attachment')}.${part.type.split('/')[1]}`);
  const file = { ...part, name, type: typeOf({ name, type: part.type }) };
  return {
    ...file,
    address: addressOfPart(file),
    view: MESSAGE.test(file.type) ? () => <AttachedMessage blobId={part.blobId} /> : undefined,
  };
}

function AttachedMessage({ blobId }: { blobId: string }) {
  const result = useLoaded(() => call('Email/parse', { ...CONTENT, accountId: account.id, blobIds: [blobId] }), []);
  return loaded(result, ({ parsed }) => {
    const content = parsed?.[blobId];
    if (!content) return <NoPreview />;

    return (
      <div class="attached-message">
        {facts({ ...addressLines(content), [t('Subject')]: content.subject, [t('Date')]: dateTime(content.sentAt) })}
        <BodyWithFiles email={null} content={content} />
      </div>
    );
  });
}

/** Outlook packs the files and the meeting of a message into this one. */
export const isContainer = ({ type, name }: BodyPart): boolean =>
  /^application\/(vnd\.)?ms-tnef$/.test(type) || /^winmail\.dat$/i.test(name ?? '');

/** The files of a message. Each container is followed by those in it. */
function useFiles(content: Content): { files: AttachedFile[]; problem?: string | false } {
  const attached = useMemo(
    () =>
      otherParts(content)
        .files.filter((part) => !isCiphertext(content, part))
        .map(described),
    [content.blobId],
  );
  const containers = account === own ? attached.filter(isContainer).slice(0, MAX_CONTAINERS) : [];
  const { data, error } = useLoaded(
    () => containers.length > 0 && Promise.all(containers.map(({ blobId }) => call('Blob/unpack', { blobId }))),
    [content.blobId],
  );

  const files = attached.flatMap((file) => [file, ...(data?.[containers.indexOf(file)]?.files.map(described) ?? [])]);
  if (error)
    return {
      files,
      problem: t('The files that Outlook has packed into this message cannot be opened: {reason}', {
        reason: error.message,
      }),
    };
  return {
    files,
    problem:
      data?.some(({ isIncomplete }) => isIncomplete) &&
      t('Some files that Outlook has packed into this message may be missing: they are damaged or too large.'),
  };
}

/** In one ZIP file. Its names have no folders, and differ. */
async function downloadAll(files: AttachedFile[], subject: string | null): Promise<void> {
  toast({ text: t('Collecting the files…') });
  const plain = (name: string): string => name.replace(/[\\/:*?"<>|]|^\./g, '_');

  const entries: { name: string; input: Blob }[] = [];
  for (const file of files) {
    const isTaken = entries.some(({ name }) => name.toLowerCase() === plain(file.name).toLowerCase());
    entries.push({
      name: plain(isTaken ? `${entries.length + 1} ${file.name}` : file.name),
      input: await download(file.address),
    });
  }

  const { downloadZip } = await import('client-zip');
  saveAs(
    await downloadZip(entries).blob(),
    `${plain(withoutControls(subject ?? '')).slice(0, 80) || t('Attachments')}.zip`,
  );
  toast(null);
}

function FileTools({ files, subject }: { files: AttachedFile[]; subject: string | null }) {
  const cards = files.filter(({ type, name }) => /^text\/(x-)?vcard$/.test(type) || /\.vcf$/i.test(name));

  const saveToFiles = async (): Promise<void> =>
    (await import('../../files/mail')).saveToFiles(
      files.map(({ name, address }) => ({ name, load: () => download(address) })),
    );

  async function addCards(): Promise<void> {
    const contacts = await import('../../contacts/save');
    for (const { address } of cards) await contacts.addCards(await download(address));
  }

  return (
    <div class="attachment-tools">
      {files.length > 1 && (
        <button class="bare" onClick={() => attempt(() => downloadAll(files, subject))}>
          {t('Download all')}
        </button>
      )}
      <button class="bare" onClick={() => attempt(saveToFiles)}>
        {t('Save to Files')}…
      </button>
      {cards.length > 0 && (
        <button class="bare" onClick={() => attempt(addCards)}>
          {t('Add to contacts')}
        </button>
      )}
    </div>
  );
}

/** Tells a PDF from a Word file at a glance. */
function Ending({ name }: { name: string }) {
  const ending = /\.(\w{2,4})$/.exec(name)?.[1];
  return ending ? <span class="ending" aria-hidden="true" data-ending={ending} /> : <Icon name="file" />;
}

const FileList = ({
  files,
  arePhotos,
  show,
}: {
  files: AttachedFile[];
  arePhotos?: boolean;
  show: (file: AttachedFile) => void;
}) =>
  files.length > 0 && (
    <ul class="attachments" aria-label={arePhotos ? t('Photos') : t('Attachments')}>
      {files.map((file) => (
        <li class={classes(arePhotos && 'photo')}>
          <button title={file.name} onClick={() => show(file)}>
            <span class="thumbnail">
              {arePhotos ? <Icon name="file" /> : <Ending name={file.name} />}
              {arePhotos && (
                <img
                  alt=""
                  loading="lazy"
                  src={file.address}
                  onError={({ currentTarget }) => (currentTarget.hidden = true)}
                />
              )}
            </span>
            <span>
              <bdi>{file.name}</bdi>
              <span class="muted"> {size(file.size)}</span>
            </span>
          </button>
          <a
            class="button icon"
            aria-label={t('Download {name}', { name: file.name })}
            title={t('Download')}
            href={file.address}
            download=""
          >
            <Icon name="download" />
          </a>
        </li>
      ))}
    </ul>
  );

export function BodyWithFiles(props: BodyProps) {
  const { email, content } = props;
  const { files: all, problem } = useFiles(content);
  const [shown, setShown] = useState(-1);

  const files = all.filter(({ type }) => !SIGNATURE.test(type));
  const placed = useMemo(() => placedImages(content).map(({ blobId }) => blobId), [content.blobId]);
  const photos = files
    .filter((file) => PHOTO.test(file.type) && file.size <= MAX_THUMBNAIL_BYTES && !placed.includes(file.blobId))
    .slice(0, MAX_THUMBNAILS);
  const inline = email
    ? files
        .filter((file) => isSignedPart(file) || (MESSAGE.test(file.type) && file.disposition === 'inline'))
        .slice(0, MAX_INLINE_MESSAGES)
    : [];

  // What the message shows anyway must not push its text down.
  const isMinor = (file: AttachedFile): boolean =>
    placed.includes(file.blobId) || inline.includes(file) || FOR_PROGRAMS.test(file.type);
  const documents = files.filter((file) => !photos.includes(file) && !isMinor(file));

  const show = (file: AttachedFile): void => setShown(files.indexOf(file));
  const tools = files.length > 0 && <FileTools files={files} subject={content.subject} />;

  return (
    <>
      <Signature content={content} />
      <Encryption content={content} />
      <FileList files={documents} show={show} />
      {documents.length > 0 && tools}
      {problem && <Notice level="warning">{problem}</Notice>}
      <Body {...props} />
      <FileList files={photos} arePhotos show={show} />
      {inline.map((file) => (
        <div key={file.blobId} class="inline-message">
          <AttachedMessage blobId={isSignedPart(file) ? file.blobId + SIGNED_CONTENT : file.blobId} />
        </div>
      ))}
      <FileList files={files.filter(isMinor)} show={show} />
      {documents.length === 0 && tools}

      {shown >= 0 && <Preview files={files} first={shown} onClose={() => setShown(-1)} />}
    </>
  );
}
