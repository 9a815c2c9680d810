// Push only says that something has changed; what is on screen is then read again. So there is no state that could be too
// old for the server, however long the page was offline.
import { useLayoutEffect, useMemo } from 'preact/hooks';
import { asError } from '../shared/api';
import type { Loading } from '../shared/parts';
import { redraw, useRedraw } from '../shared/redraw';
import { serial } from '../shared/serial';
import { call, client, expand, isOnline, type Method, reconnect, session } from './client';
import type { GetResult, Results } from './types';

const PING_SECONDS = 30;
const RECONNECT_MS = 3000;

const listeners = new Set<{ type: string; listener: () => unknown }>();

/** Calls the listener when objects of a type may have changed. Returns a function that ends this. */
export function onChange(type: string, listener: () => unknown): () => void {
  const entry = { type, listener };
  listeners.add(entry);
  return () => void listeners.delete(entry);
}

export function announce(types: string[]): void {
  const concerned = [...listeners].filter(({ type }) => types.includes(type));
  new Set(concerned.map(({ listener }) => listener)).forEach((listener) => listener());
}

type TypeOf<M> = M extends `${infer Type}/get` ? Type : never;
type ObjectOf<Type extends string> = Results[`${Type}/get` & Method] extends { list: (infer T)[] } ? T : never;

export interface Objects<T> extends Loading<T[]> {
  reload: () => Promise<void>;
}

/** All objects of a type in the user's own account, kept current. */
export function useObjects<Type extends TypeOf<keyof Results>>(type: Type): Objects<ObjectOf<Type>> {
  useRedraw();

  const objects = useMemo(() => {
    async function read(): Promise<void> {
      try {
        const result = await call(`${type}/get` as Method, { ids: null }, { isBackground: true });
        made.data = (result as GetResult<ObjectOf<Type>>).list;
        made.error = null;
      } catch (error) {
        made.error = asError(error);
      }
      redraw();
    }

    const made: Objects<ObjectOf<Type>> = { reload: serial(read) };
    return made;
  }, [type]);

  useLayoutEffect(() => {
    void objects.reload();
    return onChange(type, objects.reload);
  }, [type]);
  return objects;
}

/** The states by account and type; none as a sign of life. */
type Changed = Record<string, Record<string, string>>;

/** Returns a function that closes the stream. */
type Open = (onPush: (changed: Changed) => void, onLost: () => void) => () => void;

/** RFC 8887. A script does not see its pings, so it asks for an echo. */
const openWebSocket: Open = (onPush, onLost) => {
  const socket = new WebSocket(
    location.origin.replace('http', 'ws') + expand(session.capabilities['urn:ietf:params:jmap:websocket'].url),
    'jmap',
  );
  const send = (type: string, rest: object): void => {
    if (socket.readyState === WebSocket.OPEN) socket.send(JSON.stringify({ '@type': type, ...rest }));
  };
  const echo = setInterval(
    () => send('Request', { using: ['urn:ietf:params:jmap:core'], methodCalls: [['Core/echo', {}, '0']] }),
    1000 * PING_SECONDS,
  );

  socket.onopen = () => send('WebSocketPushEnable', { dataTypes: null, pushState: '' });
  socket.onmessage = ({ data }: MessageEvent<string>) => {
    const message = JSON.parse(data) as { '@type': string; changed?: Changed };
    if (message['@type'] === 'RequestError') onLost();
    else onPush(message.changed ?? {});
  };
  socket.onclose = onLost;

  return () => {
    clearInterval(echo);
    socket.onclose = null;
    socket.close();
  };
};

/** RFC 8620 §7.3 */
const openEventSource: Open = (onPush, onLost) => {
  const stream = new EventSource(expand(session.eventSourceUrl, { types: '*', closeafter: 'no', ping: PING_SECONDS }));
  for (const type of ['ping', 'state'])
    stream.addEventListener(type, ({ data }) => onPush((JSON.parse(data) as { changed?: Changed }).changed ?? {}));
  stream.onerror = onLost;
  return () => stream.close();
};

/**
 * Each stream begins with the current states. A WebSocket costs the server a third of an event source over HTTP/2, but some
 * proxies do not pass it on: after a stream that has brought nothing, the other kind is tried.
 */
export function followPush(): void {
  const states = new Map<string, string>();
  let open = openWebSocket;
  let close: (() => void) | undefined;
  let timer = 0;
  let hasWorked = false;

  function onLost(): void {
    close?.();
    clearTimeout(timer);
    open = hasWorked || open === openEventSource ? openWebSocket : openEventSource;
    void reconnect();
    timer = setTimeout(() => reconnect().then(connect), RECONNECT_MS);
  }

  function expectSignOfLife(): void {
    clearTimeout(timer);
    timer = setTimeout(onLost, 2500 * PING_SECONDS);
  }

  function onPush(changed: Changed): void {
    hasWorked = true;
    expectSignOfLife();

    const pushed = Object.entries(changed).flatMap(([id, types]) =>
      Object.entries(types).map(([type, state]) => ({ key: id + type, type, state })),
    );
    const news = pushed.filter(({ key, state }) => states.get(key) !== state);
    for (const { key, state } of news) states.set(key, state);
    announce(news.map(({ type }) => type));
  }

  function connect(): void {
    close?.();
    clearTimeout(timer);
    if (!isOnline) return;

    close = open(onPush, onLost);
    hasWorked = false;
    expectSignOfLife();
  }

  // Whatever failed while the server was away is read again, also if it has not changed.
  client.addEventListener('online', () => {
    states.clear();
    open = openWebSocket;
    connect();
  });
  connect();
}
