// The worker's requests. They do not keep the session alive.
import type { Session } from '../jmap/types';
import { inSlot } from './slot';

const MAIL = 'urn:ietf:params:jmap:mail';

async function send<T>(address: string, options?: RequestInit): Promise<T | null> {
  const headers = { 'Content-Type': 'application/json', 'X-Background': '1' };
  const response = await fetch(inSlot(address), { headers, ...options }).catch(() => null);
  return response?.ok ? response.json() : null;
}

/** Null if the session has ended or the server is away. */
export const readSession = (): Promise<Session | null> => send('/jmap/session');

/** The names and results of method calls; none if the session has ended or the server is away. */
export async function request<T>(session: Session, calls: [string, object][]): Promise<[string, T][]> {
  const methodCalls = calls.map((call, index) => [...call, String(index)]);
  const body = JSON.stringify({ using: ['urn:ietf:params:jmap:core', MAIL], methodCalls });
  const answer = await send<{ methodResponses: [string, T][] }>(new URL(session.apiUrl, location.href).pathname, {
    method: 'POST',
    body,
  });
  return answer?.methodResponses ?? [];
}

/** The results of method calls in the user's own account; none if the session has ended or the server is away. */
export async function jmap<T>(callsFor: (accountId: string) => [string, object][]): Promise<T[]> {
  const session = await readSession();
  if (!session) return [];

  const responses = await request<T>(session, callsFor(session.primaryAccounts[MAIL]));
  return responses.map(([, result]) => result);
}
