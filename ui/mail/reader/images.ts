// The images of HTML mail: those that are part of it, and the decision about remote ones.
import { preferences, setPreferences } from '../../app/preferences';
import { keepCopy, readCopy } from '../../app/storage';
import { download, downloadUrl, session } from '../../jmap/client';
import type { BodyPart, Content, Email } from '../../jmap/types';
import { withQuery } from '../../shared/api';
import { t } from '../../shared/language';
import { redraw } from '../../shared/redraw';
import { toast } from '../../shared/toast';
import { authentication, otherParts, textParts } from '../content';
import { byRole, isIn } from '../mailboxes';
import { account } from '../state';
import type { Images } from './protocol';

const MAX_EMBEDDED = 60;
const MAX_REMOTE = 150;
const MAX_COPY_BYTES = 1 << 20;
/** A browser has six HTTP/1 connections, and the mail needs some. */
const REMOTE_AT_ONCE = 4;

/** The blob ids of the messages whose images were asked for since the page was loaded. */
const allowedOnce = new Set<string>();

export const hasProxy = (): boolean => Boolean(session.capabilities['urn:angarium:jmap:webmail'].imageProxy);

/** Of the account that is shown. */
export const addressOfPart = (part: Pick<BodyPart, 'blobId' | 'name' | 'type'>): string =>
  downloadUrl({ ...part, name: part.name || 'attachment' }, account.id);

export function allowImages({ blobId }: { blobId: string }): void {
  allowedOnce.add(blobId);
  redraw();
}

/** An attached message has no email. */
export const isJunk = (email: Email | null): boolean => email !== null && isIn(email, byRole('junk'));

/** The address under which "always" is noted. Anybody can write any address into From, so it must be proven. */
export const provenSender = (email: Email | null, content: Content): string =>
  (email && !isJunk(email) && authentication(content)?.author && content.from?.[0].email.toLowerCase()) || '';

export const isTrusted = (email: Email | null, content: Content): boolean =>
  (preferences.imageSenders ?? []).includes(provenSender(email, content));

export const allowsRemote = (email: Email | null, content: Content): boolean =>
  allowedOnce.has(content.blobId) ||
  isTrusted(email, content) ||
  (preferences.remoteImages === 'always' && email !== null && !isJunk(email));

export async function trustSender(sender: string, isOn: boolean): Promise<void> {
  const others = (preferences.imageSenders ?? []).filter((other) => other !== sender);
  await setPreferences({ imageSenders: isOn ? [...others, sender] : others });

  const text = isOn
    ? t('Images from {sender} are always loaded.', { sender })
    : t('Images from {sender} are loaded only on request.', { sender });
  toast({ text, undo: () => trustSender(sender, !isOn) });
}

/** Small ones are kept for reading offline. The text is also shown if some are missing. */
export async function embeddedImages(content: Content): Promise<Images> {
  const parts = otherParts(content).embedded.slice(0, MAX_EMBEDDED);
  const key = `images ${account.id} ${content.blobId}`;
  const copy = parts.length ? await readCopy<Images>(key) : new Map();
  if (copy) return copy;

  const results = await Promise.allSettled(parts.map((part) => download(addressOfPart(part))));
  const images: Images = new Map(
    results.flatMap((result, index) => (result.status === 'fulfilled' ? [[parts[index].cid ?? '', result.value]] : [])),
  );
  if (images.size === parts.length && parts.reduce((sum, { size }) => sum + size, 0) <= MAX_COPY_BYTES)
    keepCopy(key, images);
  return images;
}

/** Has the server fetch the remote images, a few at a time. One that fails gives an empty result. */
export function proxiedImages(content: Content): Promise<Images>[] {
  const markup = textParts(content)
    .filter(({ type }) => type === 'text/html')
    .map(({ value }) => value)
    .join('');
  const found = markup.matchAll(/(?: src="| background="|url\(&quot;)(https?:(?:(?!&quot;)[^"<>])*)/gi);
  const urls = new Set([...found].map(([, url]) => url.replaceAll('&amp;', '&')));

  const loads: Promise<Images>[] = [];
  for (const url of [...urls].slice(0, MAX_REMOTE)) {
    const turn = Promise.resolve(loads[loads.length - REMOTE_AT_ONCE]);
    loads.push(
      turn
        .then(() => download(withQuery('/mail/remote-image', { url })))
        .then(
          (blob) => new Map([[url, blob]]),
          () => new Map(),
        ),
    );
  }
  return loads;
}
