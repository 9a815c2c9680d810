// The WebDAV client (RFC 4918). A path is the owner's address, then the names of the folders, then that of the file.
import { failedWith, Problem, refusedWith, statusOf, unreachable } from '../shared/api';
import { t } from '../shared/language';
import { user } from '../shared/session';
import { authenticated } from '../shared/slot';

const FILES = '/dav/files/';
const DAV = 'DAV:';
const OURS = 'urn:angarium';

export type Path = string[];

export interface Entry {
  path: Path;
  name: string;
  isFolder: boolean;
  size: number;
  /** As the client that stored it has said. */
  type: string;
  /** In milliseconds; 0 if it is not known. */
  modified: number;
  etag: string;
  /** The secret of its public link, if it has one. */
  secret: string;
  /** Whether that link waits for a confirmation. */
  isLinkPaused: boolean;
}

export const home = (): Path => [user.address ?? ''];
export const isOwn = (path: Path): boolean => path[0] === user.address;
export const parentOf = (path: Path): Path => path.slice(0, -1);
export const keyOf = (path: Path): string => path.join('/');
export const isWithin = (path: Path, folder: Path): boolean => folder.every((name, index) => path[index] === name);

const encoded = (path: Path): string => path.map((name) => encodeURIComponent(name).replaceAll('%40', '@')).join('/');

function pathOf(path: Path): string {
  // A browser would resolve these, and ask for something else.
  if (path.some((name) => /^\.{0,2}$|\//.test(name)))
    throw new Problem({ status: 400, detail: t('A name cannot be “.” or “..”, or contain “/”.'), field: 'name' });
  return FILES + encoded(path);
}

export const addressOf = (path: Path): string => authenticated(pathOf(path));

export const publicLink = ({ path: [owner, ...names], secret }: Pick<Entry, 'path' | 'secret'>): string =>
  `${location.origin}/dav/public/files/${encoded([owner, secret, ...names])}`;

function problemOf({ status, responseText }: XMLHttpRequest): Problem {
  if (status === 401) dispatchEvent(new Event('unauthorized'));

  const known: Record<number, string> = {
    401: t('Your session has ended.'),
    403: t('You may not do this in this folder, or the name is not allowed.'),
    404: t('This file or folder no longer exists.'),
    409: t('This file or folder no longer exists.'),
    412: t('A file or folder with this name exists already.'),
    413: t('The file is larger than the server allows.'),
    423: t('The file is locked, because it is open in another program.'),
    507: t('There is not enough storage left.'),
  };
  if (known[status]) return new Problem({ status, detail: known[status] });

  const detail = /"detail":"([^"\\]+)"/.exec(responseText)?.[1];
  return detail ? refusedWith({ status, detail }) : failedWith(status);
}

export interface Transfer {
  /** From 0 to 1. */
  onProgress?: (share: number) => void;
  signal?: AbortSignal;
}

interface Options extends Transfer {
  headers?: Record<string, string>;
  body?: Blob | string;
}

/** Unlike `fetch`, XMLHttpRequest reports the progress of an upload, and may parse XML under Trusted Types. */
function send(
  method: string,
  path: Path,
  { headers, body, onProgress, signal }: Options = {},
): Promise<XMLHttpRequest> {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const request = new XMLHttpRequest();
    request.open(method, addressOf(path));

    // The server takes the session's cookie only with this type, which no form of another site can send.
    for (const [name, value] of Object.entries({ 'Content-Type': 'application/octet-stream', ...headers }))
      request.setRequestHeader(name, value);

    const abort = (): void => request.abort();
    signal?.addEventListener('abort', abort);
    if (onProgress) request.upload.onprogress = ({ loaded, total }) => onProgress(total ? loaded / total : 0);

    request.onloadend = () => {
      signal?.removeEventListener('abort', abort);
      if (signal?.aborted) reject(signal.reason as Error);
      else if (!request.status) reject(unreachable());
      else if (request.status >= 300) reject(problemOf(request));
      else resolve(request);
    };
    request.send(typeof body === 'string' ? new Blob([body]) : body);
  });
}

const find = (parent: Element, name: string, namespace = DAV): Element | undefined =>
  parent.getElementsByTagNameNS(namespace, name)[0];
const text = (parent: Element, name: string, namespace = DAV): string =>
  find(parent, name, namespace)?.textContent ?? '';

/** The responses; that of the resource itself is the first. */
async function propfind(path: Path, depth: 0 | 1, properties: string): Promise<Element[]> {
  const body = `<propfind xmlns="${DAV}"><prop>${properties}</prop></propfind>`;
  const { responseXML } = await send('PROPFIND', path, { headers: { Depth: String(depth) }, body });
  if (!responseXML) throw new Error(t('The answer of the server was incomplete.'));
  return [...responseXML.getElementsByTagNameNS(DAV, 'response')];
}

