// The codes and facts with which a user sets up a phone or a mail program.
import { encode } from 'uqr';
import { isPhoneBrowser } from '../account/sessions';
import { withQuery } from '../shared/api';
import { t } from '../shared/language';
import { facts } from '../shared/parts';
import { QrCode } from '../shared/qr';
import { user } from '../shared/session';

function Code({ address, caption }: { address: string; caption: string }) {
  const { size, data } = encode(location.origin + address, { border: 4 });
  const path = data.flatMap((row, y) => row.map((isDark, x) => (isDark ? `M${x} ${y}h1v1h-1z` : ''))).join('');

  return (
    <figure>
      <QrCode size={size} path={path} label={t('QR code')} />
      <figcaption>
        <a href={address} target="_blank">
          {caption}
        </a>
      </figcaption>
    </figure>
  );
}

export function PhoneSetup() {
  const address = user.address ?? '';
  const instruction = isPhoneBrowser(navigator.userAgent)
    ? t('To have this app on this phone, choose “Add to Home Screen” in the menu of your browser.')
    : t('Point the camera of your phone at a code.');

  return (
    <>
      <p class="secondary">{instruction}</p>
      <div class="phone-setup">
        <Code address="/mail" caption={t('This app, for the home screen')} />
        <Code
          address={withQuery('/mail/config.mobileconfig', { emailaddress: address })}
          caption={t('The Mail app of an iPhone')}
        />
      </div>
      <p class="secondary">
        {user.totp
          ? t('Each mail program now needs an app password. Add these in your security settings.')
          : t('Other mail programs usually need only your address and password.')}
      </p>
      {facts({ [t('Server')]: user.hostname, [t('User name')]: address })}
    </>
  );
}
