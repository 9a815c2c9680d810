// The address from which a person resets a forgotten password.
import { Action, change, REASON } from '../../shared/action';
import { dateTime } from '../../shared/format';
import { useData } from '../../shared/live';
import { facts, loaded, Section } from '../../shared/parts';
import { can, user } from '../../shared/session';
import { pathOf } from './account';

export function Recovery({ address }: { address: string }) {
  const at = `${pathOf(address)}/recovery`;
  const recovery = useData<'account_recovery_show'>(can('passwords:write') && at);
  if (!can('passwords:write')) return null;

  return (
    <Section title="Recovery">
      {loaded(recovery, ({ recovery_address: confirmed, pending, pending_until: until, allowed, obstacle }) => (
        <>
          {facts({
            'Can reset alone': obstacle ? `No: ${obstacle}` : 'Yes',
            'Recovery address': confirmed,
            'Not confirmed': pending && `${pending}; its link works until ${dateTime(until)}`,
          })}
          <div class="buttons">
            {allowed && address !== user.address && (
              <Action
                label="Set recovery address"
                title={`Set the recovery address of ${address}`}
                text="Whoever reads its mail can reset the password. Make sure that it is the owner who asks."
                fields={[{ name: 'recovery_address', label: 'Address at another provider' }, REASON]}
                action="Send link"
                run={(values) => change('PUT', at, values, { done: 'Saved the address' })}
              />
            )}
            {(confirmed || pending) && (
              <Action
                label="Remove recovery address"
                title={`Remove the recovery address of ${address}?`}
                text="Links that were sent there stop working."
                run={(values) => change('DELETE', at, values)}
              />
            )}
          </div>
        </>
      ))}
    </Section>
  );
}
