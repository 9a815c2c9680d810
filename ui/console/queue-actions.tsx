// What can be done with a message that waits, in the queue, in quarantine and on its trail.
import { Action, change, REASON } from '../shared/action';
import { type Answer, request } from '../shared/api';
import { ask } from '../shared/dialog';
import type { Field, Texts } from '../shared/form';
import { t } from '../shared/language';
import { select } from '../shared/route';
import { isOperator } from './roles';
import { serverPlan } from './server-text';

interface QueueActionsProps {
  message: string;
  isHeld: boolean;
  mayBounce?: boolean;
}

export function QueueActions({ message, isHeld, mayBounce = true }: QueueActionsProps) {
  const run =
    (verb: string) =>
    async (values: Texts): Promise<void> => {
      await change('POST', `/queue/${verb}`, { message: [message], ...values });
      if (verb !== 'hold') select(null);
    };

  return (
    <>
      <Action
        scope="queue:write"
        kind="primary"
        label={isHeld ? t('Release|held mail') : t('Retry now')}
        run={run(isHeld ? 'release' : 'retry')}
      />
      {!isHeld && <Action scope="queue:write" label={t('Hold')} run={run('hold')} />}
      {mayBounce && (
        <Action
          scope="queue:write"
          kind="danger"
          label={t('Bounce')}
          title={t('Return this message to its sender?')}
          run={run('bounce')}
          text={t(
            'None of the recipients that still wait will get it, and the sender is told so. This cannot be undone.',
          )}
        />
      )}
      <Action
        scope="queue:write"
        kind="danger"
        label={t('Delete')}
        title={t('Delete this message?')}
        run={run('delete')}
        text={t('None of the recipients that still wait will get it, and nobody is told. This cannot be undone.')}
      />
    </>
  );
}

const VERBS = {
  hold: t('Hold'),
  release: t('Release|held mail'),
  retry: t('Retry now'),
  reroute: t('Send through another server'),
  bounce: t('Return to the senders'),
  delete: t('Delete'),
};

/** Says how much mail matches before it is changed. */
async function confirmMany({ verb, ...filter }: Texts): Promise<void> {
  const address = `/queue/${verb}`;
  const { receipt } = await request<Answer<'queue_hold'>>('POST', `${address}?dry_run=true`, filter);
  if (!receipt) throw new Error(t('No mail in the queue matches.'));

  ask({
    title: t('Change this mail?'),
    text: serverPlan(receipt.what),
    fields: [REASON],
    action: t('Apply'),
    isDangerous: verb === 'bounce' || verb === 'delete',
    submit: (values) => change('POST', address, { ...filter, ...values }),
  });
}

export function ChangeMany({ recipient }: { recipient?: string }) {
  const hint = t('An address, or @ and a domain.');
  const fields: Field[] = [
    {
      name: 'verb',
      label: t('What to do'),
      options: Object.entries(VERBS).filter(([verb]) => verb !== 'reroute' || isOperator()),
    },
    {
      name: 'to',
      label: t('Send through'),
      hint: t('A mail server, or a domain with a route.'),
      when: ({ verb }) => verb === 'reroute',
    },
    { name: 'sender', label: t('Only from'), isOptional: true, hint },
    { name: 'recipient', label: t('Only to'), isOptional: true, hint, value: recipient },
    {
      name: 'older_than',
      label: t('Age'),
      options: [
        ['0s', t('Any')],
        ['1h', t('More than an hour')],
        ['1d', t('More than a day')],
      ],
    },
  ];
  return (
    <Action
      scope="queue:write"
      label={t('Change several')}
      title={t('Change several messages')}
      action={t('Continue')}
      fields={fields}
      run={confirmMany}
    />
  );
}
