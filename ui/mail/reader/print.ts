// A conversation as parts for the frame that prints it: without controls, and with nothing collapsed or folded.
import type { Content, Email } from '../../jmap/types';
import { dateTime, size } from '../../shared/format';
import { t } from '../../shared/language';
import { loadContent } from '../bodies';
import { addressLines, otherParts, type TextPart, textParts } from '../content';
import { unflowed } from '../lines';
import { described } from './attachments';
import { allowsRemote, embeddedImages, hasProxy, proxiedImages } from './images';
import type { FramePart } from './protocol';

const escaped = (text: string): string => text.replaceAll('&', '&amp;').replaceAll('<', '&lt;');

function heading(email: Email, content: Content): FramePart {
  const files = otherParts(content)
    .files.map(described)
    .map((file) => `${file.name} (${size(file.size)})`);
  const fields = {
    ...addressLines(content),
    [t('Date')]: dateTime(content.sentAt ?? email.receivedAt),
    [t('Attachments')]: files.join(', '),
  };

  const lines = Object.entries(fields)
    .filter(([, value]) => value)
    .map(([name, value]) => `<b>${name}:</b> ${escaped(value)}`);
  return {
    html: `<p style="margin: 1.5em 0 1em; padding-top: .7em; border-top: 1px solid #888; font-size: 10pt; break-inside: avoid">${lines.join('<br>')}`,
  };
}

async function partsOf(email: Email): Promise<FramePart[]> {
  const content = await loadContent(email);
  const isAllowed = allowsRemote(email, content);
  const loaded = await Promise.all([
    embeddedImages(content),
    ...(isAllowed && hasProxy() ? proxiedImages(content) : []),
  ]);
  const images = new Map(loaded.flatMap((some) => [...some]));

  const printed = (part: TextPart): FramePart =>
    part.type === 'text/html'
      ? { html: part.value, images, allowsRemote: isAllowed && !hasProxy() }
      : { html: `<div style="white-space: pre-wrap">${escaped(unflowed(part))}` };
  return [heading(email, content), ...textParts(content).map(printed)];
}

export async function printedParts(subject: string, emails: Email[]): Promise<FramePart[]> {
  const messages = await Promise.all(emails.map(partsOf));
  return [{ html: `<h1 style="margin: 0; font-size: 16pt">${escaped(subject)}</h1>` }, ...messages.flat()];
}
