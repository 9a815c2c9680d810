// Measures the first page at 40 ms latency over HTTP/1.1, and a list of many rows: speed.mjs [ROWS], by default 100,000.
import assert from 'node:assert/strict';
import { launch, Tab } from './browser.mjs';
import { Server, until } from './server.mjs';

const ROWS = Number(process.argv[2] ?? 100_000);
const RECIPIENTS = 20;
const RUNS = 9;
const JUMPS = 100;
const USER = 'alice@localhost';
const LIMITS = ['messages_per_account', 'recipients_per_account', 'recipients_per_tenant', 'sent_per_account', 'sent_per_tenant'];

function report(what, times) {
  const sorted = times.map(Math.round).sort((a, b) => a - b);
  console.log(`${what}: median ${sorted[sorted.length >> 1]} ms, from ${sorted[0]} to ${sorted.at(-1)}`);
}

/** Runs in the page: `shown` becomes the time from the start of the navigation until data from the API has been painted. */
function watch() {
  globalThis.shown = new Promise((resolve) => {
    const look = () => (document.querySelector('.chart, .rows td') ? setTimeout(() => resolve(performance.now())) : requestAnimationFrame(look));
    look();
  });
}

async function load(page, path, prepare) {
  const times = [];
  for (let run = 0; run < RUNS; run++) {
    await prepare?.();
    await page.goto(path);
    times.push(await page.evaluate(() => globalThis.shown));
  }
  return times;
}

/** Runs in the page: the time of each jump to another place in the list, until it is painted. */
async function jumps(box, count) {
  const times = [];
  for (let i = 1; i <= count; i++) {
    const start = performance.now();
    box.scrollTop = ((i * 0.618) % 1) * box.scrollHeight;
    await new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));
    times.push(performance.now() - start);
  }
  return times;
}

async function longList({ page, server }, protocol) {
  await server.addAccount(USER);
  let made = 0;
  const recipients = () => Array.from({ length: Math.min(RECIPIENTS, ROWS - made) }, () => `friend${made++}@example.net`);
  await Promise.all(Array.from({ length: 8 }, async () => {
    while (made < ROWS) await server.send({ user: USER, to: recipients(), subject: 'News' });
  }));
  report(`first rows of a queue of ${ROWS}`, await load(page, '/queue'));
  const grid = page.getByRole('grid');
  await until(async () => (await grid.press('End'), Number(await grid.getAttribute('aria-rowcount')) > ROWS));
  // An update would drop the rows below the visible ones, so it gets no answer.
  await page.route('**/api/**', () => {});
  await protocol.send('Performance.enable', { timeDomain: 'threadTicks' });
  report('a jump, with all rows read', await page.locator('.rows').evaluate(jumps, JUMPS));
  const { metrics } = await protocol.send('Performance.getMetrics');
  const each = (name) => ((1000 * metrics.find((metric) => metric.name === name).value) / JUMPS).toFixed(1);
  console.log(`processor time of the page for a jump: ${each('TaskDuration')} ms, of which layout ${each('LayoutDuration')}`);
  const rows = await grid.getAttribute('aria-rowcount');
  assert.equal(rows, String(ROWS + 1), 'rows were dropped during the jumps');
  console.log(`rows in the document: ${await page.locator('tr').count()} of ${rows}`);
}

const [browser, server] = [await launch(), new Server()];
try {
  await server.start(['log.level=warn', ...LIMITS.map((name) => `limits.${name}=0`)]);
  const tab = await Tab.open(browser, server);
  await tab.page.addInitScript(watch);
  await tab.logIn();
  const protocol = await tab.page.context().newCDPSession(tab.page);
  await protocol.send('Network.enable');
  await protocol.send('Network.emulateNetworkConditions', { offline: false, latency: 40, downloadThroughput: -1, uploadThroughput: -1 });
  report('first page, empty cache', await load(tab.page, '/', () => protocol.send('Network.clearBrowserCache')));
  report('first page, later', await load(tab.page, '/'));
  await tab.page.goto('about:blank');
  if (ROWS) await longList(tab, protocol);
} finally {
  await browser.close();
  await server.end();
}
