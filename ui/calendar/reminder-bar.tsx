// The reminders above every page of the app. They stay, also after a reload, until they are dismissed or snoozed in any tab.
import { useLayoutEffect } from 'preact/hooks';
import { openMenu } from '../app/menu';
import { loadPreferences, preferences } from '../app/preferences';
import { set } from '../jmap/client';
import { day, hour, isToday, timeText } from '../shared/format';
import { Icon } from '../shared/icons';
import { t } from '../shared/language';
import { redraw } from '../shared/redraw';
import { closeNotifications } from '../shared/registration';
import { local } from '../shared/slot';
import { attempt, toast } from '../shared/toast';
import { canSnooze, inMinutes, type ReminderId, settles, SNOOZE_MINUTES, snoozePatch, tagOf } from './open-reminder';

const KEY = 'open-reminders';

const SNOOZE_CHOICES = [5, SNOOZE_MINUTES, 30, 60];

export interface OpenReminder {
  /** The id of the instance in JMAP. A later reminder of the same instance replaces this one. */
  id: string;
  title: string;
  utcStart: string;
  showWithoutTime?: boolean;
  /** The page of the calendar that has the event. */
  address: string;
  /** Those that an earlier version of the app has kept lack it. */
  source?: ReminderId;
}

export const openReminders = (): OpenReminder[] => JSON.parse(local.getItem(KEY) ?? '[]') as OpenReminder[];

const otherThan = (id: string): OpenReminder[] => openReminders().filter((other) => other.id !== id);

function keep(reminders: OpenReminder[]): void {
  local.setItem(KEY, JSON.stringify(reminders));
  redraw();
}

export const openReminder = (reminder: OpenReminder): void => keep([reminder, ...otherThan(reminder.id)]);

export async function dismiss({ id, source }: OpenReminder): Promise<void> {
  keep(otherThan(id));
  if (source) await closeNotifications(tagOf(source));
}

/** Removes the reminders that were dismissed as notifications, or snoozed on any device. */
export function closeSettled(handled: ReminderId[]): void {
  const isSettled = ({ source }: OpenReminder) => source && handled.some((one) => settles(one, source));
  const all = openReminders();
  if (all.some(isSettled)) keep(all.filter((reminder) => !isSettled(reminder)));
}

/** The reminder goes only when the server has stored the snooze. */
async function snooze(reminder: OpenReminder, source: ReminderId, minutes: number): Promise<void> {
  const until = inMinutes(minutes);
  await set('Preferences', { update: { singleton: snoozePatch(preferences.snoozedReminders, source, until) } });
  await dismiss(reminder);

  const [{ getsPushes }] = await Promise.all([import('../app/notifications'), loadPreferences()]);
  const time = hour(until);
  toast({
    text: getsPushes()
      ? t('You will be reminded again at {time}.', { time })
      : t('You will be reminded again at {time}, or when you next open the app.', { time }),
  });
}

function SnoozeButton({ reminder }: { reminder: OpenReminder }) {
  const { source, title } = reminder;
  if (!source || !canSnooze(source)) return null;

  const items = SNOOZE_CHOICES.map((minutes) => ({
    label: t('In {minutes, plural, one {# minute} other {# minutes}}', { minutes }),
    run: () => snooze(reminder, source, minutes),
  }));
  return (
    <button
      aria-haspopup="dialog"
      aria-label={t('Snooze the reminder of “{title}”', { title })}
      onClick={({ currentTarget }) => openMenu(currentTarget, t('Snooze'), items)}
    >
      {t('Snooze')}
    </button>
  );
}

export function startName({ utcStart, showWithoutTime }: OpenReminder): string {
  if (showWithoutTime) return day(utcStart);
  return isToday(utcStart) ? hour(utcStart) : timeText(utcStart);
}

export function ReminderBar() {
  // Another tab has shown or dismissed a reminder.
  useLayoutEffect(() => {
    addEventListener('storage', redraw);
    return () => removeEventListener('storage', redraw);
  }, []);

  // Screen readers announce a change only in a region that was there before.
  return (
    <div class="reminder-bar" role="log" aria-label={t('Reminders')}>
      {openReminders().map((reminder) => (
        <div key={reminder.id}>
          <Icon name="clock" />
          <a href={reminder.address}>
            {t('Reminder: “{title}”, {time}.', { title: reminder.title, time: startName(reminder) })}
          </a>
          <SnoozeButton reminder={reminder} />
          <button
            aria-label={t('Dismiss the reminder of “{title}”', { title: reminder.title })}
            onClick={() => attempt(() => dismiss(reminder))}
          >
            {t('Dismiss')}
          </button>
        </div>
      ))}
    </div>
  );
}
