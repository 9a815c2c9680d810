// The JMAP client (RFC 8620): the session, method calls, blobs, and whether the server can be reached.
import { failedWith, Problem, refusedWith, statusOf, unreachable, withProof } from '../shared/api';
import { t } from '../shared/language';
import { redraw } from '../shared/redraw';
import { whenRenewed } from '../shared/session';
import { authenticated, inSlot } from '../shared/slot';
import { refusalWords } from './refusal-words';
import type { Results, Session, SetError, SetResult } from './types';

export const MAIL = 'urn:ietf:params:jmap:mail';

const ANSWER_MS = 60_000;
const SESSION_MS = 8000;
const FIRST_RETRY_MS = 1000;
const LAST_RETRY_MS = 15_000;
const THROTTLED_TRIES = 3;

export interface Options {
  /** Such a request does not keep the session alive, and never asks the user for a proof. */
  isBackground?: boolean;
  signal?: AbortSignal;
}

/** A method error or a SetError. */
export class Refusal extends Problem {
  /** Those of the calls before the one that failed. */
  results: unknown[] = [];

  constructor(
    readonly reason: SetError,
    words = refusalWords(reason),
  ) {
    super({
      status: 400,
      detail: words,
      original: reason.description ?? undefined,
      field: reason.properties?.[0],
      proofs: reason.proofs,
    });
  }
}

export const isRefusal = (error: unknown, type: string): error is Refusal =>
  error instanceof Refusal && error.reason.type === type;

/** RFC 8620 §2. It is read before any page is shown. */
export let session: Session;

export let connection: 'online' | 'offline' | 'ended' = 'online';
export let isOnline = true;

/** Has the event `session` when one was read, and `online` when the server answers again. */
export const client = new EventTarget();

let retry = 0;
let retryMs = FIRST_RETRY_MS;

function become(next: typeof connection): void {
  clearTimeout(retry);
  if (next === 'offline') retry = setTimeout(reconnect, retryMs);
  retryMs = next === 'offline' ? Math.min(2 * retryMs, LAST_RETRY_MS) : FIRST_RETRY_MS;
  if (connection === next) return;

  connection = next;
  isOnline = next === 'online';
  if (isOnline) client.dispatchEvent(new Event('online'));
  redraw();
}

export async function whenOnline(): Promise<void> {
  if (!isOnline) await new Promise((resolve) => client.addEventListener('online', resolve, { once: true }));
}

/** Whether the same request may succeed later. */
export function isTemporary(error: unknown): boolean {
  const status = statusOf(error) ?? -1;
  return [0, 401, 429].includes(status) || status >= 500 || isRefusal(error, 'serverUnavailable');
}

/** Notes what a failure says about the connection. The statuses from 502 on are those of a proxy or of a server that is starting. */
function failure(status: number, body: unknown): Problem {
  if (status === 401) become('ended');
  else if ((!status || status >= 502) && connection !== 'ended') become('offline');

  const detail = (body as { detail?: string } | null)?.detail;
  if (detail) return refusedWith({ status, detail });
  return status ? failedWith(status) : unreachable();
}

/** RFC 6570, level 1. The page can talk only to its own origin, whichever name of the server the session gives. */
export const expand = (template: string, values: Record<string, string | number> = {}): string =>
  authenticated(
    template.replace(/^\w+:\/\/[^/]+/, '').replace(/\{(\w+)\}/g, (_, name: string) => encodeURIComponent(values[name])),
  );

async function send<T>(address: string, body: object | null, { isBackground, signal }: Options): Promise<T> {
  const headers = { ...(body && { 'Content-Type': 'application/json' }), ...(isBackground && { 'X-Background': '1' }) };

  for (let tries = 1; ; tries++) {
    const limit = AbortSignal.timeout(body ? ANSWER_MS : SESSION_MS);
    const options = {
      method: body ? 'POST' : 'GET',
      headers,
      body: body && JSON.stringify(body),
      signal: AbortSignal.any(signal ? [signal, limit] : [limit]),
    };
    const response = await fetch(address, options).catch(() => null);
    const answer: unknown = await response?.json().catch(() => null);
    signal?.throwIfAborted();
    if (response?.ok && answer) return answer as T;

    const status = response && !response.ok ? response.status : 0;
    // A new password replaces the session, and the new cookie may be on its way.
    if (status === 401 && tries === 1 && session) await whenRenewed();
    else if (status === 429 && tries < THROTTLED_TRIES)
      await new Promise((resolve) => setTimeout(resolve, FIRST_RETRY_MS));
    else throw failure(status, answer);
  }
}

const running = new Set<Promise<unknown>>();

/** Half of what the server allows at once, because the user may have other tabs and programs. */
async function inTurn<T>(run: () => Promise<T>): Promise<T> {
  while (running.size >= limit('maxConcurrentRequests') / 2) await Promise.race(running);

  const answer = run();
  const done: Promise<unknown> = Promise.allSettled([answer]).then(() => running.delete(done));
  running.add(done);
  return answer;
}

