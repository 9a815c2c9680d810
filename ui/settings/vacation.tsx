// The vacation reply.
import { useObjects } from '../jmap/push';
import type { VacationResponse } from '../jmap/types';
import { invalid } from '../shared/api';
import { addDays, dayName, localTime, startOf, today, utcDate } from '../shared/days';
import { AskButton } from '../shared/dialog';
import type { Field, Texts } from '../shared/form';
import { t } from '../shared/language';
import { Item, loaded, Section } from '../shared/parts';
import { save } from './save';

/** JMAP has times, and the reply ends at the midnight after its last day. */
function daysOf({ fromDate, toDate }: VacationResponse): { first?: string; last?: string } {
  const dayAt = (time: number): string => localTime(new Date(time)).slice(0, 10);
  return {
    first: fromDate ? dayAt(Date.parse(fromDate)) : undefined,
    last: toDate ? dayAt(Date.parse(toDate) - 1) : undefined,
  };
}

function period(reply: VacationResponse): string {
  const { first, last } = daysOf(reply);
  if (last && last < today()) return t('Ended on {day}', { day: dayName(last) });

  if (first && first > today()) {
    return last
      ? t('From {first} until {last}', { first: dayName(first), last: dayName(last) })
      : t('From {first} until you turn it off', { first: dayName(first) });
  }
  return last ? t('On until {last}', { last: dayName(last) }) : t('On until you turn it off');
}

const audiences = (): Record<VacationResponse['audience'], string> => ({
  everybody: t('Everybody'),
  contacts: t('Colleagues and my contacts'),
  colleagues: t('Only colleagues'),
});

const fieldsOf = (reply: VacationResponse): Field[] => [
  { name: 'first', label: t('First day'), type: 'date', isOptional: true, isHalf: true, value: daysOf(reply).first },
  { name: 'last', label: t('Last day'), type: 'date', isOptional: true, isHalf: true, value: daysOf(reply).last },
  { name: 'audience', label: t('Send it to'), options: Object.entries(audiences()), value: reply.audience },
  { name: 'subject', label: t('Subject'), isOptional: true, value: reply.subject },
  { name: 'text', label: t('Text'), type: 'lines', value: reply.textBody },
];

export function Vacation() {
  const replies = useObjects('VacationResponse');
  const reply = replies.data?.[0];
  const update = (singleton: object, text: string): Promise<void> =>
    save(replies, 'VacationResponse', { update: { singleton } }, text);

  function submit({ first, last, audience, subject, text }: Texts): Promise<void> {
    if (last < first) throw invalid('last', t('The last day is before the first.'));

    const fromDate = first ? utcDate(startOf(first)) : null;
    const toDate = last ? utcDate(startOf(addDays(last, 1))) : null;
    return update(
      { isEnabled: true, fromDate, toDate, audience, subject: subject ?? null, textBody: text, htmlBody: null },
      t('Vacation reply saved.'),
    );
  }

  const edit = reply && (
    <AskButton
      label={reply.isEnabled ? t('Change reply') : t('Set reply')}
      question={{
        title: t('Vacation reply'),
        text: t('Each sender gets it once a week. Mailing lists, programs and junk do not.'),
        action: t('Save'),
        fields: fieldsOf(reply),
        submit,
      }}
    />
  );

  const show = (current: VacationResponse) =>
    !current.isEnabled ? (
      <p class="muted">{t('Off.')}</p>
    ) : (
      <ul class="items">
        <Item title={`${period(current)} · ${audiences()[current.audience]}`} detail={current.textBody}>
          <AskButton
            label={t('Turn off')}
            question={{
              title: t('Turn the reply off?'),
              text: t('Its text is kept for the next time.'),
              isDangerous: true,
              submit: () => update({ isEnabled: false }, t('Vacation reply turned off.')),
            }}
          />
        </Item>
      </ul>
    );
  return (
    <Section title={t('Vacation reply')} action={edit}>
      {loaded({ data: reply, error: replies.error }, show)}
    </Section>
  );
}
