// No session can read the mail of others. What needs that makes a token for one request, which the audit log records.
import { type Changed, confirmation } from '../shared/action';
import { type Answer, API, type Operation, path, problemOf, request, withQuery } from '../shared/api';
import type { Texts } from '../shared/form';
import { refresh } from '../shared/live';
import { saveAs } from '../shared/parts';
import { toast } from '../shared/toast';

/** Imports and downloads stop with their token, and an import may take 12 hours. */
export const LONG_TRANSFER = '12h';

/** The token has the role of the user, because that of a suspended account would be refused. */
interface Grant {
  name: string;
  scope: string[];
  expires?: string;
}

/** Requests an address below `API`, and deletes the token again. `tenant` is the path below which the token is made. */
async function withToken(address: string, options: RequestInit, grant: Grant, tenant = ''): Promise<Blob> {
  const { id, token } = await request<Required<Answer<'token_add'>>>('POST', `${tenant}/tokens`, {
    expires: '1h',
    ...grant,
  });

  try {
    const headers = { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json' };
    const response = await fetch(API + address, { ...options, headers, credentials: 'omit' });
    if (!response.ok) throw await problemOf(response);
    return await response.blob();
  } finally {
    await request('DELETE', tenant + path`/tokens/${id}`);
    refresh();
  }
}

/** The purpose becomes the name of the token, which the owner sees in the history of the account. */
export async function readWithToken<K extends Operation>(address: string, purpose: string): Promise<Answer<K>> {
  const answer = await withToken(address, {}, { name: purpose, scope: ['mail:read'] });
  return JSON.parse(await answer.text()) as Answer<K>;
}

/** Like `change`, but without Undo, for which the session lacks the rights. */
export async function changeWithToken<K extends Operation = 'undo'>(
  method: string,
  address: string,
  values: object = {},
  expires = '1h',
): Promise<Required<Answer<K>>> {
  const { reason, ...body } = values as { reason?: string };

  // What can forward mail needs all three scopes.
  const grant = { name: 'console', scope: ['mail:read', 'mail:write', 'mail:send'], expires };
  const content = await withToken(withQuery(address, { reason }), { method, body: JSON.stringify(body) }, grant);

  const answer = JSON.parse(await content.text()) as Changed;
  toast(confirmation(answer));
  return answer as Required<Answer<K>>;
}

export async function exportAccount({ account, reason }: Texts, tenant = ''): Promise<void> {
  const address = withQuery(path`/accounts/${account}/export.zip`, { reason });
  const grant = { name: 'export', scope: ['mail:read', 'accounts:read'], expires: LONG_TRANSFER };
  const archive = await withToken(address, {}, grant, tenant);
  saveAs(archive, `${account}.zip`);
}
