// Another mail server.
import { once } from 'node:events';
import { createServer } from 'node:net';
import { createInterface } from 'node:readline';

/** Takes all mail, except for the addresses that have a reply in `refusals`. Adds the lines of the mail to `lines`. Returns its port. */
export async function startRemote(refusals, lines = []) {
  const listener = createServer((socket) => {
    let isInData = false;
    const reply = (line) => {
      if (isInData && line !== '.') return null;
      isInData = !isInData && line === 'DATA';
      if (isInData) return '354 Go on';
      return line === 'QUIT' ? '221 Bye' : refusals[line.match(/^RCPT TO:<(.*?)>/)?.[1]] ?? '250 Ok';
    };

    socket.unref().on('error', () => socket.destroy()).write('220 remote\r\n');
    createInterface({ input: socket, crlfDelay: Infinity }).on('error', () => socket.destroy()).on('line', (line) => {
      const text = reply(line);
      if (text) socket.write(`${text}\r\n`);
      else lines.push(line);
    });
  });
  await once(listener.unref().listen(0, '127.0.0.1'), 'listening');
  return listener.address().port;
}
