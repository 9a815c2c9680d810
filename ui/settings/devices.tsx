// Setting up a phone, and the browsers and phones that use the account.
import { DeviceList } from '../account/devices';
import { PhoneSetup } from '../account/phone-setup';
import { Sessions } from '../account/sessions';
import { t } from '../shared/language';
import { Section } from '../shared/parts';
import { user } from '../shared/session';

export const Devices = () => (
  <>
    <Section title={t('Set up a phone')}>
      <PhoneSetup hasApp />
    </Section>
    <Sessions />
    <Section title={t('Phones')}>
      <DeviceList address={user.address ?? ''} />
    </Section>
  </>
);
