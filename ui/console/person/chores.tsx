// What happens to an account now and then: lost mail, a suspension, a leaver, a break-in, its deletion.
import { WITHIN } from '../../account/mail';
import { Action, change, REASON } from '../../shared/action';
import { get, type Row } from '../../shared/api';
import { ask } from '../../shared/dialog';
import type { Field, Texts } from '../../shared/form';
import { capital, count, sentence } from '../../shared/format';
import { Copyable, Item, Section } from '../../shared/parts';
import { deleteSelected } from '../list';
import { exportAccount } from '../mail-access';
import { Restore } from '../restore';
import { type Account, pathOf } from './account';

const SUSPEND: Field[] = [{ name: 'refuse_mail', label: 'Also refuse new mail', type: 'checkbox' }, REASON];

const LEAVE: Field[] = [
  { name: 'forward', label: 'Forward new mail to', isOptional: true },
  { name: 'no_copy', label: 'Keep no copy of it', type: 'checkbox', when: (values) => values.forward },
  { name: 'reply', label: 'Answer new mail with', type: 'lines', isOptional: true },
  {
    name: 'hand_to',
    label: 'Hand the mailbox to',
    isOptional: true,
    hint: 'An account or a group, which finds it under Other Users.',
  },
  REASON,
];

const Opening = ({ kind, what, by_hand: command }: Row<'account_exposure'>) => (
  <Item
    title={`${capital(kind)}: ${what}`}
    detail={
      command && (
        <>
          This stays, so ask the owner whether it is theirs. To end it: <code>{command}</code>
        </>
      )
    }
  />
);

/** Shows what is found before it is ended. */
async function secure(address: string): Promise<void> {
  const at = pathOf(address);
  const found = await get<'account_exposure'>(`${at}/exposure?limit=1000`);

  async function submit(values: Texts): Promise<void> {
    const { link, notes } = await change<'account_secure'>('POST', `${at}/secure`, values);
    ask({
      title: `${address} is secured`,
      text: notes.map(sentence).join(' '),
      body: link && <Copyable text={link} what="link" />,
    });
  }

  ask({
    title: `Secure ${address}?`,
    text: 'Its password, sessions, tokens, app passwords, recovery address, forwarding and script end, and its queued mail is held. You get a link for a new password.',
    body: (
      <ul class="items">
        {found.items.map((opening) => (
          <Opening {...opening} />
        ))}
      </ul>
    ),
    fields: [REASON],
    action: 'Secure',
    isDangerous: true,
    submit,
  });
}

function leave(address: string, values: Texts): Promise<unknown> {
  const effects = [`${address} is locked.`];
  if (values.forward) effects.push(`New mail goes to ${values.forward}.`);
  if (values.reply?.trim()) effects.push('Senders get your answer.');
  if (values.hand_to) effects.push(`${values.hand_to} can use the mailbox.`);

  return change('POST', `${pathOf(address)}/leave`, values, { done: effects.join(' ') });
}

export function Chores({ address, suspended, messages }: Account) {
  const at = pathOf(address);
  return (
    <Section title="When something happens">
      <div class="buttons">
        <Action
          scope="passwords:write"
          label="Bring back mail"
          title={`Bring back deleted mail of ${address}`}
          fields={[WITHIN, REASON]}
          text="The messages return to the folders from which they were deleted."
          run={(values) => change('POST', `${at}/undelete-messages`, values)}
        />
        <Restore address={address} />
        <Action
          scope="accounts:write"
          label="Has left"
          action="Lock the account"
          title={`${address} has left`}
          fields={LEAVE}
          text="The account is locked and leaves its groups. Its mail is kept."
          run={(values) => leave(address, values)}
        />
        <Action scope="passwords:write" label="Was broken into…" run={() => secure(address)} />
        <Action
          scope="accounts:write"
          label="Export"
          title={`Export all data of ${address}`}
          text="You get a ZIP file. The owner can see that you did this."
          run={(values) => exportAccount({ ...values, account: address })}
        />
        {suspended ? (
          <Action scope="passwords:write" label="Resume" run={() => change('POST', `${at}/resume`)} />
        ) : (
          <Action
            scope="passwords:write"
            label="Suspend"
            title={`Suspend ${address}?`}
            text="Nobody can log in to it until it is resumed. Its mail is kept."
            fields={SUSPEND}
            run={(values) => change('POST', `${at}/suspend`, values)}
          />
        )}
        <Action
          scope="accounts:write"
          kind="danger"
          label="Delete"
          title={`Delete ${address}?`}
          text={`The account and all its messages (${count(messages)}) are deleted. Its address is free at once. Usually it can be brought back for 30 days.`}
          run={(values) => deleteSelected(at, values)}
        />
      </div>
    </Section>
  );
}
