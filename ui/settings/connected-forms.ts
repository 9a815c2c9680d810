// The forms for a connected account.
import type { Row } from '../shared/api';
import type { Field, Values } from '../shared/form';
import { t } from '../shared/language';
import { serverOf } from '../shared/providers';

export type Source = Row<'fetch_list'>;

const PASSWORD: Field = {
  name: 'password',
  label: t('Password at the other provider'),
  type: 'password',
  hint: t('It is stored encrypted. Gmail, iCloud and others need an app password.'),
  // Browsers would fill in the password of the account here, which would then go to the provider.
  attributes: { autocomplete: 'new-password' },
};
const HOST: Field = { name: 'host', label: t('Incoming server'), attributes: { dir: 'ltr' } };
const USER: Field = { name: 'user', label: t('User name at the other provider'), attributes: { dir: 'ltr' } };

function deletionField(value = 'never'): Field {
  const options = [
    ['never', t('Never')],
    ['14d', t('14 days after fetching')],
    ['0s', t('Right after fetching')],
  ];
  // The shell can set any time.
  if (!options.some(([time]) => time === value)) options.push([value, value]);
  return { name: 'delete_after', label: t('Delete mail at the other provider'), options, value };
}

function sendingFields(maySend: boolean, source?: Source): Field[] {
  const hasServer = Boolean(source?.send_through);
  const sends: Field = { name: 'sends', label: t('Also send from this address'), type: 'checkbox', value: hasServer };
  // While sending is turned off, an outgoing server can only be kept or removed.
  if (!maySend) return hasServer ? [sends] : [];

  return [
    sends,
    {
      name: 'send_through',
      label: t('Outgoing server'),
      value: source?.send_through ?? serverOf(source?.source ?? '', 'smtp'),
      attributes: { dir: 'ltr' },
      when: ({ sends }) => sends,
    },
  ];
}

function suggestedServers({ source = '', protocol }: Values): Values {
  return {
    host: serverOf(String(source), protocol === 'pop3' ? 'pop' : 'imap'),
    send_through: serverOf(String(source), 'smtp'),
  };
}

/** New suggestions for the servers that the user has not edited. */
function followServers(before: Values, changes: Values): Values {
  const old = suggestedServers(before);
  const next = Object.entries(suggestedServers({ ...before, ...changes }));
  return Object.fromEntries(next.filter(([name]) => (before[name] ?? '') === old[name]));
}

export const addFields = (maySend: boolean): Field[] => [
  {
    name: 'source',
    label: t('Address at the other provider'),
    type: 'email',
    also: (source, before) => followServers(before, { source }),
  },
  PASSWORD,
  {
    name: 'protocol',
    label: t('Account type'),
    options: Object.entries({ imap: 'IMAP', pop3: 'POP3' }),
    also: (protocol, before) => followServers(before, { protocol }),
    isHalf: true,
  },
  { ...HOST, isHalf: true },
  { ...USER, isOptional: true },
  deletionField(),
  ...sendingFields(maySend),
];

export function editFields(source: Source, maySend: boolean): Field[] {
  const isWrong = source.state === 'wrong-password';
  return [
    isWrong
      ? PASSWORD
      : { ...PASSWORD, isOptional: true, hint: t('Enter it again if you change a server or the user name.') },
    { ...HOST, value: source.host },
    { ...USER, value: source.user },
    deletionField(source.delete_after ?? undefined),
    ...sendingFields(maySend, source),
  ];
}

/** The request for the values of either form. */
export function requestOf({ protocol, sends, ...request }: Values): Values {
  if (protocol === 'pop3') request.pop3 = true;
  if (!sends) request.send_through = 'none';
  return request;
}
