// Language, appearance, and how mail is read and written.
import { isNotifying, setNotifying } from '../app/notifications';
import { type Preferences, preferences, setPreferences } from '../app/preferences';
import { FIRST_DEFAULT_REMINDER, reminderName, USUAL_REMINDERS } from '../calendar/events';
import { secondZone, zoneOptions } from '../calendar/zones';
import { hasProxy, trustSender } from '../mail/reader/images';
import { addDays, weekday } from '../shared/days';
import { dateTime } from '../shared/format';
import { language, languages, locale, t } from '../shared/language';
import { Item, Section } from '../shared/parts';
import { allRegions } from '../shared/regions';
import { attempt } from '../shared/toast';

const REGIONS = allRegions(locale);

/** A Sunday. */
const FIRST_WEEKDAY = '2023-01-01';

interface ChoiceProps<Name extends keyof Preferences> {
  name: Name;
  label: string;
  detail?: string | false;
  /** Null is the default. */
  options: [Preferences[Name], string][];
  /** The value that applies while none is stored, if that is not null. */
  unset?: Preferences[Name];
}

function Preference<Name extends keyof Preferences>({ name, label, detail, options, unset }: ChoiceProps<Name>) {
  const current = Math.max(
    options.findIndex(([value]) => value === (preferences[name] ?? unset ?? null)),
    0,
  );
  return (
    <Item title={<label for={`preference-${name}`}>{label}</label>} detail={detail}>
      <select
        id={`preference-${name}`}
        value={current}
        onChange={({ currentTarget: { selectedIndex } }) =>
          attempt(() => setPreferences({ [name]: options[selectedIndex][0] }))
        }
      >
        {options.map(([, text], index) => (
          <option value={index}>{text}</option>
        ))}
      </select>
    </Item>
  );
}

function Formats() {
  const days = [1, 6, 0].map((day): [number, string] => [day, weekday(addDays(FIRST_WEEKDAY, day))]);

  return (
    <Section title={t('Language and formats')}>
      <ul class="items">
        <Preference
          name="language"
          label={t('Language')}
          options={[[null, t('Same as my browser')], ...Object.entries(languages)]}
          detail={language !== 'en' && t('This translation was made by a language model.')}
        />
        <Preference
          name="region"
          label={t('Dates and numbers')}
          detail={dateTime(Date.now())}
          options={[[null, t('Same as my browser')], ...REGIONS]}
        />
        <Preference
          name="hourCycle"
          label={t('Clock')}
          options={[
            [null, t('Usual for my region')],
            ['h23', t('24 hours')],
            ['h12', t('12 hours')],
          ]}
        />
        <Preference
          name="firstDay"
          label={t('First day of the week')}
          options={[[null, t('Usual for my region')], ...days]}
        />
      </ul>
    </Section>
  );
}

const Appearance = () => (
  <Section title={t('Appearance')}>
    <ul class="items">
      <Preference
        name="theme"
        label={t('Theme')}
        options={[
          [null, t('Same as my device')],
          ['light', t('Light theme')],
          ['dark', t('Dark theme')],
        ]}
      />
      <Preference
        name="density"
        label={t('List of mail')}
        options={[
          [null, t('With a preview')],
          ['compact', t('Compact')],
        ]}
      />
      <Preference
        name="conversations"
        label={t('Conversations')}
        options={[
          [null, t('Group by conversation')],
          [false, t('List each message')],
        ]}
      />
      <Preference
        name="readingPane"
        label={t('Open conversations')}
        options={[
          [null, t('Beside the list')],
          ['none', t('In place of the list')],
        ]}
      />
    </ul>
  </Section>
);

const Reading = () => (
  <Section title={t('Reading and writing')}>
    <ul class="items">
      <Preference
        name="plainText"
        label={t('New messages')}
        options={[
          [null, t('Formatted text')],
          [true, t('Plain text')],
        ]}
      />
      <Item title={t('Notifications')} detail={t('For new mail and reminders, on this device.')}>
        <button onClick={() => attempt(() => setNotifying(!isNotifying()))}>
          {isNotifying() ? t('Turn off') : t('Turn on')}
        </button>
      </Item>
      <Preference
        name="remoteImages"
        label={t('Images from the internet')}
        options={[
          [null, t('Ask before loading')],
          ['always', t('Always load, except in Junk')],
        ]}
        detail={
          hasProxy()
            ? t('This server fetches them, so senders learn that you read a message, but not where you are.')
            : t('Senders learn that you read a message, and roughly where you are.')
        }
      />
      {preferences.imageSenders?.map((sender) => (
        <Item key={sender} title={sender} detail={t('Images are always loaded')}>
          <button class="bare" onClick={() => attempt(() => trustSender(sender, false))}>
            {t('Ask again')}
          </button>
        </Item>
      ))}
    </ul>
  </Section>
);

const Calendar = () => (
  <Section title={t('Calendar')}>
    <ul class="items">
      <Preference
        name="defaultReminder"
        label={t('Default reminder')}
        detail={t('For events that you add or accept here.')}
        unset={FIRST_DEFAULT_REMINDER}
        options={[
          [false, t('None')],
          ...USUAL_REMINDERS.map((minutes): [number, string] => [minutes, reminderName(minutes)]),
        ]}
      />
      <Preference
        name="reminderMail"
        label={t('Reminders by mail')}
        options={[
          [null, t('Never')],
          ['fallback', t('If no notification can be sent')],
          ['always', t('Always')],
        ]}
      />
      <Preference
        name="secondZone"
        label={t('Second time zone')}
        detail={t('Its hours are shown beside yours in a day and a week.')}
        options={[
          [null, t('None')],
          ...zoneOptions(secondZone() ?? 'UTC').map(([zone, label]): [string, string] => [zone, label]),
        ]}
      />
    </ul>
  </Section>
);

export const General = () => (
  <>
    <Formats />
    <Appearance />
    <Reading />
    <Calendar />
  </>
);
