// The links to the pages, and who is logged in.
import { useState } from 'preact/hooks';
import { Action } from '../shared/action';
import { API } from '../shared/api';
import { Brand } from '../shared/brand';
import { userName } from '../shared/format';
import { Icon } from '../shared/icons';
import { t } from '../shared/language';
import { useData } from '../shared/live';
import { can, logOut, user } from '../shared/session';
import type { PageEntry } from './pages';
import { isOperator, ROLES } from './roles';

interface SidebarProps {
  pages: PageEntry[];
  current?: PageEntry;
  openPalette: () => void;
}

/** What the administrator of a small server needs every week. */
const USUAL_PAGES = ['today', 'messages', 'accounts', 'groups', 'aliases', 'domains', 'configuration'];
const MAX_ACCOUNTS_OF_SMALL = 50;

/** A role with no more pages than this always sees all of them. */
const MAX_UNFOLDED = 10;
const CHOICE_KEY = 'console-pages';

/** Whether all pages are listed: as the user has last chosen, or else if the server is not small. */
function useAllPages(canFold: boolean): [boolean, () => void] {
  const [choice, setChoice] = useState(localStorage.getItem(CHOICE_KEY));
  const isUndecided = canFold && !choice && can('accounts:read', 'domain');
  const accounts =
    useData<'account_list'>(isUndecided && `/accounts?limit=${MAX_ACCOUNTS_OF_SMALL + 1}`, { isConstant: true }).data
      ?.items ?? [];

  const hasTenants = isOperator() && accounts.some(({ tenant }) => tenant);
  const isLarge = hasTenants || accounts.length > MAX_ACCOUNTS_OF_SMALL;
  const showsAll = !canFold || (choice ? choice === 'all' : isLarge);

  function toggle(): void {
    const next = showsAll ? 'usual' : 'all';
    localStorage.setItem(CHOICE_KEY, next);
    setChoice(next);
  }
  return [showsAll, toggle];
}

const UserBox = () => (
  <div class="user">
    <p class="truncate" title={user.name}>
      {userName(user.name)}
    </p>
    <p class="muted">{ROLES[user.role]}</p>
    <p class="muted truncate">{user.tenant ? t('Tenant {tenant}', { tenant: user.tenant }) : user.hostname}</p>
    {user.address && (
      <p>
        <a href="/mail">{t('Your mail and calendar')}</a>
      </p>
    )}
    <Action label={t('Log out')} run={() => logOut('/')} />
  </div>
);

export function Sidebar({ pages, current, openPalette }: SidebarProps) {
  const [isOpen, setOpen] = useState(false);
  const canFold = pages.length > MAX_UNFOLDED;
  const [showsAll, toggleAll] = useAllPages(canFold);

  const shown = pages.filter((page) => showsAll || page === current || USUAL_PAGES.includes(page.id));
  const groups = [...Map.groupBy(shown, (page) => (showsAll ? page.group : ''))];

  function onToggle(event: Event): void {
    // On a phone, any other click closes the menu.
    event.stopPropagation();
    toggleAll();
  }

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
    <nav class="sidebar" aria-label={t('Pages')}>
      <a class="skip button" href="#content">
        {t('Skip to the page')}
      </a>
      <Brand />
      <button class="bare menu" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        <Icon name={isOpen ? 'close' : 'menu'} />
        {t('Menu')}
      </button>
      <div class="links" onClick={() => setOpen(false)}>
        {groups.map(([group, members]) => (
          <>
            {group && <h2>{group}</h2>}
            {members.map(link)}
          </>
        ))}
        {showsAll && (
          <a class="nav-item" href={`${API}/docs`}>
            <Icon name="code" />
            {t('API')}
          </a>
        )}
        {canFold && (
          <button class="nav-item" onClick={onToggle}>
            <Icon name="more" />
            {showsAll ? t('Fewer pages') : t('More pages')}
          </button>
        )}
        <button class="nav-item commands" onClick={openPalette}>
          <Icon name="open" />
          {t('Commands')}
          <kbd>{t('Ctrl K')}</kbd>
        </button>
        <UserBox />
      </div>
    </nav>
  );
}
