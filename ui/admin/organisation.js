// What applies to everybody: directories, public folders, allowed and blocked senders, and the Sieve scripts of the server.
import { Senders } from '../account/mail.js';
import { get, path } from '../ui/api.js';
import { ask } from '../ui/form.js';
import { plural, sentence, shortTime } from '../ui/format.js';
import { useList } from '../ui/live.js';
import { Item, items, Section } from '../ui/parts.js';
import { html } from '../ui/view.js';
import { planAndRun } from './chores.js';
import { Action, change, Page } from './page.js';
import { isOperator } from './session.js';

const STAGES = { before: 'Before the scripts of each account', after: 'After the scripts of each account', included: 'Only where a script includes it' };

const Directories = () => html`
  <${Section} title="LDAP directories">
    ${items(useList('/directories'), 'None. The section [directory.NAME] of the configuration adds one.', ({ name, url, last, result, problem }) => html`
      <${Item} key=${name} title="${name}: ${url}" detail=${last ? `${shortTime(last)}: ${sentence(problem ?? result)}` : 'Not synchronised yet.'}>
        <${Action} scope="server:write" kind="bare" label="Synchronise…" run=${() => planAndRun('/directory-syncs', { name })} />
      <//>`)}
  <//>`;

function PublicFolders() {
  const fields = [{ name: 'folder', label: 'Name' }, { name: 'rights', label: 'Anyone may', options: [['', 'Read and write'], ['read', 'Only read']], isOptional: true }];
  const add = html`
    <${Action} scope="accounts:write" kind="bare" label="Add folder" title="Add a public folder" fields=${fields} run=${(values) => change('POST', '/public-folders', values)} />`;
  return html`
    <${Section} title="Public folders" action=${add}>
      ${items(useList('/public-folders'), 'None.', ({ folder, messages }) => html`
        <${Item} key=${folder} title=${folder} detail=${plural(messages, 'message')}>
          <${Action} scope="accounts:write" kind="bare" label="Delete" title="Delete ${folder}?" text="The folders below it are deleted, too."
            run=${(values) => change('DELETE', path`/public-folders/${folder}`, values)} />
        <//>`)}
    <//>`;
}

/** @param {string} [name] @param {string} [stage] */
async function editScript(name, stage = 'before') {
  const script = name && (await get(path`/global-scripts/${name}`)).script;
  const fields = [
    !name && { name: 'name', label: 'Name' },
    { name: 'stage', label: 'Runs', options: Object.entries(STAGES), value: stage },
    { name: 'script', label: 'Script', type: 'lines', value: script },
  ];
  const submit = ({ name: given = name, ...values }) => change('PUT', path`/global-scripts/${String(given)}`, values);
  ask({ title: name ? `Change ${name}` : 'Add a script', action: 'Save', fields, submit });
}

const Scripts = () => html`
  <${Section} title="Sieve scripts of the server" action=${html`<${Action} scope="server:write" kind="bare" label="Add script…" run=${() => editScript()} />`}>
    ${items(useList('/global-scripts'), 'None.', ({ name, stage }) => html`
      <${Item} key=${name} title=${name} detail=${STAGES[stage]}>
        <div class="buttons">
          <${Action} scope="server:write" kind="bare" label="Change…" run=${() => editScript(name, stage)} />
          <${Action} scope="server:write" kind="bare" label="Delete" title="Delete ${name}?" run=${(values) => change('DELETE', path`/global-scripts/${name}`, values)} />
        </div>
      <//>`)}
  <//>`;

export default function Organisation() {
  return html`
    <${Page} title="Organisation" summary="What applies to all accounts." line="sender list">
      <div class="content narrow">
        <${Senders} at="/senders" scope="domains:write" /><${PublicFolders} />
        ${isOperator() && html`<${Scripts} /><${Directories} />`}
      </div>
    <//>`;
}
