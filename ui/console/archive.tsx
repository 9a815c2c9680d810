// The search in the archive. It runs only on request, because each page is an entry of the audit log.
import { useState } from 'preact/hooks';
import { Action } from '../shared/action';
import { type Answer, API, request, withQuery } from '../shared/api';
import { type Field, Form, type Texts } from '../shared/form';
import { dateTime, size } from '../shared/format';
import { t } from '../shared/language';
import { refresh } from '../shared/live';
import { Item, Section } from '../shared/parts';

type Results = Required<Pick<Answer<'archive_search'>, 'messages' | 'next'>>;

interface Found extends Results {
  query: Texts;
}

const QUERY: Field[] = [
  { name: 'text', label: t('Text'), isOptional: true, isHalf: true },
  { name: 'participant', label: t('Sender or recipient'), isOptional: true, isHalf: true },
  { name: 'since', label: t('Since'), type: 'date', isOptional: true, isHalf: true },
  { name: 'until', label: t('Before|a date'), type: 'date', isOptional: true, isHalf: true },
];

const midnight = (date: string): string => date && new Date(`${date}T00:00`).toISOString();

const exportLink = (label: string, query: Texts) => (
  <a class="button" download="" href={withQuery(`${API}/archive.zip`, query)}>
    {label}
  </a>
);

const messageItem = (row: Results['messages'][number]) => (
  <Item
    title={row.subject || t('No subject')}
    detail={t('{sender} to {recipients}, {time}, {size}', {
      sender: row.from || '<>',
      recipients: row.to.join(', '),
      time: dateTime(row.at),
      size: size(row.size),
    })}
  >
    {exportLink(t('Export'), { message: row.id })}
  </Item>
);

export function ArchiveSearch() {
  const [found, setFound] = useState<Found | null>(null);

  async function search(query: Texts, before?: Found): Promise<void> {
    const { messages, next } = await request<Results>('POST', '/archive/search', { ...query, after: before?.next });
    setFound({ query, messages: [...(before?.messages ?? []), ...messages], next });
    refresh();
  }

  return (
    <Section
      title={t('Search the archive')}
      action={found && found.messages.length > 0 && exportLink(t('Export all'), found.query)}
    >
      <p class="muted">{t('Each search and each export is recorded in the audit log.')}</p>
      <Form
        fields={QUERY}
        action={t('Search')}
        submit={(values) => search({ ...values, since: midnight(values.since), until: midnight(values.until) })}
      />
      {found && (
        <>
          <p role="status">
            {found.next
              ? t('{count, plural, one {# message} other {# messages}} found so far.', { count: found.messages.length })
              : t('{count, plural, one {# message} other {# messages}} found.', { count: found.messages.length })}
          </p>
          <ul class="items">{found.messages.map(messageItem)}</ul>
          {found.next && <Action label={t('Search further')} run={() => search(found.query, found)} />}
        </>
      )}
    </Section>
  );
}
