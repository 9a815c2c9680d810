// What the user and a person have had to do with each other: mail, files and meetings.
import { useState } from 'preact/hooks';
import { meetingsWith } from '../calendar/find';
import { attachmentsOf, messagePage, outsideJunk, shownFile } from '../files/attached';
import { FileIcon, FileName } from '../files/parts';
import { ref, request } from '../jmap/client';
import type { Email, Filter } from '../jmap/types';
import { Preview } from '../mail/reader/preview';
import { withQuery } from '../shared/api';
import { day, dayOfYear, hour, isThisYear, isToday, size } from '../shared/format';
import { Icon } from '../shared/icons';
import { t } from '../shared/language';
import { useLoaded } from '../shared/lazy';
import { loaded, Section } from '../shared/parts';

const MAX_ITEMS = 5;
const MAX_ADDRESSES = 5;
/** More than the files that are shown, because an invitation counts as a message with an attachment. */
const MESSAGES_WITH_FILES = 30;

async function recentMail(filter: Filter): Promise<Email[]> {
  const [, { list }] = await request([
    [
      'Email/query',
      { filter, sort: [{ property: 'receivedAt', isAscending: false }], collapseThreads: true, limit: MAX_ITEMS },
    ],
    ['Email/get', { '#ids': ref(0, 'Email/query', '/ids'), properties: ['threadId', 'subject', 'receivedAt', 'from'] }],
  ]);
  return list.sort((a, b) => b.receivedAt.localeCompare(a.receivedAt));
}

async function readMail(emails: string[]) {
  const either = { operator: 'OR', conditions: emails.flatMap((email) => [{ from: email }, { to: email }]) };
  const filter = { operator: 'AND', conditions: [either, await outsideJunk()] };
  const [messages, { files }] = await Promise.all([recentMail(filter), attachmentsOf(filter, 0, MESSAGES_WITH_FILES)]);
  return { messages, files: files.slice(0, MAX_ITEMS) };
}

async function readMeetings(emails: string[]) {
  const all = (await Promise.all(emails.map((email) => meetingsWith(email)))).flat();
  return [...new Map(all.map((meeting) => [meeting.href, meeting])).values()].slice(0, MAX_ITEMS);
}

const when = (at: string): string => (isToday(at) ? hour(at) : isThisYear(at) ? dayOfYear(at) : day(at));

export function Activity({ emails: all }: { emails: string[] }) {
  const emails = all.slice(0, MAX_ADDRESSES);
  const mail = useLoaded(() => readMail(emails), [emails.join()]);
  const meetings = useLoaded(() => readMeetings(emails), [emails.join()]);
  const [previewed, setPreviewed] = useState<number | null>(null);

  const query = emails.flatMap((email) => [`from:${email}`, `to:${email}`]).join(' OR ');
  const isFromThem = ({ from }: Email): boolean =>
    emails.some((email) => email.toLowerCase() === from?.[0]?.email.toLowerCase());
  const message = (email: Email) => (
    <li>
      <a href={messagePage(email, query)}>
        <Icon name={isFromThem(email) ? 'inbox' : 'sent'} />
        <bdi class="truncate">{email.subject || t('(no subject)')}</bdi>
        <time class="muted">{when(email.receivedAt)}</time>
      </a>
    </li>
  );

  const files = mail.data?.files ?? [];
  return (
    <div class="contact-activity">
      <Section
        title={t('Recent mail')}
        action={
          Boolean(mail.data?.messages.length) && <a href={withQuery('/mail/search', { q: query })}>{t('Show all')}</a>
        }
      >
        {loaded(mail, ({ messages }) =>
          messages.length ? <ul>{messages.map(message)}</ul> : <p class="muted">{t('No mail yet.')}</p>,
        )}
      </Section>

      {files.length > 0 && (
        <Section title={t('Files')}>
          <ul>
            {files.map((file, index) => (
              <li>
                <button onClick={() => setPreviewed(index)}>
                  <FileIcon name={file.name} />
                  <FileName name={file.name} />
                  <span class="muted">{size(file.size)}</span>
                </button>
              </li>
            ))}
          </ul>
        </Section>
      )}

      {(meetings.error || Boolean(meetings.data?.length)) && (
        <Section title={t('Meetings')}>
          {loaded(meetings, (list) => (
            <ul>
              {list.map(({ title, detail, icon, href }) => (
                <li>
                  <a href={href}>
                    <Icon name={icon} />
                    <bdi class="truncate">{title}</bdi>
                    <span class="muted">{detail}</span>
                  </a>
                </li>
              ))}
            </ul>
          ))}
        </Section>
      )}

      {previewed !== null && (
        <Preview files={files.map(shownFile)} first={previewed} onClose={() => setPreviewed(null)} />
      )}
    </div>
  );
}
