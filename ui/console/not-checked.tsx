// What the server could not check, on the pages Today and Alerts.
import type { Answer } from '../shared/api';
import { english } from '../shared/english';
import { capital } from '../shared/format';
import { t } from '../shared/language';
import { Item, Section } from '../shared/parts';
import { serverSentence } from './server-text';

export const NotChecked = ({ gaps }: { gaps: Answer<'today'>['not_checked'] }) => (
  <Section title={t('Not checked')}>
    <ul class="items">
      {gaps.map(({ what, how }) => (
        <Item key={`${what}: ${how}`} title={english(capital(what))} detail={serverSentence(how)} />
      ))}
    </ul>
  </Section>
);
