// The address from which a person resets a forgotten password.
import { Action, change, REASON } from '../../shared/action';
import { english } from '../../shared/english';
import { dateTime } from '../../shared/format';
import { t } from '../../shared/language';
import { useData, useJson } from '../../shared/live';
import type { LoginMethods } from '../../shared/login';
import { facts, loaded, Section } from '../../shared/parts';
import { can, user } from '../../shared/session';
import { rich } from '../rich';
import { pathOf } from './account';

/** Why a person cannot reset the password. If resets are off, the server's reason has only the setting's technical name. */
function Obstacle({ reason }: { reason: string }) {
  const methods = useJson<LoginMethods>('/session/methods');
  if (!methods.data && !methods.error) return null;

  if (methods.data?.password_reset === false)
    return t('No: password resets are off. To allow them, an operator turns on “{setting}” under Settings.', {
      setting: t('Users reset forgotten passwords'),
    });
  return rich(t('No: {reason}'), { reason: english(reason) });
}

export function Recovery({ address }: { address: string }) {
  const at = `${pathOf(address)}/recovery`;
  const recovery = useData<'account_recovery_show'>(can('passwords:write') && at);
  if (!can('passwords:write')) return null;

  return (
    <Section title={t('Recovery')}>
      {loaded(recovery, ({ recovery_address: confirmed, pending, pending_until: until, allowed, obstacle }) => (
        <>
          {facts({
            [t('Can reset a forgotten password')]: obstacle ? <Obstacle reason={obstacle} /> : t('Yes'),
            [t('Recovery address')]: confirmed,
            [t('Not confirmed')]:
              pending && t('{address}; its link works until {time}', { address: pending, time: dateTime(until) }),
          })}
          <div class="buttons">
            {allowed && address !== user.address && (
              <Action
                label={t('Set recovery address')}
                title={t('Set the recovery address of {address}', { address })}
                text={t('Whoever reads its mail can reset the password. Make sure that it is the owner who asks.')}
                fields={[{ name: 'recovery_address', label: t('Address at another provider') }, REASON]}
                action={t('Send link')}
                run={(values) => change('PUT', at, values, { done: t('Saved the address.') })}
              />
            )}
            {(confirmed || pending) && (
              <Action
                label={t('Remove recovery address')}
                title={t('Remove the recovery address of {address}?', { address })}
                text={t('Links that were sent there stop working.')}
                run={(values) => change('DELETE', at, values)}
              />
            )}
          </div>
        </>
      ))}
    </Section>
  );
}
