// The console: navigation, global keys, and the current page. Pages other than Today are loaded when they are opened.
import { Brand, brandName, readBranding } from '../ui/brand.js';
import { ask, Dialog } from '../ui/form.js';
import { Icon } from '../ui/icons.js';
import { connect } from '../ui/live.js';
import { Empty, facts, Failure, loaded, showError, toast, Toast } from '../ui/parts.js';
import { handleLinks, select } from '../ui/route.js';
import { html, redraw, render, useEffect, useState } from '../ui/view.js';
import { Action, Page } from './page.js';
// Not loaded at its first use: keys typed meanwhile would go to the page, and could press a button there.
import Palette from './palette.js';
import { can, logOut, readSession, ROLES, user } from './session.js';
import Today from './today.js';

/** The id of a page is its path and its module. @type {{ group: string, id: string, name: string, icon: string, needs: Parameters<typeof can> }[]} */
const PAGES = [
  { group: '', id: 'today', name: 'Today', icon: 'today', needs: ['trails:read', 'tenant'] },
  { group: '', id: 'messages', name: 'Messages', icon: 'find', needs: ['trails:read', 'domain'] },
  { group: '', id: 'refusals', name: 'Refusals', icon: 'junk', needs: ['trails:read', 'domain'] },
  { group: '', id: 'queue', name: 'Queue', icon: 'queue', needs: ['queue:read', 'tenant'] },
  { group: 'Directory', id: 'accounts', name: 'Accounts', icon: 'people', needs: ['accounts:read', 'domain'] },
  { group: 'Directory', id: 'groups', name: 'Groups', icon: 'people', needs: ['accounts:read', 'domain'] },
  { group: 'Directory', id: 'aliases', name: 'Aliases', icon: 'forward', needs: ['accounts:read', 'domain'] },
  { group: 'Directory', id: 'lists', name: 'Lists', icon: 'bullets', needs: ['accounts:read', 'domain'] },
  { group: 'Directory', id: 'domains', name: 'Domains', icon: 'domain', needs: ['domains:read', 'domain'] },
  { group: 'Directory', id: 'organisation', name: 'Organisation', icon: 'funnel', needs: ['accounts:write', 'tenant'] },
  { group: 'Directory', id: 'tenants', name: 'Tenants', icon: 'tenant', needs: ['tenants:read', 'tenant'] },
  { group: 'Server', id: 'alerts', name: 'Alerts', icon: 'alert', needs: ['server:read', 'server'] },
  { group: 'Server', id: 'supervision', name: 'Supervision', icon: 'tree', needs: ['server:read', 'server'] },
  { group: 'Server', id: 'store', name: 'Store', icon: 'store', needs: ['server:read', 'server'] },
  { group: 'Server', id: 'certificates', name: 'Certificates', icon: 'shield', needs: ['server:read', 'server'] },
  { group: 'Server', id: 'secrets', name: 'Secrets', icon: 'key', needs: ['server:read', 'server'] },
  { group: 'Access', id: 'webhooks', name: 'Webhooks', icon: 'hook', needs: ['webhooks:read', 'tenant'] },
  { group: 'Access', id: 'audit', name: 'Audit', icon: 'audit', needs: ['audit:read', 'tenant'] },
  { group: 'Access', id: 'retention', name: 'Personal data', icon: 'archive', needs: ['audit:read', 'tenant'] },
  { group: 'Access', id: 'security', name: 'Security', icon: 'lock', needs: [] },
  { group: 'Access', id: 'tokens', name: 'Tokens', icon: 'key', needs: ['tokens:read'] },
  { group: 'Your account', id: 'calendar', name: 'Calendar', icon: 'calendar', needs: [] },
  { group: 'Your account', id: 'contacts', name: 'Contacts', icon: 'card', needs: [] },
  { group: 'Your account', id: 'tasks', name: 'Tasks', icon: 'tasks', needs: [] },
  { group: 'Your account', id: 'rules', name: 'Mail rules', icon: 'funnel', needs: [] },
  { group: 'Your account', id: 'devices', name: 'Devices', icon: 'phone', needs: [] },
];

const KEYS = {
  '/': 'Search',
  'Ctrl K': 'Go to a page or run a command',
  '↑ ↓ Home End': 'Move in a table',
  '← →': 'Fold and unfold the tree',
  Enter: 'Open the row',
  Esc: 'Close the dialog or the details',
};

/** @type {Record<string, { data: unknown, error: Error | null }>} */
const modules = { today: { data: Today, error: null } };

