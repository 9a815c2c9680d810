// Who is logged in, and what they may do. Hiding a button is a courtesy: the server checks every request.
import { API, path, problemOf, request, unreachable } from './api';
import type { Proof } from './proof';
import { redraw } from './redraw';
import { slotValue } from './slot';

export interface User {
  id: string;
  name: string;
  /** Null after a login with a link or an identity provider. */
  address: string | null;
  role: string;
  scopes: string[];
  tenant: string | null;
  domains: string[];
  hostname: string;
  totp: boolean;
  /** Whether the organisation forbids turning the second factor off. */
  totp_required?: boolean;
  /** By when the user must set one up. */
  totp_deadline?: string | null;
  /** Whether that time has come, so that the session can do nothing else. */
  totp_overdue?: boolean;
  /** Whether the session outlasts the browser. */
  remembered: boolean;
  /** The administrative role that the session has lost with time, and gets back with a proof. */
  lapsed_role: string | null;
  /** The ways in which this session can give a proof. */
  proofs: Proof[];
  /** Until when the last proof holds. The login is not counted. */
  proved_until: string | null;
}

const LEVELS = ['account', 'domain', 'tenant', 'server'] as const;
export type Level = (typeof LEVELS)[number];

const NOBODY: User = {
  id: '',
  name: '',
  address: null,
  role: '',
  scopes: [],
  tenant: null,
  domains: [],
  hostname: '',
  totp: false,
  remembered: false,
  lapsed_role: null,
  proofs: [],
  proved_until: null,
};

export let user = NOBODY;

/** Whether a session has ended while this page was open. */
export let hasEnded = false;

/** The address of the last user of this page, for the login after the end of a session. */
export let lastAddress: string | undefined;

export const isLoggedIn = (): boolean => user !== NOBODY;

/** A page keeps the rights that it was drawn with while the role has lapsed, so that its forms keep what was typed. */
function withKeptRights(next: User): User {
  if (!next.lapsed_role || next.id !== user.id) return next;

  const { role, scopes, tenant, domains } = user;
  return { ...next, role, scopes, tenant, domains };
}

/** The window gets the event `new-session` for the first session of the page, and for each that replaces it. */
export function setUser(next: User | null): void {
  const isNewSession = next !== null && next.id !== user.id;
  hasEnded = !next && (hasEnded || isLoggedIn());
  if (next) lastAddress = next.address ?? undefined;
  user = next ? withKeptRights(next) : NOBODY;

  if (isNewSession) dispatchEvent(new Event('new-session'));
  redraw();
}

/** The last request that may have replaced the cookie. */
let renewal: Promise<unknown> = Promise.resolve();

export const whenRenewed = (): Promise<unknown> => renewal;

export async function readUser(): Promise<void> {
  const awaited = renewal;
  await awaited;

  const current = await request<User | null>('GET', '/session?optional=true');
  if (renewal === awaited) setUser(current);
}

/** Awaits a request that replaces the session. The old one ends before the new cookie arrives, which must not look like a logout. */
export async function renewSession<T>(change: Promise<T>): Promise<T> {
  renewal = Promise.allSettled([change]);
  const answer = await change;
  await readUser();
  return answer;
}

async function endSessions(query: string): Promise<void> {
  const response = await fetch(`${API}/session${query}`, { method: 'DELETE' }).catch(() =>
    Promise.reject(unreachable()),
  );
  if (!response.ok) throw await problemOf(response);
}

export const endOwnSession = (): Promise<void> => endSessions(`?slot=${slotValue()}`);

/** Those of all slots. The answer also makes the browser remove what it has stored. */
export const endAllSessions = (): Promise<void> => endSessions('');

/** Logs out of all accounts. `next` is the page that then shows its login. */
export async function logOut(next: string): Promise<void> {
  const ended = endAllSessions();

  // The page is about to be loaded again, and should not report the end of the session before that.
  renewal = new Promise((resolve) => void ended.catch(resolve));
  await ended;
  location.assign(next);
}

function reach(): Level {
  if (user.role === 'operator') return 'server';
  if (user.role === 'owner') return 'account';
  return user.domains.length ? 'domain' : 'tenant';
}

/** Whether the user has a scope, for at least so much of the server. */
export const can = (scope?: string, level: Level = 'account'): boolean =>
  (!scope || user.scopes.includes(scope)) && LEVELS.indexOf(reach()) >= LEVELS.indexOf(level);

/** A path of the API in the user's own account. */
export const ofUser = (rest = ''): string => path`/accounts/${user.address ?? ''}` + rest;
