// The choice of a time for snoozing and for sending later.
import { type Anchor, openMenu } from '../app/menu';
import { invalid } from '../shared/api';
import { isWeekend, localTime } from '../shared/days';
import { ask } from '../shared/dialog';
import type { Texts } from '../shared/form';
import { timeText } from '../shared/format';
import { t } from '../shared/language';

const MORNING = 8;
const EVENING = 18;

/** The seven days after tomorrow, counted from today. */
const LATER_DAYS = [2, 3, 4, 5, 6, 7, 8];

export function chooseTime(anchor: Anchor, title: string, run: (date: Date) => unknown, maxSeconds = Infinity): void {
  const now = new Date();
  const last = now.getTime() + 1000 * maxSeconds;
  const at = (days: number, hour: number): Date =>
    new Date(now.getFullYear(), now.getMonth(), now.getDate() + days, hour);

  // Neither the weekend nor the next week is offered for today or tomorrow.
  const isOff = (days: number): boolean => isWeekend(at(days, MORNING));
  const weekend = LATER_DAYS.find(isOff);
  const nextWeek = LATER_DAYS.find((days) => isOff(days - 1) && !isOff(days));

  const presets: [string, Date | false][] = [
    [t('In an hour'), new Date(now.getTime() + 3_600_000)],
    [t('Later today'), now.getHours() < EVENING - 3 && at(0, now.getHours() + 3)],
    [t('This evening'), now.getHours() < EVENING && at(0, EVENING)],
    [t('Tomorrow'), at(1, MORNING)],
    [t('This weekend'), weekend !== undefined && !isOff(0) && !isOff(1) && at(weekend, MORNING)],
    [t('Next week'), nextWeek !== undefined && at(nextWeek, MORNING)],
  ];

  function submit({ time }: Texts): unknown {
    const date = new Date(time);
    if (date.getTime() > last) throw invalid('time', t('Choose a time before {time}.', { time: timeText(last) }));
    if (!(date > new Date())) throw invalid('time', t('Choose a time in the future.'));
    return run(date);
  }

  const fields = [
    { name: 'time', label: t('Date and time'), type: 'datetime-local', value: localTime(at(1, MORNING)) },
  ];
  openMenu(anchor, title, [
    ...presets.map(
      ([label, date]) => date && date.getTime() <= last && { label, hint: timeText(date), run: () => run(date) },
    ),
    { label: `${t('Choose a time')}…`, run: () => ask({ title, action: title, submit, fields }) },
  ]);
}
