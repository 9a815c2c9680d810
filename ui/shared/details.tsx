// A server's own words, folded away below what a user is told. They are for whoever helps the user.
import { sentence } from './format';
import { t } from './language';

/** Messages of this server name a setting in brackets, as in " (auth.password_reset)". A host name has no underscore. */
const SETTING = / \([a-z]+\.[a-z.]+_[a-z_]+\)/g;

/** Shows nothing without a line. */
export function Details({ lines }: { lines: (string | null | undefined)[] }) {
  const shown = lines.flatMap((line) => line || []);
  if (!shown.length) return null;

  return (
    <details class="server-words">
      <summary>{t('Details')}</summary>
      {shown.map((line) => (
        <p lang="en" dir="ltr">
          {sentence(line.replace(SETTING, ''))}
        </p>
      ))}
    </details>
  );
}
