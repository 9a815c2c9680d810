// The choice to keep Gmail's labels, which the app and the console offer with an import over IMAP.
import type { Field } from './form';
import { t } from './language';

/** Shown once the form's `user` or `host` is Gmail's. */
export const GMAIL_LABELS: Field = {
  name: 'labels',
  label: t('Keep Gmail’s labels as labels, instead of copying mail into folders'),
  type: 'checkbox',
  value: true,
  when: ({ user, host }) => [user, host].some((name) => /[@.](gmail|googlemail)\.com$/i.test(String(name))),
};
