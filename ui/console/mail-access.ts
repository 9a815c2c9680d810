// No session can read the mail of others. What needs that makes a token for one request, which the audit log records.
import { type Answer, API, path, problemOf, request } from '../shared/api';
import { refresh } from '../shared/live';

interface Grant {
  name: string;
  scope: string[];
  /** Without one the token has the role of the user. */
  account?: string;
}

/** Reads an address below `API`, and deletes the token again. `tenant` is the path below which the token is made. */
export async function readWithToken(address: string, grant: Grant, tenant = ''): Promise<Blob> {
  const { id, token } = await request<Required<Answer<'token_add'>>>('POST', `${tenant}/tokens`, {
    ...grant,
    expires: '1h',
  });

  try {
    const response = await fetch(API + address, { headers: { Authorization: `Bearer ${token}` }, credentials: 'omit' });
    if (!response.ok) throw await problemOf(response);
    return await response.blob();
  } finally {
    await request('DELETE', tenant + path`/tokens/${id}`);
    refresh();
  }
}
