// Aliases: addresses whose mail goes to other addresses.
import { Action, change } from '../shared/action';
import { type Answer, path, type Row, withQuery } from '../shared/api';
import type { Field, Texts } from '../shared/form';
import { quoted } from '../shared/format';
import { t } from '../shared/language';
import { useData, useList } from '../shared/live';
import { badge, Empty, facts, loaded, Panel, Search } from '../shared/parts';
import { parameter, select } from '../shared/route';
import type { Columns } from '../shared/table';
import { addressField, amount, deleteSelected, ListPage, type Selected, tenantColumn } from './list';
import { paragraphs } from './page';
import { serverPhrase } from './server-text';

const ALIAS: Field = { ...addressField('sales@example.org'), label: t('Alias') };
const TARGETS: Field = {
  name: 'targets',
  label: t('Goes to'),
  type: 'words',
  hint: t('Addresses here or on other servers, separated by commas.'),
  when: (values) => !values.discard,
};
const DISCARD: Field = { name: 'discard', label: t('Accept its mail and delete it'), type: 'checkbox' };

async function add(values: Texts): Promise<void> {
  await change('POST', '/aliases', values, { warnsOfNotes: true });
  select(values.address);
}

const Add = ({ kind }: { kind?: string }) => (
  <Action
    scope="accounts:write"
    kind={kind}
    label={t('Add alias')}
    title={t('Add an alias')}
    fields={[ALIAS, TARGETS, DISCARD]}
    run={add}
  />
);

function Details({ id }: Selected) {
  const at = path`/aliases/${id}`;

  const show = ({ mail, targets, receivers, unknown_targets: unknown }: Answer<'alias_show'>) => (
    <>
      {facts({
        [t('Mail')]: serverPhrase(mail),
        [t('Goes to')]:
          targets.length > 0 &&
          targets.map((target) => (
            <p>
              {target} {unknown.includes(target) && badge(t('No such address'), 'warning')}
            </p>
          )),
        [t('Arrives at')]: paragraphs(receivers) || t('Nobody'),
      })}
      <div class="buttons">
        <Action
          scope="accounts:write"
          label={t('Change')}
          action={t('Save')}
          title={t('Change {name}', { name: id })}
          fields={[
            { ...TARGETS, value: targets.join(', ') },
            { ...DISCARD, value: !targets.length },
          ]}
          run={(values) => change('PUT', at, values, { warnsOfNotes: true })}
        />
        <Action
          scope="accounts:write"
          kind="danger"
          label={t('Delete')}
          title={t('Delete {name}?', { name: id })}
          text={t('Its mail no longer goes to these addresses.')}
          run={(values) => deleteSelected(at, values)}
        />
      </div>
    </>
  );
  return <Panel title={id}>{loaded(useData<'alias_show'>(at), show)}</Panel>;
}

export default function Aliases() {
  const search = parameter('q');
  const id = parameter('id');
  const list = useList<'alias_list'>(withQuery('/aliases', { search }));

  const columns: Columns<Row<'alias_list'>> = [
    { name: t('Alias'), cell: (row) => row.address },
    { name: t('Goes to'), cell: (row) => row.targets.join(', ') },
    tenantColumn(list),
  ];
  const empty = (
    <Empty title={t('No aliases yet')}>
      <p>{t('An alias such as sales@ passes its mail on to one or more people.')}</p>
      <Add />
    </Empty>
  );

  return (
    <ListPage
      title={t('Aliases')}
      summary={
        list.data &&
        (search
          ? t(
              '{more, select, 1 {More than {count, number} aliases found.} other {{count, plural, =0 {No aliases found.} one {# alias found.} other {# aliases found.}}}}',
              amount(list),
            )
          : t(
              '{more, select, 1 {More than {count, number} aliases.} other {{count, plural, =0 {No aliases.} one {# alias.} other {# aliases.}}}}',
              amount(list),
            ))
      }
      tools={
        <>
          <Search label={t('Find an alias')} />
          <Add kind="primary" />
        </>
      }
      line={id ? `alias show ${quoted(id)}` : 'alias list'}
      list={list}
      columns={columns}
      idOf={(row) => row.address}
      details={Details}
      empty={empty}
    />
  );
}
