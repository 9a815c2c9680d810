// The folders of all accounts, labels, saved searches, and the quota.
import { Fragment } from 'preact';
import { type Keys, useKeys } from '../app/keys';
import { type Anchor, type MenuItem, openMenu, Tool } from '../app/menu';
import { preferences } from '../app/preferences';
import { useObjects } from '../jmap/push';
import { classes } from '../shared/classes';
import { count, size } from '../shared/format';
import { Icon } from '../shared/icons';
import { t } from '../shared/language';
import { meter } from '../shared/parts';
import { attempt } from '../shared/toast';
import { move } from './actions';
import { totalIn, unreadIn } from './counts';
import { labelsOfAccount } from './label-store';
import { labelPlace, LabelTree } from './label-tree';
import type { Listing } from './listing';
import { byRole, folders, hasRole, iconOf, takesMail } from './mailboxes';
import { addressOf, folderPlace, open, place, type Place } from './place';
import { FoldButton, isFolded, UnreadFigure, useDropTarget } from './sidebar-line';
import { account, type Account, accounts, type Folder, own } from './state';
import { VIEWS } from './views';
import { write } from './write';

const JUMPS = { i: 'inbox', b: 'snoozed', d: 'drafts', t: 'sent', e: 'archive', j: 'junk' };

const placeOf = (of: Account, { role, id }: Folder): Place => folderPlace(role ?? id, of === own ? '' : of.id);
const folderMenu = () => import('./folder-menu');

interface TreeProps {
  of: Account;
  listing: Listing | null;
}

function Figure({ mailbox }: { mailbox: Folder }) {
  if (hasRole(mailbox, 'drafts', 'scheduled', 'snoozed'))
    return totalIn(mailbox) > 0 && <span class="figures">{count(totalIn(mailbox))}</span>;
  return mailbox.role !== 'trash' && <UnreadFigure unread={unreadIn(mailbox)} isQuiet={mailbox.role === 'junk'} />;
}

function FolderLine({ of, mailbox, hasChildren, listing }: TreeProps & { mailbox: Folder; hasChildren: boolean }) {
  const { id, label: name } = mailbox;
  const isCurrent = of === account && id === listing?.mailboxId;
  const showMenu = (anchor: Anchor): void =>
    attempt(async () => (await folderMenu()).openFolderMenu(anchor, of, mailbox));

  const accepts = of === account && !isCurrent && takesMail(mailbox);
  const dropTarget = useDropTarget(listing, accepts, (emails) => move(emails, mailbox));

  function onContextMenu(event: MouseEvent): void {
    event.preventDefault();
    showMenu({ x: event.clientX, y: event.clientY });
  }

  return (
    <li style={{ '--depth': Math.min(mailbox.depth, 5) }} onContextMenu={onContextMenu} {...dropTarget}>
      <a href={addressOf(placeOf(of, mailbox))} aria-current={isCurrent ? 'page' : undefined} draggable={false}>
        <Icon name={iconOf(mailbox)} />
        <bdi class="truncate">{name}</bdi>
        <Figure mailbox={mailbox} />
      </a>
      {hasChildren && <FoldButton id={id} label={t('Folders in {name}', { name })} />}
      <Tool
        class="tool options"
        icon="more"
        label={t('Options of {name}', { name })}
        tabindex={isCurrent ? undefined : -1}
        onClick={showMenu}
      />
    </li>
  );
}

const Views = ({ listing }: { listing: Listing | null }) => (
  <>
    {VIEWS.map((view) => (
      <li key={view.id}>
        <a
          href={addressOf(folderPlace(view.id, ''))}
          aria-current={account === own && view === listing?.view ? 'page' : undefined}
          draggable={false}
        >
          <Icon name={view.icon} />
          <bdi class="truncate">{view.label}</bdi>
        </a>
      </li>
    ))}
  </>
);

