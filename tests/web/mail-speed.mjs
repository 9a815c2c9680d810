// Measures the webmail at 40 ms latency over HTTP/1.1: mail-speed.mjs [DATA ADDRESS PASSWORD]. DATA is a data directory with a large
// mailbox, as tests/bench/run.py makes one; the messages that are opened become read. Without it there are 400 messages.
import { launch, Tab } from './browser.mjs';
import { webmail } from './mail-tab.mjs';
import { PASSWORD, Server } from './server.mjs';

const [data, user = 'nora@localhost', password = PASSWORD] = process.argv.slice(2);
const [RUNS, STEPS, FRAMES] = [9, 20, 300];
const STARTS = 3;

function report(what, times) {
  const sorted = times.map(Math.round).sort((a, b) => a - b);
  console.log(`${what}: median ${sorted[sorted.length >> 1]} ms, 95 % ${sorted[Math.floor(0.95 * (sorted.length - 1))]}, longest ${sorted.at(-1)}`);
}

/** Runs in the page: `painted(test)` gives the time at which the test has become true and the page was painted. */
function watch() {
  globalThis.painted = (test) => new Promise((resolve) => {
    const look = () => (test() ? setTimeout(() => resolve(performance.now())) : requestAnimationFrame(look));
    requestAnimationFrame(look);
  });
  globalThis.shown = globalThis.painted(() => document.querySelector('.row .subject'));
}

/** Runs in the page: from the key to the text of the next message. */
async function nextMessage() {
  const start = performance.now();
  document.body.dispatchEvent(new KeyboardEvent('keydown', { key: 'j', bubbles: true }));
  return (await globalThis.painted(() => document.querySelector('.pane article') && !document.querySelector('.pane [aria-busy="true"]'))) - start;
}

/** Runs in the page: the time between frames at 3,600 pixels a second, and in how many a row was missing. */
async function scrolling(list, frames) {
  const [times, box] = [[], list.getBoundingClientRect()];
  let missing = 0;
  for (let last = await new Promise(requestAnimationFrame); times.length < frames;) {
    list.scrollTop += 60;
    const now = await new Promise(requestAnimationFrame);
    missing += Boolean(document.elementFromPoint(box.x + 50, box.bottom - 5).closest('.missing'));
    times.push(now - last);
    last = now;
  }
  return { times, missing };
}

/** Runs in the page: from a move of the scroll bar until the rows there are painted. */
async function jump(list, share) {
  const start = performance.now();
  list.scrollTop = share * list.scrollHeight;
  return (await globalThis.painted(() => !list.querySelector('.missing'))) - start;
}

async function repeat(count, measure) {
  const times = [];
  for (let i = 0; i < count; i++) times.push(await measure(i));
  return times;
}

/** The session outlives a restart, and its cookie holds for any port. The cache is that of another origin, and so empty. */
async function afterStart(page) {
  await page.goto('about:blank');
  const started = new Server();
  try {
    await started.start(['log.level=warn'], data);
    await page.waitForTimeout(1500);
    await page.goto(`${started.origin}/mail`);
    return await page.evaluate(() => globalThis.shown);
  } finally {
    await started.end();
  }
}

const [browser, server] = [await launch(), new Server()];
try {
  await server.start(['log.level=warn'], data);
  const mail = webmail(await Tab.open(browser, server), user);
  const { page, list } = mail;
  if (!data) await server.addAccount(user);
  if (!data) await mail.add(Array.from({ length: 400 }, (_, i) => ({ subject: `Order ${i}`, text: 'Oak and ash. '.repeat(200), at: Date.now() - i * 3_600_000 })));
  await page.addInitScript(watch);
  await page.goto('/mail');
  await mail.submit({ 'Email address': user, Password: password });
  await mail.item('').waitFor();
  const protocol = await page.context().newCDPSession(page);
  await protocol.send('Network.enable');
  await protocol.send('Network.emulateNetworkConditions', { offline: false, latency: 40, downloadThroughput: -1, uploadThroughput: -1 });
  // The latency does not apply to what the service worker fetches.
  await protocol.send('Network.setBypassServiceWorker', { bypass: true });
  const load = (isEmpty) => async () => {
    await page.waitForTimeout(1500);
    await page.goto('about:blank');
    if (isEmpty) await protocol.send('Network.clearBrowserCache');
    await page.goto('/mail');
    return page.evaluate(() => globalThis.shown);
  };
  report('first list, empty cache', await repeat(RUNS, load(true)));
  report('first list, later', await repeat(RUNS, load(false)));
  report('next message', await repeat(STEPS, () => page.waitForTimeout(700).then(() => page.evaluate(nextMessage))));
  report('a jump', await repeat(STEPS, (i) => page.waitForTimeout(300).then(() => list.evaluate(jump, ((i + 1) * 0.618) % 1))));
  await list.evaluate(jump, 0.2);
  await protocol.send('Performance.enable', { timeDomain: 'threadTicks' });
  const { times, missing } = await list.evaluate(scrolling, FRAMES);
  report(`frames while scrolling (${missing} of ${FRAMES} with a missing row)`, times);
  const { metrics } = await protocol.send('Performance.getMetrics');
  console.log(`processor time of the page for a frame: ${((1000 * metrics.find(({ name }) => name === 'TaskDuration').value) / FRAMES).toFixed(1)} ms`);
  await list.evaluate(jump, 1);
  const last = list.getByRole('option').last();
  console.log(`${await list.getByRole('option').count()} rows in the document; the last is ${await last.getAttribute('aria-posinset')} of ${await last.getAttribute('aria-setsize')}`);
  mail.errors.forEach((error) => console.error(error));

  await server.kill();
  if (data) report('first list after a start', await repeat(STARTS, () => afterStart(page)));
} finally {
  await browser.close();
  await server.end();
}
