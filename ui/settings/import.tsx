// Bringing mail, calendars and contacts from another provider.
import { useMemo } from 'preact/hooks';
import { importServer } from '../calendar/collections';
import { folders } from '../mail/mailboxes';
import { own } from '../mail/state';
import { report } from '../shared/api';
import { Details } from '../shared/details';
import { ask } from '../shared/dialog';
import type { Field, Values } from '../shared/form';
import { count } from '../shared/format';
import { GMAIL_LABELS } from '../shared/gmail-labels';
import { t } from '../shared/language';
import { facts, Item, Section } from '../shared/parts';
import { serverOf } from '../shared/providers';
import { useRedraw } from '../shared/redraw';
import { ofUser } from '../shared/session';

const FIELDS: Field[] = [
  {
    name: 'user',
    label: t('Address or user name at your old provider'),
    also: (value, { user = '', host = '' }) =>
      host === serverOf(String(user)) ? { host: serverOf(String(value)) } : {},
  },
  {
    name: 'password',
    label: t('Password'),
    type: 'password',
    hint: t('It is not stored. Gmail, iCloud and others need an app password.'),
  },
  { name: 'host', label: t('IMAP server'), hint: t('Your old provider’s help pages name it.'), isHalf: true },
  {
    name: 'port',
    label: t('Port'),
    type: 'number',
    value: '993',
    hint: t('Usually 993.'),
    attributes: { min: 1, max: 65535 },
    isHalf: true,
  },
  GMAIL_LABELS,
];

/** The import answers only at its end; until then the folders show how far it is. */
function Progress() {
  useRedraw();
  const total = folders(own).reduce((sum, { totalEmails }) => sum + totalEmails, 0);
  const first = useMemo(() => total, []);
  return (
    <p role="status" class="secondary">
      {total > first && t('{count, number} imported so far…', { count: total - first })}
    </p>
  );
}

async function importMail({ port, ...values }: Values): Promise<void> {
  const request = { ...values, port: Number(port) };
  const answer = await report<'mail_import'>(ofUser('/imap-import'), request);
  ask({
    title: answer.failed ? t('Import incomplete') : t('Import finished'),
    body: (
      <>
        {facts({
          [t('Imported')]: count(answer.copied),
          [t('Already there')]: count(answer.mailboxes.reduce((sum, { already_there }) => sum + already_there, 0)),
        })}
        {answer.failed > 0 && <p>{t('Some mail could not be copied. Repeat the import to try again.')}</p>}
        <Details lines={[...answer.not_copied, ...answer.notes]} />
      </>
    ),
  });
}

export function askImport(): void {
  const text = t(
    'Your mail is copied, and also stays at your old provider. You can close this page meanwhile, and import again later to get what is new.',
  );
  ask({ title: t('Import mail'), text, body: <Progress />, fields: FIELDS, action: t('Import'), submit: importMail });
}

export const Import = () => (
  <Section title={t('Import from your old provider')}>
    <ul class="items">
      <Item title={t('Mail')} detail={t('All your folders and messages')}>
        <button onClick={askImport}>{t('Import mail')}…</button>
      </Item>
      <Item title={t('Calendars and contacts')} detail={t('Your events and address books')}>
        <button onClick={importServer}>{t('Import from a server')}…</button>
      </Item>
    </ul>
  </Section>
);
