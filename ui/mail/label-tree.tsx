// The labels of an account in the sidebar. "Work/Clients" stands below "Work".
import { Icon } from '../shared/icons';
import { t } from '../shared/language';
import { unreadWithLabel } from './counts';
import { isNestedIn, type KnownLabel, labelsOfAccount, mayChangeLabels, placeOfLabel } from './label-store';
import { setLabel } from './labels';
import type { Listing } from './listing';
import { addressOf, folderPlace, type Place } from './place';
import { FoldButton, isFolded, UnreadFigure, useDropTarget } from './sidebar-line';
import { account, type Account, own } from './state';

interface TreeProps {
  of: Account;
  listing: Listing | null;
}

interface LineProps extends TreeProps {
  label: KnownLabel;
  /** The labels that it is nested in, the nearest last. */
  parents: KnownLabel[];
  hasChildren: boolean;
}

export const labelPlace = (of: Account, label: KnownLabel): Place =>
  folderPlace(placeOfLabel(label), of === own ? '' : of.id);

const foldId = (of: Account, { keyword }: KnownLabel): string => `${of.id} ${keyword}`;

function LabelLine({ of, listing, label, parents, hasChildren }: LineProps) {
  const isCurrent = of === account && label.keyword === listing?.keyword;
  const accepts = of === account && !isCurrent && mayChangeLabels(of);
  const dropTarget = useDropTarget(listing, accepts, (emails) => setLabel(emails, label, true));

  const parent = parents.at(-1);
  const name = parent ? label.name.slice(parent.name.length + 1) : label.name;

  return (
    <li style={{ '--colour': label.colour, '--depth': Math.min(parents.length, 5) }} {...dropTarget}>
      <a
        href={addressOf(labelPlace(of, label))}
        title={label.name}
        aria-current={isCurrent ? 'page' : undefined}
        draggable={false}
      >
        <Icon name="label" />
        <bdi class="truncate">{name}</bdi>
        <UnreadFigure unread={unreadWithLabel(of, label.keyword)} />
      </a>
      {hasChildren && <FoldButton id={foldId(of, label)} label={t('Labels in {name}', { name })} />}
    </li>
  );
}

export function LabelTree({ of, listing }: TreeProps) {
  const all = labelsOfAccount(of);
  if (!all.length) return null;

  // The labels are sorted, so those that one is nested in are the line before it and the parents of that line.
  let path: KnownLabel[] = [];
  const lines = all.map((label) => {
    const parents = path.filter((other) => isNestedIn(label, other));
    path = [...parents, label];
    return { label, parents };
  });

  return (
    <>
      {of === own && <h2>{t('Labels')}</h2>}
      <ul aria-label={t('Labels')}>
        {lines.map(
          ({ label, parents }, index) =>
            !parents.some((parent) => isFolded(foldId(of, parent))) && (
              <LabelLine
                key={label.keyword}
                of={of}
                listing={listing}
                label={label}
                parents={parents}
                hasChildren={lines[index + 1]?.parents.length > parents.length}
              />
            ),
        )}
      </ul>
    </>
  );
}