/** The default export of a module, which is loaded at its first use. @param {{ name: string }} props */
function Lazy({ name, ...props }) {
  if (!modules[name]) {
    modules[name] = { data: null, error: null };
    import(`./${name}.js`).then((module) => (modules[name].data = module.default), (error) => {
      modules[name].error = new Error('this page could not be loaded, perhaps because the server was updated. Reload it in the browser');
      reportError(error);
    }).finally(redraw);
  }
  const { data, error } = modules[name];
  // A screen reader announces the new page when its heading gets the focus.
  useEffect(() => data && !document.activeElement?.closest('main, dialog') && document.getElementById('content')?.focus(), [data]);
  return data ? html`<${data} ...${props} />` : html`<div class="placeholder">${loaded({ data, error }, String)}</div>`;
}

function Sidebar({ pages, current, openPalette }) {
  const [isOpen, setOpen] = useState(false);
  const link = ({ id, name, icon }) => html`
    <a class="nav-item" href="/${id !== 'today' && id}" aria-current=${id === current?.id ? 'page' : null}><${Icon} name=${icon} />${name}</a>`;
  return html`
    <nav class="sidebar" aria-label="Pages">
      <a class="skip button" href="#content">Skip to the page</a>
      <${Brand} />
      <button class="bare menu" aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}><${Icon} name=${isOpen ? 'close' : 'menu'} />Menu</button>
      <div class="links" onClick=${() => setOpen(false)}>
        ${[...Map.groupBy(pages, (page) => page.group)].map(([group, members]) => [group && html`<h2>${group}</h2>`, members.map(link)])}
        <a class="nav-item reference" href="/api/v1/docs"><${Icon} name="code" />API</a>
        <button class="nav-item" onClick=${openPalette}><${Icon} name="open" />Commands<kbd>Ctrl K</kbd></button>
        <div class="user">
          <p class="truncate" title=${user.name}>${user.name}</p>
          <p class="muted">${ROLES[user.role]}</p>
          <p class="muted truncate">${user.tenant ? `Tenant ${user.tenant}` : user.hostname}</p>
          ${user.address && html`<p><a href="/mail">Open the webmail</a></p>`}
          <${Action} label="Log out" run=${logOut} />
        </div>
      </div>
    </nav>`;
}

const NotFound = () => html`
  <${Page} title="Page not found" line="help">
    <${Empty} title="There is no such page for your role"><a class="button" href="/">Go to the first page</a><//>
  <//>`;

/** @param {() => void} openPalette */
function handleKeys(openPalette) {
  const keys = {
    '/': () => /** @type {HTMLElement | null} */ (document.querySelector('input[type="search"]'))?.focus(),
    '?': () => ask({ title: 'Keyboard shortcuts', body: facts(KEYS) }),
    Escape: () => select(null),
  };
  const onKey = (event) => {
    const act = event.ctrlKey || event.metaKey ? event.key === 'k' && openPalette : !event.target.matches('input, select, textarea') && keys[event.key];
    if (!act || document.querySelector('dialog[open]')) return;
    event.preventDefault();
    act();
  };
  addEventListener('keydown', onKey);
  return () => removeEventListener('keydown', onKey);
}

/** If the server cannot be asked, the page says already that the connection is lost. */
const checkSession = () => user && readSession().catch(() => {});

function Console() {
  const [hasPalette, setPalette] = useState(false);
  const pages = PAGES.filter((page) => can(...page.needs) && (page.group !== 'Your account' || user.address));
  const id = location.pathname.split('/')[1];
  const page = id ? pages.find((page) => page.id === id) : pages[0];
  const title = `${page?.name ?? 'Page not found'} · ${brandName()}`;
  useEffect(() => (document.title = title), [title]);
  useEffect(() => connect(checkSession), [user.id]);
  useEffect(() => handleKeys(() => setPalette(true)), []);
  // The next user of this tab must not see them.
  useEffect(() => () => [ask, toast].forEach((show) => show(null)), []);
  return html`
    <div class="console">
      <${Sidebar} pages=${pages} current=${page} openPalette=${() => setPalette(true)} />
      ${page ? html`<${Lazy} key=${location.pathname} name=${page.id} />` : html`<${NotFound} />`}
    </div>
    ${hasPalette && html`<${Palette} pages=${pages} onClose=${() => setPalette(false)} />`}
    <${Dialog} />`;
}

const Root = () => html`${user ? html`<${Console} />` : html`<${Lazy} name="login" />`}<${Toast} />`;

handleLinks();
addEventListener('unauthorized', checkSession);
Promise.all([readSession(), readBranding().catch(showError)]).then(
  () => render(html`<${Root} />`, document.body),
  (error) => render(html`<main class="login"><h1>The console cannot start</h1><${Failure} error=${error} /></main>`, document.body),
);
