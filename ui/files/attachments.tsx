// The view of all attachments of the mail.
import { useLayoutEffect, useMemo, useState } from 'preact/hooks';
import { MenuButton } from '../app/menu';
import { download, downloadUrl } from '../jmap/client';
import { nameOf } from '../mail/address';
import { Preview } from '../mail/reader/preview';
import { asError } from '../shared/api';
import { shortTime, size } from '../shared/format';
import { t } from '../shared/language';
import { Busy, Empty, Failure, saveAs } from '../shared/parts';
import { redraw } from '../shared/redraw';
import { go } from '../shared/route';
import { type Attached, attachmentsOf, messagePage, outsideJunk, shownFile } from './attached';
import { saveToFiles } from './mail';
import { hasWords } from './names';
import { FileIcon, FileName } from './parts';

const MESSAGES_AT_ONCE = 50;

class Pages {
  /** By message and part: new mail shifts the pages, so that they can overlap. */
  files = new Map<string, Attached>();
  hasMore = true;
  isLoading = false;
  error: Error | null = null;
  #position = 0;

  constructor(readonly text: string) {}

  async readMore(): Promise<void> {
    if (this.isLoading) return;
    this.isLoading = true;
    this.error = null;
    redraw();

    try {
      const { files, hasMore } = await attachmentsOf(
        { ...(await outsideJunk()), ...(this.text && { text: this.text }) },
        this.#position,
        MESSAGES_AT_ONCE,
      );
      for (const file of this.#matching(files)) this.files.set(`${file.email.id} ${file.partId}`, file);
      this.#position += MESSAGES_AT_ONCE;
      this.hasMore = hasMore;
    } catch (error) {
      this.error = asError(error);
    }
    this.isLoading = false;
    redraw();
  }

  /** If a message was found by the name of a file, its other files are not meant. */
  #matching(files: Attached[]): Attached[] {
    const named = files.filter(({ name }) => hasWords(name, this.text));
    return files.filter((file) => named.includes(file) || !named.some(({ email }) => email === file.email));
  }
}

function Row({ file, preview }: { file: Attached; preview: () => void }) {
  const { name, email } = file;
  const items = () => [
    {
      label: t('Save to Files'),
      icon: 'folder' as const,
      run: () => saveToFiles([{ name, load: () => download(downloadUrl(file)) }]),
    },
    { label: t('Download'), icon: 'download' as const, run: () => saveAs(downloadUrl(file), name) },
    { label: t('Show the message'), icon: 'unread' as const, run: () => go(messagePage(email)) },
  ];

  return (
    <tr>
      <td>
        <button class="file-open" onClick={preview}>
          <FileIcon name={name} />
          <span>
            <FileName name={name} />
            <small class="muted truncate">
              <bdi>{nameOf(email.from?.[0])}</bdi> · <bdi>{shortTime(email.receivedAt)}</bdi>
            </small>
          </span>
        </button>
      </td>
      <td class="wide">
        <a class="file-message truncate" href={messagePage(email)}>
          <bdi>{nameOf(email.from?.[0])}</bdi> <bdi class="muted">{email.subject}</bdi>
        </a>
      </td>
      <td class="wide secondary figures">{shortTime(email.receivedAt)}</td>
      <td class="wide secondary number">{size(file.size)}</td>
      <td>
        <MenuButton label={t('Actions for “{name}”', { name })} items={items} />
      </td>
    </tr>
  );
}

export function Attachments({ text }: { text: string }) {
  const pages = useMemo(() => new Pages(text), [text]);
  const [previewed, setPreviewed] = useState<number | null>(null);
  useLayoutEffect(() => void pages.readMore(), [pages]);

  const files = [...pages.files.values()];
  if (!files.length && !pages.hasMore) return <Empty title={text ? t('Nothing matches') : t('No attachments')} />;

  return (
    <div class="file-list">
      {files.length > 0 && (
        <table aria-label={t('Attachments')}>
          <thead>
            <tr>
              <th>{t('Name')}</th>
              <th class="wide">{t('Message')}</th>
              <th class="wide date">{t('Date')}</th>
              <th class="wide number size">{t('Size')}</th>
              <th class="actions">
                <span class="visually-hidden">{t('Actions')}</span>
              </th>
            </tr>
          </thead>
          <tbody>
            {files.map((file, index) => (
              <Row key={file} file={file} preview={() => setPreviewed(index)} />
            ))}
          </tbody>
        </table>
      )}
      <Failure error={pages.error} />
      {pages.isLoading && !files.length ? (
        <Busy />
      ) : (
        pages.hasMore && (
          <button class="more" aria-disabled={pages.isLoading} onClick={() => pages.readMore()}>
            {t('Show more')}
          </button>
        )
      )}
      {previewed !== null && (
        <Preview files={files.map(shownFile)} first={previewed} onClose={() => setPreviewed(null)} />
      )}
    </div>
  );
}
