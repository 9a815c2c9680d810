// Importing calendars, task lists and address books, from a file or from another server.
import { useMemo } from 'preact/hooks';
import { report } from '../shared/api';
import { Details } from '../shared/details';
import { ask } from '../shared/dialog';
import { count, nameList } from '../shared/format';
import { t } from '../shared/language';
import { refresh, useWholeList } from '../shared/live';
import { facts } from '../shared/parts';
import { ofUser } from '../shared/session';
import { attempt } from '../shared/toast';
import { type Collection, LIVE, nameOf, needUser } from './items';

/** An import answers only at its end; until then the collections show how far it is. */
function Progress() {
  const total = useWholeList<'collection_list'>(ofUser('/collections'), LIVE).data?.reduce(
    (sum, { items }) => sum + items,
    0,
  );
  const first = useMemo(() => total, [total === undefined]);
  const added = (total ?? 0) - (first ?? 0);

  return (
    <p role="status" class="secondary">
      {added > 0 && t('{count, number} imported so far…', { count: added })}
    </p>
  );
}

async function runImport(address: string, body: object): Promise<void> {
  const { imported, already_there, refused, reasons, collections, notes } = await report<'collection_import_dav'>(
    ofUser(address),
    body,
  ).finally(refresh);

  ask({
    title: refused > 0 ? t('Import incomplete') : t('Import finished'),
    body: (
      <>
        {facts({
          [t('Imported')]: count(imported),
          [t('Already there')]: count(already_there),
          [t('Refused')]: count(refused),
          [t('Into')]: nameList(collections),
        })}
        {notes.length > 0 && <p>{t('Some entries were changed or left out.')}</p>}
        <Details lines={[...reasons, ...notes]} />
      </>
    ),
  });
}

export function importServer(): void {
  attempt(async () => {
    await needUser();
    ask({
      title: t('Import from another server'),
      text: t(
        'Copies all calendars, task lists and address books. What is here already is left as it is. No invitations are sent.',
      ),
      body: <Progress />,
      action: t('Import'),
      fields: [
        {
          name: 'url',
          label: t('Server'),
          type: 'url',
          hint: t('Your old provider’s help pages name this address, often under “CalDAV”.'),
        },
        { name: 'user', label: t('User name') },
        { name: 'password', label: t('Password'), type: 'password', hint: t('It is not stored.') },
      ],
      submit: (values) => runImport('/dav-import', values),
    });
  });
}

export function importFile(collection: Collection): void {
  const isContacts = collection.kind === 'contacts';
  const accept = isContacts ? '.vcf, .csv' : '.ics';
  const dateOrders = [
    ['', t('Detect automatically')],
    ['day-first', t('Day first: 31/12/1990')],
    ['month-first', t('Month first: 12/31/1990')],
  ];

  ask<{ file: File; dates?: string }>({
    title: t('Import into “{name}”', { name: nameOf(collection) }),
    text: t('What is here already is left as it is. No invitations are sent.'),
    body: <Progress />,
    action: t('Import'),
    fields: [
      { name: 'file', label: t('File ({types})', { types: accept }), type: 'file', attributes: { accept } },
      isContacts && { name: 'dates', label: t('Dates in a CSV file'), options: dateOrders, isOptional: true },
    ],
    submit: ({ file, dates }) =>
      runImport(`/collections/${collection.id}/content${dates ? `?dates=${dates}` : ''}`, file),
  });
}
