// What takes several steps on an account: invitations, leavers, break-ins and shared mail.
import { WITHIN } from '../account/mail';
import { Action, change, REASON } from '../shared/action';
import { get, path, type Row } from '../shared/api';
import { ask, showSecret } from '../shared/dialog';
import type { Field, Texts } from '../shared/form';
import { capital, day, sentence } from '../shared/format';
import { useList } from '../shared/live';
import { Copyable, Item, items, Section } from '../shared/parts';

const LEAVE: Field[] = [
  { name: 'forward', label: 'Forward new mail to', isOptional: true },
  { name: 'reply', label: 'Answer new mail with', type: 'lines', isOptional: true },
  {
    name: 'hand_to',
    label: 'Hand the mailbox to',
    isOptional: true,
    hint: 'An account or a group, which finds it under Other Users.',
  },
  REASON,
];

const SHARE: Field[] = [
  { name: 'with', label: 'With', hint: 'The address of an account or a group, or “anyone” in the organisation.' },
  {
    name: 'rights',
    label: 'Who may',
    options: [
      ['read', 'Read'],
      ['write', 'Read, change and delete'],
    ],
    value: 'read',
  },
  { name: 'folder', label: 'Only the folder', isOptional: true },
];

export async function invite(address: string): Promise<void> {
  const { link, expires } = await change<'account_invite'>('POST', path`/accounts/${address}/invitation`);
  showSecret(`Invitation for ${address}`, `With this link they choose a password, once, until ${day(expires)}.`, link);
}

const Opening = ({ kind, what, by_hand: command }: Row<'account_exposure'>) => (
  <Item
    title={`${capital(kind)}: ${what}`}
    detail={
      command && (
        <>
          Stays. If it is not the owner’s: <code>{command}</code>
        </>
      )
    }
  />
);

/** Shows what is found before it is ended. */
async function secure(address: string): Promise<void> {
  const at = path`/accounts/${address}`;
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
    text: 'Its password, sessions, tokens, app passwords, forwarding and script end, and its queued mail is held. You get a link for a new password.',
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

export function Chores({ address }: { address: string }) {
  const at = path`/accounts/${address}`;
  return (
    <Section title="When something happens">
      <div class="buttons">
        <Action scope="passwords:write" label="Make an invitation" run={() => invite(address)} />
        <Action
          scope="passwords:write"
          label="Bring back mail"
          title={`Bring back deleted mail of ${address}`}
          fields={[WITHIN, REASON]}
          text="The messages return to the folders from which they were deleted."
          run={(values) => change('POST', `${at}/undelete-messages`, values)}
        />
        <Action
          scope="accounts:write"
          label="Has left"
          action="Lock the account"
          title={`${address} has left`}
          fields={LEAVE}
          text="The account is locked and leaves its groups. Its mail is kept."
          run={(values) => change('POST', `${at}/leave`, values)}
        />
        <Action scope="passwords:write" label="Was broken into…" run={() => secure(address)} />
      </div>
    </Section>
  );
}

export function Shares({ address }: { address: string }) {
  const at = path`/accounts/${address}/shares`;
  const list = useList<'mailbox_rights'>(at);

  const add = (
    <Action
      scope="accounts:write"
      kind="bare"
      label="Share"
      title={`Share the mail of ${address}`}
      fields={SHARE}
      run={(values) => change('POST', at, values)}
    />
  );
  return (
    <Section title="Shared folders" action={add}>
      {items(list, 'None.', (row) => (
        <Item key={`${row.folder} ${row.with}`} title={row.folder} detail={`${row.with}: ${row.rights}`}>
          <Action
            scope="accounts:write"
            kind="bare"
            label="Remove"
            run={() => change('POST', at, { with: row.with, folder: row.folder, rights: 'none' })}
          />
        </Item>
      ))}
    </Section>
  );
}