/** Uses a session, also one that was stored. */
export function adoptSession(next: Session): void {
  session = next;
  client.dispatchEvent(new Event('session'));
}

/** Of whoever is in the slot: this is how a page learns that another account has logged in. */
export async function readSession(options: Options = {}): Promise<void> {
  adoptSession(await send(inSlot('/jmap/session'), null, options));
  become('online');
}

/** Finds out whether the server answers. A failure shows in `connection`. */
export async function reconnect(): Promise<void> {
  try {
    await readSession({ isBackground: true });
  } catch {
    if (connection === 'offline') become('offline');
  }
}

export const limit = (name: keyof Session['capabilities']['urn:ietf:params:jmap:core']): number =>
  session.capabilities['urn:ietf:params:jmap:core'][name];

export const ownAccountId = (): string => session.primaryAccounts[MAIL];

/** A reference to the result of an earlier call of the request. RFC 8620 §3.7 */
export const ref = (index: number, name: string, path: string): object => ({ resultOf: String(index), name, path });

export type Method = keyof Results & string;
export type Call = readonly [Method, object];
export type ResultsOf<Calls extends readonly Call[]> = { -readonly [I in keyof Calls]: Results[Calls[I][0]] };

interface Responses {
  methodResponses: [string, unknown, string][];
  sessionState: string;
}

/** The result of each call, in the user's own account unless it names another. Throws the first method error. */
export async function request<const Calls extends readonly Call[]>(
  calls: Calls,
  options: Options = {},
): Promise<ResultsOf<Calls>> {
  if (connection === 'ended')
    throw new Problem({ status: 401, detail: t('Your session has ended. Log in to continue.') });

  const methodCalls = calls.map(([name, args], index) => {
    const accountId = (args as { accountId?: string }).accountId ?? ownAccountId();
    return [name, name.startsWith('PushSubscription') ? args : { ...args, accountId }, String(index)];
  });
  const body = { using: Object.keys(session.capabilities), methodCalls };
  const { methodResponses, sessionState } = await inTurn(() => send<Responses>(expand(session.apiUrl), body, options));
  if (sessionState !== session.state || !isOnline) void reconnect();

  const results: unknown[] = [];
  for (const [name, result, id] of methodResponses) {
    const isImplicit = Number(id) < results.length;
    if (isImplicit) continue;
    if (name === 'error') throw Object.assign(new Refusal(result as SetError), { results });
    results.push(result);
  }
  return results as ResultsOf<Calls>;
}

/** A sensitive method must be called with this, alone: repeating a request after a proof would repeat its other calls too. */
export async function call<M extends Method>(name: M, args: object = {}, options?: Options): Promise<Results[M]> {
  const sendCall = () => request([[name, args]], options);
  const [result] = await (options?.isBackground ? sendCall() : withProof(sendCall));
  return result as Results[M];
}

/** A /set that also throws if an object was refused. */
export async function set(type: string, args: object): Promise<{ created: Record<string, { id: string }> }> {
  const result: SetResult = await call(`${type}/set`, args);
  const [refused] = Object.values({ ...result.notCreated, ...result.notUpdated, ...result.notDestroyed });
  if (refused) throw new Refusal(refused);
  return { created: result.created ?? {} };
}

/** A name as one step of the path of a patch. RFC 6901 */
export const pointer = (name: string): string => name.replaceAll('~', '~0').replaceAll('/', '~1');

interface UploadOptions {
  accountId?: string;
  onProgress?: (share: number) => void;
  signal?: AbortSignal;
}

/** `fetch` reports no progress. */
export const upload = (
  blob: Blob,
  { accountId = ownAccountId(), onProgress, signal }: UploadOptions = {},
): Promise<{ blobId: string }> =>
  new Promise((resolve, reject) => {
    signal?.throwIfAborted();

    const exchange = new XMLHttpRequest();
    exchange.open('POST', expand(session.uploadUrl, { accountId }));
    exchange.setRequestHeader('Content-Type', blob.type || 'application/octet-stream');
    exchange.responseType = 'json';
    exchange.upload.onprogress = ({ loaded, total }) => onProgress?.(loaded / total);
    exchange.onloadend = () => {
      if (exchange.status >= 200 && exchange.status < 300) resolve(exchange.response);
      else reject(signal?.aborted ? signal.reason : failure(exchange.status, exchange.response));
    };

    signal?.addEventListener('abort', () => exchange.abort());
    exchange.send(blob);
  });

export const downloadUrl = (
  { blobId, name, type }: { blobId: string; name?: string | null; type?: string },
  accountId = ownAccountId(),
): string =>
  expand(session.downloadUrl, {
    accountId,
    blobId,
    name: name?.replace(/^\.\.?$/, '') || 'file',
    type: type ?? 'application/octet-stream',
  });

/** What is at an address of this server. */
export async function download(address: string): Promise<Blob> {
  const response = await fetch(authenticated(address)).catch(() => Promise.reject(unreachable()));
  if (!response.ok) throw failedWith(response.status);
  return response.blob();
}