function entryOf(folder: Path, response: Element): Entry {
  const name = decodeURIComponent(text(response, 'href').split('/').findLast(Boolean) ?? '');
  return {
    path: [...folder, name],
    name,
    isFolder: Boolean(find(response, 'collection')),
    size: Number(text(response, 'getcontentlength')),
    type: text(response, 'getcontenttype').split(';')[0].trim().toLowerCase(),
    modified: Date.parse(text(response, 'getlastmodified')) || 0,
    etag: text(response, 'getetag'),
    secret: text(response, 'link', OURS),
    isLinkPaused: Boolean(text(response, 'link-paused', OURS)),
  };
}

/** The empty path lists the accounts whose files the user may read. */
export async function list(folder: Path): Promise<Entry[]> {
  const responses = await propfind(
    folder,
    1,
    `<resourcetype/><getcontentlength/><getcontenttype/><getlastmodified/><getetag/><link xmlns="${OURS}"/><link-paused xmlns="${OURS}"/>`,
  );
  return responses.slice(1).map((response) => entryOf(folder, response));
}

export async function mayWrite(folder: Path): Promise<boolean> {
  if (isOwn(folder)) return true;
  const [response] = await propfind(folder, 0, '<current-user-privilege-set/>');
  return ['write', 'bind'].some((privilege) => find(response, privilege));
}

/** Of the whole account, with its mail. */
export async function readQuota(): Promise<{ used: number; limit: number | null }> {
  const [response] = await propfind(home(), 0, '<quota-used-bytes/><quota-available-bytes/>');
  const used = Number(text(response, 'quota-used-bytes'));
  const available = text(response, 'quota-available-bytes');
  return { used, limit: available ? used + Number(available) : null };
}

/** Fails if the name is taken, unless by the version that is to be `replaced`. */
export async function put(
  path: Path,
  body: Blob,
  { replaced, ...transfer }: Transfer & { replaced?: string } = {},
): Promise<void> {
  await send('PUT', path, {
    ...transfer,
    body,
    headers: replaced ? { 'If-Match': replaced } : { 'If-None-Match': '*' },
  });
}

export async function makeFolder(path: Path): Promise<void> {
  try {
    await send('MKCOL', path);
  } catch (error) {
    if (statusOf(error) !== 405) throw error;
    throw new Problem({ status: 412, detail: t('A file or folder with this name exists already.'), field: 'name' });
  }
}

/** Makes it unless it is there. */
export async function ensureFolder(path: Path): Promise<void> {
  const isThere = async (): Promise<boolean> =>
    (await list(parentOf(path))).some((entry) => entry.isFolder && entry.name === path.at(-1));
  if (await isThere()) return;

  // Another upload may be making it too.
  await makeFolder(path).catch(async (error: unknown) => {
    if (!(await isThere())) throw error;
  });
}

/** Never replaces anything. */
export async function move(from: Path, to: Path): Promise<void> {
  await send('MOVE', from, { headers: { Destination: pathOf(to), Overwrite: 'F' } });
}

export async function remove(path: Path): Promise<void> {
  await send('DELETE', path);
}

export async function read(path: Path): Promise<Response> {
  const response = await fetch(addressOf(path)).catch(() => Promise.reject(unreachable()));
  if (response.status === 401) dispatchEvent(new Event('unauthorized'));
  if (!response.ok) throw failedWith(response.status);
  return response;
}

/** A PROPPATCH answers 207 also if it has changed nothing. */
async function patchLink(path: Path, action: 'set' | 'remove', secret = ''): Promise<void> {
  const body = `<propertyupdate xmlns="${DAV}"><${action}><prop><link xmlns="${OURS}">${secret}</link></prop></${action}></propertyupdate>`;
  const { responseXML } = await send('PROPPATCH', path, { body });

  const status = Number(responseXML && text(responseXML.documentElement, 'status').split(' ')[1]);
  if (status !== 200) throw failedWith(status);
}

/** Returns the public link. */
export async function publish(path: Path): Promise<string> {
  const secret = Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) =>
    byte.toString(16).padStart(2, '0'),
  ).join('');
  await patchLink(path, 'set', secret);
  return publicLink({ path, secret });
}

export const resumeLink = ({ path, secret }: Entry): Promise<void> => patchLink(path, 'set', secret);

export const unpublish = (path: Path): Promise<void> => patchLink(path, 'remove');
