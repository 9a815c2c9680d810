// Setting up a phone, and the browsers and phones that use the account.
import { encode } from 'uqr';
import { DeviceList } from '../account/devices';
import { Sessions } from '../account/sessions';
import { withQuery } from '../shared/api';
import { t } from '../shared/language';
import { facts, Section } from '../shared/parts';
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

export function Devices() {
  const address = user.address ?? '';
  return (
    <>
      <Section title={t('Set up a phone')}>
        <p class="secondary">
          {t('Scan a code with its camera. Other programs usually need only your address and password.')}
        </p>
        <div class="phone-setup">
          <Code address="/mail" caption={t('This app, for the home screen')} />
          <Code
            address={withQuery('/mail/config.mobileconfig', { emailaddress: address })}
            caption={t('The Mail app of an iPhone')}
          />
        </div>
        {facts({ [t('Server')]: user.hostname, [t('User name')]: address })}
      </Section>
      <Sessions />
      <Section title={t('Phones')}>
        <DeviceList address={address} />
      </Section>
    </>
  );
}
