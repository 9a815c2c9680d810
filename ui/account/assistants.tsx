// The AI assistants that the user has connected. Each has a token that opens only the server's MCP endpoint.
import { Action } from '../shared/action';
import { withQuery } from '../shared/api';
import { ask, showSecret } from '../shared/dialog';
import type { Field } from '../shared/form';
import { t } from '../shared/language';
import { useData } from '../shared/live';
import { Copyable, Failure, items, type Loading, Notice, Section } from '../shared/parts';
import { ofUser, user } from '../shared/session';
import { ReadsButton, readsPath } from './assistant-reads';
import { EXPIRY } from './credentials';
import { folderField, requireFolders } from './restriction-form';
import { addOwnToken, type Token, TokenItem } from './tokens';

const NAME: Field = { name: 'name', label: t('Name'), hint: t('Drafts that it writes are marked with this name.') };

/** The scopes that a token can have besides `read`. */
const ABILITIES: Field = {
  name: 'mcp',
  label: t('What else it may do'),
  type: 'several',
  value: ['draft'],
  options: [
    ['draft', t('Write drafts, which only you can send')],
    ['organize', t('Mark and move mail in these folders')],
    ['calendar', t('Read your calendars and add events')],
    ['contacts', t('Read your contacts')],
  ],
};

interface Choice {
  name: string;
  folder?: string[];
  mcp: string[];
  expires?: string;
}

const LeakWarning = () => (
  <Notice level="warning">
    <p>
      <b>{t('An assistant can leak whatever it may read.')}</b>{' '}
      {t(
        'A message can trick it into passing your mail on, including links that reset your passwords at other sites. Such links usually arrive in the inbox. Choose as few folders as you can.',
      )}
    </p>
  </Notice>
);

function showConfiguration(token: string): void {
  const url = `${location.origin}/mcp`;
  const server = { type: 'http', url, headers: { Authorization: `Bearer ${token}` } };

  showSecret(
    t('Connect an assistant'),
    t('Paste this into the configuration of your assistant.'),
    JSON.stringify({ mcpServers: { mail: server } }, null, 2),
    <>
      <p class="secondary">{t('If it asks for an address and a token instead, enter these:')}</p>
      <Copyable text={url} what={t('Address')} />
      <Copyable text={token} what={t('Token')} />
    </>,
  );
}

async function connect({ name, folder, mcp, expires }: Choice): Promise<void> {
  const token = await addOwnToken(name, { mcp: ['read', ...mcp], folder: requireFolders(folder), expires });
  showConfiguration(token);
}

async function openForm(): Promise<void> {
  const folders = { ...(await folderField(user.address ?? '')), label: t('Folders that it may read') };
  ask({
    title: t('Connect an assistant'),
    text: t('It must accept a token. Assistants that only connect through a login page do not work yet.'),
    body: <LeakWarning />,
    fields: [NAME, folders, ABILITIES, EXPIRY],
    action: t('Connect'),
    submit: connect,
  });
}

export function Assistants({ list }: { list: Loading<Token[]> }) {
  const status = useData<'assistant_status'>(ofUser('/assistant-status'));
  const isOn = status.data?.state === 'on';
  const lastRead = useData<'assistant_reads'>(withQuery(readsPath(), { limit: 1 }));
  const hasReads = Boolean(lastRead.data?.items.length);
  const error = status.error ?? lastRead.error;

  // While assistants are turned off, those that exist can still be removed, and what they have read can be seen.
  if (!isOn && !list.data?.length && !hasReads && !error) return null;

  const none = isOn
    ? t('An assistant can read the folders that you choose, and write drafts. It cannot send or delete mail.')
    : t('None.');
  return (
    <Section
      title={t('AI assistants')}
      action={isOn && <Action kind="bare" label={`${t('Connect an assistant')}…`} run={openForm} />}
    >
      <Failure error={error} />
      {status.data && !isOn && (
        <p class="secondary">{t('Your administrator has turned off assistants, so none can connect.')}</p>
      )}
      {items(list, none, (token) => (
        <TokenItem key={token.id} token={token}>
          <ReadsButton token={token} />
        </TokenItem>
      ))}
      {hasReads && (
        <div class="buttons">
          <ReadsButton />
        </div>
      )}
    </Section>
  );
}