function Tree({ of, listing }: TreeProps) {
  const all = folders(of);

  // The views follow the inbox and the folders in it.
  const second = all.findIndex(({ depth }, index) => index > 0 && !depth);
  const beforeViews = (second < 0 ? all.length : second) - 1;

  function isHidden({ parentId }: Folder): boolean {
    const parent = of.mailboxes.get(parentId ?? '');
    return parent ? isFolded(parent.id) || isHidden(parent) : false;
  }

  return (
    <ul>
      {all.map((mailbox, index) => (
        <Fragment key={mailbox.id}>
          {!isHidden(mailbox) && (
            <FolderLine
              of={of}
              mailbox={mailbox}
              hasChildren={all[index + 1]?.depth > mailbox.depth}
              listing={listing}
            />
          )}
          {of === own && index === beforeViews && <Views listing={listing} />}
        </Fragment>
      ))}
    </ul>
  );
}

function SavedSearches() {
  const searches = Object.entries(preferences.searches ?? {});
  if (!searches.length) return null;

  return (
    <>
      <h2>{t('Saved searches')}</h2>
      <ul>
        {searches.map(([name, query]) => (
          <li key={name}>
            <a
              href={addressOf({ ...folderPlace('search', ''), query })}
              aria-current={place().query === query ? 'page' : undefined}
            >
              <Icon name="find" />
              <bdi class="truncate">{name}</bdi>
            </a>
          </li>
        ))}
      </ul>
    </>
  );
}

function Quota() {
  const quota = useObjects('Quota').data?.find(({ resourceType }) => resourceType === 'octets');
  return quota && <div class="user">{meter(quota.used, quota.hardLimit, size)}</div>;
}

function chooseAnyFolder(): void {
  const itemsOf = (of: Account): MenuItem[] =>
    folders(of).map((mailbox) => ({
      label: mailbox.shownPath,
      icon: iconOf(mailbox),
      hint: of === own ? undefined : of.name,
      run: () => open(placeOf(of, mailbox)),
    }));
  const views = VIEWS.map(({ id, label, icon }): MenuItem => ({ label, icon, run: () => open(folderPlace(id, '')) }));
  const labelled = accounts.flatMap((of) =>
    labelsOfAccount(of).map((label): MenuItem => ({
      label: label.name,
      icon: 'label',
      colour: label.colour,
      hint: of === own ? undefined : of.name,
      run: () => open(labelPlace(of, label)),
    })),
  );

  openMenu(null, t('Folder or label'), [...accounts.flatMap(itemsOf), ...views, ...labelled], () => null);
}

function folderKeys(): Keys {
  const keys: Keys = {};
  for (const [key, role] of Object.entries(JUMPS)) {
    const mailbox = byRole(role, own);
    keys[`g ${key}`] = mailbox && [mailbox.label, () => open(folderPlace(role, ''))];
  }
  for (const { id, label, key } of VIEWS) keys[`g ${key}`] = [label, () => open(folderPlace(id, ''))];
  return { ...keys, 'g l': [t('Folder or label'), chooseAnyFolder] };
}

/** On a narrow screen it is shown on request. */
export function Sidebar({
  listing,
  isOpen,
  onClose,
}: {
  listing: Listing | null;
  isOpen: boolean;
  onClose: () => void;
}) {
  useKeys(t('Folders'), folderKeys());

  return (
    <>
      <nav
        class={classes('folders', isOpen && 'open')}
        aria-label={t('Folders')}
        onClick={({ target }) => (target as Element).closest('a, .primary') && onClose()}
      >
        <button class="primary" title={`${t('Write')} (c)`} onClick={() => write()}>
          <Icon name="write" />
          {t('Write')}
        </button>
        <div class="trees">
          <Tree of={own} listing={listing} />
          <button class="tool" onClick={() => attempt(async () => (await folderMenu()).askNewFolder(own))}>
            <Icon name="write" />
            <span class="truncate">{t('New folder')}…</span>
          </button>
          <LabelTree of={own} listing={listing} />
          <SavedSearches />
          {accounts
            .filter((of) => of !== own)
            .map((of) => (
              <>
                <h2 class="truncate" title={of.name}>
                  {of.name}
                </h2>
                <Tree of={of} listing={listing} />
                <LabelTree of={of} listing={listing} />
              </>
            ))}
          {isOpen && (
            <button class="tool" onClick={() => dispatchEvent(new Event('search-all'))}>
              <Icon name="find" />
              {t('Search all')}…
            </button>
          )}
        </div>
        <Quota />
      </nav>
      {isOpen && <div class="backdrop" onClick={onClose} />}
    </>
  );
}
