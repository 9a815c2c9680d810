// Security: the user's own password, second factor, passkeys and app passwords, and web sessions.
import { MailAccess } from '../account/credentials';
import { LogIn } from '../account/security';
import { Sessions } from '../account/sessions';
import { userName } from '../shared/format';
import { t } from '../shared/language';
import { can, user } from '../shared/session';
import { Page } from './page';
import { ROLES } from './roles';

const NoAccount = () => (
  <p>
    {t(
      'This session came from a link or an identity provider, so it has no password here. To log in with a password and a second factor, give your account a role.',
    )}{' '}
    <a href="/accounts">{t('Show accounts')}</a>
  </p>
);

export default function Security() {
  return (
    <Page
      title={t('Security')}
      summary={t('You are logged in as {address}.', { address: userName(user.name) })}
      line="session list"
    >
      <div class="content narrow">
        {user.address ? (
          <>
            <LogIn />
            <MailAccess address={user.address} />
          </>
        ) : (
          <NoAccount />
        )}
        {can('tokens:read') && <Sessions roles={ROLES} />}
      </div>
    </Page>
  );
}
