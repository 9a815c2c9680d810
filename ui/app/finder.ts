import type { IconName } from '../shared/icons';

/** A result of the search that covers all pages. */
export interface Found {
  title: string;
  detail?: string;
  icon: IconName;
  href: string;
}
