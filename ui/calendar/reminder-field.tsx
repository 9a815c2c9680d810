// The part of the form of an event with its reminders.
import type { Field } from '../shared/form';
import { t } from '../shared/language';
import { reminderName, USUAL_REMINDERS } from './events';

const MAX_REMINDERS = 5;

/** A list for each reminder, and an empty one that adds the next. */
function Reminders({ chosen, set }: { chosen: string[]; set: (minutes: string[]) => void }) {
  const options = [...new Set([...USUAL_REMINDERS, ...chosen.map(Number)])].sort((a, b) => a - b);
  const rows = chosen.length < MAX_REMINDERS ? [...chosen, ''] : chosen;

  return rows.map((minutes, index) => (
    <select
      id={index ? undefined : 'field-reminders'}
      aria-label={index ? t('Reminder {number, number}', { number: index + 1 }) : undefined}
      value={minutes}
      onInput={({ currentTarget }) => set([...new Set(rows.with(index, currentTarget.value))].filter(Boolean))}
    >
      <option value="">{index && !minutes ? t('Add another') : t('None')}</option>
      {options.map((option) => (
        <option value={String(option)}>{reminderName(option)}</option>
      ))}
    </select>
  ));
}

export const REMINDER_FIELD: Field = {
  name: 'reminders',
  label: t('Reminder'),
  isHalf: true,
  control: (value, set) => <Reminders chosen={(value ?? []) as string[]} set={set} />,
};
