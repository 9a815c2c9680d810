// Files that are too large for a message go into Files, and the message gets links to them.
import { useLayoutEffect } from 'preact/hooks';
import { ask } from '../../shared/dialog';
import { nameList, size } from '../../shared/format';
import { t } from '../../shared/language';
import { redraw, useRedraw } from '../../shared/redraw';
import { escape } from './markup';
import { maxSize } from './uploads';

/** Closing the dialog ends the upload. */
function Progress({ upload }: { upload: { share: number; abort: AbortController } }) {
  useRedraw();
  useLayoutEffect(() => () => upload.abort.abort(), []);
  return upload.share > 0 && <progress aria-label={t('Send a link')} value={upload.share} />;
}

export function offerLinks(files: File[], insert: (html: string, links: string[]) => void): void {
  const upload = { share: 0, abort: new AbortController() };
  const links = new Map<File, string>();

  async function submit(): Promise<void> {
    const { linkTo } = await import('../../files/mail');
    const onProgress = (share: number): void => {
      upload.share = (links.size + share) / files.length;
      redraw();
    };

    // After a failure, only the rest is uploaded.
    for (const file of files.filter((one) => !links.has(one)))
      links.set(file, await linkTo(file, onProgress, upload.abort.signal));

    // The editor cannot take the focus until the dialog has closed.
    const lines = [...links].map(
      ([file, link]) => `<div><a href="${escape(link)}">${escape(file.name)}</a> (${size(file.size)})</div>`,
    );
    setTimeout(() => insert(lines.join(''), [...links.values()]));
  }

  ask({
    title: t('Send a link to {names}?', { names: nameList(files.map(({ name }) => name)) }),
    text: t(
      'Attachments can be up to {limit} in total. Larger files are stored in your Files, and anyone with the link can download them.',
      { limit: size(maxSize()) },
    ),
    body: <Progress upload={upload} />,
    action: t('Send a link'),
    submit,
  });
}
