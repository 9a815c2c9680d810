// The layout of most pages: a table, and a side panel for the selected row.
import type { ComponentChildren, FunctionComponent } from 'preact';
import { useMemo } from 'preact/hooks';
import { change } from '../shared/action';
import type { Field } from '../shared/form';
import { t } from '../shared/language';
import { Empty, loaded, type Loading } from '../shared/parts';
import { parameter, select, setParameters } from '../shared/route';
import { type Column, type Rows, Table, type TableProps } from '../shared/table';
import { period } from './durations';
import { Page, type PageProps } from './page';
import { isOperator } from './roles';

/** Rows that decide whether there is a column for the tenant. */
const SAMPLED_ROWS = 100;

/** What a side panel gets. A link can select any row, also one that has not been read. */
export interface Selected<T = unknown> {
  id: string;
  row?: T;
}

export interface ListPageProps<T> extends PageProps, Pick<TableProps<T>, 'columns' | 'idOf' | 'tree'> {
  /** With another address the table starts at the top again. */
  list: Rows<T> & Loading<T[]> & { address: string };
  /** Of the table, if it is not the title. */
  label?: string;
  /** Stands above the table. */
  notice?: ComponentChildren;
  /** Stands in place of a table without rows. */
  empty: ComponentChildren;
  details?: FunctionComponent<Selected<T>>;
  onOpen?: (id: string) => void;
}

const NoMatch = () => (
  <Empty title={t('Nothing matches “{search}”', { search: parameter('q') })}>
    <button onClick={() => setParameters({ q: null })}>{t('Clear the search')}</button>
  </Empty>
);

export function ListPage<T>(props: ListPageProps<T>) {
  const {
    list,
    columns,
    idOf,
    tree,
    notice,
    empty,
    details: Details,
    label = props.title,
    onOpen = select,
    ...page
  } = props;
  const id = parameter('id');
  const selected = useMemo(() => (id ? list.data?.find((row) => idOf(row) === id) : undefined), [list.data, id]);

  function table(rows: T[]): ComponentChildren {
    if (!rows.length && !list.hasMore) return parameter('q') ? <NoMatch /> : empty;
    return (
      <Table
        key={list.address}
        label={label}
        list={list}
        columns={columns}
        idOf={idOf}
        tree={tree}
        selected={id}
        onOpen={onOpen}
      />
    );
  }

  return (
    <Page {...page}>
      {notice && <div role="status">{notice}</div>}
      <div class="split">
        <div class="list">{loaded(list, table)}</div>
        {id && Details && <Details key={id} id={id} row={selected} />}
      </div>
    </Page>
  );
}

/** Deletes what the side panel shows, and closes the panel. */
export async function deleteSelected(address: string, values?: object): Promise<void> {
  await change('DELETE', address, values);
  select(null);
}

/** The values for a text that counts the rows. `more` is 1 while not all have been read: "More than 100 accounts". */
export const amount = ({ data, hasMore }: Rows<unknown>) => ({ count: data?.length ?? 0, more: Number(hasMore) });

/** The summary of a list, and how many of its rows have a problem. */
export function withAttention(summary: string, problems = 0): string {
  if (!problems) return summary;
  return [summary, t('{problems, plural, one {# needs} other {# need}} attention.', { problems })].join(' ');
}

/** For operators of a server with several tenants. */
export function tenantColumn<T extends { tenant?: string | null }>({ data }: Rows<T>, width = 150): Column<T> | false {
  const hasTenants = data?.slice(0, SAMPLED_ROWS).some((row) => row.tenant) ?? false;
  return isOperator() && hasTenants && { name: t('Tenant'), width, cell: (row) => row.tenant };
}

export const tenantField = (hint: string): Field | false =>
  isOperator() && { name: 'tenant', label: t('Tenant'), isOptional: true, hint };

export const addressField = (placeholder: string): Field => ({
  name: 'address',
  label: t('Address'),
  attributes: { placeholder, inputmode: 'email' },
});

export const DURATION: Field = {
  name: 'for',
  label: t('Duration'),
  isOptional: true,
  options: [...['1h', '1d', '7d', '30d'].map((length) => [length, period(length)]), ['', t('For ever')]],
  value: '7d',
};
