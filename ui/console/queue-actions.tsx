// What can be done with a message that waits, in the queue, in quarantine and on its trail.
import { Action, change } from '../shared/action';
import type { Texts } from '../shared/form';
import { select } from '../shared/route';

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
        label={isHeld ? 'Release' : 'Retry now'}
        run={run(isHeld ? 'release' : 'retry')}
      />
      {!isHeld && <Action scope="queue:write" label="Hold" run={run('hold')} />}
      {mayBounce && (
        <Action
          scope="queue:write"
          kind="danger"
          label="Bounce"
          title="Return this message to its sender?"
          run={run('bounce')}
          text="None of the recipients that still wait will get it, and the sender is told so. This cannot be undone."
        />
      )}
      <Action
        scope="queue:write"
        kind="danger"
        label="Delete"
        title="Delete this message?"
        run={run('delete')}
        text="None of the recipients that still wait will get it, and nobody is told. This cannot be undone."
      />
    </>
  );
}
