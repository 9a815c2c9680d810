// Setting up a phone, and the browsers and phones that use the account.
import { DeviceList } from '../account/devices';
import { Sessions } from '../account/sessions';
import { t } from '../shared/language';
import { Section } from '../shared/parts';
import { user } from '../shared/session';
import { PhoneSetup } from './phone-setup';

export const Devices = () => (
  <>
    <Section title={t('Set up a phone')}>
      <PhoneSetup />
    </Section>
    <Sessions />
    <Section title={t('Phones')}>
      <DeviceList address={user.address ?? ''} />
    </Section>
  </>
);
