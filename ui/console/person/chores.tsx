// What happens to an account now and then: lost mail, a suspension, a leaver, a break-in, its deletion.
import { WITHIN } from '../../account/mail';
import { Action, change, REASON } from '../../shared/action';
import { get, type Row } from '../../shared/api';
import { ask } from '../../shared/dialog';
import { english } from '../../shared/english';
import type { Field, Texts } from '../../shared/form';
import { sentence } from '../../shared/format';
import { t } from '../../shared/language';
import { Copyable, Item, Section } from '../../shared/parts';
import { deleteSelected } from '../list';
import { exportAccount } from '../mail-access';
import { Restore } from '../restore';
import { rich } from '../rich';
import { openingName } from '../words';
import { type Account, pathOf } from './account';

const SUSPEND: Field[] = [{ name: 'refuse_mail', label: t('Also refuse new mail'), type: 'checkbox' }, REASON];

const LEAVE: Field[] = [
  { name: 'forward', label: t('Forward new mail to'), isOptional: true },
  { name: 'no_copy', label: t('Keep no copy of it'), type: 'checkbox', when: (values) => values.forward },
  { name: 'reply', label: t('Answer new mail with'), type: 'lines', isOptional: true },
  {
    name: 'hand_to',
    label: t('Hand the mailbox to'),
    isOptional: true,
    hint: t('An account or a group, which finds it under Other Users.'),
  },
  REASON,
];

const Opening = ({ kind, what, by_hand: command }: Row<'account_exposure'>) => (
  <Item
    title={
      <>
        {openingName(kind)}: {english(what)}
      </>
    }
    detail={
      command &&
      rich(t('This stays, so ask the owner whether it is theirs. To end it: {command}'), {
        command: <code>{command}</code>,
      })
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
      title: t('{address} is secured', { address }),
      text: english(notes.map(sentence).join(' ')),
      body: link && <Copyable text={link} what={t('link')} />,
    });
  }

  ask({
    title: t('Secure {address}?', { address }),
    text: t(
      'Its password, sessions, tokens, app passwords, recovery address, forwarding and script end, and its queued mail is held. You get a link for a new password.',
    ),
    body: (
      <ul class="items">
        {found.items.map((opening) => (
          <Opening {...opening} />
        ))}
      </ul>
    ),
    fields: [REASON],
    action: t('Secure'),
    isDangerous: true,
    submit,
  });
}

function leave(address: string, values: Texts): Promise<unknown> {
  const effects = [t('{address} is locked.', { address })];
  if (values.forward) effects.push(t('New mail goes to {address}.', { address: values.forward }));
  if (values.reply?.trim()) effects.push(t('Senders get your answer.'));
  if (values.hand_to) effects.push(t('{address} can use the mailbox.', { address: values.hand_to }));

  return change('POST', `${pathOf(address)}/leave`, values, { done: effects.join(' ') });
}

export function Chores({ address, suspended, messages }: Account) {
  const at = pathOf(address);
  return (
    <Section title={t('Account actions')}>
      <div class="buttons">
        <Action
          scope="passwords:write"
          label={t('Bring back mail')}
          title={t('Bring back deleted mail of {address}', { address })}
          fields={[WITHIN, REASON]}
          text={t('The messages return to the folders from which they were deleted.')}
          run={(values) => change('POST', `${at}/undelete-messages`, values)}
        />
        <Restore address={address} />
        <Action
          scope="accounts:write"
          label={t('Offboard')}
          action={t('Lock the account')}
          title={t('Offboard {address}', { address })}
          fields={LEAVE}
          text={t('For a person who has left. The account is locked and leaves its groups. Its mail is kept.')}
          run={(values) => leave(address, values)}
        />
        <Action scope="passwords:write" label={t('Secure after a break-in…')} run={() => secure(address)} />
        <Action
          scope="accounts:write"
          label={t('Export')}
          title={t('Export all data of {address}', { address })}
          text={t('You get a ZIP file. The owner can see that you did this.')}
          run={(values) => exportAccount({ ...values, account: address })}
        />
        {suspended ? (
          <Action
            scope="passwords:write"
            label={t('Resume|after a suspension')}
            run={() => change('POST', `${at}/resume`)}
          />
        ) : (
          <Action
            scope="passwords:write"
            label={t('Suspend')}
            title={t('Suspend {address}?', { address })}
            text={t('Nobody can log in to it until it is resumed. Its mail is kept.')}
            fields={SUSPEND}
            run={(values) => change('POST', `${at}/suspend`, values)}
          />
        )}
        <Action
          scope="accounts:write"
          kind="danger"
          label={t('Delete')}
          title={t('Delete {address}?', { address })}
          text={t(
            'The account and all its messages ({messages, number}) are deleted. Its address is free at once. Usually it can be brought back for 30 days.',
            { messages },
          )}
          run={(values) => deleteSelected(at, values)}
        />
      </div>
    </Section>
  );
}
