// A server of its own for a test: in a temporary directory, on ports that the system chooses, with its own DNS.
// ANGARIUM is the path of the program. With WEB_ASSETS the pages are read from that directory.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { mkdtemp, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { createServer, request } from 'node:http';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { json } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';
import { promisify } from 'node:util';

export const PASSWORD = 'correct horse battery';
export const PATIENCE_MS = 1000 * Number(process.env.PATIENCE_SECONDS ?? 90);
export const MINUTE = 60_000;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

const { ANGARIUM, WEB_ASSETS } = process.env;
const SETTINGS = [
  ...['mx', 'submission', 'submissions', 'pop3', 'imap', 'imaps', 'sieve', 'web'].map((name) => `listeners.${name}.bind=127.0.0.1:0`),
  // Nothing listens there, so mail for other servers stays in the queue.
  'routes."*".host=127.0.0.1', 'routes."*".port=1', 'routes."*".tls=none',
  ...(WEB_ASSETS ? [`web.assets=${WEB_ASSETS}`] : []),
];

/** Asks until the answer is truthy. */
export async function until(ask) {
  for (const deadline = Date.now() + PATIENCE_MS; Date.now() < deadline; await setTimeout(50)) {
    const answer = await ask();
    if (answer) return answer;
  }
  assert.fail(`still false: ${ask}`);
}

/** Answers with the TXT record of a name, or with no record. RFC 1035 §4 */
function dnsAnswer(query, records) {
  const labels = [];
  let end = 12;
  for (; query[end]; end += query[end] + 1) labels.push(query.toString('latin1', end + 1, end + 1 + query[end]));
  const text = query.readUInt16BE(end + 1) === 16 && records.get(labels.join('.').toLowerCase());
  const data = text && text.match(/.{1,255}/g).flatMap((part) => [part.length, ...Buffer.from(part)]);
  const record = data ? [0xc0, 12, 0, 16, 0, 1, 0, 0, 0, 0, data.length >> 8, data.length, ...data] : [];
  return Buffer.from([query[0], query[1], 0x85, 0x80, 0, 1, 0, data ? 1 : 0, 0, 0, 0, 0, ...query.subarray(12, end + 5), ...record]);
}

/** The variables with which libfaketime adds the seconds in a file to a program's wall clock. */
function movedClock(file) {
  const library = readdirSync('/usr/lib').map((name) => `/usr/lib/${name}/faketime/libfaketimeMT.so.1`).find(existsSync);
  assert(library, 'install libfaketime');
  return { LD_PRELOAD: library, FAKETIME_TIMESTAMP_FILE: file, FAKETIME_NO_CACHE: '1', FAKETIME_DONT_FAKE_MONOTONIC: '1' };
}

export class Server {
  /** TXT records by name. */
  records = new Map();
  log = '';
  #dns = createSocket('udp4');
  #process;
  #exit;
  #token;
  #movesClock;
  #aheadMs = 0;

  /** With `movesClock`, `advanceClock` can be used. */
  constructor({ movesClock = false } = {}) {
    this.#movesClock = movesClock;
  }

