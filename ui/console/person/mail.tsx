// What happens to a person's new mail: forwarding, the vacation reply and the spam filter.
import { Action, change, REASON } from '../../shared/action';
import type { Answer } from '../../shared/api';
import type { Field, Texts } from '../../shared/form';
import { t } from '../../shared/language';
import { useData } from '../../shared/live';
import { facts, Item, loaded, Section } from '../../shared/parts';
import { changeWithToken } from '../mail-access';
import { type Account, pathOf } from './account';

const VACATION: Field[] = [
  { name: 'subject', label: t('Subject'), isOptional: true },
  { name: 'text', label: t('Text'), type: 'lines' },
  { name: 'first_day', label: t('First day'), type: 'date', isOptional: true, isHalf: true },
  { name: 'last_day', label: t('Last day'), type: 'date', isOptional: true, isHalf: true },
];

const AUDIENCES = [
  ['everybody', t('Everybody')],
  ['contacts', t('Colleagues and contacts')],
  ['colleagues', t('Only colleagues')],
];

/** A request without an audience keeps that of the earlier reply, so that a new text does not reach more people unasked. */
const audienceField = (isSet: boolean): Field => ({
  name: 'audience',
  label: t('Who gets it'),
  options: isSet ? [['', t('As before')], ...AUDIENCES] : AUDIENCES,
  isOptional: isSet,
});

/** The offset of the browser's zone on a day, such as "+0200". */
function offsetOn(day?: string): string {
  const minutesEast = -(day ? new Date(`${day}T12:00`) : new Date()).getTimezoneOffset();
  const minutes = Math.abs(minutesEast);
  const digits = String(Math.floor(minutes / 60) * 100 + (minutes % 60)).padStart(4, '0');
  return (minutesEast < 0 ? '-' : '+') + digits;
}

function forwardingOf(account: Account): string {
  if (!account.forwarded) return t('Off');

  const targets = account.forwarded_to.join(', ') || t('an address that only an operator can see here');
  if (account.forwarding_paused) return t('To {targets}. It is paused while the account is suspended.', { targets });
  return account.keeps_copy
    ? t('To {targets}. A copy stays here.', { targets })
    : t('To {targets}. No copy stays here.', { targets });
}

function Forwarding(account: Account) {
  const at = `${pathOf(account.address)}/forwarding`;
  const fields: Field[] = [
    { name: 'to', label: t('Address'), value: account.forwarded_to.at(0) },
    { name: 'no_copy', label: t('Keep no copy here'), type: 'checkbox', value: !account.keeps_copy },
    REASON,
  ];

  return (
    <Item title={t('Forwarding')} detail={forwardingOf(account)}>
      {account.forwarded && (
        <Action
          scope="accounts:write"
          kind="bare"
          label={t('Stop')}
          title={t('Stop forwarding?')}
          run={(values) => changeWithToken('DELETE', at, values)}
        />
      )}
      <Action
        scope="accounts:write"
        kind="bare"
        label={t('Forward')}
        title={t('Forward the mail of {address}', { address: account.address })}
        text={t('Junk is not forwarded. The owner can see that you did this.')}
        fields={fields}
        run={(values) => changeWithToken('PUT', at, values)}
      />
    </Item>
  );
}

function Vacation({ address, vacation_reply: isSet, vacation_paused: isPaused }: Account) {
  const at = `${pathOf(address)}/vacation`;
  const save = (values: Texts): Promise<unknown> =>
    changeWithToken('PUT', at, { ...values, zone: offsetOn(values.first_day) });

  const stateIfSet = isPaused ? t('Set. It is paused while the account is suspended.') : t('Set.');

  return (
    <Item title={t('Vacation reply')} detail={isSet ? stateIfSet : t('Off')}>
      {isSet && (
        <Action
          scope="accounts:write"
          kind="bare"
          label={t('Turn off')}
          title={t('Turn off the vacation reply?')}
          text={t('Its text is not kept.')}
          run={(values) => changeWithToken('DELETE', at, values)}
        />
      )}
      <Action
        scope="accounts:write"
        kind="bare"
        label={t('Set reply')}
        title={t('Vacation reply of {address}', { address })}
        text={t('It replaces an earlier reply. Each sender gets it once a week.')}
        fields={[...VACATION, audienceField(isSet)]}
        run={save}
      />
    </Item>
  );
}

export const NewMail = (account: Account) => (
  <Section title={t('New mail')}>
    <ul class="items">
      <Forwarding {...account} />
      <Vacation {...account} />
      {account.active_script && (
        <Item title={t('Sieve script')} detail={t('One is active. It may also forward or answer mail.')} />
      )}
    </ul>
  </Section>
);

export function SpamFilter({ address }: Account) {
  const at = `${pathOf(address)}/filter`;

  const show = ({ ham, spam, shared }: Answer<'filter_show'>) => (
    <>
      {facts({
        [t('Learned from')]: t('{ham, number} good and {spam, number} junk messages', { ham, spam }),
        [t('Shared')]: shared && t('With the filter of the server'),
      })}
      <div class="buttons">
        <Action
          scope="server:write"
          label={t('Train')}
          title={t('Train the spam filter of {address}?', { address })}
          text={t('It learns from the mail that was read, and from imported junk.')}
          run={(values) => change('POST', `${at}/train`, values)}
        />
        <Action
          scope="accounts:write"
          label={t('Forget training')}
          title={t('Reset the spam filter of {address}?', { address })}
          text={t('It has to learn again. This cannot be undone.')}
          run={(values) => changeWithToken('DELETE', at, values)}
        />
        {shared ? (
          <Action
            scope="accounts:write"
            label={t('Stop sharing')}
            run={() => changeWithToken('DELETE', `${at}/sharing`)}
          />
        ) : (
          <Action
            scope="accounts:write"
            label={t('Share training')}
            title={t('Share the training with the server?')}
            text={t('The filter that all tenants use then learns from this mail. Do this only if the owner agrees.')}
            run={(values) => changeWithToken('PUT', `${at}/sharing`, values)}
          />
        )}
      </div>
    </>
  );
  return <Section title={t('Spam filter')}>{loaded(useData<'filter_show'>(at), show)}</Section>;
}
