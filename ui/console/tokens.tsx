// Tokens for programs that use the API.
import { EXPIRY, MAIL_SCOPES } from '../account/credentials';
import { restrictionWords } from '../account/restriction-words';
import { Action, change } from '../shared/action';
import { API, invalid, path, type Row } from '../shared/api';
import { showSecret } from '../shared/dialog';
import type { Field } from '../shared/form';
import { dateTime, day, shortTime, userName } from '../shared/format';
import { t } from '../shared/language';
import { useList } from '../shared/live';
import { badge, Empty, facts, Panel } from '../shared/parts';
import { user } from '../shared/session';
import type { Columns } from '../shared/table';
import { amount, deleteSelected, ListPage, type Selected, tenantColumn } from './list';
import { rich } from './rich';
import { isOperator, roleOptions, ROLES } from './roles';

type Token = Row<'token_list'>;

const TENANT_ROLES = ['tenant-admin', 'help-desk', 'auditor'];

function expiryOf({ valid, expires }: Token) {
  if (!valid) return badge(t('Not valid'), 'warning');
  return expires ? day(expires) : t('Never');
}

function roleOf({ role, restriction }: Token): string {
  if (!restriction) return ROLES[role];
  return restriction.mcp.length ? t('AI assistant') : t('{role}, restricted', { role: ROLES[role] });
}

const COLUMNS: Columns<Token> = [
  { name: t('Name'), cell: (row) => row.name },
  { name: t('Role'), width: 220, cell: roleOf },
  { name: t('Last used'), width: 130, cell: (row) => shortTime(row.last_used) || t('Never') },
  { name: t('Expires'), width: 130, isEssential: true, cell: expiryOf },
];

async function add({ hasScopes, ...values }: { hasScopes?: boolean; scope?: string[] }): Promise<void> {
  if (hasScopes && !values.scope?.length) throw invalid('scope', t('Choose at least one scope.'));

  const { token } = await change<'token_add'>('POST', '/tokens', values);
  showSecret(t('New token'), t('Programs send it in the header “Authorization: Bearer”.'), token);
}

function Add({ kind }: { kind?: string }) {
  const scopes = [...new Set([...user.scopes, ...MAIL_SCOPES])].map((scope) => [scope, scope]);
  const fields: Field[] = [
    { name: 'name', label: t('Name'), hint: t('The program that will use it.') },
    { name: 'role', label: t('Role'), options: roleOptions(), value: user.role },
    {
      name: 'tenant',
      label: t('Tenant'),
      when: (values) => isOperator() && TENANT_ROLES.some((role) => role === values.role),
    },
    {
      name: 'domain',
      label: t('Domains'),
      type: 'words',
      value: user.domains.join(' '),
      when: ({ role }) => role === 'domain-admin',
    },
    { name: 'account', label: t('Account'), value: user.address, when: ({ role }) => role === 'owner' },
    { ...EXPIRY, value: '90d' },
    {
      name: 'network',
      label: t('Only from these networks'),
      type: 'words',
      isOptional: true,
      attributes: { placeholder: '192.0.2.0/24' },
    },
    { name: 'hasScopes', label: t('Choose its scopes; this is needed for access to mail'), type: 'checkbox' },
    { name: 'scope', label: t('Scopes'), type: 'several', options: scopes, when: ({ hasScopes }) => hasScopes },
  ];
  return (
    <Action
      scope="tokens:write"
      kind={kind}
      label={t('Add token')}
      title={t('Add a token')}
      fields={fields}
      run={add}
    />
  );
}

function Details({ id, row }: Selected<Token>) {
  if (!row) return null;

  return (
    <Panel title={row.name}>
      {facts({
        [t('Role')]: roleOf(row),
        [t('Tenant')]: row.tenant,
        [t('Domains')]: row.domains.join(', '),
        [t('Account')]: row.account,
        [t('Access')]: row.restriction && restrictionWords(row.restriction, row.account),
        [t('Networks')]: row.networks.join(', ') || t('All'),
        [t('Made by')]: userName(row.made_by),
        [t('Created')]: dateTime(row.created),
        [t('Expires')]: dateTime(row.expires) || t('Never'),
        [t('Last used')]: dateTime(row.last_used) || t('Never'),
        [t('Scopes')]: row.scopes.join(', '),
      })}
      <div class="buttons">
        <Action
          scope="tokens:write"
          kind="danger"
          label={t('Delete')}
          title={t('Delete “{name}”?', { name: row.name })}
          text={t('Programs that use it are refused at once. This cannot be undone.')}
          run={(values) => deleteSelected(path`/tokens/${id}`, values)}
        />
      </div>
    </Panel>
  );
}

export default function Tokens() {
  const list = useList<'token_list'>('/tokens');
  const empty = (
    <Empty title={t('No tokens yet')}>
      <p>{rich(t('With a token, a script can use the {api}.'), { api: <a href={`${API}/docs`}>{t('API')}</a> })}</p>
      <Add />
    </Empty>
  );

  return (
    <ListPage
      title={t('Tokens')}
      summary={
        list.data &&
        t(
          '{more, select, 1 {More than {count, number} tokens for programs that use the API.} other {{count, plural, =0 {No tokens for programs that use the API.} one {# token for programs that use the API.} other {# tokens for programs that use the API.}}}}',
          amount(list),
        )
      }
      tools={<Add kind="primary" />}
      line="token list"
      list={list}
      columns={[...COLUMNS, tenantColumn(list)]}
      idOf={(row) => row.id}
      details={Details}
      empty={empty}
    />
  );
}
