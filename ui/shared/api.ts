// Requests to the REST API. The types of its answers come from its own description (see README.md).
import type { operations } from '../generated/openapi';
import { isForUsers } from './audience';
import { t } from './language';
import { wordsOf, wordsOfStatus } from './plain-words';
import { askForProof, type Proof, proofsGiven } from './proof';
import { authenticated } from './slot';

export const API = '/api/v1';

export type Operation = keyof operations;

type Responses<K extends Operation> = operations[K]['responses'];
type JsonOf<R> = R extends { content: { 'application/json': infer Body } } ? Body : never;

export type Answer<K extends Operation> = JsonOf<Responses<K>[keyof Responses<K> & (200 | 201)]>;

/** An item of a list. */
export type Row<K extends Operation> = Answer<K> extends { items: (infer Item)[] } ? Item : never;

export interface ProblemDetails {
  /** 0 if the server did not answer. */
  status: number;
  detail: string;
  /** The server's own message, if `detail` has plain words in its place. */
  original?: string;
  /** The field of the form that is wrong. */
  field?: string;
  /** The report of a check or an import. */
  answer?: unknown;
  /** The request was refused for want of one of these. */
  proofs?: Proof[];
}

/** An error of the API. RFC 9457 */
export class Problem extends Error {
  status: number;
  original?: string;
  field?: string;
  answer?: unknown;
  proofs?: Proof[];

  constructor({ status, detail, original, field, answer, proofs }: ProblemDetails) {
    super(detail);
    this.status = status;
    this.original = original;
    this.field = field;
    this.answer = answer;
    this.proofs = proofs;
  }
}

/** A problem whose message is in the server's own words, which are English. */
class ServerProblem extends Problem {}

export const isFromServer = (error: unknown): boolean => error instanceof ServerProblem;

/** What a form refuses by itself. */
export const invalid = (field: string, detail: string): Problem => new Problem({ status: 400, detail, field });

export const unreachable = (): Problem => new Problem({ status: 0, detail: t('The server cannot be reached.') });

/** For an answer that has no message. */
export function failedWith(status: number): Problem {
  const detail = t('The server answered with status {status}.', { status });
  return new Problem(isForUsers ? { status, detail: wordsOfStatus(status), original: detail } : { status, detail });
}

/** For the problem details that the server has sent to a request for a path. */
export function refusedWith(details: ProblemDetails, path = ''): Problem {
  if (!isForUsers) return new ServerProblem(details);

  const { text, isComplete } = wordsOf({ ...details, path });
  return new Problem({ ...details, detail: text, original: isComplete ? undefined : details.detail });
}

/** The server's own message behind an error, or behind its cause. */
export function originalOf(error: unknown): string | undefined {
  if (error instanceof Problem) return error.original;
  return error instanceof Error ? originalOf(error.cause) : undefined;
}

export const statusOf = (error: unknown): number | undefined => (error instanceof Problem ? error.status : undefined);

export const asError = (thrown: unknown): Error => (thrown instanceof Error ? thrown : new Error(String(thrown)));

/** A path in which each value is one segment. Browsers resolve "." and ".." even if they are encoded, so these become names that do not exist. */
export const path = (strings: TemplateStringsArray, ...values: (string | number)[]): string =>
  String.raw(strings, ...values.map((value) => encodeURIComponent(value).replace(/^\.\.?$/, '...')));

/** Adds the parameters that have a value. */
export function withQuery(
  address: string,
  parameters: Record<string, string | number | boolean | null | undefined>,
): string {
  const pairs = Object.entries(parameters).flatMap(([name, value]) =>
    value ? `${name}=${encodeURIComponent(value)}` : [],
  );
  if (!pairs.length) return address;
  return `${address}${address.includes('?') ? '&' : '?'}${pairs.join('&')}`;
}

/** The problem that a response with an error describes. That of a proxy is not JSON. */
export async function problemOf(response: Response): Promise<Problem> {
  if (response.status === 401) dispatchEvent(new Event('unauthorized'));
  const details = (await response.json().catch(() => null)) as ProblemDetails | null;
  return details?.detail ? refusedWith(details, response.url.split('?')[0]) : failedWith(response.status);
}

/** If the server refuses a request for want of a proof, this asks the user for one, and sends the request again. */
export async function withProof<T>(sendRequest: () => Promise<T>): Promise<T> {
  const givenBefore = proofsGiven;
  try {
    return await sendRequest();
  } catch (error) {
    if (!(error instanceof Problem) || !error.proofs?.length) throw error;

    // The user may have given a proof for another request while this refusal was on its way.
    const isProved = proofsGiven > givenBefore || (await askForProof(error.proofs));
    if (!isProved)
      throw new Problem({ status: 403, detail: t('This was not done, because you have not confirmed it.') });
    return sendRequest();
  }
}

async function send<T>(method: string, address: string, body: object = {}): Promise<T> {
  const isFile = body instanceof Blob;
  const headers = { 'Content-Type': isFile ? 'application/octet-stream' : 'application/json' };
  const options = method === 'GET' ? {} : { method, headers, body: isFile ? body : JSON.stringify(body) };

  const response = await fetch(authenticated(API + address), options).catch(() => Promise.reject(unreachable()));
  if (!response.ok) throw await problemOf(response);
  return (response.status === 204 ? null : await response.json()) as T;
}

/** The answer as JSON. A file is sent as it is. Throws a `Problem`; after a 401 the window also gets the event `unauthorized`. */
export const request = <T = unknown>(method: string, address: string, body: object = {}): Promise<T> =>
  withProof(() => send<T>(method, address, body));

/** A read that the user has not asked for. It never opens the dialog for a proof; the window gets the event `unproved` instead. */
export async function readInBackground<T>(address: string): Promise<T> {
  try {
    return await send<T>('GET', address);
  } catch (error) {
    if (error instanceof Problem && error.proofs) dispatchEvent(new Event('unproved'));
    throw error;
  }
}

export const get = <K extends Operation>(address: string): Promise<Answer<K>> => request('GET', address);

/** The report of an import or a synchronisation, also if it has problems. */
export async function report<K extends Operation>(address: string, body: object): Promise<Required<Answer<K>>> {
  try {
    return await request('POST', address, body);
  } catch (error) {
    if (error instanceof Problem && error.answer) return error.answer as Required<Answer<K>>;
    throw error;
  }
}