  /** `data` is a data directory that exists, and stays. */
  async start(settings = [], data = undefined) {
    assert(ANGARIUM, 'set ANGARIUM to the path of the program');
    this.directory = await mkdtemp(`${tmpdir()}/angarium-web-`);
    if (data) await symlink(resolve(data), `${this.directory}/data`);
    this.#dns.on('message', (query, { port }) => this.#dns.send(dnsAnswer(query, this.records), port, '127.0.0.1'));
    await once(this.#dns.bind(0, '127.0.0.1'), 'listening');
    const all = [...SETTINGS, `outbound.dns=["127.0.0.1:${this.#dns.address().port}"]`, ...settings];
    if (this.#movesClock) await this.advanceClock(0);
    const env = { ...process.env, ...(this.#movesClock && movedClock(`${this.directory}/clock`)) };
    this.#process = spawn(ANGARIUM, ['serve', '--data', `${this.directory}/data`, ...all.map((setting) => `--set=${setting}`)], { env });
    this.#process.stderr.on('data', (text) => (this.log = (this.log + text).slice(-4000)));
    this.#exit = once(this.#process, 'close');
    const [ready] = await Promise.race([once(createInterface(this.#process.stdout), 'line'), this.#exit]);
    assert.match(String(ready), /^ready /, this.log);
    this.ports = Object.fromEntries([...ready.matchAll(/(\w+)=127\.0\.0\.1:(\d+)/g)].map(([, name, port]) => [name, port]));
    this.origin = `http://127.0.0.1:${this.ports.web}`;
    if (!data) this.#token = (await this.shell('token', 'add', 'provisioning')).token;
  }

  /** Lets time pass for the server, but not for the browser. */
  async advanceClock(ms) {
    await this.jumpClock(ms);
    if (ms) await this.shell('clock', 'accept');
  }

  /** Moves the wall clock of the server, which takes that for a fault. */
  async jumpClock(ms) {
    assert(this.#movesClock, 'the story needs the option movesClock');
    this.#aheadMs += ms;

    // The server reads the file at any time, and must not find it empty.
    await writeFile(`${this.directory}/next-clock`, `+${this.#aheadMs / 1000}\n`);
    await rename(`${this.directory}/next-clock`, `${this.directory}/clock`);
  }

  now = () => Date.now() + this.#aheadMs;

  /** What the server has written so far. Linux counts both the calls and what reaches a disk; this is the larger figure. */
  writtenBytes() {
    const counters = readFileSync(`/proc/${this.#process.pid}/io`, 'utf8').matchAll(/^(?:wchar|write_bytes): (\d+)/gm);
    return Math.max(...counters.map(([, bytes]) => Number(bytes)));
  }

  async kill() {
    this.#process?.kill('SIGKILL');
    await this.#exit;
  }

  async end() {
    await this.kill();
    this.#dns.close();
    if (this.directory) await rm(this.directory, { recursive: true });
  }

  async shell(...words) {
    return JSON.parse((await promisify(execFile)(ANGARIUM, [...words, '--json', '--data', `${this.directory}/data`])).stdout);
  }

  /** A link that logs an operator in. */
  async link() {
    const { pathname, search } = new URL((await this.shell('web')).link);
    return this.origin + pathname + search;
  }

  /** A request that must succeed. */
  async api(method, path, body, token = this.#token) {
    const headers = { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json' };
    const [response] = await once(request(`${this.origin}/api/v1${path}`, { method, headers }).end(JSON.stringify(body)), 'response');
    const answer = await json(response);
    assert(response.statusCode < 300, `${method} ${path}: ${response.statusCode} ${answer.detail}`);
    return answer;
  }

  get = (path) => this.api('GET', path);
  post = (path, body = {}) => this.api('POST', path, body);

  async addAccount(address, role, domain) {
    await this.post('/accounts', { address, password: PASSWORD });
    if (role) await this.api('PUT', `/accounts/${address}/role`, { role, domain });
  }

  /** Sends a message over SMTP, from outside or as a user, and returns its id. */
  async send({ user, from = user ?? 'jonas@post.example', author = from, to, subject, rest = '\r\nHello.' }) {
    const socket = connect(user ? this.ports.submission : this.ports.mx, '127.0.0.1');
    const commands = [
      'EHLO mx.post.example', ...(user ? [`AUTH PLAIN ${btoa(`\0${user}\0${PASSWORD}`)}`] : []),
      `MAIL FROM:<${from}>`, ...[to].flat().map((address) => `RCPT TO:<${address}>`), 'DATA',
      `From: ${author}\r\nMessage-ID: <${Date.now()}@post.example>\r\nSubject: ${subject}\r\n${rest}\r\n.`,
    ];
    try {
      for await (const line of createInterface({ input: socket, crlfDelay: Infinity })) {
        assert.match(line, /^[23]/);
        if (line[3] === '-') continue;
        if (!commands.length) return line.match(/\w{26}/)[0];
        socket.write(`${commands.shift()}\r\n`);
      }
      assert.fail('the server closed the connection');
    } finally {
      socket.destroy();
    }
  }
}

/** The port of a server that ends every connection at once. */
export async function brokenServer() {
  const listener = createServer().on('connection', (socket) => socket.destroy());
  await once(listener.unref().listen(0, '127.0.0.1'), 'listening');
  return listener.address().port;
}

/** An endpoint for webhooks that gives this answer; `ids` has the `webhook-id` of each request. */
export async function endpoint(answer) {
  const ids = [];
  const listener = createServer((request, response) => {
    ids.push(request.headers['webhook-id']);
    request.resume().on('end', () => response.end(answer));
  });
  await once(listener.unref().listen(0, '127.0.0.1'), 'listening');
  return { ids, url: `http://127.0.0.1:${listener.address().port}/mail` };
}
