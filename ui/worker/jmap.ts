// The worker's requests. They do not keep the session alive.
import type { Session } from '../jmap/types';
import { inSlot } from './slot';

const MAIL = 'urn:ietf:params:jmap:mail';
const USING = ['urn:ietf:params:jmap:core', MAIL, 'urn:angarium:jmap:webmail'];

/** A push must end in a notification before the browser stops the worker, also if the server does not answer. */
const REQUEST_MS = 10_000;

async function send<T>(address: string, options?: RequestInit): Promise<T | null> {
  const headers = { 'Content-Type': 'application/json', 'X-Background': '1' };
  const signal = AbortSignal.timeout(REQUEST_MS);
  const response = await fetch(inSlot(address), { headers, signal, ...options }).catch(() => null);
  return response?.ok ? response.json().catch(() => null) : null;
}

/** Null if the session has ended or the server is away. */
export const readSession = (): Promise<Session | null> => send('/jmap/session');

/** The names and results of method calls; none if the session has ended or the server is away. */
export async function request<T>(session: Session, calls: [string, object][]): Promise<[string, T][]> {
  const methodCalls = calls.map((call, index) => [...call, String(index)]);
  const body = JSON.stringify({ using: USING, methodCalls });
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
