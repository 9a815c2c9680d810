// Tells a user in the period of grace by when a second factor is due.
import { dateTime } from './format';
import { t } from './language';
import { Notice } from './parts';
import { user } from './session';

/** `href` is the page that sets a factor up, unless this is that page. */
export const FactorReminder = ({ href }: { href?: string }) =>
  user.totp_deadline && (
    <section class="factor-reminder" aria-label={t('Second factor')}>
      <Notice level="warning">
        {t('Your organisation requires a second factor from {time}.', { time: dateTime(user.totp_deadline) })}{' '}
        {href && <a href={href}>{t('Set up a second factor')}</a>}
      </Notice>
    </section>
  );
