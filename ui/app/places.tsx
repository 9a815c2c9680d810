// The column of places beside contacts and files. On a phone it is a row above them.
import type { ComponentChildren } from 'preact';
import { Icon, type IconName } from '../shared/icons';

export const Places = ({ label, children }: { label: string; children: ComponentChildren }) => (
  <nav class="side places" aria-label={label}>
    {children}
  </nav>
);

export const Place = ({
  icon,
  name,
  href,
  isCurrent,
}: {
  icon: IconName;
  name: string;
  href: string;
  isCurrent: boolean;
}) => (
  <a href={href} aria-current={isCurrent ? 'page' : undefined}>
    <Icon name={icon} />
    <bdi class="truncate">{name}</bdi>
  </a>
);
