// Aliases: addresses whose mail goes to other addresses.
import { path, withQuery } from '../ui/api.js';
import { capital, quoted } from '../ui/format.js';
import { useData, useList } from '../ui/live.js';
import { Empty, facts, loaded, Search } from '../ui/parts.js';
import { parameter, select } from '../ui/route.js';
import { html } from '../ui/view.js';
import { amount, ListPage, Panel, tenantColumn } from './list.js';
import { Action, change } from './page.js';

const FIELDS = [
  { name: 'address', label: 'Alias', attributes: { placeholder: 'sales@example.org', inputmode: 'email' } },
  { name: 'targets', label: 'Goes to', type: 'words', hint: 'Addresses here or on other servers, separated by commas.' },
];

const Add = ({ kind }) => html`
  <${Action} scope="accounts:write" kind=${kind} label="Add alias" title="Add an alias" fields=${FIELDS} run=${(values) => change('POST', '/aliases', values)} />`;

const lines = (addresses) => addresses.map((address) => html`<p>${address}</p>`);

const Details = ({ id }) => html`
  <${Panel} title=${id}>${loaded(useData(path`/aliases/${id}`), ({ mail, targets, receivers }) => html`
    ${facts({ Mail: capital(mail), 'Goes to': lines(targets), 'Arrives at': receivers.length ? lines(receivers) : 'Nobody' })}
    <div class="buttons">
      <${Action} scope="accounts:write" label="Change" action="Save" title="Change ${id}" fields=${[{ ...FIELDS[1], value: targets.join(', ') }]}
        run=${(values) => change('PUT', path`/aliases/${id}`, values)} />
      <${Action} scope="accounts:write" kind="danger" label="Delete" title="Delete ${id}?" text="Its mail no longer goes to these addresses."
        run=${(values) => change('DELETE', path`/aliases/${id}`, values).then(() => select(null))} />
    </div>`)}
  <//>`;

export default function Aliases() {
  const [search, id] = [parameter('q'), parameter('id')];
  const list = useList(withQuery('/aliases', { search }));
  const columns = [{ name: 'Alias', cell: (row) => row.address }, { name: 'Goes to', cell: (row) => row.targets.join(', ') }, tenantColumn(list)];
  const empty = html`<${Empty} title="No aliases yet"><p>An alias such as sales@ passes its mail on to one or more people.</p><${Add} /><//>`;
  return html`
    <${ListPage} title="Aliases" summary=${list.data && `${amount(list, 'alias', 'aliases')}${search && ' found'}.`}
      tools=${html`<${Search} label="Find an alias" /><${Add} kind="primary" />`} line=${id ? `alias show ${quoted(id)}` : 'alias list'}
      list=${list} columns=${columns} idOf=${(row) => row.address} details=${Details} empty=${empty} />`;
}
