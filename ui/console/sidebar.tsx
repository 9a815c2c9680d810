// The links to the pages, and who is logged in.
import { useState } from 'preact/hooks';
import { Action } from '../shared/action';
import { API } from '../shared/api';
import { Brand } from '../shared/brand';
import { Icon } from '../shared/icons';
import { logOut, user } from '../shared/session';
import type { PageEntry } from './pages';
import { ROLES } from './roles';

interface SidebarProps {
  pages: PageEntry[];
  current?: PageEntry;
  openPalette: () => void;
}

const UserBox = () => (
  <div class="user">
    <p class="truncate" title={user.name}>
      {user.name}
    </p>
    <p class="muted">{ROLES[user.role]}</p>
    <p class="muted truncate">{user.tenant ? `Tenant ${user.tenant}` : user.hostname}</p>
    {user.address && (
      <p>
        <a href="/mail">Your mail and calendar</a>
      </p>
    )}
    <Action label="Log out" run={() => logOut('/')} />
  </div>
);

export function Sidebar({ pages, current, openPalette }: SidebarProps) {
  const [isOpen, setOpen] = useState(false);
  const groups = [...Map.groupBy(pages, (page) => page.group)];

  const link = ({ id, name, icon }: PageEntry) => (
    <a
      key={id}
      class="nav-item"
      href={id === 'today' ? '/' : `/${id}`}
      aria-current={id === current?.id ? 'page' : undefined}
    >
      <Icon name={icon} />
      {name}
    </a>
  );

  return (
    <nav class="sidebar" aria-label="Pages">
      <a class="skip button" href="#content">
        Skip to the page
      </a>
      <Brand />
      <button class="bare menu" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        <Icon name={isOpen ? 'close' : 'menu'} />
        Menu
      </button>
      <div class="links" onClick={() => setOpen(false)}>
        {groups.map(([group, members]) => (
          <>
            {group && <h2>{group}</h2>}
            {members.map(link)}
          </>
        ))}
        <a class="nav-item reference" href={`${API}/docs`}>
          <Icon name="code" />
          API
        </a>
        <button class="nav-item" onClick={openPalette}>
          <Icon name="open" />
          Commands<kbd>Ctrl K</kbd>
        </button>
        <UserBox />
      </div>
    </nav>
  );
}
